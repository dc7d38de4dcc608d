package config

import (
	"cmp"
	"fmt"
	"iter"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/config/tsigkey"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/resolve"
	"github.com/rota-dns/rota/internal/util/text"
)

// Publisher keeps records true in one DNS.
type Publisher struct {
	Name string
	Type string // the word under type, such as "rfc2136"

	Site       string        // it gets the answer for the clients of this site; empty: for those of default
	DryRun     bool          // nothing is written
	MinGap     time.Duration // between two writes to one zone
	ReadEvery  time.Duration // between looks at a zone that is as it should be
	MaxRecords int           // of one name and type; no service that names it has more
	MinTTL     uint32        // seconds; what is wanted with less is published with this
	Zones      []rota.Name   // that it keeps, sorted; empty: found by asking
	Proof      Proof
	User       string // who its programs run as; empty: who rota runs as
	Keys       []Key  // TSIG: the one that signs, and an older one for servers that do not know it yet; empty: unsigned

	ReadEveryWritten bool // then the zone is not read more often while an endpoint is kept out of it

	WithoutLeader rota.WithoutLeader // as written; empty: failover if the type allows that
	AloneReadGap  time.Duration      // as in settings.PublisherKind

	Settings settings.Publisher // that only publishers of this type have; internal/provider/all makes a backend of them
}

// WritesAlone reports whether each of two voters writes to this DNS while they have no leader.
func (p Publisher) WritesAlone() bool {
	return p.CanWriteAlone() && p.WithoutLeader != rota.WithoutLeaderKeep
}

// CanWriteAlone reports whether the type of the publisher allows that.
func (p Publisher) CanWriteAlone() bool { return p.AloneReadGap > 0 }

// routing returns the settings of a publisher whose DNS answers by area and weight itself, or nil.
func (p *Publisher) routing() settings.Routing {
	if r, ok := p.Settings.(settings.Routing); ok && r.Routes() {
		return r
	}
	return nil
}

// writesWeights reports whether the DNS of a publisher gets the weights of a service. Its records have an area or a weight, never both.
func (p *Publisher) writesWeights(v *rota.Service) bool {
	return p.routing() != nil && !hasPlace(v) && v.Policy.Pick != rota.PickRotate
}

// Proof says how it is proven from outside that what was written is answered.
type Proof struct {
	Off       bool          // not at all; then the rest is empty
	Servers   []string      // host:port; empty: every address of every name server of the zone
	Resolvers []string      // host:port, asked where the name servers are; empty: the machine's
	Within    time.Duration // after this it is an alarm
	Every     time.Duration // between looks at a zone in which nothing changes
}

// Primaries returns the name servers to which a publisher sends dynamic updates, as host:port. Other publishers have none.
func (p *Publisher) Primaries() []string {
	if s, ok := p.Settings.(settings.Updater); ok {
		return s.Primaries()
	}
	return nil
}

// Lost returns the settings of a service that have no effect in the DNS of the publisher.
func (p *Publisher) Lost(v *rota.Service) []string {
	return needsChoice(v, p.writesWeights(v) || hasSRV(v), p.routing() != nil || p.Site != "")
}

// publisher is a Publisher with where it was made.
type publisher struct {
	Publisher
	url  string // of a publisher that a service wrote as a URL
	kind settings.PublisherKind
}

// publisherBuilder reads each publisher when something uses it for the first time.
type publisherBuilder struct {
	*input
	defined map[string]syntax.Entry // under publish
	inUse   map[string]*publisher   // by name
	keys    keyring
	user    string // who programs run as
}

// all returns the publishers that are in use, and the others, sorted by name. It judges the others too, but warns of nothing in them.
func (b *publisherBuilder) all() (inUse, idle []Publisher) {
	b.DropWarnings(func() {
		for _, name := range sortedKeys(b.defined) {
			e := b.defined[name]
			if b.inUse[name] == nil && kindOfPublisher(b.o.Publishers, textOr(e.Value.Get("type"), "")).New != nil {
				idle = append(idle, b.readPublisher(e).Publisher)
			}
		}
	})
	for _, name := range sortedKeys(b.inUse) {
		inUse = append(inUse, b.inUse[name].Publisher)
	}
	return inUse, idle
}

