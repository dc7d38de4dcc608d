package state_test

import (
	"bytes"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/randomstate"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// inEachWay returns a state with a service in each mode, and these vantages.
func inEachWay(t *testing.T, vantages ...string) *state.State {
	t.Helper()
	check := rota.Check{Name: "tcp", Kind: rota.KindTCP, Port: 443, Timing: rota.DefaultTiming()}
	spec := &rota.Spec{Vantages: statetest.Vantages(vantages...)}
	for i, name := range []string{"fine", "hurt", "panic", "warm", "drained"} {
		v := rota.Service{Name: rota.MustParseName(name + ".example.org"), TTL: 30, Safety: rota.DefaultSafety(), Publish: []string{"x"}}
		for j := range 4 {
			v.Endpoints = append(v.Endpoints, rota.Endpoint{
				Address: netip.AddrFrom4([4]byte{192, 0, byte(i), byte(j)}), Weight: 1, Checks: []rota.Use{{Check: &check}},
			})
		}
		spec.Services = append(spec.Services, v)
	}
	s := &state.State{}
	apply := func(after time.Duration, e state.Event) {
		t.Helper()
		e.Index, e.At = s.Index()+1, statetest.Epoch.Add(after)
		next, err := s.Apply(e)
		if err != nil {
			t.Fatal(err)
		}
		s = next
	}
	verdicts := func(after time.Duration, service, ups int) {
		var vs []rota.Verdict
		for j, e := range spec.Services[service].Endpoints {
			v := rota.Verdict{Target: e.Target(e.Checks[0]).ID, Status: rota.Up, Since: statetest.Epoch.Add(after), Need: 2}
			if j >= ups {
				v.Status = rota.Down
			}
			vs = append(vs, v)
		}
		apply(after, state.Event{Kind: state.EventVerdicts, Verdicts: vs})
	}
	apply(0, state.Event{Kind: state.EventSpec, Spec: spec})
	for i, service := range []string{"fine", "hurt", "panic", "warm", "drained"} {
		if service != "warm" {
			verdicts(time.Second, i, 4)
		}
	}
	verdicts(time.Minute, 1, 3)
	verdicts(time.Minute, 2, 0)
	o := rota.Override{Endpoint: rota.EndpointID{Service: spec.Services[4].Name, Address: spec.Services[4].Endpoints[0].Address}, Action: rota.ActionDrain, Set: statetest.Epoch, Expires: statetest.Epoch.Add(time.Hour)}
	apply(time.Minute+time.Second, state.Event{Kind: state.EventOverride, Overrides: []rota.Override{o}})
	return s
}

// Other vantages change no verdict, answer, warm-up, hold or serial.
func TestVantagesComeAndGo(t *testing.T) {
	s := inEachWay(t, "a", "b", "c")
	before := s
	for i, set := range [][]rota.Vantage{
		statetest.Vantages("a", "b", "c", "d"), statetest.Vantages("a", "b"), statetest.Vantages("x", "y", "z"), {{Name: "a", Site: "elsewhere"}}, nil, statetest.Vantages("a", "b", "c"),
	} {
		spec := s.Spec()
		spec.Vantages = set
		next, err := s.Apply(state.Event{Index: s.Index() + 1, At: statetest.Epoch.Add(time.Minute + time.Duration(2+i)*time.Second), Kind: state.EventSpec, Spec: &spec})
		if err != nil {
			t.Fatal(err)
		}
		s = next
		for _, v := range s.ServiceList().Services() {
			if !sameSelection(s, before, v.Name) {
				t.Errorf("%s was decided anew with %v:\n%+v\n%+v", v.Name, set, before.Selection(v.Name), s.Selection(v.Name))
			}
		}
		for _, x := range s.Targets() {
			if a, b := before.Verdict(x.ID), s.Verdict(x.ID); fmt.Sprint(a) != fmt.Sprint(b) {
				t.Errorf("the verdict on %s was %+v and is %+v", x.ID, a, b)
			}
		}
		if s.Serial() != before.Serial() || !s.Deadline().Equal(before.Deadline()) || !keepsTable(before, s) || len(explain.Transitions(before, s)) != 0 {
			t.Errorf("with %v: serial %d, deadline %v, same table %v, transitions %v", set, s.Serial(), s.Deadline(), keepsTable(before, s), explain.Transitions(before, s))
		}
	}
	a, b := before.Snapshot(), s.Snapshot()
	a.Index, a.At = b.Index, b.At
	x, err := state.Restore(a)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(snapshotBytes(t, x), snapshotBytes(t, s)) {
		t.Error("something else than the vantages is another")
	}
}

// A majority is one of the vantages that are configured now. Verdicts change only if such a majority wants it.
func TestMajorityFollowsVantages(t *testing.T) {
	s := inEachWay(t, "a", "b", "c")
	id := s.Service("fine.example.org.").Endpoints[0]
	target := id.Target(id.Checks[0]).ID
	now := statetest.Epoch.Add(2 * time.Minute)
	hold := map[string]rota.Status{}
	judge := func() string {
		var reports []*rota.Report
		for _, v := range []string{"a", "b", "c", "d", "e"} {
			if status, ok := hold[v]; ok {
				reports = append(reports, &rota.Report{Vantage: v, Seq: 1, At: now, Opinions: []*rota.Opinion{{Target: target, Status: status}}})
			}
		}
		vs := leader.NewBallot(s, reports, now).Judge([]rota.TargetID{target})
		if len(vs) == 0 {
			return "stays " + s.Verdict(target).Status.String()
		}
		next, err := s.Apply(state.Event{Index: s.Index() + 1, At: now, Kind: state.EventVerdicts, Verdicts: vs})
		if err != nil {
			t.Fatal(err)
		}
		s = next
		return fmt.Sprintf("becomes %v by %d", vs[0].Status, vs[0].Need)
	}
	for _, step := range []struct {
		vantages []rota.Vantage
		says     map[string]rota.Status
		want     string
	}{
		{statetest.Vantages("a", "b", "c"), map[string]rota.Status{"a": rota.Up, "b": rota.Up, "c": rota.Down}, "stays up"},
		{statetest.Vantages("a", "b", "c", "d"), nil, "stays up"},                                    // the new vantage is silent: V3
		{statetest.Vantages("a", "b", "c", "d"), map[string]rota.Status{"d": rota.Down}, "stays up"}, // two against two: V4
		{statetest.Vantages("b", "c", "d"), nil, "becomes down by 2"},                                // the same votes are a majority now
		{statetest.Vantages("a", "b", "c", "d", "e"), nil, "stays down"},                             // a votes again: two against two
		{statetest.Vantages("a", "b", "c", "d", "e"), map[string]rota.Status{"e": rota.Up}, "becomes up by 3"},
		{statetest.Vantages("a", "b", "c", "d", "e"), map[string]rota.Status{"a": rota.Down}, "becomes down by 3"},
		{statetest.Vantages("e", "f", "g"), nil, "stays down"}, // one vote of three
		{statetest.Vantages("e"), nil, "becomes up by 1"},
		{nil, map[string]rota.Status{"e": rota.Down}, "stays up"}, // nobody votes
		{statetest.Vantages("x", "y"), nil, "stays up"},           // reports of other vantages do not count
	} {
		spec := s.Spec()
		spec.Vantages = step.vantages
		next, err := s.Apply(state.Event{Index: s.Index() + 1, At: now, Kind: state.EventSpec, Spec: &spec})
		if err != nil {
			t.Fatal(err)
		}
		s = next
		for v, status := range step.says {
			hold[v] = status
		}
		if got := judge(); got != step.want {
			t.Errorf("%v with %v: %s, want %s", step.vantages, hold, got, step.want)
		}
	}
}

// EventVantages changes only the vantages, so a newer configuration stays.
func TestVantagesEvent(t *testing.T) {
	s := inEachWay(t, "a", "b", "c")
	before := s
	apply := func(vs ...rota.Vantage) error {
		next, err := s.Apply(state.Event{Index: s.Index() + 1, At: s.At(), Kind: state.EventVantages, Vantages: vs})
		s = next
		return err
	}
	if err := apply(rota.Vantage{Name: "a", Site: "x"}, rota.Vantage{Name: "d", Site: "y", Agent: true, OwnSite: true}); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(s.Spec().Vantages); got != "[{a x false false} {d y true true}]" {
		t.Error(got)
	}
	if len(s.ServiceList().Services()) != len(before.ServiceList().Services()) || len(before.Spec().Vantages) != 3 || s.Serial() != before.Serial() {
		t.Error("something else changed")
	}
	again, err := state.Restore(s.Snapshot())
	if err != nil || fmt.Sprint(again.Spec().Vantages) != fmt.Sprint(s.Spec().Vantages) {
		t.Error(again.Spec().Vantages, err)
	}
	for _, bad := range [][]rota.Vantage{nil, {{Name: "a"}, {Name: "a"}}, {{}}} {
		if err := apply(bad...); err == nil || len(s.Spec().Vantages) != 2 {
			t.Errorf("%v: %v", bad, err)
		}
	}
}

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
	return afterEvents(t, new(state.State), state.Event{Kind: state.EventLead, Lead: &state.Lead{Format: rota.NewestFormat}}, state.Event{Kind: state.EventSpec, Spec: &spec}), reports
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

// The worst of several checks counts, as for verdicts.
func TestWorstStatusIsThatOfTheDecidingVerdict(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		s := &state.State{}
		for i := range 20 {
			e := randomstate.Event(t, s, false)
			e.Index, e.At = s.Index()+1, statetest.Epoch.Add(time.Duration(i)*time.Minute)
			s, _ = s.Apply(e)
		}
		for _, v := range s.ServiceList().Services() {
			required := s.RequiredTargets(v.Name)
			for i := range v.Endpoints {
				verdict, trial, checked := s.DecidingVerdict(v.Name, &v.Endpoints[i])
				want := verdict.Status
				if trial {
					want = rota.Unknown
				}
				got, ok := required.WorstStatus(i, func(id rota.TargetID) (rota.Status, bool) { return s.Verdict(id).Status, true })
				if ok != checked || got != want {
					t.Fatalf("%s/%v is %v, the verdict %v", v.Name, v.Endpoints[i].Address, got, want)
				}
			}
		}
	})
}
