package migrate

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"
)

// maxDatacenters is the most that a resource may have, also through others.
const maxDatacenters = 1000

// metaResource is a resource of metafo or geoip: other resources as datacenters, of which a client gets the first that is up.
type metaResource struct {
	*tree
	plugin, name string
}

func (r metaResource) String() string { return r.plugin + "!" + r.name }

// withDefaults returns t with the keys of above that it lacks, and without the keys in except.
func withDefaults(t, above *tree, except ...string) *tree {
	out := *t
	out.pairs = slices.Clone(t.pairs)
	for _, p := range cmp.Or(above, &tree{}).pairs {
		if t.get(p.key) == nil {
			out.pairs = append(out.pairs, p)
		}
	}
	out.pairs = slices.DeleteFunc(out.pairs, func(p pair) bool { return slices.Contains(except, p.key) })
	return &out
}

// meta converts a resource, or only one of its datacenters. They become priorities if all clients have the same order, and otherwise sites.
func (g *gdnsdFile) meta(r metaResource, only string) (*gdnsdAnswer, error) {
	if only != "" {
		return g.datacenter(r, only)
	}
	m, orders, err := g.orders(r)
	if err != nil {
		return nil, err
	}
	names := unique(slices.Concat(orders...))
	if len(names) == 1 {
		return g.datacenter(r, names[0])
	}
	a := &gdnsdAnswer{inOrder: true, together: true}
	if slices.ContainsFunc(orders, func(o []string) bool { return !slices.Equal(o, orders[0]) }) {
		a.maps = []*geoMap{m}
	}
	parts := make([]*gdnsdAnswer, len(names))
	for i, name := range names {
		if parts[i], err = g.datacenter(r, name); err != nil {
			return nil, err
		}
		if part := parts[i]; part.inOrder && !part.together && part.hasBothFamilies() {
			g.doc.loseOne(r.String(), "IPv4 and IPv6 of a simplefo datacenter go to the secondary together, in")
		}
		g.setThreshold(a, parts[i].below)
		a.one, a.maps = a.one || parts[i].one, append(a.maps, parts[i].maps...)
	}
	if len(a.maps) == 0 {
		for _, part := range parts {
			g.addPriorities(a, part)
		}
		return a, nil
	}
	sitesOf := map[string]func(siteClients) []string{}
	for i, name := range names {
		sitesOf[name] = g.addSites(a, parts[i], name)
	}
	a.order = func(c siteClients) (sites []string) {
		for _, name := range orders[m.find(c)] {
			sites = append(sites, sitesOf[name](c)...)
		}
		return unique(sites)
	}
	return a, nil
}

// orders returns the map of a resource, and for each list of the map the datacenters that the resource tries.
func (g *gdnsdFile) orders(r metaResource) (*geoMap, [][]string, error) {
	m, err := g.mapOf(r)
	if err != nil {
		return nil, nil, err
	}
	skip, err := g.boolean(r.tree, "skip_first")
	if err != nil {
		return nil, nil, err
	}
	partial, err := g.boolean(r.tree, "undefined_datacenters_ok")
	if err != nil {
		return nil, nil, err
	}
	var defined []string
	for _, p := range cmp.Or(r.get("dcmap"), &tree{}).pairs {
		if !slices.Contains(m.datacenters, p.key) {
			return nil, nil, g.source.errorf(p.line, "%s has no datacenter %q; it has %s", r, p.key, strings.Join(m.datacenters, ", "))
		}
		defined = append(defined, p.key)
	}
	for _, name := range m.datacenters {
		if len(defined) == 0 || !partial && !slices.Contains(defined, name) {
			return nil, nil, g.source.errorf(r.line, "the dcmap of %s has no %q", r, name)
		}
	}
	var orders [][]string
	for _, all := range m.lists {
		order := among(all, defined)
		if len(order) == 0 {
			g.doc.loseOne(r.String(), "clients without a datacenter got an empty answer, and now get the first of `datacenters` that is up, from")
			order = among(m.datacenters, defined)
		} else if skip && len(order) > 1 {
			order = order[1:]
		}
		orders = append(orders, order)
	}
	return m, orders, nil
}

