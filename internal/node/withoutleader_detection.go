package node

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/agent"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/util/clock"
)

// stalledSince is that of the mode. But a node that finds nobody after its start waits for no election: its answers may be from before a power cut.
func (n *Node) stalledSince() time.Time {
	if n.mode.contact().StartedAlone() {
		return time.Now().Add(-leader.LocalAfter)
	}
	return n.mode.stalledSince()
}

// contact needs both directions: a firewall may let the leader's heartbeats in, and neither reports nor probes out.
func (m raftMode) contact() rota.Contact {
	c, rp := m.Contact(), m.own.reporting
	if rp == nil || c.Lost { // nil before open
		return c
	}
	if since, ok := rp.unansweredSince(); ok && time.Since(since) > rota.MaxUnanswered {
		return rota.Contact{Lost: true, Last: since}
	}
	return c
}

func (m *leaseMode) contact() rota.Contact { return m.election.Contact() }

// unanswered says since when a leader has answered no report of this node.
type unanswered struct {
	leader string // reporting.leadershipID
	since  time.Time
}

// sendOwnReport is cluster.Outbox.Send.
func (rp *reporting) sendOwnReport(ctx context.Context, b []byte) error {
	if u, to := rp.unanswered.Load(), rp.leadershipID(); u == nil || u.leader != to {
		rp.unanswered.Store(&unanswered{to, time.Now()})
	}
	err := rp.sendReport(ctx, "", "", 0, b)
	if err == nil || errors.As(err, new(*agent.Refusal)) || errors.Is(ctx.Err(), context.Canceled) {
		rp.unanswered.Store(nil)
	}
	return err
}

// unansweredSince is false if no report waits for an answer of the present leader.
func (rp *reporting) unansweredSince() (time.Time, bool) {
	if u := rp.unanswered.Load(); u != nil && u.leader == rp.leadershipID() {
		return u.since, true
	}
	return time.Time{}, false
}

// exchangeStalls lets the leader tell the other nodes whether it is stalled, and learn whose reports do not arrive. A firewall may let only its requests
// pass. This is no task of the leader, because those end when it cannot commit.
func (own *ownLog) exchangeStalls(ctx context.Context) error {
	var calls sync.WaitGroup
	defer calls.Wait()
	for clock.Pause(ctx, clock.Aligned(localEvery), nil) == nil {
		if m, ok := own.raft.Leader(); !ok || !m.Self {
			continue
		}
		stall := cluster.LeaderStall{Stuck: own.raft.Status().Stuck, MissingVotes: own.raft.MissingVotes()}
		for _, m := range own.raft.Members() {
			if !m.Self {
				calls.Go(func() { own.sendStall(ctx, m, stall) })
			}
		}
	}
	return nil
}

type stallReply struct {
	Unanswered time.Duration `json:"unanswered_ns,omitempty"` // how long the leader has answered no report of this node
}

func (own *ownLog) sendStall(ctx context.Context, to cluster.Member, stall cluster.LeaderStall) {
	ctx, cancel := context.WithTimeout(ctx, 2*localEvery)
	defer cancel()
	var reply stallReply
	err := own.net.Call(ctx, to.ID, http.MethodPost, membership.StallPath, stall, &reply)
	if err == nil && reply.Unanswered >= leader.UndeliveredAfter {
		own.raft.NoteUndelivered(to.ID)
	}
}

func (own *ownLog) serveStall(_ context.Context, from link.Identity, stall cluster.LeaderStall) (reply stallReply, _ error) {
	name, _ := nameOf(own.raft.State(), from)
	if m, ok := own.raft.Leader(); !ok || m.Name != name {
		return reply, cluster.ErrNotLeader
	}
	own.raft.NoteLeaderStall(stall)
	if since, ok := own.reporting.unansweredSince(); ok {
		reply.Unanswered = time.Since(since)
	}
	return reply, nil
}
