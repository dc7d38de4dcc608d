package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// slowStore is a store whose writes are slow, or wait until free is closed.
type slowStore struct {
	store
	takes atomic.Int64 // nanoseconds; below 0: until free is closed
	free  chan struct{}

	small atomic.Bool                           // its node answers what is small, whatever the network does
	asked atomic.Pointer[func(context.Context)] // called when another node asks what this one could do as leader
}

func (s *slowStore) write(do func() error) error {
	if d := time.Duration(s.takes.Load()); d >= 0 {
		time.Sleep(d)
	} else {
		<-s.free
	}
	return do()
}

func (s *slowStore) StoreLogs(l []*raft.Log) error {
	return s.write(func() error { return s.store.StoreLogs(l) })
}

func (s *slowStore) Set(k, v []byte) error { return s.write(func() error { return s.store.Set(k, v) }) }

func (s *slowStore) TestWrite() error { return s.write(s.store.TestWrite) }

func (s *slowStore) SetUint64(k []byte, v uint64) error {
	return s.write(func() error { return s.store.SetUint64(k, v) })
}

// startOnSlowDisks restarts the nodes with disks that a test can slow down. The first node leads.
func startOnSlowDisks(m *testCluster, names ...string) map[string]*slowStore {
	m.Helper()
	disks := map[string]*slowStore{}
	for _, x := range names {
		disks[x] = &slowStore{free: make(chan struct{})}
	}
	for _, x := range names {
		m.stop(x)
		d := disks[x]
		m.through[x] = func(s store) store { d.store = s; return d }
		m.start(x, func(o *Options) {
			o.Network.Clock = func(ctx context.Context, to Member) (at time.Time, err error) {
				if disks[to.Address].small.Load() {
					return time.Now().Round(0), nil
				}
				err = m.net.CallWithin(ctx, askTimeout, x, to.Address, func(context.Context) error { at = time.Now().Round(0); return nil })
				return at, err
			}
			o.Network.Ability = func(ctx context.Context, to Member) (a Ability, err error) {
				if f := disks[to.Address].asked.Load(); f != nil {
					(*f)(ctx)
				}
				err = m.net.CallWithin(ctx, askTimeout, x, to.Address, func(ctx context.Context) error { a = m.at(to).Ability(ctx); return nil })
				return a, err
			}
		})
		m.settle()
	}
	for m.leader().name != names[0] {
		_ = m.leader().Transfer(m.Context(), m.nodes[names[0]].id.Node)
		time.Sleep(time.Second)
	}
	m.settle()
	time.Sleep(2 * memberInfoInterval)
	return disks
}

// decisionTime is the maximum time until a node that cannot commit events reports it, and another one leads if it can.
const decisionTime = 15 * time.Second

// A leader whose disk hangs is replaced, reports it, and follows when its disk answers again. Events that were sent to
// it meanwhile are applied once.
func TestLeaderWhoseDiskHangs(t *testing.T) {
	for name, asked := range map[string]bool{"while something is ordered": true, "at rest": false} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, func(m *testCluster) {
				t := m.T
				mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
				disks := startOnSlowDisks(m, "a", "b", "c")
				a := m.nodes["a"]
				disks["a"].takes.Store(-1)
				begun := time.Now()
				done := make(chan error, 1)
				if asked {
					go func() {
						_, err := a.Append(t.Context(), drainEvent(0, a.State()))
						done <- err
					}()
				}
				delete(m.nodes, "a") // leader counts those that it has
				for a.consensus.leading() && time.Since(begun) < time.Minute {
					time.Sleep(time.Second)
				}
				b := m.leader()
				mustAppend(t, b, drainEvent(1, b.State()))
				if took := time.Since(begun); took > decisionTime {
					t.Errorf("another decides after %v", took)
				}
				if asked {
					if err := <-done; err != nil {
						t.Errorf("what was asked of a: %v", err)
					}
				}
				s := a.Status()
				if s.Leading || s.Healthy || s.StaleSince.IsZero() || s.Leader != b.name || !strings.Contains(fmt.Sprint(s.Trouble), "does not answer") {
					t.Errorf("a says %+v", s)
				}
				if _, err := a.Append(t.Context(), drainEvent(2, b.State())); err != nil {
					t.Errorf("asked of a, whose disk hangs: %v", err)
				}
				time.Sleep(5 * time.Minute)
				term := b.Status().Term
				disks["a"].takes.Store(0)
				close(disks["a"].free)
				m.nodes["a"] = a
				m.settle()
				if s := m.settle(); len(s.Overrides()) == 0 {
					t.Error("an order is lost")
				}
				time.Sleep(time.Minute)
				if s := a.Status(); !s.Healthy || m.leader() != b || s.Term != term {
					t.Errorf("after its disk answers a says %+v, and %s leads", s, m.leader().name)
				}
			}, "a", "b", "c")
		})
	}
}

