package rota

import (
	"hash/maphash"
	"iter"
	"slices"
)

// pmap is a persistent map: with and without return a changed copy, which shares most nodes with the old map. The old map does not change. It
// is a hash trie whose lowest nodes have up to pfull entries. The zero value is empty. The order of iteration is random: sort before showing.
type pmap[K comparable, V any] struct {
	root pnode[K, V]
	n    int
}

// pnode has either entries or, for the next bits of the hashes, the nodes below it. The zero value is empty. Nodes are stored by value in the array of their
// parent, so that a search reads memory only once for each level.
type pnode[K comparable, V any] struct {
	entries *pentries[K, V]
	below   *[pmask + 1]pnode[K, V]
}

func (n pnode[K, V]) isEmpty() bool { return n == pnode[K, V]{} }

// pentries are the entries of a node.
type pentries[K comparable, V any] struct {
	list []pentry[K, V]
	tags [pfull]uint8 // a part of the hash of each entry, so that few keys are compared
}

type pentry[K comparable, V any] struct {
	key K
	val V
}

const (
	pbits = 3 // of the hash in each level
	pmask = 1<<pbits - 1
	pfull = 64 // a node with more entries is split, unless the hash has no more bits
	pall  = 64 // bits of a hash
)

var pseed = maphash.MakeSeed()

// phashBits are the used bits of hashes. Tests use fewer, so that several keys have the same hash.
var phashBits = ^uint64(0)

func phash[K comparable](k K) uint64 { return maphash.Comparable(pseed, k) & phashBits }

func ptag(h uint64) uint8 { return uint8(h >> (pall - 8)) }

func (m pmap[K, V]) len() int { return m.n }

func (m pmap[K, V]) get(k K) (V, bool) {
	if m.n > 0 { // otherwise no hash is necessary
		if e := m.root.find(k, phash(k), 0); e != nil {
			return e.val, true
		}
	}
	var zero V
	return zero, false
}

// getAll sets the value of each entry to that of its key in the map, or to zero. In a large map most of the time of get is spent waiting for memory, once
// for each level. So getAll goes one level down for several keys before it goes to the next, and the processor waits for all at once.
func (m pmap[K, V]) getAll(entries []pentry[K, V]) {
	const atOnce = 16
	for some := range slices.Chunk(entries, atOnce) {
		var hashes [atOnce]uint64
		var nodes [atOnce]pnode[K, V]
		for i := range some {
			hashes[i], nodes[i] = phash(some[i].key), m.root
		}
		for shift, moved := 0, true; moved; shift += pbits {
			moved = false
			for i, n := range nodes[:len(some)] {
				if n.below != nil {
					nodes[i], moved = n.below[hashes[i]>>shift&pmask], true
				}
			}
		}
		var lowest [atOnce]pentries[K, V]
		for i, n := range nodes[:len(some)] {
			if n.entries != nil {
				lowest[i] = *n.entries // all are copied before one is searched, so that the reads from memory overlap
			}
		}
		var probably [atOnce]*pentry[K, V]
		for i := range some {
			probably[i] = lowest[i].firstWith(ptag(hashes[i]))
		}
		var found [atOnce]pentry[K, V]
		for i, e := range probably[:len(some)] {
			if e != nil {
				found[i] = *e
			}
		}
		for i := range some {
			if some[i].val = found[i].val; probably[i] == nil || found[i].key != some[i].key {
				some[i].val, _ = m.get(some[i].key)
			}
		}
	}
}

// find returns the entry of a key with the hash h, or nil.
func (n pnode[K, V]) find(k K, h uint64, shift int) *pentry[K, V] {
	for ; n.below != nil; shift += pbits {
		n = n.below[h>>shift&pmask]
	}
	if n.entries != nil {
		if i := n.entries.position(k, ptag(h)); i >= 0 {
			return &n.entries.list[i]
		}
	}
	return nil
}

// firstWith returns the first entry with a tag, or nil.
func (e *pentries[K, V]) firstWith(tag uint8) *pentry[K, V] {
	if i := slices.Index(e.tags[:min(len(e.list), pfull)], tag); i >= 0 {
		return &e.list[i]
	}
	return nil
}

// position returns the position of a key, or -1.
func (e *pentries[K, V]) position(k K, tag uint8) int {
	for i := range e.list {
		if (i >= pfull || e.tags[i] == tag) && e.list[i].key == k {
			return i
		}
	}
	return -1
}

