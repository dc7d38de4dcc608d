package page

import (
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/incident"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/status/statustest"
)

const books = "xn--bcher-kva.example.org"

// siteWithEndpoints returns pages whose services have these endpoints, each written as ADDRESS or "ADDRESS HOST". All are up.
func siteWithEndpoints(t *testing.T, services map[string][]string, change ...func(*api.Options)) (*source, http.Handler) {
	t.Helper()
	src, h := siteWith(t, 0, change...)
	spec := src.State().Spec()
	var addresses []string
	for name, endpoints := range services {
		v := rota.Service{Name: rota.MustParseName(name), TTL: 30, Safety: rota.DefaultSafety(), Publish: []string{rota.Embedded}}
		v.Safety.MinHold = 0
		for _, endpoint := range endpoints {
			address, host, hasName := strings.Cut(endpoint, " ")
			e := rota.Endpoint{Address: netip.MustParseAddr(address), Weight: 1, Site: "ams", Checks: []rota.Use{{Check: new(check())}}}
			if hasName {
				e.Name = rota.MustParseName(host)
			}
			v.Endpoints = append(v.Endpoints, e)
			addresses = append(addresses, address)
		}
		spec.Services = append(spec.Services, v)
	}
	slices.SortFunc(spec.Services, func(a, b rota.Service) int { return strings.Compare(string(a.Name), string(b.Name)) })
	if _, err := src.Append(t.Context(), state.Event{At: start, Kind: state.EventSpec, Spec: &spec}); err != nil {
		t.Fatal(err)
	}
	slices.Sort(addresses)
	judge(t, src, rota.Up, slices.Compact(addresses)...)
	return src, h
}

func judge(t *testing.T, src *source, verdict rota.Status, addresses ...string) {
	t.Helper()
	e := state.Event{At: start, Kind: state.EventVerdicts}
	for _, a := range addresses {
		target := rota.NewTarget(netip.MustParseAddr(a), check()).ID
		e.Verdicts = append(e.Verdicts, rota.Verdict{Target: target, Status: verdict, Since: start, Need: 1})
	}
	if _, err := src.Append(t.Context(), e); err != nil {
		t.Fatal(err)
	}
}

func variedSite(t *testing.T) http.Handler {
	t.Helper()
	src, h := siteWithEndpoints(t, map[string][]string{
		"www.example.org":  {"192.0.2.1", "2001:db8::1"},
		"shop.example.org": {"192.0.2.10", "2001:db8::10"},
		"mail.example.org": {"198.51.100.7 web1.example.net", "198.51.100.8 web1.example.net"},
		books:              {"203.0.113.5"},
	})
	judge(t, src, rota.Down, "198.51.100.8")
	return h
}

// linked returns the sorted targets of the links below a path in the rows of a page.
func linked(page, path string) string {
	var all []string
	for _, m := range regexp.MustCompile(`<a class="m" href="\./`+path+`/([^"]+)"`).FindAllStringSubmatch(page, -1) {
		all = append(all, strings.TrimSuffix(m[1], ".example.org"))
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), " ")
}

// serviceTable returns the part of the overview with the services that a filter finds.
func serviceTable(h http.Handler, query string) string {
	_, table, _ := strings.Cut(load(h, "/?q="+url.QueryEscape(query)), `id="sv"`)
	table, _, _ = strings.Cut(table, "</section>")
	return table
}

