package config

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// Whose tokens cross the network in the clear is told what to write, and that works.
func TestAPICertificate(t *testing.T) {
	files := merged([]tree{certificates, {"/etc/rota/t": "viewer-0123456789abcdef"}})
	const tokens = ", tokens: [{name: eve, role: viewer, token: {file: t}}]}\n"
	outside := "cluster: {election: raft, advertise: '10.0.0.1:1', " + nodeTLS + "}\n"
	for _, c := range []struct {
		in   string
		want string // in the warnings; empty: not a word of tokens
	}{
		{"api: {listen: ':8080'" + tokens, "tokens cross the network in the clear (add tls: auto, and rota makes a certificate)"},
		{"api: {listen: ':8080', tls: auto" + tokens, ""},
		{"api: {listen: '127.0.0.1:8080'" + tokens, ""},
		{outside + "api: {listen: ':8080'" + tokens, "tokens cross the network in the clear (add tls: {cert: FILE, key: FILE})"},
		{outside + "api: {listen: ':8080', tls: {cert: node.crt, key: node.key}" + tokens, ""},
	} {
		text := ""
		for _, w := range parse(t, c.in, files).Warnings {
			text += w.Error() + "\n"
		}
		if !strings.Contains(text, c.want) || c.want == "" && strings.Contains(text, "tokens") {
			t.Errorf("%s is warned of %q, want %q", c.in, text, c.want)
		}
	}
	_, err := Parse("/etc/rota/rota.yaml", []byte(outside+"api: {tls: auto}"), options(files))
	if err == nil || !strings.Contains(err.Error(), "this cluster has another (cluster.tls) (write tls: {cert: FILE, key: FILE})") {
		t.Errorf("with an authority from outside: %v", err)
	}
}

