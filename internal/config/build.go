package config

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/text"
)

// builder makes a Config of the tree that its parser makes of the files.
type builder struct {
	*input
	parser      *syntax.Parser
	checkFormat *checkFormat
	substituted substitutions

	// Of a reading in parts. If it finds a problem, or if whole is true, its result is dropped.
	last, next *reloadCache
	whole      bool
	early      bool // the text of a part was warned of, which a reading as a whole does before it builds services
}

// newBuilder returns a builder that reads the services in parts, and takes unchanged ones from last. If last is nil, it
// reads the configuration as a whole.
func newBuilder(o Options, last *reloadCache) *builder {
	in := newInput(o)
	substituted := substitutions{}
	parse := syntax.Options{Env: substituted.recording(in.o.Env), MainKey: "services", StandIn: in.o.standIn}
	if last != nil {
		parse.PerPart = in.o.perPart
	}
	return &builder{
		input: in, parser: in.newParser(parse), checkFormat: newCheckFormat(o.Checks), last: cmp.Or(last, &reloadCache{}),
		substituted: substituted,
	}
}

// load turns the text of a file, and of all it includes, into a Config.
func (b *builder) load(name string, open func(*input) (string, error)) (*Config, error) {
	content, err := open(b.input)
	if err != nil {
		b.Add(syntax.Problem{File: name, Message: err.Error()})
		return nil, b.Err()
	}
	root := b.parser.Load(name, content)
	if root == nil || root.Kind != syntax.Map {
		return nil, b.Err()
	}
	textDigest := b.textDigest() // before secrets are read
	b.examine(root)
	c := b.buildConfig(root)
	c.TextDigest = textDigest
	if err := b.Err(); err != nil {
		return nil, err
	}
	c.Files, c.Sources, c.Warnings, c.Notes = slices.Clone(b.Paths()), b.Recorded(), b.Warnings(), b.Notes()
	c.Skipped, c.idlePatterns = b.skipped, b.idlePatterns
	c.Variables = b.substituted.variables()
	c.SecretTexts = b.secretTexts
	if b.o.Positions {
		c.Positions = newPositions(root)
	}
	return c, nil
}

func (b *builder) examiner() *examiner { return &examiner{input: b.input, checks: b.checkFormat} }

// examine holds the merged tree against the format.
func (b *builder) examine(root *syntax.Node) {
	grammar(b.checkFormat, b.o.Publishers, b.o.Receivers).check(b.examiner(), root, top)
}

