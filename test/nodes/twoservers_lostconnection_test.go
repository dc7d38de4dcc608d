package nodes

import (
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
)

func TestPairWithoutItsLine(t *testing.T) {
	nodetest.InPair(t, nodetest.BINDWithoutLeader, nodetest.TwoServers, func(p *nodetest.Pair) {
		p.CutLine()
		time.Sleep(30 * time.Second)
		p.Keeps(nodetest.PairIsWell, time.Minute)
		p.Says(p.B, "b cannot reach 192.0.2.1, but the other node could at")
		p.SetStatus(rota.Down, nodetest.MainSite)
		p.Gets("both=2 main=2 db=1", time.Minute)
		p.Keeps("both=2 main=2 db=1", 150*time.Second)
		p.SetStatus(rota.Up, nodetest.MainSite)
		p.Gets(nodetest.PairIsWell, 30*time.Second)
	})
}

// The main server returns without the line. Its node does not see the standby, but finds what the other one has written.
func TestPairNodeStartsWithoutItsLine(t *testing.T) {
	text := strings.Replace(nodetest.TwoServers, "failback: manual", "failback: manual, without_leader: failover", 1)
	nodetest.InPair(t, nodetest.BINDWithoutLeader, text, func(p *nodetest.Pair) {
		p.PowerOff(p.A)
		p.CutLine()
		p.Gets("both=2 main=2 db=2", nodetest.PairFailover)
		p.B.Kill() // so that it corrects nothing
		p.SetDialError(nil, nodetest.MainSite)
		p.A.Start()
		p.Gets("both=12 main=1 db=2", nodetest.PairFailover)
		p.Keeps("both=12 main=1 db=2", time.Minute)
	})
}

func TestPairExplainsAnOrderAtTheOtherNode(t *testing.T) {
	nodetest.InPair(t, nodetest.BINDWithoutLeader, nodetest.TwoServers, func(p *nodetest.Pair) {
		p.CutLine()
		time.Sleep(30 * time.Second)
		p.DrainHere(p.B, "db.example.test/"+nodetest.MainSite)
		time.Sleep(20 * time.Second)
		p.Keeps("both=12 main=1 db=2", 0)
		p.Says(p.A, "only the connection between the nodes is down")
		p.B.Kill()
		time.Sleep(3 * time.Minute) // the other node no longer writes
		p.Says(p.A, "this name can only be changed manually in bind")
	})
}

// The order is given at only one node. Neither the other node nor the next leader brings the address back.
func TestPairKeepsAnOrderHere(t *testing.T) {
	nodetest.InPair(t, nodetest.BINDWithoutLeader, nodetest.TwoServers, func(p *nodetest.Pair) {
		p.B.CutOff()
		time.Sleep(nodetest.PairFailover)
		p.DrainHere(p.B, nodetest.MainSite)
		time.Sleep(10 * time.Second)
		p.Keeps("both=2 main=2 db=2", 30*time.Second)
		p.B.Reconnect()
		p.Keeps("both=2 main=2 db=2", time.Minute)
	})
}

func TestPairSaysThatOnlyItsLineIsDown(t *testing.T) {
	nodetest.InPair(t, nodetest.BINDWithoutLeader, nodetest.TwoServers, func(p *nodetest.Pair) {
		p.CutLine()
		time.Sleep(30 * time.Second)
		for range 40 { // beyond the first wait
			for _, m := range p.Nodes {
				p.Says(m, "only the connection between the nodes is down")
				p.SaysNot(m, "fails its checks", "rota failover", "Outage of site")
			}
			time.Sleep(5 * time.Second)
		}
		p.Says(p.B, "`rota drain 192.0.2.1 --here --reason down` ends the wait")
		p.SetStatus(rota.Down, nodetest.MainSite)
		p.DrainHere(p.B, nodetest.MainSite)
		p.Gets("both=2 main=2 db=2", 10*time.Second)
	})
}
