package migrate

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"
)

// gdnsdAnswer is what a resource of a plugin answers.
type gdnsdAnswer struct {
	hosts    []gdnsdHost
	below    string // up_thresh of all hosts
	inOrder  bool   // uses the first that works, not all
	together bool   // leaves a datacenter if one address family fails
	one      bool   // only one address is in an answer
	static   bool   // its only host needs no service

	// Only if the answer depends on the client. Then each host has a site.
	order func(siteClients) []string // of the sites; never empty
	maps  []*geoMap                  // that order uses
	stay  bool                       // an order lacks a site
}

type gdnsdHost struct {
	address  string // of an alias: its name, without the last dot
	alias    bool
	site     string
	weight   int // 0: not given
	priority int // within its site, from 1
	types    []string
	ignore   bool // ignore_health
}

func (h gdnsdHost) recordType() string {
	switch {
	case h.alias:
		return "CNAME"
	case strings.Contains(h.address, ":"):
		return "AAAA"
	}
	return "A"
}

func (a *gdnsdAnswer) hasBothFamilies() bool {
	has := func(kind string) bool {
		return slices.ContainsFunc(a.hosts, func(h gdnsdHost) bool { return h.recordType() == kind })
	}
	return has("A") && has("AAAA")
}

// inherited are the settings that a plugin passes on to its resources, and these to their addresses.
type inherited struct {
	types  []string
	below  string
	multi  bool
	ignore bool // ignore_health
}

// noEquivalent is the reason why a valid resource cannot be converted.
type noEquivalent string

func (e noEquivalent) Error() string { return string(e) }

var errNoResource = errors.New("no such resource")

// answer converts a resource by its name.
func (g *gdnsdFile) answer(plugin, resource string) (*gdnsdAnswer, error) {
	t, datacenter := g.plugins.get(plugin), ""
	switch plugin {
	case "multifo", "simplefo", "weighted", "static":
		t = t.get(resource)
	case "metafo", "geoip":
		resource, datacenter, _ = strings.Cut(resource, "/")
		t = t.get("resources", resource)
	case "null", "reflect": // they need no configuration
		t = &tree{}
	}
	if t == nil {
		return nil, errNoResource
	}
	return g.resource(plugin, resource, t, datacenter)
}

// resource converts the configuration of a resource, or of only one of its datacenters.
func (g *gdnsdFile) resource(plugin, name string, t *tree, datacenter string) (*gdnsdAnswer, error) {
	switch plugin {
	case "metafo", "geoip":
		return g.meta(metaResource{withDefaults(t, g.plugins.get(plugin), "resources", "maps"), plugin, name}, datacenter)
	case "static":
		return g.single(t, nil)
	case "multifo", "simplefo", "weighted":
		in, err := g.inherit(inherited{types: []string{"up"}, below: "50%"}, g.plugins.get(plugin))
		if err != nil {
			return nil, err
		}
		a := &gdnsdAnswer{inOrder: plugin == "simplefo"}
		if err = g.group(a, plugin, t, in); err == nil && len(a.hosts) == 0 {
			err = noEquivalent("a resource has no addresses")
		}
		return a, err
	}
	return nil, noEquivalent("rota has no plugin " + plugin)
}

// single converts one address or CNAME, with the service types in settings.
func (g *gdnsdFile) single(t, settings *tree) (*gdnsdAnswer, error) {
	address, alias, ok := gdnsdTarget(t.text)
	if !ok {
		return nil, g.source.errorf(t.line, "this is %s; want an IP address%s", t, orAlias)
	}
	in, err := g.inherit(inherited{types: []string{"up"}}, settings)
	return &gdnsdAnswer{hosts: []gdnsdHost{{address: address, alias: alias, priority: 1, types: in.types}}, static: true}, err
}

const orAlias = ", or a name that ends with a dot"

// gdnsdTarget reads an address, or the target of a CNAME.
func gdnsdTarget(text string) (address string, alias, ok bool) {
	if a, err := netip.ParseAddr(text); err == nil {
		return a.String(), false, true
	}
	name, absolute := strings.CutSuffix(strings.ToLower(text), ".")
	return name, true, absolute && name != ""
}

var (
	inheritedKeys = []string{"service_types", "up_thresh", "multi", "ignore_health"}
	familyKeys    = []string{"addrs_v4", "addrs_v6"}
)

