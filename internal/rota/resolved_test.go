package rota

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// byName returns a service with some addresses and some host names.
func byName(name string, endpoints ...string) Service {
	v := found(name, "bind", "")
	for _, e := range endpoints {
		x := Endpoint{Weight: 1, Priority: 1}
		if a, err := netip.ParseAddr(e); err == nil {
			x.Address = a
			v.Endpoints = append(v.Endpoints, x)
		} else {
			x.Name = MustParseName(e)
			v.ByName = append(v.ByName, x)
		}
	}
	return v
}

func resolved(name string, addresses ...string) Event {
	r := ResolvedName{Name: MustParseName(name)}
	for _, a := range addresses {
		r.Addresses = append(r.Addresses, netip.MustParseAddr(a))
	}
	return Event{Kind: EventResolve, Resolved: []ResolvedName{r}}
}

func configured(services ...Service) Event {
	return Event{Kind: EventSpec, Spec: &Spec{Services: services, Vantages: []Vantage{{Name: "a"}}}}
}

// endpointsOf lists the endpoints of a service, each with the host name that has it.
func endpointsOf(s *State, n Name) string {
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
	const www Name = "www.test."
	for _, c := range []struct {
		name   string
		events []Event
		want   string
	}{
		{"before any answer", []Event{configured(byName("www.test", "192.0.2.1", "a.test"))}, "192.0.2.1"},
		{"an answer", []Event{configured(byName("www.test", "192.0.2.1", "a.test")), resolved("a.test", "192.0.2.3", "192.0.2.2")}, "192.0.2.1 192.0.2.2=a.test 192.0.2.3=a.test"},
		{"other addresses", []Event{configured(byName("www.test", "a.test")), resolved("a.test", "192.0.2.2"), resolved("a.test", "192.0.2.3")}, "192.0.2.3=a.test"},
		{
			"the same address twice",
			[]Event{configured(byName("www.test", "192.0.2.2", "a.test", "b.test")), resolved("b.test", "192.0.2.2", "192.0.2.3"), resolved("a.test", "192.0.2.3")},
			"192.0.2.2 192.0.2.3=a.test",
		},
		{
			"an address that is no longer configured",
			[]Event{configured(byName("www.test", "192.0.2.2", "a.test")), resolved("a.test", "192.0.2.2"), configured(byName("www.test", "a.test"))},
			"192.0.2.2=a.test",
		},
		{"a name in place of an address", []Event{configured(byName("www.test", "192.0.2.1", "192.0.2.2")), configured(byName("www.test", "192.0.2.1", "a.test"))}, "192.0.2.1 192.0.2.2=a.test"},
		{
			"and then its answer",
			[]Event{configured(byName("www.test", "192.0.2.1", "192.0.2.2")), configured(byName("www.test", "192.0.2.1", "a.test")), resolved("a.test", "192.0.2.3")},
			"192.0.2.1 192.0.2.3=a.test",
		},
		{
			"one of two answers",
			[]Event{configured(byName("www.test", "192.0.2.1")), configured(byName("www.test", "a.test", "b.test")), resolved("a.test", "192.0.2.2")},
			"192.0.2.2=a.test 192.0.2.1=b.test",
		},
		{
			"a name that nobody knows keeps no others",
			[]Event{configured(byName("www.test", "a.test", "b.test")), resolved("a.test", "192.0.2.2"), resolved("a.test", "192.0.2.3"), configured(byName("www.test", "b.test"))},
			"",
		},
		{
			"a new configuration keeps the answers",
			[]Event{configured(byName("www.test", "a.test")), resolved("a.test", "192.0.2.2"), configured(byName("www.test", "192.0.2.9", "a.test"))},
			"192.0.2.9 192.0.2.2=a.test",
		},
		{
			"a service that a source has found",
			[]Event{{Kind: EventDiscover, Discovered: &Discovered{Source: "file", Services: []Service{byName("www.test", "a.test")}}}, resolved("a.test", "192.0.2.2")},
			"192.0.2.2=a.test",
		},
		{
			"nodes without host names",
			[]Event{configured(byName("www.test", "192.0.2.1", "a.test")), resolved("a.test", "192.0.2.2"), {Kind: EventLead, Lead: &Lead{Node: "a", Term: 2, Format: 3}}},
			"192.0.2.1 192.0.2.2",
		},
	} {
		f := newFleet(t, Spec{})
		for _, e := range c.events {
			f.must(e)
		}
		if got := endpointsOf(f.State, www); got != c.want {
			t.Errorf("%s: the endpoints are %q, want %q", c.name, got, c.want)
		}
		again, err := Restore(f.Snapshot())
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
	f := newFleet(t, Spec{})
	f.must(e)
	f.must(resolved("b.test", "192.0.2.7"))
	before := f.State
	f.must(resolved("a.test", "192.0.2.2"))
	if got := AffectedServices(before, f.State); !slices.Equal(got, []Name{"www.test."}) {
		t.Errorf("changed: %v", got)
	}
	if !reflect.DeepEqual(e.Spec.Services, []Service{byName("www.test", "192.0.2.1", "a.test"), byName("other.test", "192.0.2.1", "b.test")}) {
		t.Error("the event was changed")
	}
	want, _ := json.Marshal([]Service{e.Spec.Services[1], e.Spec.Services[0]})
	if got, _ := json.Marshal(f.Spec().Configured().Services); string(got) != string(want) {
		t.Errorf("configured is\n%s, was\n%s", got, want)
	}
	x, _ := f.Explain("www.test.", TypeA)
	if len(x.Endpoints) != 2 || x.Endpoints[1].Name != "a.test." {
		t.Errorf("explained: %+v", x.Endpoints)
	}
	f.must(configured(byName("www.test", "192.0.2.1")))
	if f.Resolved().AddressesOf("a.test.") != nil || len(f.Catalog().HostNames()) > 0 {
		t.Error("names that nobody uses are remembered")
	}
}

func TestRefusedAddresses(t *testing.T) {
	f := newFleet(t, Spec{})
	f.must(configured(byName("www.test", "a.test")))
	f.must(resolved("a.test", "192.0.2.1"))
	many := resolved("a.test")
	for i := range MaxResolved + 1 {
		many.Resolved[0].Addresses = append(many.Resolved[0].Addresses, netip.MustParseAddr(fmt.Sprintf("192.0.2.%d", i)))
	}
	for _, e := range []Event{resolved("a.test"), many, resolved("a.test", "::ffff:192.0.2.2"), resolved("a.test", "fe80::1%eth0"), {Kind: EventResolve}} {
		if err := f.do(e); err == nil {
			t.Errorf("accepted: %v", e.Resolved)
		}
	}
	f.must(Event{Kind: EventFreeze, Actor: "ops"})
	if err := f.do(resolved("a.test", "192.0.2.2")); !errors.Is(err, ErrFrozen) {
		t.Errorf("during a freeze: %v", err)
	}
	if got := endpointsOf(f.State, "www.test."); got != "192.0.2.1=a.test" {
		t.Errorf("the endpoints are %q", got)
	}
}

func TestHostNamesNeedFormat4(t *testing.T) {
	v := byName("www.test", "a.test")
	for _, e := range []Event{configured(v), resolved("a.test", "192.0.2.1"), {Kind: EventDiscover, Discovered: &Discovered{Services: []Service{v}}}} {
		if e.Format() != 4 {
			t.Errorf("%s has format %d", e.Kind, e.Format())
		}
	}
}
