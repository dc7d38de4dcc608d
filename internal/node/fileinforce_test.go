package node

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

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
