package config

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"math/big"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/text"
)

// Offer is the discover block of type api: what requests may use.
type Offer struct {
	Publish  []string
	Checks   []string       // named ones that may be used although they are private: see isPrivate
	Networks []netip.Prefix // empty: host names, and all addresses that can be published

	// Of the reading of the file. Requests use copies.
	builder serviceBuilder
	zones   []*zone
	records map[rota.Name]map[rota.Name][]rota.Type // by zone and name
}

var offerKeys = []field{
	{
		key: "publish", doc: "Publishers that requests may name, as in a service. A single one needs no naming. Default: only rota's own name server.",
		shape: publishUse, bind: byHand(func(o *Offer) any { return o.Publish }),
	},
	{
		key: "checks", doc: "Named checks that requests may use although they run a program, read a file, have a monitor or send something that may be secret. Needs networks.",
		shape: list{of: required, single: true}, bind: byHand(func(o *Offer) any { return o.Checks }),
	},
	{
		key: "networks", doc: "Addresses that endpoints and monitors may have. Default: host names, and all addresses but loopback and link-local ones.",
		shape: list{of: prefix, single: true, least: 1, most: maxAllowed},
		bind: byHand(func(o *Offer) any {
			var all []string
			for _, n := range o.Networks {
				all = append(all, n.String())
			}
			return all
		}),
	},
}

// offer reads the block of type api into c.
func (b *serviceBuilder) offer(root *syntax.Node, c *Config) {
	for _, n := range withFaults(root.Get("discover")) {
		if textOr(n.Get("type"), "") != "api" {
			continue
		}
		if c.Offer != nil {
			b.Fail(n.At, "join them", "discover has two blocks of type api")
		}
		o := &Offer{Networks: networksOf(n.Get("networks"))}
		for _, p := range elements(n.Get("publish")) {
			if p.Text == rota.Embedded {
				continue
			}
			if used := b.publishers.use(p); used != nil {
				o.Publish = append(o.Publish, used.Name)
			}
		}
		for _, name := range elements(n.Get("checks")) {
			if _, known := b.checks.defined[name.Text]; !known {
				b.Fail(name.At, cmp.Or(didYouMean(name.Text, sortedKeys(b.checks.defined)), "define it under checks"), "unknown check %q", short(name.Text))
			}
			o.Checks = append(o.Checks, name.Text)
		}
		if len(o.Checks) > 0 && !n.Has("networks") {
			b.Fail(n.Get("checks").At, "add networks: with those of your servers", "discover: requests could send the secrets of these checks to any address")
		}
		c.Offer, b.checks.offered = o, o.Checks
		used := &syntax.Node{Kind: syntax.List, Items: nonNil(n, root.Get("checks"), root.Get("defaults"), root.Get("safety"))}
		c.Spec.Offer = fmt.Sprintf("%x", sha256.Sum256([]byte(used.JSON())))
	}
}

// keep takes what requests need from a finished reading.
func (o *Offer) keep(b *serviceBuilder, zones []*zone) {
	o.builder, o.zones, o.records = *b.with(&input{o: b.o}), zones, typesByName(zones)
	named := map[*syntax.Node]bool{}
	for _, e := range b.checks.defined {
		e.Value.Walk(func(n *syntax.Node) { named[n] = true })
	}
	maps.DeleteFunc(o.builder.checks.read, func(n *syntax.Node, _ checkSource) bool { return !named[n] })
}

// with returns a builder for another reading, with the same defaults, named checks, publishers in use and sites. It changes nothing of b.
func (b serviceBuilder) with(in *input) *serviceBuilder {
	b.input, b.hosts, b.sites = in, nil, new(*b.sites)
	b.checks = &checkBuilder{input: in, format: b.checks.format, defined: b.checks.defined, defaults: b.checks.defaults, read: maps.Clone(b.checks.read)}
	b.publishers = &publisherBuilder{input: in, inUse: b.publishers.inUse}
	b.sites.input, b.sites.places = in, map[siteUse]*big.Int{}
	return &b
}

