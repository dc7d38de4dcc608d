// Package randomstate draws random configurations and events for property tests. All packages that read a State test with the same ones, so a new
// kind of state is tried in each of them.
//
// # Files
//
//   - Services and events: randomstate.go
//   - Answers that depend on the client: steered.go
//   - Shifts: shifted.go
//   - All features together: all.go
package randomstate

import (
	"fmt"
	"net/netip"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Publisher is the publisher of all services, besides rota's own name server. Their names are in example.org.
const Publisher = "bind"

// Walk applies random events and calls visit with each state.
func Walk(t *rapid.T, visit func(*state.State)) {
	walk(t, visit, func(*state.Event) {})
}

func walk(t *rapid.T, visit func(*state.State), change func(*state.Event)) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	lead := state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}
	s, _ := new(state.State).Apply(state.Event{Index: 1, At: now, Kind: state.EventLead, Lead: &lead})
	withShifts := rapid.Bool().Draw(t, "with shifts")
	for range rapid.IntRange(20, 80).Draw(t, "events") {
		now = now.Add(rapid.SampledFrom([]time.Duration{time.Second, 20 * time.Second, 5 * time.Minute}).Draw(t, "later"))
		e := Event(t, s, false)
		change(&e)
		if withShifts {
			addShifts(t, s, &e)
		}
		e.Index, e.At = s.Index()+1, now
		for i := range e.Overrides {
			e.Overrides[i].Set, e.Overrides[i].Expires = now, now.Add(time.Minute)
		}
		s, _ = s.Apply(e) // a refused event leaves the state as it is
		visit(s)
	}
}

var testCheck = rota.Check{Name: "web", Kind: rota.KindHTTP, Port: 80, Timing: rota.DefaultTiming()}

var pool = []netip.Addr{
	netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2"), netip.MustParseAddr("192.0.2.3"), netip.MustParseAddr("192.0.2.4"),
	netip.MustParseAddr("2001:db8::1"), netip.MustParseAddr("2001:db8::2"), netip.MustParseAddr("fe80::1%eth0"),
}

// Spec returns a spec with up to three services. A plain one has only what the reference implementation in the tests of package rota supports.
func Spec(t *rapid.T, plain bool) rota.Spec {
	var s rota.Spec
	for i := range 3 {
		v := rota.Service{Name: rota.MustParseName(fmt.Sprintf("s%d.example.org", i)), TTL: 30, Publish: []string{Publisher, rota.Embedded}, Safety: rota.DefaultSafety()}
		v.Safety.MinHold = 0
		v.Safety.OnAllDown = rapid.SampledFrom([]rota.OnAllDown{rota.OnAllDownKeep, rota.OnAllDownAll, rota.OnAllDownNone}).Draw(t, "on all down")
		v.Safety.FailOpenBelow = rapid.SampledFrom([]float64{0, 0.34, 0.5, 1}).Draw(t, "fail open below")
		v.Safety.MinPublished = rapid.IntRange(1, 2).Draw(t, "min published")
		v.Disabled = rapid.IntRange(0, 5).Draw(t, "disabled") == 0
		check := asking(rapid.SampledFrom([]string{"", "", "/x"}).Draw(t, "path"))
		if !plain {
			if rapid.IntRange(0, 3).Draw(t, "fallback") == 0 {
				v.Safety.OnAllDown, v.Safety.Fallback = rota.OnAllDownFallback, "sorry.example.net."
			}
			v.Safety.MinHold = rapid.SampledFrom([]time.Duration{0, 30 * time.Second}).Draw(t, "hold")
			v.Policy.Answers = rapid.SampledFrom([]int{0, 0, 1, 2}).Draw(t, "answers")
			v.TTL = rapid.SampledFrom([]uint32{30, 30, 60}).Draw(t, "ttl")
			v.Policy.SlowStart = rapid.SampledFrom([]time.Duration{0, 10 * time.Minute}).Draw(t, "slow start")
			v.Policy.Failback = rapid.SampledFrom([]rota.Failback{rota.FailbackAutomatic, rota.FailbackManual}).Draw(t, "failback")
			v.Policy.ExpectUp = rapid.SampledFrom([]int{0, 0, 0, 1}).Draw(t, "expect up")
		}
		for _, a := range pool {
			if rapid.IntRange(0, 2).Draw(t, "out of the configuration") == 0 {
				continue
			}
			e := rota.Endpoint{Address: a, Weight: 1, Checks: []rota.Use{{Check: &check}}}
			if !plain {
				if rapid.IntRange(0, 3).Draw(t, "another check") == 0 {
					e.Checks = append(e.Checks, rota.Use{Check: new(asking("/y"))})
				}
				e.Weight = rapid.SampledFrom([]uint32{0, 1, 1, 10}).Draw(t, "weight")
				e.Priority = rapid.SampledFrom([]uint16{0, 0, 1}).Draw(t, "priority")
				e.Site = rapid.SampledFrom([]string{"", "ams", "fra"}).Draw(t, "site")
			}
			v.Endpoints = append(v.Endpoints, e)
		}
		if !plain && rapid.IntRange(0, 3).Draw(t, "with a host name") == 0 {
			v.ByName = []rota.Endpoint{{Name: rapid.SampledFrom(hostNames).Draw(t, "host name"), Weight: 1, Checks: []rota.Use{{Check: &check}}}}
		}
		if rapid.IntRange(0, 9).Draw(t, "no such service") > 0 {
			s.Services = append(s.Services, v)
		}
	}
	if !plain && rapid.IntRange(0, 3).Draw(t, "nobody may register") > 0 {
		s.Registers = []rota.RegisterTemplate{{
			Name: "vm", HostName: "{id}-{service}", ServiceName: "{service}.example.org",
			HostRecord:  rapid.SampledFrom([]string{"{host}.example.org", "{host}.example.org", "{id}.example.org"}).Draw(t, "host record"),
			ExpireAfter: rapid.SampledFrom([]time.Duration{0, 2 * time.Minute}).Draw(t, "lease"),
			Reverse:     []rota.Reverse{{Publish: []string{Publisher}}}, HostPublish: []string{Publisher},
			Service:  rota.Service{TTL: 60, Publish: []string{Publisher}, Safety: rota.DefaultSafety()},
			Endpoint: rota.Endpoint{Weight: 1, Checks: []rota.Use{{Check: &testCheck}}},
		}}
	}
	return s
}

