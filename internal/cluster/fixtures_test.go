package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/hashicorp/raft"
	"go.uber.org/goleak"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/sim"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestMain(m *testing.M) {
	peers.Offline()
	if dir := os.Getenv(childEnv); dir != "" {
		child(dir)
		return
	}
	peers.InMemory()
	debug.SetGCPercent(400) // the heap is small, and the messages of virtual hours would cause thousands of collections
	goleak.VerifyTestMain(m)
}

// spec returns a configuration with n services, each with some endpoints, TCP checks and three vantages.
func spec(n, endpoints int) *rota.Spec {
	s := &rota.Spec{Vantages: []rota.Vantage{{Name: "a", Site: "x"}, {Name: "b", Site: "y"}, {Name: "c", Site: "z"}}}
	check := rota.Check{Name: "tcp", Kind: rota.KindTCP, Port: 443, Timing: rota.DefaultTiming()}
	for i := range n {
		v := rota.Service{
			Name: rota.MustParseName(fmt.Sprintf("s%06d.example.org", i)), TTL: 30, Publish: []string{rota.Embedded},
			Safety: rota.DefaultSafety(),
		}
		for j := range endpoints {
			k := i*endpoints + j
			v.Endpoints = append(v.Endpoints, rota.Endpoint{
				Address: netip.AddrFrom4([4]byte{10, byte(k >> 16), byte(k >> 8), byte(k)}), Weight: 1,
				Checks: []rota.Use{{Check: &check}},
			})
		}
		s.Services = append(s.Services, v)
	}
	return s
}

func mustOpen(t testing.TB, dir string) *Node {
	t.Helper()
	n, err := Open(Options{Dir: dir, Node: "a"})
	if err != nil {
		t.Fatalf("Open: %v", err)
	}
	return n
}

func mustClose(t testing.TB, n *Node) {
	t.Helper()
	if err := n.Close(); err != nil {
		t.Fatalf("Close: %v", err)
	}
}

func waitForLeader(t testing.TB, n *Node) {
	t.Helper()
	for {
		r, changed := n.role.leadership.load()
		if r != nil {
			return
		}
		select {
		case <-changed:
		case <-time.After(20 * time.Second):
			t.Fatal("no leader")
		}
	}
}

func mustAppend(t testing.TB, n *Node, e state.Event) state.Event {
	t.Helper()
	got, err := n.Append(context.Background(), e)
	if err != nil {
		t.Fatalf("Append: %v", err)
	}
	return got
}

// drainEvent returns an event that changes the state permanently.
func drainEvent(i int, s *state.State) state.Event {
	at := s.At().Add(time.Duration(i))
	v := s.ServiceList().Services()[i%len(s.ServiceList().Services())]
	return state.Event{Kind: state.EventOverride, At: at, Overrides: []rota.Override{{
		Endpoint: rota.EndpointID{Service: v.Name, Address: v.Endpoints[0].Address},
		Action:   rota.ActionDrain, Author: "me", Reason: fmt.Sprint("number ", i), Set: at, Expires: at.Add(24 * time.Hour),
	}}}
}

// wantEqual compares two states by their stored form.
func wantEqual(t testing.TB, want, got *state.State) {
	t.Helper()
	if reflect.DeepEqual(want.Snapshot(), got.Snapshot()) { // stricter than cmp.Diff, and much faster
		return
	}
	if d := cmp.Diff(want.Snapshot(), got.Snapshot(), cmp.AllowUnexported(selection.Selection{}, selection.Candidate{}),
		cmpopts.EquateComparable(netip.Addr{}, (*selection.Selection)(nil))); d != "" {
		t.Fatalf("the state differs (-want +got):\n%s", d)
	}
}

// wantReopened checks that a node which was just opened has the state from before. A single node elects itself while Open returns, so the states are
// compared after that election.
func wantReopened(t testing.TB, before *state.State, n *Node) {
	t.Helper()
	if got := n.State().Index(); got < before.Index() {
		t.Fatalf("opened at index %d, want at least %d", got, before.Index())
	}
	waitForLeader(t, n)
	records := n.Records(before.Index(), 0)
	if len(records) != 1 || records[0].Event.Kind != state.EventLead {
		t.Fatalf("events since the node was closed: %+v, want only its election", records)
	}
	want, err := before.Apply(records[0].Event)
	if err != nil {
		t.Fatal(err)
	}
	wantEqual(t, want, n.State())
}

// testCluster is a cluster in a synctest bubble.
type testCluster struct {
	*testing.T
	net   *sim.Network
	dirs  map[string]string
	nodes map[string]*Node // that run, by name, which is also their address

	reach sync.Map // the same nodes, for those who call them

	cluster string
	timing  Timing
	through map[string]func(store) store
	sent    atomic.Int64 // reports that went from one node to another
	lostFor atomic.Int64 // answers to forwarded events that are to be lost
}

// runCluster runs f with a cluster of the named nodes. All are voters; the first one has created the cluster.
func runCluster(t *testing.T, f func(m *testCluster), names ...string) {
	runClusterWith(t, Timing{}, f, names...)
}

func runClusterWith(t *testing.T, timing Timing, f func(m *testCluster), names ...string) {
	dirs := map[string]string{}
	for _, x := range append([]string{"spare", "other"}, names...) {
		dirs[x] = filepath.Join(t.TempDir(), x)
	}
	synctest.Test(t, func(t *testing.T) {
		m := &testCluster{T: t, net: sim.NewNetwork(1), timing: timing, dirs: dirs, nodes: map[string]*Node{}, through: map[string]func(store) store{}}
		defer m.stopAll()
		first := m.start(names[0], func(o *Options) { o.Network.Bootstrap = true })
		m.cluster = first.id.Cluster
		waitForLeader(t, first)
		for _, x := range names[1:] {
			n := m.start(x)
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			if err := first.Membership.AddVoter(ctx, Member{ID: n.id.Node, Name: x, Address: x}); err != nil {
				t.Fatalf("AddVoter %s: %v", x, err)
			}
			cancel()
		}
		m.settle()
		f(m)
	})
}

