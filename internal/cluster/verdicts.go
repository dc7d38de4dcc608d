package cluster

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
)

// gatherReports is the time within which reports are judged together.
const gatherReports = 5 * time.Millisecond

// Judge is the main loop of the leader. It appends what leader.Leader says, and nothing else. It returns nil when ctx
// ends, and the error of an Append. Run it inside Lead.
func (n *Node) Judge(ctx context.Context) error {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if !n.alone {
		watching.Go(func() { n.watchContact(ctx) })
	}
	var leader leader.Leader
	for {
		reports, reported := n.reports.load(n.clock())
		changed := n.Changed()
		state := n.State()
		events, wake := leader.Next(state, reports, n.clock(), n.Now())
		for _, e := range events {
			err := n.appender.appendInParts(ctx, e)
			if ctx.Err() != nil {
				return nil
			}
			if err != nil {
				return err
			}
		}
		if ctx.Err() != nil {
			return nil
		}
		if n.State() != state {
			continue
		}
		select {
		case <-reported:
			select {
			case <-time.After(gatherReports):
			case <-ctx.Done():
				return nil
			}
		case <-changed:
		case <-time.After(max(wake.Sub(n.clock()), 0)):
		case <-ctx.Done():
			return nil
		}
	}
}

// appendInParts appends an event. Verdicts should take effect together, so they are split only if one event is too small
// for them.
func (a *appender) appendInParts(ctx context.Context, e state.Event) error {
	_, err := a.appendLocal(ctx, e)
	if vs := e.Verdicts; errors.Is(err, ErrTooLarge) && len(vs) > 1 {
		if err := a.appendInParts(ctx, state.Event{Kind: e.Kind, Verdicts: vs[:len(vs)/2]}); err != nil {
			return err
		}
		return a.appendInParts(ctx, state.Event{Kind: e.Kind, Verdicts: vs[len(vs)/2:]})
	}
	return err
}
