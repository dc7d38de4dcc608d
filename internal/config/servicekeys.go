package config

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

// endpointKeys are the keys of an endpoint. A new key is a row here and a field of rota.Endpoint. Checks are read by hand, as there are two keys for them.
var endpointKeys = []field{
	{
		key: "address", request: allowed,
		doc: "The address, or a host name whose addresses are looked up. With a zone id it is probed and never published.", shape: addressOrHost, must: true, or: "alias",
		lack: "an endpoint without an address: write address: 192.0.2.10, also with a check of type agent",
		bind: by(func(s *scope, n *syntax.Node, e *rota.Endpoint) { s.addressOrHost(n, e) }, func(e *rota.Endpoint) any {
			if e.WrittenAsAlias() {
				return nil
			}
			if e.Address.IsValid() {
				return e.Address.String()
			}
			return e.Name.Short()
		}),
	},
	{
		key: "alias", request: allowed,
		doc:   "Instead of address: a host name, such as that of a CDN. Its addresses are probed, and clients get a CNAME to it; at the apex of a zone, those that are up.",
		shape: scalar{want: "a host name", json: "string", parse: parsed(parseAlias), doubt: relativeName}, zero: true,
		bind: by(func(_ *scope, n *syntax.Node, e *rota.Endpoint) { e.Name, e.Alias = nameOr(n, ""), true }, func(e *rota.Endpoint) any {
			if !e.WrittenAsAlias() {
				return nil
			}
			return e.Name
		}),
	},
	{
		key: "monitor", request: allowed, doc: "An address or a host name that is probed instead of the endpoint.", shape: addressOrHost,
		bind: bindMonitor(func(e *rota.Endpoint) (*netip.Addr, *rota.Name) { return &e.Monitor, &e.MonitorName }),
	},
	{
		key: "weight", request: allowed,
		doc: "Share of the answers within its priority. Default: 1.", shape: integer(0, 65535), zero: true,
		bind: to(func(e *rota.Endpoint) any { return &e.Weight }),
	},
	{
		key: "priority", request: allowed, doc: "Lower is preferred. Default: 1.", shape: integer(0, 65535), zero: true,
		bind: to(func(e *rota.Endpoint) any { return &e.Priority }),
	},
	{
		key: "site", request: allowed, doc: "Its site, such as a data centre.", shape: required,
		bind: to(func(e *rota.Endpoint) any { return &e.Site }),
	},
	{
		key: "state", request: allowed, shape: word(string(rota.ActionDrain), string(rota.ActionMaintenance)),
		doc:  "Keeps the endpoint out of the answers. With drain, it still serves if no other endpoint is up.",
		bind: to(func(e *rota.Endpoint) any { return &e.State }),
	},
	{key: "disabled", hint: "write state: maintenance"},
	{key: "place", hint: "write site: NAME, and its clients in sites.NAME.serves"},
	{key: "capacity", hint: "write weight, or let policy.balance find the weights"},
	{
		key: "labels", request: allowed, doc: "For matching.", shape: labels,
		bind: to(func(e *rota.Endpoint) any { return &e.Labels }),
	},
	{
		key: "agent", request: allowed,
		doc: "Name of the token by which the endpoint reports its own state, with a check of type agent.", shape: required,
		bind: to(func(e *rota.Endpoint) any { return &e.Agent }),
	},
	{key: "check", request: allowed, doc: "One check, instead of the service's.", shape: inlineCheck{}},
	{key: "checks", request: allowed, doc: "Checks, instead of the service's.", shape: list{of: inlineCheck{}, most: maxChecks}},
}

// templateEndpointKeys are the keys of what each endpoint of a template has.
var templateEndpointKeys = slices.DeleteFunc(slices.Clone(endpointKeys), func(f field) bool {
	return !slices.Contains([]string{"weight", "priority", "site", "labels"}, f.key)
})

