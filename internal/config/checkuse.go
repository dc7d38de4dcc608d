package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// checkBuilder reads checks, and collects what they let this machine read and run.
type checkBuilder struct {
	*input
	format   *checkFormat
	defined  map[string]entry // under checks
	defaults *node
	read     map[*node]checkSource
	shared   rota.CheckSet
	offered  []string // as in Offer

	// For the fields of Config with these names.
	places   []rota.SecretSource
	commands [][]string
	varied   []Secret
}

// scope returns the scope of the service or template n, whose checks ask for the name service.
func (b *checkBuilder) scope(n *node, what, service string) *scope {
	return &scope{input: b.input, b: b, what: what, service: service, layers: []*node{n, b.defaults}}
}

// checks reads the checks of a service or an endpoint.
func (s *scope) checks(n *node) []rota.Use {
	var uses []rota.Use
	for _, key := range []string{"check", "checks"} {
		c := n.get(key)
		if c == nil {
			c = n.child(key)
		}
		for _, c := range withFaults(c) {
			if u, ok := s.use(c); ok {
				uses = append(uses, u)
			}
		}
	}
	return slices.Clip(uses) // endpoints share it
}

func (s *scope) urlCheck(n *node, template string) (rota.Use, bool) {
	c, err := s.b.format.parseURL(template)
	if err != nil {
		s.refused = true
		s.fail(n.at, "", "%s: check: %v", s.what, err)
		return rota.Use{}, false
	}
	c.Name = template
	return s.finish(n, c, nil)
}

// use reads a check as a service or endpoint names it.
func (s *scope) use(n *node) (rota.Use, bool) {
	if n.bad {
		s.refused = true
		return rota.Use{}, false
	}
	if n.kind == isScalar {
		if strings.Contains(n.text, "://") {
			return s.urlCheck(n, n.text)
		}
		return s.justNamed(n)
	}
	if u := n.get("use"); u != nil {
		return s.named(n, u, n)
	}
	return s.defined(n, "", n, nil)
}

// namedCheck is a check under checks as one service has it.
type namedCheck struct{ check, service string }

// justNamed reads a check of which only the name is said. It is read once for all services of a part that do not change its timing: for them it differs
// only in the name that it asks for.
func (s *scope) justNamed(n *node) (rota.Use, bool) {
	if s.part == nil || expectsUp(s.layers[0]) || slices.ContainsFunc(timingKeys, func(f field) bool { return s.layers[0].has(f.key) }) {
		return s.named(n, n, nil)
	}
	own, general := namedCheck{n.text, s.service}, namedCheck{n.text, rota.NameOfService}
	if u, known := s.part.named[own]; known {
		return u, true
	}
	u, reusable := s.part.named[general]
	if !reusable {
		warned, varied, ok := s.warningCount(), len(s.b.varied), false
		if u, ok = s.b.scope(s.layers[0], s.what, general.service).named(n, n, nil); !ok {
			s.refused = true
			return u, false
		}
		// A warning may point to the line of the service, so each service has to get its own.
		if reusable = s.warningCount() == warned && len(s.b.varied) == varied; reusable {
			s.part.named[general] = u
		}
	}
	u.Check = u.Check.WithHost(general.service, s.service)
	if reusable {
		s.part.named[own] = u
	}
	return u, true
}

// named reads a check defined under checks, with what is said on top of it.
func (s *scope) named(at, name, over *node) (rota.Use, bool) {
	e, ok := s.b.defined[name.text]
	if !ok {
		if s.refused = true; s.onlyCounted() {
			return rota.Use{}, false
		}
		known := sortedKeys(s.b.defined)
		hint := didYouMean(name.text, known)
		switch {
		case hint == "" && len(known) > 0:
			hint = "defined are: " + humanize.Names(known, maxSuggested)
		case hint == "":
			hint = "write a URL such as https://{}/health, or define it under checks"
		}
		s.fail(name.at, hint, "unknown check %q", short(name.text))
		return rota.Use{}, false
	}
	s.uses("check", e.key)
	if e.value.bad && e.value.kind != isMap {
		s.refused = true
		return rota.Use{}, false
	}
	if e.value.kind == isScalar {
		c, err := s.b.format.parseURL(e.value.text)
		if err != nil {
			s.refused = true
			return rota.Use{}, false
		}
		c.Name = e.key
		ok := true
		if over != nil {
			ok = s.overrides(over, string(c.Kind))
			c = s.fill(c, []*node{over})
		}
		u, fine := s.finish(at, c, nonNil(over))
		return u, ok && fine
	}
	return s.defined(e.value, e.key, at, over)
}

func nonNil(ns ...*node) []*node {
	return slices.DeleteFunc(ns, func(n *node) bool { return n == nil })
}

// overrides checks that the kind has the keys that {use: …} brings.
func (s *scope) overrides(over *node, kind string) bool {
	fields, ok := s.b.format.keys(rota.Kind(kind))
	for _, e := range over.keys {
		if e.key == "use" || ignored(e.key) {
			continue
		}
		if !slices.ContainsFunc(fields, func(f field) bool { return f.key == e.key }) {
			s.fail(e.at, "", "a check of type %s has no %s", kind, e.key)
			ok = false
		}
	}
	return ok
}

// defined reads a check that is a map with a type.
func (s *scope) defined(def *node, name string, at, over *node) (rota.Use, bool) {
	from := nonNil(over, def)
	kind := def.get("type")
	if kind == nil || def.bad {
		s.refused = true
		s.timing(at, cmp.Or(name, "without type"), from)
		return rota.Use{}, false
	}
	ok := over == nil || s.overrides(over, kind.text)
	c := rota.Check{Name: name, Kind: rota.Kind(kind.text)}
	c = s.fill(c, from)
	u, fine := s.finish(at, c, from)
	return u, ok && fine
}

// idle returns the checks that no service names or that are offered, and judges them.
func (b *checkBuilder) idle() (checks []rota.Check) {
	for _, name := range sortedKeys(b.defined) {
		def := b.defined[name].value
		offered := slices.Contains(b.offered, name)
		if c, err := b.format.parseURL(def.text); offered && err == nil {
			c.Name = name
			checks = append(checks, c)
		}
		if b.used["check "+name] && !offered || def.kind != isMap {
			continue
		}
		// What it does not say may come from where it is used.
		interval := def.get("interval")
		for _, key := range []string{"timeout", "fast_interval"} {
			if v := def.get(key); v != nil && interval != nil {
				b.notBelow(v, name, key, durationOr(v, 0), durationOr(interval, 0))
			}
		}
		if slow := def.get("slow_interval"); slow != nil && interval != nil {
			b.notAbove(slow, name, durationOr(slow, 0), durationOr(interval, 0))
		}
		idle := &scope{input: b.input, b: b, what: fmt.Sprintf("check %q", name)}
		c := idle.fill(rota.Check{Name: name, Kind: rota.Kind(textOr(def.get("type"), ""))}, []*node{def})
		idle.judge(def, c, []*node{def})
		checks = append(checks, c)
	}
	return checks
}

// notAbove refuses a slow interval that is shorter than the interval.
func (b *checkBuilder) notAbove(at *node, check string, slow, interval time.Duration) {
	if slow < interval {
		b.fail(at.at, "", "check %q: slow_interval %s is below interval %s", check, formatDuration(slow), formatDuration(interval))
	}
}

// notBelow refuses a time that is longer than the interval.
func (b *checkBuilder) notBelow(at *node, check, key string, v, interval time.Duration) {
	if v > interval {
		b.fail(at.at, "", "check %q: %s %s is above interval %s", check, key, formatDuration(v), formatDuration(interval))
	}
}
