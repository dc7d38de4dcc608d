package nodes

import (
	"context"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// withNodesOnServers runs a test on nodetest.TwoServers with a strict database, whose target also decides the automatic
// names. The nodes a and b have the addresses of the servers, and a third node has a spare machine. The grace of their
// first start is over.
func withNodesOnServers(t *testing.T, nodes int, test func(*nodetest.Pair)) {
	testhelp.Long(t)
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		p := &nodetest.Pair{}
		text := strings.Replace(nodetest.TwoServers, "failback: manual", "failback: strict", 1)
		nodetest.Start(t, dir, text, nodetest.InMode(nodetest.Raft, nodes), func(c *nodetest.Cluster) {
			p.Cluster, c.BIND, c.OnlyBIND, c.Hosts = c, nodetest.BINDWithoutLeader, true, []string{nodetest.MainSite, nodetest.StandbySite}
		})
		p.A, p.B = p.Nodes[0], p.Nodes[1]
		time.Sleep(rota.StartGrace)
		p.Keeps(nodetest.PairIsWell, 0)
		test(p)
	})
}

// onlyDatabaseWaits is what the DNS has while the main server is down, and nobody has moved the database.
const onlyDatabaseWaits = "both=2 main=2 db=1"

// rebootMainServer turns the main server off, and later starts its node without its application.
func rebootMainServer(p *nodetest.Pair) {
	p.T.Helper()
	p.PowerOff(p.A)
	p.Gets(onlyDatabaseWaits, nodetest.PairFailover)
	p.Keeps(onlyDatabaseWaits, 20*time.Second)
	p.SetStatus(rota.Down, nodetest.MainSite)
	p.A.Start()
}

// setDatabaseByHand changes the record of the database as a person does with nsupdate.
func setDatabaseByHand(p *nodetest.Pair, address string) {
	old := p.Read(rota.Key{Name: "db.example.test.", Type: rota.TypeA})
	next := old
	next.Data = []string{netip.MustParseAddr(address).String()}
	fence := p.Read(provider.FenceKey(nodetest.Zone + "."))
	batch := provider.Batch{
		Zone: nodetest.Zone + ".", Changes: []rota.Change{{Old: old, New: next}}, Fence: rota.Change{Old: fence, New: fence},
	}
	_, err := p.Servers["bind"].Backend.Write(context.Background(), batch)
	p.Must(err)
}

func TestEndOfARebootMovesNoDatabase(t *testing.T) {
	startsAfter := func(d time.Duration) func(*nodetest.Pair) {
		return func(p *nodetest.Pair) {
			rebootMainServer(p)
			p.Keeps(onlyDatabaseWaits, d)
			p.SetStatus(rota.Up, nodetest.MainSite)
			p.Gets(nodetest.PairIsWell, time.Minute)
			p.Keeps(nodetest.PairIsWell, rota.StartGrace)
		}
	}
	for name, test := range map[string]func(*nodetest.Pair){
		"the application starts after 6 s":   startsAfter(6 * time.Second),
		"the application starts after 115 s": startsAfter(115 * time.Second),
		"the application never starts": func(p *nodetest.Pair) {
			rebootMainServer(p)
			p.Keeps(onlyDatabaseWaits, rota.StartGrace-2*time.Second)
			for _, m := range p.Nodes {
				p.Says(m, "its server has just started", "has the current data")
			}
			p.Gets("both=2 main=2 db=2", 5*time.Second)
		},
		"the server reboots twice": func(p *nodetest.Pair) {
			rebootMainServer(p)
			p.Keeps(onlyDatabaseWaits, 50*time.Second)
			startsAfter(time.Minute)(p) // the time in which the server is off does not count
		},
		"the server reboots again after its application has worked": func(p *nodetest.Pair) {
			startsAfter(100 * time.Second)(p)
			startsAfter(100 * time.Second)(p)
		},
		"both servers reboot, and the standby is quicker": func(p *nodetest.Pair) {
			p.PowerOff(p.A)
			p.PowerOff(p.B)
			time.Sleep(time.Minute)
			p.SetStatus(rota.Up, nodetest.StandbySite)
			p.B.Start()
			time.Sleep(20 * time.Second)
			p.SetStatus(rota.Down, nodetest.MainSite)
			p.A.Start()
			p.Gets(onlyDatabaseWaits, nodetest.PairFailover)
			p.Keeps(onlyDatabaseWaits, time.Minute)
			p.SetStatus(rota.Up, nodetest.MainSite)
			p.Gets(nodetest.PairIsWell, time.Minute)
		},
		"the other node restarts meanwhile": func(p *nodetest.Pair) {
			rebootMainServer(p)
			p.Keeps(onlyDatabaseWaits, 20*time.Second)
			p.B.End()
			p.B.Start()
			p.Keeps(onlyDatabaseWaits, time.Minute)
		},
		"a person has changed the DNS by hand": func(p *nodetest.Pair) {
			p.PowerOff(p.A)
			p.Gets(onlyDatabaseWaits, nodetest.PairFailover)
			p.PowerOff(p.B)
			setDatabaseByHand(p, nodetest.StandbySite)
			p.SetStatus(rota.Up, nodetest.StandbySite)
			p.SetStatus(rota.Down, nodetest.MainSite)
			p.A.Start()
			p.B.Start()
			p.Keeps("both=2 main=2 db=2", rota.StartGrace+time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) { withNodesOnServers(t, 2, test) })
	}
}

