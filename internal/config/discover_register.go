package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

// registerKeys are the keys of a template for hosts that register themselves, beside those of its service.
var registerKeys = []field{
	{
		key: "name", doc: "Name by which hosts choose this template. Default: register, register-2, …", shape: scalar{want: "a name", json: "string", parse: checkName},
		bind: byHand(func(t *rota.RegisterTemplate) any { return t.Name }),
	},
	{
		key: "host_name", doc: "Pattern of host names, such as {id}-{service}-{env}, or {host} for any.", must: true,
		shape: scalar{want: "a pattern such as {id}-{service}-{env}", json: "string", parse: parsed(rota.ParseHostPattern)},
		bind:  to(func(t *rota.RegisterTemplate) any { return &t.HostName }),
	},
	{
		key: "service_name", doc: "Template of the service that a host joins. Default: none.", shape: required,
		bind: to(func(t *rota.RegisterTemplate) any { return &t.ServiceName }),
	},
	{
		key: "also", doc: "The host's own record.", shape: object{fields: hostRecordKeys},
		bind: byHand(func(t *rota.RegisterTemplate) any {
			if t.HostRecord == "" {
				return nil
			}
			return mapOf().write(hostRecordKeys, t).last("zone", "ptr")
		}),
	},
	{
		key: "expire_after", doc: "A host that has not renewed for so long is taken out; never (default).",
		shape: scalar{want: "never or a duration", json: "string", pattern: "^never$|" + durationForm, parse: parseExpiry},
		bind: by(func(_ *scope, n *syntax.Node, t *rota.RegisterTemplate) { t.ExpireAfter = durationOr(n, 0) }, func(t *rota.RegisterTemplate) any {
			if t.ExpireAfter == 0 {
				return "never"
			}
			return t.ExpireAfter
		}),
	},
	{
		key: "networks", doc: "Addresses that may be claimed. Default: all that can be published.", shape: list{of: prefix, single: true, least: 1, most: 1000},
		bind: by(func(_ *scope, n *syntax.Node, t *rota.RegisterTemplate) {
			for _, p := range elements(n) {
				t.Networks = append(t.Networks, networkOf(p.Text))
			}
		}, func(t *rota.RegisterTemplate) any {
			var networks []string
			for _, n := range t.Networks {
				networks = append(networks, n.String())
			}
			return networks
		}),
	},
	{
		key: "agents", doc: "Hosts that may register themselves, as agents or with a token of the role agent: names, or patterns as in host_name. Default: all that fit host_name.",
		shape: list{
			of: scalar{want: "a host's name, or a pattern such as {id}-{service}-{env}", json: "string", parse: parseAgentHost}, single: true, most: rota.MaxRegistered,
		},
		zero: true,
		bind: by(func(_ *scope, n *syntax.Node, t *rota.RegisterTemplate) {
			t.Agents = []string{}
			for _, a := range elements(n) {
				t.Agents = append(t.Agents, a.Text)
			}
		}, func(t *rota.RegisterTemplate) any {
			if t.Agents == nil {
				return nil
			}
			return t.Agents
		}),
	},
	{
		key: "endpoint", doc: "What each of its endpoints has.", shape: object{fields: templateEndpointKeys},
		bind: inside(templateEndpointKeys, func(t *rota.RegisterTemplate) any { return &t.Endpoint }),
	},
}

// hostRecordKeys are the keys of the records that are a host's own.
var hostRecordKeys = []field{
	{
		key: "host_record", doc: "Template of its own name. Default: none.", shape: required,
		bind: to(func(t *rota.RegisterTemplate) any { return &t.HostRecord }),
	},
	{key: "zone", doc: "Zone that holds it. Default: found.", shape: domain, bind: to(func(t *rota.RegisterTemplate) any { return &t.HostZone })},
	{
		key: "publish", doc: "Publishers of it. Default: those of the service.", shape: publishUse, zero: true,
		bind: byHand(func(t *rota.RegisterTemplate) any { return t.HostPublish }),
	},
	{
		key: "ptr", doc: "Reverse zones for its PTR records, or auto: wherever its publishers find one.",
		shape: list{of: either{reverseZone, object{name: "reverse", fields: reverseKeys}}, single: true, least: 1, most: 1000},
		bind:  byHand(func(t *rota.RegisterTemplate) any { return mapsOf(reverseKeys, t.Reverse) }),
	},
}

