package nodes

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/kube/kubetest"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// pairDispute is the measure for a closed server, with the checks of nodetest.TwoServers.
const pairDispute = nodetest.PairFailover + 3*time.Second

func TestPairWithKeepWritesNothing(t *testing.T) {
	nodetest.InPair(t, nodetest.BINDOnlyByLeader, nodetest.TwoServers, func(p *nodetest.Pair) {
		p.PowerOff(p.A)
		p.Keeps(nodetest.PairIsWell, 30*time.Second)
		if f := p.Fence(); f.Permit != (provider.Permit{}) || !p.B.Status().AloneSince.IsZero() {
			p.T.Errorf("b decides alone, or the fence permits it: %v", f)
		}
	})
}

func TestFrozenPairWritesNothing(t *testing.T) {
	nodetest.InPair(t, nodetest.BINDWithoutLeader, nodetest.TwoServers, func(p *nodetest.Pair) {
		p.Must(p.A.Request("POST freeze", api.FreezeRequest{Reason: "a test"}, nil))
		time.Sleep(time.Second)
		p.PowerOff(p.A)
		p.Keeps(nodetest.PairIsWell, 30*time.Second)
	})
}

func TestPairWithAFullDisk(t *testing.T) {
	for i, name := range []string{"leader", "follower"} {
		t.Run(name, func(t *testing.T) {
			nodetest.InPair(t, nodetest.BINDWithoutLeader, nodetest.TwoServers, func(p *nodetest.Pair) {
				p.Nodes[i].Room.Store(nodetest.DiskFull)
				defer p.Nodes[i].Room.Store(0)
				p.SetStatus(rota.Down, nodetest.MainSite)
				p.Gets("both=2 main=2 db=1", nodetest.PairFailover+2*time.Second)
				p.Keeps("both=2 main=2 db=1", 90*time.Second)
			})
		})
	}
}

func TestClosedApplicationLosesItsClients(t *testing.T) {
	nodetest.InPair(t, nodetest.BINDWithoutLeader, nodetest.TwoServers, func(p *nodetest.Pair) {
		p.CloseApplication(p.A)
		p.Gets("both=2 main=2 db=1", pairDispute)
		p.Keeps("both=2 main=2 db=1", 30*time.Second)
		for _, m := range p.Nodes {
			p.Says(m, "192.0.2.1 is down for b but up for other nodes")
		}
		p.A.Kill() // the next leader must not write the address back
		p.A.Start()
		p.Keeps("both=2 main=2 db=1", time.Minute)
		p.OpenApplication(p.A)
		p.Gets(nodetest.PairIsWell, time.Minute)
		p.SaysNot(p.A, "is down for b")
	})
}

// A node that is cut off finds the main server down, and still reaches the DNS.
func TestOnlyOneOfTwoVotersWritesAlone(t *testing.T) {
	nodetest.InModes(t, "three lease", nodetest.FaultsText, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		if c.Mode == nodetest.Lease {
			c.ConnectAPIServer(kubetest.Refused)
		} else {
			last.CutOff()
		}
		c.SetStatus(rota.Down, last.Name+" "+nodetest.MainSite)
		time.Sleep(nodetest.FailoverWithoutLeader)
		last.WantAnswer("www", nodetest.StandbySite, 0) // in its own name server
		dns := nodetest.Pair{Cluster: c}
		for range 60 {
			if servers, fence := dns.ServersOf("www"), dns.Fence(); servers != "1" || fence.Permit != (provider.Permit{}) {
				t.Fatalf("the DNS has the servers %s, and the fence %v", servers, fence)
			}
			time.Sleep(time.Second)
		}
	})
}
