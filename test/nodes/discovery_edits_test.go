package nodes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Each node has its own block and its own file with targets. The block gives the name, and the file the address.
func TestLatestEditOfASourceCounts(t *testing.T) {
	testhelp.Long(t)
	type nodes struct {
		leader, follower *nodetest.Node
		rename           func(m *nodetest.Node, name string) // edits the block, and reloads a running node
		move             func(m *nodetest.Node, address string)
		lead             func(m *nodetest.Node)
	}
	for name, tt := range map[string]struct {
		do   func(n nodes)
		want string
	}{
		"a follower undoes its edit of the block": {func(n nodes) {
			n.lead(n.follower)
			n.rename(n.follower, "new")
			n.lead(n.leader)
			n.rename(n.follower, "www")
			n.move(n.leader, "192.0.2.2")
		}, "www 192.0.2.2"},
		"old targets reach a follower late": {func(n nodes) {
			third := n.leader.Others()[1]
			n.move(n.leader, "192.0.2.2")
			n.move(third, "192.0.2.2")
			n.move(n.leader, "192.0.2.3")
			n.move(n.follower, "192.0.2.2")
			n.lead(third)
		}, "www 192.0.2.3"},
		"the leader lacks the edit, and goes on reading": {func(n nodes) {
			n.rename(n.follower, "new")
			n.move(n.leader, "192.0.2.2")
		}, "www 192.0.2.2"},
		"a third version renews no older block": {func(n nodes) {
			n.lead(n.follower)
			n.rename(n.follower, "new")
			n.lead(n.leader)
			n.rename(n.follower, "third")
			n.leader.WantRefusal("POST reload", "{}", "is older")
		}, "new 192.0.2.1"},
		"the leader forces its block and its targets": {func(n nodes) {
			n.lead(n.follower)
			n.rename(n.follower, "new")
			n.move(n.follower, "192.0.2.2")
			n.lead(n.leader)
			forceReload(n.leader)
		}, "www 192.0.2.1"},
		"a follower forces the block that the leader has": {func(n nodes) {
			third := n.leader.Others()[1]
			n.lead(third)
			n.rename(third, "new")
			n.move(third, "192.0.2.2")
			n.lead(n.leader)
			forceReload(n.follower)
		}, "www 192.0.2.2"},
		"changes at the start": {func(n nodes) {
			n.follower.End()
			n.rename(n.follower, "found")
			n.move(n.follower, "192.0.2.2")
			n.follower.Start()
			n.lead(n.follower)
		}, "found 192.0.2.2"},
		"a block at the start, after another edit": {func(n nodes) {
			n.follower.End()
			n.rename(n.follower, "found")
			n.rename(n.leader, "new")
			n.follower.Start()
			n.lead(n.follower)
		}, "new 192.0.2.1"},
		"targets at the start, after another edit": {func(n nodes) {
			n.follower.End()
			n.move(n.follower, "192.0.2.2")
			n.move(n.leader, "192.0.2.3")
			n.follower.Start()
			n.lead(n.follower)
		}, "www 192.0.2.3"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, targets := t.TempDir(), map[string]string{}
			for _, node := range []string{"a", "b", "c"} {
				targets[node] = filepath.Join(dir, "of-"+node, "targets.json")
				if err := os.Mkdir(filepath.Dir(targets[node]), 0o700); err != nil {
					t.Fatal(err)
				}
				nodetest.WriteTarget(t, targets[node], "192.0.2.1")
			}
			blockFor := func(name string) string {
				return `discover: [{type: file, path: "` + dir + `/of-{node}/targets.json", service: ` + name + `.example.test, publish: bind}]`
			}
			synctest.Test(t, func(t *testing.T) {
				const settle = 20 * time.Second
				c := nodetest.Start(t, dir, blockFor("www"))
				time.Sleep(settle)
				leader := c.Leader()
				tt.do(nodes{
					leader: leader, follower: leader.Others()[0],
					rename: func(m *nodetest.Node, name string) {
						m.SetText(blockFor(name))
						if m.IsRunning() {
							c.Must(m.Reload())
						}
						time.Sleep(settle)
					},
					move: func(m *nodetest.Node, address string) {
						nodetest.WriteTarget(t, targets[m.Name], address)
						time.Sleep(settle)
					},
					lead: func(m *nodetest.Node) {
						time.Sleep(settle)
						c.Transfer(m.Name)
						time.Sleep(settle)
					},
				})
				time.Sleep(settle)
				var got []string
				for _, v := range build.ServicesOf(leader.State(), "file") {
					got = append(got, strings.TrimSuffix(v.Name.Short(), ".example.test"), v.Endpoints[0].Address.String())
				}
				if strings.Join(got, " ") != tt.want {
					t.Errorf("got %v, want %s", got, tt.want)
				}
			})
		})
	}
}
