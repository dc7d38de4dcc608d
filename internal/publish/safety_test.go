package publish

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

// third is the usual budget.
var third = rota.MaxChange{Share: 0.3, Per: 10 * time.Minute, MinRecords: 10}

// fleet is services s00, s01, … with the same endpoints, at sites a, b, c, ….
func fleet(n int, safety func(*rota.Safety), addrs ...string) []rota.Service {
	var out []rota.Service
	for i := range n {
		v := publishtest.Service(fmt.Sprintf("s%02d.example.test", i), addrs...)
		v.Safety.MaxChange = third
		if safety != nil {
			safety(&v.Safety)
		}
		for j := range v.Endpoints {
			v.Endpoints[j].Site = string(rune('a' + j))
		}
		out = append(out, v)
	}
	return out
}

// writtenLimit makes max_change count every removal, as it does if a person has written the key.
func writtenLimit(s *rota.Safety) { s.MaxChangeSet = true }

// planned returns the plan for a zone with these records.
func planned(w *publishtest.Source, have []rota.RRset, left removals) ZonePlan {
	d := desire{state: w.State(), instructions: instructionsOf(w.State().Publishing().Instructions(publishtest.Publisher, "example.test."), time.Now())}
	for x := range w.State().Wants(publishtest.Publisher) {
		d.wants = append(d.wants, x)
	}
	r := provider.Reading{Sets: have}
	return d.limit(d.plan("example.test.", r), indexOf(r.Sets), left, time.Now())
}

func gone(changes []rota.Change) (n int) {
	for _, c := range changes {
		n += len(c.Removed())
	}
	return n
}

func heldOf(p ZonePlan) (n int) {
	for _, h := range p.Held {
		n += len(h.Change.Removed())
	}
	return n
}

