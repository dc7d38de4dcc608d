package nodes

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// A node that does not lead may get an event later than its confirmation. Its replies must still agree with its previews.
func TestButtonsOfAFollower(t *testing.T) {
	nodetest.InModes(t, "three lease", nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster, m *nodetest.Node) {
		const host = "/hosts/" + nodetest.MainSite
		for _, step := range []struct{ path, preview, button, says, answer string }{
			{host, "Drain this host everywhere…", "Drain it", "is in effect", "192.0.2.2"},
			{host, "Bring this host back…", "Bring it back", "ended", nodetest.MainSite},
			{"/cluster", "", "Freeze", "The cluster is frozen", nodetest.MainSite},
			{"/cluster", "", "End the freeze", "The freeze has ended", nodetest.MainSite},
		} {
			page := m.Page(step.path)
			if step.preview != "" {
				page = m.PressButton(step.path, page, step.preview, "")
			}
			for range 2 {
				reply := m.PressButton(step.path, page, step.button, "reason=repair")
				statustest.Mentions(t, nodetest.NoticeOfPage.FindString(reply), step.says, "!result bad")
			}
			time.Sleep(15 * time.Second)
			c.WantAgreement("www", step.answer)
		}
	})
}

func TestButtonsWithoutALeader(t *testing.T) {
	for _, x := range []struct {
		path, preview, button, says string
		frozen                      bool
	}{
		{"/cluster", "", "End the freeze", "The freeze has not ended", true},
		{"/cluster", "", "Freeze", "Only this node is frozen", false},
		{"/hosts/" + nodetest.MainSite, "Drain this host everywhere…", "Drain it", "--here", false},
	} {
		t.Run(x.button, func(t *testing.T) {
			nodetest.InModes(t, "three", nodetest.OneStandby, func(t *testing.T, _ *nodetest.Cluster, m *nodetest.Node) {
				if x.frozen {
					m.PressButton(x.path, m.Page(x.path), "Freeze", "reason=repair")
				}
				page := m.Page(x.path)
				if x.preview != "" {
					page = m.PressButton(x.path, page, x.preview, "")
				}
				for _, other := range m.Others() {
					other.Kill()
				}
				time.Sleep(30 * time.Second)
				if x.preview != "" {
					preview := m.PressButton(x.path, m.Page(x.path), x.preview, "")
					statustest.Mentions(t, preview, "has no leader, so this page cannot", " --here --for", "!>"+x.button+"</button>")
				}
				reply := nodetest.NoticeOfPage.FindString(m.PressButton(x.path, page, x.button, "reason=repair"))
				statustest.Mentions(t, reply, "result bad", x.says)
				if x.path == "/cluster" { // a freeze and its end begin with this node
					statustest.Mentions(t, reply, "!nothing was changed")
				}
			})
		})
	}
}
