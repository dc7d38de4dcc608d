package status_test

import (
	"fmt"
	"math"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/clients"
	"github.com/rota-dns/rota/internal/rota/rule"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

const balanced = rota.Name(statustest.API + ".")

func balancingOf(x *statustest.Cluster) *status.Balancing {
	return x.Sources.View().Detail(x.State().Service(balanced)).Balancing
}

// balancingText has a line for each answer, reason, load and note. Addresses have only their last number.
func balancingText(b *status.Balancing) string {
	var lines []string
	for _, a := range b.Answers {
		line := strings.TrimSpace(a.Publisher+" "+a.Place) + ":"
		if a.Place == "" && a.Clients != "" {
			line = a.Publisher + " " + a.Clients + ":"
		}
		for _, r := range a.Records {
			if line += fmt.Sprintf(" %s=%.0f", r.Data, 100*r.Share); r.Shuffled != r.Share {
				line += fmt.Sprintf("/%.0f", 100*r.Shuffled)
			}
			if r.Spill {
				line += "(spill)"
			}
		}
		lines = append(lines, line+";")
	}
	for _, e := range b.Endpoints {
		lines = append(lines, fmt.Sprintf("%v why %q load %q", e.Endpoint, e.Why, e.LoadText))
	}
	return strings.ReplaceAll(strings.Join(append(lines, b.Notes...), "\n"), "192.0.2.", "")
}

func TestBalancing(t *testing.T) {
	// Weights 3 and 1, and a standby.
	weighted := func(p rota.Policy, publishers ...string) func(*rota.Spec, *rota.Service) {
		return func(_ *rota.Spec, v *rota.Service) {
			v.Policy, v.Publish = p, publishers
			v.Endpoints[0].Weight, v.Endpoints[2].Priority = 3, 2
		}
	}
	inBind := func(_ *rota.Spec, v *rota.Service) { v.Publish = []string{"bind"} }
	bindHas := func(set rota.RRset) func(*statustest.Cluster) {
		return func(x *statustest.Cluster) {
			x.Publisher("bind", status.PublishedZone{Zone: "example.org.", State: "in-step", Read: statustest.Start, Records: []rota.RRset{set}})
		}
	}
	set := func(data ...string) rota.RRset { return rota.RRset{Name: balanced, Type: rota.TypeA, Data: data} }
	variants := func(list ...rota.Variant) rota.RRset { return set().WithVariants(list) }
	follow := func(x *statustest.Cluster) {
		x.ChangeStatus(func(c *status.ClusterStatus) { c.Leader, c.Leading = "fra", false })
	}
	lon, fra, nyc := []string{statustest.AtLon}, []string{statustest.AtFra}, []string{statustest.AtNYC}
	for _, c := range []struct {
		what   string
		change func(*rota.Spec, *rota.Service)
		then   func(*statustest.Cluster)
		want   []string
	}{
		{"weights decide the order", weighted(rota.Policy{}, rota.Embedded), nil, []string{"dns: 20=75/50 21=25/50;", `20 why ""`, `22 why "priority 2 is a standby`}},
		{"one answer", weighted(rota.Policy{Answers: 1}, rota.Embedded), nil, []string{"dns: 20=75 21=25;"}},
		{"rotate ignores weights", weighted(rota.Policy{Pick: rota.PickRotate}, rota.Embedded), nil, []string{"dns: 20=50 21=50;"}},
		{"sticky", weighted(rota.Policy{Pick: rota.PickSticky}, rota.Embedded), nil, []string{"dns: 20=75 21=25;"}},
		{"places", nil, nil, []string{"dns fra: 21=100;", "dns lon: 20=100;", "dns nyc: 22=100;"}},
		{
			"a site is down", nil, func(x *statustest.Cluster) { x.FailAll(time.Minute, statustest.AtLon) },
			[]string{"dns lon: 21=100;", `20 why "down: connect: refused`},
		},
		{
			"two spills", func(_ *rota.Spec, v *rota.Service) { v.Policy.Balance, v.Policy.SpillAbove = rota.BalanceReported, 80 },
			func(x *statustest.Cluster) {
				x.Must(t, state.Event{At: statustest.Start, Kind: state.EventLoad, Balances: []rota.Balance{{Service: balanced, By: rota.BalanceReported, Spills: []rota.Spill{
					{Place: "lon", From: []string{"lon"}, To: []string{"fra"}, Percent: 20}, {Place: "lon", From: []string{"lon"}, To: []string{"nyc"}, Percent: 30},
				}}}})
			},
			[]string{"dns lon: 21=20(spill) 22=10(spill) 20=70;", "dns fra: 21=100;"},
		},
		{
			"a follower has the load at which a share was set", weighted(rota.Policy{Answers: 1, Balance: rota.BalanceReported}, rota.Embedded),
			func(x *statustest.Cluster) {
				follow(x)
				x.Must(t, state.Event{At: statustest.Start, Kind: state.EventLoad, Balances: []rota.Balance{{
					Service: balanced, By: rota.BalanceReported, Shares: []rota.LoadShare{{Address: netip.MustParseAddr(statustest.AtLon), Permille: 500, Load: 91}},
				}}})
			},
			[]string{"dns: 20=60 21=40;", "50 % of its weight counts", `load "91"`, "Only the leader knows"},
		},
		{
			"another DNS has no weights", weighted(rota.Policy{}, rota.Embedded, "bind"), bindHas(set(statustest.AtLon, statustest.AtFra)),
			[]string{"dns: 20=75/50 21=25/50;", "bind: 20=50 21=50;", "!rota wants"},
		},
		{
			"another DNS is behind", weighted(rota.Policy{}, "bind"), bindHas(set(statustest.AtLon, statustest.AtNYC)),
			[]string{"bind: 20=50 22=50;", `21 why "up; bind does not have the change yet"`, "number serves; bind does not have"},
		},
		{"another DNS has one place", inBind, bindHas(set(statustest.AtLon)), []string{"bind: 20=100;", `21 why "site fra is not used while a nearer`}},
		{"a follower has not read it", inBind, follow, []string{"bind: 20=100;", "rota's intended values (only the leader fra knows"}},
		{
			"weighted records", weighted(rota.Policy{}, "bind"), bindHas(variants(rota.Variant{Weight: 30, Data: lon}, rota.Variant{Weight: 10, Data: fra})),
			[]string{"bind: 20=75 21=25;"},
		},
		{
			"geolocation records", inBind, bindHas(variants(rota.Variant{Area: "GB", Data: lon}, rota.Variant{Area: "IE", Data: lon}, rota.Variant{Area: "CA", Data: nyc})),
			[]string{"bind Canada: 22=100;", " and Ireland: 20=100;", `22 why ""`},
		},
		{
			"a frozen node", weighted(rota.Policy{Answers: 1}, rota.Embedded), func(x *statustest.Cluster) {
				before := x.State()
				x.Sources.Frozen, x.Sources.Answered = func() *rota.Freeze { return &rota.Freeze{} }, func() *state.State { return before }
				x.FailAll(time.Minute, statustest.AtLon)
			},
			[]string{"dns: 20=75 21=25;", "; this node is frozen, so"},
		},
	} {
		t.Run(c.what, func(t *testing.T) {
			x := statustest.WithSites(t, c.change)
			if c.then != nil {
				c.then(x)
			}
			statustest.Mentions(t, balancingText(balancingOf(x)), c.want...)
		})
	}
}

func TestBalancingHasTheMeasuredLoad(t *testing.T) {
	check := statustest.Check()
	check.Kind, check.JSON = rota.KindHTTP, []rule.JSONRule{{Pointer: "/load", Want: ">= 0"}}
	x := statustest.WithSites(t, func(_ *rota.Spec, v *rota.Service) {
		v.Policy.Balance = "/load"
		for i := range v.Endpoints {
			v.Endpoints[i].Checks = []rota.Use{{Check: &check}}
		}
	})
	target := rota.NewTarget(netip.MustParseAddr(statustest.AtFra), check).ID
	x.Sources.Reports = func() []*rota.Report {
		return []*rota.Report{{Vantage: "ams", At: x.Sources.Now(), Loads: []rota.Measurement{{Target: target, Load: 63.5}}}}
	}
	if es := balancingOf(x).Endpoints; es[0].Load != nil || es[1].LoadText != "63.5" {
		t.Errorf("want a load of only the second endpoint: %+v", es)
	}
}

// The shares of sticky answers are those that the name server gives to many networks. The IPv6 address of a client depends on its IPv4 address.
func TestStickySharesAreThoseOfTheNameServer(t *testing.T) {
	for _, sitesOfIPv6 := range [][]string{{"lon", "lon", "fra"}, {"lon", "fra", "nyc", "ams"}} {
		var up []rota.Verdict
		x := statustest.WithSites(t, func(_ *rota.Spec, v *rota.Service) {
			v.Policy, v.Endpoints[0].Weight = rota.Policy{Pick: rota.PickSticky}, 6
			for i, site := range sitesOfIPv6 {
				e := v.Endpoints[1]
				e.Address, e.Site, e.Weight = netip.MustParseAddr(fmt.Sprint("2001:db8::", i+1)), site, uint32(i+1)
				v.Endpoints, up = append(v.Endpoints, e), append(up, statustest.Verdict(e.Address.String(), rota.Up, ""))
			}
		})
		x.Must(t, state.Event{At: statustest.Start, Kind: state.EventVerdicts, Verdicts: up})
		const networks = 10_000
		st, given := x.State(), map[string]float64{}
		places := clients.NewMap(st.Catalog().SiteMap(), nil)
		for i := range networks {
			for _, a := range nameserver.RecordsOfClient(st, st.Service(balanced), places, netip.AddrFrom4([4]byte{81, byte(i >> 8), byte(i), 1})).Addresses() {
				given[a.String()] += 1.0 / networks
			}
		}
		b := balancingOf(x)
		for _, r := range b.Answers[0].Records {
			if math.Abs(r.Share-given[r.Data]) > 0.02 {
				t.Errorf("%v: %s has the share %.3f, and gets %.3f of the networks", sitesOfIPv6, r.Data, r.Share, given[r.Data])
			}
		}
		for _, e := range b.Endpoints {
			if unused := given[e.Endpoint.String()] == 0; unused != strings.Contains(e.Why, "no client gets an IPv4 address from this site") {
				t.Errorf("%v: %+v gets %.3f of the networks", sitesOfIPv6, e, given[e.Endpoint.String()])
			}
		}
	}
}
