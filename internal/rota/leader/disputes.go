package leader

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Vantages notice a failure or a recovery one after the other, so a short tie means nothing. Verdict.Disputed therefore
// changes only after the votes have contradicted it for one round of probes.
//
// The targets of one service change together. Suppose that a vantage loses its network, and finds the main server down two
// seconds before the standby. If only the main server were marked, the standby would look better for these two seconds.
// The same would happen in the opposite order when the vantage recovers.

// disputeTimers has the targets whose votes contradict Verdict.Disputed. It is only in the memory of a leader.
type disputeTimers map[rota.TargetID]disputeTimer

type disputeTimer struct {
	mark bool // the next value of Verdict.Disputed
	due  time.Time
}

// IsTied reports whether half of the votes that count say up and the other half down. A written quorum has no such ties,
// because its author has chosen how many votes are enough.
func (c Count) IsTied() bool {
	up := c.CountVotes(c.Votes, rota.Up)
	halfSayUp := up > 0 && 2*up == c.Voices
	return c.Dynamic && halfSayUp && c.Agreeing(c.Votes, rota.Down) == up
}

// changesMark reports whether the votes contradict Verdict.Disputed. A node that decides alone has only one of the votes,
// so it keeps the marks of the last leader.
func (b *Ballot) changesMark(v rota.Verdict, c Count) bool {
	if b.state.IsLocal() {
		return false
	}
	if !v.Disputed {
		return c.IsTied()
	}
	need, err := c.Needed(c.Voices)
	hasQuorum := err == nil && c.Agreeing(c.Votes, v.Status) >= need
	return hasQuorum || !c.Dynamic
}

// observe starts or stops the timer of a target. v is the verdict for the votes c.
func (timers *disputeTimers) observe(b *Ballot, v rota.Verdict, c Count) {
	if !b.changesMark(v, c) {
		delete(*timers, v.Target)
		return
	}
	if running, ok := (*timers)[v.Target]; ok && running.mark != v.Disputed {
		return
	}
	target, _ := b.state.Target(v.Target)
	interval := target.Check.Interval
	if v.Disputed { // the vantage that found the targets down may be probing them slowly
		interval = max(interval, target.Check.SlowInterval)
	}
	if *timers == nil {
		*timers = disputeTimers{}
	}
	(*timers)[v.Target] = disputeTimer{mark: !v.Disputed, due: b.now.Add(interval + target.Check.Timeout)}
}

// due returns the verdicts whose marks change now, sorted by target, and the time when the next timer ends, or zero.
func (timers disputeTimers) due(b *Ballot) (verdicts []rota.Verdict, next time.Time) {
	var ended []rota.TargetID
	for id, timer := range timers {
		switch {
		case !timer.due.After(b.now):
			ended = append(ended, id)
		case next.IsZero() || timer.due.Before(next):
			next = timer.due
		}
	}
	for _, id := range timers.withSiblings(b, ended) {
		delete(timers, id)
		v := b.state.Verdict(id)
		votes, c := b.votesOn(id, nil)
		if !b.state.TargetSet().Has(id) || !b.changesMark(v, c) {
			continue
		}
		v.Disputed, v.Votes = !v.Disputed, b.votesToStore(votes)
		v.Need, _ = c.Needed(c.Voices)
		verdicts = append(verdicts, v)
	}
	return verdicts, next
}

// withSiblings returns these targets and the other targets of their services that wait for the same change, sorted.
func (timers disputeTimers) withSiblings(b *Ballot, targets []rota.TargetID) []rota.TargetID {
	type change struct {
		service rota.Name
		mark    bool
	}
	catalog, changes := b.state.Catalog(), map[change]bool{}
	for _, id := range targets {
		for _, n := range catalog.ServicesWith(id) {
			changes[change{n, timers[id].mark}] = true
		}
	}
	for c := range changes {
		for _, id := range slices.Concat(catalog.RequiredOf(c.service)...) {
			if timer, ok := timers[id]; ok && timer.mark == c.mark {
				targets = append(targets, id)
			}
		}
	}
	slices.Sort(targets)
	return slices.Compact(targets)
}
