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

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/util/resolve"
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
	parser      *parser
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
	parse := parserOptions{env: in.o.Env, mainKey: "services"}
	if last != nil {
		parse.perPart = in.o.perPart
	}
	return &builder{
		input: in, parser: in.newParser(parse), checkFormat: newCheckFormat(o.Checks), last: cmp.Or(last, &reloadCache{}),
	}
}

// load turns the text of a file, and of all it includes, into a Config.
func (b *builder) load(name string, open func(*input) (string, error)) (*Config, error) {
	text, err := open(b.input)
	if err != nil {
		b.problem(Problem{File: name, Message: err.Error()})
		return nil, b.err()
	}
	root := b.parser.file(name, text)
	if root == nil || root.kind != isMap {
		return nil, b.err()
	}
	b.examine(root)
	c := b.buildConfig(root)
	if err := b.err(); err != nil {
		return nil, err
	}
	c.Files, c.Sources, c.Warnings, c.Notes = slices.Clone(b.paths()), b.recorded(), b.allWarnings(), b.allNotes()
	if b.o.Positions {
		c.Positions = newPositions(root)
	}
	return c, nil
}

func (b *builder) examiner() *examiner { return &examiner{input: b.input, checks: b.checkFormat} }

// examine holds the merged tree against the format.
func (b *builder) examine(root *node) {
	grammar(b.checkFormat, b.o.Publishers, b.o.Receivers).check(b.examiner(), root, top)
}

// buildConfig reads an examined tree into a Config. What was found bad is treated as absent.
func (b *builder) buildConfig(root *node) *Config {
	in, c := b.input, &Config{}
	c.Node = readNode(in, root)
	c.Log = readLog(in, root.get("log"))
	c.Metrics = readMetrics(in, root.get("metrics"))
	c.API = readAPI(in, root.get("api"), root.get("cluster"))
	c.Cluster = readCluster(in, root, c.Node.Name)
	c.Keys = readTSIGKeys(in, root.get("keys"))
	keys := keyring{c.Keys, root.get("keys")}
	var zones []*zone
	c.DNS, zones = readDNS(in, root.child("dns"), keys)
	zoneNames := make(ownZones, len(zones))
	for i, z := range zones {
		zoneNames[i] = z.Name
	}
	readVantage(in, root.get("vantage"), root.get("cluster"), c)

	checks := &checkBuilder{input: in, format: b.checkFormat, defined: byName(root.child("checks")), defaults: root.get("defaults"), read: map[*node]checkSource{}}
	c.Uplink = checks.uplink(root.get("vantage").child("uplink"))
	publishers := &publisherBuilder{
		input: in, defined: byName(root.child("publish")), inUse: map[string]*publisher{},
		keys: keys, user: c.Node.ProgramUser,
	}
	services := &serviceBuilder{
		input: in, checks: checks, publishers: publishers, sites: readSites(in, root, c),
		zones: zoneNames, dns: root.child("dns"), dnsRefused: root.has("dns") && root.get("dns") == nil,
		base: rota.Service{TTL: DefaultTTL, Safety: readSafety(in, root.child("safety"), rota.DefaultSafety())},
	}
	in.readMap(defaultsKeys, root.get("defaults"), &services.base)
	services.discover(root.get("discover"), c)
	services.offer(root, c)
	list := newListBuilder(b, services)
	c.Services = list.build(slices.Concat(domainNames.entries(root.child("services")), lookups(root.get("discover"))))
	if c.Services.Len() == 0 && !c.FindsServices() {
		in.warn(root.get("services").placeOr(root.at), "write services: {NAME: {endpoints: [ADDRESS]}}", "no service is configured: there is nothing to do")
	}

	cross := &crossChecker{report: in.report, c: c, zones: zoneNames, kinds: in.o.Publishers, placeOf: list.placeOf}
	cross.fallbacks()
	cross.loops(services.hosts)
	cross.srvNames()
	services.sites.unused(c)
	c.Spec.Maintenance = readMaintenance(in, root.get("maintenance"), c)
	c.Receivers = readReceivers(in, root.get("notify"), c)
	c.Publishers, c.Idle = publishers.all()
	c.Ownership = readOwnership(in, root, c)
	if c.Ownership.Registry == RegistryTXT {
		cross.registryNames()
	}
	c.IdleChecks = checks.idle()
	cross.budgets(root)
	cross.answers()
	cross.crossZones(zones)
	cross.acmeNames(root.get("api").get("tls").get("acme").get("names"))

	slices.Sort(checks.places)
	slices.SortFunc(checks.commands, slices.Compare[[]string])
	c.Places, c.Commands, c.varied = slices.Compact(checks.places), checks.commands, checks.varied
	if c.Offer != nil {
		c.Offer.keep(services, zones)
	}
	return c
}

