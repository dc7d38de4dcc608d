package cluster

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// A node that is killed before it saves its state answers as before when it starts again, without other nodes. If the
// file with the applied index is damaged, it uses the saved state.
func TestKilledBeforeItSaved(t *testing.T) {
	for name, x := range map[string]struct {
		spoil  func(mark []byte) []byte
		newest bool
	}{
		"as it was":   {func(b []byte) []byte { return b }, true},
		"no mark":     {func([]byte) []byte { return nil }, false},
		"a torn mark": {func(b []byte) []byte { b[3] ^= 1; return b }, false},
		"of another log": {func(b []byte) []byte {
			return encodeApplied(binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])+1)
		}, false},
		"beyond the log": {func(b []byte) []byte {
			return encodeApplied(binary.BigEndian.Uint64(b)+100, binary.BigEndian.Uint64(b[8:]))
		}, false},
		"a short file":    {func(b []byte) []byte { return b[:10] }, false},
		"more than there": {func(b []byte) []byte { return append(b, 1, 2, 3) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, func(m *testCluster) {
				t := m.T
				mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
				m.settle()
				time.Sleep(2 * memberInfoInterval)
				n := m.follower()
				dir := m.dirs[n.name]
				saved, err := os.ReadFile(filepath.Join(dir, stateFile))
				if err != nil {
					t.Fatal(err)
				}
				before := n.State().Index()
				mustAppend(t, m.leader(), drainEvent(0, n.State()))
				after := m.settle().Index()
				m.stop(n.name)
				edit(t, filepath.Join(dir, stateFile), func([]byte) []byte { return saved })
				if err := os.Remove(filepath.Join(dir, previousFile)); err != nil {
					t.Fatal(err)
				}
				edit(t, filepath.Join(dir, appliedPath), x.spoil)
				m.net.Partition([]string{n.name}, []string{m.leader().name})
				again := m.start(n.name)
				want := before
				if x.newest {
					want = after
				}
				if got := again.State().Index(); got != want {
					t.Errorf("event %d is served, want %d; before the last one it was %d", got, want, before)
				}
				m.net.RepairAll()
				if got := m.settle().Index(); got < after {
					t.Errorf("event %d is what all hold in the end, want %d at least", got, after)
				}
			}, "a", "b", "c")
		})
	}
}

// A node whose log ends with entries that no majority has stored restarts. It must not apply them.
func TestUncommittedEntriesAreNotServed(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		l := m.leader()
		mustAppend(t, l, state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		m.settle()
		time.Sleep(2 * memberInfoInterval)
		before := l.State()
		var rest []string
		for x := range m.nodes {
			if x != l.name {
				rest = append(rest, x)
			}
		}
		m.net.Partition([]string{l.name}, rest)
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		if _, err := l.AppendLocal(ctx, drainEvent(0, before)); err == nil {
			t.Fatal("taken without a majority")
		}
		cancel()
		last := l.consensus.raft.Load().LastIndex()
		m.stop(l.name)
		again := m.start(l.name)
		if got := again.consensus.raft.Load().LastIndex(); got != last || again.State().Index() != before.Index() {
			t.Errorf("the log ends at %d (was %d), the state shows event %d, want %d", got, last, again.State().Index(), before.Index())
		}
		if s := again.Status(); s.StaleSince.IsZero() || s.Healthy {
			t.Errorf("it claims to be current: %+v", s)
		}
		m.net.RepairAll()
		m.settle()
	}, "a", "b", "c")
}

// childEnv contains the data directory for the child process of TestKill.
const childEnv = "ROTA_TEST_CLUSTER_CHILD"

// child appends events as fast as it can, and prints each acknowledged one, until it is killed.
func child(dir string) {
	n, err := Open(Options{Dir: dir, Node: "a"})
	if err != nil {
		fmt.Println("error", err)
		os.Exit(1)
	}
	say := make(chan string)
	go func() {
		for s := range say {
			os.Stdout.WriteString(s)
		}
	}()
	ctx := context.Background()
	err = n.Lead(ctx, func(ctx context.Context, _ uint64) error {
		if len(n.State().ServiceList().Services()) == 0 {
			if _, err := n.Append(ctx, state.Event{Kind: state.EventSpec, Spec: spec(50, 2)}); err != nil {
				return err
			}
		}
		for w := range 4 {
			go func() {
				for i := w; ; i += 4 {
					e, err := n.Append(ctx, drainEvent(i, n.State()))
					if err != nil {
						say <- "error " + err.Error() + "\n"
						return
					}
					say <- fmt.Sprintf("%d %s\n", e.Index, e.Overrides[0].Reason)
				}
			}()
		}
		<-ctx.Done()
		return nil
	})
	fmt.Println("error", err)
}

// A node is killed with SIGKILL many times while it appends. All acknowledged events are still there with the same
// index, and the state results from the log.
func TestKill(t *testing.T) {
	testhelp.Long(t)
	dir := t.TempDir()
	rounds := 6
	if testing.Short() {
		rounds = 2
	}
	acknowledged := map[uint64]string{}
	random := testhelp.Rand(t)
	for round := range rounds {
		c := exec.Command(os.Args[0])
		c.Env = append(os.Environ(), childEnv+"="+dir)
		out, err := c.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := c.Start(); err != nil {
			t.Fatal(err)
		}
		kill := 20 + random.IntN(400) // acknowledgements
		lines := bufio.NewScanner(out)
		seen := 0
		for lines.Scan() {
			index, reason, _ := strings.Cut(lines.Text(), " ")
			i, err := strconv.ParseUint(index, 10, 64)
			if err != nil {
				t.Errorf("child: %s", lines.Text())
				break
			}
			acknowledged[i] = reason
			if seen++; seen == kill {
				if err := c.Process.Kill(); err != nil {
					t.Fatal(err)
				}
			}
		}
		_ = c.Process.Kill()
		_ = c.Wait()

		n, err := Open(Options{Dir: dir, Node: "a", History: 1 << 20})
		if err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
		got := map[uint64]string{}
		state := &state.State{}
		for _, r := range n.Records(0, 0) {
			if len(r.Event.Overrides) > 0 {
				got[r.Event.Index] = r.Event.Overrides[0].Reason
			}
			if state, err = state.Apply(r.Event); err != nil {
				t.Fatal(err)
			}
		}
		for i, reason := range acknowledged {
			if got[i] != reason {
				t.Fatalf("round %d: event %d was acknowledged as %q and is now %q", round, i, reason, got[i])
			}
		}
		waitForLeader(t, n)
		for n.State().Index() > state.Index() { // the EventLead of this very opening
			r := n.Records(state.Index(), 0)[0]
			if state, err = state.Apply(r.Event); err != nil {
				t.Fatal(err)
			}
		}
		wantEqual(t, state, n.State())
		mustClose(t, n)
	}
	if len(acknowledged) < 20*rounds {
		t.Fatalf("only %d events were acknowledged", len(acknowledged))
	}
	t.Logf("%d events acknowledged over %d kills", len(acknowledged), rounds)
}
