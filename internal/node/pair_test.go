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
	pairAtBIND     = "type: rfc2136, servers: 192.0.2.53, without_leader: failover"
	pairAtProvider = "type: cloudflare, token: abcdefghijklmnopqrstuvwxyz0123456789abcd, without_leader: failover"
	pairIsWell     = "both=12 main=1 db=1"
	pairFailover   = 13 * time.Second // the measure for the checks of twoServers
)

// quickPair is a quickCluster of twoServers. It judges each write.
type quickPair struct {
	*quickCluster
	a, b        *quickNode
	aloneWrites atomic.Int64
	unreliable  atomic.Bool // writes take a second, and each third answer is lost
	writes      atomic.Int64
	vaultHeld   atomic.Bool // the service of withVault has failed over, and nobody has ordered a failback
	failsBack   atomic.Bool // a person is doing that
}

func inPair(t *testing.T, bind, text string, test func(*quickPair)) {
	testhelp.Long(t)
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		p := &quickPair{}
		newQuickCluster(t, dir, text, nil, inMode(modeRaft, 2), func(c *quickCluster) { p.quickCluster, c.bind, c.servers["bind"].write = c, bind, p.write })
		p.a, p.b = p.nodes[0], p.nodes[1]
		time.Sleep(10 * time.Second)
		p.keeps(pairIsWell, 0)
		test(p)
	})
}

func (p *quickPair) write(ctx context.Context, from *quickNode, b provider.Batch) (int, error) {
	fence, _ := provider.ParseFence(b.Fence.New)
	working := fence.Alone != "" && p.hasWorkingLeader()
	if p.unreliable.Load() {
		time.Sleep(time.Second)
	}
	n, err := p.servers["bind"].Backend.Write(context.WithoutCancel(ctx), b)
	if err != nil {
		return n, err
	}
	p.t.Logf("%s: %s writes %s, alone: %t", time.Now().Format(time.TimeOnly), from.name, p.dns(), fence.Alone != "")
	p.aloneWrites.Add(int64(rota.OneIf(fence.Alone != "")))
	if working {
		p.t.Errorf("%s writes alone beside a working leader", from.name)
	}
	if slices.ContainsFunc(b.Changes, func(c rota.Change) bool { return len(c.New.Data) == 0 }) {
		p.t.Errorf("%s empties a name: %v", from.name, b.Changes)
	}
	if vault := p.serversOf("vault"); strings.Contains(vault, "1") && p.vaultHeld.Load() {
		p.t.Errorf("%s ends a strict hold", from.name)
	} else if vault == "2" {
		p.vaultHeld.Store(!p.failsBack.Load())
	}
	if p.writes.Add(1)%3 == 0 && p.unreliable.Load() {
		return n, &provider.Reason{Code: provider.CodeServfail, Transient: true, InDoubt: true, Text: "no answer"}
	}
	return n, nil
}

// hasWorkingLeader reports whether a leader has the fence, and a majority with working disks.
func (p *quickPair) hasWorkingLeader() bool {
	m := p.leader()
	if m == nil || p.fence().Alone != "" || slices.ContainsFunc(p.nodes, func(m *quickNode) bool { return m.room.Load() != 0 }) {
		return false
	}
	n := m.running.Load()
	return n != nil && n.stalledSince().IsZero()
}

func (p *quickPair) read(k rota.Key) rota.RRset {
	have, err := p.servers["bind"].Backend.Read(context.Background(), quickZone+".", []rota.Key{k})
	if err != nil {
		p.t.Error(err)
	}
	return provider.FindRRset(have.Sets, k)
}

func (p *quickPair) fence() provider.Fence {
	f, _ := provider.ParseFence(p.read(provider.FenceKey(quickZone + "."))) // zero if there is none
	return f
}

// serversOf returns the last digits of the addresses of a service.
func (p *quickPair) serversOf(service string) string {
	return strings.ReplaceAll(strings.Join(p.read(rota.Key{Name: rota.Name(service + "." + quickZone + "."), Type: rota.TypeA}).Data, ""), "192.0.2.", "")
}

func (p *quickPair) dns() string {
	return fmt.Sprintf("both=%s main=%s db=%s", p.serversOf("both"), p.serversOf("main"), p.serversOf("db"))
}

func (p *quickPair) gets(want string, within time.Duration) {
	p.t.Helper()
	for begun := time.Now(); p.dns() != want; time.Sleep(200 * time.Millisecond) {
		if time.Since(begun) > within {
			p.t.Fatalf("after %v the DNS has %s, want %s", within, p.dns(), want)
		}
	}
}

