package api

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/clients"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func detail(x *statustest.Cluster) status.ServiceDetail {
	return decode[status.ServiceDetail](x.T, get(serverOf(x), "/api/v1/services/"+statustest.API))
}

func hasImpact(x *statustest.Cluster, want status.Impact) {
	x.Helper()
	if s := x.Sources.View().Summary(nil); s.Impacts[statustest.API] != want {
		x.Errorf("got %+v; want the impact %d", s, want)
	}
}

func TestExplainClient(t *testing.T) {
	x := statustest.WithSites(t, nil)
	var locations *clients.Locations
	o := optionsOf(x)
	o.Locations, o.NameServer = func() *clients.Locations { return locations }, func() status.NameServer { return status.NameServer{} }
	s := server(t, o)
	steps := func(client string) []status.ClientStep {
		return decode[status.Explained](t, get(s, "/api/v1/explain?name="+statustest.API+"&client="+client)).ForClient.Steps
	}
	statustest.Mentions(t, steps("81.2.69.160"), "has no GeoIP database", "fra, by the entry default", "dns.ecs is off")
	b := clients.NewLocationsBuilder()
	gb, _ := b.Number(clients.Location{Country: "GB", Continent: "europe"})
	b.Add(netip.MustParsePrefix("81.2.0.0/16"), gb)
	locations = b.Locations()
	for client, want := range map[string][]string{
		"81.2.69.160":        {"is in United Kingdom, Europe", "lon, by the entry GB", "lon, then fra, then nyc", "answer " + statustest.AtLon, "in 81.2.0.0/16", "!larger"},
		"::ffff:81.2.69.160": {"answer " + statustest.AtLon, "/112"},
		"81.2.0.0/15":        {"is larger than that"},
		"2001:db8::/56":      {"is not in the GeoIP database", "answer " + statustest.AtFra},
		"10.1.2.3":           {"nyc, by the entry 10.0.0.0/8", "if that fails, by fra and lon"},
	} {
		statustest.Mentions(t, steps(client), want...)
	}
	statustest.Mentions(t, detail(x).Routes, "Europe, all others [fra] [lon nyc]", "Oceania, Canada, Mexico, 2 more areas, 10.0.0.0/8 [nyc]")
}

func TestExplainSpill(t *testing.T) {
	x := statustest.WithSites(t, func(_ *rota.Spec, svc *rota.Service) { svc.Policy.Balance, svc.Policy.SpillAbove = "cpu", 80 })
	x.Must(t, state.Event{At: statustest.Start, Kind: state.EventLoad, Balances: []rota.Balance{{
		Service: statustest.API + ".", By: "cpu", Spills: []rota.Spill{{Place: "nyc", From: []string{"nyc"}, To: []string{"fra", "lon"}, Percent: 50}},
	}}})
	s := serverOf(x)
	for i := range byte(8) {
		client, want := netip.AddrFrom4([4]byte{10, 0, i, 1}), "so it stays at its site} {answer "+statustest.AtNYC
		if selection.Spills(statustest.API+".", client, 50) {
			want = "so it goes to fra and lon} {answer " + statustest.AtLon
		}
		got := decode[status.Explained](t, get(s, fmt.Sprint("/api/v1/explain?name=", statustest.API, "&client=", client)))
		statustest.Mentions(t, got.ForClient.Steps, want, "50 % of their networks go to fra and lon", "/24 get this answer")
	}
}

