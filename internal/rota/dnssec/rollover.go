package dnssec

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
)

// NodeKeys is what a node said about its keys of one zone.
type NodeKeys struct {
	Name     string
	Answered bool
	Has      []PublicKey // their private parts are on its disk
	Signs    []PublicKey // those of SignedZone.Signing that it has, in the state that it answers from
}

// KeyFacts are what the leader has found out since it saw a version of a SignedZone.
type KeyFacts struct {
	Elapsed time.Duration // since then
	Now     time.Time     // by the wall clock
	Frozen  bool
	TTL     time.Duration // see LargestTTLs
	Nodes   []NodeKeys    // all nodes; none if they were not asked
	Lagging []string      // secondaries that were not seen with the keys that sign
	Parent  ParentView
	Found   []PublicKey // during a hold: keys that the parent names and the leader has
}

const (
	keyMargin      = 2 * time.Second  // added to each wait, for answers that are on their way
	storeWaitEvery = 30 * time.Minute // a new leader waits at most so much longer
	firstSetYear   = 2000             // a clock before it was never set
)

// newest returns the key that replaces the others, or an empty one.
func (z *SignedZone) newest() *ZoneKey {
	if len(z.Keys) == 0 {
		return new(ZoneKey)
	}
	return &z.Keys[len(z.Keys)-1]
}

// NeedsKey reports whether the newest key is not the one that the zone should have, and another one has room.
func (z *SignedZone) NeedsKey() bool {
	key, _ := ConfiguredKey(z.Policy)
	return z.wantsOtherKey() && (len(z.Signing()) < MaxKeys || slices.Contains(z.Signing(), key))
}

func (z *SignedZone) wantsOtherKey() bool {
	if key, ok := ConfiguredKey(z.Policy); ok {
		return !z.Removing && z.newest().PublicKey != key
	}
	return !z.Removing && (z.Roll || z.newest().Algorithm != z.Policy.Algorithm)
}

// WithKey returns the zone with a key that will replace the others. It may be one of them.
func (z SignedZone) WithKey(key PublicKey) SignedZone {
	next := ZoneKey{PublicKey: key, Step: KeyNew, NoDS: true}
	var others []ZoneKey
	for _, k := range z.Keys {
		if k.PublicKey == key {
			next = k
		} else if k.Step != KeyNew {
			others = append(others, k)
		}
	}
	z.Keys, z.Roll, z.Wait, z.Lacking = append(others, next), false, 0, nil
	z.resume()
	return z
}

// resume offers the newest key again if it was retiring. That needs no wait, since it has signed all that caches have.
func (z *SignedZone) resume() {
	if z.newest().Step != KeyRetiring {
		return
	}
	for i, k := range z.Keys {
		if k.Step == KeyActive {
			z.Keys[i].Step = KeyRetiring
		}
	}
	z.newest().Step = KeyActive
}

// WithFormerKeys returns a zone without keys with those that it had before the state lost them, the newest last. They sign at once, since the parent may have a DS.
func (z SignedZone) WithFormerKeys(keys []PublicKey) SignedZone {
	z.Keys = nil
	for _, k := range keys[max(0, len(keys)-MaxKeys):] {
		z.Keys = append(z.Keys, ZoneKey{PublicKey: k, Step: KeyPublished})
	}
	return z
}

// WithRestored returns the zone with the newest of these keys that the parent names, and whether there is one that has room. It replaces the others,
// as it did in the rollover that the state has lost.
func (z SignedZone) WithRestored(keys []PublicKey, p ParentView) (SignedZone, bool) {
	for _, key := range slices.Backward(keys) {
		if !p.Names(z.Name, key) || len(z.Signing()) >= MaxKeys {
			continue
		}
		next := z.WithKey(key)
		next.newest().NoDS = false
		// While resolvers accept the answers, it waits until all nodes have it, unless no step would follow.
		if z.ExpectsOtherKey(p) || next.wantsOtherKey() || z.Removing {
			next.newest().Step = KeyPublished
		}
		for i, k := range next.Keys {
			if k.Step == KeyActive { // its CDS record would ask the parent to go back
				next.Keys[i].Step = KeyRetiring
			}
		}
		return next, true
	}
	return z, false
}

