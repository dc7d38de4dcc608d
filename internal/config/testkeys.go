package config

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/config/source"
	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

// Limits of a file with tests. docs/reference/tests.md lists them.
const (
	maxTests     = 1000
	maxTestSteps = 100_000 // of one test
	maxTestTime  = 31 * day
)

// testsTop is what the outermost map of a file with tests is called in messages.
const testsTop = "the test file"

// SitePrefix comes before the name of a site in tests.
const SitePrefix = "site:"

// AllServices stands for each service in Expectation.Names.
const AllServices = "*"

// timedStep is a step of a test: a map whose only key is a time.
type timedStep struct{ of shape }

func (s timedStep) check(x *examiner, n *syntax.Node, what string) {
	if len(n.Entries) != 1 {
		x.refuse(n, "write - 10s: down site:ams, or - 10s: {expect: …}", "a step has one key, its time")
		return
	}
	dict{what: "step", keys: anyKey, key: duration(0, maxTestTime).parse, of: s.of}.check(x, n, what)
}

// testsGrammar is the format of a file with tests.
func testsGrammar() object {
	action := scalar{want: "an action such as down site:ams", json: "string", parse: lines(source.MaxSize)}
	step := timedStep{either{action, object{
		name: "expectation", like: "{expect: www.example.org, answer: [192.0.2.1]}", fields: append(expectationKeys(),
			field{key: "do", doc: "An action, such as drain site:ams or reload new.yaml.", shape: action},
			field{
				key: "refused", doc: "rota must refuse the action under do: true, or a part of the message.",
				shape: scalar{want: "true, or a part of the message", parse: filledLine},
			},
		),
	}}}
	test := object{name: "test", fields: []field{
		{key: "name", doc: "In the results, and for --run.", shape: required, must: true},
		{
			key: "steps", doc: "Each is TIME: ACTION, as in 10s: down site:ams, or TIME: {expect: …}. Times count from the start of the test.",
			shape: list{of: step, least: 1, most: maxTestSteps}, must: true,
		},
	}}
	member := object{fields: []field{
		{key: "site", doc: "Where it is. Default: its name.", shape: site},
		{key: "voter", doc: "Whether it elects the leader. Default: true.", shape: boolean},
	}}
	return object{fields: []field{
		{key: "config", doc: "The configuration, relative to this file. --config takes precedence.", shape: pathname},
		{key: "nodes", doc: "The nodes of the cluster, each with its site.", shape: dict{what: "node", keys: anyKey, key: parseVantageName, of: either{site, member}}},
		{
			key: "hosts", doc: "The addresses of endpoints that are host names.",
			shape: dict{what: "host", keys: anyKey, key: parsed(parseHost), of: list{of: address, single: true, least: 1}},
		},
		{
			key: "start", doc: "When each test starts. Planned maintenance runs only with it.",
			shape: scalar{want: "a time such as 2026-12-01T01:00:00Z", json: "string", parse: parsed(parseStart)},
		},
		{key: "tests", doc: "Each starts with all endpoints up and published.", shape: list{of: test, least: 1, most: maxTests}, must: true},
	}}
}

// conditionKeys are the keys of which an expectation needs one.
var conditionKeys = []string{"answer", "includes", "excludes", "max_lost", "max_share", "max_ttl"}

func expectationKeys() []field {
	item := scalar{want: "an address, a host name or site:NAME", json: "string", parse: parsed(parseAnswerItem)}
	items := list{of: item, single: true, least: 1}
	return []field{
		{
			key: "expect", doc: `The services that are asked for; "*": all.`, must: true, or: "do",
			shape: list{of: scalar{want: "the name of a service", json: "string", parse: parsed(parseExpected)}, single: true, least: 1},
		},
		{key: "answer", doc: "The answer has these addresses, CNAME targets or site:NAME, and no others. []: it is empty.", shape: list{of: item, single: true}},
		{key: "includes", doc: "The answer has each of these.", shape: items},
		{key: "excludes", doc: "The answer has none of these.", shape: items},
		{key: "max_lost", doc: "At most this share of the clients gets nothing that works.", shape: percent},
		{key: "max_share", doc: "The largest share of the clients that an address or site:NAME may get.", shape: dict{what: "share of", keys: anyKey, key: item.parse, of: percent}},
		{key: "max_ttl", doc: "The largest TTL of the answer.", shape: ttl},
		{key: "within", doc: "It must be true so long after the time of the step. Default: 0s.", shape: duration(0, maxTestTime)},
		{key: "for", doc: "Then it must stay true so long. Default: 0s.", shape: duration(0, maxTestTime)},
		{key: "cached", doc: "It must also be true of earlier answers until their TTL ends. Default: false.", shape: boolean},
		{
			key: "client", doc: "Only for the clients at this address, in this country or continent, or of site:NAME. Default: all.",
			shape: scalar{want: "an address, a country or site:NAME", json: "string", parse: parsed(parseTestClient)},
		},
		{key: "publisher", doc: "Only in the DNS of this publisher; dns is rota's own. Default: all.", shape: required},
		{key: "node", doc: "Only from the name server of this node.", shape: vantageName},
		{key: "type", doc: "Only for this type of query. Default: both together.", shape: word("A", "AAAA")},
		{key: "ttl", hint: "write max_ttl for a limit, or cached: true to include the TTL in within"},
	}
}

func parseStart(s string) (time.Time, error) {
	t, err := parseTime(s)
	if err != nil || !hasOffset(s) || t.Year() < 2000 || t.Year() > lastShiftYear {
		return t, fmt.Errorf("%q: want a time in this century with its offset, such as 2026-12-01T01:00:00Z", short(s))
	}
	return t, nil
}

// parseExpected returns AllServices, or the text of a rota.Name.
func parseExpected(s string) (string, error) {
	if s == AllServices {
		return s, nil
	}
	n, err := parseHost(s)
	return string(n), err
}

// parseAnswerItem returns site:NAME, an address in canonical form, or a host name without its last dot.
func parseAnswerItem(s string) (string, error) {
	if name, ok := strings.CutPrefix(s, SitePrefix); ok {
		return s, parseSite(name)
	}
	if n, err := parseEndpointHost(s); err == nil {
		return n.Short(), nil
	}
	a, _, err := parseAddress(s)
	return a.String(), err
}

func parseTestClient(s string) (c TestClient, err error) {
	if name, ok := strings.CutPrefix(s, SitePrefix); ok {
		return TestClient{Site: name}, parseSite(name)
	}
	if meantAsNetwork(s) {
		if c.Address, err = netip.ParseAddr(s); err != nil {
			return c, addressError(s)
		}
		return c, nil
	}
	if c.Area, err = rota.ParseArea(short(s)); err != nil {
		return c, fmt.Errorf("%q: want an address, site:NAME, a country (GB), a region (US-CA), a continent (europe) or default", short(s))
	}
	return c, nil
}

// TestsSchema is Schema for files with tests.
func TestsSchema() []byte {
	w := &schemaWriter{literal: true}
	return w.document(testsGrammar(), "rota_test", "Tests of a configuration of rota, for rota test.")
}
