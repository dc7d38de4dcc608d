package config

import (
	"fmt"
	neturl "net/url"
	"regexp"
	"time"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/resolve"
)

// declaredKey is one key of a publisher or receiver: what it may be, how it is read and how it is shown.
type declaredKey struct {
	field
	read func(*syntax.Node) // the value that is given and right, or nil
	show func(*mapping)     // for Effective
}

// declaredKeys collects the keys that a type of publishers or receivers declares, as settings.Keys.
type declaredKeys struct {
	all    []declaredKey
	checks []func()
	r      *settingsReader // nil: the keys are documented or shown, and not read
}

func (k *declaredKeys) add(f field, read func(*syntax.Node), show func(*mapping)) {
	k.all = append(k.all, declaredKey{f, read, show})
}

// read has all keys read, and then what belongs together checked.
func (k *declaredKeys) read(r *settingsReader) {
	k.r = r
	for _, one := range k.all {
		one.read(k.r.n.Get(one.key))
	}
	for _, check := range k.checks {
		check()
	}
}

// show writes all keys for Effective.
func (k *declaredKeys) show(m *mapping) *mapping {
	for _, one := range k.all {
		one.show(m)
	}
	return m
}

// fields are the keys for the format.
func (k *declaredKeys) fields() []field {
	var out []field
	for _, one := range k.all {
		out = append(out, one.field)
	}
	return out
}

// words are those that a key takes.
func (k *declaredKeys) words(key string) []string {
	for _, one := range k.all {
		if s, ok := one.shape.(scalar); ok && one.key == key {
			return s.words
		}
	}
	return nil
}

// showing writes a value under a key, unless it is empty.
func showing[T any](key string, value *T) func(*mapping) {
	return func(m *mapping) {
		switch v := any(*value).(type) {
		case string:
			if v == "" {
				return
			}
		case []string:
			if len(v) == 0 {
				return
			}
		case Secret:
			if v == (Secret{}) {
				return
			}
		}
		m.set(key, *value)
	}
}

// API has the keys url, proxy and insecure.
func (k *declaredKeys) API(url *string, proxy *Secret) {
	k.api(url, proxy, *url, false)
	k.insecure(url)
}

// RegionalAPI is an API whose URL follows from the region when it is not given.
func (k *declaredKeys) RegionalAPI(url *string, proxy *Secret) {
	k.api(url, proxy, "that of the region", false)
	k.insecure(url)
}

// EncryptedAPI has the keys url and proxy.
func (k *declaredKeys) EncryptedAPI(url *string, proxy *Secret) { k.api(url, proxy, *url, true) }

func (k *declaredKeys) api(url *string, proxy *Secret, byDefault string, encrypted bool) {
	f := field{key: "url", doc: "Of the API. Default: " + byDefault + ".", shape: webURL}
	if byDefault == "" {
		f.doc, f.must = "Where it listens.", true
	}
	k.add(f, func(*syntax.Node) { *url = k.r.url(*url, encrypted) }, showing("url", url))
	k.add(proxyField(), func(*syntax.Node) { *proxy = k.r.proxy() }, func(m *mapping) {
		if u, err := neturl.Parse(proxy.Reveal()); proxy.Source() == "" && err == nil && u.User == nil {
			showing("proxy", new(proxy.Reveal()))(m)
		} else {
			showing("proxy", proxy)(m)
		}
	})
}

func (k *declaredKeys) insecure(url *string) {
	k.add(field{key: "insecure", doc: "Allow plain HTTP to another machine. Default: false.", shape: boolean}, func(*syntax.Node) {}, func(m *mapping) {
		if u, err := neturl.Parse(*url); err == nil && u.Scheme == "http" && !resolve.IsLoopback(u.Hostname()) {
			m.set("insecure", true)
		}
	})
}

// Token is a secret that is sent in a header of HTTP.
func (k *declaredKeys) Token(to *Secret) { k.token(to, settings.Required, "API token.") }

func (k *declaredKeys) token(to *Secret, need settings.Need, doc string) {
	f := field{key: "token", doc: doc, shape: secret(), must: bool(need)}
	k.add(f, func(*syntax.Node) { *to = k.r.token() }, showing("token", to))
}

// Secret is a value of which only the place is shown.
func (k *declaredKeys) Secret(to *Secret, key string, need settings.Need, doc string) {
	k.add(field{key: key, doc: doc, shape: secret(), must: bool(need)}, func(*syntax.Node) { *to = k.r.secret(key) }, showing(key, to))
}

