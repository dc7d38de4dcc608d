package witness

import (
	"context"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/util/clock"
)

// Once is Run for a command: it checks the subjects until each has a result, or until ctx ends. A server that lags is
// asked again until it has caught up, or until Subject.Within is over.
func (w *Witness) Once(ctx context.Context) []ZoneStatus {
	const lookEvery = 20 * time.Millisecond
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var parents sync.WaitGroup // without the pace of watchParents, because somebody waits
	zones := w.watched()
	for _, z := range zones {
		running.Go(func() { z.run(ctx) })
		parents.Go(func() {
			select {
			case w.searches <- struct{}{}:
				z.askParent(ctx)
				<-w.searches
			case <-ctx.Done():
			}
		})
	}
	parents.Wait()
	for _, z := range zones {
		for !z.hasResult() {
			if clock.Pause(ctx, lookEvery, nil) != nil {
				return w.Status()
			}
		}
	}
	return w.Status()
}

// hasResult reports whether all servers were asked, and no lag remains that could still end in time.
func (z *zone) hasResult() bool {
	z.mu.Lock()
	defer z.mu.Unlock()
	if !z.wasAsked() {
		return false
	}
	for _, s := range z.servers {
		if z.fenceDiffers(s) && !z.fenceIsOverdue(s) {
			return false
		}
	}
	for c, p := range z.problems {
		if s := z.servers[c.addr]; c.code == CodeStuck && !p.reported && s != nil && !s.Origin {
			return false
		}
	}
	return true
}
