package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// twoServers has node a on the server 192.0.2.1, and node b on 192.0.2.2. Neither has a name server.
const twoServers = `defaults: {interval: 2s, timeout: 1s, fall: 2, rise: 1}
safety: {min_hold: 10s}
services:
  both.example.test: {endpoints: [192.0.2.1, 192.0.2.2], check: "tcp://{}:80", publish: bind}
  main.example.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: "tcp://{}:80", publish: bind}
  db.example.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: "tcp://{}:80", publish: bind, policy: {failback: manual}}
`

const (
	pairAtProvider = "type: cloudflare, token: abcdefghijklmnopqrstuvwxyz0123456789abcd, without_leader: failover"
	pairIsWell     = "both=12 main=1 db=1"
	pairFailover   = 13 * time.Second // the measure for the checks of twoServers
)

// serverPair is a cluster of twoServers. It judges each write.
type serverPair struct {
	*nodetest.Cluster
	a, b        *nodetest.Node
	aloneWrites atomic.Int64
	unreliable  atomic.Bool // writes take a second, and each third answer is lost
	writes      atomic.Int64
	vaultHeld   atomic.Bool // the service of withVault has failed over, and nobody has ordered a failback
	failsBack   atomic.Bool // a person is doing that
}

func inPair(t *testing.T, bind, text string, test func(*serverPair)) {
	testhelp.Long(t)
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		p := &serverPair{}
		nodetest.Start(t, dir, text, nodetest.InMode(nodetest.Raft, 2), func(c *nodetest.Cluster) { p.Cluster, c.BIND, c.Servers["bind"].OnWrite = c, bind, p.write })
		p.a, p.b = p.Nodes[0], p.Nodes[1]
		time.Sleep(10 * time.Second)
		p.keeps(pairIsWell, 0)
		test(p)
	})
}

func (p *serverPair) write(ctx context.Context, from *nodetest.Node, b provider.Batch) (int, error) {
	fence, _ := provider.ParseFence(b.Fence.New)
	working := fence.Alone != "" && p.hasWorkingLeader()
	if p.unreliable.Load() {
		time.Sleep(time.Second)
	}
	n, err := p.Servers["bind"].Backend.Write(context.WithoutCancel(ctx), b)
	if err != nil {
		return n, err
	}
	p.T.Logf("%s: %s writes %s, alone: %t", time.Now().Format(time.TimeOnly), from.Name, p.dns(), fence.Alone != "")
	p.aloneWrites.Add(int64(rota.OneIf(fence.Alone != "")))
	if working {
		p.T.Errorf("%s writes alone beside a working leader", from.Name)
	}
	if slices.ContainsFunc(b.Changes, func(c rota.Change) bool { return len(c.New.Data) == 0 }) {
		p.T.Errorf("%s empties a name: %v", from.Name, b.Changes)
	}
	if vault := p.serversOf("vault"); strings.Contains(vault, "1") && p.vaultHeld.Load() {
		p.T.Errorf("%s ends a strict hold", from.Name)
	} else if vault == "2" {
		p.vaultHeld.Store(!p.failsBack.Load())
	}
	if p.writes.Add(1)%3 == 0 && p.unreliable.Load() {
		return n, &provider.Reason{Code: provider.CodeServfail, Transient: true, InDoubt: true, Text: "no answer"}
	}
	return n, nil
}

// hasWorkingLeader reports whether a leader has the fence, and a majority with working disks.
func (p *serverPair) hasWorkingLeader() bool {
	m := p.Leader()
	if m == nil || p.fence().Alone != "" || slices.ContainsFunc(p.Nodes, func(m *nodetest.Node) bool { return m.Room.Load() != 0 }) {
		return false
	}
	return m.IsRunning() && inside(m).stalledSince().IsZero()
}

func (p *serverPair) read(k rota.Key) rota.RRset {
	have, err := p.Servers["bind"].Backend.Read(context.Background(), nodetest.Zone+".", []rota.Key{k})
	if err != nil {
		p.T.Error(err)
	}
	return provider.FindRRset(have.Sets, k)
}

func (p *serverPair) fence() provider.Fence {
	f, _ := provider.ParseFence(p.read(provider.FenceKey(nodetest.Zone + "."))) // zero if there is none
	return f
}

// serversOf returns the last digits of the addresses of a service.
func (p *serverPair) serversOf(service string) string {
	return strings.ReplaceAll(strings.Join(p.read(rota.Key{Name: rota.Name(service + "." + nodetest.Zone + "."), Type: rota.TypeA}).Data, ""), "192.0.2.", "")
}

func (p *serverPair) dns() string {
	return fmt.Sprintf("both=%s main=%s db=%s", p.serversOf("both"), p.serversOf("main"), p.serversOf("db"))
}

func (p *serverPair) gets(want string, within time.Duration) {
	p.T.Helper()
	for begun := time.Now(); p.dns() != want; time.Sleep(200 * time.Millisecond) {
		if time.Since(begun) > within {
			p.T.Fatalf("after %v the DNS has %s, want %s", within, p.dns(), want)
		}
	}
}

