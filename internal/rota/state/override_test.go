package state_test

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// overrideTest is a service with n endpoints, all up at first.
type overrideTest struct {
	name  rota.Name
	addr  []netip.Addr
	state *state.State
	now   time.Time
}

func newRollout(t interface{ Fatal(...any) }, n int) *overrideTest {
	h := &overrideTest{name: "www.example.org.", state: &state.State{}, now: statetest.Epoch}
	v := rota.Service{Name: h.name, TTL: 30, Publish: []string{rota.Embedded}, Safety: rota.DefaultSafety()}
	v.Safety.MinHold = 0
	for i := range n {
		a := netip.AddrFrom4([4]byte{192, 0, 2, byte(i + 1)})
		h.addr = append(h.addr, a)
		v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: a, Weight: 1, Checks: []rota.Use{{Check: &statetest.Check}}})
	}
	if err := errors.Join(h.apply(state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{v}}}), h.verdict(rota.Up, h.addr...)); err != nil {
		t.Fatal(err)
	}
	return h
}

func (h *overrideTest) apply(e state.Event) (err error) {
	h.now = h.now.Add(time.Second)
	e.Index, e.At = h.state.Index()+1, h.now
	h.state, err = h.state.Apply(e)
	return err
}

func (h *overrideTest) verdict(s rota.Status, of ...netip.Addr) error {
	e := state.Event{Kind: state.EventVerdicts}
	for _, a := range of {
		e.Verdicts = append(e.Verdicts, rota.Verdict{Target: rota.NewTarget(a, statetest.Check).ID, Status: s})
	}
	return h.apply(e)
}

// override sets an override as the API does.
func (h *overrideTest) override(author string, a rota.Action, host int, life time.Duration) error {
	return h.apply(state.Event{Kind: state.EventOverride, Author: author, Guarded: a != rota.ActionForceUp, Overrides: []rota.Override{{
		Endpoint: rota.EndpointID{Service: h.name, Address: h.addr[host]}, Action: a, Author: author, Reason: "a test", Set: h.now, Expires: h.now.Add(life),
	}}})
}

func (h *overrideTest) ready(author string, host int) error {
	return h.apply(state.Event{Kind: state.EventLift, Author: author, Lift: []rota.EndpointID{{Service: h.name, Address: h.addr[host]}}})
}

// overridesOn lists the overrides of a host, the strictest first.
func (h *overrideTest) overridesOn(host int) string {
	var out []string
	for _, o := range h.state.OverridesOf(rota.EndpointID{Service: h.name, Address: h.addr[host]}) {
		if h.state.IsActive(&o, h.now) {
			out = append(out, o.Author+" "+string(o.Action))
		}
	}
	return strings.Join(out, ", ")
}

func (h *overrideTest) answered(host int) bool {
	return slices.Contains(h.state.Selection(h.name).V4.Serving(), h.addr[host])
}

// An override of one person does not end that of another, and the strictest counts.
func TestOverridesOfSeveralPeople(t *testing.T) {
	h := newRollout(t, 3)
	step := func(what string, err error, want string, answered bool) {
		t.Helper()
		if err != nil || h.overridesOn(0) != want || h.answered(0) != answered {
			t.Fatalf("%s: %v; it is under %q and answered: %v, want %q and %v", what, err, h.overridesOn(0), h.answered(0), want, answered)
		}
	}
	step("maintenance", h.override("ann", rota.ActionMaintenance, 0, 72*time.Hour), "ann maintenance", false)
	step("a deploy drains", h.override("deploy", rota.ActionDrain, 0, 10*time.Minute), "ann maintenance, deploy drain", false)
	step("and is done", h.ready("deploy", 0), "ann maintenance", false)
	step("somebody forces it up", h.override("bob", rota.ActionForceUp, 0, time.Hour), "ann maintenance, bob force-up", false)
	step("ann corrects herself", h.override("ann", rota.ActionDrain, 0, time.Minute), "ann drain, bob force-up", false)
	h.now = h.now.Add(2 * time.Minute)
	step("which expires", h.verdict(rota.Up, h.addr[1]), "bob force-up", true)
	step("forced down", h.override("eve", rota.ActionForceDown, 0, time.Hour), "eve force-down, bob force-up", false)
	step("everybody's end", h.ready("", 0), "", true)
	step("an event without an author", errors.Join(h.override("ann", rota.ActionMaintenance, 0, time.Hour), h.apply(state.Event{Kind: state.EventOverride, Overrides: []rota.Override{{
		Endpoint: rota.EndpointID{Service: h.name, Address: h.addr[0]}, Action: rota.ActionDrain, Author: "old", Reason: "x", Set: h.now, Expires: h.now.Add(time.Hour),
	}}})), "old drain", false)
}

