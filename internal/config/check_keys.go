package config

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/rule"
)

// checkFormat says how checks are written, which follows from the kinds that there are.
type checkFormat struct {
	kinds   []rota.CheckKind
	schemes map[string]rota.CheckKind // of URLs
	typed   variants                  // {type: KIND, …}
	use     object                    // {use: NAME, …}
}

func newCheckFormat(kinds []rota.CheckKind) *checkFormat {
	f := &checkFormat{kinds: kinds, schemes: checkSchemes(kinds), typed: variants{name: "check", tag: "type", kind: "check"}}
	for _, k := range kinds {
		f.typed.of = append(f.typed.of, variant{word: string(k.Kind), fields: keysOfKind(k)})
	}
	f.use = object{name: "use", fields: useFields(f.typed.of)}
	return f
}

// checkSchemes returns the schemes of checks that are written as URLs, each with its kind.
func checkSchemes(kinds []rota.CheckKind) map[string]rota.CheckKind {
	out := map[string]rota.CheckKind{}
	for _, k := range kinds {
		if k.NoURL {
			continue
		}
		out[string(k.Kind)] = k
		if k.TLS == rota.MaybeTLS {
			out[string(k.Kind)+"s"] = k
		}
	}
	return out
}

// CheckSchemes returns the schemes of URLs that a check of these kinds can be, sorted.
func CheckSchemes(kinds []rota.CheckKind) []string { return sortedKeys(checkSchemes(kinds)) }

// kind returns the description of a kind, and false when there is no such kind.
func (f *checkFormat) kind(kind rota.Kind) (rota.CheckKind, bool) {
	i := slices.IndexFunc(f.kinds, func(k rota.CheckKind) bool { return k.Kind == kind })
	if i < 0 {
		return rota.CheckKind{}, false
	}
	return f.kinds[i], true
}

// keys returns the keys of a kind, and false when there is no such kind.
func (f *checkFormat) keys(kind rota.Kind) ([]field, bool) {
	i := slices.IndexFunc(f.typed.of, func(v variant) bool { return v.word == string(kind) })
	if i < 0 {
		return nil, false
	}
	return f.typed.of[i].fields, true
}

// usesTLS reports whether the check connects over TLS.
func (f *checkFormat) usesTLS(c rota.Check) bool {
	kind, _ := f.kind(c.Kind)
	return c.TLS || kind.TLS == rota.AlwaysTLS
}

// inlineCheck takes a check as services write it: a name, a URL, {use: NAME, …} or {type: KIND, …}.
type inlineCheck struct{}

// checkWord is an inlineCheck that is one word.
var checkWord = scalar{want: "the name of a check or a URL with {}", json: "string", parse: filledLine}

func (s inlineCheck) check(x *examiner, n *syntax.Node, what string) {
	switch {
	case n.Kind == syntax.Scalar:
		checkWord.check(x, n, what)
	case n.Kind == syntax.Map && n.Has("use") && n.Has("type"):
		x.refuse(n, "", "%s has both use and type", what)
	case n.Kind == syntax.Map && n.Has("use"):
		x.checks.use.check(x, n, what)
	case n.Kind == syntax.Map && !n.Has("type"):
		x.refuse(n, `write a URL such as "https://{}/health", or {type: tcp, port: N}`, "%s has neither use nor type", what)
	case n.Kind == syntax.Map:
		x.checks.typed.check(x, n, what)
	default:
		x.wrongKind(s, n, what)
	}
}

// timingKeys are the keys that defaults, services and checks share.
var timingKeys = []field{
	{
		key: "interval", request: allowed, doc: "Between probes. Default: 10s.", shape: interval,
		bind: to(func(t *rota.Timing) any { return &t.Interval }),
	},
	{
		key: "timeout", request: allowed,
		doc:   "Of one probe, from the first packet to the last byte. Default: 3s, or the interval when that is less.",
		shape: duration(time.Millisecond, time.Hour), bind: to(func(t *rota.Timing) any { return &t.Timeout }),
	},
	{
		key: "fast_interval", request: allowed,
		doc:   "Between probes while the state is changing. Default: 1s, or the interval when that is less.",
		shape: interval, bind: to(func(t *rota.Timing) any { return &t.FastInterval }),
	},
	{
		key: "slow_interval", request: allowed,
		doc:   "Between probes of what has been down for ten minutes, or is disabled. Default: 30s, or the interval when that is more.",
		shape: interval, bind: to(func(t *rota.Timing) any { return &t.SlowInterval }),
	},
	{
		key: "fall", request: allowed, doc: "Failures that make a target down. Default: 3.", shape: fall,
		bind: to(func(t *rota.Timing) any { return &t.Fall }),
	},
	{
		key: "rise", request: allowed, doc: "Successes in a row that bring it back. Default: 2.", shape: fall,
		bind: to(func(t *rota.Timing) any { return &t.Rise }),
	},
	{
		key: "ok", request: allowed, doc: "Successes in a row that forget earlier failures. Default: as many as fall.", shape: fall,
		bind: to(func(t *rota.Timing) any { return &t.OK }),
	},
}