// buildConfig reads an examined tree into a Config. What was found bad is treated as absent.
func (b *builder) buildConfig(root *syntax.Node) *Config {
	in, c := b.input, &Config{}
	c.Node = readNode(in, root)
	c.Log = readLog(in, root.Get("log"))
	c.Metrics = readMetrics(in, root.Get("metrics"))
	c.API = readAPI(in, root.Get("api"), root.Get("cluster"))
	c.Cluster = readCluster(in, root, c.Node.Name)
	c.Keys = readTSIGKeys(in, root.Get("keys"))
	keys := keyring{c.Keys, root.Get("keys")}
	var zones []*zone
	c.DNS, zones = readDNS(in, root.Child("dns"), keys)
	zoneNames := make(ownZones, len(zones))
	for i, z := range zones {
		zoneNames[i] = z.Name
	}
	readVantage(in, root.Get("vantage"), root.Get("cluster"), c)

	checks := &checkBuilder{input: in, format: b.checkFormat, defined: byName(root.Child("checks")), defaults: root.Get("defaults"), read: map[*syntax.Node]checkSource{}}
	c.Uplink = checks.uplink(root.Get("vantage").Child("uplink"))
	publishers := &publisherBuilder{
		input: in, defined: byName(root.Child("publish")), inUse: map[string]*publisher{},
		keys: keys, user: c.Node.ProgramUser,
	}
	services := &serviceBuilder{
		input: in, checks: checks, publishers: publishers, sites: readSites(in, root, c),
		zones: zoneNames, dns: root.Child("dns"), dnsRefused: root.Has("dns") && root.Get("dns") == nil,
		base: rota.Service{TTL: DefaultTTL, Safety: readSafety(in, root.Child("safety"), rota.DefaultSafety())},
	}
	in.readMap(defaultsKeys, root.Get("defaults"), &services.base)
	services.discover(root.Get("discover"), c)
	services.offer(root, c)
	list := newListBuilder(b, services)
	c.Services = list.build(slices.Concat(domainNames.entries(root.Child("services")), lookups(root.Get("discover"))))
	if c.Services.Len() == 0 && !c.FindsServices() {
		in.Warn(root.Get("services").PlaceOr(root.At), "write services: {NAME: {endpoints: [ADDRESS]}}", "no service is configured: there is nothing to do")
	}

	cross := &crossChecker{Report: in.Report, c: c, zones: zoneNames, kinds: in.o.Publishers, placeOf: list.placeOf}
	cross.fallbacks()
	cross.loops(services.hosts)
	cross.families(services.hosts)
	cross.srvNames()
	cross.siteSpellings(root)
	services.sites.unused(c)
	c.Spec.Maintenance = readMaintenance(in, root.Get("maintenance"), c)
	c.Receivers = readReceivers(in, root.Get("notify"), c)
	c.Publishers, c.Idle = publishers.all()
	c.Ownership = readOwnership(in, root, c)
	if c.Ownership.Registry == RegistryTXT {
		cross.registryNames()
	}
	c.IdleChecks = checks.idle()
	cross.budgets(root)
	cross.answers()
	cross.crossZones(zones)
	cross.acmeNames(root.Get("api").Get("tls").Get("acme").Get("names"))

	slices.Sort(checks.places)
	slices.SortFunc(checks.commands, slices.Compare[[]string])
	c.Places, c.Commands, c.varied = slices.Compact(checks.places), checks.commands, checks.varied
	if c.Offer != nil {
		c.Offer.keep(services, zones)
	}
	return c
}

// crossChecker finds the problems that show only when all services are known.
type crossChecker struct {
	*syntax.Report
	c       *Config
	zones   ownZones
	kinds   []settings.PublisherKind
	placeOf func(service rota.Name) (syntax.Place, bool)
}

// input gives the builders their options, files, secrets and variables, and remembers which ones they took.
type input struct {
	*syntax.Input
	o         Options
	variables []string        // that were asked for, with their values
	used      map[string]bool // see uses
	part      *part           // whose services are being built; it keeps their warnings for the next reading

	skipped      []syntax.Problem        // see Config.Skipped
	idlePatterns map[patternOwner]string // see Config.IdlePattern
	secretTexts  text.SecretTexts        // see Config.SecretTexts
}

func newInput(o Options) *input {
	in := &input{o: o.withDefaults(), used: map[string]bool{}, idlePatterns: map[patternOwner]string{}}
	in.secretTexts = text.SecretTexts{}
	in.Input = syntax.NewInput(in.o.filesystem)
	in.WithoutLines = o.Runs
	env := in.o.Env
	in.o.Env = func(name string) (string, bool) {
		in.variables = append(in.variables, variableText(name, env))
		return env(name)
	}
	return in
}

// variableText describes a variable of the environment with a hash of its value, which may be a secret.
func variableText(name string, env func(string) (string, bool)) string {
	value, ok := env(name)
	return fmt.Sprintf("%s=%x", name, sha256.Sum256(fmt.Append(nil, value, ok)))
}

// newParser returns a parser that reads by in.
func (in *input) newParser(o syntax.Options) *syntax.Parser {
	o.CheckURL = checkURLOf
	o.LongEntry = longEndpoint
	return syntax.NewParser(in.Input, o)
}

// uses notes that a service uses something that is defined outside of it. The first use may do what later ones do not, such as reading a file. So a part that
// was the first to use something is built again in the next reading, as is one that uses what no other part has used before it.
func (in *input) uses(kind, what string) (first bool) {
	what = kind + " " + what
	known := in.used[what]
	in.used[what] = true
	if in.part == nil {
		return !known
	}
	o := in.part.outcome
	o.rebuild = o.rebuild || !known
	if !slices.Contains(o.uses, what) {
		o.uses = append(o.uses, what)
	}
	return !known
}

