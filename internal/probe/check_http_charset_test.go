package probe

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
)

func TestPatternsSearchTheDeclaredCharset(t *testing.T) {
	const latin1, html = "St\xf6rung", "text/html"
	for _, c := range []struct {
		name, contentType, body, pattern string
		matches                          bool
	}{
		{"header", html + "; charset=ISO-8859-1", latin1, "Störung", true},
		{"large page", html + "; charset=latin1", strings.Repeat("x", 60_000) + latin1, "Störung", true},
		{"meta element", html, `<meta charset="iso-8859-1">` + latin1, "Störung", true},
		{"Cyrillic", html + "; charset=windows-1251", "\xf1\xe1\xee\xe9", "сбой", true},
		{"byte order mark", html, "\xff\xfeo\x00k\x00", "^ok$", true},
		{"UTF-8 under a wrong name", html + "; charset=iso-8859-1", "Störung", "Störung", true},
		{"another word", html + "; charset=iso-8859-1", "sch\xf6n", "Störung", false},
		{"no declaration", html, latin1, "Störung", false},
		{"unknown charset", html + "; charset=none", latin1, "Störung", false},
		{"declared as UTF-8", html + "; charset=utf-8", latin1, "Störung", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			page := func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", c.contentType)
				_, _ = io.WriteString(w, c.body)
			}
			for passes, check := range map[bool]rota.Check{c.matches: {Body: c.pattern}, !c.matches: {BodyNot: c.pattern}} {
				askEachParser(t, check, page, func(t *testing.T, got readiness.Probe) {
					if (got.Last.Status == rota.Up) != passes {
						t.Errorf("body %q, body_not %q: %s", check.Body, check.BodyNot, got.Last.Reason)
					}
				})
			}
		})
	}
}

// A reason quotes the match of body_not, which may come from the decoded text.
func TestSecretInDecodedBody(t *testing.T) {
	a := httpResponse{body: []byte("geheimnis-\xf6"), decoded: []byte("geheimnis-ö")}
	if !repeatsSecret(a, []secretPattern{newSecretPattern("geheimnis-ö")}) {
		t.Error("the secret is not found")
	}
}
