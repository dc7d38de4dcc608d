package node

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/clock"
)

// inPair is nodetest.InPair with a judge that asks the leader whether it is stalled.
func inPair(t *testing.T, bind, text string, test func(*nodetest.Pair)) {
	isStalled := func(m *nodetest.Node) bool { return !inside(m).stalledSince().IsZero() }
	nodetest.InPairWithStalls(t, bind, text, isStalled, test)
}

func TestPairFailsOverInAnotherDNS(t *testing.T) {
	inPair(t, nodetest.BINDWithoutLeader, nodetest.TwoServers, func(p *nodetest.Pair) {
		p.PowerOff(p.A)
		p.Gets("both=2 main=2 db=1", nodetest.PairFailover)
		p.Keeps("both=2 main=2 db=1", 20*time.Second)
		p.Says(p.B, "b decides alone for bind", "rota failover db.example.test --here")
		p.A.Start() // without its application
		p.Await("a leader takes the fence back", func() bool { return p.Fence().Alone == "" })
		past := inside(p.Leader()).own.Load().publishing.recentChanges("bind", nodetest.Zone+".")
		if !slices.ContainsFunc(past, func(w publish.PastWrite) bool {
			return slices.ContainsFunc(w.Changes, func(c rota.Change) bool { return c.Key().Name == "both.example.test." && len(c.Removed()) == 1 })
		}) {
			p.T.Errorf("the change limit does not know the removal: %v", past)
		}
		p.Gets("both=2 main=2 db=2", nodetest.PairFailover)
		p.Keeps("both=2 main=2 db=2", 20*time.Second)
		p.PowerOff(p.A) // now the committed answer lacks it
		time.Sleep(nodetest.PairFailover)
		p.SetDialError(nil, nodetest.MainSite)
		p.Gets("both=12 main=1 db=2", nodetest.PairFailover)
		p.A.Start()
		p.Keeps("both=12 main=1 db=2", 30*time.Second)
		p.PowerOff(p.B)
		p.Gets("both=1 main=1 db=2", nodetest.PairFailover)
	})
}

func TestPairKeepsItsWaitsInAReload(t *testing.T) {
	inPair(t, nodetest.BINDWithoutLeader, nodetest.TwoServers, func(p *nodetest.Pair) {
		p.CutLine()
		time.Sleep(30 * time.Second)
		writes, n := p.AloneWrites.Load(), inside(p.B)
		before := n.current.Load().publishers[0]
		err := p.B.Reload()
		if p.Keeps(nodetest.PairIsWell, 20*time.Second); n.current.Load().publishers[0] == before {
			p.T.Fatalf("the reload has made no new publisher: %v", err)
		}
		if more := p.AloneWrites.Load() - writes; more > 0 {
			p.T.Errorf("the reload has caused %d writes", more)
		}
	})
}

// A frozen leader writes nothing, so the permit of the first two voters ends only with the freeze.
func TestThirdNodeVotesInAFreeze(t *testing.T) {
	for name, c := range map[string]struct{ freeze, thaw func(*nodetest.Node) error }{
		"of the cluster": {
			func(m *nodetest.Node) error {
				return m.Request("POST freeze", api.FreezeRequest{Reason: "a test"}, nil)
			},
			func(m *nodetest.Node) error { return m.Request("DELETE freeze", nil, nil) },
		},
		"of the leader": {
			func(m *nodetest.Node) error { return WriteFreeze(m.Dir, NodeFreeze{Here: true}) },
			func(m *nodetest.Node) error { return RemoveFreeze(m.Dir) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			inPair(t, nodetest.BINDWithoutLeader, nodetest.TwoServers, func(p *nodetest.Pair) {
				frozen := p.Leader()
				p.Must(c.freeze(frozen))
				time.Sleep(2 * freezeEvery)
				p.SetStatus(rota.Down, nodetest.MainSite)
				time.Sleep(nodetest.PairFailover)
				third := p.Add()
				third.Join()
				third.Start()
				p.Await("c votes", func() bool { return third.Status().Voter })
				p.Keeps(nodetest.PairIsWell, 0)
				p.Must(c.thaw(frozen))
				p.Gets("both=2 main=2 db=2", nodetest.PairFailover)
				if p.Fence().Permit != (provider.Permit{}) {
					p.T.Errorf("the fence of three voters is %v", p.Fence())
				}
			})
		})
	}
}

func TestClosedServerDoesNotWriteItselfBack(t *testing.T) {
	inPair(t, nodetest.BINDWithoutLeader, nodetest.TwoServers, func(p *nodetest.Pair) {
		p.CloseApplication(p.A)
		p.A.BlockIncoming()
		p.Gets("both=2 main=2 db=1", time.Minute)
		p.Keeps("both=2 main=2 db=1", 5*time.Minute)
		p.Net.RepairAll() // only the port of the cluster
		p.Keeps("both=2 main=2 db=1", 2*time.Minute)
		p.OpenApplication(p.A)
		p.Gets(nodetest.PairIsWell, time.Minute)
	})
}

