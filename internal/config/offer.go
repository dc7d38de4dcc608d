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
