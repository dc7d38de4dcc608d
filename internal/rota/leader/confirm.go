package leader

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Confirmed returns a function that reports whether today's reports confirm the verdict on a target: enough vantages have an opinion, and the
// verdict already agrees with them. A tie confirms that a target is up only together with the mark of a dispute, because
// a new leader would otherwise send clients back to a closed server until it sets that mark. It is fastest if called for sorted targets.
func (b *Ballot) Confirmed() func(rota.TargetID) bool {
	buffer := make([]rota.Vote, len(b.vantages))
	return func(id rota.TargetID) bool {
		_, c := b.votesOn(id, buffer)
		need, err := c.Needed(c.Voices)
		if err != nil || c.CountVotes(c.Votes, rota.Up)+c.Agreeing(c.Votes, rota.Down) < need {
			return false
		}
		v, behind := decide(c.Quorum, b.state.Verdict(id), c.Votes, c.Voices, b.now)
		awaitsMark := v.Status == rota.Up && !v.Disputed && b.changesMark(v, c)
		return !behind && !awaitsMark
	}
}

// Unconfirmed returns the endpoints of a service whose health is only known from stored verdicts of the time since. confirmed reports whether
// new reports confirm the verdict on a target. Endpoints with an override need no confirmation.
//
// Some checks never have a result, for example because an exporter is broken, and must not delay an endpoint for ever. So one target that is
// confirmed down is enough, because the worst result decides, and so is one whose verdict has changed since.
func Unconfirmed(s *state.State, n rota.Name, since time.Time, confirmed func(rota.TargetID) bool) []netip.Addr {
	v := s.Service(n)
	if v == nil {
		return nil
	}
	var out []netip.Addr
	for i, targets := range s.Catalog().RequiredOf(n) {
		if v.Endpoints[i].FollowsTarget {
			continue // Nobody probes it, so no report would ever confirm it.
		}
		a := v.Endpoints[i].Address
		if s.IsActive(s.Override(rota.EndpointID{Service: n, Address: a}), s.At()) {
			continue
		}
		remembered := func(id rota.TargetID) bool { return !confirmed(id) && s.Verdict(id).Status != rota.Unknown }
		enough := func(id rota.TargetID) bool {
			now := s.Verdict(id)
			return confirmed(id) && (now.Status == rota.Down || now.Since.After(since))
		}
		nothing := len(targets) > 0 && !slices.ContainsFunc(targets, confirmed)
		if (nothing || slices.ContainsFunc(targets, remembered)) && !slices.ContainsFunc(targets, enough) {
			out = append(out, a)
		}
	}
	return out
}

// Confirmations knows which verdicts new reports have confirmed since a node began to lead. The state may be days old, for example after a long outage.
// Queries are answered from it, but an old verdict changes no record in another DNS. Use a new one for each term; the zero value is ready.
type Confirmations struct {
	begun   bool
	since   time.Time // time of the newest event when the term began
	targets state.TargetSet
	open    []rota.TargetID // targets with unconfirmed verdicts, sorted
}

// Clone returns confirmations that continue independently.
func (c *Confirmations) Clone() Confirmations {
	out := *c
	out.open = slices.Clone(c.open)
	return out
}

// Update takes in the newest reports.
func (c *Confirmations) Update(s *state.State, reports []*rota.Report, now time.Time) {
	if !c.begun {
		c.begun, c.since = true, s.At()
	}
	targets := s.TargetSet()
	if fresh := targets.New(c.targets); len(fresh) > 0 {
		c.open = append(c.open, fresh...)
		slices.Sort(c.open)
	}
	c.targets = targets
	if len(c.open) > 0 {
		confirmed := NewBallot(s, reports, now).Confirmed()
		c.open = slices.DeleteFunc(c.open, func(id rota.TargetID) bool { return !targets.Has(id) || confirmed(id) })
	}
	if len(c.open) == 0 {
		c.open = nil // its memory is needed only after a start
	}
}

// Unconfirmed returns the endpoints of a service whose health is not confirmed yet.
func (c *Confirmations) Unconfirmed(s *state.State, n rota.Name) []netip.Addr {
	waits := s.Catalog().ServiceWaits(n)
	if len(c.open) == 0 && !waits {
		return nil
	}
	return Unconfirmed(s, n, c.since, func(id rota.TargetID) bool {
		// The service only remembers that a starting server was up. A person may have taken it out of the DNS by hand.
		if waits && s.Verdict(id).Starting {
			return false
		}
		_, open := slices.BinarySearch(c.open, id)
		return !open
	})
}