var reverseKeys = []field{
	{
		key: "zone", doc: "Below in-addr.arpa or ip6.arpa, or auto.", shape: reverseZone, must: true,
		bind: byHand(func(r *rota.Reverse) any { return cmp.Or(r.Zone.Short(), "auto") }),
	},
	{
		key: "publish", doc: "Publishers. Default: rota's own name server in its zones, else those of the host's record.", shape: publishUse, zero: true,
		bind: byHand(func(r *rota.Reverse) any { return r.Publish }),
	},
}

var reverseZone = scalar{want: "auto or a domain name", json: "string", parse: parseReverse}

// parseReverse reads a zone of pointers.
func parseReverse(s string) error {
	n, err := parseName(s)
	switch {
	case s == "auto" || err != nil:
		return err
	case !n.In("in-addr.arpa.") && !n.In("ip6.arpa."):
		return fmt.Errorf("%s holds no pointers: want auto, or a zone below in-addr.arpa or ip6.arpa", n.Short())
	}
	return nil
}

// parseAgentHost reads the name of a host, or a pattern of such names.
func parseAgentHost(s string) error {
	if strings.Contains(s, "{") {
		_, err := rota.ParseHostPattern(s)
		return err
	}
	host, err := rota.HostLabel(s)
	if err == nil && host != s {
		err = fmt.Errorf("%q: write %s", s, host)
	}
	return err
}

func parseExpiry(s string) error {
	if s == "never" {
		return nil
	}
	d, err := parseDuration(s)
	if err == nil && (d < rota.MinLease || d > rota.MaxLease) {
		err = fmt.Errorf("%s is out of range: want never, or %s to %s", s, formatDuration(rota.MinLease), formatDuration(rota.MaxLease))
	}
	return err
}

