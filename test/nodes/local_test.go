package nodes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestLeaderOverrulesNodeThatWasCutOff(t *testing.T) {
	testhelp.Long(t)
	nodetest.InTwoSites(t, 3, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		c.SetStatus(rota.Down, "c "+nodetest.MainSite)
		c.Nodes[0].End()
		c.Nodes[0].Start()
		last.WantAnswer("www", nodetest.MainSite, 20*time.Second) // another leader is no reason to decide alone
		last.CutOff()
		c.Nodes[0].WantAnswer("www", nodetest.MainSite, nodetest.UntilAlone)
		last.WantAnswer("www", nodetest.StandbySite, 0)
		c.Net.RepairAll()
		c.Nodes[0].WantAnswer("www", nodetest.MainSite, nodetest.UntilAgreed)
		c.WantAgreement("www", nodetest.MainSite)
	})
}

func TestFullDiskDoesNotStopFailover(t *testing.T) {
	testhelp.Long(t)
	const onlyElections = 250 // bytes
	for name, room := range map[string][]int64{
		"only node": {1}, "only node, elected again and again": {onlyElections}, "follower": {0, 0, 1}, "the other of two": {0, 1}, "leader of two": {1, 0}, "majority": {1, 1, 0},
		"only node hangs": {nodetest.DiskHangs}, "the other of two hangs": {0, nodetest.DiskHangs},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.InTwoSites(t, len(room), func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
				for i, m := range c.Nodes {
					m.Room.Store(room[i])
					defer m.Room.Store(0)
				}
				c.SetStatus(rota.Down, nodetest.MainSite)
				time.Sleep(nodetest.UntilAlone + 2*cluster.DefaultHeartbeat) // a follower may write nothing before the next election
				for _, m := range c.Nodes {
					m.WantAnswer("www", nodetest.StandbySite, 0)
				}
				last.WantAnswer("www", nodetest.StandbySite, 30*time.Second)
				for _, m := range c.Nodes {
					m.Room.Store(0)
				}
				last.WantAnswer("www", nodetest.StandbySite, nodetest.UntilAgreed)
				c.WantAgreement("www", nodetest.StandbySite)
			})
		})
	}
}

func TestStartWithoutLeader(t *testing.T) {
	nodetest.InTwoSites(t, 2, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		c.End()
		c.SetStatus(rota.Down, nodetest.MainSite)
		last.Start()
		time.Sleep(nodetest.UntilAlone)
		last.WantAnswer("www", nodetest.StandbySite, 0)

		if err := last.Request("POST freeze", api.FreezeRequest{Reason: "a test", Here: true}, nil); err != nil {
			t.Fatal(err)
		}
		c.SetStatus(rota.Up, nodetest.MainSite)
		c.SetStatus(rota.Down, nodetest.StandbySite)
		last.WantAnswer("www", nodetest.StandbySite, 10*time.Second)
	})
}

func TestOrdersHere(t *testing.T) {
	nodetest.InTwoSites(t, 3, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		if r, err := last.DrainMainSite("www", true); err != nil || r.Event == 0 || r.Local != nil {
			t.Fatalf("with a leader: %+v, %v", r, err)
		}
		last.CutOff() // and it does not know that yet
		if r, err := last.DrainMainSite("db", true); err != nil || r.Local == nil || r.Local.NotStored != "" || r.Answers[0].Answer[0] != nodetest.StandbySite {
			t.Fatalf("without a leader: %+v, %v", r, err)
		}
		if _, err := last.DrainMainSite("db", false); err == nil || !strings.Contains(err.Error(), "--here") {
			t.Errorf("without here: %v", err)
		}
		last.End()
		last.Start()
		last.WantAnswer("db", nodetest.StandbySite, time.Second)
		c.Nodes[0].WantAnswer("db", nodetest.MainSite, 0)

		file := filepath.Join(last.Dir, nodetest.DecisionsFile)
		if os.Remove(file) != nil || os.Mkdir(file, 0o700) != nil {
			t.Fatal("the file can still be written")
		}
		var r api.OverrideReply
		if err := last.Request("DELETE overrides?match=www.lb.test&here=true", nil, &r); err != nil || r.Local.NotStored == "" {
			t.Fatalf("without a disk: %+v, %v", r, err)
		}
		last.WantAnswer("www", nodetest.MainSite, 0)

		c.Must(os.Remove(file))
		c.Net.RepairAll()
		last.WantAnswer("db", nodetest.StandbySite, nodetest.UntilAgreed)
		c.WantAgreement("db", nodetest.StandbySite)
		c.WantAgreement("www", nodetest.MainSite)
	})
}

// An order that can no longer count must not keep the node from following the leader.
func TestOrderHereThatHasExpired(t *testing.T) {
	testhelp.Long(t)
	nodetest.InTwoSites(t, 2, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		last.CutOff()
		time.Sleep(nodetest.UntilAlone)
		if err := last.Request("POST overrides", api.OverrideRequest{Match: nodetest.MainSite, Action: "drain", Reason: "a test", For: "5s", Here: true}, nil); err != nil {
			t.Fatal(err)
		}
		last.WantAnswer("www", nodetest.StandbySite, 10*time.Second)
		c.Net.RepairAll()
		time.Sleep(nodetest.UntilAgreed)
		c.WantAgreement("www", nodetest.MainSite)
	})
}
