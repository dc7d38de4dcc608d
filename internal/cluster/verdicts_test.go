package cluster

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// judgeTest is a node that runs Judge in a synctest bubble.
type judgeTest struct {
	*testing.T
	*Node
	seq  uint64
	said *logBuffer
}

// logBuffer collects the log of a node.
type logBuffer struct {
	mu   sync.Mutex // guards text
	text strings.Builder
}

func (n *logBuffer) Write(b []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.text.Write(b)
}

func (n *logBuffer) String() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.text.String()
}

func runJudge(t *testing.T, s *rota.Spec, f func(b *judgeTest)) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		said := &logBuffer{}
		n, err := Open(Options{Dir: dir, Node: "a", Log: slog.New(slog.NewTextHandler(said, nil))})
		if err != nil {
			t.Fatal(err)
		}
		waitForLeader(t, n)
		mustAppend(t, n, state.Event{Kind: state.EventSpec, Spec: s})
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() {
			if err := n.Lead(ctx, func(ctx context.Context, _ uint64) error { return n.Judge(ctx) }); err != nil {
				t.Errorf("Lead: %v", err)
			}
		})
		f(&judgeTest{T: t, Node: n, said: said})
		cancel()
		wg.Wait()
		mustClose(t, n)
	})
}

// says reports a status of the targets from a vantage; without targets, of all.
func (b *judgeTest) says(vantage string, status rota.Status, targets ...rota.TargetID) {
	if len(targets) == 0 {
		for _, t := range b.State().Targets() {
			targets = append(targets, t.ID)
		}
	}
	b.seq++
	r := &rota.Report{Vantage: vantage, Seq: b.seq, At: time.Now()}
	for _, t := range b.State().Targets() {
		o := &rota.Opinion{Target: t.ID, Status: rota.Up, Class: rota.ClassOK}
		for _, id := range targets {
			if id == t.ID {
				o.Status = status
			}
		}
		r.Opinions = append(r.Opinions, o)
	}
	b.reports.add(r)
}

// settle waits until everything that is due has happened.
func (b *judgeTest) settle() {
	time.Sleep(2 * gatherReports)
	synctest.Wait()
}

func (b *judgeTest) want(target int, status rota.Status) {
	b.Helper()
	b.settle()
	if got := b.State().Verdict(b.State().Targets()[target].ID).Status; got != status {
		b.Errorf("target %d is %v, want %v", target, got, status)
	}
}

func TestVerdictsNeedAQuorum(t *testing.T) {
	runJudge(t, spec(1, 3), func(b *judgeTest) {
		first := b.State().Targets()[0].ID
		b.says("a", rota.Up)
		b.want(0, rota.Unknown)
		b.says("stranger", rota.Up)
		b.want(0, rota.Unknown)
		before := b.State().Index()
		b.says("b", rota.Up)
		b.want(0, rota.Up)
		if got := b.State().Index(); got != before+1 {
			b.Errorf("three verdicts took %d events", got-before)
		}
		b.says("a", rota.Down, first)
		b.want(0, rota.Up)
		b.says("c", rota.Down, first)
		b.want(0, rota.Down)
		b.want(1, rota.Up)
		rs := b.Records(0, 1)
		if len(rs) != 1 || len(rs[0].Event.Verdicts) != 1 || len(rs[0].Transitions) != 1 {
			b.Fatalf("last record %+v", rs)
		}
		if v := rs[0].Event.Verdicts[0]; v.Need != 2 || len(v.Votes) != 3 {
			b.Errorf("verdict without its votes: %+v", v)
		}
		b.says("a", rota.Up)
		b.want(0, rota.Up)
	})
}

// Without new reports the verdict stays. The next report of a vantage counts at once.
func TestReportsAge(t *testing.T) {
	runJudge(t, spec(1, 3), func(b *judgeTest) {
		first := b.State().Targets()[0].ID
		for _, v := range []string{"a", "b", "c"} {
			b.says(v, rota.Up)
		}
		b.want(0, rota.Up)
		before := b.State().Index()
		b.says("a", rota.Down, first)
		time.Sleep(rota.DefaultMaxAge + time.Second)
		b.want(0, rota.Up)
		if b.State().Index() != before {
			b.Error("silence became an event")
		}
		b.says("b", rota.Down, first) // a's voice has aged out
		b.want(0, rota.Up)
		b.says("a", rota.Down, first) // the same opinions as before, and fresh
		b.want(0, rota.Down)
	})
}

