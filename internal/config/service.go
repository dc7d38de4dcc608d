package config

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// services reads all services. names are rota's own zones, and base what a service has that says nothing.
func (b *builder) services(names []rota.Name, base rota.Service) {
	b.zones = make(map[rota.Name]bool, len(names))
	for _, n := range names {
		b.zones[n] = true
	}
	if b.inParts {
		b.beginReading()
	}
	var built []builtService
	edit := b.last.services.Edit()
	add := func(e entry) {
		name, err := parseHost(e.key)
		if e.value.kind != isMap {
			return
		}
		if err != nil { // refused before; what stands under it is judged without its name
			b.service(rota.Name(e.key), e, base, names, false)
			return
		}
		if at, twice := b.places[name]; twice {
			b.fail(e.at, "", "service %q appears twice: first at %s", name.Short(), at.as(e.at))
			b.service(name, e, base, names, false)
			return
		}
		b.places[name] = e.at
		if warning, hint := relativeName(e.key); warning != "" && !b.zones[name] {
			b.warn(e.at, hint, "service %s", warning)
		}
		v := b.service(name, e, base, names, true)
		if err := edit.Set(&v); err != nil {
			b.fail(e.at, "", "%v", err)
			return
		}
		built = append(built, builtService{name, b.part.origin(e.at)})
	}
	if b.inParts {
		b.servicesInParts(add)
	}
	for _, e := range slices.Concat(domainNames.entries(b.root.child("services")), b.lookups()) {
		add(e)
	}
	all, origins := b.withKept(edit, built)
	if b.c.packed = all; b.inParts {
		b.next.services, b.next.origins = all, origins
	}
	if all.Len() == 0 && len(b.c.Spec.Registers)+len(b.c.Kubernetes)+len(b.c.TargetFiles) == 0 {
		b.warn(b.root.get("services").placeOr(b.root.at), "write services: {NAME: {endpoints: [ADDRESS]}}", "no service is configured: there is nothing to do")
	}
	b.fallbacks()
	b.loops()
}

// endpointHost is an endpoint that is configured by host name.
type endpointHost struct {
	service, host rota.Name
	at            place
}

// loops refuses endpoints whose host name is that of a service: their addresses would be what rota has published before.
func (b *builder) loops() {
	for _, e := range b.hosts {
		_, direct := b.placeOf(e.host)
		wild := e.host.Parent().Wildcard()
		_, below := b.placeOf(wild)
		switch {
		case direct:
			b.fail(e.at, "write the endpoints of that service here, or names that rota does not publish",
				"service %q: endpoint %s is a service itself, whose addresses rota chooses", e.service.Short(), e.host.Short())
		case below:
			b.warn(e.at, "", "service %q: endpoint %s gets the addresses of service %s, unless the zone has records of that name", e.service.Short(), e.host.Short(), wild.Short())
		}
	}
}

// fallbacks refuses services whose fallback leads back to them: when all are down, nobody could follow it to an address.
func (b *builder) fallbacks() {
	next := map[rota.Name]rota.Name{}
	var names []rota.Name
	for v := range b.c.packed.Scan(hasFallback) {
		names, next[v.Name] = append(names, v.Name), v.Safety.Fallback
	}
	done := map[rota.Name]bool{}
	for _, n := range names {
		var path []rota.Name
		for next[n] != "" && !done[n] {
			done[n] = true
			path = append(path, n)
			n = next[n]
		}
		// Only a walk that met itself ends on its own path; one that met an earlier walk was spoken of then.
		if i := slices.Index(path, n); i >= 0 {
			loop := make([]string, 0, len(path)-i+1)
			for _, name := range append(path[i:], n) {
				loop = append(loop, name.Short())
			}
			at, _ := b.placeOf(n)
			b.fail(at, "name something else to fall back to", "service %q falls back to itself: %s", n.Short(), strings.Join(loop, " → "))
		}
	}
}

func hasFallback(v *rota.Service) bool { return v.Safety.Fallback != "" }

