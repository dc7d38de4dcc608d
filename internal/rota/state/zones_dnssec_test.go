package state_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

const keyedName rota.Name = "example.net."

// keyedZone is a state with one zone.
type keyedZone struct {
	*state.State
	t *testing.T
}

func newKeyedZone(t *testing.T, p *rota.DNSSECPolicy) *keyedZone {
	k := &keyedZone{new(state.State), t}
	k.apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}})
	k.configure(p)
	return k
}

func (k *keyedZone) zone() *dnssec.SignedZone { return k.Revision().Signed().Zone(keyedName) }

// apply also checks that other records get another serial, and that a snapshot has all of the zone.
func (k *keyedZone) apply(e state.Event) {
	k.t.Helper()
	e.Index = k.Index() + 1
	next, err := k.Apply(e)
	if err != nil {
		k.t.Fatal(err)
	}
	if !k.zone().SignsLike(next.Revision().Signed().Zone(keyedName)) && next.ZoneSerial(keyedName) == k.ZoneSerial(keyedName) {
		k.t.Fatalf("the serial stays after %+v", e)
	}
	var stored state.Snapshot
	text, _ := json.Marshal(next.Snapshot())
	if err := json.Unmarshal(text, &stored); err != nil || !slices.EqualFunc(stored.Signed, next.Revision().Signed(), func(a, b dnssec.SignedZone) bool { return reflect.DeepEqual(a, b) }) {
		k.t.Fatalf("a snapshot has %#v for %#v: %v", stored.Signed, next.Revision().Signed(), err)
	}
	k.State = next
}

func (k *keyedZone) configure(p *rota.DNSSECPolicy) {
	k.apply(state.Event{Kind: state.EventSpec, Zones: &state.NodeZones{Edited: true, Zones: []rota.StaticZone{{Name: keyedName, Hash: fmt.Sprint(p), Records: []byte{0}, DNSSEC: p}}}})
}

func (k *keyedZone) store(z dnssec.SignedZone) {
	k.apply(state.Event{Kind: state.EventDNSSEC, Signed: dnssec.SignedZones{z}})
}

func numberedKey(algorithm uint8, n int) dnssec.PublicKey {
	return dnssec.PublicKey{Algorithm: algorithm, Key: fmt.Sprintf("%08d", n)}
}

// keyCache has until which minute a resolver may have records with a set of keys. Unused places of a set are empty.
type keyCache map[[dnssec.MaxKeys]dnssec.PublicKey]int

func (c keyCache) add(keys []dnssec.PublicKey, until int) {
	var set [dnssec.MaxKeys]dnssec.PublicKey
	copy(set[:], keys)
	c[set] = max(c[set], until)
}

// bogus returns a DS set, a DNSKEY set and signatures that a resolver may have together, and that do not validate.
func bogus(dsSets, answers keyCache, now int) string {
	share := func(a, b [dnssec.MaxKeys]dnssec.PublicKey) bool {
		return slices.ContainsFunc(a[:], func(k dnssec.PublicKey) bool { return k.Key != "" && slices.Contains(b[:], k) })
	}
	for _, c := range []keyCache{dsSets, answers} {
		for set, until := range c {
			if until < now {
				delete(c, set)
			}
		}
	}
	for ds := range dsSets {
		for keys := range answers {
			for signatures := range answers {
				if ds[0].Key != "" && (!share(ds, keys) || !share(keys, signatures)) {
					return fmt.Sprintf("DS %v, DNSKEY %v, RRSIG %v", ds, keys, signatures)
				}
			}
		}
	}
	return ""
}

// People roll, edit and remove at any time, nodes and the parent's servers trail or are silent, leaders and their clocks change. No cache ever has records
// that do not validate, and when the trouble ends, so does the rollover.
func TestRolloversKeepCachesValid(t *testing.T) {
	testhelp.Long(t)
	const troubled, minutes, dsTTL = 1200, 1700, 45
	policies := []*rota.DNSSECPolicy{nil, {Algorithm: 13}, {Algorithm: 15}, {Algorithm: 13, PublicKey: "AAAA"}, {Algorithm: 15, PublicKey: "BBBB"}}
	for seed := range uint64(60) {
		r, k := rand.New(rand.NewPCG(seed, 0)), newKeyedZone(t, policies[1])
		var nodes [3]*dnssec.SignedZone
		var parent [2][]dnssec.PublicKey
		var nodeBack, serverBack [3]int
		dsSets, answers, ttl, since, version := keyCache{}, keyCache{}, 5, 0, uint64(0)
		for now := range minutes {
			if now < troubled {
				switch r.IntN(90) {
				case 0:
					k.configure(policies[r.IntN(len(policies))])
				case 1:
					if z, err := cmp.Or(k.zone(), &dnssec.SignedZone{Removing: true}).Rolled(); err == nil {
						k.store(z)
					}
				case 2:
					since = now // a new leader
				case 3:
					nodeBack[r.IntN(3)] = now + r.IntN(100)
				case 4:
					serverBack[r.IntN(2)] = now + r.IntN(100)
				case 5, 6:
					if z := k.zone(); z != nil && !z.NeedsKey() && z.TTL > 0 { // the leader knows the TTLs of signed zones only
						ttl = 1 + r.IntN(60)
					}
				}
			}
			z := k.zone()
			f := dnssec.KeyFacts{Now: dnssec.Day(20000 + now/200%2*900).Time(), TTL: time.Duration(ttl) * time.Minute, Parent: dnssec.ParentView{Complete: true}}
			for i := range nodes {
				n := dnssec.NodeKeys{Name: fmt.Sprint(i), Answered: now >= nodeBack[i]}
				if n.Answered {
					nodes[i], n.Has, n.Signs = z, z.PublicKeys(), z.Signing()
				}
				f.Nodes = append(f.Nodes, n)
				answers.add(nodes[i].Signing(), now+ttl)
			}
			for i := range parent {
				s := dnssec.ParentServer{Silent: "timeout"}
				if now >= serverBack[i] {
					if z != nil && r.IntN(5) == 0 && (z.Removing || z.CDS() != nil) {
						parent[i] = z.CDS()
					}
					s = dnssec.ParentServer{TTL: dsTTL * 60}
					for _, key := range parent[i] {
						s.DS = append(s.DS, key.DS(keyedName))
					}
				}
				f.Parent.Servers = append(f.Parent.Servers, s)
				dsSets.add(parent[i], now+dsTTL)
			}
			if text := bogus(dsSets, answers, now); text != "" {
				t.Fatalf("seed %d, minute %d: %s; %v", seed, now, text, z)
			}
			if z == nil {
				continue
			}
			if z.Version != version {
				version, since = z.Version, now
			}
			f.Elapsed = time.Duration(now-since) * time.Minute
			switch configured, ok := dnssec.ConfiguredKey(z.Policy); {
			case z.NeedsKey() && ok:
				k.store(z.WithKey(configured))
			case z.NeedsKey() && z.Hold == "":
				k.store(z.WithKey(numberedKey(z.Policy.Algorithm, now)))
			default:
				if next, due := z.Next(f); due {
					k.store(next)
				} else if confirmed, err := z.Confirmed(dsTTL * time.Minute); err == nil && z.Wait == 0 && z.NeedsAnchors(f.Parent) {
					k.store(confirmed)
				}
			}
		}
		if z := k.zone(); z != nil && !z.Settled() {
			t.Fatalf("seed %d: %v still waits for %s", seed, z, z.WaitsFor(dnssec.ParentView{}, false))
		}
	}
}

