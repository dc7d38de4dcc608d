package cluster

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
)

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