// service reads one service. Unless it is named, its name was refused and nothing is judged by it.
func (b *builder) service(name rota.Name, e entry, base rota.Service, zones []rota.Name, named bool) rota.Service {
	n := e.value
	what := fmt.Sprintf("service %q", name.Short())
	v := base
	b.common(&v, n, what, e.at)
	v.Name = name
	if named && v.Zone != "" && !name.In(v.Zone) {
		b.fail(n.get("zone").at, "", "%s is not in zone %s", what, v.Zone.Short())
	}
	s := scope{b: b, what: what, layers: []*node{n, b.root.get("defaults")}}
	if name.Label() != "*" {
		s.service = name.Short()
	}
	s.read(configuredKeys, []*node{n}, &v)
	s.own = s.checks(n) // they may be wrong though no endpoint has them
	seen := map[netip.Addr]place{}
	names := map[rota.Name]place{}
	endpoints := withFaults(n.get("endpoints"))
	for _, en := range endpoints {
		if ep, ok := s.endpoint(en); ok && ep.Name != "" {
			if at, twice := names[ep.Name]; twice {
				b.fail(en.at, "", "service %q: endpoint %s appears twice in the list: first at %s", name.Short(), ep.Name.Short(), at.as(en.at))
				continue
			}
			names[ep.Name] = en.at
			if warning, hint := almostAddress(ep.Name.Short()); warning != "" {
				b.warn(en.at, hint, "%s: %s", what, warning)
			}
			b.hosts = append(b.hosts, endpointHost{service: name, host: ep.Name, at: en.at})
			v.ByName = append(v.ByName, ep)
		} else if ok {
			if at, twice := seen[ep.Address]; twice {
				b.fail(en.at, "", "service %q: endpoint %s appears twice in the list: first at %s", name.Short(), ep.Address, at.as(en.at))
				continue
			}
			seen[ep.Address] = en.at
			if v.Endpoints == nil {
				v.Endpoints = make([]rota.Endpoint, 0, len(endpoints))
			}
			v.Endpoints = append(v.Endpoints, ep)
		}
	}
	s.warnLoopback("clients on other machines would connect to themselves")
	checked := func(ep rota.Endpoint) bool { return len(ep.Checks) > 0 }
	if len(v.Endpoints)+len(v.ByName) > 0 && !slices.ContainsFunc(v.Endpoints, checked) && !slices.ContainsFunc(v.ByName, checked) && !s.refused {
		b.warn(e.at, "add check: https://{}/health or another", "service %q has no check: its endpoints always count as up", name.Short())
	}
	b.policyFits(&v, n, what)
	if v.Safety.MinPublished > len(v.Endpoints) && v.Policy.ExpectUp == 0 && len(v.Endpoints) > 0 && len(v.ByName) == 0 {
		b.warn(n.get("safety").get("min_published").placeOr(e.at), "", "service %q: min_published %d is above its %d endpoints: it is always in panic",
			name.Short(), v.Safety.MinPublished, len(v.Endpoints))
	}
	b.publish(&v, e, zones, named)
	v.Publish = lastIfEqual(&b.lastPublish, v.Publish)
	return v
}

// lastIfEqual returns the last list if the next one is equal, so that services with the same publishers or checks share a list in memory.
func lastIfEqual[T comparable](last *[]T, next []T) []T {
	if len(next) == 0 {
		return next
	}
	if !slices.Equal(*last, next) {
		*last = slices.Clip(next)
	}
	return *last
}

