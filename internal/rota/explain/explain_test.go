package explain

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

//rota:norace the package has no goroutines

func explainedAlone(v *rota.Service) *explainedService {
	return &explainedService{IndexedService: v.Indexed(), state: &state.State{}, selection: &selection.Selection{}}
}

// Every cause and every mode has a sentence.
func TestExplainWords(t *testing.T) {
	v := &rota.Service{Name: "www.example.org.", Safety: rota.DefaultSafety(), Policy: rota.Policy{Answers: 2}}
	v.Safety.Fallback = "sorry.example.net."
	s := explainedAlone(v)
	for c := range selection.Causes() {
		why := s.describeCandidate(selection.Candidate{Cause: c, Health: rota.Up, Left: statetest.Epoch})
		if why == "" || strings.Contains(why, "%!") {
			t.Errorf("State.cause has no sentence for %v: %q", c, why)
		}
	}
	for m := range selection.ModeWithdrawn + 1 {
		text := s.summary(&selection.FamilyPick{Mode: m, Candidates: []selection.Candidate{{Health: rota.Up}, {Health: rota.Down}}})
		if text == "" || strings.Contains(text, "%!") || strings.HasPrefix(text, "PANIC") != m.Panic() {
			t.Errorf("mode %v says %q", m, text)
		}
	}
}

// Endpoints without a verdict are counted too. Otherwise one of two would look like all.
func TestSummaryCountsAll(t *testing.T) {
	v := &rota.Service{Name: "www.example.org.", Safety: rota.DefaultSafety()}
	got := explainedAlone(v).summary(&selection.FamilyPick{Mode: selection.ModeNormal, Candidates: []selection.Candidate{{Health: rota.Up}, {Health: rota.Unknown}, {Health: rota.Unknown, Cause: selection.CauseForcedUp}, {Cause: selection.CauseDrained}}})
	if want := "2 of 2 up, 1 without a verdict yet"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

// The transition to a panic names the endpoints that failed, although none was removed.
func TestPanicSaysWhoFell(t *testing.T) {
	web := rota.Use{Check: &rota.Check{Name: "web", Kind: rota.KindTCP, Port: 80, Timing: rota.DefaultTiming()}}
	v := rota.Service{Name: "www.example.org.", TTL: 30, Safety: rota.DefaultSafety()}
	for _, a := range []string{"192.0.2.1", "192.0.2.2"} {
		v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: netip.MustParseAddr(a), Weight: 1, Checks: []rota.Use{web}})
	}
	var prev, s *state.State = nil, &state.State{}
	apply := func(e state.Event) {
		t.Helper()
		e.Index, e.At = s.Index()+1, statetest.Epoch.Add(time.Duration(s.Index())*time.Second)
		next, err := s.Apply(e)
		if err != nil {
			t.Fatal(err)
		}
		prev, s = s, next
	}
	say := func(i int, status rota.Status) {
		votes := []rota.Vote{{Vantage: "ams", Site: "ams", Status: status, Reason: "connect: refused"}}
		apply(state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{{Target: v.Endpoints[i].Target(web).ID, Status: status, Votes: votes}}})
	}
	apply(state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Vantages: []rota.Vantage{{Name: "ams", Site: "ams"}}, Services: []rota.Service{v}}})
	say(0, rota.Up)
	say(1, rota.Up)
	say(0, rota.Down)
	say(1, rota.Down)
	moves := Transitions(prev, s)
	if len(moves) != 1 || len(moves[0].Why) != 3 || !strings.HasPrefix(moves[0].Why[0], "PANIC: 0 of 2 up") ||
		moves[0].Why[2] != "192.0.2.2 down by 1 of 1 (web: connect: refused), but health is ignored" {
		t.Errorf("%+v", moves)
	}
}