// keeps checks that the DNS has these records, and that they do not change for some time.
func (p *serverPair) keeps(want string, lasting time.Duration) {
	p.T.Helper()
	for begun := time.Now(); p.dns() == want; time.Sleep(200 * time.Millisecond) {
		if time.Since(begun) >= lasting {
			return
		}
	}
	p.T.Fatalf("the DNS has %s, want still %s", p.dns(), want)
}

func (p *serverPair) serverOf(m *nodetest.Node) string {
	return fmt.Sprint("192.0.2.", 1+slices.Index(p.Nodes, m))
}

func (p *serverPair) powerOff(m *nodetest.Node) {
	m.Kill()
	p.SetDialError(syscall.ETIMEDOUT, p.serverOf(m))
}

// cutLine lets no packet pass between the two servers. Clients and the DNS reach both.
func (p *serverPair) cutLine() {
	p.Net.Partition([]string{p.a.Host, p.serverOf(p.a)}, []string{p.b.Host, p.serverOf(p.b)})
}

func (p *serverPair) drainHere(m *nodetest.Node, match string) {
	p.T.Helper()
	p.Must(m.Request("POST overrides", api.OverrideRequest{Match: match, Action: "drain", Reason: "a test", Here: true}, nil))
}

func (p *serverPair) says(m *nodetest.Node, texts ...string) {
	p.T.Helper()
	for _, text := range texts {
		if all := fmt.Sprintf("%+v", m.Problems()); !strings.Contains(all, text) {
			p.T.Errorf("%s does not say %q: %s", m.Name, text, all)
		}
	}
}

func TestPairFailsOverInAnotherDNS(t *testing.T) {
	inPair(t, nodetest.BINDWithoutLeader, twoServers, func(p *serverPair) {
		p.powerOff(p.a)
		p.gets("both=2 main=2 db=1", pairFailover)
		p.keeps("both=2 main=2 db=1", 20*time.Second)
		p.says(p.b, "b decides alone for bind", "rota failover db.example.test --here")
		p.a.Start() // without its application
		p.Await("a leader takes the fence back", func() bool { return p.fence().Alone == "" })
		past := inside(p.Leader()).own.Load().publishing.recentChanges("bind", nodetest.Zone+".")
		if !slices.ContainsFunc(past, func(w publish.PastWrite) bool {
			return slices.ContainsFunc(w.Changes, func(c rota.Change) bool { return c.Key().Name == "both.example.test." && len(c.Removed()) == 1 })
		}) {
			p.T.Errorf("the change limit does not know the removal: %v", past)
		}
		p.gets("both=2 main=2 db=2", pairFailover)
		p.keeps("both=2 main=2 db=2", 20*time.Second)
		p.powerOff(p.a) // now the committed answer lacks it
		time.Sleep(pairFailover)
		p.SetDialError(nil, nodetest.MainSite)
		p.gets("both=12 main=1 db=2", pairFailover)
		p.a.Start()
		p.keeps("both=12 main=1 db=2", 30*time.Second)
		p.powerOff(p.b)
		p.gets("both=1 main=1 db=2", pairFailover)
	})
}

func TestPairWithoutTheKeyWritesNothing(t *testing.T) {
	inPair(t, "", twoServers, func(p *serverPair) {
		p.powerOff(p.a)
		p.keeps(pairIsWell, 30*time.Second)
		if f := p.fence(); f.Permit != (provider.Permit{}) || !p.b.Status().AloneSince.IsZero() {
			p.T.Errorf("b decides alone, or the fence permits it: %v", f)
		}
	})
}

func TestFrozenPairWritesNothing(t *testing.T) {
	inPair(t, nodetest.BINDWithoutLeader, twoServers, func(p *serverPair) {
		p.Must(p.a.Request("POST freeze", api.FreezeRequest{Reason: "a test"}, nil))
		time.Sleep(time.Second)
		p.powerOff(p.a)
		p.keeps(pairIsWell, 30*time.Second)
	})
}

func TestPairWithoutItsLine(t *testing.T) {
	inPair(t, nodetest.BINDWithoutLeader, twoServers, func(p *serverPair) {
		p.cutLine()
		time.Sleep(30 * time.Second)
		p.keeps(pairIsWell, time.Minute)
		p.says(p.b, "b cannot reach 192.0.2.1, but the other node could at")
		p.SetStatus(rota.Down, nodetest.MainSite)
		p.gets("both=2 main=2 db=1", time.Minute)
		p.keeps("both=2 main=2 db=1", 150*time.Second)
		p.SetStatus(rota.Up, nodetest.MainSite)
		p.gets(pairIsWell, 30*time.Second)
	})
}

