package config

import (
	"fmt"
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

func servicesShape() shape {
	return dict{what: "service", keys: domainNames, key: parsed(parseHost), of: service()}
}

func service() object {
	return object{name: "service", fields: slices.Concat(configuredKeys, serviceKeys, timingKeys)}
}

// configuredKeys are what a service has that is configured and not made of a template.
var configuredKeys = []field{
	{
		key: "endpoints", request: allowed, doc: "Addresses that can answer, or host names that have them.",
		shape: list{of: endpoint(), least: 1, most: rota.MaxEndpoints}, must: true,
	},
	{
		key: "disabled", request: allowed,
		doc: "true: its records stay as they are, whatever its checks say, and these come at slow_interval.", shape: boolean,
		bind: to(func(v *rota.Service) any { return &v.Disabled }),
	},
	{
		key: "shared", doc: "true: Kubernetes clusters that share this name add their endpoints.", shape: boolean,
		bind: to(func(v *rota.Service) any { return &v.Shared }),
	},
}

// serviceKeys are what a service has beside its endpoints and timing, whether it is configured or made of a template. Checks and publishers are read by
// hand, and safety on top of what stands for all services.
var serviceKeys = []field{
	{
		key: "ttl", request: allowed, doc: "Of the records, in seconds or as a duration. Default: 30s.", shape: ttl, zero: true,
		bind: to(func(v *rota.Service) any { return &v.TTL }),
	},
	{
		key: "zone", request: allowed, doc: "Zone that holds the name. Default: found.", shape: domain,
		bind: to(func(v *rota.Service) any { return &v.Zone }),
	},
	{key: "check", request: allowed, doc: "One check: a name, or a URL with {} for the address.", shape: inlineCheck{}},
	{key: "checks", request: allowed, doc: "Checks, in order.", shape: list{of: inlineCheck{}, most: maxChecks}},
	{
		key: "policy", request: allowed, doc: "How an answer is picked.", shape: object{name: "policy", fields: policyKeys},
		bind: inside(policyKeys, func(v *rota.Service) any { return &v.Policy }),
	},
	{
		key: "records", request: allowed,
		doc: "HTTPS and SRV records that change together with the addresses.", shape: object{name: "records", fields: recordsKeys},
		bind: by(readRecords, func(v *rota.Service) any { return mapOf().write(recordsKeys, v.Records) }),
	},
	{
		key: "safety", request: allowed,
		doc: "Limits on what health checks may remove.", shape: object{name: "safety", fields: safetyKeys},
		bind: byHand(func(v *rota.Service) any { return mapOf().write(safetyKeys, &v.Safety) }),
	},
	{
		key: "publish", request: allowed,
		doc: "Publishers by name, or a URL such as rfc2136://SERVER/ZONE?key=NAME.", shape: publishUse,
		bind: byHand(func(v *rota.Service) any { return v.Publish }),
	},
	{key: "labels", request: allowed, doc: "For matching.", shape: labels, bind: to(func(v *rota.Service) any { return &v.Labels })},
	acceptRisksKey("Conditions of a failover whose risks you have chosen, so that rota does not count them. Replaces the list in defaults."),
}

// defaultsKeys are what services and checks have that say nothing. Timing is read with each check.
var defaultsKeys = slices.Concat([]field{
	{key: "ttl", doc: "Default: 30s.", shape: ttl, bind: to(func(v *rota.Service) any { return &v.TTL })},
	acceptRisksKey("Conditions of a failover whose risks you have chosen, for all services without a list of their own."),
}, timingKeys)

// acceptRisksKey returns the key accept_risks. The list of a service replaces that of defaults, so an empty list
// accepts nothing.
func acceptRisksKey(doc string) field {
	return field{
		key: "accept_risks", request: allowed, doc: doc,
		shape: list{of: word(conditionWords(rota.FailoverConditions())...), single: true},
		bind:  by(readAcceptedRisks, func(v *rota.Service) any { return conditionWords(v.AcceptRisks) }),
	}
}

// readAcceptedRisks stores the conditions in a fixed order and once each, so that a reordered list changes no service.
func readAcceptedRisks(_ *scope, n *syntax.Node, v *rota.Service) {
	written := textsOf(n)
	v.AcceptRisks = nil
	for _, c := range rota.FailoverConditions() {
		if slices.Contains(written, string(c)) {
			v.AcceptRisks = append(v.AcceptRisks, c)
		}
	}
}

// warnOfRisk warns of a row of rota.Risks. If the risk is accepted, it gives a note, which `rota validate --strict` does
// not count.
func warnOfRisk(r *syntax.Report, accepted bool, at syntax.Place, hint, format string, args ...any) {
	if accepted {
		r.Note(at, rota.RiskIsAccepted, fmt.Sprintf(format, args...))
		return
	}
	r.Warn(at, hint, format, args...)
}

func conditionWords(conditions []rota.FailoverCondition) (words []string) {
	for _, c := range conditions {
		words = append(words, string(c))
	}
	return words
}
