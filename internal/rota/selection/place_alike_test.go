package selection

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// randomPlaces returns a service with up to five endpoints, and eight sites, of which about half are private.
func randomPlaces(t *testing.T, r *rand.Rand) Input {
	const count = 8
	siteName := func(i int) string { return fmt.Sprint("dc", i) }
	sites := make([]rota.Site, count)
	for i := range sites {
		sites[i].Name = siteName(i)
		sites[i].Networks = []netip.Prefix{netip.PrefixFrom(netip.AddrFrom4([4]byte{100, 64, byte(i), 0}), 24)}
		if r.IntN(2) == 0 {
			sites[i].Areas = []rota.Area{rota.AreaDefault}
		}
		for _, next := range r.Perm(count)[:r.IntN(count)] {
			if next != i {
				sites[i].Next = append(sites[i].Next, siteName(next))
			}
		}
	}
	siteMap, err := rota.NewSiteMap(sites)
	if err != nil {
		t.Fatal(err)
	}

	service := &rota.Service{Name: "www.test.", Safety: rota.DefaultSafety()}
	service.Policy = rota.Policy{Place: rota.PlaceNearest, Stay: r.IntN(3) == 0}
	if r.IntN(4) == 0 {
		service.Policy.Failback = rota.FailbackManual
	}
	service.Endpoints = make([]rota.Endpoint, 1+r.IntN(5))
	in := Input{Service: service, Sites: siteMap}
	in.Now, in.Format = time.Unix(1e9, 0).UTC(), rota.NewestFormat
	for i := range service.Endpoints {
		address := netip.AddrFrom4([4]byte{192, 0, 2, byte(i + 1)})
		if r.IntN(4) == 0 {
			address = netip.MustParseAddr(fmt.Sprint("2001:db8::", i+1))
		}
		e := &service.Endpoints[i]
		*e = rota.Endpoint{Address: address, Site: siteName(r.IntN(count)), Weight: 1, Priority: uint16(1 + r.IntN(2))}
		state := EndpointState{Endpoint: e, Address: address, Family: rota.AddressType(address), Priority: e.Priority}
		in.Endpoints = append(in.Endpoints, state)
	}
	return in
}

// A place that copied the selection of another place wrongly would send its clients to the wrong site.
func TestCopiedPlacesEqualTheirOwnSelection(t *testing.T) {
	for seed := range uint64(400) {
		r := rand.New(rand.NewPCG(seed, 0))
		in := randomPlaces(t, r)
		var prev *Selection
		for step := range 10 {
			in.Now = in.Now.Add(time.Duration(1+r.IntN(60)) * time.Second)
			for i := range in.Endpoints {
				e := &in.Endpoints[i]
				health := []rota.Status{rota.Up, rota.Up, rota.Down}[r.IntN(3)]
				if health != e.Health {
					e.Health, e.Since = health, in.Now
				}
				e.UnreachableFrom = nil
				if r.IntN(15) == 0 {
					e.UnreachableFrom = []string{fmt.Sprint("dc", r.IntN(8))}
				}
			}

			held := Held{Place: placeOfHold(in.Sites, rota.Place(r.IntN(int(in.Sites.Places()))))}
			held.Addresses = []netip.Addr{in.Endpoints[0].Address}
			in.Held = []Held{held}

			c := in.placeChooser()
			previous := func(p rota.Place) *Selection { return c.previous(p, prev, in.Sites) }
			all := c.chooseForPlaces(previous)
			for p := range in.Sites.Places() {
				if want := c.choose(in.Service, p, previous(p)); !all[p].Equal(want) {
					t.Fatalf("seed %d, step %d, place %d:\ngot  %+v\nwant %+v", seed, step, p, all[p], want)
				}
			}
			prev = new(Packer).Pack(in.Select(prev, in.Sites), "").Read(in.Service.Name)
		}
	}
}