// usesAt is uses for what has a place and no name.
func (in *input) usesAt(kind string, at syntax.Place) {
	if at.File != nil {
		in.uses(kind, at.StableName())
	}
}

// binding says to which field of a struct a key belongs. The zero value is of a key that is read and written by hand.
type binding struct {
	read func(s *scope, n *syntax.Node, into any)
	// write returns the value as Effective writes it, and false when into is of another type.
	write func(from any) (any, bool)
}

// scope is what the keys of a map are read in. Most of it is for the checks of one service, or of the uplink.
type scope struct {
	*input
	b        *checkBuilder        // nil in a map that has no checks
	what     string               // in messages
	service  string               // what a web server is asked for unless a check says otherwise; empty: the endpoint's own address
	wildcard bool                 // the service is one, so it has no name to ask for
	layers   []*syntax.Node       // service, defaults: where timing comes from when a check does not say
	refused  bool                 // a check was refused, so its lack is no oversight
	loopback []*syntax.Node       // endpoints that have such an address
	own      []rota.Use           // the service's, which endpoints share that have none of their own
	ports    map[rota.Kind]uint16 // of rota.FileSource; nil: each check has its port

	configured bool      // the service is no template
	monitor    rota.Name // of the endpoint whose checks are read
}

// to binds a key to a field of a T, whose type says how it is read and written. of returns a pointer to the field.
func to[T any](of func(*T) any) binding {
	return by(func(_ *scope, n *syntax.Node, v *T) { setField(of(v), n) }, func(v *T) any { return reflect.ValueOf(of(v)).Elem().Interface() })
}

// by is for a key whose value is not simply that of one field: read reads it into a T, and write returns it from there. read gets only values that were found
// right.
func by[T any](read func(s *scope, n *syntax.Node, v *T), write func(v *T) any) binding {
	return binding{
		read: func(s *scope, n *syntax.Node, into any) {
			if v, ok := into.(*T); ok {
				read(s, n, v)
			}
		},
		write: func(from any) (any, bool) {
			v, ok := from.(*T)
			if !ok {
				return nil, false
			}
			return write(v), true
		},
	}
}

// toSecretPath binds a key to the path at which this process reads a file with a secret.
func toSecretPath[T any](of func(*T) *string) binding {
	return by(func(s *scope, n *syntax.Node, v *T) { *of(v) = s.o.secretFile(n.At.Path(n.Text)) }, func(v *T) any { return *of(v) })
}

// toPath binds a key to the path of a file or directory.
func toPath[T any](of func(*T) *string) binding {
	return by(func(_ *scope, n *syntax.Node, v *T) { *of(v) = n.At.Path(n.Text) }, func(v *T) any { return *of(v) })
}

// toParsed binds a key to a text that parse writes in one form.
func toParsed[T any](parse func(string) (string, error), of func(*T) *string) binding {
	return by(func(_ *scope, n *syntax.Node, v *T) { *of(v), _ = parse(n.Text) }, func(v *T) any { return *of(v) })
}

// toTexts binds a key to a list of texts.
func toTexts[T any](of func(*T) *[]string) binding {
	return by(func(_ *scope, n *syntax.Node, v *T) { *of(v) = textsOf(n) }, func(v *T) any { return *of(v) })
}

// toSecret binds a key to a secret, which stays empty when it cannot be read.
func toSecret[T any](of func(*T) *Secret) binding {
	return by(func(s *scope, n *syntax.Node, v *T) {
		if secret, ok := s.secret(n); ok {
			*of(v) = secret
		}
	}, func(v *T) any { return *of(v) })
}

// inside binds a key whose value is a map to a struct in a T. keys are bound to fields of that struct, and of returns a pointer to it.
func inside[T any](keys []field, of func(*T) any) binding {
	return by(func(s *scope, n *syntax.Node, v *T) { s.read(keys, []*syntax.Node{n}, of(v)) }, func(v *T) any { return mapOf().write(keys, of(v)) })
}

