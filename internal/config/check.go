package config

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/rule"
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
	var written []*syntax.Node
	for _, key := range []string{"check", "checks"} {
		c := n.Get(key)
		if c == nil {
			c = n.Child(key)
		}
		for _, c := range withFaults(c) {
			if u, ok := s.use(c); ok {
				uses, written = append(uses, u), append(written, c)
			}
		}
	}
	s.failSilentAgents(uses, written)
	return slices.Clip(uses) // endpoints share it
}

// failSilentAgents makes down the default of on_error for the checks of type agent-check of an endpoint, if
// rota.SilenceMeansDown says so. written has the node of each check.
func (s *scope) failSilentAgents(uses []rota.Use, written []*syntax.Node) {
	if !rota.SilenceMeansDown(uses, s.failback()) {
		return
	}
	for i, u := range uses {
		if u.Check.Kind != rota.KindAgentCheck || u.Observe {
			continue
		}
		definition := s.b.defined[textOr(written[i].Get("use"), written[i].Text)].Value
		if !written[i].Has("on_error") && !definition.Has("on_error") {
			check := *u.Check
			check.OnError = rota.OnErrorDown
			uses[i].Check = s.b.shared.Share(check)
		}
	}
}

// failback returns policy.failback of the service or template. Its checks are read before its policy.
func (s *scope) failback() rota.Failback {
	if len(s.layers) == 0 {
		return rota.FailbackAutomatic
	}
	return failbackOf(textOr(s.layers[0].Get("policy").Get("failback"), ""))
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
		s.rememberVariables(&c, e.Value)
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

// fill sets what the maps say, the first that says it winning.
func (s *scope) fill(c rota.Check, from []*syntax.Node) rota.Check {
	fields, known := s.b.format.keys(c.Kind)
	if !known { // said before: what can be judged without the kind is
		fields = s.b.format.use.fields
	}
	s.read(fields, from, &c)
	return c
}

// itself stands for the endpoint's own address.
const itself = "{}"

// asciiHost turns a U-label host into what is sent; addresses stay.
func asciiHost(h string) string {
	if n, err := parseHost(h); err == nil && !strings.Contains(h, ":") {
		if _, err := netip.ParseAddr(h); err != nil {
			return n.Short()
		}
	}
	return h
}

// finish fills the defaults of a check's kind and its timing. from are the maps that belong to the check itself.
func (s *scope) finish(at *syntax.Node, c rota.Check, from []*syntax.Node) (rota.Use, bool) {
	portless, name, u := false, s.service, s.monitorOf(at, c.Kind, from)
	if u.MonitorName != "" {
		name = u.MonitorName.Short()
	}
	if c.UnknownIfSilent && !s.configured {
		s.Fail(at.At, "remove on_error, or write the check in a service", "%s: `on_error: unknown` needs a monitor", s.what)
	}
	kind, known := s.b.format.kind(c.Kind)
	if s.ports != nil && !kind.NoPort {
		s.ports[c.Kind] = kind.Port
	} else if c.Port = cmp.Or(c.Port, kind.Port); c.Port == 0 && known && !kind.NoPort && !anyBad(from, "port") {
		what := fmt.Sprintf("check %q", c.Name)
		if c.Name == "" {
			what = "a check"
		}
		s.Fail(at.At, "write port: N", "%s of type %s has no port", what, c.Kind)
		s.refused, portless = true, true
	}
	c.FillDefaults(s.b.format.usesTLS(c))
	if s.wildcard && name == "" {
		s.wantName(at, &c)
	}
	switch {
	case hasHost(&c):
		if c.Host = asciiHost(cmp.Or(c.Host, name)); c.Host == itself {
			c.Host = ""
		}
		slices.SortFunc(c.Status, func(a, b rota.StatusRange) int { return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To)) })
		c.Status = slices.Compact(c.Status)
	case c.Kind == rota.KindNodeExporter:
		if len(c.Rules) == 0 && !anyBad(from, "rules") {
			c.Rules = machineRules()
		}
		if first(from, "on_error") != nil && mayLeaveOutRules(&c) {
			c.NeedsAllRules = true
		}
	}
	if hasServerName(&c) {
		c.ServerName = cmp.Or(c.ServerName, name)
	}
	c.ServerName = asciiHost(c.ServerName)
	if c.Name == "" {
		c.Name = c.Describe()
	}
	s.judge(at, c, from)
	shownName := c.ShownName()
	if c.Timing = rota.DefaultTiming(); c.Kind != rota.KindAgent { // nobody asks, so that services share one whatever their timing
		c.Timing = s.timing(at, shownName, from)
	}
	if c.Timeout < twoSamples && slices.ContainsFunc(c.Rules, rate) {
		s.Warn(first(from, "timeout").PlaceOr(at.At), "1s is enough", "check %q: a timeout of %s cannot fit the two samples that %s needs when there is none yet", shownName, formatDuration(c.Timeout), c.Rules[slices.IndexFunc(c.Rules, rate)].Name)
	}
	u.Check = s.b.shared.Share(c)
	s.read(useKeys, from, &u)
	return u, !portless
}

