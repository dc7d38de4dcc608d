package config

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

// An idle pattern is valid, but lets a broken server pass. Only the file shows the mistake: in a rota.Check, a pattern
// that a variable has left empty looks like no pattern. The finding therefore stays on this node, outside the state.

// patternOwner identifies a check with an idle pattern. Its name is not enough, because {use: NAME} can replace patterns.
type patternOwner struct {
	service  string // empty: any service, as for a template
	check    string
	patterns [5]string
}

func ownerOfPatterns(service string, c *rota.Check) patternOwner {
	return patternOwner{service, c.Name, [...]string{c.Body, c.BodyNot, c.Greeting, c.Expect, c.ExpectHex}}
}

// IdlePattern says why a pattern in a check of a service cannot do its job, and what helps. It returns "" if the file
// shows no such pattern.
func (c *Config) IdlePattern(service rota.Name, check *rota.Check) string {
	if len(c.idlePatterns) == 0 {
		return ""
	}
	return cmp.Or(c.idlePatterns[ownerOfPatterns(service.Short(), check)], c.idlePatterns[ownerOfPatterns("", check)])
}

// warnOfIdlePatterns warns of the keys of a check that a variable or a YAML block has switched off. An empty text that
// is written out is meant: it removes a key of a named check, or only requires a header.
func (s *scope) warnOfIdlePatterns(c *rota.Check, from []*syntax.Node) {
	for _, key := range []string{"body_not", "expect_hex", "send", "service"} {
		if n := first(from, key); n != nil && n.EmptyVariable != "" && strings.TrimSpace(n.Text) == "" {
			s.warnOfEmptyVariable(c, n, key+" is empty")
		}
	}
	required := func(key string, n *syntax.Node) {
		if n != nil && n.EmptyVariable != "" && matchesAnything(n.Text) {
			s.warnOfEmptyVariable(c, n, key+" accepts any text")
		}
	}
	for _, key := range []string{"body", "greeting", "expect"} {
		required(key, first(from, key))
	}
	for _, e := range anyKey.entries(first(from, "expect_header")) {
		required("expect_header "+e.Key, e.Value)
	}
	if n := first(from, "body_not"); n != nil {
		s.warnOfNarrowExclusion(c, n)
	}
}

// warnOfNarrowExclusion warns of a body_not that misses the text that its author sees in it. The same mistake in a
// pattern that must match needs no warning, because it fails every probe.
func (s *scope) warnOfNarrowExclusion(c *rota.Check, n *syntax.Node) {
	const onlyAtLineEnd = "body_not ends with a line feed, so it matches only at the end of a line"
	switch {
	case !norm.NFC.IsNormalString(n.Text):
		s.warnOfIdlePattern(c, n, "body_not has a letter with a separate accent, which pages rarely have",
			`type the letter again, or write the accent as an escape such as \x{308}`)
	case !strings.HasSuffix(n.Text, "\n"):
	case n.Block:
		s.warnOfIdlePattern(c, n, onlyAtLineEnd, "write the pattern in quotes, or begin the block with |-")
	case n.WholeVariable != "":
		s.warnOfIdlePattern(c, n, onlyAtLineEnd, "remove the line feed from the variable "+n.WholeVariable)
	}
}

// matchesAnything reports whether a pattern needs no text at all, as with "ok|" or ".*". A pattern such as "^$" does
// not, because it refuses a text.
func matchesAnything(pattern string) bool {
	re, err := regexp.Compile(strings.TrimSpace(pattern))
	return err == nil && re.MatchString("") && re.MatchString("\x00")
}

func (s *scope) warnOfEmptyVariable(c *rota.Check, n *syntax.Node, effect string) {
	cause := fmt.Sprintf("%s, because the variable %s is empty", effect, n.EmptyVariable)
	s.warnOfIdlePattern(c, n, cause, "set the variable, or remove it from the check")
}

func (s *scope) warnOfIdlePattern(c *rota.Check, n *syntax.Node, cause, cure string) {
	s.Warn(n.At, cure, "check %q: %s", c.ShownName(), cause)
	service := ""
	if s.configured {
		service = s.service
	}
	s.idlePatterns[ownerOfPatterns(service, c)] = cause + "; " + cure
	if s.part != nil { // a part that is reused repeats only its warnings
		s.part.outcome.rebuild = true
	}
}
