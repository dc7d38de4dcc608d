package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"runtime/debug"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"go.uber.org/goleak"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/peers"
)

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
	if d := cmp.Diff(want.Snapshot(), got.Snapshot(), cmp.AllowUnexported(selection.Selection{}),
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

func TestMain(m *testing.M) {
	if dir := os.Getenv(childEnv); dir != "" {
		child(dir)
		return
	}
	peers.InMemory()
	debug.SetGCPercent(400) // the heap is small, and the messages of virtual hours would cause thousands of collections
	goleak.VerifyTestMain(m)
}

func TestRestart(t *testing.T) {
	dir := t.TempDir()
	n := mustOpen(t, dir)
	if n.State().ServiceList().Len() != 0 { // its index may have grown already: it elects itself at once
		t.Fatal("a new node has services")
	}
	waitForLeader(t, n)
	id := n.Status().Cluster
	mustAppend(t, n, state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
	for i := range 5 {
		mustAppend(t, n, drainEvent(i, n.State()))
	}
	if _, err := n.Append(t.Context(), state.Event{Kind: "nonsense"}); err == nil || !strings.Contains(err.Error(), "kind") {
		t.Fatalf("an event of no kind: %v", err)
	}
	want, records := n.State(), n.Records(0, 0)
	mustClose(t, n)
	for _, lost := range []string{"", stateFile, stateFile + " " + previousFile} {
		for _, f := range strings.Fields(lost) {
			if err := os.Remove(filepath.Join(dir, f)); err != nil {
				t.Fatal(err)
			}
		}
		n = mustOpen(t, dir) // no election has been waited for
		got := n.State()
		if got.Index() < want.Index() {
			t.Fatalf("without %q: index %d, want at least %d", lost, got.Index(), want.Index())
		}
		old := n.Records(0, 0)
		if len(old) < len(records) {
			t.Fatalf("without %q: %d records, want %d", lost, len(old), len(records))
		}
		if d := cmp.Diff(records, old[:len(records)], cmp.Comparer(func(a, b netip.Addr) bool { return a == b })); d != "" {
			t.Fatalf("without %q: records differ (-want +got):\n%s", lost, d)
		}
		waitForLeader(t, n)
		if n.Status().Cluster != id {
			t.Fatal("the cluster id changed")
		}
		mustClose(t, n)
	}
	// After a restart the state is the same.
	n = mustOpen(t, dir)
	waitForLeader(t, n)
	want = n.State()
	mustClose(t, n)
	wantEqual(t, want, n.State())
	s, err := loadState(filepath.Join(dir, stateFile), state.ServiceList{})
	if err != nil {
		t.Fatal(err)
	}
	wantEqual(t, want, s.state)
}

// On a disk that takes almost a second for each write, a single node needs only one election.
func TestLeaderWithSlowDisk(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		n := mustOpen(t, dir)
		waitForLeader(t, n)
		for range 10 {
			term := n.Status().Term
			mustClose(t, n)
			var err error
			n, err = Open(Options{Dir: dir, Node: "a", Disk: func(s store) store {
				slow := &slowStore{store: s}
				slow.takes.Store(int64(900 * time.Millisecond))
				return slow
			}})
			if err != nil {
				t.Fatal(err)
			}
			waitForLeader(t, n)
			if now := n.Status().Term; now != term+1 {
				t.Errorf("%d elections", now-term)
			}
		}
		mustClose(t, n)
	})
}

func TestLeaderSoon(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		n := mustOpen(t, dir)
		waitForLeader(t, n)
		if took := time.Since(begun); took > 100*time.Millisecond {
			t.Errorf("leading after %v", took)
		}
		if s := n.Status(); !s.Healthy || !s.Leading || s.Raft != "leader" || s.Voters != 1 || s.LastContact != 0 || s.Leader != "a" {
			t.Errorf("status %+v", s)
		}
		if err := n.VerifyLeader(t.Context(), n.Status().Term); err != nil {
			t.Errorf("Confirm: %v", err)
		}
		mustClose(t, n)
		if err := n.VerifyLeader(t.Context(), n.Status().Term); !errors.Is(err, ErrClosed) {
			t.Errorf("Confirm after Close: %v", err)
		}
		if _, err := n.Append(t.Context(), state.Event{Kind: state.EventTick}); !errors.Is(err, ErrClosed) {
			t.Errorf("Append after Close: %v", err)
		}
		if n.State() == nil || n.Status().Raft != "shutdown" {
			t.Error("a closed node does not answer")
		}
	})
}
