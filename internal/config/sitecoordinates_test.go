package config

import (
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/clients"
)

const located = `dns: {ecs: true, geoip: country.mmdb, zones: {example.org: {ns: ns.example.net}}}
sites:
  fra: {at: [50.1, 8.7]}
  nyc: {at: [40.7, -74]}
  sfo: {at: [37.8, -122.4]}
services:
  www.example.org:
    endpoints: [{address: 192.0.2.1, site: fra}, {address: 192.0.2.2, site: nyc}, {address: 192.0.2.3, site: sfo}]
    check: tcp://{}:80
    policy: {place: nearest}
`

func TestCoordinatesFillSites(t *testing.T) {
	for _, c := range []struct{ name, old, new, clients, next, says string }{
		{"alone", "", "", "PL=fra US=nyc US-OR=sfo default=default", "nyc fra", ""},
		{"a written continent", "8.7]", "8.7], serves: north-america", "PL=fra US=fra US-OR=fra CO=nyc", "nyc fra", ""},
		{"a written country", "8.7]", "8.7], serves: US", "US=fra US-OR=fra CA=nyc", "nyc fra", ""},
		{"a written default", "8.7]", "8.7], serves: default", "US=nyc default=fra", "nyc fra", ""},
		{"a written next", "122.4]", "122.4], next: fra", "US-OR=sfo", "fra", ""},
		{"an empty next", "122.4]", "122.4], next: []", "US-OR=sfo", "", ""},
		{"a site without", "at: [40.7, -74]", "serves: CA", "CA-BC=nyc US=sfo", "fra", ""},
		{"the same point", "40.7, -74", "50.10, 8.7", "PL=fra+nyc", "fra nyc", ""},
		{"a private site", "-74]", "-74], serves: 10.0.0.0/8", "US=sfo", "fra", "but no other clients"},
		{"nothing left", "8.7]", "8.7], serves: [europe, africa, north-america, south-america, antarctica]", "US=fra", "nyc fra", `"nyc" has no clients of its own`},
		{"no endpoint", "site: nyc", "site: fra", "US=nyc", "nyc fra", `"nyc" has no endpoint`},
		{"stay", "nearest", "nearest, stay: true", "", "nyc fra", "stay does not limit the clients of fra"},
		{"Route 53", "nearest}", "nearest}\n    publish: aws\npublish: {aws: {type: route53, routing: true}}", "PL=fra US=nyc US-OR=sfo", "nyc fra", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			cfg := parse(t, strings.Replace(located, c.old, c.new, 1))
			m, err := rota.NewSiteMap(cfg.Spec.Sites)
			if err != nil {
				t.Fatal(err)
			}
			for pair := range strings.FieldsSeq(c.clients) {
				area, want, _ := strings.Cut(pair, "=")
				if got := m.Name(clients.PlaceOf(m, rota.Area(area))); got != want {
					t.Errorf("%s gets %s, want %s", area, got, want)
				}
			}
			if got := strings.Join(m.Site("sfo").Next, " "); got != c.next {
				t.Errorf("after sfo come %q, want %q", got, c.next)
			}
			if got := said(cfg.Warnings) + said(cfg.Notes); !strings.Contains(got, c.says) || c.says == "" && got != "" {
				t.Errorf("it says %q, want %q", got, c.says)
			}
		})
	}
}
