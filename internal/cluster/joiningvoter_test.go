package cluster

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota/state"
)

// A new node beside a dead voter gets no vote, so that the cluster continues if the new node fails, too. It gets one
// when the dead voter was removed or is back.
func TestNewVoterBesideDeadVoter(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		m.stop("c")
		time.Sleep(10 * time.Second)
		l := m.leader()
		n := m.start("spare")
		x := Member{ID: n.id.Node, Name: "spare", Address: "spare"}
		for range 2 { // it asks again and again
			if err := l.Membership.AddJoiningVoter(t.Context(), x); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Second)
			if n.Status().Voter {
				t.Fatal("it has a vote beside a dead voter")
			}
		}
		m.stop("spare")
		mustAppend(t, m.leader(), state.Event{Kind: state.EventTick})
		n = m.start("spare")
		m.start("c")
		l = m.leader()
		time.Sleep(10 * time.Second)
		if err := l.Membership.AddJoiningVoter(t.Context(), x); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second) // it hears of it
		if !n.Status().Voter {
			t.Error("every voter answers, and it still has no vote")
		}
	}, "a", "b", "c")
}

// With two voters both are needed for a majority, so the second one must be reachable for a moment first.
func TestSecondVoterWaits(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		l := m.leader()
		n := m.start("spare")
		begun := time.Now()
		if err := l.Membership.AddJoiningVoter(t.Context(), Member{ID: n.id.Node, Name: "spare", Address: "spare"}); err != nil {
			t.Fatal(err)
		}
		took := time.Since(begun)
		time.Sleep(time.Second) // it hears of it
		if !n.Status().Voter || took < minJoinTime {
			t.Errorf("a vote after %v: %v", took, n.Status().Voter)
		}
	}, "a")
}

// A voter that has just died may not be noticed yet. A new node gets no vote then, even if it has been a member for
// long.
func TestNewVoterBesideVoterThatJustDied(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		for _, stayed := range []bool{false, true} {
			l, n := m.leader(), m.nodes["spare"]
			if n == nil {
				n = m.start("spare")
			}
			x := Member{ID: n.id.Node, Name: "spare", Address: "spare"}
			victim := "c"
			if l.name == victim {
				victim = "b"
			}
			m.kill(victim)
			if err := l.Membership.AddJoiningVoter(t.Context(), x); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			if n.Status().Voter {
				t.Fatalf("it has a vote beside a voter that died before it asked; stayed: %v", stayed)
			}
			m.start(victim)
			m.leader()
			time.Sleep(10 * time.Second)
		}
	}, "a", "b", "c")
}

// Only votes that make the majority larger have to wait: a cluster grows to three nodes within seconds.
func TestClusterGrowsWithinSeconds(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		for _, c := range []struct {
			name        string
			least, most time.Duration
		}{{"spare", 0, time.Second}, {"other", minJoinTime, minJoinTime + time.Second}} {
			n := m.start(c.name)
			begun := time.Now()
			if err := m.nodes["a"].Membership.AddJoiningVoter(t.Context(), Member{ID: n.id.Node, Name: c.name, Address: c.name}); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(begun); took < c.least || took > c.most {
				t.Errorf("%s has its vote after %v, want %v to %v", c.name, took, c.least, c.most)
			}
		}
	}, "a", "b")
}
