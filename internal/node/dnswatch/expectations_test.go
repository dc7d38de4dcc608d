package dnswatch

import (
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/witness"
)

// newWatch returns a Watch with the publishers and the name server of a configuration. None of them runs.
func newWatch(t *testing.T, format string, args ...any) (*Watch, *config.Config) {
	t.Helper()
	cfg, err := config.Parse("rota.yaml", fmt.Appendf(nil, format, args...), build.WithKinds(config.Options{}))
	if err != nil {
		t.Fatal(err)
	}
	built, err := build.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	log, now := slog.New(slog.DiscardHandler), Current{Config: cfg}
	for i, p := range cfg.Publishers {
		now.Publishers = append(now.Publishers, publish.New(publish.Options{
			Name: p.Name, Backend: built.Backends[i], DryRun: p.DryRun, Owner: func() string { return "test" }, Log: log,
		}))
	}
	o := nameserver.Options{Listen: cfg.DNS.Listen, State: func() *state.State { return new(state.State) }}
	for _, z := range cfg.DNS.Zones {
		o.Zones = append(o.Zones, nameserver.Zone{Name: z.Name, SOA: z.SOA(), Records: z.Answers()})
	}
	server, err := nameserver.New(o)
	if err == nil {
		err = server.Listen()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Run(lifecycle.Ended) }) // closes the sockets
	return New(Options{Log: log, Witness: witness.Options{Log: log}, DNS: server, Current: func() Current { return now }}), cfg
}

