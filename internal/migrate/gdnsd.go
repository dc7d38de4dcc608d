package migrate

import (
	"fmt"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"
)

// gdnsdFile is a configuration of gdnsd while it is converted.
type gdnsdFile struct {
	source  *source
	doc     *document
	plugins *tree
	types   map[string]*serviceType
	maps    map[string]*geoMap // those that were read
	minTTL  int                // in seconds
	ecs     bool               // edns_client_subnet

	datacenters int // that the current record has led to
}

func gdnsd(s *source) (*document, error) {
	root, err := s.vscf()
	if err != nil {
		return nil, err
	}
	if root.kind != yaml.MappingNode {
		return nil, s.errorf(root.line, "gdnsd's file has the keys options, service_types and plugins; this is a list")
	}
	for _, p := range root.pairs {
		if !slices.Contains([]string{"options", "service_types", "plugins"}, p.key) {
			return nil, s.errorf(p.line, "gdnsd has no key %q here; it has options, service_types and plugins", p.key)
		}
		if p.value.kind != yaml.MappingNode {
			return nil, s.errorf(p.line, "%s is %s; want { … }", p.key, p.value)
		}
	}
	g := &gdnsdFile{
		source: s, doc: &document{head: []string{"From gdnsd. rota answers the queries itself."}},
		plugins: root.get("plugins"), types: map[string]*serviceType{}, maps: map[string]*geoMap{}, minTTL: 5, ecs: true,
	}
	if g.plugins == nil {
		g.plugins = &tree{kind: yaml.MappingNode}
	}
	return g.doc, g.convert(root)
}

func (g *gdnsdFile) convert(root *tree) error {
	ttl, listen, err := g.options(root.get("options"))
	if err != nil {
		return err
	}
	checks, err := g.checks(root.get("service_types"))
	if err != nil {
		return err
	}
	zones, err := g.zones(ttl)
	if err != nil {
		return err
	}
	answers, err := g.answers(zones)
	if err != nil {
		return err
	}
	sites, clientKeys := g.sites(answers)
	services := g.services(zones, answers)
	dns, out := object{}, object{}
	if listen != nil {
		dns.add("listen", listen, "")
	}
	first := map[string]int{} // zones by their text: parked domains often share one file
	for _, z := range zones {
		text := fmt.Sprintln(z.ttl, strings.Join(z.static, "\n"))
		out.addOnce(first, text, "zone", field{z.name, object{{"ttl", span(time.Duration(z.ttl) * time.Second), ""}, {"records", block(z.static), ""}}, ""})
		for _, name := range z.foreign {
			g.doc.loseOne(name, "the records of names outside their zone are left out, because resolvers ask another zone for them")
		}
		if z.limited {
			g.doc.lose("$ADDR_LIMIT_V4 and _V6 have no equivalent in a zone: `policy: {answers: N}` at a service limits its addresses.")
		}
	}
	dns = append(dns, clientKeys...)
	dns.add("zones", out, "")
	d := g.doc
	d.fields.add("dns", dns, "")
	if len(sites) > 0 {
		d.fields.add("sites", sites, "the maps of geoip")
	}
	if len(checks) > 0 {
		d.fields.add("checks", checks, "service_types")
	}
	d.fields.add("safety", object{{"on_all_down", scalar("all"), ""}, {"min_hold", scalar("0s"), ""}}, "as in gdnsd: with too few up, all answer, and an address returns as soon as it is up")
	d.fields.add("services", services, "")
	d.differ("gdnsd lowered the TTL while an address was down or its state could change soon. rota's TTL is always the same: here it is that of gdnsd while all addresses are up.")
	d.differ("What `gdnsdctl` and the file admin_state did, `rota drain`, `rota ready` and `rota force` do: states that are forced there are not in this file.")
	return nil
}

// gdnsdTuning matches the options for gdnsd's process, sockets and statistics. Any other option that is not converted is lost.
var gdnsdTuning = regexp.MustCompile(`^(?:udp|http|zones_rfc1035)_|_(?:dir|stats|threads|timeout)$|` +
	`^(?:tcp_(?:backlog|clients_per_\w+|control|fastopen)|username|weaker_security|priority|lock_mem|plugin_search_path|max_http_clients|zones_strict_\w+)$`)