// common reads what a service has beside its endpoints, whether it is configured or made of a template, on top of what it has by default; what names it in
// messages.
func (b *builder) common(v *rota.Service, n *node, what string, at place) {
	v.Safety = b.safety(n.child("safety"), v.Safety)
	b.readMap(serviceKeys, n, v)
	b.againstExpectUp(v, n, what)
	if n.has("check") && n.has("checks") {
		b.fail(n.get("check").placeOr(at), "", "%s has both check and checks", what)
	}
	at = n.get("ttl").placeOr(at)
	switch {
	case v.TTL == 0:
		b.warn(at, "", "%s: TTL 0 makes every client ask for every connection", what)
	case v.TTL > 3600:
		b.warn(at, "30s is usual", "%s: with a TTL of %s clients keep a dead address that long", what, formatDuration(time.Duration(v.TTL)*time.Second))
	}
}

// placeOr returns where n stands, or def when there is no n.
func (n *node) placeOr(def place) place {
	if n == nil {
		return def
	}
	return n.at
}

// publish finds out who publishes a service.
func (b *builder) publish(v *rota.Service, e entry, zones []rota.Name, named bool) {
	zone, inside := b.ownZone(v.Name)
	if inside && v.Zone != "" && v.Zone != zone && b.zones[v.Zone] {
		b.fail(e.value.get("zone").placeOr(e.at), "", "service %q is in zone %s, which lies below %s", v.Name.Short(), zone.Short(), v.Zone.Short())
	}
	p := e.value.get("publish")
	if p == nil {
		switch {
		case !named || e.value.has("publish") || b.root.has("dns") && b.root.get("dns") == nil:
		case inside:
			v.Publish, v.Zone = []string{rota.Embedded}, zone
		case len(zones) > 0:
			hint := "write publish: NAME, or add the zone to dns.zones"
			if v.Name.Parent() == "." {
				hint = "write the full name, such as " + v.Name.String() + zones[0].Short()
			}
			b.fail(e.at, hint, "service %q is in no zone under dns.zones (%s), and no publisher is set",
				v.Name.Short(), zoneList(zones))
		default:
			b.fail(e.at, "write publish: NAME, or add dns: with its zone", "service %q has no publisher", v.Name.Short())
		}
		return
	}
	for _, u := range elements(p) {
		name := u.text
		switch {
		case name == rota.Embedded && !named:
		case name == rota.Embedded && !inside:
			b.fail(u.at, "", "service %q cannot be answered by rota itself: it is in no zone under dns.zones", v.Name.Short())
			continue
		case name == rota.Embedded:
			v.Zone = zone
		case strings.Contains(name, "://"):
			pub := b.publisherURL(u)
			if pub == nil {
				continue
			}
			name = pub.Name
			b.limits(v, pub, u, named)
		default:
			pub := b.publisher(u)
			if pub == nil {
				continue
			}
			b.limits(v, pub, u, named)
		}
		if slices.Contains(v.Publish, name) {
			b.fail(u.at, "", "service %q names publisher %q twice", v.Name.Short(), name)
			continue
		}
		v.Publish = append(v.Publish, name)
	}
}

func zoneList(zones []rota.Name) string {
	var short []string
	for _, z := range zones[:min(len(zones), 5)] {
		short = append(short, z.Short())
	}
	if len(zones) > 5 {
		short = append(short, "…")
	}
	return strings.Join(short, ", ")
}

// unused judges the publishers and checks that no service names. Nobody is warned of them.
func (b *builder) unused() {
	warnings := len(b.warnings)
	for _, name := range sortedKeys(b.defined) {
		e := b.defined[name]
		if b.publishers[name] == nil && kindOfPublisher(b.o.Publishers, textOr(e.value.get("type"), "")).New != nil {
			b.c.Idle = append(b.c.Idle, b.readPublisher(e).Publisher)
		}
	}
	b.warnings = b.warnings[:warnings]
	for _, name := range sortedKeys(b.checks) {
		def := b.checks[name].value
		if b.used["check "+name] || def.kind != isMap {
			continue
		}
		// What it does not say may come from where it is used.
		interval := def.get("interval")
		for _, key := range []string{"timeout", "fast_interval"} {
			if v := def.get(key); v != nil && interval != nil {
				b.notBelow(v, name, key, durationOr(v, 0), durationOr(interval, 0))
			}
		}
		if slow := def.get("slow_interval"); slow != nil && interval != nil {
			b.notAbove(slow, name, durationOr(slow, 0), durationOr(interval, 0))
		}
		idle := &scope{b: b, what: fmt.Sprintf("check %q", name)}
		c := idle.fill(rota.Check{Name: name, Kind: rota.Kind(textOr(def.get("type"), ""))}, []*node{def})
		idle.judge(def, c, []*node{def})
		b.c.IdleChecks = append(b.c.IdleChecks, c)
	}
}

