package notify

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/status/problem"
)

// failedOver returns the problem that a service uses its standby.
func failedOver(name string) Notice {
	p := noticeWith("degraded " + name)
	p.FailedOver = true
	return p
}

// play is a situation in which people give commands, and the receiver may be unreachable for a while.
type play struct {
	problems    situation // "failover NAME" is failedOver
	commandAt   time.Duration
	deafUntil   time.Duration
	until       time.Duration
	lastMessage *Message

	failsFrom, failsUntil time.Duration // attempts in this time fail, so nobody knows whether they have arrived
}

// run returns the time and the title of each message.
func (p play) run() string {
	var m Memory
	var out []string
	for now := time.Duration(0); now <= p.until; now += lookEvery {
		at, found := t0.Add(now), p.problems.at(now)
		for i := range found {
			if found[i].Kind == "failover" {
				found[i] = failedOver(found[i].Subject)
			}
		}
		m = m.Look(at, found, timing)
		if p.commandAt > 0 && now >= p.commandAt {
			m = m.NoteCommands(func(problem.Kind, string) time.Time { return t0.Add(p.commandAt) })
		}
		if n := m.Next(at, found, timing); n != nil && now >= p.deafUntil {
			if m, _ = m.Before(n); now >= p.failsFrom && now < p.failsUntil {
				continue
			}
			x := compose(at, n, found, false)
			out, m = append(out, fmt.Sprint(now, " ", x.Title)), m.After(at, n)
			if p.lastMessage != nil {
				*p.lastMessage = x
			}
		}
	}
	return strings.Join(out, "\n")
}

func TestRulesOfMessages(t *testing.T) {
	const s, m, h = time.Second, time.Minute, time.Hour
	// After these three messages, ordinary news waits for four minutes.
	warnings := situation{{0, h, "frozen x"}, {m, h, "held y"}, {3 * m, h, "held z"}}
	const warned = "15s x: frozen\n1m15s y has a DNS change on hold\n3m15s z has a DNS change on hold\n"
	afterWarnings := func(more situation) situation { return slices.Concat(warnings, more) }
	for _, c := range []struct {
		name string
		play play
		want string
	}{
		{
			"the first outage waits for no pause",
			play{problems: afterWarnings(situation{{198 * s, h, "down a"}}), until: 5 * m},
			warned + "3m33s a is DOWN",
		},
		{
			"the patience of an outage runs during the wait",
			play{problems: afterWarnings(situation{{198 * s, h, "dead a"}}), until: 5 * m},
			warned + "3m33s a has a dead address in the answer",
		},
		{
			"a failover becomes an outage",
			play{problems: situation{{0, 18 * s, "failover a"}, {18 * s, h, "down a"}}, until: 5 * m},
			"15s a is degraded\n33s a is DOWN",
		},
		{
			"a further outage waits for a minute",
			play{problems: afterWarnings(situation{{198 * s, h, "down a"}, {216 * s, h, "down b"}}), until: 5 * m},
			warned + "3m33s a is DOWN\n4m33s b is DOWN",
		},
		{
			"a failover waits for a minute",
			play{problems: afterWarnings(situation{{198 * s, h, "failover a"}}), until: 5 * m},
			warned + "4m15s a is degraded",
		},
		{
			"other news waits for the growing pause",
			play{problems: afterWarnings(situation{{198 * s, h, "held w"}}), until: 8 * m},
			warned + "7m15s w has a DNS change on hold",
		},
		{
			"an outage within a pause is told once",
			play{problems: situation{{0, h, "down a"}, {18 * s, 48 * s, "down b"}}, until: 30 * m},
			"15s a is DOWN\n1m15s Already over: b was down",
		},
		{
			"an outage that is shorter than wait is not told",
			play{problems: situation{{0, h, "down a"}, {18 * s, 30 * s, "down b"}}, until: 30 * m},
			"15s a is DOWN",
		},
		{
			"an outage within a known failover",
			play{problems: situation{{0, h, "down b"}, {0, h, "failover a"}, {18 * s, 48 * s, "down a"}}, until: 30 * m},
			"15s b is DOWN, and 1 other new problem\n1m15s Already over: a was down",
		},
		{
			"a failover while the receiver is away",
			play{problems: situation{{0, 2 * m, "failover a"}, {0, 45 * s, "failover b"}}, deafUntil: 5 * m, until: 30 * m},
			"5m0s Already over: the failover that affected a",
		},
		{
			"the title names the failover, and not rota's own state",
			play{problems: situation{{0, h, "undecided b"}, {0, h, "failover a"}}, until: 5 * m},
			"15s a is degraded, and 1 other new problem",
		},
		{
			"the title names a past outage, and not a new warning",
			play{problems: situation{{0, m, "down a"}, {0, h, "held y"}}, deafUntil: 2 * m, until: 5 * m},
			"2m0s Already over: a was down, and 1 new problem",
		},
		{
			"a command ends a problem at once",
			play{problems: situation{{0, 5 * m, "failback a"}}, commandAt: 5 * m, until: 30 * m},
			"15s a is waiting for a manual failback\n5m15s Over: a was waiting for a manual failback",
		},
		{
			"the problem returns directly after the command",
			play{problems: situation{{0, 5 * m, "failover a"}, {5*m + 6*s, h, "failover a"}}, commandAt: 5 * m, until: 30 * m},
			"15s a is degraded\n5m21s a is degraded",
		},
		{
			"an old command ends nothing",
			play{problems: situation{{0, 5 * m, "down a"}, {5*m + 30*s, h, "down a"}}, commandAt: 2 * m, until: 30 * m},
			"15s a is DOWN",
		},
		{
			"a young problem does not go along with a failover",
			play{problems: situation{{0, 2 * m, "failover a"}, {0, 2 * m, "silent b"}}, until: 30 * m},
			"15s a is degraded\n3m15s Over: the failover that affected a",
		},
		{
			"a young outage goes along with any message",
			play{problems: situation{{0, h, "outdated c"}, {6 * s, h, "dead a"}}, until: 30 * m},
			"15s a has a dead address in the answer, and 1 other new problem",
		},
		{
			"a young problem is told if it lasts",
			play{problems: situation{{0, h, "failover a"}, {0, h, "silent b"}}, until: 30 * m},
			"15s a is degraded\n3m15s b is silent",
		},
	} {
		if got := c.play.run(); got != c.want {
			t.Errorf("%s:\n%s\nwant\n%s", c.name, got, c.want)
		}
	}
}

