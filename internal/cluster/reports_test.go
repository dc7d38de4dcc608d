package cluster

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/reportwire"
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
		Format: func() reportwire.Format { return reportwire.FormatFor(n.State()) },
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
