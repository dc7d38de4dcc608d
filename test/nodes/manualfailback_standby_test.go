package nodes

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
)

func TestStandbyOfADatabaseFails(t *testing.T) {
	failStandby := func(p *nodetest.Pair) {
		p.SetStatus(rota.Down, nodetest.MainSite)
		p.Gets("both=2 main=2 db=2", nodetest.PairFailover)
		p.SetStatus(rota.Up, nodetest.MainSite)
		p.Gets("both=12 main=1 db=2", time.Minute)
		p.SetStatus(rota.Down, nodetest.StandbySite)
	}
	failBack := func(p *nodetest.Pair) {
		p.Must(p.B.Request("POST failback", api.FailbackRequest{Services: []string{"db.example.test"}}, nil))
		p.Gets(nodetest.PairIsWell, 5*time.Second)
	}
	t.Run("strict", func(t *testing.T) {
		nodetest.InPair(t, nodetest.BINDWithoutLeader, strings.Replace(nodetest.TwoServers, "failback: manual", "failback: strict", 1), func(p *nodetest.Pair) {
			failStandby(p)
			p.Gets("both=1 main=1 db=2", nodetest.PairFailover)
			p.Keeps("both=1 main=1 db=2", time.Minute)
			p.Says(p.A, "failback: strict keeps clients from the former main server", "only if the former main server has the current data")
			p.SaysNot(p.A, "fail_open_below")
			p.SetStatus(rota.Up, nodetest.StandbySite)
			p.Gets("both=12 main=1 db=2", time.Minute)
			time.Sleep(time.Minute)
			p.Says(p.A, "which is safe only if the former main server has the current data")
			p.SaysNot(p.A, "names the setting that prevents the failover")
			failBack(p)
		})
	})
	t.Run("manual", func(t *testing.T) {
		const ended = "the manual failback has ended without a person"
		nodetest.InPair(t, nodetest.BINDWithoutLeader, nodetest.TwoServers, func(p *nodetest.Pair) {
			failStandby(p)
			p.Gets("both=1 main=1 db=1", nodetest.PairFailover)
			p.SetStatus(rota.Up, nodetest.StandbySite)
			time.Sleep(2 * time.Minute)
			p.Says(p.B, ended)
			var incidents any
			p.Must(p.A.Request("GET incidents", nil, &incidents))
			if !strings.Contains(fmt.Sprint(incidents), ended) {
				t.Errorf("no incident says %q: %v", ended, incidents)
			}
			failBack(p)
			time.Sleep(time.Second)
			p.SaysNot(p.B, ended)
		})
	})
}