// Pagers have no text to read, so they get an outage that is already over as an alert that ends by itself.
func TestMissedOutageReachesPagers(t *testing.T) {
	var many situation
	for i := range 10 {
		many = append(many, situation{{0, time.Minute, fmt.Sprint("down w", i)}}...)
	}
	var m Message
	play{problems: many, deafUntil: 2 * time.Minute, until: time.Hour, lastMessage: &m}.run()
	if want := "w0, w1, w2 and 7 more were down\n"; m.Title != "Already over: 10 services were down" || !strings.Contains(m.Text, want) {
		t.Errorf("the message is %q:\n%s", m.Title, m.Text)
	}
	events := pagerEvents(m)
	if len(events) != 2 || events[0].Payload.Severity != "critical" || events[1].Action != "resolve" || events[0].Key != events[1].Key {
		t.Errorf("PagerDuty gets %+v", events)
	}
	if alerts := allAlerts(m); len(alerts) != 10 || !alerts[0].EndsAt.Equal(m.At.Add(6*time.Minute)) {
		t.Errorf("Alertmanager gets %+v", alerts)
	}
}

// The message about an outage cannot be delivered, and the service then works again at its standby.
func TestOutageIsToldAfterItsMessageWasLost(t *testing.T) {
	problems := situation{{0, time.Hour, "failover a"}, {time.Minute, 2 * time.Minute, "down a"}}
	p := play{problems: problems, failsFrom: time.Minute, failsUntil: 3 * time.Minute, until: 30 * time.Minute}
	if got, want := p.run(), "15s a is degraded\n3m0s Already over: a was down, and 1 new problem"; got != want {
		t.Errorf("told\n%s\nwant\n%s", got, want)
	}
}

