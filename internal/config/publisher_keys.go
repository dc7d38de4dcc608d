package config

import (
	"errors"
	"fmt"
	"maps"
	neturl "net/url"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/resolve"
	"github.com/rota-dns/rota/internal/util/text"
)

// Bounds of what publishers are given. A service on a zone's road has a handful of servers; more are a mistake.
const (
	maxServers = 16
	maxKeys    = 2
	maxZones   = 10000
	maxCommand = 64
)

// Defaults of publishers whose kind has none.
const (
	defaultMaxRecords = 1000
	defaultMinGap     = time.Second
	defaultReadEvery  = time.Minute
)

// proxyField says how an API by https is reached.
func proxyField() field {
	return field{
		key: "proxy", doc: "URL of the proxy that leads to an API by https; off: none. Default: as HTTPS_PROXY and NO_PROXY of the environment say.",
		shape: either{secretObject(), scalar{want: "off or a URL such as http://proxy.example.org:3128", json: "string", parse: parseProxy}},
	}
}

// commonPublisherKeys are the keys that every publisher has. withKindDefaults completes their documentation.
var commonPublisherKeys = []field{
	{key: "dry_run", doc: "Nothing is written; what would be is shown. Default: false.", shape: boolean, zero: true, bind: to(func(p *publisher) any { return &p.DryRun })},
	{
		key: "site", doc: "For services with policy.place, it gets the answer for the clients of this site. Default: for those of default.", shape: site,
		bind: to(func(p *publisher) any { return &p.Site }),
	},
	{
		key: "min_gap", doc: "Between two writes to one zone.", shape: duration(10*time.Millisecond, time.Hour),
		bind: to(func(p *publisher) any { return &p.MinGap }),
	},
	{
		key: "read_every", doc: "How often a zone that is in sync is read.", shape: duration(time.Second, day),
		bind: to(func(p *publisher) any { return &p.ReadEvery }),
	},
	{
		key: "max_records", doc: "Records of one type a name may have.", shape: integer(1, 4000),
		bind: to(func(p *publisher) any { return &p.MaxRecords }),
	},
	{
		key: "without_leader", doc: "failover: each of exactly two voters changes this DNS while they have no leader. keep: only a leader writes. Default: failover, if the type allows it.",
		shape: word(string(rota.WithoutLeaderFailover), string(rota.WithoutLeaderKeep)), bind: to(func(p *publisher) any { return &p.WithoutLeader }),
	},
	{
		key: "proof", doc: "Propagation check: whether all name servers answer what was written; off: none.",
		shape: either{word("off"), object{name: "proof", fields: proofKeys}},
		bind: by(func(s *scope, n *syntax.Node, p *publisher) { readProof(s.input, n, p) }, func(p *publisher) any {
			if p.Proof.Off {
				return "off"
			}
			return mapOf().write(proofKeys, p)
		}),
	},
}

var proofKeys = []field{
	{
		key: "servers", doc: "auto (default): all addresses of all name servers of the zone; or these, port 53 unless given.",
		shape: list{of: scalar{want: "auto or HOST:PORT", json: "string", parse: func(s string) error {
			if s == "auto" {
				return nil
			}
			_, err := parseServer(s, "53")
			return err
		}}, single: true, least: 1, most: maxServers},
		bind: by(func(s *scope, n *syntax.Node, p *publisher) { p.Proof.Servers = proofServers(s.Report, n, p, "server") }, func(p *publisher) any {
			if len(p.Proof.Servers) == 0 {
				return "auto"
			}
			return p.Proof.Servers
		}),
	},
	{
		key: "resolvers", doc: "Resolvers that look up the name servers. Default: the machine's.", shape: list{of: server, single: true, most: maxServers},
		bind: by(func(s *scope, n *syntax.Node, p *publisher) {
			p.Proof.Resolvers = proofServers(s.Report, n, p, "resolver")
		}, func(p *publisher) any { return p.Proof.Resolvers }),
	},
	{key: "within", doc: "A change that has not propagated after this time is a problem. Default: 2m.", shape: duration(time.Second, day), bind: to(func(p *publisher) any { return &p.Proof.Within })},
	{
		key: "every", doc: "How often a zone in which nothing changes is checked. Default: 5m.", shape: duration(10*time.Second, day),
		bind: to(func(p *publisher) any { return &p.Proof.Every }),
	},
}

// kindOfPublisher returns what is known of a type of publishers.
func kindOfPublisher(kinds []settings.PublisherKind, word string) settings.PublisherKind {
	if i := slices.IndexFunc(kinds, func(k settings.PublisherKind) bool { return k.Type == word }); i >= 0 {
		return kinds[i]
	}
	return settings.PublisherKind{}
}

