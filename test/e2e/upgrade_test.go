package e2e

import (
	"os/exec"
	"slices"
	"testing"
)

// The commits of the releases. Every later version must work with their configuration, their data and their nodes.
const (
	releaseOfFormat1 = "7923747"
	releaseOfFormat6 = "1118d54d"
	releaseOfFormat7 = "d2cfa608"
)

// buildReleased returns the program of a commit from the history of this repository.
func buildReleased(t *testing.T, released string) string {
	t.Helper()
	// Without the paths of this folder, Go can use its cache.
	const script = `git -C ../.. archive "$1" | tar -x -C "$2" && CGO_ENABLED=0 go build -C "$2" -trimpath -o "$0" ./cmd/rota`
	path, err := program(released, script, released, t.TempDir())
	if err != nil {
		if out, err := exec.Command("git", "cat-file", "-e", released+"^{commit}").CombinedOutput(); err != nil {
			t.Skipf("this checkout has no history of the released version: %v %s", err, out)
		}
		t.Fatal(err)
	}
	return path
}

// A cluster of the first release is upgraded node by node and then downgraded again, while endpoints die, return and are drained. No answer is
// wrong, and after each direction all nodes have the same state.
func TestUpgrade(t *testing.T) {
	t.Parallel()
	old := buildReleased(t, releaseOfFormat1)
	c := newCluster(t, clusterOptions{sites: threeSites, endpoints: 4, bind: true})
	for _, n := range c.nodes {
		n.command = old
	}
	c.bootstrap()
	for _, n := range c.nodes[1:] {
		c.join(n)
	}
	c.settle()
	c.watch()
	e := c.endpoints
	for _, way := range []struct{ name, to string }{{"upgraded", ""}, {"gone back", old}} {
		for i, n := range slices.Backward(c.nodes) {
			by := c.nodes[(i+1)%len(c.nodes)] // alternately of both versions
			e[i].kill()
			if err := by.override(e[3], "drain", n.name+" is "+way.name); err != nil {
				t.Fatal(err)
			}
			c.until("one is dead and one drained", c.without(e[i], e[3]))
			c.hold(c.without(e[i], e[3])...)
			c.byNode[n].excuse(true)
			n.stop()
			n.command = way.to
			c.restart(n)
			c.healthy(c.nodes...)
			c.hold()
			e[i].start()
			if err := c.nodes[i].lift(e[3]); err != nil {
				t.Fatal(err)
			}
			c.until("all are back", c.all)
		}
		c.same()
		var v struct{ Problems []string }
		if err := c.leader().get("/api/v1/cluster/verify", &v); err != nil || len(v.Problems) > 0 {
			t.Errorf("all are %s, and verify says: %v %v", way.name, v.Problems, err)
		}
	}
}
