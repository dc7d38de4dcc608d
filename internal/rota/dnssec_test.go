package rota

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
)

const keyedName Name = "example.net."

// keyedZone is a state with one zone.
type keyedZone struct {
	*State
	t *testing.T
}

func newKeyedZone(t *testing.T, p *DNSSECPolicy) *keyedZone {
	k := &keyedZone{new(State), t}
	k.apply(Event{Kind: EventLead, Lead: &Lead{Node: "a", Term: 1, Format: NewestFormat}})
	k.configure(p)
	return k
}

func (k *keyedZone) zone() *SignedZone { return k.Revision().Signed().Zone(keyedName) }

// apply also checks that other records get another serial, and that a snapshot has all of the zone.
func (k *keyedZone) apply(e Event) {
	k.t.Helper()
	e.Index = k.Index() + 1
	next, err := k.Apply(e)
	if err != nil {
		k.t.Fatal(err)
	}
	if !k.zone().SignsLike(next.Revision().Signed().Zone(keyedName)) && next.ZoneSerial(keyedName) == k.ZoneSerial(keyedName) {
		k.t.Fatalf("the serial stays after %+v", e)
	}
	var stored Snapshot
	text, _ := json.Marshal(next.Snapshot())
	if err := json.Unmarshal(text, &stored); err != nil || !slices.EqualFunc(stored.Signed, next.Revision().Signed(), func(a, b SignedZone) bool { return reflect.DeepEqual(a, b) }) {
		k.t.Fatalf("a snapshot has %#v for %#v: %v", stored.Signed, next.Revision().Signed(), err)
	}
	k.State = next
}

func (k *keyedZone) configure(p *DNSSECPolicy) {
	k.apply(Event{Kind: EventSpec, Zones: &NodeZones{Edited: true, Zones: []StaticZone{{Name: keyedName, Hash: fmt.Sprint(p), Records: []byte{0}, DNSSEC: p}}}})
}

func (k *keyedZone) store(z SignedZone) { k.apply(Event{Kind: EventDNSSEC, Signed: SignedZones{z}}) }

func numberedKey(algorithm uint8, n int) PublicKey {
	return PublicKey{algorithm, fmt.Sprintf("%08d", n)}
}

// keyCache has until which minute a resolver may have records with a set of keys. Unused places of a set are empty.
type keyCache map[[maxZoneKeys]PublicKey]int

func (c keyCache) add(keys []PublicKey, until int) {
	var set [maxZoneKeys]PublicKey
	copy(set[:], keys)
	c[set] = max(c[set], until)
}

