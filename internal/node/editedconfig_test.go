package node

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
)

// withEndpoints is the configuration of beginThree with another number of endpoints.
func withEndpoints(count int) string {
	var list []string
	for i := range count {
		list = append(list, fmt.Sprintf("192.0.2.%d", i+1))
	}
	return twoAgents + fmt.Sprintf("services: {www.example.test: {endpoints: [%s]}}\n", strings.Join(list, ", "))
}

func writeAndReload(m *nodetest.Node, text string) {
	m.Cluster.T.Helper()
	m.SetText(text)
	if err := inside(m).reload(m.Cluster.T.Context(), "a test"); err != nil {
		m.Cluster.T.Fatal(err)
	}
}

// expectEndpoints checks what is in force on all nodes, after each had the time to put its own file in force.
func expectEndpoints(c *nodetest.Cluster, want int) {
	c.T.Helper()
	time.Sleep(settleTime)
	for _, m := range c.Nodes {
		if got := endpointsOf(inside(m)); got != want {
			c.T.Fatalf("%s has %d endpoints, want %d", m.Name, got, want)
		}
	}
}

func saysFileDiffers(m *nodetest.Node) bool {
	return slices.ContainsFunc(inside(m).Troubles(), func(t rota.Trouble) bool { return t.Kind == "config_differs" })
}

// Neither a reload, nor a restart, nor an election brings an older file back.
func TestOnlyEditedFileIsApplied(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		beginThree(c)
		edited, other := c.Nodes[1], c.Nodes[2]
		writeAndReload(edited, withEndpoints(3))
		expectEndpoints(c, 3)
		for _, m := range c.Nodes {
			if err := inside(m).reload(t.Context(), "a test"); err != nil {
				t.Fatal(err)
			}
			if got := saysFileDiffers(m); got != (m != edited) {
				t.Errorf("%s says that its file differs: %v", m.Name, got)
			}
		}
		expectEndpoints(c, 3)
		other.End()
		other.Start()
		expectEndpoints(c, 3)
		transferTo(c, other)
		expectEndpoints(c, 3)
	})
}

func TestFileEditedWhileNodeWasStopped(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		beginThree(c)
		expectEndpoints(c, 2)
		m := c.AwaitFollower()
		m.End()
		m.SetText(withEndpoints(4))
		m.Start()
		expectEndpoints(c, 4)
		writeAndReload(c.AwaitLeader(), withEndpoints(3))
		m.End()
		m.Start() // its edit counts only once
		expectEndpoints(c, 3)
	})
}

func TestDamagedMarkOfFileIsNoEdit(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		beginThree(c)
		m := c.AwaitFollower()
		m.End()
		m.SetText(withEndpoints(1))
		if err := os.WriteFile(filepath.Join(m.Dir, membership.ConfigMarkFile), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		m.Start()
		expectEndpoints(c, 2)
		m.End()
		m.SetText(withEndpoints(3))
		m.Start() // the mark was repaired
		expectEndpoints(c, 3)
	})
}

func TestFileOfNewNodeIsNotApplied(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		beginThree(c)
		m := c.Add()
		m.SetText(withEndpoints(1))
		c.Admit(m)
		expectEndpoints(c, 2)
		if !saysFileDiffers(m) {
			t.Error("it does not say that its file is another one")
		}
	})
}
