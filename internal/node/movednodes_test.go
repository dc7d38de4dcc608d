package node

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// All nodes restart at the same time, each at the former address of another. They find each other through cluster.join,
// and the state gets the new addresses. A copy of a running node at a named address is not mistaken for it.
func TestAllNodesMove(t *testing.T) {
	testhelp.Full(t)
	testhelp.NoRace(t)                                        // hashicorp/raft reads the id of a member without its lock while it stores a new address of that member. The id stays the same
	for _, host := range []string{"127.0.0.1", "localhost"} { // the nodes give 127.0.0.1 as their own address
		t.Run(host, func(t *testing.T) { testAllNodesMove(t, host) })
	}
}

func testAllNodesMove(t *testing.T, host string) {
	t.Parallel()
	ports := []int{peers.FreePort(t), peers.FreePort(t), peers.FreePort(t), peers.FreePort(t)}
	config := func(port int) string {
		var join []string
		for _, p := range ports {
			join = append(join, fmt.Sprintf("%q", fmt.Sprint(host, ":", p)))
		}
		return fmt.Sprintf("%scluster: {election: raft, listen: \"127.0.0.1:%d\", join: [%s]}\n", oneService, port, strings.Join(join, ", "))
	}
	at := []int{0, 1, 2}
	f := newFleet(t, 3, func(i int) string { return config(ports[at[i]]) })
	f.leader()
	id := f.members[2].mode.Status().NodeID
	for _, m := range f.members {
		m.end()
	}
	at = []int{1, 2, 0}
	for _, m := range f.members {
		m.start()
	}
	f.leader()
	f.await("all know where the others are", func() bool {
		return !slices.ContainsFunc(f.members, func(m *member) bool {
			return slices.ContainsFunc(m.own.Load().raft.Members(), func(x cluster.Member) bool {
				i := slices.IndexFunc(f.members, func(m *member) bool { return m.name == x.Name })
				return i < 0 || x.Address != fmt.Sprint("127.0.0.1:", ports[at[i]])
			}) || len(m.mode.Status().Trouble) > 0
		})
	})

	// The copy uses the fourth port.
	f.members[2].end()
	twin := f.add()
	if err := os.CopyFS(twin.dir, os.DirFS(f.members[2].dir)); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(filepath.Join(twin.dir, linkDir, "node.key"), 0o600); err != nil {
		t.Fatal(err)
	}
	f.members[2].start()
	f.leader()
	twin.index, twin.fleet = 2, &fleet{t: t, more: func(int) string { return config(ports[3]) }}
	twin.start()
	f.members = f.members[:3]
	f.await("somebody names the copy", func() bool {
		return slices.ContainsFunc(f.members, func(m *member) bool {
			return strings.Contains(strings.Join(m.mode.Status().Trouble, " "), "copied")
		})
	})
	for _, m := range f.members {
		for _, x := range m.own.Load().raft.Members() {
			if x.ID == id && x.Address != fmt.Sprint("127.0.0.1:", ports[0]) {
				t.Errorf("%s takes the copy at %s for the node", m.name, x.Address)
			}
		}
	}
	twin.end()
}

// Without cluster.join an operator tells one node where another is, although there is no leader to order the change.
func TestReportMove(t *testing.T) {
	testhelp.NoRace(t) // see TestAllNodesMove
	inVirtualTime(t, func(t *testing.T, f *fleet) {
		f.begin(3, func(int) string { return oneService })
		f.leader()
		for _, m := range f.members {
			m.end()
		}
		for _, m := range f.members {
			m.port = f.freePort()
		}
		first, second := f.members[0], f.members[1]
		first.start()
		second.start()
		f.await("it says what to type", func() bool {
			return strings.Contains(strings.Join(first.mode.Status().Trouble, " "), fmt.Sprintf("`rota cluster add n0 127.0.0.1:%d`", first.port))
		})
		if _, err := second.own.Load().members.Change(t.Context(), api.ClusterChange{Op: api.OpAdd, Node: "n0", Address: fmt.Sprint("127.0.0.1:", first.port), Voter: true}); err != nil {
			t.Fatal(err)
		}
		f.leader()
	})
}