// Kinds of checks that share keys.
var (
	web       = []rota.Kind{rota.KindHTTP, rota.KindHTTPS}
	streams   = []rota.Kind{rota.KindTCP, rota.KindTLS}
	dialogs   = []rota.Kind{rota.KindTCP, rota.KindTLS, rota.KindUDP}
	exporters = []rota.Kind{rota.KindNodeExporter}
	queries   = []rota.Kind{rota.KindDNS}
)

// What a kind is like decides whether its checks have some keys.
func connectsToPort(k rota.CheckKind) bool { return !k.NoPort }

func sendsPackets(k rota.CheckKind) bool { return k.Kind != rota.KindExec && k.Kind != rota.KindAgent }

func canUseTLS(k rota.CheckKind) bool { return k.TLS != rota.NeverTLS }

func choosesTLS(k rota.CheckKind) bool { return k.TLS == rota.MaybeTLS }

// checkKeys are the keys of what a check asks, in the order of the documentation. A new key is a row here and a field of rota.Check.
var checkKeys = slices.Concat([]field{
	{
		key: "port", request: allowed,
		doc: "Port to connect to.", shape: integer(1, 65535), bind: to(func(c *rota.Check) any { return &c.Port }),
		when: connectsToPort,
	},
	{
		key: "source", doc: "Addresses or interfaces to probe from. Each vantage uses the first that it has; without any, its result is unknown.", when: sendsPackets,
		shape: list{of: scalar{want: "an address or an interface", json: "string", parse: parseProbeSource}, single: true, least: 1, most: 64},
		bind: by(func(_ *scope, n *syntax.Node, c *rota.Check) {
			for _, n := range elements(n) {
				c.Source = append(c.Source, n.Text)
			}
		}, func(c *rota.Check) any { return c.Source }),
	},
	{
		key: "path", request: allowed,
		doc: "Path and query. Default: /, and /metrics of a node_exporter.", only: slices.Concat(web, exporters),
		shape: placed(scalar{want: "a path", json: "string", pattern: `^/|\$\{`, parse: parsePath}),
		bind:  bindSent("path", func(c *rota.Check) (*string, *rota.SecretSource) { return &c.Path, &c.PathFrom }),
	},
	{
		key: "host", request: allowed,
		doc:   "Host header, and SNI unless server_name says otherwise; {}: the endpoint's address. Default: the service's name.",
		shape: checkHost, only: web,
		bind: by(func(_ *scope, n *syntax.Node, c *rota.Check) { c.Host = n.Text }, func(c *rota.Check) any { return cmp.Or(c.Host, itself) }),
	},
	{
		key: "method", request: allowed,
		doc: "GET (default), HEAD, OPTIONS, POST, PUT or PATCH.", shape: word("GET", "HEAD", "OPTIONS", "POST", "PUT", "PATCH"),
		only: web, bind: to(func(c *rota.Check) any { return &c.Method }),
	},
	{
		key: "data", request: ownValueOnly,
		doc: "Body of the request, with POST, PUT or PATCH. Set its type under header.", shape: placed(sent(rota.MaxData)), only: web,
		bind: bindSent("data", func(c *rota.Check) (*string, *rota.SecretSource) { return &c.Data, &c.DataFrom }),
	},
	{
		key: "status", request: allowed,
		doc: "Accepted codes, ranges such as 200-299, classes such as 2xx. Default: 200-399.", only: web,
		shape: list{
			of: scalar{want: "a status", pattern: `^([1-5][0-9][0-9](-[1-5][0-9][0-9])?|[1-5]xx)$`, parse: parsed(parseStatus)}, single: true, least: 1,
		},
		bind: by(func(_ *scope, n *syntax.Node, c *rota.Check) {
			for _, n := range elements(n) {
				if r, err := parseStatus(n.Text); err == nil {
					c.Status = append(c.Status, r)
				}
			}
		}, func(c *rota.Check) any { return c.Status }),
	},
	{
		key: "body", request: allowed,
		doc:   "Regular expression (RE2) that the body must match; ignore: the head of an answer is enough, as for pages without end.",
		shape: regexpr, only: web,
		bind: by(func(_ *scope, n *syntax.Node, c *rota.Check) {
			if c.Body = n.Text; c.Body == bodyIgnored {
				c.Body, c.MaxBody = "", rota.NoBody
			}
		}, func(c *rota.Check) any {
			if c.MaxBody == rota.NoBody {
				return bodyIgnored
			}
			return c.Body
		}),
	},
	{
		key: "body_not", request: allowed, doc: "Regular expression (RE2) that the body must not match.", shape: regexpr, only: web,
		bind: to(func(c *rota.Check) any { return &c.BodyNot }),
	},
	{
		key: "header", request: ownValueOnly, doc: "Header fields to send.", only: web,
		shape: dict{what: "header", keys: anyKey, key: sentHeader, of: placed(scalar{want: "a text", parse: lines(rota.MaxSend)})},
		bind: by(func(s *scope, n *syntax.Node, c *rota.Check) {
			c.Header = s.b.sentHeaders(n)
			c.Upgrade = slices.ContainsFunc(c.Header, func(h rota.Header) bool { return strings.EqualFold(h.Name, "Upgrade") })
		}, func(c *rota.Check) any { return headersNode(c.Header) }),
	},
	{
		key: "expect_header", request: allowed,
		doc: "Header fields of the answer: regular expressions (RE2); empty: present.", only: web,
		shape: dict{what: "header", keys: anyKey, key: headerName, of: regexpr},
		bind:  by(func(_ *scope, n *syntax.Node, c *rota.Check) { c.ExpectHeader = headers(n) }, func(c *rota.Check) any { return headersNode(c.ExpectHeader) }),
	},
	{
		key: "json", request: allowed,
		doc: "Values that a JSON answer must have, by pointer (RFC 6901): what they equal, a list of accepted values, or a comparison such as \"< 90\".", only: web,
		shape: dict{what: "value", keys: anyKey, of: list{of: scalar{want: "a value", null: true}, single: true, least: 1, most: 16}},
		bind:  by(func(s *scope, n *syntax.Node, c *rota.Check) { c.JSON = jsonRules(s.Report, n) }, func(c *rota.Check) any { return jsonNode(c.JSON) }),
	},
	{
		key: "follow", request: allowed,
		doc: "Redirects: false (default) or same: to the same address and port.", shape: word("false", "same"), only: web,
		bind: by(func(_ *scope, n *syntax.Node, c *rota.Check) { c.Follow = n.Text == "same" }, func(c *rota.Check) any {
			return map[bool]string{true: "same"}[c.Follow]
		}),
	},
	{
		key: "query", request: allowed, doc: "Name asked for.", shape: domain, must: true, only: queries,
		bind: by(func(_ *scope, n *syntax.Node, c *rota.Check) { c.Query = nameOr(n, "").String() }, func(c *rota.Check) any { return c.Query }),
	},
	{
		key: "query_type", request: allowed,
		doc: "Type of record asked for. Default: A.", shape: scalar{want: "a record type", json: "string", parse: parseQueryType},
		only: queries, bind: to(func(c *rota.Check) any { return &c.QueryType }),
	},
	{
		key: "rcode", request: allowed,
		doc: "Accepted answers. Default: NOERROR.", shape: list{of: word(rcodes()...), single: true, least: 1}, only: queries,
		bind: by(func(_ *scope, n *syntax.Node, c *rota.Check) { c.RCode = joined(elements(n)) }, func(c *rota.Check) any { return strings.Split(c.RCode, ",") }),
	},
	{
		key: "transport", request: allowed, doc: "udp (default) or tcp.", shape: word("udp", "tcp"), only: queries,
		bind: to(func(c *rota.Check) any { return &c.Transport }),
	},
	{
		key: "recurse", request: allowed, doc: "true: recursion is asked for.", shape: boolean, only: queries,
		bind: to(func(c *rota.Check) any { return &c.Recurse }),
	},
	{
		key: "expect", request: allowed,
		doc: "Regular expression (RE2) that the records of the answer must match, one a line: type and data.", shape: regexpr,
		only: queries, bind: to(func(c *rota.Check) any { return &c.Expect }),
	},
	{
		key: "greeting", request: allowed,
		doc: "Regular expression (RE2) that the endpoint's first bytes must match. Nothing is sent before.", shape: regexpr,
		only: streams, bind: to(func(c *rota.Check) any { return &c.Greeting }),
	},
	{
		key: "send", request: ownValueOnly,
		doc: "Text written after connecting, in UTF-8.", shape: placed(sent(rota.MaxSend)), only: slices.Concat(dialogs, []rota.Kind{rota.KindAgentCheck}),
		bind: bindSent("send", func(c *rota.Check) (*string, *rota.SecretSource) { return &c.Send, &c.SendFrom }),
	},
	{
		key: "expect", request: allowed, doc: "Regular expression (RE2) that what is read must match.", shape: regexpr,
		only: dialogs, bind: to(func(c *rota.Check) any { return &c.Expect }),
	},
	{
		key: "send_hex", request: ownValueOnly, doc: "Instead of send: bytes in hexadecimal. Spaces are ignored.", only: dialogs,
		shape: scalar{want: "bytes in hexadecimal", json: "string", parse: parsed(parseHex)},
		bind:  by(func(s *scope, n *syntax.Node, c *rota.Check) { c.SendHex = s.b.sentHex(n) }, func(c *rota.Check) any { return c.SendHex }),
	},
	{
		key: "expect_hex", request: allowed,
		doc: "Instead of expect: regular expression (RE2) for the answer in hexadecimal. Spaces and case are ignored.", only: dialogs,
		shape: scalar{want: "a regular expression", json: "string", parse: parsed(parseHexPattern)},
		bind:  toParsed(parseHexPattern, func(c *rota.Check) *string { return &c.ExpectHex }),
	},
	{
		key: "starttls", request: allowed,
		doc: "The protocol in which the handshake is asked for.", shape: word("smtp", "imap", "postgres", "ldap"),
		only: []rota.Kind{rota.KindTLS}, bind: to(func(c *rota.Check) any { return &c.StartTLS }),
	},
	{
		key: "accept_refused", request: allowed,
		doc: "true: a refused connection is up, too, because the machine has answered.", shape: boolean, only: []rota.Kind{rota.KindTCP},
		bind: to(func(c *rota.Check) any { return &c.AcceptRefused }),
	},
	{
		key: "proxy_protocol", request: allowed,
		doc: "v1 or v2: each connection begins with the PROXY protocol, as HAProxy's send-proxy.", shape: word("v1", "v2"),
		only: slices.Concat(web, streams, []rota.Kind{rota.KindGRPC}), bind: to(func(c *rota.Check) any { return &c.ProxyProtocol }),
	},
	{
		key: "max_body", request: allowed,
		doc: "Bytes read of an answer. Default: 65536, and 4 MiB of a node_exporter.", shape: integer(1, rota.LimitMaxBody),
		only: slices.Concat(web, streams, exporters),
		bind: by(func(_ *scope, n *syntax.Node, c *rota.Check) {
			if c.MaxBody != rota.NoBody {
				c.MaxBody = intOr(n, c.MaxBody)
			}
		}, func(c *rota.Check) any { return max(c.MaxBody, 0) }),
	},
	{
		key: "rules", request: allowed,
		doc:   "Limits for the machine's metrics: names, or names with comparisons. Default: all, which is cpu, mem_free and load1.",
		shape: rules(), only: exporters,
		bind: by(func(s *scope, n *syntax.Node, c *rota.Check) { c.Rules = metricRules(s.Report, n) }, func(c *rota.Check) any {
			m := mapOf()
			for _, r := range c.Rules {
				m.set(r.Name, r.Want)
			}
			return m
		}),
	},
	{
		key: "command", doc: "Program and arguments; no shell reads them; {} is the endpoint's address.", shape: commandLine(), must: true,
		only: []rota.Kind{rota.KindExec},
		bind: by(func(s *scope, n *syntax.Node, c *rota.Check) { c.Command = s.b.command(n) }, func(c *rota.Check) any { return c.Command }),
	},
	{
		key: "on_error", request: allowed,
		doc: "State of the endpoint when its exporter, command or agent fails. Default: down for exec, and for agent-check " +
			"if the endpoint has only checks of agents and failback is automatic; otherwise unknown.",
		shape: word("unknown", "down"), only: []rota.Kind{rota.KindNodeExporter, rota.KindExec, rota.KindAgentCheck},
		bind: by(func(_ *scope, n *syntax.Node, c *rota.Check) {
			written := rota.OnError(n.Text)
			if written == rota.OnErrorDown || c.Kind == rota.KindExec { // Other kinds have unknown as their default.
				c.OnError = written
			}
		}, func(c *rota.Check) any {
			if mayLeaveOutRules(c) {
				return unwritten("unknown, but a rule without a number is left out")
			}
			if c.FailsOnError() && c.OnError == rota.OnErrorDefault { // A written key would give the targets other ids.
				return unwritten(rota.Down.String())
			}
			return string(cmp.Or(c.OnError, rota.OnErrorUnknown))
		}),
	},
	monitorErrorKey,
	{
		key: "ping", request: allowed,
		doc: "false: the exporter is asked although the machine answers no ICMP. Default: true.", shape: boolean, zero: true, only: exporters,
		bind: by(func(_ *scope, n *syntax.Node, c *rota.Check) { c.NoPing = !boolOr(n, true) }, func(c *rota.Check) any { return !c.NoPing }),
	},
	{
		key: "service", request: allowed,
		doc: "Service name (grpc.health.v1). Default: the server as a whole.", only: []rota.Kind{rota.KindGRPC},
		shape: scalar{want: "the name of a service", json: "string", parse: parseGRPCService}, bind: to(func(c *rota.Check) any { return &c.Service }),
	},
	{
		key: "tls", request: allowed, doc: "true: over TLS.", shape: boolean, when: choosesTLS,
		bind: to(func(c *rota.Check) any { return &c.TLS }),
	},
	{
		key: "auth", doc: "Credentials. The password or token must be a reference to a secret.",
		only: slices.Concat(web, exporters, []rota.Kind{rota.KindGRPC}),
		shape: object{name: "auth", fields: []field{
			{key: "user", doc: "Of Basic, with password.", shape: scalar{want: "a user name", json: "string", parse: parseUser}},
			{key: "password", doc: "Where it is.", shape: checkSecret},
			{key: "bearer", doc: "Where the token is.", shape: checkSecret},
		}},
		bind: by(func(s *scope, n *syntax.Node, c *rota.Check) { c.Auth = s.b.auth(n) }, func(c *rota.Check) any { return authNode(c.Auth) }),
	},
	{
		key: "http2", request: allowed, doc: "true: HTTP/2 is required.", shape: boolean, only: web,
		bind: to(func(c *rota.Check) any { return &c.HTTP2 }),
	},
	{
		key: "drain_header", request: allowed,
		doc: "Header field of an answer by which an endpoint announces that it is draining; \"-\": none. Default: Rota-Drain.", only: web,
		shape: scalar{want: "the name of a header field", json: "string", parse: headerName}, bind: to(func(c *rota.Check) any { return &c.DrainHeader }),
	},
	{
		key: "reuse", request: allowed, doc: "true: one connection serves many probes.", shape: boolean, only: web,
		bind: to(func(c *rota.Check) any { return &c.Reuse }),
	},
	{
		key: "watch", request: allowed,
		doc: "true: a connection is held between probes, and a probe runs at once when it closes.", shape: boolean,
		only: slices.Concat(web, []rota.Kind{rota.KindTCP}), bind: to(func(c *rota.Check) any { return &c.Watch }),
	},
}, tlsKeys, []field{
	{
		key: "count", request: allowed,
		doc: "Echo requests in a probe; or connections, of which the first that succeeds is used. Default: 1.", shape: integer(1, rota.MaxCount),
		only: append([]rota.Kind{rota.KindICMP}, rota.KindsWithConnectionCount...), bind: to(func(c *rota.Check) any { return &c.Count }),
	},
	{
		key: "loss", request: allowed,
		doc: "Packet loss at which the target is down. Default: 100%.", shape: percent, only: []rota.Kind{rota.KindICMP},
		bind: to(func(c *rota.Check) any { return &c.Loss }),
	},
	{
		key: "max_age", request: allowed,
		doc:   "How long a report counts. Then the endpoint is down if it has only checks of agents and failback is automatic. Default: 45s.",
		shape: duration(time.Second, 7*day), only: []rota.Kind{rota.KindAgent},
		bind: to(func(c *rota.Check) any { return &c.MaxAge }),
	},
})

