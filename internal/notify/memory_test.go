package notify

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/testutil/property"
)

var t0 = time.Date(2026, 11, 21, 2, 14, 0, 0, time.UTC)

var timing = Timing{Wait: 15 * time.Second, Repeat: 4 * time.Hour}

// problem returns a problem from "KIND SUBJECT".
func noticeWith(text string) Notice {
	kind, subject, _ := strings.Cut(text, " ")
	f := &status.Finding{
		Problem: problem.Problem{Kind: problem.Kind(kind), Subject: subject, Text: "It is so.", Next: "rota explain " + subject, Service: subject},
		About:   []string{subject},
	}
	if kind == "node" {
		f.Subject, _, _ = strings.Cut(subject, ":")
	}
	f.SetDefaults()
	return Notice{Finding: f}
}

// situation is a sequence of problems: each is there from a time until another one.
type situation []struct {
	from, to time.Duration
	problem  string
}

func (s situation) at(now time.Duration) []Notice {
	var out []Notice
	for _, x := range s {
		if x.from <= now && now < x.to {
			out = append(out, noticeWith(x.problem))
		}
	}
	return out
}

// run looks every 3 seconds and returns the messages: when they were sent, their titles, and how many problems and ends they list. At the given times another
// node takes over.
func (s situation) run(t interface{ Fatal(...any) }, until time.Duration, changes ...time.Duration) []string {
	var m Memory
	var stored []byte
	var out []string
	for now := time.Duration(0); now <= until; now += lookEvery {
		at := t0.Add(now)
		if slices.ContainsFunc(changes, func(c time.Duration) bool { return c >= now && c < now+lookEvery }) {
			m = Memory{}
			if stored != nil {
				if err := json.Unmarshal(stored, &m); err != nil {
					t.Fatal(err)
				}
			}
			m = m.Resume(at)
		}
		found := s.at(now)
		m = m.Look(at, found, timing)
		if n := m.Next(at, found, timing); n != nil {
			x := compose(at, n, found, false)
			out = append(out, fmt.Sprintf("%v %s (%d, %d over)", now, x.Title, len(x.Problems), len(x.Over)))
			if allClear := strings.Contains(x.Text, "Nothing else is wrong"); !allClear && len(x.Problems) == 0 {
				out[len(out)-1] += ", not all"
			}
			m = m.After(at, n)
			stored = encode(m)
		}
	}
	return out
}