// A service without verdicts proves nothing, so an outage that turns into a warmup is not called over.
func TestHiddenOutageIsNotCalledOver(t *testing.T) {
	p := play{problems: situation{{0, time.Minute, "down a"}, {time.Minute, time.Hour, "warmup a"}}, deafUntil: 2 * time.Minute, until: 30 * time.Minute}
	if got := p.run(); got != "" {
		t.Errorf("told %s", got)
	}
}

func TestNewLeaderRepeatsOnlyWhatIsWorse(t *testing.T) {
	alone := Memory{Entries: []Entry{{ID: "service a", Told: "degraded", toldLevel: problem.LevelWarning, toldUrgent: true}}}
	found := []Notice{failedOver("a"), noticeWith("down a"), failedOver("b"), noticeWith("held a")}
	alone.muteToldAlone(found)
	for i, want := range []bool{true, false, false, false} {
		if found[i].Muted != want {
			t.Errorf("%s %s: muted is %v", found[i].Kind, found[i].Subject, found[i].Muted)
		}
	}
}

func TestTextsAreCutBetweenWords(t *testing.T) {
	for text, want := range map[string]string{
		"short":                         "short",
		"rota cannot connect to it":     "rota cannot …",
		"a averyveryverylongsingleword": "a averyveryverylo…",
	} {
		if got := cutAtSpace(text, 20); got != want {
			t.Errorf("%q became %q, want %q", text, got, want)
		}
	}
}

// No attempt succeeds while the outage lasts, so its end may be the first that a pager hears of it.
func TestUnconfirmedOutageReachesPagers(t *testing.T) {
	const m = time.Minute
	for _, c := range []struct {
		name      string
		failsFrom time.Duration
		want      string
		fires     bool
	}{
		{"the trigger fails", 0, "trigger critical, resolve", true},
		{"only the end fails", m, "resolve", false},
	} {
		var last Message
		play{problems: situation{{0, m, "down a"}}, failsFrom: c.failsFrom, failsUntil: 5 * m, until: 10 * m, lastMessage: &last}.run()
		var got []string
		events := pagerEvents(last)
		for _, e := range events {
			if e.Key != events[0].Key {
				t.Errorf("%s: the keys differ: %+v", c.name, events)
			}
			if e.Payload != nil {
				e.Action += " " + e.Payload.Severity
			}
			got = append(got, e.Action)
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: PagerDuty gets %q, want %q", c.name, got, c.want)
		}
		if alerts := allAlerts(last); len(alerts) != 1 || alerts[0].EndsAt.After(last.At) != c.fires {
			t.Errorf("%s: Alertmanager gets %+v", c.name, alerts)
		}
	}
}

func TestFullMemoryKeepsMissedOutages(t *testing.T) {
	problems := situation{{0, 30 * time.Second, "down a"}}
	for i := range maxEntries + 1 {
		problems = append(problems, situation{{time.Minute, time.Hour, fmt.Sprint("degraded w", i)}}...)
	}
	got := play{problems: problems, deafUntil: 66 * time.Second, until: 66 * time.Second}.run()
	if want := "1m6s Already over: a was down"; got != want {
		t.Errorf("told %q, want %q", got, want)
	}
}

func TestEndOfOwnProblemsIsAllClearOnlyIfLeaderHasNone(t *testing.T) {
	leader := func(stored Memory, problems ...Notice) *Topic {
		return &Topic{Problems: func() []Notice { return problems }, Memory: func(string) string { return string(encode(stored)) }}
	}
	toldDown := Memory{Entries: []Entry{{ID: "service a", Told: "down"}}}
	for name, c := range map[string]struct {
		leader *Topic
		want   bool
	}{
		"no leader":           {nil, false},
		"nothing is wrong":    {leader(Memory{}), true},
		"an unwanted problem": {leader(Memory{}, noticeWith("degraded a")), true},
		"an untold problem":   {leader(Memory{}, noticeWith("down a")), false},
		"an open problem":     {leader(toldDown), false},
	} {
		got := New(nil, nil).leaderHasNothingToTell(&View{Leader: c.leader}, Receiver{Kinds: []string{"down"}}, &receiver{})
		if m := compose(t0, &News{Over: []Past{{Kind: "outdated"}}, othersClear: got}, nil, true); m.AllClear != c.want {
			t.Errorf("%s: all_clear is %v", name, m.AllClear)
		}
	}
}
