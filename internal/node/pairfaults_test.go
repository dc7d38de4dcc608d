package node

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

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
