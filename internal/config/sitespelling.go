package config

import (
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

// siteSpellings warns of sites that differ only in letter case. They are two sites, so a drain or the loss of one leaves out the endpoints of the other.
func (x *crossChecker) siteSpellings(root *syntax.Node) {
	firstOf, warned := map[string]string{}, map[string]bool{}
	differs := func(site string) bool {
		lower := strings.ToLower(site)
		if firstOf[lower] == "" {
			firstOf[lower] = site
		}
		return firstOf[lower] != site && !warned[site]
	}
	check := func(site string, at syntax.Place) {
		if differs(site) {
			warned[site] = true
			x.Warn(at, "if they are one site, write it the same way everywhere", "the sites %q and %q differ only in letter case, and count as two", firstOf[strings.ToLower(site)], site)
		}
	}
	for _, e := range anyKey.entries(root.Child("sites")) {
		check(e.Key, e.At)
	}
	owners := append(elements(root.Get("vantage").Get("agents").Get("accept")), root.Get("node"))
	for _, block := range elements(root.Get("discover")) {
		owners = append(owners, block, block.Get("endpoint"))
	}
	for _, n := range owners {
		if site := n.Get("site"); site != nil {
			check(site.Text, site.At)
		}
	}
	inOther := func(e rota.Endpoint) bool { return differs(e.Site) }
	for v := range x.c.Services.Like(func(v *rota.Service) bool {
		return slices.ContainsFunc(v.Endpoints, inOther) || slices.ContainsFunc(v.ByName, inOther)
	}) {
		at, _ := x.placeOf(v.Name)
		for _, e := range slices.Concat(v.Endpoints, v.ByName) {
			check(e.Site, at)
		}
	}
}
