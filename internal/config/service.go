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

	"github.com/rota-dns/rota/internal/config/syntax"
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
	dns        *syntax.Node   // keys of the name server; nil: there is none
	dnsRefused bool           // so zones may be missing
	hosts      []endpointHost // of all services so far
}

// endpointHost is an endpoint or a monitor that is configured by host name.
type endpointHost struct {
	service, host rota.Name
	at            syntax.Place
}

// service reads one service. Unless it is named, its name was refused and nothing is judged by it.
func (b *serviceBuilder) service(name rota.Name, e syntax.Entry, named bool) rota.Service {
	n := e.Value
	what := fmt.Sprintf("service %q", name.Short())
	v := b.base
	b.common(&v, n, what, e.At)
	v.Name = name
	if named && v.Zone != "" && !name.In(v.Zone) {
		b.Fail(n.Get("zone").At, "", "%s is not in zone %s", what, v.Zone.Short())
	}
	s := b.checks.scope(n, what, "")
	s.configured = true
	if s.wildcard = name.Label() == "*"; !s.wildcard {
		s.service = name.Short()
	}
	s.read(configuredKeys, []*syntax.Node{n}, &v)
	s.own = s.checks(n) // they may be wrong though no endpoint has them
	if s.own == nil {
		s.own = b.inherited
	}
	seen := map[netip.Addr]syntax.Place{}
	names := map[rota.Name]syntax.Place{}
	endpoints := withFaults(n.Get("endpoints"))
	for _, en := range endpoints {
		if hasPlace(&v) {
			b.sites.endpoint(en, en.At, what)
		}
		if ep, ok := s.endpoint(en); ok && ep.Alias && ep.Name == name {
			b.Fail(en.Get("alias").At, "write the name that the CDN or load balancer gave you", "%s is an alias of itself", what)
		} else if ok && ep.Name != "" {
			if at, twice := names[ep.Name]; twice {
				b.Fail(en.At, "", "service %q: endpoint %s appears twice in the list: first at %s", name.Short(), ep.Name.Short(), at.SeenFrom(en.At))
				continue
			}
			names[ep.Name] = en.At
			if warning, hint := almostAddress(ep.Name.Short()); warning != "" {
				b.Warn(en.At, hint, "%s: %s", what, warning)
			}
			b.hosts = append(b.hosts, endpointHost{service: name, host: ep.Name, at: en.At})
			v.ByName = append(v.ByName, ep)
		} else if ok {
			if at, twice := seen[ep.Address]; twice {
				b.Fail(en.At, "", "service %q: endpoint %s appears twice in the list: first at %s", name.Short(), ep.Address, at.SeenFrom(en.At))
				continue
			}
			seen[ep.Address] = en.At
			if v.Endpoints == nil {
				v.Endpoints = make([]rota.Endpoint, 0, len(endpoints))
			}
			v.Endpoints = append(v.Endpoints, ep)
		}
	}
	for _, host := range v.HostNames() {
		if _, isEndpoint := names[host]; !isEndpoint {
			b.hosts = append(b.hosts, endpointHost{service: name, host: host, at: e.At})
		}
	}
	s.warnLoopback("clients on other machines would connect to themselves")
	checked := func(ep rota.Endpoint) bool { return len(ep.Checks) > 0 }
	if len(v.Endpoints)+len(v.ByName) > 0 && !slices.ContainsFunc(v.Endpoints, checked) && !slices.ContainsFunc(v.ByName, checked) && !s.refused {
		risk := rota.RiskInValidate(rota.WarnNoCheck)
		warnOfRisk(b.Report, v.AcceptsRisk(risk.Condition), e.At, risk.Cure,
			"service %q has no check: its endpoints always count as up", name.Short())
	}
	policyFits(b.Report, &v, n, what)
	warnIfAllAreOut(b.Report, &v, e.At, what)
	requireMonitors(b.Report, &v, e.At, what)
	if v.Safety.MinPublished > len(v.Endpoints) && v.Policy.ExpectUp == 0 && len(v.Endpoints) > 0 && len(v.ByName) == 0 {
		b.Warn(n.Get("safety").Get("min_published").PlaceOr(e.At), "", "service %q: min_published %d is above its %d endpoints: it is always in panic",
			name.Short(), v.Safety.MinPublished, len(v.Endpoints))
	}
	if b.publish(&v, e, named); v.Name == v.Zone && slices.Contains(v.Publish, rota.Embedded) {
		flattenAliases(&v)
	}
	b.answerable(&v, n, what)
	b.aliases(&v, names, what)
	b.hostNames(&v, names, what)
	if named {
		recordsFit(b.Report, &v, n.Get("records"), what)
		b.srvInZone(&v, n.Get("records"), what)
	}
	if hasPlace(&v) && len(v.Endpoints)+len(v.ByName) == len(b.base.Endpoints)+len(b.base.ByName)+written(n.Get("endpoints")) {
		b.sites.servesAll(&v, n.Get("policy").Get("place").At, what)
	}
	return v
}

