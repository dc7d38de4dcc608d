package config

import (
	"fmt"
	"net/url"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/resolve"
)

// settingsReader reads the values of declared keys from the map of one publisher or receiver.
type settingsReader struct {
	in   *input
	n    *node
	at   place  // of a problem that belongs to no key
	what string // begins each message
}

func (r *settingsReader) fail(at place, hint, format string, args ...any) {
	r.in.fail(at, hint, "%s: %s", r.what, fmt.Sprintf(format, args...))
}

func (r *settingsReader) warn(at place, hint, format string, args ...any) {
	r.in.warn(at, hint, "%s: %s", r.what, fmt.Sprintf(format, args...))
}

func (r *settingsReader) bool(key string) bool { return boolOr(r.n.get(key), false) }

func (r *settingsReader) path(key string) string {
	if v := r.n.get(key); v != nil {
		return v.at.path(v.text)
	}
	return ""
}

// secret reads a secret; the grammar has said when there is none.
func (r *settingsReader) secret(key string) Secret {
	s, _ := r.in.secret(r.n.get(key))
	return s
}

// token reads a secret that is sent in a header of HTTP.
func (r *settingsReader) token() Secret {
	s := r.secret("token")
	if problem, hint := headerTokenProblem(s); problem != "" {
		r.fail(r.n.get("token").at, hint, "%s", problem)
	}
	return s
}

// account reads what names an account: a secret's forms are taken, and plain text is nothing to warn of.
func (r *settingsReader) account(key string) Secret {
	if v := r.n.get(key); v != nil && v.kind == isScalar {
		return rota.NewSecret(v.text, "")
	}
	return r.secret(key)
}

// proxy reads by which proxy an API is reached. With a password it is a secret.
func (r *settingsReader) proxy() Secret {
	n := r.n.get("proxy")
	if n == nil {
		return Secret{}
	}
	if api := r.n.get("url"); n.text != settings.NoProxy && api != nil && strings.HasPrefix(api.text, "http://") {
		r.fail(n.at, "remove proxy", "proxy leads to APIs by https only, and this one is reached by plain HTTP")
	}
	if u, err := url.Parse(n.text); n.kind == isScalar && (err != nil || u.User == nil) {
		return rota.NewSecret(n.text, "")
	}
	s, ok := r.in.secret(n)
	if ok && s.Reveal() != "" && parseProxy(s.Reveal()) != nil {
		r.fail(n.at, "", "proxy: %s", parseProxy(s.Reveal()))
	}
	return s
}

// url reads where an API listens. What goes there holds secrets or moves names: it is encrypted, or does not leave this machine.
// encrypted: there is no way to say that it is to be in the clear all the same.
func (r *settingsReader) url(def string, encrypted bool) string {
	n := r.n.get("url")
	if n == nil {
		return def
	}
	u, err := url.Parse(n.text)
	if err != nil {
		return ""
	}
	insecure := r.bool("insecure")
	switch {
	case u.Scheme == "https" && insecure:
		r.warn(r.n.get("insecure").at, "remove insecure", "insecure has no effect with an https URL")
	case u.Scheme == "https" || resolve.IsLoopback(u.Hostname()):
	case insecure:
		r.warn(n.at, "use https", "its requests, secrets included, cross the network in the clear")
	case encrypted:
		r.fail(n.at, "use https", "its requests cross the network in the clear, and the answers could be forged")
	default:
		r.fail(n.at, "use https, or write insecure: true", "its requests, secrets included, would cross the network in the clear")
	}
	if u.RawQuery != "" || strings.HasSuffix(n.text, "?") {
		r.fail(n.at, "", "url has a query: want scheme, host and path")
	}
	return strings.TrimSuffix(n.text, "/")
}

// command reads a program and its arguments.
func (r *settingsReader) command(key string) []string {
	var out []string
	for i, w := range elements(r.n.get(key)) {
		if i == 0 {
			if err := program(w.text); err != nil {
				r.fail(w.at, "", "%s: %v", key, err)
				return nil
			}
		}
		out = append(out, w.text)
	}
	return out
}
