package config

import (
	"fmt"
	neturl "net/url"
	"regexp"
	"time"

	"github.com/rota-dns/rota/internal/rota/settings"
)

// publisherKey is one key of a publisher: what it may be, how it is read and how it is shown.
type publisherKey struct {
	field
	read func(*node)    // the value that is given and right, or nil
	show func(*mapping) // for Effective
}

// publisherKeys takes in the keys of one type of publishers, as settings.PublisherKeys.
type publisherKeys struct {
	kind  settings.PublisherKind
	p     *Publisher
	r     *publisherReader     // nil: the keys are documented or shown, and not read
	named func([]Key) []string // gives the names of TSIG keys, to show them

	all    []publisherKey
	checks []func()
}

var _ settings.PublisherKeys = (*publisherKeys)(nil)

func (k *publisherKeys) add(f field, read func(*node), show func(*mapping)) {
	k.all = append(k.all, publisherKey{f, read, show})
}

// read has all keys read, and then what belongs together checked.
func (k *publisherKeys) read() {
	for _, one := range k.all {
		one.read(k.r.n.get(one.key))
	}
	for _, check := range k.checks {
		check()
	}
}

// fields are the keys for the format.
func (k *publisherKeys) fields() []field {
	var out []field
	for _, one := range k.all {
		out = append(out, one.field)
	}
	return out
}