// with returns a copy with an entry that has the hash h, or with inPlace the changed entries themselves.
func (e *pentries[K, V]) with(x pentry[K, V], h uint64, inPlace bool) (next *pentries[K, V], grew bool) {
	i := e.position(x.key, ptag(h))
	if grew = i < 0; grew {
		i = len(e.list)
	}
	list := make([]pentry[K, V], max(len(e.list), i+1)) // without unused capacity
	copy(list, e.list)
	list[i] = x
	if next = e; !inPlace {
		next = &pentries[K, V]{tags: e.tags}
	}
	if next.list = list; i < pfull {
		next.tags[i] = ptag(h)
	}
	return next, grew
}

// without returns a copy without the entry at position i.
func (e *pentries[K, V]) without(i int) *pentries[K, V] {
	next := &pentries[K, V]{list: slices.Concat(e.list[:i], e.list[i+1:]), tags: e.tags}
	if i < pfull {
		copy(next.tags[i:], e.tags[i+1:])
	}
	if len(e.list) > pfull { // one of those without a tag is now among those with one
		next.tags[pfull-1] = ptag(phash(next.list[pfull-1].key))
	}
	return next
}

func (m pmap[K, V]) with(k K, v V) pmap[K, V] {
	root, grew := m.root.with(pentry[K, V]{k, v}, phash(k), 0, false)
	if grew {
		m.n++
	}
	return pmap[K, V]{root, m.n}
}

// put changes the map in place. Use it only while filling a new map that nobody else has.
func (m *pmap[K, V]) put(k K, v V) {
	root, grew := m.root.with(pentry[K, V]{k, v}, phash(k), 0, true)
	if m.root = root; grew {
		m.n++
	}
}

// with returns a copy with an entry that has the hash h. With inPlace it changes what is below n, instead of copying it.
func (n pnode[K, V]) with(e pentry[K, V], h uint64, shift int, inPlace bool) (next pnode[K, V], grew bool) {
	if n.isEmpty() {
		n.entries, inPlace = &pentries[K, V]{}, true
	}
	if n.entries != nil && len(n.entries.list) >= pfull && shift < pall && n.entries.position(e.key, ptag(h)) < 0 {
		n, inPlace = n.split(shift), true
	}
	if n.entries != nil {
		n.entries, grew = n.entries.with(e, h, inPlace)
		return n, grew
	}
	if !inPlace {
		n.below = new(*n.below)
	}
	at := h >> shift & pmask
	n.below[at], grew = n.below[at].with(e, h, shift+pbits, inPlace)
	return n, grew
}

// split returns a node with the same entries in nodes below it.
func (n pnode[K, V]) split(shift int) pnode[K, V] {
	var groups [pmask + 1]pentries[K, V]
	for _, e := range n.entries.list {
		h := phash(e.key)
		g := &groups[h>>shift&pmask]
		if len(g.list) < pfull {
			g.tags[len(g.list)] = ptag(h)
		}
		g.list = append(g.list, e)
	}
	out := pnode[K, V]{below: new([pmask + 1]pnode[K, V])}
	for at := range groups {
		if g := &groups[at]; len(g.list) > 0 {
			own := &pentries[K, V]{list: make([]pentry[K, V], len(g.list)), tags: g.tags} // without unused capacity
			copy(own.list, g.list)
			out.below[at] = pnode[K, V]{entries: own}
		}
	}
	return out
}

func (m pmap[K, V]) without(k K) pmap[K, V] {
	if m.n == 0 {
		return m
	}
	root, had := m.root.without(k, phash(k), 0)
	if !had {
		return m
	}
	return pmap[K, V]{root, m.n - 1}
}

// without returns a copy without a key, which is empty if nothing is left in it.
func (n pnode[K, V]) without(k K, h uint64, shift int) (next pnode[K, V], had bool) {
	if n.isEmpty() {
		return n, false
	}
	if n.entries != nil {
		i := n.entries.position(k, ptag(h))
		switch {
		case i < 0:
			return n, false
		case len(n.entries.list) == 1:
			return pnode[K, V]{}, true
		}
		return pnode[K, V]{entries: n.entries.without(i)}, true
	}
	at := h >> shift & pmask
	below, had := n.below[at].without(k, h, shift+pbits)
	if !had {
		return n, false
	}
	next.below = new(*n.below)
	if next.below[at] = below; *next.below == [pmask + 1]pnode[K, V]{} {
		return pnode[K, V]{}, true
	}
	return next, true
}

// all yields every entry in random order.
func (m pmap[K, V]) all() iter.Seq2[K, V] {
	return func(yield func(K, V) bool) { m.root.each(yield) }
}

func (n pnode[K, V]) each(yield func(K, V) bool) bool {
	if n.isEmpty() {
		return true
	}
	if n.entries != nil {
		for i := range n.entries.list {
			if e := &n.entries.list[i]; !yield(e.key, e.val) {
				return false
			}
		}
		return true
	}
	for _, below := range n.below {
		if !below.each(yield) {
			return false
		}
	}
	return true
}

