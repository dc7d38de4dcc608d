package state

import "testing"

func TestNeverHadOtherNodes(t *testing.T) {
	for _, c := range []struct {
		members int
		state   Members
		want    bool
	}{
		{1, Members{}, true},
		{1, Members{nodes: []Node{{ID: "a"}}}, true},
		{2, Members{nodes: []Node{{ID: "a"}}}, false},
		{1, Members{nodes: []Node{{ID: "a"}, {ID: "b"}}}, false},
		{1, Members{nodes: []Node{{ID: "a"}}, removed: []Removed{{ID: "b"}}}, false},
	} {
		if got := c.state.NeverHadOtherNodes(c.members); got != c.want {
			t.Errorf("%d members, %d nodes, %d removed: %v", c.members, len(c.state.nodes), len(c.state.removed), got)
		}
	}
}
