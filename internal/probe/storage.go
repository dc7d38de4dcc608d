package probe

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"hash/fnv"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/patience"
	"github.com/rota-dns/rota/internal/util/files"
)

// When a keptFile is written.
const (
	fileGather    = time.Second      // after the first change
	fileRecordGap = time.Millisecond // for each record, between two writes
	fileRetry     = time.Minute      // after a write has failed
)

// keptFile tells the next process something that the prober has learned. It has its own goroutine, so that no probe
// waits for the disk.
type keptFile struct {
	path     string                            // empty: nothing is stored
	content  func() (data []byte, records int) // as of now
	warning  string                            // is logged if a write fails
	outdated chan struct{}                     // has an element if the file must be written
}

func newKeptFile(path string, content func() ([]byte, int), warning string) keptFile {
	return keptFile{path, content, warning, make(chan struct{}, 1)}
}

// wantStored says that the content has changed. It does not wait.
func (f *keptFile) wantStored() {
	select {
	case f.outdated <- struct{}{}:
	default:
	}
}

// store keeps the file up to date until ctx ends.
func (f *keptFile) store(ctx context.Context, log *slog.Logger) {
	var next time.Time
	for failed := false; ; {
		select {
		case <-ctx.Done():
			return
		case <-f.outdated:
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(max(fileGather, time.Until(next))):
		}
		select {
		case <-f.outdated: // this write has that change too
		default:
		}
		data, records := f.content()
		_, err := files.Write(f.path, bytes.NewReader(data))
		if err != nil && !failed {
			log.Warn(f.warning, "err", err)
		}
		next = time.Now().Add(time.Duration(records) * fileRecordGap)
		if failed = err != nil; failed {
			next = next.Add(fileRetry)
			f.wantStored()
		}
	}
}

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

// failuresSuffix turns Options.SeenFile into the name of the file with the allowances. Without that file, every restart
// of rota would send clients back to a server in a crash loop, and forgive four more crashes.
const failuresSuffix = "-failures"

// storedAllowance is a record of the file, big-endian.
type storedAllowance struct {
	Key      allowanceKey
	Expiries [patience.Forgiven + 1]int64 // in Unix milliseconds
}

// encodeAllowances returns the content of the file, and the number of its records.
func (p *Prober) encodeAllowances() ([]byte, int) {
	p.mu.Lock()
	byKey, base := maps.Clone(p.allowances.byKey), p.allowances.base
	p.mu.Unlock()
	now := time.Now()
	var data []byte
	for key, a := range byKey {
		record := storedAllowance{Key: key}
		for i, expiry := range a.Expiries {
			record.Expiries[i] = now.Add(expiry - now.Sub(base)).UnixMilli() // the clock may have been set since base
		}
		data, _ = binary.Append(data, binary.BigEndian, record) // it has a fixed size
	}
	return data, len(byKey)
}

// readAllowances returns what the last process has stored.
func (p *Prober) readAllowances(base time.Time) allowances {
	if p.failuresFile.path == "" {
		return allowances{base: base}
	}
	data, err := os.ReadFile(p.failuresFile.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		p.log.Warn("cannot read the recent failures of targets: a crash loop is noticed later", "err", err)
	}
	return decodeAllowances(data, base)
}

// decodeAllowances leaves out the failures that have expired, and those that lie in the future because the clock was
// set or the file is damaged.
func decodeAllowances(data []byte, base time.Time) allowances {
	all := allowances{base: base, byKey: map[allowanceKey]patience.Allowance{}}
	for {
		var record storedAllowance
		size, err := binary.Decode(data, binary.BigEndian, &record)
		if err != nil {
			return all
		}
		data = data[size:]
		var a patience.Allowance
		for i, expiry := range record.Expiries {
			left := time.UnixMilli(expiry).Sub(base)
			if left <= 0 || left > patience.Window {
				break
			}
			a.Expiries[i] = left
		}
		if !a.Unused(0) {
			all.byKey[record.Key] = a
		}
	}
}
