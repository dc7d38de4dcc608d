//go:build linux

package e2e

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

var nightSeed = flag.Uint64("night", 1, "the seed of TestRandomFaults")

// nodeFault is a fault of a node, and how it is repaired.
type nodeFault struct {
	name  string
	begin func(c *cluster, n *node) (end func())
}

var troubles = []nodeFault{
	{"stands still", func(c *cluster, n *node) func() {
		c.byNode[n].excuse(true)
		n.signal(c.t, syscall.SIGSTOP)
		return func() {
			n.signal(c.t, syscall.SIGCONT)
			c.answersAgain(n)
		}
	}},
	{"has a full disk", func(c *cluster, n *node) func() {
		path := filepath.Join(n.data, "filler")
		f, err := os.Create(path)
		if err != nil {
			c.t.Fatal(err)
		}
		defer f.Close()
		if _, err := io.Copy(f, zeros{}); err == nil {
			c.t.Fatal("the disk is never full")
		}
		return func() {
			if err := os.Remove(path); err != nil {
				c.t.Fatal(err)
			}
		}
	}},
	{"is cut off", func(c *cluster, n *node) func() {
		c.isolate(n.machine)
		return c.heal
	}},
	{"hears nobody", func(c *cluster, n *node) func() {
		for _, o := range c.others(n) {
			c.oneWay(o.machine, n.machine)
		}
		return c.heal
	}},
	{"is killed", func(c *cluster, n *node) func() {
		c.kill(n)
		return func() { c.restart(n) }
	}},
	{"has another address", func(c *cluster, n *node) func() {
		c.kill(n)
		was := n.machine.addr + clusterPort
		is := strings.TrimSuffix(n.machine.addr, ".1") + ".2"
		n.machine.run(c.t, fmt.Sprintf("addr add %s/24 dev road\n", is), "ip", "-batch", "-")
		n.edit(was, is+clusterPort)
		c.restart(n)
		return func() {
			eventually(c.t, "the cluster knows its new address", func() bool {
				_, err := c.others(n)[0].try("cluster", "add", n.name, is+clusterPort)
				return err == nil
			})
		}
	}},
	{"has another name", func(c *cluster, n *node) func() {
		c.kill(n)
		n.edit("name: "+n.name+",", "name: "+n.name+"-new,")
		n.name += "-new"
		c.restart(n)
		return func() {}
	}},
	{"has an empty disk, and should begin a cluster", func(c *cluster, n *node) func() {
		c.kill(n)
		n.empty()
		n.launch("--bootstrap")
		return func() {
			n.kill()
			n.empty()
			other := c.others(n)[0]
			eventually(c.t, "the node that it was is removed", func() bool {
				_, err := other.try("cluster", "remove", n.name)
				return err == nil
			})
			n.rota("cluster", "join", c.token(other), "-c", n.config)
			c.restart(n)
		}
	}},
}

// empty removes everything in the data directory.
func (n *node) empty() {
	n.t.Helper()
	all, err := filepath.Glob(filepath.Join(n.data, "*"))
	for _, path := range all {
		err = errors.Join(err, os.RemoveAll(path))
	}
	if err != nil {
		n.t.Fatal(err)
	}
}

type zeros struct{}

func (zeros) Read(b []byte) (int, error) {
	clear(b)
	return len(b), nil
}

// edit changes the configuration file.
func (n *node) edit(from, to string) {
	n.t.Helper()
	b, err := os.ReadFile(n.config)
	if err != nil {
		n.t.Fatal(err)
	}
	if !strings.Contains(string(b), from) {
		n.t.Fatalf("%s does not say %q", n.config, from)
	}
	n.write(strings.ReplaceAll(string(b), from, to))
}

// A seed decides which faults happen, one after the other, and to which node. During each fault an endpoint dies. The other nodes remove its
// address; the affected one does too, or reports that it is outdated. After the repair everything must be right.
func TestRandomFaults(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	c := newCluster(t, clusterOptions{sites: threeSites, endpoints: 3, race: true})
	for _, n := range c.nodes {
		if err := os.Mkdir(n.data, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := unix.Mount("tmpfs", n.data, "tmpfs", 0, "size=16m,mode=0700"); err != nil {
			t.Fatalf("a small disk: %v (these tests run as root)", err)
		}
		t.Cleanup(func() {
			n.kill()
			_ = unix.Unmount(n.data, unix.MNT_DETACH)
		})
	}
	c.bootstrap()
	for _, n := range c.nodes[1:] {
		c.join(n)
	}
	c.settle()
	c.watch()

	r := rand.New(rand.NewPCG(*nightSeed, 0))
	for _, i := range r.Perm(len(troubles))[:5] {
		x, hit, dead := troubles[i], c.nodes[r.IntN(len(c.nodes))], c.endpoints[r.IntN(len(c.endpoints))]
		if r.IntN(2) == 0 {
			hit = c.leader()
		}
		t.Logf("%s %s, %s dies", hit.name, x.name, dead.name)
		end := x.begin(c, hit)
		dead.kill()
		c.until("while "+hit.name+" "+x.name, c.without(dead), c.watchersOf(false, c.others(hit)...)...)
		if w := c.byNode[hit]; slices.Contains(c.chosen(nil), w) {
			eventually(t, hit.name+" leaves out what is dead, or says that it is not up to date", func() bool {
				s, err := hit.status()
				return w.answering(c.without(dead)...) || err == nil && !s.Healthy
			})
		}
		end()
		c.healthy(c.nodes...)
		c.until("after "+hit.name+" "+x.name, c.without(dead))
		dead.start()
		c.until("when all is well again", c.all)
	}
	c.same()
}
