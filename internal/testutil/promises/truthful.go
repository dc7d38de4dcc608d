package promises

import (
	"slices"
	"time"
)

// patience is the length below which a trouble that nobody has felt is not worth a message.
const patience = 3 * time.Minute

// outageKinds are the kinds of problems that call a name down. The list of missed problems has no levels.
var outageKinds = []string{"down", "panic", "dead"}

// checkCalledDown is the first part of promise 4. A message may be outdated by the time that rota needs to notice a
// recovery, but then the alert must not stay for long.
func (j *judge) checkCalledDown(n Name) {
	failing := j.failing(n)
	known := j.knewOutageOf(n.Name)
	for _, m := range j.Messages {
		at := m.Received
		if m.callsDown(n.Name) {
			servedBefore := !failing.touches(j.watched().lookBack(at, noticeBound), at)
			servedAfter := known.without(failing).within(at, at+patience).total() == patience
			if servedBefore || servedAfter {
				j.breach(NothingIsInvented, n.Name, "the message at %s calls it down, but its clients were served", seconds(at))
			}
		}
		for _, e := range m.Missed {
			wasDown := e.Name == n.Name && slices.Contains(outageKinds, e.Kind)
			if wasDown && !failing.touches(e.Since.Sub(j.Began)-noticeBound, e.Until.Sub(j.Began)) {
				j.breach(NothingIsInvented, n.Name, "the message at %s says that it was down, but its clients were served", seconds(at))
			}
		}
	}
}

func (m Message) callsDown(name string) bool {
	return slices.ContainsFunc(m.Problems, func(p Problem) bool {
		return p.New && p.Level == levelOutage && slices.Contains(p.names(), name)
	})
}

// checkNeedlessMessages is the second part of promise 4. A node that was cut off may say so once.
func (j *judge) checkNeedlessMessages() {
	reason := j.firstReason()
	allowed := 0
	for _, n := range j.Nodes {
		allowed += len(j.when(n.Machine, LineDown))
	}
	if allowed < len(j.Messages) && j.Messages[allowed].Received < reason {
		m := j.Messages[allowed]
		j.breach(NothingIsInvented, "", "the message at %s has no reason: %s", seconds(m.Received), m.Title)
	}
}

// firstReason returns the start of the first trouble that is worth a message: clients felt it, it moved them, or it
// lasted. A drained server that keeps its clients is worth a message too, because a person is about to stop it, and so
// is a strict name that waits for its failback after a drain.
func (j *judge) firstReason() time.Duration {
	var reasons times
	for _, n := range j.Names {
		reasons = reasons.or(j.failing(n))
		for _, server := range j.servers() {
			drainedInUse := j.when(server, Drained).and(j.inAnswer(n, server))
			if n.Plan != Database {
				reasons = reasons.or(drainedInUse.longerThan(wait))
			}
		}
		if n.Plan == Strict {
			reasons = reasons.or(j.inAnswer(n, j.Standby).without(j.when(j.Main, Drained)))
		}
		answers := j.answersOf(n)
		for i, next := range answers[1:] {
			if next.Foreign && !slices.Equal(next.Addresses, answers[i].Addresses) {
				reasons = reasons.or(between(next.At, never))
			}
		}
	}
	for _, f := range j.faults() {
		reasons = reasons.or(f.lasts.bridge(oneTrouble).longerThan(patience))
	}
	return reasons.reach(0)
}

// checkOutageEndsEarly is promise 6 for a name. An outage that has just begun again is no breach.
func (j *judge) checkOutageEndsEarly(n Name) {
	for _, known := range j.knewOutageOf(n.Name) {
		if known.to != never && j.wasVisible(j.badAnswer(n), known) {
			j.breach(NothingEndsEarly, n.Name, "the message at %s ends its outage, which goes on", seconds(known.to))
		}
	}
}

// wasVisible reports whether a trouble went on at the end of an alert, and rota had the time to know that.
func (j *judge) wasVisible(trouble times, known span) bool {
	return slices.ContainsFunc(trouble, func(s span) bool {
		wasTold := s.from <= known.from
		wasSeen := j.watched().within(s.from, known.to).total() > noticeBound
		return known.to < s.to && (wasTold || wasSeen)
	})
}

// checkFaultsEndEarly is promise 6 for faults. The last alert about a fault must not end before the fault does. A
// drain, also that of a reboot, may end it, if the message still names the server.
func (j *judge) checkFaultsEndEarly() {
	for _, f := range append(j.faults(), j.deadNameServers()) {
		for _, s := range f.lasts.bridge(oneTrouble) {
			tells := func(a alert) bool { return f.isToldBy(a, s.from) }
			for i, m := range j.Messages {
				endsLastAlert := j.known[i].any(tells) && !j.known[i+1].any(tells) && j.endsAny(i, tells)
				goesOn := s.from+noticeBound < m.Received && m.Received < s.to
				drained := j.when(f.server, Drained).or(j.when(f.server, Rebooting))
				isExcused := drained.has(m.Received) && f.isNamedIn(m)
				if endsLastAlert && goesOn && !isExcused {
					j.breach(NothingEndsEarly, "", "the message at %s ends the last alert about %s", seconds(m.Received), f.what)
				}
			}
		}
	}
}

// endsAny reports whether the message with an index ends an alert that met a condition. An alert that only changes its
// kind or its text has not ended.
func (j *judge) endsAny(message int, holds func(alert) bool) bool {
	for id, a := range j.known[message] {
		if _, stays := j.known[message+1][id]; holds(a) && !stays {
			return true
		}
	}
	return false
}
