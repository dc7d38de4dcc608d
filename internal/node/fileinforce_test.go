package node

import (
	"context"
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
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

func TestCommandsAndEditsKeepTheirOrder(t *testing.T) {
	testhelp.Long(t)
	for _, given := range []string{"override spec", "spec override", "override spec override"} {
		t.Run(given, func(t *testing.T) {
			nodetest.InModes(t, "alone two three", nodetest.FaultsText, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
				end := last.Stall()
				if c.Mode == nodetest.Alone {
					c.FailForAWhile(nodetest.PoolHost) // only an event shows that the disk is full
				}
				before := last.State().Index()
				hosts := []string{"192.0.2.31", "192.0.2.32"}
				for kind := range strings.FieldsSeq(given) {
					if kind == "spec" {
						last.EditFile(nodetest.FirstEdited, "192.0.2.77")
						last.Process().HangUp()
					} else {
						c.Must(last.Request("POST overrides", api.OverrideRequest{Match: hosts[0], Action: "drain", Reason: "disks", Here: true}, nil))
						hosts = hosts[1:]
					}
					time.Sleep(20 * time.Second)
				}
				end()
				time.Sleep(nodetest.UntilAgreed)
				var stored []string
				for _, r := range inside(last).mode.Records(before, 0) {
					if kind := string(r.Event.Kind); slices.Contains([]string{"override", "spec"}, kind) {
						stored = append(stored, kind)
					}
				}
				if got := strings.Join(stored, " "); got != given {
					t.Errorf("the log has %q", got)
				}
			})
		})
	}
}

func TestAccessChangesWhileAnEditWaits(t *testing.T) {
	nodetest.InModes(t, "two", nodetest.FaultsText, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		n := inside(last)
		c.Leader().Room.Store(nodetest.DiskHangs)
		defer c.Leader().Room.Store(0)
		last.EditFile(nodetest.FirstEdited, "192.0.2.77")
		last.Process().HangUp()
		time.Sleep(100 * time.Millisecond)
		// Each node of these tests has the same api block, so the reading is changed.
		n.file.Between(func() {
			read := n.Load
			n.Load = func() (*config.Config, error) {
				cfg, err := read()
				cfg.API.AnonymousRead = !cfg.API.AnonymousRead
				return cfg, err
			}
		})
		was := n.current.config().API.AnonymousRead
		last.Process().HangUp()
		time.Sleep(100 * time.Millisecond)
		if now := n.current.Load(); now.cfg.API.AnonymousRead == was || now.file.EditWaitsSince.IsZero() {
			t.Errorf("the access is unchanged, or no edit waits: %+v", now.file)
		}
	})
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

// A cluster whose services are all discovered has no services of a file, so each new leader applies its file.
func TestLeaderOfDiscoveredServicesStartsAtOnce(t *testing.T) {
	zone, _, _ := strings.Cut(nodetest.FaultsText, "services:")
	nodetest.InModes(t, "three", "discover: ["+nodetest.TargetsBlock(t, "192.0.2.8")+"]\n"+zone, func(t *testing.T, c *nodetest.Cluster, _ *nodetest.Node) {
		first := c.Leader()
		first.EditFile("discover:", "vantage: {quorum: all}\ndiscover:")
		c.Must(first.Reload())
		next := inside(first.Others()[0])
		term, end := context.WithCancel(t.Context())
		defer end()
		began := time.Now()
		if next.file.BeginTerm(term); time.Since(began) > time.Second {
			t.Errorf("the term has waited %v for the file", time.Since(began))
		}
	})
}
