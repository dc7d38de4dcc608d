package cluster

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota/state"
)

func TestMany(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		l, f := m.leader(), m.follower()
		for _, n := range m.nodes {
			if got := names(n.Members()); got != "a b c" {
				t.Errorf("%s knows %s", n.name, got)
			}
			s := n.Status()
			if !s.Healthy || s.Leader != l.name || s.Voters != 3 || !s.Voter || s.Cluster != m.cluster || !s.StaleSince.IsZero() {
				t.Errorf("status of %s: %+v", n.name, s)
			}
		}
		time.Sleep(3 * time.Second) // each has said its name and site
		m.settle()
		time.Sleep(time.Second)
		for _, x := range l.Members() {
			if x.LastContact < 0 || x.LastContact > time.Second || x.Trailing != 0 || x.Site != "site-"+x.Name || x.Address != x.Name {
				t.Errorf("the leader says %+v", x)
			}
		}
		// Append works on every node, AppendLocal only on the leader.
		if _, err := f.AppendLocal(t.Context(), state.Event{Kind: state.EventTick}); !errors.Is(err, ErrNotLeader) {
			t.Errorf("AppendLocal on a follower: %v", err)
		}
		e := mustAppend(t, f, state.Event{Kind: state.EventSpec, Spec: spec(2, 2)})
		if e.Index == 0 || e.Actor != f.name {
			t.Errorf("forwarded as %+v", e)
		}
		m.settle()
		// The leader's refusal is returned as it is, and the event is not sent again.
		before := l.State().Index()
		bad := drainEvent(0, l.State())
		bad.Overrides[0].Endpoint.Service = "nowhere.test."
		if _, err := f.Append(t.Context(), bad); err == nil || errors.Is(err, ErrNoAnswer) {
			t.Errorf("a bad event: %v", err)
		}
		if _, err := f.Append(t.Context(), state.Event{Kind: "from-the-future"}); err == nil || !strings.Contains(err.Error(), "kind") {
			t.Errorf("an event of no known kind: %v", err)
		}
		if got := l.State().Index(); got != before+1 {
			t.Errorf("%d entries for one refused event and one that was not ordered", got-before)
		}
	}, "a", "b", "c")
}

// The answers to a forwarded event are lost. It is applied once.
func TestLostAnswer(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		f := m.follower()
		mustAppend(t, f, state.Event{Kind: state.EventSpec, Spec: spec(2, 2)})
		before := m.settle().Index()
		m.lostFor.Store(3)
		e := mustAppend(t, f, drainEvent(0, m.leader().State()))
		if got := m.settle().Index(); got != before+1 || e.Index != got {
			t.Errorf("index %d, then %d; the event is %d", before, got, e.Index)
		}
		// The same, when another node leads meanwhile.
		l := m.leader()
		m.lostFor.Store(1)
		old := e
		e = drainEvent(1, l.State())
		e.ID = "once"
		mustAppend(t, f, e)
		m.lostFor.Store(0)
		if err := l.Transfer(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		m.leader()
		again := mustAppend(t, f, e)
		if r := m.leader().Records(old.Index, 0); again.Index != old.Index+1 {
			t.Errorf("the second sending is event %d: %+v", again.Index, r)
		}
	}, "a", "b", "c")
}

var errShut = errors.New("node c was removed")
