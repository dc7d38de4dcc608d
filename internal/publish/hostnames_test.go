package publish

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// zoneOfHosts has a service with the hosts h1.test, h2.test and so on. Each has both families, and is up.
func zoneOfHosts(t *testing.T, hosts int, change func(*rota.Service)) *plannedZone {
	v := publishtest.Service(string(publishtest.AppName), publishtest.IP1)
	for i := range hosts {
		v.ByName = append(v.ByName, rota.Endpoint{Name: rota.Name(fmt.Sprintf("h%d.test.", i+1)), Weight: 1, Checks: v.Endpoints[0].Checks})
	}
	v.Endpoints = nil
	change(&v)
	z := newPlannedZone(publishtest.NewestState(t))
	z.ChangeSpec(func(s *rota.Spec) { s.Services = []rota.Service{v} })
	for i, e := range v.ByName {
		z.resolve(e.Name, i+1)
	}
	return z
}

func (z *plannedZone) resolve(host rota.Name, numbers ...int) {
	found := rota.ResolvedName{Name: host}
	for _, n := range numbers {
		found.Addresses = append(found.Addresses, netip.MustParseAddr(fmt.Sprint("192.0.2.", n)), netip.MustParseAddr(fmt.Sprint("2001:db8::", n)))
	}
	z.Apply(state.Event{Kind: state.EventResolve, Resolved: []rota.ResolvedName{found}})
	for _, a := range found.Addresses {
		z.Up(a.String())
	}
}

func (z *plannedZone) data(n rota.Name, t rota.Type) string {
	return strings.Join(z.sets[rota.Key{Name: n, Type: t}].Data, ", ")
}

func TestBestHostsInBothFamilies(t *testing.T) {
	z := zoneOfHosts(t, 9, func(v *rota.Service) { v.Policy.Answers = 2 })
	for range 4 {
		z.write()
		four, six := z.data(publishtest.AppName, rota.TypeA), z.data(publishtest.AppName, rota.TypeAAAA)
		if strings.ReplaceAll(four, "192.0.2.", "2001:db8::") != six || strings.Count(six, ",") != 1 {
			t.Fatalf("A %s, AAAA %s", four, six)
		}
		z.Down(strings.Split(four, ",")[0])
	}
}

func TestSRVOfADomainNamesHosts(t *testing.T) {
	z := zoneOfHosts(t, 3, func(v *rota.Service) {
		v.Records = &rota.DerivedRecords{SRV: []rota.SRVRecord{{Name: "_ldap._tcp", Domain: "example.test.", Port: 389, ToHosts: true}}}
	})
	has := func(when, want string) {
		t.Helper()
		z.write()
		if got := strings.ReplaceAll(z.data("_ldap._tcp.example.test.", rota.TypeSRV), "0 1 389 ", ""); got != want {
			t.Errorf("%s: %s, want %s", when, got, want)
		}
	}
	if has("all are up", "h1.test., h2.test., h3.test."); len(z.sets) != 3 {
		t.Errorf("want only A, AAAA and SRV: %v", z.sets)
	}
	z.Down(publishtest.IP1)
	z.unconfirmed = []netip.Addr{netip.MustParseAddr(publishtest.IP1)}
	has("the verdict is only remembered", "h1.test., h2.test., h3.test.")
	z.unconfirmed = nil
	has("one is down", "h2.test., h3.test.")
	z.ChangeSpec(func(s *rota.Spec) {
		s.Services = slices.Repeat(s.Services, 2)
		s.Services[0].Records, s.Services[1].Name = nil, "other.example.test."
	})
	has("another service has the name", "h2.test., h3.test.")
	z.Edit(func(v *rota.Service) { v.Records = nil })
	has("none has it", "")
}

func TestNewAddressesOfAnAliasAreNotHeld(t *testing.T) {
	z := zoneOfHosts(t, 1, func(v *rota.Service) { v.ByName[0].Flattened = true })
	z.resolve("h1.test.", 1, 2, 3, 4, 5, 6, 7, 8)
	z.write()
	z.resolve("h1.test.", 9)
	z.becomes("A .9; AAAA 2001:db8::9")
}