// Rolled returns the zone after a person has asked for a new key. It also replaces one that is lost.
func (z SignedZone) Rolled() (SignedZone, error) {
	switch {
	case z.Removing:
		return z, errors.New("the configuration has no dnssec for it any more")
	case z.Policy.PublicKey != "":
		return z, errors.New("its key comes from the configuration: write the file of a new key at dnssec.key")
	case z.Hold != "":
		return z, errors.New("resolvers may expect a key that rota lacks: see `rota dnssec status`")
	case z.wantsOtherKey() || len(z.Keys) > 1 || z.newest().Step == KeyNew:
		return z, errors.New("it is getting a new key already: see `rota dnssec status`")
	}
	z.Roll, z.GiveUp = true, true
	return z, nil
}

// Confirmed returns the zone after a person has said that the servers or resolvers which it waits for are as it needs them, and which TTL the old DS or NS
// records had. That replaces answers that rota cannot get. An answer that says otherwise still counts.
func (z SignedZone) Confirmed(ttl time.Duration) (SignedZone, error) {
	switch {
	case len(z.leaving()) > 0:
		z.Wait = z.retireAfter(max(z.DSTTL, ttl))
	case z.awaitsServers() && len(z.Lacking) == 0:
		z.Wait = ttl + z.cached() + keyMargin
	default:
		return z, errors.New("it does not wait for its parent: see `rota dnssec status`")
	}
	return z, nil
}

// cached returns how long answers that were given until now stay in caches.
func (z *SignedZone) cached() time.Duration { return max(z.TTL, z.FormerTTL) }

// retireAfter returns how long keys sign after the end of their DS records. A resolver may validate the DNSKEY records in the last second of the DS, and then
// expects signatures for their whole TTL. In a rollover the new key makes these.
func (z *SignedZone) retireAfter(dsTTL time.Duration) time.Duration {
	if z.Removing {
		dsTTL += z.cached()
	}
	return dsTTL + keyMargin
}

// leaving returns the keys that only wait for the end of their DS records.
func (z *SignedZone) leaving() []PublicKey {
	switch {
	case z.Hold != "":
	case z.Removing:
		return z.Signing()
	case z.newest().Step == KeyActive:
		return z.PublicKeys()[:len(z.Keys)-1]
	}
	return nil
}

// Settled reports whether the zone has one key, and no step follows.
func (z *SignedZone) Settled() bool {
	return len(z.Keys) == 1 && z.newest().Step == KeyActive && !z.Removing && !z.wantsOtherKey()
}

// AwaitsNodes reports whether Next needs KeyFacts.Nodes and Lagging.
func (z *SignedZone) AwaitsNodes() bool {
	return z.GiveUp || z.awaitsServers() || !z.Removing && z.newest().Step == KeyNew
}

// awaitsServers reports whether the newest key signs, and was not yet seen on all servers.
func (z *SignedZone) awaitsServers() bool {
	return !z.Removing && z.Hold == "" && z.Wait == 0 && z.newest().Step == KeyPublished
}

// Next returns the zone after the renewal and the step that are due, and whether that is worth an event. It is the rollover with double signatures of
// RFC 6781 §4.1, which also changes the algorithm (RFC 6840 §5.11).
func (z *SignedZone) Next(f KeyFacts) (SignedZone, bool) {
	aged := *z
	aged.FormerTTL = max(0, z.FormerTTL-f.Elapsed)
	if z.Wait > 0 {
		aged.Wait = max(time.Nanosecond, z.Wait-f.Elapsed)
	}
	next := aged
	next.Keys, next.Lacking = slices.Clone(z.Keys), nil
	if f.Now.UTC().Year() >= firstSetYear {
		next.Day = DayOf(f.Now) // also back, after a clock that was ahead
	}
	if next.TTL = f.TTL; f.TTL < z.TTL {
		next.FormerTTL = max(next.FormerTTL, z.TTL)
	}
	if f.Parent.asked() {
		next.observe(f.Parent)
	}
	switch waited := z.Wait > 0 && f.Elapsed >= z.Wait && !f.Frozen && f.Parent.asked(); {
	case next.dropLost(f.Nodes):
	case z.Hold != "":
		next.publish(f.Nodes)
		next.release(f, waited)
	case len(z.leaving()) > 0:
		next.retire(f.Parent, waited)
	case z.newest().Step == KeyPublished:
		next.activate(f, waited)
	default:
		next.publish(f.Nodes)
	}
	return next, !reflect.DeepEqual(next, aged) || aged.Wait != z.Wait && f.Elapsed >= storeWaitEvery
}

