package probe

import (
	"net/http"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// A target may limit the rate of requests. Then it refuses probes at the fast interval, and only these. Such a refusal
// does not mean that the target is down.

// rateLimit is kept for a target that refused a probe with a status that servers use for rate limits. A regular probe
// comes a whole interval after the one before, an early one sooner.
type rateLimit struct {
	regularStatus int   // status that refused the last regular probe; 0: it was not refused
	earlyStatus   int   // status that refuses early probes, and only these; 0: none is known
	tooManyInRow  int   // regular probes refused with 429 in a row
	moved         bool  // the target refused a regular probe, so it gets another slot after each early one
	shift         int64 // how much later than its phase the target's slot is
	onlyRegular   bool  // send only regular probes, even while a change of opinion is pending
}

// applyRateLimit decides whether a refusal counts. It returns the observation to use, and whether the next probe must
// be a regular one. The caller holds the prober's mu.
//
// 429 means that this client has sent too many requests. Several vantages may share one limit, and then each of them is
// refused from time to time. So 429 counts as a failure only when it refuses Fall regular probes in a row.
//
// Other statuses, such as 503, may also mean that the endpoint is down: a proxy answers 503 if its server is down, and
// Varnish adds Retry-After. Such a status counts as a failure of a regular probe, and early probes may confirm it. It
// does not count if an early probe gets it first, right after a success or while another probe was in flight.
func (s *scheduler) applyRateLimit(e *entry, t *Trace, o rota.Observation, overlapped bool) (rota.Observation, bool) {
	status := t.limitStatus
	if o.Status != rota.Down {
		status = 0
	}
	if status == 0 {
		if e.state != nil {
			l := &e.state.rateLimit
			l.tooManyInRow = 0
			if !e.early {
				l.regularStatus = 0
			}
			if o.Status == rota.Down { // another failure may be confirmed by early probes
				l.onlyRegular = false
			}
		}
		return o, false
	}
	if e.state == nil {
		e.state = &probeState{}
	}
	l := &e.state.rateLimit
	tooMany := status == http.StatusTooManyRequests
	tooSoon := e.fast && (e.status == rota.Up || overlapped) && status != l.regularStatus && !o.Sure
	switch {
	case e.early && (tooMany || status == l.earlyStatus || tooSoon):
		l.earlyStatus, l.onlyRegular = status, true
		return notCounted(o, "this probe came before the interval was over, and the endpoint may limit requests"), true
	case tooMany:
		l.onlyRegular = true
		if l.tooManyInRow++; l.tooManyInRow < e.plan.check.Fall {
			return notCounted(o, "others may have asked just before"), true
		}
		o.Sure = true
		return o, true
	case e.fast:
		return o, false
	case e.early && o.Sure: // early because a watched connection ended
		o.Sure = false
		return o, true
	}
	l.regularStatus, l.moved = status, true
	// Until now the target has refused only early probes with this status. Perhaps other clients have reached the limit
	// now, so the next probe is a regular one too.
	l.onlyRegular, l.earlyStatus = status == l.earlyStatus, 0
	return o, l.onlyRegular
}

// notCounted turns a refusal into an unknown observation that says why.
func notCounted(o rota.Observation, why string) rota.Observation {
	o.Status, o.Sure = rota.Unknown, false
	o.Reason = text.CleanReason("%s: not counted, %s", o.Reason, why)
	return o
}

// onlyRegular reports whether the target gets only regular probes at present.
func (e *entry) onlyRegular() bool { return e.state != nil && e.state.rateLimit.onlyRegular }

// afterRefusal returns the time of the next probe after the target has refused the one that began at began. If that was a regular probe, other clients,
// such as other vantages, have reached the limit. Then the next one comes a quarter of an interval and a random time later, so that vantages with a common
// limit soon probe at different times.
func (s *scheduler) afterRefusal(e *entry, streak rota.Streak, began, now int64) int64 {
	periods := 1.0
	if !e.early {
		periods = 1.25 + s.draw(e)/10
	}
	return s.moveSlot(e, e.interval(streak), periods, began, now)
}

// moveSlot moves the slot of e to 1 to 1.5 periods after began, and returns its time. Where other targets have the same address, a slot can move only a
// little (see nextSlot), and does so only because of a regular probe.
func (s *scheduler) moveSlot(e *entry, period time.Duration, periods float64, began, now int64) int64 {
	if !e.early || s.list.phases[e.place].alone() {
		e.state.rateLimit.shift = mod(began+int64(periods*float64(period))-s.slotOffset(e, period), int64(period))
	}
	return max(s.nextSlot(e, period, began+int64(period)/2), now)
}