// What a node would not start with is refused where it stands.
func TestRefusedAtTheStart(t *testing.T) {
	for text, want := range map[string]string{
		"api: {tokens: [{name: a, role: viewer, token: short}]}": `1:47: api: token "a" has 5 bytes, want at least 16`,
		"metrics: {prometheus: {path: '/{x'}}":                   `1:30: metrics: path "/{x": want a plain path`,
		"api: {external_url: rota.example.org}":                  "want an absolute URL",
		"api: {external_url: 'https://h/login?code=1'}":          "it must carry no token",
		"api: {external_url: 'https://me:pw@h/'}":                "a URL with user and password is not taken",
		"metrics: {prometheus: {path: /a//b}}":                   "want a plain path",
		"metrics: {prometheus: {path: metrics}}":                 "does not begin with /",
		"dns: {listen: '127.0.0.1:0', zones: {example.org: {ns: [ns1.example.net]}}}\nservices: {www.example.org: {endpoints: [192.0.2.1], policy: {slow_start: 1ms}}}": "1ms is out of range",
	} {
		if _, err := Parse("rota.yaml", []byte(text), Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

// No mistake in names gives a token all names.
func TestNamesOfTokens(t *testing.T) {
	for keys, valid := range map[string]bool{
		"operator, names: '*.Example.org'": true,
		"operator, names: []":              false, "operator, names: null": false, "viewer, names: ''": false, "viewer, names: 'a*.example.org'": false,
		"admin, names: example.org": false, "agent, names: example.org": false,
	} {
		c, err := Parse("rota.yaml", []byte("discover: [{type: api}]\napi: {tokens: [{name: a, token: 0123456789abcdefgh, role: "+keys+"}]}"), Options{})
		if valid != (err == nil) || valid && c.API.Tokens[0].Names[0] != "*.example.org." {
			t.Errorf("%s: %v", keys, err)
		}
	}
}

const apiProxySecret = "proxy-0123456789abcdef"

var apiProxyFiles = tree{
	"/etc/rota/proxy.key": "\ufeff" + apiProxySecret + "\r\n",
	"/etc/rota/two.key":   apiProxySecret + "\n" + apiProxySecret,
}

// The effective configuration must allow exactly what the file allows, although the default has no word.
func TestAnonymous(t *testing.T) {
	for text, want := range map[string]Anonymous{
		`api: {}`:                                               AnonymousMetrics,
		`api: {listen: "[::1]:9000"}`:                           AnonymousMetrics,
		`api: {listen: ":8080"}`:                                AnonymousNone,
		`api: {dashboard: {anonymous: none}}`:                   AnonymousNone,
		`api: {dashboard: {anonymous: read}}`:                   AnonymousRead,
		`api: {listen: ":8080", dashboard: {anonymous: local}}`: AnonymousLocal,
	} {
		c := parse(t, text)
		if again := parse(t, string(c.Effective())); c.API.Anonymous != want || again.API.Anonymous != want {
			t.Errorf("%s: got %d, and %d from the effective configuration, want %d", text, c.API.Anonymous, again.API.Anonymous, want)
		}
	}
}

// The value local would be no cure, because the visitors of a proxy can look local.
func TestAnonymousReadOnLoopbackAdvisesTheDefault(t *testing.T) {
	warnings := parse(t, `api: {dashboard: {anonymous: read}}`).Warnings
	if !strings.Contains(fmt.Sprint(warnings), "remove the key anonymous") {
		t.Errorf("the warnings are %+v", warnings)
	}
}

func TestAPIProxy(t *testing.T) {
	const file = `api: {listen: ":8080", proxy: {secret: {file: proxy.key}, user: X-Email, roles: {x-team: admin, "*": viewer}}}`
	c := parse(t, file, apiProxyFiles)
	p := c.API.Proxy
	if got := fmt.Sprint(*p); got != "{*** X-Email Remote-Groups map[*:viewer x-team:admin]}" || p.Secret.Reveal() != apiProxySecret {
		t.Errorf("read %s with the secret %q", got, p.Secret.Reveal())
	}
	if got := fmt.Sprint(c.Warnings); !strings.Contains(got, "the proxy's secret and any tokens cross the network") {
		t.Errorf("the warnings are %s", got)
	}
	if again := parse(t, string(c.Effective()), apiProxyFiles).API.Proxy; !reflect.DeepEqual(again, p) {
		t.Errorf("Effective reads back as %v", again)
	}
	shared, err := SharedFiles("/etc/rota/rota.yaml", []byte(file), nil, options(apiProxyFiles))
	if !slices.Contains(shared, "/etc/rota/proxy.key") {
		t.Errorf("a join file gets %v: %v", shared, err)
	}
	inline := parse(t, strings.Replace(file, "{file: proxy.key}", apiProxySecret, 1))
	if got := fmt.Sprint(string(inline.Effective()), inline.Warnings); strings.Contains(got, apiProxySecret) {
		t.Errorf("the secret is shown:\n%s", got)
	}
}

func TestAPIProxyMistakes(t *testing.T) {
	const secret, roles = "secret: " + apiProxySecret + ", ", "roles: {sre: admin}"
	const token = "tokens: [{name: ci, role: viewer, token: {file: proxy.key}}]"
	for keys, want := range map[string]string{
		"{" + roles + "}":                                 "has no secret",
		"{" + secret + "}":                                "has no roles",
		"{" + secret + "roles: {}}":                       "nobody could sign in",
		"{" + secret + "roles: {sre: agent}}":             "want viewer, operator or admin",
		"{" + secret + "roles: {'cn=sre,dc=org': admin}}": "can never match",
		"{" + secret + roles + ", user: 'Remote User'}":   "no name of a header",
		"{" + secret + roles + ", groups: rota-proxy}":    "carries a secret",
		"{" + secret + roles + "}, " + token:              `the same as the token "ci"`,
		"{secret: short, " + roles + "}":                  "has 5 bytes",
		"{secret: {file: two.key}, " + roles + "}":        "lines",
		"{secret: {file: missing}, " + roles + "}":        "no such file",
	} {
		_, err := Parse("/etc/rota/rota.yaml", []byte("api: {proxy: "+keys+"}"), options(apiProxyFiles))
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, apiProxySecret) {
			t.Errorf("%s: %s, want %q without the secret", keys, got, want)
		}
	}
}
