package migrate

import (
	"cmp"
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
	*source
	doc     *document
	plugins *tree
	types   map[string]*serviceType
	minTTL  int // in seconds
}

// serviceType is how gdnsd checks an address.
type serviceType struct {
	check    bool          // false: rota has no check for it
	constant bool          // the state never changes
	lasting  time.Duration // until an address that is up can be down
}

// gdnsdAnswer is what a plugin answers.
type gdnsdAnswer struct {
	hosts    []gdnsdHost
	below    string // up_thresh of all hosts
	inOrder  bool   // uses the first that works, not all
	one      bool   // only one address is in an answer
	fallback string // a CNAME if all are down
	static   string // a record that never changes
}

type gdnsdHost struct {
	address  string
	weight   int // 0: not given
	priority int // from 1
	types    []string
}

// inherited are the settings that a plugin passes on to its resources, and these to their addresses.
type inherited struct {
	types  []string
	below  string
	multi  bool
	ignore bool // ignore_health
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
	g := &gdnsdFile{source: s, doc: &document{head: []string{"From gdnsd. rota answers the queries itself."}}, plugins: root.get("plugins"), types: map[string]*serviceType{}, minTTL: 5}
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
	services := object{}
	for _, z := range zones {
		if err := g.services(z, &services); err != nil {
			return err
		}
	}
	dns, out := object{}, object{}
	if listen != nil {
		dns.add("listen", listen, "")
	}
	for _, z := range zones {
		out.add(z.name, object{{"ttl", span(time.Duration(z.ttl) * time.Second), ""}, {"records", block(z.static), ""}}, "")
		for _, name := range z.foreign {
			g.doc.lose("the records of %s are left out, because the name is outside the zone %s. Resolvers ask its own zone for them.", name, z.name)
		}
		if z.limited {
			g.doc.lose("$ADDR_LIMIT_V4 and _V6 have no equivalent in a zone: `policy: {answers: N}` at a service limits its addresses.")
		}
	}
	dns.add("zones", out, "")
	d := g.doc
	d.fields.add("dns", dns, "")
	if len(checks) > 0 {
		d.fields.add("checks", checks, "service_types")
	}
	d.fields.add("safety", object{{"on_all_down", scalar("all"), ""}, {"min_hold", scalar("0s"), ""}}, "as in gdnsd: with too few up, all answer, and an address returns as soon as it is up")
	d.fields.add("services", services, "")
	if len(checks) > 0 {
		d.differ("The numbers of failures and successes, and the time between them, are those of gdnsd: by its defaults an address leaves after 100 seconds, and returns after 200. For rota's 10 to 15 seconds, remove rise, ok, fall, fast_interval and slow_interval.")
	}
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
				return 0, nil, g.errorf(a.line, "listen has %s; want an IP address, with or without a port", a)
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
		return 0, g.errorf(p.line, "%s is %s; want a whole number from %d to %d", p.key, p.value, least, most)
	}
	return n, nil
}

