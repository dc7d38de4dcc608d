package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config/syntax"
)

// nodeKeys are the keys of this process. Like the other tables of this file, a new key is a row here and a field of the struct that it is bound to.
var nodeKeys = []field{
	{key: "name", doc: "Default: the host name.", shape: required, bind: to(func(n *Node) any { return &n.Name })},
	{key: "site", doc: "Site of this node. Default: the name.", shape: required, bind: to(func(n *Node) any { return &n.Site })},
	{
		key: "data_dir", doc: "Default: $STATE_DIRECTORY, else rota-data.", shape: pathname,
		bind: toPath(func(n *Node) *string { return &n.DataDir }),
	},
	{
		key: "program_user", doc: "User that the programs of checks and publishers run as, by name or number. Default: who rota runs as.", shape: required,
		bind: to(func(n *Node) any { return &n.ProgramUser }),
	},
	{
		key: "sandbox", doc: "auto (default): rota gives up rights that its configuration does not need; off: it keeps them.", shape: word("auto", "off"),
		bind: to(func(n *Node) any { return &n.Sandbox }),
	},
}

var logKeys = []field{
	{
		key: "level", doc: "debug, info (default), warn or error.", shape: word("debug", "info", "warn", "error"),
		bind: by(func(_ *scope, n *syntax.Node, l *Log) { _ = l.Level.UnmarshalText([]byte(n.Text)) }, func(l *Log) any { return strings.ToLower(l.Level.String()) }),
	},
	{
		key: "format", doc: "auto (default): journald under systemd, colour on a terminal, JSON elsewhere.",
		shape: word("auto", "terminal", "json", "journald"), bind: to(func(l *Log) any { return &l.Format }),
	},
	{key: "file", doc: "Default: standard error.", shape: pathname, bind: toPath(func(l *Log) *string { return &l.File })},
}

var metricsKeys = []field{
	{
		key: "prometheus", doc: "Metrics in the Prometheus text format.", shape: object{fields: prometheusKeys},
		bind: inside(prometheusKeys, func(m *Metrics) any { return m }),
	},
	{
		key: "statsd", doc: "Metrics to a StatsD server, every 10 seconds.", shape: object{fields: statsdKeys},
		bind: inside(statsdKeys, func(m *Metrics) any { return &m.StatsD }),
	},
}

var statsdKeys = []field{
	{
		key: "address", doc: "HOST:PORT, by UDP.", must: true,
		shape: scalar{want: "HOST:PORT", json: "string", parse: func(s string) error { _, err := parseServer(s, statsdPort); return err }},
		bind:  by(func(_ *scope, n *syntax.Node, d *StatsD) { d.Address, _ = parseServer(n.Text, statsdPort) }, func(d *StatsD) any { return d.Address }),
	},
	{
		key: "dialect", doc: "plain (default): labels are parts of the name; dogstatsd: they are tags.", shape: word("plain", "dogstatsd"),
		bind: to(func(d *StatsD) any { return &d.Dialect }),
	},
	{
		key: "compat", doc: "rrdnsd: the names of that program instead of rota's own.", shape: word("rrdnsd"),
		bind: to(func(d *StatsD) any { return &d.Compat }),
	},
	{
		key: "prefix", doc: "Of all names. Default: rota, or rrdnsd with compat.",
		shape: scalar{want: "letters, digits, dots, - and _", json: "string", pattern: statsdPrefix.String(), parse: parseStatsDPrefix},
		bind:  to(func(d *StatsD) any { return &d.Prefix }),
	},
}

var statsdPrefix = regexp.MustCompile(`^[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*$`)

func parseStatsDPrefix(s string) error {
	if !statsdPrefix.MatchString(s) {
		return fmt.Errorf("%q: want letters, digits, - and _, with dots between", s)
	}
	return nil
}

// statsdPort is the port of StatsD servers.
const statsdPort = "8125"

var prometheusKeys = []field{
	{
		key: "path", doc: "Default: /metrics.", shape: scalar{want: "a path", json: "string", pattern: `^/|\$\{`, parse: parsePath},
		bind: to(func(m *Metrics) any { return &m.Path }),
	},
}

var apiKeys = []field{
	{
		key: "listen", doc: "Default: 127.0.0.1:8080; empty: only the unix socket in data_dir.", shape: optional(listen), zero: true,
		bind: toParsed(parseListen, func(a *API) *string { return &a.Listen }),
	},
	{
		key: "tls", doc: "Certificate of the listener; auto: one that rota makes, signed by its cluster's CA. Default: plain HTTP.", shape: either{
			object{fields: apiTLSOrACMEKeys}, word(autoTLS),
		},
		bind: byHand(func(a *API) any {
			if a.AutoTLS {
				return autoTLS
			}
			return mapOf().write(apiTLSOrACMEKeys, a)
		}),
	},
	{key: "dashboard", doc: "The page.", shape: object{fields: dashboardKeys}, bind: inside(dashboardKeys, func(a *API) any { return a })},
	{
		key: "tokens", doc: "Who may do what.", shape: list{of: object{fields: tokenKeys}},
		bind: by(func(s *scope, n *syntax.Node, a *API) { a.Tokens = readTokens(s.input, n) }, func(a *API) any { return mapsOf(tokenKeys, a.Tokens) }),
	},
	{
		key: "proxy", doc: "A reverse proxy that signs people in (single sign-on).", shape: object{fields: apiProxyKeys},
		bind: writeOnly(apiProxyKeys, func(a *API) any { return a.Proxy }),
	},
}

var apiTLSKeys = certificateKeys(func(a *API) *string { return &a.CertFile }, func(a *API) *string { return &a.KeyFile })

var apiTLSOrACMEKeys = append(slices.Clip(apiTLSKeys), field{
	key: "acme", doc: "A certificate by ACME. With this key you accept the terms of the CA.", shape: object{fields: acmeKeys},
	bind: writeOnly(acmeKeys, func(a *API) any { return a.ACME }),
})

var dashboardKeys = []field{
	{
		key: "anonymous", doc: "Who may read without a token. read: whoever connects; local: requests on loopback whose Host is an address, localhost or the machine's name; none. Default: local on a loopback address, none elsewhere.",
		shape: word("none", "local", "read"),
		bind: by(func(_ *scope, n *syntax.Node, a *API) {
			a.AnonymousRead, a.AnonymousLocal = n.Text == "read", n.Text == "local"
		}, func(a *API) any {
			switch {
			case a.AnonymousRead:
				return "read"
			case a.AnonymousLocal:
				return "local"
			}
			return "none"
		}),
	},
}

var tokenKeys = []field{
	{key: "name", shape: required, must: true, bind: to(func(t *Token) any { return &t.Name })},
	{key: "role", shape: word("agent", "viewer", "operator", "admin"), must: true, bind: to(func(t *Token) any { return &t.Role })},
	{key: "token", shape: secret(), must: true, bind: toSecret(func(t *Token) *Secret { return &t.Token })},
	{
		key: "names", doc: "The only services that it may read and change; *.DOMAIN is all below a domain. Default: all.",
		shape: list{of: scalar{want: "a name or *.DOMAIN", json: "string", parse: func(s string) error { _, err := parseHost(s); return err }}, single: true, least: 1, most: 1000},
		bind: by(func(_ *scope, n *syntax.Node, t *Token) {
			for _, name := range elements(n) {
				t.Names = append(t.Names, nameOr(name, ""))
			}
		}, func(t *Token) any {
			var out []string
			for _, n := range t.Names {
				out = append(out, n.Short())
			}
			return out
		}),
	},
}