// dropLost removes the keys that no node has, and reports whether there were any. One that a DS record may name stays until a person gives it up.
func (z *SignedZone) dropLost(nodes []NodeKeys) bool {
	if len(nodes) == 0 {
		return false
	}
	configured, _ := ConfiguredKey(z.Policy)
	silent, undecided := slices.ContainsFunc(nodes, func(n NodeKeys) bool { return !n.Answered }), false
	var kept []ZoneKey
	for _, k := range z.Keys {
		switch {
		case slices.ContainsFunc(nodes, func(n NodeKeys) bool {
			return slices.Contains(n.Has, k.PublicKey) || slices.Contains(n.Signs, k.PublicKey)
		}):
		case k.Step == KeyNew && k.PublicKey == configured, k.needed() && !z.GiveUp:
		case silent:
			undecided = true
		default:
			z.Roll = z.Roll || k == *z.newest() && len(kept) > 0 && configured.Key == ""
			continue
		}
		kept = append(kept, k)
	}
	if z.GiveUp = z.GiveUp && undecided; len(kept) == len(z.Keys) {
		return false
	}
	z.Keys, z.Wait = kept, 0
	z.resume()
	return true
}

// publish lets a new key sign when every node has it.
func (z *SignedZone) publish(nodes []NodeKeys) {
	key := z.newest()
	if key.Step != KeyNew || z.Removing {
		return
	}
	for _, n := range nodes {
		if !slices.Contains(n.Has, key.PublicKey) {
			z.Lacking = append(z.Lacking, n.Name)
		}
	}
	if len(z.Lacking) == 0 {
		key.Step = KeyPublished
	}
}

// activate asks the parent for the newest key when all that caches have is signed by it, the DNSKEY records too (RFC 7583 §3.3).
func (z *SignedZone) activate(f KeyFacts, waited bool) {
	key := z.newest()
	switch differ, silent := z.serversLack(key.PublicKey, f.Parent); {
	case z.Wait == 0:
		for _, n := range f.Nodes {
			if slices.ContainsFunc(z.Signing(), func(k PublicKey) bool { return !slices.Contains(n.Signs, k) }) {
				z.Lacking = append(z.Lacking, n.Name)
			}
		}
		if z.Lacking = append(z.Lacking, f.Lagging...); f.Parent.asked() && len(z.Lacking)+len(differ)+len(silent) == 0 {
			z.Wait = max(z.cached(), f.Parent.servedTTL()) + keyMargin
		}
	case len(differ) > 0:
		z.Wait = 0
	case waited:
		for i := range z.Keys {
			z.Keys[i].Step = KeyRetiring
		}
		key.Step, key.NoDS = KeyActive, key.NoDS && len(z.Keys) > 1 // a first key may become a trust anchor
		z.Wait, z.Others, z.OthersTTL = 0, nil, 0
	}
}

// retire removes keys when no cache has their DS records.
func (z *SignedZone) retire(p ParentView, waited bool) {
	switch differ, _ := z.parentLacks(p); {
	case len(differ) > 0:
		z.Wait = 0
	case waited && z.Removing:
		z.Keys, z.Wait = nil, 0
	case waited:
		z.Keys, z.Wait = z.Keys[len(z.Keys)-1:], 0
	case z.Wait == 0 && p.sawAll() && !z.NeedsAnchors(p):
		z.Wait = z.retireAfter(z.DSTTL)
	}
}

