package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"net/url"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/util/resolve"
	"github.com/rota-dns/rota/internal/util/text"
)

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

// builder makes a Config of the tree that its parser makes of the files.
type builder struct {
	*input
	parser      *syntax.Parser
	checkFormat *checkFormat

	// Of a reading in parts. If it finds a problem, or if whole is true, its result is dropped.
	last, next *reloadCache
	whole      bool
	early      bool // the text of a part was warned of, which a reading as a whole does before it builds services
}

// newBuilder returns a builder that reads the services in parts, and takes unchanged ones from last. If last is nil, it
// reads the configuration as a whole.
func newBuilder(o Options, last *reloadCache) *builder {
	in := newInput(o)
	parse := syntax.Options{Env: in.o.Env, MainKey: "services"}
	if last != nil {
		parse.PerPart = in.o.perPart
	}
	return &builder{
		input: in, parser: in.newParser(parse), checkFormat: newCheckFormat(o.Checks), last: cmp.Or(last, &reloadCache{}),
	}
}

// load turns the text of a file, and of all it includes, into a Config.
func (b *builder) load(name string, open func(*input) (string, error)) (*Config, error) {
	text, err := open(b.input)
	if err != nil {
		b.Add(syntax.Problem{File: name, Message: err.Error()})
		return nil, b.Err()
	}
	root := b.parser.Load(name, text)
	if root == nil || root.Kind != syntax.Map {
		return nil, b.Err()
	}
	b.examine(root)
	c := b.buildConfig(root)
	if err := b.Err(); err != nil {
		return nil, err
	}
	c.Files, c.Sources, c.Warnings, c.Notes = slices.Clone(b.Paths()), b.Recorded(), b.Warnings(), b.Notes()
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

func readNode(in *input, root *syntax.Node) Node {
	n := root.Get("node")
	out := Node{Name: in.o.HostName, DataDir: DefaultDataDir(in.o.Env), Sandbox: SandboxAuto}
	in.readMap(nodeKeys, n, &out)
	out.DataDir = files.DataDir(out.DataDir)
	if out.Name == "" {
		in.Fail(root.At, "write node: {name: NAME}", "this machine has no host name, so the node has no name")
	}
	out.Site = cmp.Or(out.Site, out.Name)
	if u := n.Get("program_user"); u != nil && in.o.User != nil {
		if err := in.o.User(u.Text); err != nil {
			in.Warn(u.At, "", "node.program_user: %v", err)
		}
	}
	return out
}

// DefaultDataDir returns the data directory of a configuration that names none.
func DefaultDataDir(env func(string) (string, bool)) string {
	if state, ok := env("STATE_DIRECTORY"); ok && state != "" {
		dir, _, _ := strings.Cut(state, ":")
		return dir
	}
	const dir = "rota-data"
	if abs, err := filepath.Abs(dir); err == nil {
		return abs
	}
	return dir
}

// maxOwner is what the fence record has room for, in bytes.
const maxOwner = 128

// defaultPrefix stands before the names of the registry's TXT records.
const defaultPrefix = "_rota."

var (
	ownerForm  = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)
	prefixForm = regexp.MustCompile(`^([a-z0-9_][a-z0-9_-]*\.)*([a-z0-9_][a-z0-9_-]*[.-])$`)
)

// parsePrefix reads what stands before the names of the registry's TXT records.
func parsePrefix(s string) error {
	if len(s) > 60 || !prefixForm.MatchString(s) {
		return fmt.Errorf("%q is no prefix: want labels in lower case that end with a dot, such as _rota., or a part of one that ends with a hyphen, such as rota-", short(s))
	}
	return nil
}

func readOwnership(in *input, root *syntax.Node, c *Config) Ownership {
	o := root.Get("ownership")
	owner, name := o.Get("owner"), root.Get("node").Get("name")
	out := Ownership{Registry: RegistryNone, Prefix: defaultPrefix}
	in.readMap(ownershipKeys, o, &out)
	if out.Owner == "" && c.Cluster.Election == Singleton {
		out.Owner = c.Node.Name
	}
	n := len(url.QueryEscape(out.Owner))
	switch {
	case out.Registry == RegistryTXT && !ownerForm.MatchString(cmp.Or(out.Owner, "x")):
		in.Fail(cmp.Or(owner, name).PlaceOr(root.At), "write ownership: {owner: NAME}",
			"ownership: %q cannot be the owner in a registry's TXT record: want letters, digits, and . _ -", short(out.Owner))
	case n <= maxOwner:
	case owner != nil:
		in.Fail(owner.At, "", "ownership: owner takes %d bytes in the fence record, URL-encoded: want at most %d", n, maxOwner)
	case len(c.Publishers) > 0:
		in.Fail(name.PlaceOr(root.At), "write ownership: {owner: NAME}", "node: name is the owner, too, and takes %d bytes in the fence record, URL-encoded: want at most %d", n, maxOwner)
	}
	return out
}