// leaveOut notes an option that is not converted.
func (g *gdnsdFile) leaveOut(p pair) {
	if gdnsdTuning.MatchString(p.key) {
		g.doc.differ("rota does not need the option %s => %s.", p.key, vscfText(p.value))
	} else {
		g.doc.lose("the option %s => %s is not converted.", p.key, vscfText(p.value))
	}
}

// options returns the default TTL of the zones, and where the name server listens; nil if on port 53 of all addresses.
func (g *gdnsdFile) options(t *tree) (ttl int, listen value, err error) {
	ttl, port := 86400, 53
	var addresses []*tree
	if t == nil {
		return ttl, nil, nil
	}
	for _, p := range t.pairs {
		switch p.key {
		case "zones_default_ttl":
			ttl, err = g.number(p, 0, 1<<31-1)
		case "min_ttl":
			g.minTTL, err = g.number(p, 0, 86400)
		case "edns_client_subnet":
			g.ecs, err = g.boolean(t, p.key)
		case "dns_port":
			port, err = g.number(p, 1, 65535)
		case "listen":
			addresses = p.value.list()
			for _, a := range p.value.pairs {
				addresses = append(addresses, &tree{line: a.line, kind: yaml.ScalarNode, text: a.key})
				for _, option := range a.value.pairs {
					g.leaveOut(option)
				}
			}
		default:
			g.leaveOut(p)
		}
		if err != nil {
			return 0, nil, err
		}
	}
	if len(addresses) == 0 || len(addresses) == 1 && addresses[0].text == "any" {
		if port == 53 {
			return ttl, nil, nil
		}
		return ttl, list{quote(fmt.Sprintf(":%d", port))}, nil
	}
	var out list
	for _, a := range addresses {
		at, err := netip.ParseAddrPort(a.text)
		if err != nil {
			address, err := netip.ParseAddr(strings.Trim(a.text, "[]"))
			if err != nil {
				return 0, nil, g.source.errorf(a.line, "listen has %s; want an IP address, with or without a port", a)
			}
			at = netip.AddrPortFrom(address, uint16(port))
		}
		out = append(out, quote(at.String()))
	}
	return ttl, out, nil
}

// list returns the items of a list. gdnsd takes a single value as a list of one.
func (t *tree) list() []*tree {
	if t.kind == yaml.ScalarNode {
		return []*tree{t}
	}
	return t.items
}

func (g *gdnsdFile) number(p pair, least, most int) (int, error) {
	n, err := strconv.Atoi(p.value.text)
	if err != nil || n < least || n > most {
		return 0, g.source.errorf(p.line, "%s is %s; want a whole number from %d to %d", p.key, p.value, least, most)
	}
	return n, nil
}

// boolean returns the value of a key, and false if t lacks it.
func (g *gdnsdFile) boolean(t *tree, key string) (bool, error) {
	switch v := t.get(key); {
	case v == nil || strings.EqualFold(v.text, "false"):
		return false, nil
	case strings.EqualFold(v.text, "true"):
		return true, nil
	default:
		return false, g.source.errorf(v.line, "%s is %s; want true or false", key, v)
	}
}

// zones reads the zone files: those that were given, or the folder beside the configuration, as gdnsd does.
func (g *gdnsdFile) zones(ttl int) ([]*gdnsdZone, error) {
	places := g.source.args
	if len(places) == 0 {
		places = []string{path.Join(path.Dir(g.source.name), "zones")}
	}
	var out []*gdnsdZone
	seen := map[string]bool{}
	for _, place := range places {
		files, err := g.source.list(place)
		if err != nil {
			return nil, g.source.errorf(0, "the zone files say which names there are: %v; give the files or their folder after the configuration", err)
		}
		for _, name := range files {
			file, err := g.source.file(name)
			if err != nil {
				return nil, err
			}
			z, err := file.gdnsdZone(ttl)
			if err != nil {
				return nil, err
			}
			if seen[z.name] {
				return nil, file.errorf(0, "the zone %s appears twice", z.name)
			}
			seen[z.name] = true
			out = append(out, z)
		}
	}
	if len(out) == 0 {
		return nil, g.source.errorf(0, "there is no zone file in %s; give the files or their folder after the configuration", strings.Join(places, ", "))
	}
	return out, nil
}
