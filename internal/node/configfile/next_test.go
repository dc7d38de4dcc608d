package configfile

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

const ownZone = "dns: {zones: {example.test: {ns: [ns.example.net]}}}\n"

func parsed(t testing.TB, text string) *config.Config {
	t.Helper()
	cfg, err := config.Parse("rota.yaml", []byte(text), build.WithKinds(config.Options{HostName: "a"}))
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

var noon = time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)

// fileWith returns a file with one service that has this endpoint.
func fileWith(t testing.TB, endpoint string) File {
	t.Helper()
	f := File{Config: parsed(t, ownZone+"services: {www.example.test: {endpoints: ["+endpoint+"]}}\n"), Noticed: noon}
	if err := new(hasher).markFile(&f, Marks{}); err != nil {
		t.Fatal(err)
	}
	return f
}

func applied(t testing.TB, st *state.State, e state.Event) *state.State {
	t.Helper()
	e.Index = st.Index() + 1
	e.At = noon
	next, err := st.Apply(e)
	if err != nil {
		t.Fatal(err)
	}
	return next
}

// emptyState returns a state without a configuration.
func emptyState(t testing.TB) *state.State {
	return applied(t, new(state.State), state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}})
}

// inputFor returns the input of a follower that runs with a file, has stored its marks, and has an empty state.
func inputFor(t testing.TB, f File) Input {
	f.InUse = true
	f.accepted = true
	withKeys := func(node string, d *config.DNS) state.NodeZones { return state.NodeZones{Node: node, Zones: d.Packed} }
	return Input{
		File:          f,
		Marks:         Marks{Mark: f.Mark},
		State:         emptyState(t),
		Now:           noon,
		Zones:         Zones{NodeID: "a", Clustered: true, WithKeys: withKeys},
		Vantages:      []rota.Vantage{{Name: "a", Site: "a"}},
		NextOrder:     func() time.Time { return time.Time{} },
		Contradiction: func(bool) error { return nil },
	}
}

// stateOf returns a state in which a file is in force.
func stateOf(t testing.TB, f File, withZones bool) *state.State {
	in := inputFor(t, f)
	e, err := in.specEvent(true)
	if err != nil {
		t.Fatal(err)
	}
	if !withZones {
		e.Zones = nil
	}
	return applied(t, in.State, *e)
}

// describe puts a step into words.
func describe(s Step) string {
	words := []string{map[Standing]string{Waiting: "waiting", InForce: "in force", Refused: "refused", Older: "older"}[s.Standing]}
	switch e := s.Event; {
	case e == nil:
	case s.Due && e.Given.IsZero():
		words = append(words, "append services")
	case s.Due:
		words = append(words, "append services given at "+e.Given.Format("15:04"))
	case e.Edit == nil && e.Spec == nil:
		words = append(words, "append zones")
	default:
		words = append(words, "append marks")
	}
	if s.CatchUp {
		words = append(words, "catch up")
	}
	if s.Overtaken {
		words = append(words, "overtaken")
	}
	if s.Unproven {
		words = append(words, "unproven")
	}
	if s.Accept {
		words = append(words, "accept")
	}
	if s.Marks.Waiting != nil {
		words = append(words, "remember the edit")
	}
	return strings.Join(words, ", ")
}

