package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// gatherReports is the time within which reports are judged together.
const gatherReports = 5 * time.Millisecond

// Judge is the main loop of the leader. It appends what rota.Leader says, and nothing else. It returns nil when ctx
// ends, and the error of an Append. Run it inside Lead.
func (n *Node) Judge(ctx context.Context) error {
	var leader rota.Leader
	var pause, gather timer
	defer pause.stop()
	defer gather.stop()
	for {
		reports, reported := n.reports.load()
		changed := n.Changed()
		state := n.State()
		events, wake := leader.Next(state, reports, n.clock(), n.Now())
		for _, e := range events {
			err := n.appendInParts(ctx, e)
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
			case <-gather.after(gatherReports):
			case <-ctx.Done():
				return nil
			}
		case <-changed:
		case <-pause.after(max(wake.Sub(n.clock()), 0)):
		case <-ctx.Done():
			return nil
		}
	}
}

// appendInParts appends an event. Verdicts should take effect together, so they are split only if one event is too small
// for them.
func (n *Node) appendInParts(ctx context.Context, e rota.Event) error {
	_, err := n.AppendLocal(ctx, e)
	if vs := e.Verdicts; errors.Is(err, ErrTooLarge) && len(vs) > 1 {
		if err := n.appendInParts(ctx, rota.Event{Kind: e.Kind, Verdicts: vs[:len(vs)/2]}); err != nil {
			return err
		}
		return n.appendInParts(ctx, rota.Event{Kind: e.Kind, Verdicts: vs[len(vs)/2:]})
	}
	return err
}
