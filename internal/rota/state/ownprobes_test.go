package state_test

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// All services have the same target, which uses only its own probes while one of them waits for a person.
func TestOwnProbesFollowThePolicies(t *testing.T) {
	manual := rota.Policy{Failback: rota.FailbackManual}
	endpoint := rota.Endpoint{Address: netip.MustParseAddr("192.0.2.1"), Weight: 1, Checks: []rota.Use{{Check: &statetest.Check}}}
	s := &state.State{}
	var probed rota.Target // as a prober knows it
	for i, step := range []struct {
		policies []rota.Policy
		want     bool
	}{
		{[]rota.Policy{{}, {}}, false},
		{[]rota.Policy{{}, manual}, true},
		{[]rota.Policy{manual, manual}, true},
		{[]rota.Policy{{}, manual}, true},
		{[]rota.Policy{{}}, false},
		{[]rota.Policy{{Failback: rota.FailbackStrict, WithoutLeader: rota.WithoutLeaderFailover}}, true},
		{[]rota.Policy{{}}, false},
		{[]rota.Policy{{WithoutLeader: rota.WithoutLeaderKeep}}, true},
	} {
		spec := rota.Spec{Vantages: []rota.Vantage{{Name: "a"}}}
		for n, policy := range step.policies {
			spec.Services = append(spec.Services, rota.Service{
				Name: rota.MustParseName(fmt.Sprintf("s%d.example.org", n)), TTL: 30,
				Safety: rota.DefaultSafety(), Policy: policy, Endpoints: []rota.Endpoint{endpoint},
			})
		}
		next, err := s.Apply(state.Event{Index: uint64(i + 1), At: statetest.Epoch, Kind: state.EventSpec, Spec: &spec})
		if err != nil {
			t.Fatal(err)
		}
		for _, changed := range next.TargetSet().Since(s.TargetSet()).Set {
			probed = changed
		}
		s = next
		if all := s.Targets(); all[0].OwnProbes != step.want || probed.OwnProbes != step.want {
			t.Errorf("step %d: the state has %t and the prober %t, want %t", i, all[0].OwnProbes, probed.OwnProbes, step.want)
		}
	}
}
