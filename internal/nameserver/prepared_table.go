package nameserver

import (
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// preparedTable finds prepared names by their wire format. A table that queries can read never changes; changes are made in a clone. Otherwise a query could see
// half of a change, such as a wildcard that is already removed without the name that replaces it.
type preparedTable struct {
	groups   pagedList[preparedGroup] // by the highest bits of the hash
	zones    []*preparedZone
	serials  pagedList[uint32]          // of zones
	signers  pagedList[*preparedSigner] // of zones; empty if none is signed
	version  uint64                     // counts the changes of the data
	clients  clientFinder               // that of the zoneIndex
	names    int
	replaced int // groups, since the table was last gathered
}

// preparedGroup is a hash table with linear probing, and never changes; nil has no names. groupSlots slots of 4 octets have the offsets of the names in the group; 0 is a free slot. The
// lowest octet of a slot is a part of the hash, so that few other names need to be read. The packed names follow, and wordSize octets.
type preparedGroup []byte

const (
	groupSlots   = 64
	groupStart   = 4 * groupSlots // offset of the first name
	groupLimit   = 1<<24 - 1      // largest offset that a slot can have
	namesInGroup = groupSlots / 2 // on average, at most
)

func newPreparedTable(zones []*preparedZone) *preparedTable {
	return &preparedTable{groups: newPagedList[preparedGroup](1), zones: zones, serials: newPagedList[uint32](len(zones))}
}

// clone returns a table that can be changed while queries read t. Both share most of their memory.
func (t *preparedTable) clone() *preparedTable {
	next := *t
	next.groups, next.serials, next.signers = t.groups.clone(), t.serials.clone(), t.signers.clone()
	return &next
}

// group returns the index of the group for a hash.
func (t *preparedTable) group(hash uint64) int {
	i, _ := bits.Mul64(hash, uint64(t.groups.length))
	return int(i)
}

// slot returns what is in the slot with this number, modulo groupSlots.
func (g preparedGroup) slot(i uint64) uint32 {
	return binary.LittleEndian.Uint32(g[i%groupSlots*4:])
}

// find returns the name with this size at the beginning of p, or nil.
func (t *preparedTable) find(hash uint64, p []byte, size int) packedName {
	g := t.groups.get(t.group(hash))
	if g == nil {
		return nil
	}
	for i := hash; ; i++ {
		s := g.slot(i)
		if s == 0 {
			return nil
		}
		if byte(s) == hashPart(hash) {
			if n := packedName(g[s>>8:]); n.is(p, size) {
				return n
			}
		}
	}
}

// hashPart returns the part of a hash that is in slots.
func hashPart(hash uint64) byte { return byte(hash >> 8) }

const (
	cacheLine   = 64 // octets
	signedLines = 7  // for a signed name with a few addresses
)

// read reads the memory that find will probably need, for many questions at a time: the processor waits for all of it together. The results only make sure that the
// reads are done.
func (t *preparedTable) read(queries []preparedQuery, results []byte) {
	var names [udpBatch]packedName
	for i := range queries {
		if q := &queries[i]; q.end > 0 {
			if g := t.groups.get(t.group(q.hash)); g != nil {
				names[i] = packedName(g[g.slot(q.hash)>>8:])
			}
		}
	}
	for i, n := range names[:len(queries)] {
		if n != nil {
			results[i] = n[0] + n[min(len(n), cacheLine)-1]
		}
		if t.signers.length > 0 && queries[i].do {
			for at := 2*cacheLine - 1; at < min(len(n), signedLines*cacheLine); at += cacheLine {
				results[i] += n[at]
			}
		}
	}
}

// put adds a name, or replaces the one that is equal. It returns false if there is no room for it.
func (t *preparedTable) put(n packedName) bool {
	group := t.group(n.hash())
	names := t.groups.get(group).appendNames(make([]packedName, 0, groupSlots))
	i := slices.IndexFunc(names, n.sameName)
	if i >= 0 {
		names[i] = n
	} else {
		names = append(names, n)
	}
	next, ok := groupOf(names)
	if !ok || i < 0 && t.names >= namesInGroup*t.groups.length {
		return false
	}
	if i < 0 {
		t.names++
	}
	t.replaced++
	t.groups.set(group, next)
	return true
}

// remove removes a name.
func (t *preparedTable) remove(n rota.Name) {
	name := (&preparedName{name: wireName(n)}).pack()
	group := t.group(name.hash())
	names := t.groups.get(group).names()
	if i := slices.IndexFunc(names, name.sameName); i >= 0 {
		next, _ := groupOf(slices.Delete(names, i, i+1))
		t.groups.set(group, next)
		t.names--
	}
}

// gathered returns a table that has all groups in one piece of memory, or t if few groups are new. Each new one lies between older ones that were thrown away, and
// together they would keep twice their size from being given back to the system.
func (t *preparedTable) gathered() *preparedTable {
	if t.replaced < max(512, t.groups.length/8) {
		return t
	}
	size := 0
	for i := range t.groups.length {
		size += len(t.groups.get(i))
	}
	next, all := t.clone(), make([]byte, 0, size)
	for i := range t.groups.length {
		if g := t.groups.get(i); g != nil {
			all = append(all, g...)
			next.groups.set(i, all[len(all)-len(g):len(all):len(all)])
		}
	}
	next.replaced = 0
	return next
}

// doubled returns a table with the same names and twice the groups.
func (t *preparedTable) doubled() *preparedTable {
	next := t.clone()
	next.groups, next.replaced = newPagedList[preparedGroup](2*t.groups.length), 0
	for i := range t.groups.length {
		var parts [2][]packedName // the names of one group belong into two neighbors
		for _, n := range t.groups.get(i).names() {
			part := &parts[next.group(n.hash())-2*i]
			*part = append(*part, n)
		}
		for j, names := range parts {
			group, _ := groupOf(names)
			next.groups.set(2*i+j, group)
		}
	}
	return next
}

// groupOf returns a group of these names, or nil for no names. ok is false if they are too many or too large.
func groupOf(names []packedName) (group preparedGroup, ok bool) {
	if len(names) == 0 {
		return nil, true
	}
	size := groupStart + wordSize
	for _, n := range names {
		size += len(n)
	}
	if len(names) >= groupSlots || size > groupLimit {
		return nil, false
	}
	g, at := make(preparedGroup, size), groupStart
	for _, n := range names {
		hash := n.hash()
		i := hash
		for g.slot(i) != 0 {
			i++
		}
		binary.LittleEndian.PutUint32(g[i%groupSlots*4:], uint32(at)<<8|uint32(hashPart(hash)))
		at += copy(g[at:], n)
	}
	return g, true
}

// names returns the names, each without what follows it.
func (g preparedGroup) names() []packedName { return g.appendNames(nil) }

func (g preparedGroup) appendNames(to []packedName) []packedName {
	if g == nil {
		return to
	}
	ends := make([]int, 0, groupSlots+1)
	for i := range uint64(groupSlots) {
		if s := g.slot(i); s != 0 {
			ends = append(ends, int(s>>8))
		}
	}
	ends = append(ends, len(g)-wordSize)
	slices.Sort(ends)
	for i := range len(ends) - 1 {
		to = append(to, packedName(g[ends[i]:ends[i+1]]))
	}
	return to
}

// pageSize is the number of values in a page. With 100,000 names, a clone and one changed page need about 1 KiB each.
const pageSize = 32

// pagedList is a list of fixed length that is cheap to clone: the clone shares each page until it changes a value there.
type pagedList[T any] struct {
	pages  []*[pageSize]T
	shared []bool // by page
	length int
}

func newPagedList[T any](length int) pagedList[T] {
	pages := make([]*[pageSize]T, (length+pageSize-1)/pageSize)
	for i := range pages {
		pages[i] = new([pageSize]T)
	}
	return pagedList[T]{pages, make([]bool, len(pages)), length}
}

// clone returns a list with the same values. From now on only the clone may be changed.
func (l *pagedList[T]) clone() pagedList[T] {
	return pagedList[T]{slices.Clone(l.pages), slices.Repeat([]bool{true}, len(l.pages)), l.length}
}

func (l *pagedList[T]) get(i int) T { return l.pages[uint(i)/pageSize][uint(i)%pageSize] }

func (l *pagedList[T]) set(i int, value T) {
	page := i / pageSize
	if l.shared[page] {
		own := *l.pages[page]
		l.pages[page], l.shared[page] = &own, false
	}
	l.pages[page][i%pageSize] = value
}
