package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/config/source"
	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// TestFile is a file for `rota test`. Its actions are still text, and its names were not compared with a configuration.
type TestFile struct {
	Name   string
	Config Written // a path; empty: the file names none
	Nodes  []TestNode
	Hosts  []rota.ResolvedName // sorted by name
	Start  time.Time
	Tests  []Test

	NodesAt Written // only a position
}

// TestNode is a node of the cluster.
type TestNode struct {
	Name, Site string
	Nonvoter   bool
}

// Test has steps in the order of their times. At least one expects something.
type Test struct {
	Name  Written
	Steps []TestStep
}

// TestStep is an action or an expectation.
type TestStep struct {
	At     time.Duration
	Action Written      // of an expectation: only its position
	Expect *Expectation // nil: it is an action

	Refused bool   // rota must refuse the action,
	Refusal string // with this text in its message
}

// Expectation says what clients must get. An item of an answer is site:NAME, an address in canonical form, or a host name without its last dot.
type Expectation struct {
	Names []Written // each a rota.Name, or AllServices

	// Who asks; empty: all.
	Client, Publisher, Node Written
	From                    TestClient // what Client says
	Type                    rota.Type

	Within, For time.Duration
	Cached      bool

	Exact                      bool // there is an Answer, which may be empty
	Answer, Includes, Excludes []Written
	MaxShares                  []MaxShare
	MaxLost                    *float64
	MaxTTL                     *uint32
}

// TestClient says where a client is, by one of its fields.
type TestClient struct {
	Address netip.Addr
	Area    rota.Area
	Site    string
}

// MaxShare limits the share of the clients that an item of an answer gets.
type MaxShare struct {
	Of    Written
	Share float64
}

// Written is a value with its position, for errors that are found after reading.
type Written struct {
	Text string
	at   syntax.Place
}

// Line returns the line of the value, from 1.
func (w Written) Line() int { return w.at.Line }

// Column returns the column of the value, from 1.
func (w Written) Column() int { return w.at.Column }

// Problem returns a problem that shows the value in its line.
func (w Written) Problem(message string) syntax.Problem { return w.at.Problem(message, "") }

// Unknown returns the problem that the value is none of the known ones.
func (w Written) Unknown(what string, known []string) syntax.Problem {
	text := strings.TrimSuffix(w.Text, ".")
	hint := didYouMean(text, known)
	if hint == "" && len(known) > 0 && len(known) <= maxSuggested {
		hint = "want " + humanize.OneOf(known)
	}
	return w.at.Problem(fmt.Sprintf("%q is no %s", short(text), what), hint)
}

// Path resolves a path that is relative to the file of the value.
func (w Written) Path(path string) string { return w.at.Path(path) }

// LoadTests reads a file with tests. The error is an *Errors.
func LoadTests(path string) (*TestFile, error) {
	text, _, err := source.Disk{}.Read(path, source.MaxSize)
	if err != nil {
		return nil, &syntax.Errors{Problems: []syntax.Problem{{File: path, Message: err.Error()}}}
	}
	return ParseTests(path, []byte(text))
}

// ParseTests is LoadTests for text that was read already.
func ParseTests(name string, text []byte) (*TestFile, error) {
	in := newInput(Options{})
	src, ok := in.Decode(name, string(text), source.MaxSize)
	if !ok {
		return nil, in.Err()
	}
	root := in.newParser(syntax.Options{MainKey: "tests"}).Parse(src)
	if root == nil {
		return nil, in.Err()
	}
	if !root.Has("tests") && slices.ContainsFunc([]string{"services", "include", "discover"}, root.Has) {
		in.Add(syntax.Problem{File: name, Message: "is a configuration, and has no tests", Hint: "write rota test --config " + name})
		return nil, in.Err()
	}
	format := testsGrammar()
	format.check(&examiner{input: in, checks: newCheckFormat(nil), format: format}, root, testsTop)
	f := &TestFile{
		Name: name, Config: writtenOf(root.Get("config")), Start: parsedOr(root.Get("start"), parseStart, time.Time{}), NodesAt: writtenOf(root.Get("nodes")),
		Nodes: readTestNodes(in.Report, root.Get("nodes")), Hosts: readTestHosts(in.Report, root.Get("hosts")), Tests: readTests(in.Report, root.Get("tests")),
	}
	if err := in.Err(); err != nil {
		return nil, err
	}
	return f, nil
}

func writtenOf(n *syntax.Node) Written {
	if n == nil {
		return Written{}
	}
	return Written{n.Text, n.At}
}

// writtenList returns the values of a list in the form that parse gives them.
func writtenList(n *syntax.Node, parse func(string) (string, error)) (out []Written) {
	for _, e := range elements(n) {
		out = append(out, Written{parsedOr(e, parse, ""), e.At})
	}
	return out
}

func readTestNodes(r *syntax.Report, n *syntax.Node) (out []TestNode) {
	for _, e := range anyKey.entries(n) {
		out = append(out, TestNode{e.Key, textOr(cmp.Or(e.Value.Get("site"), e.Value), e.Key), !boolOr(e.Value.Get("voter"), true)})
	}
	if n != nil && (len(out) > maxNodes || !slices.ContainsFunc(out, func(n TestNode) bool { return !n.Nonvoter })) {
		r.Fail(n.At, "", "nodes: want at least one voter, and at most %d nodes", maxNodes)
	}
	return out
}