// keeps checks that the DNS has these records, and that they do not change for some time.
func (p *quickPair) keeps(want string, lasting time.Duration) {
	p.t.Helper()
	for begun := time.Now(); p.dns() == want; time.Sleep(200 * time.Millisecond) {
		if time.Since(begun) >= lasting {
			return
		}
	}
	p.t.Fatalf("the DNS has %s, want still %s", p.dns(), want)
}

func (p *quickPair) serverOf(m *quickNode) string {
	return fmt.Sprint("192.0.2.", 1+slices.Index(p.nodes, m))
}

func (p *quickPair) powerOff(m *quickNode) {
	m.kill()
	p.setDialError(syscall.ETIMEDOUT, p.serverOf(m))
}

// cutLine lets no packet pass between the two servers. Clients and the DNS reach both.
func (p *quickPair) cutLine() {
	p.net.Partition([]string{p.a.host, p.serverOf(p.a)}, []string{p.b.host, p.serverOf(p.b)})
}

func (p *quickPair) drainHere(m *quickNode, match string) {
	p.t.Helper()
	p.must(m.request("POST overrides", api.OverrideRequest{Match: match, Action: "drain", Reason: "a test", Here: true}, nil))
}

func (p *quickPair) says(m *quickNode, texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		if all := fmt.Sprintf("%+v", m.problems()); !strings.Contains(all, text) {
			p.t.Errorf("%s does not say %q: %s", m.name, text, all)
		}
	}
}

func TestPairFailsOverInAnotherDNS(t *testing.T) {
	inPair(t, pairAtBIND, twoServers, func(p *quickPair) {
		p.powerOff(p.a)
		p.gets("both=2 main=2 db=1", pairFailover)
		p.keeps("both=2 main=2 db=1", 20*time.Second)
		p.says(p.b, "b decides alone for bind", "rota failover db.example.test --here")
		p.a.start() // without its application
		p.await("a leader takes the fence back", func() bool { return p.fence().Alone == "" })
		past := p.leader().running.Load().own.Load().publishing.recentChanges("bind", quickZone+".")
		if !slices.ContainsFunc(past, func(w publish.PastWrite) bool {
			return slices.ContainsFunc(w.Changes, func(c rota.Change) bool { return c.Key().Name == "both.example.test." && len(c.Removed()) == 1 })
		}) {
			p.t.Errorf("the change limit does not know the removal: %v", past)
		}
		p.gets("both=2 main=2 db=2", pairFailover)
		p.keeps("both=2 main=2 db=2", 20*time.Second)
		p.powerOff(p.a) // now the committed answer lacks it
		time.Sleep(pairFailover)
		p.setDialError(nil, mainSite)
		p.gets("both=12 main=1 db=2", pairFailover)
		p.a.start()
		p.keeps("both=12 main=1 db=2", 30*time.Second)
		p.powerOff(p.b)
		p.gets("both=1 main=1 db=2", pairFailover)
	})
}

func TestPairWithoutTheKeyWritesNothing(t *testing.T) {
	inPair(t, "", twoServers, func(p *quickPair) {
		p.powerOff(p.a)
		p.keeps(pairIsWell, 30*time.Second)
		if f := p.fence(); f.Permit != (provider.Permit{}) || !p.b.status().AloneSince.IsZero() {
			p.t.Errorf("b decides alone, or the fence permits it: %v", f)
		}
	})
}

func TestFrozenPairWritesNothing(t *testing.T) {
	inPair(t, pairAtBIND, twoServers, func(p *quickPair) {
		p.must(p.a.request("POST freeze", api.FreezeRequest{Reason: "a test"}, nil))
		time.Sleep(time.Second)
		p.powerOff(p.a)
		p.keeps(pairIsWell, 30*time.Second)
	})
}

func TestPairWithoutItsLine(t *testing.T) {
	inPair(t, pairAtBIND, twoServers, func(p *quickPair) {
		p.cutLine()
		time.Sleep(30 * time.Second)
		p.keeps(pairIsWell, time.Minute)
		p.says(p.b, "b cannot reach 192.0.2.1, but the other node could at")
		p.setStatus(rota.Down, mainSite)
		p.gets("both=2 main=2 db=1", time.Minute)
		p.keeps("both=2 main=2 db=1", 150*time.Second)
		p.setStatus(rota.Up, mainSite)
		p.gets(pairIsWell, 30*time.Second)
	})
}