var hostNames = []rota.Name{"h0.example.net.", "h1.example.net."}

// asking returns a check of a path.
func asking(path string) rota.Check {
	c := testCheck
	c.Path = path
	return c
}

// drawRegistration returns an event in which a host registers or deregisters.
func drawRegistration(t *rapid.T) state.Event {
	r := rota.Registration{Template: "vm", Host: rapid.SampledFrom([]string{"a-s0", "b-s0", "a-new", "b-new", "new-s1"}).Draw(t, "host")}
	if rapid.IntRange(0, 2).Draw(t, "leaves") == 0 {
		return state.Event{Kind: state.EventDeregister, Registrations: []rota.Registration{r}}
	}
	r.Addresses = rapid.SampledFrom([][]netip.Addr{pool[:1], pool[1:2], pool[3:5], pool[4:5], pool[6:7]}).Draw(t, "addresses")
	return state.Event{Kind: state.EventRegister, Actor: "a", Registrations: []rota.Registration{r}}
}

// drawRequest returns an event that adds, changes or deletes a service, or endpoints of a configured one.
func drawRequest(t *rapid.T, s *state.State) state.Event {
	name := rapid.SampledFrom([]rota.Name{"s0.example.org.", "new.example.org.", "added.example.org."}).Draw(t, "requested")
	a := state.Added{Service: rota.Service{Name: name}}
	addresses := rapid.SampledFrom([][]netip.Addr{nil, pool[:1], pool[1:3], pool[3:5]}).Draw(t, "addresses")
	if addresses != nil && !s.Catalog().ConfiguredServices().Has(name) {
		a.Settings, a.Service = "{}", rota.Service{Name: name, TTL: 30, Publish: []string{Publisher, rota.Embedded}, Safety: rota.DefaultSafety()}
	}
	for _, address := range addresses {
		a.Endpoints = append(a.Endpoints, state.AddedEndpoint{Key: address.String()})
		a.Service.Endpoints = append(a.Service.Endpoints, rota.Endpoint{Address: address, Weight: 1, Checks: []rota.Use{{Check: &testCheck}}})
	}
	return state.Event{Kind: state.EventService, Actor: "deploy", Added: []state.AddedChange{s.Revision().ChangeTo(&a)}}
}

func drawUpdate(t *rapid.T, s *state.State) state.Event {
	name := rapid.SampledFrom([]rota.Name{"_acme-challenge.shop.example.org.", "note.example.org."}).Draw(t, "updated")
	change := state.UpdateChange{Key: rota.Key{Name: name, Type: rota.TypeTXT}, Delete: rapid.Bool().Draw(t, "delete"), Data: []byte("\x01a")}
	id := state.UpdateID{Key: "acme.", Signed: s.At().Unix(), Hash: fmt.Sprint(s.Index())}
	return state.Event{Kind: state.EventUpdate, Update: &state.Update{UpdateID: id, Zone: "example.org.", Changes: []state.UpdateChange{change}}}
}