// NeedsAnchors reports whether no change of a DS record can show that the leaving keys may go. Resolvers may have them in their configuration, which only a
// person can see.
func (z *SignedZone) NeedsAnchors(p ParentView) bool {
	return p.noParent() || z.Removing && p.sawAll() && z.neverHadDS(p)
}

// parentLacks returns the servers whose DS records do not let the leaving keys go, and those without an answer. A second provider's records do not matter.
func (z *SignedZone) parentLacks(p ParentView) (differ, silent []string) {
	for _, s := range p.Servers {
		has := func(k PublicKey) bool { return k.In(z.Name, s.DS) }
		switch {
		case s.Silent != "":
			silent = append(silent, s.Name)
		case slices.ContainsFunc(z.leaving(), has), !z.Removing && !has(z.newest().PublicKey):
			differ = append(differ, s.Name)
		}
	}
	return differ, silent
}

// WaitsFor says what the next step waits for, as the end of "it waits for …". It is empty if the zone is Settled and its DS is offered.
func (z *SignedZone) WaitsFor(p ParentView, frozen bool) string {
	key, until := z.newest(), z.At.Add(z.Wait).UTC().Format(time.DateTime+"Z")
	list := func(what string, names []string) string {
		if len(names) == 0 {
			return ""
		}
		return "; " + what + " " + strings.Join(names, ", ")
	}
	without, unseen := z.serversLack(key.PublicKey, p)
	held := "; until then rota makes no key"
	if z.HoldsTransfers() {
		held += " and transfers nothing"
	}
	switch leaving := len(z.leaving()) > 0; {
	case z.Settled() && len(without) == 0:
		return ""
	case z.Hold != "" && z.ExpectsOtherKey(p):
		return "the key that resolvers expect" + list("not yet at", z.Lacking) + held
	case z.Hold != "" && z.Wait == 0:
		return "the parent to show that it has no DS record of another key" + held
	case z.Hold == "" && z.NeedsKey():
		return "the leader to add a key"
	case z.Wait > 0 && frozen:
		return "the end of the freeze"
	case z.Wait > 0 && (leaving || z.Hold != ""):
		return "the old DS record to expire in caches, at about " + until
	case z.Wait > 0:
		return fmt.Sprintf("answers without key %d to expire in caches, at about %s", key.Tag(), until)
	case !leaving && key.Step == KeyNew:
		return fmt.Sprintf("every node to have key %d%s", key.Tag(), list("not yet at", z.Lacking))
	case !leaving, !z.Removing && len(without) > 0:
		return fmt.Sprintf("every name server to answer with key %d", key.Tag()) + list("not yet at", slices.Concat(z.Lacking, without)) + list("no answer from", unseen)
	case z.NeedsAnchors(p) && z.Removing:
		return "`rota dnssec confirm`, when no resolver has a trust anchor for the zone"
	case z.NeedsAnchors(p):
		return fmt.Sprintf("`rota dnssec confirm`, when all resolvers have key %d as a trust anchor", key.Tag())
	}
	text := fmt.Sprintf("the parent to have only the DS record of key %d", key.Tag())
	if z.Removing {
		text = "the parent to remove the DS record"
	}
	if p.Unknown != "" {
		text += "; " + p.Unknown
	}
	differ, silent := z.parentLacks(p)
	return text + list("not yet at", differ) + list("no answer from", silent)
}

// String describes the keys for the list of events.
func (z SignedZone) String() string {
	var parts []string
	for _, k := range z.Keys {
		parts = append(parts, fmt.Sprintf("key %d %s", k.Tag(), k.Step))
	}
	if z.Hold != "" {
		parts = append(parts, "waits for its parent")
	}
	if z.Roll {
		parts = append(parts, "new key requested")
	}
	if len(z.Signing()) == 0 {
		parts = append(parts, "unsigned")
	} else {
		parts = append(parts, "renewed "+z.Day.Time().Format(time.DateOnly))
	}
	return z.Name.Short() + ": " + strings.Join(parts, ", ")
}

// CacheTime returns how long resolvers keep a record: a week at most (RFC 8767 §4).
func CacheTime(ttl uint32) time.Duration {
	return time.Duration(min(ttl, 7*SecondsPerDay)) * time.Second
}