// publisherShape is what stands under publish.
func publisherShape(kinds []settings.PublisherKind) variants {
	v := variants{name: "publisher", tag: "type", kind: "publisher", common: withKindDefaults(kinds)}
	for _, k := range kinds {
		one := variant{word: k.Type}
		if k.New != nil {
			keys := publisherKeys{kind: k}
			k.New().Keys(&keys)
			one.fields = keys.fields()
		}
		v.of = append(v.of, one)
	}
	return v
}

// withKindDefaults returns commonPublisherKeys, and documents the defaults that depend on the type of the publisher.
func withKindDefaults(kinds []settings.PublisherKind) []field {
	defaults := map[string]string{
		"min_gap":     kindDefaults(kinds, defaultMinGap, formatDuration, func(k settings.PublisherKind) time.Duration { return k.MinGap }),
		"read_every":  kindDefaults(kinds, defaultReadEvery, formatDuration, func(k settings.PublisherKind) time.Duration { return k.ReadEvery }),
		"max_records": kindDefaults(kinds, defaultMaxRecords, strconv.Itoa, func(k settings.PublisherKind) int { return k.MaxRecords }),
	}
	keys := slices.Clone(commonPublisherKeys)
	for i, f := range keys {
		keys[i].doc += defaults[f.key]
	}
	return keys
}

// kindDefaults returns a sentence with the general default of a key, and those of the kinds that have their own.
func kindDefaults[T int | time.Duration](kinds []settings.PublisherKind, general T, format func(T) string, own func(settings.PublisherKind) T) string {
	types := map[T][]string{}
	for _, k := range kinds {
		if v := own(k); v != 0 {
			types[v] = append(types[v], k.Type)
		}
	}
	parts := []string{format(general)}
	for _, v := range slices.Sorted(maps.Keys(types)) {
		parts = append(parts, format(v)+" for "+strings.Join(types[v], ", "))
	}
	return " Default: " + strings.Join(parts, "; ") + "."
}

// errHiddenArguments refuses a command that was copied from rota's output.
var errHiddenArguments = errors.New("has " + hidden + ", which is written where the arguments were hidden: write the real arguments")

// commandLine is a program and its arguments.
func commandLine() shape {
	return list{of: scalar{want: "a text", json: "string", parse: func(s string) error {
		if strings.ContainsRune(s, 0) {
			return errors.New("holds a NUL byte")
		}
		if s == hidden {
			return errHiddenArguments
		}
		return lines(4096)(s)
	}}, least: 1, most: maxCommand, like: "[PROGRAM, ARGUMENT]"}
}

// program checks what stands in the first place of a command: a relative path would depend on where rota was started.
func program(s string) error {
	shown := short(strings.Join(text.HideCommand(strings.Fields(s)), " ")) // it may be a whole command by mistake
	switch {
	case s == "":
		return errors.New("is empty")
	case !path.IsAbs(s) && strings.Contains(s, "/"):
		return fmt.Errorf("%q is a relative path: want an absolute one, or a name without slashes", shown)
	case strings.ContainsAny(s, " \t"):
		return fmt.Errorf("%q holds a space, and no shell reads it: write a list, [PROGRAM, ARGUMENT]", shown)
	}
	return lines(4096)(s)
}

func publisherName(s string) error {
	if s == rota.Embedded {
		return fmt.Errorf("publisher %q is rota's own name server and cannot be defined", s)
	}
	if s == "" || len(s) > 300 || strings.ContainsAny(s, " \t\n,{}\"'") || strings.Contains(s, "://") {
		return fmt.Errorf("%q is no name: want a word without spaces, quotes, commas and braces", short(s))
	}
	return nil
}

// publisherKeys collects the keys of one type of publishers, as settings.PublisherKeys.
type publisherKeys struct {
	declaredKeys
	kind  settings.PublisherKind
	p     *Publisher
	keys  keyring              // to read the names of TSIG keys
	named func([]Key) []string // to show them
}

// MinTTL has the key min_ttl.
func (k *publisherKeys) MinTTL(to *uint32, doc string) {
	byDefault := "any"
	if k.kind.MinTTL > 0 {
		byDefault = formatDuration(time.Duration(k.kind.MinTTL) * time.Second)
	}
	k.add(field{key: "min_ttl", doc: doc + " Default: " + byDefault + ".", shape: ttl}, func(n *syntax.Node) {
		k.p.MinTTL = ttlOr(n, k.p.MinTTL)
		*to = k.p.MinTTL
	}, showing("min_ttl", to))
}

// TSIG has the keys key, keys and plain_reads.
func (k *publisherKeys) TSIG(plainReads *bool) {
	k.add(field{key: "key", doc: "Name of a TSIG key under keys.", shape: required}, func(*syntax.Node) { k.p.Keys = k.readTSIG() }, func(m *mapping) {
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
	}, func(*syntax.Node) {}, func(*mapping) {})
	k.Bool(plainReads, "plain_reads", "Leave queries unsigned, for a secondary that forwards updates and lacks the key.")
}

