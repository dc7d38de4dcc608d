package probe

import (
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Probes run late if they were delayed by lateFrom in lateWindows of the last latenessWindows windows. A single pause,
// such as the one for a large reload, therefore causes no warning.
const (
	lateFrom        = time.Second
	latenessWindow  = 10 * time.Second
	latenessWindows = 6
	lateWindows     = 3
)

// Lateness describes the longest recent delay of a probe.
type Lateness struct {
	Delay    time.Duration // between the time at which the probe was due and its start
	Usual    time.Duration // the longest time that the probe's check needs to notice a failure, without delays
	Expected time.Duration // the same with such delays
}

// recentLateness has the longest delay of each window, in a ring. The prober's mu guards it.
type recentLateness [latenessWindows]struct {
	window int64
	worst  Lateness
}

// waited records a probe that had to wait in the queue. Each probe that confirms a failure would wait as long.
func (r *recentLateness) waited(t *rota.Timing, delay time.Duration, now int64) {
	r.add(t, delay, t.Fall, now)
}

// postponed records a probe that was moved to a later slot after a pause.
func (r *recentLateness) postponed(t *rota.Timing, delay time.Duration, now int64) {
	r.add(t, delay, 1, now)
}

func (r *recentLateness) add(t *rota.Timing, delay time.Duration, probes int, now int64) {
	if delay < lateFrom {
		return
	}
	window := now / int64(latenessWindow)
	slot := &r[window%latenessWindows]
	if slot.window == window && slot.worst.Delay >= delay {
		return
	}
	usual := t.DetectionTime()
	slot.window = window
	slot.worst = Lateness{Delay: delay, Usual: usual, Expected: usual + time.Duration(probes)*delay}
}

// Lateness reports whether probes have repeatedly started late in the last minute, and returns the worst case.
func (p *Prober) Lateness() (worst Lateness, late bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	current := int64(time.Since(p.base) / latenessWindow)
	windows := 0
	for _, slot := range p.lateness {
		if slot.worst.Delay == 0 || slot.window <= current-latenessWindows {
			continue
		}
		windows++
		if slot.worst.Delay > worst.Delay {
			worst = slot.worst
		}
	}
	return worst, windows >= lateWindows
}
