package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

// recordsKeys are the records that a service has beside its addresses.
var recordsKeys = []field{
	{
		key: "https", doc: "An HTTPS record (RFC 9460) at the name of the service.", shape: object{fields: httpsKeys}, zero: true,
		bind: by(func(s *scope, n *syntax.Node, r *rota.DerivedRecords) {
			r.HTTPS = &rota.HTTPSRecord{}
			s.readMap(httpsKeys, n, r.HTTPS)
		}, func(r *rota.DerivedRecords) any {
			if r.HTTPS == nil {
				return nil
			}
			return mapOf().write(httpsKeys, r.HTTPS)
		}),
	},
	{
		key: "srv", doc: "SRV records (RFC 2782) with the endpoints that are up, their priorities and their weights.",
		shape: list{of: object{name: "srv", fields: srvKeys}, single: true, most: maxSRV}, hint: "write {name: _sip._tcp, port: 5060}",
		bind: by(readSRV, func(r *rota.DerivedRecords) any { return mapsOf(srvKeys, r.SRV) }),
	},
	{key: "ptr", hint: "write PTR records under dns.zones.ZONE.records; hosts that register get them by also.ptr"},
	{key: "txt", hint: "write TXT records under dns.zones.ZONE.records"},
}

var httpsKeys = []field{
	{
		key: "alpn", doc: "Protocols of the endpoints, such as [h2, h3].",
		shape: list{of: scalar{want: "a protocol such as h2", json: "string", pattern: alpnForm.String(), parse: parseALPN}, single: true, most: maxALPN},
		bind:  by(readALPN, func(h *rota.HTTPSRecord) any { return h.ALPN }),
	},
	{key: "port", doc: "Port that clients connect to. Default: that of their URL.", shape: integer(1, 65535), bind: to(func(h *rota.HTTPSRecord) any { return &h.Port })},
	{
		key: "hints", doc: "true: the record has the addresses that the client gets, as ipv4hint and ipv6hint. Default: false.", shape: boolean,
		bind: to(func(h *rota.HTTPSRecord) any { return &h.Hints }),
	},
	{key: "priority", hint: "remove it: the record has priority 1"},
}

var srvKeys = []field{
	{
		key: "name", doc: "Labels before the name of the service, such as _sip._tcp; or a whole name in its zone, such as _sip._tcp.example.org.", must: true,
		shape: scalar{want: "a name such as _sip._tcp", json: "string", pattern: srvNameForm.String(), parse: parsed(parseSRVName)},
		bind: by(func(_ *scope, n *syntax.Node, r *rota.SRVRecord) {
			named, _ := parseSRVName(n.Text)
			r.Name, r.Domain = named.Name, named.Domain
		}, func(r *rota.SRVRecord) any { return r.Owner("").Short() }),
	},
	{key: "port", doc: "Port that clients connect to.", shape: integer(1, 65535), must: true, bind: to(func(r *rota.SRVRecord) any { return &r.Port })},
	{
		key: "target", doc: "address (default): a name that rota makes for each address. host: the host names of the endpoints.", shape: word("address", "host"),
		bind: by(func(_ *scope, n *syntax.Node, r *rota.SRVRecord) { r.ToHosts = n.Text == "host" }, func(r *rota.SRVRecord) any {
			return map[bool]string{true: "host"}[r.ToHosts]
		}),
	},
}

var (
	// alpnForm has only characters that need no quotes or escapes, which providers read in different ways.
	alpnForm    = regexp.MustCompile(`^[A-Za-z0-9./_-]{1,32}$`)
	srvNameForm = regexp.MustCompile(`^(_[A-Za-z0-9-]{1,62}\._[A-Za-z0-9-]{1,62})(\.[^*]+)?$`)
)

func parseALPN(s string) error {
	if !alpnForm.MatchString(s) {
		return fmt.Errorf("%q is no protocol: want 1 to 32 letters, digits, and . / _ -; write several as [h2, h3]", short(s))
	}
	return nil
}

func parseSRVName(s string) (r rota.SRVRecord, err error) {
	parts := srvNameForm.FindStringSubmatch(s)
	if parts == nil {
		return r, fmt.Errorf("%q: want two labels of at most 63 characters, such as _sip._tcp; rota adds the name of the service, unless a domain follows", short(s))
	}
	if r.Name = strings.ToLower(parts[1]); parts[2] == "" {
		return r, nil
	}
	whole, err := parseName(s)
	if err == nil {
		r.Domain = whole.Parent().Parent()
	}
	return r, err
}

func readRecords(s *scope, n *syntax.Node, v *rota.Service) {
	r := &rota.DerivedRecords{}
	if s.readMap(recordsKeys, n, r); r.HTTPS != nil || len(r.SRV) > 0 {
		v.Records = r
	}
}

func readALPN(s *scope, list *syntax.Node, h *rota.HTTPSRecord) {
	for _, n := range elements(list) {
		if slices.Contains(h.ALPN, n.Text) {
			s.Fail(n.At, "remove one", "records: https: alpn has %s twice", n.Text)
		}
		h.ALPN = append(h.ALPN, n.Text)
	}
}

func readSRV(s *scope, list *syntax.Node, r *rota.DerivedRecords) {
	for _, n := range elements(list) {
		var srv rota.SRVRecord
		switch s.readMap(srvKeys, n, &srv); {
		case srv.Name == "": // refused before
		case slices.ContainsFunc(r.SRV, func(o rota.SRVRecord) bool { return o.Name == srv.Name && o.Domain == srv.Domain }):
			s.Fail(n.Get("name").At, "remove one: a name has one port", "records: srv has %s twice", srv.Name)
		default:
			r.SRV = append(r.SRV, srv)
		}
	}
}
