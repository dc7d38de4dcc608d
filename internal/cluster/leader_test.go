package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota/state"
)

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

// stopsAt is a log that holds up whoever writes a message until free is closed.
type stopsAt struct {
	slog.Handler
	message string
	free    chan struct{}
}

func (s stopsAt) Enabled(context.Context, slog.Level) bool { return true }

func (s stopsAt) Handle(_ context.Context, r slog.Record) error {
	if r.Message == s.message {
		<-s.free
	}
	return nil
}

func (s stopsAt) WithAttrs([]slog.Attr) slog.Handler { return s }

// A node that has just been elected waits for raft's answer to a barrier. Raft does not answer what is still queued for the state machine when it is shut
// down, so Close first lets it answer.
func TestCloseWhenJustElected(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		log := stopsAt{slog.DiscardHandler, "an event could not be read and was ignored", make(chan struct{})}
		m.stop("a")
		n := m.start("a", func(o *Options) { o.Log = slog.New(log) })
		waitForLeader(t, n)
		n.consensus.raft.Load().Apply([]byte("no event"), 0) // holds up the state machine
		ctx, cancel := context.WithCancel(t.Context())
		for range 20 { // the state machine chooses at random between what is queued and its end
			n.loops.Go(func() { _, _, _ = n.role.beginLeadership(ctx) })
			synctest.Wait()
		}
		cancel()
		delete(m.nodes, "a") // what ends the test waits for no Close that hangs
		closed := make(chan error, 1)
		go func() { closed <- n.Close() }()
		synctest.Wait()
		close(log.free)
		select {
		case err := <-closed:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(time.Minute):
			panic("Close does not return")
		}
	}, "a")
}

// A node that leads again cannot continue what it began in an earlier term.
func TestVerifyLeaderIsPerTerm(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		l := m.leader()
		term := l.Status().Term
		if err := l.VerifyLeader(t.Context(), term); err != nil {
			t.Errorf("leading: %v", err)
		}
		if err := l.VerifyLeader(t.Context(), term+1); !errors.Is(err, ErrNotLeader) {
			t.Errorf("a term to come: %v", err)
		}
		if err := l.Transfer(t.Context(), m.follower().id.Node); err != nil {
			t.Fatal(err)
		}
		if err := m.leader().Transfer(t.Context(), l.id.Node); err != nil {
			t.Fatal(err)
		}
		if m.leader() != l {
			t.Fatal("it does not lead again")
		}
		if err := l.VerifyLeader(t.Context(), term); !errors.Is(err, ErrNotLeader) {
			t.Errorf("leading again in term %d, it confirms term %d: %v", l.Status().Term, term, err)
		}
		if err := l.VerifyLeader(t.Context(), l.Status().Term); err != nil {
			t.Errorf("leading again: %v", err)
		}
		// A late answer to an earlier call confirms nothing.
		term = l.Status().Term
		m.net.SetQuality(400*time.Millisecond, 0)
		time.Sleep(10 * time.Second)
		if now := m.leader(); now != l || now.Status().Term != term {
			t.Fatal("another leads")
		}
		if err := l.VerifyLeader(t.Context(), term); err != nil {
			t.Errorf("on a slow network: %v", err)
		}
		var rest []string
		for x := range m.nodes {
			if x != l.name {
				rest = append(rest, x)
			}
		}
		m.net.Partition([]string{l.name}, rest)
		if err := l.VerifyLeader(t.Context(), term); !errors.Is(err, ErrNotLeader) {
			t.Errorf("cut off: %v", err)
		}
		m.net.RepairAll()
		m.settle()
	}, "a", "b", "c")
}

func TestReadIndexWritesNothing(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		leader := m.leader()
		event := mustAppend(m.T, leader, state.Event{Kind: state.EventTick})
		if _, err := leader.Barrier(m.Context()); err != nil { // the log ends with an entry that no state counts
			m.Fatal(err)
		}
		before := leader.Status().Last
		for range 20 {
			if index, err := leader.ReadIndex(m.Context()); err != nil || index != event.Index {
				m.Fatalf("index %d, want %d; error: %v", index, event.Index, err)
			}
		}
		if grown := leader.Status().Last - before; grown > 0 {
			m.Errorf("the log has grown by %d entries", grown)
		}
		if _, err := m.follower().ReadIndex(m.Context()); !errors.Is(err, ErrNotLeader) {
			m.Errorf("on a follower: %v", err)
		}
	}, "a", "b", "c")
}

func TestReadIndexNeedsAMajority(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		leader := m.leader()
		m.net.Partition([]string{leader.name}, []string{"a", "b", "c"})
		ctx, cancel := context.WithTimeout(m.Context(), time.Minute)
		defer cancel()
		if index, err := leader.ReadIndex(ctx); !errors.Is(err, ErrNotLeader) {
			m.Errorf("a leader that is cut off answers %d, %v", index, err)
		}
	}, "a", "b", "c")
}

// A client whose change was not confirmed in time reads it back. The answer must not deny an event that is on its way.
func TestReadIndexWaitsForEventsInTheLog(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		disks := startOnSlowDisks(m, "a", "b", "c")
		leader := m.leader()
		for name, disk := range disks {
			if name != leader.name {
				disk.takes.Store(int64(500 * time.Millisecond))
			}
		}
		ctx, cancel := context.WithTimeout(m.Context(), 100*time.Millisecond)
		defer cancel()
		if _, err := leader.Append(ctx, state.Event{Kind: state.EventTick}); err == nil {
			m.Fatal("the event was confirmed at once")
		}
		pending := leader.Status().Last
		if index, err := leader.ReadIndex(m.Context()); err != nil || index < pending {
			m.Errorf("index %d, want %d; error: %v", index, pending, err)
		}
	}, "a", "b", "c")
}
