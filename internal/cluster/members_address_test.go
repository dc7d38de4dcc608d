package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/sim"
)

// Servers get their new addresses one after the other, and no two have the same address in between, even if they
// exchange their addresses.
func TestNextAddressChange(t *testing.T) {
	for _, c := range []struct {
		name  string
		from  string
		now   map[raft.ServerID]raft.ServerAddress
		want  string
		moves int
	}{
		{"nobody", "abc", nil, "abc", 0},
		{"all", "abc", map[raft.ServerID]raft.ServerAddress{"0": "x", "1": "y", "2": "z"}, "xyz", 3},
		{"one behind the other", "abc", map[raft.ServerID]raft.ServerAddress{"0": "b", "1": "c", "2": "d"}, "bcd", 3},
		{"in a circle", "abc", map[raft.ServerID]raft.ServerAddress{"0": "b", "1": "c", "2": "a"}, "bca", 4},
		{"two change places", "abc", map[raft.ServerID]raft.ServerAddress{"0": "b", "1": "a"}, "bac", 3},
		{"to where a lost one was", "abc", map[raft.ServerID]raft.ServerAddress{"0": "b"}, "b?c", 2},
		{"two say the same", "abc", map[raft.ServerID]raft.ServerAddress{"0": "b", "1": "b"}, "abc", 0},
	} {
		var servers []raft.Server
		for i, at := range c.from {
			servers = append(servers, raft.Server{ID: raft.ServerID(fmt.Sprint(i)), Address: raft.ServerAddress(at)})
		}
		moves := 0
		for ; moves < 10; moves++ {
			id, to, more := nextAddressChange(servers, c.now)
			if !more {
				break
			}
			taken := false
			for i := range servers {
				taken = taken || servers[i].Address == to
				if servers[i].ID == id {
					servers[i].Address = to
				}
			}
			if taken {
				t.Errorf("%s: two at %s", c.name, to)
			}
		}
		got := ""
		for _, s := range servers {
			if len(s.Address) > 1 {
				s.Address = "?"
			}
			got += string(s.Address)
		}
		if got != c.want || moves != c.moves {
			t.Errorf("%s: %s after %d moves, want %s after %d", c.name, got, moves, c.want, c.moves)
		}
	}
}

// The leader corrects its own address in the configuration.
func TestLeaderCorrectsItsOwnAddress(t *testing.T) {
	n := &Membership{local: &local{id: identity{Node: "a"}, net: &Network{Address: "new"}}}
	old := raft.Server{ID: "a", Address: "old"}
	if !n.hasMoved(old, "new") || n.hasMoved(old, "elsewhere") {
		t.Error("it does not know that it has moved")
	}
}

// A node that has missed a change of the leader's address follows it and learns the address.
func TestFollowsLeaderWithNewAddress(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		a := m.nodes["a"]
		m.stop("b")
		m.stop("c")
		full := &failingStore{}
		full.full.Store(true)
		m.through["c"] = func(s store) store { full.store = s; return full }
		c := m.start("c") // and takes in nothing
		m.dirs["spare"] = m.dirs["b"]
		b := m.start("spare", func(o *Options) { o.Node = "b" })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for a.Membership.AddVoter(ctx, Member{ID: b.id.Node, Name: "b", Address: "spare"}) != nil {
			time.Sleep(time.Second)
		}
		for !b.consensus.leading() {
			_ = a.Transfer(ctx, b.id.Node)
			time.Sleep(time.Second)
		}
		full.full.Store(false)
		time.Sleep(decisionTime)
		if s := c.Status(); s.Leader != "b" || !s.StaleSince.IsZero() || c.State().Index() != b.State().Index() {
			t.Errorf("the leader is at event %d, and c says %+v", b.State().Index(), s)
		}
		time.Sleep(2 * time.Minute)
		if s := c.Status(); !s.Healthy {
			t.Errorf("after a while c says %+v", s)
		}
	}, "a", "b", "c")
}

// refusingTransport connects to nodes that refuse this one.
type refusingTransport struct{ *sim.Transport }

func (refusingTransport) RequestPreVote(raft.ServerID, raft.ServerAddress, *raft.RequestPreVoteRequest, *raft.RequestPreVoteResponse) error {
	return errShut
}

// A node that was removed while it was stopped learns it from the nodes that refuse it.
func TestRemovedWhileStopped(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		m.stop("c")
		m.net.Partition([]string{"c"}, []string{"a", "b"})
		c := m.start("c", func(o *Options) {
			o.Network.Transport = func(Identity) (raft.Transport, error) { return refusingTransport{m.net.Transport("c")}, nil }
			o.Network.IsRefusal = func(err error) bool { return errors.Is(err, errShut) }
		})
		time.Sleep(time.Minute)
		if s := c.Status(); len(s.Trouble) != 1 || !strings.Contains(s.Trouble[0], errShut.Error()) {
			t.Errorf("it says %q", s.Trouble)
		}
		m.net.RepairAll()
		time.Sleep(time.Minute)
		if s := c.Status(); len(s.Trouble) > 0 {
			t.Errorf("let in, it says %q", s.Trouble)
		}
	}, "a", "b", "c")
}
