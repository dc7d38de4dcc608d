package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Some nodes do not reach the DNS. One that does becomes the leader; if there is none, the leadership does not change
// all the time.
func TestUnfitNodes(t *testing.T) {
	testhelp.Long(t)
	runCluster(t, func(m *testCluster) {
		t := m.T
		var mu sync.Mutex
		fit := map[string]bool{"c": true}
		var runs []string
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		for x, n := range m.nodes {
			wg.Go(func() {
				_ = n.Lead(ctx, func(ctx context.Context, _ uint64) error {
					mu.Lock()
					runs = append(runs, x)
					ok := fit[x]
					mu.Unlock()
					if !ok {
						return fmt.Errorf("no DNS: %w", ErrUnfit)
					}
					<-ctx.Done()
					return nil
				})
			})
		}
		time.Sleep(5 * time.Minute)
		if l := m.leader(); l.name != "c" {
			t.Errorf("%s leads", l.name)
		}
		mu.Lock()
		fit["c"] = false
		mu.Unlock()
		term := m.leader().Status().Term
		if err := m.leader().Transfer(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		time.Sleep(30 * time.Minute)
		if now := m.leader().Status().Term; now > term+20 { // each of three does it after 1, 2, 4, 8 and 16 minutes
			t.Errorf("%d terms in half an hour in which no node was fit", now-term)
		}
		cancel()
		wg.Wait()
	}, "a", "b", "c")
}

// Before a transfer the others are asked. The leadership goes to a fit node, stays while there is none, and later goes
// to one that is fit again.
func TestTransferToFitNode(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		var mu sync.Mutex
		fit := map[string]bool{"c": true}
		asked := 0
		for x := range m.dirs { // again, with the question
			if m.nodes[x] == nil {
				continue
			}
			m.stop(x)
			m.start(x, func(o *Options) {
				o.Network.CheckFitness = func(ctx context.Context, to Member) error {
					mu.Lock()
					asked++
					ok, silent := fit[to.Name], to.Name == "b"
					mu.Unlock()
					switch {
					case silent && !ok:
						<-ctx.Done()
						return ctx.Err()
					case !ok:
						return errors.New("the DNS does not answer")
					}
					return nil
				}
			})
			m.settle()
		}
		if l := m.leader(); l.name != "a" {
			if err := l.Transfer(t.Context(), m.nodes["a"].id.Node); err != nil {
				t.Fatal(err)
			}
		}
		term := m.leader().Status().Term
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		for x, n := range m.nodes {
			wg.Go(func() {
				_ = n.Lead(ctx, func(ctx context.Context, _ uint64) error {
					for {
						mu.Lock()
						ok := fit[x]
						mu.Unlock()
						if !ok {
							return fmt.Errorf("no DNS: %w", ErrUnfit)
						}
						select {
						case <-ctx.Done():
							return nil
						case <-time.After(time.Second):
						}
					}
				})
			})
		}
		set := func(name string, ok bool) {
			mu.Lock()
			defer mu.Unlock()
			fit[name] = ok
		}
		time.Sleep(30 * time.Second)
		l := m.leader()
		if l.name != "c" || l.Status().Term != term+1 {
			t.Errorf("%s leads in term %d after %d: it should have gone to c alone", l.name, l.Status().Term, term)
		}
		set("c", false)
		time.Sleep(time.Minute)
		mu.Lock()
		before := asked
		mu.Unlock()
		time.Sleep(15 * time.Minute)
		if now := m.leader(); now != l || now.Status().Term != term+1 {
			t.Errorf("nobody is fit, and %s leads in term %d after %d", now.name, now.Status().Term, term+1)
		}
		mu.Lock()
		if n := (asked - before) / 2; n < 50 || n > 250 {
			t.Errorf("asked %d times in a quarter of an hour", n)
		}
		mu.Unlock()
		if s := l.Status(); s.Healthy || len(s.Trouble) != 1 || !strings.Contains(s.Trouble[0], "a: the DNS does not answer") || !strings.Contains(s.Trouble[0], "b: ") {
			t.Errorf("it says %+v", s)
		}
		set("a", true)
		time.Sleep(30 * time.Second)
		if now := m.leader(); now.name != "a" {
			t.Errorf("a is fit and %s leads", now.name)
		}
		if s := l.Status(); len(s.Trouble) != 0 {
			t.Errorf("it does not lead any more and says %v", s.Trouble)
		}
		// A leader that is fit again clears the trouble.
		set("a", false)
		time.Sleep(time.Minute)
		if s := m.nodes["a"].Status(); len(s.Trouble) != 1 {
			t.Errorf("it says %v", s.Trouble)
		}
		set("a", true)
		time.Sleep(2 * time.Minute)
		if s := m.nodes["a"].Status(); len(s.Trouble) != 0 || !s.Leading {
			t.Errorf("fit again, it says %+v", s)
		}
		cancel()
		wg.Wait()
	}, "a", "b", "c")
}

