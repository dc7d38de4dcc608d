package demo

import (
	"context"
	"time"
)

// The chart needs so many answers that chance hides no failover. Shorter ticks would get lost on a busy machine.
const (
	queryEvery    = 200 * time.Millisecond
	queriesAtOnce = 40
)

// sendQueries asks for the clients in turn, as many resolvers would, until ctx ends.
func (d *session) sendQueries(ctx context.Context) {
	tick := time.NewTicker(queryEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		for i := range queriesAtOnce {
			_, _ = d.ask(ctx, d.scene.clients[i%len(d.scene.clients)]) // the chart only lacks this one
		}
	}
}
