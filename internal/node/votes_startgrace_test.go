package node

import (
	"context"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// withNodesOnServers runs a test on twoServers with a strict database, whose target also decides the automatic names. The
// nodes a and b have the addresses of the servers, and a third node has a spare machine. The grace of their first start
// is over.
func withNodesOnServers(t *testing.T, nodes int, test func(*serverPair)) {
	testhelp.Long(t)
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		p := &serverPair{}
		text := strings.Replace(twoServers, "failback: manual", "failback: strict", 1)
		nodetest.Start(t, dir, text, nodetest.InMode(nodetest.Raft, nodes), func(c *nodetest.Cluster) {
			p.Cluster, c.BIND, c.OnlyBIND, c.Hosts = c, nodetest.BINDWithoutLeader, true, []string{nodetest.MainSite, nodetest.StandbySite}
		})
		p.a, p.b = p.Nodes[0], p.Nodes[1]
		time.Sleep(rota.StartGrace)
		p.keeps(pairIsWell, 0)
		test(p)
	})
}

// onlyDatabaseWaits is what the DNS has while the main server is down, and nobody has moved the database.
const onlyDatabaseWaits = "both=2 main=2 db=1"

// rebootMainServer turns the main server off, and later starts its node without its application.
func (p *serverPair) rebootMainServer() {
	p.T.Helper()
	p.powerOff(p.a)
	p.gets(onlyDatabaseWaits, pairFailover)
	p.keeps(onlyDatabaseWaits, 20*time.Second)
	p.SetStatus(rota.Down, nodetest.MainSite)
	p.a.Start()
}

// setDatabaseByHand changes the record of the database as a person does with nsupdate.
func (p *serverPair) setDatabaseByHand(address string) {
	old := p.read(rota.Key{Name: "db.example.test.", Type: rota.TypeA})
	next := old
	next.Data = []string{netip.MustParseAddr(address).String()}
	fence := p.read(provider.FenceKey(nodetest.Zone + "."))
	batch := provider.Batch{
		Zone: nodetest.Zone + ".", Changes: []rota.Change{{Old: old, New: next}}, Fence: rota.Change{Old: fence, New: fence},
	}
	_, err := p.Servers["bind"].Backend.Write(context.Background(), batch)
	p.Must(err)
}

func TestEndOfARebootMovesNoDatabase(t *testing.T) {
	startsAfter := func(d time.Duration) func(*serverPair) {
		return func(p *serverPair) {
			p.rebootMainServer()
			p.keeps(onlyDatabaseWaits, d)
			p.SetStatus(rota.Up, nodetest.MainSite)
			p.gets(pairIsWell, time.Minute)
			p.keeps(pairIsWell, rota.StartGrace)
		}
	}
	for name, test := range map[string]func(*serverPair){
		"the application starts after 6 s":   startsAfter(6 * time.Second),
		"the application starts after 115 s": startsAfter(115 * time.Second),
		"the application never starts": func(p *serverPair) {
			p.rebootMainServer()
			p.keeps(onlyDatabaseWaits, rota.StartGrace-2*time.Second)
			for _, m := range p.Nodes {
				p.says(m, "its server has just started", "has the current data")
			}
			p.gets("both=2 main=2 db=2", 5*time.Second)
		},
		"the server reboots twice": func(p *serverPair) {
			p.rebootMainServer()
			p.keeps(onlyDatabaseWaits, 50*time.Second)
			startsAfter(time.Minute)(p) // the time in which the server is off does not count
		},
		"the server reboots again after its application has worked": func(p *serverPair) {
			startsAfter(100 * time.Second)(p)
			startsAfter(100 * time.Second)(p)
		},
		"both servers reboot, and the standby is quicker": func(p *serverPair) {
			p.powerOff(p.a)
			p.powerOff(p.b)
			time.Sleep(time.Minute)
			p.SetStatus(rota.Up, nodetest.StandbySite)
			p.b.Start()
			time.Sleep(20 * time.Second)
			p.SetStatus(rota.Down, nodetest.MainSite)
			p.a.Start()
			p.gets(onlyDatabaseWaits, pairFailover)
			p.keeps(onlyDatabaseWaits, time.Minute)
			p.SetStatus(rota.Up, nodetest.MainSite)
			p.gets(pairIsWell, time.Minute)
		},
		"the other node restarts meanwhile": func(p *serverPair) {
			p.rebootMainServer()
			p.keeps(onlyDatabaseWaits, 20*time.Second)
			p.b.End()
			p.b.Start()
			p.keeps(onlyDatabaseWaits, time.Minute)
		},
		"a person has changed the DNS by hand": func(p *serverPair) {
			p.powerOff(p.a)
			p.gets(onlyDatabaseWaits, pairFailover)
			p.powerOff(p.b)
			p.setDatabaseByHand(nodetest.StandbySite)
			p.SetStatus(rota.Up, nodetest.StandbySite)
			p.SetStatus(rota.Down, nodetest.MainSite)
			p.a.Start()
			p.b.Start()
			p.keeps("both=2 main=2 db=2", rota.StartGrace+time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) { withNodesOnServers(t, 2, test) })
	}
}

