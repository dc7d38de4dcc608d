package probe

import (
	"context"
	"net/http"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Within its timeout, a probe cannot tell a hung application from a slow page. When a quick page falls silent, rota
// therefore also requests the page in the background, and waits as long as a visitor would. Such a request is not a
// probe: it delays no probe, and its result only decides whether the following silent probes fail.

const (
	// backgroundWait is how long a background request waits beyond the check's timeout. By default, nginx sends its
	// 504 after this time. Some proxies never give up.
	backgroundWait = time.Minute
	// maxBackgroundRequests limits the open requests of all targets together. A proxy may limit the connections of
	// each client, and the probes of its other names need these connections.
	maxBackgroundRequests = 4
)

// backgroundRequests has the targets whose background request is open, or waits for its turn.
type backgroundRequests struct {
	of      map[rota.TargetID]backgroundState
	waiting []rota.TargetID // the longest wait first
	open    int
}

// backgroundState is what the last background request of a target has shown.
type backgroundState struct {
	hasFailed bool
	hungAt    coarseOffset // when that request began, if it has shown a hang; otherwise 0
}

// add asks for a request, unless the target already has one.
func (b *backgroundRequests) add(id rota.TargetID) {
	if _, hasRequest := b.of[id]; !hasRequest {
		b.enqueue(id, backgroundState{})
	}
}

func (b *backgroundRequests) enqueue(id rota.TargetID, last backgroundState) {
	b.of[id] = last
	b.waiting = append(b.waiting, id)
}

// hangsInBackground reports whether a background request has shown that the silent page of e hangs. A request from
// before the first silence does not count, because the application may have been restarted since.
func (s *scheduler) hangsInBackground(e *entry) bool {
	return e.page.silences > 0 && s.background.of[e.id()].hungAt >= s.firstSilences[e.id()]
}

// startBackgroundRequests starts the requests whose turn has come.
func (s *scheduler) startBackgroundRequests(ctx context.Context) {
	b := &s.background
	for len(b.waiting) > 0 && b.open < maxBackgroundRequests {
		id := b.waiting[0]
		b.waiting = b.waiting[1:]
		if _, isSilent := s.firstSilences[id]; !isSilent { // the page has answered, or the target was removed
			delete(b.of, id)
			continue
		}
		j, began := s.backgroundJob(id), coarse(s.now())
		b.open++
		s.wg.Go(func() {
			t := s.p.runJob(ctx, j, s.ping, nil, new(run))
			s.engine.post(func() { b.end(j, began, t) })
		})
	}
}

// backgroundJob returns the request for the page of a target that is in the list.
func (s *scheduler) backgroundJob(id rota.TargetID) job {
	place, _ := s.list.find(id)
	page := pageJob{pageState: pageState{isNext: true}, path: s.pagePaths[id], inBackground: true}
	return job{id: id, addr: s.list.addresses.at(place), plan: s.list.plan(place), page: page}
}

// end notes the result of a request. A failed request is repeated, because no probe would notice that a hung page has
// returned as a slow page.
func (b *backgroundRequests) end(j job, began coarseOffset, t *Trace) {
	b.open--
	last, took := b.of[j.id], t.Observation.Took
	isLate := took > j.plan.check.Timeout // the probes see an earlier 502 or 504 themselves
	hasFailed := isLate && (t.page == pageBadGateway || t.page == pageSilent)
	switch {
	case j.wasDelayed(took): // the response may have arrived while this process was stopped
		b.enqueue(j.id, last)
	case !hasFailed:
		delete(b.of, j.id)
	case t.httpStatus == http.StatusBadGateway && !last.hasFailed:
		// A restart also ends a slow request with 502. Only a second 502 shows that the application's workers time out.
		b.enqueue(j.id, backgroundState{hasFailed: true})
	default:
		b.enqueue(j.id, backgroundState{hasFailed: true, hungAt: began})
	}
}