// Event returns an event that may follow s, without index and time.
func Event(t *rapid.T, s *state.State, plain bool) state.Event {
	if len(s.ServiceList().Services()) == 0 {
		x := Spec(t, plain)
		return state.Event{Kind: state.EventSpec, Spec: &x}
	}
	id := rota.EndpointID{
		Service: s.ServiceList().Services()[rapid.IntRange(0, len(s.ServiceList().Services())-1).Draw(t, "service")].Name,
		Address: rapid.SampledFrom(pool).Draw(t, "address"),
	}
	most := 25
	if plain {
		most = 11
	}
	switch rapid.IntRange(0, most).Draw(t, "kind") {
	case 21, 22, 23, 24:
		return drawOutage(t, s)
	case 25:
		return state.Event{Kind: state.EventFailback, Failback: []rota.Name{id.Service}}
	case 12:
		return state.Event{Kind: state.EventFreeze, Actor: "bob", Reason: "the probes are wrong"}
	case 13:
		return state.Event{Kind: state.EventThaw}
	case 14:
		if rapid.Bool().Draw(t, "update") {
			return drawUpdate(t, s)
		}
		return drawInstruction(t)
	case 19, 20:
		return state.Event{Kind: state.EventResolve, Resolved: []rota.ResolvedName{{
			Name: rapid.SampledFrom(hostNames).Draw(t, "of"), Addresses: rapid.SampledFrom([][]netip.Addr{pool[:1], pool[1:3], pool[3:5], pool[5:6]}).Draw(t, "has"),
			Failing: rapid.Bool().Draw(t, "failing"),
		}}}
	case 15, 16, 17, 18:
		if rapid.Bool().Draw(t, "request") {
			return drawRequest(t, s)
		}
		return drawRegistration(t)
	case 0:
		x := Spec(t, plain)
		return state.Event{Kind: state.EventSpec, Spec: &x}
	case 1, 2:
		e := state.Event{Kind: state.EventOverride, Overrides: []rota.Override{{
			Endpoint: id, Author: "alice", Reason: "why not",
			Action: rapid.SampledFrom([]rota.Action{rota.ActionDrain, rota.ActionMaintenance, rota.ActionForceUp, rota.ActionForceDown}).Draw(t, "action"),
		}}}
		if !plain {
			e.Overrides[0].Author = rapid.SampledFrom([]string{"alice", "bob"}).Draw(t, "author")
			e.Author = rapid.SampledFrom([]string{"", e.Overrides[0].Author}).Draw(t, "whose are replaced")
			e.Guarded = rapid.Bool().Draw(t, "guarded")
			e.Overrides[0].EndsWithServer = e.Overrides[0].Action.IsAbsence() && e.Guarded
		}
		return e
	case 3:
		e := state.Event{Kind: state.EventLift, Lift: []rota.EndpointID{id}}
		if !plain {
			e.Author = rapid.SampledFrom([]string{"", "alice", "bob"}).Draw(t, "whose are lifted")
		}
		return e
	case 4:
		return state.Event{Kind: state.EventTick}
	}
	v := rota.Verdict{Status: rapid.SampledFrom([]rota.Status{rota.Up, rota.Up, rota.Down, rota.Draining, rota.Unknown}).Draw(t, "status")}
	v.Target = rota.NewTarget(id.Address, asking(rapid.SampledFrom([]string{"", "", "/x", "/y"}).Draw(t, "of path"))).ID
	v.Weight = rapid.SampledFrom([]uint8{0, 0, 5, 50, 100}).Draw(t, "weight of it")
	return state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{v}}
}

// drawOutage returns the same verdict for all targets of an address family, or of one address.
func drawOutage(t *rapid.T, s *state.State) state.Event {
	one := rapid.SampledFrom(pool).Draw(t, "address")
	family := rapid.Bool().Draw(t, "its whole family")
	status := rapid.SampledFrom([]rota.Status{rota.Up, rota.Down}).Draw(t, "status")
	unreachable := status == rota.Down && rapid.Bool().Draw(t, "unreachable")
	e := state.Event{Kind: state.EventVerdicts}
	for _, target := range s.Targets() {
		if target.Address == one || family && target.Address.Is4() == one.Is4() {
			e.Verdicts = append(e.Verdicts, rota.Verdict{Target: target.ID, Status: status, Unreachable: unreachable})
		}
	}
	return e
}

// drawInstruction returns an instruction to publishers, sometimes an invalid one.
func drawInstruction(t *rapid.T) state.Event {
	x := state.Instruction{
		Verb:      rapid.SampledFrom([]state.Verb{state.VerbApply, state.VerbRefresh, state.VerbImport, state.VerbRelease, state.VerbRemove, state.VerbKeep}).Draw(t, "verb"),
		Publisher: rapid.SampledFrom([]string{"", "bind", "bind", "knot"}).Draw(t, "publisher"),
		Zone:      rapid.SampledFrom([]rota.Name{"", "example.org.", "example.org.", "example.net."}).Draw(t, "zone"),
	}
	if x.Verb == state.VerbRemove || x.Verb == state.VerbKeep {
		x.Zone, x.Names = "", []rota.Name{rapid.SampledFrom([]rota.Name{"s0.example.org.", "s1.example.org.", "s2.example.org."}).Draw(t, "name")}
		return state.Event{Kind: state.EventInstruct, Actor: "bob", Reason: "asked for", Instruction: &x}
	}
	if x.Verb != state.VerbRelease {
		x.Names = rapid.SampledFrom([][]rota.Name{nil, {"s1.example.org.", "s0.example.org."}}).Draw(t, "names")
	}
	return state.Event{Kind: state.EventInstruct, Actor: "bob", Reason: "asked for", Instruction: &x}
}
