package cluster

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"hash/crc64"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/util/files"
)

// The directory of raft's snapshots, and the files of each snapshot.
const (
	snapshotsDir  = "raft/snapshots"
	snapshotMeta  = "meta.json"
	snapshotState = "state.bin"
)

const keptSnapshots = 2

func (d *dataDir) openSnapshots() (raft.SnapshotStore, error) {
	if d.readOnly != nil {
		return readOnlySnapshots(filepath.Join(d.path, snapshotsDir)), nil
	}
	s, err := raft.NewFileSnapshotStoreWithLogger(filepath.Join(d.path, raftDir), keptSnapshots, newRaftLogger(d.log))
	if err != nil {
		return nil, err
	}
	return snapshots{s}, nil
}

// snapshots is raft's store, which also works on file systems that cannot sync a directory.
type snapshots struct{ *raft.FileSnapshotStore }

func (s snapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, at uint64, t raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.FileSnapshotStore.Create(v, index, term, c, at, t)
	if err != nil {
		return nil, err
	}
	return &snapshotSink{sink, s}, nil
}

type snapshotSink struct {
	raft.SnapshotSink
	store snapshots
}

// Close completes the snapshot. raft syncs the directory as the last step before it removes old snapshots, so an error
// of that sync alone can be ignored.
func (s *snapshotSink) Close() error {
	err := s.SnapshotSink.Close()
	if at := (*fs.PathError)(nil); files.IsSyncUnsupported(err) && errors.As(err, &at) && filepath.Base(at.Path) == filepath.Base(snapshotsDir) {
		return s.store.ReapSnapshots()
	}
	return err
}

// readOnlySnapshots reads the snapshots on a read-only disk. raft's own store needs to write.
type readOnlySnapshots string

// Create always fails.
func (readOnlySnapshots) Create(raft.SnapshotVersion, uint64, uint64, raft.Configuration, uint64, raft.Transport) (raft.SnapshotSink, error) {
	return nil, fs.ErrPermission
}

type storedSnapshot struct {
	raft.SnapshotMeta
	CRC []byte // CRC-64 of the state's file
}

// List returns the readable snapshots, newest first.
func (s readOnlySnapshots) List() ([]*raft.SnapshotMeta, error) {
	found, err := filepath.Glob(filepath.Join(string(s), "*", snapshotMeta))
	if err != nil {
		return nil, err
	}
	var out []*raft.SnapshotMeta
	for _, path := range found {
		if m, err := readSnapshotMeta(path); err == nil && !strings.HasSuffix(filepath.Dir(path), ".tmp") {
			out = append(out, &m.SnapshotMeta)
		}
	}
	slices.SortFunc(out, func(a, b *raft.SnapshotMeta) int {
		return cmp.Or(cmp.Compare(b.Term, a.Term), cmp.Compare(b.Index, a.Index))
	})
	return out, nil
}

func readSnapshotMeta(path string) (m storedSnapshot, err error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return m, err
	}
	return m, json.Unmarshal(b, &m)
}

// Open returns a snapshot after it has checked its checksum.
func (s readOnlySnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	m, err := readSnapshotMeta(filepath.Join(string(s), id, snapshotMeta))
	if err != nil {
		return nil, nil, err
	}
	f, err := os.Open(filepath.Join(string(s), id, snapshotState))
	if err != nil {
		return nil, nil, err
	}
	sum := crc64.New(crc64.MakeTable(crc64.ECMA))
	_, err = io.Copy(sum, f)
	if err == nil && !bytes.Equal(sum.Sum(nil), m.CRC) {
		err = errors.New("it does not match its checksum")
	}
	if err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	return &m.SnapshotMeta, f, nil
}