// byHand is for a key that is read by hand; write returns its value.
func byHand[T any](write func(v *T) any) binding {
	b := by(nil, write)
	b.read = nil
	return b
}

// toCertificate binds a key to the files of a listener's certificate. keys are those of certificateKeys.
func toCertificate[T any](keys []field, use certificateUse) binding {
	return by(func(s *scope, n *syntax.Node, v *T) {
		if checkCertificate(s.input, n, keys, use) {
			s.read(keys, []*syntax.Node{n}, v)
		}
	}, func(v *T) any { return mapOf().write(keys, v) })
}

// writeOnly binds a key whose value is a map to a struct in a T that is read by hand. keys are bound to fields of that struct, and of returns a pointer to it.
func writeOnly[T any](keys []field, of func(*T) any) binding {
	return byHand(func(v *T) any { return mapOf().write(keys, of(v)) })
}

// unlessTrue has Effective write a boolean only when it is false.
func unlessTrue(v bool) any {
	if v {
		return nil
	}
	return false
}

// setField reads a value into the field that p points to.
func setField(p any, n *syntax.Node) {
	switch p := p.(type) {
	case *string:
		*p = textOr(n, *p)
	case *bool:
		*p = boolOr(n, *p)
	case *int:
		*p = intOr(n, *p)
	case *uint16:
		*p = uint16(intOr(n, int(*p)))
	case *uint32: // in seconds where it is a time
		*p = ttlOr(n, *p)
	case *float64: // a share
		*p = percentOr(n, *p)
	case *time.Duration:
		*p = durationOr(n, *p)
	case *rota.Name:
		*p = nameOr(n, *p)
	case *map[string]string:
		*p = pairs(n)
	default:
		v := reflect.ValueOf(p).Elem()
		if v.Kind() != reflect.String {
			panic(fmt.Sprintf("config: no value is read into a %s: bind the key with by", v.Type()))
		}
		v.SetString(textOr(n, v.String()))
	}
}

// readMap reads a map that has no checks into v, which holds the defaults.
func (in *input) readMap(fields []field, n *syntax.Node, v any) {
	(&scope{input: in}).read(fields, []*syntax.Node{n}, v)
}

// first returns the value of a key in the first map that has it.
func first(from []*syntax.Node, key string) *syntax.Node {
	for _, n := range from {
		if n == nil || n.Kind != syntax.Map {
			continue
		}
		for i := range n.Entries {
			if e := &n.Entries[i]; e.Key == key {
				if e.Value.Bad {
					return nil
				}
				return e.Value
			}
		}
	}
	return nil
}

// read reads the keys of a map into v, a pointer to a struct, as far as they are bound to its fields. When several maps are given, the first that has a
// key counts.
func (s *scope) read(fields []field, from []*syntax.Node, v any) {
	for i := range fields {
		f := &fields[i]
		if f.bind.read == nil {
			continue
		}
		if n := first(from, f.key); n != nil {
			f.bind.read(s, n, v)
		}
	}
}

// write adds the keys that are bound to fields of v, a pointer to a struct or nil. What is nil is left out, and what is empty or zero unless that says
// something.
func (m *mapping) write(fields []field, v any) *mapping {
	if reflect.ValueOf(v).IsNil() {
		return m
	}
	for _, f := range fields {
		if f.bind.write == nil {
			continue
		}
		if value, ok := f.bind.write(v); ok && value != nil && (f.zero || !isEmpty(value)) {
			m.set(f.key, value)
		}
	}
	return m
}

// mapsOf writes each of vs as a map.
func mapsOf[T any](fields []field, vs []T) []*mapping {
	var out []*mapping
	for i := range vs {
		out = append(out, mapOf().write(fields, &vs[i]))
	}
	return out
}

func isEmpty(value any) bool {
	if m, ok := value.(*mapping); ok {
		return m == nil || len(m.Content) == 0
	}
	v := reflect.ValueOf(value)
	return !v.IsValid() || v.IsZero() || (v.Kind() == reflect.Slice || v.Kind() == reflect.Map) && v.Len() == 0
}