// warnIfAllAreOut warns if the key `state` takes out all endpoints of an address family.
func warnIfAllAreOut(r *syntax.Report, v *rota.Service, at syntax.Place, what string) {
	inUse := func(e rota.Endpoint) bool { return e.State == "" }
	if v.Shared || slices.ContainsFunc(v.ByName, inUse) {
		return
	}
	for _, family := range []rota.Type{rota.TypeA, rota.TypeAAAA} {
		var all, out int
		for i := range v.Endpoints {
			if e := &v.Endpoints[i]; rota.AddressType(e.Address) == family {
				all++
				out += rota.OneIf(e.State != "")
			}
		}
		if out > 0 && out == all {
			accepted := v.AcceptsRisk(rota.RiskInValidate(rota.WarnAllOut).Condition)
			warnOfRisk(r, accepted, at, "remove `state` from an endpoint, or remove these endpoints",
				"%s: all endpoints for its %v records have `state`, so their clients have no endpoint to move to", what, family)
		}
	}
}

// answerable checks the policy and the records of a service or template against those who answer for it.
func (b *serviceBuilder) answerable(v *rota.Service, n *syntax.Node, what string) {
	b.byClient(v, n, what)
	b.unpublished(v, n, what)
	if v.Name == "" && v.Records.HasSRVDomain() {
		b.Fail(n.Get("records").Get("srv").At, "write only two labels, such as _sip._tcp", "%s: srv cannot have a whole name here: all its services would need that name", what)
	}
}

// common reads what a service has beside its endpoints, whether it is configured or made of a template, on top of what it has by default; what names it in
// messages.
func (b *serviceBuilder) common(v *rota.Service, n *syntax.Node, what string, at syntax.Place) {
	v.Safety = readSafety(b.input, n.Child("safety"), v.Safety)
	b.readMap(serviceKeys, n, v)
	againstExpectUp(b.Report, v, n, what)
	againstStrictFailback(b.Report, v, n, what)
	againstBalance(b.Report, v, n, what)
	if n.Has("check") && n.Has("checks") {
		b.Fail(n.Get("check").PlaceOr(at), "", "%s has both check and checks", what)
	}
	at = n.Get("ttl").PlaceOr(at)
	switch risk := rota.RiskOfTTL(v.TTL); {
	case v.TTL == 0:
		b.Warn(at, "", "%s: TTL 0 makes every client ask for every connection", what)
	case risk.Validate.Counts:
		warnOfRisk(b.Report, v.AcceptsRisk(risk.Condition), at, risk.Cure,
			"%s: with a TTL of %s clients keep a dead address that long", what, formatDuration(time.Duration(v.TTL)*time.Second))
	}
}

