package leader_test

import (
	"net/netip"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// reportsOf makes the reports of the vantages a, b and c on 20 targets, from one letter for each target: u is up, t a timeout, e an error, and - unknown.
func reportsOf(t *testing.T, need string, opinions ...string) (*state.State, []*rota.Report) {
	v := rota.Service{Name: "www.", Safety: rota.DefaultSafety()}
	for i := range 20 {
		v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: netip.AddrFrom4([4]byte{192, 0, 2, byte(10 + i)}), Checks: []rota.Use{{Check: &statetest.Check}}})
	}
	spec := rota.Spec{Services: []rota.Service{v}, Quorum: rota.Quorum{Need: need}, Vantages: []rota.Vantage{{Name: "a"}, {Name: "b"}, {Name: "c"}}}
	s, _ := new(state.State).Apply(state.Event{Index: 1, At: statetest.Epoch, Kind: state.EventLead, Lead: &state.Lead{Format: rota.NewestFormat}})
	s, err := s.Apply(state.Event{Index: 2, At: statetest.Epoch, Kind: state.EventSpec, Spec: &spec})
	if err != nil {
		t.Fatal(err)
	}
	var reports []*rota.Report
	for i, letters := range opinions {
		r := &rota.Report{Vantage: spec.Vantages[i].Name, At: statetest.Epoch}
		for j, target := range s.Targets() {
			o := map[byte]rota.Opinion{'u': {Status: rota.Up}, 't': {Status: rota.Down, Class: rota.ClassTimeout}, 'e': {Status: rota.Down, Class: rota.ClassStatus}}[letters[min(j, len(letters)-1)]]
			o.Target = target.ID
			r.Opinions = append(r.Opinions, &o)
		}
		reports = append(reports, r)
	}
	return s, reports
}

func TestVerdictsOfALeader(t *testing.T) {
	for _, c := range []struct {
		name, need string
		opinions   []string // the last letter is repeated
		want       string   // for the first targets: u up, t unreachable, e down otherwise, - none
	}{
		{"what a quorum sees is true, however much it is", "", []string{"t", "t", "u"}, "tttt"},
		{"one of three changes nothing", "", []string{"t", "u", "u"}, "uuuu"},
		{"who alone sees most fail has no vote on those", "any", []string{"t", "u", "u"}, "uuuu"},
		{"it keeps its vote on the rest", "any", []string{"tut", "t-u", "--u"}, "tuuu"},
		{"who alone sees few fail has a vote", "any", []string{"tttu", "u", "u"}, "---u"},
		{"unreachable needs a quorum of its own", "", []string{"tte", "tee", "uuu"}, "teee"},
	} {
		s, reports := reportsOf(t, c.need, c.opinions...)
		events, _ := new(leader.Leader).Next(s, reports, statetest.Epoch, statetest.Epoch)
		for _, e := range events {
			e.Index, e.At = s.Index()+1, statetest.Epoch
			s, _ = s.Apply(e)
		}
		got := ""
		for _, target := range s.Targets()[:len(c.want)] {
			v := s.Verdict(target.ID)
			got += map[[2]any]string{{rota.Up, false}: "u", {rota.Down, true}: "t", {rota.Down, false}: "e", {rota.Unknown, false}: "-"}[[2]any{v.Status, v.Unreachable}]
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

// A site may answer with errors before it goes dark. Its verdicts are down already, and have to say that, too.
func TestVerdictFollowsTheKindOfFailure(t *testing.T) {
	s, errors := reportsOf(t, "", "e", "e", "e")
	_, mixed := reportsOf(t, "", "t", "e", "-")
	_, timeouts := reportsOf(t, "", "t", "t", "e")
	var leader leader.Leader
	for i, c := range []struct {
		reports     []*rota.Report
		events      int
		unreachable bool
	}{{errors, 1, false}, {mixed, 0, false}, {timeouts, 1, true}, {mixed, 0, true}, {errors, 1, false}} {
		events, _ := leader.Next(s, c.reports, statetest.Epoch, statetest.Epoch)
		for _, e := range events {
			e.Index, e.At = s.Index()+1, statetest.Epoch
			s, _ = s.Apply(e)
		}
		if v := s.Verdict(s.Targets()[0].ID); len(events) != c.events || v.Status != rota.Down || v.Unreachable != c.unreachable {
			t.Errorf("step %d: %d events, and the verdict %+v", i+1, len(events), v)
		}
	}
}