// tlsKeys are the keys of checks that connect over TLS.
var tlsKeys = []field{
	{
		key: "server_name", request: allowed, doc: "SNI, and the name the certificate must carry.", shape: hostOrIP, when: canUseTLS,
		bind: to(func(c *rota.Check) any { return &c.ServerName }),
	},
	{
		key: "verify", request: allowed,
		doc: "How the certificate is verified: strict (default), ca (whatever its name) or none.", shape: word("strict", "ca", "none"), when: canUseTLS,
		bind: to(func(c *rota.Check) any { return &c.Verify }),
	},
	{
		key: "cert_days", request: allowed, doc: "Fewer days left than this is down.", shape: integer(0, 3650), when: canUseTLS,
		bind: to(func(c *rota.Check) any { return &c.CertDays }),
	},
	{
		key: "client_cert", doc: "Certificate chain to show, in PEM: a path or {file:}, {env:}, {credential:}.", shape: material(), when: canUseTLS,
		bind: bindPEM("certificate", func(c *rota.Check) *rota.SecretSource { return &c.ClientCert }),
	},
	{
		key: "client_key", doc: "Its private key, in PEM.", shape: material(), when: canUseTLS,
		bind: bindPEM("private key", func(c *rota.Check) *rota.SecretSource { return &c.ClientKey }),
	},
	{
		key: "ca", doc: "Authorities that are trusted instead of the system's, in PEM.", shape: material(), when: canUseTLS,
		bind: bindPEM("certificate of the CA", func(c *rota.Check) *rota.SecretSource { return &c.CA }),
	},
}