// whyNotAt says why requests cannot have an endpoint probed or published, or returns "".
func (o *Offer) whyNotAt(e *rota.Endpoint) string {
	names, addresses := []rota.Name{e.Name, e.MonitorName}, []netip.Addr{e.Address, e.Monitor}
	for _, u := range e.Checks {
		if !slices.Contains(o.Checks, u.Check.Name) || !o.builder.checks.defined[u.Check.Name].Value.Has("monitor") { // else the file has chosen the host
			names, addresses = append(names, u.MonitorName), append(addresses, u.Monitor)
		}
	}
	if name := cmp.Or(names...); name != "" && len(o.Networks) > 0 {
		return fmt.Sprintf("host name %s could have addresses outside the offered networks: write an address, or remove networks", name.Short())
	}
	for _, a := range addresses {
		inside := slices.ContainsFunc(o.Networks, func(p netip.Prefix) bool { return p.Contains(a) })
		if a.IsValid() && !inside && (len(o.Networks) > 0 || rota.CheckPublishable(a) != nil) {
			return fmt.Sprintf("address %v is in no offered network", a)
		}
	}
	return ""
}

// WithAdded returns the configuration with what requests have added, for Effective.
func (c *Config) WithAdded(st *state.State) *Config {
	out, edit := *c, c.Services.Edit()
	for a := range st.Catalog().Added().All() {
		if v := a.With(c.Services.Service(a.Service.Name)); v != nil {
			_ = edit.Set(new(asConfigured(v))) // the state has packed the same
		}
	}
	out.Services = edit.List()
	return &out
}

// requestAccess says whether a request may write a key of a service, of its safety, of an endpoint or of a check. It
// also counts for the keys below that one, such as those of policy.
type requestAccess uint8

const (
	// fileOnly is the default. It must stay for a key that runs a program, reads a file or a variable, or weakens a
	// guard of other services.
	fileOnly requestAccess = iota
	// ownValueOnly is for a key of a check whose value may be a secret. A request may write it, but may use a check of
	// the file that has it only if that check is offered.
	ownValueOnly
	allowed
)

// accessOf returns what a request may do with a key. If several rows have the key, the strictest counts.
func accessOf(fields []field, key string) requestAccess {
	access, found := allowed, false
	for i := range fields {
		if f := &fields[i]; f.key == key {
			access, found = min(access, f.request), true
		}
	}
	if !found {
		return fileOnly
	}
	return access
}

var (
	// offeredCheckKeys are the keys that say how a check is used, and change nothing of what it asks.
	offeredCheckKeys = slices.Concat([]field{useKey}, useKeys, timingKeys)
	// anyCheckKeys are the keys of checks of all kinds.
	anyCheckKeys = slices.Concat([]field{{key: "type", request: allowed}, checkMonitorKey}, checkKeys, offeredCheckKeys)
)

const offerHint = "see the discover block of type api in the configuration file"

// only refuses the keys of a map that a request may not write.
func (r *request) only(n *syntax.Node, fields []field, hint string) {
	for _, e := range anyKey.entries(n) {
		if accessOf(fields, e.Key) == fileOnly {
			r.Fail(e.At, hint, "a request cannot set %q here", short(e.Key))
		}
	}
}

// allowService refuses what a request may not write in an examined service. It runs before anything is built.
func (r *request) allowService(n *syntax.Node) {
	const hint = "only the configuration file can"
	r.only(n, service().fields, hint)
	r.only(n.Get("safety"), safetyKeys, hint)
	r.allowChecks(n)
	for _, p := range elements(n.Get("publish")) {
		if p.Text != rota.Embedded && !slices.Contains(r.c.Offer.Publish, p.Text) {
			r.Fail(p.At, offerHint, "publisher %q is not offered", short(syntax.Mask(p.Text)))
		}
	}
	for _, e := range elements(n.Get("endpoints")) {
		r.only(e, endpointKeys, hint)
		r.allowChecks(e)
	}
}

