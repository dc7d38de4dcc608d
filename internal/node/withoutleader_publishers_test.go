package node

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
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

// pairDispute is the measure for a closed server, with the checks of twoServers.
const pairDispute = pairFailover + 3*time.Second

// closeApplication lets only the node on a server reach the application there.
func (p *serverPair) closeApplication(m *nodetest.Node) {
	p.SetDialError(syscall.ETIMEDOUT, m.Others()[0].Name+" "+p.serverOf(m))
}

func (p *serverPair) openApplication(m *nodetest.Node) {
	p.SetDialError(nil, m.Others()[0].Name+" "+p.serverOf(m))
}

func (p *serverPair) saysNot(m *nodetest.Node, texts ...string) {
	p.T.Helper()
	for _, text := range texts {
		if all := fmt.Sprintf("%+v", m.Problems()); strings.Contains(all, text) {
			p.T.Errorf("%s says %q: %s", m.Name, text, all)
		}
	}
}

func TestClosedApplicationLosesItsClients(t *testing.T) {
	inPair(t, nodetest.BINDWithoutLeader, twoServers, func(p *serverPair) {
		p.closeApplication(p.a)
		p.gets("both=2 main=2 db=1", pairDispute)
		p.keeps("both=2 main=2 db=1", 30*time.Second)
		for _, m := range p.Nodes {
			p.says(m, "192.0.2.1 is down for b but up for other nodes")
		}
		p.a.Kill() // the next leader must not write the address back
		p.a.Start()
		p.keeps("both=2 main=2 db=1", time.Minute)
		p.openApplication(p.a)
		p.gets(pairIsWell, time.Minute)
		p.saysNot(p.a, "is down for b")
	})
}

func TestClosedServerDoesNotWriteItselfBack(t *testing.T) {
	inPair(t, nodetest.BINDWithoutLeader, twoServers, func(p *serverPair) {
		p.closeApplication(p.a)
		p.a.BlockIncoming()
		p.gets("both=2 main=2 db=1", time.Minute)
		p.keeps("both=2 main=2 db=1", 5*time.Minute)
		p.Net.RepairAll() // only the port of the cluster
		p.keeps("both=2 main=2 db=1", 2*time.Minute)
		p.openApplication(p.a)
		p.gets(pairIsWell, time.Minute)
	})
}

func TestPairSaysThatOnlyItsLineIsDown(t *testing.T) {
	inPair(t, nodetest.BINDWithoutLeader, twoServers, func(p *serverPair) {
		p.cutLine()
		time.Sleep(30 * time.Second)
		for range 40 { // beyond the first wait
			for _, m := range p.Nodes {
				p.says(m, "only the connection between the nodes is down")
				p.saysNot(m, "fails its checks", "rota failover", "Outage of site")
			}
			time.Sleep(5 * time.Second)
		}
		p.says(p.b, "`rota drain 192.0.2.1 --here --reason down` ends the wait")
		p.SetStatus(rota.Down, nodetest.MainSite)
		p.drainHere(p.b, nodetest.MainSite)
		p.gets("both=2 main=2 db=2", 10*time.Second)
	})
}

