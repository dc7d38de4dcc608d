package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// Transfer says who may transfer a zone. Both key and address must fit.
type Transfer struct {
	Key    rota.Name // one of DNS.Keys
	Allow  []netip.Prefix
	Notify []netip.AddrPort
}

// Clients returns Allow and the addresses of Notify.
func (t *Transfer) Clients() []netip.Prefix {
	out := slices.Clone(t.Allow)
	for _, to := range t.Notify {
		out = append(out, netip.PrefixFrom(to.Addr(), to.Addr().BitLen()))
	}
	return out
}

// challengeNames are the names at which ACME expects TXT records (RFC 8555 §8.4).
const challengeNames = "_acme-challenge.*"

const transferExample = "{key: NAME, notify: [ADDRESS]}"

var transferKeys = []field{
	{key: "key", doc: "TSIG key of the secondaries, from keys.", shape: required},
	{
		key: "notify", doc: "Secondaries that get a NOTIFY after each change, and may transfer the zone.",
		shape: list{of: scalar{want: "ADDRESS or ADDRESS:PORT", json: "string", parse: parsed(parseSecondary)}, single: true, most: maxSecondaries},
	},
	{key: "allow", doc: "Other addresses and networks that may transfer the zone.", shape: list{of: prefix, single: true, most: maxAllowed}},
}

var updateKeys = []field{
	{key: "key", doc: "TSIG key that may change TXT records at all _acme-challenge names, from keys.", shape: required},
	{key: "allow", doc: "Rules for other keys, names or types.", shape: list{most: maxAllowed, of: object{fields: []field{
		{key: "key", doc: "TSIG key, from keys.", shape: required, must: true},
		{
			key: "names", doc: "NAME; *.NAME: all names below it; LABEL.*: all names that begin with this label. Default: _acme-challenge.*",
			shape: list{of: scalar{want: "NAME, *.NAME or LABEL.*", json: "string", parse: parsed(parseUpdateNames)}, single: true, least: 1, most: maxAllowed},
		},
		{
			key: "types", doc: "Default: TXT.",
			shape: list{of: scalar{want: "a record type", json: "string", parse: parsed(parseUpdateType)}, single: true, least: 1, most: maxAllowed},
		},
	}}}},
}

// parseSecondary takes no host name: who may transfer must not depend on a resolver.
func parseSecondary(s string) (netip.AddrPort, error) {
	server, err := parseServer(s, "53")
	if err != nil {
		return netip.AddrPort{}, err
	}
	to, err := netip.ParseAddrPort(server)
	a := to.Addr().Unmap()
	if err != nil || a.IsUnspecified() || a.IsMulticast() {
		return netip.AddrPort{}, fmt.Errorf("%q is not the IP address of a server: want one such as 192.0.2.53 or [2001:db8::53]:5353", short(s))
	}
	return netip.AddrPortFrom(a, to.Port()), nil
}

// parseUpdateNames returns one of rota.UpdateRule.Names.
func parseUpdateNames(s string) (string, error) {
	n, err := parseName(s)
	switch {
	case err != nil:
		return "", err
	case n.Parent() == "*." && !strings.Contains(n.Label(), "*"):
		return n.Short(), nil
	case strings.Contains(strings.TrimPrefix(n.String(), "*."), "*"):
		return "", fmt.Errorf("%q: want NAME, *.NAME or LABEL.*", short(s))
	}
	return n.String(), nil
}

func parseUpdateType(s string) (rota.Type, error) {
	t := rota.Type(dns.StringToType[strings.ToUpper(s)])
	if !slices.Contains(state.UpdatableTypes, t) {
		return 0, fmt.Errorf("updates cannot change records of type %q: want %s", short(s), humanize.OneOf(typeWords(state.UpdatableTypes)))
	}
	return t, nil
}

func typeWords(types []rota.Type) (out []string) {
	for _, t := range types {
		out = append(out, dns.Type(t).String())
	}
	return out
}

// tsigKey gives a key to the name server, and returns the name that it has in messages.
func (b *zoneBuilder) tsigKey(n *syntax.Node) rota.Name {
	if n == nil {
		return ""
	}
	k := b.keys.named(b.Report, n.At, n.Text)
	if k == nil {
		return ""
	}
	if b.dns.KeyNames == nil {
		b.dns.KeyNames = map[rota.Name]string{}
	}
	if first, used := b.dns.KeyNames[k.Name]; !used {
		b.dns.KeyNames[k.Name], b.dns.Keys = n.Text, append(b.dns.Keys, *k)
	} else if first != n.Text {
		b.Fail(n.At, "use one of them, or make a key with another name", "keys %q and %q have the same name in messages: %s", first, n.Text, k.Name.Short())
	}
	return k.Name
}