func endpoint() shape {
	return either{scalar{want: "an address, a host name or a URL", json: "string", parse: filledLine}, object{name: "endpoint", fields: endpointKeys}}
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

var policyKeys = []field{
	{
		key: "pick", doc: "weighted (default when weights differ), rotate, or sticky: one address, and the same for each network of clients.",
		shape: word("weighted", "sticky", "rotate"), bind: to(func(p *rota.Policy) any { return &p.Pick }),
	},
	{
		key: "answers", doc: "Most addresses in an answer, per family; never more than 100. Default: as many as fit into an answer over UDP, 1232 bytes; other name servers: 100.",
		shape: integer(1, 1000), bind: to(func(p *rota.Policy) any { return &p.Answers }),
	},
	{
		key: "slow_start", doc: "An endpoint that comes back after it was down reaches its weight over this time, in ten steps. Default: 0s, at once.",
		shape: orZero(duration(rota.MinSlowStart, rota.MaxSlowStart)), bind: to(func(p *rota.Policy) any { return &p.SlowStart }),
	},
	{
		key: "families", doc: "separate (default): IPv4 and IPv6 choose a priority each; together: if too few endpoints of one are up, both use the next priority.",
		shape: word("separate", "together"), bind: to(func(p *rota.Policy) any { return &p.Families }),
	},
	{
		key: "failback", doc: "automatic (default; also auto): a better priority is used as soon as it is up. " +
			"manual: after a failover, not before rota failback, unless no standby is up. strict: never before rota failback.",
		shape: word("automatic", "auto", "manual", "strict"),
		bind: by(func(_ *scope, n *syntax.Node, p *rota.Policy) {
			if f := rota.Failback(n.Text); f == rota.FailbackManual || f == rota.FailbackStrict {
				p.Failback = f
			}
		}, func(p *rota.Policy) any { return string(p.Failback) }),
	},
	{
		key: "without_leader", doc: "failover: a node without a leader leaves what it finds down out of its own answers. keep: it keeps them. Default: failover; with failback: manual, keep.",
		shape: word(string(rota.WithoutLeaderFailover), string(rota.WithoutLeaderKeep)), bind: to(func(p *rota.Policy) any { return &p.WithoutLeader }),
	},
	{
		key: "expect_up", doc: "Number of endpoints of each address family that pass the checks when all is well, such as the 1 primary of a database. Default: all.",
		shape: integer(1, rota.MaxEndpoints), bind: to(func(p *rota.Policy) any { return &p.ExpectUp }),
	},
	{
		key: "place", doc: "nearest: a client gets the endpoints of the site that serves it, as sites says. Default: all clients get the same.",
		shape: word(string(rota.PlaceNearest)), hint: "write place: nearest, and the countries or networks of each site in sites.NAME.serves",
		bind: to(func(p *rota.Policy) any { return &p.Place }),
	},
	{
		key: "stay", doc: "true: clients get only their own site and its next, also when these are down. Default: false.",
		shape: boolean, hint: "true keeps clients at their own site and those in sites.NAME.next", bind: to(func(p *rota.Policy) any { return &p.Stay }),
	},
	{
		key: "balance", doc: "The load that weights even out: a rule of a node_exporter check such as cpu, a JSON pointer of an HTTP check such as /load, or reported (rota report --load).", shape: required,
		bind: to(func(p *rota.Policy) any { return &p.Balance }),
	},
	{
		key: "spill_above", doc: "Load of a site, such as 80% or 500, above which some of its clients go to their next site.",
		shape: scalar{want: "a percentage or a number", parse: parsed(parseLoad)},
		bind:  by(func(_ *scope, n *syntax.Node, p *rota.Policy) { p.SpillAbove, _ = parseLoad(n.Text) }, func(p *rota.Policy) any { return formatLoad(p.SpillAbove) }),
	},
	{key: "best_of", hint: "write balance: cpu, or the name of another measured load"},
}

var safetyKeys = []field{
	{
		key: "min_published", request: allowed, doc: "Panic (fail open) if fewer endpoints are up. Default: 1.",
		shape: integer(1, 10000), bind: to(func(s *rota.Safety) any { return &s.MinPublished }),
	},
	{
		key: "fail_open_below", request: allowed,
		doc:   "Panic (fail open) if a smaller share of an address family is up. Default: 50%, not counting a lost site.",
		shape: percent, zero: true,
		bind: by(func(_ *scope, n *syntax.Node, s *rota.Safety) {
			s.FailOpenBelow = percentOr(n, s.FailOpenBelow)
			s.FailOpenBelowSet = s.FailOpenBelow == rota.DefaultSafety().FailOpenBelow // any other value shows by itself that it was written
		}, func(s *rota.Safety) any {
			if s.ExceptsLostSites() {
				return unwritten(formatPercent(s.FailOpenBelow) + ", not counting a lost site")
			}
			return s.FailOpenBelow
		}),
	},
	{
		key: "on_all_down", request: allowed, doc: "The answer during panic: keep (default), all, fallback or none.",
		shape: word("keep", "all", "fallback", "none"), bind: to(func(s *rota.Safety) any { return &s.OnAllDown }),
	},
	{
		key: "fallback", request: allowed, doc: "What on_all_down: fallback answers.", shape: object{fields: fallbackKeys},
		bind: inside(fallbackKeys, func(s *rota.Safety) any { return s }),
	},
	{
		key: "max_change", doc: "Limit on removals from a zone; further ones are held. Without this key, one host or site may always leave.",
		shape: object{fields: maxChangeKeys},
		bind: by(func(sc *scope, n *syntax.Node, s *rota.Safety) {
			sc.read(maxChangeKeys, []*syntax.Node{n}, &s.MaxChange)
			written := s.MaxChangeSet || slices.ContainsFunc(maxChangeKeys, func(f field) bool { return n.Has(f.key) })
			s.MaxChangeSet = written && s.MaxChange == rota.DefaultMaxChange()
		}, func(s *rota.Safety) any {
			if m := s.MaxChange; s.CountsCauses() {
				return unwritten(fmt.Sprintf("{records: %s, per: %s, min_records: %d}, not counting one host or site", formatPercent(m.Share), formatDuration(m.Per), m.MinRecords))
			}
			return mapOf().write(maxChangeKeys, &s.MaxChange)
		}),
	},
	{
		key: "max_sites", request: allowed,
		doc: "Maximum number of sites whose endpoints health checks may remove at once. Default: 0, no limit.", shape: integer(0, 10000), zero: true,
		bind: to(func(s *rota.Safety) any { return &s.MaxSites }),
	},
	{
		key: "min_hold", request: allowed, doc: "Minimum time before a removed address returns. Default: 30s.", shape: span, zero: true,
		bind: to(func(s *rota.Safety) any { return &s.MinHold }),
	},
}

var fallbackKeys = []field{
	{key: "cname", doc: "Name to point to.", shape: host, must: true, bind: to(func(s *rota.Safety) any { return &s.Fallback })},
}

var maxChangeKeys = []field{
	{
		key: "records", doc: "Share of the records that rota keeps in the zone; 100%: no limit. Default: 30%.", shape: percent, zero: true,
		bind: to(func(m *rota.MaxChange) any { return &m.Share }),
	},
	{key: "per", doc: "In this time. Default: 10m.", shape: duration(time.Second, rota.MaxChangePer), bind: to(func(m *rota.MaxChange) any { return &m.Per })},
	{
		key: "min_records", doc: "A zone of fewer records has no limit. Default: 10.", shape: integer(0, math.MaxInt32), zero: true,
		bind: to(func(m *rota.MaxChange) any { return &m.MinRecords }),
	},
}
