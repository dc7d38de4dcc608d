package cluster

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
)

// replay builds the state from the newest stored one and the committed log entries after it. If only this node has a
// vote, all entries are committed. Otherwise only those up to the index in appliedFile are known to be; the leader
// sends the rest.
func (d *dataDir) replay(snaps raft.SnapshotStore, base *storedState) error {
	s, committed := base, uint64(0)
	if s != nil && s.incomplete() {
		d.log.Info("an older version has written the state file, so the state is built from the log")
		s, committed, d.keepPrevious = nil, s.state.Index(), false
	}
	if s == nil {
		s = emptyState()
	}
	if d.keepPrevious {
		d.savedIndex, d.savedNodes = s.state.Index(), len(s.state.Members().Nodes()) // otherwise the file is missing or damaged, and will be written
	}
	s, snapshot, err := d.newestState(snaps, s)
	if err != nil {
		return err
	}
	covered := max(s.state.Index(), s.logIndex)
	snapshotted := snapshot.Index
	servers := snapshot.Configuration.Servers
	d.fsm.membersIndex.Store(snapshot.ConfigurationIndex)
	notes := make(map[uint64]note, len(s.notes))
	for _, x := range s.notes {
		notes[x.Index] = x
	}
	v := s.view()
	err = d.recoverPanics(base, func() error {
		first, err := d.disk.FirstIndex()
		if err != nil {
			return err
		}
		last, err := d.disk.LastIndex()
		if err != nil {
			return err
		}
		if max(last, snapshotted) < s.state.Index() {
			return fmt.Errorf("it ends at entry %d, but the state file contains event %d: the log is an older copy", last, s.state.Index())
		}
		if first > covered+1 {
			return fmt.Errorf("it begins at entry %d, but the newest stored state ends at %d", first, covered)
		}
		applied, err := d.fsm.appliedFile.read(d.disk)
		if err != nil {
			return err
		}
		since, settled, err := d.scanLog(first, last, covered, &servers)
		if err != nil {
			return err
		}
		d.onlyVoter = soleVoter(servers, d.id.Node)
		if d.alone && len(servers) > 0 && !(d.onlyVoter && len(servers) == 1) {
			return &membersError{len(servers)}
		}
		d.fsm.history.restoreWrites(s.notes, since)
		for i := settled; i <= last; i++ {
			var l raft.Log
			if err := d.entry(i, &l); err != nil {
				return err
			}
			if l.Type != raft.LogCommand {
				continue
			}
			if i > snapshotted {
				d.fsm.eventsSinceSnapshot.Add(1)
				d.fsm.bytesSinceSnapshot.Add(int64(len(l.Data)))
			}
			if i <= s.state.Index() && i < since {
				continue
			}
			if i > max(s.state.Index(), applied, committed) && !d.onlyVoter {
				break // raft will apply it once it is committed
			}
			if x := notes[i]; x.Shortened != nil {
				d.fsm.history.add(Record{Event: *x.Shortened, Transitions: x.Transitions, Refused: x.Refused, Omitted: x.Omitted, Following: x.Following}, jsonSize(x.Shortened))
				continue
			}
			e, size, err := decodeEvent(l.Data)
			if err != nil {
				return fmt.Errorf("entry %d: %w", i, err)
			}
			e.Index = i
			r := Record{Event: e}
			if i <= s.state.Index() {
				r.Transitions, r.Refused = notes[i].Transitions, notes[i].Refused
			} else {
				next, refused := v.apply(e, l.Term, d.fsm.known)
				if refused != nil {
					r.Refused = refused.Error()
				} else {
					r.Transitions = explain.Transitions(v.state, next.state)
				}
				v = next
			}
			r.Compact(v.state)
			d.fsm.history.add(r, size)
		}
		return nil
	})
	d.fsm.view.store(v)
	if err == nil {
		d.findAddress(servers)
	}
	return err
}

// entry reads a log entry.
func (d *dataDir) entry(i uint64, l *raft.Log) error {
	if err := d.disk.GetLog(i, l); err != nil {
		return fmt.Errorf("entry %d: %w", i, err)
	}
	if l.Index != i {
		return fmt.Errorf("entry %d has the index %d", i, l.Index)
	}
	return nil
}

// scanLog reads the log backwards. It returns the first event that fits in the history (older ones are not decoded),
// the first entry after which none is missing, and in servers the newest configuration. Entries can be missing where a
// snapshot of another node was installed.
func (d *dataDir) scanLog(first, last, covered uint64, servers *[]raft.Server) (since, settled uint64, err error) {
	settled = last + 1
	count, size, known, full := 0, 0, false, false
	since = settled
	for i := last; i >= max(first, 1); i-- {
		var l raft.Log
		if err := d.entry(i, &l); errors.Is(err, raft.ErrLogNotFound) && i <= covered && !d.alone {
			break
		} else if err != nil {
			return 0, 0, err
		}
		settled = i
		switch l.Type {
		case raft.LogConfiguration:
			if !known {
				*servers, known = raft.DecodeConfiguration(l.Data).Servers, true
			}
		case raft.LogCommand:
			if full {
				continue
			}
			k, err := checkFrame(l.Data)
			if err != nil {
				return 0, 0, fmt.Errorf("entry %d: %w", i, err)
			}
			if count++; k <= largeRecord {
				size += k
			}
			full = count > d.fsm.history.limit || count > 1 && size > maxHistory
		}
		if !full {
			since = i
		}
	}
	return since, settled, nil
}