// useKeys are the keys of how a check is used; what it asks does not depend on them.
var useKeys = []field{
	{
		key: "role", request: allowed,
		doc: "required (default) or observe: reported, never decides.", shape: word("required", "observe"),
		bind: by(func(_ *scope, n *syntax.Node, u *rota.Use) { u.Observe = n.Text == "observe" }, func(u *rota.Use) any {
			return map[bool]string{true: "observe", false: "required"}[u.Observe]
		}),
	},
}

// bindSent binds a key to a text that is sent, or to the place where it is.
func bindSent(key string, of func(*rota.Check) (*string, *rota.SecretSource)) binding {
	return by(func(s *scope, n *syntax.Node, c *rota.Check) {
		text, from := of(c)
		*text, *from = s.b.sent(key, n, *text)
	}, func(c *rota.Check) any {
		text, from := of(c)
		if *from != "" {
			return *from
		}
		return *text
	})
}

// bindPEM binds a key to the place of a certificate or key; what names it in messages.
func bindPEM(what string, of func(*rota.Check) *rota.SecretSource) binding {
	return by(func(s *scope, n *syntax.Node, c *rota.Check) { *of(c) = s.b.source(n, what, maxPEM).from }, func(c *rota.Check) any { return *of(c) })
}

// keysOfKind returns the keys that checks of a kind have.
func keysOfKind(k rota.CheckKind) []field {
	fields := make([]field, 0, len(checkKeys)) // Effective calls this function for each check.
	for _, f := range checkKeys {
		if (f.only == nil || slices.Contains(f.only, k.Kind)) && (f.when == nil || f.when(k)) {
			fields = append(fields, f)
		}
	}
	fields = append(fields, useKeys...)
	if k.Kind != rota.KindAgent { // nobody asks
		fields = append(append(fields, checkMonitorKey), timingKeys...)
	}
	return fields
}

