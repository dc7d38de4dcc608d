package node

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/feature"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
)

const (
	confirmTimeout    = 5 * time.Second
	maxConfirmRequest = 64 << 20 // bytes; a site may have an endpoint of every service
)

// confirmation is the leader's answer about targets on which a node has other verdicts.
type confirmation struct {
	Confirmed bool   `json:"confirmed"` // present reports confirm its verdicts on all of them
	Index     uint64 `json:"index"`     // of the state with these verdicts

	targets []rota.TargetID // sorted
}

// covers returns leader.LocalInput.Confirmed.
func (c confirmation) covers(disputed []rota.TargetID, committed *state.State) bool {
	return c.Confirmed && committed.Index() >= c.Index && !slices.ContainsFunc(disputed, func(id rota.TargetID) bool {
		_, asked := slices.BinarySearch(c.targets, id)
		return !asked
	})
}

// localSync leads a node that has decided alone back to the committed state: it proposes the orders, and asks the leader about the verdicts.
type localSync struct {
	log     *slog.Logger
	raft    *cluster.Node
	decider *localDecider
	leads   func() bool
	order   func(context.Context, state.Event) (state.Event, error)
	ask     func(context.Context, cluster.Member, []rota.TargetID) (confirmation, error) // calls serveConfirm on another node
}

func (s *localSync) run(ctx context.Context) error {
	for {
		changed, wait := s.decider.changed.Wait(), time.Hour
		if s.decider.current.Load() != nil {
			changed, wait = nil, localEvery
			for s.propose(ctx) {
			}
			s.confirm(ctx)
		}
		if clock.Pause(ctx, wait, changed) != nil {
			return nil
		}
	}
}

// propose gives the oldest order to the leader, and reports whether that has ended it.
func (s *localSync) propose(ctx context.Context) bool {
	l, st := s.decider, s.decider.State().Committed()
	l.mu.Lock()
	e, ok := l.local.Proposal(st, s.raft.Now())
	ok = ok && !l.stalled
	l.mu.Unlock()
	if !ok {
		return false
	}
	log := s.log.With("kind", e.Kind, "by", e.Actor, "reason", e.Reason)
	// The error of an append does not tell a refusal from a failed disk. But all nodes refuse the same events.
	_, refusal := stateAfter(st, e)
	if e.Format() > st.Format() {
		refusal = fmt.Errorf("a node is too old for events of format %d", e.Format())
	}
	if refusal != nil {
		log.Error("the cluster refuses an order that was given with --here, so it ends on this node too", "err", refusal)
		l.decide(func() { l.local.Forget(e.ID) })
		return true
	}
	e, err := s.order(ctx, e)
	if err != nil {
		log.Warn("the leader has not taken an order that was given with --here", "err", err)
		return false
	}
	log.Info("an order that was given with --here now counts on all nodes", "event", e.Index)
	return s.raft.State().Index() >= e.Index
}

// confirm asks the leader about the disputed targets.
func (s *localSync) confirm(ctx context.Context) {
	d, stalled := s.decider.decisions()
	leader, ok := s.raft.Leader()
	if stalled || !ok {
		return
	}
	targets := make([]rota.TargetID, len(d.Verdicts))
	for i := range d.Verdicts {
		targets[i] = d.Verdicts[i].Target
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	var c confirmation
	var err error
	if leader.Self {
		c, err = s.serveConfirm(ctx, link.Identity{}, targets)
	} else {
		c, err = s.ask(ctx, leader, targets)
	}
	if err != nil {
		c = confirmation{Confirmed: !feature.LeaderConfirms.In(s.raft.State().Format())} // an older leader does not know the request, and the copy must end
	}
	c.targets = targets
	s.decider.decide(func() { s.decider.confirmation = c })
}

func (s *localSync) serveConfirm(_ context.Context, _ link.Identity, targets []rota.TargetID) (confirmation, error) {
	st := s.raft.State()
	confirmed := leader.NewBallot(st, s.raft.Reports(), s.raft.Clock()).Confirmed()
	open := func(id rota.TargetID) bool {
		_, known := st.Target(id)
		return known && !confirmed(id)
	}
	return confirmation{Confirmed: s.leads() && !slices.ContainsFunc(targets, open), Index: st.Index()}, nil
}