// bogus returns a DS set, a DNSKEY set and signatures that a resolver may have together, and that do not validate.
func bogus(dsSets, answers keyCache, now int) string {
	share := func(a, b [maxZoneKeys]PublicKey) bool {
		return slices.ContainsFunc(a[:], func(k PublicKey) bool { return k.Key != "" && slices.Contains(b[:], k) })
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
	const troubled, minutes, dsTTL = 1200, 1700, 45
	policies := []*DNSSECPolicy{nil, {Algorithm: 13}, {Algorithm: 15}, {Algorithm: 13, PublicKey: "AAAA"}, {Algorithm: 15, PublicKey: "BBBB"}}
	for seed := range uint64(60) {
		r, k := rand.New(rand.NewPCG(seed, 0)), newKeyedZone(t, policies[1])
		var nodes [3]*SignedZone
		var parent [2][]PublicKey
		var nodeBack, serverBack [3]int
		dsSets, answers, ttl, since, version := keyCache{}, keyCache{}, 5, 0, uint64(0)
		for now := range minutes {
			if now < troubled {
				switch r.IntN(90) {
				case 0:
					k.configure(policies[r.IntN(len(policies))])
				case 1:
					if z, err := cmp.Or(k.zone(), &SignedZone{Removing: true}).Rolled(); err == nil {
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
			f := KeyFacts{Format: NewestFormat, Now: Day(20000 + now/200%2*900).Time(), TTL: time.Duration(ttl) * time.Minute, Parent: ParentView{Complete: true}}
			for i := range nodes {
				n := NodeKeys{Name: fmt.Sprint(i), Answered: now >= nodeBack[i]}
				if n.Answered {
					nodes[i], n.Has, n.Signs = z, z.PublicKeys(), z.Signing()
				}
				f.Nodes = append(f.Nodes, n)
				answers.add(nodes[i].Signing(), now+ttl)
			}
			for i := range parent {
				s := ParentServer{Silent: "timeout"}
				if now >= serverBack[i] {
					if z != nil && r.IntN(5) == 0 && (z.Removing || z.CDS() != nil) {
						parent[i] = z.CDS()
					}
					s = ParentServer{TTL: dsTTL * 60}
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
			switch configured, ok := z.Policy.ConfiguredKey(); {
			case z.NeedsKey() && ok:
				k.store(z.WithKey(configured))
			case z.NeedsKey() && z.Hold == "":
				k.store(z.WithKey(numberedKey(z.Policy.Algorithm, now)))
			default:
				if next, due := z.Next(f); due {
					k.store(next)
				} else if confirmed, err := z.Confirmed(dsTTL * time.Minute); err == nil && z.Wait == 0 && z.needsAnchors(f.Parent) {
					k.store(confirmed)
				}
			}
		}
		if z := k.zone(); z != nil && !z.Settled() {
			t.Fatalf("seed %d: %v still waits for %s", seed, z, z.WaitsFor(ParentView{}, false))
		}
	}
}

func TestStepsOfKeys(t *testing.T) {
	a, b := numberedKey(13, 1), numberedKey(13, 2)
	fetching, signing, rolling := []ZoneKey{{a, KeyActive, false}, {b, KeyNew, false}}, []ZoneKey{{a, KeyActive, false}, {b, KeyPublished, false}}, []ZoneKey{{a, KeyRetiring, false}, {b, KeyActive, false}}
	node := func(has ...PublicKey) NodeKeys { return NodeKeys{"n1", true, has, has} }
	parent := func(ds ...DS) ParentView {
		return ParentView{Complete: true, Servers: []ParentServer{{Name: "p", DS: ds}}}
	}
	mistyped := b.DS(keyedName)
	mistyped.Digest = "00"
	onlyNew := fmt.Sprint("the parent to have only the DS record of key ", b.Tag())
	for name, c := range map[string]struct {
		keys  []ZoneKey
		wait  time.Duration
		facts KeyFacts
		count int
		waits string
	}{
		"only a silent node may have it": {fetching, 0, KeyFacts{Nodes: []NodeKeys{node(a), {Name: "n2"}}}, 2, fmt.Sprintf("every node to have key %d; not yet at n1, n2", b.Tag())},
		"the new key is lost":            {fetching, 0, KeyFacts{Nodes: []NodeKeys{node(a)}}, 1, "the leader to add a key"},
		"the old key is lost":            {fetching, 0, KeyFacts{Nodes: []NodeKeys{node(b)}}, 2, fmt.Sprint("every name server to answer with key ", b.Tag())},
		"a key without a DS is lost":     {[]ZoneKey{{b, KeyRetiring, true}, {a, KeyActive, false}}, 0, KeyFacts{Nodes: []NodeKeys{node(a)}}, 1, ""},
		"a secondary lags":               {signing, 0, KeyFacts{Lagging: []string{"s"}}, 2, fmt.Sprintf("every name server to answer with key %d; not yet at s", b.Tag())},
		"unknown servers":                {rolling, 0, KeyFacts{}, 2, onlyNew},
		"no parent":                      {rolling, 0, KeyFacts{Parent: ParentView{Complete: true}}, 2, fmt.Sprintf("`rota dnssec confirm`, when all resolvers have key %d as a trust anchor", b.Tag())},
		"no DS":                          {rolling, 0, KeyFacts{Parent: parent()}, 2, onlyNew + "; not yet at p"},
		"a mistyped DS":                  {rolling, 0, KeyFacts{Parent: parent(mistyped)}, 2, onlyNew + "; not yet at p"},
		"the old DS is back":             {rolling, 1, KeyFacts{Elapsed: 1, Parent: parent(a.DS(keyedName), b.DS(keyedName))}, 2, onlyNew + "; not yet at p"},
		"frozen":                         {rolling, 1, KeyFacts{Elapsed: 1, Frozen: true}, 2, "the end of the freeze"},
		"a second provider's DS":         {rolling, 1, KeyFacts{Elapsed: 1, Parent: parent(b.DS(keyedName), DS{Tag: 1})}, 1, ""},
	} {
		c.facts.Now, c.facts.Format = Day(20000).Time(), NewestFormat
		z, _ := (&SignedZone{Name: keyedName, Policy: DNSSECPolicy{Algorithm: 13}, Keys: c.keys, Wait: c.wait, Day: 30000}).Next(c.facts)
		if got := z.WaitsFor(c.facts.Parent, c.facts.Frozen); got != c.waits || len(z.Keys) != c.count || z.Day != 20000 {
			t.Errorf("%s: %v waits for %q", name, z, got)
		}
	}
}

func TestLostKeyIsGivenUpByAPerson(t *testing.T) {
	z := SignedZone{Policy: DNSSECPolicy{Algorithm: 13}, Keys: []ZoneKey{{numberedKey(13, 1), KeyActive, false}}}
	rolled, _ := z.Rolled()
	for i, z := range []SignedZone{z, rolled, z.Started()} {
		for _, answered := range []bool{false, true} {
			z, _ = z.Next(KeyFacts{Format: NewestFormat, Nodes: []NodeKeys{{Answered: answered}}})
			if len(z.Keys) == 0 != (i > 0 && answered) {
				t.Errorf("%d, the node answers: %t: %v", i, answered, z)
			}
		}
	}
}

func TestRollReplacesALostKeyInFormat7(t *testing.T) {
	key := numberedKey(13, 2)
	z, _ := SignedZone{Policy: DNSSECPolicy{Algorithm: 13}, Keys: []ZoneKey{{numberedKey(13, 1), KeyActive, false}}}.Rolled()
	z = z.WithKey(key).InFormat(7)
	z, _ = z.Next(KeyFacts{Format: 7, Nodes: []NodeKeys{{Answered: true, Has: []PublicKey{key}}}})
	if !slices.Equal(z.Signing(), []PublicKey{key}) {
		t.Error(z)
	}
}

func TestHoldEndsOnlyWithAnAnswer(t *testing.T) {
	key := numberedKey(13, 1)
	parent := func(s ParentServer) ParentView { return ParentView{Complete: true, Servers: []ParentServer{s}} }
	signed := parent(ParentServer{DS: []DS{key.DS(keyedName)}})
	for i, c := range []struct {
		parent ParentView
		found  []PublicKey
		holds  bool
	}{
		{ParentView{}, nil, true},
		{ParentView{Unknown: "no resolver"}, nil, true},
		{parent(ParentServer{Silent: "timeout"}), nil, true},
		{signed, nil, true},
		{signed, []PublicKey{key}, false},
		{parent(ParentServer{}), nil, false},
		{ParentView{Unknown: "loopback", Trial: true}, nil, false},
	} {
		z, _ := newKeyedZone(t, &DNSSECPolicy{Algorithm: 13}).zone().Next(KeyFacts{Format: NewestFormat, Parent: c.parent, Found: c.found})
		if z.HoldsTransfers() != c.holds || c.holds && z.Advice(c.parent) == "" {
			t.Errorf("%d: %v", i, z)
		}
	}
}

// Resolvers ask a former server for the TTL of the delegation, and keep its last answers.
func TestDSWaitsForFormerServers(t *testing.T) {
	key := numberedKey(13, 1)
	own := ZoneServer{Name: "rota", Keys: []DNSKEY{key.Record()}, Signers: []DNSKEY{key.Record()}}
	z := SignedZone{Keys: []ZoneKey{{key, KeyPublished, true}}}
	for _, serving := range [][]ZoneServer{{own, {Name: "old", TTL: 60}}, {own, {Name: "old", Silent: "timeout"}}, {own}} {
		if z.Wait != 0 {
			t.Fatalf("the wait has begun before %v", serving)
		}
		z, _ = z.Next(KeyFacts{Format: NewestFormat, Parent: ParentView{Complete: true, Servers: []ParentServer{{}}, Serving: serving, NSTTL: 3600}})
	}
	if z.Wait != time.Hour+time.Minute+keyMargin {
		t.Errorf("it waits for %v", z.Wait)
	}
}

func TestKeysOutlastEditsAndRestores(t *testing.T) {
	policy := &DNSSECPolicy{Algorithm: 13, PublicKey: "AAAA"}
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
	k.apply(Event{Kind: EventRestore, Spec: &Spec{}, SharedZones: unsigned})
	if z := k.zone(); z.Signing() == nil || !z.Removing {
		t.Errorf("after the restore of a backup without dnssec: %v", z)
	}
	if _, err := k.Apply(Event{Index: 99, Kind: EventDNSSEC, Signed: SignedZones{first}}); !errors.Is(err, ErrKeysChanged) {
		t.Errorf("a step that was decided before the restore: %v", err)
	}
	if again, err := Restore(k.Snapshot()); err != nil || !k.zone().SignsLike(again.Revision().Signed().Zone(keyedName)) {
		t.Errorf("a snapshot loses the keys: %v", err)
	}
}

// In the middle of a rollover, the parent may have the DS of either key.
func TestKeysOutlastOlderNode(t *testing.T) {
	keys := []PublicKey{{13, "AAAA"}, {13, "BBBB"}}
	for _, policy := range []*DNSSECPolicy{{Algorithm: 13}, {Algorithm: 13, PublicKey: "BBBB"}} {
		file := NodeZones{Zones: []StaticZone{{Name: keyedName, Hash: "a", DNSSEC: policy}}, Keys: map[Name][]PublicKey{keyedName: keys}}
		k := newKeyedZone(t, nil)
		if SignedByFile(k.State, file, time.Time{}) != k.State {
			t.Error("a file counts although the state has the zone")
		}
		for i, e := range []Event{
			{Kind: EventLead, Lead: &Lead{Node: "b", Term: 2, Format: 6}}, {Kind: EventLead, Lead: &Lead{Node: "a", Term: 3, Format: 7}}, {Kind: EventSpec, Zones: &file},
		} {
			k.apply(e)
			if z := SignedByFile(k.State, file, time.Time{}).Revision().Signed().Zone(keyedName); !slices.Equal(z.Signing(), keys) {
				t.Errorf("%v, after event %d: %v", policy, i, z)
			}
		}
	}
}

// Signatures are valid for a week more, both by the day of the state and by the clock of the node.
func TestSignatureTimes(t *testing.T) {
	z := SignedZone{Day: 20000}
	renewed := 0
	for i := range 70 {
		n := Name(fmt.Sprint(i, ".test."))
		from, to := SigningDays{z.Day, z.Day}.Validity(n)
		if to-from != 21*secondsPerDay+3600 {
			t.Fatalf("%s: from %d to %d", n, from, to)
		}
		if next, _ := (SigningDays{z.Day + 1, z.Day + 1}).Validity(n); next != from {
			renewed++
		}
		for hour := -40 * 24; hour < 40*24; hour++ {
			now := z.Day.Time().Add(time.Duration(hour) * time.Hour)
			days := z.DaysAt(now)
			from, to := days.Validity(n)
			for _, at := range []time.Time{now, z.Day.Time()} {
				if int64(from) > at.Unix() || int64(to) < days.Expires().Unix() || days.Expires().Sub(at) < 7*24*time.Hour {
					t.Fatalf("%s, hour %d: from %d to %d", n, hour, from, to)
				}
			}
			if ofState := days == (SigningDays{z.Day, z.Day}); ofState != (hour >= -1 && hour < 8*24) {
				t.Fatalf("hour %d: %v", hour, days)
			}
		}
	}
	if renewed < 5 || renewed > 15 {
		t.Errorf("a day renews %d of 70 names", renewed)
	}
}