// of yields the publishers of a service, without rota's own name server.
func (b *publisherBuilder) of(v *rota.Service) iter.Seq[*publisher] {
	return func(yield func(*publisher) bool) {
		for _, name := range v.Publish {
			if p := b.inUse[name]; p != nil && !yield(p) {
				return
			}
		}
	}
}

// readPublisher reads a publisher that is defined under publish. It returns nil when its type is wrong or not supported yet.
func (b *publisherBuilder) readPublisher(e syntax.Entry) *publisher {
	t := e.Value.Get("type")
	if t == nil {
		return nil
	}
	k := kindOfPublisher(b.o.Publishers, t.Text)
	if k.New == nil {
		b.Fail(t.At, "", "publisher %q: type %s is not supported yet", short(e.Key), t.Text)
		return nil
	}
	p := newPublisher(k)
	p.Name, p.User = e.Key, b.user
	if k.Unseen {
		p.Proof = Proof{Off: true}
	}
	b.readMap(commonPublisherKeys, e.Value, p)
	p.ReadEveryWritten = e.Value.Get("read_every") != nil
	keys := publisherKeys{kind: k, p: &p.Publisher, keys: b.keys}
	p.Settings.Keys(&keys)
	keys.read(b.reader(p, e.Value, e.At))
	if p.Site != "" && p.routing() != nil {
		b.Fail(e.Value.Get("site").At, "remove one of them", "publisher %q has both site and routing, with which it gets the answers for all sites", p.Name)
	}
	if p.WithoutLeader == rota.WithoutLeaderFailover && !p.CanWriteAlone() {
		b.Fail(e.Value.Get("without_leader").At, "remove it, and run three nodes",
			"publisher %q: without_leader: failover needs one DNS for both nodes that refuses outdated writes, which type %s does not offer", p.Name, p.Type)
	}
	return p
}

// reader returns what reads the declared keys of a publisher from a map.
func (b *publisherBuilder) reader(p *publisher, n *syntax.Node, at syntax.Place) *settingsReader {
	return &settingsReader{in: b.input, n: n, at: at, what: fmt.Sprintf("publisher %q", p.Name)}
}

// newPublisher returns a publisher with the defaults of its kind.
func newPublisher(k settings.PublisherKind) *publisher {
	return &publisher{kind: k, Publisher: Publisher{
		Type: k.Type, MinGap: cmp.Or(k.MinGap, defaultMinGap), ReadEvery: cmp.Or(k.ReadEvery, defaultReadEvery), AloneReadGap: k.AloneReadGap,
		MaxRecords: cmp.Or(k.MaxRecords, defaultMaxRecords), MinTTL: k.MinTTL, Proof: DefaultProof(), Settings: k.New(),
	}}
}

// publisherNode writes a publisher for Effective; named gives the names of keys.
func publisherNode(p Publisher, named func([]Key) []string) *mapping {
	keys := publisherKeys{p: &p, named: named}
	p.Settings.Keys(&keys)
	return keys.show(mapOf("type", p.Type)).write(commonPublisherKeys, &publisher{Publisher: p})
}

// DefaultProof is how a zone is looked at from outside when the configuration does not say.
func DefaultProof() Proof { return Proof{Within: 2 * time.Minute, Every: 5 * time.Minute} }

// readProof reads how a publisher's work is looked at from outside.
func readProof(in *input, n *syntax.Node, p *publisher) {
	switch {
	case p.kind.Unseen && n.Kind == syntax.Map:
		in.Fail(n.At, "remove it", "publisher %q: no name server answers what a publisher of type %s keeps: there can be no propagation check", p.Name, p.Type)
	case n.Kind == syntax.Map:
		in.readMap(proofKeys, n, p)
	default: // off
		p.Proof = Proof{Off: true}
	}
}