// datacenter converts an entry of dcmap: a reference, a CNAME, addresses, or the configuration for another plugin.
func (g *gdnsdFile) datacenter(r metaResource, name string) (*gdnsdAnswer, error) {
	t, plugin := r.get("dcmap", name), cmp.Or(r.str("plugin"), "multifo")
	if t == nil {
		return nil, errNoResource
	}
	if g.datacenters++; g.datacenters > maxDatacenters {
		return nil, g.source.errorf(t.line, "%s leads to more than %d datacenters: resources refer to each other", r, maxDatacenters)
	}
	switch _, alias, _ := gdnsdTarget(t.text); {
	case strings.HasPrefix(t.text, "%") || strings.HasPrefix(t.text, "!"):
		other, resource, _ := strings.Cut(strings.TrimPrefix(t.text, "%"), "!")
		a, err := g.answer(cmp.Or(other, plugin), resource)
		if errors.Is(err, errNoResource) {
			err = g.source.errorf(t.line, "%s asks for %s, which the configuration does not have", r, t.text)
		}
		return a, err
	case t.kind == yaml.ScalarNode && alias:
		return g.single(t, r.tree)
	case t.kind == yaml.MappingNode:
		plugin = cmp.Or(t.str("plugin"), plugin)
	default:
		plugin = "multifo"
	}
	own := []string{"map", "dcmap", "skip_first", "undefined_datacenters_ok"}
	if plugin != "metafo" {
		own = append(own, "datacenters")
	}
	return g.resource(plugin, r.name+"/"+name, withDefaults(t, withDefaults(r.tree, nil, own...), "plugin"), "")
}

// addPriorities adds the hosts of a datacenter after those that a has.
func (g *gdnsdFile) addPriorities(a, part *gdnsdAnswer) {
	last := 0
	for _, h := range a.hosts {
		last = max(last, h.priority)
	}
	for _, h := range part.hosts {
		h.priority += last
		g.addHost(a, h)
	}
}

// addSites adds a datacenter as one site, or with the sites that it has. The result gives their order for some clients.
func (g *gdnsdFile) addSites(a, part *gdnsdAnswer, name string) func(siteClients) []string {
	renamed := map[string]string{}
	for _, old := range part.sites() {
		hosts, sites := part.hostsAt(old), a.sites()
		if i := slices.IndexFunc(sites, func(s string) bool { return slices.EqualFunc(a.hostsAt(s), hosts, sameButSite) }); i >= 0 {
			renamed[old] = sites[i]
			continue
		}
		site := unused(siteName(cmp.Or(old, name)), sites)
		for _, h := range hosts {
			h.site = site
			if at := g.addHost(a, h); renamed[old] != site {
				renamed[old] = at
			}
		}
	}
	return func(c siteClients) (sites []string) {
		if part.order == nil {
			return []string{renamed[""]}
		}
		for _, old := range part.order(c) {
			sites = append(sites, renamed[old])
		}
		return sites
	}
}

// addHost adds a host unless a has its address, and returns the site of the address.
func (g *gdnsdFile) addHost(a *gdnsdAnswer, h gdnsdHost) string {
	if i := slices.IndexFunc(a.hosts, func(o gdnsdHost) bool { return o.address == h.address }); i >= 0 {
		g.doc.loseOne(h.address, "an endpoint that several datacenters of a resource share is only in the first")
		return a.hosts[i].site
	}
	a.hosts = append(a.hosts, h)
	return h.site
}

func sameButSite(a, b gdnsdHost) bool {
	return a.address == b.address && a.weight == b.weight && a.priority == b.priority && slices.Equal(a.types, b.types)
}

func (a *gdnsdAnswer) sites() (names []string) {
	for _, h := range a.hosts {
		names = append(names, h.site)
	}
	return unique(names)
}

func (a *gdnsdAnswer) hostsAt(site string) []gdnsdHost {
	return slices.DeleteFunc(slices.Clone(a.hosts), func(h gdnsdHost) bool { return h.site != site })
}

// siteName avoids the names that rota refuses.
func siteName(datacenter string) string {
	if datacenter == "" || datacenter == "default" {
		return "default-site"
	}
	return strings.ReplaceAll(datacenter, "+", "-")
}

// numbered returns name, name_2, name_3 and so on. Datacenters often have names such as dc-2.
func numbered(name string, n int) string {
	if n == 1 {
		return name
	}
	return name + "_" + strconv.Itoa(n)
}

// unused returns name, with a number if it is taken.
func unused(name string, taken []string) string {
	n := 1
	for slices.Contains(taken, numbered(name, n)) {
		n++
	}
	return numbered(name, n)
}

// unique returns the items in the order in which they first appear.
func unique[T comparable](items []T) (out []T) {
	seen := map[T]bool{}
	for _, item := range items {
		if !seen[item] {
			seen[item], out = true, append(out, item)
		}
	}
	return out
}

// among returns those of the names that are in set.
func among(names, set []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(n string) bool { return !slices.Contains(set, n) })
}