// notAbove refuses a slow interval that is shorter than the interval.
func (b *builder) notAbove(at *node, check string, slow, interval time.Duration) {
	if slow < interval {
		b.fail(at.at, "", "check %q: slow_interval %s is below interval %s", check, formatDuration(slow), formatDuration(interval))
	}
}

// notBelow refuses a time that is longer than the interval.
func (b *builder) notBelow(at *node, check, key string, v, interval time.Duration) {
	if v > interval {
		b.fail(at.at, "", "check %q: %s %s is above interval %s", check, key, formatDuration(v), formatDuration(interval))
	}
}

func sortedKeys[V any](m map[string]V) []string {
	out := make([]string, 0, len(m))
	for k := range m {
		out = append(out, k)
	}
	slices.Sort(out)
	return out
}

// scope is what the checks of one service, or of the uplink, are read in.
type scope struct {
	b        *builder
	what     string               // in messages
	service  string               // what a web server is asked for unless a check says otherwise; empty: the endpoint's own address
	layers   []*node              // service, defaults: where timing comes from when a check does not say
	refused  bool                 // a check was refused, so its lack is no oversight
	loopback []*node              // endpoints that have such an address
	own      []rota.Use           // the service's, which endpoints share that have none of their own
	ports    map[rota.Kind]uint16 // of rota.FileSource; nil: each check has its port
}

// endpoint reads one endpoint. Without a right address the rest of it is judged all the same.
func (s *scope) endpoint(n *node) (ep rota.Endpoint, ok bool) {
	ep = rota.Endpoint{Weight: 1, Priority: 1, Checks: s.own}
	var inURL *node
	switch n.kind {
	case isScalar:
		if strings.Contains(n.text, "://") {
			inURL = n
			if at := s.hostOfURL(n); at != nil {
				ok = s.addressOrHost(at, &ep)
			}
			break
		}
		ok = s.addressOrHost(n, &ep)
	case isMap:
		ep = s.endpointMap(n, ep)
		ok = ep.Address.IsValid() || ep.Name != ""
		if n.has("check") || n.has("checks") {
			ep.Checks = s.checks(n)
		}
		if n.has("check") && n.has("checks") {
			s.b.fail(n.at, "", "endpoint %s has both check and checks", textOr(n.get("address"), ""))
		}
	}
	if inURL != nil {
		if u, ok := s.urlCheck(inURL, endpointTemplate(inURL.text)); ok {
			ep.Checks = []rota.Use{u}
		}
		return ep, ok
	}
	said := slices.ContainsFunc(ep.Checks, func(u rota.Use) bool { return u.Check.Kind == rota.KindAgent })
	switch {
	case said && ep.Agent == "":
		s.b.warn(n.at, "write agent: NAME, the name of a token of role agent", "%s: only operators can report the state of endpoint %s: it has a check of type agent and names no agent", s.what, ep.Address)
	case !said && ep.Agent != "" && !s.refused:
		s.b.warn(n.get("agent").at, "add {type: agent} to its checks", "%s: agent has no effect: endpoint %s has no check of type agent", s.what, ep.Address)
	}
	return ep, ok
}

// endpointMap reads the keys of an endpoint on top of its defaults.
func (s *scope) endpointMap(n *node, ep rota.Endpoint) rota.Endpoint {
	s.read(endpointKeys, []*node{n}, &ep)
	return ep
}

