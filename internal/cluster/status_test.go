package cluster

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota/state"
)

// Nodes send each other their status and members, and refuse keys that they do not know: none may come, go or change its place.
func TestStatusKeepsItsJSON(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	var s Status
	s.Cluster, s.NodeID, s.Node, s.Raft, s.Term, s.Leader, s.Leading = "c", "n1", "ams", "leader", 1, "ams", true
	s.Last, s.Commit, s.Applied, s.Snapshot, s.LastContact, s.Voters, s.Voter = 2, 3, 4, 5, 6, 7, true
	s.Removed, s.Behind, s.StaleSince, s.Stuck, s.Unwritten, s.Healthy, s.Trouble = true, 8, at, true, true, true, []string{"x"}
	for _, c := range []struct {
		value any
		want  string
	}{
		{s, `{"cluster":"c","node_id":"n1","node":"ams","raft":"leader","term":1,"leader":"ams","leading":true,"last_index":2,"commit_index":3,"applied_index":4,` +
			`"snapshot_index":5,"last_contact_ns":6,"voters":7,"voter":true,"removed":true,"behind":8,"since":"2026-01-02T03:04:05Z","stuck":true,"unwritten":true,` +
			`"healthy":true,"trouble":["x"]}`},
		{Status{}, `{"cluster":"","node_id":"","node":"","raft":"","term":0,"leading":false,"last_index":0,"commit_index":0,"applied_index":0,` +
			`"snapshot_index":0,"last_contact_ns":0,"voters":0,"voter":false,"behind":0,"healthy":false}`},
		{
			Member{ID: "n1", Name: "ams", Site: "eu", Address: "192.0.2.1:3648", Voter: true, Self: true, Leader: true, LastContact: 1, Trailing: 2},
			`{"id":"n1","name":"ams","site":"eu","address":"192.0.2.1:3648","voter":true,"self":true,"leader":true,"last_contact_ns":1,"trailing":2}`,
		},
		{Member{}, `{"id":"","name":"","address":"","voter":false,"self":false,"leader":false,"last_contact_ns":0,"trailing":0}`},
	} {
		if got, err := json.Marshal(c.value); err != nil || string(got) != c.want {
			t.Errorf("%v\n%s\nwant\n%s", err, got, c.want)
		}
	}
}

// After its disk hung or it was disconnected, a node gets heartbeats some seconds before it gets the missing entries.
// Until then it is not healthy.
func TestFollowerIsOutdatedUntilItHasTheLog(t *testing.T) {
	for name, away := range map[string]func(m *testCluster, d *slowStore, f *Node) (back func()){
		"its disk hung": func(_ *testCluster, d *slowStore, _ *Node) func() {
			d.takes.Store(-1)
			return func() {
				d.takes.Store(0)
				close(d.free)
			}
		},
		"it was cut off": func(m *testCluster, _ *slowStore, f *Node) func() {
			m.net.Partition([]string{f.name}, []string{"a", "b", "c"})
			return m.net.RepairAll
		},
	} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, func(m *testCluster) {
				t := m.T
				mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
				disks := startOnSlowDisks(m, "a", "b", "c")
				a, c := m.nodes["a"], m.nodes["c"]
				back := away(m, disks["c"], c)
				for i := range 20 {
					mustAppend(t, a, drainEvent(i, a.State()))
					time.Sleep(time.Second)
				}
				back()
				for last := a.State().Index(); c.State().Index() < last; time.Sleep(time.Millisecond) {
					if s := c.Status(); s.Healthy {
						t.Fatalf("it lacks events up to %d and says %+v", last, s)
					}
				}
				time.Sleep(time.Second)
				if s := c.Status(); !s.Healthy {
					t.Errorf("it lacks nothing and says %+v", s)
				}
			}, "a", "b", "c")
		})
	}
}

// A new leader does not know what is committed until an entry of its term is. Until then its followers are not healthy,
// and a joining node has not caught up.
func TestFollowerOfNewLeaderIsOutdated(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		disks := map[string]*failingStore{"d": {}, "e": {}}
		for x, d := range disks {
			m.stop(x)
			m.through[x] = func(s store) store { d.store = s; return d }
			m.start(x)
		}
		m.settle()
		a, n := m.nodes["a"], m.start("spare")
		m.net.Partition([]string{"spare"}, []string{"a"})
		if err := a.Membership.AddNonvoter(t.Context(), Member{ID: n.id.Node, Name: "spare", Address: "spare"}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		for _, d := range disks {
			d.full.Store(true)
		}
		last := mustAppend(t, a, drainEvent(1, a.State())).Index
		m.kill("a")
		time.Sleep(decisionTime)
		for _, x := range []string{"b", "c"} {
			if s := m.nodes[x].Status(); s.Applied >= last || s.Healthy || s.StaleSince.IsZero() {
				t.Errorf("%s may lack event %d and says %+v", x, last, s)
			}
		}
		select {
		case <-n.CaughtUp():
			t.Errorf("a new node has arrived at event %d of %d", n.State().Index(), last)
		default:
		}
		for _, d := range disks {
			d.full.Store(false)
		}
		<-n.CaughtUp()
		if got := n.State().Index(); got < last {
			t.Errorf("a new node has arrived at event %d of %d", got, last)
		}
		time.Sleep(decisionTime)
		for _, x := range m.nodes {
			if s := x.Status(); !s.Healthy {
				t.Errorf("%s lacks nothing and says %+v", x.name, s)
			}
		}
	}, "a", "b", "c", "d", "e")
}

// A new leader is not healthy until an event was committed.
func TestNewLeaderIsNotHealthy(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		disks := startOnSlowDisks(m, "a", "b", "c")
		m.stop("a")
		for _, x := range []string{"b", "c"} { // slow enough to be seen
			disks[x].takes.Store(int64(300 * time.Millisecond))
		}
		seen := 0
		for led := false; !led; time.Sleep(10 * time.Millisecond) {
			for _, x := range m.nodes {
				s := x.Status()
				led = led || s.Leading
				if s.Leader == x.name && !s.Leading {
					seen++
					if s.Healthy || s.StaleSince.IsZero() {
						t.Fatalf("%s leads nobody yet and says %+v", x.name, s)
					}
				}
			}
		}
		if seen == 0 {
			t.Error("nothing was seen of the election")
		}
	}, "a", "b", "c")
}
