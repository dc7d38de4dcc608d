package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
)

// orderHere is api.Options.AppendHere. The event has one id for all tries, so it counts once even if a leader has stored it without an answer.
func (n *Node) orderHere(ctx context.Context, e state.Event) (state.Event, *api.LocalOrder, error) {
	if !lifecycle.CaughtUp(n.mode) {
		return e, nil, fmt.Errorf("%w: %w", api.ErrNoLeader, membership.ErrStateIncomplete)
	}
	e = n.asGivenNow(e)
	if !n.local.takesOrders() {
		within, cancel := context.WithTimeout(ctx, leader.LocalAfter)
		defer cancel()
		done, err := n.Order(within, e)
		if err == nil {
			e.Index = done.Index
			n.applyUntilReceived(e)
			return done, nil, nil
		}
		unconfirmed := errors.Is(err, api.ErrNotStored) || errors.Is(err, api.ErrNoLeader) || errors.Is(err, context.DeadlineExceeded)
		if ctx.Err() != nil || !unconfirmed && !n.local.takesOrders() {
			return done, nil, err
		}
	}
	if err := n.applyLocally(e); err != nil {
		return e, nil, err
	}
	n.log.Warn("an order counts only on this node until a leader takes it", "kind", e.Kind, "by", e.Actor, "reason", e.Reason)
	out := &api.LocalOrder{Node: n.name, Frozen: n.freeze.current() != nil}
	if err := n.localFile.store(); err != nil {
		out.NotStored = err.Error()
	}
	return e, out, nil
}

// orderAndApply is api.Options.Append on a node that can decide alone. An order that it confirms counts for its own answers too.
func (n *Node) orderAndApply(ctx context.Context, e state.Event) (state.Event, error) {
	if !e.Kind.CanWait() || !lifecycle.CaughtUp(n.mode) {
		return n.Order(ctx, e)
	}
	e = n.asGivenNow(e)
	done, err := n.Order(ctx, e)
	if err == nil && n.local.takesOrders() { // a node that is only slow must not begin to decide alone
		e.Index = done.Index
		n.applyUntilReceived(e)
	}
	return done, err
}

func (n *Node) asGivenNow(e state.Event) state.Event {
	e.ID, e.Given = cluster.NewID(), n.mode.Now().UTC().Round(0)
	return e
}

// applyUntilReceived lets a committed order count on a node that reaches the leader, but gets no events from it.
func (n *Node) applyUntilReceived(e state.Event) {
	if n.State().Index() >= e.Index {
		return
	}
	err := n.applyLocally(e)
	if err == nil {
		err = n.localFile.store()
	}
	if err != nil {
		n.log.Warn("an order is committed, but may not count on this node until it gets the event", "event", e.Index, "err", err)
	}
}

func (n *Node) applyLocally(e state.Event) error {
	err := n.local.order(e)
	if err == nil && n.dns != nil {
		n.dns.Refresh()
	}
	return err
}

// takesOrders reports whether an order with --here must go to the copy: nothing is committed, or it would overtake an earlier one.
func (l *localDecider) takesOrders() bool {
	l.decide(nil)
	d, stalled := l.decisions()
	return stalled || len(d.Orders) > 0
}

// order applies an event to the copy.
func (l *localDecider) order(e state.Event) (err error) {
	l.decide(func() {
		e.At = l.events.Now().UTC().Round(0)
		if err = l.local.Order(l.events.State(), e); errors.Is(err, state.ErrDuplicate) {
			err = nil
		}
	})
	return err
}
