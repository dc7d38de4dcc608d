package api

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/randomstate"
)

const (
	placedName          = "api.example.org"
	atLon, atFra, atNYC = "192.0.2.20", "192.0.2.21", "192.0.2.22"
)

// withSites returns a cluster whose first service has an endpoint at each of lon, fra and nyc. All are up.
func withSites(t *testing.T, change func(*rota.Spec, *rota.Service)) *troubled {
	x := newTroubled(t)
	x.o.NameServer = nil // so it needs no GeoIP database
	svc := service(placedName, atLon, atFra, atNYC)
	svc.Policy.Place, svc.Safety.MinHold, svc.Publish, svc.Zone = rota.PlaceNearest, 0, []string{rota.Embedded}, "example.org."
	for i, site := range []string{"lon", "fra", "nyc"} {
		svc.Endpoints[i].Site = site
	}
	spec := &rota.Spec{Vantages: vantages, Services: append([]rota.Service{svc}, x.spec().Services[1:]...), Sites: []rota.Site{
		{Name: "fra", Areas: []rota.Area{"europe", rota.AreaDefault}},
		{Name: "lon", Areas: []rota.Area{"GB", "IE"}, Next: []string{"fra"}, Vantages: []string{"ams", "fra"}, Publishers: []string{"bind"}},
		{Name: "nyc", Areas: []rota.Area{"CA", "MX", "BR", "AR", "oceania"}, Networks: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}},
	}}
	if change != nil {
		change(spec, &spec.Services[0])
	}
	x.must(t, rota.Event{At: t0, Kind: rota.EventLead, Lead: &rota.Lead{Node: "ams", Term: 1, Format: rota.NewestFormat}})
	x.must(t, rota.Event{At: t0, Kind: rota.EventSpec, Spec: spec})
	return x
}

func detail(x *troubled) ServiceDetail {
	return decode[ServiceDetail](x.T, get(serverOf(x), "/api/v1/services/"+placedName))
}

func hasImpact(x *troubled, want Impact) {
	x.Helper()
	if s := x.o.view().Summary(nil); s.Impacts[placedName] != want {
		x.Errorf("got %+v; want the impact %d", s, want)
	}
}

// mentions checks that a value, when printed, has each text, and none of those that begin with "!".
func mentions(t *testing.T, value any, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if rest, not := strings.CutPrefix(text, "!"); strings.Contains(fmt.Sprint(value), rest) == not {
			t.Errorf("want %q in: %v", text, value)
		}
	}
}

func TestExplainClient(t *testing.T) {
	x := withSites(t, nil)
	var locations *rota.Locations
	o := optionsOf(x)
	o.Locations, o.NameServer = func() *rota.Locations { return locations }, func() NameServer { return NameServer{} }
	s := server(t, o)
	steps := func(client string) []ClientStep {
		return decode[Explained](t, get(s, "/api/v1/explain?name="+placedName+"&client="+client)).ForClient.Steps
	}
	mentions(t, steps("81.2.69.160"), "has no GeoIP database", "fra, by the entry default", "dns.ecs is off")
	b := rota.NewLocationsBuilder()
	gb, _ := b.Number(rota.Location{Country: "GB", Continent: "europe"})
	b.Add(netip.MustParsePrefix("81.2.0.0/16"), gb)
	locations = b.Locations()
	for client, want := range map[string][]string{
		"81.2.69.160":        {"is in United Kingdom, Europe", "lon, by the entry GB", "lon, then fra, then nyc", "answer " + atLon, "in 81.2.0.0/16", "!larger"},
		"::ffff:81.2.69.160": {"answer " + atLon, "/112"},
		"81.2.0.0/15":        {"is larger than that"},
		"2001:db8::/56":      {"is not in the GeoIP database", "answer " + atFra},
		"10.1.2.3":           {"nyc, by the entry 10.0.0.0/8", "if that fails, by fra and lon"},
	} {
		mentions(t, steps(client), want...)
	}
	mentions(t, detail(x).Routes, "Europe, all others [fra] [lon nyc]", "Oceania, Canada, Mexico, 2 more areas, 10.0.0.0/8 [nyc]")
}