// useKey names the check under checks that a map changes.
var useKey = field{key: "use", request: allowed, doc: "Name of a check.", shape: required, must: true}

// useFields are the keys of {use: NAME, …}: every key of every kind; the kind that is used decides which of them it has.
func useFields(kinds []variant) []field {
	fields := []field{useKey}
	for _, k := range kinds {
		for _, f := range k.fields {
			if !slices.ContainsFunc(fields, func(g field) bool { return g.key == f.key }) {
				f.must = false
				fields = append(fields, f)
			}
		}
	}
	return fields
}

// sent is a text of at most so many bytes that is written to an endpoint.
func sent(limit int) scalar {
	return scalar{want: "a text", json: "string", parse: func(s string) error {
		if len(s) > limit {
			return fmt.Errorf("more than %d bytes are not sent", limit)
		}
		return nil
	}}
}

// interfaceName begins with a letter, so that a mistyped address is none. Linux allows 15 bytes.
var interfaceName = regexp.MustCompile(`^[A-Za-z][\w.-]{0,14}$`)

func parseProbeSource(s string) error {
	a, err := netip.ParseAddr(s)
	if interfaceName.MatchString(s) || err == nil && !a.IsUnspecified() && !a.IsMulticast() && !a.Is4In6() && a.Zone() == "" {
		return nil
	}
	return fmt.Errorf("%q: want an address of a vantage, such as 192.0.2.1, or an interface, such as eth1", short(s))
}