// soleVoter reports whether a node is the only voter.
func soleVoter(servers []raft.Server, id string) bool {
	vs := voters(servers, "", "")
	return len(vs) == 1 && vs[0] == raft.ServerID(id)
}

// membersError means that the data directory belongs to a cluster, but the node has no Network.
type membersError struct{ servers int }

func (e *membersError) Error() string {
	return fmt.Sprintf("the log is of a cluster of %d nodes: write cluster: {election: raft} in the configuration, or take this node out of the cluster "+
		"with rota cluster recover when it is the last one", e.servers)
}

// newestState returns the newest stored state and the description of the newest snapshot.
func (d *dataDir) newestState(snaps raft.SnapshotStore, s *storedState) (newest *storedState, snapshot raft.SnapshotMeta, err error) {
	metas, err := snaps.List()
	if err != nil {
		return nil, snapshot, fmt.Errorf("snapshots: %w", err)
	}
	for i, m := range metas {
		if i == 0 {
			snapshot = *m
		}
		if m.Index <= s.state.Index() {
			break
		}
		t, err := openSnapshot(snaps, m.ID, s.state.Index())
		if newer := (*newerVersionError)(nil); errors.As(err, &newer) {
			return nil, snapshot, &newerVersionError{filepath.Join(d.path, raftDir, "snapshots", m.ID)}
		}
		if err == nil && t.incomplete() {
			err = errors.New("an older version has written it, without what it did not know")
		}
		if err != nil {
			d.log.Warn("a snapshot is damaged and not used", "file", filepath.Join(d.path, raftDir, "snapshots", m.ID), "err", err)
			continue
		}
		if t.state != nil {
			s = t
		}
		s.logIndex = m.Index
		return s, snapshot, nil
	}
	return s, snapshot, nil
}

// openSnapshot reads a snapshot. If its last event is not after known, the state is not read.
func openSnapshot(snaps raft.SnapshotStore, id string, known uint64) (*storedState, error) {
	for _, whole := range []bool{false, true} {
		_, r, err := snaps.Open(id)
		if err != nil {
			return nil, err
		}
		if whole {
			s, err := readSaved(r, state.ServiceList{})
			return s, errors.Join(err, r.Close())
		}
		var h header
		err = json.NewDecoder(r).Decode(&h)
		_ = r.Close()
		if err == nil && h.Format == stateFormat && h.Index <= known {
			return &storedState{header: h}, nil
		}
	}
	panic("unreachable")
}

// appliedFile stores the index of the newest log entry that the state contains. raft does not store what is committed.
// Without this file, a node that is killed would start with the state file, which may be a second older than its last
// answers. It is written at each event without fsync: it survives the end of the process, but not always a power loss.
type appliedFile struct{ f *os.File }

// an index, a term and a checksum of both
const appliedSize = 8 + 8 + 4

func (d *dataDir) openAppliedFile() (appliedFile, error) {
	path := filepath.Join(d.path, appliedPath)
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if d.readOnly != nil {
		if f, err = os.Open(path); errors.Is(err, os.ErrNotExist) {
			f, err = os.Open(os.DevNull)
		}
	}
	return appliedFile{f}, err
}

// set stores the index and term of an entry. It is called before readers can see the new state.
func (m appliedFile) set(index, term uint64) {
	_, _ = m.f.WriteAt(encodeApplied(index, term), 0) // an old or damaged file only means that the node starts with an older state
}

// sync lets the file survive a power loss. The state file does so too, but a large one is written seldom.
func (m appliedFile) sync() { _ = m.f.Sync() }

func encodeApplied(index, term uint64) []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, appliedSize), index)
	b = binary.BigEndian.AppendUint64(b, term)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// AppliedIndex returns the index of the newest event that the node with this data directory has applied; 0 if that is not known. The node need not run.
func AppliedIndex(dir string) uint64 {
	b, err := os.ReadFile(filepath.Join(dir, appliedPath))
	if err != nil || len(b) != appliedSize || binary.BigEndian.Uint32(b[16:]) != crc32.Checksum(b[:16], castagnoli) {
		return 0
	}
	return binary.BigEndian.Uint64(b)
}

// read returns the stored index; 0 when there is none, or when the log does not contain that entry.
func (m appliedFile) read(log raft.LogStore) (uint64, error) {
	var b [appliedSize]byte
	if _, err := m.f.ReadAt(b[:], 0); errors.Is(err, io.EOF) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	if binary.BigEndian.Uint32(b[16:]) != crc32.Checksum(b[:16], castagnoli) {
		return 0, nil
	}
	index := binary.BigEndian.Uint64(b[:])
	var l raft.Log
	switch err := log.GetLog(index, &l); {
	case errors.Is(err, raft.ErrLogNotFound):
		return 0, nil
	case err != nil:
		return 0, err
	case l.Term != binary.BigEndian.Uint64(b[8:]):
		return 0, nil // the entry belongs to another log
	}
	return index, nil
}
