package cluster

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/files"
)

func TestBackup(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		e := drainEvent(0, m.leader().State())
		e.At = time.Now()
		e.Overrides[0].Set, e.Overrides[0].Expires = e.At, e.At.Add(time.Hour)
		mustAppend(t, m.leader(), e)
		mustAppend(t, m.leader(), state.Event{Kind: state.EventInstruct, Instruction: &state.Instruction{Verb: state.VerbRelease, Publisher: "bind", Zone: "example.org."}})
		mustAppend(t, m.leader(), state.Event{Kind: state.EventFreeze, Actor: "me", Reason: "why not"})
		st := m.settle()
		path := filepath.Join(m.dirs["a"], "backup")
		if err := files.WriteFunc(path, 0o600, m.follower().WriteBackup); err != nil {
			t.Fatal(err)
		}
		b, err := InspectBackup(path)
		if err != nil || b.Index != st.Index() || b.Services != 3 || b.Overrides != 1 || b.Nodes != 3 || b.Serial != st.Serial() {
			t.Errorf("%+v, %v", b, err)
		}
		mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(1, 1)})
		mustAppend(t, m.leader(), state.Event{Kind: state.EventThaw})
		if _, err := m.follower().RestoreBackup(t.Context(), path, false, "me", m.follower().Append); err != nil {
			t.Fatal(err)
		}
		s := m.settle()
		if len(s.ServiceList().Services()) != 3 || s.Override(e.Overrides[0].Endpoint) == nil || int32(s.Serial()-st.Serial()) <= 0 || len(s.Members().Nodes()) != 3 {
			t.Errorf("restored %d services, serial %d after %d", len(s.ServiceList().Services()), s.Serial(), st.Serial())
		}
		if s.Frozen() == nil || len(s.Publishing().Instructions("bind", "example.org.")) != 1 {
			t.Errorf("restored without the freeze or the release: %v, %v", s.Frozen(), s.Publishing().Instructed())
		}
		edit(t, path, func(b []byte) []byte { return []byte(strings.Replace(string(b), m.cluster, NewID(), 1)) })
		if _, err := InspectBackup(path); err == nil {
			t.Error("a forged backup was read")
		}
		edit(t, path, truncateHalf)
		if _, err := m.leader().RestoreBackup(t.Context(), path, false, "me", m.leader().Append); err == nil || !strings.Contains(err.Error(), "cut off") {
			t.Errorf("half a backup: %v", err)
		}
		other, err := Open(Options{Dir: m.dirs["other"], Node: "x"})
		if err != nil {
			t.Fatal(err)
		}
		waitForLeader(t, other)
		if err := files.WriteFunc(path, 0o600, other.WriteBackup); err != nil {
			t.Fatal(err)
		}
		mustClose(t, other)
		if _, err := m.leader().RestoreBackup(t.Context(), path, false, "me", m.leader().Append); !errors.Is(err, ErrOtherCluster) {
			t.Errorf("a backup of another cluster: %v", err)
		}
	}, "a", "b", "c")
}
