package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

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
	at   place
}

// Line returns the line of the value, from 1.
func (w Written) Line() int { return w.at.line }

// Column returns the column of the value, from 1.
func (w Written) Column() int { return w.at.column }

// Problem returns a problem that shows the value in its line.
func (w Written) Problem(message string) Problem { return w.at.problem(message, "") }

// Unknown returns the problem that the value is none of the known ones.
func (w Written) Unknown(what string, known []string) Problem {
	text := strings.TrimSuffix(w.Text, ".")
	hint := didYouMean(text, known)
	if hint == "" && len(known) > 0 && len(known) <= maxSuggested {
		hint = "want " + humanize.OneOf(known)
	}
	return w.at.problem(fmt.Sprintf("%q is no %s", short(text), what), hint)
}

// Path resolves a path that is relative to the file of the value.
func (w Written) Path(path string) string { return w.at.path(path) }

// LoadTests reads a file with tests. The error is an *Errors.
func LoadTests(path string) (*TestFile, error) {
	text, _, err := machine{}.read(path, maxConfig)
	if err != nil {
		return nil, &Errors{Problems: []Problem{{File: path, Message: err.Error()}}}
	}
	return ParseTests(path, []byte(text))
}

// ParseTests is LoadTests for text that was read already.
func ParseTests(name string, text []byte) (*TestFile, error) {
	in := newInput(Options{})
	src, ok := in.clean(name, string(text), maxConfig)
	if !ok {
		return nil, in.err()
	}
	root := in.newParser(parserOptions{mainKey: "tests"}).tree(src)
	if root == nil {
		return nil, in.err()
	}
	if !root.has("tests") && slices.ContainsFunc([]string{"services", "include", "discover"}, root.has) {
		in.problem(Problem{File: name, Message: "is a configuration, and has no tests", Hint: "write rota test --config " + name})
		return nil, in.err()
	}
	format := testsGrammar()
	format.check(&examiner{input: in, checks: newCheckFormat(nil), format: format}, root, testsTop)
	f := &TestFile{
		Name: name, Config: writtenOf(root.get("config")), Start: parsedOr(root.get("start"), parseStart, time.Time{}), NodesAt: writtenOf(root.get("nodes")),
		Nodes: readTestNodes(in.report, root.get("nodes")), Hosts: readTestHosts(in.report, root.get("hosts")), Tests: readTests(in.report, root.get("tests")),
	}
	if err := in.err(); err != nil {
		return nil, err
	}
	return f, nil
}

func writtenOf(n *node) Written {
	if n == nil {
		return Written{}
	}
	return Written{n.text, n.at}
}

// writtenList returns the values of a list in the form that parse gives them.
func writtenList(n *node, parse func(string) (string, error)) (out []Written) {
	for _, e := range elements(n) {
		out = append(out, Written{parsedOr(e, parse, ""), e.at})
	}
	return out
}

func readTestNodes(r *report, n *node) (out []TestNode) {
	for _, e := range anyKey.entries(n) {
		out = append(out, TestNode{e.key, textOr(cmp.Or(e.value.get("site"), e.value), e.key), !boolOr(e.value.get("voter"), true)})
	}
	if n != nil && (len(out) > maxNodes || !slices.ContainsFunc(out, func(n TestNode) bool { return !n.Nonvoter })) {
		r.fail(n.at, "", "nodes: want at least one voter, and at most %d nodes", maxNodes)
	}
	return out
}