// Two vantages disagree, and one vote is enough. The verdict changes when one of the votes expires.
func TestOldVotesDoNotCount(t *testing.T) {
	s := spec(1, 3)
	s.Quorum.Need = "any"
	runJudge(t, s, func(b *judgeTest) {
		first := b.State().Targets()[0].ID
		b.says("a", rota.Up)
		b.want(0, rota.Up)
		time.Sleep(10 * time.Second)
		b.says("b", rota.Down, first)
		b.want(0, rota.Up)
		time.Sleep(rota.DefaultMaxAge - 5*time.Second) // now only b is fresh
		b.want(0, rota.Down)
	})
}

func TestNewConfigurationIsJudged(t *testing.T) {
	runJudge(t, spec(1, 1), func(b *judgeTest) {
		for _, v := range []string{"a", "b"} {
			b.seq++
			r := &rota.Report{Vantage: v, Seq: b.seq, At: time.Now()}
			for _, t := range func() []rota.Target {
				s, err := new(state.State).Apply(state.Event{Index: 1, Kind: state.EventSpec, Spec: spec(2, 1)})
				if err != nil {
					b.Fatal(err)
				}
				return s.Targets()
			}() {
				r.Opinions = append(r.Opinions, &rota.Opinion{Target: t.ID, Status: rota.Up})
			}
			b.reports.add(r)
		}
		b.want(0, rota.Up)
		mustAppend(b, b.Node, state.Event{Kind: state.EventSpec, Spec: spec(2, 1)})
		b.want(0, rota.Up)
		b.want(1, rota.Up)
		wider := spec(2, 1)
		wider.Quorum.Need = "all"
		mustAppend(b, b.Node, state.Event{Kind: state.EventSpec, Spec: wider})
		b.want(1, rota.Up)
	})
}

// The end of an override and of min_hold happen without new reports.
func TestTicks(t *testing.T) {
	runJudge(t, spec(1, 3), func(b *judgeTest) {
		for _, v := range []string{"a", "b", "c"} {
			b.says(v, rota.Up)
		}
		b.want(0, rota.Up)
		svc := b.State().ServiceList().Services()[0]
		id := rota.EndpointID{Service: svc.Name, Address: svc.Endpoints[0].Address}
		answer := func() int {
			b.Helper()
			return len(b.State().Selection(svc.Name).V4.Published())
		}
		now := time.Now()
		mustAppend(b, b.Node, state.Event{Kind: state.EventOverride, Overrides: []rota.Override{{
			Endpoint: id, Action: rota.ActionDrain, Author: "me", Set: now, Expires: now.Add(2 * time.Hour),
		}}})
		if answer() != 2 {
			b.Fatalf("%d addresses while one is drained", answer())
		}
		before := b.State().Index()
		time.Sleep(2*time.Hour - time.Second)
		b.settle()
		if b.State().Index() != before {
			b.Error("ticked although nothing was due")
		}
		if b.State().Override(id) == nil {
			b.Fatal("the override ended early")
		}
		time.Sleep(2 * time.Second)
		b.settle()
		if b.State().Override(id) != nil || answer() != 3 {
			b.Errorf("the override did not end: %d addresses", answer())
		}
		if got := b.State().Index(); got != before+1 {
			b.Errorf("%d events for one tick", got-before)
		}

		for _, v := range []string{"a", "b", "c"} {
			b.says(v, rota.Down, b.State().Targets()[0].ID)
		}
		b.want(0, rota.Down)
		for _, v := range []string{"a", "b", "c"} {
			b.says(v, rota.Up)
		}
		b.want(0, rota.Up)
		if answer() != 2 {
			b.Fatalf("back within min_hold: %d addresses", answer())
		}
		time.Sleep(svc.Safety.MinHold)
		b.settle()
		if answer() != 3 {
			b.Errorf("not back after min_hold: %d addresses", answer())
		}
	})
}

// Three vantages report every ten seconds for an hour without changes: no event is appended.
func TestNoEventsWithoutChanges(t *testing.T) {
	runJudge(t, spec(10, 3), func(b *judgeTest) {
		for _, v := range []string{"a", "b", "c"} {
			b.says(v, rota.Up)
		}
		b.want(0, rota.Up)
		before, state := b.Status().Last, b.State()
		for range 360 {
			for _, v := range []string{"a", "b", "c"} {
				b.says(v, rota.Up)
			}
			time.Sleep(10 * time.Second)
		}
		if now := b.Status().Last; now != before || b.State() != state {
			b.Errorf("the log grew from %d to %d", before, now)
		}
		time.Sleep(time.Hour) // and all of them fall silent
		if now := b.Status().Last; now != before {
			b.Errorf("the log grew from %d to %d in silence", before, now)
		}
	})
}
