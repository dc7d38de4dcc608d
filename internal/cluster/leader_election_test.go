package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// L1: no acknowledged event is lost, and there is a new leader within 5 s. raft draws its timeouts at random,
// without a seed. So a vote is sometimes tied, which costs a term and an election timeout.
func TestLeaderDies(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		for round := range 4 {
			l := m.leader()
			e := mustAppend(t, l, drainEvent(round, l.State()))
			term := l.Status().Term
			m.kill(l.name)
			begun := time.Now()
			next := m.follower()
			mustAppend(t, next, drainEvent(round+10, next.State()))
			ties := time.Duration(next.Status().Term - term - 1)
			if took := time.Since(begun); took > 5*time.Second+ties*3*time.Second || ties > 2 {
				t.Errorf("the first write came %v after the leader's death, after %d tied votes", took, ties)
			}
			m.start(l.name)
			s := m.settle()
			if s.Index() <= e.Index || s.Override(e.Overrides[0].Endpoint) == nil {
				t.Fatalf("the acknowledged event %d is lost", e.Index)
			}
		}
	}, "a", "b", "c")
}

// Only the node with the last event can win. It asks first, while the other one still waits for the dead leader.
func TestLeaderDiesWhileOneNodeIsBehind(t *testing.T) {
	for range 5 { // the next election would begin in time by chance, in one of ten cases
		runCluster(t, func(m *testCluster) {
			t := m.T
			l, ahead, behind := m.leader(), m.nodes["b"], m.nodes["c"]
			if err := behind.consensus.electAfter(4); err != nil {
				t.Fatal(err)
			}
			m.net.Partition([]string{l.name}, []string{behind.name})
			mustAppend(t, l, state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
			m.kill(l.name)
			for behind.consensus.raft.Load().State() == raft.Follower && !ahead.consensus.leading() {
				time.Sleep(time.Millisecond)
			}
			time.Sleep(DefaultHeartbeat / 10)
			if !ahead.consensus.leading() {
				t.Error("both nodes know that the leader is dead, but none leads")
			}
		}, "a", "b", "c")
	}
}

// L2 and L4: a leader without a majority stops leading within its lease, accepts no events, and reports since when its
// state may be outdated.
func TestLeaderIsolated(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		l := m.leader()
		mustAppend(t, l, state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		m.settle()
		ended := make(chan time.Time, 10)
		go func() {
			_ = l.Lead(t.Context(), func(ctx context.Context, _ uint64) error {
				<-ctx.Done()
				ended <- time.Now()
				return nil
			})
		}()
		synctest.Wait()
		cut := time.Now()
		var rest []string
		for x := range m.nodes {
			if x != l.name {
				rest = append(rest, x)
			}
		}
		m.net.Partition([]string{l.name}, rest)
		if took := (<-ended).Sub(cut); took > 2*DefaultHeartbeat {
			t.Errorf("led for %v after the cut", took)
		}
		before := l.State()
		if _, err := l.Append(t.Context(), drainEvent(0, before)); err == nil {
			t.Error("a node without a majority took an event")
		} else if !errors.Is(err, ErrNoLeader) && !errors.Is(err, ErrNotLeader) {
			t.Errorf("the error is %v", err)
		}
		if err := l.VerifyLeader(t.Context(), l.Status().Term); !errors.Is(err, ErrNotLeader) {
			t.Errorf("Confirm: %v", err)
		}
		time.Sleep(30 * time.Second)
		if s := l.Status(); s.Healthy || s.Leader != "" || s.StaleSince.IsZero() || s.StaleSince.Sub(cut).Abs() > 3*DefaultHeartbeat {
			t.Errorf("cut off at %v, it says %+v", cut, s)
		}
		if l.State().Serial() != before.Serial() {
			t.Error("the state changed without a majority")
		}
		alone := m.nodes[l.name]
		delete(m.nodes, l.name)
		mustAppend(t, m.leader(), drainEvent(1, before)) // the others go on
		m.nodes[l.name] = alone
		m.net.RepairAll()
		m.settle()
		if s := alone.Status(); !s.Healthy || !s.StaleSince.IsZero() {
			t.Errorf("healed, it says %+v", s)
		}
	}, "a", "b", "c")
}

