package zonekeys

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/text"
)

const zone rota.Name = "example.test."

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// testCluster has nodes that share one state, in virtual time. The zone's TTL is an hour, that of its DS a day.
type testCluster struct {
	t       *testing.T
	nodes   []*testNode
	changed lifecycle.Signal
	parent  atomic.Pointer[[]dnssec.PublicKey]

	mu    sync.Mutex // guards state
	state *state.State
}

type testNode struct {
	Keeper
	silent, removed atomic.Bool
}

func newCluster(t *testing.T, size int) *testCluster {
	var stores []*Store
	for range size {
		stores = append(stores, must(Open(t.TempDir())))
	}
	return clusterOf(t, stores...)
}

func clusterOf(t *testing.T, stores ...*Store) *testCluster {
	c := &testCluster{t: t, state: new(state.State)}
	c.setDS(nil)
	for _, s := range stores {
		n := &testNode{Keeper: Keeper{Store: s, Source: c, Answers: c.State}}
		n.Peers = func() (out []Peer) {
			for i, o := range c.nodes {
				if o != n && !o.removed.Load() {
					out = append(out, Peer{fmt.Sprint("n", i), func(_ context.Context, r Request) (Reply, error) {
						if n.silent.Load() || o.silent.Load() {
							return nil, errors.New("no answer")
						}
						return o.Reply(r), nil
					}})
				}
			}
			return out
		}
		c.nodes = append(c.nodes, n)
	}
	for _, n := range c.nodes {
		go func() { _ = n.Run(t.Context()) }()
	}
	c.begin()
	c.configure(p256)
	return c
}

var p256 = &rota.DNSSECPolicy{Algorithm: dns.ECDSAP256SHA256}

func (c *testCluster) State() *state.State {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state
}

func (c *testCluster) Changed() <-chan struct{}      { return c.changed.Wait() }
func (c *testCluster) zone() *dnssec.SignedZone      { return c.State().Revision().Signed().Zone(zone) }
func (c *testCluster) setDS(keys []dnssec.PublicKey) { c.parent.Store(&keys) }

func (c *testCluster) append(_ context.Context, e state.Event) (_ state.Event, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e.Index, e.At = c.state.Index()+1, time.Now()
	c.state, err = c.state.Apply(e)
	c.changed.Fire()
	return e, err
}

func (c *testCluster) begin() {
	must(c.append(c.t.Context(), state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "n", Term: 1, Format: rota.NewestFormat}}))
}

func (c *testCluster) configure(p *rota.DNSSECPolicy) {
	records, end := make([]byte, 200), 0
	for _, text := range []string{"example.test. 5 TXT a", "www.example.test. 3600 TXT b"} {
		end = must(dns.PackRR(must(dns.NewRR(text)), records, end, nil, false))
	}
	zones := []rota.StaticZone{{Name: zone, Hash: fmt.Sprint(p), Records: records[:end], DNSSEC: p}}
	must(c.append(c.t.Context(), state.Event{Kind: state.EventSpec, Zones: &state.NodeZones{Edited: true, Zones: zones}}))
}

func (c *testCluster) askParent(context.Context, rota.Name) dnssec.ParentView {
	s := dnssec.ParentServer{TTL: 86400}
	for _, k := range *c.parent.Load() {
		s.DS = append(s.DS, k.DS(zone))
	}
	return dnssec.ParentView{Complete: true, Servers: []dnssec.ParentServer{s}}
}

// lead lets a node lead for some time, and checks the steps of the keys afterwards.
func (c *testCluster) lead(node int, d time.Duration, want ...dnssec.KeyStep) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), d)
	defer cancel()
	l := Leader{
		Keeper: &c.nodes[node].Keeper, Name: "leader", Log: slog.New(slog.DiscardHandler), Append: c.append,
		Frozen: func() bool { return false }, Lagging: func(rota.Name, uint32) []string { return nil },
		Parent: c.askParent,
	}
	_ = l.Run(ctx)
	synctest.Wait()
	var keys []dnssec.ZoneKey
	if z := c.zone(); z != nil {
		keys = z.Keys
	}
	if !slices.EqualFunc(keys, want, func(k dnssec.ZoneKey, s dnssec.KeyStep) bool { return k.Step == s }) {
		c.t.Fatalf("%v, want %v", c.zone(), want)
	}
}

// checkFiles checks that the nodes have the keys of the state on their disks, and no others.
func (c *testCluster) checkFiles() {
	c.t.Helper()
	for _, n := range c.nodes {
		if got := must(Open(filepath.Dir(n.path))).has(zone); !slices.Equal(got, c.zone().PublicKeys()) {
			c.t.Fatalf("a node has %v for %v", got, c.zone())
		}
	}
}

