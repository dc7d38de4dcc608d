package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// ErrOlderNodes means that the cluster has nodes of an older version, which do not know this event.
var ErrOlderNodes = errors.New("not every node supports this yet")

// nextLead returns the event with the format that the cluster should have: the newest one that all members know. A
// member that has not announced its format yet, or is too old for the state, keeps the current one in force.
func (a *appender) nextLead(term uint64) state.Lead {
	st := a.fsm.state()
	next := state.Lead{Node: a.name, Term: term, Format: rota.NewestFormat, Downgrade: st.Lead().Downgrade}
	for _, m := range a.consensus.members() {
		switch f := a.announcedFormat(m.ID); {
		case f == 0 || len(a.fsm.formatLosses(f)) > 0:
			next.Format = min(next.Format, st.Format())
		case f <= st.Format():
			next.Format, next.Downgrade = min(next.Format, f), false // this member keeps the format low from now on
		default:
			next.Format = min(next.Format, f)
		}
	}
	if next.Downgrade {
		next.Format = min(next.Format, st.Format())
	}
	return next
}

// announcedFormat returns the newest event format that a member knows; 0: unknown.
func (l *local) announcedFormat(id string) int {
	if l.net.Format == nil || id == l.id.Node {
		return rota.NewestFormat
	}
	return l.net.Format(id)
}

// checkFormat returns an error if events of a format are not allowed now.
func (a *appender) checkFormat(format int) error {
	if to := int(a.fall.to.Load()); to > 0 && format > to {
		return fmt.Errorf("%w: try again in some seconds", ErrOlderNodes)
	}
	st := a.fsm.state()
	if format <= st.Format() {
		return nil
	}
	if st.Lead().Downgrade {
		return fmt.Errorf("%w: %s: %s", ErrOlderNodes, troubleDowngrade.text, downgradeAdvice)
	}
	var older []string
	for _, m := range a.consensus.members() {
		if a.announcedFormat(m.ID) < format {
			older = append(older, m.Label())
		}
	}
	if len(older) == 0 {
		return fmt.Errorf("%w: try again in some seconds", ErrOlderNodes)
	}
	return fmt.Errorf("%w: upgrade %s first", ErrOlderNodes, strings.Join(older, ", "))
}

// formatFall keeps newer events out of the log between the comparison of the losses and the fall, which would erase them unseen.
type formatFall struct {
	to        atomic.Int64                        // the next format; 0: no fall is under way
	appending [rota.NewestFormat + 1]atomic.Int64 // calls of appendLocal, by the format of their event
}

// awaitAppends waits until no event with a newer format is being appended.
func (f *formatFall) awaitAppends(ctx context.Context, format int) error {
	for newer := format + 1; newer <= rota.NewestFormat; newer++ {
		for f.appending[newer].Load() > 0 {
			select {
			case <-time.After(10 * time.Millisecond):
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	return nil
}

// changeFormat appends what choose returns, unless that is in force. It refuses to lose anything but what is accepted.
func (l *leaderRole) changeFormat(ctx context.Context, author string, accepted []state.FormatLoss, choose func(term uint64) state.Lead) error {
	select {
	case l.formatLock <- struct{}{}:
		defer func() { <-l.formatLock }()
	case <-ctx.Done():
		return ctx.Err()
	}
	r, _ := l.leadership.load()
	if r == nil || !l.consensus.leading() {
		return ErrNotLeader
	}
	next := choose(r.term)
	if next == l.fsm.state().Lead() {
		return nil
	}
	if next.Format < l.fsm.state().Format() {
		fall := &l.appender.fall
		fall.to.Store(int64(next.Format))
		defer fall.to.Store(0)
		if err := fall.awaitAppends(ctx, next.Format); err != nil {
			return err
		}
		if _, err := l.consensus.barrier(ctx); err != nil {
			return err
		}
		for _, loss := range l.fsm.formatLosses(next.Format) {
			if !slices.ContainsFunc(accepted, func(x state.FormatLoss) bool { return x.String() == loss.String() }) {
				return fmt.Errorf("nothing was changed, because format %d would lose more than was accepted: %s", next.Format, loss)
			}
		}
	}
	_, err := l.appender.appendLocal(ctx, state.Event{Kind: state.EventLead, Actor: author, Lead: &next})
	return err
}

// announceFormat appends the common format when it has changed, on the leader: all nodes were upgraded, or a member has
// an older version and nothing is lost by that.
func (l *leaderRole) announceFormat(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, enqueueTimeout)
	defer cancel()
	if err := l.changeFormat(ctx, "", nil, l.appender.nextLead); err != nil && !errors.Is(err, ErrNotLeader) && !errors.Is(err, context.Canceled) {
		l.log.Warn("the common event format could not be stored; trying again", "err", err)
	}
}

const downgradeAdvice = "start the older version now, or run `rota cluster downgrade --cancel`"

// Downgrade lowers the format, on the leader, and keeps it low until an older version runs. accepted is the result of
// FormatLosses that a person has seen.
func (n *Node) Downgrade(ctx context.Context, format int, accepted []state.FormatLoss, author string) error {
	err := n.role.changeFormat(ctx, author, accepted, func(term uint64) state.Lead {
		return state.Lead{Node: n.name, Term: term, Format: min(format, n.State().Format()), Downgrade: true}
	})
	if err != nil {
		return err
	}
	return n.compactAfterFall()
}

// CancelDowngrade lets the format rise again, on the leader.
func (n *Node) CancelDowngrade(ctx context.Context, author string) error {
	err := n.role.changeFormat(ctx, author, nil, func(term uint64) state.Lead {
		return state.Lead{Node: n.name, Term: term, Format: n.State().Format()}
	})
	n.role.announceFormat(ctx)
	return err
}