// publish finds out who publishes a service.
func (b *serviceBuilder) publish(v *rota.Service, e syntax.Entry, named bool) {
	zone, inside := b.zones.holding(v.Name)
	if inside && v.Zone != "" && v.Zone != zone && b.zones.has(v.Zone) {
		b.Fail(e.Value.Get("zone").PlaceOr(e.At), "", "service %q is in zone %s, which lies below %s", v.Name.Short(), zone.Short(), v.Zone.Short())
	}
	p := e.Value.Get("publish")
	if p == nil {
		switch {
		case !named || e.Value.Has("publish") || b.dnsRefused:
		case inside:
			v.Publish, v.Zone = []string{rota.Embedded}, zone
		case len(b.zones) > 0:
			hint := "write publish: NAME, or add the zone to dns.zones"
			if v.Name.Parent() == "." {
				hint = "write the full name, such as " + v.Name.String() + b.zones[0].Short()
			}
			b.Fail(e.At, hint, "service %q is in no zone under dns.zones (%s), and no publisher is set",
				v.Name.Short(), zoneList(b.zones))
		default:
			b.Fail(e.At, "write publish: NAME, or add dns: with its zone", "service %q has no publisher", v.Name.Short())
		}
		return
	}
	for _, u := range elements(p) {
		name := u.Text
		switch {
		case name == rota.Embedded && !named:
		case name == rota.Embedded && !inside:
			b.Fail(u.At, "", "service %q cannot be answered by rota itself: it is in no zone under dns.zones", v.Name.Short())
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
			b.Fail(u.At, "", "service %q names publisher %q twice", v.Name.Short(), name)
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
func (s *scope) endpoint(n *syntax.Node) (ep rota.Endpoint, ok bool) {
	ep = rota.Endpoint{Weight: 1, Priority: 1, Checks: s.own}
	var inURL *syntax.Node
	switch n.Kind {
	case syntax.Scalar:
		if strings.Contains(n.Text, "://") {
			inURL = n
			if at := s.hostOfURL(n); at != nil {
				ok = s.addressOrHost(at, &ep)
			}
			break
		}
		ok = s.addressOrHost(n, &ep)
	case syntax.Map:
		ep = s.endpointMap(n, ep)
		ok = ep.Address.IsValid() || ep.Name != ""
		s.addressOrAlias(n)
		ep.Checks = s.checksOf(n, &ep)
		if n.Has("check") && n.Has("checks") {
			s.Fail(n.At, "", "endpoint %s has both check and checks", textOr(n.Get("address"), ""))
		}
	}
	if inURL != nil {
		if u, ok := s.urlCheck(inURL, endpointTemplate(inURL.Text)); ok {
			ep.Checks = []rota.Use{u}
		}
		return ep, ok
	}
	said := slices.ContainsFunc(ep.Checks, func(u rota.Use) bool { return u.Check.Kind == rota.KindAgent })
	switch {
	case said && ep.Agent == "":
		s.Warn(n.At, "write agent: NAME, the name of a token of role agent", "%s: only operators can report the state of endpoint %s: it has a check of type agent and names no agent", s.what, ep.Address)
	case !said && ep.Agent != "" && !s.refused:
		s.Warn(n.Get("agent").At, "add {type: agent} to its checks", "%s: agent has no effect: endpoint %s has no check of type agent", s.what, ep.Address)
	}
	return ep, ok
}

// endpointMap reads the keys of an endpoint on top of its defaults.
func (s *scope) endpointMap(n *syntax.Node, ep rota.Endpoint) rota.Endpoint {
	s.read(endpointKeys, []*syntax.Node{n}, &ep)
	return ep
}

// warnLoopback says once what is odd about the loopback addresses that were read.
func (s *scope) warnLoopback(why string) {
	if len(s.loopback) == 0 {
		return
	}
	which := s.loopback[0].Text + " is a loopback address"
	if n := len(s.loopback); n > 1 {
		which = fmt.Sprintf("%s and %d more are loopback addresses", s.loopback[0].Text, n-1)
	}
	s.Warn(s.loopback[0].At, "", "%s: %s: %s", s.what, which, why)
}

// addressOrHost reads the address or the host name of an endpoint.
func (s *scope) addressOrHost(n *syntax.Node, ep *rota.Endpoint) (ok bool) {
	host, err := parseEndpointHost(n.Text)
	switch {
	case errors.Is(err, errNoHost):
		ep.Address, ok = s.address(n)
		return ok
	case err != nil:
		s.Fail(n.At, "", "%s: %v", s.what, err)
		return false
	}
	ep.Name = host
	return true
}

func (s *scope) address(n *syntax.Node) (netip.Addr, bool) {
	if n == nil {
		return netip.Addr{}, false
	}
	a, doubt, err := parseAddress(n.Text)
	if err != nil {
		s.Fail(n.At, "", "%s: %v", s.what, err)
		return a, false
	}
	switch {
	case doubt != "" && a.IsLoopback():
		s.loopback = append(s.loopback, n)
	case doubt != "":
		s.Warn(n.At, "", "%s: %s", s.what, doubt)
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
func (s *scope) hostOfURL(n *syntax.Node) *syntax.Node {
	_, rest, _ := strings.Cut(n.Text, "://")
	hostport := rest
	if i := strings.IndexAny(rest, "/?"); i >= 0 {
		hostport = rest[:i]
	}
	if hostport == "{}" || strings.HasPrefix(hostport, "{}:") {
		s.Fail(n.At, "{} belongs to check:, where it stands for each endpoint's address", "%s: an endpoint needs an address", s.what)
		return nil
	}
	// In a URL the % before a zone is written %25 (RFC 6874); many write it as it is.
	h, _, err := splitHostPort(strings.Replace(hostport, "%25", "%", 1))
	if err != nil {
		s.Fail(n.At, "", "%s: %q: %v", s.what, short(n.Text), err)
		return nil
	}
	at := *n
	at.Text = h
	return &at
}

// readSafety reads a safety map on top of another.
func readSafety(in *input, n *syntax.Node, base rota.Safety) rota.Safety {
	if n == nil {
		return base
	}
	s := base
	in.readMap(safetyKeys, n, &s)
	cname := n.Get("fallback").Get("cname")
	if cname != nil && s.Fallback != "" {
		warnOfTarget(in.Report, cname.At, "the fallback", s.Fallback, "")
	}
	switch {
	case s.OnAllDown == rota.OnAllDownFallback && s.Fallback == "" && !n.Has("fallback"):
		in.Fail(cmp.Or(n.Get("on_all_down"), n).At, "", "on_all_down: fallback needs fallback: {cname: NAME}")
	case s.OnAllDown != rota.OnAllDownFallback && cname != nil:
		in.Warn(cname.At, "write on_all_down: fallback", "fallback is never answered: on_all_down is %s", s.OnAllDown)
		s.Fallback = ""
	case s.OnAllDown != rota.OnAllDownFallback:
		s.Fallback = ""
	}
	return s
}
