package cluster

import (
	"fmt"
	"testing"

	"github.com/hashicorp/raft"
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
