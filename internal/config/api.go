package config

import (
	"errors"
	"fmt"
	"net/mail"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/resolve"
	"github.com/rota-dns/rota/internal/util/text"
)

// API is the HTTP listener.
type API struct {
	Listen        string // host:port; empty: only the unix socket in the data directory
	ExternalURL   string // at which people reach the page; may be empty
	CertFile      string // PEM; both or none
	KeyFile       string
	AutoTLS       bool  // instead of files: with a certificate that rota makes
	ACME          *ACME // instead of both
	Anonymous     Anonymous
	AnonymousActs bool // local requests may do what an operator may; no key sets it, only `rota demo`
	Tokens        []Token
	Proxy         *APIProxy // nil: no proxy signs people in
}

// Anonymous says what requests without a token may read. Each value allows all that the values before it allow. A
// request is local if it arrives on loopback, names this machine, and shows no sign of a proxy.
type Anonymous uint8

// The values of Anonymous.
const (
	AnonymousNone    Anonymous = iota
	AnonymousMetrics           // local requests may read the metrics
	AnonymousLocal             // local requests may read
	AnonymousRead              // whoever connects may read
)

// anonymousByWord has the values of api.dashboard.anonymous. AnonymousMetrics has no word, because it is the default.
var anonymousByWord = map[string]Anonymous{"none": AnonymousNone, "local": AnonymousLocal, "read": AnonymousRead}