func TestStandbyOfADatabaseFails(t *testing.T) {
	failStandby := func(p *serverPair) {
		p.SetStatus(rota.Down, nodetest.MainSite)
		p.gets("both=2 main=2 db=2", pairFailover)
		p.SetStatus(rota.Up, nodetest.MainSite)
		p.gets("both=12 main=1 db=2", time.Minute)
		p.SetStatus(rota.Down, nodetest.StandbySite)
	}
	failBack := func(p *serverPair) {
		p.Must(p.b.Request("POST failback", api.FailbackRequest{Services: []string{"db.example.test"}}, nil))
		p.gets(pairIsWell, 5*time.Second)
	}
	t.Run("strict", func(t *testing.T) {
		inPair(t, nodetest.BINDWithoutLeader, strings.Replace(twoServers, "failback: manual", "failback: strict", 1), func(p *serverPair) {
			failStandby(p)
			p.gets("both=1 main=1 db=2", pairFailover)
			p.keeps("both=1 main=1 db=2", time.Minute)
			p.says(p.a, "failback: strict keeps clients from the former main server", "only if the former main server has the current data")
			p.saysNot(p.a, "fail_open_below")
			p.SetStatus(rota.Up, nodetest.StandbySite)
			p.gets("both=12 main=1 db=2", time.Minute)
			time.Sleep(time.Minute)
			p.says(p.a, "which is safe only if the former main server has the current data")
			p.saysNot(p.a, "names the setting that prevents the failover")
			failBack(p)
		})
	})
	t.Run("manual", func(t *testing.T) {
		const ended = "the manual failback has ended without a person"
		inPair(t, nodetest.BINDWithoutLeader, twoServers, func(p *serverPair) {
			failStandby(p)
			p.gets("both=1 main=1 db=1", pairFailover)
			p.SetStatus(rota.Up, nodetest.StandbySite)
			time.Sleep(2 * time.Minute)
			p.says(p.b, ended)
			var incidents any
			p.Must(p.a.Request("GET incidents", nil, &incidents))
			if !strings.Contains(fmt.Sprint(incidents), ended) {
				t.Errorf("no incident says %q: %v", ended, incidents)
			}
			failBack(p)
			time.Sleep(time.Second)
			p.saysNot(p.b, ended)
		})
	})
}

// withVault adds a service whose strict hold a node may begin alone.
const withVault = twoServers + `  vault.example.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: "tcp://{}:80", publish: bind,
    policy: {failback: strict, without_leader: failover}}
`

// TestRandomFaultsOfAPair lets the servers, applications, nodes, disks and lines of twoServers fail. Odd seeds have a slow provider that loses answers, and
// with each third one another node joins. serverPair.write judges each write.
func TestRandomFaultsOfAPair(t *testing.T) {
	testhelp.NoRace(t)
	testhelp.Long(t)
	for i := range uint64(cmp.Or(*nodetest.Seeds, testhelp.Size(3, 12))) {
		seed := *nodetest.FirstSeed + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inPair(t, []string{nodetest.BINDWithoutLeader, pairAtProvider}[seed%2], withVault, func(p *serverPair) {
				r := rand.New(rand.NewPCG(seed, 0))
				p.unreliable.Store(seed%2 == 1)
				p.closedRound(rand.New(rand.NewPCG(seed, 1)))
				for round := range 3 {
					p.failBackVault()
					if round == 2 && seed%3 == 0 {
						third := p.Add()
						third.Join()
						third.Start()
						time.Sleep(time.Duration(r.IntN(2500)) * time.Millisecond)
					}
					p.faultRound(r)
				}
			})
		})
	}
}

// faultRound lets one server have faults, so that clients need the other one, and repairs them.
func (p *serverPair) faultRound(r *rand.Rand) {
	i := r.IntN(2)
	m, other := p.Nodes[i], p.Nodes[1-i]
	dead, limit := false, 30*time.Second
	faults := []struct {
		name string
		do   func()
	}{
		{"the line fails", func() { p.cutLine(); limit = 5 * time.Minute }}, // the second wait
		{"it loses power", func() { p.powerOff(m); dead = true }},
		{"its application dies", func() { p.SetStatus(rota.Down, p.serverOf(m)); dead = true }},
		{"it loses its uplink", func() { m.LoseUplink(p.serverOf(m)); p.Net.Isolate(p.serverOf(m), m.Host); dead = true }},
		{"its node is cut off", m.CutOff},
		{"its node takes no connections", m.BlockIncoming},
		{"its node dies", m.Kill},
		{"its disk fills", func() { m.Room.Store(nodetest.DiskFull) }},
		{"the other node restarts", func() { other.Kill(); other.Start() }},
	}
	for n := range 2 + r.IntN(2) {
		f := faults[r.IntN(len(faults))]
		if n == 0 && r.IntN(3) == 0 {
			f = faults[0]
		}
		p.T.Logf("%s: %s: %s", time.Now().Format(time.TimeOnly), m.Name, f.name)
		f.do()
		time.Sleep(time.Duration(r.IntN(25_000)) * time.Millisecond)
	}
	// During a promotion the fence permits nothing, so only the writes are judged.
	if left := fmt.Sprintf("both=%d main=%[1]d ", 2-i); dead && len(p.Nodes) == 2 {
		p.settlesOn(left, limit)
		// Behind a lost uplink the application has still worked, and its own node needs the time for a probe to learn otherwise.
		p.SetStatus(rota.Down, p.serverOf(m))
		time.Sleep(5 * time.Second)
		p.repair(m, rota.Down)
		p.settlesOn(left, 0)
	}
	p.repair(m, rota.Up)
	p.settlesOn("both=12 main=1 ", 3*time.Minute)
	p.Await("a leader has the fence, and all nodes vote", func() bool {
		return p.fence().Alone == "" && p.Leader() != nil && p.Leader().Status().Voters == len(p.Nodes)
	})
}