const pairAtProvider = "type: cloudflare, token: abcdefghijklmnopqrstuvwxyz0123456789abcd, without_leader: failover"

// withVault adds two services whose strict hold a node may begin alone: one in the other DNS, and one in rota's own.
const withVault = nodetest.TwoServers + `  vault.example.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: "tcp://{}:80", publish: bind,
    policy: {failback: strict, without_leader: failover}}
  vault.lb.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: "tcp://{}:80", publish: dns,
    policy: {failback: strict, without_leader: failover}}
dns: {listen: "127.0.0.1:53", zones: {lb.test: {ns: [ns.example.net], delegated: false}}}
`

// ownVault returns the address that the name server of a node has for the vault, or "".
func ownVault(m *nodetest.Node) string {
	got, _ := m.Resolve("vault.lb.test") // a node may be down
	return strings.Join(got, " ")
}

// judgeOwnVault demands until stop is called that no process answers with the main server after a failover that it must
// know: one that it has answered itself, or that any node had answered before the process began to answer. A node that
// keeps running while it is cut off cannot know of a failover. Neither can two of three nodes.
func judgeOwnVault(p *nodetest.Pair, hasThirdNode *atomic.Bool) (stop func()) {
	ctx, cancel := context.WithCancel(p.T.Context())
	var watching sync.WaitGroup
	watching.Go(func() {
		failedOver := false
		mustKnow := map[*nodetest.Process]bool{} // has the processes that have answered
		for clock.Pause(ctx, 250*time.Millisecond, nil) == nil {
			for _, m := range []*nodetest.Node{p.A, p.B} {
				process := m.Process()
				got := ownVault(m)
				if _, hasAnswered := mustKnow[process]; !hasAnswered && got != "" {
					mustKnow[process] = failedOver && !hasThirdNode.Load()
				}
				switch {
				case p.FailsBack.Load():
					failedOver, mustKnow[process] = false, false
				case got == nodetest.StandbySite:
					failedOver, mustKnow[process] = true, true
				case got == nodetest.MainSite && mustKnow[process]:
					p.T.Errorf("%s: the name server of %s ends a strict hold", time.Now().Format(time.TimeOnly), m.Name)
					return
				}
			}
		}
	})
	return func() {
		cancel()
		watching.Wait()
	}
}

// TestRandomFaultsOfAPair lets the servers, applications, nodes, disks and lines of nodetest.TwoServers fail. Odd seeds
// have a slow provider that loses answers, and with each third one another node joins. nodetest.Pair judges each write,
// and judgeOwnVault the answers of rota's own name server.
func TestRandomFaultsOfAPair(t *testing.T) {
	testhelp.NoRace(t)
	testhelp.Long(t)
	for i := range uint64(cmp.Or(*nodetest.Seeds, testhelp.Size(3, 12))) {
		seed := *nodetest.FirstSeed + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inPair(t, []string{nodetest.BINDWithoutLeader, pairAtProvider}[seed%2], withVault, func(p *nodetest.Pair) {
				r := rand.New(rand.NewPCG(seed, 0))
				p.Unreliable.Store(seed%2 == 1)
				var hasThirdNode atomic.Bool
				defer judgeOwnVault(p, &hasThirdNode)()
				closedRound(p, rand.New(rand.NewPCG(seed, 1)))
				for round := range 3 {
					failBackVault(p)
					if round == 2 && seed%3 == 0 {
						hasThirdNode.Store(true)
						third := p.Add()
						third.Join()
						third.Start()
						time.Sleep(time.Duration(r.IntN(2500)) * time.Millisecond)
					}
					faultRound(p, r)
				}
			})
		})
	}
}