// Account is the name of an account.
func (k *declaredKeys) Account(to *Secret, key string, need settings.Need, doc string) {
	k.add(field{key: key, doc: doc, shape: either{secretObject(), required}, must: bool(need)}, func(*syntax.Node) { *to = k.r.account(key) }, func(m *mapping) {
		if to.Source() == "" { // a name in the configuration is no secret
			showing(key, new(to.Reveal()))(m)
		} else {
			showing(key, to)(m)
		}
	})
}

// Text is one line.
func (k *declaredKeys) Text(to *string, key string, need settings.Need, doc string) {
	if *to != "" {
		doc = joinDoc(doc, "Default: "+*to+".")
	}
	k.text(to, field{key: key, doc: doc, shape: required, must: bool(need)})
}

func (k *declaredKeys) text(to *string, f field) {
	k.add(f, func(n *syntax.Node) { *to = textOr(n, *to) }, showing(f.key, to))
}

// Pattern is a text of a certain form.
func (k *declaredKeys) Pattern(to *string, key string, p settings.Pattern, doc string) {
	parse := func(s string) error { return matchPattern(p, s) }
	k.text(to, field{key: key, doc: doc, shape: scalar{want: p.Want, json: "string", pattern: p.Pattern, parse: parse}})
}

func matchPattern(p settings.Pattern, s string) error {
	if !regexp.MustCompile(p.Pattern).MatchString(s) {
		return fmt.Errorf("%q %s", short(s), p.Wrong)
	}
	return nil
}

// Word is one of some words.
func (k *declaredKeys) Word(to *string, key string, words []string, doc string) {
	k.text(to, field{key: key, doc: doc, shape: word(words...)})
}

// Choice is one of two words.
func (k *declaredKeys) Choice(to *bool, key, yes, no, doc string) {
	words := map[bool]string{true: yes, false: no}
	k.add(field{key: key, doc: doc, shape: word(words[*to], words[!*to])}, func(n *syntax.Node) { *to = textOr(n, words[*to]) == yes }, func(m *mapping) { m.set(key, words[*to]) })
}

// Bool is true or false.
func (k *declaredKeys) Bool(to *bool, key, doc string) {
	k.add(field{key: key, doc: fmt.Sprintf("%s Default: %t.", doc, *to), shape: boolean}, func(n *syntax.Node) { *to = boolOr(n, *to) }, showing(key, to))
}

// Number is a whole number.
func (k *declaredKeys) Number(to *int, key string, from, most int, doc string) {
	k.add(field{key: key, doc: doc, shape: integer(int64(from), int64(most))}, func(n *syntax.Node) { *to = intOr(n, *to) }, showing(key, to))
}

// Path is a file.
func (k *declaredKeys) Path(to *string, key, doc string) {
	k.add(field{key: key, doc: doc, shape: pathname, must: true}, func(*syntax.Node) { *to = k.r.path(key) }, showing(key, to))
}

// Command is a program and its arguments.
func (k *declaredKeys) Command(to *[]string, key string, need settings.Need, doc string) {
	k.command(to, field{key: key, doc: doc, shape: commandLine(), must: bool(need)})
}

// Program is a program, alone or with its arguments.
func (k *declaredKeys) Program(to *[]string, key, doc string) {
	k.command(to, field{key: key, doc: doc, shape: either{scalar{want: "a path", json: "string", parse: program}, commandLine()}})
}

func (k *declaredKeys) command(to *[]string, f field) {
	k.add(f, func(*syntax.Node) {
		if k.r.n.Has(f.key) {
			*to = k.r.command(f.key)
		}
	}, showing(f.key, to))
}

// Servers are name servers.
func (k *declaredKeys) Servers(to *[]string, key string, need settings.Need, doc string) {
	k.add(field{key: key, doc: doc, shape: list{of: server, single: true, least: 1, most: maxServers}, must: bool(need)}, func(n *syntax.Node) {
		*to = serverAddresses(k.r.in.Report, elements(n), k.r.what+": server")
	}, showing(key, to))
}

// Timeout has the key timeout.
func (k *declaredKeys) Timeout(to *time.Duration) {
	k.add(field{key: "timeout", doc: "For all of one request or run. Default: " + formatDuration(*to) + ".", shape: duration(time.Second, time.Minute)},
		func(n *syntax.Node) { *to = durationOr(n, *to) }, showing("timeout", to))
}

// Check has a function called when all keys were read.
func (k *declaredKeys) Check(f func()) { k.checks = append(k.checks, f) }

// Has reports whether the configuration has a key.
func (k *declaredKeys) Has(key string) bool { return k.r.n.Has(key) }

// Refuse says what is wrong with a key, or with all settings.
func (k *declaredKeys) Refuse(key, advice, format string, args ...any) {
	k.r.fail(k.r.n.Get(key).PlaceOr(k.r.at), advice, format, args...)
}