func readTestHosts(r *report, n *node) (out []rota.ResolvedName) {
	seen := map[rota.Name]bool{}
	for _, e := range anyKey.entries(n) {
		name, err := parseHost(e.key)
		if err == nil && seen[name] {
			r.fail(e.at, "write its addresses as one list", "host %s appears twice", name.Short())
		}
		seen[name] = true
		var all []netip.Addr
		for _, a := range elements(e.value) {
			all = append(all, parsedOr(a, netip.ParseAddr, netip.Addr{}))
		}
		slices.SortFunc(all, netip.Addr.Compare)
		out = append(out, rota.ResolvedName{Name: name, Addresses: slices.Compact(all)})
	}
	slices.SortFunc(out, func(a, b rota.ResolvedName) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

func readTests(r *report, list *node) (out []Test) {
	first := map[string]place{}
	for _, n := range elements(list) {
		t := Test{Name: writtenOf(n.get("name")), Steps: readTestSteps(r, n.get("steps"))}
		if at, twice := first[t.Name.Text]; twice && t.Name.Text != "" {
			r.fail(t.Name.at, "", "test %q appears twice: first at %s", short(t.Name.Text), at.as(t.Name.at))
		}
		first[t.Name.Text] = t.Name.at
		// After another error, the expectation may be the step that could not be read.
		if !r.failed() && !slices.ContainsFunc(t.Steps, func(s TestStep) bool { return s.Expect != nil || s.Refused }) {
			r.fail(t.Name.at, `add a step such as - 1m: {expect: "*", max_lost: 0%}`, "test %q expects nothing", short(t.Name.Text))
		}
		out = append(out, t)
	}
	return out
}

func readTestSteps(r *report, list *node) (out []TestStep) {
	var last time.Duration
	for _, n := range elements(list) {
		e := n.keys[0]
		if e.value.bad {
			continue
		}
		s := readTestStep(r, e.value)
		if s.At, _ = parseDuration(e.key); s.At < last {
			r.fail(e.at, "times count from the start of the test", "step %q comes after one at %s", e.key, formatDuration(last))
		}
		if s.Expect != nil && s.At+s.Expect.Within+s.Expect.For > maxTestTime {
			r.fail(e.at, "", "step %q ends after more than %s, the limit", e.key, formatDuration(maxTestTime))
		}
		out, last = append(out, s), s.At
	}
	return out
}

func readTestStep(r *report, n *node) TestStep {
	if n.kind == isScalar {
		return TestStep{Action: writtenOf(n)}
	}
	acts := n.has("do")
	for _, e := range words.entries(n) {
		if ofAction := e.key == "do" || e.key == "refused"; ofAction != acts {
			r.fail(e.at, "write two steps with the same time", "%s: a step has either do and refused, or expect and its keys", short(e.key))
			break
		}
	}
	if !acts {
		return TestStep{Action: writtenOf(n), Expect: readExpectation(r, n)}
	}
	s := TestStep{Action: writtenOf(n.get("do"))}
	text := textOr(n.get("refused"), "false")
	var err error
	if s.Refused, err = parseBool(text); err != nil {
		s.Refused, s.Refusal = true, text
		if word := truthWords[strings.ToLower(text)]; word != "" {
			r.fail(n.get("refused").at, "write "+word, "refused %q: want true, or a part of the message", text)
		}
	}
	return s
}

func readExpectation(r *report, n *node) *Expectation {
	x := &Expectation{
		Names:  writtenList(n.get("expect"), parseExpected),
		Client: writtenOf(n.get("client")), Publisher: writtenOf(n.get("publisher")), Node: writtenOf(n.get("node")),
		From:   parsedOr(n.get("client"), parseTestClient, TestClient{}),
		Type:   map[string]rota.Type{"A": rota.TypeA, "AAAA": rota.TypeAAAA}[textOr(n.get("type"), "")],
		Within: durationOr(n.get("within"), 0), For: durationOr(n.get("for"), 0), Cached: boolOr(n.get("cached"), false),
		Exact: n.has("answer"), Answer: writtenList(n.get("answer"), parseAnswerItem),
		Includes: writtenList(n.get("includes"), parseAnswerItem), Excludes: writtenList(n.get("excludes"), parseAnswerItem),
	}
	if v := n.get("max_lost"); v != nil {
		x.MaxLost = new(percentOr(v, 0))
	}
	if v := n.get("max_ttl"); v != nil {
		x.MaxTTL = new(ttlOr(v, 0))
	}
	shares := n.get("max_share")
	for _, e := range anyKey.entries(shares) {
		item, _ := parseAnswerItem(e.key)
		x.MaxShares = append(x.MaxShares, MaxShare{Written{item, e.at}, percentOr(e.value, 0)})
	}
	switch {
	case shares != nil && len(shares.keys) == 0:
		r.fail(shares.at, "write max_share: {site:ams: 50%}", "max_share is empty")
	case x.Node.Text != "" && cmp.Or(x.Publisher.Text, rota.Embedded) != rota.Embedded:
		r.fail(x.Node.at, "remove node or publisher", "node asks rota's own name server, not publisher %q", short(x.Publisher.Text))
	case !r.failed() && !slices.ContainsFunc(conditionKeys, n.has):
		r.fail(n.at, "add "+humanize.OneOf(conditionKeys), "the step expects nothing")
	}
	return x
}