func TestDatabaseFailsOverInSpiteOfAStart(t *testing.T) {
	const allMoved = "both=2 main=2 db=2"
	for name, test := range map[string]func(*serverPair){
		"a person orders it": func(p *serverPair) {
			p.rebootMainServer()
			p.keeps(onlyDatabaseWaits, 20*time.Second)
			p.Must(p.b.Request("POST failover", api.FailoverRequest{Match: "db.example.test", Reason: "a test"}, nil))
			p.gets(allMoved, 3*time.Second)
		},
		"the other node returns": func(p *serverPair) {
			p.b.Kill()
			p.SetStatus(rota.Down, nodetest.MainSite)
			p.gets(onlyDatabaseWaits, pairFailover)
			p.b.Start()
			p.gets(allMoved, pairFailover)
		},
		"the connection returns": func(p *serverPair) {
			p.cutLine()
			p.SetStatus(rota.Down, nodetest.MainSite)
			time.Sleep(30 * time.Second)
			p.Net.RepairAll()
			p.gets(allMoved, pairFailover)
		},
		"the node restarts every 40 s": func(p *serverPair) {
			p.rebootMainServer()
			for range 2 {
				p.keeps(onlyDatabaseWaits, 40*time.Second)
				p.a.Kill()
				p.a.Start()
			}
			p.keeps(onlyDatabaseWaits, 38*time.Second)
			p.gets(allMoved, 7*time.Second)
		},
		"the application fails after it has passed": func(p *serverPair) {
			p.a.End()
			p.a.Start()
			time.Sleep(20 * time.Second)
			p.SetStatus(rota.Down, nodetest.MainSite)
			p.gets(allMoved, pairFailover)
		},
	} {
		t.Run(name, func(t *testing.T) { withNodesOnServers(t, 2, test) })
	}
}

// With three nodes, a name waits only if two nodes are away. The two other nodes then outvote the starting node.
func TestStartingServerIsNotOutvoted(t *testing.T) {
	withNodesOnServers(t, 3, func(p *serverPair) {
		p.Nodes[2].Kill()
		p.powerOff(p.a)
		p.keeps(pairIsWell, 30*time.Second)
		p.SetStatus(rota.Down, nodetest.MainSite)
		p.a.Start()
		p.gets(onlyDatabaseWaits, pairFailover)
		p.Nodes[2].Start()
		p.keeps(onlyDatabaseWaits, 30*time.Second)
		p.a.Kill() // the start has failed
		p.gets("both=2 main=2 db=2", pairFailover)
	})
}

// Two checks of one machine each have their own two minutes. The first check has used them up.
func TestGraceOfEachCheck(t *testing.T) {
	const address = "192.0.2.20"
	for name, c := range map[string]struct {
		file            string // empty: the first check has no time left
		isReplica       bool   // the failure of the first check already counts
		secondHasPassed bool
		want            bool
	}{
		"the second check still waits":             {want: true},
		"the second check has passed":              {secondHasPassed: true},
		"a replica beside a check that has passed": {isReplica: true, secondHasPassed: true, want: true},
		"a damaged file":                           {file: "{", secondHasPassed: true, want: true},
	} {
		t.Run(name, func(t *testing.T) {
			x := statustest.Newest(t)
			first := rota.Target{ID: statustest.Verdict(address, rota.Up, "").Target, Address: netip.MustParseAddr(address)}
			second := rota.Target{ID: "second", Address: first.Address}
			if c.isReplica {
				x.FailAll(time.Minute, address)
			}
			g := &startGrace{log: slog.New(slog.DiscardHandler), path: filepath.Join(t.TempDir(), startGraceFile)}
			g.store(usedGrace{first.ID: rota.StartGrace})
			if c.file != "" {
				if err := os.WriteFile(g.path, []byte(c.file), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			g.read()
			g.targets, g.passed[second.ID] = []rota.Target{first, second}, c.secondHasPassed
			if got := len(g.startingAddresses(x.State(), 10*time.Second)) > 0; got != c.want {
				t.Errorf("the machine is starting: %v", got)
			}
		})
	}
}
