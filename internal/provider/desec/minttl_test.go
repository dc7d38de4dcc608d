package desec

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/publish/publishtest"
)

const ip1, ip2 = publishtest.IP1, publishtest.IP2

// domainTest has a service that asks for a TTL of 30 seconds. It names its zone, so no search lists the domains.
type domainTest struct {
	*fakeDeSEC
	source *publishtest.Source
	minTTL uint32 // of the configuration
}

func newDomainTest(t *testing.T, domainMinimum int, configured uint32) domainTest {
	f := newFakeDeSEC(t).(*fakeDeSEC)
	f.whole, f.minTTL = true, domainMinimum
	v := publishtest.Service(string(publishtest.AppName), ip1, ip2)
	return domainTest{f, publishtest.NewSource(t, v).Up(ip1, ip2), configured}
}

// start runs a publisher with a new backend, as a new process would.
func (x domainTest) start(term uint64) *providertest.Running {
	b, err := New(Options{URL: deSECURL, Token: providertest.Secret(x.Secret()), MinTTL: x.minTTL, Client: x.Front})
	if err != nil {
		x.t.Fatal(err)
	}
	b.(*rest.Backend).Driver.(*driver).rest.SetLimits("", nil)
	o := providertest.DefaultOptions(x.source, b)
	o.ReadEvery, o.FixedReadEvery = Kind.ReadEvery, true
	o.Registry = &publish.Registry{}
	return providertest.Run(x.t, o, term)
}

func (x domainTest) expect(ttl int, addresses ...string) {
	x.t.Helper()
	var want []string
	for _, a := range addresses {
		want = append(want, fmt.Sprintf("%s %d IN A %s", publishtest.AppName, ttl, a))
	}
	if got := providertest.LinesOf(x.Records(""), string(publishtest.AppName)); !slices.Equal(got, want) {
		x.t.Errorf("the name has %q, want %q", got, want)
	}
}

// takeCounts returns the numbers of requests since its last call.
func (x domainTest) takeCounts() (domainLists, patches int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	domainLists, patches = x.domainLists, x.patches
	x.domainLists, x.patches = 0, 0
	return domainLists, patches
}

func TestMinimumOfTheDomain(t *testing.T) {
	for name, c := range map[string]struct {
		domain     int
		configured uint32
		want       int
	}{
		"a new domain":              {domain: 900, want: 900},
		"an old domain":             {domain: 3600, want: 3600},
		"a lowered minimum":         {domain: 60, configured: 60, want: 60},
		"min_ttl above the minimum": {domain: 900, configured: 3600, want: 3600},
		"min_ttl below the minimum": {domain: 3600, configured: 60, want: 3600},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				x := newDomainTest(t, c.domain, c.configured)
				p := x.start(1)
				time.Sleep(time.Minute)
				x.expect(c.want, ip1, ip2)
				plan, err := p.Plan(t.Context())
				if err != nil || len(plan.Zones[0].Changes) > 0 {
					t.Errorf("the plan still has %v: %v", plan.Zones[0].Changes, err)
				}
				z := p.Status().Zones[0]
				isRaisedByDomain := c.domain == 3600
				if int(z.MinTTL) != c.domain || (len(z.Notes) > 0) != isRaisedByDomain {
					t.Errorf("the status has the minimum %d, and the notes %q", z.MinTTL, z.Notes)
				}

				x.takeCounts()
				time.Sleep(25 * time.Hour)
				if lists, patches := x.takeCounts(); lists != 4 || patches != 0 {
					t.Errorf("a quiet day has %d lists of domains and %d writes", lists, patches)
				}

				p.Stop()
				x.source.Down(ip1)
				x.start(2)
				time.Sleep(10 * time.Second)
				x.expect(c.want, ip2)
				if lists, _ := x.takeCounts(); lists != 0 {
					t.Errorf("the failover of a new leader has waited for %d lists of domains", lists)
				}
				recorded := x.source.Recorded()
				if cached := recorded[len(recorded)-1].Changes[0].Old.TTL; int(cached) != c.want {
					t.Errorf("a drain would wait for a TTL of %d", cached)
				}
			})
		})
	}
}

func TestMinimumChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newDomainTest(t, 3600, 0)
		setMinimum := func(seconds int) {
			x.mu.Lock()
			defer x.mu.Unlock()
			x.fakeDeSEC.minTTL = seconds
		}
		x.start(1)
		time.Sleep(time.Minute)

		setMinimum(900)
		time.Sleep(7 * time.Hour)
		x.expect(900, ip1, ip2)

		setMinimum(3600)
		x.source.Down(ip1)
		time.Sleep(10 * time.Second)
		x.expect(3600, ip2)
	})
}