func TestPairKeepsItsWaitsInAReload(t *testing.T) {
	inPair(t, nodetest.BINDWithoutLeader, twoServers, func(p *serverPair) {
		p.cutLine()
		time.Sleep(30 * time.Second)
		writes, n := p.aloneWrites.Load(), inside(p.b)
		before := n.current.Load().publishers[0]
		err := p.b.Reload()
		if p.keeps(pairIsWell, 20*time.Second); n.current.Load().publishers[0] == before {
			p.T.Fatalf("the reload has made no new publisher: %v", err)
		}
		if more := p.aloneWrites.Load() - writes; more > 0 {
			p.T.Errorf("the reload has caused %d writes", more)
		}
	})
}

// The main server returns without the line. Its node does not see the standby, but finds what the other one has written.
func TestPairNodeStartsWithoutItsLine(t *testing.T) {
	text := strings.Replace(twoServers, "failback: manual", "failback: manual, without_leader: failover", 1)
	inPair(t, nodetest.BINDWithoutLeader, text, func(p *serverPair) {
		p.powerOff(p.a)
		p.cutLine()
		p.gets("both=2 main=2 db=2", pairFailover)
		p.b.Kill() // so that it corrects nothing
		p.SetDialError(nil, nodetest.MainSite)
		p.a.Start()
		p.gets("both=12 main=1 db=2", pairFailover)
		p.keeps("both=12 main=1 db=2", time.Minute)
	})
}

func TestPairExplainsAnOrderAtTheOtherNode(t *testing.T) {
	inPair(t, nodetest.BINDWithoutLeader, twoServers, func(p *serverPair) {
		p.cutLine()
		time.Sleep(30 * time.Second)
		p.drainHere(p.b, "db.example.test/"+nodetest.MainSite)
		time.Sleep(20 * time.Second)
		p.keeps("both=12 main=1 db=2", 0)
		p.says(p.a, "only the connection between the nodes is down")
		p.b.Kill()
		time.Sleep(3 * time.Minute) // the other node no longer writes
		p.says(p.a, "this name can only be changed manually in bind")
	})
}

// The order is given at only one node. Neither the other node nor the next leader brings the address back.
func TestPairKeepsAnOrderHere(t *testing.T) {
	inPair(t, nodetest.BINDWithoutLeader, twoServers, func(p *serverPair) {
		p.b.CutOff()
		time.Sleep(pairFailover)
		p.drainHere(p.b, nodetest.MainSite)
		time.Sleep(10 * time.Second)
		p.keeps("both=2 main=2 db=2", 30*time.Second)
		p.b.Reconnect()
		p.keeps("both=2 main=2 db=2", time.Minute)
	})
}

func TestPairWithAFullDisk(t *testing.T) {
	for i, name := range []string{"leader", "follower"} {
		t.Run(name, func(t *testing.T) {
			inPair(t, nodetest.BINDWithoutLeader, twoServers, func(p *serverPair) {
				p.Nodes[i].Room.Store(nodetest.DiskFull)
				defer p.Nodes[i].Room.Store(0)
				p.SetStatus(rota.Down, nodetest.MainSite)
				p.gets("both=2 main=2 db=1", pairFailover+2*time.Second)
				p.keeps("both=2 main=2 db=1", 90*time.Second)
			})
		})
	}
}

func TestThirdVoterWaitsForTheFence(t *testing.T) {
	inPair(t, nodetest.BINDWithoutLeader, twoServers, func(p *serverPair) {
		dns := p.Servers["bind"]
		dns.Set(func() { dns.Refuses[""] = syscall.ECONNREFUSED })
		third := p.Add()
		if third.Join(); membership.JoinsAsSecondVoter(third.Dir) {
			p.T.Error("c gets the advice for a second node")
		}
		third.Start()
		if time.Sleep(70 * time.Second); third.Status().Voter {
			p.T.Fatalf("c votes, and the fence is %v", p.fence())
		}
		dns.ClearFaults()
		p.Await("c votes", func() bool { return third.Status().Voter })
		if f := p.fence(); f.Permit != (provider.Permit{}) {
			p.T.Errorf("the fence of three voters is %v", f)
		}
	})
}

func TestThirdNodeVotesInAFreeze(t *testing.T) {
	for name, freeze := range map[string]func(*nodetest.Node) error{
		"of the cluster": func(m *nodetest.Node) error {
			return m.Request("POST freeze", api.FreezeRequest{Reason: "a test"}, nil)
		},
		"of the leader": func(m *nodetest.Node) error { return WriteFreeze(m.Dir, NodeFreeze{Here: true}) },
	} {
		t.Run(name, func(t *testing.T) {
			inPair(t, nodetest.BINDWithoutLeader, twoServers, func(p *serverPair) {
				p.Must(freeze(p.Leader()))
				time.Sleep(2 * freezeEvery)
				p.SetStatus(rota.Down, nodetest.MainSite)
				time.Sleep(pairFailover)
				third := p.Add()
				third.Join()
				third.Start()
				p.Await("c votes", func() bool { return third.Status().Voter })
				if p.keeps(pairIsWell, 0); p.fence().Permit != (provider.Permit{}) {
					p.T.Errorf("the fence of three voters is %v", p.fence())
				}
			})
		})
	}
}
