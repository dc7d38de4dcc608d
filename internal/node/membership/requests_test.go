package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// An error of another node is recognized here, whatever other errors it wraps.
func TestRequestErrors(t *testing.T) {
	for _, c := range []struct {
		err  error
		kind string
		api  error
	}{
		{fmt.Errorf("%w: %w", cluster.ErrUnreachable, cluster.ErrNoAnswer), "unreachable", api.ErrBusy},
		{fmt.Errorf("%w: %w", cluster.ErrNoMajority, cluster.ErrNotLeader), "majority", api.ErrConflict},
		{cluster.ErrNoMember, "no-member", api.ErrNoSuch},
		{cluster.ErrNotLeader, "not-leader", api.ErrNoLeader},
		{cluster.ErrNoLeader, "no-leader", api.ErrNoLeader},
		{cluster.ErrNoAnswer, "unanswered", context.DeadlineExceeded},
		{api.ErrConflict, "conflict", api.ErrConflict},
		{io.EOF, "refused", io.EOF},
	} {
		for range 20 {
			if got := kindOf(c.err); got != c.kind {
				t.Fatalf("%v is %s, want %s", c.err, got, c.kind)
			}
		}
		there := &remoteError{c.err.Error(), errorOf(c.kind)}
		if c.kind != "refused" && (!errors.Is(there, c.api) && !errors.Is(APIError(there), c.api)) || !errors.Is(APIError(c.err), c.api) {
			t.Errorf("%v: %v, %v, want %v", c.err, APIError(c.err), APIError(there), c.api)
		}
	}
	if APIError(nil) != nil || cmp.Or(kindOf(nil), "refused") != "refused" {
		t.Error("no error is one")
	}
}

// A node can forward only events about itself. It can neither remove nor rename another node.
func TestNodesReportOnlyThemselves(t *testing.T) {
	a := startFirstNode(t)
	me := a.raft.State().Members().Nodes()[0]
	other := link.Identity{Cluster: a.raft.Status().Cluster, Role: link.Node, ID: "other", Name: "b"}
	outside := link.Identity{Role: link.Node, Name: "c"} // with a certificate without an id
	for _, c := range []struct {
		from link.Identity
		n    state.Node
		ok   bool
	}{
		{other, state.Node{ID: me.ID, Gone: true}, false},
		{other, state.Node{ID: me.ID, Name: "x"}, false},
		{other, state.Node{ID: "other", Gone: true, Unmet: true}, false},
		{outside, state.Node{ID: me.ID, Name: "x"}, false},
		{other, state.Node{ID: "other", Name: "b"}, true},
		{outside, state.Node{ID: "third", Name: "c"}, true},
	} {
		ctx := link.WithCallerFormat(t.Context(), rota.NewestFormat)
		_, err := a.serveAppend(ctx, c.from, state.Event{Kind: state.EventNodes, Nodes: []state.Node{c.n}})
		if (err == nil) != c.ok {
			t.Errorf("%v of %+v: %v", c.from, c.n, err)
		}
	}
	if st := a.raft.State(); st.Members().WasRemoved(me.ID) || !slices.Contains(st.Members().Nodes(), me) {
		t.Error(st.Members().Nodes(), st.Members().Removed())
	}
}
