package nodes

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// wantFailoverByLeader lets the main site of nodetest.FaultsText fail.
func wantFailoverByLeader(c *nodetest.Cluster) {
	c.T.Helper()
	c.SetStatus(rota.Down, nodetest.MainSite)
	time.Sleep(nodetest.FailoverWithoutLeader)
	if got, err := (&faultRun{Cluster: c}).ask(&watchedAnswer{}); !slices.Equal(got, []string{nodetest.StandbySite}) {
		c.T.Errorf("the other DNS has %v (%v)", got, err)
	}
	c.WantAnswerOfAll("www", nodetest.StandbySite, 0)
}

func TestTermBeginsWhileAReloadHangs(t *testing.T) {
	testhelp.Long(t)
	nodetest.InModes(t, "alone two three lease", nodetest.FaultsText, func(_ *testing.T, c *nodetest.Cluster, _ *nodetest.Node) {
		for _, m := range c.Nodes {
			m.Reading.Lock()
			defer m.Reading.Unlock()
			m.Process().HangUp()
		}
		end := c.Leader().Stall()
		c.FailForAWhile(nodetest.PoolHost) // on a full disk, only an event ends the term
		end()
		time.Sleep(time.Minute)
		wantFailoverByLeader(c)
	})
}

// Two services with these keys contradict each other.
const withSRVName = `{"endpoints": ["192.0.2.9"], "publish": "dns", "records": {"srv": {"name": "_ldap._tcp.lb.test", "port": 389}}}`

func TestHolderWithAHangingReloadKeepsTheNewerFile(t *testing.T) {
	nodetest.InModes(t, "lease", "discover: [{type: api, publish: dns}]\n"+nodetest.FaultsText, func(_ *testing.T, c *nodetest.Cluster, _ *nodetest.Node) {
		c.Order(0, "PUT config/services/added.lb.test", json.RawMessage(withSRVName))
		old, next := c.Leader(), c.Leader().Others()[0]
		for _, m := range c.Nodes {
			m.EditFile("services:\n", "services:\n  new.lb.test: "+withSRVName+"\n")
		}
		time.Sleep(5 * time.Second)
		next.Process().HangUp() // it refuses the file, and tries again when the state changes
		time.Sleep(time.Second)
		next.Reading.Lock()
		defer next.Reading.Unlock()
		c.Order(0, "DELETE config/services/added.lb.test", nil)
		c.Must(old.Reload())
		old.End()
		time.Sleep(time.Minute)
		wantFailoverByLeader(c)
		next.WantAnswer("new", "192.0.2.9", 0)
	})
}

func TestStartWithAFileThatTheStateRefuses(t *testing.T) {
	testhelp.Long(t)
	targets := filepath.Join(t.TempDir(), "targets.json")
	if err := os.WriteFile(targets, []byte(`[{"targets": ["192.0.2.8"]}]`), 0o600); err != nil {
		t.Fatal(err)
	}
	block := `, {type: file, path: "` + targets + `", service: moved.lb.test, publish: dns}`
	nodetest.InModes(t, "alone two lease", "discover: [{type: api, publish: dns}"+block+"]\n"+nodetest.FaultsText, func(t *testing.T, c *nodetest.Cluster, _ *nodetest.Node) {
		c.Order(0, "PUT config/services/added.lb.test", json.RawMessage(withSRVName))
		for _, m := range c.Nodes {
			m.End()
			m.EditFile(block, "")
			m.EditFile("services:\n", "services:\n  moved.lb.test: {endpoints: [192.0.2.8], publish: dns}\n  new.lb.test: "+withSRVName+"\n")
		}
		for _, m := range c.Nodes {
			m.Start()
		}
		time.Sleep(time.Minute)
		wantFailoverByLeader(c)
		m := c.Leader()
		if c.WantAnswerOfAll("moved", "192.0.2.8", 0); !hasProblem(m, "both have SRV records") {
			t.Errorf("it reports only %v", m.Problems())
		}
		c.Order(0, "DELETE config/services/added.lb.test", nil)
		for _, m := range c.Nodes {
			c.Must(m.Reload())
		}
		c.Await("the problem has ended", func() bool { return !hasProblem(m, "configuration file") })
		c.WantAgreement("new", "192.0.2.9")
	})
}