// mayLeaveOutRules reports whether a check can be up although one of its rules has no number.
func mayLeaveOutRules(c *rota.Check) bool {
	return len(c.Rules) > 1 && !c.FailsOnError() && !c.NeedsAllRules
}

// wantName warns of a check that would ask for the endpoint's address in place of a name. No wildcard certificate and no virtual host fits that.
func (s *scope) wantName(at *syntax.Node, c *rota.Check) {
	key := "host"
	if hasServerName(c) {
		key = "server_name"
	}
	if !hasHost(c) && !hasServerName(c) || c.Host != "" || c.ServerName != "" {
		return
	}
	hint := fmt.Sprintf("write {type: %s, %s: NAME}, with a name that clients use", c.Kind, key)
	message := s.what + " is a wildcard, so its check has no name to ask for, and uses the endpoint's address"
	if verifiesName := c.Kind != rota.KindHTTP && cmp.Or(c.Verify, rota.VerifyStrict) == rota.VerifyStrict; verifiesName {
		s.Warn(at.At, hint, "%s", message)
	} else { // the check works if the server has a default virtual host
		s.Note(at.At, hint, message)
	}
}

// hasHost reports whether a check asks for a host, which is the service unless it says otherwise.
func hasHost(c *rota.Check) bool { return c.Kind == rota.KindHTTP || c.Kind == rota.KindHTTPS }

// hasServerName reports whether a check without a host wants a certificate for the service. That of a node_exporter is the machine's.
func hasServerName(c *rota.Check) bool {
	return c.Kind == rota.KindTLS || c.Kind == rota.KindGRPC && c.TLS
}

// twoSamples is the least time in which a node_exporter is asked twice, with a moment between.
const twoSamples = 500 * time.Millisecond

// rate reports whether a rule compares two samples.
func rate(r rule.Rule) bool { return r.Name == "cpu" || strings.HasPrefix(r.Name, "net(") }

func anyBad(from []*syntax.Node, key string) bool {
	v := first(from, key)
	return v == nil && len(from) > 0 && from[0].Has(key)
}

// timing reads a check's timing: what the use says, then the check, then the service, then defaults. A timeout or fast interval
// that comes from farther away than the interval gives way to it; one that stands beside it is held against it.
func (s *scope) timing(at *syntax.Node, name string, from []*syntax.Node) rota.Timing {
	layers := slices.Concat(from, nonNil(s.layers...))
	find := func(key string) (*syntax.Node, int) {
		for i, n := range layers {
			if n.Has(key) {
				return n.Get(key), i
			}
		}
		return nil, len(layers)
	}
	t := rota.DefaultTiming()
	t.OK = 0
	s.read(timingKeys, layers, &t)
	t.OK = cmp.Or(t.OK, t.Fall)
	iv, i := find("interval")
	to, j := find("timeout")
	fast, k := find("fast_interval")
	slow, m := find("slow_interval")
	judged := iv != nil || i == len(layers) // an interval that was refused is held against nothing
	if t.Timeout > t.Interval {
		if j <= i && to != nil && judged {
			s.b.notBelow(to, name, "timeout", t.Timeout, t.Interval)
		}
		t.Timeout = t.Interval
	}
	if t.FastInterval > t.Interval {
		if k <= i && fast != nil && judged {
			s.b.notBelow(fast, name, "fast_interval", t.FastInterval, t.Interval)
		}
		t.FastInterval = t.Interval
	}
	if t.SlowInterval < t.Interval {
		if m <= i && slow != nil && judged {
			s.b.notAbove(slow, name, t.SlowInterval, t.Interval)
		}
		t.SlowInterval = t.Interval
	}
	if len(s.layers) > 0 && expectsUp(s.layers[0]) && t.SlowInterval > t.Interval { // replicas are down for ever, and any of them may be promoted
		if slow != nil && m <= len(from) { // written for the check or the service, not under defaults
			s.Warn(slow.At, "remove it", "%s: with expect_up and a slow_interval of %s, a new primary is seen late", s.what, formatDuration(t.SlowInterval))
		} else {
			t.SlowInterval = t.Interval
		}
	}
	if iv != nil && t.Interval > 10*time.Minute {
		s.Warn(iv.At, "10s is usual", "check %q: with an interval of %s a failure is seen late", name, formatDuration(t.Interval))
	}
	return t
}

