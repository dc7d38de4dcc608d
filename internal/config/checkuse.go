package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// checkBuilder reads checks, and collects what they let this machine read and run.
type checkBuilder struct {
	*input
	format   *checkFormat
	defined  map[string]syntax.Entry // under checks
	defaults *syntax.Node
	read     map[*syntax.Node]checkSource
	shared   rota.CheckSet
	offered  []string // as in Offer

	// For the fields of Config with these names.
	places   []rota.SecretSource
	commands [][]string
	varied   []Secret
}

// scope returns the scope of the service or template n, whose checks ask for the name service.
func (b *checkBuilder) scope(n *syntax.Node, what, service string) *scope {
	return &scope{input: b.input, b: b, what: what, service: service, layers: []*syntax.Node{n, b.defaults}}
}

// checks reads the checks of a service or an endpoint.
func (s *scope) checks(n *syntax.Node) []rota.Use {
	var uses []rota.Use
	for _, key := range []string{"check", "checks"} {
		c := n.Get(key)
		if c == nil {
			c = n.Child(key)
		}
		for _, c := range withFaults(c) {
			if u, ok := s.use(c); ok {
				uses = append(uses, u)
			}
		}
	}
	return slices.Clip(uses) // endpoints share it
}

func (s *scope) urlCheck(n *syntax.Node, template string) (rota.Use, bool) {
	c, err := s.b.format.parseURL(template)
	if err != nil {
		s.refused = true
		s.Fail(n.At, "", "%s: check: %v", s.what, err)
		return rota.Use{}, false
	}
	c.Name = template
	return s.finish(n, c, nil)
}

// use reads a check as a service or endpoint names it.
func (s *scope) use(n *syntax.Node) (rota.Use, bool) {
	if n.Bad {
		s.refused = true
		return rota.Use{}, false
	}
	if n.Kind == syntax.Scalar {
		if strings.Contains(n.Text, "://") {
			return s.urlCheck(n, n.Text)
		}
		return s.justNamed(n)
	}
	if u := n.Get("use"); u != nil {
		return s.named(n, u, n)
	}
	return s.defined(n, "", n, nil)
}

// namedCheck is a check under checks as one service has it.
type namedCheck struct{ check, service string }