func TestDatabaseFailsOverInSpiteOfAStart(t *testing.T) {
	const allMoved = "both=2 main=2 db=2"
	for name, test := range map[string]func(*nodetest.Pair){
		"a person orders it": func(p *nodetest.Pair) {
			rebootMainServer(p)
			p.Keeps(onlyDatabaseWaits, 20*time.Second)
			p.Must(p.B.Request("POST failover", api.FailoverRequest{Match: "db.example.test", Reason: "a test"}, nil))
			p.Gets(allMoved, 3*time.Second)
		},
		"the other node returns": func(p *nodetest.Pair) {
			p.B.Kill()
			p.SetStatus(rota.Down, nodetest.MainSite)
			p.Gets(onlyDatabaseWaits, nodetest.PairFailover)
			p.B.Start()
			p.Gets(allMoved, nodetest.PairFailover)
		},
		"the connection returns": func(p *nodetest.Pair) {
			p.CutLine()
			p.SetStatus(rota.Down, nodetest.MainSite)
			time.Sleep(30 * time.Second)
			p.Net.RepairAll()
			p.Gets(allMoved, nodetest.PairFailover)
		},
		"the node restarts every 40 s": func(p *nodetest.Pair) {
			rebootMainServer(p)
			for range 2 {
				p.Keeps(onlyDatabaseWaits, 40*time.Second)
				p.A.Kill()
				p.A.Start()
			}
			p.Keeps(onlyDatabaseWaits, 38*time.Second)
			p.Gets(allMoved, 7*time.Second)
		},
		"the application fails after it has passed": func(p *nodetest.Pair) {
			p.A.End()
			p.A.Start()
			time.Sleep(20 * time.Second)
			p.SetStatus(rota.Down, nodetest.MainSite)
			p.Gets(allMoved, nodetest.PairFailover)
		},
	} {
		t.Run(name, func(t *testing.T) { withNodesOnServers(t, 2, test) })
	}
}

// With three nodes, a name waits only if two nodes are away. The two other nodes then outvote the starting node.
func TestStartingServerIsNotOutvoted(t *testing.T) {
	withNodesOnServers(t, 3, func(p *nodetest.Pair) {
		p.Nodes[2].Kill()
		p.PowerOff(p.A)
		p.Keeps(nodetest.PairIsWell, 30*time.Second)
		p.SetStatus(rota.Down, nodetest.MainSite)
		p.A.Start()
		p.Gets(onlyDatabaseWaits, nodetest.PairFailover)
		p.Nodes[2].Start()
		p.Keeps(onlyDatabaseWaits, 30*time.Second)
		p.A.Kill() // the start has failed
		p.Gets("both=2 main=2 db=2", nodetest.PairFailover)
	})
}
