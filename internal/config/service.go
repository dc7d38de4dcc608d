package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// serviceBuilder reads one service, or one block of discover, at a time.
type serviceBuilder struct {
	*input
	checks     *checkBuilder
	publishers *publisherBuilder
	sites      *siteBuilder
	base       rota.Service // what a service has that says nothing
	inherited  []rota.Use   // checks of base, if that is a service of the file
	zones      ownZones
	dns        *node          // keys of the name server; nil: there is none
	dnsRefused bool           // so zones may be missing
	hosts      []endpointHost // of all services so far
}

// endpointHost is an endpoint that is configured by host name.
type endpointHost struct {
	service, host rota.Name
	at            place
}

// service reads one service. Unless it is named, its name was refused and nothing is judged by it.
func (b *serviceBuilder) service(name rota.Name, e entry, named bool) rota.Service {
	n := e.value
	what := fmt.Sprintf("service %q", name.Short())
	v := b.base
	b.common(&v, n, what, e.at)
	v.Name = name
	if named && v.Zone != "" && !name.In(v.Zone) {
		b.fail(n.get("zone").at, "", "%s is not in zone %s", what, v.Zone.Short())
	}
	s := b.checks.scope(n, what, "")
	if name.Label() != "*" {
		s.service = name.Short()
	}
	s.read(configuredKeys, []*node{n}, &v)
	s.own = s.checks(n) // they may be wrong though no endpoint has them
	if s.own == nil {
		s.own = b.inherited
	}
	seen := map[netip.Addr]place{}
	names := map[rota.Name]place{}
	endpoints := withFaults(n.get("endpoints"))
	for _, en := range endpoints {
		if hasPlace(&v) {
			b.sites.endpoint(en, en.at, what)
		}
		if ep, ok := s.endpoint(en); ok && ep.Alias && ep.Name == name {
			b.fail(en.get("alias").at, "write the name that the CDN or load balancer gave you", "%s is an alias of itself", what)
		} else if ok && ep.Name != "" {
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
	policyFits(b.report, &v, n, what)
	if v.Safety.MinPublished > len(v.Endpoints) && v.Policy.ExpectUp == 0 && len(v.Endpoints) > 0 && len(v.ByName) == 0 {
		b.warn(n.get("safety").get("min_published").placeOr(e.at), "", "service %q: min_published %d is above its %d endpoints: it is always in panic",
			name.Short(), v.Safety.MinPublished, len(v.Endpoints))
	}
	b.publish(&v, e, named)
	b.answerable(&v, n, what)
	b.aliases(&v, names, what)
	if named {
		recordsFit(b.report, &v, n.get("records"), what)
	}
	if hasPlace(&v) && len(v.Endpoints)+len(v.ByName) == len(b.base.Endpoints)+len(b.base.ByName)+written(n.get("endpoints")) {
		b.sites.servesAll(&v, n.get("policy").get("place").at, what)
	}
	return v
}

// answerable checks the policy and the records of a service or template against those who answer for it.
func (b *serviceBuilder) answerable(v *rota.Service, n *node, what string) {
	b.byClient(v, n, what)
	b.unpublished(v, n, what)
}

// common reads what a service has beside its endpoints, whether it is configured or made of a template, on top of what it has by default; what names it in
// messages.
func (b *serviceBuilder) common(v *rota.Service, n *node, what string, at place) {
	v.Safety = readSafety(b.input, n.child("safety"), v.Safety)
	b.readMap(serviceKeys, n, v)
	againstExpectUp(b.report, v, n, what)
	againstBalance(b.report, v, n, what)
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

// publish finds out who publishes a service.
func (b *serviceBuilder) publish(v *rota.Service, e entry, named bool) {
	zone, inside := b.zones.holding(v.Name)
	if inside && v.Zone != "" && v.Zone != zone && b.zones.has(v.Zone) {
		b.fail(e.value.get("zone").placeOr(e.at), "", "service %q is in zone %s, which lies below %s", v.Name.Short(), zone.Short(), v.Zone.Short())
	}
	p := e.value.get("publish")
	if p == nil {
		switch {
		case !named || e.value.has("publish") || b.dnsRefused:
		case inside:
			v.Publish, v.Zone = []string{rota.Embedded}, zone
		case len(b.zones) > 0:
			hint := "write publish: NAME, or add the zone to dns.zones"
			if v.Name.Parent() == "." {
				hint = "write the full name, such as " + v.Name.String() + b.zones[0].Short()
			}
			b.fail(e.at, hint, "service %q is in no zone under dns.zones (%s), and no publisher is set",
				v.Name.Short(), zoneList(b.zones))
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
		default:
			pub := b.publishers.use(u)
			if pub == nil {
				continue
			}
			name = pub.Name
			b.publishers.limits(v, pub, u, named)
		}
		if slices.Contains(v.Publish, name) {
			b.fail(u.at, "", "service %q names publisher %q twice", v.Name.Short(), name)
			continue
		}
		v.Publish = slices.Clip(append(v.Publish, name))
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

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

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
		s.addressOrAlias(n)
		if n.has("check") || n.has("checks") {
			ep.Checks = s.checks(n)
		}
		if n.has("check") && n.has("checks") {
			s.fail(n.at, "", "endpoint %s has both check and checks", textOr(n.get("address"), ""))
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
		s.warn(n.at, "write agent: NAME, the name of a token of role agent", "%s: only operators can report the state of endpoint %s: it has a check of type agent and names no agent", s.what, ep.Address)
	case !said && ep.Agent != "" && !s.refused:
		s.warn(n.get("agent").at, "add {type: agent} to its checks", "%s: agent has no effect: endpoint %s has no check of type agent", s.what, ep.Address)
	}
	return ep, ok
}

// endpointMap reads the keys of an endpoint on top of its defaults.
func (s *scope) endpointMap(n *node, ep rota.Endpoint) rota.Endpoint {
	s.read(endpointKeys, []*node{n}, &ep)
	return ep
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
	s.warn(s.loopback[0].at, "", "%s: %s: %s", s.what, which, why)
}

// addressOrHost reads the address or the host name of an endpoint.
func (s *scope) addressOrHost(n *node, ep *rota.Endpoint) (ok bool) {
	host, err := parseEndpointHost(n.text)
	switch {
	case errors.Is(err, errNoHost):
		ep.Address, ok = s.address(n)
		return ok
	case err != nil:
		s.fail(n.at, "", "%s: %v", s.what, err)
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
		s.fail(n.at, "", "%s: %v", s.what, err)
		return a, false
	}
	switch {
	case doubt != "" && a.IsLoopback():
		s.loopback = append(s.loopback, n)
	case doubt != "":
		s.warn(n.at, "", "%s: %s", s.what, doubt)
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
		s.fail(n.at, "{} belongs to check:, where it stands for each endpoint's address", "%s: an endpoint needs an address", s.what)
		return nil
	}
	// In a URL the % before a zone is written %25 (RFC 6874); many write it as it is.
	h, _, err := splitHostPort(strings.Replace(hostport, "%25", "%", 1))
	if err != nil {
		s.fail(n.at, "", "%s: %q: %v", s.what, short(n.text), err)
		return nil
	}
	at := *n
	at.text = h
	return &at
}

// readSafety reads a safety map on top of another.
func readSafety(in *input, n *node, base rota.Safety) rota.Safety {
	if n == nil {
		return base
	}
	s := base
	in.readMap(safetyKeys, n, &s)
	cname := n.get("fallback").get("cname")
	if cname != nil && s.Fallback != "" {
		warnOfTarget(in.report, cname.at, "the fallback", s.Fallback, "")
	}
	switch {
	case s.OnAllDown == rota.OnAllDownFallback && s.Fallback == "" && !n.has("fallback"):
		in.fail(cmp.Or(n.get("on_all_down"), n).at, "", "on_all_down: fallback needs fallback: {cname: NAME}")
	case s.OnAllDown != rota.OnAllDownFallback && cname != nil:
		in.warn(cname.at, "write on_all_down: fallback", "fallback is never answered: on_all_down is %s", s.OnAllDown)
		s.Fallback = ""
	case s.OnAllDown != rota.OnAllDownFallback:
		s.Fallback = ""
	}
	return s
}
