package zonekeys

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

const walkTTL, walkDSTTL = 20, 30 // seconds

// cached are the keys of records, which a resolver may have until a second.
type cached struct {
	keys  []dnssec.PublicKey
	until int
}

type cache []cached

func (c *cache) add(keys []dnssec.PublicKey, until int) {
	if i := slices.IndexFunc(*c, func(x cached) bool { return slices.Equal(x.keys, keys) }); i >= 0 {
		(*c)[i].until = max((*c)[i].until, until)
	} else {
		*c = append(*c, cached{keys, until})
	}
}

// validators stands for all resolvers: each may have asked any server at any time.
type validators struct {
	ds, answers cache
	trusted     cache // DNSKEY records stay so for their own TTL, also after the end of their DS
}

func (v *validators) check(now int) error {
	for _, c := range []*cache{&v.ds, &v.answers, &v.trusted} {
		*c = slices.DeleteFunc(*c, func(x cached) bool { return x.until < now })
	}
	for _, answer := range v.answers {
		if len(v.ds) > 0 {
			v.trusted.add(answer.keys, answer.until)
		}
		for _, expected := range slices.Concat(v.ds, v.trusted) {
			if !slices.ContainsFunc(expected.keys, func(k dnssec.PublicKey) bool { return slices.Contains(answer.keys, k) }) {
				return fmt.Errorf("bogus: a resolver expects one of %v, and an answer is signed by %v", expected.keys, answer.keys)
			}
		}
	}
	return nil
}

// walk has two nodes with real stores and leaders, a secondary, and an operator.
type walk struct {
	*testCluster
	*rand.Rand
	hidden   bool // only the secondary is delegated
	anchored bool // resolvers have trust anchors, and there is no parent

	dirs    [2]string
	keepers [2]*Keeper
	stop    func()

	files          []key // that dnssec.key may name
	policy, before *rota.DNSSECPolicy
	backup         state.Snapshot
	saved          []byte // KeysFile of the last disks

	validators
	now, dsSince, lagsUntil int
	secondary               []dnssec.PublicKey // guarded by mu
}

// An operator edits and undoes, rolls, loses disks, restores, replaces nodes and does what rota says. No resolver ever refuses an answer, no node stops
// answering, and advice alone leads to a secure zone.
func TestOperatorNeverMakesZoneBogus(t *testing.T) {
	testhelp.Long(t)
	for seed := range uint64(40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &walk{testCluster: &testCluster{t: t}, Rand: rand.New(rand.NewPCG(seed, 0)), hidden: seed%2 == 0, anchored: seed%5 == 0, policy: p256}
				w.files, w.stop = []key{must(generate(dns.ECDSAP256SHA256)), must(generate(dns.ED25519))}, func() {}
				defer func() { w.stop() }()
				w.setDS(nil)
				w.install(nil)
				w.settle()
				for range 40 {
					w.act()
					w.pass(1 + w.IntN(1<<w.IntN(8)))
				}
				w.edit(p256)
				w.settle()
			})
		})
	}
}

func (w *walk) say(what ...any) { w.t.Log(w.now, w.zone(), "->", what) }

func (w *walk) act() {
	switch z := w.zone(); w.IntN(16) {
	case 0, 1, 2:
		k := w.files[w.IntN(2)].public
		w.edit([]*rota.DNSSECPolicy{nil, p256, {Algorithm: dns.ED25519}, {Algorithm: k.Algorithm, PublicKey: k.Key}}[w.IntN(4)])
	case 3:
		w.edit(w.before)
	case 4:
		if w.say("roll"); z != nil {
			w.order(z.Rolled())
		}
	case 5:
		w.say("replace a node")
		w.dirs[w.IntN(2)] = w.t.TempDir()
		w.restart()
	case 6:
		w.loseDisks()
	case 7:
		w.say("restore the last backup, and keep the present as the next")
		e := state.Event{Kind: state.EventRestore, Backup: new(w.backup)}
		w.backup = w.State().Snapshot()
		must(w.append(w.t.Context(), e))
	case 8:
		w.say("the zone leaves the file and comes back")
		must(w.append(w.t.Context(), state.Event{Kind: state.EventSpec, Zones: &state.NodeZones{Edited: true}}))
		synctest.Wait()
		if z.HoldsTransfers() && w.policy == nil {
			w.policy = p256 // nothing else would say that the zone is signed
		}
		w.load()
	case 9:
		w.lagsUntil = w.now + w.IntN(100)
	default:
		w.followAdvice()
	}
}

func (w *walk) order(z dnssec.SignedZone, refused error) {
	if refused == nil {
		must(w.append(w.t.Context(), state.Event{Kind: state.EventDNSSEC, Signed: dnssec.SignedZones{z}}))
	}
}

func (w *walk) edit(p *rota.DNSSECPolicy) {
	w.say("edit", p)
	w.policy, w.before = p, w.policy
	w.load()
}

func (w *walk) load() {
	records := make([]byte, 100)
	end := must(dns.PackRR(must(dns.NewRR(fmt.Sprint(zone, " ", walkTTL, " TXT a"))), records, 0, nil, false))
	must(w.append(w.t.Context(), state.Event{Kind: state.EventSpec, Zones: &state.NodeZones{
		Edited: true, Keys: map[rota.Name][]dnssec.PublicKey{zone: w.keepers[0].has(zone)},
		Zones: []rota.StaticZone{{Name: zone, Hash: fmt.Sprint(w.policy), Records: records[:end], DNSSEC: w.policy, Transferred: true}},
	}}))
}

