package config

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// top is what the outermost map is called in messages.
const top = "the configuration"

// grammar is the format with these checks and types of publishers and receivers.
func grammar(checks *checkFormat, publishers []settings.PublisherKind, receivers []settings.ReceiverKind) object {
	return object{fields: []field{
		{key: "$schema", doc: "For editors.", shape: plainText},
		{key: "version", doc: "Of the format: 1.", shape: integer(1, 1), bind: byHand(func(*Config) any { return 1 })},
		{
			key: "include", doc: "Patterns of files to merge in, relative to this file: maps merge, lists append, a scalar set twice is an error.",
			shape: list{of: required, single: true},
		},
		{key: "node", doc: "This process.", shape: object{fields: nodeKeys}, bind: writeOnly(nodeKeys, func(c *Config) any { return &c.Node })},
		{key: "log", doc: "What is logged, how and where.", shape: object{fields: logKeys}, bind: writeOnly(logKeys, func(c *Config) any { return &c.Log })},
		{key: "metrics", doc: "Metrics.", shape: object{fields: metricsKeys}, bind: writeOnly(metricsKeys, func(c *Config) any { return &c.Metrics })},
		{key: "api", doc: "The HTTP API, the page and the metrics.", shape: object{fields: apiKeys}, bind: writeOnly(apiKeys, func(c *Config) any { return &c.API })},
		{key: "cluster", doc: "How nodes agree.", shape: object{fields: clusterKeys}, bind: writeOnly(clusterKeys, func(c *Config) any { return &c.Cluster })},
		{
			key: "vantage", doc: "Which vantages vote, and the quorum.", shape: object{fields: vantageKeys},
			bind: byHand(func(c *Config) any { return mapOf().write(vantageKeys, &c.Spec.Quorum).write(vantageKeys, c) }),
		},
		{
			key: "dns", doc: "rota's own authoritative name server; leave out to have none.", shape: object{fields: dnsKeys},
			bind: writeOnly(dnsKeys, func(c *Config) any { return c.DNS }),
		},
		{
			key: "keys", doc: "TSIG keys.", shape: dict{what: "key", of: object{name: "key", fields: tsigKeys}},
			bind: byHand(func(c *Config) any { keys, _ := c.publishNodes(); return keys }),
		},
		{
			key: "publish", doc: "Publishers: the name servers and providers that rota updates.",
			shape: dict{what: "publisher", key: publisherName, of: publisherShape(publishers)},
			bind:  byHand(func(c *Config) any { _, publishers := c.publishNodes(); return publishers }),
		},
		{
			key: "ownership", doc: "Which records are rota's.", shape: object{fields: ownershipKeys},
			bind: writeOnly(ownershipKeys, func(c *Config) any { return &c.Ownership }),
		},
		{
			key: "safety", doc: "Limits on what health checks may remove; services may have their own.",
			shape: object{name: "safety", fields: safetyKeys},
		},
		{
			key: "checks", doc: "Named checks.", shape: dict{what: "check", key: checkName, of: either{
				checks.typed,
				scalar{want: "a URL with {}", json: "string", parseCheck: func(f *checkFormat, s string) error { _, err := f.parseURL(s); return err }},
			}},
			// Those of services stand there. The others let this machine read what they name, so they count as well.
			bind: byHand(func(c *Config) any {
				idle := mapOf()
				for _, u := range c.IdleChecks {
					idle.set(u.Check.Name, idleCheckNode(u))
				}
				return idle
			}),
		},
		{
			key: "sites", doc: "Which site serves which clients, in services with policy.place.",
			shape: dict{what: "site", key: siteName, of: object{name: "site", fields: siteKeys}},
			bind: byHand(func(c *Config) any {
				sites := mapOf()
				for _, s := range c.Spec.Sites {
					sites.set(s.Name, mapOf().write(siteKeys, &s))
				}
				return sites
			}),
		},
		{key: "defaults", doc: "Defaults of services and checks.", shape: object{fields: defaultsKeys}},
		{
			key: "services", doc: "Domain names and the endpoints that can answer for them.",
			shape: servicesShape(), zero: true,
			bind: byHand(func(*Config) any { return mapOf() }), // EffectiveParts writes the services one by one
		},
		{
			key: "discover", doc: "Services and endpoints from elsewhere.",
			shape: list{of: variants{name: "discover", tag: "type", kind: "source", of: discoverTypes()}, most: maxDiscover},
			bind: byHand(func(c *Config) any {
				_, blocks := c.discoverBlocks()
				return blocks
			}),
		},
		{
			key: "maintenance", doc: "Maintenance windows.", shape: list{of: object{name: "maintenance", fields: maintenanceKeys}},
			bind: byHand(func(c *Config) any { return mapsOf(maintenanceKeys, c.Spec.Maintenance) }),
		},
		{
			key: "notify", doc: "Receivers of notifications.",
			shape: list{of: receiverShape(receivers), most: MaxReceivers},
			bind: byHand(func(c *Config) any {
				var all []*mapping
				for i := range c.Receivers {
					all = append(all, receiverNode(&c.Receivers[i]))
				}
				return all
			}),
		},
	}}
}

