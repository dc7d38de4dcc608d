package cluster

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/sim"
)

func TestChangesOfMembers(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		l := m.leader()
		ctx := t.Context()
		id := func(x string) string { return m.nodes[x].id.Node }
		is := func(err, want error) {
			t.Helper()
			if !errors.Is(err, want) {
				t.Errorf("%v, want %v", err, want)
			}
		}
		is(m.follower().Membership.Remove(ctx, l.id.Node), ErrNotLeader)
		is(l.Membership.Remove(ctx, "nobody"), ErrNoMember)
		is(l.Membership.Promote(ctx, "nobody"), ErrNoMember)
		is(l.Transfer(ctx, "nobody"), ErrNoMember)
		is(l.Membership.AddNonvoter(ctx, Member{ID: id("b"), Name: "x", Address: "elsewhere"}), ErrDuplicateID)
		if err := l.Membership.AddNonvoter(ctx, Member{ID: "fresh", Name: "b", Address: "elsewhere"}); err == nil || !strings.Contains(err.Error(), `"b"`) {
			t.Errorf("a name that is taken: %v", err)
		}
		if err := l.Membership.AddNonvoter(ctx, Member{ID: "fresh", Address: "b"}); err == nil || !strings.Contains(err.Error(), "address b") {
			t.Errorf("an address that is taken: %v", err)
		}
		// A node that does not answer gets no vote and is removed again.
		short, cancel := context.WithTimeout(ctx, 5*time.Second)
		is(l.Membership.AddVoter(short, Member{ID: "typo", Name: "typo", Address: "typo"}), ErrUnreachable)
		cancel()
		time.Sleep(memberInfoInterval)
		if got := names(l.Members()); got != "a b c" || len(l.State().Members().Nodes()) != 3 {
			t.Errorf("members %s, nodes %v", got, l.State().Members().Nodes())
		}
		if l.State().Members().WasRemoved("typo") {
			t.Error("who never answered counts as removed, so it could not be added when it does")
		}
		// While one of three is dead, only that one can be removed.
		f := m.follower()
		m.stop(f.name)
		time.Sleep(10 * time.Second)
		var live string
		for x := range m.nodes {
			if x != l.name {
				live = x
			}
		}
		is(l.Membership.Remove(ctx, id(live)), ErrNoMajority)
		is(l.Membership.Demote(ctx, id(live)), ErrNoMajority)
		is(l.Transfer(ctx, f.id.Node), ErrUnreachable)
		is(l.consensus.transport.checkDuplicate(raft.ServerID(f.id.Node), "copy"), ErrDuplicateID)
		is(l.Membership.Remove(ctx, f.id.Node), nil)
		if !l.State().Members().WasRemoved(f.id.Node) {
			t.Errorf("removed are %v", l.State().Members().Removed())
		}
		if said := strings.Join(l.Status().Trouble, " "); strings.Contains(said, troubleDuplicateID.text) {
			t.Errorf("a removed node is still said to have a copy: %s", said)
		}
		is(l.Membership.AddNonvoter(ctx, Member{ID: f.id.Node, Name: f.name, Address: f.name}), state.ErrRemoved)
		is(l.Membership.AddVoter(ctx, Member{ID: f.id.Node, Name: f.name, Address: f.name}), state.ErrRemoved)
		if _, err := m.nodes[live].Append(ctx, state.Event{Kind: state.EventNodes, Nodes: []state.Node{{ID: f.id.Node, Name: f.name}}}); err == nil {
			t.Error("its own word, late, brought it back")
		}
		is(l.Membership.Demote(ctx, id(live)), nil)
		is(l.Transfer(ctx, ""), ErrNoMember)
		is(l.Membership.Remove(ctx, l.id.Node), ErrNoMajority)
		is(l.Membership.Remove(ctx, l.id.Node), ErrNoMajority)
		is(l.Membership.CheckRemovable(l.id.Node), ErrNoMajority)
		is(l.Membership.CheckRemovable("nobody"), ErrNoMember)
		is(l.Membership.Promote(ctx, id(live)), nil)
		// A removed node starts again with its data: no node follows it, and it reports that it was removed.
		term := l.Status().Term
		n := m.start(f.name)
		time.Sleep(time.Minute)
		delete(m.nodes, f.name)
		if now := m.leader(); now != l || now.Status().Term != term {
			t.Errorf("an old node unseated the leader: term %d, then %d", term, now.Status().Term)
		}
		if s := n.Status(); s.Healthy || s.Leading || s.StaleSince.IsZero() {
			t.Errorf("the removed node says %+v", s)
		}
		mustClose(t, n)
		// The leader removes itself.
		is(l.Membership.Remove(ctx, l.id.Node), nil)
		delete(m.nodes, l.name)
		if got := names(m.leader().Members()); got != live {
			t.Errorf("left are %s", got)
		}
		mustAppend(t, m.leader(), state.Event{Kind: state.EventTick})
		time.Sleep(2 * memberInfoInterval)
		if s := m.leader().State(); !s.Members().WasRemoved(l.id.Node) || len(s.Members().Nodes()) != 1 {
			t.Errorf("who left by itself is not known as removed: %v", s.Members().Removed())
		}
		if s := l.Status(); !s.Removed || s.Healthy {
			t.Errorf("who left says %+v", s)
		}
		mustClose(t, l)
	}, "a", "b", "c")
}

