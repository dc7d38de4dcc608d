package config

import (
	"strings"
	"testing"
)

func TestChangedKeys(t *testing.T) {
	const text = offering + "api: {tokens: [{name: ci, role: operator, token: {file: /ci}}]}\nkeys: {k: {algorithm: hmac-sha256, secret: c2VjcmV0c2VjcmV0c2VjcmV0}}\n"
	read := func(edit ...string) *Config {
		r := strings.NewReplacer(edit...)
		return parse(t, r.Replace(text), tree{"/token": "0123456789", "/ci": r.Replace("first-0123456789abcdef")})
	}
	for _, x := range []struct{ old, now, want string }{
		{"services:", "services: # a comment", ""},
		{"interval: 7s", "interval: 8s, ttl: 9", "services.www.example.org.endpoints.192.0.2.1.checks services.www.example.org.ttl"},
		{"host.example.org", "192.0.2.5", "+services.mixed.example.org.endpoints.192.0.2.5 -services.mixed.example.org.endpoints.host.example.org"},
		{"inline.", "other.", "-services.inline.example.org +services.other.example.org"},
		{"192.0.2.25", "192.0.2.26", "dns.zones.example.org.records"},
		{"first-", "second-", "api.tokens"},
		{"c2VjcmV0}", "c2VjcmV1}", "keys.k.secret"},
		{"ttl: 20s", "ttl: 21s", "services.admin.example.org.ttl services.inline.example.org.ttl services.mixed.example.org.ttl"},
	} {
		if got := strings.Join(read().ChangedKeys(read(x.old, x.now), 2), " "); got != x.want {
			t.Errorf("%s: got %q, want %q", x.now, got, x.want)
		}
	}
}