func TestWhatIsTold(t *testing.T) {
	const m, h = time.Minute, time.Hour
	host := situation{}
	for i := range 40 { // checks of one host fail within some seconds
		host = append(host, situation{{time.Duration(i) * 300 * time.Millisecond, 10 * m, fmt.Sprintf("down w%02d.example.org", i)}}...)
	}
	flaps := situation{}
	for i := range 60 {
		flaps = append(flaps, situation{{time.Duration(i) * 5 * m, time.Duration(i)*5*m + 2*m, "down a"}}...)
	}
	tooMany := situation{{10 * m, h, "failing bind a"}, {20 * m, h, "down b"}}
	for i := range maxEntries + 100 {
		tooMany = append(tooMany, situation{{0, h, fmt.Sprintf("panic w%03d", i)}}...)
	}
	for _, c := range []struct {
		name    string
		s       situation
		until   time.Duration
		changes []time.Duration
		want    string
	}{
		{"a short problem", situation{{0, 10 * time.Second, "down a"}}, h, nil, ""},
		{"a dead address for some seconds", situation{{0, 14 * time.Second, "dead a"}}, h, nil, ""},
		{
			"a dead address, and then all are down",
			situation{{0, 5 * m, "dead a"}, {5 * m, h, "down a"}},
			10 * m, nil, "15s a has a dead address in the answer (1, 0 over)\n5m15s a is DOWN (1, 0 over)",
		},
		{"a problem and its end", situation{{0, 10 * m, "down a"}}, h, nil, "15s a is DOWN (1, 0 over)\n11m15s Over: a was down (0, 1 over)"},
		{"a host with forty services", host, h, nil, "15s w00.example.org is DOWN, and 39 other new problems (40, 0 over)\n11m15s Over: w00.example.org was down, and 39 other problems (0, 40 over)"},
		{
			"an outage soon after an all-clear",
			situation{{0, 30 * time.Second, "down a"}, {0, 2 * m, "down b"}, {4 * m, 6 * m, "down c"}},
			6 * m, nil,
			"15s a is DOWN, and 1 other new problem (2, 0 over)\n1m45s Over: a was down (1, 1 over)\n3m45s Over: b was down (0, 1 over)\n4m15s c is DOWN (1, 0 over)",
		},
		{"it lasts", situation{{0, 9 * h, "down a"}}, 9 * h, nil, "15s a is DOWN (1, 0 over)\n4h0m15s Still: a is DOWN (1, 0 over)\n8h0m15s Still: a is DOWN (1, 0 over)"},
		{
			"it gets worse, then better, then worse again",
			situation{{0, 10 * m, "panic a"}, {10 * m, 20 * m, "down a"}, {20 * m, 30 * m, "panic a"}, {30 * m, 40 * m, "down a"}},
			h, nil,
			"15s a is in PANIC (1, 0 over)\n10m15s a is DOWN (1, 0 over)\n21m15s Better: a is in PANIC (1, 0 over)\n30m15s a is DOWN (1, 0 over)\n41m15s Over: a was down (0, 1 over)",
		},
		{
			"the second of two returns 45 seconds later, and fails again",
			situation{{0, 10 * m, "down a"}, {0, 10*m + 45*time.Second, "down b"}, {11*m + 30*time.Second, h, "down b"}},
			2 * h, nil,
			"15s a is DOWN, and 1 other new problem (2, 0 over)\n11m15s Over: a was down (0, 1 over), not all\n1h1m15s Over: b was down (0, 1 over)",
		},
		{
			"one ends while another one is young",
			situation{{0, 10 * m, "down a"}, {11 * m, 12 * m, "silent fra"}},
			h, nil,
			"15s a is DOWN (1, 0 over)\n12m0s Over: a was down (0, 1 over)",
		},
		{"a publisher that fails once", situation{{0, 50 * time.Second, "failing bind example.org"}}, h, nil, ""},
		{"another zone fails", situation{{0, h, "failing bind a"}, {10 * m, h, "failing bind b"}}, 30 * m, nil, "3m15s bind a cannot be written (1, 0 over)\n13m15s bind b cannot be written (2, 0 over)"},
		{
			"worse problems than the many that are known", tooMany, 30 * m, nil,
			"15s w000 is in PANIC, and 489 other new problems (50, 0 over)\n13m15s bind a cannot be written (50, 0 over)\n20m15s b is DOWN (50, 0 over)",
		},
		{"a service without verdicts", situation{{0, 5 * m, "down a"}, {5 * m, 2 * h, "warmup a"}}, h, nil, "15s a is DOWN (1, 0 over)"},
		{
			"numbers in a text",
			situation{{0, 10 * m, "node b1: it is 7 events behind"}, {10 * m, 20 * m, "node b1: it is 9 events behind"}},
			h, nil,
			"3m15s b1 has a problem (1, 0 over)\n21m15s Over: b1: it is 7 events behind (0, 1 over)",
		},
		{"another leader", situation{{0, 20 * m, "down a"}}, h, []time.Duration{10 * m}, "15s a is DOWN (1, 0 over)\n21m15s Over: a was down (0, 1 over)"},
		{"it ends while another one becomes leader", situation{{0, 10 * m, "down a"}}, h, []time.Duration{10 * m}, "15s a is DOWN (1, 0 over)\n12m0s Over: a was down (0, 1 over)"},
		{
			"it flaps for five hours", flaps, 7 * h, nil, `15s a is DOWN (1, 0 over)
3m15s Over: a was down (0, 1 over)
5m15s a is DOWN (1, 0 over)
9m15s Over: a was down (0, 1 over)
10m15s a is DOWN, again (1, 0 over)
4h10m15s Still: a is DOWN (1, 0 over)
5h1m15s Over: a was down (0, 1 over)`,
		},
	} {
		if got := strings.Join(c.s.run(t, c.until, c.changes...), "\n"); got != c.want {
			t.Errorf("%s:\n%s\nwant\n%s", c.name, got, c.want)
		}
	}
}