func TestLifeOfAZone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.lead(0, 59*time.Minute, dnssec.KeyPublished)
		c.lead(1, 32*time.Minute, dnssec.KeyActive)
		c.setDS(c.zone().CDS())
		c.configure(&rota.DNSSECPolicy{Algorithm: dns.ED25519})
		c.lead(2, 2*time.Hour, dnssec.KeyRetiring, dnssec.KeyActive)
		index := c.State().Index()
		c.lead(0, 72*time.Hour, dnssec.KeyRetiring, dnssec.KeyActive)
		if events := c.State().Index() - index; events != 3 || c.zone().Day != dnssec.DayOf(time.Now()) {
			t.Errorf("%d events in three days: %v", events, c.zone())
		}
		c.checkFiles()
		c.setDS(c.zone().CDS())
		c.lead(1, 24*time.Hour, dnssec.KeyRetiring, dnssec.KeyActive)
		c.lead(2, time.Hour, dnssec.KeyActive)
		c.checkFiles()
		c.configure(nil)
		c.lead(0, 48*time.Hour, dnssec.KeyActive)
		c.setDS(nil)
		c.lead(1, 25*time.Hour, dnssec.KeyActive)
		c.lead(2, time.Hour)
		c.checkFiles()
		if kept, err := ExportRetired(filepath.Dir(c.nodes[0].path), zone); len(kept) != 4 {
			t.Errorf("%d files for two retired keys: %v", len(kept), err)
		}
	})
}

func TestLeaderDiesWithTheOnlyCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.nodes[0].silent.Store(true)
		c.lead(0, time.Minute, dnssec.KeyNew)
		c.lead(1, time.Minute, dnssec.KeyNew)
		c.nodes[0].removed.Store(true)
		c.lead(1, time.Minute, dnssec.KeyPublished)
		if err := c.nodes[2].Missing(c.State()); err != nil {
			t.Error(err)
		}
	})
}

func TestKeyThatIsNotStoredIsNotUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		broken := c.nodes[1]
		must(0, os.Mkdir(broken.path, 0o700))
		c.lead(1, 5*time.Second)
		c.lead(0, 5*time.Second, dnssec.KeyNew)
		if broken.Troubles(c.State()) == nil {
			t.Error("no trouble")
		}
		must(0, os.Remove(broken.path))
		c.lead(0, 5*time.Second, dnssec.KeyPublished)
	})
}

// A replica without peers finds an exported key beside the configured one. Tag and DS are those of the DNS library.
func TestExportedKeys(t *testing.T) {
	for _, algorithm := range []uint8{dns.ECDSAP256SHA256, dns.ED25519} {
		dir, k := t.TempDir(), must(generate(algorithm))
		s := must(Open(dir))
		s.learn(k)
		must(0, s.save(nil, dnssec.SignedZones{dnssec.SignedZone{Name: zone}.WithKey(k.public)}, nil))
		exported := must(Export(dir, zone))
		for _, digest := range []uint8{dns.SHA256, dns.SHA384} {
			ds := must(dns.NewRR(exported[0].Text)).(*dns.DNSKEY).ToDS(digest)
			if !k.public.In(zone, []dnssec.DS{{Tag: ds.KeyTag, Algorithm: ds.Algorithm, DigestType: digest, Digest: ds.Digest}}) {
				t.Errorf("%v is not for %v", ds, k.public)
			}
		}
		must(0, os.WriteFile(filepath.Join(dir, strings.ReplaceAll(exported[1].Name, "+", "_")), []byte(exported[1].Text), 0o600))
		replica := must(Open(t.TempDir()))
		replica.Configure(&config.DNS{Zones: []config.Zone{{Name: zone, DNSSEC: &config.DNSSEC{Key: text.NewSecret("", "file:"+dir+"/other")}}}})
		if found := replica.namedBy(zone, dnssec.ParentView{Servers: []dnssec.ParentServer{{DS: []dnssec.DS{k.public.DS(zone)}}}}); len(found) != 1 || !replica.knows(k.public) {
			t.Errorf("%s was not found", exported[1].Name)
		}
		must(0, os.Truncate(s.path, 40))
		if _, err := Open(dir); err == nil {
			t.Error("a damaged file would be overwritten")
		}
	}
}

func TestHoldWithoutAnAnswerIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := &testCluster{t: t, state: new(state.State)}, must(Open(t.TempDir()))
		c.begin()
		zones := []rota.StaticZone{{Name: zone, Hash: "1", DNSSEC: p256, Transferred: true}}
		must(c.append(t.Context(), state.Event{Kind: state.EventSpec, Zones: &state.NodeZones{Edited: true, Zones: zones}}))
		for want := range 2 {
			if got := s.Troubles(c.State()); len(got) != want {
				t.Errorf("want %d: %q", want, got)
			}
			time.Sleep(2 * usualHold)
			renewed := *c.State().Revision().Signed().Zone(zone)
			renewed.Day++
			must(c.append(t.Context(), state.Event{Kind: state.EventDNSSEC, Signed: []dnssec.SignedZone{renewed}}))
		}
	})
}
