package cluster

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/files"
)

// L15: the last node continues alone with all its events.
func TestRecover(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		e := mustAppend(t, m.follower(), drainEvent(0, m.settle()))
		m.settle()
		f := m.follower()
		if _, err := Recover(m.options(f.name), 0, nil); !errors.Is(err, ErrRunning) {
			t.Errorf("of a running node: %v", err)
		}
		for x := range m.nodes {
			m.stop(x)
		}
		n := m.start(f.name)
		time.Sleep(time.Minute)
		if s := n.Status(); s.Leader != "" {
			t.Errorf("led without a majority: %+v", s)
		}
		m.stop(f.name)
		runs := errors.New("it runs")
		for want := 1; want <= 2; want++ {
			var asked []string
			_, err := Recover(m.options(f.name), 0, func(x Member) error {
				if asked = append(asked, x.Name); len(asked) == want {
					return runs
				}
				return nil
			})
			if !errors.Is(err, runs) || len(asked) != want || asked[want-1] == f.name || asked[0] == f.name {
				t.Errorf("asked for %v, where one runs: %v", asked, err)
			}
		}
		for round, lose := range []bool{false, true, false} {
			if lose {
				rename(t, m.dirs[f.name], raftDir, "aside")
			}
			o := m.options(f.name)
			if round == 2 { // the log says where the node is
				o.Network.Address, o.Network.FindAddress = "", func(known string, _ []string) string { return known }
			}
			b, err := Recover(o, 0, func(x Member) error {
				if round > 0 {
					t.Errorf("round %d: alone, and asked whether %s is gone", round, x.Name)
				}
				return nil
			})
			if err != nil || b.Index < e.Index || b.Cluster != m.cluster || b.Services != 3 {
				t.Fatalf("round %d: %+v, %v", round, b, err)
			}
			n = m.start(f.name)
			waitForLeader(t, n)
			mustAppend(t, n, drainEvent(round+1, n.State()))
			time.Sleep(2 * memberInfoInterval)
			if got := names(n.Members()); got != f.name || len(n.State().Members().Nodes()) != 1 {
				t.Errorf("members %s, nodes %v", got, n.State().Members().Nodes())
			}
			if n.State().Override(e.Overrides[0].Endpoint) == nil {
				t.Error("an acknowledged event is lost")
			}
			m.stop(f.name)
		}
	}, "a", "b", "c")
}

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

// Nodes with the same state have the same digest, however they got the state. A different state is detected.
func TestDigest(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		l := m.leader()
		mustAppend(t, l, state.Event{Kind: state.EventSpec, Spec: spec(20, 2)})
		for i := range 40 {
			mustAppend(t, l, drainEvent(i, l.State()))
		}
		mustAppend(t, l, state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{{Target: l.State().Targets()[0].ID, Status: rota.Up, Since: time.Now().In(time.FixedZone("", 3600))}}})
		n := m.start("spare")
		c := l.consensus.raft.Load().ReloadableConfig()
		c.TrailingLogs = 1
		if err := errors.Join(l.consensus.raft.Load().ReloadConfig(c), l.consensus.raft.Load().Snapshot().Error()); err != nil {
			t.Fatal(err)
		}
		if err := l.Membership.AddNonvoter(t.Context(), Member{ID: n.id.Node, Name: "spare", Address: "spare"}); err != nil {
			t.Fatal(err)
		}
		f := m.follower()
		m.settle()
		m.stop(f.name) // one from a state file, one from a snapshot, one from the log
		m.start(f.name)
		time.Sleep(2 * memberInfoInterval)
		want := m.settle().Index()
		sums := map[string]string{}
		for x, n := range m.nodes {
			at, sum, err := n.Digest(t.Context(), want)
			if err != nil || at != want || len(sum) != 64 {
				t.Errorf("%s: %d, %q, %v", x, at, sum, err)
			}
			sums[sum] = x
		}
		if len(sums) != 1 {
			t.Errorf("different: %v", sums)
		}
		// Digest waits for an index until its context ends.
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if at, _, err := n.Digest(short, want+1); !errors.Is(err, context.DeadlineExceeded) || at != want {
			t.Errorf("of the future: %d, %v", at, err)
		}
		got := make(chan string)
		go func() {
			_, sum, _ := n.Digest(t.Context(), want+1)
			got <- sum
		}()
		mustAppend(t, l, drainEvent(7, l.State()))
		now := <-got
		if _, old := sums[now]; old {
			t.Error("another state, the same sum")
		}
		// This node has a different state.
		v, _ := n.fsm.view.load()
		s, err := v.state.Apply(state.Event{Index: v.state.Index() + 1, At: v.state.At(), Kind: state.EventTick})
		if err != nil {
			t.Fatal(err)
		}
		n.fsm.view.store(view{s, v.term})
		mustAppend(t, l, drainEvent(8, l.State()))
		time.Sleep(time.Second)
		_, a, _ := l.Digest(t.Context(), 0)
		at, b, err := n.Digest(t.Context(), 0)
		if err != nil || at != l.State().Index() || a == b {
			t.Errorf("a difference is not found: %d, %v", at, err)
		}
	}, "a", "b", "c")
}
