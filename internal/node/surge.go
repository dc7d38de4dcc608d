package node

import (
	"context"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
)

const (
	// A node with up to surgeEndpoints has time for all its work, even if all endpoints fail together.
	surgeEndpoints = 20_000
	// A surge lasts while surgeChanges verdicts, answers or services change within surgeWindow.
	surgeChanges = 2000
	surgeWindow  = 10 * time.Second
	// maxSurgeLag limits each wait, so that a network that flaps for hours still has a history and incidents.
	maxSurgeLag = time.Minute
)

// surge notices when thousands of answers change, as in the outage of a site, at the first start, or after an edit of
// all services. Work that no client waits for then leaves the processors to the probes, verdicts and answers. That
// work also becomes cheaper, because it sees each service once instead of after each step.
type surge struct {
	state   func() *state.State
	records func(after uint64, limit int) []explain.Record

	mu      sync.Mutex // guards the fields below
	seen    uint64     // index of the last event that was counted
	recent  changeCount
	until   time.Time // the end of the surge, unless more changes follow
	failing bool      // the last changes were mostly failures
}

// changeCount counts the changes of some events.
type changeCount struct {
	since    time.Time
	all      int
	verdicts rota.StatusCounts
}

func (c *changeCount) add(r explain.Record) {
	verdicts := len(r.Event.Verdicts) + r.Omitted.Verdicts
	answers := len(r.Transitions) + r.Omitted.Transitions
	c.all += max(verdicts, answers, r.Omitted.Services)
	for i := range r.Event.Verdicts {
		c.verdicts.Add(r.Event.Verdicts[i].Status)
	}
}

// look reports whether a surge is going on, and whether it consists of failures.
func (s *surge) look() (active, failing bool) {
	if s.state().Catalog().CountAllEndpoints() <= surgeEndpoints {
		return false, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if now.Sub(s.recent.since) > surgeWindow {
		s.recent = changeCount{since: now}
	}
	for _, r := range s.records(s.seen, 0) {
		s.seen = r.Event.Index
		s.recent.add(r)
	}
	if s.recent.all >= surgeChanges {
		s.failing = s.recent.verdicts.Down > s.recent.verdicts.Up
		s.until = now.Add(surgeWindow)
		s.recent = changeCount{since: now}
	}
	return now.Before(s.until), s.failing
}

// isActive reports whether a surge is going on.
func (s *surge) isActive() bool {
	active, _ := s.look()
	return active
}

// giveWay waits until a surge is over, until maxSurgeLag has passed, or until ctx ends. It also returns when the failed
// endpoints begin to recover, because a short outage would otherwise be missing from the history and the incidents.
func (s *surge) giveWay(ctx context.Context) {
	sawFailures := false
	for began := time.Now(); time.Since(began) < maxSurgeLag; {
		active, failing := s.look()
		recovers := sawFailures && !failing
		if !active || recovers {
			return
		}
		sawFailures = failing
		if clock.Pause(ctx, time.Second, nil) != nil {
			return
		}
	}
}
