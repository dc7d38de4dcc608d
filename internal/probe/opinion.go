package probe

import (
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// updateOpinion sets the opinion of an entry after an observation; was and is are the streaks before and after it. It
// also counts the changes of opinions, and how often a success has reset the failures of a target that stayed up. The
// caller holds the prober's mu.
func (s *scheduler) updateOpinion(e *entry, was, is rota.Streak) {
	if next := e.opinion.Next(was, is); next != e.opinion {
		next.Reason = s.reasons.intern(next.Reason)
		if next.Status != e.opinion.Status {
			s.changedOpinions = append(s.changedOpinions, next)
			s.p.stats.kind(e.plan.check.Kind).changes++
		}
		if e.opinion.Status == rota.Unknown && e.opinion.Since.IsZero() {
			s.firstOutdated = true
		} else {
			s.reportOutdated = true
		}
		s.list.setOpinion(e, next)
	}
	if was.Status == rota.Up && is.Status == rota.Up && was.Failures > 0 && is.Failures == 0 {
		s.p.stats.kind(e.plan.check.Kind).forgiven++
		s.damped.add(e.id())
	}
}

// logChanges logs changed opinions and damped flapping.
func (s *scheduler) logChanges() {
	s.voteLog.write(s.p.log, s.changedOpinions, time.Since(s.base))
	clear(s.changedOpinions)
	s.changedOpinions = s.changedOpinions[:0]
	if n, example := s.damped.takeDue(time.Since(s.base)); n > 0 {
		s.p.log.Info("flapping damped: failures were forgiven, and the targets stay up", "times", n, "for_example", example)
	}
}

// dampedFlapping counts failures that were forgiven without a change of opinion, until they are logged.
type dampedFlapping struct {
	times    int
	example  rota.TargetID
	loggedAt time.Duration // since the scheduler began
}

// dampedLogInterval is the time between two log lines about damped flapping, for all targets together.
const dampedLogInterval = time.Minute

func (d *dampedFlapping) add(id rota.TargetID) {
	d.times++
	d.example = id
}

// takeDue returns the number of forgiven failures since the last log line, and an example. It returns 0 if it is too
// early for the next line.
func (d *dampedFlapping) takeDue(now time.Duration) (int, rota.TargetID) {
	if d.times == 0 || d.loggedAt != 0 && now-d.loggedAt < dampedLogInterval {
		return 0, ""
	}
	n := d.times
	d.times, d.loggedAt = 0, now
	return n, d.example
}
