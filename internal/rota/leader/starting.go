package leader

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// startingAddresses returns the addresses of the servers whose nodes say that they have just started.
func startingAddresses(s rota.Spec, reports []*rota.Report, now time.Time) (out []netip.Addr) {
	maxAge := maxReportAge(s.Quorum)
	for _, r := range reports {
		if r == nil || len(r.Starting) == 0 || r.OutOfContact || now.Sub(r.At) > maxAge {
			continue
		}
		if slices.ContainsFunc(s.Vantages, func(v rota.Vantage) bool { return v.Name == r.Vantage && !v.Agent }) {
			out = append(out, r.Starting...)
		}
	}
	return out
}

// isStarting returns Verdict.Starting for the verdict next, which follows last. c has the votes.
//
// Only a target that was up gets the mark, so a failover that has already happened stays. The mark ends only while a
// quorum says down: an application that has started in time may not have been probed by every vantage yet.
func (b *Ballot) isStarting(last, next rota.Verdict, c Count) bool {
	if next.Status != rota.Down {
		return false
	}
	if !last.Starting {
		return last.Status == rota.Up && b.hasJustStarted(last.Target)
	}
	need, err := c.Needed(c.Voices)
	quorumSaysDown := err == nil && c.Agreeing(c.Votes, rota.Down) >= need
	return b.hasJustStarted(last.Target) || !quorumSaysDown || b.awaitsFirstReport()
}

// hasJustStarted reports whether a service that waits for a person uses the target, and its server is starting.
func (b *Ballot) hasJustStarted(id rota.TargetID) bool {
	if len(b.starting) == 0 || !b.state.Catalog().WaitsForPerson(id) {
		return false
	}
	target, _ := b.state.Target(id)
	return slices.Contains(b.starting, target.Address)
}

// awaitsFirstReport reports whether a node has not yet told this leader whether it is starting.
func (b *Ballot) awaitsFirstReport() bool {
	return slices.ContainsFunc(b.vantages, func(v voter) bool { return !v.Agent && v.cause == rota.CauseSilent })
}
