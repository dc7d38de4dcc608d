package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
)

func (m *leaseMode) Status() (s cluster.Status) {
	if t := m.term.Load(); t != nil {
		s = t.own.raft.Status()
	} else {
		f := m.follower.current.Load()
		index := f.state.Index()
		s.NodeStatus = rota.NodeStatus{
			Cluster: f.cluster, Node: m.node.name, Raft: "follower", Leader: m.otherLeader(), Term: f.state.Lead().Term,
			Last: index, Commit: index, Applied: index, LastContact: -1, StaleSince: f.errSince,
		}
		s.Trouble = rota.TroubleTexts(m.troubles())
	}
	s.StaleSince = cmp.Or(m.follower.outdatedSince(), s.StaleSince)
	s.Healthy = s.Leader != "" && s.StaleSince.IsZero() && len(s.Trouble) == 0
	return s
}

// otherLeader returns the replica that leads while this one is a standby, or "".
func (m *leaseMode) otherLeader() string {
	if m.election.LastRenewal().Own {
		return ""
	}
	return m.election.Leader()
}

func (m *leaseMode) stalledSince() time.Time {
	if since := m.follower.outdatedSince(); !since.IsZero() {
		return since.Add(-leader.LocalAfter) // it has waited for that long
	}
	if t := m.term.Load(); t != nil {
		return t.own.stalledSince()
	}
	if m.votesOfHolder() != "" {
		return time.Now().Add(-leader.LocalAfter)
	}
	return time.Time{}
}

func (m *leaseMode) whyUndecided(s cluster.Status) string {
	if s.Leader == "" {
		return "no replica holds the Lease " + m.election.Lease()
	}
	if t := m.term.Load(); t != nil {
		return t.own.members.WhyUndecided(s)
	}
	return ""
}

func (m *leaseMode) whyNotStarted() error {
	if m.started.Load() {
		return nil
	}
	hasState := lifecycle.CaughtUp(m)
	switch f, failure, lease := m.follower.current.Load(), m.failure.Load(), m.election.Err(); {
	case !hasState && f.err != nil:
		return f.err
	case !hasState && m.follower.stored.Load() == nil:
		return errors.New("the stored state was not read yet")
	case lease != nil:
		return fmt.Errorf("the Lease %s cannot be read or written: %w", m.election.Lease(), lease)
	case !hasState && failure != nil:
		return failure.err
	case !hasState:
		return cmp.Or(m.node.access.missing(f.state, m.node.current.config()), errors.New("no leader has stored a state yet"))
	}
	m.started.Store(true)
	return nil
}

func (m *leaseMode) troubles() (out []rota.Trouble) {
	if t := m.term.Load(); t != nil {
		return t.parts.Troubles()
	}
	if err := m.follower.current.Load().err; err != nil {
		out = append(out, rota.Troublef(rota.TroubleStateUnreadable, "this replica may answer with old addresses: %v", err))
	}
	if err := m.election.Err(); err != nil {
		out = append(out, rota.Troublef(rota.TroubleLease, "this replica cannot lead: the Lease %s cannot be read: %v", m.election.Lease(), err))
	}
	if err := m.whyCannotLead(); err != nil {
		out = append(out, rota.Troublef(rota.TroubleLeadFailed, "this replica could not lead: %v", err))
	}
	return out
}

// whyCannotLead returns the error of the last term, unless its cause is known to be over.
func (m *leaseMode) whyCannotLead() error {
	f := m.failure.Load()
	if f == nil || errors.As(f.err, new(claimError)) && m.follower.lastUpToDate().After(f.at) {
		return nil
	}
	return f.err
}

func (m *leaseMode) metrics(w api.MetricWriter) {
	if t := m.term.Load(); t != nil {
		t.parts.WriteMetrics(w)
	}
}

// notLeading returns the error for orders that a standby cannot pass on. why is for the case that there is a leader.
func (m *leaseMode) notLeading(why error) error {
	holder := m.otherLeader()
	if holder == "" {
		return fmt.Errorf("%w: no replica holds the Lease %s now", api.ErrNoLeader, m.election.Lease())
	}
	return fmt.Errorf("%w here: %s leads, but this replica cannot reach it (%v). Try again, or run the command there: `kubectl exec %s -- rota …`", api.ErrNoLeader, holder, why, holder)
}

// askHolderEvery is well below electedWithin, after which a node without a leader notifies.
const askHolderEvery = 5 * time.Second

// askWhoNotifies asks the last holder of the Lease whether it tells receivers of a stall, while this replica has one. Without the API server all replicas
// stall at once, and a chat would get a message from each.
func (m *leaseMode) askWhoNotifies(ctx context.Context) error {
	for clock.Pause(ctx, askHolderEvery, nil) == nil {
		last := m.follower.stored.Load()
		ask := last != nil && !last.Own && !m.Status().StaleSince.IsZero() && len(m.node.current.Load().receivers) > 0
		m.holderNotifies.Store(ask && m.link.Notifies(ctx, last.Leader, last.Fingerprint))
	}
	return nil
}

// notifiesOfStall answers askWhoNotifies of other replicas.
func (m *leaseMode) notifiesOfStall() bool {
	if d, _ := m.node.local.decisions(); slices.ContainsFunc(d.Orders, func(e state.Event) bool { return e.Kind.ByPerson() }) { // the others may still answer the dead address that a person has removed here
		return false
	}
	t := m.term.Load()
	knows := !m.stalledSince().IsZero() || t != nil && t.store.failsStandbys()
	return knows && !m.anotherNotifies() && slices.ContainsFunc(m.node.notifier.Status(), func(s notify.Status) bool { return s.Failures == 0 })
}

func (m *leaseMode) anotherNotifies() bool { return m.holderNotifies.Load() }
