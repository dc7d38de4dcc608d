package node

import (
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/kube/kubetest"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/eventtext"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestLastNodeDecidesAlone(t *testing.T) {
	nodetest.InTwoSites(t, 3, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		c.Nodes[0].CutOff()
		c.Nodes[1].CutOff()
		c.SetStatus(rota.Down, "c "+nodetest.MainSite)
		last.WantAnswer("www", nodetest.MainSite, leader.LocalAfter-time.Second)
		c.Nodes[0].End()
		c.Nodes[1].End()
		time.Sleep(2 * time.Second)
		last.WantAnswer("www", nodetest.StandbySite, time.Minute)
		last.WantAnswer("db", nodetest.MainSite, 0)

		n := inside(last)
		problems, _ := n.api.Reader.Problems(t.Context(), nil)
		changes, _ := n.api.Reader.Changes(t.Context(), &api.LimitInput{Limit: 1})
		replayed, err := n.replay(api.ReplayQuery{Since: c.Begun, Until: time.Now()})
		said := fmt.Sprint(problems.Items, changes.Items, replayed.Notes, err, c.Told())
		for _, want := range []string{"c decides alone for", "rota failover db.lb.test --here", "only a leader writes to bind", "decided by c alone", "changed answers alone", "[c: "} {
			if !strings.Contains(said, want) {
				t.Errorf("%q is missing in %s", want, said)
			}
		}

		c.SetStatus(rota.Unknown, "c "+nodetest.MainSite, "c "+nodetest.StandbySite) // no probe has ended yet
		last.End()
		last.Start()
		last.WantAnswer("www", nodetest.StandbySite, 10*time.Second)

		c.SetStatus(rota.Unknown, nodetest.MainSite)
		c.Net.RepairAll()
		c.Nodes[0].Start()
		c.Nodes[1].Start()
		last.WantAnswer("www", nodetest.StandbySite, nodetest.UntilAgreed) // the leader has only its old verdict
		c.SetStatus(rota.Down, nodetest.MainSite)
		last.WantAnswer("www", nodetest.StandbySite, 5*time.Second)
		c.WantAgreement("www", nodetest.StandbySite)
	})
}

func TestRefusedOrderHereEnds(t *testing.T) {
	nodetest.InTwoSites(t, 1, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		l := inside(last).local
		l.decide(func() {
			l.local = leader.ResumeLocal(leader.LocalDecisions{Orders: []state.Event{{ID: "1", Kind: "of a later version"}}})
		})
		time.Sleep(5 * time.Second)
		c.WantAgreement("www", nodetest.MainSite)
	})
}

// With real ports and probes: a node can ask the leader, and without one it says that secondaries keep the dead address.
func TestSecondariesOfNodeThatDecidesAlone(t *testing.T) {
	t.Parallel()
	port, key, secondary := peers.FreePort(t, "127.0.0.2"), peers.KeyFile(t), fmt.Sprint("127.0.0.1:", peers.FreePort(t))
	var endpoint net.Listener
	for _, host := range []string{"127.0.0.1", "127.0.0.2"} {
		var err error
		if endpoint, err = net.Listen("tcp", fmt.Sprint(host, ":", port)); err != nil {
			t.Fatal(err)
		}
		defer endpoint.Close()
	}
	cl := nodetest.StartInRealTime(t, 2, func(int) string {
		return nodetest.TransferConfig(0, key, "note", secondary) + fmt.Sprintf(`defaults: {interval: 1s, timeout: 1s}
services: {www.example.test: {check: "tcp://{}:%d", endpoints: [127.0.0.1, 127.0.0.2]}}`, port)
	})
	nodetest.SignedPrimaries(cl)
	last := cl.AwaitFollower()
	cl.Await("the leader confirms its verdicts", func() bool {
		targets := last.State().Targets()
		c, err := askToConfirm(t.Context(), inside(last).mode.leader(), []rota.TargetID{targets[0].ID, targets[1].ID})
		return err == nil && c.covers(nil, last.State())
	})
	cl.Nodes[1-last.Index].End()
	endpoint.Close()
	cl.Await("the status names the secondaries", func() bool {
		return slices.ContainsFunc(inside(last).api.Reader.View().Findings(), func(f status.Finding) bool {
			return strings.Contains(f.Complete().Text, "because secondary name servers only receive")
		})
	})
	inside(last).dns.Refresh()
	if zone := fmt.Sprint(peers.Transfer(t, inside(last).dns.Addrs()[0].String(), nodetest.TransferredZone)); !strings.Contains(zone, "127.0.0.2") {
		t.Errorf("the copy was transferred: %s", zone)
	}
}