func TestNext(t *testing.T) {
	own, other := fileWith(t, "192.0.2.1"), fileWith(t, "192.0.2.2")
	type change = func(*Input)
	var (
		leads      change = func(in *Input) { in.Role.Leads = true }
		termBegins change = func(in *Input) { in.Role.Leads, in.Role.TermBegins = true, true }
		alone      change = func(in *Input) { in.Role.Alone = true }
		standby    change = func(in *Input) { in.Role.Standby = true }
		wasStandby change = func(in *Input) { in.File.wasStandby = true }
		wasApplied change = func(in *Input) { in.File.Applied = true }
		reloaded   change = func(in *Input) { in.File.InUse, in.File.accepted = false, false }
		edited     change = func(in *Input) { in.Marks.Mark = other.Mark }
		joined     change = func(in *Input) { in.Marks, in.File.accepted = Marks{}, false }
		hasOwn     change = func(in *Input) { in.State = stateOf(t, own, true) }
		hasOther   change = func(in *Input) { in.State = stateOf(t, other, true) }
		lacksZones change = func(in *Input) { in.State = stateOf(t, other, false) }
		paused     change = func(in *Input) { in.File.notBefore = noon.Add(time.Second) }
		unsendable change = func(in *Input) { in.File.unsendable = new(revisionOf(in.State)) }
		contradict change = func(in *Input) { in.Contradiction = func(bool) error { return errors.New("no") } }
	)
	var (
		forced       change = func(in *Input) { in.File.forced = true }
		foundAtStart change = func(in *Input) { in.File.foundAfter, in.File.accepted = lastEdits(in.State, "a"), false }
		caughtUp     change = func(in *Input) { in.CaughtUp = true }
		forcedBefore change = func(in *Input) { in.Marks.Waiting = &WaitingEdit{Mark: own.Mark, Since: noon, Forced: true} }
		restarted    change = func(in *Input) { in.Marks = Next(*in).Marks }
	)
	third := fileWith(t, "192.0.2.3")
	editedTo := func(files ...File) change { // on another node
		return func(in *Input) {
			for _, f := range files {
				elsewhere := inputFor(t, f)
				elsewhere.State = in.State
				e, err := elsewhere.specEvent(true)
				if err != nil {
					t.Fatal(err)
				}
				e.Given = noon.Add(-time.Minute)
				in.State = applied(t, in.State, *e)
			}
		}
	}
	othersHaveOwnFile := func(in *Input) { // their edit adds no zone to this node
		e, err := in.specEvent(true)
		if err != nil {
			t.Fatal(err)
		}
		e.Given, e.Zones = noon.Add(-time.Minute), nil
		in.State = applied(t, in.State, *e)
	}
	votersChange := func(in *Input) {
		in.State = applied(t, in.State, state.Event{Kind: state.EventVantages, Vantages: []rota.Vantage{{Name: "b", Site: "b"}}})
	}
	newer := func(n Newer) change { return func(in *Input) { in.Newer = n } }
	orderAt := func(d time.Duration) change {
		return func(in *Input) { in.NextOrder = func() time.Time { return noon.Add(d) } }
	}
	waitsSinceAnHour := func(f File) change {
		return func(in *Input) { in.Marks.Waiting = &WaitingEdit{Mark: f.Mark, Since: noon.Add(-time.Hour)} }
	}
	refusedBefore := func(events uint64) change {
		return func(in *Input) { in.File.refusal, in.File.refusedAt = errors.New("no"), in.State.Index()-events }
	}
	const editEvent = "waiting, append services given at 12:00, remember the edit"
	for _, tt := range []struct {
		name    string
		changes []change
		want    string
	}{
		{"nothing has changed", []change{hasOwn}, "in force"},
		{"another node was edited", []change{hasOther}, "older"},
		{"a new leader has an older file", []change{hasOther, termBegins}, "older"},
		{"a reload without an edit", []change{hasOther, reloaded}, "older, accept"},
		{"a node has joined with another file", []change{hasOther, joined}, "older, accept"},
		{"a node has joined, and the state lacks its zones", []change{lacksZones}, "older, append zones"},
		{"a reload of an edit", []change{hasOther, edited, reloaded}, editEvent},
		{"a start with an edit", []change{hasOther, edited}, editEvent},
		{"a copy of the edit in force", []change{hasOwn, edited, reloaded}, "in force, accept"},
		{"an edit keeps its time after a restart", []change{hasOther, edited, waitsSinceAnHour(own)}, "waiting, append services given at 11:00, remember the edit"},
		{"a further edit has its own time", []change{hasOther, edited, waitsSinceAnHour(other)}, editEvent},
		{"a waiting edit keeps its marks", []change{hasOwn, waitsSinceAnHour(other), newer(NewerWaits)}, "in force, remember the edit"},
		{"an edit that was undone is forgotten", []change{hasOwn, waitsSinceAnHour(other)}, "in force"},
		{"a newer edit replaces that of the start", []change{hasOther, edited, newer(NewerWaits)}, "waiting"},
		{"an edit after a failed append", []change{hasOther, edited, paused}, "waiting"},
		{"an edit after a command", []change{hasOther, edited, reloaded, orderAt(-time.Second)}, "waiting, remember the edit"},
		{"a reload that changes nothing after a command", []change{hasOwn, alone, reloaded, orderAt(-time.Second)}, "in force, accept"},
		{"an edit before a command", []change{hasOther, edited, reloaded, orderAt(time.Second)}, editEvent},

		{"a forced reload", []change{hasOther, reloaded, forced}, editEvent},
		{"a forced reload of the file in force", []change{hasOwn, reloaded, forced}, "in force, accept"},
		{"a forced reload has its own time", []change{hasOther, edited, waitsSinceAnHour(own), reloaded, forced}, editEvent},
		{"a forced reload still waits after a restart", []change{hasOther, forcedBefore}, editEvent},
		{"a forced reload contradicts the state", []change{hasOther, reloaded, forced, contradict}, "refused"},

		{"a change at the start", []change{hasOther, edited, foundAtStart}, "waiting, catch up, remember the edit"},
		{"no other edit has come since", []change{hasOther, editedTo(third), edited, foundAtStart, caughtUp}, editEvent},
		{"other voters are no edit", []change{hasOther, edited, foundAtStart, votersChange, caughtUp}, editEvent},
		{"another edit has come since", []change{hasOther, edited, foundAtStart, editedTo(third)}, "older, overtaken, accept"},
		{"that edit was undone", []change{hasOther, edited, foundAtStart, editedTo(own, other)}, "older, overtaken, accept"},
		{"that edit is the same", []change{hasOther, edited, foundAtStart, editedTo(own)}, "in force, accept"},
		{"that edit is the same, and has a new zone", []change{lacksZones, edited, foundAtStart, othersHaveOwnFile, caughtUp}, editEvent},
		{"a second start", []change{hasOther, edited, foundAtStart, restarted, editedTo(third), foundAtStart}, "older, overtaken, accept"},
		{"the change is forced", []change{hasOther, edited, foundAtStart, editedTo(third), forcedBefore}, editEvent},
		{"the edit was noticed before the stop", []change{hasOther, edited, waitsSinceAnHour(own), foundAtStart, editedTo(third)}, "waiting, append services given at 11:00, remember the edit"},
		{"a single node finds a change", []change{hasOther, alone, edited, foundAtStart, editedTo(third)}, "waiting, append services"},

		{"an edit contradicts the state", []change{hasOther, edited, reloaded, contradict}, "refused"},
		{"a refusal by the same state", []change{hasOther, edited, reloaded, refusedBefore(0)}, "refused"},
		{"a refusal by an earlier state", []change{hasOther, edited, reloaded, refusedBefore(1)}, editEvent},
		{"an event that is too large", []change{hasOther, edited, reloaded, refusedBefore(1), unsendable}, "refused"},
		{"a refusal of a moment ago", []change{hasOther, edited, reloaded, refusedBefore(1), paused}, "refused"},

		{"the first leader", []change{termBegins}, "waiting, append services"},
		{"another node has removed all services", []change{leads}, "older, append zones"},
		{"a single node before its election", []change{hasOther, alone}, "waiting"},
		{"a single node leads", []change{hasOther, alone, leads}, "waiting, append services"},
		{"a single node reloads", []change{hasOther, alone, reloaded}, "waiting, append services"},
		{"a single node has restored a backup", []change{hasOther, alone, termBegins, wasApplied}, "in force"},
		{"a single node starts while a reading hangs", []change{hasOther, alone, leads, newer(NewerUnread)}, "waiting, append services"},

		{"a standby", []change{hasOther, standby}, "waiting"},
		{"a standby reloads", []change{hasOther, standby, reloaded}, "waiting, accept"},
		{"a standby's edit contradicts the state", []change{hasOther, standby, reloaded, contradict}, "refused"},
		{"a new holder", []change{hasOther, alone, leads, wasStandby}, "waiting, append services"},
		{"a new holder whose reading hangs", []change{hasOther, alone, leads, wasStandby, newer(NewerUnread)}, "waiting"},
		{"a new holder whose newest file is refused", []change{hasOther, alone, leads, wasStandby, newer(NewerRefused)}, "older"},
		{"the same, but the state has its file", []change{hasOwn, alone, leads, wasStandby, newer(NewerRefused)}, "in force, unproven"},
		{"the same without a stored configuration", []change{alone, leads, wasStandby, newer(NewerRefused)}, "waiting, append services"},
	} {
		in := inputFor(t, own)
		for _, change := range tt.changes {
			change(&in)
		}
		if got := describe(Next(in)); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

// After the last node was upgraded, the leader adds the marks of written keys. Other nodes do so only if it has not.
func TestMarksAfterAnUpgrade(t *testing.T) {
	f := File{Config: parsed(t, ownZone+"services: {www.example.test: {endpoints: [192.0.2.1], safety: {fail_open_below: 50%}}}\n")}
	in := inputFor(t, f)
	stored := state.UnmarkedSpec(stateOf(t, f, false).Spec())
	in.State = applied(t, new(state.State), state.Event{Kind: state.EventSpec, Spec: &stored})
	in.State = applied(t, in.State, state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 2, Format: rota.NewestFormat}})
	in.State = applied(t, in.State, *Next(in).Event) // the zones
	in.LacksMarksSince = noon
	if s := Next(in); s.Event != nil || !s.Wake.Equal(noon.Add(followersMarkAfter)) {
		t.Errorf("a follower: %s, until %v", describe(s), s.Wake)
	}
	late, leader := in, in
	late.Now = noon.Add(followersMarkAfter)
	leader.Role.Leads = true
	for _, in := range []Input{late, leader} {
		s := Next(in)
		if got := describe(s); got != "in force, append marks" {
			t.Fatalf("got %q", got)
		}
		in.State = applied(t, in.State, *s.Event)
		if got := describe(Next(in)); got != "in force" {
			t.Errorf("after the event: %q", got)
		}
	}
}

