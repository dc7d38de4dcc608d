package nodes

import (
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/provider"
)

func TestThirdVoterWaitsForTheFence(t *testing.T) {
	nodetest.InPair(t, nodetest.BINDWithoutLeader, nodetest.TwoServers, func(p *nodetest.Pair) {
		dns := p.Servers["bind"]
		dns.Set(func() { dns.Refuses[""] = syscall.ECONNREFUSED })
		third := p.Add()
		if third.Join(); membership.JoinsAsSecondVoter(third.Dir) {
			p.T.Error("c gets the advice for a second node")
		}
		third.Start()
		if time.Sleep(70 * time.Second); third.Status().Voter {
			p.T.Fatalf("c votes, and the fence is %v", p.Fence())
		}
		dns.ClearFaults()
		p.Await("c votes", func() bool { return third.Status().Voter })
		if f := p.Fence(); f.Permit != (provider.Permit{}) {
			p.T.Errorf("the fence of three voters is %v", f)
		}
	})
}
