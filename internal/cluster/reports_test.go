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

// testVantage holds the report of a vantage.
type testVantage struct{ r latest[*rota.Report] }

func (v *testVantage) Report() *rota.Report { r, _ := v.r.load(); return r }

func (v *testVantage) Changed() <-chan struct{} { _, c := v.r.load(); return c }

func (v *testVantage) say(s *state.State, status rota.Status) {
	next := &rota.Report{}
	for _, t := range s.Targets() {
		next.Opinions = append(next.Opinions, &rota.Opinion{Target: t.ID, Status: status})
	}
	v.r.store(next)
}

// outbox returns an Outbox that sends the vantage's report to the inbox of the leader.
func (m *testCluster) outbox(n *Node, v *testVantage, inboxes map[string]*Inbox) *Outbox {
	return &Outbox{
		Vantage: n.name, Report: v.Report, ReportChanged: v.Changed,
		Table:  n.Table,
		Leader: func() string { l, _ := n.Leader(); return l.Address }, LeaderChanged: n.LeaderChanged,
		Send: func(ctx context.Context, b []byte) error {
			l, _ := n.Leader()
			to := inboxes[l.Address]
			if to == nil {
				return ErrNoLeader
			}
			return m.net.Call(ctx, n.name, l.Address, func(context.Context) error {
				err := to.Receive(n.name, n.name, 0, b)
				if err == nil && !l.Self {
					m.sent.Add(1)
				}
				return err
			})
		},
	}
}

// Reports are sent at once after a change, every ten seconds without one, and at once to a new leader.
func TestReportsReachTheLeader(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(1, 3)})
		st := m.settle()
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		vs, inboxes := map[string]*testVantage{}, map[string]*Inbox{}
		for x, n := range m.nodes {
			inboxes[x] = NewInbox(n, nil)
		}
		for x, n := range m.nodes {
			v := &testVantage{}
			v.say(st, rota.Up)
			vs[x] = v
			wg.Go(func() { _ = m.outbox(n, v, inboxes).Run(ctx) })
			wg.Go(func() { _ = n.Lead(ctx, func(ctx context.Context, _ uint64) error { return n.Judge(ctx) }) })
		}
		verdict := func(s rota.Status) {
			t.Helper()
			if got := m.settle().Verdict(st.Targets()[0].ID).Status; got != s {
				t.Errorf("the verdict is %v, want %v", got, s)
			}
		}
		time.Sleep(time.Second)
		verdict(rota.Up)
		if got := len(m.leader().Reports()); got != 3 {
			t.Errorf("the leader holds %d reports", got)
		}
		before := m.sent.Load()
		rest := m.leader().Status()
		time.Sleep(100 * time.Second)
		if now := m.leader().Status(); now.Applied != rest.Applied || now.Last != rest.Last {
			t.Errorf("while nothing changed, the log grew from %d to %d, events from %d to %d", rest.Last, now.Last, rest.Applied, now.Applied)
		}
		if got := m.sent.Load() - before; got < 18 || got > 22 {
			t.Errorf("%d reports of two followers in 100 s", got)
		}
		f := m.follower()
		before = m.sent.Load()
		vs[f.name].say(st, rota.Down)
		time.Sleep(3 * rota.MinReportInterval)
		if got := m.sent.Load() - before; got < 1 || got > 2 {
			t.Errorf("%d reports after a change", got)
		}
		verdict(rota.Up) // one voice decides nothing
		old := m.leader()
		if err := old.Transfer(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		l := m.leader()
		time.Sleep(time.Second)
		if got := len(l.Reports()); got != 3 {
			t.Errorf("a second after it was elected, the leader holds %d reports", got)
		}
		for _, r := range l.Reports() {
			if time.Since(r.At) > 2*time.Second {
				t.Errorf("the report of %s is %v old", r.Vantage, time.Since(r.At))
			}
		}
		for _, v := range vs {
			v.say(st, rota.Down)
		}
		time.Sleep(time.Second)
		verdict(rota.Down)
		cancel()
		wg.Wait()
	}, "a", "b", "c")
}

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