// zones reads the zone files: those that were given, or the folder beside the configuration, as gdnsd does.
func (g *gdnsdFile) zones(ttl int) ([]*gdnsdZone, error) {
	places := g.args
	if len(places) == 0 {
		places = []string{path.Join(path.Dir(g.name), "zones")}
	}
	var out []*gdnsdZone
	seen := map[string]bool{}
	for _, place := range places {
		files, err := g.list(place)
		if err != nil {
			return nil, g.errorf(0, "the zone files say which names there are: %v; give the files or their folder after the configuration", err)
		}
		for _, name := range files {
			file, err := g.file(name)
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
		return nil, g.errorf(0, "there is no zone file in %s; give the files or their folder after the configuration", strings.Join(places, ", "))
	}
	return out, nil
}

// checks turns service_types into checks.
func (g *gdnsdFile) checks(t *tree) (object, error) {
	g.types["up"] = &serviceType{constant: true}
	g.types["down"] = &serviceType{constant: true}
	out := object{}
	if t == nil {
		return out, nil
	}
	for _, p := range t.pairs {
		if p.value.kind != yaml.MappingNode {
			return nil, g.errorf(p.line, "the service type %s is %s; want { plugin => … }", p.key, p.value)
		}
		number := map[string]int{"up_thresh": 20, "ok_thresh": 10, "down_thresh": 10, "interval": 10, "timeout": 0, "port": 0}
		for _, s := range p.value.pairs {
			if _, known := number[s.key]; !known {
				continue
			}
			n, err := g.number(s, 1, 65535)
			if err != nil {
				return nil, err
			}
			number[s.key] = n
		}
		if number["timeout"] == 0 {
			number["timeout"] = max(1, number["interval"]/2)
		}
		check, err := g.check(p, number)
		if err != nil {
			return nil, err
		}
		kind := &serviceType{check: check != nil, constant: check == nil, lasting: time.Duration(number["down_thresh"]*number["interval"]) * time.Second}
		g.types[p.key] = kind
		if check == nil {
			continue
		}
		seconds := func(n int) scalar { return span(time.Duration(n) * time.Second) }
		interval := seconds(number["interval"])
		check.add("interval", interval, "")
		check.add("timeout", seconds(number["timeout"]), "")
		check.add("fast_interval", interval, "")
		check.add("slow_interval", interval, "")
		for _, key := range []struct{ new, old string }{{"rise", "up_thresh"}, {"ok", "ok_thresh"}, {"fall", "down_thresh"}} {
			check.add(key.new, scalar(strconv.Itoa(number[key.old])), "")
		}
		out.add(p.key, check, "")
	}
	return out, nil
}

// check returns what is checked, or nil if rota has no equivalent.
func (g *gdnsdFile) check(p pair, number map[string]int) (object, error) {
	t := p.value
	known := []string{"plugin", "up_thresh", "ok_thresh", "down_thresh", "interval", "timeout"}
	var out object
	plugin := t.str("plugin")
	switch plugin {
	case "http_status", "": // without a plugin, old versions used this one
		known = append(known, "port", "url_path", "vhost", "ok_codes")
		out.add("type", scalar("http"), "")
		if n := number["port"]; n != 0 {
			out.add("port", scalar(strconv.Itoa(n)), "")
		}
		if v := t.str("url_path"); v != "" {
			out.add("path", quote(v), "")
		}
		if v := t.str("vhost"); v != "" {
			out.add("host", quote(v), "")
		} else {
			out.add("host", quote("{}"), "")
			g.doc.differ("Without vhost, gdnsd sent no Host header. rota always sends one, here the address.")
		}
		codes := list{scalar("200")}
		if v := t.get("ok_codes"); v != nil {
			codes = nil
			for _, c := range v.list() {
				n, err := g.number(pair{"ok_codes", c.line, c}, 100, 999)
				if err != nil {
					return nil, err
				}
				codes = append(codes, scalar(strconv.Itoa(n)))
			}
		}
		out.add("status", codes, "")
		out.add("body", scalar("ignore"), "")
	case "tcp_connect":
		known = append(known, "port")
		if number["port"] == 0 {
			return nil, g.errorf(p.line, "the service type %s has no port", p.key)
		}
		out.add("type", scalar("tcp"), "")
		out.add("port", scalar(strconv.Itoa(number["port"])), "")
	case "extmon":
		known = append(known, "cmd", "direct", "max_proc")
		cmd := t.get("cmd")
		if cmd == nil || len(cmd.list()) == 0 {
			return nil, g.errorf(p.line, "the service type %s has no cmd", p.key)
		}
		command := list{scalar("/bin/sh"), scalar("-c"), quote(`"$@" || exit 2`), scalar("sh")}
		for _, word := range cmd.list() {
			command = append(command, quote(strings.ReplaceAll(word.text, "%%ITEM%%", "{}")))
		}
		out.add("type", scalar("exec"), "")
		out.add("command", command, "")
		if strings.EqualFold(t.str("direct"), "true") {
			number["up_thresh"], number["ok_thresh"], number["down_thresh"] = 1, 1, 1
		}
		g.doc.differ("For gdnsd every exit code but 0 was a failure. For rota 1 is a warning, so the shell in `command` makes 2 of them. At most 32 commands run at once.")
	case "extfile":
		g.doc.lose("the service type %s has no equivalent, so it is not checked: %s. Instead of the file, the monitoring can tell rota: `rota drain` and `rota ready`, or a check of type agent with `rota report`.", p.key, vscfText(t))
		return nil, nil
	case "static", "null":
		if plugin == "static" && strings.EqualFold(t.str("state"), "up") {
			return nil, nil
		}
		g.doc.lose("the service type %s always has the same state and is not checked: %s. `rota drain` takes an address out.", p.key, vscfText(t))
		return nil, nil
	default:
		g.doc.lose("the service type %s has no equivalent, so it is not checked: %s.", p.key, vscfText(t))
		return nil, nil
	}
	for _, s := range t.pairs {
		if !slices.Contains(known, s.key) {
			return nil, g.errorf(s.line, "gdnsd's service types with the plugin %s have no key %q; they have %s", plugin, s.key, strings.Join(known, ", "))
		}
	}
	return out, nil
}

// services writes a service for each dynamic record of a zone.
func (g *gdnsdFile) services(z *gdnsdZone, out *object) error {
	first := map[string]int{} // services by what they answer with, for names that share it
	for _, r := range z.dynamic {
		old := r.plugin + "!" + r.resource
		a, why, err := g.answer(r.plugin, r.resource)
		if err != nil {
			return err
		}
		if a == nil && why == "" {
			return r.file.errorf(r.line, "%s asks for %s, which the configuration does not have", r.name, old)
		}
		if a != nil && len(a.hosts) == 0 && a.static == "" {
			why = "it has no addresses"
		}
		if why != "" {
			g.doc.lose("%s (%s) gets no answer: %s", r.name, old, why)
			continue
		}
		if a.static != "" {
			z.static = append(z.static, fmt.Sprintf("%s. %d %s", r.name, r.most, a.static))
			continue
		}
		service := g.service(a, r)
		text, _ := flow(service)
		if i, again := first[text]; again {
			before := &(*out)[i]
			a, isAnchored := before.value.(anchored)
			if !isAnchored {
				a = anchored{"service" + strconv.Itoa(i+1), before.value}
				before.value = a
			}
			out.add(r.name, scalar("*"+a.name), r.kind+" "+old)
			continue
		}
		first[text] = len(*out)
		out.add(r.name, service, r.kind+" "+old)
	}
	return nil
}

// service writes the endpoints and what differs from rota's defaults.
func (g *gdnsdFile) service(a *gdnsdAnswer, r dynamicRecord) object {
	ttl := time.Duration(r.most) * time.Second
	used := func(h gdnsdHost) list {
		out := list{}
		for _, name := range h.types {
			kind := g.types[name]
			if !kind.constant {
				ttl = min(ttl, max(kind.lasting, time.Duration(r.least)*time.Second))
			}
			if kind.check && !slices.Contains(out, value(quote(name))) {
				out = append(out, quote(name))
			}
		}
		return out
	}
	same := !slices.ContainsFunc(a.hosts, func(h gdnsdHost) bool { return !slices.Equal(h.types, a.hosts[0].types) })
	var endpoints list
	for _, h := range a.hosts {
		o := object{{"address", quote(h.address), ""}}
		if h.priority > 1 {
			o.add("priority", scalar(strconv.Itoa(h.priority)), "")
		}
		if h.weight > 0 {
			o.add("weight", scalar(strconv.Itoa(h.weight)), "")
		}
		if checks := used(h); !same {
			o.add("checks", checks, "")
		}
		if len(o) == 1 {
			endpoints = append(endpoints, quote(h.address))
		} else {
			endpoints = append(endpoints, o)
		}
	}
	service := object{{"endpoints", endpoints, ""}}
	if checks := used(a.hosts[0]); same && len(checks) > 0 {
		service.add("checks", checks, "")
	}
	service.add("ttl", span(max(ttl, time.Duration(g.minTTL)*time.Second)), "")
	if a.one {
		service.add("policy", object{{"answers", scalar("1"), ""}}, "")
	}
	safety := object{}
	if a.below != "" && a.below != "50%" {
		safety.add("fail_open_below", scalar(a.below), "")
	}
	switch {
	case a.fallback != "":
		safety.add("on_all_down", scalar("fallback"), "")
		safety.add("fallback", object{{"cname", quote(a.fallback), ""}}, "")
	case a.inOrder:
		safety.add("on_all_down", scalar("keep"), "")
		g.doc.differ("If all addresses of a simplefo or metafo resource are down, gdnsd answered with the first. rota keeps the last answer.")
	}
	if len(safety) > 0 {
		service.add("safety", safety, "")
	}
	return service
}

// answer returns what a resource of a plugin answers, or why rota has no equivalent. Both are empty if there is no such resource.
func (g *gdnsdFile) answer(plugin, resource string) (*gdnsdAnswer, string, error) {
	name, part, _ := strings.Cut(resource, "/") // metafo!resource/datacenter
	config := g.plugins.get(plugin)
	switch plugin {
	case "null", "reflect":
		return nil, "rota has no plugin " + plugin + ", which is for tests.", nil
	case "multifo", "simplefo", "weighted", "static":
		name = resource
	case "metafo", "geoip":
		config = config.get("resources")
	default:
		if config == nil {
			return nil, "", nil
		}
		return nil, fmt.Sprintf("rota has no plugin %s: %s", plugin, vscfText(config)), nil
	}
	t := config.get(name)
	if t == nil {
		return nil, "", nil
	}
	text := vscfText(t)
	in, err := g.inherit(inherited{types: []string{"up"}, below: "50%"}, config)
	if err != nil {
		return nil, "", err
	}
	switch plugin {
	case "static":
		if a, err := netip.ParseAddr(t.text); err == nil && a.Is4() {
			return &gdnsdAnswer{static: "A " + a.String()}, "", nil
		} else if err == nil {
			return &gdnsdAnswer{static: "AAAA " + a.String()}, "", nil
		}
		return &gdnsdAnswer{static: "CNAME " + plainZoneText(strings.TrimSuffix(t.text, ".")) + "."}, "", nil
	case "geoip":
		if part != "" { // one datacenter, wherever the client is
			return g.metafo(t, g.plugins.get(plugin), part)
		}
		return nil, "the maps of geoip are not converted. A service with a `priority` for each datacenter gives all clients the first that is up: " + text, nil
	case "metafo":
		return g.metafo(t, g.plugins.get(plugin), part)
	}
	a := &gdnsdAnswer{inOrder: plugin == "simplefo"}
	why, err := g.group(a, plugin, t, in, 1)
	if why != "" {
		return nil, why + ": " + text, err
	}
	return a, "", err
}

var (
	inheritedKeys = []string{"service_types", "up_thresh", "multi", "ignore_health"}
	familyKeys    = []string{"addrs_v4", "addrs_v6"}
)

// inherit returns the settings of t with those that it gets from above.
func (g *gdnsdFile) inherit(in inherited, t *tree) (inherited, error) {
	for _, p := range t.pairs {
		switch p.key {
		case "service_types":
			in.types = nil
			for _, i := range p.value.list() {
				if g.types[i.text] == nil {
					return in, g.errorf(i.line, "there is no service type %s", i)
				}
				in.types = append(in.types, i.text)
			}
		case "up_thresh":
			share, err := strconv.ParseFloat(p.value.text, 64)
			if err != nil || !(share > 0 && share <= 1) {
				return in, g.errorf(p.line, "up_thresh is %s; want a share such as 0.5", p.value)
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

// group adds the addresses of a resource, or says why rota has no equivalent.
func (g *gdnsdFile) group(a *gdnsdAnswer, plugin string, t *tree, in inherited, priority int) (string, error) {
	in, err := g.inherit(in, t)
	if err != nil {
		return "", err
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
			return "", err
		}
		if a.below != "" && a.below != in.below {
			g.doc.lose("where up_thresh differs within a resource, rota has one share for all: the first.")
		} else {
			a.below = in.below
		}
		if in.ignore {
			in.types = []string{"up"}
			g.doc.differ("Addresses with ignore_health have no check, because they are always in the answer.")
		}
		if slices.Contains(in.types, "down") {
			g.doc.lose("addresses with the service type down are in the answer. `rota drain` takes an address out.")
		}
		if why, err := g.addresses(a, plugin, f, in, priority); why != "" || err != nil {
			return why, err
		}
	}
	return "", nil
}

// addresses adds those of one family.
func (g *gdnsdFile) addresses(a *gdnsdAnswer, plugin string, f *tree, in inherited, priority int) (string, error) {
	entries := slices.DeleteFunc(slices.Clone(f.pairs), func(p pair) bool { return slices.Contains(inheritedKeys, p.key) })
	for i, item := range f.list() {
		entries = append(entries, pair{strconv.Itoa(i + 1), item.line, item})
	}
	if plugin == "simplefo" {
		if len(entries) != 2 || f.get("primary") == nil || f.get("secondary") == nil {
			return "", g.errorf(f.line, "a resource of simplefo has the addresses primary and secondary")
		}
		slices.SortFunc(entries, func(a, b pair) int { return strings.Compare(a.key, b.key) })
	}
	for i, e := range entries {
		h := gdnsdHost{address: e.value.text, priority: priority, types: in.types}
		switch {
		case plugin == "simplefo":
			h.priority += i
		case plugin == "weighted":
			if e.value.kind == yaml.MappingNode {
				return "rota has no groups of addresses that are chosen together", nil
			}
			if len(e.value.items) != 2 {
				return "", g.errorf(e.line, "%s is %s; want [ADDRESS, WEIGHT]", e.key, vscfText(e.value))
			}
			weight, err := g.number(pair{e.key, e.line, e.value.items[1]}, 1, 1<<20)
			if err != nil {
				return "", err
			}
			h.address, h.weight = e.value.items[0].text, weight
			if a.one = !in.multi; in.multi {
				g.doc.lose("with multi, gdnsd left addresses of less weight out of some answers. In rota all are in each answer, and the weight only decides how often one is first.")
			}
		}
		address, err := netip.ParseAddr(h.address)
		if err != nil {
			if plugin == "weighted" && strings.HasSuffix(h.address, ".") {
				return "rota answers with addresses, not with one of several CNAMEs", nil
			}
			return "", g.errorf(e.line, "%s is %s; want an IP address", e.key, vscfText(e.value))
		}
		h.address = address.String()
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
	return "", nil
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

// metafo writes the datacenters of a resource as priorities, or only the one that part names.
func (g *gdnsdFile) metafo(t, config *tree, part string) (*gdnsdAnswer, string, error) {
	text := vscfText(t)
	in, err := g.inherit(inherited{types: []string{"up"}, below: "50%"}, config)
	if err == nil {
		in, err = g.inherit(in, t)
	}
	if err != nil {
		return nil, "", err
	}
	order, dcmap := t.get("datacenters"), t.get("dcmap")
	if part != "" {
		order = &tree{line: t.line, kind: yaml.ScalarNode, text: part}
	}
	if order == nil || dcmap == nil {
		return nil, "", g.errorf(t.line, "a resource of metafo has datacenters and dcmap")
	}
	a := &gdnsdAnswer{inOrder: part == ""}
	if part == "" && strings.EqualFold(t.str("skip_first"), "true") {
		return nil, "rota has no skip_first: " + text, nil
	}
	for i, name := range order.list() {
		dc := dcmap.get(name.text)
		if dc == nil {
			return nil, "", g.errorf(name.line, "dcmap has no %s", name)
		}
		reference := dc.text != "" && strings.Contains("%!", dc.text[:1])
		if _, err := netip.ParseAddr(dc.text); err != nil && dc.kind == yaml.ScalarNode && !reference {
			if part != "" {
				a.static = "CNAME " + plainZoneText(strings.TrimSuffix(dc.text, ".")) + "."
				continue
			}
			if i < len(order.items)-1 || len(a.hosts) == 0 {
				return nil, "rota answers with a CNAME only if all addresses are down: " + text, nil
			}
			a.fallback = strings.TrimSuffix(dc.text, ".")
			continue
		}
		plugin, from := "multifo", in
		if p := cmp.Or(t.str("plugin"), config.str("plugin")); p != "" && (reference || dc.kind == yaml.MappingNode) {
			plugin = p
		}
		if reference { // %multifo!name, or !name for the default plugin
			other, resource, _ := strings.Cut(strings.TrimPrefix(dc.text, "%"), "!")
			other = cmp.Or(other, plugin)
			plugin, dc = other, g.plugins.get(other, resource)
			if dc == nil {
				return nil, "metafo in metafo has no equivalent: " + text, nil
			}
			if from, err = g.inherit(inherited{types: []string{"up"}, below: "50%"}, g.plugins.get(other)); err != nil {
				return nil, "", err
			}
		} else if p := dc.str("plugin"); p != "" {
			plugin = p
		}
		if plugin != "multifo" {
			return nil, "rota has no equivalent for datacenters of the plugin " + plugin + ": " + text, nil
		}
		dc = &tree{dc.line, dc.kind, dc.null, dc.quoted, dc.text, dc.items, slices.DeleteFunc(slices.Clone(dc.pairs), func(p pair) bool { return p.key == "plugin" })}
		if why, err := g.group(a, plugin, dc, from, i+1); why != "" || err != nil {
			return nil, why + ": " + text, err
		}
	}
	return a, "", nil
}