// closedRound closes one application from outside, while rota has faults that let each node still probe the other server.
func (p *serverPair) closedRound(r *rand.Rand) {
	i := r.IntN(2)
	m, other := p.Nodes[i], p.Nodes[1-i]
	faults := []struct {
		name string
		do   func()
	}{
		{"nothing else fails", func() {}},
		{"its node takes no connections", m.BlockIncoming},
		{"its node is cut off", m.CutOff},
		{"its node restarts", func() { m.Kill(); m.Start() }},
		{"the other node restarts", func() { other.Kill(); other.Start() }},
		{"the nodes reach each other", p.Net.RepairAll},
	}
	p.T.Logf("%s: %s: a firewall closes its application", time.Now().Format(time.TimeOnly), m.Name)
	p.closeApplication(m)
	left := fmt.Sprintf("both=%d main=%[1]d ", 2-i)
	for n := range 4 {
		f := faults[r.IntN(len(faults))]
		p.T.Logf("%s: %s: %s", time.Now().Format(time.TimeOnly), m.Name, f.name)
		f.do()
		if n == 0 {
			p.settlesOn(left, time.Minute)
		}
		p.settlesOn(left, 0)
	}
	p.openApplication(m)
	p.repair(m, rota.Up)
	p.settlesOn("both=12 main=1 ", 3*time.Minute)
}

// failBackVault ends the strict hold while nothing is wrong.
func (p *serverPair) failBackVault() {
	p.Await("no node decides alone", func() bool { return p.a.Status().AloneSince.IsZero() && p.b.Status().AloneSince.IsZero() })
	p.failsBack.Store(true)
	p.vaultHeld.Store(false)
	p.Must(p.a.Request("POST failback", api.FailbackRequest{Services: []string{"vault.example.test"}}, nil))
	p.Await("the vault is at the main server", func() bool { return p.serversOf("vault") == "1" })
	p.failsBack.Store(false)
}

// repair ends all faults, and sets the status of the application on a server.
func (p *serverPair) repair(m *nodetest.Node, application rota.Status) {
	p.T.Logf("%s: repaired; the application is %v", time.Now().Format(time.TimeOnly), application)
	p.SetStatus(application, p.serverOf(m))
	p.Net.RepairAll()
	m.Room.Store(0)
	m.Start()
}

// settlesOn checks that from some time on, for 25 seconds, the DNS has these records of the services that need no person.
func (p *serverPair) settlesOn(want string, within time.Duration) {
	p.T.Helper()
	for begun, since := time.Now(), time.Now(); time.Since(since) < 25*time.Second; time.Sleep(250 * time.Millisecond) {
		if strings.HasPrefix(p.dns(), want) {
			continue
		}
		if since = time.Now(); since.Sub(begun) > within {
			p.T.Fatalf("after %v the DNS has %s, want %s", since.Sub(begun), p.dns(), want)
		}
	}
}
