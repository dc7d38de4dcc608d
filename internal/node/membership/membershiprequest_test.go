package membership

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// A member starts although the file for joining is damaged.
func TestDamagedFileOfNewcomer(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 1, func(int) string { return oneService })
	m := f.leader()
	if err := os.WriteFile(filepath.Join(m.dir, linkDir, joinFile), nil, 0o600); err != nil { // as after a power failure
		t.Fatal(err)
	}
	ended, end := context.WithCancel(t.Context())
	end()
	if err := m.requestMembership(ended); err != nil {
		t.Errorf("the node would stop: %v", err)
	}
}

// A node that joined beside a dead voter is no vantage, even after a change of leader.
func TestPendingNewcomerIsNoVantage(t *testing.T) {
	all := []rota.Vantage{{Name: "a", Site: "a"}, {Name: "b", Site: "b"}, {Name: "c", Site: "c"}}
	st := &state.State{}
	apply := func(e state.Event) {
		t.Helper()
		e.Index, e.At = st.Index()+1, time.Unix(1e9, 0)
		next, err := st.Apply(e)
		if err != nil {
			t.Fatal(err)
		}
		st = next
	}
	apply(state.Event{Kind: state.EventNodes, Nodes: []state.Node{{ID: "1", Name: "a", Site: "a"}, {ID: "2", Name: "b", Site: "b"}, {ID: "3", Name: "c", Site: "c"}}})
	apply(state.Event{Kind: state.EventVantages, Vantages: all})
	members := []cluster.Member{{ID: "1", Voter: true}, {ID: "2", Voter: true, LastContact: -1}, {ID: "3", LastContact: 1}}
	want := func(h *pendingNewcomers, silent bool, n int) {
		t.Helper()
		vs := append([]rota.Vantage{}, all...)
		if vs = h.exclude(vs, st, members, silent); len(vs) != n {
			t.Errorf("who votes is %v, want %d", vs, n)
		}
	}
	want(&pendingNewcomers{}, true, 3) // one that should have no vote is a vantage all the same
	var first, second pendingNewcomers
	first.ids.Store("3", true)
	want(&first, true, 2)
	apply(state.Event{Kind: state.EventVantages, Vantages: all[:2]})
	want(&second, true, 2)
	members[2].LastContact = -1
	want(&second, false, 2)
	members[2].LastContact = 1
	want(&second, false, 3)
	members[2].Voter = true
	want(&first, true, 3)
}