// textOr returns the text of a scalar, or def when there is none.
func textOr(n *node, def string) string {
	if n == nil || n.bad || n.kind != isScalar {
		return def
	}
	return n.text
}

// parsedOr returns the value of a scalar, or def when there is none or it was refused.
func parsedOr[T any](n *node, parse func(string) (T, error), def T) T {
	if n == nil || n.bad {
		return def
	}
	v, err := parse(n.text)
	if err != nil {
		return def
	}
	return v
}

func durationOr(n *node, def time.Duration) time.Duration { return parsedOr(n, parseDuration, def) }

func boolOr(n *node, def bool) bool { return parsedOr(n, parseBool, def) }

func intOr(n *node, def int) int {
	return int(parsedOr(n, func(s string) (int64, error) { return parseInteger(s, -1<<62, 1<<62) }, int64(def)))
}

func ttlOr(n *node, def uint32) uint32 { return parsedOr(n, parseTTL, def) }

func percentOr(n *node, def float64) float64 { return parsedOr(n, parsePercent, def) }

func nameOr(n *node, def rota.Name) rota.Name { return parsedOr(n, parseName, def) }

// elements returns the values of a list, or a lone value as one; bad ones are left out.
func elements(n *node) []*node {
	switch {
	case n == nil || n.bad:
		return nil
	case n.kind == isList:
		return slices.DeleteFunc(slices.Clone(n.items), func(n *node) bool { return n.bad })
	case n.kind == isNull:
		return nil
	}
	return []*node{n}
}

// turnsOn reports whether a block turns its feature on. An empty one does not, as in the versions that lacked the feature.
func turnsOn(r *report, n *node, key, example string) bool {
	if n != nil && n.kind == isMap && len(n.keys) == 0 {
		r.note(n.at, "write "+key+": "+example, key+": {} has no effect")
	}
	return n != nil && len(n.keys) > 0
}

func textsOf(n *node) (out []string) {
	for _, e := range elements(n) {
		out = append(out, e.text)
	}
	return out
}

func networksOf(n *node) (out []netip.Prefix) {
	for _, e := range elements(n) {
		out = append(out, networkOf(e.text))
	}
	return out
}

// withFaults returns what elements does, and those maps that lack something: what they hold can be judged all the same.
func withFaults(n *node) []*node {
	if n == nil || n.kind != isList {
		return elements(n)
	}
	return slices.DeleteFunc(slices.Clone(n.items), func(n *node) bool { return n.bad && n.kind != isMap })
}

func pairs(n *node) map[string]string {
	es := anyKey.entries(n)
	if len(es) == 0 {
		return nil
	}
	m := make(map[string]string, len(es))
	for _, e := range es {
		if !e.value.bad {
			m[e.key] = e.value.text
		}
	}
	return m
}

