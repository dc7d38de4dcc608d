package nodes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// fileOfIncidents has this name in all versions.
const fileOfIncidents = "incidents.json"

const onlyWWW = `dns: {listen: "127.0.0.1:53", zones: {lb.test: {ns: [ns.example.net], delegated: false}}}
services:
  www.lb.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: "tcp://{}:80", publish: dns}
`

// wantIncident checks that all nodes have the same one of www.lb.test, and no other.
func wantIncident(c *nodetest.Cluster, texts ...string) string {
	c.T.Helper()
	want := c.Leader().Incidents("?service=www.lb.test")
	for _, m := range c.Nodes {
		if got := m.Incidents("?service=www.lb.test"); got != want || strings.Count(got, "(incident ") != 1 {
			c.T.Fatalf("%s has:\n%s\nthe leader has:\n%s", m.Name, got, want)
		}
	}
	statustest.Mentions(c.T, want, texts...)
	return want
}

func TestIncidentOutlivesRestartsAndLeaders(t *testing.T) {
	testhelp.Long(t)
	nodetest.InModes(t, "alone three lease", onlyWWW, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		replaceAll := func() {
			for _, m := range c.Nodes {
				if m.Kill(); len(c.Nodes) > 1 { // as a pod loses its files
					_ = os.Remove(filepath.Join(m.Dir, fileOfIncidents))
				}
				time.Sleep(20 * time.Second)
				m.Start()
				time.Sleep(20 * time.Second)
			}
		}
		c.SetStatus(rota.Down, nodetest.MainSite)
		time.Sleep(30 * time.Second)
		title, _, _ := strings.Cut(wantIncident(c, "not over", "on node a", "have the change", "!unknown"), "\n")
		replaceAll()
		time.Sleep(30 * time.Second)
		c.SetStatus(rota.Up, nodetest.MainSite)
		time.Sleep(time.Minute)
		ended := wantIncident(c, title, "Ended:", "becomes the leader", "back in the answers", "!times", "!unknown", "!at most")
		replaceAll()
		wantIncident(c, ended)
		statustest.Mentions(t, last.Incidents(""), "!could not decide", "!decided alone", "!with changes to")
	})
}

func TestIncidentThatTheLeaderDoesNotSee(t *testing.T) {
	testhelp.Long(t)
	// This name fails when the incident has its first failed probe already.
	const slow = `  slow.lb.test: {endpoints: [192.0.2.1, 192.0.2.2], check: {type: tcp, port: 81, interval: 5s, fall: 5}, publish: dns}
`
	nodetest.InModes(t, "three", onlyWWW+slow, func(t *testing.T, c *nodetest.Cluster, _ *nodetest.Node) {
		for _, m := range c.Leader().Others() {
			c.SetStatus(rota.Down, m.Name+" "+nodetest.MainSite)
		}
		time.Sleep(time.Minute)
		wantIncident(c, "The first probe fails, on node", "!on node "+c.Leader().Name, "!unknown", "!at least")
		statustest.Mentions(t, c.Leader().Incidents("?service=slow.lb.test"), "The first probe fails", "!at least")
	})
}

func TestIncidentOfANodeThatDecidesAlone(t *testing.T) {
	testhelp.Long(t)
	nodetest.InModes(t, "alone two lease", onlyWWW, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		end := last.Stall()
		time.Sleep(time.Minute) // a failure soon after the loss of the leader would be part of the same incident
		c.SetStatus(rota.Down, nodetest.MainSite)
		time.Sleep(3 * time.Minute) // a node that protects every name opens no incident before that
		statustest.Mentions(t, last.Incidents(""), nodetest.MainSite+" failed", last.Name+" decided alone", "Node "+last.Name+", which decides alone")
		end()
		time.Sleep(nodetest.UntilAgreed)
		c.SetStatus(rota.Up, nodetest.MainSite)
		time.Sleep(time.Minute)
		wantIncident(c, "Ended:", "until the failover", "!times")
		statustest.Mentions(t, c.Leader().Incidents(""), last.Name+" decides alone", "!not over", "!at most")
	})
}

// The cut-off leader sees all servers fail. With a publisher for the name, it does not decide alone.
func TestNodeThatWasCutOffAddsNoFailures(t *testing.T) {
	testhelp.Long(t)
	const text = `services:
  www.example.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: "tcp://{}:80", publish: bind}
`
	nodetest.InModes(t, "three", text, func(t *testing.T, c *nodetest.Cluster, _ *nodetest.Node) {
		cutOff := c.Leader()
		cutOff.LoseUplink()
		time.Sleep(time.Minute)
		c.SetStatus(rota.Down, nodetest.MainSite)
		time.Sleep(time.Minute)
		c.SetStatus(rota.Up, nodetest.MainSite)
		time.Sleep(time.Minute)
		cutOff.Reconnect()
		time.Sleep(time.Minute)
		for _, m := range c.Nodes {
			got := m.Incidents("?service=www.example.test")
			statustest.Mentions(t, got, nodetest.MainSite+" failed (", "until the failover", "!192.0.2.2 failed", "!Duration: 2m")
		}
	})
}

func TestDamagedFileOfIncidents(t *testing.T) {
	nodetest.InModes(t, "alone", onlyWWW, func(t *testing.T, c *nodetest.Cluster, m *nodetest.Node) {
		path := filepath.Join(m.Dir, fileOfIncidents)
		m.End()
		c.Must(os.WriteFile(path, []byte(`[{"id":`), 0o600))
		m.Start()
		c.FailForAWhile(nodetest.MainSite)
		wantIncident(c, nodetest.MainSite+" failed")
		_, err := os.Stat(path + ".unreadable")
		c.Must(err)
	})
}
