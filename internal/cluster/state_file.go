package cluster

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/files"
)

// The state file and raft snapshots have the same format, four lines of JSON: the header, the state.Snapshot, the notes
// of the newest records, and a trailer with the checksum of the lines before.
const stateFormat = 1

type header struct {
	Format  int    `json:"format"`
	Cluster string `json:"cluster"`
	Node    string `json:"node"`            // id of the node that wrote it
	Index   uint64 `json:"index"`           // of the last event
	Term    uint64 `json:"term"`            // of the last event
	Knows   int    `json:"knows,omitempty"` // rota.NewestFormat of the version that wrote it

	OldestRules int `json:"oldest_rules,omitempty"` // as in view; earlier releases did not write it
}

type trailer struct {
	CRC32C string `json:"crc32c"` // hexadecimal
	Bytes  int64  `json:"bytes"`  // size without the trailer
}

// storedState is the content of a state file or a snapshot.
type storedState struct {
	header   header
	state    *state.State
	notes    []note
	logIndex uint64 // the state contains the log up to this entry, if that is above its index
}

// emptyState returns what a node without a stored state begins with.
func emptyState() *storedState {
	return &storedState{header: header{OldestRules: rota.NewestFormat}, state: &state.State{}}
}

func (s *storedState) view() view {
	return view{state: s.state, term: s.header.Term, oldestRules: s.header.OldestRules}
}

// checksumWriter calculates the checksum and the size of what is written.
type checksumWriter struct {
	w   io.Writer
	sum uint32
	n   int64
}

func (s *checksumWriter) Write(b []byte) (int, error) {
	n, err := s.w.Write(b)
	s.sum = crc32.Update(s.sum, castagnoli, b[:n])
	s.n += int64(n)
	return n, err
}

func (s *storedState) write(w io.Writer) error {
	snap, lists := s.state.SnapshotInParts()
	return writeSnapshot(w, s.header, snap, lists, s.notes)
}

func writeSnapshot(w io.Writer, h header, snap state.Snapshot, lists state.LongLists, notes []note) error {
	out := &checksumWriter{w: w}
	e := newStreamEncoder(out)
	h.Format, h.Knows = stateFormat, rota.NewestFormat
	h.Index = snap.Index
	for _, line := range []func() error{
		func() error { return e.write(&h) },
		func() error { return e.writeSnapshot(snap, lists) },
		func() error { return e.write(&notes) },
	} {
		if err := line(); err != nil {
			return err
		}
		if _, err := out.Write([]byte("\n")); err != nil {
			return err
		}
	}
	return json.NewEncoder(w).Encode(trailer{fmt.Sprintf("%08x", out.sum), out.n})
}

// readSaved reads a state without its trailer. All errors except *newerVersionError mean damage.
func readSaved(r io.Reader, known state.ServiceList) (*storedState, error) {
	in := jsontext.NewDecoder(r)
	var s storedState
	if err := decode(in, &s.header); err != nil {
		return nil, fmt.Errorf("header: %w", err)
	}
	if s.header.Format > stateFormat {
		return nil, &newerVersionError{"it"}
	}
	if s.header.Format < 1 {
		return nil, errors.New("header: the format is missing")
	}
	var snap state.Snapshot
	long := state.Restorer{Known: known}
	err := decode(in, &snap,
		eachElement(&snap.Spec.Services, long.AddService),
		eachElement(&snap.Verdicts, long.AddVerdict),
		eachElement(&snap.FrozenVerdicts, long.AddFrozenVerdict),
		eachElement(&snap.Selections, long.AddSelection))
	if err != nil {
		return nil, fmt.Errorf("state: %w", err)
	}
	if snap.Index != s.header.Index {
		return nil, fmt.Errorf("the state is of event %d, but the header of event %d", snap.Index, s.header.Index)
	}
	if err := decode(in, &s.notes); err != nil {
		return nil, fmt.Errorf("notes: %w", err)
	}
	s.state, err = long.Restore(snap)
	return &s, err
}

// loadState reads a state file. The error is fs.ErrNotExist if it is missing and *newerVersionError if a newer version
// wrote it. All other errors mean damage.
func loadState(path string, known state.ServiceList) (*storedState, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	return readChecked(f, info.Size(), path, known)
}

// readChecked is loadState for a file that is open.
func readChecked(f io.ReaderAt, size int64, name string, known state.ServiceList) (*storedState, error) {
	content := io.NewSectionReader(f, 0, size)
	if err := checkSum(f, size); err != nil {
		// This version may only understand the header of a newer one.
		var h header
		if e := json.NewDecoder(bufio.NewReader(content)).Decode(&h); e == nil && h.Format > stateFormat {
			return nil, &newerVersionError{name}
		}
		return nil, err
	}
	s, err := readSaved(content, known)
	if newer := (*newerVersionError)(nil); errors.As(err, &newer) {
		return nil, &newerVersionError{name}
	}
	return s, err
}

