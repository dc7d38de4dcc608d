package publish

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// runPair runs a node for some time that would give a permit, and finds the first server down while it is alone.
func runPair(x *twoNodes, dns *fake, permit provider.Permit, alone bool, recordErr error) {
	p := New(Options{
		Name: publishtest.Publisher, Backend: dns, Source: x, Owner: func() string { return "test" },
		Record: func(context.Context, state.Published) error { return recordErr },
		Pair: &Pair{
			Node: "b", Permit: func() provider.Permit { return permit }, Unsettled: func() bool { return false },
			Findings: func() (Findings, bool) { return x.finds(serverA), alone },
		},
	})
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var period *AlonePeriod
	if alone {
		period = new(AlonePeriod)
	}
	if err := p.run(ctx, 1, period); err != nil {
		x.T.Error(err)
	}
}

func TestFencePermitsWritesAlone(t *testing.T) {
	own := provider.Permit{Voters: "ab", Config: 7}
	for given, records := range map[provider.Permit]int{own: 1, {Voters: "ab", Config: 6}: 1, {Voters: "ab", Config: 8}: 2, {Voters: "ac", Config: 7}: 2, {}: 2} {
		synctest.Test(t, func(t *testing.T) {
			x, dns := newTwoNodes(t, nil, serverA, serverB), newFake(t)
			has := func(when string, want int) {
				if got := dns.data("www.example.test.", rota.TypeA); len(got) != want {
					t.Errorf("with the permit %v, %s leaves %v", given, when, got)
				}
			}
			runPair(x, dns, given, false, nil)
			runPair(x, dns, own, true, nil)
			has("a node without a leader", records)
			runPair(x, dns, given, false, errors.New("the disk is full"))
			has("a leader that cannot commit", records)
			runPair(x, dns, given, false, nil)
			has("a leader", 2)
		})
	}
}