// words are those that a key takes.
func (k *publisherKeys) words(key string) []string {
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
func (k *publisherKeys) API(url *string, proxy *Secret) {
	k.api(url, proxy, *url, false)
	k.insecure(url)
}

// RegionalAPI is an API whose URL follows from the region when it is not given.
func (k *publisherKeys) RegionalAPI(url *string, proxy *Secret) {
	k.api(url, proxy, "that of the region", false)
	k.insecure(url)
}

// EncryptedAPI has the keys url and proxy.
func (k *publisherKeys) EncryptedAPI(url *string, proxy *Secret) { k.api(url, proxy, *url, true) }

func (k *publisherKeys) api(url *string, proxy *Secret, byDefault string, encrypted bool) {
	f := field{key: "url", doc: "Of the API. Default: " + byDefault + ".", shape: webURL}
	if byDefault == "" {
		f.doc, f.must = "Where it listens.", true
	}
	k.add(f, func(*node) { *url = k.r.url(*url, encrypted) }, showing("url", url))
	k.add(proxyField(), func(*node) { *proxy = k.r.proxy() }, func(m *mapping) {
		if u, err := neturl.Parse(proxy.Reveal()); proxy.Source() == "" && err == nil && u.User == nil {
			showing("proxy", new(proxy.Reveal()))(m)
		} else {
			showing("proxy", proxy)(m)
		}
	})
}

func (k *publisherKeys) insecure(url *string) {
	k.add(field{key: "insecure", doc: "Allow plain HTTP to another machine. Default: false.", shape: boolean}, func(*node) {}, func(m *mapping) {
		if u, err := neturl.Parse(*url); err == nil && u.Scheme == "http" && !onLoopback(u.Hostname()) {
			m.set("insecure", true)
		}
	})
}

// Token is a secret that is sent in a header of HTTP.
func (k *publisherKeys) Token(to *Secret) {
	k.add(field{key: "token", doc: "API token.", shape: secret(), must: true}, func(*node) { *to = k.r.token() }, showing("token", to))
}

// Secret is a value of which only the place is shown.
func (k *publisherKeys) Secret(to *Secret, key string, need settings.Need, doc string) {
	k.add(field{key: key, doc: doc, shape: secret(), must: bool(need)}, func(*node) { *to = k.r.secret(key) }, showing(key, to))
}

// Account is the name of an account.
func (k *publisherKeys) Account(to *Secret, key string, need settings.Need, doc string) {
	k.add(field{key: key, doc: doc, shape: either{secretObject(), required}, must: bool(need)}, func(*node) { *to = k.r.account(key) }, func(m *mapping) {
		if to.Source() == "" { // a name in the configuration is no secret
			showing(key, new(to.Reveal()))(m)
		} else {
			showing(key, to)(m)
		}
	})
}

// Text is one line.
func (k *publisherKeys) Text(to *string, key string, need settings.Need, doc string) {
	if *to != "" {
		doc = joinDoc(doc, "Default: "+*to+".")
	}
	k.text(to, field{key: key, doc: doc, shape: required, must: bool(need)})
}

func (k *publisherKeys) text(to *string, f field) {
	k.add(f, func(n *node) { *to = textOr(n, *to) }, showing(f.key, to))
}

// Pattern is a text of a certain form.
func (k *publisherKeys) Pattern(to *string, key string, p settings.Pattern, doc string) {
	k.text(to, field{key: key, doc: doc, shape: scalar{want: p.Want, json: "string", pattern: p.Pattern, parse: func(s string) error {
		if !regexp.MustCompile(p.Pattern).MatchString(s) {
			return fmt.Errorf("%q %s", short(s), p.Wrong)
		}
		return nil
	}}})
}

// Word is one of some words.
func (k *publisherKeys) Word(to *string, key string, words []string, doc string) {
	k.text(to, field{key: key, doc: doc, shape: word(words...)})
}

// Choice is one of two words.
func (k *publisherKeys) Choice(to *bool, key, yes, no, doc string) {
	words := map[bool]string{true: yes, false: no}
	k.add(field{key: key, doc: doc, shape: word(words[*to], words[!*to])}, func(n *node) { *to = textOr(n, words[*to]) == yes }, func(m *mapping) { m.set(key, words[*to]) })
}

// Bool is true or false.
func (k *publisherKeys) Bool(to *bool, key, doc string) {
	k.add(field{key: key, doc: fmt.Sprintf("%s Default: %t.", doc, *to), shape: boolean}, func(n *node) { *to = boolOr(n, *to) }, showing(key, to))
}

// Number is a whole number.
func (k *publisherKeys) Number(to *int, key string, from, most int, doc string) {
	k.add(field{key: key, doc: doc, shape: integer(int64(from), int64(most))}, func(n *node) { *to = intOr(n, *to) }, showing(key, to))
}

// Path is a file.
func (k *publisherKeys) Path(to *string, key, doc string) {
	k.add(field{key: key, doc: doc, shape: pathname, must: true}, func(*node) { *to = k.r.path(key) }, showing(key, to))
}

// Command is a program and its arguments.
func (k *publisherKeys) Command(to *[]string, key string, need settings.Need, doc string) {
	k.command(to, field{key: key, doc: doc, shape: commandLine(), must: bool(need)})
}

// Program is a program, alone or with its arguments.
func (k *publisherKeys) Program(to *[]string, key, doc string) {
	k.command(to, field{key: key, doc: doc, shape: either{scalar{want: "a path", json: "string", parse: program}, commandLine()}})
}

func (k *publisherKeys) command(to *[]string, f field) {
	k.add(f, func(*node) {
		if k.r.n.has(f.key) {
			*to = k.r.command(f.key)
		}
	}, showing(f.key, to))
}

// Servers are name servers.
func (k *publisherKeys) Servers(to *[]string, key string, need settings.Need, doc string) {
	k.add(field{key: key, doc: doc, shape: list{of: server, single: true, least: 1, most: maxServers}, must: bool(need)}, func(n *node) {
		*to = serverAddresses(k.r.b.report, elements(n), fmt.Sprintf("publisher %q: server", k.r.p.Name))
	}, showing(key, to))
}

// Timeout has the key timeout.
func (k *publisherKeys) Timeout(to *time.Duration) {
	k.add(field{key: "timeout", doc: "For all of one request or run. Default: " + formatDuration(*to) + ".", shape: duration(time.Second, time.Minute)},
		func(n *node) { *to = durationOr(n, *to) }, showing("timeout", to))
}

// MinTTL has the key min_ttl.
func (k *publisherKeys) MinTTL(to *uint32, doc string) {
	byDefault := "any"
	if k.kind.MinTTL > 0 {
		byDefault = formatDuration(time.Duration(k.kind.MinTTL) * time.Second)
	}
	k.add(field{key: "min_ttl", doc: doc + " Default: " + byDefault + ".", shape: ttl}, func(n *node) {
		k.p.MinTTL = ttlOr(n, k.p.MinTTL)
		*to = k.p.MinTTL
	}, showing("min_ttl", to))
}

// TSIG has the keys key, keys and plain_reads.
func (k *publisherKeys) TSIG(plainReads *bool) {
	k.add(field{key: "key", doc: "Name of a TSIG key under keys.", shape: required}, func(*node) { k.p.Keys = k.r.keys() }, func(m *mapping) {
		switch names := k.named(k.p.Keys); len(names) {
		case 0:
		case 1:
			m.set("key", names[0])
		default:
			m.set("keys", names)
		}
	})
	k.add(field{
		key: "keys", doc: "Instead of key: the new one and the old, for as long as the servers change; the old signs where the new is not known.",
		shape: list{of: required, single: true, least: 1, most: maxKeys},
	}, func(*node) {}, func(*mapping) {})
	k.Bool(plainReads, "plain_reads", "Leave queries unsigned, where the server's view for the key differs from everybody's.")
}

// Zones has the key zones.
func (k *publisherKeys) Zones() {
	k.add(field{
		key: "zones", doc: "auto (default): found by asking; or names, and then there are no others.",
		shape: list{of: autoOrName, single: true, least: 1, most: maxZones},
	}, func(*node) { k.r.zones() }, func(m *mapping) {
		if len(k.p.Zones) > 0 {
			m.set("zones", k.p.Zones)
		} else {
			m.set("zones", "auto")
		}
	})
}

// ZoneOrZones has the keys zone and zones.
func (k *publisherKeys) ZoneOrZones() {
	k.add(field{key: "zone", doc: "The same as zones, for one.", shape: autoOrName}, func(*node) {}, func(*mapping) {})
	k.Zones()
}

var autoOrName = scalar{want: "auto or a domain name", json: "string", parse: parsed(parseName)}

// Zone has the key zone alone.
func (k *publisherKeys) Zone(doc string) {
	k.add(field{key: "zone", doc: doc, shape: domain}, func(*node) { k.r.zones() }, func(m *mapping) {
		if len(k.p.Zones) > 0 {
			m.set("zone", k.p.Zones[0])
		}
	})
}

// Check has a function called when all keys were read.
func (k *publisherKeys) Check(f func()) { k.checks = append(k.checks, f) }

// Has reports whether the configuration has a key.
func (k *publisherKeys) Has(key string) bool { return k.r.n.has(key) }

// Refuse says what is wrong with a key, or with the publisher.
func (k *publisherKeys) Refuse(key, advice, format string, args ...any) {
	k.r.fail(k.r.n.get(key).placeOr(k.r.e.at), advice, format, args...)
}

// NoProof has nobody look from outside, unless the configuration says how.
func (k *publisherKeys) NoProof() {
	if !k.Has("proof") {
		k.p.Proof = Proof{Off: true}
	}
}
