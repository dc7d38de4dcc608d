package nodes

import (
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/provider"
)

func permitsNothing(p *nodetest.Pair) bool { return p.Fence().Permit == provider.Permit{} }

func TestThirdNodeVotesWhileTheDNSFails(t *testing.T) {
	nodetest.InPair(t, nodetest.BINDWithoutLeader, nodetest.TwoServers, func(p *nodetest.Pair) {
		dns := p.Servers["bind"]
		dns.Set(func() { dns.Refuses[""] = syscall.ECONNREFUSED })
		third := p.Add()
		if third.Join(); membership.JoinsAsSecondVoter(third.Dir) {
			p.T.Error("c gets the advice for a second node")
		}
		third.Start()
		p.Await("c votes", func() bool { return third.Status().Voter })
		p.PowerOff(p.A)
		dns.ClearFaults()
		p.Gets("both=2 main=2 db=2", time.Minute)
		if !permitsNothing(p) {
			p.T.Errorf("the fence of three voters is %v", p.Fence())
		}
	})
}

// The second voter may never hear of the third, so the permit must not wait for the next change of a record.
func TestThirdVoterEndsThePermitAtOnce(t *testing.T) {
	nodetest.InPair(t, nodetest.BINDWithoutLeader, nodetest.TwoServers, func(p *nodetest.Pair) {
		if permitsNothing(p) {
			p.T.Fatalf("the fence of two voters is %v", p.Fence())
		}
		third := p.Grow()
		p.Await("c votes", func() bool { return third.Status().Voter })
		time.Sleep(3 * time.Second)
		if !permitsNothing(p) {
			p.T.Errorf("the fence of three voters is %v", p.Fence())
		}
	})
}
