package notify

import (
	"cmp"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
)

// harm is what clients notice of a problem. Higher is worse.
type harm int

const (
	noHarm harm = iota
	failover
	outage
)

func harmOf(f *status.Finding) harm { return harmAt(f.Level, f.FailedOver) }

func harmAt(level problem.Level, failedOver bool) harm {
	switch {
	case level == problem.LevelOutage:
		return outage
	case failedOver:
		return failover
	}
	return noHarm
}

func (h harm) level() problem.Level {
	if h == outage {
		return problem.LevelOutage
	}
	return problem.LevelWarning
}

// toldHarm returns what the last message has said about clients. Below the level outage, only a failover is urgent.
func (e *Entry) toldHarm() harm {
	if e.Told == "" {
		return noHarm
	}
	return harmAt(cmp.Or(e.toldLevel, problem.TraitsOf(e.Told).Level), e.toldUrgent)
}

// triedHarm returns what the last attempt has said about clients, whether it has arrived or not.
func (e *Entry) triedHarm() harm {
	if len(e.Alerts) == 0 {
		return noHarm
	}
	last := e.Alerts[len(e.Alerts)-1]
	return harmAt(last.Level, last.Urgent)
}

// knownHarm is toldHarm, unless a person has since ended the problem that was told.
func (e *Entry) knownHarm() harm {
	if e.again || e.byCommand {
		return noHarm
	}
	return e.toldHarm()
}

// episode is a time in which clients have noticed the same harm. It is not stored, so it ends with the term of a leader.
type episode struct {
	harm         harm
	kind         problem.Kind
	was          string            // as in Entry
	labels       map[string]string // of the service
	since, until time.Time         // the first and the last look that found it
	felt         bool              // it has lasted so long that it is told, even if it ends before a message can leave
}

// followHarm continues or ends the present episode.
func (e *Entry) followHarm(now time.Time, x sighting, wait time.Duration) {
	present := noHarm
	if x.worst != nil {
		present = harmOf(x.worst)
	}
	if last := e.harm; last.harm != present {
		// After an attempt that may have failed, the end names the harm. But no end is told while a lesser problem remains.
		endWillTell := x.worst == nil && rank(e.Tried) >= rank(last.kind)
		isTold := last.harm <= e.knownHarm() || endWillTell
		hasEnded := last.harm > present && !x.hides(last.kind)
		isMissed := last.felt && hasEnded && !isTold
		if isMissed && last.harm >= e.missed.harm {
			e.missed = last
		}
		e.harm = episode{harm: present, since: now}
	}
	if present == noHarm {
		return
	}
	patience := e.patience
	if present == failover {
		patience = status.FailoverAfter
	}
	feltAfter := max(patience, wait) // clients are affected, so the two delays run at the same time
	e.harm.kind, e.harm.until = x.kind(), now
	e.harm.was, e.harm.labels = x.worst.PastTitle(x.about), x.worst.Labels(x.name)
	e.harm.felt = e.harm.felt || now.Sub(e.harm.since) >= feltAfter
}

// withoutEpisodes is for a topic that is muted. Its problems are then out of sight, but not known to be over.
func (m Memory) withoutEpisodes() Memory {
	m.Entries = slices.Clone(m.Entries)
	for i := range m.Entries {
		m.Entries[i].harm = episode{}
	}
	return m
}