// loseDisks starts without the keys only where rota can still keep the zone valid: the secondary answers alone, the file has dnssec, and the parent has
// not just changed to the DS of a configured key.
func (w *walk) loseDisks() {
	if w.zone().HoldsTransfers() {
		return
	}
	w.saved, _ = os.ReadFile(filepath.Join(w.dirs[0], KeysFile))
	if w.hidden && w.policy != nil && (w.policy.PublicKey == "" || w.now > w.dsSince+walkDSTTL) {
		w.install(nil)
	} else {
		w.install(w.saved)
	}
}

// install begins on empty machines.
func (w *walk) install(keys []byte) {
	w.stop()
	w.state, w.dirs = new(state.State), [2]string{w.t.TempDir(), w.t.TempDir()}
	if w.say("new disks; with keys:", keys != nil); keys != nil {
		must(0, os.WriteFile(filepath.Join(w.dirs[0], KeysFile), keys, 0o600))
	}
	w.begin()
	w.restart()
	w.load()
}

func (w *walk) restart() {
	w.stop()
	ctx, cancel := context.WithCancel(w.t.Context())
	var running sync.WaitGroup
	w.stop = func() { cancel(); running.Wait() }
	for i, dir := range w.dirs {
		other := Peer{"other", func(_ context.Context, r Request) (Reply, error) { return w.keepers[1-i].Reply(r), nil }}
		w.keepers[i] = &Keeper{Store: must(Open(dir)), Source: w, Answers: w.State, Peers: func() []Peer { return []Peer{other} }}
		for _, k := range w.files {
			w.keepers[i].learn(k)
		}
	}
	l := &Leader{
		Keeper: w.keepers[w.IntN(2)], Name: "leader", Log: slog.New(slog.DiscardHandler), Append: w.append, Frozen: func() bool { return false },
		Lagging: func(rota.Name, uint32) []string { return nil }, // only the delegation shows the secondary
		Parent:  func(context.Context, rota.Name) dnssec.ParentView { return w.view() },
	}
	for _, run := range []func(context.Context) error{w.keepers[0].Run, w.keepers[1].Run, l.Run} {
		running.Go(func() { _ = run(ctx) })
		synctest.Wait()
	}
}

func (w *walk) view() dnssec.ParentView {
	w.mu.Lock()
	defer w.mu.Unlock()
	parent, secondary := dnssec.ParentServer{TTL: walkDSTTL}, dnssec.ZoneServer{Name: "secondary", TTL: walkTTL}
	for _, k := range *w.parent.Load() {
		parent.DS = append(parent.DS, k.DS(zone))
	}
	for _, k := range w.secondary {
		secondary.Keys, secondary.Signers = append(secondary.Keys, k.Record()), append(secondary.Signers, k.Record())
	}
	out := dnssec.ParentView{Complete: true, Serving: []dnssec.ZoneServer{secondary}}
	if !w.anchored {
		out.Servers = append(out.Servers, parent)
	}
	return out
}

func (w *walk) trust(keys []dnssec.PublicKey) {
	w.setDS(keys)
	if w.dsSince = w.now; w.anchored { // resolvers are restarted for that
		w.validators = validators{}
	}
}

// followAdvice does what the text says. Without advice it passes on what `rota dnssec ds` prints, as a script would.
func (w *walk) followAdvice() {
	z, view := w.zone(), w.view()
	if z == nil {
		return
	}
	advice := z.Advice(view)
	says := func(text string) bool { return strings.Contains(advice, text) }
	switch w.say("advice:", advice); {
	case says("write the file") && w.IntN(2) == 0:
		w.policy = p256
		w.install(w.saved)
		return
	case says("remove the"), says("when no resolver has"):
		w.trust(nil)
	case says("rota dnssec ds"), z.Offer(view) != nil:
		w.trust(z.Offer(view))
	}
	if says("rota dnssec confirm") {
		w.order(z.Confirmed(walkDSTTL * time.Second))
	} else if says("rota dnssec start") && len(w.ds)+len(w.trusted) == 0 {
		w.order(z.Started(), nil)
	}
}

func (w *walk) settle() {
	for range 50 {
		w.pass(30)
		if w.followAdvice(); w.zone().Settled() && slices.Equal(*w.parent.Load(), w.zone().Signing()) {
			return
		}
	}
	w.t.Fatalf("%v still waits for %s", w.zone(), w.zone().WaitsFor(w.view(), false))
}

func (w *walk) pass(seconds int) {
	for range seconds {
		time.Sleep(time.Second)
		synctest.Wait()
		w.now++
		z := w.zone()
		for _, k := range w.keepers {
			if err := k.Missing(w.State()); err != nil {
				w.t.Fatal(w.now, err)
			}
			if own, _ := z.OnNode(k.knows); !w.hidden {
				w.answers.add(own.Signing(), w.now+walkTTL)
			}
		}
		if !z.HoldsTransfers() && w.now >= w.lagsUntil {
			w.mu.Lock()
			w.secondary = z.Signing()
			w.mu.Unlock()
		}
		w.answers.add(w.secondary, w.now+walkTTL)
		if ds := *w.parent.Load(); len(ds) > 0 {
			w.ds.add(ds, w.now+walkDSTTL)
		}
		if err := w.check(w.now); err != nil {
			w.t.Fatal(w.now, z, err)
		}
	}
}
