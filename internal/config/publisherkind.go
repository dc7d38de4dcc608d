package config

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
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
		key: "without_leader", doc: "failover: each of exactly two voters changes this DNS while they have no leader. keep: only a leader writes. Default: keep.",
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

// commandLine is a program and its arguments.
func commandLine() shape {
	return list{of: scalar{want: "a text", json: "string", parse: func(s string) error {
		if strings.ContainsRune(s, 0) {
			return errors.New("holds a NUL byte")
		}
		return lines(4096)(s)
	}}, least: 1, most: maxCommand, like: "[PROGRAM, ARGUMENT]"}
}

// program checks what stands in the first place of a command: a relative path would depend on where rota was started.
func program(s string) error {
	switch {
	case s == "":
		return errors.New("is empty")
	case !path.IsAbs(s) && strings.Contains(s, "/"):
		return fmt.Errorf("%q is a relative path: want an absolute one, or a name without slashes", short(s))
	case strings.ContainsAny(s, " \t"):
		return fmt.Errorf("%q holds a space, and no shell reads it: write a list, [PROGRAM, ARGUMENT]", short(s))
	}
	return lines(4096)(s)
}
