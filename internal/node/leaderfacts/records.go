package leaderfacts

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
)

// The records of a publisher are divided into buckets by their names. A node sends a digest of each bucket, and the
// leader replies with the buckets that differ. The leader therefore remembers nothing about the nodes, and a node may
// begin with any guess.

// digest stands for a bucket of records, or for a list of opinions.
type digest uint64

func digestOf(b []byte) digest {
	sum := sha256.Sum256(b)
	return digest(binary.BigEndian.Uint64(sum[:]))
}

const (
	fewestBuckets = 16

	// recordsPerReply keeps a reply below the megabyte that a node accepts. The last bucket may exceed it.
	recordsPerReply = 20_000
)

// bucketsFor returns the number of buckets at which the digests and one changed bucket are about equally long.
func bucketsFor(sets int) int { return max(fewestBuckets, int(math.Sqrt(float64(sets)))) }

func bucketOf(n rota.Name, buckets int) int {
	return int(crc32.ChecksumIEEE([]byte(n)) % uint32(buckets))
}

// digestsOf returns the digest of each bucket. The order of the sets does not matter.
func digestsOf(sets []rota.RRset, buckets int) []digest {
	out := make([]digest, buckets)
	var b []byte
	for _, s := range sets {
		b = append(b[:0], s.Name...)
		b = binary.BigEndian.AppendUint16(b, uint16(s.Type))
		b = binary.BigEndian.AppendUint32(b, s.TTL)
		for _, data := range s.Data {
			b = append(append(b, data...), 0)
		}
		if len(s.Variants) > 0 {
			b = fmt.Appendf(b, "%#v", s.Variants)
		}
		out[bucketOf(s.Name, buckets)] += digestOf(b)
	}
	return out
}

// recordChanges replaces some buckets of a node's records.
type recordChanges struct {
	Replaced []bool // for each bucket; empty: none
	Sets     []rota.RRset
}

// zoneIndex has the position of each zone of a publisher.
type zoneIndex map[rota.Name]int

func indexOf(zones []status.PublishedZone) zoneIndex {
	index := zoneIndex{}
	for i, z := range zones {
		if z.Zone != "" {
			index[z.Zone] = i
		}
	}
	return index
}

// closest returns the position of the zone in which the status looks for a name, or -1.
func (index zoneIndex) closest(n rota.Name) int {
	for left := n.Labels(); left >= 0; n, left = n.Parent(), left-1 {
		if i, has := index[n]; has {
			return i
		}
	}
	return -1
}

// readRecords has the records of a publisher on the leader.
type readRecords struct {
	zones   []status.PublishedZone // from which sets was made
	sets    []rota.RRset
	digests []digest // for the number of buckets in the last request
}

// readRecordsOf returns last, which may be nil, if no zone was read since. Records that a closer zone hides are left
// out, because a node would take them for that zone's.
func readRecordsOf(zones []status.PublishedZone, last *readRecords) *readRecords {
	isSame := func(a, b status.PublishedZone) bool { return a.Zone == b.Zone && isSameSlice(a.Records, b.Records) }
	if last != nil && slices.EqualFunc(last.zones, zones, isSame) {
		return last
	}
	out, index := &readRecords{zones: zones}, indexOf(zones)
	for i, z := range zones {
		out.sets = slices.Grow(out.sets, len(z.Records))
		for _, s := range z.Records {
			if index.closest(s.Name) == i {
				out.sets = append(out.sets, s)
			}
		}
	}
	return out
}

// isSameSlice compares slices that never change, without reading them.
func isSameSlice[T any](a, b []T) bool { return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0]) }

// changesFor returns the buckets whose digests differ from a node's, while there is room. It takes their records from room.
func (r *readRecords) changesFor(theirs []digest, room *int) (changes recordChanges, isComplete bool) {
	if len(theirs) == 0 {
		theirs = make([]digest, fewestBuckets)
	}
	buckets := len(theirs)
	if len(r.digests) != buckets {
		r.digests = digestsOf(r.sets, buckets)
	}
	if slices.Equal(r.digests, theirs) {
		return changes, true
	}
	differing := make([][]rota.RRset, buckets)
	for _, s := range r.sets {
		if i := bucketOf(s.Name, buckets); r.digests[i] != theirs[i] {
			differing[i] = append(differing[i], s)
		}
	}
	changes.Replaced = make([]bool, buckets)
	for i, sets := range differing {
		if r.digests[i] == theirs[i] {
			continue
		}
		if *room <= 0 {
			return changes, false
		}
		changes.Replaced[i] = true
		changes.Sets = append(changes.Sets, sets...)
		for _, s := range sets {
			*room -= len(s.Data)
		}
	}
	return changes, true
}

// heldRecords has the records of a publisher on another node.
type heldRecords struct {
	sets    []rota.RRset // sorted
	digests []digest

	zones  []rota.Name    // of the last reply
	byZone [][]rota.RRset // sets, for each of zones
}

func hold(sets []rota.RRset) *heldRecords {
	slices.SortFunc(sets, func(a, b rota.RRset) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Type, b.Type)) })
	return &heldRecords{sets: sets, digests: digestsOf(sets, bucketsFor(len(sets)))}
}

// expectedRecords is the first guess of a node: each DNS has what rota wants there. A wrong guess only makes the first
// reply longer.
func expectedRecords(st *state.State) map[string]*heldRecords {
	out := map[string]*heldRecords{}
	for _, publisher := range status.NamedPublishers(st.ServiceList()) {
		var sets []rota.RRset
		for w := range st.Wants(publisher) {
			if len(w.Set.Data) > 0 {
				sets = append(sets, w.Set)
			}
		}
		out[publisher] = hold(sets)
	}
	return out
}

// after returns the records with the changes. h may be nil.
func (h *heldRecords) after(changes recordChanges) *heldRecords {
	if h == nil {
		return hold(changes.Sets)
	}
	if len(changes.Replaced) == 0 {
		return h
	}
	sets := slices.Grow(changes.Sets, len(h.sets))
	for _, s := range h.sets {
		if !changes.Replaced[bucketOf(s.Name, len(changes.Replaced))] {
			sets = append(sets, s)
		}
	}
	return hold(slices.Clone(sets))
}

// putInto gives each zone its records. h may be nil.
func (h *heldRecords) putInto(zones []status.PublishedZone) {
	if h == nil {
		return
	}
	var names []rota.Name
	for _, z := range zones {
		names = append(names, z.Zone)
	}
	if !slices.Equal(names, h.zones) {
		h.zones, h.byZone = names, make([][]rota.RRset, len(zones))
		index := indexOf(zones)
		for _, s := range h.sets {
			if i := index.closest(s.Name); i >= 0 {
				h.byZone[i] = append(h.byZone[i], s)
			}
		}
	}
	for i := range zones {
		zones[i].Records = h.byZone[i]
	}
}
