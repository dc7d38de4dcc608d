package cluster

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota/state"
)

// preVote is a request for a pre-vote: when it came, and where the log of its sender ends.
type preVote struct {
	at                  time.Time
	lastTerm, lastIndex uint64
}

// RequestPreVote counts as refused while this node should not stand for election. A node that a leader transfers to
// stands without a pre-vote.
//
// A follower refuses until it notices that the leader is gone. Then it stands for election. If its log is older than
// ours, we refuse, and both would wait for the next election. So we ask it again. We do not ask again if its log is not
// older: it can win, and a second candidate could tie the vote.
func (g *raftTransport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, a *raft.RequestPreVoteRequest, r *raft.RequestPreVoteResponse) error {
	if !g.standsForElection() {
		r.Term = a.Term
		return nil
	}
	sent := time.Now()
	err := g.sendPreVote(id, to, a, r)
	if err == nil && !r.Granted && r.Term <= a.Term && g.waitForOlderCandidate(id, a, sent) {
		return g.sendPreVote(id, to, a, r)
	}
	return err
}

func (g *raftTransport) sendPreVote(id raft.ServerID, to raft.ServerAddress, a *raft.RequestPreVoteRequest, r *raft.RequestPreVoteResponse) error {
	t, ok := g.Transport.(raft.WithPreVote)
	if !ok {
		return errors.New("the transport does not support pre-votes")
	}
	err := t.RequestPreVote(id, to, a, r)
	if err != nil && (g.net.IsRefusal != nil && g.net.IsRefusal(err) || strings.Contains(err.Error(), state.ErrRemoved.Error())) { // the error of check
		g.noteRejection(err)
	}
	return err
}

func (g *raftTransport) notePreVote(id raft.ServerID, a *raft.RequestPreVoteRequest) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.preVotes[id] = preVote{time.Now(), a.LastLogTerm, a.LastLogIndex}
}

// waitForOlderCandidate reports whether a node stands for election with an older log (Raft, §5.4.1) before the
// election of this node's own request ends.
func (g *raftTransport) waitForOlderCandidate(id raft.ServerID, own *raft.RequestPreVoteRequest, sent time.Time) bool {
	tick := time.NewTicker(g.timing.Heartbeat / 20)
	defer tick.Stop()
	for {
		r := g.consensus.raft.Load()
		if r == nil || r.State() != raft.Candidate || r.CurrentTerm() >= own.Term || time.Since(sent) > 2*r.ReloadableConfig().ElectionTimeout {
			return false
		}
		g.mu.Lock()
		other := g.preVotes[id]
		g.mu.Unlock()
		if other.at.After(sent) {
			return cmp.Or(cmp.Compare(other.lastTerm, own.LastLogTerm), cmp.Compare(other.lastIndex, own.LastLogIndex)) < 0
		}
		select {
		case <-tick.C:
		case <-g.closed:
			return false
		}
	}
}

// standsForElection reports whether this node may stand for election: not while its clock is far from those of a
// majority or its disk accepts no log entries, unless there was no leader for maxLeaderless.
func (g *raftTransport) standsForElection() bool {
	return !g.clocks.comparison.Load().find(g.id.Node).FarOff && !g.trouble.has(troubleLog) || time.Since(g.startedAt)-time.Duration(g.consensus.leaderSeen.Load()) > maxLeaderless
}

// A node that has lost its lead stands for election later than others for this time. It may be a machine that stands still again and again: its log is as good as the others',
// so it would often be elected again.
const (
	letOthersLead   = time.Minute
	timeoutsOfLoser = 2
)

// electAfter sets after how many of the usual timeouts without a leader this node stands for election.
func (c *consensus) electAfter(timeouts time.Duration) error {
	return c.reconfigure(func(config *raft.ReloadableConfig) {
		config.HeartbeatTimeout, config.ElectionTimeout = timeouts*c.timing.Heartbeat, timeouts*c.timing.Election
	})
}
