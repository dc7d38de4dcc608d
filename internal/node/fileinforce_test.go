package node

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// targetsBlock returns a discover block whose file has one target for the service found.lb.test.
func targetsBlock(t *testing.T, address string) string {
	path := filepath.Join(t.TempDir(), "targets.json")
	writeTarget(t, path, address)
	return blockOf(path)
}

func blockOf(path string) string {
	return `{type: file, name: found, path: "` + path + `", service: found.lb.test, publish: dns}`
}

func writeTarget(t *testing.T, path, address string) {
	if err := os.WriteFile(path, []byte(`[{"targets": ["`+address+`"]}]`), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestRefusalEndsWithItsCause(t *testing.T) {
	testhelp.Long(t)
	const offer = "discover: [{type: api, publish: dns}]\n"
	for name, restarts := range map[string]bool{"after a reload": false, "after a start": true} {
		t.Run(name, func(t *testing.T) {
			inModes(t, "alone two lease", offer+faultsText, func(t *testing.T, c *quickCluster, _ *quickNode) {
				c.order(0, "PUT config/services/added.lb.test", json.RawMessage(withSRVName))
				time.Sleep(5 * time.Second)
				for _, m := range c.nodes {
					// Other defaults make the API refuse changes while the file is not in force, except for deletions.
					m.editFile("services:\n", "defaults: {ttl: 7}\nservices:\n  new.lb.test: "+withSRVName+"\n")
					if m.process.hangUp(); restarts {
						m.end()
						m.start()
					}
				}
				time.Sleep(time.Minute)
				leader := c.leader()
				leader.wantMetric("rota_config_last_reload_successful", 0)
				c.must(leader.request("DELETE config/services/added.lb.test", nil, nil))
				time.Sleep(10 * time.Second)
				c.agree("new", "192.0.2.9")
				for _, m := range c.nodes {
					m.wantMetric("rota_config_last_reload_successful", 1)
				}
			})
		})
	}
}

// An edit on one node removes or changes a block, but a later edit on the leader has the block as it was.
func TestOlderFileLeavesSourcesAlone(t *testing.T) {
	testhelp.Long(t)
	block := targetsBlock(t, "192.0.2.8")
	for name, replacement := range map[string]string{"removed": "", "changed": strings.Replace(block, "found.lb", "other.lb", 1)} {
		t.Run(name, func(t *testing.T) {
			inModes(t, "three", "discover: ["+block+"]\n"+faultsText, func(_ *testing.T, c *quickCluster, _ *quickNode) {
				first := c.leader()
				next := first.others()[0]
				next.editFile(block, replacement)
				next.editFile(firstEdited, "192.0.2.77")
				c.must(next.reload())
				first.editFile(firstEdited, "192.0.2.78")
				c.must(first.reload())
				c.transfer(next.name)
				c.allAnswer("found", "192.0.2.8", time.Minute)
			})
		})
	}
}

// The holder has applied a second version of the file, which the standbys never got: their third version has an error.
func TestHolderWithARefusedFileKeepsTheSources(t *testing.T) {
	testhelp.Long(t)
	block := targetsBlock(t, "192.0.2.8")
	for name, before := range map[string]string{"added": "", "changed": targetsBlock(t, "192.0.2.7")} {
		t.Run(name, func(t *testing.T) {
			first := "discover: [" + before + "]\n"
			inModes(t, "lease", first+faultsText, func(_ *testing.T, c *quickCluster, _ *quickNode) {
				old := c.leader()
				old.editFile(first, "discover: ["+block+"]\n")
				old.editFile(firstEdited, "192.0.2.77")
				c.must(old.reload())
				for _, m := range old.others() {
					m.editFile(first, "mistake: 1\n")
					m.process.hangUp()
				}
				time.Sleep(10 * time.Second)
				old.end()
				time.Sleep(time.Minute)
				c.allAnswer("found", "192.0.2.8", 0)
				c.allAnswer("edited", "192.0.2.77", 0)
				c.wantFailoverByLeader()
			})
		})
	}
}

func TestCommandsAndEditsKeepTheirOrder(t *testing.T) {
	testhelp.Long(t)
	for _, given := range []string{"override spec", "spec override", "override spec override"} {
		t.Run(given, func(t *testing.T) {
			inModes(t, "alone two three", faultsText, func(t *testing.T, c *quickCluster, last *quickNode) {
				end := last.stall()
				if c.mode == modeAlone {
					c.failForAWhile(poolHost) // only an event shows that the disk is full
				}
				before := last.running.Load().State().Index()
				hosts := []string{"192.0.2.31", "192.0.2.32"}
				for kind := range strings.FieldsSeq(given) {
					if kind == "spec" {
						last.editFile(firstEdited, "192.0.2.77")
						last.process.hangUp()
					} else {
						c.must(last.request("POST overrides", api.OverrideRequest{Match: hosts[0], Action: "drain", Reason: "disks", Here: true}, nil))
						hosts = hosts[1:]
					}
					time.Sleep(20 * time.Second)
				}
				end()
				time.Sleep(untilAgreed)
				var stored []string
				for _, r := range last.running.Load().mode.Records(before, 0) {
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
	inModes(t, "two", faultsText, func(t *testing.T, c *quickCluster, last *quickNode) {
		n := last.running.Load()
		c.leader().room.Store(diskHangs)
		defer c.leader().room.Store(0)
		last.editFile(firstEdited, "192.0.2.77")
		last.process.hangUp()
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
		last.process.hangUp()
		time.Sleep(100 * time.Millisecond)
		if now := n.current.Load(); now.cfg.API.AnonymousRead == was || now.file.EditWaitsSince.IsZero() {
			t.Errorf("the access is unchanged, or no edit waits: %+v", now.file)
		}
	})
}

func TestStopWhileAReadingHangs(t *testing.T) {
	inModes(t, "alone lease", faultsText, func(_ *testing.T, c *quickCluster, last *quickNode) {
		last.reading.Lock()
		defer last.reading.Unlock()
		last.process.hangUp()
		time.Sleep(time.Second)
		c.must(last.terminate())
	})
}

// All replicas refuse a file with a typing error, and go on with the same good file.
func TestHolderFollowsTargetsAfterATypingError(t *testing.T) {
	path := filepath.Join(t.TempDir(), "targets.json")
	writeTarget(t, path, "192.0.2.8")
	inModes(t, "lease", "discover: ["+blockOf(path)+"]\n"+faultsText, func(t *testing.T, c *quickCluster, _ *quickNode) {
		for _, m := range c.nodes {
			m.editFile("services:\n", "mistake: 1\nservices:\n")
			m.process.hangUp()
		}
		time.Sleep(10 * time.Second)
		c.leader().end()
		time.Sleep(time.Minute)
		writeTarget(t, path, "192.0.2.77")
		time.Sleep(time.Minute)
		c.allAnswer("found", "192.0.2.77", 0)
	})
}

// A cluster whose services are all discovered has no services of a file, so each new leader applies its file.
func TestLeaderOfDiscoveredServicesStartsAtOnce(t *testing.T) {
	zone, _, _ := strings.Cut(faultsText, "services:")
	inModes(t, "three", "discover: ["+targetsBlock(t, "192.0.2.8")+"]\n"+zone, func(t *testing.T, c *quickCluster, _ *quickNode) {
		first := c.leader()
		first.editFile("discover:", "vantage: {quorum: all}\ndiscover:")
		c.must(first.reload())
		next := first.others()[0].running.Load()
		term, end := context.WithCancel(t.Context())
		defer end()
		began := time.Now()
		if next.file.BeginTerm(term); time.Since(began) > time.Second {
			t.Errorf("the term has waited %v for the file", time.Since(began))
		}
	})
}