func TestLimit(t *testing.T) {
	const a, b, c = "192.0.2.1", "192.0.2.2", "192.0.2.3"
	all := []string{a, b, c}
	fallback := func(s *rota.Safety) { s.OnAllDown, s.Fallback = rota.OnAllDownFallback, "sorry.example.test." }
	cases := []struct {
		name     string
		services []rota.Service
		left     int // records that left a minute ago
		then     func(*publishtest.Source)
		out      int // records that leave
		held     int
		why      string
	}{
		{"nothing leaves", fleet(6, nil, all...), 0, func(*publishtest.Source) {}, 0, 0, ""},
		{"a site dies", fleet(6, nil, all...), 0, func(w *publishtest.Source) { w.Down(a) }, 5, 1, "5 of 18 records already left in the last 10m, allowed 30 %: 5; rota apply --force releases it"},
		{"some left before", fleet(6, nil, all...), 3, func(w *publishtest.Source) { w.Down(a) }, 3, 3, "6 of 21 records already left"},
		{"more left before than may", fleet(6, nil, all...), 9, func(w *publishtest.Source) { w.Down(a) }, 0, 6, "9 of 27"},
		{"a small zone has no limit", fleet(3, nil, all...), 0, func(w *publishtest.Source) { w.Down(a) }, 3, 0, ""},
		{"a zone that was not small a minute ago has", fleet(3, nil, all...), 2, func(w *publishtest.Source) { w.Down(a) }, 1, 2, "3 of 11"},
		{"a share of nothing", fleet(6, func(s *rota.Safety) { s.MaxChange.Share = 0 }, all...), 0, func(w *publishtest.Source) { w.Down(a) }, 0, 6, "allowed 0 %: 0"},
		{"a tiny share is one record", fleet(6, func(s *rota.Safety) { s.MaxChange.Share = 0.01 }, all...), 0, func(w *publishtest.Source) { w.Down(a) }, 1, 5, "allowed 1 %: 1"},
		{"no limit", fleet(6, func(s *rota.Safety) { s.MaxChange.Share = 1 }, all...), 0, func(w *publishtest.Source) { w.Down(a) }, 6, 0, ""},
		{"a person drains", fleet(6, nil, all...), 0, func(w *publishtest.Source) {
			for i := range 6 {
				w.Say(rota.EndpointID{Service: rota.Name(fmt.Sprintf("s%02d.example.test.", i)), Address: netip.MustParseAddr(a)}, rota.ActionDrain)
			}
		}, 6, 0, ""},
		{"a person drains and others die", fleet(6, nil, all...), 0, func(w *publishtest.Source) {
			for i := range 6 {
				w.Say(rota.EndpointID{Service: rota.Name(fmt.Sprintf("s%02d.example.test.", i)), Address: netip.MustParseAddr(a)}, rota.ActionDrain)
			}
			w.Down(b)
		}, 11, 1, "5 of 18"},
		{"an edit", fleet(6, nil, all...), 0, func(w *publishtest.Source) {
			w.ChangeSpec(func(s *rota.Spec) {
				for i := range s.Services {
					s.Services[i].Endpoints = s.Services[i].Endpoints[1:]
				}
			})
		}, 5, 1, "5 of 18"},
		{"released", fleet(6, nil, all...), 0, func(w *publishtest.Source) {
			w.Down(a)
			w.Order(state.Instruction{Verb: state.VerbApply, Names: []rota.Name{"s00.example.test.", "s05.example.test."}})
		}, 5, 1, "5 of 18"},
		{"all released", fleet(6, nil, all...), 9, func(w *publishtest.Source) {
			w.Down(a)
			var names []rota.Name
			for i := range 6 {
				names = append(names, rota.Name(fmt.Sprintf("s%02d.example.test.", i)))
			}
			w.Order(state.Instruction{Verb: state.VerbApply, Names: names})
		}, 6, 0, ""},
		{"fallbacks come whole", fleet(6, fallback, all...), 0, func(w *publishtest.Source) { w.Down(all...) }, 3, 15, "3 of 18"},
		{"all of a site say that they drain", fleet(6, nil, all...), 0, func(w *publishtest.Source) { w.SetVerdicts(rota.Draining, a) }, 5, 1, "5 of 18"},
		{"one site says that it drains", fleet(3, func(s *rota.Safety) { s.MaxSites = 1 }, all...), 0, func(w *publishtest.Source) {
			w.SetVerdicts(rota.Draining, a)
			w.Down(b)
		}, 3, 3, "endpoints at a are removed because of their health;"}, // their checks have not failed
		{"one site", fleet(3, func(s *rota.Safety) { s.MaxSites = 1 }, all...), 0, func(w *publishtest.Source) { w.Down(a, b) }, 3, 3, "max_sites is 1, and endpoints at a are removed because of their health;"},
		{"two sites", fleet(3, func(s *rota.Safety) { s.MaxSites = 2 }, all...), 0, func(w *publishtest.Source) { w.Down(a, b) }, 6, 0, ""},
		{"sites and people", fleet(3, func(s *rota.Safety) { s.MaxSites = 1 }, all...), 0, func(w *publishtest.Source) {
			w.Say(rota.EndpointID{Service: "s00.example.test.", Address: netip.MustParseAddr(b)}, rota.ActionForceDown)
			w.Down(a)
		}, 4, 0, ""},
	}
	for _, x := range cases {
		t.Run(x.name, func(t *testing.T) {
			for i := range x.services {
				writtenLimit(&x.services[i].Safety)
			}
			w := publishtest.NewSource(t, x.services...).Up(all...)
			have := publishtest.Wanted(w)
			left := removals{}
			for i := range x.left {
				left[record{rota.Key{Name: "s00.example.test.", Type: rota.TypeA}, fmt.Sprintf("198.51.100.%d", i)}] = recordHistory{removed: time.Now().Add(-time.Minute)}
			}
			x.then(w)
			p := planned(w, have, left)
			why := ""
			if len(p.Held) > 0 {
				why = p.Held[0].Why
			}
			if gone(p.Changes) != x.out || heldOf(p) != x.held || !strings.Contains(why, x.why) {
				t.Errorf("%d records leave and %d are held (%q), want %d and %d (%q)\n%v\n%v", gone(p.Changes), heldOf(p), why, x.out, x.held, x.why, p.Changes, p.Held)
			}
			if held := len(p.Reasons) > 0 && p.Reasons[0].Code == provider.CodeHeld; held != (x.held > 0) {
				t.Errorf("reasons %v", p.Reasons)
			}
			if x.held == 1 && !strings.HasPrefix(p.Reasons[0].Text, "1 record is held: ") {
				t.Errorf("the reason for one record is %q", p.Reasons[0].Text)
			}
		})
	}
}