// A machine that stands still again and again loses its lead once, and then others lead.
func TestLeaderStandsStill(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		for range 5 {
			slow := m.leader()
			var rest []string
			for x := range m.nodes {
				if x != slow.name {
					rest = append(rest, x)
				}
			}
			leader, term, changes := slow, slow.Status().Term, 0
			for range 8 {
				m.net.Partition([]string{slow.name}, rest)
				time.Sleep(2 * time.Second)
				m.net.RepairAll()
				time.Sleep(2 * time.Second)
				if now := m.leader(); now.Status().Term != term {
					leader, term = now, now.Status().Term
					changes++
				}
			}
			if leader == slow || changes != 1 {
				m.Errorf("%s leads at the end, after %d elections; %s stands still", leader.name, changes, slow.name)
			}
			time.Sleep(letOthersLead)
		}
	}, "a", "b", "c")
}

// A node that was disconnected has the current state within three seconds after it is connected again.
func TestReconnectedNodeIsCurrentWithin3s(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		l, f := m.leader(), m.follower()
		mustAppend(t, l, state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		m.settle()
		for _, away := range []time.Duration{10 * time.Second, time.Minute, 10 * time.Minute} {
			var rest []string
			for x := range m.nodes {
				if x != f.name {
					rest = append(rest, x)
				}
			}
			m.net.Partition([]string{f.name}, rest)
			time.Sleep(away)
			mustAppend(t, l, state.Event{Kind: state.EventTick})
			m.net.RepairAll()
			healed := time.Now()
			for f.State().Index() < l.State().Index() {
				time.Sleep(10 * time.Millisecond)
			}
			if took := time.Since(healed); took > 3*time.Second {
				t.Errorf("away for %v, it was behind for %v more", away, took)
			}
		}
	}, "a", "b", "c")
}

// L3: a node that can send but not receive does not end a leadership by starting elections.
func TestNodeThatOnlySendsDoesNotDisturb(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		l, f := m.leader(), m.follower()
		term := l.Status().Term
		for x := range m.nodes {
			if x != f.name {
				m.net.Cut(x, f.name)
			}
		}
		for range 20 {
			time.Sleep(5 * time.Second)
			if _, err := l.AppendLocal(t.Context(), state.Event{Kind: state.EventTick}); err != nil {
				t.Fatalf("cannot write: %v", err)
			}
		}
		m.net.RepairAll()
		m.settle()
		if now := m.leader().Status().Term; now > term+1 {
			t.Errorf("from term %d to term %d", term, now)
		}
	}, "a", "b", "c")
}

// L5: five nodes and ten partitions under load. At the end, each acknowledged event is in all states once, in the same
// order.
func TestPartitionsUnderLoad(t *testing.T) {
	testhelp.Long(t)
	runCluster(t, func(m *testCluster) {
		t := m.T
		mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(40, 2)})
		m.settle()
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		var mu sync.Mutex
		acked := map[string]uint64{}
		for _, x := range []string{"a", "b", "c", "d", "e"} {
			n := m.nodes[x]
			wg.Go(func() {
				for i := 0; ctx.Err() == nil; i++ {
					e := drainEvent(i, n.State())
					e.ID = fmt.Sprint(x, i)
					if got, err := n.Append(ctx, e); err == nil {
						mu.Lock()
						acked[e.ID] = got.Index
						mu.Unlock()
					}
					time.Sleep(time.Second)
				}
			})
		}
		sides := [][2][]string{
			{{"a", "b"}, {"c", "d", "e"}}, {{"c", "d"}, {"a", "b", "e"}}, {{"e", "a"}, {"b", "c", "d"}}, {{"b"}, {"a", "c", "d", "e"}}, {{"d", "e"}, {"a", "b", "c"}},
		}
		for i := range 10 {
			m.net.Partition(sides[i%5][0], sides[i%5][1])
			time.Sleep(8 * time.Second)
			m.net.RepairAll()
			time.Sleep(4 * time.Second)
		}
		cancel()
		wg.Wait()
		s := m.settle()
		if len(acked) < 200 {
			t.Errorf("only %d events were taken", len(acked))
		}
		at := map[string]uint64{}
		for _, r := range m.leader().Records(0, 0) {
			if id := r.Event.ID; id != "" && r.Refused == "" {
				if other := at[id]; other != 0 {
					t.Errorf("%s is event %d and %d", id, other, r.Event.Index)
				}
				at[id] = r.Event.Index
			}
		}
		oldest := m.leader().Records(0, 0)[0].Event.Index
		for id, index := range acked {
			if index >= oldest && at[id] != index {
				t.Errorf("%s was acknowledged as event %d and is %d", id, index, at[id])
			}
		}
		if s.Index() == 0 {
			t.Error("no state")
		}
	}, "a", "b", "c", "d", "e")
}