func (b *zoneBuilder) transfer(z *zone, n *syntax.Node) *Transfer {
	if !turnsOn(b.Report, n, "transfer", transferExample) {
		return nil
	}
	t := &Transfer{Key: b.tsigKey(n.Get("key")), Allow: networksOf(n.Get("allow"))}
	for _, e := range elements(n.Get("notify")) {
		if to, _ := parseSecondary(e.Text); !slices.Contains(t.Notify, to) {
			t.Notify = append(t.Notify, to)
		}
	}
	if !n.Has("key") {
		b.Fail(n.At, "make one with `tsig-keygen xfr`, add it to keys, and write key: xfr", "zone %s: transfer has no key", z.Name.Short())
	}
	empty := func(key string) bool {
		v := n.Get(key)
		return !n.Has(key) || v != nil && v.Kind == syntax.List && len(v.Items) == 0
	}
	if empty("notify") && empty("allow") {
		b.Fail(n.At, "write notify: [ADDRESS]", "zone %s: transfer names no secondary", z.Name.Short())
	}
	return t
}

func (b *zoneBuilder) update(z *zone, n *syntax.Node) (rules []rota.UpdateRule) {
	for _, e := range append([]*syntax.Node{n}, elements(n.Get("allow"))...) { // the block itself is a rule with the defaults
		if e.Get("key") == nil {
			continue
		}
		r := rota.UpdateRule{Key: b.tsigKey(e.Get("key"))}
		for _, name := range elements(e.Get("names")) {
			pattern, _ := parseUpdateNames(name.Text)
			if !strings.HasSuffix(pattern, "*") && !rota.Name(pattern).In(z.Name) {
				b.Fail(name.At, "write the whole name, with the zone at its end", "zone %s: update: %s is outside the zone", z.Name.Short(), short(name.Text))
			}
			r.Names = append(r.Names, pattern)
		}
		for _, t := range elements(e.Get("types")) {
			r.Types = append(r.Types, parsedOr(t, parseUpdateType, 0))
		}
		if r.Names == nil {
			r.Names = []string{challengeNames}
		}
		if r.Types == nil {
			r.Types = []rota.Type{rota.TypeTXT}
		}
		rules = append(rules, r)
	}
	return rules
}

func transferNode(z *zone) any {
	if t := z.Transfer; t != nil {
		return mapOf("key", z.keyNames[t.Key], "notify", listNode(t.Notify), "allow", listNode(t.Allow))
	}
	return nil
}

func updateNode(z *zone) any {
	if z.Update == nil {
		return nil
	}
	var rules []*mapping
	for _, r := range z.Update {
		rules = append(rules, mapOf("key", z.keyNames[r.Key], "names", r.Names, "types", typeWords(r.Types)))
	}
	return mapOf("allow", rules)
}

// transferred says what secondaries cannot do with a zone.
func (x *crossChecker) transferred(z *zone) {
	transfer := z.node.Get("transfer").At
	if expire := z.SOA().Expire; z.DNSSEC != nil && expire > signedExpire {
		x.Fail(z.node.Get("soa").Get("expire").PlaceOr(transfer), fmt.Sprintf("write at most %d, which is 7 days", signedExpire),
			"zone %s: its SOA has expire %d, so a secondary that cannot reach rota would give expired signatures", z.Name.Short(), expire)
	}
	check := func(at syntax.Place, what string, v *rota.Service) {
		if lost := LostAtSecondaries(v); lost != nil {
			x.Warn(at, "move it to a zone without transfer, if it needs that",
				"%s: the secondaries of zone %s give all clients the same addresses, without %s", what, z.Name.Short(), strings.Join(lost, ", "))
		}
	}
	for v := range x.c.Services.Like(func(v *rota.Service) bool { return answeredIn(v, z.Name) && LostAtSecondaries(v) != nil }) {
		at, _ := x.placeOf(v.Name)
		check(at, fmt.Sprintf("service %q", v.Name.Short()), v)
	}
	for name, v := range x.c.templates() {
		if answeredIn(v, z.Name) {
			check(transfer, fmt.Sprintf("discover %q", name), v)
		}
	}
}
