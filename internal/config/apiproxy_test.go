package config

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

const apiProxySecret = "proxy-0123456789abcdef"

var apiProxyFiles = tree{
	"/etc/rota/proxy.key": "\ufeff" + apiProxySecret + "\r\n",
	"/etc/rota/two.key":   apiProxySecret + "\n" + apiProxySecret,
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
