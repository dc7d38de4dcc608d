package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/eventtext"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/humanize"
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
	log *slog.Logger
	*states
	leader func() leaderAccess
	asked  bool // the leader was asked in this round

	editWaitsSince func() time.Time // see configfile.Current
	behindEdit     time.Time        // since when a leader could take orders, but they wait for an edit; zero: they do not

	dropped atomic.Pointer[[]droppedOrder] // the newest last
}

func (s *localSync) run(ctx context.Context) error {
	for {
		changed, wait := s.local.changed.Wait(), time.Hour
		if s.local.current.Load().decidesAlone() {
			changed, wait, s.asked = nil, localEvery, false
			for s.propose(ctx) {
			}
			s.confirm(ctx)
			if s.asked && s.local.replica != nil { // each request of a standby also goes to the API server, and there may be hundreds
				wait = confirmTimeout + rand.N(2*confirmTimeout)
			}
		}
		if clock.Pause(ctx, wait, changed) != nil {
			return nil
		}
	}
}

// propose gives the first order to the leader, and reports whether that has ended it.
func (s *localSync) propose(ctx context.Context) bool {
	l, st := s.local, s.decided().Committed()
	l.mu.Lock()
	local, stalled := l.local.Clone(), l.stalled
	l.mu.Unlock()
	if stalled {
		s.behindEdit = time.Time{}
		return false
	}
	s.leaveOutOrdersAfterEdit(&local)
	e, ok := local.Proposal(st, s.events.Now())
	if !ok {
		return false
	}
	log := s.log.With("kind", e.Kind, "by", e.Actor, "reason", e.Reason)
	// The error of an append does not tell a refusal from a failed disk. But all nodes refuse the same events.
	_, refusal := st.Try(e)
	if e.Format() > max(st.Format(), rota.OldestFormat) {
		refusal = fmt.Errorf("a node is too old for events of format %d", e.Format())
	}
	if _, applied := st.AppliedAt(e.ID); refusal != nil && !applied {
		s.noteDropped(e, st.Outdated(e), refusal)
		l.decide(func() { l.local.Forget(e.ID) })
		return true
	}
	s.asked = true
	done, err := s.leader().order(ctx, e)
	if err != nil {
		log.Warn("the leader has not taken what was ordered or decided on this node alone", "err", err)
		return false
	}
	log.Info("what was ordered or decided on this node alone now counts on all nodes", "event", done.Index)
	s.noteDropped(e, local.Outdated(s.committed(), e), nil)
	if s.committed().Index() < done.Index {
		return false
	}
	l.decide(func() { l.local.Forget(e.ID) })
	return true
}

// editGoesFirstFor limits how long orders wait for an earlier edit. The leader may be unable to store a large edit, and
// a drain must not wait for that.
const editGoesFirstFor = 15 * time.Second

// leaveOutOrdersAfterEdit removes the orders that were given after an edit of the file that still waits. So the leader
// gets both in the order in which they were given. configfile.Next lets the edit wait for earlier orders.
func (s *localSync) leaveOutOrdersAfterEdit(local *leader.Local) {
	edited := s.editWaitsSince()
	if edited.IsZero() {
		s.behindEdit = time.Time{}
		return
	}
	if s.behindEdit.IsZero() {
		s.behindEdit = time.Now()
	}
	if time.Since(s.behindEdit) >= editGoesFirstFor {
		return
	}
	for _, e := range local.Decisions().Orders {
		if cmp.Or(e.Given, e.At).After(edited) {
			local.Forget(e.ID)
		}
	}
}

// nextOrder returns when the order was given that propose sends next, or zero if there is none.
func (s *localSync) nextOrder() time.Time {
	l := s.local
	l.mu.Lock()
	local := l.local.Clone()
	l.mu.Unlock()
	e, ok := local.Proposal(s.committed(), s.events.Now())
	if !ok {
		return time.Time{}
	}
	return cmp.Or(e.Given, e.At)
}

// confirm asks the leader about the disputed targets, from shortly before its answer can end the copy.
func (s *localSync) confirm(ctx context.Context) {
	l := s.local
	l.mu.Lock()
	needed, targets := l.local.NeedsConfirmation(l.clock.Now().Add(2*localEvery)), l.local.Differing()
	l.mu.Unlock()
	if !needed {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	s.asked = true
	c, err := askToConfirm(ctx, s.leader(), targets)
	if err != nil {
		c = confirmation{}
	}
	c.targets = targets
	l.decide(func() { l.confirmation = c })
}

// askToConfirm is confirmCall, also for a node that has become the leader itself.
func askToConfirm(ctx context.Context, access leaderAccess, targets []rota.TargetID) (confirmation, error) {
	if own, hasLog := access.(*ownLog); hasLog {
		if leader, ok := own.raft.Leader(); ok && leader.Self {
			return own.serveConfirm(ctx, targets)
		}
	}
	return confirmCall.ask(ctx, access, targets)
}

func (own *ownLog) serveConfirm(_ context.Context, targets []rota.TargetID) (confirmation, error) {
	st := own.raft.State()
	confirmed := leader.NewBallot(st, own.raft.Reports(), own.raft.Clock()).Confirmed()
	open := func(id rota.TargetID) bool {
		_, known := st.Target(id)
		return known && !confirmed(id)
	}
	return confirmation{Confirmed: own.node.Leads() && !slices.ContainsFunc(targets, open), Index: st.Index()}, nil
}

// How long the status names orders that did not count, and how many.
const (
	showDroppedFor = 10 * time.Minute
	maxDropped     = 100
)

// droppedOrder is an order with --here of which the cluster has not taken all.
type droppedOrder struct {
	at   time.Time
	text string
}

// noteDropped tells people if an order is refused, or outdated as in State.Outdated.
func (s *localSync) noteDropped(e state.Event, outdated []string, refusal error) {
	var why string
	switch {
	case refusal != nil && !errors.Is(refusal, state.ErrOutdated):
		why = refusal.Error()
	case len(outdated) == 0:
		return
	case e.Kind == state.EventFailback || e.Kind == state.EventHold:
		why = "that failover of " + humanize.Few(outdated, ", ") + " is over, or there was a further failure or failover since"
	default:
		why = "a later order for " + humanize.Few(outdated, ", ") + " has come first"
	}
	if e.Kind == state.EventHold { // no person counts on it
		s.log.Info("the cluster does not take a failover that this node has made alone", "why", why)
		return
	}
	s.log.Error("the cluster refuses an order that was given with --here, so it ends on this node too", "kind", e.Kind, "by", e.Actor, "reason", e.Reason, "err", why)
	result := "does not count"
	if refusal == nil && len(outdated) < len(e.Subjects()) {
		result = "counts only in part"
	}
	text := fmt.Sprintf("the %s by %s (%s) %s: %s", e.Kind, eventtext.Actor(e.Actor), e.Reason, result, why)
	kept := *cmp.Or(s.dropped.Load(), new([]droppedOrder))
	s.dropped.Store(new(append(slices.Clone(kept[max(0, len(kept)-maxDropped+1):]), droppedOrder{time.Now(), text})))
}

func (s *localSync) troubles() []rota.Trouble {
	var texts []string
	for _, d := range slices.Backward(*cmp.Or(s.dropped.Load(), new([]droppedOrder))) {
		if time.Since(d.at) < showDroppedFor {
			texts = append(texts, d.text)
		}
	}
	if texts == nil {
		return nil
	}
	return []rota.Trouble{{Kind: rota.TroubleOrderDropped, Cause: "of the orders with --here, " + humanize.Listed(texts) + ";", Advice: "give it again if it is still wanted"}}
}