// parseUser refuses what no user name of Basic authentication can be (RFC 7617 §2).
func parseUser(s string) error {
	if strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r == 0x7f || r == ':' }) {
		return fmt.Errorf("%q is no user name: want one without colons and control characters", short(s))
	}
	return filledLine(s)
}

func headerName(key string) error {
	if key == "" || strings.ContainsFunc(key, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("!#$%&'*+-.^_`|~", r))
	}) {
		return fmt.Errorf("%q is no name of a header field", short(key))
	}
	return nil
}

func sentHeader(key string) error {
	if err := headerName(key); err != nil {
		return err
	}
	switch strings.ToLower(key) {
	case "host":
		return errors.New("the Host header is set by the key host")
	case "content-length", "transfer-encoding", "te", "trailer", "expect":
		return fmt.Errorf("header %s belongs to the connection and cannot be set", key)
	}
	return nil
}

// rules are names with comparisons, or names alone; the reader judges them.
func rules() shape {
	return either{
		dict{what: "rule", keys: anyKey, of: scalar{want: "a rule such as \"< 90%\"", json: "string", parse: lines(200)}},
		list{of: scalar{want: "the name of a rule", json: "string", parse: lines(rule.MaxRuleName)}, single: true, least: 1, most: rule.MaxRules},
	}
}