func word(ws ...string) scalar { return scalar{want: humanize.OneOf(ws), json: "string", words: ws} }

func parsed[T any](parse func(string) (T, error)) func(string) error {
	return func(s string) error { _, err := parse(s); return err }
}

func integer(from, to int64) scalar {
	lo, hi := float64(from), float64(to)
	return scalar{
		want: fmt.Sprintf("a whole number from %d to %d", from, to), json: "integer", from: &lo, to: &hi,
		parse: func(s string) error { _, err := parseInteger(s, from, to); return err },
	}
}

func duration(from, to time.Duration) scalar {
	return scalar{
		want: "a duration such as 10s", json: "string", pattern: durationForm,
		parse: func(s string) error {
			d, err := parseDuration(s)
			if err == nil && (d < from || d > to) {
				err = fmt.Errorf("%s is out of range: want %s to %s", s, formatDuration(from), formatDuration(to))
			}
			return err
		},
	}
}

// orZero lets a duration be 0, too.
func orZero(s scalar) scalar {
	parse := s.parse
	s.parse = func(t string) error {
		if d, err := parseDuration(t); err == nil && d == 0 {
			return nil
		}
		return parse(t)
	}
	return s
}

func lines(n int) func(string) error {
	return func(s string) error {
		if strings.ContainsAny(s, "\n\r") {
			return errors.New("want one line")
		}
		if len(s) > n {
			return fmt.Errorf("is longer than %d bytes", n)
		}
		return nil
	}
}

func filledLine(s string) error {
	if s == "" {
		return errors.New("is empty")
	}
	return lines(4096)(s)
}

// optional lets a key be written with an empty text.
func optional(s scalar) scalar {
	parse := s.parse
	s.parse = func(t string) error {
		if t == "" {
			return nil
		}
		return parse(t)
	}
	if s.pattern != "" {
		s.pattern = "^$|" + s.pattern
	}
	return s
}

var (
	plainText  = scalar{want: "a text", json: "string", parse: lines(4096)}
	long       = scalar{want: "a text", json: "string"}
	required   = scalar{want: "a text", json: "string", parse: filledLine}
	pathname   = scalar{want: "a path", json: "string", parse: filledLine, doubt: unexpanded, input: true}
	outputPath = scalar{want: "a path", json: "string", parse: filledLine, doubt: unexpanded} // to which rota writes
	boolean    = scalar{want: "true or false", json: "boolean", words: []string{"true", "false"}}
	percent    = scalar{want: "a percentage such as 50%", json: "string", pattern: percentForm.String(), parse: parsed(parsePercent)}
	ttl        = scalar{
		want: "seconds, or a duration such as 30s", json: "string", pattern: durationForm + "|^[0-9]+$", parse: parsed(parseTTL),
	}
	interval = duration(50*time.Millisecond, 7*day)
	span     = duration(0, maxDuration)
	regexpr  = scalar{want: "a regular expression", json: "string", parse: parseRegexp}
	domain   = scalar{want: "a domain name", json: "string", parse: parsed(parseName)}
	host     = scalar{want: "a host name", json: "string", parse: parsed(parseHost), doubt: relativeName}
	hostOrIP = scalar{want: "a host name or address", json: "string", parse: func(s string) error {
		_, err := parseServer(s, "1")
		return err
	}}
	checkHost = scalar{want: `a host name, an address, or "{}"`, json: "string", parse: func(s string) error {
		if s == itself {
			return nil
		}
		_, err := parseServer(s, "1")
		return err
	}}
	address       = scalar{want: "an address", json: "string", parse: func(s string) error { _, _, err := parseAddress(s); return err }}
	addressOrHost = scalar{want: "an address or a host name", json: "string", parse: func(s string) error {
		if _, err := parseEndpointHost(s); err == nil || !errors.Is(err, errNoHost) {
			return err
		}
		_, _, err := parseAddress(s)
		return err
	}}
	listen = scalar{want: "ADDRESS:PORT", json: "string", parse: parsed(parseListen)}
	server = scalar{want: "HOST:PORT", json: "string", parse: func(s string) error { _, err := parseServer(s, "53"); return err }}
	peer   = scalar{want: "HOST:PORT", json: "string", parse: parsed(parsePeer)}
	webURL = scalar{want: "a URL", json: "string", parse: parseURL}
	fall   = integer(1, 1000)
	labels = dict{what: "label", keys: anyKey, of: scalar{want: "a text", parse: lines(1024)}}

	raftadmin   = scalar{want: "a loopback ADDRESS:PORT", json: "string", parse: parsed(parseRaftAdmin)}
	vantageName = scalar{want: "a name", json: "string", pattern: vantageForm.String(), parse: parseVantageName}
	clusterID   = scalar{want: "an id", json: "string", pattern: clusterIDForm.String(), parse: parseClusterID}
	site        = scalar{want: "a text", json: "string", parse: parseSite}
	uplinkCheck = scalar{want: "a URL such as icmp://192.0.2.1", json: "string", parseCheck: parseUplink}
)