// Zones has the key zones.
func (k *publisherKeys) Zones() {
	k.add(field{
		key: "zones", doc: "auto (default): found by asking; or names, and then there are no others.",
		shape: list{of: autoOrName, single: true, least: 1, most: maxZones},
	}, func(*syntax.Node) { k.readZones() }, func(m *mapping) {
		if len(k.p.Zones) > 0 {
			m.set("zones", k.p.Zones)
		} else {
			m.set("zones", "auto")
		}
	})
}

// ZoneOrZones has the keys zone and zones.
func (k *publisherKeys) ZoneOrZones() {
	k.add(field{key: "zone", doc: "The same as zones, for one.", shape: autoOrName}, func(*syntax.Node) {}, func(*mapping) {})
	k.Zones()
}

var autoOrName = scalar{want: "auto or a domain name", json: "string", parse: parsed(parseName)}

// Zone has the key zone alone.
func (k *publisherKeys) Zone(doc string) {
	k.add(field{key: "zone", doc: doc, shape: domain}, func(*syntax.Node) { k.readZones() }, func(m *mapping) {
		if len(k.p.Zones) > 0 {
			m.set("zone", k.p.Zones[0])
		}
	})
}

// NoProof has nobody look from outside, unless the configuration says how.
func (k *publisherKeys) NoProof() {
	if !k.Has("proof") {
		k.p.Proof = Proof{Off: true}
	}
}

// readZones reads the names of the zones that a publisher keeps.
func (k *publisherKeys) readZones() {
	r := k.r
	if r.n.Has("zone") && r.n.Has("zones") {
		r.fail(r.n.Get("zone").PlaceOr(r.at), "", "zone and zones are both set: remove one")
	}
	given := append(elements(r.n.Get("zones")), elements(r.n.Get("zone"))...)
	for _, z := range given {
		name, err := parseName(z.Text)
		switch {
		case err != nil: // refused before
		case z.Text == "auto" && len(given) > 1:
			r.fail(z.At, "", "zones: auto cannot be combined with other values")
		case z.Text == "auto":
		case slices.Contains(k.p.Zones, name):
			r.fail(z.At, "", "zone %s appears twice", name.Short())
		default:
			k.p.Zones = append(k.p.Zones, name)
		}
	}
	slices.Sort(k.p.Zones)
}

// readTSIG reads the TSIG keys that sign.
func (k *publisherKeys) readTSIG() []Key {
	r := k.r
	single, several := r.n.Get("key"), r.n.Get("keys")
	if r.n.Has("key") && r.n.Has("keys") {
		r.fail(single.PlaceOr(several.PlaceOr(r.at)), "", "key and keys are both set: remove one")
	}
	if !r.n.Has("key") && !r.n.Has("keys") {
		r.in.Warn(r.at, "add key: NAME and the key under keys", "%s sends its updates unsigned", r.what)
	}
	var out []Key
	for _, n := range append(elements(single), elements(several)...) {
		switch key := k.keys.named(r.in.Report, n.At, n.Text); {
		case key == nil:
		case slices.Contains(out, *key):
			r.fail(n.At, "", "key %q appears twice", short(n.Text))
		default:
			out = append(out, *key)
		}
	}
	return out
}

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
	k.api(url, proxy, *url)
	k.insecure(url)
}

// RegionalAPI is an API whose URL follows from the region when it is not given.
func (k *declaredKeys) RegionalAPI(url *string, proxy *Secret) {
	k.api(url, proxy, "that of the region")
	k.insecure(url)
}

// Webhook has the keys url and proxy. The path of the URL may be a token, so it is hidden like that of a receiver.
func (k *declaredKeys) Webhook(url *string, proxy *Secret) {
	f := field{key: "url", doc: docOfRequiredURL, must: true, shape: webhookURL()}
	k.add(f, func(*syntax.Node) { *url = k.r.url(*url, true) }, func(m *mapping) {
		m.set("url", hiddenURLNode(text.NewSecret(*url, "")))
	})
	k.proxy(proxy)
}

const docOfRequiredURL = "Where it listens."

func (k *declaredKeys) api(url *string, proxy *Secret, byDefault string) {
	f := field{key: "url", doc: "Of the API. Default: " + byDefault + ".", shape: webURL}
	if byDefault == "" {
		f.doc, f.must = docOfRequiredURL, true
	}
	k.add(f, func(*syntax.Node) { *url = k.r.url(*url, false) }, showing("url", url))
	k.proxy(proxy)
}

func (k *declaredKeys) proxy(proxy *Secret) {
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
	k.add(field{key: key, doc: doc, shape: outputPath, must: true}, func(*syntax.Node) { *to = k.r.path(key) }, showing(key, to))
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
	}, showingCommand(f.key, to))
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
