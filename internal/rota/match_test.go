package rota

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"
)

func TestMatchHost(t *testing.T) {
	h := newRollout(t, 3)
	spec := h.state.Spec()
	spec.Services[0].Endpoints[2].Labels = map[string]string{NodeLabel: "worker3"}
	spec.Services = append(spec.Services, Service{
		Name: "shop.example.org.", TTL: 30, Publish: []string{Embedded}, Safety: DefaultSafety(),
		ByName: []Endpoint{{Name: "web1.example.net.", Weight: 1}, {Name: h.name, Weight: 1}},
	})
	resolved := []ResolvedName{{Name: "web1.example.net.", Addresses: h.addr[:1]}, {Name: h.name, Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.9")}}}
	if err := errors.Join(h.apply(Event{Kind: EventSpec, Spec: &spec}), h.apply(Event{Kind: EventResolve, Resolved: resolved})); err != nil {
		t.Fatal(err)
	}
	for pattern, want := range map[string]string{
		"WEB1.example.net.":                 "[shop.example.org/192.0.2.1 www.example.org/192.0.2.1]",
		"shop.example.org/web1.example.net": "[shop.example.org/192.0.2.1]",
		"worker3":                           "[www.example.org/192.0.2.3]",
		"www.example.org":                   "[www.example.org/192.0.2.1 www.example.org/192.0.2.2 www.example.org/192.0.2.3]",
		"*/www.example.org":                 "[shop.example.org/192.0.2.9]",
		"*.example.net":                     "names no endpoint",
		"www.example.org/192.0.2.300":       "is not an address",
	} {
		if got := fmt.Sprint(h.state.Matcher().Match(pattern)); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", pattern, got, want)
		}
	}
}

// When an older node joins, the state keeps nothing of windows and overrides that this node would refuse or ignore.
func TestPatternsAndOlderNodes(t *testing.T) {
	h := newRollout(t, 2)
	lead := func(format int) error {
		return h.apply(Event{Kind: EventLead, Lead: &Lead{Node: "a", Term: 1, Format: format}})
	}
	host := Window{Match: []string{"*/web1"}, From: epoch, For: time.Hour, Action: ActionDrain}
	zoned := Window{Match: []string{"label:a=b/c"}, From: epoch, For: time.Hour, Action: ActionDrain, TimeZone: "UTC", Shifts: []Shift{{1, 1}}}
	o := Override{Endpoint: EndpointID{h.name, h.addr[0]}, Action: ActionDrain, Set: epoch, Expires: epoch.Add(time.Hour), Match: "site:ams"}
	if err := errors.Join(lead(7), h.plan(host, zoned), h.apply(Event{Kind: EventOverride, Overrides: []Override{o}}), lead(6)); err != nil {
		t.Fatal(err)
	}
	if spec := h.state.Spec(); len(spec.Maintenance) != 1 || spec.needsFormat7() || h.state.Override(o.Endpoint).Match != "" {
		t.Errorf("%+v, %+v", spec.Maintenance, h.state.Overrides())
	}
}

func TestMatchRegisteredHost(t *testing.T) {
	f := newFleet(t, hosts())
	f.must(reg("a-web-sfo", "10.0.0.1"))
	f.must(reg("b-web-sfo", "10.0.0.2"))
	for _, pattern := range []string{"a-web-sfo", "a-web-sfo.sky.test", "web.sky.test/a-web-sfo"} {
		if got, err := f.Matcher().Match(pattern); fmt.Sprint(got) != "[web.sky.test/10.0.0.1]" {
			t.Errorf("%s: %v, %v", pattern, got, err)
		}
	}
}