// Services that requests delete one by one have the limit that they had before.
func TestLimitOfDeletedServices(t *testing.T) {
	w := publishtest.NewSource(t)
	order := func(a state.Added) {
		w.Apply(state.Event{Kind: state.EventService, Added: []state.AddedChange{w.State().Revision().ChangeTo(&a)}})
	}
	services := fleet(20, func(s *rota.Safety) { s.MaxChange.Share = 0.1 }, "192.0.2.1")
	for _, v := range services {
		order(state.Added{Service: v, Definition: state.Definition{Settings: "{}", Endpoints: []state.AddedEndpoint{{Key: "192.0.2.1"}}}})
	}
	have := publishtest.Wanted(w.Up("192.0.2.1"))
	for _, v := range services {
		order(state.Added{Service: rota.Service{Name: v.Name}})
	}
	if p := planned(w, have, removals{}); gone(p.Changes) != 2 || heldOf(p) != 18 {
		t.Errorf("%d records leave and %d are held, want 2 and 18", gone(p.Changes), heldOf(p))
	}
}

func TestDeletedServicesHoldNoFallback(t *testing.T) {
	www := publishtest.Service("www.example.test", "192.0.2.9")
	www.Safety.OnAllDown, www.Safety.Fallback = rota.OnAllDownFallback, "sorry.example.net."
	w := publishtest.NewSource(t, www)
	order := func(a state.Added) {
		w.Apply(state.Event{Kind: state.EventService, Added: []state.AddedChange{w.State().Revision().ChangeTo(&a)}})
	}
	previews := fleet(15, nil, "192.0.2.1")
	for _, v := range previews {
		order(state.Added{Service: v, Definition: state.Definition{Settings: "{}", Endpoints: []state.AddedEndpoint{{Key: "192.0.2.1"}}}})
	}
	have := publishtest.Wanted(w.Up("192.0.2.1", "192.0.2.9"))
	for _, v := range previews {
		order(state.Added{Service: rota.Service{Name: v.Name}})
	}
	if p := planned(w.Down("192.0.2.9"), have, removals{}); gone(p.Changes) != 5 || heldOf(p) != 11 {
		t.Errorf("%d records leave and %d are held, want 4 and that of www, and 11", gone(p.Changes), heldOf(p))
	}
}

// Delayed records stay beside the new ones. Endpoints that are down are removed first.
func TestHeldKeepsTheLiving(t *testing.T) {
	old := publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4")
	old.Safety.MaxChange = rota.MaxChange{Share: 0.3, Per: time.Minute}
	w := publishtest.NewSource(t, old).Up("192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4")
	have := publishtest.Wanted(w)
	w.ChangeSpec(func(s *rota.Spec) {
		s.Services[0].Endpoints = append(s.Services[0].Endpoints[2:], publishtest.Service("x.test", "192.0.2.9").Endpoints...)
	})
	w.Up("192.0.2.9").Down("192.0.2.4")
	p := planned(w, have, removals{})
	if got := fmt.Sprint(p.Changes); got != "[www.example.test A -192.0.2.4 +192.0.2.9]" {
		t.Errorf("changes %s", got)
	}
	if got := fmt.Sprint(p.Held[0].Change); got != "www.example.test A -192.0.2.1 -192.0.2.2" {
		t.Errorf("held %s", got)
	}
}