// justNamed reads a check of which only the name is said. It is read once for all services of a part that do not change its timing: for them it differs
// only in the name that it asks for.
func (s *scope) justNamed(n *syntax.Node) (rota.Use, bool) {
	hasMonitor := s.monitor != "" || s.b.defined[n.Text].Value.Has("monitor")
	if s.part == nil || s.wildcard || hasMonitor || expectsUp(s.layers[0]) || slices.ContainsFunc(timingKeys, func(f field) bool { return s.layers[0].Has(f.key) }) {
		return s.named(n, n, nil)
	}
	own, general := namedCheck{n.Text, s.service}, namedCheck{n.Text, rota.NameOfService}
	if u, known := s.part.named[own]; known {
		return u, true
	}
	u, reusable := s.part.named[general]
	if !reusable {
		warned, varied, ok := s.WarningCount(), len(s.b.varied), false
		if u, ok = s.b.scope(s.layers[0], s.what, general.service).named(n, n, nil); !ok {
			s.refused = true
			return u, false
		}
		// A warning may point to the line of the service, so each service has to get its own.
		if reusable = s.WarningCount() == warned && len(s.b.varied) == varied; reusable {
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
func (s *scope) named(at, name, over *syntax.Node) (rota.Use, bool) {
	e, ok := s.b.defined[name.Text]
	if !ok {
		if s.refused = true; s.OnlyCounted() {
			return rota.Use{}, false
		}
		known := sortedKeys(s.b.defined)
		hint := didYouMean(name.Text, known)
		switch {
		case hint == "" && len(known) > 0:
			hint = "defined are: " + humanize.Names(known, maxSuggested)
		case hint == "":
			hint = "write a URL such as https://{}/health, or define it under checks"
		}
		s.Fail(name.At, hint, "unknown check %q", short(name.Text))
		return rota.Use{}, false
	}
	s.uses("check", e.Key)
	if e.Value.Bad && e.Value.Kind != syntax.Map {
		s.refused = true
		return rota.Use{}, false
	}
	if e.Value.Kind == syntax.Scalar {
		c, err := s.b.format.parseURL(e.Value.Text)
		if err != nil {
			s.refused = true
			return rota.Use{}, false
		}
		c.Name = e.Key
		ok := true
		if over != nil {
			ok = s.overrides(over, string(c.Kind))
			c = s.fill(c, []*syntax.Node{over})
		}
		u, fine := s.finish(at, c, nonNil(over))
		return u, ok && fine
	}
	return s.defined(e.Value, e.Key, at, over)
}

func nonNil(ns ...*syntax.Node) []*syntax.Node {
	return slices.DeleteFunc(ns, func(n *syntax.Node) bool { return n == nil })
}

// overrides checks that the kind has the keys that {use: …} brings.
func (s *scope) overrides(over *syntax.Node, kind string) bool {
	fields, ok := s.b.format.keys(rota.Kind(kind))
	for _, e := range over.Entries {
		if e.Key == "use" || ignored(e.Key) {
			continue
		}
		if !slices.ContainsFunc(fields, func(f field) bool { return f.key == e.Key }) {
			s.Fail(e.At, "", "a check of type %s has no %s", kind, e.Key)
			ok = false
		}
	}
	return ok
}

// defined reads a check that is a map with a type.
func (s *scope) defined(def *syntax.Node, name string, at, over *syntax.Node) (rota.Use, bool) {
	from := nonNil(over, def)
	kind := def.Get("type")
	if kind == nil || def.Bad {
		s.refused = true
		s.timing(at, cmp.Or(name, "without type"), from)
		return rota.Use{}, false
	}
	ok := over == nil || s.overrides(over, kind.Text)
	c := rota.Check{Name: name, Kind: rota.Kind(kind.Text)}
	c = s.fill(c, from)
	u, fine := s.finish(at, c, from)
	return u, ok && fine
}

// idle returns the checks that no service names or that are offered, and judges them.
func (b *checkBuilder) idle() (checks []rota.Use) {
	for _, name := range sortedKeys(b.defined) {
		def := b.defined[name].Value
		offered := slices.Contains(b.offered, name)
		if c, err := b.format.parseURL(def.Text); offered && err == nil {
			c.Name = name
			checks = append(checks, rota.Use{Check: &c})
		}
		if b.used["check "+name] && !offered || def.Kind != syntax.Map {
			continue
		}
		// What it does not say may come from where it is used.
		interval := def.Get("interval")
		for _, key := range []string{"timeout", "fast_interval"} {
			if v := def.Get(key); v != nil && interval != nil {
				b.notBelow(v, name, key, durationOr(v, 0), durationOr(interval, 0))
			}
		}
		if slow := def.Get("slow_interval"); slow != nil && interval != nil {
			b.notAbove(slow, name, durationOr(slow, 0), durationOr(interval, 0))
		}
		idle := &scope{input: b.input, b: b, what: fmt.Sprintf("check %q", name)}
		c := idle.fill(rota.Check{Name: name, Kind: rota.Kind(textOr(def.Get("type"), ""))}, []*syntax.Node{def})
		idle.judge(def, c, []*syntax.Node{def})
		u := rota.Use{Check: &c}
		idle.read([]field{checkMonitorKey}, []*syntax.Node{def}, &u)
		checks = append(checks, u)
	}
	return checks
}

// notAbove refuses a slow interval that is shorter than the interval.
func (b *checkBuilder) notAbove(at *syntax.Node, check string, slow, interval time.Duration) {
	if slow < interval {
		b.Fail(at.At, "", "check %q: slow_interval %s is below interval %s", check, formatDuration(slow), formatDuration(interval))
	}
}

// notBelow refuses a time that is longer than the interval.
func (b *checkBuilder) notBelow(at *syntax.Node, check, key string, v, interval time.Duration) {
	if v > interval {
		b.Fail(at.At, "", "check %q: %s %s is above interval %s", check, key, formatDuration(v), formatDuration(interval))
	}
}
