package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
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

func TestLead(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		f := &failingStore{}
		n, err := Open(Options{Dir: dir, Node: "a", Disk: func(s store) store { f.store = s; return f }})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		type run struct {
			term uint64
			at   time.Time
		}
		var mu sync.Mutex
		var runs []run
		inside := 0
		begun := func(term uint64) int {
			mu.Lock()
			defer mu.Unlock()
			runs = append(runs, run{term, time.Now()})
			if inside++; inside > 1 {
				t.Error("two rounds at once")
			}
			if l := n.State().Lead(); l.Term != term || l.Node != "a" {
				t.Errorf("in term %d the state says %+v", term, l)
			}
			return len(runs)
		}
		ended := func() {
			mu.Lock()
			defer mu.Unlock()
			inside--
		}
		returned := make(chan error, 1)
		go func() {
			returned <- n.Lead(ctx, func(ctx context.Context, term uint64) error {
				defer ended()
				if k := begun(term); k <= 3 {
					return fmt.Errorf("failure %d", k)
				}
				<-ctx.Done()
				time.Sleep(time.Second) // Lead waits for this
				return ctx.Err()
			})
		}()
		time.Sleep(time.Minute)
		mu.Lock()
		if len(runs) != 4 || runs[0].term != runs[3].term {
			t.Fatalf("runs %+v", runs)
		}
		if a, b := runs[1].at.Sub(runs[0].at), runs[3].at.Sub(runs[2].at); a < minPause/2 || b < a {
			t.Errorf("pauses %v, then %v", a, b)
		}
		mu.Unlock()

		f.fail.Store(true)
		if _, err := n.Append(t.Context(), state.Event{Kind: state.EventTick}); !errors.Is(err, errDisk) {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		mu.Lock()
		if inside != 0 {
			t.Error("still inside without leadership")
		}
		mu.Unlock()
		f.fail.Store(false)
		time.Sleep(time.Minute)
		mu.Lock()
		if len(runs) != 5 || runs[4].term <= runs[3].term || inside != 1 {
			t.Errorf("runs %+v, %d inside", runs, inside)
		}
		mu.Unlock()

		cancel()
		if err := <-returned; err != nil {
			t.Errorf("Lead: %v", err)
		}
		// A function that has returned nil is not called again in the same term. Close ends Lead and waits for its
		// function.
		calls, left := 0, false
		go func() { returned <- n.Lead(t.Context(), func(context.Context, uint64) error { calls++; return nil }) }()
		second := make(chan error, 1)
		go func() {
			second <- n.Lead(t.Context(), func(ctx context.Context, _ uint64) error {
				<-ctx.Done()
				time.Sleep(time.Second)
				left = true
				return nil
			})
		}()
		time.Sleep(time.Minute)
		mustClose(t, n)
		if !left {
			t.Error("Close did not wait")
		}
		for _, c := range []chan error{returned, second} {
			if err := <-c; !errors.Is(err, ErrClosed) {
				t.Errorf("Lead after Close: %v", err)
			}
		}
		if calls != 1 {
			t.Errorf("%d calls", calls)
		}
	})
}

func TestHistoryBounds(t *testing.T) {
	h := &history{limit: 3}
	for i := range 10 {
		h.add(Record{Event: state.Event{Index: uint64(i + 1)}}, 10)
	}
	h.add(Record{Event: state.Event{Index: 4}}, 10) // again: nothing
	index := func(rs []Record) (out []uint64) {
		for _, r := range rs {
			out = append(out, r.Event.Index)
		}
		return out
	}
	for _, c := range []struct {
		after uint64
		limit int
		want  string
	}{{0, 0, "[8 9 10]"}, {8, 0, "[9 10]"}, {0, 2, "[9 10]"}, {10, 0, "[]"}, {99, 5, "[]"}} {
		if got := fmt.Sprint(index(h.after(c.after, c.limit))); got != c.want {
			t.Errorf("after %d, at most %d: %s, want %s", c.after, c.limit, got, c.want)
		}
	}
	h.add(Record{Event: state.Event{Index: 11}}, maxHistory/3)
	h.add(Record{Event: state.Event{Index: 12}}, maxHistory/3)
	h.add(Record{Event: state.Event{Index: 13}}, maxHistory/2)
	if got := fmt.Sprint(index(h.after(0, 0))); got != "[12 13]" || h.bytes > maxHistory {
		t.Errorf("above the limit of their size: %s, %d bytes", got, h.bytes)
	}
}

