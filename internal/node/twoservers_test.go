package node

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
)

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