func (r *request) allowChecks(of *syntax.Node) {
	const hint = "define the check in the configuration file, and offer it in the discover block of type api; then write check: NAME"
	for _, n := range slices.Concat(elements(of.Get("check")), elements(of.Get("checks"))) {
		if name := textOr(n.Get("use"), n.Text); r.isPrivateName(name) {
			r.needsOffer(n.At, name)
			r.only(n, offeredCheckKeys, "of an offered check it can change only the timing and the role")
			continue
		}
		r.only(n, anyCheckKeys, hint)
		for _, e := range anyKey.entries(n.Get("header")) {
			if isSecretHeader(e.Key) && !isReference(e.Value) {
				r.Fail(e.At, hint, "a request cannot set the header %s, because the secret would be stored on every node", e.Key)
			}
		}
		for _, e := range slices.Concat(n.Entries, anyKey.entries(n.Get("header"))) {
			if isReference(e.Value) && e.Value != n.Get("header") && e.Value != n.Get("expect_header") {
				r.Fail(e.At, hint, "a request cannot read %q from a file, a variable or a credential", short(e.Key))
			}
		}
	}
}

func isReference(n *syntax.Node) bool { return n.Has("file") || n.Has("env") || n.Has("credential") }

func (r *request) needsOffer(at syntax.Place, check string) {
	if !slices.Contains(r.c.Offer.Checks, check) {
		r.Fail(at, offerHint, "check %q is not offered, and it runs a program, reads a file, has a monitor or may send a secret", text.HideCheckName(check))
	}
}

// isPrivateName is isPrivate for a check under checks.
func (r *request) isPrivateName(name string) bool {
	def := r.b.checks.defined[name].Value
	switch {
	case def == nil:
		return false
	case def.Kind == syntax.Scalar:
		c, err := r.b.checks.format.parseURL(def.Text)
		return err != nil || def.HasVariable || r.c.isPrivate(&c)
	}
	private := func(e syntax.Entry) bool { return accessOf(anyCheckKeys, e.Key) != allowed || isReference(e.Value) }
	return slices.ContainsFunc(words.entries(def), private) || r.c.isPrivate(&rota.Check{Path: textOr(def.Get("path"), "")})
}

// isPrivate reports whether a check of the file must be offered before a request can aim it at an address. Any header and any data may be a secret.
func (c *Config) isPrivate(check *rota.Check) bool {
	keys := checkNode(rota.Use{Check: check}, "").Content
	for i := 0; i < len(keys); i += 2 {
		if accessOf(anyCheckKeys, keys[i].Value) != allowed {
			return true
		}
	}
	return check.SendsFrom() || len(check.EvidentSecrets()) > 0 || slices.Contains(c.varied, text.NewSecret(check.Path, ""))
}

// withoutWithdrawn returns a service that cannot be built again, without the private checks that the file no longer offers. Their replacement never has a
// result, so that the endpoints keep their health.
func (c *Config) withoutWithdrawn(v rota.Service) rota.Service {
	for _, list := range []*[]rota.Endpoint{&v.Endpoints, &v.ByName} {
		*list = slices.Clone(*list)
		for i := range *list {
			e := &(*list)[i]
			e.Checks = slices.Clone(e.Checks)
			for j, u := range e.Checks {
				name := u.Check.Name
				offered := c.Offer != nil && slices.Contains(c.Offer.Checks, name) && c.Offer.whyNotAt(e) == ""
				if !offered && checkName(name) == nil && (c.isPrivate(u.Check) || u.HasMonitor() && (c.Offer == nil || c.Offer.whyNotAt(e) != "")) { // the name of a request's own check is a URL
					e.Checks[j] = rota.Use{Check: &rota.Check{Name: name, Kind: rota.KindAgent, Timing: rota.DefaultTiming()}, Observe: u.Observe}
				}
			}
		}
	}
	return v
}
