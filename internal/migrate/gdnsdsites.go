package migrate

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/clients"
)

// gdnsd has an order of datacenters for each client and resource. rota has one order of sites for each client, in which a service skips the sites where it
// has no endpoint. So the clients are divided into groups that no map tells apart, and each group gets one order that contains those of all resources. A
// resource that contradicts the others gets sites with other names.

// clientGroup has the clients with the same list in every map.
type clientGroup struct {
	members []siteClients
	order   []string // of sites
}

// sites returns the key sites, and the keys of dns that find a client. It gives the hosts of the answers their final sites.
func (g *gdnsdFile) sites(answers map[string]*gdnsdAnswer) (sites, dns object) {
	resources := slices.DeleteFunc(slices.Sorted(maps.Keys(answers)), func(r string) bool { return answers[r].order == nil })
	if len(resources) == 0 {
		return nil, nil
	}
	// Those with fewer datacenters mostly fit into the orders of those with more.
	slices.SortStableFunc(resources, func(a, b string) int { return len(answers[b].sites()) - len(answers[a].sites()) })
	var used []*geoMap
	for _, r := range resources {
		used = unique(append(used, answers[r].maps...))
	}
	groups := g.divide(used)
	var names []string
	for _, r := range resources {
		for n := 1; !answers[r].fit(groups, names, n); n++ {
			g.doc.differ("A datacenter is several sites, NAME and NAME_2, where resources order it differently for the same clients. Drain each of them.")
		}
		names = unique(append(names, answers[r].sites()...))
	}
	groups = g.limitGroups(joinGroups(groups))
	dropRepeats(groups)
	return writeSites(groups, names), g.clientKeys(used)
}

// divide returns the groups of the clients that the maps name. The first has allClients.
func (g *gdnsdFile) divide(used []*geoMap) (groups []*clientGroup) {
	var named []siteClients
	for _, m := range used {
		named = slices.AppendSeq(named, maps.Keys(m.entries))
	}
	slices.SortFunc(named, compareClients)
	byLists := map[string]*clientGroup{}
	for _, c := range slices.Compact(named) {
		key := ""
		for _, m := range used {
			match := longestMatch(m.entries, c)
			key += fmt.Sprint(m.entries[match], " ")
			if m.byArea && match == allClients && c.isPublicNetwork() {
				g.doc.loseOne(c.String(), "networks of other maps get the default of the map "+m.name+", whatever their country; add them to its nets and convert again")
			}
		}
		if byLists[key] == nil {
			byLists[key] = &clientGroup{}
			groups = append(groups, byLists[key])
		}
		byLists[key].members = append(byLists[key].members, c)
	}
	return groups
}

// isPublicNetwork reports whether c is a network for which a database may have a country.
func (c siteClients) isPublicNetwork() bool {
	if c.area != "" {
		return false
	}
	block, private := clients.PrivateBlock(c.network.Addr())
	return !private || c.network.Bits() < block.Bits()
}

// compareClients sorts allClients first, then continents, other areas and networks.
func compareClients(a, b siteClients) int {
	rank := func(c siteClients) int {
		return slices.Index([]bool{c == allClients, c.area.ContinentCode() != "", c.area != "", true}, true)
	}
	return cmp.Or(rank(a)-rank(b), cmp.Compare(a.area, b.area), a.network.Compare(b.network))
}

// fit gives the sites of a the number n, and adds them to the order of each group. It changes nothing and reports false if that would change the orders
// of the known sites.
func (a *gdnsdAnswer) fit(groups []*clientGroup, known []string, n int) bool {
	rename := func(sites []string) (out []string) {
		for _, s := range sites {
			out = append(out, numbered(s, n))
		}
		return out
	}
	all, orders := rename(a.sites()), make([][]string, len(groups))
	for i, group := range groups {
		orders[i] = rename(a.order(group.members[0]))
		if !slices.Equal(among(orders[i], known), among(group.order, all)) {
			return false
		}
	}
	for i, group := range groups {
		a.stay = a.stay || len(orders[i]) < len(all)
		before := len(group.order)
		for _, site := range slices.Backward(orders[i]) {
			if at := slices.Index(group.order, site); at >= 0 {
				before = at
			} else {
				group.order = slices.Insert(group.order, before, site)
			}
		}
	}
	for i, h := range a.hosts {
		a.hosts[i].site = numbered(h.site, n)
	}
	return true
}

