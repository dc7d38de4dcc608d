package cluster

import (
	"testing"

	"github.com/rota-dns/rota/internal/rota/state"
)

// Each recovery is counted, with or without a log, so that the recovered cluster can be distinguished from the old one.
func TestRecoveriesAreCounted(t *testing.T) {
	dir := t.TempDir()
	open := func() *Node {
		t.Helper()
		n, err := Open(Options{Dir: dir, Node: "a"})
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	n := open()
	for {
		changed := n.Changed()
		if n.State().Lead().Node != "" {
			break
		}
		<-changed
	}
	if _, err := n.Append(t.Context(), state.Event{Kind: state.EventNodes, Nodes: []state.Node{{ID: "1", Name: "x"}}}); err != nil {
		t.Fatal(err)
	}
	for want := range uint64(3) {
		if got := n.State().Members().Recoveries(); got != want {
			t.Fatalf("%d recoveries, want %d", got, want)
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := Recover(Options{Dir: dir, Node: "a"}, 0, nil); err != nil {
			t.Fatal(err)
		}
		n = open()
		if len(n.State().Members().Nodes()) != 1 {
			t.Error("the state was lost")
		}
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
}