// The keeper calls Next after each event, so a call that finds nothing changed must not look at the services.
func BenchmarkNextWithoutAChange(b *testing.B) {
	for _, services := range []int{10, 10_000} {
		b.Run(fmt.Sprint(services), func(b *testing.B) {
			var text strings.Builder
			text.WriteString(ownZone + "services:\n")
			for i := range services {
				fmt.Fprintf(&text, "  s%d.example.test: {endpoints: [192.0.2.1]}\n", i)
			}
			in := inputFor(b, File{Config: parsed(b, text.String())})
			in.State = stateOf(b, in.File, true)
			in.File = Next(in).File
			for b.Loop() {
				in.File = Next(in).File
			}
		})
	}
}

// Each case starts a node several times, each time with the marks that the previous start has left.
func TestChangedVariable(t *testing.T) {
	fileOf := func(endpoint, token string) File {
		const check = `check: "http://{}/health/${HEALTH_TOKEN}"`
		text := ownZone + "services: {www.example.test: {endpoints: [" + endpoint + "], " + check + "}}\n"
		o := config.Options{HostName: "a", Env: func(string) (string, bool) { return token, true }}
		cfg, err := config.Parse("rota.yaml", []byte(text), build.WithKinds(o))
		if err != nil {
			t.Fatal(err)
		}
		f := File{Config: cfg, Noticed: noon}
		if err := new(hasher).markFile(&f, Marks{}); err != nil {
			t.Fatal(err)
		}
		return f
	}
	for name, tt := range map[string]struct {
		inForce string   // the endpoint; this node's file has 192.0.2.1
		tokens  []string // at each start; the token in force is marigold
		applies bool     // at the last start
	}{
		"the same token":             {"192.0.2.1", []string{"marigold"}, false},
		"a new token":                {"192.0.2.1", []string{"marigold", "primrose"}, true},
		"an empty token":             {"192.0.2.1", []string{"marigold", ""}, false},
		"the token is back":          {"192.0.2.1", []string{"marigold", "", "marigold"}, false},
		"a new token after that":     {"192.0.2.1", []string{"marigold", "", "marigold", "primrose"}, true},
		"another token at each time": {"192.0.2.1", []string{"primrose", "primrose", "primrose"}, false},
		"a new token, an older file": {"192.0.2.2", []string{"marigold", "primrose"}, false},
	} {
		st := stateOf(t, fileOf(tt.inForce, "marigold"), true)
		var last Step
		for _, token := range tt.tokens {
			if last.Due {
				t.Errorf("%s: an earlier start has applied the file", name)
			}
			in := inputFor(t, fileOf("192.0.2.1", token))
			in.State, in.Marks = st, last.Marks
			last = Next(in)
		}
		if last.Due != tt.applies {
			t.Errorf("%s: %s", name, describe(last))
		}
	}
}