// idle returns the checks that no service names or that are offered, and judges them.
func (b *checkBuilder) idle() (checks []rota.Use) {
	for _, name := range sortedKeys(b.defined) {
		def := b.defined[name].Value
		offered := slices.Contains(b.offered, name)
		if c, err := b.format.parseURL(def.Text); offered && err == nil {
			c.Name = name
			b.rememberVariables(&c, def)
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
		idle.read(append([]field{checkMonitorKey}, useKeys...), []*syntax.Node{def}, &u)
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

// parseURL reads a check written as a URL with {} for the address.
func (f *checkFormat) parseURL(t string) (rota.Check, error) {
	scheme, rest, ok := strings.Cut(t, "://")
	if !ok {
		return rota.Check{}, fmt.Errorf("%q is no URL: want one such as https://{}/health", short(t))
	}
	c := rota.Check{Kind: rota.Kind(scheme)}
	kind, known := f.schemes[scheme]
	if !known {
		if _, other := f.kind(c.Kind); other {
			return c, fmt.Errorf("a check of type %s is written as a map: {type: %s, …}", scheme, scheme)
		}
		schemes := sortedKeys(f.schemes)
		if w := closest(scheme, schemes); w != "" {
			return c, fmt.Errorf("unknown scheme %q: did you mean %q?", short(scheme), w)
		}
		return c, fmt.Errorf("unknown scheme %q: want %s", short(scheme), humanize.OneOf(schemes))
	}
	c.Kind, c.TLS = kind.Kind, scheme != string(kind.Kind)
	port, path, err := portAndPath(scheme, rest)
	if err != nil {
		return c, err
	}
	c.Port = port
	after, hasPath := urlPaths[kind.Path]
	switch {
	case !hasPath && strings.Trim(path, "/") != "":
		return c, fmt.Errorf("a check of type %s has no path", scheme)
	case kind.NoPort && port != 0:
		return c, fmt.Errorf("a check of type %s has no port", scheme)
	case !kind.NoPort && kind.Port == 0 && port == 0:
		return c, fmt.Errorf("a check of type %s needs a port: %s://{}:PORT%s", scheme, scheme, after.example)
	case !hasPath:
		return c, nil
	}
	return c, after.read(&c, path)
}

// portAndPath splits what follows the scheme in the URL of a check. The port is 0 when there is none.
func portAndPath(scheme, rest string) (port uint16, path string, err error) {
	hostport := rest
	if i := strings.IndexAny(rest, "/?#"); i >= 0 {
		hostport, path = rest[:i], rest[i:]
	}
	if strings.Contains(hostport, "@") {
		return 0, "", errors.New("a check takes no user and password in its URL: write a map with auth")
	}
	host, digits, hasPort := strings.Cut(strings.Replace(strings.Replace(hostport, "[{}]", "{}", 1), "{}", "\x00", 1), ":")
	if host != "\x00" {
		return 0, "", fmt.Errorf("%q would check the same address for every endpoint: write %s, where {} stands for the endpoint's address, and put the name into host, or into monitor to check that host", short(scheme+"://"+rest), scheme+"://{}")
	}
	if hasPort {
		p, err := parseInteger(digits, 1, 65535)
		if err != nil {
			return 0, "", fmt.Errorf("port %w", err)
		}
		port = uint16(p)
	}
	return port, path, nil
}

// urlPaths say how the paths of URLs are read into a check, and how they are written in messages.
var urlPaths = map[rota.URLPath]struct {
	read    func(*rota.Check, string) error
	example string
}{
	rota.RequestPath: {webPath, "/PATH"},
	rota.QueryPath:   {queryPath, "/NAME"},
	rota.ServicePath: {servicePath, "/SERVICE"},
}

func webPath(c *rota.Check, path string) error {
	if path == "" {
		return nil
	}
	if path[0] == '?' {
		path = "/" + path
	}
	c.Path = path
	return parsePath(path)
}

func queryPath(c *rota.Check, path string) error {
	name := strings.TrimPrefix(path, "/")
	if name == "" {
		return fmt.Errorf("a check of type %s needs a name to ask for: %[1]s://{}/NAME", c.Kind)
	}
	n, err := parseName(name)
	if strings.ContainsAny(name, "/?#") {
		err = fmt.Errorf("%q is no name: want %s://{}/NAME, or a map: {type: %[2]s, query: NAME, query_type: TYPE}", short(name), c.Kind)
	}
	c.Query = n.String()
	return err
}

func servicePath(c *rota.Check, path string) error {
	c.Service = strings.TrimPrefix(path, "/")
	return parseGRPCService(c.Service)
}
