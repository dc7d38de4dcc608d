package state_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
)

// byName returns a service with some addresses and some host names.
func byName(name string, endpoints ...string) rota.Service {
	v := found(name, "bind", "")
	for _, e := range endpoints {
		x := rota.Endpoint{Weight: 1, Priority: 1}
		if a, err := netip.ParseAddr(e); err == nil {
			x.Address = a
			v.Endpoints = append(v.Endpoints, x)
		} else {
			x.Name = rota.MustParseName(e)
			v.ByName = append(v.ByName, x)
		}
	}
	return v
}

func resolved(name string, addresses ...string) state.Event {
	r := rota.ResolvedName{Name: rota.MustParseName(name)}
	for _, a := range addresses {
		r.Addresses = append(r.Addresses, netip.MustParseAddr(a))
	}
	return state.Event{Kind: state.EventResolve, Resolved: []rota.ResolvedName{r}}
}

func configured(services ...rota.Service) state.Event {
	return state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Services: services, Vantages: []rota.Vantage{{Name: "a"}}}}
}

// endpointsOf lists the endpoints of a service, each with the host name that has it.
func endpointsOf(s *state.State, n rota.Name) string {
	var out []string
	for _, e := range s.Service(n).Endpoints {
		text := e.Address.String()
		if e.Name != "" {
			text += "=" + e.Name.Short()
		}
		out = append(out, text)
	}
	return strings.Join(out, " ")
}

func TestHostNames(t *testing.T) {
	const www rota.Name = "www.test."
	for _, c := range []struct {
		name   string
		events []state.Event
		want   string
	}{
		{"before any answer", []state.Event{configured(byName("www.test", "192.0.2.1", "a.test"))}, "192.0.2.1"},
		{"an answer", []state.Event{configured(byName("www.test", "192.0.2.1", "a.test")), resolved("a.test", "192.0.2.3", "192.0.2.2")}, "192.0.2.1 192.0.2.2=a.test 192.0.2.3=a.test"},
		{"other addresses", []state.Event{configured(byName("www.test", "a.test")), resolved("a.test", "192.0.2.2"), resolved("a.test", "192.0.2.3")}, "192.0.2.3=a.test"},
		{
			"the same address twice",
			[]state.Event{configured(byName("www.test", "192.0.2.2", "a.test", "b.test")), resolved("b.test", "192.0.2.2", "192.0.2.3"), resolved("a.test", "192.0.2.3")},
			"192.0.2.2 192.0.2.3=a.test",
		},
		{
			"an address that is no longer configured",
			[]state.Event{configured(byName("www.test", "192.0.2.2", "a.test")), resolved("a.test", "192.0.2.2"), configured(byName("www.test", "a.test"))},
			"192.0.2.2=a.test",
		},
		{"a name in place of an address", []state.Event{configured(byName("www.test", "192.0.2.1", "192.0.2.2")), configured(byName("www.test", "192.0.2.1", "a.test"))}, "192.0.2.1 192.0.2.2=a.test"},
		{
			"and then its answer",
			[]state.Event{configured(byName("www.test", "192.0.2.1", "192.0.2.2")), configured(byName("www.test", "192.0.2.1", "a.test")), resolved("a.test", "192.0.2.3")},
			"192.0.2.1 192.0.2.3=a.test",
		},
		{
			"one of two answers",
			[]state.Event{configured(byName("www.test", "192.0.2.1")), configured(byName("www.test", "a.test", "b.test")), resolved("a.test", "192.0.2.2")},
			"192.0.2.2=a.test 192.0.2.1=b.test",
		},
		{
			"a name that nobody knows keeps no others",
			[]state.Event{configured(byName("www.test", "a.test", "b.test")), resolved("a.test", "192.0.2.2"), resolved("a.test", "192.0.2.3"), configured(byName("www.test", "b.test"))},
			"",
		},
		{
			"a new configuration keeps the answers",
			[]state.Event{configured(byName("www.test", "a.test")), resolved("a.test", "192.0.2.2"), configured(byName("www.test", "192.0.2.9", "a.test"))},
			"192.0.2.9 192.0.2.2=a.test",
		},
		{
			"a service that a source has found",
			[]state.Event{{Kind: state.EventDiscover, Discovered: &rota.Discovered{Source: "file", Services: []rota.Service{byName("www.test", "a.test")}}}, resolved("a.test", "192.0.2.2")},
			"192.0.2.2=a.test",
		},
	} {
		f := newFleet(t, rota.Spec{})
		for _, e := range c.events {
			f.must(e)
		}
		if got := endpointsOf(f.State, www); got != c.want {
			t.Errorf("%s: the endpoints are %q, want %q", c.name, got, c.want)
		}
		again, err := state.Restore(f.Snapshot())
		if err != nil {
			t.Fatal(err)
		}
		if a, b := snapshotBytes(t, f.State), snapshotBytes(t, again); string(a) != string(b) || !slices.Equal(f.Catalog().HostNames(), again.Catalog().HostNames()) {
			t.Errorf("%s: after a restart the state is\n%s, was\n%s", c.name, b, a)
		}
	}
}