func TestOrdersHereTakeEffectTogether(t *testing.T) {
	testhelp.Long(t)
	nodetest.InTwoSites(t, 3, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		_, err := last.DrainMainSite("www", false)
		c.Must(err)
		last.CutOff()
		time.Sleep(nodetest.UntilAlone)
		c.Order(2, "DELETE overrides?here=true&match=www.lb.test", nil)
		_, err = last.DrainMainSite("www", true)
		c.Must(err)
		other := inside(c.Nodes[0])
		before := other.State().Index()
		c.Net.RepairAll()
		time.Sleep(nodetest.UntilAgreed)
		c.WantAgreement("www", nodetest.StandbySite)
		var orders []string
		for _, r := range other.mode.Records(before, 1000) {
			if e := r.Event; e.Kind.CanWait() {
				orders = append(orders, fmt.Sprint(e.Kind, " ", r.Following, r.Refused, e.Following))
				if slices.ContainsFunc(r.Transitions, func(x explain.Transition) bool { return slices.Contains(x.After, nodetest.MainSite) }) {
					t.Errorf("the drained address is back: %s", eventtext.Summary(r))
				}
			}
		}
		if want := []string{"lift 1[]", "override 0[]"}; !slices.Equal(orders, want) {
			t.Errorf("the events are %q, want %q", orders, want)
		}
	})
}

func TestStatusSaysIfAPartOfAnOrderCounts(t *testing.T) {
	for endpoints, want := range map[int]string{1: "does not count", 2: "counts only in part"} {
		s := &localSync{log: slog.New(slog.DiscardHandler)}
		s.noteDropped(state.Event{Kind: state.EventOverride, Overrides: make([]rota.Override, endpoints)}, []string{"www.example.org/192.0.2.1"}, nil)
		if got := s.troubles()[0].Cause; !strings.Contains(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestOrderHereAtAStandby(t *testing.T) {
	testhelp.Long(t)
	nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
		m := c.Nodes[2]
		c.ConnectAPIServer(kubetest.Refused)
		c.Await("nobody leads", func() bool { return c.Leader() == nil })
		c.SetStatus(rota.Down, nodetest.MainSite)
		time.Sleep(nodetest.FailoverWithoutLeader)
		c.WantAnswerOfAll("db", nodetest.MainSite, 0) // it waits for a person
		if _, err := m.DrainMainSite("db", false); !strings.Contains(fmt.Sprint(err), "--here") {
			t.Errorf("without --here: %v", err)
		}
		if err := inside(m).mode.leader().Append(t.Context(), new(state.Update)); !strings.Contains(fmt.Sprint(err), "no replica holds the Lease") {
			t.Errorf("a dynamic update: %v", err)
		}
		if r, err := m.DrainMainSite("db", true); err != nil || r.Local == nil || r.Local.NotStored != "" {
			t.Fatalf("with --here: %+v, %v", r.Local, err)
		}
		m.WantAnswer("db", nodetest.StandbySite, 0)

		m.Kill()
		m.Start()
		time.Sleep(storedCopyDelay)
		m.WantAnswer("www", nodetest.StandbySite, 0)
		c.SetStatus(rota.Up, nodetest.MainSite)
		m.WantAnswer("db", nodetest.StandbySite, 30*time.Second)

		c.Nodes[0].SetAPIServer(kubetest.Connected)
		c.Await("a replica leads", func() bool { return c.Leader() != nil })
		c.ConnectAPIServer(kubetest.Connected)
		m.WantAnswer("db", nodetest.StandbySite, nodetest.UntilAgreed)
		c.WantAgreement("db", nodetest.StandbySite)
	})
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
