package state_test

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// pastCheck has a state, and what the test knows besides: which targets have no results, and what may count of an endpoint's past.
type pastCheck struct {
	t             *rapid.T
	s             *state.State
	now           time.Time
	spec          rota.Spec
	withoutResult map[rota.TargetID]bool   // targets that never have a result
	proven        map[rota.EndpointID]bool // endpoints that were up since they were configured
	replacements  map[rota.TargetID]bool   // targets that replace a failed one and were not up yet, also for other services with the same target
}

// TestPastDoesNotCount applies random events, lets all overrides and delays end, and then compares the answer with what follows from the
// results of the checks alone, and from the little of the past that pastCheck has. The other property tests only find harmful answers; they
// would not notice if endpoints never returned.
func TestPastDoesNotCount(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		l := &pastCheck{t: t, s: &state.State{}, now: statetest.Epoch, withoutResult: map[rota.TargetID]bool{}}
		l.s, _ = l.s.Apply(state.Event{Index: 1, At: statetest.Epoch, Kind: state.EventLead, Lead: &state.Lead{Format: rota.NewestFormat}})
		for i := range 2 {
			v := rota.Service{Name: rota.MustParseName(fmt.Sprintf("s%d.example.org", i)), TTL: 30, Publish: []string{"bind"}, Safety: rota.DefaultSafety()}
			for _, a := range pool[:rapid.IntRange(1, 5).Draw(t, "endpoints")] {
				v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: a, Weight: 1, Checks: l.drawChecks()})
			}
			l.spec.Services = append(l.spec.Services, v)
		}
		l.load()
		for range rapid.IntRange(0, 25).Draw(t, "events") {
			l.now = l.now.Add(rapid.SampledFrom([]time.Duration{0, time.Second, 20 * time.Second, 5 * time.Minute}).Draw(t, "later"))
			l.randomStep()
			if rapid.IntRange(0, 9).Draw(t, "restart") == 0 {
				l.s = restored(t, l.s)
			}
		}
		l.settle()
		for i := range l.s.ServiceList().Services() {
			l.check(&l.s.ServiceList().Services()[i])
		}
	})
}

func (l *pastCheck) drawChecks() []rota.Use {
	var out []rota.Use
	for _, path := range []string{"/a", "/b", "/c"} {
		kind := rapid.IntRange(0, 7).Draw(l.t, "check "+path)
		if kind < 3 {
			continue
		}
		c := asking(path)
		if kind == 3 {
			c.Timing.Interval *= 2
		}
		out = append(out, rota.Use{Check: &c, Observe: kind == 4})
	}
	return out
}

func (l *pastCheck) apply(e state.Event) {
	e.Index, e.At = l.s.Index()+1, l.now
	before := l.s
	s, err := l.s.Apply(e)
	if err != nil {
		l.t.Fatal(err)
	}
	l.s = s
	l.t.Logf("%v %s", l.now.Sub(statetest.Epoch), e.Kind)
	for _, v := range e.Verdicts {
		l.t.Logf("  %s %s", v.Target, v.Status)
	}
	l.update(before)
}

// load applies the configuration.
func (l *pastCheck) load() {
	s := l.spec
	s.Services = slices.Clone(s.Services)
	for i := range s.Services {
		s.Services[i].Endpoints = slices.Clone(s.Services[i].Endpoints)
		v := &s.Services[i]
		l.t.Logf("%s disabled=%v %+v %+v", v.Name, v.Disabled, v.Safety, v.Policy)
		for _, e := range v.Endpoints {
			l.t.Logf("  %v weight=%d priority=%d %v", e.Address, e.Weight, e.Priority, deciding(&e))
		}
	}
	l.apply(state.Event{Kind: state.EventSpec, Spec: &s})
	for _, x := range l.s.Targets() {
		if _, ok := l.withoutResult[x.ID]; !ok {
			l.withoutResult[x.ID] = rapid.IntRange(0, 3).Draw(l.t, "mute") == 0
		}
	}
}

