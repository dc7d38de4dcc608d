package state_test

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

func TestMatchHost(t *testing.T) {
	h := newRollout(t, 3)
	spec := h.state.Spec()
	spec.Services[0].Endpoints[2].Labels = map[string]string{rota.NodeLabel: "worker3"}
	spec.Services = append(spec.Services, rota.Service{
		Name: "shop.example.org.", TTL: 30, Publish: []string{rota.Embedded}, Safety: rota.DefaultSafety(),
		ByName: []rota.Endpoint{{Name: "web1.example.net.", Weight: 1}, {Name: h.name, Weight: 1}},
	})
	resolved := []rota.ResolvedName{{Name: "web1.example.net.", Addresses: h.addr[:1]}, {Name: h.name, Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.9")}}}
	if err := errors.Join(h.apply(state.Event{Kind: state.EventSpec, Spec: &spec}), h.apply(state.Event{Kind: state.EventResolve, Resolved: resolved})); err != nil {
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

func TestMatch(t *testing.T) {
	endpoint := func(a, site string, labels map[string]string) rota.Endpoint {
		return rota.Endpoint{Address: netip.MustParseAddr(a), Site: site, Labels: labels}
	}
	spec := rota.Spec{Services: []rota.Service{
		{Name: "www.example.org.", Labels: map[string]string{"team": "shop"}, Endpoints: []rota.Endpoint{
			endpoint("192.0.2.10", "ams", nil), endpoint("192.0.2.11", "fra", map[string]string{"team": "lab"}),
		}},
		{Name: "api.example.org.", Endpoints: []rota.Endpoint{endpoint("192.0.2.10", "ams", nil), endpoint("2001:db8::1", "", nil)}},
	}}
	s, err := (&state.State{}).Apply(state.Event{Index: 1, At: statetest.Epoch, Kind: state.EventSpec, Spec: &spec})
	if err != nil {
		t.Fatal(err)
	}
	for pattern, want := range map[string]string{
		"www.example.org":            "[www.example.org/192.0.2.10 www.example.org/192.0.2.11]",
		"WWW.example.org.":           "[www.example.org/192.0.2.10 www.example.org/192.0.2.11]",
		"www.example.org/192.0.2.11": "[www.example.org/192.0.2.11]",
		"192.0.2.10":                 "[api.example.org/192.0.2.10 www.example.org/192.0.2.10]",
		"2001:db8:0::1":              "[api.example.org/2001:db8::1]",
		"site:ams":                   "[api.example.org/192.0.2.10 www.example.org/192.0.2.10]",
		"label:team=shop":            "[www.example.org/192.0.2.10]", // the endpoint's own label counts
		"label:team=lab":             "[www.example.org/192.0.2.11]",
		"*.org":                      "[api.example.org/192.0.2.10 api.example.org/2001:db8::1 www.example.org/192.0.2.10 www.example.org/192.0.2.11]",
		"*/192.0.2.11":               "[www.example.org/192.0.2.11]",
		"nobody":                     "", "": "", "/192.0.2.10": "", "www.example.org/x": "", "[": "", "label:team": "", "site:nowhere": "", "192.0.2.99": "",
	} {
		got, err := s.Matcher().Match(pattern)
		if err == nil && fmt.Sprint(got) != want || (err == nil) != (want != "") {
			t.Errorf("%q: got %v, %v; want %s", pattern, got, err, want)
		}
	}
}