func TestProblemsOfPlaces(t *testing.T) {
	t.Run("manual failback holds a site", func(t *testing.T) {
		x := statustest.WithSites(t, func(_ *rota.Spec, svc *rota.Service) { svc.Policy.Failback = rota.FailbackManual })
		says(x, "up", "", nil)
		x.Fail(time.Minute, statustest.AtLon, "connect: refused", "ams", "fra", "nyc")
		statustest.Mentions(t, x.List(), "the clients of site lon now go to fra.")
		x.Recover(2*time.Minute, statustest.AtLon)
		x.Fail(3*time.Minute, statustest.AtNYC, "connect: refused", "ams", "fra", "nyc") // so lon serves, but not its own clients
		statustest.Mentions(t, x.List(), "for 8m0s: A nearer site is up again", "site fra stays in use", "!priority")
		statustest.Mentions(t, post(serverOf(x), "/api/v1/failback", `{"services":["*"]}`).Body, "fails back now")
		x.Recover(statustest.ProblemsAt, statustest.AtNYC)
		says(x, "up", "", nil)
	})
	t.Run("panic of one place", func(t *testing.T) {
		x := statustest.WithSites(t, func(_ *rota.Spec, svc *rota.Service) { svc.Policy.Stay = true })
		x.Fail(time.Minute, statustest.AtNYC, "connect: refused", "ams", "fra", "nyc")
		statustest.Mentions(t, x.List(), "no endpoint is up for the clients of site nyc", "policy.stay", "!rota drain", "!fail_open_below", "!"+statustest.AtFra)
		statustest.Mentions(t, decode[status.Explained](t, get(serverOf(x), "/api/v1/explain?name="+statustest.API)).Summary, "PANIC for the clients of site nyc: 0 of 1 up")
		hasImpact(x, status.ImpactDead)
	})
	t.Run("a region cannot reach a site", func(t *testing.T) {
		x := statustest.WithSites(t, func(_ *rota.Spec, svc *rota.Service) { svc.Policy.Stay = true })
		cut := func(address string) {
			v := statustest.Verdict(address, rota.Up, "")
			v.UnreachableFrom, x.Down[address] = []string{"lon"}, map[string]string{"ams": "connect: timeout", "fra": "connect: timeout"}
			x.Must(t, state.Event{At: statustest.Start.Add(time.Minute), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{v}})
		}
		cut(statustest.AtNYC) // which these clients never use
		says(x, "up", "", map[string]float64{"rota_service_unreachable_from_region": 0})
		cut(statustest.AtLon)
		says(x, "up", "unreachable site lon from lon", map[string]float64{"rota_service_unreachable_from_region": 1})
		statustest.Mentions(t, x.List(), "ams and fra cannot connect to "+statustest.AtLon, "the clients of site lon get site fra")
		hasImpact(x, status.ImpactNone)
		all := x.Sources.Reports
		x.Down[statustest.AtLon], x.Sources.Reports = nil, func() []*rota.Report {
			return slices.DeleteFunc(all(), func(r *rota.Report) bool { return r.Vantage == "fra" })
		}
		statustest.Mentions(t, x.List(), "ams finds it up again", "No vote comes from fra, so the clients cannot move back", "sites.lon.vantages", "!cannot connect")
		x.Sources.Reports = all
		cut(statustest.AtFra)
		statustest.Mentions(t, x.List(), "the clients of site lon still get")
		hasImpact(x, status.ImpactMaybeDead)
	})
	t.Run("too few vantages", func(t *testing.T) {
		x := statustest.WithSites(t, func(s *rota.Spec, _ *rota.Service) { s.Sites[1].Vantages[1] = "typo" })
		statustest.Mentions(t, x.List(), "site lon: It has 1 vantage with a vote", "Add typo")
	})
}

// bindHas lets the publisher bind have one RRset of the service, and an HTTPS record.
func bindHas(x *statustest.Cluster, state string, t rota.Type, data ...string) {
	x.Sources.Publishers = nil
	x.Publisher("bind", status.PublishedZone{Zone: "example.org.", State: status.ZoneState(state), Read: statustest.Start, Records: []rota.RRset{
		{Name: statustest.API + ".", Type: t, Data: data}, {Name: statustest.API + ".", Type: rota.TypeHTTPS, Data: []string{"1 ."}},
	}})
}

func TestPublisherIsComparedWithItsSite(t *testing.T) {
	x := statustest.WithSites(t, func(_ *rota.Spec, svc *rota.Service) {
		svc.Publish, svc.Records = []string{"bind"}, &rota.DerivedRecords{HTTPS: &rota.HTTPSRecord{}, SRV: []rota.SRVRecord{{Name: "_sip._tcp", Port: 5060}}}
	})
	bindHas(x, "in-step", rota.TypeA, statustest.AtLon)
	d := detail(x)
	statustest.Mentions(t, []any{d.Service.Blocked, d.Service.Clients, d.Members[0].Published, d.Members[1].Published}, "[ ["+statustest.AtLon+"] [{bind in}] []]")
	statustest.Mentions(t, status.DerivedLines(d.Derived), "_sip._tcp.api.example.org SRV 1 1 5060 192-0-2-21.api.example.org.")
	bindHas(x, "failing", rota.TypeA, statustest.AtFra)
	d = detail(x)
	statustest.Mentions(t, []any{d.Service.Blocked, d.Service.Wanted, d.Members[1].Published}, "[failing ["+statustest.AtLon+"] [{bind leaving}]]")
}

