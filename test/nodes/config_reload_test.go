package nodes

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/node/configfile"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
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

// Earlier releases have read `on_error: unknown` like the default. After an upgrade it counts as written, but a file that is not in force does not return.
func TestWrittenOnErrorAfterAnUpgrade(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	const text = `checks: {load: {type: node_exporter, ping: false}}
services: {www.example.test: {endpoints: [192.0.2.1], check: load, publish: bind}}
`
	for keys, want := range map[string]bool{"on_error: unknown, ": true, "on_error: unknown, port: 9101, ": false} {
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			c := nodetest.Start(t, dir, text, nodetest.InMode(nodetest.Raft, 2))
			m := c.Nodes[1]
			path := filepath.Join(m.Dir, membership.ConfigMarkFile)
			var had configfile.Marks
			c.Must(lifecycle.ReadJSON(path, &had))
			c.Must(m.Terminate())
			m.EditFile("ping:", keys+"ping:")
			had.Files = m.Config().Sources.Fingerprint() // as if the last version had read this file
			c.Must(lifecycle.WriteJSON(path, had))
			m.Start()
			time.Sleep(20 * time.Second)
			if id := m.State().TargetIDs()[0]; strings.Contains(string(id), "all rules") != want {
				t.Errorf("with %sthe target is %s", keys, id)
			}
		})
	}
}

// Earlier releases had unknown as the default of on_error. After an upgrade, the new default is in force without an edit.
func TestDefaultOfOnErrorAfterAnUpgrade(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	const text = `checks:
  old: {type: agent-check, on_error: unknown, port: 1}
  written: {type: agent-check, on_error: down, port: 2}
services: {www.example.test: {endpoints: [192.0.2.1], checks: [old, written], publish: bind}}
`
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, dir, text, nodetest.InMode(nodetest.Raft, 2))
		m := c.Nodes[1]
		path := filepath.Join(m.Dir, membership.ConfigMarkFile)
		var had configfile.Marks
		c.Must(lifecycle.ReadJSON(path, &had))
		c.Must(m.Terminate())
		m.EditFile("on_error: unknown, ", "")
		had.Files = m.Config().Sources.Fingerprint() // as if the last version had read this file
		c.Must(lifecycle.WriteJSON(path, had))
		m.Start()
		time.Sleep(20 * time.Second)
		for _, target := range m.State().Targets() {
			if target.Check.OnError != rota.OnErrorDown {
				t.Errorf("the target is %s", target.ID)
			}
		}
	})
}
