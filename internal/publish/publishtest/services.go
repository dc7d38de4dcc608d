package publishtest

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// The name and the endpoints of TwoSites, and the addresses of the aliases of WithAliases.
const (
	AppName       rota.Name = "app.example.test."
	IP1, IP2, IP3           = "192.0.2.1", "192.0.2.2", "192.0.2.3"
	IPOfX, IPOfY            = "198.51.100.1", "198.51.100.2"
)

// Shortened writes 192.0.2.1 as .1 and its SRV target as t1, and leaves out the name of the service and the TTL.
var Shortened = strings.NewReplacer("192.0.2", "", "192-0-2-", "t", "_sip._tcp.app.example.test 30 ", "", ".app.example.test", "", "app.example.test 30 ", "", " 30 ", " ")

// WithDerived gives a service HTTPS and SRV records.
func WithDerived(v *rota.Service) {
	v.Records = &rota.DerivedRecords{HTTPS: &rota.HTTPSRecord{Hints: true}, SRV: []rota.SRVRecord{{Name: "_sip._tcp", Port: 5060}}}
}

// WithAliases gives a service the aliases x.test and y.test.
func WithAliases(v *rota.Service) {
	checks := []rota.Use{{Check: &testCheck}}
	v.ByName = []rota.Endpoint{
		{Name: "x.test.", Alias: true, Weight: 1, Priority: 1, Site: "a", Checks: checks}, {Name: "y.test.", Alias: true, Weight: 1, Priority: 2, Site: "b", Checks: checks},
	}
}

// NoRemovals lets max_change hold every removal.
func NoRemovals(v *rota.Service) { v.Safety.MaxChange.Share = 0 }

// AliasesUp resolves the aliases of WithAliases, and reports them as up.
func (w *Source) AliasesUp() {
	w.Apply(state.Event{Kind: state.EventResolve, Resolved: []rota.ResolvedName{
		{Name: "x.test.", Addresses: []netip.Addr{netip.MustParseAddr(IPOfX)}}, {Name: "y.test.", Addresses: []netip.Addr{netip.MustParseAddr(IPOfY)}},
	}})
	w.Up(IPOfX, IPOfY)
}

// Edit changes all services.
func (w *Source) Edit(change func(*rota.Service)) {
	w.ChangeSpec(func(s *rota.Spec) {
		for i := range s.Services {
			change(&s.Services[i])
		}
	})
}

// Editing returns a function that calls Edit.
func (w *Source) Editing(change func(*rota.Service)) func() { return func() { w.Edit(change) } }

// TwoSites has a service with IP1 at the default site and IP2 at another.
func TwoSites(t *testing.T) *Source {
	v := Service(string(AppName), IP1, IP2)
	v.Policy.Place, v.Endpoints[0].Site, v.Endpoints[1].Site = rota.PlaceNearest, "a", "b"
	w := NewestState(t, v)
	w.ChangeSpec(func(s *rota.Spec) {
		s.Sites = []rota.Site{{Name: "a", Areas: []rota.Area{rota.AreaDefault, "NA"}}, {Name: "b", Areas: []rota.Area{"north-america", "US-CA", "DE-BY"}}}
	})
	return w.Up(IP1, IP2)
}

// WithFallback returns the service with the fallback sorry.example.net.
func WithFallback(v rota.Service) rota.Service {
	v.Safety.OnAllDown, v.Safety.Fallback = rota.OnAllDownFallback, "sorry.example.net."
	return v
}

// InZones is the number of zones of InTenZones.
const InZones = 10

// InTenZones is a service in each of ten zones.
func InTenZones(addrs ...string) []rota.Service {
	var out []rota.Service
	for i := range InZones {
		v := Service(fmt.Sprintf("www.z%d.test", i), addrs...)
		v.Zone = rota.Name(fmt.Sprintf("z%d.test.", i))
		out = append(out, v)
	}
	return out
}
