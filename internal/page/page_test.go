package page

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/api"
)

func TestParts(t *testing.T) {
	for in, want := range map[string][]part{
		"fra1 cannot connect to 198.51.100.10, ams1 can.": {{"fra1 cannot connect to ", false}, {"198.51.100.10", true}, {", ams1 can.", false}},
		"www.example.org: 1 of 5 endpoints is down":       {{"www.example.org", true}, {": 1 of 5 endpoints is down", false}},
		"2001:db8:a::10 left":                             {{"2001:db8:a::10", true}, {" left", false}},
		"at 12:30:11, see `rota plan` for 3.5 s":          {{"at 12:30:11, see ", false}, {"rota plan", true}, {" for 3.5 s", false}},
		"www.example.org/192.0.2.10 and *.example.org.":   {{"www.example.org/192.0.2.10", true}, {" and ", false}, {"*.example.org", true}, {".", false}},
		"<script>alert(1)</script>":                       {{"<script>alert(1)</script>", false}},
		"":                                                nil,
	} {
		if diff := cmp.Diff(want, parts(in)); diff != "" {
			t.Errorf("%q: %s", in, diff)
		}
	}
}

func TestStrip(t *testing.T) {
	s := newStrip([]string{"up", "up", "down", "", "unknown", "panic"}, "min")
	want := strip{Steps: 6, Label: "up 2 min, unknown 1 min, panic 1 min, down 1 min", Paths: []stripPath{
		{"up", "M0 9h2v3H0z"}, {"unknown", "M4 9h.4v3h-.4z"}, {"panic", "M5 12l.5-12 .5 12z"}, {"down", "M2 0h1v12H2z"},
	}}
	if diff := cmp.Diff(want, s); diff != "" {
		t.Error(diff)
	}
	if s := newStrip(nil, "min"); s.Label != "not recorded" || len(s.Paths) != 0 {
		t.Errorf("without records: %+v", s)
	}
}

func TestFilter(t *testing.T) {
	www := api.ServiceView{Service: "www.example.org", Status: "down", Answer: []string{"2001:db8::10"}, Publish: []string{"bind"}}
	for text, want := range map[string]bool{
		"": true, "WWW": true, "example bind": true, "2001:db8": true, "health:down": true, "health:bad www": true, "health:up": false, "shop": false, "www shop": false,
	} {
		f, err := parseFilter(text)
		if err != nil || f.matches(&www) != want {
			t.Errorf("%q matches: %v, want %v (%v)", text, !want, want, err)
		}
	}
	for _, text := range []string{"health:fine", "site:a site:b", "label:tier", string(make([]byte, maxFilter+1))} {
		if _, err := parseFilter(text); err == nil {
			t.Errorf("%.20q is accepted", text)
		}
	}
}

// If clients get a dead address, the headline says so, why, and the command that ends it; also that of a service that counts as up.
func TestHeadlineOfDeadAddress(t *testing.T) {
	found := []api.Problem{{
		Kind: "dead", Subject: "a.example.org", Service: "a.example.org", Dead: []string{"192.0.2.1"}, Next: "rota thaw", Ends: true,
		Text: "Clients get 192.0.2.1, which fails its checks, because tom froze this node. rota cannot connect.",
	}}
	d := serviceData{detail: new(api.ServiceDetail)}
	d.detail.Service = api.ServiceView{Service: "a.example.org", Status: "up", Dead: found[0].Dead}
	for _, h := range []heading{problemHeading(found), d.heading(&service{Problems: problemRows(found, "")})} {
		if !h.Bad || strings.Contains(h.Title, " is up") || !strings.Contains(h.Title+h.Text, "because tom froze") || !strings.HasSuffix(h.Text, "To end it: `rota thaw`.") {
			t.Errorf("%+v", h)
		}
	}
}
