package probe

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// If a switch or this machine's own line fails, a main server and its standby fall silent at the same moment, and later
// return at the same moment. Their regular probes would notice that some seconds apart. In between, only the standby
// might seem to be up, and a service with a manual failback would move there for good.
//
// When such a target falls silent or answers again, its alternatives are therefore probed at once, and all changed votes
// appear in the same report. An ordinary failover loses no time, because the first answer of the standby ends the
// wait, before the main server has failed often enough.

// jointVote is a group of targets whose changed votes wait for each other. Times are offsets.
type jointVote struct {
	began     int64
	ends      int64                           // the limit of the wait, for targets that get no result
	oldVotes  map[rota.TargetID]*rota.Opinion // what reports say during the wait
	awaited   map[rota.TargetID]bool          // the targets whose votes are neither confirmed nor changed yet
	hasChange bool                            // some vote differs from oldVotes
}

// jointVotes has all groups that are waiting.
type jointVotes struct {
	of        map[rota.TargetID]*jointVote
	nextSweep int64 // when the limits of the waits are checked next
}

// isSilence reports whether a vote or a result says that nothing answers at an address. A refusal is an answer.
func isSilence(status rota.Status, class rota.Class) bool {
	return status == rota.Down && class.Unreachable() && class != rota.ClassRefused
}

// mayBeSilence also counts a failed command, because its exit code does not say whether the server has answered.
func mayBeSilence(status rota.Status, class rota.Class) bool {
	commandFailed := status == rota.Down && class == rota.ClassExit
	return commandFailed || isSilence(status, class)
}

// changesSilence reports whether a new vote or result says that a working target has fallen silent, or the reverse.
func changesSilence(old *rota.Opinion, status rota.Status, class rota.Class) bool {
	if old.Status == rota.Up {
		return mayBeSilence(status, class)
	}
	return status == rota.Up && mayBeSilence(old.Status, old.Class)
}

// observeJointly takes in the result of a probe, before the opinion of e follows it. was and is are the streaks before
// and after that result. The caller holds the prober's mu.
func (s *scheduler) observeJointly(e *entry, was, is rota.Streak, began, now int64) {
	id := e.id()
	showsChange := func(o rota.Observation) bool { return changesSilence(e.opinion, o.Status, o.Class) }
	isFirstSign := showsChange(is.Last) && !showsChange(was.Last)
	isDoubted := e.opinion.Status == rota.Down && (s.p.contact.lost || s.doubts.of[id] != nil)
	if isFirstSign && !isDoubted && s.joint.of[id] == nil { // vote_contact.go withholds doubted votes instead
		s.beginJointVote(e, now)
	}
	group := s.joint.of[id]
	if group == nil {
		return
	}
	group.observe(id, is, began)
	if len(group.awaited) == 0 {
		s.endJointVote(group)
	}
}

// observe notes for which targets the group need not wait any longer.
func (group *jointVote) observe(id rota.TargetID, is rota.Streak, began int64) {
	old, result := group.oldVotes[id].Status, is.Last.Status
	lineWorks := old == rota.Up && result != rota.Unknown && !mayBeSilence(result, is.Last.Class)
	isStillDown := old == rota.Down && result == rota.Down && began >= group.began // an older probe proves nothing
	switch {
	case lineWorks:
		clear(group.awaited)
	case is.Status != old, isStillDown, result == rota.Unknown:
		delete(group.awaited, id)
	}
	group.hasChange = group.hasChange || is.Status != old
}

