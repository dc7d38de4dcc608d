package config

import (
	"fmt"
	"net/url"
	"strings"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/resolve"
	"github.com/rota-dns/rota/internal/util/text"
)

// settingsReader reads the values of declared keys from the map of one publisher or receiver.
type settingsReader struct {
	in   *input
	n    *syntax.Node
	at   syntax.Place // of a problem that belongs to no key
	what string       // begins each message
}

func (r *settingsReader) fail(at syntax.Place, hint, format string, args ...any) {
	r.in.Fail(at, hint, "%s: %s", r.what, fmt.Sprintf(format, args...))
}

func (r *settingsReader) warn(at syntax.Place, hint, format string, args ...any) {
	r.in.Warn(at, hint, "%s: %s", r.what, fmt.Sprintf(format, args...))
}

func (r *settingsReader) bool(key string) bool { return boolOr(r.n.Get(key), false) }

func (r *settingsReader) path(key string) string {
	if v := r.n.Get(key); v != nil {
		return v.At.Path(v.Text)
	}
	return ""
}

// secret reads a secret; the grammar has said when there is none.
func (r *settingsReader) secret(key string) Secret {
	s, _ := r.in.secret(r.n.Get(key))
	return s
}

// token reads a secret that is sent in a header of HTTP.
func (r *settingsReader) token() Secret {
	s := r.secret("token")
	if problem, hint := headerTokenProblem(s); problem != "" {
		r.fail(r.n.Get("token").At, hint, "%s", problem)
	}
	return s
}

// account reads what names an account: a secret's forms are taken, and plain text is nothing to warn of.
func (r *settingsReader) account(key string) Secret {
	if v := r.n.Get(key); v != nil && v.Kind == syntax.Scalar {
		return text.NewSecret(v.Text, "")
	}
	return r.secret(key)
}

// proxy reads by which proxy an API is reached. With a password it is a secret.
func (r *settingsReader) proxy() Secret {
	n := r.n.Get("proxy")
	if n == nil {
		return Secret{}
	}
	if api := r.n.Get("url"); n.Text != settings.NoProxy && api != nil && strings.HasPrefix(api.Text, "http://") {
		r.fail(n.At, "remove proxy", "proxy leads to APIs by https only, and this one is reached by plain HTTP")
	}
	if u, err := url.Parse(n.Text); n.Kind == syntax.Scalar && (err != nil || u.User == nil) {
		return text.NewSecret(n.Text, "")
	}
	s, ok := r.in.secret(n)
	if ok && s.Reveal() != "" && parseProxy(s.Reveal()) != nil {
		r.fail(n.At, "", "proxy: %s", parseProxy(s.Reveal()))
	}
	return s
}

// url reads where an API listens. What goes there holds secrets or moves names: it is encrypted, or does not leave this machine.
// encrypted: there is no way to say that it is to be in the clear all the same.
func (r *settingsReader) url(def string, encrypted bool) string {
	n := r.n.Get("url")
	if n == nil {
		return def
	}
	u, err := url.Parse(n.Text)
	if err != nil {
		return ""
	}
	insecure := r.bool("insecure")
	switch {
	case u.Scheme == "https" && insecure:
		r.warn(r.n.Get("insecure").At, "remove insecure", "insecure has no effect with an https URL")
	case u.Scheme == "https" || resolve.IsLoopback(u.Hostname()):
	case insecure:
		r.warn(n.At, "use https", "its requests, secrets included, cross the network in the clear")
	case encrypted:
		r.fail(n.At, "use https", "its requests cross the network in the clear, and the answers could be forged")
	default:
		r.fail(n.At, "use https, or write insecure: true", "its requests, secrets included, would cross the network in the clear")
	}
	if u.RawQuery != "" || strings.HasSuffix(n.Text, "?") {
		r.fail(n.At, "", "url has a query: want scheme, host and path")
	}
	return strings.TrimSuffix(n.Text, "/")
}

// command reads a program and its arguments.
func (r *settingsReader) command(key string) []string {
	var out []string
	for i, w := range elements(r.n.Get(key)) {
		if i == 0 {
			if err := program(w.Text); err != nil {
				r.fail(w.At, "", "%s: %v", key, err)
				return nil
			}
		}
		out = append(out, w.Text)
	}
	return out
}
