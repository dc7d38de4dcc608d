package nodes

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
)

func saysFileDiffers(m *nodetest.Node) bool {
	return slices.ContainsFunc(m.Troubles(), func(t rota.Trouble) bool { return t.Kind == "config_differs" })
}

func forceReload(m *nodetest.Node) {
	m.Cluster.T.Helper()
	m.Cluster.Must(m.Request("POST reload?force=true", nil, nil))
}

// Neither a reload, nor a restart, nor an election brings an older file back. Only a forced reload does.
func TestOnlyEditedFileIsApplied(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		nodetest.BeginThree(c)
		edited, other := c.Nodes[1], c.Nodes[2]
		nodetest.WriteAndReload(edited, withEndpoints(3))
		expectEndpoints(c, 3)
		for _, m := range c.Nodes {
			if m == edited {
				c.Must(m.Reload())
			} else {
				m.WantRefusal("POST reload", "{}", "configuration of node "+edited.Name)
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

		forceReload(c.Nodes[0])
		expectEndpoints(c, 2)
		c.Must(other.Reload())
		edited.WantRefusal("POST reload", "{}", "rota reload --force")
	})
}

func TestFileEditedWhileNodeWasStopped(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		nodetest.BeginThree(c)
		expectEndpoints(c, 2)
		m := c.AwaitFollower()
		m.End()
		m.SetText(withEndpoints(4))
		m.Start()
		expectEndpoints(c, 4)
		nodetest.WriteAndReload(c.AwaitLeader(), withEndpoints(3))
		m.End()
		m.Start() // its edit counts only once
		expectEndpoints(c, 3)
	})
}

// A node that is cut off takes its file to be in force, so a forced reload would succeed without any effect.
func TestForcedReloadNeedsALeader(t *testing.T) {
	const text = "services: {www.example.test: {endpoints: [192.0.2.1, 192.0.2.2], publish: bind}}\n"
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, dir, text)
		time.Sleep(time.Minute)
		leader := c.Leader()
		m := leader.Others()[0]
		m.CutOff()
		nodetest.WriteAndReload(leader, strings.Replace(text, "2.2]", "2.2, 192.0.2.3]", 1))
		m.WantRefusal("POST reload?force=true", "{}", "when it reaches a leader")

		m.Reconnect()
		time.Sleep(time.Minute)
		forceReload(m)
		time.Sleep(time.Minute)
		if got := nodetest.EndpointsOf(leader.State()); got != 2 {
			t.Errorf("the leader has %d endpoints, want the 2 of the forced file", got)
		}
	})
}

func TestStartUndoesNoLaterEdit(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		nodetest.BeginThree(c)
		m := c.AwaitFollower()
		m.End()
		m.SetText(withEndpoints(4))
		nodetest.WriteAndReload(c.AwaitLeader(), withEndpoints(3))
		for range 2 {
			m.Start()
			c.Await("the node says that its file is older", func() bool {
				return nodetest.EndpointsOf(m.State()) == 3 && saysFileDiffers(m)
			})
			m.WantRefusal("POST reload", "{}", "is older")
			expectEndpoints(c, 3)
			m.End()
		}
		m.Start()
		c.AwaitAll("a leader is known", func(m *nodetest.Node) bool { return m.Status().Leader != "" })
		forceReload(m)
		expectEndpoints(c, 4)
	})
}

func TestDamagedMarkOfFileIsNoEdit(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		nodetest.BeginThree(c)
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
		nodetest.BeginThree(c)
		m := c.Add()
		m.SetText(withEndpoints(1))
		c.Admit(m)
		expectEndpoints(c, 2)
		if !saysFileDiffers(m) {
			t.Error("it does not say that its file is another one")
		}
	})
}
