package probe

import (
	"log/slog"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// handleResult handles one result. The caller holds the prober's mu.
func (s *scheduler) handleResult(f finishedProbe, now int64) {
	e, t := endProbe(f.e), f.trace
	s.inFlight--
	o := t.Observation
	began := int64(t.Started.Sub(s.base))
	// The pause may have caused the failure. An unknown result is ignored too: the last conclusive result seems old
	// after a pause, and the opinion would become unknown.
	ignored := began < s.resumedAt && (o.Status == rota.Down || o.Status == rota.Unknown)
	if ignored && o.Status == rota.Down {
		o = rota.Observation{
			Status: rota.Unknown, Class: rota.ClassResource, Reason: "this process was stopped during the probe", At: o.At, Took: o.Took,
		}
		t.Observation = o
	}
	ignored = ignored || s.doubts.refutes(e, began)
	refused, awaitsPage := false, false
	if !ignored && !e.removed && !e.restarted {
		o, refused = s.applyRateLimit(e, t, s.applyLostRoute(e, t, o), f.e != e)
		o, awaitsPage = s.applyRedirect(e, t, o)
		t.Observation = o
	}
	s.p.stats.ended(t.Kind, o)
	switch {
	case e.inFlight && (e.removed || e.restarted):
		return
	case e.removed:
		s.removeEntry(e)
		return
	case e.restarted:
		s.clearState(e)
		e.restarted, e.disconnected = false, false
		s.schedule(e, s.within(e, s.pacer.fastInterval(e.plan.check.Timing), now))
	default:
		c := timeBase{s.base, o.At}
		was := e.streak(c)
		is := was
		if ignored {
			is.Last = o
		} else {
			timing := e.plan.check.Timing
			timing.Interval = e.interval(was)
			is = s.observeOwn(e, was, t, timing)
		}
		e.setStreak(c, is)
		e.noteFirstFailure(was, is, c.offset(t.Started))
		t.Streak = is
		s.timesOutdated = s.measured.observe(e.id(), t.loads) || s.timesOutdated
		s.observeEvidence(e, t, was.Last.Status)
		s.p.history.add(e, t)
		if t.onlyThisCheck {
			o.Class = rota.ClassNone
		}
		if !ignored {
			if e.visibility == neverSeen && o.Status != rota.Unknown {
				s.p.noteSeen(e.id())
			}
			s.p.visibility.observe(e, c.offset(o.At), o)
			s.observePort(e, t, was)
		}
		passedConfiguredRequest := (o.Status == rota.Up || awaitsPage) && t.page == pageNotAsked
		if passedConfiguredRequest {
			before := e.took.rounded()
			e.took = e.took.next(o.Took)
			s.timesOutdated = s.timesOutdated || e.took.rounded() != before
		}
		if !awaitsPage { // else the alternatives of e would stop waiting for its vote
			s.observeJointly(e, was, is, began, now)
		}
		s.observeDoubted(e, began, is)
		s.updateOpinion(e, was, is)
		if e.inFlight {
			return
		}
		at := s.nextDue(e, is, began, now)
		if refused {
			at = s.afterRefusal(e, is, began, now)
		} else if awaitsPage && !e.onlyRegular() {
			s.pacer.setFast(e, true)
			at = s.pageDue(e, began, now)
		} else if (ignored || o.Class == rota.ClassResource) && s.needsFirstOpinion(e) {
			s.pacer.setFast(e, true)
			at = min(at, now+int64(s.pacer.fastInterval(e.plan.check.Timing)))
		}
		s.schedule(e, at)
		e.early = at-began < int64(e.plan.check.Interval)*9/10
	}
	if e.disconnected {
		if e.disconnected = false; !e.onlyRegular() {
			s.bringForward(e, now)
		}
	}
	if e.recheck && e.opinion.Status == rota.Down {
		s.pacer.setFast(e, true)
		s.bringForwardPaced(e, now)
	}
	e.recheck = false
}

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

func (s *scheduler) publishReport() {
	s.seq++
	opinions, times := s.list.opinions, make([]rota.ProbeTime, len(s.list.opinions))
	for i, o := range opinions {
		// A summary has a time only if the target is up. Not reading its opinion saves a cache miss for each target.
		if s.list.entry(i) == nil || o.Status == rota.Up {
			times[i] = s.list.took(i)
		}
	}
	s.list.reported = true
	s.reportOutdated, s.firstOutdated, s.timesOutdated, s.reportedAt = false, false, false, time.Now()
	report := &rota.Report{Vantage: s.p.vantage, Seq: s.seq, Opinions: opinions, Times: times, Loads: s.measured.all()}
	report = s.joint.withOldVotes(report)
	s.p.publish(s.doubts.withhold(report), s.doubts.returns)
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

// At most maxLoggedVotes changed votes are logged in each voteLogPeriod, and the others are only counted. A line costs
// a third as much as a probe, and delays the probes of a large outage.
const (
	maxLoggedVotes = 1000
	voteLogPeriod  = 10 * time.Second
)

// voteLog logs changed votes.
type voteLog struct {
	changes int           // in this period
	began   time.Duration // when this period began, since the scheduler began
}

// write logs these votes, and how many were left out in a period that has ended.
func (l *voteLog) write(log *slog.Logger, changed []*rota.Opinion, now time.Duration) {
	if now-l.began >= voteLogPeriod {
		if more := l.changes - maxLoggedVotes; more > 0 {
			log.Info("more votes have changed; `rota explain NAME` shows the votes for a service", "votes", more)
		}
		*l = voteLog{began: now}
	}
	for _, o := range changed {
		l.changes++
		if l.changes <= maxLoggedVotes {
			// target is the last attribute because it may be long: it contains the whole check.
			log.Info("vote changed", "status", o.Status.String(), "reason", o.Reason, "class", o.Class, "target", o.Target)
		}
	}
}

// reasonInterner lets equal reasons share memory: most targets have the same one.
type reasonInterner map[string]string

// maxReasons limits the map. Reasons of failures often contain an address and are not shared.
const maxReasons = 1024

// intern returns a string equal to s, the same one for equal arguments if possible.
func (w reasonInterner) intern(s string) string {
	if got, ok := w[s]; ok {
		return got
	}
	if len(w) >= maxReasons {
		clear(w)
	}
	s = strings.Clone(s) // s may be part of a larger string
	w[s] = s
	return s
}