// New addresses change only the services with the name, and the configuration stays as it was written.
func TestNewAddressesOfOneName(t *testing.T) {
	e := configured(byName("www.test", "192.0.2.1", "a.test"), byName("other.test", "192.0.2.1", "b.test"))
	f := newFleet(t, rota.Spec{})
	f.must(e)
	f.must(resolved("b.test", "192.0.2.7"))
	before := f.State
	f.must(resolved("a.test", "192.0.2.2"))
	if got := state.AffectedServices(before, f.State); !slices.Equal(got, []rota.Name{"www.test."}) {
		t.Errorf("changed: %v", got)
	}
	if !reflect.DeepEqual(e.Spec.Services, []rota.Service{byName("www.test", "192.0.2.1", "a.test"), byName("other.test", "192.0.2.1", "b.test")}) {
		t.Error("the event was changed")
	}
	want, _ := json.Marshal([]rota.Service{e.Spec.Services[1], e.Spec.Services[0]})
	if got, _ := json.Marshal(state.ConfiguredSpec(f.Spec()).Services); string(got) != string(want) {
		t.Errorf("configured is\n%s, was\n%s", got, want)
	}
	x, _ := explain.Answer(f.State, "www.test.", rota.TypeA)
	if len(x.Endpoints) != 2 || x.Endpoints[1].Name != "a.test." {
		t.Errorf("explained: %+v", x.Endpoints)
	}
	f.must(configured(byName("www.test", "192.0.2.1")))
	if f.Resolved().AddressesOf("a.test.") != nil || len(f.Catalog().HostNames()) > 0 {
		t.Error("names that nobody uses are remembered")
	}
}

func TestRefusedAddresses(t *testing.T) {
	f := newFleet(t, rota.Spec{})
	f.must(configured(byName("www.test", "a.test")))
	f.must(resolved("a.test", "192.0.2.1"))
	many := resolved("a.test")
	for i := range rota.MaxResolved + 1 {
		many.Resolved[0].Addresses = append(many.Resolved[0].Addresses, netip.MustParseAddr(fmt.Sprintf("192.0.2.%d", i)))
	}
	for _, e := range []state.Event{resolved("a.test"), many, resolved("a.test", "::ffff:192.0.2.2"), resolved("a.test", "fe80::1%eth0"), {Kind: state.EventResolve}} {
		if err := f.do(e); err == nil {
			t.Errorf("accepted: %v", e.Resolved)
		}
	}
	f.must(state.Event{Kind: state.EventFreeze, Actor: "ops"})
	if err := f.do(resolved("a.test", "192.0.2.2")); !errors.Is(err, state.ErrFrozen) {
		t.Errorf("during a freeze: %v", err)
	}
	if got := endpointsOf(f.State, "www.test."); got != "192.0.2.1=a.test" {
		t.Errorf("the endpoints are %q", got)
	}
}
