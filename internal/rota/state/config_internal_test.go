package state

import "testing"

func TestEditedSince(t *testing.T) {
	if older := (ConfigHashes{"a", "1", "", "", ""}); (ConfigHashes{"a", "2", "x", "", "z"}).EditedSince(older) {
		t.Error("an upgrade and a new comment count as an edit")
	}
	had := ConfigHashes{"a", "1", "x", "", "z"}
	for now, want := range map[ConfigHashes]bool{had: false, {"a", "1", "x", "", "other"}: true, {"a", "2", "x", "", "z"}: false, {"b", "1", "x", "", "z"}: false, {"b", "2", "x", "", "z"}: true, {"a", "2", "y", "", "z"}: true} {
		if now.EditedSince(had) != want {
			t.Errorf("%+v after %+v: want edited %v", now, had, want)
		}
	}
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
