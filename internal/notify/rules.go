package notify

import (
	"cmp"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/status/problem"
)

// This file has the rules that decide when a message leaves, and which problems wait for a later message.

// Timing says how long to wait for further problems before a message, and after which time lasting problems are told again; 0: never.
type Timing struct{ Wait, Repeat time.Duration }

// reason says why a message is due. The log shows it.
type reason string

const (
	notDue         reason = ""
	reasonLasts    reason = "a problem has outlasted its patience"
	reasonFelt     reason = "clients have felt a problem"
	reasonMissed   reason = "a problem was over before it could be told"
	reasonRetry    reason = "the last message may not have arrived"
	reasonBetter   reason = "a problem is less severe"
	reasonOver     reason = "a problem is over"
	reasonReminder reason = "a reminder is due"
)

// due describes the news that is ready for a message.
type due struct {
	reason reason        // of its most important part
	level  problem.Level // the worst; empty: it has only ends and reminders
	harm   harm          // the worst that the receiver does not know
	higher bool          // the level is higher than all that the receiver knows, so the news waits for no earlier message
}

// add adds a part of the news. why may be notDue.
func (d *due) add(why reason, level problem.Level) {
	if why != notDue && (d.reason == notDue || isHigher(level, d.level)) {
		d.reason, d.level = why, level
	}
}

// isHigher compares levels. The empty level is the lowest.
func isHigher(a, b problem.Level) bool { return a.Compare(b) < 0 }

// whatIsDue returns the news that has waited for the pause that applies to it. Without such news, its reason is notDue.
func (m Memory) whatIsDue(now time.Time, timing Timing) due {
	var d due
	endsWait := m.allClearMustWait(now)
	lasting := m.lastingFailovers(now)
	for i := range m.Entries {
		e := &m.Entries[i]
		change := e.whyChangeIsDue(now, timing.Wait)
		d.add(change, e.level)
		if change != notDue && e.harm.harm > e.knownHarm() {
			d.harm = max(d.harm, e.harm.harm)
		}
		if e.missed.harm != noHarm {
			d.add(reasonMissed, e.missed.harm.level())
			d.harm = max(d.harm, e.missed.harm)
		}
		hasStayedOver := m.isOver(e, now) && now.Sub(e.Changed) >= e.quiet()+timing.Wait
		if hasStayedOver && !endsWait && !e.endsWithOthers(now, lasting) {
			d.add(reasonOver, "")
		}
		if e.present() && e.Told != "" && timing.Repeat > 0 && now.Sub(m.Told) >= timing.Repeat {
			d.add(reasonReminder, "")
		}
	}
	d.higher = isHigher(d.level, m.knownLevel())
	if !m.Told.IsZero() && now.Sub(m.Told) < m.pause(d) {
		return due{}
	}
	return d
}

// pause returns how long after the last message some news may leave. Bad news does not wait for the growing pause.
func (m Memory) pause(news due) time.Duration {
	switch {
	case news.higher:
		return 0
	case news.harm != noHarm:
		return minPause
	}
	return doubled(minPause, m.Burst, maxPause)
}

// knownLevel returns the worst level that the receiver believes to last. It is at least a note, because a note is never urgent.
func (m Memory) knownLevel() problem.Level {
	known := problem.LevelNote
	for i := range m.Entries {
		if e := &m.Entries[i]; e.Told != "" && !e.again && !e.byCommand {
			known = known.Worse(cmp.Or(e.toldLevel, problem.TraitsOf(e.Told).Level))
		}
	}
	return known
}

// whyChangeIsDue returns a reason if the problem is not as the receiver knows it, and has been so for long enough.
func (e *Entry) whyChangeIsDue(now time.Time, wait time.Duration) reason {
	age := now.Sub(e.Changed)
	isWorse := rank(e.Now) > rank(e.Told) || e.worsened() || e.again
	switch {
	case !e.present():
		return notDue
	case e.Tried != "":
		return reasonRetry
	case e.harm.felt && e.harm.harm > e.knownHarm():
		return reasonFelt
	case isWorse && age >= e.patience+wait && now.Sub(e.foundAgain) >= passingFor:
		return reasonLasts
	case !isWorse && e.Now != e.Told && age >= e.quiet()+wait:
		return reasonBetter
	}
	return notDue
}