// textOr returns the text of a scalar, or def when there is none.
func textOr(n *syntax.Node, def string) string {
	if n == nil || n.Bad || n.Kind != syntax.Scalar {
		return def
	}
	return n.Text
}

// parsedOr returns the value of a scalar, or def when there is none or it was refused.
func parsedOr[T any](n *syntax.Node, parse func(string) (T, error), def T) T {
	if n == nil || n.Bad {
		return def
	}
	v, err := parse(n.Text)
	if err != nil {
		return def
	}
	return v
}

func durationOr(n *syntax.Node, def time.Duration) time.Duration {
	return parsedOr(n, parseDuration, def)
}

func boolOr(n *syntax.Node, def bool) bool { return parsedOr(n, parseBool, def) }

func intOr(n *syntax.Node, def int) int {
	return int(parsedOr(n, func(s string) (int64, error) { return parseInteger(s, -1<<62, 1<<62) }, int64(def)))
}

func ttlOr(n *syntax.Node, def uint32) uint32 { return parsedOr(n, parseTTL, def) }

func percentOr(n *syntax.Node, def float64) float64 { return parsedOr(n, parsePercent, def) }

func nameOr(n *syntax.Node, def rota.Name) rota.Name { return parsedOr(n, parseName, def) }

// elements returns the values of a list, or a lone value as one; bad ones are left out.
func elements(n *syntax.Node) []*syntax.Node {
	switch {
	case n == nil || n.Bad:
		return nil
	case n.Kind == syntax.List:
		return slices.DeleteFunc(slices.Clone(n.Items), func(n *syntax.Node) bool { return n.Bad })
	case n.Kind == syntax.Null:
		return nil
	}
	return []*syntax.Node{n}
}

// turnsOn reports whether a block turns its feature on. An empty one does not, as in the versions that lacked the feature.
func turnsOn(r *syntax.Report, n *syntax.Node, key, example string) bool {
	if n != nil && n.Kind == syntax.Map && len(n.Entries) == 0 {
		r.Note(n.At, "write "+key+": "+example, key+": {} has no effect")
	}
	return n != nil && len(n.Entries) > 0
}

func textsOf(n *syntax.Node) (out []string) {
	for _, e := range elements(n) {
		out = append(out, e.Text)
	}
	return out
}

func networksOf(n *syntax.Node) (out []netip.Prefix) {
	for _, e := range elements(n) {
		out = append(out, networkOf(e.Text))
	}
	return out
}

// networkOf returns a prefix or the address that the grammar has found it to be.
func networkOf(s string) netip.Prefix {
	if a, err := netip.ParseAddr(s); err == nil {
		return netip.PrefixFrom(a, a.BitLen())
	}
	p, _ := netip.ParsePrefix(s)
	return p
}

// withFaults returns what elements does, and those maps that lack something: what they hold can be judged all the same.
func withFaults(n *syntax.Node) []*syntax.Node {
	if n == nil || n.Kind != syntax.List {
		return elements(n)
	}
	return slices.DeleteFunc(slices.Clone(n.Items), func(n *syntax.Node) bool { return n.Bad && n.Kind != syntax.Map })
}

func pairs(n *syntax.Node) map[string]string {
	es := anyKey.entries(n)
	if len(es) == 0 {
		return nil
	}
	m := make(map[string]string, len(es))
	for _, e := range es {
		if !e.Value.Bad {
			m[e.Key] = e.Value.Text
		}
	}
	return m
}

// says reports whether there is a value and it holds something: an empty list or map asks for nothing.
func says(n *syntax.Node) bool { return n != nil && (n.Text != "" || len(n.Items)+len(n.Entries) > 0) }

// written counts what stands in a list, right or wrong; a lone value is one.
func written(n *syntax.Node) int {
	if n != nil && n.Kind == syntax.List {
		return len(n.Items)
	}
	return len(withFaults(n))
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