// The weaker override counts as soon as the strictest expires.
func TestExpiredOverrideGivesWay(t *testing.T) {
	h := newRollout(t, 2)
	if err := errors.Join(h.override("ann", rota.ActionMaintenance, 0, time.Minute), h.override("deploy", rota.ActionDrain, 0, time.Hour)); err != nil {
		t.Fatal(err)
	}
	if d := h.state.Deadline(); !d.Equal(h.state.Overrides()[0].Expires) {
		t.Fatalf("the state waits for %v, not for the end of %+v", d, h.state.Overrides()[0])
	}
	h.now = h.now.Add(5 * time.Minute)
	before := h.state
	if err := h.verdict(rota.Up, h.addr[1]); err != nil || h.answered(0) || h.overridesOn(0) != "deploy drain" {
		t.Fatalf("%v: answered: %v, under %q", err, h.answered(0), h.overridesOn(0))
	}
	for _, x := range explain.Transitions(before, h.state) {
		t.Errorf("the answer moved: %+v", x)
	}
}

// A drained endpoint that is up serves together with those that are down, if no other is up.
func TestDrainedServesAsTheLast(t *testing.T) {
	h := newRollout(t, 3)
	lead := state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}}
	if err := errors.Join(h.apply(lead), h.override("deploy", rota.ActionDrain, 0, time.Hour), h.override("ann", rota.ActionMaintenance, 1, time.Hour), h.verdict(rota.Down, h.addr[2])); err != nil {
		t.Fatal(err)
	}
	if !h.answered(0) || h.answered(1) {
		t.Errorf("with one drained, one in maintenance and one dead %v serve", h.state.Selection(h.name).V4.Serving())
	}
	if x, _ := explain.Answer(h.state, h.name, rota.TypeA); !strings.Contains(x.Endpoints[0].Why, "it serves because no other endpoint is up") {
		t.Errorf("why: %s", x.Endpoints[0].Why)
	}
	if err := h.verdict(rota.Up, h.addr[2]); err != nil || h.answered(0) || !h.answered(2) {
		t.Errorf("when the dead one is back %v serve: %v", h.state.Selection(h.name).V4.Serving(), err)
	}
}

// TestDeploy simulates deploys of ten hosts: all at once, one by one and in parts, while one host is in maintenance and another fails. A host
// whose drain was accepted is out until it ends its drain; there is always an answer with an endpoint that is up; and at the end everything is
// as before.
func TestDeploy(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		h := newRollout(t, 10)
		atOnce := rapid.SampledFrom([]int{1, 2, 5, 9, 10}).Draw(t, "hosts at once")
		inWork := rapid.IntRange(0, 9).Draw(t, "host under maintenance")
		dies, death := rapid.IntRange(0, 9).Draw(t, "host that dies"), rapid.IntRange(1, 30).Draw(t, "step of the death")
		lead := state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}}
		if err := errors.Join(h.apply(lead), h.override("ann", rota.ActionMaintenance, inWork, 72*time.Hour)); err != nil {
			t.Fatal(err)
		}
		todo := rapid.Permutation([]int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}).Draw(t, "order")
		var out []int
		step := 0
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
			if step++; step == death {
				if err := h.verdict(rota.Down, h.addr[dies]); err != nil {
					t.Fatal(err)
				}
			}
			alive := func(i int) bool { return i != dies || step < death }
			serves, free := false, false // an endpoint that is up; one that is up and not taken out
			for i := range h.addr {
				serves = serves || alive(i) && h.answered(i)
				free = free || alive(i) && i != inWork && !slices.Contains(out, i)
			}
			for _, i := range out {
				if !strings.Contains(h.overridesOn(i), "deploy drain") || h.answered(i) && free { // a drained endpoint serves if no other is up
					t.Fatalf("step %d: host %d was told that it is out: it is under %q, answered: %v", step, i, h.overridesOn(i), h.answered(i))
				}
			}
			if !serves {
				t.Fatalf("step %d: nobody who is up is answered, but %v, with %v out", step, h.state.Selection(h.name).V4.Serving(), out)
			}
		}
		for len(todo) > 0 {
			batch := todo[:min(atOnce, len(todo))]
			todo = slices.Clone(todo[len(batch):])
			for _, host := range batch {
				switch err := h.override("deploy", rota.ActionDrain, host, time.Hour); {
				case err == nil:
					out = append(out, host)
					check(nil)
				case !errors.Is(err, state.ErrHeld):
					t.Fatal(err)
				case len(out) > 0:
					todo = append(todo, host) // it was refused, and tries again later
				}
			}
			for len(out) > 0 {
				host := out[0]
				out = out[1:]
				check(h.ready("deploy", host))
			}
		}
		for i := range h.addr {
			if want := map[bool]string{true: "ann maintenance"}[i == inWork]; h.overridesOn(i) != want {
				t.Fatalf("afterwards host %d is under %q, want %q", i, h.overridesOn(i), want)
			}
			if h.answered(i) != (i != inWork && (i != dies || step < death)) {
				t.Fatalf("afterwards host %d is answered: %v", i, h.answered(i))
			}
		}
	})
}

