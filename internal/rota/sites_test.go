package rota

import (
	"net/netip"
	"strings"
	"testing"
)

func TestPlaceIn(t *testing.T) {
	network := func(text string) []netip.Prefix { return []netip.Prefix{netip.MustParsePrefix(text)} }
	m, err := NewSiteMap([]Site{
		{Name: "any", Areas: []Area{AreaDefault}},
		{Name: "eu", Areas: []Area{"europe"}},
		{Name: "gb", Areas: []Area{"GB", "IE"}},
		{Name: "scot", Areas: []Area{"GB-SCT"}},
		{Name: "fr", Areas: []Area{"FR"}, Next: []string{"us"}},
		{Name: "us", Areas: []Area{"US"}},
		{Name: "mixed", Areas: []Area{"ES", "MX"}},
		{Name: "company", Networks: network("10.0.0.0/8")},
		{Name: "office", Networks: network("10.1.0.0/16")},
		{Name: "lab", Networks: network("10.2.0.0/16")},
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ clients, sites, want string }{
		{"gb", "any eu gb", "gb"},
		{"gb", "any eu us", "eu"},
		{"scot", "any eu gb", "gb"},
		{"scot", "any eu", "eu"},
		{"scot", "any us", "any"},
		{"fr", "any eu us", "fr"},
		{"fr", "any eu", "eu"},
		{"mixed", "any eu", "mixed"},
		{"mixed", "any us", "any"},
		{"lab", "any company office", "company"},
		{"lab", "any office", "any"},
	} {
		v := &Service{}
		for site := range strings.FieldsSeq(c.sites) {
			v.Endpoints = append(v.Endpoints, Endpoint{Site: site})
		}
		p, _ := m.Named(c.clients)
		if got := m.Name(m.PlaceIn(v, p)); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
		if v.Policy.Stay = true; m.PlaceIn(v, p) != p {
			t.Errorf("%+v: they do not stay", c)
		}
	}
}
