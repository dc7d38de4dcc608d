package node

import (
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/witness"
)

// A publisher that has not read its zone yet is not compared. One that found it empty is.
func TestWasRead(t *testing.T) {
	s := publish.Status{Zones: []publish.ZoneStatus{{Zone: "example.test."}, {Zone: "a.example.test.", Records: []rota.RRset{}}}}
	for name, want := range map[rota.Name]bool{"www.example.test.": false, "www.a.example.test.": true, "www.example.net.": false} {
		if got := wasRead(s, name); got != want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// The witness watches the zones of all publishers with a proof that were not released, the records of registered hosts,
// and this node's own zones.
func TestSubjects(t *testing.T) {
	cfg := parsed(t, `node: {name: a, data_dir: %q}
api: {listen: ""}
dns: {listen: "127.0.0.1:0", zones: {example.test: {ns: [ns.example.net]}}}
keys: {rota: {file: %q}}
publish:
  bind: {type: rfc2136, servers: ["127.0.0.1:1"], key: rota, zone: example.test, proof: {within: 30s}}
  dry: {type: rfc2136, servers: ["127.0.0.1:1"], key: rota, zone: example.test, dry_run: true}
  quiet: {type: rfc2136, servers: ["127.0.0.1:1"], key: rota, zone: example.test, proof: off}
services: {www.example.test: {endpoints: [192.0.2.1, 192.0.2.2], publish: [bind, dry, quiet, dns]}}
`, t.TempDir(), peers.KeyFile(t))
	n, err := New(cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.own.Load().raft.Close() })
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
	f := &dnsExpectations{watch: n.dnsWatch, last: map[publishedKey]rota.RRset{}, zones: map[string][]rota.Name{}, began: time.Now()}
	f.addZone("bind", "example.test.")
	shown := func() map[string]witness.Expect {
		out := map[string]witness.Expect{}
		for _, s := range f.subjects(st, n.current.Load()) {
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

// Of an event that changes the answers of very many services, only some are followed. The witness knows the expected answers of the others, too.
func TestChangesOfManyAnswers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, f *fleet) {
		const services = maxFollowedAnswers + 100
		f.begin(1, func(int) string {
			text := "services:\n"
			for i := range services {
				text += fmt.Sprintf("  s%04d.example.test: {endpoints: [192.0.2.1]}\n", i)
			}
			return text
		})
		n := f.members[0].Node
		e := &dnsExpectations{watch: n.dnsWatch, last: map[publishedKey]rota.RRset{}, zones: map[string][]rota.Name{}}
		followed := 0
		for _, r := range n.mode.Records(0, 0) {
			if len(r.Transitions) == services {
				followed = len(e.changes(r.Event, r.Transitions))
			}
		}
		if followed != maxFollowedAnswers || !e.someNotFollowed {
			t.Errorf("%d of %d changes are followed, want %d", followed, services, maxFollowedAnswers)
		}
		for _, name := range []rota.Name{"s0000.example.test.", "s1099.example.test."} {
			f.await(string(name)+" has the expected answer", func() bool {
				all, err := n.dnsWatch.Ask(t.Context(), name, "")
				return err == nil && len(all) == 1 && len(all[0].Want) == 1 && slices.Equal(all[0].Want[0].Data, []string{"192.0.2.1"})
			})
		}
	})
}