func readTestHosts(r *syntax.Report, n *syntax.Node) (out []rota.ResolvedName) {
	seen := map[rota.Name]bool{}
	for _, e := range anyKey.entries(n) {
		name, err := parseHost(e.Key)
		if err == nil && seen[name] {
			r.Fail(e.At, "write its addresses as one list", "host %s appears twice", name.Short())
		}
		seen[name] = true
		var all []netip.Addr
		for _, a := range elements(e.Value) {
			all = append(all, parsedOr(a, netip.ParseAddr, netip.Addr{}))
		}
		slices.SortFunc(all, netip.Addr.Compare)
		out = append(out, rota.ResolvedName{Name: name, Addresses: slices.Compact(all)})
	}
	slices.SortFunc(out, func(a, b rota.ResolvedName) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

func readTests(r *syntax.Report, list *syntax.Node) (out []Test) {
	first := map[string]syntax.Place{}
	for _, n := range elements(list) {
		t := Test{Name: writtenOf(n.Get("name")), Steps: readTestSteps(r, n.Get("steps"))}
		if at, twice := first[t.Name.Text]; twice && t.Name.Text != "" {
			r.Fail(t.Name.at, "", "test %q appears twice: first at %s", short(t.Name.Text), at.SeenFrom(t.Name.at))
		}
		first[t.Name.Text] = t.Name.at
		// After another error, the expectation may be the step that could not be read.
		if !r.Failed() && !slices.ContainsFunc(t.Steps, func(s TestStep) bool { return s.Expect != nil || s.Refused }) {
			r.Fail(t.Name.at, `add a step such as - 1m: {expect: "*", max_lost: 0%}`, "test %q expects nothing", short(t.Name.Text))
		}
		out = append(out, t)
	}
	return out
}

func readTestSteps(r *syntax.Report, list *syntax.Node) (out []TestStep) {
	var last time.Duration
	for _, n := range elements(list) {
		e := n.Entries[0]
		if e.Value.Bad {
			continue
		}
		s := readTestStep(r, e.Value)
		if s.At, _ = parseDuration(e.Key); s.At < last {
			r.Fail(e.At, "times count from the start of the test", "step %q comes after one at %s", e.Key, formatDuration(last))
		}
		if s.Expect != nil && s.At+s.Expect.Within+s.Expect.For > maxTestTime {
			r.Fail(e.At, "", "step %q ends after more than %s, the limit", e.Key, formatDuration(maxTestTime))
		}
		out, last = append(out, s), s.At
	}
	return out
}

func readTestStep(r *syntax.Report, n *syntax.Node) TestStep {
	if n.Kind == syntax.Scalar {
		return TestStep{Action: writtenOf(n)}
	}
	acts := n.Has("do")
	for _, e := range words.entries(n) {
		if ofAction := e.Key == "do" || e.Key == "refused"; ofAction != acts {
			r.Fail(e.At, "write two steps with the same time", "%s: a step has either do and refused, or expect and its keys", short(e.Key))
			break
		}
	}
	if !acts {
		return TestStep{Action: writtenOf(n), Expect: readExpectation(r, n)}
	}
	s := TestStep{Action: writtenOf(n.Get("do"))}
	text := textOr(n.Get("refused"), "false")
	var err error
	if s.Refused, err = parseBool(text); err != nil {
		s.Refused, s.Refusal = true, text
		if word := truthWords[strings.ToLower(text)]; word != "" {
			r.Fail(n.Get("refused").At, "write "+word, "refused %q: want true, or a part of the message", text)
		}
	}
	return s
}

func readExpectation(r *syntax.Report, n *syntax.Node) *Expectation {
	x := &Expectation{
		Names:  writtenList(n.Get("expect"), parseExpected),
		Client: writtenOf(n.Get("client")), Publisher: writtenOf(n.Get("publisher")), Node: writtenOf(n.Get("node")),
		From:   parsedOr(n.Get("client"), parseTestClient, TestClient{}),
		Type:   map[string]rota.Type{"A": rota.TypeA, "AAAA": rota.TypeAAAA}[textOr(n.Get("type"), "")],
		Within: durationOr(n.Get("within"), 0), For: durationOr(n.Get("for"), 0), Cached: boolOr(n.Get("cached"), false),
		Exact: n.Has("answer"), Answer: writtenList(n.Get("answer"), parseAnswerItem),
		Includes: writtenList(n.Get("includes"), parseAnswerItem), Excludes: writtenList(n.Get("excludes"), parseAnswerItem),
	}
	if v := n.Get("max_lost"); v != nil {
		x.MaxLost = new(percentOr(v, 0))
	}
	if v := n.Get("max_ttl"); v != nil {
		x.MaxTTL = new(ttlOr(v, 0))
	}
	shares := n.Get("max_share")
	for _, e := range anyKey.entries(shares) {
		item, _ := parseAnswerItem(e.Key)
		x.MaxShares = append(x.MaxShares, MaxShare{Written{item, e.At}, percentOr(e.Value, 0)})
	}
	switch {
	case shares != nil && len(shares.Entries) == 0:
		r.Fail(shares.At, "write max_share: {site:ams: 50%}", "max_share is empty")
	case x.Node.Text != "" && cmp.Or(x.Publisher.Text, rota.Embedded) != rota.Embedded:
		r.Fail(x.Node.at, "remove node or publisher", "node asks rota's own name server, not publisher %q", short(x.Publisher.Text))
	case !r.Failed() && !slices.ContainsFunc(conditionKeys, n.Has):
		r.Fail(n.At, "add "+humanize.OneOf(conditionKeys), "the step expects nothing")
	}
	return x
}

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