// A large event takes no place of others. It is shortened after a while, and stays so after a restart.
func TestLargeEventInHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &history{limit: 4}
		large := Record{Event: state.Event{Index: 2, Spec: spec(150, 1), Verdicts: make([]rota.Verdict, 130)}, Transitions: make([]explain.Transition, 120)}
		h.add(Record{Event: state.Event{Index: 1}}, 10)
		h.add(large, 2*maxHistory)
		h.add(Record{Event: state.Event{Index: 3, Reason: strings.Repeat("x", largeRecord)}}, largeRecord+20)
		h.add(Record{Event: state.Event{Index: 4}}, 10)
		if got := h.after(0, 0); len(got) != 4 || got[1].Omitted != (explain.Omitted{Services: 50}) || len(got[1].Transitions) != 120 {
			t.Errorf("at first: %d events, without %+v", len(got), got[1].Omitted)
		}
		want := explain.Omitted{Services: 50, Verdicts: 30, Transitions: 20}
		if notes := h.notes(4); len(notes) != 1 || notes[0].Omitted != want || len(notes[0].Shortened.Verdicts) != 100 {
			t.Errorf("notes: %d", len(notes))
		}
		time.Sleep(largeRecordTime + time.Second)
		got := h.after(0, 0)
		if len(got) != 3 || got[1].Omitted != want || len(got[1].Transitions) != 100 || got[2].Event.Index != 4 || h.bytes != 20+jsonSize(&got[1]) {
			t.Errorf("later: %d events, %d bytes, without %+v", len(got), h.bytes, got[1].Omitted)
		}
		if len(large.Event.Spec.Services) != 150 {
			t.Error("the event itself was changed")
		}
	})
}

// Old verdicts are shortened, so that the writes of publishers before them stay.
func TestLongListsTakeNoPlaceOfWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &history{limit: 100}
		h.add(Record{Event: state.Event{Index: 1, Kind: state.EventPublished}}, largeRecord)
		for i := range uint64(10) {
			h.add(Record{Event: state.Event{Index: 2 + i, Verdicts: make([]rota.Verdict, 500)}}, maxLongLists/4)
			time.Sleep(largeRecordTime + time.Second)
		}
		var lengths []int
		for _, r := range h.after(0, 0) {
			lengths = append(lengths, len(r.Event.Verdicts))
		}
		if got := fmt.Sprint(lengths); got != "[0 100 100 100 100 100 100 500 500 500 500]" {
			t.Errorf("verdicts of the records: %s", got)
		}
	})
}

func TestLargeEventAfterRestart(t *testing.T) {
	dir := t.TempDir()
	n := mustOpen(t, dir)
	large := spec(200, 1)
	large.Services[199].Labels = map[string]string{"a": strings.Repeat("x", largeRecord)}
	e, err := n.Append(t.Context(), state.Event{Kind: state.EventSpec, Spec: large, Reason: "large"})
	if err != nil {
		t.Fatal(err)
	}
	mustClose(t, n)
	n = mustOpen(t, dir)
	defer mustClose(t, n)
	got := n.Records(e.Index-1, 0)[0]
	if got.Event.Index != e.Index || got.Event.Reason != "large" || got.Omitted.Services != 100 || len(got.Event.Spec.Services) != 100 || n.State().ServiceList().Len() != 200 {
		t.Errorf("event %d (%s) without %+v", got.Event.Index, got.Event.Reason, got.Omitted)
	}
}

// What receivers of notifications were told takes no place of other events.
func TestHistoryOfNotifications(t *testing.T) {
	h := &history{limit: 1000}
	h.add(Record{Event: state.Event{Index: 1, Kind: state.EventOverride}}, 100)
	told := &state.Told{Receiver: "ops", Memory: strings.Repeat("x", state.MaxToldMemory)}
	for i := range 100 {
		h.add(Record{Event: state.Event{Index: uint64(i + 2), Kind: state.EventTold, Told: told}}, state.MaxToldMemory)
	}
	if all := h.after(0, 0); len(all) != 101 || all[100].Event.Told.Receiver != "ops" || all[100].Event.Told.Memory != "" || told.Memory == "" {
		t.Errorf("%d events are left", len(all))
	}
}