func TestExplainSpill(t *testing.T) {
	x := withSites(t, func(_ *rota.Spec, svc *rota.Service) { svc.Policy.Balance, svc.Policy.SpillAbove = "cpu", 80 })
	x.must(t, rota.Event{At: t0, Kind: rota.EventLoad, Balances: []rota.Balance{{
		Service: placedName + ".", By: "cpu", Spills: []rota.Spill{{Place: "nyc", From: []string{"nyc"}, To: []string{"fra", "lon"}, Percent: 50}},
	}}})
	s := serverOf(x)
	for i := range byte(8) {
		client, want := netip.AddrFrom4([4]byte{10, 0, i, 1}), "so it stays} {answer "+atNYC
		if rota.Spills(placedName+".", client, 50) {
			want = "so it goes to fra and lon} {answer " + atLon
		}
		got := decode[Explained](t, get(s, fmt.Sprint("/api/v1/explain?name=", placedName, "&client=", client)))
		mentions(t, got.ForClient.Steps, want, "50 % of their networks go to fra and lon", "/24 get this answer")
	}
}

func TestProblemsOfPlaces(t *testing.T) {
	t.Run("manual failback holds a site", func(t *testing.T) {
		x := withSites(t, func(_ *rota.Spec, svc *rota.Service) { svc.Policy.Failback = rota.FailbackManual })
		says(x, "up", "", nil)
		x.fail(time.Minute, atLon, "connect: refused", "ams", "fra", "nyc")
		mentions(t, x.list(), "the clients of site lon now go to fra.")
		x.recover(2*time.Minute, atLon)
		x.fail(3*time.Minute, atNYC, "connect: refused", "ams", "fra", "nyc") // so lon serves, but not its own clients
		mentions(t, x.list(), "for 8m0s: A nearer site is up again", "site fra serves", "!priority")
		mentions(t, post(serverOf(x), "/api/v1/failback", `{"services":["*"]}`).Body, "fails back now")
		x.recover(problemsAt, atNYC)
		says(x, "up", "", nil)
	})
	t.Run("panic of one place", func(t *testing.T) {
		x := withSites(t, func(_ *rota.Spec, svc *rota.Service) { svc.Policy.Stay = true })
		x.fail(time.Minute, atNYC, "connect: refused", "ams", "fra", "nyc")
		mentions(t, x.list(), "no endpoint is up for the clients of site nyc", "policy.stay", "!rota drain", "!fail_open_below", "!"+atFra)
		mentions(t, decode[Explained](t, get(serverOf(x), "/api/v1/explain?name="+placedName)).Summary, "PANIC for the clients of site nyc: 0 of 1 up")
		hasImpact(x, ImpactDead)
	})
	t.Run("a region cannot reach a site", func(t *testing.T) {
		x := withSites(t, func(_ *rota.Spec, svc *rota.Service) { svc.Policy.Stay = true })
		cut := func(address string) {
			v := verdict(address, rota.Up, "")
			v.UnreachableFrom, x.down[address] = []string{"lon"}, map[string]string{"ams": "connect: timeout", "fra": "connect: timeout"}
			x.must(t, rota.Event{At: t0.Add(time.Minute), Kind: rota.EventVerdicts, Verdicts: []rota.Verdict{v}})
		}
		cut(atNYC) // which these clients never use
		says(x, "up", "", map[string]float64{"rota_service_unreachable_from_region": 0})
		cut(atLon)
		says(x, "up", "unreachable site lon from lon", map[string]float64{"rota_service_unreachable_from_region": 1})
		mentions(t, x.list(), "ams and fra cannot connect to "+atLon, "the clients of site lon get site fra")
		hasImpact(x, ImpactNone)
		all := x.o.Reports
		x.down[atLon], x.o.Reports = nil, func() []*rota.Report {
			return slices.DeleteFunc(all(), func(r *rota.Report) bool { return r.Vantage == "fra" })
		}
		mentions(t, x.list(), "ams finds it up again", "No vote comes from fra, and that prevents the return", "sites.lon.vantages", "!cannot connect")
		x.o.Reports = all
		cut(atFra)
		mentions(t, x.list(), "the clients of site lon still get")
		hasImpact(x, ImpactMaybeDead)
	})
	t.Run("too few vantages", func(t *testing.T) {
		x := withSites(t, func(s *rota.Spec, _ *rota.Service) { s.Sites[1].Vantages[1] = "typo" })
		mentions(t, x.list(), "site lon: It has 1 vantage with a vote", "Add typo")
	})
}

