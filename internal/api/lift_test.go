package api

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// ann has drained an endpoint on a node that is cut off, and runs `rota ready` on a node that does not know that.
func TestLiftCountsAgainstAWaitingDrain(t *testing.T) {
	const address = "198.51.100.10"
	maintenanceBy := func(author string) func(*statustest.Cluster) {
		return func(x *statustest.Cluster) {
			x.Override(time.Minute, author, "kernel", rota.ActionMaintenance, "www.example.org", address)
		}
	}
	inServices := func(n int) func(*statustest.Cluster) {
		return func(x *statustest.Cluster) {
			x.Edit(0, func(_ *rota.Service, all *rota.Spec) {
				for i := 1; i < n; i++ {
					all.Services = append(all.Services, statustest.Service(fmt.Sprintf("x%04d.example.org", i), address))
				}
			})
		}
	}
	noLeader := func(x *statustest.Cluster) { x.ChangeStatus(func(s *status.ClusterStatus) { s.Decides = false }) }
	for name, tt := range map[string]struct {
		prepare   func(*statustest.Cluster)
		dryRun    bool
		status    int
		overrides int // directly after the lift
		counts    bool
	}{
		"another author":      {maintenanceBy("bob"), false, http.StatusConflict, 1, true},
		"planned maintenance": {maintenanceBy(rota.PlannedAuthor), false, http.StatusOK, 0, true},
		"a dry run":           {maintenanceBy(rota.PlannedAuthor), true, http.StatusOK, 1, false},
		"at the limit":        {inServices(maxLiftWithoutOverride), false, http.StatusNotFound, 0, true},
		"over the limit":      {inServices(maxLiftWithoutOverride + 1), false, http.StatusNotFound, 0, false},
		"no leader":           {noLeader, false, http.StatusNotFound, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			x := statustest.Newest(t)
			tt.prepare(x)
			w := call(serverOf(x), asUnix(httptest.NewRequest(http.MethodDelete, fmt.Sprint("/api/v1/overrides?author=ann&match=", address, "&dry_run=", tt.dryRun), nil)))
			if left := x.State().Overrides(); w.Code != tt.status || len(left) != tt.overrides {
				t.Errorf("%v are left after the reply %d %s", left, w.Code, w.Body)
			}
			if tt.counts {
				statustest.Mentions(t, x.Records(0, 100), "found no override of ann")
			}
			given := statustest.Start
			_, err := x.Append(t.Context(), state.Event{Kind: state.EventOverride, At: x.Sources.Now(), Given: given, Author: "ann", Overrides: []rota.Override{{
				Endpoint: rota.EndpointID{Service: "www.example.org.", Address: netip.MustParseAddr(address)},
				Action:   rota.ActionDrain, Author: "ann", Set: given, Expires: given.Add(day),
			}}})
			if tt.counts && !errors.Is(err, state.ErrOutdated) || !tt.counts && err != nil {
				t.Errorf("the late drain: %v", err)
			}
		})
	}
}