// update notes after an event what may count later.
func (l *pastCheck) update(before *state.State) {
	proven, heirs := map[rota.EndpointID]bool{}, map[rota.TargetID]bool{}
	for _, x := range l.s.Targets() {
		heirs[x.ID] = l.replacements[x.ID] && l.s.Verdict(x.ID).Status != rota.Up
	}
	for _, v := range l.s.ServiceList().Services() {
		for _, a := range l.s.Selection(v.Name).Replaced() { // it still serves, so it is not new if an edit adds it again
			proven[rota.EndpointID{Service: v.Name, Address: a}] = true
		}
		for _, e := range v.Endpoints {
			id := rota.EndpointID{Service: v.Name, Address: e.Address}
			up := !slices.ContainsFunc(deciding(&e), func(x rota.TargetID) bool { return l.s.Health().VerdictInForce(x).Status != rota.Up })
			proven[id] = l.proven[id] || up && !v.Disabled
			old := before.Service(v.Name)
			if old == nil || old.Endpoint(e.Address) == nil {
				continue
			}
			if health := candidateIn(before.Selection(v.Name), e.Address).Health; health != rota.Down && health != rota.Draining {
				continue
			}
			was, asked := questions(before, old.Endpoint(e.Address)), questions(l.s, &e)
			for x, then := range was {
				if _, still := asked[x]; still || !l.replacements[x] && !failing(before, v.Name, x) {
					continue
				}
				again := slices.Contains(slices.Collect(maps.Values(asked)), then)
				for y, now := range asked {
					_, known := before.Target(y)
					other := slices.Contains(slices.Collect(maps.Values(was)), now)
					heirs[y] = heirs[y] || !known && (now == then || !again && !other)
				}
			}
		}
	}
	l.proven, l.replacements = proven, heirs
}

// member returns an endpoint of a selection, or nil.
func candidateIn(s *selection.Selection, a netip.Addr) *selection.Candidate {
	return cmp.Or(s.V4.Candidate(a), s.V6.Candidate(a))
}

// questions returns the questions of an endpoint's required checks, without their timing.
func questions(s *state.State, e *rota.Endpoint) map[rota.TargetID]string {
	out := map[rota.TargetID]string{}
	for _, id := range deciding(e) {
		x, _ := s.Target(id)
		out[id] = x.Check.Path
	}
	return out
}

// deciding lists the targets of an endpoint's required checks.
func deciding(e *rota.Endpoint) []rota.TargetID {
	var out []rota.TargetID
	for _, u := range e.Checks {
		if !u.Observe {
			out = append(out, e.Target(u).ID)
		}
	}
	return out
}

// failing reports whether a target is down or draining, by a check that counts.
func failing(s *state.State, n rota.Name, id rota.TargetID) bool {
	target, _ := s.Target(id)
	status := s.Verdict(id).Status
	return status == rota.Draining || status == rota.Down && !s.Health().OnTrial(n, target.Check)
}