func TestProblemsOfGeoIP(t *testing.T) {
	for want, db := range map[string]*rota.GeoIPStatus{
		"!GeoIP":                    {Hash: "1", Built: t0.AddDate(0, 0, -89)},
		"older than 90 days":        {Hash: "1", Built: t0.AddDate(0, 0, -91)},
		"cut. The last good one":    {Hash: "1", Built: t0, Error: "cut"},
		"missing. This node does n": {Error: "missing"},
		"Set dns.geoip":             nil,
	} {
		x := withSites(t, nil)
		status := x.o.Cluster()
		status.GeoIP = db
		x.o.Cluster, x.o.NameServer = func() ClusterStatus { return status }, func() NameServer { return NameServer{} }
		mentions(t, x.list(), want)
	}
}

// bindHas lets the publisher bind have one RRset of the service, and an HTTPS record.
func bindHas(x *troubled, state string, t rota.Type, data ...string) {
	x.o.Publishers = nil
	x.publisher("bind", PublishedZone{Zone: "example.org.", State: state, Read: t0, Records: []rota.RRset{
		{Name: placedName + ".", Type: t, Data: data}, {Name: placedName + ".", Type: rota.TypeHTTPS, Data: []string{"1 ."}},
	}})
}

func TestPublisherIsComparedWithItsSite(t *testing.T) {
	x := withSites(t, func(_ *rota.Spec, svc *rota.Service) {
		svc.Publish, svc.Records = []string{"bind"}, &rota.DerivedRecords{HTTPS: &rota.HTTPSRecord{}, SRV: []rota.SRVRecord{{Name: "_sip._tcp", Port: 5060}}}
	})
	bindHas(x, "in-step", rota.TypeA, atLon)
	d := detail(x)
	mentions(t, []any{d.Service.Blocked, d.Service.Clients, d.Members[0].Published, d.Members[1].Published}, "[ ["+atLon+"] [{bind in}] []]")
	mentions(t, DerivedLines(d.Derived), "_sip._tcp.api.example.org SRV 1 1 5060 192-0-2-21.api.example.org.")
	bindHas(x, "failing", rota.TypeA, atFra)
	d = detail(x)
	mentions(t, []any{d.Service.Blocked, d.Service.Wanted, d.Members[1].Published}, "[failing ["+atLon+"] [{bind leaving}]]")
}

func TestAliasesAreEndpoints(t *testing.T) {
	x := withSites(t, func(_ *rota.Spec, svc *rota.Service) {
		for _, name := range []rota.Name{"a.example.net.", "b.example.net."} {
			svc.ByName = append(svc.ByName, rota.Endpoint{Name: name, Alias: true, Weight: 1, Checks: svc.Endpoints[0].Checks})
		}
		svc.Policy.Place, svc.Endpoints, svc.Publish = "", nil, []string{"bind", rota.Embedded}
	})
	at := netip.MustParseAddr
	x.must(t, rota.Event{At: t0, Kind: rota.EventResolve, Resolved: []rota.ResolvedName{
		{Name: "a.example.net.", Addresses: []netip.Addr{at(atLon), at(atFra), at("2001:db8::1")}}, {Name: "b.example.net.", Addresses: []netip.Addr{at(atNYC)}},
	}})
	for _, a := range []string{atLon, atFra, atNYC, "2001:db8::1"} {
		x.recover(0, a)
	}
	bindHas(x, "in-step", rota.TypeCNAME, "a.example.net.")
	says(x, "up", "", nil)
	hasImpact(x, ImpactNone)
	mentions(t, detail(x).Service.Answer, "[a.example.net b.example.net]")
	mentions(t, detail(x).Members, "{bind in}", "!pending")

	drain := func(match string, code int, want string) {
		t.Helper()
		w := post(serverOf(x), "/api/v1/overrides", `{"match":"`+match+`","action":"drain","dry_run":true}`)
		mentions(t, fmt.Sprint(w.Code, w.Body), fmt.Sprint(code, " {"), want)
	}
	drain("a.example.net", http.StatusOK, `"answer":["b.example.net"]`)
	drain(placedName, http.StatusConflict, "held: no endpoint of api.example.org would be left; with")
	drain(atLon, http.StatusUnprocessableEntity, "use the name of the alias")

	x.fail(time.Minute, atLon, "connect: refused", "ams", "fra", "nyc")
	mentions(t, x.list(), "The alias a.example.net stays in the answer", "!fails its checks")
	x.fail(time.Minute, atFra, "connect: refused", "ams", "fra", "nyc")
	mentions(t, x.list(), "b.example.net (up), but also a.example.net, which fails its checks, because bind does not have the change yet")
	bindHas(x, "in-step", rota.TypeCNAME, "b.example.net.")
	mentions(t, x.list(), "Clients get b.example.net.", "!fallback")
}