// proofServers reads who is asked from outside; auto is nobody in particular. what is server or resolver.
func proofServers(r *syntax.Report, n *syntax.Node, p *publisher, what string) []string {
	at := elements(n)
	if len(at) == 1 && at[0].Text == "auto" {
		return nil
	}
	for _, s := range at {
		if what == "server" && s.Text == "auto" {
			r.Fail(s.At, "", "publisher %q: proof: auto cannot be combined with other values", p.Name)
		}
	}
	return serverAddresses(r, at, fmt.Sprintf("publisher %q: proof: %s", p.Name, what))
}

// serverAddresses reads HOST:PORT of name servers, each once.
func serverAddresses(r *syntax.Report, at []*syntax.Node, what string) []string {
	var out []string
	for _, s := range at {
		address, err := parseServer(s.Text, "53")
		switch {
		case err != nil: // refused before
		case slices.Contains(out, address):
			r.Fail(s.At, "", "%s %s appears twice", what, address)
		default:
			out = append(out, address)
		}
	}
	return out
}

// use returns the publisher that a service names or writes as a URL, or nil after a problem.
func (b *publisherBuilder) use(use *syntax.Node) *publisher {
	if strings.Contains(use.Text, "://") {
		return b.publisherURL(use)
	}
	b.uses("publisher", use.Text)
	if p := b.inUse[use.Text]; p != nil {
		return p
	}
	e, ok := b.defined[use.Text]
	if !ok {
		if b.OnlyCounted() {
			return nil
		}
		known := append(sortedKeys(b.defined), rota.Embedded)
		hint := didYouMean(use.Text, known)
		if hint == "" {
			hint = "defined are: " + humanize.Names(known, maxSuggested)
		}
		b.Fail(use.At, hint, "unknown publisher %q", short(use.Text))
		return nil
	}
	p := b.readPublisher(e)
	if p != nil {
		b.inUse[e.Key] = p
	}
	return p
}

// limits refuses what the DNS behind a publisher would refuse, and says what it would change.
func (b *publisherBuilder) limits(v *rota.Service, p *publisher, at *syntax.Node, named bool) {
	zone, inside := rota.LongestZone(v.Name, p.Zones)
	switch {
	case len(p.Zones) == 0:
		zone = v.Zone
	case named && !inside && len(p.Zones) == 1:
		b.Fail(at.At, "", "service %q is not in zone %s of publisher %q", v.Name.Short(), p.Zones[0].Short(), p.Name)
	case named && !inside:
		b.Fail(at.At, "", "service %q is in none of the zones of publisher %q (%s)", v.Name.Short(), p.Name, zoneList(p.Zones))
	case v.Zone != "" && !slices.Contains(p.Zones, v.Zone):
		b.Fail(at.At, "", "service %q is in zone %s, and publisher %q keeps zone %s", v.Name.Short(), v.Zone.Short(), p.Name, zoneList(p.Zones))
	}
	if named && v.Name == zone && !p.kind.ApexCNAME {
		if flattenAliases(v); hasFallback(v) {
			b.Fail(at.At, noCNAME, "service %q is the zone's own name, which has SOA and NS and can be no CNAME (%s)", v.Name.Short(), cnameKey(v))
		}
	}
	if named {
		b.raised(fmt.Sprintf("service %q", v.Name.Short()), v.TTL, p, at)
	}
	var four, six int
	for _, e := range v.Endpoints {
		switch {
		case e.Address.Zone() != "":
		case e.Address.Is4():
			four++
		default:
			six++
		}
	}
	if n := min(four+six, rota.MaxAnswer); hasSRV(v) && n > p.MaxRecords && !slices.Contains(p.kind.Lacks, rota.TypeSRV) {
		b.Fail(at.At, "split the service", "service %q has %d SRV records and publisher %q takes %d (max_records)", v.Name.Short(), n, p.Name, p.MaxRecords)
	}
	for _, f := range []struct {
		n int
		t rota.Type
	}{{four, rota.TypeA}, {six, rota.TypeAAAA}} {
		if n := min(f.n, v.Policy.MaxInAnswer()); n > p.MaxRecords {
			b.Fail(at.At, fmt.Sprintf("split the service, or write policy: {answers: %d}", p.MaxRecords),
				"service %q has %d %s records and publisher %q takes %d (max_records)", v.Name.Short(), n, f.t, p.Name, p.MaxRecords)
		}
	}
}

