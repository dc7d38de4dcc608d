package publish

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// runPair runs a node for some time that would give a permit, and finds the first server down while it is alone. It
// returns the failovers that the node has reported.
func runPair(x *twoNodes, dns *fake, permit provider.Permit, alone bool, recordErr error) (reported []state.Failover) {
	p := New(Options{
		Name: publishtest.Publisher, Backend: dns, Source: x, Owner: func() string { return "test" },
		Record: func(context.Context, state.Published) error { return recordErr },
		Pair: &Pair{
			Node: "b", Permit: func() provider.Permit { return permit }, Unsettled: func() bool { return false },
			Findings:   func() (Findings, bool) { return x.finds(append(x.alsoDown, serverA)...), alone },
			FailedOver: func(failovers []state.Failover) { reported = append(reported, failovers...) },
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
	return reported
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

// The removal of AAAA records is a write of its own, before which the round looks for a newer desire.
func TestDeadIPv6LeavesWithoutALeader(t *testing.T) {
	const mainIPv6 = "2001:db8::1"
	synctest.Test(t, func(t *testing.T) {
		x, dns := newTwoNodes(t, secondStandsBy, serverA, serverB, mainIPv6), newFake(t)
		x.alsoDown = []string{mainIPv6}
		permit := provider.Permit{Voters: "ab", Config: 7}
		runPair(x, dns, permit, false, nil)
		if got := dns.data("www.example.test.", rota.TypeAAAA); len(got) != 1 {
			t.Fatalf("the leader has written the AAAA records %v", got)
		}
		runPair(x, dns, permit, true, nil)
		got := slices.Concat(dns.data("www.example.test.", rota.TypeA), dns.data("www.example.test.", rota.TypeAAAA))
		if !slices.Equal(got, []string{serverB}) {
			t.Errorf("the name has %v", got)
		}
	})
}

func TestRemovalOfAHeldAddressIsAFailover(t *testing.T) {
	for what, c := range map[string]struct {
		failback rota.Failback
		faults   []fault
		want     int
	}{
		"the write is accepted":           {rota.FailbackStrict, nil, 1},
		"the failback is manual":          {rota.FailbackManual, nil, 1},
		"the answer to the write is lost": {rota.FailbackStrict, []fault{doneLost}, 1},
		"only a later read shows it":      {rota.FailbackStrict, []fault{unreadable}, 1},
		"the DNS refuses each write":      {rota.FailbackStrict, slices.Repeat([]fault{refusing}, 100), 0},
		"no write arrives":                {rota.FailbackStrict, slices.Repeat([]fault{failed}, 100), 0},
		"the failback is automatic":       {"", nil, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			policy := func(v *rota.Service) {
				secondStandsBy(v)
				v.Policy.Failback = c.failback
				v.Policy.WithoutLeader = rota.WithoutLeaderFailover
			}
			x, dns := newTwoNodes(t, policy, serverA, serverB), newFake(t)
			permit := provider.Permit{Voters: "ab", Config: 7}
			runPair(x, dns, permit, false, nil)
			dns.faults = c.faults
			if got := runPair(x, dns, permit, true, nil); len(got) != c.want {
				t.Errorf("%s: the node reports %v, want %d failovers", what, got, c.want)
			}
		})
	}
}

func TestRetriesWithoutALeader(t *testing.T) {
	failsReads := func(r provider.Reason) func(*fake) { return func(f *fake) { f.patient = &r } }
	for what, c := range map[string]struct {
		fault    func(*fake)
		min, max int // reads in 10 s; a working zone gets 5
	}{
		"no answer":    {func(f *fake) { f.dark = true }, 4, 6},
		"Retry-After":  {failsReads(provider.Reason{Code: provider.CodeUnreachable, Transient: true, After: time.Minute}), 1, 1},
		"a rate limit": {failsReads(provider.Reason{Code: provider.CodeRateLimited, Transient: true}), 1, 1},
		"a refusal":    {failsReads(provider.Reason{Code: provider.CodeDenied}), 1, 2},
		"writes fail":  {func(f *fake) { f.faults = slices.Repeat([]fault{failed}, 100) }, 1, 3},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				x, dns := newTwoNodes(t, secondStandsBy, serverA, serverB), newFake(t)
				permit := provider.Permit{Voters: "ab", Config: 7}
				runPair(x, dns, permit, false, nil)
				o := defaultOptions(x.Source, dns)
				o.Owner, o.MinBackoff = func() string { return "test" }, 30*time.Second
				o.Pair = &Pair{
					Node: "b", Permit: func() provider.Permit { return permit },
					Findings: func() (Findings, bool) { return x.finds(serverA), true },
				}
				c.fault(dns)
				dns.reads = 0
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				if err := New(o).RunAlone(ctx, new(AlonePeriod)); err != nil {
					t.Error(err)
				}
				if dns.reads < c.min || dns.reads > c.max {
					t.Errorf("the node reads %d times, want %d to %d", dns.reads, c.min, c.max)
				}
			})
		})
	}
}