func readNode(in *input, root *node) Node {
	n := root.get("node")
	out := Node{Name: in.o.HostName, DataDir: DefaultDataDir(in.o.Env), Sandbox: SandboxAuto}
	in.readMap(nodeKeys, n, &out)
	out.DataDir = files.DataDir(out.DataDir)
	if out.Name == "" {
		in.fail(root.at, "write node: {name: NAME}", "this machine has no host name, so the node has no name")
	}
	out.Site = cmp.Or(out.Site, out.Name)
	if u := n.get("program_user"); u != nil && in.o.User != nil {
		if err := in.o.User(u.text); err != nil {
			in.warn(u.at, "", "node.program_user: %v", err)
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

func readOwnership(in *input, root *node, c *Config) Ownership {
	o := root.get("ownership")
	owner, name := o.get("owner"), root.get("node").get("name")
	out := Ownership{Registry: RegistryNone, Prefix: defaultPrefix}
	in.readMap(ownershipKeys, o, &out)
	if out.Owner == "" && c.Cluster.Election == Singleton {
		out.Owner = c.Node.Name
	}
	n := len(url.QueryEscape(out.Owner))
	switch {
	case out.Registry == RegistryTXT && !ownerForm.MatchString(cmp.Or(out.Owner, "x")):
		in.fail(cmp.Or(owner, name).placeOr(root.at), "write ownership: {owner: NAME}",
			"ownership: %q cannot be the owner in a registry's TXT record: want letters, digits, and . _ -", short(out.Owner))
	case n <= maxOwner:
	case owner != nil:
		in.fail(owner.at, "", "ownership: owner takes %d bytes in the fence record, URL-encoded: want at most %d", n, maxOwner)
	case len(c.Publishers) > 0:
		in.fail(name.placeOr(root.at), "write ownership: {owner: NAME}", "node: name is the owner, too, and takes %d bytes in the fence record, URL-encoded: want at most %d", n, maxOwner)
	}
	return out
}

func readLog(in *input, n *node) Log {
	log := Log{Format: LogAuto}
	in.readMap(logKeys, n, &log)
	if log.File != "" && log.Format == LogJournald {
		in.fail(n.get("file").at, "", "log: file and format journald exclude each other")
	}
	return log
}

func readMetrics(in *input, n *node) Metrics {
	m := Metrics{Path: "/metrics"}
	in.readMap(metricsKeys, n, &m)
	if d := &m.StatsD; d.Address != "" {
		d.Dialect, d.Prefix = cmp.Or(d.Dialect, "plain"), cmp.Or(d.Prefix, d.Compat, "rota")
	}
	p := n.get("prometheus").get("path")
	if text := m.Path; strings.ContainsAny(text, "{} ?#%") || path.Clean(text) != strings.TrimSuffix(text, "/") {
		in.fail(p.at, "", "metrics: path %q: want a plain path such as /metrics", text)
	}
	for _, taken := range []string{"/", "/api", "/livez", "/readyz", "/health", "/healthz", "/dash", "/openapi.json"} {
		if m.Path == taken || strings.HasPrefix(m.Path, "/api/") {
			in.fail(p.at, "", "metrics: path %s is taken by the API", m.Path)
			break
		}
	}
	return m
}

// defaultListen is where the API listens when the configuration does not say.
const defaultListen = "127.0.0.1:8080"

func readAPI(in *input, n, cluster *node) API {
	a := API{Listen: defaultListen}
	if tls := n.get("tls"); tls != nil {
		readAPITLS(in, tls, cluster, &a)
	}
	in.readMap(apiKeys, n, &a)
	if n.get("dashboard").get("anonymous") == nil {
		a.AnonymousLocal = isLoopback(a.Listen)
	}
	if a.TokensInClear() && n.get("tls") == nil {
		hint := "add tls: auto, and rota makes a certificate"
		if cluster.has("tls") {
			hint = "add tls: {cert: FILE, key: FILE}"
		}
		in.warn(n.at, hint, "api: tokens cross the network in the clear")
	}
	return a
}

func readAPITLS(in *input, n, cluster *node, a *API) {
	a.AutoTLS = n.kind == isScalar
	switch {
	case n.has("acme") && textOr(cluster.get("election"), "") == Kubernetes:
		in.fail(n.at, "write tls: {cert: FILE, key: FILE}", "api: tls: acme needs a disk, and replicas under a Lease have none")
	case n.has("acme"):
		a.ACME = readACME(in, n)
	case !a.AutoTLS && checkCertificate(in, n, apiTLSKeys, certificateUse{what: "api"}):
		in.readMap(apiTLSKeys, n, a)
	case a.AutoTLS && textOr(cluster.get("election"), "") == Kubernetes:
		in.fail(n.at, "write tls: {cert: FILE, key: FILE}", "api: tls: auto needs a disk, and replicas under a Lease have none")
	case a.AutoTLS && cluster.has("tls"):
		in.fail(n.at, "write tls: {cert: FILE, key: FILE}", "api: tls: auto is a certificate of the CA that rota makes for its cluster, and this cluster has another (cluster.tls)")
	}
}

func readTokens(in *input, n *node) []Token {
	var out []Token
	seen := map[string]place{}
	for _, t := range withFaults(n) {
		var token Token
		in.readMap(tokenKeys, t, &token)
		if name := t.get("name"); name != nil {
			if at, twice := seen[name.text]; twice {
				in.fail(name.at, "", "token %q appears twice: first at %s", name.text, at.as(name.at))
			}
			seen[name.text] = name.at
		}
		if token.Names != nil && (token.Role == "admin" || token.Role == "agent") {
			in.fail(t.get("names").at, "use the role operator or viewer", "api: token %q: the role %s cannot be limited to names", token.Name, token.Role)
		}
		if token.Token == (Secret{}) {
			continue
		}
		if problem, hint := headerTokenProblem(token.Token); problem != "" {
			in.fail(t.get("token").at, hint, "api: token %q: %s", token.Name, problem)
			continue
		}
		if bytes := len(token.Token.Reveal()); bytes < rota.MinToken && !in.o.NoSecrets {
			in.fail(t.get("token").at, "make one with `openssl rand -base64 24`", "api: token %q has %d bytes, want at least %d", token.Name, bytes, rota.MinToken)
		}
		out = append(out, token)
	}
	return out
}

func isLoopback(hostport string) bool {
	host, _, err := splitHostPort(hostport)
	return err == nil && resolve.IsLoopback(host)
}