// The witness watches the zones of all publishers with a proof that were not released, the records of registered hosts,
// and this node's own zones.
func TestSubjects(t *testing.T) {
	w, cfg := newWatch(t, `node: {name: a, data_dir: %q}
api: {listen: ""}
dns: {listen: "127.0.0.1:0", zones: {example.test: {ns: [ns.example.net]}}}
keys: {rota: {file: %q}}
publish:
  bind: {type: rfc2136, servers: ["127.0.0.1:1"], key: rota, zone: example.test, proof: {within: 30s}}
  dry: {type: rfc2136, servers: ["127.0.0.1:1"], key: rota, zone: example.test, dry_run: true}
  quiet: {type: rfc2136, servers: ["127.0.0.1:1"], key: rota, zone: example.test, proof: off}
services: {www.example.test: {endpoints: [192.0.2.1, 192.0.2.2], publish: [bind, dry, quiet, dns]}}
`, t.TempDir(), peers.KeyFile(t))
	spec := cfg.Spec
	spec.Services = cfg.Services.Services()
	spec.Registers = []rota.RegisterTemplate{{
		Name: "vm", HostName: "{id}-{service}-{env}", ServiceName: "{service}.example.test", HostRecord: "{host}.example.test", HostZone: "example.test.",
		HostPublish: []string{"bind", rota.Embedded}, Service: rota.Service{TTL: 60, Publish: []string{"bind"}, Safety: rota.DefaultSafety()},
		Endpoint: rota.Endpoint{Weight: 1},
	}}
	st := &state.State{}
	apply := func(e state.Event) {
		t.Helper()
		e.Index, e.At = st.Index()+1, time.Unix(1e9+int64(st.Index()), 0)
		next, err := st.Apply(e)
		if err != nil {
			t.Fatal(err)
		}
		st = next
	}
	apply(state.Event{Kind: state.EventSpec, Spec: &spec})
	apply(state.Event{Kind: state.EventRegister, Registrations: []rota.Registration{{Template: "vm", Host: "x1-db-prod", Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.77")}}}})
	f := &dnsExpectations{watch: w, last: map[publishedKey]rota.RRset{}, zones: map[string][]rota.Name{}, began: time.Now()}
	f.addZone("bind", "example.test.")
	shown := func() map[string]witness.Expect {
		out := map[string]witness.Expect{}
		for _, s := range f.subjects(st, w.o.Current()) {
			for _, e := range s.Expects {
				out[s.Publisher+" "+e.String()] = e
			}
			for _, k := range s.Keys {
				out[s.Publisher+" "+k.String()] = s.Expect(k)
			}
			if s.Own { // it listens on a loopback address only, so no delegation can lead to it
				t.Errorf("the parent of %s would be asked", s.Zone)
			}
			if s.Publisher == "bind" && (s.Within != 30*time.Second || !slices.Equal(s.Origins, []string{"127.0.0.1:1"})) {
				t.Errorf("subject: %+v", s)
			}
		}
		return out
	}
	got := shown()
	for _, key := range []string{"bind www.example.test A", "dns www.example.test A", "bind x1-db-prod.example.test A", "dns x1-db-prod.example.test A"} {
		e, ok := got[key]
		if service := strings.Contains(key, "www"); !ok || service != (len(e.Known) > 0) || e.Some != (key == "dns www.example.test A") {
			t.Errorf("%s: %+v of %v", key, e, slices.Sorted(maps.Keys(got)))
		}
	}
	for key := range got {
		if strings.HasPrefix(key, "dry") || strings.HasPrefix(key, "quiet") {
			t.Errorf("%s is watched", key)
		}
	}
	apply(state.Event{Kind: state.EventInstruct, Actor: "a person", Reason: "moves", Instruction: &state.Instruction{Verb: state.VerbRelease, Publisher: "bind", Zone: "example.test."}})
	if got := shown(); len(got) != 2 {
		t.Errorf("after the zone was given up %v are watched, want what this node answers", slices.Sorted(maps.Keys(got)))
	}
}

// Of an event that changes the answers of very many services, only some are followed.
func TestOnlySomeOfManyChangesAreFollowed(t *testing.T) {
	const services = maxFollowedAnswers + 100
	text := `node: {name: a, data_dir: %q}
dns: {listen: "127.0.0.1:0", zones: {example.test: {ns: [ns.example.net]}}}
services:
`
	for i := range services {
		text += fmt.Sprintf("  s%04d.example.test: {endpoints: [192.0.2.1]}\n", i)
	}
	w, cfg := newWatch(t, text, t.TempDir())
	spec := cfg.Spec
	spec.Services = cfg.Services.Services()
	before, event := new(state.State), state.Event{Index: 1, At: time.Unix(1e9, 0), Kind: state.EventSpec, Spec: &spec}
	st, err := before.Apply(event)
	if err != nil {
		t.Fatal(err)
	}
	w.o.Committed = func() *state.State { return st }
	moved := explain.Transitions(before, st)
	e := &dnsExpectations{watch: w, last: map[publishedKey]rota.RRset{}, zones: map[string][]rota.Name{}}
	followed := len(e.changes(event, moved))
	if len(moved) != services || followed != maxFollowedAnswers || !e.someNotFollowed {
		t.Errorf("%d of %d changes are followed, want %d of %d", followed, len(moved), maxFollowedAnswers, services)
	}
}

// A name whose alias is replaced by addresses existed before.
func TestHadAlias(t *testing.T) {
	alias := rota.RRset{Name: "a.example.org.", Type: rota.TypeCNAME, Data: []string{"b.example.org."}}
	none := rota.RRset{Name: alias.Name, Type: alias.Type}
	leaves, comes := []rota.Change{{Old: alias, New: none}}, []rota.Change{{Old: none, New: alias}}
	if !hadAlias(leaves, "a.example.org.") || hadAlias(comes, "a.example.org.") || hadAlias(leaves, "b.example.org.") {
		t.Error("an alias that leaves is not told from others")
	}
}

// The witness learns when a person switches the proxy of a name on or off.
func TestProxiedNamesFollowTheAPI(t *testing.T) {
	const name = "www.example.test."
	zone := publishedZone{"cf", "example.test."}
	www := proxiedNames{name: true}
	f := &dnsExpectations{proxied: map[publishedZone]proxiedNames{}}
	for _, step := range []struct {
		what             string
		read             proxiedNames
		proxied, changed bool
	}{
		{"not read yet", nil, true, false},
		{"read", proxiedNames{}, false, true},
		{"switched on", www, true, true},
		{"read again", maps.Clone(www), true, false},
		{"only another name", proxiedNames{"api.example.test.": true}, false, true},
		{"not read in a new term", nil, false, false},
	} {
		f.zonesChanged = false
		f.setProxied(zone, step.read)
		if got := f.proxied[zone].has(name); got != step.proxied || f.zonesChanged != step.changed {
			t.Errorf("%s: proxied %v, changed %v", step.what, got, f.zonesChanged)
		}
	}
}