// register reads what hosts that announce themselves may claim.
func (b *serviceBuilder) register(n *syntax.Node, name string, c *Config) rota.RegisterTemplate {
	what := fmt.Sprintf("discover %q", name)
	also := n.Child("also")
	t := rota.RegisterTemplate{Name: name, Service: b.base, Endpoint: rota.Endpoint{Weight: 1, Priority: 1}}
	b.common(&t.Service, n, what, n.At)
	b.readMap(registerKeys, n, &t)
	b.readMap(hostRecordKeys, also, &t)
	if may := mayRegister(c, &t); len(may) > 0 && !n.Has("agents") {
		if more := len(may) - 5; more > 0 {
			may = append(may[:5], fmt.Sprintf("%d more", more))
		}
		b.Warn(n.At, "write agents: with those that should, [] for none, \"{host}\" for all",
			"%s: agents may register themselves, although they may only be meant to probe or to report: %s", what, strings.Join(may, ", "))
	}
	s := b.checks.scope(n, what, t.ServiceName)
	t.Endpoint.Checks = s.checks(n)
	balanceFits(b.Report, &t.Service, []rota.Endpoint{t.Endpoint}, n, what)

	r := &registerReader{b: b.publishers, what: what, zones: b.zones}
	service := r.template(n.Get("service_name"), func(text string) rota.RegisterTemplate {
		return rota.RegisterTemplate{HostName: t.HostName, ServiceName: text}
	})
	record := r.template(also.Get("host_record"), func(text string) rota.RegisterTemplate {
		return rota.RegisterTemplate{HostName: t.HostName, HostRecord: text}
	})
	if !n.Has("service_name") && !also.Has("host_record") {
		b.Fail(n.At, "write service_name: \"{service}.ZONE\"", "%s has neither service_name nor also: host_record: a host would get no name", what)
	}
	if t.ServiceName != "" && t.ServiceName == t.HostRecord {
		b.Fail(also.Get("host_record").At, "", "%s: a host's own name is that of its service", what)
	}
	if !n.Has("publish") && t.ServiceName == "" && t.HostRecord != "" {
		service = record
	}
	t.Service.Publish, t.Service.Zone = r.publish(n, n, "service_name", service, t.Service, t.Service.Zone)
	b.answerable(&t.Service, n, what)
	if namesHosts(&t.Service) {
		b.Fail(n.Get("records").Get("srv").At, "remove target", "%s: srv cannot have target: host, because hosts register addresses", what)
	}
	if hasPlace(&t.Service) {
		b.sites.endpoint(n.Get("endpoint"), n.At, what)
	}
	switch {
	case t.HostRecord == "" && (also.Has("ptr") || also.Has("publish") || also.Has("zone")):
		b.Fail(also.At, "write host_record: \"{host}.ZONE\"", "%s: also has no host_record, which is what the rest is about", what)
	case t.HostRecord != "":
		from := also
		if !also.Has("publish") {
			from = n
		}
		t.HostPublish, t.HostZone = r.publish(from, also, "host_record", record, rota.Service{Name: t.Service.Name, TTL: t.Service.TTL}, t.HostZone)
	}
	seen := map[rota.Name]bool{}
	for _, p := range withFaults(also.Get("ptr")) {
		zone, at := p, p.At
		if p.Kind == syntax.Map {
			zone = p.Get("zone")
		}
		if zone == nil {
			continue
		}
		e := rota.Reverse{}
		if zone.Text != "auto" {
			e.Zone = nameOr(zone, "")
		}
		if seen[e.Zone] {
			b.Fail(zone.At, "", "%s: ptr %s appears twice", what, cmp.Or(e.Zone.Short(), "auto"))
			continue
		}
		seen[e.Zone] = true
		_, own := rota.LongestZone(e.Zone, b.zones)
		switch {
		case p.Has("publish"):
			e.Publish, _ = r.publish(p, p, "ptr", e.Zone, rota.Service{TTL: t.Service.TTL}, "")
		case own && e.Zone != "":
			e.Publish = []string{rota.Embedded}
		default:
			e.Publish = slices.DeleteFunc(slices.Clone(t.HostPublish), func(name string) bool { return name == rota.Embedded || !r.reaches(name, e.Zone) })
			if len(e.Publish) == 0 && len(t.HostPublish) > 0 {
				b.Fail(at, "write {zone: ZONE, publish: NAME}, or add the zone to dns.zones", "%s: no publisher has the PTR records in %s", what, cmp.Or(e.Zone.Short(), "zones of others"))
			}
		}
		t.Reverse = append(t.Reverse, e)
	}
	return t
}

// mayRegister lists the agents, and the tokens of the role agent, whose hosts a template takes.
func mayRegister(c *Config, t *rota.RegisterTemplate) []string {
	var out []string
	add := func(name string) {
		if _, _, _, err := t.Names(name); err == nil && !slices.Contains(out, name) {
			out = append(out, name)
		}
	}
	for _, a := range c.Agents {
		add(a.Name)
	}
	for _, k := range c.API.Tokens {
		if k.Role == RoleAgent {
			add(k.Name)
		}
	}
	return out
}

// registerReader reads the names and publishers of one template.
type registerReader struct {
	b     *publisherBuilder
	what  string
	zones []rota.Name // rota's own
}

