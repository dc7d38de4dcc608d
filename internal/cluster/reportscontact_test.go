package cluster

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
)

func TestNodeOutOfContact(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t, a, s := m.T, m.leader(), spec(1, 1)
		s.Quorum.Dynamic = true
		mustAppend(t, a, state.Event{Kind: state.EventSpec, Spec: s})
		var wg sync.WaitGroup
		defer wg.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		wg.Go(func() { _ = a.Lead(ctx, func(ctx context.Context, _ uint64) error { return a.Judge(ctx) }) })
		id := a.State().Targets()[0].ID
		say := func(vantage string, status rota.Status, class rota.Class) {
			a.reports.add(&rota.Report{Vantage: vantage, At: a.clock(), Opinions: []*rota.Opinion{{Target: id, Status: status, Class: class}}})
		}
		after := func(d time.Duration, want rota.Status, voices int) {
			t.Helper()
			time.Sleep(d)
			if got, n := a.State().Verdict(id).Status, leader.NewBallot(a.State(), a.Reports(), a.clock()).Count(id).Voices; got != want || n != voices {
				t.Errorf("%v with %d votes in all, want %v with %d", got, n, want, voices)
			}
		}
		say("a", rota.Up, "")
		after(2*leader.ContactTimeout, rota.Unknown, 3) // nodes that answer count, also without a report
		say("b", rota.Unknown, rota.ClassUnroutable)
		say("c", rota.Up, "")
		after(time.Second, rota.Up, 2)

		m.net.Partition([]string{"a", "b"}, []string{"c"})
		say("a", rota.Down, "")
		after(leader.ContactTimeout-time.Second, rota.Up, 2)
		after(2*time.Second, rota.Down, 1)

		say("a", rota.Unknown, rota.ClassResource) // so the old report of c would decide alone
		m.net.RepairAll()
		after(15*time.Second, rota.Down, 1)
		say("c", rota.Up, "")
		after(time.Second, rota.Up, 1)

		// Another leader decides meanwhile, so the reports of an earlier term are too old as well.
		if err := a.Transfer(ctx, ""); err != nil {
			t.Fatal(err)
		}
		time.Sleep(leader.ContactTimeout)
		mustAppend(t, m.leader(), state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{{Target: id, Status: rota.Down}}})
		if err := m.leader().Transfer(ctx, a.id.Node); err != nil {
			t.Fatal(err)
		}
		after(time.Second, rota.Down, 3)

		// The silence of a node is counted in ticks, and a leader that stands still misses them.
		silent := &reportStore{log: a.log, fsm: a.fsm}
		silent.newest.store(nil)
		for _, now := range []time.Time{a.clock(), a.clock().Add(time.Hour)} {
			silent.noteAnswers(map[string]time.Time{"c": {}}, time.Second, now)
		}
		if silent.silent["c"].outOfContact {
			t.Error("a node is out of contact because the leader stood still")
		}
	}, "a", "b", "c")
}
