package state_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// counting returns a state with one target, and a report for each word. A word may end with @SITE; the vantages at lon are a region.
func counting(t *testing.T, q rota.Quorum, words string) (*state.State, []*rota.Report) {
	t.Helper()
	e := rota.Endpoint{Address: netip.MustParseAddr("192.0.2.1"), Weight: 1, Checks: []rota.Use{{Check: &rota.Check{Name: "tcp", Kind: rota.KindTCP, Port: 80, Timing: rota.DefaultTiming()}}}}
	spec := rota.Spec{Quorum: q, Services: []rota.Service{{Name: "www.example.org.", TTL: 30, Safety: rota.DefaultSafety(), Publish: []string{rota.Embedded}, Endpoints: []rota.Endpoint{e}}}}
	spec.Sites = []rota.Site{{Name: "lon", Areas: []rota.Area{rota.AreaDefault}}}
	var reports []*rota.Report
	for i, word := range strings.Fields(words) {
		word, site, _ := strings.Cut(word, "@")
		o := &rota.Opinion{Target: e.Target(e.Checks[0]).ID, Status: rota.Up}
		r := &rota.Report{Vantage: fmt.Sprint("v", i), At: statetest.Epoch, Opinions: []*rota.Opinion{o}}
		if spec.Vantages = append(spec.Vantages, rota.Vantage{Name: r.Vantage, Site: site}); site == "lon" {
			spec.Sites[0].Vantages = append(spec.Sites[0].Vantages, r.Vantage)
		}
		switch word {
		case "up":
		case "down":
			o.Status = rota.Down
		case "silent":
			continue
		case "starts":
			r.Opinions = nil
		case "gone":
			r.OutOfContact = true
		case "abstains":
			r.Abstain = "no uplink"
		case "abstained":
			r.Abstain, r.At = "no uplink", statetest.Epoch.Add(-time.Hour)
		default:
			o.Status, o.Class = rota.Unknown, rota.Class(word)
		}
		reports = append(reports, r)
	}
	return afterEvents(t, new(state.State), state.Event{Kind: state.EventLead, Lead: &state.Lead{Format: 8}}, state.Event{Kind: state.EventSpec, Spec: &spec}), reports
}

func afterEvents(t *testing.T, s *state.State, events ...state.Event) *state.State {
	t.Helper()
	for _, e := range events {
		var err error
		e.Index, e.At = s.Index()+1, statetest.Epoch
		if s, err = s.Apply(e); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func TestCountWhoCanVote(t *testing.T) {
	for _, x := range []struct{ of, reports, dynamic, written string }{
		{"nodes", "down gone unroutable", "down of 1", "unknown of 3"},
		{"nodes", "down abstains permission", "down of 1", "unknown of 3"},
		{"nodes", "down down up gone gone", "down of 3", "up of 5"},
		{"nodes", "down up abstains", "unknown of 2", "unknown of 3"},
		{"nodes", "down silent silent", "unknown of 3", "unknown of 3"}, // a new leader, or silent agents
		{"nodes", "down starts cancelled exporter abstained", "unknown of 5", "unknown of 5"},
		{"nodes", "abstains unroutable", "unknown of 2", "unknown of 2"},
		{"nodes", "down@lon down@lon up", "up of 1", "down of 3"},
		{"nodes", "down@lon down@lon silent", "down of 3", "down of 3"},
		{"nodes", "down@lon down@lon gone", "down of 2", "down of 3"},
		{"nodes", "down@lon down@lon down up up", "down of 5", "down of 5"},
		{"nodes", "up@lon up@lon down", "up of 3", "up of 3"},
		{"sites", "down@a gone@b gone@b", "down of 1", "unknown of 2"},
		{"sites", "down@a down@b abstains@b up@c", "down of 3", "unknown of 3"},
		{"sites", "down@a down@a up@b abstains@c", "unknown of 2", "unknown of 3"},
	} {
		for dynamic, want := range map[bool]string{true: x.dynamic, false: x.written} {
			s, reports := counting(t, rota.Quorum{Of: x.of, Dynamic: dynamic, Written: !dynamic}, x.reports)
			id, b := s.Targets()[0].ID, leader.NewBallot(s, reports, statetest.Epoch)
			s = afterEvents(t, s, state.Event{Kind: state.EventVerdicts, Verdicts: b.Judge([]rota.TargetID{id})})
			status, voices := s.Verdict(id).Status, b.Count(id).Voices
			if got := fmt.Sprintf("%v of %d", status, voices); got != want {
				t.Errorf("%s, dynamic %v: %s, want %s", x.reports, dynamic, got, want)
			}
			if status == rota.Unknown {
				continue
			}
			if !leader.NewBallot(s, reports, statetest.Epoch).Confirmed()(id) {
				t.Errorf("%s, dynamic %v: the reports do not confirm their verdict", x.reports, dynamic)
			}
			if e, _ := explain.Answer(s, "www.example.org.", rota.TypeA); !strings.Contains(e.Endpoints[0].Why, fmt.Sprintf(" of %d (", voices)) {
				t.Errorf("%s, dynamic %v: the explanation is %q, want %s", x.reports, dynamic, e.Endpoints[0].Why, want)
			}
		}
	}
}

func TestLeaderJudgesWhenTheTotalChanges(t *testing.T) {
	for _, absent := range []*rota.Report{{Vantage: "v1", OutOfContact: true}, {Vantage: "v1", At: statetest.Epoch, Abstain: "no uplink"}} {
		s, reports := counting(t, rota.Quorum{Dynamic: true}, "down silent")
		var l leader.Leader
		before, _ := l.Next(s, reports, statetest.Epoch, statetest.Epoch)
		after, _ := l.Next(s, append(reports, absent), statetest.Epoch, statetest.Epoch)
		if len(before) != 0 || len(after) != 1 {
			t.Errorf("with %+v: %d events before and %d after it", absent, len(before), len(after))
		}
	}
}