// template checks a template of names by making one, and returns what of its names is always the same.
func (r *registerReader) template(n *syntax.Node, with func(string) rota.RegisterTemplate) rota.Name {
	if n == nil {
		return ""
	}
	switch {
	case strings.ContainsFunc(n.Text, func(c rune) bool { return c > 0x7e }):
		r.b.Fail(n.At, "write xn--…", "%s: template %q holds letters outside ASCII", r.what, short(n.Text))
		return ""
	case strings.ContainsAny(n.Text, " \t"):
		r.b.Fail(n.At, "", "%s: template %q contains a space", r.what, short(n.Text))
		return ""
	}
	t := with(n.Text)
	p, err := rota.ParseHostPattern(t.HostName)
	if err != nil {
		t.HostName = "{id}-{service}-{env}" // said before; which placeholders it would fill nobody knows
		p, _ = rota.ParseHostPattern(t.HostName)
	}
	_, service, record, err := t.Names(p.Example(rota.HostParts{}))
	if err == nil {
		_, err = parseHost(cmp.Or(service, record).String())
	}
	if err != nil {
		r.b.Fail(n.At, "", "%s: %v", r.what, err)
		return ""
	}
	i := strings.LastIndex(n.Text, "}")
	if i < 0 {
		name, _ := parseName(n.Text)
		return name
	}
	_, rest, _ := strings.Cut(n.Text[i:], ".")
	name, _ := parseName(cmp.Or(rest, "."))
	return name
}

// publish finds out who publishes the names that end in suffix, and in which zone where that has to be known. from has the key
// publish, and at is where its lack is said.
func (r *registerReader) publish(from, at *syntax.Node, key string, suffix rota.Name, like rota.Service, zone rota.Name) ([]string, rota.Name) {
	own, inside := rota.LongestZone(suffix, r.zones)
	if zone != "" && suffix != "" && !suffix.In(zone) && !zone.In(suffix) {
		r.b.Fail(at.Get("zone").PlaceOr(at.At), "", "%s: no name of %s is in zone %s", r.what, key, zone.Short())
	}
	if from.Get("publish") == nil {
		switch {
		case suffix == "" || from.Has("publish"):
		case inside:
			return []string{rota.Embedded}, own
		case len(r.zones) > 0:
			r.b.Fail(at.At, "write publish: NAME, or add the zone to dns.zones", "%s: names of %s are in no zone under dns.zones (%s), and no publisher is set", r.what, key, zoneList(r.zones))
		default:
			r.b.Fail(at.At, "write publish: NAME, or add dns: with its zone", "%s has no publisher", r.what)
		}
		return nil, zone
	}
	var out []string
	for _, u := range elements(from.Get("publish")) {
		name := u.Text
		switch {
		case name == rota.Embedded && suffix == "":
		case name == rota.Embedded && !inside:
			r.b.Fail(u.At, "", "%s: names of %s cannot be answered by rota itself: they are in no zone under dns.zones", r.what, key)
			continue
		case name == rota.Embedded:
			zone = own
		default:
			p := r.b.use(u)
			if p == nil {
				continue
			}
			name = p.Name
			if suffix != "" && !r.reaches(name, suffix) {
				r.b.Fail(u.At, "", "%s: no name of %s is in a zone of publisher %q (%s)", r.what, key, name, zoneList(p.Zones))
			}
			r.b.raised(r.what, like.TTL, p, u)
		}
		if slices.Contains(out, name) {
			r.b.Fail(u.At, "", "%s names publisher %q twice", r.what, name)
			continue
		}
		out = append(out, name)
	}
	return out, zone
}

// reaches reports whether a publisher may keep names that end in suffix.
func (r *registerReader) reaches(publisher string, suffix rota.Name) bool {
	p := r.b.inUse[publisher]
	return p == nil || len(p.Zones) == 0 || slices.ContainsFunc(p.Zones, func(z rota.Name) bool {
		if suffix == "" { // wherever addresses point back
			return z.In("arpa.")
		}
		return suffix.In(z) || z.In(suffix)
	})
}
