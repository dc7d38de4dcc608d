package selection

import (
	"net/netip"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// If SelectsLike missed a difference, one service would get the answer of another service.
func TestSelectsLikeSeesEveryDifference(t *testing.T) {
	later := time.Unix(1, 0)
	ordinary := EndpointState{Health: rota.Up, Override: &rota.Override{Action: rota.ActionDrain}}
	failover := &rota.Override{Action: rota.ActionDrain, Kind: rota.OverrideForFailover, Match: "*"}
	for difference, change := range map[string]func(*EndpointState){
		"endpoint":         func(s *EndpointState) { s.Endpoint = &rota.Endpoint{} },
		"address":          func(s *EndpointState) { s.Address = netip.IPv6Loopback() },
		"priority":         func(s *EndpointState) { s.Priority = 1 },
		"health":           func(s *EndpointState) { s.Health = rota.Down },
		"since":            func(s *EndpointState) { s.Since = later },
		"runs since":       func(s *EndpointState) { s.RunsSince = later },
		"unreachable":      func(s *EndpointState) { s.Unreachable = true },
		"unreachable from": func(s *EndpointState) { s.UnreachableFrom = []string{"fra"} },
		"disputed":         func(s *EndpointState) { s.Disputed = true },
		"recovered":        func(s *EndpointState) { s.Recovered = true },
		"weight":           func(s *EndpointState) { s.Weight = 50 },
		"load":             func(s *EndpointState) { s.LoadShare = 50 },
		"trial":            func(s *EndpointState) { s.Trial = true },
		"last resort":      func(s *EndpointState) { s.ServesAsLast = true },
		"withdrawal":       func(s *EndpointState) { s.Withdrawals.Marked = later },
		"other verdicts":   func(s *EndpointState) { s.Withdrawals.Others = later },
		"no override":      func(s *EndpointState) { s.Override = nil },
		"another action":   func(s *EndpointState) { s.Override = &rota.Override{Action: rota.ActionForceUp} },
		"a failover":       func(s *EndpointState) { s.Override = failover },
	} {
		other := ordinary
		change(&other)
		if ordinary.SelectsLike(other) {
			t.Errorf("SelectsLike misses this difference: %s", difference)
		}
	}

	other := ordinary
	other.Override = &rota.Override{Action: rota.ActionDrain, Reason: "kernel update"}
	if !ordinary.SelectsLike(other) {
		t.Error("the reason for a drain keeps two services from sharing a selection")
	}
}
