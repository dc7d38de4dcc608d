package config

import (
	"bytes"
	"cmp"
	"fmt"
	"io/fs"
	"maps"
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

// examine holds the merged tree against the format.
func (l *loader) examine(root *node) {
	grammar(l.checkFormat, l.o.Publishers).check(&examiner{l: l}, root, top)
}

// builder reads an examined tree into a Config. What was found bad is treated as absent.
type builder struct {
	*loader
	root *node
	c    *Config

	checks     map[string]entry
	publishers map[string]*publisher // by name, those that are used
	defined    map[string]entry      // publishers by name, all
	used       map[string]bool       // see uses
	places     map[rota.Name]place   // of services that were built
	found      map[*node]found       // what checks name
	hosts      []endpointHost        // of endpoints
	shared     rota.CheckSet         // checks of services
	zones      map[rota.Name]bool    // of rota's own name server

	zoneFiles map[string]*zoneText // by path; nil: it is no text
	repeats   zoneRepeats

	lastPublish []string // of the last service
	lastUses    []rota.Use

	// Of a reading in parts.
	kept    map[uint32]*part // parts that are used again, by the number of their outcome
	ignored map[string]bool  // keys among the services that nobody reads
	shape   shape            // of all services
}

// ownZone returns the most specific zone of rota's own name server that holds a name, and false when none does.
func (b *builder) ownZone(n rota.Name) (rota.Name, bool) {
	for z := n; ; z = z.Parent() {
		if b.zones[z] || z == "." {
			return z, b.zones[z]
		}
	}
}

func (l *loader) build(root *node) *Config {
	b := &builder{
		loader: l, root: root, c: &Config{}, checks: map[string]entry{}, defined: map[string]entry{},
		publishers: map[string]*publisher{}, used: map[string]bool{}, places: map[rota.Name]place{}, found: map[*node]found{},
	}
	b.node()
	b.log()
	b.metrics()
	b.api()
	b.cluster()
	b.keys()
	zones := b.dns()
	b.vantage()
	for _, e := range words.entries(root.child("checks")) {
		b.checks[e.key] = e
	}
	for _, e := range words.entries(root.child("publish")) {
		b.defined[e.key] = e
	}
	names := make([]rota.Name, len(zones))
	for i, z := range zones {
		names[i] = z.Name
	}
	base := rota.Service{TTL: DefaultTTL, Safety: b.safety(root.child("safety"), rota.DefaultSafety())}
	b.readMap(defaultsKeys, root.get("defaults"), &base)
	b.discover(names, base)
	b.services(names, base)
	b.maintenance()
	b.ownership()
	b.receivers()
	b.unused()
	b.budgets()
	b.answers()
	b.crossZones(zones)
	slices.Sort(b.c.Places)
	b.c.Places = slices.Compact(b.c.Places)
	slices.SortFunc(b.c.Commands, slices.Compare[[]string])
	for _, name := range slices.Sorted(maps.Keys(b.publishers)) {
		b.c.Publishers = append(b.c.Publishers, b.publishers[name].Publisher)
	}
	return b.c
}

// textOr returns the text of a scalar, or def when there is none.
func textOr(n *node, def string) string {
	if n == nil || n.bad || n.kind != isScalar {
		return def
	}
	return n.text
}

func durationOr(n *node, def time.Duration) time.Duration {
	if n == nil || n.bad {
		return def
	}
	d, err := parseDuration(n.text)
	if err != nil {
		return def
	}
	return d
}

func boolOr(n *node, def bool) bool {
	if n == nil || n.bad {
		return def
	}
	v, err := parseBool(n.text)
	if err != nil {
		return def
	}
	return v
}

func intOr(n *node, def int) int {
	if n == nil || n.bad {
		return def
	}
	v, err := parseInteger(n.text, -1<<62, 1<<62)
	if err != nil {
		return def
	}
	return int(v)
}

func ttlOr(n *node, def uint32) uint32 {
	if n == nil || n.bad {
		return def
	}
	v, err := parseTTL(n.text)
	if err != nil {
		return def
	}
	return v
}

func percentOr(n *node, def float64) float64 {
	if n == nil || n.bad {
		return def
	}
	v, err := parsePercent(n.text)
	if err != nil {
		return def
	}
	return v
}

func nameOr(n *node, def rota.Name) rota.Name {
	if n == nil || n.bad {
		return def
	}
	v, err := parseName(n.text)
	if err != nil {
		return def
	}
	return v
}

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

// readMap reads a part of the configuration into v, which holds the defaults.
func (b *builder) readMap(fields []field, n *node, v any) { (&scope{b: b}).read(fields, []*node{n}, v) }

func (b *builder) node() {
	n := b.root.get("node")
	b.c.Node = Node{Name: b.o.HostName, DataDir: DefaultDataDir(b.o.Env), Sandbox: SandboxAuto}
	b.readMap(nodeKeys, n, &b.c.Node)
	b.c.Node.DataDir = files.DataDir(b.c.Node.DataDir)
	if b.c.Node.Name == "" {
		b.fail(b.root.at, "write node: {name: NAME}", "this machine has no host name, so the node has no name")
	}
	b.c.Node.Site = cmp.Or(b.c.Node.Site, b.c.Node.Name)
	if u := n.get("program_user"); u != nil && b.o.User != nil {
		if err := b.o.User(u.text); err != nil {
			b.warn(u.at, "", "node.program_user: %v", err)
		}
	}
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

func (b *builder) ownership() {
	o := b.root.get("ownership")
	owner, name := o.get("owner"), b.root.get("node").get("name")
	b.c.Ownership = Ownership{Registry: RegistryNone, Prefix: defaultPrefix}
	b.readMap(ownershipKeys, o, &b.c.Ownership)
	if b.c.Ownership.Owner == "" && b.c.Cluster.Election == Singleton {
		b.c.Ownership.Owner = b.c.Node.Name
	}
	n := len(url.QueryEscape(b.c.Ownership.Owner))
	switch {
	case b.c.Ownership.Registry == RegistryTXT && !ownerForm.MatchString(cmp.Or(b.c.Ownership.Owner, "x")):
		b.fail(cmp.Or(owner, name).placeOr(b.root.at), "write ownership: {owner: NAME}",
			"ownership: %q cannot be the owner in a registry's TXT record: want letters, digits, and . _ -", short(b.c.Ownership.Owner))
	case n <= maxOwner:
	case owner != nil:
		b.fail(owner.at, "", "ownership: owner takes %d bytes in the fence record, URL-encoded: want at most %d", n, maxOwner)
	case len(b.publishers) > 0:
		b.fail(name.placeOr(b.root.at), "write ownership: {owner: NAME}", "node: name is the owner, too, and takes %d bytes in the fence record, URL-encoded: want at most %d", n, maxOwner)
	}
	if b.c.Ownership.Registry == RegistryTXT {
		b.registryNames()
	}
}

// registryNames refuses services whose names leave no room for those of the registry's records.
func (b *builder) registryNames() {
	for v := range b.c.packed.Scan(nil) {
		kind := "aaaa"
		if v.Safety.Fallback != "" {
			kind = "cname"
		}
		_, err := rota.ParseName(b.c.Ownership.Prefix + kind + "-" + v.Name.String())
		if err != nil && slices.ContainsFunc(v.Publish, func(p string) bool { return p != rota.Embedded }) {
			at, _ := b.placeOf(v.Name)
			b.fail(at, "shorten the name or ownership.prefix, or leave the registry out", "service %q: the registry's record of it would have no valid name: %v", v.Name.Short(), err)
		}
	}
}

func (b *builder) log() {
	n := b.root.get("log")
	b.c.Log.Format = LogAuto
	b.readMap(logKeys, n, &b.c.Log)
	if b.c.Log.File != "" && b.c.Log.Format == LogJournald {
		b.fail(n.get("file").at, "", "log: file and format journald exclude each other")
	}
}

func (b *builder) metrics() {
	n := b.root.get("metrics")
	b.c.Metrics.Path = "/metrics"
	b.readMap(metricsKeys, n, &b.c.Metrics)
	if d := &b.c.Metrics.StatsD; d.Address != "" {
		d.Dialect, d.Prefix = cmp.Or(d.Dialect, "plain"), cmp.Or(d.Prefix, d.Compat, "rota")
	}
	p := n.get("prometheus").get("path")
	if text := b.c.Metrics.Path; strings.ContainsAny(text, "{} ?#%") || path.Clean(text) != strings.TrimSuffix(text, "/") {
		b.fail(p.at, "", "metrics: path %q: want a plain path such as /metrics", text)
	}
	for _, taken := range []string{"/", "/api", "/livez", "/readyz", "/health", "/healthz", "/dash", "/openapi.json"} {
		if b.c.Metrics.Path == taken || strings.HasPrefix(b.c.Metrics.Path, "/api/") {
			b.fail(p.at, "", "metrics: path %s is taken by the API", b.c.Metrics.Path)
			break
		}
	}
}

// defaultListen is where the API listens when the configuration does not say.
const defaultListen = "127.0.0.1:8080"

func (b *builder) api() {
	n := b.root.get("api")
	a := &b.c.API
	a.Listen = defaultListen
	b.readMap(apiKeys, n, a)
	if n.get("dashboard").get("anonymous") == nil {
		a.AnonymousLocal = isLoopback(a.Listen)
	}
	if a.TokensInClear() && n.get("tls") == nil {
		hint := "add tls: auto, and rota makes a certificate"
		if b.root.get("cluster").has("tls") {
			hint = "add tls: {cert: FILE, key: FILE}"
		}
		b.warn(n.at, hint, "api: tokens cross the network in the clear")
	}
}

func (b *builder) apiTLS(n *node, a *API) {
	a.AutoTLS = n.kind == isScalar
	switch {
	case !a.AutoTLS && b.certificate(n, apiTLSKeys, certificateUse{what: "api"}):
		b.readMap(apiTLSKeys, n, a)
	case a.AutoTLS && textOr(b.root.get("cluster").get("election"), "") == Kubernetes:
		b.fail(n.at, "write tls: {cert: FILE, key: FILE}", "api: tls: auto needs a disk, and replicas under a Lease have none")
	case a.AutoTLS && b.root.get("cluster").has("tls"):
		b.fail(n.at, "write tls: {cert: FILE, key: FILE}", "api: tls: auto is a certificate of the CA that rota makes for its cluster, and this cluster has another (cluster.tls)")
	}
}

func (b *builder) tokens(n *node) []Token {
	var out []Token
	seen := map[string]place{}
	for _, t := range withFaults(n) {
		var token Token
		b.readMap(tokenKeys, t, &token)
		if name := t.get("name"); name != nil {
			if at, twice := seen[name.text]; twice {
				b.fail(name.at, "", "token %q appears twice: first at %s", name.text, at.as(name.at))
			}
			seen[name.text] = name.at
		}
		if token.Token == (Secret{}) {
			continue
		}
		if problem, hint := headerTokenProblem(token.Token); problem != "" {
			b.fail(t.get("token").at, hint, "api: token %q: %s", token.Name, problem)
			continue
		}
		if bytes := len(token.Token.Reveal()); bytes < rota.MinToken && !b.o.NoSecrets {
			b.fail(t.get("token").at, "make one with `openssl rand -base64 24`", "api: token %q has %d bytes, want at least %d", token.Name, bytes, rota.MinToken)
		}
		out = append(out, token)
	}
	return out
}

func isLoopback(hostport string) bool {
	h, _, err := splitHostPort(hostport)
	if err != nil {
		return false
	}
	a, err := netip.ParseAddr(h)
	return h == "localhost" || err == nil && a.IsLoopback()
}

func (b *builder) openSecret(at place, path string) {
	b.warn(at, "chmod o-r", "%s can be read by everybody on this machine", path)
}

// secret reads what a secret names. It returns false when there is none or it was refused.
func (b *builder) secret(n *node) (Secret, bool) {
	if n == nil || n.bad {
		return Secret{}, false
	}
	if n.kind == isScalar && n.whole != "" {
		value, ok := b.secretValue(n.at, "env:"+n.whole, n.text)
		return rota.NewSecret(value, "env:"+n.whole), ok
	}
	if n.kind == isScalar {
		b.warn(n.at, "use {file: PATH}, {env: NAME} or {credential: NAME}", "a secret is written in the configuration itself")
		return rota.NewSecret(n.text, ""), true
	}
	form, v := b.form(n)
	if v == nil {
		return Secret{}, false
	}
	return b.secretFrom(v.at, form, v.text)
}

// form returns which of file, env and credential an object has, and its value, or nil when there is none or it was refused.
func (b *builder) form(n *node) (string, *node) {
	var given []string
	for _, f := range secretObject().fields {
		if n.has(f.key) {
			given = append(given, f.key)
		}
	}
	if len(given) != 1 {
		b.fail(n.at, "", "a secret needs one of {file: PATH}, {env: NAME} and {credential: NAME}")
		return "", nil
	}
	return given[0], n.get(given[0])
}

// secretFrom reads a secret of the form file, env or credential.
func (b *builder) secretFrom(at place, form, name string) (Secret, bool) {
	c, ok := b.content(at, "secret", form, name, maxSecret)
	if ok && form == "file" && c.others&forAll != 0 {
		b.openSecret(at, c.path)
	}
	if !ok || b.o.NoSecrets {
		return rota.NewSecret("", c.from), ok
	}
	value, ok := b.secretValue(at, c.from, string(c.text))
	return rota.NewSecret(value, c.from), ok
}

// secretValue returns the secret in the text of a place, and says when it takes only a part of the text.
func (b *builder) secretValue(at place, from, text string) (string, bool) {
	value, left, problem := rota.SecretValue(text)
	if problem != "" {
		b.fail(at, "", "secret %s %s", from, problem)
		return "", false
	}
	if left != "" {
		b.warn(at, "leave only the secret there; one that begins and ends with a quote itself needs a second pair", "secret %s is read without %s", from, left)
	}
	return value, true
}

// content is what is at a place.
type content struct {
	from   string      // file:PATH, env:NAME or credential:NAME
	path   string      // of a file or credential
	others fs.FileMode // see filesystem
	whole  []byte      // as it is, without a byte order mark; empty when secrets are left unread
	text   []byte      // without space round it
}

// content reads what is at a place of the form file, env or credential, at most limit bytes. It returns false when there is none or it
// was refused; what names it in messages.
func (b *builder) content(at place, what, form, name string, limit int) (content, bool) {
	c := content{from: form + ":" + name}
	switch form {
	case "file":
		c.path = within(at.src, name)
		c.from = "file:" + c.path
	case "credential":
		var ok bool
		if c.path, ok = b.credentialFile(name); !ok && !b.o.NoSecrets {
			b.fail(at, "create "+filepath.Join(unitFolder, name)+", add LoadCredential= to the unit, or use {file: PATH}", "credential %q: systemd passed no credentials to this process", name)
			return c, false
		}
	}
	if b.o.NoSecrets {
		return c, true
	}
	if form == "env" {
		v, ok := b.o.Env(name)
		whole, err := wholeText([]byte(v))
		text := bytes.TrimSpace(whole)
		switch {
		case err != nil:
			b.fail(at, "", "environment variable %s %v", name, err)
			return c, false
		case len(text) == 0:
			b.fail(at, "", "environment variable %s is %s", name, map[bool]string{true: "empty", false: "not set"}[ok])
			return c, false
		}
		c.whole, c.text = whole, text
		return c, true
	}
	raw, others, err := b.open(b.secretFile(c.path), limit)
	if err != nil {
		b.fail(at, b.credentialHint(c.path, "{credential: %s}", err), "%s %s: %v", what, c.path, err)
		return c, false
	}
	c.others = others
	if c.whole, err = wholeText([]byte(raw)); err != nil {
		b.fail(at, "", "%s %s %v", what, c.path, err)
		return c, false
	}
	if c.text = bytes.TrimSpace(c.whole); len(c.text) == 0 {
		b.fail(at, "", "%s %s is empty", what, c.path)
		return c, false
	}
	return c, true
}

// safety reads a safety map on top of another.
func (b *builder) safety(n *node, base rota.Safety) rota.Safety {
	if n == nil {
		return base
	}
	s := base
	b.readMap(safetyKeys, n, &s)
	cname := n.get("fallback").get("cname")
	if cname != nil && s.Fallback != "" {
		b.pointsWell(cname.at, "the fallback", s.Fallback, "")
	}
	switch {
	case s.OnAllDown == rota.OnAllDownFallback && s.Fallback == "" && !n.has("fallback"):
		b.fail(cmp.Or(n.get("on_all_down"), n).at, "", "on_all_down: fallback needs fallback: {cname: NAME}")
	case s.OnAllDown != rota.OnAllDownFallback && cname != nil:
		b.warn(cname.at, "write on_all_down: fallback", "fallback is never answered: on_all_down is %s", s.OnAllDown)
		s.Fallback = ""
	case s.OnAllDown != rota.OnAllDownFallback:
		s.Fallback = ""
	}
	return s
}