// checks reads the checks of a service or an endpoint.
func (s *scope) checks(n *node) []rota.Use {
	var uses []rota.Use
	for _, key := range []string{"check", "checks"} {
		c := n.get(key)
		if c == nil {
			c = n.child(key)
		}
		for _, c := range withFaults(c) {
			if u, ok := s.use(c); ok {
				uses = append(uses, u)
			}
		}
	}
	return lastIfEqual(&s.b.lastUses, uses)
}

// warnLoopback says once what is odd about the loopback addresses that were read.
func (s *scope) warnLoopback(why string) {
	if len(s.loopback) == 0 {
		return
	}
	which := s.loopback[0].text + " is a loopback address"
	if n := len(s.loopback); n > 1 {
		which = fmt.Sprintf("%s and %d more are loopback addresses", s.loopback[0].text, n-1)
	}
	s.b.warn(s.loopback[0].at, "", "%s: %s: %s", s.what, which, why)
}

// addressOrHost reads the address or the host name of an endpoint.
func (s *scope) addressOrHost(n *node, ep *rota.Endpoint) (ok bool) {
	host, err := parseEndpointHost(n.text)
	switch {
	case errors.Is(err, errNoHost):
		ep.Address, ok = s.address(n)
		return ok
	case err != nil:
		s.b.fail(n.at, "", "%s: %v", s.what, err)
		return false
	}
	ep.Name = host
	return true
}

func (s *scope) address(n *node) (netip.Addr, bool) {
	if n == nil {
		return netip.Addr{}, false
	}
	a, doubt, err := parseAddress(n.text)
	if err != nil {
		s.b.fail(n.at, "", "%s: %v", s.what, err)
		return a, false
	}
	switch {
	case doubt != "" && a.IsLoopback():
		s.loopback = append(s.loopback, n)
	case doubt != "":
		s.b.warn(n.at, "", "%s: %s", s.what, doubt)
	}
	return a, true
}

// endpointTemplate puts {} where the address of an endpoint's URL is.
func endpointTemplate(s string) string {
	scheme, rest, _ := strings.Cut(s, "://")
	hostport, path := rest, ""
	if i := strings.IndexAny(rest, "/?"); i >= 0 {
		hostport, path = rest[:i], rest[i:]
	}
	_, port, _ := splitHostPort(hostport)
	if port != "" {
		port = ":" + port
	}
	return scheme + "://{}" + port + path
}

// hostOfURL returns what stands for the host in the URL of an endpoint, or nil when that is refused.
func (s *scope) hostOfURL(n *node) *node {
	_, rest, _ := strings.Cut(n.text, "://")
	hostport := rest
	if i := strings.IndexAny(rest, "/?"); i >= 0 {
		hostport = rest[:i]
	}
	if hostport == "{}" || strings.HasPrefix(hostport, "{}:") {
		s.b.fail(n.at, "{} belongs to check:, where it stands for each endpoint's address", "%s: an endpoint needs an address", s.what)
		return nil
	}
	// In a URL the % before a zone is written %25 (RFC 6874); many write it as it is.
	h, _, err := splitHostPort(strings.Replace(hostport, "%25", "%", 1))
	if err != nil {
		s.b.fail(n.at, "", "%s: %q: %v", s.what, short(n.text), err)
		return nil
	}
	at := *n
	at.text = h
	return &at
}

func (s *scope) urlCheck(n *node, template string) (rota.Use, bool) {
	c, err := s.b.checkFormat.parseURL(template)
	if err != nil {
		s.refused = true
		s.b.fail(n.at, "", "%s: check: %v", s.what, err)
		return rota.Use{}, false
	}
	c.Name = template
	return s.finish(n, c, nil)
}

// use reads a check as a service or endpoint names it.
func (s *scope) use(n *node) (rota.Use, bool) {
	if n.bad {
		s.refused = true
		return rota.Use{}, false
	}
	if n.kind == isScalar {
		if strings.Contains(n.text, "://") {
			return s.urlCheck(n, n.text)
		}
		return s.justNamed(n)
	}
	if u := n.get("use"); u != nil {
		return s.named(n, u, n)
	}
	return s.defined(n, "", n, nil)
}

