package rota

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestMatch(t *testing.T) {
	endpoint := func(a, site string, labels map[string]string) Endpoint {
		return Endpoint{Address: netip.MustParseAddr(a), Site: site, Labels: labels}
	}
	spec := Spec{Services: []Service{
		{Name: "www.example.org.", Labels: map[string]string{"team": "shop"}, Endpoints: []Endpoint{
			endpoint("192.0.2.10", "ams", nil), endpoint("192.0.2.11", "fra", map[string]string{"team": "lab"}),
		}},
		{Name: "api.example.org.", Endpoints: []Endpoint{endpoint("192.0.2.10", "ams", nil), endpoint("2001:db8::1", "", nil)}},
	}}
	s, err := (&State{}).Apply(Event{Index: 1, At: epoch, Kind: EventSpec, Spec: &spec})
	if err != nil {
		t.Fatal(err)
	}
	for pattern, want := range map[string]string{
		"www.example.org":            "[www.example.org/192.0.2.10 www.example.org/192.0.2.11]",
		"WWW.example.org.":           "[www.example.org/192.0.2.10 www.example.org/192.0.2.11]",
		"www.example.org/192.0.2.11": "[www.example.org/192.0.2.11]",
		"192.0.2.10":                 "[api.example.org/192.0.2.10 www.example.org/192.0.2.10]",
		"2001:db8:0::1":              "[api.example.org/2001:db8::1]",
		"site:ams":                   "[api.example.org/192.0.2.10 www.example.org/192.0.2.10]",
		"label:team=shop":            "[www.example.org/192.0.2.10]", // the endpoint's own label counts
		"label:team=lab":             "[www.example.org/192.0.2.11]",
		"*.org":                      "[api.example.org/192.0.2.10 api.example.org/2001:db8::1 www.example.org/192.0.2.10 www.example.org/192.0.2.11]",
		"*/192.0.2.11":               "[www.example.org/192.0.2.11]",
		"nobody":                     "", "": "", "/192.0.2.10": "", "www.example.org/x": "", "[": "", "label:team": "", "site:nowhere": "", "192.0.2.99": "",
	} {
		got, err := s.Matcher().Match(pattern)
		if err == nil && fmt.Sprint(got) != want || (err == nil) != (want != "") {
			t.Errorf("%q: got %v, %v; want %s", pattern, got, err, want)
		}
	}
}

// A new step or cause needs a name and a function here, and must be added to contributing/design.md.
func TestSteps(t *testing.T) {
	design, err := os.ReadFile("../../contributing/design.md")
	if err != nil {
		t.Fatal(err)
	}
	if list := strings.Join(stepNames[StepEligible:], " → "); !strings.Contains(string(design), "`"+list+"`") {
		t.Errorf("contributing/design.md does not list the steps as they are: %s", list)
	}
	for i, row := range steps {
		back := new(Step)
		if err := back.UnmarshalText([]byte(row.name)); row.name == "" || err != nil || *back != Step(i) {
			t.Errorf("step %d has no name, or that of another one: %q", i, row.name)
		}
		if s := Step(i); row.drop == nil && s != StepKept && s != StepPlace {
			t.Errorf("step %v drops nobody: its row has no function", s)
		}
	}
	for i, name := range causeNames {
		if (name == "") != (Cause(i) == CauseNone) || slices.Index(causeNames[:], name) != i {
			t.Errorf("cause %d has no name, or that of another one: %q", i, name)
		}
	}
}

func explainedAlone(v *Service) *explainedService {
	return &explainedService{indexedService: v.indexed(), state: &State{}}
}

// Every cause and every mode has a sentence.
func TestExplainWords(t *testing.T) {
	v := &Service{Name: "www.example.org.", Safety: DefaultSafety(), Policy: Policy{Answers: 2}}
	v.Safety.Fallback = "sorry.example.net."
	s := explainedAlone(v)
	for c := range Cause(len(causeNames)) {
		why := s.describeCandidate(Candidate{Cause: c, Health: Up, Left: epoch})
		if why == "" || strings.Contains(why, "%!") {
			t.Errorf("State.cause has no sentence for %v: %q", c, why)
		}
	}
	for m := range Mode(len(modeNames)) {
		text := s.summary(&FamilyPick{Mode: m, Candidates: []Candidate{{Health: Up}, {Health: Down}}})
		if text == "" || strings.Contains(text, "%!") || strings.HasPrefix(text, "PANIC") != m.Panic() {
			t.Errorf("mode %v says %q", m, text)
		}
	}
}

// Endpoints without a verdict are counted too. Otherwise one of two would look like all.
func TestSummaryCountsAll(t *testing.T) {
	v := &Service{Name: "www.example.org.", Safety: DefaultSafety()}
	got := explainedAlone(v).summary(&FamilyPick{Mode: ModeNormal, Candidates: []Candidate{{Health: Up}, {Health: Unknown}, {Health: Unknown, Cause: CauseForcedUp}, {Cause: CauseDrained}}})
	if want := "2 of 2 up, 1 without a verdict yet"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

// The transition to a panic names the endpoints that failed, although none was removed.
func TestPanicSaysWhoFell(t *testing.T) {
	web := Use{Check: &Check{Name: "web", Kind: KindTCP, Port: 80, Timing: DefaultTiming()}}
	v := Service{Name: "www.example.org.", TTL: 30, Safety: DefaultSafety()}
	for _, a := range []string{"192.0.2.1", "192.0.2.2"} {
		v.Endpoints = append(v.Endpoints, Endpoint{Address: netip.MustParseAddr(a), Weight: 1, Checks: []Use{web}})
	}
	var prev, s *State = nil, &State{}
	apply := func(e Event) {
		t.Helper()
		e.Index, e.At = s.Index()+1, epoch.Add(time.Duration(s.Index())*time.Second)
		next, err := s.Apply(e)
		if err != nil {
			t.Fatal(err)
		}
		prev, s = s, next
	}
	say := func(i int, status Status) {
		votes := []Vote{{Vantage: "ams", Site: "ams", Status: status, Reason: "connect: refused"}}
		apply(Event{Kind: EventVerdicts, Verdicts: []Verdict{{Target: v.Endpoints[i].Target(web).ID, Status: status, Votes: votes}}})
	}
	apply(Event{Kind: EventSpec, Spec: &Spec{Vantages: []Vantage{{Name: "ams", Site: "ams"}}, Services: []Service{v}}})
	say(0, Up)
	say(1, Up)
	say(0, Down)
	say(1, Down)
	moves := Transitions(prev, s)
	if len(moves) != 1 || len(moves[0].Why) != 2 || !strings.HasPrefix(moves[0].Why[0], "PANIC: 0 of 2 up") ||
		moves[0].Why[1] != "192.0.2.2 down by 1 of 1 (web: connect: refused), but health is ignored" {
		t.Errorf("%+v", moves)
	}
}