// checkSum compares a state file with the checksum in its trailer.
func checkSum(f io.ReaderAt, size int64) error {
	const most = 128 // larger than any trailer
	if size == 0 {
		return errors.New("it is empty")
	}
	tail := make([]byte, min(size, most))
	if _, err := f.ReadAt(tail, size-int64(len(tail))); err != nil {
		return err
	}
	i := bytes.LastIndexByte(bytes.TrimSuffix(tail, []byte("\n")), '\n')
	var t trailer
	if i < 0 || json.Unmarshal(tail[i+1:], &t) != nil {
		return errors.New("it is cut off, or is not a snapshot of the state")
	}
	body := size - int64(len(tail)-i-1)
	sum := &checksumWriter{w: io.Discard}
	if _, err := io.Copy(sum, io.NewSectionReader(f, 0, body)); err != nil {
		return err
	}
	if t.Bytes != body || t.CRC32C != fmt.Sprintf("%08x", sum.sum) {
		return errors.New("it does not match its checksum")
	}
	return nil
}

// saveState writes the state file. If keep is true, the old one becomes the previous file; a damaged one must not
// replace a good one.
func saveState(dir string, s *storedState, keep bool) error {
	path, prev := filepath.Join(dir, stateFile), filepath.Join(dir, previousFile)
	return files.WriteFunc(path, 0o600, func(w io.Writer) error {
		if err := s.write(w); err != nil {
			return err
		}
		if !keep {
			return nil
		}
		// The old file gets a second name first, so that the state file always exists.
		if err := os.Remove(prev); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		if err := os.Link(path, prev); err != nil && !errors.Is(err, os.ErrNotExist) {
			return os.Rename(path, prev) // the file system has no hard links
		}
		return nil
	})
}

// saveInterval is the minimum time between two writes of the state file.
const saveInterval = time.Second

// savePauseFactor limits the time spent on large state files: after a write that took t, the next begins after
// savePauseFactor times t. Newer events are in the log.
const savePauseFactor = 10

// With 100,000 services a write takes seconds. So a state file of largeState bytes or more is written only after saveEvents events or saveDelay, and when the node
// closes. The log has the newer events, and a start applies them in less time than the write takes. saveDelay limits what is lost if the log cannot be read any more.
const (
	largeState = 8 << 20
	saveEvents = 1000
	saveDelay  = 10 * time.Minute
)

// saveLoop writes the state file after changes, and takes snapshots.
func (d *dataDir) saveLoop(ctx context.Context, snapshotIfNeeded func()) {
	failed := false     // the last write did
	var since time.Time // of the first change after the last write; zero: there is none
	var synced uint64   // index of the state in appliedFile on the disk
	for {
		changed := d.fsm.changed()
		if index := d.fsm.state().Index(); index != d.savedIndex && !failed && d.canWait(index) {
			if since.IsZero() {
				since = time.Now()
			}
			if wait := saveDelay - time.Since(since); wait > 0 {
				if synced != index {
					d.fsm.appliedFile.sync()
					synced, changed, wait = index, nil, saveInterval
				}
				select {
				case <-changed:
				case <-time.After(wait):
				case <-ctx.Done():
					return
				}
				continue
			}
		}
		since = time.Time{}
		if d.fsm.state().Index() == d.savedIndex {
			var arrival chan struct{}
			if d.joining {
				arrival = d.caughtUp
			}
			select {
			case <-changed:
				continue
			case <-arrival:
			case <-ctx.Done():
				return
			}
		}
		begun := time.Now()
		snapshotIfNeeded() // first, because the state file must have the notes of what leaves the log
		rest := saveInterval
		if failed = d.saveIfChanged() != nil; failed {
			rest = 10 * saveInterval
		}
		select {
		case <-time.After(max(rest, savePauseFactor*time.Since(begun))):
		case <-ctx.Done():
			return
		}
	}
}

// canWait reports whether there is a good state file that takes long to write again, and the log has only a few newer events up to index. The file must know all nodes:
// if the log is lost, it says whether this one may continue alone.
func (d *dataDir) canWait(index uint64) bool {
	if d.joining || !d.keepPrevious || len(d.fsm.state().Members().Nodes()) != d.savedNodes || index-d.savedIndex >= saveEvents || d.fsm.bytesSinceSnapshot.Load() >= snapshotBytes {
		return false
	}
	info, err := os.Stat(filepath.Join(d.path, stateFile))
	return err == nil && info.Size() >= largeState
}

// saveIfChanged writes the state file if the state has changed. Once the file contains the state with which a joining
// node has caught up, it also stores that the node has joined.
func (d *dataDir) saveIfChanged() error {
	arrived := false
	if d.joining {
		select {
		case <-d.caughtUp: // checked before the state is read
			arrived = true
		default:
		}
	}
	v, _ := d.fsm.view.load()
	if v.state.Index() != d.savedIndex {
		if err := d.saveState(v); err != nil {
			return err
		}
	}
	if err := d.lockOutOlderVersions(); err != nil {
		return err
	}
	if arrived {
		return d.saveCaughtUp()
	}
	return nil
}

func (d *dataDir) saveState(v view) error {
	if d.readOnly != nil { // it was reported at the start
		d.savedIndex = v.state.Index()
		return nil
	}
	s := d.fsm.storedState(v)
	if err := saveState(d.path, s, d.keepPrevious); err != nil {
		d.trouble.set(d.log, troubleState, err)
		return fmt.Errorf("the state file cannot be written: %w", err)
	}
	d.trouble.clear(d.log, troubleState)
	d.savedIndex, d.savedNodes, d.keepPrevious = v.state.Index(), len(v.state.Members().Nodes()), true
	return nil
}