// raised warns of a TTL that a publisher replaces because its DNS takes none as small, and refuses one that its DNS refuses.
func (b *publisherBuilder) raised(what string, ttl uint32, p *publisher, at *syntax.Node) {
	switch {
	case ttl < p.MinTTL:
		least := formatDuration(time.Duration(p.MinTTL) * time.Second)
		b.Warn(at.At, "write ttl: "+least, "%s will be published with a TTL of at least %s by publisher %q: %s takes no less", what, least, p.Name, p.Type)
	case p.kind.MaxTTL > 0 && ttl > p.kind.MaxTTL:
		b.Fail(at.At, "write ttl: "+formatDuration(time.Duration(p.kind.MaxTTL)*time.Second), "%s has TTL %s, and publisher %q refuses it: %s takes no more than %s",
			what, formatDuration(time.Duration(ttl)*time.Second), p.Name, p.Type, formatDuration(time.Duration(p.kind.MaxTTL)*time.Second))
	}
}

// settingsReader reads the values of declared keys from the map of one publisher or receiver.
type settingsReader struct {
	in   *input
	n    *syntax.Node
	at   syntax.Place // of a problem that belongs to no key
	what string       // begins each message
}

func (r *settingsReader) fail(at syntax.Place, hint, format string, args ...any) {
	r.in.Fail(at, hint, "%s: %s", r.what, fmt.Sprintf(format, args...))
}

func (r *settingsReader) warn(at syntax.Place, hint, format string, args ...any) {
	r.in.Warn(at, hint, "%s: %s", r.what, fmt.Sprintf(format, args...))
}

func (r *settingsReader) bool(key string) bool { return boolOr(r.n.Get(key), false) }

func (r *settingsReader) path(key string) string {
	if v := r.n.Get(key); v != nil {
		return v.At.Path(v.Text)
	}
	return ""
}

// secret reads a secret; the grammar has said when there is none.
func (r *settingsReader) secret(key string) Secret {
	s, _ := r.in.secret(r.n.Get(key))
	return s
}

// token reads a secret that is sent in a header of HTTP.
func (r *settingsReader) token() Secret {
	s := r.secret("token")
	if problem, hint := headerTokenProblem(s); problem != "" {
		r.fail(r.n.Get("token").At, hint, "%s", problem)
	}
	return s
}

// account reads what names an account: a secret's forms are taken, and plain text is nothing to warn of.
func (r *settingsReader) account(key string) Secret {
	if v := r.n.Get(key); v != nil && v.Kind == syntax.Scalar {
		return text.NewSecret(v.Text, "")
	}
	return r.secret(key)
}

// proxy reads by which proxy an API is reached. With a password it is a secret.
func (r *settingsReader) proxy() Secret {
	n := r.n.Get("proxy")
	if n == nil {
		return Secret{}
	}
	if api := r.n.Get("url"); n.Text != settings.NoProxy && api != nil && strings.HasPrefix(api.Text, "http://") {
		r.fail(n.At, "remove proxy", "proxy leads to APIs by https only, and this one is reached by plain HTTP")
	}
	if u, err := url.Parse(n.Text); n.Kind == syntax.Scalar && (err != nil || u.User == nil) {
		return text.NewSecret(n.Text, "")
	}
	s, ok := r.in.secret(n)
	if ok && s.Reveal() != "" && parseProxy(s.Reveal()) != nil {
		r.fail(n.At, "", "proxy: %s", parseProxy(s.Reveal()))
	}
	return s
}

// url reads where an API listens. What goes there holds secrets or moves names: it is encrypted, or does not leave this machine.
// encrypted: there is no way to say that it is to be in the clear all the same.
func (r *settingsReader) url(def string, encrypted bool) string {
	n := r.n.Get("url")
	if n == nil {
		return def
	}
	u, err := url.Parse(n.Text)
	if err != nil {
		return ""
	}
	insecure := r.bool("insecure")
	switch {
	case u.Scheme == "https" && insecure:
		r.warn(r.n.Get("insecure").At, "remove insecure", "insecure has no effect with an https URL")
	case u.Scheme == "https" || resolve.IsLoopback(u.Hostname()):
	case insecure:
		r.warn(n.At, "use https", "its requests, secrets included, cross the network in the clear")
	case encrypted:
		r.fail(n.At, "use https", "its requests cross the network in the clear, and the answers could be forged")
	default:
		r.fail(n.At, "use https, or write insecure: true", "its requests, secrets included, would cross the network in the clear")
	}
	if u.RawQuery != "" || strings.HasSuffix(n.Text, "?") {
		r.fail(n.At, "", "url has a query: want scheme, host and path")
	}
	return strings.TrimSuffix(n.Text, "/")
}