// When all disks hang, the leader stays and reports that nothing can be decided.
func TestAllDisksHang(t *testing.T) {
	for name, hang := range map[string][]string{"both followers": {"b", "c"}, "the leader and a follower": {"a", "c"}, "all": {"a", "b", "c"}} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, func(m *testCluster) {
				t := m.T
				mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
				disks := startOnSlowDisks(m, "a", "b", "c")
				a := m.nodes["a"]
				term := a.Status().Term
				for _, x := range hang {
					disks[x].takes.Store(-1)
				}
				ctx, cancel := context.WithTimeout(t.Context(), decisionTime)
				if _, err := a.Append(ctx, drainEvent(0, a.State())); err == nil {
					t.Error("something was decided")
				}
				cancel()
				if s := a.Status(); s.Healthy || !strings.Contains(fmt.Sprint(s.Trouble), "nothing new can be decided") {
					t.Errorf("a says %+v", s)
				}
				time.Sleep(time.Minute)
				if s := a.Status(); s.Term != term || !a.consensus.leading() {
					t.Errorf("leadership moved where nobody could do better: %+v", s)
				}
				for _, x := range hang {
					disks[x].takes.Store(0)
					close(disks[x].free)
				}
				m.settle()
				time.Sleep(time.Minute)
				for x, n := range m.nodes {
					if s := n.Status(); !s.Healthy {
						t.Errorf("%s, whose disk answers: %+v", x, s)
					}
				}
			}, "a", "b", "c")
		})
	}
}

// Slow disks do not change the leader, however slow they are.
func TestSlowDisks(t *testing.T) {
	testhelp.Long(t)
	for _, takes := range []time.Duration{time.Second, 3 * time.Second, 8 * time.Second} {
		t.Run(takes.String(), func(t *testing.T) {
			runCluster(t, func(m *testCluster) {
				t := m.T
				mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
				disks := startOnSlowDisks(m, "a", "b", "c")
				a := m.nodes["a"]
				term := a.Status().Term
				for _, d := range disks {
					d.takes.Store(int64(takes))
				}
				for i := range 20 {
					if _, err := a.Append(t.Context(), drainEvent(i, a.State())); err != nil {
						t.Fatal(err)
					}
				}
				if s := a.Status(); s.Term != term || !s.Leading {
					t.Errorf("leadership moved: %+v", s)
				}
				for _, d := range disks {
					d.takes.Store(0)
				}
				time.Sleep(time.Minute)
			}, "a", "b", "c")
		})
	}
}

// A node whose disk hangs can be closed.
func TestCloseWhileTheDiskHangs(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		d := &slowStore{free: make(chan struct{})}
		n, err := Open(Options{Dir: dir, Node: "a", Disk: func(s store) store { d.store = s; return d }})
		if err != nil {
			t.Fatal(err)
		}
		waitForLeader(t, n)
		d.takes.Store(-1)
		go func() { _, _ = n.Append(context.Background(), state.Event{Kind: state.EventTick}) }()
		time.Sleep(decisionTime)
		if s := n.Status(); s.Healthy || !s.Stuck {
			t.Errorf("alone, and its disk hangs: %+v", s)
		}
		begun := time.Now()
		if err := n.Close(); !errors.Is(err, errDiskHangs) || time.Since(begun) > decisionTime {
			t.Errorf("closed after %v: %v", time.Since(begun), err)
		}
		close(d.free)
	})
}

// The leader detects that its disk hangs while it waits for the answer of another node.
func TestStallsAreDetectedWhileOthersAreAsked(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		disks := startOnSlowDisks(m, "a", "b", "c")
		a := m.nodes["a"]
		begun, done := make(chan time.Time, 1), make(chan error, 1)
		var once sync.Once
		silent := func(ctx context.Context) {
			once.Do(func() {
				disks["a"].takes.Store(-1)
				go func() {
					_, err := a.Append(t.Context(), drainEvent(0, a.State()))
					done <- err
				}()
				begun <- time.Now()
			})
			<-ctx.Done()
		}
		disks["c"].asked.Store(&silent)
		m.net.Partition([]string{"c"}, []string{"a", "b"})
		at := <-begun
		for a.data.disk.hangingSince.Load() == nil && time.Since(at) < time.Minute {
			time.Sleep(checkInterval / 10)
		}
		if took := time.Since(at); took > (stalledChecks+2)*checkInterval {
			t.Errorf("noticed after %v", took)
		}
		disks["c"].asked.Store(nil)
		disks["a"].takes.Store(0)
		close(disks["a"].free)
		m.net.RepairAll()
		if err := <-done; err != nil {
			t.Error(err)
		}
		m.settle()
	}, "a", "b", "c")
}

// An idle leader confirms its commit seldom. If that pause counted as part of the stall, the follower would decide alone
// too early.
func TestStallBeginsWhenAnIdleLeaderIsLost(t *testing.T) {
	const tolerance = DefaultHeartbeat / 4 // the last heartbeat came that much before the loss at most
	for phase := range 8 {
		runCluster(t, func(m *testCluster) {
			time.Sleep(5*time.Second + time.Duration(phase)*DefaultHeartbeat/12)
			follower := m.follower()
			m.net.Partition([]string{follower.name}, []string{"a", "b"})
			lost := time.Now()
			var watch StallWatch
			var since time.Time
			for since.IsZero() && time.Since(lost) < 10*DefaultHeartbeat {
				time.Sleep(10 * time.Millisecond)
				since = watch.Check(follower)
			}
			if since.Sub(lost).Abs() > tolerance {
				m.Errorf("the stall begins %s after the loss of the leader", since.Sub(lost))
			}
		}, "a", "b")
	}
}