func (m *testCluster) options(name string) Options {
	return Options{Dir: m.dirs[name], Node: name, Log: m.log(name), Network: &Network{
		Address: name, Cluster: m.cluster, Site: "site-" + name, Timing: m.timing,
		Transport: func(Identity) (raft.Transport, error) { return m.net.Transport(name), nil },
		Forward: func(ctx context.Context, leader Member, e state.Event) (out state.Event, err error) {
			to := m.at(leader)
			if to == nil {
				return e, ErrNoAnswer
			}
			var last error
			if err := m.net.Call(ctx, name, leader.Address, func(ctx context.Context) error {
				out, last = to.AppendLocal(ctx, e)
				return nil
			}); err != nil {
				return e, fmt.Errorf("%w: %w", ErrNoAnswer, err)
			}
			if last == nil && m.lostFor.Add(-1) >= 0 {
				return e, ErrNoAnswer
			}
			return out, last
		},
	}}
}

func (m *testCluster) log(name string) *slog.Logger {
	if !testhelp.Verbose() {
		return nil
	}
	return slog.New(slog.NewTextHandler(m.Output(), &slog.HandlerOptions{Level: slog.LevelInfo})).With("on", name)
}

func (m *testCluster) open(name string, change ...func(*Options)) (*Node, error) {
	o := m.options(name)
	for _, c := range change {
		c(&o)
	}
	o.Disk = m.through[name]
	return Open(o)
}

func (m *testCluster) start(name string, change ...func(*Options)) *Node {
	m.Helper()
	n, err := m.open(name, change...)
	if err != nil {
		m.Fatalf("open %s: %v", name, err)
	}
	m.nodes[name] = n
	m.reach.Store(name, n)
	return n
}

func (m *testCluster) at(x Member) *Node {
	n, _ := m.reach.Load(x.Address)
	at, _ := n.(*Node)
	return at
}

// kill disconnects a node without a message, as after a SIGKILL.
func (m *testCluster) kill(name string) {
	m.Helper()
	var all []string
	for x := range m.dirs {
		all = append(all, x)
	}
	m.net.Partition([]string{name}, all)
	m.stop(name)
	m.net.RepairAll()
}

func (m *testCluster) stop(name string) {
	m.Helper()
	mustClose(m, m.nodes[name])
	m.reach.Delete(name)
	delete(m.nodes, name)
}

func (m *testCluster) stopAll() {
	var wg sync.WaitGroup
	for _, n := range m.nodes {
		wg.Go(func() { _ = n.Close() })
	}
	wg.Wait()
	// raft's Shutdown does not wait for the call of a leadership transfer, and virtual time stops when the test returns.
	time.Sleep(m.net.Timeout)
}

// leader waits until exactly one node leads and the others follow it.
func (m *testCluster) leader() *Node {
	m.Helper()
	for range 600 {
		var found *Node
		follow := 0
		for _, n := range m.nodes {
			if r, _ := n.role.leadership.load(); r != nil {
				found = n
			}
		}
		for _, n := range m.nodes {
			if l, ok := n.Leader(); ok && found != nil && l.ID == found.id.Node {
				follow++
			}
		}
		if found != nil && follow == len(m.nodes) {
			return found
		}
		time.Sleep(50 * time.Millisecond)
	}
	m.Fatal("no leader that all follow")
	return nil
}

func (m *testCluster) follower() *Node {
	m.Helper()
	l := m.leader()
	for _, x := range []string{"a", "b", "c", "d", "e"} {
		if n := m.nodes[x]; n != nil && n != l {
			return n
		}
	}
	m.Fatal("no follower")
	return nil
}

// settle waits until all running nodes have the same state, and returns it.
func (m *testCluster) settle() *state.State {
	m.Helper()
	l := m.leader()
	for range 600 {
		same := true
		for _, n := range m.nodes {
			same = same && n.State().Index() == l.State().Index() && len(n.State().Members().Nodes()) == len(l.Members())
		}
		if same {
			break
		}
		time.Sleep(50 * time.Millisecond)
	}
	for _, n := range m.nodes {
		wantEqual(m, l.State(), n.State())
	}
	return l.State()
}

func names(ms []Member) string {
	var out []string
	for _, x := range ms {
		s := x.Label()
		if !x.Voter {
			s += "?"
		}
		out = append(out, s)
	}
	return strings.Join(out, " ")
}

// failingStore is a store whose writes can fail, with or without being stored.
type failingStore struct {
	store
	fail atomic.Bool
	done atomic.Bool
	full atomic.Bool // for entries of the log, and not for a term
}

var errDisk = errors.New("no space left on device")

func (f *failingStore) write(do func() error) error {
	if !f.fail.Load() {
		return do()
	}
	if f.done.Load() {
		_ = do()
	}
	return errDisk
}

func (f *failingStore) StoreLogs(l []*raft.Log) error {
	if f.full.Load() {
		return errDisk
	}
	return f.write(func() error { return f.store.StoreLogs(l) })
}

func (f *failingStore) Set(k, v []byte) error {
	return f.write(func() error { return f.store.Set(k, v) })
}

func (f *failingStore) TestWrite() error { return f.write(f.store.TestWrite) }

func (f *failingStore) SetUint64(k []byte, v uint64) error {
	return f.write(func() error { return f.store.SetUint64(k, v) })
}
