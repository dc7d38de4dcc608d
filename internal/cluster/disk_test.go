package cluster

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota/state"
)

// A node that is killed before it saves its state answers as before when it starts again, without other nodes. If the
// file with the applied index is damaged, it uses the saved state.
func TestKilledBeforeItSaved(t *testing.T) {
	for name, x := range map[string]struct {
		spoil  func(mark []byte) []byte
		newest bool
	}{
		"as it was":   {func(b []byte) []byte { return b }, true},
		"no mark":     {func([]byte) []byte { return nil }, false},
		"a torn mark": {func(b []byte) []byte { b[3] ^= 1; return b }, false},
		"of another log": {func(b []byte) []byte {
			return encodeApplied(binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])+1)
		}, false},
		"beyond the log": {func(b []byte) []byte {
			return encodeApplied(binary.BigEndian.Uint64(b)+100, binary.BigEndian.Uint64(b[8:]))
		}, false},
		"a short file":    {func(b []byte) []byte { return b[:10] }, false},
		"more than there": {func(b []byte) []byte { return append(b, 1, 2, 3) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, func(m *testCluster) {
				t := m.T
				mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
				m.settle()
				time.Sleep(2 * memberInfoInterval)
				n := m.follower()
				dir := m.dirs[n.name]
				saved, err := os.ReadFile(filepath.Join(dir, stateFile))
				if err != nil {
					t.Fatal(err)
				}
				before := n.State().Index()
				mustAppend(t, m.leader(), drainEvent(0, n.State()))
				after := m.settle().Index()
				m.stop(n.name)
				edit(t, filepath.Join(dir, stateFile), func([]byte) []byte { return saved })
				if err := os.Remove(filepath.Join(dir, previousFile)); err != nil {
					t.Fatal(err)
				}
				edit(t, filepath.Join(dir, appliedPath), x.spoil)
				m.net.Partition([]string{n.name}, []string{m.leader().name})
				again := m.start(n.name)
				want := before
				if x.newest {
					want = after
				}
				if got := again.State().Index(); got != want {
					t.Errorf("event %d is served, want %d; before the last one it was %d", got, want, before)
				}
				m.net.RepairAll()
				if got := m.settle().Index(); got < after {
					t.Errorf("event %d is what all hold in the end, want %d at least", got, after)
				}
			}, "a", "b", "c")
		})
	}
}

func TestSlowDisk(t *testing.T) { // L7
	f := &failingStore{}
	runCluster(t, func(m *testCluster) {
		t := m.T
		mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		a := m.nodes["a"]
		if m.leader() != a {
			if err := m.leader().Transfer(t.Context(), a.id.Node); err != nil {
				t.Fatal(err)
			}
		}
		m.stop("a")
		m.through["a"] = func(s store) store { f.store = s; return f }
		a = m.start("a")
		m.settle()
		for m.leader() != a {
			_ = m.leader().Transfer(t.Context(), a.id.Node)
			time.Sleep(time.Second)
		}
		f.fail.Store(true)
		if _, err := a.AppendLocal(t.Context(), drainEvent(0, a.State())); err == nil {
			t.Error("acknowledged without a disk")
		}
		delete(m.nodes, "a")
		b := m.leader()
		e := mustAppend(t, b, drainEvent(1, b.State()))
		if s := a.Status(); s.Healthy || len(s.Trouble) == 0 {
			t.Errorf("its disk fails, and it says %+v", s)
		}
		f.fail.Store(false)
		m.nodes["a"] = a
		if s := m.settle(); s.Index() < e.Index {
			t.Error("an acknowledged event is lost")
		}
	}, "a", "b", "c")
}

// A full disk often accepts a term. Its node does not lead, although its log is as long as any.
func TestFullDiskDoesNotLead(t *testing.T) {
	f := &failingStore{}
	runCluster(t, func(m *testCluster) {
		t := m.T
		mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		m.stop("a")
		m.through["a"] = func(s store) store { f.store = s; return f }
		a := m.start("a")
		m.settle()
		for range 10 {
			for m.leader() != a {
				_ = m.leader().Transfer(t.Context(), a.id.Node)
				time.Sleep(time.Second)
			}
			f.full.Store(true)
			full := time.Now()
			if _, err := a.AppendLocal(t.Context(), state.Event{Kind: state.EventTick}); err == nil {
				t.Error("acknowledged without a disk")
			}
			delete(m.nodes, "a")
			mustAppend(t, m.leader(), state.Event{Kind: state.EventTick})
			if took := time.Since(full); took > 8*time.Second {
				t.Errorf("nobody could decide for %v", took)
			}
			if s := a.Status(); len(s.Trouble) != 1 || !strings.HasPrefix(s.Trouble[0], troubleLog.text) {
				t.Errorf("its disk is full, and it says %+v", s)
			}
			f.full.Store(false)
			m.nodes["a"] = a
			m.settle()
		}
	}, "a", "b", "c")
}

// L8: a node with a damaged log names the file and what to do; that works.
func TestDamagedLog(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		m.settle()
		f := m.follower()
		id := f.id.Node
		m.stop(f.name)
		path := filepath.Join(m.dirs[f.name], logFile)
		whole, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		edit(t, path, garbage)
		if _, err := m.open(f.name); err == nil || !strings.Contains(err.Error(), path) || !strings.Contains(err.Error(), "rota cluster remove "+id) {
			t.Errorf("a damaged log: %v", err)
		}
		edit(t, path, func([]byte) []byte { return whole })
		rename(t, m.dirs[f.name], raftDir, "aside")
		if _, err := m.open(f.name); err == nil || !strings.Contains(err.Error(), "rota cluster remove "+id) {
			t.Errorf("a lost log: %v", err) // it would vote a second time in a term
		}
		l := m.leader()
		if err := l.Membership.Remove(t.Context(), id); err != nil {
			t.Fatal(err)
		}
		m.dirs[f.name] = m.dirs["spare"]
		n := m.start(f.name)
		if err := l.Membership.AddVoter(t.Context(), Member{ID: n.id.Node, Name: f.name, Address: f.name}); err != nil {
			t.Fatal(err)
		}
		if s := m.settle(); len(s.Members().Nodes()) != 3 {
			t.Errorf("nodes %v", s.Members().Nodes())
		}
	}, "a", "b", "c")
}
