package node

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// withVault adds a service whose strict hold a node may begin alone.
const withVault = twoServers + `  vault.example.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: "tcp://{}:80", publish: bind,
    policy: {failback: strict, without_leader: failover}}
`

// TestRandomFaultsOfAPair lets the servers, applications, nodes, disks and lines of twoServers fail. Odd seeds have a slow provider that loses answers, and
// with each third one another node joins. quickPair.write judges each write.
func TestRandomFaultsOfAPair(t *testing.T) {
	testhelp.NoRace(t)
	testhelp.Long(t)
	for i := range uint64(cmp.Or(*faultSeeds, testhelp.Size(3, 12))) {
		seed := *firstFaultSeed + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inPair(t, []string{pairAtBIND, pairAtProvider}[seed%2], withVault, func(p *quickPair) {
				r := rand.New(rand.NewPCG(seed, 0))
				p.unreliable.Store(seed%2 == 1)
				p.closedRound(rand.New(rand.NewPCG(seed, 1)))
				for round := range 3 {
					p.failBackVault()
					if round == 2 && seed%3 == 0 {
						third := p.add()
						third.join()
						third.start()
						time.Sleep(time.Duration(r.IntN(2500)) * time.Millisecond)
					}
					p.faultRound(r)
				}
			})
		})
	}
}

// faultRound lets one server have faults, so that clients need the other one, and repairs them.
func (p *quickPair) faultRound(r *rand.Rand) {
	i := r.IntN(2)
	m, other := p.nodes[i], p.nodes[1-i]
	dead, limit := false, 30*time.Second
	faults := []struct {
		name string
		do   func()
	}{
		{"the line fails", func() { p.cutLine(); limit = 5 * time.Minute }}, // the second wait
		{"it loses power", func() { p.powerOff(m); dead = true }},
		{"its application dies", func() { p.setStatus(rota.Down, p.serverOf(m)); dead = true }},
		{"it loses its uplink", func() { m.loseUplink(p.serverOf(m)); p.net.Isolate(p.serverOf(m), m.host); dead = true }},
		{"its node is cut off", m.cutOff},
		{"its node takes no connections", m.blockIncoming},
		{"its node dies", m.kill},
		{"its disk fills", func() { m.room.Store(diskFull) }},
		{"the other node restarts", func() { other.kill(); other.start() }},
	}
	for n := range 2 + r.IntN(2) {
		f := faults[r.IntN(len(faults))]
		if n == 0 && r.IntN(3) == 0 {
			f = faults[0]
		}
		p.t.Logf("%s: %s: %s", time.Now().Format(time.TimeOnly), m.name, f.name)
		f.do()
		time.Sleep(time.Duration(r.IntN(25_000)) * time.Millisecond)
	}
	// During a promotion the fence permits nothing, so only the writes are judged.
	if left := fmt.Sprintf("both=%d main=%[1]d ", 2-i); dead && len(p.nodes) == 2 {
		p.settlesOn(left, limit)
		// Behind a lost uplink the application has still worked, and its own node needs the time for a probe to learn otherwise.
		p.setStatus(rota.Down, p.serverOf(m))
		time.Sleep(5 * time.Second)
		p.repair(m, rota.Down)
		p.settlesOn(left, 0)
	}
	p.repair(m, rota.Up)
	p.settlesOn("both=12 main=1 ", 3*time.Minute)
	p.await("a leader has the fence, and all nodes vote", func() bool {
		return p.fence().Alone == "" && p.leader() != nil && p.leader().status().Voters == len(p.nodes)
	})
}

// closedRound closes one application from outside, while rota has faults that let each node still probe the other server.
func (p *quickPair) closedRound(r *rand.Rand) {
	i := r.IntN(2)
	m, other := p.nodes[i], p.nodes[1-i]
	faults := []struct {
		name string
		do   func()
	}{
		{"nothing else fails", func() {}},
		{"its node takes no connections", m.blockIncoming},
		{"its node is cut off", m.cutOff},
		{"its node restarts", func() { m.kill(); m.start() }},
		{"the other node restarts", func() { other.kill(); other.start() }},
		{"the nodes reach each other", p.net.RepairAll},
	}
	p.t.Logf("%s: %s: a firewall closes its application", time.Now().Format(time.TimeOnly), m.name)
	p.closeApplication(m)
	left := fmt.Sprintf("both=%d main=%[1]d ", 2-i)
	for n := range 4 {
		f := faults[r.IntN(len(faults))]
		p.t.Logf("%s: %s: %s", time.Now().Format(time.TimeOnly), m.name, f.name)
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
func (p *quickPair) failBackVault() {
	p.await("no node decides alone", func() bool { return p.a.status().AloneSince.IsZero() && p.b.status().AloneSince.IsZero() })
	p.failsBack.Store(true)
	p.vaultHeld.Store(false)
	p.must(p.a.request("POST failback", api.FailbackRequest{Services: []string{"vault.example.test"}}, nil))
	p.await("the vault is at the main server", func() bool { return p.serversOf("vault") == "1" })
	p.failsBack.Store(false)
}

// repair ends all faults, and sets the status of the application on a server.
func (p *quickPair) repair(m *quickNode, application rota.Status) {
	p.t.Logf("%s: repaired; the application is %v", time.Now().Format(time.TimeOnly), application)
	p.setStatus(application, p.serverOf(m))
	p.net.RepairAll()
	m.room.Store(0)
	m.start()
}

// settlesOn checks that from some time on, for 25 seconds, the DNS has these records of the services that need no person.
func (p *quickPair) settlesOn(want string, within time.Duration) {
	p.t.Helper()
	for begun, since := time.Now(), time.Now(); time.Since(since) < 25*time.Second; time.Sleep(250 * time.Millisecond) {
		if strings.HasPrefix(p.dns(), want) {
			continue
		}
		if since = time.Now(); since.Sub(begun) > within {
			p.t.Fatalf("after %v the DNS has %s, want %s", since.Sub(begun), p.dns(), want)
		}
	}
}