// In any state, a client gets a part of the answer of its service, and the summary has words for all that is wrong.
func TestRoutesInRandomStates(t *testing.T) {
	var st *rota.State
	s := Sources{State: func() *rota.State { return st }, Now: func() time.Time { return st.At() }}
	rapid.Check(t, func(t *rapid.T) {
		randomstate.WalkSteered(t, func(next *rota.State) { st = next })
		v, clients := s.view(), rota.NewClientMap(st.Catalog().SiteMap(), nil)
		v.Summary(nil)
		for svc := range st.ServiceList().All() {
			d := v.detail(svc)
			x := v.explainedForClient(svc, rota.TypeA, netip.MustParsePrefix("10.0.0.1/32"), func() *rota.ClientMap { return clients })
			for _, route := range append(d.Routes, RouteView{Answer: x.ForClient.Answer}) {
				if !x.ForClient.Spills && slices.ContainsFunc(route.Answer, func(a string) bool { return !slices.Contains(d.Service.Answer, a) }) {
					t.Fatalf("%+v is not within %v", route, d.Service.Answer)
				}
			}
		}
	})
}

func TestStoredVotesAreNotCurrent(t *testing.T) {
	x := newTroubled(t)
	x.fail(time.Minute, atLon, "connect: refused", "ams", "fra")
	mentions(t, x.list(), "nyc still reaches it")
	status := x.o.Cluster()
	status.Leader, status.Leading = "fra", false
	x.o.Cluster = func() ClusterStatus { return status }
	mentions(t, x.list(), "cannot connect", "!still reach")
}

func TestRefusedRecordsConcernTheirService(t *testing.T) {
	x := withSites(t, nil)
	x.publisher("bind", PublishedZone{Zone: "example.org.", State: "failing", Error: "refused", Names: []rota.Name{placedName + "."}})
	mentions(t, get(serverOf(x), "/api/v1/problems").Body, `"services":["`+placedName+`"]`)
}

func TestDrainOfSiteSaysWhyNot(t *testing.T) {
	x := withSites(t, func(_ *rota.Spec, svc *rota.Service) { svc.Policy.Stay = true })
	for match, want := range map[string]string{"nyc": "did you mean site:nyc?", "site:nyc": "because policy.stay"} {
		mentions(t, post(serverOf(x), "/api/v1/overrides", `{"match":"`+match+`","action":"drain","dry_run":true}`).Body, want)
	}
}

func TestOtherDNSHasOneAnswer(t *testing.T) {
	x := withSites(t, func(_ *rota.Spec, svc *rota.Service) {
		svc.Publish, svc.Policy.Failback = []string{"bind"}, rota.FailbackManual
	})
	for routes, want := range map[bool]string{false: "clients get " + atLon + `"`, true: "depending on their site"} {
		x.o.Publishers = func() []PublisherStatus { return []PublisherStatus{{Publisher: "bind", Routes: routes}} }
		mentions(t, post(serverOf(x), "/api/v1/failback", `{"services":["*"]}`).Body, want)
	}
	x = withSites(t, func(_ *rota.Spec, svc *rota.Service) {
		svc.Policy.Place, svc.Endpoints, svc.Publish = "", nil, []string{"bind"}
		svc.ByName = []rota.Endpoint{{Name: "a.example.net.", Alias: true, Weight: 1}, {Name: "b.example.net.", Alias: true, Weight: 2}}
	})
	x.must(t, rota.Event{At: t0, Kind: rota.EventResolve, Resolved: []rota.ResolvedName{
		{Name: "a.example.net.", Addresses: []netip.Addr{netip.MustParseAddr(atLon)}}, {Name: "b.example.net.", Addresses: []netip.Addr{netip.MustParseAddr(atNYC)}},
	}})
	mentions(t, decode[Explained](t, get(serverOf(x), "/api/v1/explain?name="+placedName)).Answer, "[CNAME b.example.net]")
}