// faultRound lets one server have faults, so that clients need the other one, and repairs them.
func faultRound(p *nodetest.Pair, r *rand.Rand) {
	i := r.IntN(2)
	m, other := p.Nodes[i], p.Nodes[1-i]
	dead, limit := false, 30*time.Second
	faults := []struct {
		name string
		do   func()
	}{
		{"the line fails", func() { p.CutLine(); limit = 5 * time.Minute }}, // the second wait
		{"it loses power", func() { p.PowerOff(m); dead = true }},
		{"its application dies", func() { p.SetStatus(rota.Down, p.ServerOf(m)); dead = true }},
		{"it loses its uplink", func() { m.LoseUplink(p.ServerOf(m)); p.Net.Isolate(p.ServerOf(m), m.Host); dead = true }},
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
	// Right after a promotion, one of three voters may not know of it yet, so only the writes are judged.
	if left := fmt.Sprintf("both=%d main=%[1]d ", 2-i); dead && len(p.Nodes) == 2 {
		settlesOn(p, left, limit)
		// Behind a lost uplink the application has still worked, and its own node needs the time for a probe to learn otherwise.
		p.SetStatus(rota.Down, p.ServerOf(m))
		time.Sleep(5 * time.Second)
		repair(p, m, rota.Down)
		settlesOn(p, left, 0)
	}
	repair(p, m, rota.Up)
	settlesOn(p, "both=12 main=1 ", 3*time.Minute)
	p.Await("a leader has the fence, and all nodes vote", func() bool {
		return p.Fence().Alone == "" && p.Leader() != nil && p.Leader().Status().Voters == len(p.Nodes)
	})
	p.AwaitAll("the own name servers answer for the vault", func(m *nodetest.Node) bool { return ownVault(m) != "" })
}

// closedRound closes one application from outside, while rota has faults that let each node still probe the other server.
func closedRound(p *nodetest.Pair, r *rand.Rand) {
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
	p.CloseApplication(m)
	left := fmt.Sprintf("both=%d main=%[1]d ", 2-i)
	for n := range 4 {
		f := faults[r.IntN(len(faults))]
		p.T.Logf("%s: %s: %s", time.Now().Format(time.TimeOnly), m.Name, f.name)
		f.do()
		if n == 0 {
			settlesOn(p, left, time.Minute)
		}
		settlesOn(p, left, 0)
	}
	p.OpenApplication(m)
	repair(p, m, rota.Up)
	settlesOn(p, "both=12 main=1 ", 3*time.Minute)
}

// failBackVault ends the strict hold while nothing is wrong.
func failBackVault(p *nodetest.Pair) {
	p.Await("no node decides alone", func() bool { return p.A.Status().AloneSince.IsZero() && p.B.Status().AloneSince.IsZero() })
	p.FailsBack.Store(true)
	p.VaultHeld.Store(false)
	p.Must(p.A.Request("POST failback", api.FailbackRequest{Services: []string{"vault.*"}}, nil))
	p.Await("the vault is at the main server", func() bool { return p.ServersOf("vault") == "1" })
	p.AwaitAll("the own name servers have the main server", func(m *nodetest.Node) bool { return ownVault(m) == nodetest.MainSite })
	p.WantAnswerOfAll("vault", nodetest.MainSite, time.Second)
	p.FailsBack.Store(false)
}

// repair ends all faults, and sets the status of the application on a server.
func repair(p *nodetest.Pair, m *nodetest.Node, application rota.Status) {
	p.T.Logf("%s: repaired; the application is %v", time.Now().Format(time.TimeOnly), application)
	p.SetStatus(application, p.ServerOf(m))
	p.Net.RepairAll()
	m.Room.Store(0)
	m.Start()
}

// settlesOn checks that from some time on, for 25 seconds, the DNS has these records of the services that need no person.
func settlesOn(p *nodetest.Pair, want string, within time.Duration) {
	p.T.Helper()
	for begun, since := time.Now(), time.Now(); time.Since(since) < 25*time.Second; time.Sleep(250 * time.Millisecond) {
		if strings.HasPrefix(p.DNS(), want) {
			continue
		}
		if since = time.Now(); since.Sub(begun) > within {
			p.T.Fatalf("after %v the DNS has %s, want %s", since.Sub(begun), p.DNS(), want)
		}
	}
}

// A third node may get its vote before the leader has the hold that the second node has made alone.
func TestThirdVoterEndsNoStrictHold(t *testing.T) {
	for name, secondNodeDies := range map[string]bool{"the second node runs": false, "the second node dies": true} {
		t.Run(name, func(t *testing.T) {
			inPair(t, nodetest.BINDWithoutLeader, withVault, func(p *nodetest.Pair) {
				third := p.Add()
				third.Join()
				p.CutLine()
				p.Await("the vault is at the standby", func() bool { return p.ServersOf("vault") == "2" })
				time.Sleep(5 * time.Second)
				p.PowerOff(p.B)
				p.Await("the main server has the other names", func() bool { return strings.HasPrefix(p.DNS(), "both=1 main=1") })

				repair(p, p.B, rota.Up) // the node passes its hold on a second after its start
				for p.Leader() == nil {
					time.Sleep(10 * time.Millisecond)
				}
				third.Start()
				p.Await("the third node votes", func() bool { return p.Leader() != nil && p.Leader().Status().Voters == 3 })
				if secondNodeDies { // the leader must not wait for it, because two voters remain
					time.Sleep(1500 * time.Millisecond)
					p.B.Kill()
				}
				settlesOn(p, "both=12 main=1 ", 2*time.Minute)
			})
		})
	}
}
