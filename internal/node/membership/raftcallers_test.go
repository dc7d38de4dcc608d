package membership

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/lifecycle"
)

// What other nodes said about a caller counts until one says otherwise. Without an answer nothing changes.
func TestUnknownCallers(t *testing.T) {
	member, said := true, true
	var asked atomic.Int32
	s := unknownCallers{ask: func(context.Context, link.Identity) (bool, bool) { asked.Add(1); return member, said }}
	who := link.Identity{Role: link.Node, ID: "x", Name: "x"}
	again := func() {
		s.asking.Wait()
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, x := range s.known {
			x.asked = time.Time{}
		}
	}
	if s.isMember(lifecycle.Ended, who) {
		t.Error("a member before anybody was asked")
	}
	s.asking.Wait()
	for _, c := range []struct{ member, said, want bool }{{true, true, true}, {false, false, true}, {false, true, false}, {true, false, false}, {true, true, true}} {
		member, said = c.member, c.said
		again()
		s.isMember(t.Context(), who)
		s.asking.Wait()
		if got := s.isMember(lifecycle.Ended, who); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
	before := asked.Load()
	for range 100 {
		s.isMember(t.Context(), who)
	}
	if asked.Load() != before {
		t.Errorf("others were asked %d times at once", asked.Load()-before)
	}
	for i := range 3 * maxUnknownCallers {
		s.isMember(lifecycle.Ended, link.Identity{ID: fmt.Sprint(i)})
	}
	s.asking.Wait()
	if len(s.known) > maxUnknownCallers {
		t.Errorf("%d strangers are remembered", len(s.known))
	}
}

// No node can send messages in the name of another.
func TestCallerAs(t *testing.T) {
	a := startFirstNode(t)
	me := a.raft.Status().NodeID
	for _, c := range []struct {
		own  bool
		who  link.Identity
		id   string
		want bool
	}{
		{true, link.Identity{ID: "x", Name: "x"}, "x", true},
		{true, link.Identity{ID: "x", Name: a.name}, me, false},
		{true, link.Identity{ID: "x", Name: "x"}, "", false},
		{false, link.Identity{Name: "x"}, "x1", true}, // it joined after the last event here
		{false, link.Identity{Name: "x"}, me, false},
		{false, link.Identity{Name: "x"}, "", false},
		{false, link.Identity{ID: "old", Name: a.name}, me, true}, // another node had this name when the connection was opened
	} {
		w := &Network{ownCA: c.own, moved: a.net.moved}
		w.node.Store(a.raft)
		got, err := w.callerAs(c.who, c.id)
		if (err == nil) != c.want || err == nil && got.ID != c.id {
			t.Errorf("%+v: %+v, %v", c, got, err)
		}
	}
}

// A node that was offline when another joined learns from the others that the new one leads.
func TestUnknownLeader(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 3, func(int) string { return oneService })
	away := f.members[2]
	away.end()
	leader := f.leader()
	next := f.add()
	token, err := leader.Token(t.Context(), api.TokenRequest{Role: "node", Author: "test"})
	if err != nil {
		t.Fatal(err)
	}
	if _, joined, err := Join(t.Context(), next.config(), token.Token, false); err != nil || !joined {
		t.Fatal(joined, err)
	}
	next.start()
	f.await("it is in", func() bool { return len(next.raft.Members()) == 4 })
	f.await("it leads", func() bool {
		l := f.leader()
		if l == next {
			return true
		}
		_ = l.raft.Membership.Promote(t.Context(), next.raft.Status().NodeID)
		_ = l.raft.Transfer(t.Context(), next.raft.Status().NodeID)
		return false
	})
	away.start()
	f.await("it follows", func() bool { return f.leader() == next && len(away.raft.Members()) == 4 })
	// A node with a valid certificate that is no member may only ask to join.
	waits := link.CredentialOptions{Files: issueCertificate(t, next, link.Node, "waits", "waits")}
	if err := dialPort(t, waits, link.ProtocolRaft, away); err == nil || !strings.Contains(err.Error(), "not a member of the cluster") {
		t.Errorf("a node that was never taken in: %v", err)
	}
	if err := dialPort(t, waits, link.ProtocolPeer, away); err != nil {
		t.Error(err)
	}
}