// justNamed reads a check of which only the name is said. Within a part, all services with such a check get the first one's, unless the check or a warning
// has the name of the service in it.
func (s *scope) justNamed(n *node) (rota.Use, bool) {
	b := s.b
	if b.part == nil || expectsUp(s.layers[0]) || slices.ContainsFunc(timingKeys, func(f field) bool { return s.layers[0].has(f.key) }) {
		return s.named(n, n, nil)
	}
	if u, known := b.part.named[n.text]; known {
		return u, true
	}
	warnings, problems := len(b.warnings), len(b.problems)
	u, ok := s.named(n, n, nil)
	if ok && len(b.warnings) == warnings && len(b.problems) == problems && !hasHost(u.Check) && !hasServerName(u.Check) {
		b.part.named[n.text] = u
	}
	return u, ok
}

// named reads a check defined under checks, with what is said on top of it.
func (s *scope) named(at, name, over *node) (rota.Use, bool) {
	e, ok := s.b.checks[name.text]
	if !ok {
		if s.refused = true; s.b.onlyCounted() {
			return rota.Use{}, false
		}
		known := sortedKeys(s.b.checks)
		hint := didYouMean(name.text, known)
		switch {
		case hint == "" && len(known) > 0:
			hint = "defined are: " + humanize.Names(known, maxSuggested)
		case hint == "":
			hint = "write a URL such as https://{}/health, or define it under checks"
		}
		s.b.fail(name.at, hint, "unknown check %q", short(name.text))
		return rota.Use{}, false
	}
	s.b.uses("check", e.key)
	if e.value.bad && e.value.kind != isMap {
		s.refused = true
		return rota.Use{}, false
	}
	if e.value.kind == isScalar {
		c, err := s.b.checkFormat.parseURL(e.value.text)
		if err != nil {
			s.refused = true
			return rota.Use{}, false
		}
		c.Name = e.key
		ok := true
		if over != nil {
			ok = s.overrides(over, string(c.Kind))
			c = s.fill(c, []*node{over})
		}
		u, fine := s.finish(at, c, nonNil(over))
		return u, ok && fine
	}
	return s.defined(e.value, e.key, at, over)
}

func nonNil(ns ...*node) []*node {
	return slices.DeleteFunc(ns, func(n *node) bool { return n == nil })
}

// overrides checks that the kind has the keys that {use: …} brings.
func (s *scope) overrides(over *node, kind string) bool {
	fields, ok := s.b.checkFormat.keys(rota.Kind(kind))
	for _, e := range over.keys {
		if e.key == "use" || ignored(e.key) {
			continue
		}
		if !slices.ContainsFunc(fields, func(f field) bool { return f.key == e.key }) {
			s.b.fail(e.at, "", "a check of type %s has no %s", kind, e.key)
			ok = false
		}
	}
	return ok
}

// defined reads a check that is a map with a type.
func (s *scope) defined(def *node, name string, at, over *node) (rota.Use, bool) {
	from := nonNil(over, def)
	kind := def.get("type")
	if kind == nil || def.bad {
		s.refused = true
		s.timing(at, cmp.Or(name, "without type"), from)
		return rota.Use{}, false
	}
	ok := over == nil || s.overrides(over, kind.text)
	c := rota.Check{Name: name, Kind: rota.Kind(kind.text)}
	c = s.fill(c, from)
	u, fine := s.finish(at, c, from)
	return u, ok && fine
}

// first returns the value of a key in the first map that has it.
func first(from []*node, key string) *node {
	for _, n := range from {
		if n == nil || n.kind != isMap {
			continue
		}
		for i := range n.keys {
			if e := &n.keys[i]; e.key == key {
				if e.value.bad {
					return nil
				}
				return e.value
			}
		}
	}
	return nil
}
