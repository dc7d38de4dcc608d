package probe

import (
	"encoding/binary"
	"errors"
	"hash/fnv"
	"io/fs"
	"os"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// SeenFile is the usual name of Options.SeenFile in a data directory.
const SeenFile = "seen-targets"

// seenTargets has the sorted hashes of the targets that this machine could probe, also in an earlier process. Without them, a restart during an outage
// would take a lost route for one that was never there. The file has the same numbers, big-endian.
type seenTargets []uint64

func targetHash(id rota.TargetID) uint64 {
	h := fnv.New64a()
	h.Write([]byte(id))
	return h.Sum64()
}

func (s seenTargets) has(id rota.TargetID) bool {
	_, ok := slices.BinarySearch(s, targetHash(id))
	return ok
}

// readSeen reads the file. The damaged parts of one match no target.
func (p *Prober) readSeen() {
	data, err := os.ReadFile(p.seenFile.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		p.log.Warn("cannot read which targets were probed before: those without a route are unknown, not down", "err", err)
	}
	seen := make(seenTargets, len(data)/8)
	for i := range seen {
		seen[i] = binary.BigEndian.Uint64(data[8*i:])
	}
	slices.Sort(seen)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.seen = seen
}

// noteSeen says that this process could probe a target for the first time. The caller holds the prober's mu.
func (p *Prober) noteSeen(id rota.TargetID) {
	if p.seenFile.path != "" && !p.seen.has(id) {
		p.seenFile.wantStored()
	}
}

// encodeSeen returns the content of the file, and the number of its targets.
func (p *Prober) encodeSeen() ([]byte, int) {
	seen := p.updateSeen()
	data, _ := binary.Append(nil, binary.BigEndian, []uint64(seen)) // numbers have a fixed size
	return data, len(seen)
}

// updateSeen adds the targets that this process has seen, and forgets those that it no longer has.
func (p *Prober) updateSeen() seenTargets {
	p.mu.Lock()
	defer p.mu.Unlock()
	seen := make(seenTargets, 0, p.list.len())
	for i, x := range p.list.summaries {
		if e, id := p.list.entry(i), p.list.id(i); e == nil && x.lastUp != 0 || e != nil && e.visibility != neverSeen || p.seen.has(id) {
			seen = append(seen, targetHash(id))
		}
	}
	slices.Sort(seen)
	p.seen = seen
	return seen
}
