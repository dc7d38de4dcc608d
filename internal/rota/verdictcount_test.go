package rota

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"
)

// counting returns a state with one target, and a report for each word. A word may end with @SITE; the vantages at lon are a region.
func counting(t *testing.T, q Quorum, words string) (*State, []*Report) {
	t.Helper()
	e := Endpoint{Address: netip.MustParseAddr("192.0.2.1"), Weight: 1, Checks: []Use{{Check: &Check{Name: "tcp", Kind: KindTCP, Port: 80, Timing: DefaultTiming()}}}}
	spec := Spec{Quorum: q, Services: []Service{{Name: "www.example.org.", TTL: 30, Safety: DefaultSafety(), Publish: []string{Embedded}, Endpoints: []Endpoint{e}}}}
	spec.Sites = []Site{{Name: "lon", Areas: []Area{AreaDefault}}}
	var reports []*Report
	for i, word := range strings.Fields(words) {
		word, site, _ := strings.Cut(word, "@")
		o := &Opinion{Target: e.Target(e.Checks[0]).ID, Status: Up}
		r := &Report{Vantage: fmt.Sprint("v", i), At: epoch, Opinions: []*Opinion{o}}
		if spec.Vantages = append(spec.Vantages, Vantage{Name: r.Vantage, Site: site}); site == "lon" {
			spec.Sites[0].Vantages = append(spec.Sites[0].Vantages, r.Vantage)
		}
		switch word {
		case "up":
		case "down":
			o.Status = Down
		case "silent":
			continue
		case "starts":
			r.Opinions = nil
		case "gone":
			r.OutOfContact = true
		case "abstains":
			r.Abstain = "no uplink"
		case "abstained":
			r.Abstain, r.At = "no uplink", epoch.Add(-time.Hour)
		default:
			o.Status, o.Class = Unknown, Class(word)
		}
		reports = append(reports, r)
	}
	return afterEvents(t, new(State), Event{Kind: EventLead, Lead: &Lead{Format: 8}}, Event{Kind: EventSpec, Spec: &spec}), reports
}

func afterEvents(t *testing.T, s *State, events ...Event) *State {
	t.Helper()
	for _, e := range events {
		var err error
		e.Index, e.At = s.Index()+1, epoch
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
			s, reports := counting(t, Quorum{Of: x.of, Dynamic: dynamic, Written: !dynamic}, x.reports)
			id, b := s.Targets()[0].ID, s.Ballot(reports, epoch)
			s = afterEvents(t, s, Event{Kind: EventVerdicts, Verdicts: b.Judge([]TargetID{id})})
			status, voices := s.Verdict(id).Status, b.Count(id).Voices
			if got := fmt.Sprintf("%v of %d", status, voices); got != want {
				t.Errorf("%s, dynamic %v: %s, want %s", x.reports, dynamic, got, want)
			}
			if status == Unknown {
				continue
			}
			if !s.Ballot(reports, epoch).Confirmed()(id) {
				t.Errorf("%s, dynamic %v: the reports do not confirm their verdict", x.reports, dynamic)
			}
			if e, _ := s.Explain("www.example.org.", TypeA); !strings.Contains(e.Endpoints[0].Why, fmt.Sprintf(" of %d (", voices)) {
				t.Errorf("%s, dynamic %v: the explanation is %q, want %s", x.reports, dynamic, e.Endpoints[0].Why, want)
			}
		}
	}
}

func TestLeaderJudgesWhenTheTotalChanges(t *testing.T) {
	for _, absent := range []*Report{{Vantage: "v1", OutOfContact: true}, {Vantage: "v1", At: epoch, Abstain: "no uplink"}} {
		s, reports := counting(t, Quorum{Dynamic: true}, "down silent")
		var l Leader
		before, _ := l.Next(s, reports, epoch, epoch)
		after, _ := l.Next(s, append(reports, absent), epoch, epoch)
		if len(before) != 0 || len(after) != 1 {
			t.Errorf("with %+v: %d events before and %d after it", absent, len(before), len(after))
		}
	}
}
