package cluster

import (
	"cmp"
	"time"

	"github.com/rota-dns/rota/internal/rota/leader"
)

// StallWatch finds out since when a node cannot commit, gets no commits, or has a leader without votes. The zero value is ready, for one goroutine at a time.
type StallWatch struct {
	since     time.Time
	unwritten time.Time // when the log was last seen to fail
	commits   progress
}

// Check returns the start of the stall, or zero. Call it about once a second. It waits for nothing. leaderStuck says that
// the leader has answered with Status.Stuck: an older one sends no LeaderStall.
func (w *StallWatch) Check(n *Node, leaderStuck bool) time.Time {
	s, now := n.Status(), time.Now()
	if s.Unwritten {
		w.unwritten = now
	}
	w.commits.check(s.Last > s.Commit, s.Commit)
	hanging := n.data.disk.hangingSince.Load()
	var lasted time.Duration
	fetched, follows := n.followsInMemory(&s)
	switch noticed := 2 * n.timing.Heartbeat; {
	case n.MissingVotes() != nil:
		lasted = leader.LocalAfter
	case follows:
		w.since = fetched.Add(-noticed) // in case the leader is stalled, and does not know it yet
		return time.Time{}
	case hanging != nil:
		lasted = now.Sub(*hanging)
	case s.Stuck, leaderStuck, n.transfers.stall.current().Stuck:
		lasted = stalledChecks * checkInterval
	case !s.StaleSince.IsZero():
		lasted = min(now.Sub(s.StaleSince), noticed) // after a change of roles it can be as old as the last event
		// Votes and the heartbeats of a leader that commits nothing move StaleSince forward.
		if d := now.Sub(n.consensus.transport.lastUpToDate(s.Commit)); d < 2*noticed {
			lasted = max(lasted, d)
		}
	case s.Last > s.Commit && now.Sub(w.commits.since) > noticed:
		lasted = noticed
	case !s.Unwritten:
		// A full disk may take the small entries of each new election, and no verdicts. That is one stall.
		if now.Sub(w.unwritten) > leader.LocalAfter {
			w.since = time.Time{}
		}
		return time.Time{}
	}
	w.since = cmp.Or(w.since, now.Add(-min(lasted, now.Sub(n.startedAt))))
	return w.since
}
