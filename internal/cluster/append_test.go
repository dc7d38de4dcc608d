package cluster

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

func TestMany(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		l, f := m.leader(), m.follower()
		for _, n := range m.nodes {
			if got := names(n.Members()); got != "a b c" {
				t.Errorf("%s knows %s", n.name, got)
			}
			s := n.Status()
			if !s.Healthy || s.Leader != l.name || s.Voters != 3 || !s.Voter || s.Cluster != m.cluster || !s.StaleSince.IsZero() {
				t.Errorf("status of %s: %+v", n.name, s)
			}
		}
		time.Sleep(3 * time.Second) // each has said its name and site
		m.settle()
		time.Sleep(time.Second)
		for _, x := range l.Members() {
			if x.LastContact < 0 || x.LastContact > time.Second || x.Trailing != 0 || x.Site != "site-"+x.Name || x.Address != x.Name {
				t.Errorf("the leader says %+v", x)
			}
		}
		// Append works on every node, AppendLocal only on the leader.
		if _, err := f.AppendLocal(t.Context(), state.Event{Kind: state.EventTick}); !errors.Is(err, ErrNotLeader) {
			t.Errorf("AppendLocal on a follower: %v", err)
		}
		e := mustAppend(t, f, state.Event{Kind: state.EventSpec, Spec: spec(2, 2)})
		if e.Index == 0 || e.Actor != f.name {
			t.Errorf("forwarded as %+v", e)
		}
		m.settle()
		// The leader's refusal is returned as it is, and the event is not sent again.
		before := l.State().Index()
		bad := drainEvent(0, l.State())
		bad.Overrides[0].Endpoint.Service = "nowhere.test."
		if _, err := f.Append(t.Context(), bad); err == nil || errors.Is(err, ErrNoAnswer) {
			t.Errorf("a bad event: %v", err)
		}
		if _, err := f.Append(t.Context(), state.Event{Kind: "from-the-future"}); err == nil || !strings.Contains(err.Error(), "kind") {
			t.Errorf("an event of no known kind: %v", err)
		}
		if got := l.State().Index(); got != before+1 {
			t.Errorf("%d entries for one refused event and one that was not ordered", got-before)
		}
	}, "a", "b", "c")
}

// The answers to a forwarded event are lost. It is applied once.
func TestLostAnswer(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		f := m.follower()
		mustAppend(t, f, state.Event{Kind: state.EventSpec, Spec: spec(2, 2)})
		before := m.settle().Index()
		m.lostFor.Store(3)
		e := mustAppend(t, f, drainEvent(0, m.leader().State()))
		if got := m.settle().Index(); got != before+1 || e.Index != got {
			t.Errorf("index %d, then %d; the event is %d", before, got, e.Index)
		}
		// The same, when another node leads meanwhile.
		l := m.leader()
		m.lostFor.Store(1)
		old := e
		e = drainEvent(1, l.State())
		e.ID = "once"
		mustAppend(t, f, e)
		m.lostFor.Store(0)
		if err := l.Transfer(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		m.leader()
		again := mustAppend(t, f, e)
		if r := m.leader().Records(old.Index, 0); again.Index != old.Index+1 {
			t.Errorf("the second sending is event %d: %+v", again.Index, r)
		}
	}, "a", "b", "c")
}

var errShut = errors.New("node c was removed")

const year = 365 * 24 * time.Hour

// offsetClock is a clock with an offset to the time of the synctest bubble.
type offsetClock struct{ off time.Duration }

func (e *offsetClock) now() time.Time { return time.Now().Add(e.off) }