// command reads a program and its arguments.
func (r *settingsReader) command(key string) []string {
	var out []string
	for i, w := range elements(r.n.Get(key)) {
		if i == 0 {
			if err := program(w.Text); err != nil {
				r.fail(w.At, "", "%s: %v", key, err)
				return nil
			}
		}
		out = append(out, w.Text)
	}
	return out
}

// publisherURL makes a publisher of TYPE://SERVER[:PORT][,SERVER…]/[ZONE][?key=KEY&…], where KEY is file:PATH, env:NAME, credential:NAME or the
// name of a key. The types that can be written so say it by their URLKeys.
func (b *publisherBuilder) publisherURL(n *syntax.Node) *publisher {
	scheme, rest, _ := strings.Cut(n.Text, "://")
	k := kindOfPublisher(b.o.Publishers, scheme)
	if k.URLKeys == nil {
		var schemes []string
		for _, k := range b.o.Publishers {
			if k.URLKeys != nil {
				schemes = append(schemes, k.Type)
			}
		}
		hint := didYouMean(scheme, schemes)
		if k.New != nil {
			hint = fmt.Sprintf("define one under publish: {NAME: {type: %s, …}} and write its name here", k.Type)
		}
		b.Fail(n.At, hint, "publish URL: %q is none of the schemes: want %s://SERVER/ZONE?key=…", short(scheme), humanize.OneOf(schemes))
		return nil
	}
	rest, query, _ := strings.Cut(rest, "?")
	servers, zone, _ := strings.Cut(rest, "/")
	if strings.Contains(servers, "@") {
		b.Fail(n.At, "write ?key=file:PATH", "publish URL: a name server takes no user and password")
		return nil
	}
	p := newPublisher(k)
	p.url, p.User = n.Text, b.user
	given := &syntax.Node{At: n.At, Kind: syntax.Map} // what the URL says, as keys of a publisher
	keys := publisherKeys{kind: k, p: &p.Publisher, keys: b.keys}
	p.Settings.Keys(&keys)
	ok := true
	refuse := func(hint, format string, args ...any) {
		ok = false
		b.Fail(n.At, hint, "publish URL: "+format, args...)
	}
	list := &syntax.Node{At: n.At, Kind: syntax.List}
	var addresses []string
	for s := range strings.SplitSeq(servers, ",") {
		server, err := parseServer(s, "53")
		if err != nil {
			refuse("", "%v", err)
			continue
		}
		if !slices.Contains(addresses, server) {
			addresses = append(addresses, server)
			list.Items = append(list.Items, &syntax.Node{At: n.At, Kind: syntax.Scalar, Text: server})
		}
	}
	given.Entries = append(given.Entries, syntax.Entry{Key: "servers", At: n.At, Value: list})
	if zone = strings.TrimSuffix(zone, "/"); zone != "" && zone != "auto" {
		z, err := parseName(zone)
		if err != nil {
			refuse("", "%v", err)
		}
		p.Zones = []rota.Name{z}
	}
	p.Name = urlName(addresses, p.Zones)
	key, algorithm, keyName, weak := "", "", "", false
	if query != "" {
		for part := range strings.SplitSeq(query, "&") {
			name, v, _ := strings.Cut(part, "=")
			value, err := url.PathUnescape(v)
			if err != nil {
				refuse("", "%s is malformed", name)
				continue
			}
			switch name {
			case "key":
				key = value
			case "algorithm":
				if algorithm = value; tsigkey.CanonicalAlgorithm(value) == "" {
					refuse(didYouMean(value, tsigkey.Algorithms()), "algorithm %q: want %s", short(value), humanize.OneOf(tsigkey.Algorithms()))
				}
			case "name":
				keyName = value
			case "allow_weak":
				if weak, err = parseBool(value); err != nil {
					refuse("", "allow_weak: %v", err)
				}
			case "dry_run":
				if p.DryRun, err = parseBool(value); err != nil {
					refuse("write dry_run=true", "dry_run: %v", err)
				}
			case "without_leader":
				p.WithoutLeader = rota.WithoutLeader(value)
				if p.WithoutLeader != rota.WithoutLeaderFailover && p.WithoutLeader != rota.WithoutLeaderKeep {
					refuse("", "without_leader %q: want failover or keep", short(value))
				}
			case "max_records":
				v, err := parseInteger(value, 1, 4000)
				if err != nil {
					refuse("", "max_records: %v", err)
				}
				p.MaxRecords = int(v)
			default:
				if !slices.Contains(k.URLKeys, name) {
					refuse(didYouMean(name, slices.Concat([]string{"key", "algorithm", "name", "allow_weak", "dry_run", "max_records", "without_leader"}, k.URLKeys)), "unknown parameter %q", short(name))
					continue
				}
				words := keys.words(name)
				if len(words) == 0 { // the key is a switch
					words = []string{"true", "false"}
				}
				if !slices.Contains(words, value) {
					refuse(didYouMean(value, words), "%s %q: want %s", name, short(value), humanize.OneOf(words))
				}
				given.Entries = append(given.Entries, syntax.Entry{Key: name, At: n.At, Value: &syntax.Node{At: n.At, Kind: syntax.Scalar, Text: value}})
			}
		}
	}
	keys.r = b.reader(p, given, n.At)
	for _, one := range keys.all {
		if v := given.Get(one.key); v != nil {
			one.read(v)
		}
	}
	for _, known := range b.inUse {
		if known.url == n.Text {
			b.uses("publisher", n.Text+" as "+known.Name)
			return known
		}
	}
	if key != "" {
		signs, read := b.urlKey(n.At, key, tsigkey.Key{Name: keyName, Algorithm: algorithm}, weak)
		ok = ok && read
		if read {
			p.Keys = []Key{*signs}
		}
	}
	if !ok {
		return nil
	}
	if key == "" {
		b.Warn(n.At, "add ?key=file:PATH", "publisher %s sends its updates unsigned", p.Name)
	}
	for i, plain := 2, p.Name; b.inUse[p.Name] != nil || b.defined[p.Name].Value != nil; i++ {
		p.Name = fmt.Sprintf("%s#%d", plain, i)
	}
	b.inUse[p.Name] = p
	b.uses("publisher", n.Text+" as "+p.Name)
	return p
}

