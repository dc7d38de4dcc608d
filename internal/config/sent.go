package config

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// What a check sends is stored in the state, on every node and in every backup. Of a secret only the file, variable or credential is stored, which each
// vantage reads for itself.

// sent reads the path, the data or what is sent: a text, or where it is. text is what counts when nothing is said.
func (b *checkBuilder) sent(key string, n *syntax.Node, s string) (string, rota.SecretSource) {
	if n == nil || n.Kind != syntax.Map {
		if n != nil && n.HasVariable {
			b.varied = append(b.varied, text.NewSecret(n.Text, ""))
		}
		return textOr(n, s), ""
	}
	return "", b.sendable(key, n)
}

// sendable returns the source of a text that is sent, once what is there can be sent.
func (b *checkBuilder) sendable(key string, n *syntax.Node) rota.SecretSource {
	f := b.source(n, "secret", maxSecret)
	if len(f.text) > 0 {
		if why := rota.SentTextProblem(key, string(f.text)); why != "" {
			b.Fail(n.At, "", "%s: %s %s", key, f.from, why)
		}
	}
	return f.from
}

// sentHeaders reads the header fields that are sent.
func (b *checkBuilder) sentHeaders(n *syntax.Node) []rota.Header {
	hs := headers(n)
	for _, e := range anyKey.entries(n) {
		i := slices.IndexFunc(hs, func(h rota.Header) bool { return h.Name == e.Key })
		if i < 0 {
			continue
		}
		if e.Value.Kind == syntax.Map {
			hs[i].From = b.sendable("header", e.Value)
			continue
		}
		switch {
		case strings.EqualFold(e.Key, "authorization"):
			b.Fail(e.At, "", "header Authorization would show a secret: write auth: {user: NAME, password: {file: PATH}}, auth: {bearer: {file: PATH}}, or header: {Authorization: {file: PATH}}")
		case isSecretHeader(e.Key):
			b.Fail(e.At, "", "header %s would show a secret: write header: {%s: {file: PATH}}", e.Key, e.Key)
		}
	}
	return hs
}

func isSecretHeader(name string) bool {
	return slices.Contains([]string{"authorization", "proxy-authorization", "cookie"}, strings.ToLower(name))
}

// told finds a secret in text that no name says to be one: NAME=VALUE and "NAME": VALUE, and commands that log in.
var told = regexp.MustCompile(`([\w-]+)["']?\s*[:=]\s*["']?[^\s"',;&}]|(?i:\b(auth|pass|login)[ \t]+\S)`)

// tells reports whether data, or what is sent to a server, looks as if it had a secret in it.
func tells(s string) bool {
	return text.HideHeader("", s) != s || slices.ContainsFunc(told.FindAllStringSubmatch(s, -1), func(m []string) bool { return m[2] != "" || text.SecretName(m[1]) })
}

// plain warns of secrets that stand in the check itself, and keeps them out of what is shown of the configuration.
func (s *scope) plain(at *syntax.Node, c rota.Check, from []*syntax.Node) {
	warn := func(n *syntax.Node, name, str string, secret, isHidden bool) {
		if str == "" {
			return
		}
		n = cmp.Or(n, at)
		why := ""
		switch {
		case isHidden:
			s.Fail(n.At, "", "check %q: %s %v", text.Hide(c.Name), name, errHidden)
			return
		case n.SecretVariable != "":
			why = "holds the variable " + n.SecretVariable + ", so that its value is stored in the state of every node and in backups"
		case secret:
			why = "looks like a secret, and is stored in the state of every node and in backups"
		default:
			return
		}
		s.Warn(n.At, "write {file: PATH}, {env: NAME} or {credential: NAME} instead", "check %q: %s %s", text.Hide(c.Name), name, why)
	}
	looks := c
	looks.Data, looks.Send, looks.SendHex = "", "", ""
	for _, secret := range looks.Secrets() {
		s.HideSecret(secret)
	}
	warn(first(from, "path"), "its path", c.Path, text.HidePath(c.Path) != c.Path, strings.Contains(c.Path, hidden))
	for key, text := range map[string]string{"data": c.Data, "send": c.Send, "send_hex": c.SendHex} {
		if tells(text) {
			s.HideSecret(text)
		}
		warn(first(from, key), key, text, tells(text), text == hidden) // these are hidden whole
	}
	fields := first(from, "header")
	for _, h := range c.Header {
		warn(fields.Get(h.Name), "header "+h.Name, h.Value, text.HideHeader(h.Name, h.Value) != h.Value, strings.Contains(h.Value, hidden))
	}
}

// shownCheck returns a check as Effective writes it. What is sent stays where neither its look nor a variable says that it may be secret, so that the
// file can be read back.
func (c *Config) shownCheck(check *rota.Check) rota.Check {
	out := check.Shown()
	for _, x := range []struct{ is, into *string }{{&check.Data, &out.Data}, {&check.Send, &out.Send}, {&check.SendHex, &out.SendHex}} {
		if !tells(*x.is) && !slices.Contains(c.varied, text.NewSecret(*x.is, "")) {
			*x.into = *x.is
		}
	}
	return out
}

// shown returns the spec with the services, as Effective writes it.
func (c *Config) shown() rota.Spec {
	checks := map[*rota.Check]*rota.Check{}
	hide := func(e *rota.Endpoint) {
		e.Checks = slices.Clone(e.Checks)
		for i := range e.Checks {
			u := &e.Checks[i]
			if checks[u.Check] == nil {
				out := c.shownCheck(u.Check)
				checks[u.Check] = &out
			}
			u.Check = checks[u.Check]
		}
	}
	s := c.Spec
	s.Services, s.Registers = c.Services.Services(), slices.Clone(s.Registers)
	for i := range s.Services {
		v := &s.Services[i]
		v.Endpoints, v.ByName = slices.Clone(v.Endpoints), slices.Clone(v.ByName)
		for _, endpoints := range [][]rota.Endpoint{v.Endpoints, v.ByName} {
			for j := range endpoints {
				hide(&endpoints[j])
			}
		}
	}
	for i := range s.Registers {
		hide(&s.Registers[i].Endpoint)
	}
	return s
}
