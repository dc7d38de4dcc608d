package node

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// The leader takes out what the configuration plans, and brings it back when that is removed from the configuration.
func TestLeaderOrdersPlannedMaintenance(t *testing.T) {
	n := newServingNode(t, 3)
	awaitLeadership(t, n)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := n.own.Load().runMaintenance(ctx); err != nil {
			t.Error(err)
		}
	})
	defer wg.Wait()
	defer cancel()
	plan := func(windows ...rota.Window) {
		t.Helper()
		spec := n.State().Spec()
		spec.Maintenance = windows
		if _, err := n.own.Load().raft.Append(t.Context(), state.Event{Kind: state.EventSpec, Spec: &spec}); err != nil {
			t.Fatal(err)
		}
	}
	address := n.State().ServiceList().Services()[0].Endpoints[0].Address.String()
	plan(rota.Window{Match: []string{address}, From: n.mode.Now().Add(-time.Minute), For: time.Hour, Action: rota.ActionDrain, Reason: "rack move"})
	testhelp.Until(t, "the endpoint is drained", func() bool {
		all := n.State().Overrides()
		return len(all) == 1 && all[0].Author == rota.PlannedAuthor && all[0].Reason == "rack move"
	})
	plan()
	testhelp.Until(t, "the endpoint is back", func() bool { return len(n.State().Overrides()) == 0 })
}