func TestHoldEndsOnlyWithAnAnswer(t *testing.T) {
	key := numberedKey(13, 1)
	parent := func(s dnssec.ParentServer) dnssec.ParentView {
		return dnssec.ParentView{Complete: true, Servers: []dnssec.ParentServer{s}}
	}
	signed := parent(dnssec.ParentServer{DS: []dnssec.DS{key.DS(keyedName)}})
	for i, c := range []struct {
		parent dnssec.ParentView
		found  []dnssec.PublicKey
		holds  bool
	}{
		{dnssec.ParentView{}, nil, true},
		{dnssec.ParentView{Unknown: "no resolver"}, nil, true},
		{parent(dnssec.ParentServer{Silent: "timeout"}), nil, true},
		{signed, nil, true},
		{signed, []dnssec.PublicKey{key}, false},
		{parent(dnssec.ParentServer{}), nil, false},
		{dnssec.ParentView{Unknown: "loopback", Trial: true}, nil, false},
	} {
		z, _ := newKeyedZone(t, &rota.DNSSECPolicy{Algorithm: 13}).zone().Next(dnssec.KeyFacts{Parent: c.parent, Found: c.found})
		if z.HoldsTransfers() != c.holds || c.holds && z.Advice(c.parent) == "" {
			t.Errorf("%d: %v", i, z)
		}
	}
}

func TestKeysOutlastEditsAndRestores(t *testing.T) {
	policy := &rota.DNSSECPolicy{Algorithm: 13, PublicKey: "AAAA"}
	served := newKeyedZone(t, nil)
	unsigned := served.Revision().Zones()
	if served.configure(policy); served.zone().Signing() != nil {
		t.Error("a zone that is served already uses a key before every node has it")
	}
	k := newKeyedZone(t, policy)
	first := *k.zone()
	if first.Signing() == nil {
		t.Error("a zone that moves in is unsigned at first")
	}
	k.apply(state.Event{Kind: state.EventRestore, Spec: &rota.Spec{}, SharedZones: unsigned})
	if z := k.zone(); z.Signing() == nil || !z.Removing {
		t.Errorf("after the restore of a backup without dnssec: %v", z)
	}
	if _, err := k.Apply(state.Event{Index: 99, Kind: state.EventDNSSEC, Signed: dnssec.SignedZones{first}}); !errors.Is(err, dnssec.ErrKeysChanged) {
		t.Errorf("a step that was decided before the restore: %v", err)
	}
	if again, err := state.Restore(k.Snapshot()); err != nil || !k.zone().SignsLike(again.Revision().Signed().Zone(keyedName)) {
		t.Errorf("a snapshot loses the keys: %v", err)
	}
}

// In the middle of a rollover, the parent may have the DS of either key.
func TestKeysOfAFile(t *testing.T) {
	keys := []dnssec.PublicKey{{Algorithm: 13, Key: "AAAA"}, {Algorithm: 13, Key: "BBBB"}}
	for _, policy := range []*rota.DNSSECPolicy{{Algorithm: 13}, {Algorithm: 13, PublicKey: "BBBB"}} {
		file := state.NodeZones{Zones: []rota.StaticZone{{Name: keyedName, Hash: "a", DNSSEC: policy}}, Keys: map[rota.Name][]dnssec.PublicKey{keyedName: keys}}
		k := newKeyedZone(t, nil)
		if k.State.SignedByFile(file, time.Time{}) != k.State {
			t.Error("a file counts although the state has the zone")
		}
		k.State = new(state.State)
		for i, e := range []state.Event{{Kind: state.EventTick}, {Kind: state.EventSpec, Zones: &file}} {
			k.apply(e)
			if z := k.State.SignedByFile(file, time.Time{}).Revision().Signed().Zone(keyedName); !slices.Equal(z.Signing(), keys) {
				t.Errorf("%v, after event %d: %v", policy, i, z)
			}
		}
	}
}