func TestFilterFindsServicesAndHosts(t *testing.T) {
	h := variedSite(t)
	const web1 = "web1.example.net"
	for _, c := range []struct{ query, services, hosts string }{
		{"192.0.2.1", "www", "192.0.2.1"},
		{"192.0.2.", "shop www", "192.0.2.1 192.0.2.10"},
		{"192.0.2.11", "", ""},
		{"2001:DB8:0::1", "www", "2001:db8::1"},
		{"2001:db8::", "shop www", "2001:db8::1 2001:db8::10"},
		{"198.51.100.8", "mail", web1},
		{web1, "mail", web1},
		{"WEB1.example.net.", "mail", web1},
		{"web1", "mail", web1},
		{"www.example.org.", "www", "192.0.2.1 2001:db8::1"},
		{"WWW.", "www", ""},
		{"s*.example.org/192.0.2.10", "shop", "192.0.2.10"},
		{"Bücher.example.org", "xn--bcher-kva", "203.0.113.5"},
		{"büch", "xn--bcher-kva", ""},
		{"büro", "", ""},
		{"example shop", "shop", ""},
		{"www shop", "", ""},
		{"degraded", "mail", ""},
		{rota.Embedded + " www", "", ""}, // no column shows the publisher
		{"health:bad", "mail", web1},
		{"health:up 192.0.2.1", "www", "192.0.2.1"},
		{"health:down", "", ""},
		{"site:ams web1", "mail", web1},
		{"Site:AMS web1", "mail", web1},
		{"ams 203.", "", "203.0.113.5"},
	} {
		if got := linked(serviceTable(h, c.query), "services"); got != c.services {
			t.Errorf("%s finds the services %q, want %q", c.query, got, c.services)
		}
		if got := linked(load(h, "/hosts?q="+url.QueryEscape(c.query)), "hosts"); got != c.hosts {
			t.Errorf("%s finds the hosts %q, want %q", c.query, got, c.hosts)
		}
	}
	if page := textOf(load(h, "/hosts?q=198.51.100.7")); strings.Count(page, "degraded") != 2 {
		t.Errorf("the filter hides the failed address of a host or its site:\n%s", page)
	}
}

func TestSpellingOfSitesAndLabels(t *testing.T) {
	svc := rota.Service{Name: "www.example.org.", TTL: 30, Safety: rota.DefaultSafety(), Labels: map[string]string{"Tier": "web"}}
	for i, site := range []string{"lon", "fra", "FRA"} {
		e := rota.Endpoint{Address: netip.AddrFrom4([4]byte{192, 0, 2, byte(1 + i)}), Weight: 1, Site: site}
		e.Labels = map[string]string{"rack": "A1"}
		svc.Endpoints = append(svc.Endpoints, e)
	}
	st, err := new(state.State).Apply(state.Event{Index: 1, At: start, Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{svc}}})
	if err != nil {
		t.Fatal(err)
	}
	for typed, want := range map[string]string{
		"SITE:LON": "site:lon", "site:fra": "site:fra", "site:FRA": "site:FRA", "site:Paris": "site:Paris",
		"label:tier=WEB": "label:Tier=web", "Label:RACK=a1": "label:rack=A1", "label:LON": "label:LON", "2001:DB8::1": "2001:DB8::1",
	} {
		if got := asConfigured(st, typed); got != want {
			t.Errorf("%s: got %s, want %s", typed, got, want)
		}
	}
}

// The main server has failed, and the standby is up. Only what clients get makes the service down.
func TestHealthFilterFollowsWhatClientsGet(t *testing.T) {
	for _, c := range []struct {
		name, publisher string
		frozen          bool
		row, foundBy    string
	}{
		{"a failover", rota.Embedded, false, "failed over", "health:degraded health:bad"},
		{"a freeze", rota.Embedded, true, "down", "health:down health:bad down"},
		{"the DNS refuses the failover", "bind", false, "down", "health:down health:bad down"},
	} {
		t.Run(c.name, func(t *testing.T) {
			target := rota.NewTarget(netip.MustParseAddr(active), check()).ID
			vote := &rota.Opinion{Target: target, Status: rota.Down, Since: start}
			report := &rota.Report{Vantage: "ams", At: start.Add(time.Minute), Opinions: []*rota.Opinion{vote}}
			kept := []rota.RRset{{Name: deskService, Type: rota.TypeA, TTL: 30, Data: []string{active}}}
			zones := []status.PublishedZone{{Zone: "example.org.", State: "failing", Records: kept}}
			src, h := siteWithEdit(t, func(v *rota.Service) { v.Publish = []string{c.publisher} }, func(o *api.Options) {
				o.Publishers = func() []status.PublisherStatus { return []status.PublisherStatus{{Publisher: "bind", Zones: zones}} }
				o.Reports = func() []*rota.Report { return []*rota.Report{report} }
			})
			d := &desk{T: t, src: src}
			if c.frozen {
				d.freezeFor("router")
			}
			d.verdict(active, rota.Down)
			var foundBy []string
			for _, query := range []string{"health:up", "health:degraded", "health:down", "health:bad", "down"} {
				if table := serviceTable(h, query+" s00001"); linked(table, "services") != "" {
					foundBy = append(foundBy, query)
					statustest.Mentions(t, textOf(table), c.row)
				}
			}
			if got := strings.Join(foundBy, " "); got != c.foundBy {
				t.Errorf("the service is found by %q, want %q", got, c.foundBy)
			}
		})
	}
	unresolvable := &status.ServiceView{Status: "up", Served: status.Served{Gets: problem.GetsNothing}}
	if got := healthOf(unresolvable); !slices.Equal(got, []string{healthDown, healthBad}) {
		t.Errorf("a healthy service in a zone that does not resolve has the states %q", got)
	}
}

