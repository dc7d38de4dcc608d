package node

import (
	"context"
	"errors"
	"time"

	"github.com/rota-dns/rota/internal/agent"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
)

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

// stalledSince is that of the mode. But a node that finds nobody after its start waits for no election: its answers may be from before a power cut.
func (n *Node) stalledSince() time.Time {
	if n.mode.contact().StartedAlone() {
		return time.Now().Add(-leader.LocalAfter)
	}
	return n.mode.stalledSince()
}