func TestPairKeepsItsWaitsInAReload(t *testing.T) {
	inPair(t, pairAtBIND, twoServers, func(p *quickPair) {
		p.cutLine()
		time.Sleep(30 * time.Second)
		writes, n := p.aloneWrites.Load(), p.b.running.Load()
		before := n.current.Load().publishers[0]
		err := p.b.reload()
		if p.keeps(pairIsWell, 20*time.Second); n.current.Load().publishers[0] == before {
			p.t.Fatalf("the reload has made no new publisher: %v", err)
		}
		if more := p.aloneWrites.Load() - writes; more > 0 {
			p.t.Errorf("the reload has caused %d writes", more)
		}
	})
}

// The main server returns without the line. Its node does not see the standby, but finds what the other one has written.
func TestPairNodeStartsWithoutItsLine(t *testing.T) {
	text := strings.Replace(twoServers, "failback: manual", "failback: manual, without_leader: failover", 1)
	inPair(t, pairAtBIND, text, func(p *quickPair) {
		p.powerOff(p.a)
		p.cutLine()
		p.gets("both=2 main=2 db=2", pairFailover)
		p.b.kill() // so that it corrects nothing
		p.setDialError(nil, mainSite)
		p.a.start()
		p.gets("both=12 main=1 db=2", pairFailover)
		p.keeps("both=12 main=1 db=2", time.Minute)
	})
}

func TestPairExplainsAnOrderAtTheOtherNode(t *testing.T) {
	inPair(t, pairAtBIND, twoServers, func(p *quickPair) {
		p.cutLine()
		time.Sleep(30 * time.Second)
		p.drainHere(p.b, "db.example.test/"+mainSite)
		time.Sleep(20 * time.Second)
		p.keeps("both=12 main=1 db=2", 0)
		p.says(p.a, "only the connection between the nodes is down")
		p.b.kill()
		time.Sleep(3 * time.Minute) // the other node no longer writes
		p.says(p.a, "this name can only be changed manually in bind")
	})
}

// The order is given at only one node. Neither the other node nor the next leader brings the address back.
func TestPairKeepsAnOrderHere(t *testing.T) {
	inPair(t, pairAtBIND, twoServers, func(p *quickPair) {
		p.b.cutOff()
		time.Sleep(pairFailover)
		p.drainHere(p.b, mainSite)
		time.Sleep(10 * time.Second)
		p.keeps("both=2 main=2 db=2", 30*time.Second)
		p.b.reconnect()
		p.keeps("both=2 main=2 db=2", time.Minute)
	})
}

func TestPairWithAFullDisk(t *testing.T) {
	for i, name := range []string{"leader", "follower"} {
		t.Run(name, func(t *testing.T) {
			inPair(t, pairAtBIND, twoServers, func(p *quickPair) {
				p.nodes[i].room.Store(diskFull)
				defer p.nodes[i].room.Store(0)
				p.setStatus(rota.Down, mainSite)
				p.gets("both=2 main=2 db=1", pairFailover+2*time.Second)
				p.keeps("both=2 main=2 db=1", 90*time.Second)
			})
		})
	}
}

func TestThirdVoterWaitsForTheFence(t *testing.T) {
	inPair(t, pairAtBIND, twoServers, func(p *quickPair) {
		dns := p.servers["bind"]
		dns.set(func() { dns.refuses[""] = syscall.ECONNREFUSED })
		third := p.add()
		if third.join(); membership.JoinsAsSecondVoter(third.dir) {
			p.t.Error("c gets the advice for a second node")
		}
		third.start()
		if time.Sleep(70 * time.Second); third.status().Voter {
			p.t.Fatalf("c votes, and the fence is %v", p.fence())
		}
		dns.clearFaults()
		p.await("c votes", func() bool { return third.status().Voter })
		if f := p.fence(); f.Permit != (provider.Permit{}) {
			p.t.Errorf("the fence of three voters is %v", f)
		}
	})
}

func TestThirdNodeVotesInAFreeze(t *testing.T) {
	for name, freeze := range map[string]func(*quickNode) error{
		"of the cluster": func(m *quickNode) error { return m.request("POST freeze", api.FreezeRequest{Reason: "a test"}, nil) },
		"of the leader":  func(m *quickNode) error { return WriteFreeze(m.dir, NodeFreeze{Here: true}) },
	} {
		t.Run(name, func(t *testing.T) {
			inPair(t, pairAtBIND, twoServers, func(p *quickPair) {
				p.must(freeze(p.leader()))
				time.Sleep(2 * freezeEvery)
				p.setStatus(rota.Down, mainSite)
				time.Sleep(pairFailover)
				third := p.add()
				third.join()
				third.start()
				p.await("c votes", func() bool { return third.status().Voter })
				if p.keeps(pairIsWell, 0); p.fence().Permit != (provider.Permit{}) {
					p.t.Errorf("the fence of three voters is %v", p.fence())
				}
			})
		})
	}
}