// P21. All decisions use the clock of the node's options. The system clock is years away here: if anything used it, a
// report would be too old or an override would have expired.
func TestP21_AllDecisionsUseOneClock(t *testing.T) {
	for name, off := range map[string]time.Duration{"25 years ahead": 25 * year, "50 years behind": -50 * year, "an hour ahead": time.Hour} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				clock := &offsetClock{off}
				n, err := Open(Options{Dir: dir, Node: "a", Clock: clock.now})
				if err != nil {
					t.Fatal(err)
				}
				defer n.Close()
				waitForLeader(t, n)
				mustAppend(t, n, state.Event{Kind: state.EventSpec, Spec: spec(2, 2)})
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				go func() { _ = n.Lead(ctx, func(ctx context.Context, _ uint64) error { return n.Judge(ctx) }) }()
				time.Sleep(time.Second)
				status, seq, in := rota.Up, uint64(0), NewInbox(n, nil)
				report := func() {
					seq++
					for _, v := range n.State().Spec().Vantages {
						r := &rota.Report{Vantage: v.Name, Incarnation: 1, Seq: seq}
						for _, x := range n.State().Targets() {
							r.Opinions = append(r.Opinions, &rota.Opinion{Target: x.ID, Status: status})
						}
						if err := in.Receive(v.Name, "", 0, n.Table().Pack(r)); err != nil {
							t.Error(err)
						}
					}
					time.Sleep(time.Second)
				}
				report()
				id := n.State().Targets()[0].ID
				verdict := n.State().Verdict(id)
				if verdict.Status != rota.Up || clock.now().Sub(verdict.Since) > time.Minute || clock.now().Sub(n.State().At()) > time.Minute {
					t.Errorf("%v since %v at %v, the clock shows %v", verdict.Status, verdict.Since, n.State().At(), clock.now())
				}
				e := drainEvent(0, n.State())
				e.At = time.Time{}
				e.Overrides[0].Set, e.Overrides[0].Expires = n.Now(), n.Now().Add(time.Hour)
				mustAppend(t, n, e)
				time.Sleep(59 * time.Minute)
				if len(n.State().Overrides()) != 1 {
					t.Error("an override ended early")
				}
				time.Sleep(2 * time.Minute)
				if len(n.State().Overrides()) != 0 {
					t.Error("an override did not end")
				}
				// The reports are an hour old, so they change nothing.
				if got := n.State().Verdict(id); got.Status != rota.Up || !got.Since.Equal(verdict.Since) {
					t.Errorf("%+v", got)
				}
				status = rota.Down
				report()
				if n.State().Verdict(id).Status != rota.Down {
					t.Error("fresh reports decide nothing")
				}
			})
		})
	}
}

// A new leader continues from the time of the newest event, whatever its clock. An hour still lasts an hour, and small
// differences disappear.
func TestP21_ClocksOfLeadersDiffer(t *testing.T) {
	for name, off := range map[string]time.Duration{"25 years": 25 * year, "a minute": time.Minute} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				first, err := Open(Options{Dir: dir, Node: "a", Clock: (&offsetClock{off}).now})
				if err != nil {
					t.Fatal(err)
				}
				waitForLeader(t, first)
				mustAppend(t, first, state.Event{Kind: state.EventSpec, Spec: spec(2, 2)})
				mustClose(t, first)
				n, err := Open(Options{Dir: dir, Node: "a"})
				if err != nil {
					t.Fatal(err)
				}
				defer n.Close()
				waitForLeader(t, n)
				begin := n.Now()
				for range 120 {
					last := n.State().At()
					if e := mustAppend(t, n, state.Event{Kind: state.EventTick}); e.At.Before(last) {
						t.Fatalf("time went back by %v", last.Sub(e.At))
					}
					time.Sleep(30 * time.Second)
				}
				went, left := n.Now().Sub(begin), time.Until(n.Now())
				switch {
				case off > maxClockSlew && (went != time.Hour || left < off-time.Hour):
					t.Errorf("an hour took %v, %v ahead", went, left)
				case off <= maxClockSlew && (went < time.Hour*19/20 || left > time.Second):
					t.Errorf("an hour took %v, and it is still %v ahead", went, left)
				}
				// The clock of a follower does not decide the time of an event that it forwards.
				now := n.Now()
				for _, off := range []time.Duration{year, -year} {
					if e := mustAppend(t, n, state.Event{Kind: state.EventTick, At: now.Add(off)}); e.At.Sub(now).Abs() > time.Hour {
						t.Errorf("an event said to be %v away happened %v away", off, e.At.Sub(now))
					}
				}
			})
		})
	}
}

func TestOwnConfigurationIsNotDecoded(t *testing.T) {
	n := mustOpen(t, t.TempDir())
	defer mustClose(t, n)
	waitForLeader(t, n)
	before, large := n.State(), spec(1001, 1)
	applied := mustAppend(t, n, state.Event{Kind: state.EventSpec, Spec: large})
	firstCheck := func(s *rota.Spec) *rota.Check { return s.Services[0].Endpoints[0].Checks[0].Check }
	if firstCheck(applied.Spec) != firstCheck(large) || len(large.Services) != 1001 {
		t.Fatal("the state machine has decoded or changed the configuration")
	}

	// A restart reads the event from the log, and must reach the same state.
	frame, _, err := encodeEvent(applied)
	if err != nil {
		t.Fatal(err)
	}
	decoded, _, err := decodeEvent(frame)
	if err != nil {
		t.Fatal(err)
	}
	decoded.Index = applied.Index
	replayed, err := before.Apply(decoded)
	if err != nil {
		t.Fatal(err)
	}
	wantEqual(t, replayed, n.State())
}
