package page

import (
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

func TestPageOfServiceWithPlaces(t *testing.T) {
	src, h := siteWith(t, 1)
	const path = "/services/s00000.example.org"
	if strings.Contains(ask(h, http.MethodGet, path, nil).Body.String(), `name="client"`) {
		t.Error("a service that answers all clients alike asks for one")
	}
	spec, svc := src.State().SpecWithoutServices(), *src.State().Service("s00000.example.org.")
	svc.Endpoints, svc.Policy.Place, svc.Records = slices.Clone(svc.Endpoints), rota.PlaceNearest, &rota.DerivedRecords{HTTPS: &rota.HTTPSRecord{Hints: true}}
	svc.Endpoints[0].Site, svc.Endpoints[1].Site = "fra", "lon"
	spec.Services, spec.Sites = []rota.Service{svc}, []rota.Site{
		{Name: "fra", Areas: []rota.Area{rota.AreaDefault}}, {Name: "lon", Areas: []rota.Area{"IE"}, Networks: []netip.Prefix{netip.MustParsePrefix("81.2.0.0/16")}},
	}
	for _, e := range []state.Event{{Kind: state.EventLead, Lead: &state.Lead{Node: "ams", Term: 1, Format: rota.NewestFormat}}, {Kind: state.EventSpec, Spec: &spec}} {
		e.At = start
		if _, err := src.Append(t.Context(), e); err != nil {
			t.Fatal(err)
		}
	}
	for client, wants := range map[string][]string{
		"":           {"Ireland", "moved from lon", "The clients of site lon now go to fra.", "HTTPS 1 . ipv4hint=192.0.2.1<"},
		" 81.2.3.4 ": {"these clients use lon, then fra"},
		words:        {"want an address or a prefix"},
	} {
		body := ask(h, http.MethodGet, path+"?client="+url.QueryEscape(client), nil).Body.String()
		for _, want := range wants {
			if !strings.Contains(body, want) || strings.Contains(body, "<img") {
				t.Errorf("client %q: want %q, and no markup of the user, in %s", client, want, body)
			}
		}
	}
}