// urlName names a publisher that was written as a URL: its first server, without the port when that is 53, and its zone.
func urlName(servers []string, zones []rota.Name) string {
	name := ""
	if len(servers) > 0 {
		name = strings.TrimSuffix(servers[0], ":53")
	}
	if len(zones) > 0 {
		name += "/" + zones[0].Short()
	}
	return name
}

// urlKey reads the key of a publish URL. What is no form of a reference is not repeated: it may be the secret itself.
func (b *publisherBuilder) urlKey(at syntax.Place, key string, want tsigkey.Key, weak bool) (*Key, bool) {
	form, name, isForm := strings.Cut(key, ":")
	if isForm && slices.Contains([]string{"file", "env", "credential"}, form) && name != "" {
		s, ok := b.secretFrom(at, form, name)
		k, ok := buildKey(b.input, at, s, want, keyRules{whole: want.Name == "" && form == "file", weak: weak, unread: !ok})
		return &k, ok
	}
	if k, ok := b.keys.valid[key]; ok {
		return &k, true
	}
	var known []string
	for _, e := range words.entries(b.keys.defined) {
		if e.Key == key {
			return nil, false
		}
		known = append(known, e.Key)
	}
	hint := didYouMean(key, known)
	b.Fail(at, hint, "publish URL: key= needs file:PATH, env:NAME, credential:NAME or the name of a key under keys")
	return nil, false
}