func TestAliasesAreEndpoints(t *testing.T) {
	x := statustest.WithSites(t, func(_ *rota.Spec, svc *rota.Service) {
		for _, name := range []rota.Name{"a.example.net.", "b.example.net."} {
			svc.ByName = append(svc.ByName, rota.Endpoint{Name: name, Alias: true, Weight: 1, Checks: svc.Endpoints[0].Checks})
		}
		svc.Policy.Place, svc.Endpoints, svc.Publish = "", nil, []string{"bind", rota.Embedded}
	})
	at := netip.MustParseAddr
	x.Must(t, state.Event{At: statustest.Start, Kind: state.EventResolve, Resolved: []rota.ResolvedName{
		{Name: "a.example.net.", Addresses: []netip.Addr{at(statustest.AtLon), at(statustest.AtFra), at("2001:db8::1")}}, {Name: "b.example.net.", Addresses: []netip.Addr{at(statustest.AtNYC)}},
	}})
	for _, a := range []string{statustest.AtLon, statustest.AtFra, statustest.AtNYC, "2001:db8::1"} {
		x.Recover(0, a)
	}
	bindHas(x, "in-step", rota.TypeCNAME, "a.example.net.")
	says(x, "up", "", nil)
	hasImpact(x, status.ImpactNone)
	statustest.Mentions(t, detail(x).Service.Answer, "[a.example.net b.example.net]")
	statustest.Mentions(t, detail(x).Members, "{bind in}", "!pending")

	drain := func(match string, code int, want string) {
		t.Helper()
		w := post(serverOf(x), "/api/v1/overrides", `{"match":"`+match+`","action":"drain","dry_run":true}`)
		statustest.Mentions(t, fmt.Sprint(w.Code, w.Body), fmt.Sprint(code, " {"), want)
	}
	drain("a.example.net", http.StatusOK, `"answer":["b.example.net"]`)
	drain(statustest.API, http.StatusConflict, "held: no endpoint of api.example.org would be left; with")
	drain(statustest.AtLon, http.StatusUnprocessableEntity, "use the name of the alias")

	x.Fail(time.Minute, statustest.AtLon, "connect: refused", "ams", "fra", "nyc")
	statustest.Mentions(t, x.List(), "The alias a.example.net stays in the answer", "!fails its checks")
	x.Fail(time.Minute, statustest.AtFra, "connect: refused", "ams", "fra", "nyc")
	statustest.Mentions(t, x.List(), "b.example.net (up), but also a.example.net, which fails its checks, because bind does not have the change yet")
	bindHas(x, "in-step", rota.TypeCNAME, "b.example.net.")
	statustest.Mentions(t, x.List(), "Clients get b.example.net.", "!fallback")
}

func TestRefusedRecordsConcernTheirService(t *testing.T) {
	x := statustest.WithSites(t, nil)
	x.Publisher("bind", status.PublishedZone{Zone: "example.org.", State: "failing", Error: "refused", Names: []rota.Name{statustest.API + "."}})
	statustest.Mentions(t, get(serverOf(x), "/api/v1/problems").Body, `"services":["`+statustest.API+`"]`)
}

func TestOtherDNSHasOneAnswer(t *testing.T) {
	x := statustest.WithSites(t, func(_ *rota.Spec, svc *rota.Service) {
		svc.Publish, svc.Policy.Failback = []string{"bind"}, rota.FailbackManual
	})
	for routes, want := range map[bool]string{false: "rota wants " + statustest.AtLon + " in the DNS", true: "depending on their site"} {
		x.Sources.Publishers = func() []status.PublisherStatus { return []status.PublisherStatus{{Publisher: "bind", Routes: routes}} }
		statustest.Mentions(t, post(serverOf(x), "/api/v1/failback", `{"services":["*"]}`).Body, want)
	}
	x = statustest.WithSites(t, func(_ *rota.Spec, svc *rota.Service) {
		svc.Policy.Place, svc.Endpoints, svc.Publish = "", nil, []string{"bind"}
		svc.ByName = []rota.Endpoint{{Name: "a.example.net.", Alias: true, Weight: 1}, {Name: "b.example.net.", Alias: true, Weight: 2}}
	})
	x.Must(t, state.Event{At: statustest.Start, Kind: state.EventResolve, Resolved: []rota.ResolvedName{
		{Name: "a.example.net.", Addresses: []netip.Addr{netip.MustParseAddr(statustest.AtLon)}}, {Name: "b.example.net.", Addresses: []netip.Addr{netip.MustParseAddr(statustest.AtNYC)}},
	}})
	statustest.Mentions(t, decode[status.Explained](t, get(serverOf(x), "/api/v1/explain?name="+statustest.API)).Answer, "[CNAME b.example.net]")
}