// Whatever happens, also when other nodes take over: what lasts is told, what is over is told as over, and there are few messages.
func TestToldAndOver(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		var s situation
		const end = 3 * time.Hour
		names := []string{"down a", "panic a", "down b", "failing bind a", "node b1: slow", "undecided the cluster", "warmup a"}
		for range rapid.IntRange(1, 40).Draw(t, "problems") {
			from := time.Duration(rapid.IntRange(0, int(end/time.Second)).Draw(t, "from")) * time.Second
			lasts := time.Duration(rapid.IntRange(1, 3000).Draw(t, "seconds")) * time.Second
			s = append(s, situation{{from, min(from+lasts, end), rapid.SampledFrom(names).Draw(t, "problem")}}...)
		}
		var changes []time.Duration
		for range rapid.IntRange(0, 3).Draw(t, "changes of the leader") {
			changes = append(changes, time.Duration(rapid.IntRange(0, int(end/time.Second)).Draw(t, "change"))*time.Second)
		}
		const last = "down the last"
		s = append(s, situation{{end, end + time.Hour, last}}...)
		got := s.run(t, end+3*time.Hour, changes...)
		text := strings.Join(got, "\n")
		if !strings.Contains(text, "the last is DOWN (") && !strings.Contains(text, "the last is DOWN,") {
			t.Fatalf("what lasts an hour was not told:\n%s", text)
		}
		if !strings.Contains(got[len(got)-1], "Over: ") || !strings.Contains(got[len(got)-1], "(0, ") {
			t.Fatalf("the last message is not that all is over:\n%s", text)
		}
		if most := 6 * 12; len(got) > most {
			t.Fatalf("%d messages in six hours:\n%s", len(got), text)
		}
	})
}

// A receiver remembers a limited number of problems, and its memory fits into an event.
func TestManyProblems(t *testing.T) {
	var found []Notice
	for i := range 10000 {
		found = append(found, noticeWith(fmt.Sprintf("down %s%d", strings.Repeat("x", 400), i)))
		found[i].About[0] = fmt.Sprint(i, found[i].Subject)
	}
	for i := range 100 { // these take the reserve
		found = append(found, noticeWith(fmt.Sprintf("undecided %d%s", i, strings.Repeat("x", 400))))
	}
	var m Memory
	m = m.Look(t0, found, timing)
	m = m.Look(t0.Add(time.Minute), found, timing)
	n := m.Next(t0.Add(time.Minute), found, timing)
	x := compose(t0, n, found, false)
	if len(x.Problems) != maxListed || x.More != len(found)-maxListed || len(x.Text) > 40000 {
		t.Errorf("%d problems, %d more, %d bytes", len(x.Problems), x.More, len(x.Text))
	}
	m = m.After(t0.Add(time.Minute), n)
	ending, _ := m.Before(m.Look(t0.Add(time.Hour), nil, timing).Next(t0.Add(2*time.Hour), nil, timing))
	if size := len(encode(ending)); size > state.MaxToldMemory {
		t.Errorf("the memory takes %d bytes", size)
	}
	if n := m.Next(t0.Add(time.Hour), found, timing); n != nil {
		t.Errorf("told again: %v", n)
	}
}