// Bounds of lists. A cluster hears at most 1024 vantages at once.
const (
	maxNodes  = 100
	maxAgents = 1000
	maxUplink = 100
)

// secretObject says where a secret is.
func secretObject() object {
	return object{name: "secret", fields: []field{
		{key: "file", doc: "Path of a file that holds the secret; relative to the configuration.", shape: pathname},
		{key: "env", doc: "Name of an environment variable that holds the secret.", shape: scalar{
			want: "the name of a variable", json: "string", pattern: syntax.VariableName.String(), parse: func(s string) error {
				if !syntax.VariableName.MatchString(s) {
					return fmt.Errorf("%q is no name of an environment variable", s)
				}
				return nil
			},
		}},
		{key: "credential", doc: "Name of a systemd credential (LoadCredential=).", shape: scalar{
			want: "the name of a credential", json: "string", parse: func(s string) error {
				if s == "" || s == "." || s == ".." || strings.ContainsAny(s, "/\x00") {
					return fmt.Errorf("%q is no name of a credential", s)
				}
				return nil
			},
		}},
	}}
}

// secret is a value that only its place is shown of.
func secret() shape {
	return either{
		secretObject(),
		scalar{want: "{file: PATH}, {env: NAME} or {credential: NAME}", json: "string", secret: true, doubt: literalSecret, parse: func(s string) error {
			if s == "" {
				return errors.New("is empty: want {file: PATH}, {env: NAME} or {credential: NAME}")
			}
			if s == hidden {
				return errHidden
			}
			return nil
		}},
	}
}

// elsewhere is a secret that never stands in the configuration itself.
func elsewhere(why string) shape {
	return either{
		secretObject(),
		scalar{want: "{file: PATH}, {env: NAME} or {credential: NAME}", json: "string", secret: true, parse: func(string) error {
			return errors.New(why + ": want {file: PATH}, {env: NAME} or {credential: NAME}")
		}},
	}
}

// checkSecret is a secret of a check, which is a part of the state.
var checkSecret = elsewhere("a check takes only a reference to a secret")

// placed is a text that is sent, or where it is: what holds a secret does not stand in the configuration itself.
func placed(s scalar) shape { return either{secretObject(), s} }

// material is a certificate or key in PEM: a path, or one of the forms of a secret.
func material() shape { return either{secretObject(), pathname} }

// publishUse takes what a service is published by: a name, a URL, or a list of them.
var publishUse = list{of: scalar{want: "the name of a publisher or a URL", json: "string", parse: filledLine}, single: true, least: 1}

// checkName refuses names that read like URLs or would not fit into one word of a command.
func checkName(s string) error {
	if s == "" || len(s) > 100 || strings.ContainsAny(s, " \t\n/:,{}\"'") {
		return fmt.Errorf("%q is no name: want a word without spaces, quotes, slashes, colons, commas and braces", short(s))
	}
	return nil
}

var prefix = scalar{want: "a prefix such as 10.0.0.0/8", json: "string", parse: func(s string) error {
	if _, err := netip.ParseAddr(s); err == nil {
		return nil
	}
	p, err := netip.ParsePrefix(s)
	switch {
	case err != nil:
		return fmt.Errorf("%q is no prefix: want one such as 10.0.0.0/8", s)
	case p != p.Masked():
		return fmt.Errorf("%s has host bits set: write %s", s, p.Masked())
	}
	return nil
}}