func TestNamesInUnicode(t *testing.T) {
	h := variedSite(t)
	name := url.PathEscape("bücher.example.org")
	for _, path := range []string{
		"/badge/" + name + ".svg", "/services/" + name, "/api/v1/services/" + name, "/api/v1/services?match=" + name,
		"/api/v1/endpoints?match=" + name + "/203.0.113.5", "/api/v1/explain?name=" + name, "/api/v1/events?match=" + name,
	} {
		if w := ask(h, http.MethodGet, path, nil); w.Code != http.StatusOK || !strings.Contains(w.Body.String(), books) {
			t.Errorf("%s: %d %.200s", path, w.Code, w.Body)
		}
	}
	for _, path := range []string{"/", "/services/" + books} {
		statustest.Mentions(t, textOf(load(h, path)), "bücher.example.org ("+books+")")
	}
	if w := ask(h, http.MethodGet, "/badge/"+url.PathEscape("büro.example.org.svg"), nil); w.Code != http.StatusNotFound {
		t.Errorf("the badge of another name has the status %d", w.Code)
	}
}

// The texts of an event and of an incident name only the first services.
func TestFilterFindsTheFailoverOfEachName(t *testing.T) {
	services := map[string][]string{"other.example.org": {"192.0.2.1", "192.0.2.2"}}
	queries := map[string]bool{
		"192.0.2.10": true, "web1.example.net": true, "web1": true, "büch": true, "bücher.example.org": true, "n49": true,
		"192.0.2.1": false, "other.example.org": false, "n49 other": false, "web2": false,
	}
	shared := []string{"192.0.2.10 web1.example.net", "192.0.2.20"}
	for i := range 50 {
		name := fmt.Sprintf("n%02d.example.org", i)
		services[name], queries[name], queries[name+"."] = shared, true, true
	}
	services[books] = shared
	var journal incident.Journal
	src, h := siteWithEndpoints(t, services, func(o *api.Options) { o.Incidents = &journal })
	src.records = nil
	judge(t, src, rota.Down, "192.0.2.10")
	sources := status.Sources{State: src.State, Now: func() time.Time { return start }}
	journal.Observe(sources.OwnView())
	for query, want := range queries {
		page := load(h, "/events?q="+url.QueryEscape(query))
		for _, what := range []string{"event", "incident"} {
			if found := !strings.Contains(page, "No recorded "+what+" matches"); found != want {
				t.Errorf("%s finds the %s: %v, want %v", query, what, found, want)
			}
		}
	}
}

func TestAddressInText(t *testing.T) {
	for address, texts := range map[string]map[string]bool{
		"192.0.2.1":   {"192.0.2.1": true, "to 192.0.2.1:443.": true, "192.0.2.10 and 192.0.2.1.": true, "192.0.2.10": false},
		"2.0.2.1":     {"192.0.2.1": false},
		"2001:db8::1": {"[2001:db8::1]:443": true, "2001:db8::1: refused": true, "2001:db8::1a": false, "2001:db8::1:2": false},
	} {
		for text, want := range texts {
			if got := newWord(new(state.State), address).isInText(text); got != want {
				t.Errorf("%s is in %q: %v, want %v", address, text, got, want)
			}
		}
	}
}

// The summary only counts most of these services, so the filter takes their state from a similar service.
func TestFilterFindsSimilarServices(t *testing.T) {
	_, h := siteWith(t, 3000)
	for query, want := range map[string]int{"health:bad": 30, "degraded s02900": 1, "health:up s02900": 0, "health:up s02999": 1} {
		if got := strings.Fields(linked(serviceTable(h, query), "services")); len(got) != want {
			t.Errorf("%s finds %v, want %d services", query, got, want)
		}
	}
}