// randomStep applies a random event.
func (l *pastCheck) randomStep() {
	t := l.t
	i := rapid.IntRange(0, len(l.spec.Services)-1).Draw(t, "service")
	v := &l.spec.Services[i]
	id := rota.EndpointID{Service: v.Name, Address: rapid.SampledFrom(pool[:6]).Draw(t, "address")}
	j := slices.IndexFunc(v.Endpoints, func(e rota.Endpoint) bool { return e.Address == id.Address })
	switch kind := 23 - rapid.IntRange(0, 23).Draw(t, "kind"); kind { // the simplest example has only verdicts
	case 0:
		l.apply(state.Event{Kind: state.EventFreeze, Actor: "bob", Reason: "why not"})
	case 1, 2:
		l.apply(state.Event{Kind: state.EventThaw})
	case 3, 4, 5:
		if j < 0 {
			return
		}
		l.apply(state.Event{Kind: state.EventOverride, Overrides: []rota.Override{{
			Endpoint: id, Author: "alice", Reason: "why not", Set: l.now, Expires: l.now.Add(time.Minute),
			Action: rapid.SampledFrom([]rota.Action{rota.ActionDrain, rota.ActionMaintenance, rota.ActionForceUp, rota.ActionForceDown}).Draw(t, "action"),
		}}})
	case 6:
		l.apply(state.Event{Kind: state.EventTick})
	case 7, 8, 9, 10, 11, 12:
		v.Endpoints = slices.Clone(v.Endpoints)
		switch {
		case kind == 7:
			v.Disabled = !v.Disabled
		case kind == 8:
			checks := l.drawChecks()
			for k := range v.Endpoints {
				v.Endpoints[k].Checks = checks
			}
		case kind == 9:
			v.Safety.OnAllDown = rapid.SampledFrom([]rota.OnAllDown{rota.OnAllDownKeep, rota.OnAllDownAll, rota.OnAllDownNone, rota.OnAllDownFallback}).Draw(t, "on all down")
			v.Safety.Fallback = "sorry.example.net."
			v.Safety.FailOpenBelow = rapid.SampledFrom([]float64{0, 0.34, 0.5, 1}).Draw(t, "fail open below")
			v.Safety.MinPublished = rapid.IntRange(1, 2).Draw(t, "min published")
			v.Policy.Answers = rapid.SampledFrom([]int{0, 0, 1, 2}).Draw(t, "answers")
			v.Safety.MinHold = rapid.SampledFrom([]time.Duration{0, 30 * time.Second, time.Hour}).Draw(t, "hold")
			v.Policy.SlowStart = rapid.SampledFrom([]time.Duration{0, 10 * time.Minute}).Draw(t, "slow start")
		case j < 0:
			v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: id.Address, Weight: 1, Checks: l.drawChecks()})
		case kind == 10:
			family := rapid.Bool().Draw(t, "the whole family")
			v.Endpoints = slices.DeleteFunc(v.Endpoints, func(e rota.Endpoint) bool {
				return e.Address == id.Address || family && e.Address.Is4() == id.Address.Is4()
			})
		case kind == 11:
			v.Endpoints[j].Checks = l.drawChecks()
		default:
			v.Endpoints[j].Weight = rapid.SampledFrom([]uint32{0, 1, 10}).Draw(t, "weight")
			v.Endpoints[j].Priority = rapid.SampledFrom([]uint16{0, 1}).Draw(t, "priority")
		}
		l.load()
	default:
		if len(l.s.Targets()) > 0 {
			l.setVerdict(rapid.SampledFrom(l.s.Targets()).Draw(t, "target").ID, rapid.SampledFrom([]rota.Status{rota.Up, rota.Up, rota.Down, rota.Down, rota.Draining}).Draw(t, "status"))
		}
	}
}

// setVerdict gives a target a verdict. As with Judge, only changes are events.
func (l *pastCheck) setVerdict(id rota.TargetID, status rota.Status) {
	v := rota.Verdict{Target: id, Status: status, Weight: l.s.Verdict(id).Weight}
	if status == rota.Up {
		v.Weight = rapid.SampledFrom([]uint8{0, 0, 50}).Draw(l.t, "weight of it")
	}
	if last := l.s.Verdict(id); !l.withoutResult[id] && (last.Status != v.Status || last.Weight != v.Weight) {
		l.apply(state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{v}})
	}
}

// settle ends all overrides, in any order with the last verdicts, and lets time pass.
func (l *pastCheck) settle() {
	steps := []func(){
		func() { l.apply(state.Event{Kind: state.EventThaw}) },
		func() {
			for i := range l.spec.Services {
				l.spec.Services[i].Disabled = false
			}
			l.load()
		},
		func() {
			for _, x := range l.s.Targets() {
				l.setVerdict(x.ID, rapid.SampledFrom([]rota.Status{rota.Up, rota.Up, rota.Up, rota.Down, rota.Draining}).Draw(l.t, "at last"))
			}
		},
	}
	for _, i := range rapid.Permutation([]int{0, 1, 2}).Draw(l.t, "order") {
		steps[i]()
	}
	// Targets without a verdict get one now.
	for _, x := range l.s.Targets() {
		if l.s.Verdict(x.ID).Status == rota.Unknown {
			l.setVerdict(x.ID, rota.Up)
		}
	}
	l.rest()
}

// rest lets time pass until no delay is left.
func (l *pastCheck) rest() {
	for range 100 {
		d := l.s.Deadline()
		if d.IsZero() {
			return
		}
		if d.After(l.now) {
			l.now = d
		}
		l.apply(state.Event{Kind: state.EventTick})
	}
	l.t.Fatalf("time never comes to rest: %v at %v", l.s.Deadline(), l.now)
}