// Delayed and new records together never exceed the maximum of an RRset. The others are added when the delayed ones
// are removed.
func TestHeldTakesRoom(t *testing.T) {
	var addrs []string
	for i := range 160 {
		addrs = append(addrs, fmt.Sprint("192.0.2.", i+1))
	}
	v := publishtest.Service("www.example.test", addrs...)
	v.Safety.MaxChange = third
	writtenLimit(&v.Safety)
	w := publishtest.NewSource(t, v).Up(addrs...)
	have := publishtest.Wanted(w)
	w.Down(have[0].Data[:50]...)
	p := planned(w, have, removals{})
	if len(p.Changes) != 1 || gone(p.Changes) != 30 || heldOf(p) != 20 || len(p.Changes[0].Added()) != 30 || len(p.Changes[0].New.Data) != 100 {
		t.Errorf("%d leave and %d are held: %v", gone(p.Changes), heldOf(p), p.Changes)
	}
}

// min_published also applies if internal/rota ignores it.
func TestMinPublished(t *testing.T) {
	v := publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2", "192.0.2.3")
	w := publishtest.NewSource(t, v).Up("192.0.2.1", "192.0.2.2", "192.0.2.3")
	have := publishtest.Wanted(w)
	w.Down("192.0.2.1", "192.0.2.2")
	d := desire{state: w.State(), wants: slices.Collect(w.State().Wants(publishtest.Publisher))}
	r := provider.Reading{Sets: have}
	plan := d.plan("example.test.", r)
	w.ChangeSpec(func(s *rota.Spec) { s.Services[0].Safety.MinPublished = 2 })
	for _, x := range []struct {
		name   string
		change func(*rota.Service)
		out    int
	}{
		{"two", func(*rota.Service) {}, 1},
		{"more than there are", func(v *rota.Service) { v.Safety.MinPublished = 9 }, 0},
		{"fewer answers", func(v *rota.Service) { v.Policy.Answers = 1 }, 2},
		{"a tier of one", func(v *rota.Service) { v.Endpoints[2].Priority = 7 }, 2},
	} {
		w.ChangeSpec(func(s *rota.Spec) { x.change(&s.Services[0]) })
		d.state = w.State()
		p := d.limit(plan, indexOf(r.Sets), removals{}, time.Now())
		if gone(p.Changes) != x.out || heldOf(p) != 2-x.out {
			t.Errorf("%s: %v leave and %v are held, want %d to leave", x.name, p.Changes, p.Held, x.out)
		}
		w.ChangeSpec(func(s *rota.Spec) {
			s.Services[0] = v
			s.Services[0].Safety.MinPublished = 2
		})
	}
}

// Records of registered hosts belong to no service. They count, and the default limits apply to them.
func TestLimitWithoutService(t *testing.T) {
	w := publishtest.NewSource(t, fleet(3, func(s *rota.Safety) { s.MaxSites = 1 }, "192.0.2.1", "192.0.2.2")...).Up("192.0.2.1", "192.0.2.2")
	d := desire{state: w.State(), wants: slices.Collect(w.State().Wants(publishtest.Publisher))}
	r := provider.Reading{Sets: publishtest.Wanted(w)}
	for i := range 8 {
		name := rota.Name(fmt.Sprintf("t%d.example.test.", i))
		for typ, data := range map[rota.Type]string{rota.TypeA: "198.51.100.1", rota.TypePTR: "x.example.test."} {
			s := rota.RRset{Name: name, Type: typ, TTL: 30, Data: []string{data}}
			r.Sets = append(r.Sets, s)
			d.wants = append(d.wants, selection.Want{Service: name, Set: rota.RRset{Name: name, Type: typ, TTL: 30}, Drop: s.Data, Empty: selection.EmptyConfigured})
		}
	}
	p := d.decide("example.test.", r, removals{}, time.Now())
	if gone(p.Changes) != 6 || heldOf(p) != 10 || !strings.Contains(p.Held[0].Why, "6 of 22 records") {
		t.Errorf("%d records leave and %d are held, want 6 and 10: %v", gone(p.Changes), heldOf(p), p)
	}
}