// beginJointVote probes those alternatives of first whose votes may change in the same way.
func (s *scheduler) beginJointVote(first *entry, now int64) {
	if s.p.alternatives == nil {
		return
	}
	alternatives := s.p.alternatives(first.id())
	others := s.ungroupedLike(first, alternatives)
	group := s.joint.awaitingAnyOf(alternatives) // several main servers may share a standby
	if group == nil && !s.anyAtOtherAddress(others, first) {
		return // the checks of a single server need not wait for each other
	}
	if group == nil {
		group = &jointVote{began: now, oldVotes: map[rota.TargetID]*rota.Opinion{}, awaited: map[rota.TargetID]bool{}}
	}
	for _, e := range append(others, first) {
		s.joint.of[e.id()] = group
		group.oldVotes[e.id()] = e.opinion
		group.awaited[e.id()] = true
		group.ends = max(group.ends, now+int64(timeToChangeVote(e.plan.check.Timing)))
	}
	for _, e := range others {
		switch {
		case e.inFlight:
			e.recheck = e.recheck || e.fails()
		case !e.fast:
			s.pacer.setFast(e, true)
			s.probeAtOnce(e, now)
		}
	}
}

// anyAtOtherAddress reports whether one of the entries probes another address than first does.
func (s *scheduler) anyAtOtherAddress(entries []*entry, first *entry) bool {
	addressOf := func(e *entry) netip.Addr {
		place, _ := s.list.find(e.id())
		return s.list.addresses.at(place)
	}
	return slices.ContainsFunc(entries, func(e *entry) bool { return addressOf(e) != addressOf(first) })
}

// timeToChangeVote returns how long early probes may need to change a vote. The first timeout is for a probe in flight.
// Each further probe may also need a whole timeout, because commands do not overlap.
func timeToChangeVote(t rota.Timing) time.Duration {
	probes := time.Duration(max(t.Fall, t.Rise))
	return t.Timeout + probes*(t.Timeout+t.FastInterval)
}

// awaitingAnyOf returns a group that waits for one of the targets, or nil.
func (all *jointVotes) awaitingAnyOf(targets []rota.TargetID) *jointVote {
	for _, id := range targets {
		if group := all.of[id]; group != nil && group.awaited[id] {
			return group
		}
	}
	return nil
}

// ungroupedLike returns the alternatives that are in no group, and that are up like first or silent like first.
func (s *scheduler) ungroupedLike(first *entry, alternatives []rota.TargetID) (out []*entry) {
	for _, id := range alternatives {
		place, isProbed := s.list.find(id)
		if !isProbed || id == first.id() || s.joint.of[id] != nil {
			continue
		}
		vote := s.list.opinions[place]
		bothUp := vote.Status == rota.Up && first.opinion.Status == rota.Up
		bothSilent := mayBeSilence(vote.Status, vote.Class) && first.opinion.Status == rota.Down
		if !bothUp && !bothSilent {
			continue
		}
		if e := s.list.needEntry(place); !e.onlyRegular() {
			out = append(out, e)
		}
	}
	return out
}

// endJointVote lets the next report have the changed votes of a group.
func (s *scheduler) endJointVote(group *jointVote) {
	for id := range group.oldVotes {
		delete(s.joint.of, id)
	}
	s.reportOutdated = s.reportOutdated || group.hasChange
}

// endOverdueJointVotes ends the waits that have reached their limits.
func (s *scheduler) endOverdueJointVotes(now int64) {
	for _, group := range s.joint.of {
		if now >= group.ends {
			s.endJointVote(group)
		}
	}
	s.joint.nextSweep = now + int64(heartbeat)
}

// due returns when endOverdueJointVotes must be called.
func (all *jointVotes) due() int64 {
	if len(all.of) == 0 {
		return never
	}
	return all.nextSweep
}

// withOldVotes returns the report without the changes that wait for other targets.
func (all *jointVotes) withOldVotes(r *rota.Report) *rota.Report {
	if len(all.of) == 0 {
		return r
	}
	return r.Replace(func(o *rota.Opinion) *rota.Opinion {
		group := all.of[o.Target]
		if group != nil && changesSilence(group.oldVotes[o.Target], o.Status, o.Class) {
			return group.oldVotes[o.Target]
		}
		return o
	})
}