// changedKeys calls visit for the keys that were added, removed or have another value in b than in a. It skips shared nodes.
func changedKeys[K, V comparable](a, b pmap[K, V], visit func(K)) {
	changedNodes(a.root, b.root, 0, visit)
}

func changedNodes[K, V comparable](a, b pnode[K, V], shift int, visit func(K)) {
	switch {
	case a == b:
		return
	case a.below == nil || b.below == nil: // one of them has few entries or none
		a.each(func(k K, v V) bool {
			if e := b.find(k, phash(k), shift); e == nil || e.val != v {
				visit(k)
			}
			return true
		})
		b.each(func(k K, _ V) bool {
			if a.find(k, phash(k), shift) == nil {
				visit(k)
			}
			return true
		})
		return
	}
	for at := range a.below {
		changedNodes(a.below[at], b.below[at], shift+pbits, visit)
	}
}

// withAll returns a copy with many entries, whose keys differ. It copies each node once, and so makes much less garbage than with for each of them.
func (m pmap[K, V]) withAll(entries []pentry[K, V]) pmap[K, V] {
	switch len(entries) {
	case 0:
		return m
	case 1:
		return m.with(entries[0].key, entries[0].val)
	}
	add := make([]phashed[K, V], len(entries))
	for i, e := range entries {
		add[i] = phashed[K, V]{phash(e.key), e}
	}
	root, grew := m.root.withAll(add, 0)
	return pmap[K, V]{root, m.n + grew}
}

// phashed is an entry with the hash of its key.
type phashed[K comparable, V any] struct {
	hash uint64
	pentry[K, V]
}

// withAll returns a copy with these entries, and how many of them are new.
func (n pnode[K, V]) withAll(add []phashed[K, V], shift int) (next pnode[K, V], grew int) {
	if n.below == nil {
		return n.mergeAll(add, shift)
	}
	groups := groupByHash(add, shift)
	next.below = new(*n.below)
	for at := range groups {
		if len(groups[at]) > 0 {
			more := 0
			next.below[at], more = n.below[at].withAll(groups[at], shift+pbits)
			grew += more
		}
	}
	return next, grew
}

// mergeAll is withAll for a node with entries, or an empty one. It changes add.
func (n pnode[K, V]) mergeAll(add []phashed[K, V], shift int) (next pnode[K, V], grew int) {
	if n.isEmpty() {
		return pnodeOf(add, shift), len(add)
	}
	own := &pentries[K, V]{list: slices.Clone(n.entries.list), tags: n.entries.tags}
	fresh := add[:0]
	for _, x := range add {
		if at := own.position(x.key, ptag(x.hash)); at >= 0 {
			own.list[at] = x.pentry
		} else {
			fresh = append(fresh, x)
		}
	}
	if len(fresh) == 0 {
		return pnode[K, V]{entries: own}, 0
	}
	all := make([]phashed[K, V], 0, len(own.list)+len(fresh))
	for _, e := range own.list {
		all = append(all, phashed[K, V]{phash(e.key), e})
	}
	return pnodeOf(append(all, fresh...), shift), len(fresh)
}

// pnodeOf returns a new node with these entries.
func pnodeOf[K comparable, V any](all []phashed[K, V], shift int) pnode[K, V] {
	if len(all) <= pfull || shift >= pall {
		own := &pentries[K, V]{list: make([]pentry[K, V], len(all))}
		for i := range all {
			if own.list[i] = all[i].pentry; i < pfull {
				own.tags[i] = ptag(all[i].hash)
			}
		}
		return pnode[K, V]{entries: own}
	}
	out := pnode[K, V]{below: new([pmask + 1]pnode[K, V])}
	groups := groupByHash(all, shift)
	for at := range groups {
		if len(groups[at]) > 0 {
			out.below[at] = pnodeOf(groups[at], shift+pbits)
		}
	}
	return out
}

// groupByHash returns the entries for each of the nodes below one.
func groupByHash[K comparable, V any](all []phashed[K, V], shift int) (groups [pmask + 1][]phashed[K, V]) {
	var sizes [pmask + 1]int
	for i := range all {
		sizes[all[i].hash>>shift&pmask]++
	}
	room := make([]phashed[K, V], len(all))
	for at, size := range sizes {
		groups[at], room = room[:0:size], room[size:]
	}
	for i := range all {
		at := all[i].hash >> shift & pmask
		groups[at] = append(groups[at], all[i])
	}
	return groups
}