func readLog(in *input, n *syntax.Node) Log {
	log := Log{Format: LogAuto}
	in.readMap(logKeys, n, &log)
	if log.File != "" && log.Format == LogJournald {
		in.Fail(n.Get("file").At, "", "log: file and format journald exclude each other")
	}
	return log
}

func readMetrics(in *input, n *syntax.Node) Metrics {
	m := Metrics{Path: "/metrics"}
	in.readMap(metricsKeys, n, &m)
	if d := &m.StatsD; d.Address != "" {
		d.Dialect, d.Prefix = cmp.Or(d.Dialect, "plain"), cmp.Or(d.Prefix, d.Compat, "rota")
	}
	p := n.Get("prometheus").Get("path")
	if text := m.Path; strings.ContainsAny(text, "{} ?#%") || path.Clean(text) != strings.TrimSuffix(text, "/") {
		in.Fail(p.At, "", "metrics: path %q: want a plain path such as /metrics", text)
	}
	for _, taken := range []string{"/", "/api", "/livez", "/readyz", "/health", "/healthz", "/dash", "/openapi.json"} {
		if m.Path == taken || strings.HasPrefix(m.Path, "/api/") {
			in.Fail(p.At, "", "metrics: path %s is taken by the API", m.Path)
			break
		}
	}
	return m
}

// defaultListen is where the API listens when the configuration does not say.
const defaultListen = "127.0.0.1:8080"

func readAPI(in *input, n, cluster *syntax.Node) API {
	a := API{Listen: defaultListen}
	if tls := n.Get("tls"); tls != nil {
		readAPITLS(in, tls, cluster, &a)
	}
	in.readMap(apiKeys, n, &a)
	a.Proxy = readAPIProxy(in, n.Get("proxy"), a.Tokens)
	if n.Get("dashboard").Get("anonymous") == nil {
		a.AnonymousLocal = isLoopback(a.Listen)
	} else if a.AnonymousRead && isLoopback(a.Listen) {
		in.Warn(n.Get("dashboard").Get("anonymous").At, "write anonymous: local, unless you want that", "api: with anonymous: read, everybody who reaches a proxy on this machine may read, although rota listens on loopback")
	}
	if a.TokensInClear() && n.Get("tls") == nil {
		hint := "add tls: auto, and rota makes a certificate"
		if cluster.Has("tls") {
			hint = "add tls: {cert: FILE, key: FILE}"
		}
		what := "tokens"
		if a.Proxy != nil {
			what = "the proxy's secret and any tokens"
		}
		in.Warn(n.At, hint, "api: %s cross the network in the clear", what)
	}
	return a
}

func readAPITLS(in *input, n, cluster *syntax.Node, a *API) {
	a.AutoTLS = n.Kind == syntax.Scalar
	switch {
	case n.Has("acme") && textOr(cluster.Get("election"), "") == Kubernetes:
		in.Fail(n.At, "write tls: {cert: FILE, key: FILE}", "api: tls: acme needs a disk, and replicas under a Lease have none")
	case n.Has("acme"):
		a.ACME = readACME(in, n)
	case !a.AutoTLS && checkCertificate(in, n, apiTLSKeys, certificateUse{what: "api"}):
		in.readMap(apiTLSKeys, n, a)
	case a.AutoTLS && textOr(cluster.Get("election"), "") == Kubernetes:
		in.Fail(n.At, "write tls: {cert: FILE, key: FILE}", "api: tls: auto needs a disk, and replicas under a Lease have none")
	case a.AutoTLS && cluster.Has("tls"):
		in.Fail(n.At, "write tls: {cert: FILE, key: FILE}", "api: tls: auto is a certificate of the CA that rota makes for its cluster, and this cluster has another (cluster.tls)")
	}
}

func readTokens(in *input, n *syntax.Node) []Token {
	var out []Token
	seen := map[string]syntax.Place{}
	for _, t := range withFaults(n) {
		var token Token
		in.readMap(tokenKeys, t, &token)
		if name := t.Get("name"); name != nil {
			if at, twice := seen[name.Text]; twice {
				in.Fail(name.At, "", "token %q appears twice: first at %s", name.Text, at.SeenFrom(name.At))
			}
			seen[name.Text] = name.At
		}
		if token.Names != nil && (token.Role == "admin" || token.Role == "agent") {
			in.Fail(t.Get("names").At, "use the role operator or viewer", "api: token %q: the role %s cannot be limited to names", token.Name, token.Role)
		}
		if token.Token == (Secret{}) {
			continue
		}
		if problem, hint := headerTokenProblem(token.Token); problem != "" {
			in.Fail(t.Get("token").At, hint, "api: token %q: %s", token.Name, problem)
			continue
		}
		if bytes := len(token.Token.Reveal()); bytes < text.MinToken && !in.o.NoSecrets {
			in.Fail(t.Get("token").At, "make one with `openssl rand -base64 24`", "api: token %q has %d bytes, want at least %d", token.Name, bytes, text.MinToken)
		}
		out = append(out, token)
	}
	return out
}

func isLoopback(hostport string) bool {
	host, _, err := splitHostPort(hostport)
	return err == nil && resolve.IsLoopback(host)
}