func TestFittest(t *testing.T) {
	well := func(reaches ...string) Ability { return Ability{Writes: true, Reaches: reaches} }
	bad := func(reaches ...string) Ability { return Ability{Reaches: reaches} }
	for name, x := range map[string]struct {
		voters string
		said   map[string]Ability
		not    string // may not lead
		want   string
	}{
		"all is well":                         {"abc", map[string]Ability{"a": well("b", "c"), "b": well("a", "c"), "c": well("a", "b")}, "", ""},
		"the leader's disk":                   {"abc", map[string]Ability{"a": bad("b", "c"), "b": well("a", "c"), "c": well("a", "b")}, "", "b"},
		"the first had better not":            {"abc", map[string]Ability{"a": bad("b", "c"), "b": well("a", "c"), "c": well("a", "b")}, "b", "c"},
		"two disks, one the leader's":         {"abc", map[string]Ability{"a": bad("b", "c"), "b": bad("a", "c"), "c": well("a", "b")}, "", ""},
		"two disks, not the leader's":         {"abc", map[string]Ability{"a": well("b", "c"), "b": bad("a", "c"), "c": bad("a", "b")}, "", ""},
		"two of five disks":                   {"abcde", map[string]Ability{"a": bad("b", "c", "d", "e"), "b": bad("a", "c", "d", "e"), "c": well("a", "b", "d", "e"), "d": well("a", "b", "c", "e"), "e": well("a", "b", "c", "d")}, "", "c"},
		"the leader does not reach c":         {"abc", map[string]Ability{"a": well("b"), "b": well("a", "c")}, "", "b"},
		"nobody reaches the leader":           {"abc", map[string]Ability{"a": well("b", "c"), "b": well("c"), "c": well("b")}, "", "b"},
		"nobody reaches anybody else":         {"abc", map[string]Ability{"a": well("b", "c"), "b": well(), "c": well()}, "", ""},
		"nor does b":                          {"abc", map[string]Ability{"a": well("b"), "b": well("a")}, "", ""},
		"b misses another one":                {"abcd", map[string]Ability{"a": well("b", "d"), "b": well("a", "c"), "d": well("a", "c")}, "", ""},
		"a member without a vote":             {"abc", map[string]Ability{"a": well("b", "c"), "b": well("a", "c", "n"), "c": well("a", "b")}, "", "b"},
		"its disk hangs, and c is beyond b":   {"abc", map[string]Ability{"a": bad("b"), "b": well("a", "c")}, "", "b"},
		"its disk hangs, and c is dead":       {"abc", map[string]Ability{"a": bad("b"), "b": well("a")}, "", ""},
		"one of two":                          {"ab", map[string]Ability{"a": bad("b"), "b": well("a")}, "", ""},
		"nobody says anything":                {"abc", map[string]Ability{"a": bad()}, "", ""},
		"more reached, but by a disk that is": {"abc", map[string]Ability{"a": well("b"), "b": bad("a", "c")}, "", ""},
	} {
		if got := fittest("a", strings.Split(x.voters, ""), x.said, func(id string) bool { return id != x.not }); got != x.want {
			t.Errorf("%s: %q, want %q", name, got, x.want)
		}
	}
}

// The node that reaches all others becomes the leader and stays it.
func TestLeaderIsTheBestConnected(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		startOnSlowDisks(m, "a", "b", "c")
		m.net.Partition([]string{"a"}, []string{"c"})
		begun := time.Now()
		for !m.nodes["b"].Status().Leading && time.Since(begun) < time.Minute {
			time.Sleep(100 * time.Millisecond)
		}
		if took := time.Since(begun); took > decisionTime {
			t.Errorf("b, whom all reach, leads after %v", took)
		}
		e := mustAppend(t, m.nodes["a"], drainEvent(1, m.nodes["b"].State()))
		time.Sleep(2 * time.Second)
		if got := m.nodes["c"].State().Index(); got < e.Index {
			t.Errorf("c holds event %d, want %d", got, e.Index)
		}
		term := m.leader().Status().Term
		time.Sleep(5 * time.Minute)
		m.net.RepairAll()
		time.Sleep(5 * time.Minute)
		if s := m.leader().Status(); s.Term != term || s.Node != "b" {
			t.Errorf("leadership moved again: %s in term %d, it was term %d", s.Node, s.Term, term)
		}
	}, "a", "b", "c")
}

// A member that answers small requests but no leader changes the leadership at most twice, and then not for an hour.
func TestUnreachableMemberMovesLeadershipOnce(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		startOnSlowDisks(m, "a", "b", "c")["c"].small.Store(true)
		c := m.nodes["c"]
		delete(m.nodes, "c")
		m.net.Partition([]string{"c"}, []string{"a", "b"})
		term := m.leader().Status().Term
		time.Sleep(20 * time.Minute)
		if s := m.leader().Status(); s.Term > term+2 {
			t.Errorf("%d terms in 20 minutes", s.Term-term)
		}
		m.net.RepairAll()
		m.nodes["c"] = c
		m.settle()
	}, "a", "b", "c")
}

// raft may go on leading after a standstill of the process. Then the node gives the lead away, but not after each short pause.
func TestLeadershipMovesAfterStandstill(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		slow := m.leader()
		slow.transfers.afterStandstill(m.Context(), DefaultHeartbeat/2)
		if m.leader() != slow {
			m.Error("the leadership moved after a short pause")
		}
		slow.transfers.afterStandstill(m.Context(), 2*time.Second)
		if m.leader() == slow {
			m.Error("the node that stood still leads")
		}
	}, "a", "b", "c")
}

// When the leader stops, another node leads at once.
func TestHandOver(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		l := m.leader()
		begun := time.Now()
		m.stop(l.name)
		m.leader()
		if took := time.Since(begun); took > time.Second {
			t.Errorf("nobody led for %v after an orderly stop", took)
		}
	}, "a", "b", "c")
}