// A single node becomes a member of a cluster of three, and a single node again.
func TestSingleNodeBecomesCluster(t *testing.T) {
	dir := t.TempDir()
	n := mustOpen(t, dir)
	waitForLeader(t, n)
	mustAppend(t, n, state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
	mustAppend(t, n, drainEvent(0, n.State()))
	mustClose(t, n)
	want := n.State()
	dirs := map[string]string{"a": dir, "b": t.TempDir()}
	synctest.Test(t, func(t *testing.T) {
		m := &testCluster{T: t, net: sim.NewNetwork(1), dirs: dirs, nodes: map[string]*Node{}, through: map[string]func(store) store{}, cluster: n.id.Cluster}
		defer m.stopAll()
		var log bytes.Buffer
		a := m.start("a", func(o *Options) {
			o.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelError}))
		})
		waitForLeader(t, a)
		if a.State().Index() < want.Index() || len(a.State().Overrides()) != 1 {
			t.Fatal("something was lost")
		}
		time.Sleep(time.Minute)
		if got := a.Members(); len(got) != 1 || got[0].Address != "a" {
			t.Fatalf("members %+v", got)
		}
		if log.Len() > 0 {
			t.Errorf("it is no error to have an address for the first time: %s", log.String())
		}
		b := m.start("b")
		if err := a.Membership.AddVoter(t.Context(), Member{ID: b.id.Node, Name: "b", Address: "b"}); err != nil {
			t.Fatal(err)
		}
		m.settle()
		if err := a.Membership.Remove(t.Context(), b.id.Node); err != nil {
			t.Fatal(err)
		}
		m.stop("b")
		time.Sleep(time.Minute)
		m.stop("a")
		alone, err := Open(Options{Dir: dir, Node: "a"})
		if err != nil {
			t.Fatal(err)
		}
		waitForLeader(t, alone)
		if len(alone.State().Overrides()) != 1 {
			t.Error("something was lost on the way back")
		}
		mustClose(t, alone)
	})
}

// The index of the last change of members is the same on all nodes and after a restart. A change with an older index is
// refused, on whatever node.
func TestMembersIndex(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		a, b := m.nodes["a"], m.nodes["b"]
		time.Sleep(time.Second) // followers hear a moment later what is committed
		at := a.MembersIndex()
		if at == 0 || b.MembersIndex() != at {
			m.Fatalf("a knows %d and b %d", at, b.MembersIndex())
		}
		if err := a.Membership.Demote(WithMembersIndex(m.Context(), at), b.id.Node); err != nil {
			m.Fatal(err)
		}
		if a.MembersIndex() <= at {
			m.Errorf("after a change: %d, was %d", a.MembersIndex(), at)
		}
		voter := Member{ID: b.id.Node, Name: "b", Address: "b"}
		if err := a.Membership.AddVoter(WithMembersIndex(m.Context(), at), voter); err == nil {
			m.Error("a vote was given on what is over")
		}
		if err := a.Membership.AddVoter(WithMembersIndex(m.Context(), a.MembersIndex()), voter); err != nil {
			m.Error(err)
		}
		at = a.MembersIndex()
		if err := a.Compact(m.Context()); err != nil {
			m.Fatal(err)
		}
		m.stop("a")
		if got := m.start("a").MembersIndex(); got != at {
			m.Errorf("after a restart: %d, want %d", got, at)
		}
	}, "a", "b", "c")
}

// AddVoter returns an error when no majority stores the change.
func TestAddVoterEndsWithoutMajority(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		disks := startOnSlowDisks(m, "a", "b", "c", "d")
		a, d := m.nodes["a"], m.nodes["d"].id.Node
		if err := a.Membership.Demote(t.Context(), d); err != nil {
			t.Fatal(err)
		}
		m.settle()
		for _, x := range []string{"b", "c"} {
			disks[x].takes.Store(-1)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		done := make(chan error, 1)
		go func() { done <- a.Membership.AddVoter(ctx, Member{ID: d, Address: "d"}) }()
		select {
		case err := <-done:
			if err == nil {
				t.Error("it has a vote, and nobody knows")
			}
		case <-time.After(decisionTime):
			t.Error("no answer")
		}
		for _, x := range []string{"b", "c"} {
			disks[x].takes.Store(0)
			close(disks[x].free)
		}
		m.settle()
	}, "a", "b", "c", "d")
}