// If there are more problems than a memory has room for, each alert still ends, and the all-clear comes when the last problem is over.
func TestEndOfTooManyProblems(t *testing.T) {
	s := situation{{5 * time.Minute, 10 * time.Minute, "failing bind"}}
	for i := range 700 {
		s = append(s, situation{{0, 10 * time.Minute, fmt.Sprintf("down w%03d", i)}}...)
	}
	s = append(s, situation{{11*time.Minute + 15*time.Second, 11*time.Minute + 16*time.Second, "down last"}}...) // while the others are told to be over
	var m Memory
	firing, status := map[string]bool{}, ""
	for now := time.Duration(0); now < 20*time.Minute; now += 15 * time.Second {
		at, found := t0.Add(now), s.at(now)
		m = m.Look(at, found, timing)
		n := m.Next(at, found, timing)
		if n == nil {
			continue
		}
		body := alertmanagerBody(compose(at, n, found, false))
		if status = body["status"].(string); status == "resolved" && len(found) > 0 {
			t.Errorf("resolved at %v", now)
		}
		for _, a := range body["alerts"].([]alert) {
			if firing[a.Fingerprint] = true; a.Status == "resolved" {
				delete(firing, a.Fingerprint)
			}
		}
		m = m.After(at, n)
	}
	if status != "resolved" || len(firing) > 0 {
		t.Errorf("the group is %s, and %d alerts fire", status, len(firing))
	}
}

// What the release 1118d54d stored is read, and it finds what it needs in what is stored now.
func TestStoredForm(t *testing.T) {
	const released = `{"told":"2026-11-21T02:14:15Z","burst":1,"entries":[{"id":"service a","name":"a","kind":"down","since":"2026-11-21T02:14:00Z","times":1,` +
		`"changed":"2026-11-21T02:14:00Z"}]}` + "\n"
	var m Memory
	if err := json.Unmarshal([]byte(released), &m); err != nil || string(encode(m)) != released {
		t.Fatalf("%v: %s", err, encode(m))
	}
	now, found := t0.Add(time.Hour), []Notice{noticeWith("down b")}
	m = m.Resume(now).Look(now, found, timing)
	n := m.Next(now.Add(settling), found, timing)
	if n == nil || len(n.Over) != 1 || len(n.New) != 1 {
		t.Fatalf("%+v", n)
	}
	m, _ = m.Before(n)
	var old struct{ Entries []struct{ ID, Kind string } }
	if err := json.Unmarshal(encode(m), &old); err != nil || fmt.Sprint(old.Entries) != "[{service a down} {service b }]" {
		t.Errorf("a message that may not have arrived counts as told for an older leader: %v, %v", old, err)
	}
}

func TestBogusZoneIsToldAtOnce(t *testing.T) {
	for _, bogus := range []bool{false, true} {
		found := []Notice{noticeWith("differs example.org")}
		if bogus {
			found[0].Level, found[0].Bogus = problem.LevelOutage, true
		}
		if n := (Memory{}).Look(t0, found, timing).Next(t0.Add(timing.Wait), found, timing); (n != nil) != bogus {
			t.Errorf("bogus %v: %+v", bogus, n)
		}
	}
}

// Name servers deny a zone for a moment while they load it. That is told only if it lasts.
func TestDeniedZoneHasAMinute(t *testing.T) {
	found := []Notice{noticeWith("differs example.org")}
	found[0].Level = problem.LevelOutage
	m := (Memory{}).Look(t0, found, timing)
	due := t0.Add(time.Minute + timing.Wait)
	if m.Next(due.Add(-time.Second), found, timing) != nil || m.Next(due, found, timing) == nil {
		t.Errorf("it is not told at %v", due)
	}
}

// A pager must hear when a warning becomes an outage, although its kind stays.
func TestWorseLevelIsTold(t *testing.T) {
	var m Memory
	var got []string
	for now := time.Duration(0); now <= time.Hour; now += lookEvery {
		at, found := t0.Add(now), []Notice{noticeWith("degraded a")}
		if now >= 20*time.Minute && now < 40*time.Minute {
			found[0].Level = problem.LevelOutage
		}
		m = m.Look(at, found, timing)
		if n := m.Next(at, found, timing); n != nil {
			for _, e := range pagerEvents(compose(at, n, found, false)) {
				got = append(got, fmt.Sprint(now, " ", e.Action, " ", cmp.Or(e.Payload, &pagerPayload{}).Severity))
			}
			m = m.After(at, n)
		}
	}
	if want := []string{"1m15s trigger error", "20m15s trigger critical", "20m15s resolve "}; !slices.Equal(got, want) {
		t.Errorf("PagerDuty got %q, want %q", got, want)
	}
}