// TokensInClear reports whether tokens, or the secret of the proxy, cross the network without TLS.
func (a API) TokensInClear() bool {
	hasSecrets := len(a.Tokens) > 0 || a.Proxy != nil
	return hasSecrets && a.Listen != "" && !isLoopback(a.Listen) && a.CertFile == "" && !a.AutoTLS && a.ACME == nil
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
	{
		key: "external_url", doc: "The URL at which people reach the page. Notifications link to it. Default: no links.",
		shape: scalar{want: "a URL", json: "string", secret: true, parse: parseExternalURL},
		bind:  to(func(a *API) any { return &a.ExternalURL }),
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

// parseExternalURL does not repeat the URL in its errors, because somebody may have pasted a link that signs people in.
func parseExternalURL(s string) error {
	if strings.ContainsAny(s, "?#") {
		return errors.New("every receiver of notifications gets this URL, so it must carry no token: remove the part from ? or # on")
	}
	return parseURL(s)
}

var apiTLSKeys = certificateKeys(func(a *API) *string { return &a.CertFile }, func(a *API) *string { return &a.KeyFile })

var apiTLSOrACMEKeys = append(slices.Clip(apiTLSKeys), field{
	key: "acme", doc: "A certificate by ACME. With this key you accept the terms of the CA.", shape: object{fields: acmeKeys},
	bind: writeOnly(acmeKeys, func(a *API) any { return a.ACME }),
})

var dashboardKeys = []field{
	{
		key: "anonymous",
		doc: "Who may read without a token. read: whoever connects; local: requests on loopback that show no sign of a proxy " +
			"in their headers or their version of HTTP; none. Default: none, but on a loopback address local requests may " +
			"read the metrics.",
		shape: word("none", "local", "read"),
		bind: by(func(_ *scope, n *syntax.Node, a *API) { a.Anonymous = anonymousByWord[n.Text] }, func(a *API) any {
			for word, anonymous := range anonymousByWord {
				if anonymous == a.Anonymous {
					return word
				}
			}
			return nil
		}),
	},
}

// defaultListen is where the API listens when the configuration does not say.
const defaultListen = "127.0.0.1:8080"

func readAPI(in *input, n, cluster *syntax.Node) API {
	a := API{Listen: defaultListen}
	if tls := n.Get("tls"); tls != nil {
		readAPITLS(in, tls, cluster, &a)
	}
	in.readMap(apiKeys, n, &a)
	a.Proxy = readAPIProxy(in, n.Get("proxy"), a.Tokens)
	anonymous := n.Get("dashboard").Get("anonymous")
	if anonymous == nil && isLoopback(a.Listen) {
		// The visitors of a proxy on this machine can look local, so the default opens only what Prometheus needs.
		a.Anonymous = AnonymousMetrics
	}
	if a.Anonymous == AnonymousRead && isLoopback(a.Listen) {
		in.Warn(anonymous.At, "remove the key anonymous, unless you want that", "api: with anonymous: read, everybody who reaches a proxy on this machine may read, although rota listens on loopback")
	}
	if a.TokensInClear() && n.Get("tls") == nil {
		hint := "add tls: auto, and rota makes a certificate"
		if cluster.Has("tls") {
			hint = "add tls: {cert: FILE, key: FILE}"
		}
		what := "tokens"
		if a.Proxy != nil {
			what = "the proxy's secret and any tokens"
		}
		in.Warn(n.At, hint, "api: %s cross the network in the clear", what)
	}
	return a
}

func readAPITLS(in *input, n, cluster *syntax.Node, a *API) {
	a.AutoTLS = n.Kind == syntax.Scalar
	switch {
	case n.Has("acme") && textOr(cluster.Get("election"), "") == Kubernetes:
		in.Fail(n.At, "write tls: {cert: FILE, key: FILE}", "api: tls: acme needs a disk, and replicas under a Lease have none")
	case n.Has("acme"):
		a.ACME = readACME(in, n)
	case !a.AutoTLS && checkCertificate(in, n, apiTLSKeys, certificateUse{what: "api"}):
		in.readMap(apiTLSKeys, n, a)
	case a.AutoTLS && textOr(cluster.Get("election"), "") == Kubernetes:
		in.Fail(n.At, "write tls: {cert: FILE, key: FILE}", "api: tls: auto needs a disk, and replicas under a Lease have none")
	case a.AutoTLS && cluster.Has("tls"):
		in.Fail(n.At, "write tls: {cert: FILE, key: FILE}", "api: tls: auto is a certificate of the CA that rota makes for its cluster, and this cluster has another (cluster.tls)")
	}
}

func isLoopback(hostport string) bool {
	host, _, err := splitHostPort(hostport)
	return err == nil && resolve.IsLoopback(host)
}

// Token lets its bearer in.
type Token struct {
	Name  string
	Role  Role
	Token Secret
	Names []rota.Name // the services that it is limited to; nil: it is not limited
}

// Role is what the bearer of a token may do.
type Role string

// The roles, weakest first.
const (
	RoleAgent    Role = "agent" // register the host that the token is named after
	RoleViewer   Role = "viewer"
	RoleOperator Role = "operator"
	RoleAdmin    Role = "admin"
)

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

func readTokens(in *input, n *syntax.Node) []Token {
	var out []Token
	seen := map[string]syntax.Place{}
	for _, t := range withFaults(n) {
		var token Token
		in.readMap(tokenKeys, t, &token)
		if name := t.Get("name"); name != nil {
			if at, twice := seen[name.Text]; twice {
				in.Fail(name.At, "", "token %q appears twice: first at %s", name.Text, at.SeenFrom(name.At))
			}
			seen[name.Text] = name.At
		}
		if token.Names != nil && (token.Role == "admin" || token.Role == "agent") {
			in.Fail(t.Get("names").At, "use the role operator or viewer", "api: token %q: the role %s cannot be limited to names", token.Name, token.Role)
		}
		if token.Token == (Secret{}) {
			continue
		}
		if problem, hint := headerTokenProblem(token.Token); problem != "" {
			in.Fail(t.Get("token").At, hint, "api: token %q: %s", token.Name, problem)
			continue
		}
		if bytes := len(token.Token.Reveal()); bytes < text.MinToken && !in.o.NoSecrets {
			in.Fail(t.Get("token").At, "make one with `openssl rand -base64 24`", "api: token %q has %d bytes, want at least %d", token.Name, bytes, text.MinToken)
		}
		out = append(out, token)
	}
	return out
}

// APIProxy is a reverse proxy that signs people in, and names them in the headers of each request.
type APIProxy struct {
	Secret       Secret
	UserHeader   string
	GroupsHeader string
	Roles        map[string]string // viewer, operator or admin, by group; "*" is for everybody who is signed in
}

var apiProxyKeys = []field{
	{
		key: "secret", doc: "The secret that the proxy sends in the header Rota-Proxy.", shape: secret(), must: true,
		bind: toSecret(func(p *APIProxy) *Secret { return &p.Secret }),
	},
	{
		key: "user", doc: "The header with the person's name. Default: Remote-User.", shape: identityHeader,
		bind: to(func(p *APIProxy) any { return &p.UserHeader }),
	},
	{
		key: "groups", doc: "The header with the person's groups, separated by commas. Default: Remote-Groups.",
		shape: identityHeader, bind: to(func(p *APIProxy) any { return &p.GroupsHeader }),
	},
	{
		key: "roles", doc: `The role of each group. "*" stands for everybody whom the proxy has signed in.`, must: true,
		shape: dict{what: "role of the group", keys: anyKey, key: groupName, of: word("viewer", "operator", "admin")},
		bind:  to(func(p *APIProxy) any { return &p.Roles }),
	},
}

var identityHeader = scalar{want: "the name of a header", json: "string", parse: func(name string) error {
	switch strings.ToLower(name) {
	case "rota-proxy", "authorization", "proxy-authorization", "cookie":
		return fmt.Errorf("the header %s carries a secret, which pages and logs would show: use another header", name)
	}
	return headerName(name)
}}

func groupName(name string) error {
	if name == "" || name != strings.TrimSpace(name) || strings.Contains(name, ",") {
		return fmt.Errorf("the group %q can never match, because rota splits the proxy's header at commas: "+
			"write one group name, without commas or surrounding spaces", short(name))
	}
	return nil
}

// readAPIProxy returns nil if there is no such block.
func readAPIProxy(in *input, n *syntax.Node, tokens []Token) *APIProxy {
	if n == nil {
		return nil
	}
	p := &APIProxy{UserHeader: "Remote-User", GroupsHeader: "Remote-Groups"}
	in.readMap(apiProxyKeys, n, p)
	if roles := n.Get("roles"); roles != nil && len(roles.Entries) == 0 {
		in.Fail(roles.At, "give a group a role, such as {sre: operator}", "api.proxy: roles is empty, so nobody could sign in")
	}
	if !p.Secret.IsZero() && !in.o.NoSecrets {
		checkProxySecret(in, n.Get("secret").At, p.Secret, tokens)
	}
	return p
}

func checkProxySecret(in *input, at syntax.Place, secret Secret, tokens []Token) {
	const makeNew = "make a new secret with `openssl rand -hex 32`"
	if problem, hint := headerTokenProblem(secret); problem != "" {
		in.Fail(at, hint, "api.proxy.secret: %s", problem)
		return
	}
	if bytes := len(secret.Reveal()); bytes < text.MinToken {
		in.Fail(at, makeNew, "api.proxy.secret has %d bytes, want at least %d", bytes, text.MinToken)
		return
	}
	for _, t := range tokens {
		if t.Token.Reveal() == secret.Reveal() {
			in.Fail(at, makeNew, "api.proxy.secret is the same as the token %q, whose holder could act as any person", t.Name)
		}
	}
}

// ACME says where the API's certificate comes from (RFC 8555). rota's own name server answers the challenges.
type ACME struct {
	Email     string      // may be empty
	Names     []rota.Name // at least one, each in a zone of DNS
	Directory string      // URL
	CAFile    string      // PEM, to verify the server of Directory; empty: the system's roots
}

const letsEncrypt = "https://acme-v02.api.letsencrypt.org/directory"

var acmeKeys = []field{
	{
		key: "names", doc: "Of the certificate. Each is in one of dns.zones, and may begin with \"*.\".", must: true,
		shape: list{single: true, least: 1, most: maxCertificateNames, of: scalar{want: "a host name", json: "string", parse: func(s string) error {
			_, err := parseHost(strings.TrimPrefix(s, "*."))
			return err
		}}},
		bind: by(func(_ *scope, n *syntax.Node, a *ACME) {
			for _, e := range elements(n) {
				if name := nameOr(e, ""); !slices.Contains(a.Names, name) {
					a.Names = append(a.Names, name)
				}
			}
		}, func(a *ACME) any { return a.Names }),
	},
	{key: "email", doc: "Contact of the account.", bind: to(func(a *ACME) any { return &a.Email }), shape: scalar{want: "a mail address", json: "string", parse: func(s string) error {
		if a, err := mail.ParseAddress(s); err != nil || a.Address != s {
			return fmt.Errorf("%q: want a mail address such as ops@example.org", short(s))
		}
		return nil
	}}},
	{key: "directory", doc: "URL of the CA. Default: Let's Encrypt.", bind: to(func(a *ACME) any { return &a.Directory }), shape: scalar{want: "a URL", json: "string", parse: func(s string) error {
		if !strings.HasPrefix(s, "https://") {
			return errors.New("want a URL that begins with https:// (RFC 8555 §6.1)")
		}
		return parseURL(s)
	}}},
	{key: "ca", doc: "PEM file to verify the server of directory. Default: the system's roots.", shape: pathname, bind: toPath(func(a *ACME) *string { return &a.CAFile })},
	{key: "challenge", doc: "Only dns-01.", shape: word("dns-01")},
}

// readACME reads the key acme of api.tls.
func readACME(in *input, tls *syntax.Node) *ACME {
	n, a := tls.Get("acme"), &ACME{Directory: letsEncrypt}
	if tls.Has("cert") || tls.Has("key") {
		in.Fail(tls.At, "remove one of them", "api: tls has both acme and the files of a certificate")
	}
	if !in.o.NoSecrets {
		checkAuthority(in, n.Get("ca"))
	}
	in.readMap(acmeKeys, n, a)
	return a
}

// acmeNames refuses names whose challenges rota cannot answer.
func (x *crossChecker) acmeNames(names *syntax.Node) {
	for _, e := range elements(names) {
		if _, own := x.zones.holding(nameOr(e, ".")); !own {
			x.Fail(e.At, "use a name in one of dns.zones, or write tls: {cert: FILE, key: FILE}", "api: tls: acme: rota does not answer for %s, so it cannot answer its challenge", short(e.Text))
		}
	}
}
