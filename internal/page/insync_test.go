package page

import (
	"testing"

	"github.com/rota-dns/rota/internal/status"
)

func TestInSyncIsNeverBlank(t *testing.T) {
	stuck := status.Problem{Kind: "differs", Scope: status.ScopeZones, Zones: []string{"example.net"}}
	hasServerProblem := nameServerProblems([]status.Problem{stuck})
	for _, c := range []struct {
		x    status.ServiceView
		want string
	}{
		{status.ServiceView{Service: "unasked.example.org"}, "yes"},
		{status.ServiceView{Service: "unasked.example.net"}, "unknown"},
		{status.ServiceView{Service: "asked.example.net", Servers: 2, Agreeing: 2}, "yes"},
		{status.ServiceView{Service: "lagging.example.net", Servers: 2, Agreeing: 1}, "1 of 2"},
		{status.ServiceView{Service: "follower.example.org", Blocked: "standby"}, "unknown"},
		{status.ServiceView{Service: "held.example.org", Blocked: "held", Servers: 2, Agreeing: 2}, "no"},
	} {
		c.x.Publish = []string{"bind"}
		if got := newInSync(&c.x, hasServerProblem(&c.x)); got.Word != c.want {
			t.Errorf("%s: got %+v, want %s", c.x.Service, got, c.want)
		}
	}
}