// quiet is how long the problem must be away, or less severe, before that counts.
func (e *Entry) quiet() time.Duration {
	if e.byCommand {
		return 0
	}
	return doubled(minPause, e.Times-1, maxQuiet)
}

// isOver reports whether a problem that the receiver may know has been away for long enough.
func (m Memory) isOver(e *Entry, now time.Time) bool {
	isAway := e.Now == "" && e.open() != ""
	return isAway && now.Sub(e.Changed) >= e.quiet() && !now.Before(m.noEnds)
}

// isYoung reports whether the problem is still within its patience, so that it may end without anybody being told.
func (e *Entry) isYoung(now time.Time) bool {
	isFelt := e.harm.felt || e.missed.harm != noHarm
	return e.present() && e.open() == "" && now.Sub(e.Changed) < e.patience && !isFelt
}

// allClearMustWait reports whether a message would end all that the receiver knows, although a young problem is there.
// The ends wait until that problem is told or gone, because an all-clear would be wrong.
func (m Memory) allClearMustWait(now time.Time) bool {
	anyYoung := false
	for i := range m.Entries {
		e := &m.Entries[i]
		switch {
		case e.isYoung(now):
			anyYoung = true
		case e.open() != "" && !m.isOver(e, now):
			return false
		}
	}
	return anyYoung
}

// lastingFailovers returns the incidents of the failovers that the receiver knows, and that are not over for all names.
func (m Memory) lastingFailovers(now time.Time) map[string]bool {
	incidents := map[string]bool{}
	for i := range m.Entries {
		if e := &m.Entries[i]; e.failoverIncident() != "" && !m.isOver(e, now) {
			incidents[e.failoverIncident()] = true
		}
	}
	return incidents
}

// failoverIncident returns the incident in which the receiver was told of a failover, or "".
func (e *Entry) failoverIncident() string {
	if e.toldHarm() != failover || len(e.Alerts) == 0 {
		return ""
	}
	return e.Alerts[len(e.Alerts)-1].Incident
}

// endsWithOthers reports whether the end of a failover waits for the other names of its incident. Their holds differ, so
// the names of one server return one after the other. The wait is limited, because another name may never return.
func (e *Entry) endsWithOthers(now time.Time, lasting map[string]bool) bool {
	return lasting[e.failoverIncident()] && !e.byCommand && now.Sub(e.Changed) < maxPause
}

// leftForLater returns the ids of the young problems that a message leaves out. Otherwise every message would tell of
// whatever happens to be there, and a further message of its end. But one cause is one message: a young problem of
// services or their DNS goes along with an older problem that has the same cause. An outage is never left out.
func (m Memory) leftForLater(now time.Time, found []Notice) map[string]bool {
	young, told := map[string]bool{}, map[string]bool{}
	for i := range m.Entries {
		if e := &m.Entries[i]; e.isYoung(now) && e.harm.harm != outage {
			young[e.ID] = true
		} else if e.present() {
			told[e.ID] = true
		}
	}
	if len(young) == 0 {
		return young
	}
	toldCauses := map[int]bool{}
	for i := range found {
		if p := &found[i]; !p.Muted && slices.ContainsFunc(p.IDs(), func(id string) bool { return told[id] }) {
			toldCauses[p.Incident()] = p.Incident() >= 0
		}
	}
	for i := range found {
		if p := &found[i]; !p.Muted && !p.IsOwnState() && toldCauses[p.Incident()] {
			for _, id := range p.IDs() {
				delete(young, id)
			}
		}
	}
	return young
}

// muteToldAlone mutes the problems that this node has already told without a leader, and that are no worse now. A new
// leader often sees the last seconds of such a failover, and must not tell it as news.
func (m Memory) muteToldAlone(found []Notice) {
	told := map[string]*Entry{}
	for i := range m.Entries {
		if e := &m.Entries[i]; e.Told != "" && isOfService(e.Told) {
			told[e.ID] = e
		}
	}
	for i := 0; i < len(found) && len(told) > 0; i++ {
		p := &found[i]
		isNews := func(id string) bool {
			e := told[id]
			return e == nil || rank(p.Kind) > rank(e.Told) || harmOf(p.Finding) > e.toldHarm()
		}
		p.Muted = p.Muted || !slices.ContainsFunc(p.IDs(), isNews)
	}
}