// rcodes are the answers of a name server that a check may accept.
func rcodes() []string {
	return []string{"NOERROR", "FORMERR", "SERVFAIL", "NXDOMAIN", "NOTIMP", "REFUSED", "YXDOMAIN", "YXRRSET", "NXRRSET", "NOTAUTH", "NOTZONE"}
}

// parseQueryType refuses what a name server is not asked for in one short message.
func parseQueryType(s string) error {
	t, ok := dns.StringToType[s]
	switch {
	case !ok && dns.StringToType[strings.ToUpper(s)] != 0:
		return fmt.Errorf("%q: write %s", short(s), strings.ToUpper(s))
	case !ok:
		return fmt.Errorf("%q is no record type: want one such as A, AAAA, MX, SOA or TXT", short(s))
	case t == dns.TypeNone || t == dns.TypeOPT || t >= dns.TypeTKEY && t < dns.TypeANY:
		return fmt.Errorf("%s is not asked for by a check: want a type of record such as A or SOA", s)
	}
	return nil
}

// parseGRPCService refuses what no service of a protocol buffer is called.
func parseGRPCService(s string) error {
	if len(s) > 255 || strings.ContainsFunc(s, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("._-/", r))
	}) {
		return fmt.Errorf("%q is no service: want a name such as shop.v1.Cart", short(s))
	}
	return nil
}

// bodyIgnored as the body of a check says that the head of an answer is enough.
const bodyIgnored = "ignore"

// joined writes the words of a list in order, each once.
func joined(ns []*syntax.Node) string {
	var ws []string
	for _, n := range ns {
		ws = append(ws, n.Text)
	}
	slices.Sort(ws)
	return strings.Join(slices.Compact(ws), ",")
}