// inherit returns the settings of t with those that it gets from above.
func (g *gdnsdFile) inherit(in inherited, t *tree) (inherited, error) {
	if t == nil {
		return in, nil
	}
	for _, p := range t.pairs {
		switch p.key {
		case "service_types":
			in.types = nil
			for _, i := range p.value.list() {
				if g.types[i.text] == nil {
					return in, g.source.errorf(i.line, "there is no service type %s", i)
				}
				in.types = append(in.types, i.text)
			}
		case "up_thresh":
			share, err := strconv.ParseFloat(p.value.text, 64)
			if err != nil || !(share > 0 && share <= 1) {
				return in, g.source.errorf(p.line, "up_thresh is %s; want a share such as 0.5", p.value)
			}
			in.below = strconv.FormatFloat(share*100, 'f', 2, 64)
			in.below = strings.TrimSuffix(strings.TrimRight(in.below, "0"), ".") + "%"
		case "multi":
			in.multi = strings.EqualFold(p.value.text, "true")
		case "ignore_health":
			in.ignore = strings.EqualFold(p.value.text, "true")
		}
	}
	return in, nil
}

// group adds the hosts of a resource of simplefo, multifo or weighted.
func (g *gdnsdFile) group(a *gdnsdAnswer, plugin string, t *tree, in inherited) error {
	in, err := g.inherit(in, t)
	if err != nil {
		return err
	}
	families := []*tree{t}
	if t.get("addrs_v4") != nil || t.get("addrs_v6") != nil {
		families = nil
		for _, key := range familyKeys {
			if f := t.get(key); f != nil {
				families = append(families, f)
			}
		}
	}
	for _, f := range families {
		in, err := g.inherit(in, f)
		if err != nil {
			return err
		}
		g.setThreshold(a, in.below)
		if err := g.addresses(a, plugin, f, in); err != nil {
			return err
		}
	}
	return nil
}

func (g *gdnsdFile) setThreshold(a *gdnsdAnswer, below string) {
	if a.below = cmp.Or(a.below, below); below != "" && below != a.below {
		g.doc.lose("where up_thresh differs within a resource, rota has one share for all: the first.")
	}
}

// addresses adds those of one family.
func (g *gdnsdFile) addresses(a *gdnsdAnswer, plugin string, f *tree, in inherited) error {
	entries := slices.DeleteFunc(slices.Clone(f.pairs), func(p pair) bool { return slices.Contains(inheritedKeys, p.key) })
	for i, item := range f.list() {
		entries = append(entries, pair{strconv.Itoa(i + 1), item.line, item})
	}
	if plugin == "simplefo" {
		if len(entries) != 2 || f.get("primary") == nil || f.get("secondary") == nil {
			return g.source.errorf(f.line, "a resource of simplefo has the addresses primary and secondary")
		}
		slices.SortFunc(entries, func(a, b pair) int { return strings.Compare(a.key, b.key) })
	}
	for i, e := range entries {
		h := gdnsdHost{address: e.value.text, priority: 1, types: in.types, ignore: in.ignore}
		switch {
		case plugin == "simplefo":
			h.priority += i
		case plugin == "weighted":
			if e.value.kind == yaml.MappingNode {
				return noEquivalent("rota has no groups of addresses that are chosen together")
			}
			if len(e.value.items) != 2 {
				return g.source.errorf(e.line, "%s is %s; want [ADDRESS, WEIGHT]", e.key, vscfText(e.value))
			}
			weight, err := g.number(pair{e.key, e.line, e.value.items[1]}, 1, 1<<20)
			if err != nil {
				return err
			}
			h.address, h.weight = e.value.items[0].text, weight
		}
		var ok bool
		if h.address, h.alias, ok = gdnsdTarget(h.address); !ok || h.alias && plugin != "weighted" {
			return g.source.errorf(e.line, "%s is %s; want an IP address%s", e.key, vscfText(e.value), map[string]string{"weighted": orAlias}[plugin])
		}
		if plugin == "weighted" && !h.alias {
			if a.one = !in.multi; in.multi {
				g.doc.lose("with multi, gdnsd left addresses of less weight out of some answers. In rota all are in each answer, and the weight only decides how often one is first.")
			}
		}
		if again := slices.IndexFunc(a.hosts, func(o gdnsdHost) bool { return o.address == h.address }); again >= 0 {
			a.hosts[again].weight += h.weight
			g.doc.differ("%s is in a resource more than once; here it is one endpoint.", h.address)
			continue
		}
		a.hosts = append(a.hosts, h)
	}
	if slices.ContainsFunc(a.hosts, func(h gdnsdHost) bool { return h.weight != a.hosts[0].weight }) {
		g.doc.differ("up_thresh of a weighted resource was a share of all weight: with a heavy address down, gdnsd answered with all again, also with that one. For rota it is a share of the addresses.")
	}
	g.scale(a)
	return nil
}

// scale keeps the weights within rota's limit.
func (g *gdnsdFile) scale(a *gdnsdAnswer) {
	const most = 65535
	heaviest := 0
	for _, h := range a.hosts {
		heaviest = max(heaviest, h.weight)
	}
	if heaviest <= most {
		return
	}
	for i, h := range a.hosts {
		a.hosts[i].weight = max(1, h.weight*most/heaviest)
	}
	g.doc.differ("Weights above %d are scaled down, with all others of their resource.", most)
}
