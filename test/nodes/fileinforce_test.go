package nodes

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestRefusalEndsWithItsCause(t *testing.T) {
	testhelp.Long(t)
	const offer = "discover: [{type: api, publish: dns}]\n"
	for name, restarts := range map[string]bool{"after a reload": false, "after a start": true} {
		t.Run(name, func(t *testing.T) {
			nodetest.InModes(t, "alone two lease", offer+nodetest.FaultsText, func(t *testing.T, c *nodetest.Cluster, _ *nodetest.Node) {
				c.Order(0, "PUT config/services/added.lb.test", json.RawMessage(withSRVName))
				time.Sleep(5 * time.Second)
				for _, m := range c.Nodes {
					// Other defaults make the API refuse changes while the file is not in force, except for deletions.
					m.EditFile("services:\n", "defaults: {ttl: 7}\nservices:\n  new.lb.test: "+withSRVName+"\n")
					if m.Process().HangUp(); restarts {
						m.End()
						m.Start()
					}
				}
				time.Sleep(time.Minute)
				leader := c.Leader()
				leader.WantMetric("rota_config_last_reload_successful", 0)
				c.Must(leader.Request("DELETE config/services/added.lb.test", nil, nil))
				time.Sleep(10 * time.Second)
				c.WantAgreement("new", "192.0.2.9")
				for _, m := range c.Nodes {
					m.WantMetric("rota_config_last_reload_successful", 1)
				}
			})
		})
	}
}

// An edit on one node removes or changes a block, but a later edit on the leader has the block as it was.
func TestOlderFileLeavesSourcesAlone(t *testing.T) {
	testhelp.Long(t)
	block := nodetest.TargetsBlock(t, "192.0.2.8")
	for name, replacement := range map[string]string{"removed": "", "changed": strings.Replace(block, "found.lb", "other.lb", 1)} {
		t.Run(name, func(t *testing.T) {
			nodetest.InModes(t, "three", "discover: ["+block+"]\n"+nodetest.FaultsText, func(_ *testing.T, c *nodetest.Cluster, _ *nodetest.Node) {
				first := c.Leader()
				next := first.Others()[0]
				next.EditFile(block, replacement)
				next.EditFile(nodetest.FirstEdited, "192.0.2.77")
				c.Must(next.Reload())
				first.EditFile(nodetest.FirstEdited, "192.0.2.78")
				c.Must(first.Reload())
				c.Transfer(next.Name)
				c.WantAnswerOfAll("found", "192.0.2.8", time.Minute)
			})
		})
	}
}

// The holder has applied a second version of the file, which the standbys never got: their third version has an error.
func TestHolderWithARefusedFileKeepsTheSources(t *testing.T) {
	testhelp.Long(t)
	block := nodetest.TargetsBlock(t, "192.0.2.8")
	for name, before := range map[string]string{"added": "", "changed": nodetest.TargetsBlock(t, "192.0.2.7")} {
		t.Run(name, func(t *testing.T) {
			first := "discover: [" + before + "]\n"
			nodetest.InModes(t, "lease", first+nodetest.FaultsText, func(_ *testing.T, c *nodetest.Cluster, _ *nodetest.Node) {
				old := c.Leader()
				old.EditFile(first, "discover: ["+block+"]\n")
				old.EditFile(nodetest.FirstEdited, "192.0.2.77")
				c.Must(old.Reload())
				for _, m := range old.Others() {
					m.EditFile(first, "mistake: 1\n")
					m.Process().HangUp()
				}
				time.Sleep(10 * time.Second)
				old.End()
				time.Sleep(time.Minute)
				c.WantAnswerOfAll("found", "192.0.2.8", 0)
				c.WantAnswerOfAll("edited", "192.0.2.77", 0)
				wantFailoverByLeader(c)
			})
		})
	}
}

func TestStopWhileAReadingHangs(t *testing.T) {
	nodetest.InModes(t, "alone lease", nodetest.FaultsText, func(_ *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		last.Reading.Lock()
		defer last.Reading.Unlock()
		last.Process().HangUp()
		time.Sleep(time.Second)
		c.Must(last.Terminate())
	})
}

// All replicas refuse a file with a typing error, and go on with the same good file.
func TestHolderFollowsTargetsAfterATypingError(t *testing.T) {
	path := filepath.Join(t.TempDir(), "targets.json")
	nodetest.WriteTarget(t, path, "192.0.2.8")
	nodetest.InModes(t, "lease", "discover: ["+nodetest.TargetsBlockOf(path)+"]\n"+nodetest.FaultsText, func(t *testing.T, c *nodetest.Cluster, _ *nodetest.Node) {
		for _, m := range c.Nodes {
			m.EditFile("services:\n", "mistake: 1\nservices:\n")
			m.Process().HangUp()
		}
		time.Sleep(10 * time.Second)
		c.Leader().End()
		time.Sleep(time.Minute)
		nodetest.WriteTarget(t, path, "192.0.2.77")
		time.Sleep(time.Minute)
		c.WantAnswerOfAll("found", "192.0.2.77", 0)
	})
}
