package api

import (
	"fmt"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestFailover(t *testing.T) {
	const name, active = "api.example.org", "192.0.2.20"
	for _, c := range []struct {
		what, match, standby, down string
		code                       int
	}{
		{"a service", name, "192.0.2.21", "", 200},
		{"a site", "site:main", "192.0.2.21", "", 200},
		{"it has failed over by itself", name, "192.0.2.21", active, 200},
		{"no standby", name, "", "", 409},
		{"no other site", "site:main", "", "", 409},
		{"the standby is down", name, "192.0.2.21", "192.0.2.21", 409},
		{"both are down", "site:main", "192.0.2.21", active + " 192.0.2.21", 409},
		{"too few are up", name, "192.0.2.21 192.0.2.22 192.0.2.23", "192.0.2.21 192.0.2.22", 409},
		{"the standby has no verdict", name, "192.0.2.99", "", 409},
		{"one endpoint", active, "192.0.2.21", "", 422},
	} {
		t.Run(c.what, func(t *testing.T) {
			x := statustest.NewCluster(t)
			x.Remembers()
			svc := statustest.Service(name, strings.Fields(active+" "+c.standby)...)
			for i := range svc.Endpoints {
				svc.Endpoints[i].Priority = uint16(min(1+i, 2))
			}
			svc.Endpoints[0].Site = "main"
			x.Must(t, state.Event{At: statustest.Start.Add(time.Minute), Kind: state.EventSpec, Spec: &rota.Spec{Vantages: statustest.Vantages, Services: []rota.Service{svc}}})
			x.FailAll(2*time.Minute, strings.Fields(c.down)...)
			s := serverOf(x)
			answer := func() string { return strings.Join(x.Sources.View().Service(x.State().Service(svc.Name)).Answer, " ") }
			end := func(path string) { call(s, asUnix(httptest.NewRequest("DELETE", path+"&match="+c.match, nil))) }
			before := answer()
			for range 2 {
				if w := post(s, "/api/v1/failover", `{"match":"`+c.match+`","reason":"x","author":"alice"}`); w.Code != c.code {
					t.Fatalf("%d %s", w.Code, w.Body)
				}
			}
			if c.code == 200 {
				if end("/api/v1/overrides?author=alice"); answer() != c.standby {
					t.Errorf("after the failover and `rota ready`: %s", answer())
				}
				end("/api/v1/failover?author=bob")
			}
			if answer() != before || len(x.State().Overrides()) > 0 {
				t.Errorf("at the end: %s, %v", answer(), x.State().Overrides())
			}
		})
	}
}

// Clients stay at the standby while a deploy replaces the endpoints of the main site, and return only while the standby is down.
func TestFailoverLasts(t *testing.T) {
	const name, standby, cdn = "api.example.org", "192.0.2.21", "cdn.example.net."
	for _, c := range []struct {
		match, want string
		policy      rota.Policy
	}{
		{name, standby, rota.Policy{}},
		{name, standby, rota.Policy{Failback: rota.FailbackManual}},
		{name, cdn, rota.Policy{}},
		{"site:main", standby, rota.Policy{Place: rota.PlaceNearest}},
		{"site:main", cdn, rota.Policy{Place: rota.PlaceNearest}},
	} {
		x, at := statustest.NewCluster(t), statustest.Start.Add(statustest.ProblemsAt)
		x.Remembers()
		apply := func(e state.Event) { e.At = at; x.Must(t, e) }
		health := func(a string, s rota.Status) {
			apply(state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{statustest.Verdict(a, s, "")}})
		}
		deploy := func(main ...string) {
			svc, other := statustest.Service(name, main...), statustest.Service(name, standby).Endpoints[0]
			for i := range main {
				svc.Endpoints[i].Site, svc.Endpoints[i].Priority = "main", 1
			}
			if svc.Policy, other.Priority = c.policy, 2; c.want == cdn {
				other.Name, other.Alias, other.Address = cdn, true, netip.Addr{}
				svc.ByName = append(svc.ByName, other)
			} else {
				svc.Endpoints = append(svc.Endpoints, other)
			}
			sites := []rota.Site{{Name: "ams", Areas: []rota.Area{"NL"}}, {Name: "main", Areas: []rota.Area{rota.AreaDefault}}}
			apply(state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Vantages: statustest.Vantages, Sites: sites, Services: []rota.Service{svc}}})
			apply(state.Event{Kind: state.EventResolve, Resolved: []rota.ResolvedName{{Name: cdn, Addresses: []netip.Addr{netip.MustParseAddr(standby)}}}})
			for _, a := range append(main, standby) {
				health(a, rota.Up)
			}
		}
		answers := func(when, want string, drains int) {
			got := strings.Join(x.Sources.View().Service(x.State().Service(name+".")).Answer, " ")
			if strings.TrimSuffix(got, ".") != strings.TrimSuffix(want, ".") || len(x.State().Overrides()) != drains {
				t.Errorf("%+v, %s: %s, %v", c, when, got, x.State().Overrides())
			}
		}
		deploy("192.0.2.20")
		s := serverOf(x)
		decode[OverrideReply](t, post(s, "/api/v1/failover", fmt.Sprintf(`{"match":%q,"reason":"x"}`, c.match)))
		deploy("192.0.2.20", "192.0.2.30")
		answers("one was added", c.want, 2)
		deploy()
		deploy("192.0.2.31")
		answers("all were replaced", c.want, 1)
		health(standby, rota.Down)
		answers("the standby is down", "192.0.2.31", 1)
		health(standby, rota.Up)
		answers("it is up again", c.want, 1)
		deploy()
		call(s, asUnix(httptest.NewRequest("DELETE", "/api/v1/failover?match="+c.match, nil)))
		answers("at the end", c.want, 0)
	}
}