// check compares the answer of a service with that of a new service, whose endpoints have one check each with the same health.
func (l *pastCheck) check(v *rota.Service) {
	plain := *v
	plain.Endpoints = slices.Clone(v.Endpoints)
	one := asking("/one")
	fresh := &pastCheck{t: l.t, s: &state.State{}, now: l.now, withoutResult: map[rota.TargetID]bool{}}
	fresh.apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Format: l.s.Format()}})
	var verdicts []rota.Verdict
	for i := range plain.Endpoints {
		e := &plain.Endpoints[i]
		health := l.health(v, e)
		e.Checks = []rota.Use{{Check: &one}}
		verdicts = append(verdicts, rota.Verdict{Target: e.Target(e.Checks[0]).ID, Status: health, Weight: candidateIn(l.s.Selection(v.Name), e.Address).Asks})
	}
	fresh.apply(state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{plain}}})
	fresh.apply(state.Event{Kind: state.EventVerdicts, Verdicts: verdicts})
	fresh.rest()
	for _, typ := range []rota.Type{rota.TypeA, rota.TypeAAAA} {
		got, want := l.s.Selection(v.Name).Family(typ), fresh.s.Selection(v.Name).Family(typ)
		switch {
		case want.Mode == selection.ModeAbsent:
		case len(l.s.Selection(v.Name).Replaced()) > 0 && want.Count().Up == 0:
			// Addresses that an edit has replaced serve until a new one is up. They also keep the fallback from the other family.
		case want.Mode == selection.ModeWarmup:
			if len(got.Serving()) == 0 || got.Mode.Panic() {
				l.t.Fatalf("%v %v answers %v (%v) although nothing is known", v.Name, typ, got.Serving(), got.Mode)
			}
		case got.Mode == selection.ModeFallback && !slices.ContainsFunc(got.Candidates, func(m selection.Candidate) bool { return m.Health != rota.Draining }):
			// If all drain, the last answer stays, even if it was the fallback.
		case want.Mode == selection.ModeKeep || want.Mode == selection.ModeAll:
			up := slices.DeleteFunc(want.Serving(), func(a netip.Addr) bool { return want.Candidate(a).Health != rota.Up || got.Candidate(a).Serves() })
			if got.Mode != selection.ModeKeep && got.Mode != selection.ModeAll || len(got.Serving()) == 0 || len(up) > 0 {
				l.t.Fatalf("%v %v answers %v (%v), without its past %v (%v)", v.Name, typ, got.Serving(), got.Mode, want.Serving(), want.Mode)
			}
		case got.Mode != want.Mode || !slices.Equal(got.Published(), want.Published()) || !slices.Equal(got.Serving(), want.Serving()):
			l.t.Fatalf("%v %v answers %v (%v), without its past %v (%v)", v.Name, typ, got.Serving(), got.Mode, want.Serving(), want.Mode)
		}
	}
}

// health checks that the health of an endpoint follows from its checks, and returns it.
func (l *pastCheck) health(v *rota.Service, e *rota.Endpoint) rota.Status {
	id := rota.EndpointID{Service: v.Name, Address: e.Address}
	got, want := candidateIn(l.s.Selection(v.Name), e.Address).Health, rota.Up
	up, silent, waits := 0, 0, false
	least, old := uint8(100), false // the weight, and whether it is from a replaced check
	for _, x := range deciding(e) {
		target, _ := l.s.Target(x)
		verdict := l.s.Verdict(x)
		switch status := verdict.Status; {
		case status == rota.Up:
			up++
			if verdict.Weight != 0 {
				least = min(least, verdict.Weight)
			}
			if l.s.Health().OnTrial(v.Name, target.Check) {
				l.t.Fatalf("%s is up and on trial", x)
			}
		case failing(l.s, v.Name, x):
			if want != rota.Down {
				want = status
			}
		default:
			silent++
			old = old || verdict.Weight != 0
			waits = waits || l.replacements[x]
		}
	}
	switch {
	case want != rota.Up || silent == 0:
	case up == 0 || waits:
		return got // no check has a result, so the health stays
	case !l.proven[id]:
		want = rota.Unknown // a new endpoint waits for all its checks
	}
	if got != want {
		l.t.Fatalf("%v is held %v, want %v", id, got, want)
	}
	if asks := candidateIn(l.s.Selection(v.Name), e.Address).Asks; got == rota.Up && !old && uint64(least) != selection.Percent(asks) {
		l.t.Fatalf("%v has %d %% of its weight, want %d %%", id, asks, least)
	}
	return got
}