func TestOverridesOfOneAuthor(t *testing.T) {
	for _, c := range []struct {
		format         int
		commands, want string
	}{
		{rota.NewestFormat, "maintenance ready", ""},
		{rota.NewestFormat, "maintenance drain", "root maintenance, root drain"},
		{rota.NewestFormat, "maintenance drain drain ready", "root maintenance"},
		{rota.NewestFormat, "maintenance drain ready ready", ""},
		{rota.NewestFormat, "force-down maintenance ready", "root force-down"},
		{rota.NewestFormat, "drain maintenance ready", ""},
		{rota.NewestFormat, "maintenance drain force-up", "root force-up"},
		{6, "maintenance drain", "root drain"}, // in an old log
	} {
		h := newRollout(t, 2)
		err := h.apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: c.format}})
		for command := range strings.FieldsSeq(c.commands) {
			if id := (rota.EndpointID{Service: h.name, Address: h.addr[0]}); command == "ready" { // twice, as for a service with two names
				err = errors.Join(err, h.apply(state.Event{Kind: state.EventLift, Author: "root", Lift: []rota.EndpointID{id, id}}))
			} else {
				err = errors.Join(err, h.override("root", rota.Action(command), 0, time.Hour))
			}
		}
		if got := h.overridesOn(0); err != nil || got != c.want {
			t.Errorf("format %d, %s: %q, %v; want %q", c.format, c.commands, got, err, c.want)
		}
	}
}

func TestOverrideBounds(t *testing.T) {
	v := rota.Service{Name: "www.example.org.", TTL: 30, Safety: rota.DefaultSafety(), Endpoints: []rota.Endpoint{{Address: netip.MustParseAddr("192.0.2.1")}}}
	s, err := (&state.State{}).Apply(state.Event{Index: 1, At: statetest.Epoch, Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{v}}})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name         string
		address      string
		action       rota.Action
		set, expires time.Time
		ok           bool
	}{
		{"a day", "192.0.2.1", rota.ActionDrain, statetest.Epoch, statetest.Epoch.Add(24 * time.Hour), true},
		{"the longest", "192.0.2.1", rota.ActionDrain, statetest.Epoch, statetest.Epoch.Add(rota.MaxOverride), true},
		{"too long", "192.0.2.1", rota.ActionDrain, statetest.Epoch, statetest.Epoch.Add(rota.MaxOverride + 1), false},
		{"short, but in far years", "192.0.2.1", rota.ActionDrain, statetest.Epoch.Add(2 * rota.MaxOverride), statetest.Epoch.Add(2*rota.MaxOverride + time.Hour), false},
		{"nothing", "192.0.2.1", rota.ActionDrain, statetest.Epoch, statetest.Epoch, false},
		{"no action", "192.0.2.1", "", statetest.Epoch, statetest.Epoch.Add(time.Hour), false},
		{"no endpoint", "192.0.2.2", rota.ActionDrain, statetest.Epoch, statetest.Epoch.Add(time.Hour), false},
	} {
		id := rota.EndpointID{Service: v.Name, Address: netip.MustParseAddr(c.address)}
		o := rota.Override{Endpoint: id, Action: c.action, Set: c.set, Expires: c.expires}
		next, err := s.Apply(state.Event{Index: 2, At: statetest.Epoch, Kind: state.EventOverride, Overrides: []rota.Override{o}})
		if ok := err == nil; ok != c.ok || ok != (next.Override(id) != nil) {
			t.Errorf("%s: %v, override %v", c.name, err, next.Override(id))
		}
	}
}