// joinGroups makes one of the groups with the same order.
func joinGroups(groups []*clientGroup) (out []*clientGroup) {
	byOrder := map[string]*clientGroup{}
	for _, group := range groups {
		key := strings.Join(group.order, "\x00")
		if same := byOrder[key]; same != nil {
			same.members = append(same.members, group.members...)
		} else {
			byOrder[key], out = group, append(out, group)
		}
	}
	return out
}

// limitGroups joins groups whose orders differ only at the end, until rota has a place for each.
func (g *gdnsdFile) limitGroups(groups []*clientGroup) []*clientGroup {
	length := 0
	for _, group := range groups {
		length = max(length, len(group.order))
	}
	if len(groups) <= rota.MaxPlaces {
		return groups
	}
	for len(groups) > rota.MaxPlaces {
		length--
		byStart := map[string][]string{}
		for _, group := range groups {
			start := strings.Join(group.order[:min(length, len(group.order))], "\x00")
			if byStart[start] == nil {
				byStart[start] = group.order
			}
			group.order = byStart[start]
		}
		groups = joinGroups(groups)
	}
	g.doc.lose("the maps have more than %d different orders, rota's limit. Only the first %d sites of each are as in gdnsd.", rota.MaxPlaces, length)
	return groups
}

// dropRepeats removes the members that are in the same group as the area or network around them.
func dropRepeats(groups []*clientGroup) {
	groupOf := map[siteClients]int{}
	for i, group := range groups {
		for _, c := range group.members {
			groupOf[c] = i
		}
	}
	for i, group := range groups {
		group.members = slices.DeleteFunc(group.members, func(c siteClients) bool {
			around := longestMatch(groupOf, c.wider())
			hidesAreas := c.area == "" && around == allClients || c.mayBeSubregion()
			return c != allClients && !hidesAreas && groupOf[around] == i
		})
	}
}

// writeSites gives each site the first group whose order begins with it. Any other group is a site without endpoints.
func writeSites(groups []*clientGroup, names []string) (out object) {
	for _, name := range names {
		out.add(name, object{}, "")
	}
	taken := map[string]bool{}
	for _, group := range groups {
		var serves filled
		for _, c := range slices.SortedFunc(slices.Values(group.members), compareClients) {
			serves = append(serves, c.String())
		}
		name, next := group.order[0], group.order[1:]
		if taken[name] {
			name, next = unused(name+"-clients", names), group.order
			names = append(names, name)
			out.add(name, nil, "no endpoints, only another order")
		}
		site := object{{"serves", serves, ""}}
		if len(next) > 0 {
			site.add("next", filled(next), "")
		}
		taken[name], out[slices.Index(names, name)].value = true, site
	}
	return out
}

// clientKeys returns dns.geoip and dns.ecs, of which rota has one for all maps.
func (g *gdnsdFile) clientKeys(used []*geoMap) (dns object) {
	ecs := g.ecs && slices.ContainsFunc(used, func(m *geoMap) bool { return !m.ignoreECS })
	database := ""
	for _, m := range used {
		if ecs && m.ignoreECS {
			g.doc.loseOne(m.name, "dns.ecs counts for all names, also for those of these maps with ignore_ecs")
		}
		if !m.byArea {
			continue
		}
		if database = cmp.Or(database, m.database); m.database != database {
			g.doc.loseOne(m.database, "rota has one database for all maps, and only a city database has regions; it reads "+database+" instead of")
		}
	}
	if database != "" {
		dns.add("geoip", quote(g.geoipPath(database)), "")
		if !path.IsAbs(g.geoipPath(database)) {
			g.doc.change("dns.geoip is a relative path: correct it if you move this file.")
		}
	}
	dns.add("ecs", scalar(fmt.Sprint(ecs)), "")
	g.doc.differ("rota ignores a private client subnet from a public resolver, and does not look for IPv4 in Teredo, SIIT and ::/96 addresses.")
	return dns
}
