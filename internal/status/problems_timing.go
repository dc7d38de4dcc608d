package status

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status/problem"
)

// This file and problem/patience.go have all durations of the status. Use the duration that has your reason before you
// add another.

// How long ordinary things take. Something that ends sooner is not reported.
const (
	// electionTime is how long a cluster may be without a leader before that is a problem.
	electionTime = 15 * time.Second

	// FailoverAfter is how long clients must stay at a standby until that counts as a failover and not as a restart.
	FailoverAfter = problem.RestartTime

	// lagNoticedWithin is the time from a verdict until a name server is seen to lack it.
	lagNoticedWithin = time.Minute

	// crashesEndAfter is how long a server in a crash loop must work until it no longer counts as down.
	crashesEndAfter = 2 * problem.RestartTime
)

// Which events belong together.
const (
	// sameMoment is how far apart failures or changes of the same kind may be, and count as one.
	sameMoment = 30 * time.Second

	// JoinWithin is how long an incident takes further problems. Somebody has acknowledged an older incident, so nobody
	// would notice them there.
	JoinWithin = 10 * time.Minute
)

// Warnings about the past and the future.
const (
	// PastShownFor is how long a warning about a past event lasts, unless a command ends it. It is longer than the longest
	// pause between two notifications, and the incident keeps the fact afterwards.
	PastShownFor = time.Hour

	// maintenanceNotice is how long before its beginning a window that cannot take out everything is a problem.
	maintenanceNotice = 24 * time.Hour

	// signatureWarning is reached after five days without a renewal. The alert RotaSigningFails has the same limit.
	signatureWarning = 10 * 24 * time.Hour
)

// A wait that is part of the design is no problem until it is overdue. Until then it is a note, which changes no exit
// code, opens no incident and is sent to nobody. The functions below apply the times above to waits and problems.

// waitLevel returns the level of a wait that has begun at a time.
func waitLevel(since, now time.Time, limit time.Duration) problem.Level {
	if now.Sub(since) < limit {
		return problem.LevelNote
	}
	return problem.LevelWarning
}

// markAsWait gives a finding the level of a wait. Once the wait is overdue, people need no further patience.
func (f *Finding) markAsWait(level problem.Level) {
	f.Level, f.OnlyContinues, f.patience = level, level == problem.LevelNote, new(time.Duration(0))
}

// Patience returns how long the problem must last before people are told.
func (f *Finding) Patience() time.Duration {
	switch {
	case f.patience != nil:
		return *f.patience
	case f.Kind == problem.KindDiffers && f.Escalated() && !f.Bogus:
		return problem.RestartTime // name servers deny a zone while they load it, or while a key is replaced
	case f.Urgent():
		return 0
	}
	return f.incidentPatience()
}

// incidentPatience returns how long the problem must last before it opens an incident.
func (f *Finding) incidentPatience() time.Duration {
	switch {
	case f.patience != nil:
		return *f.patience
	case f.ZonesFail(): // clients have felt it, like a failed endpoint
		return 0
	case f.Kind == problem.KindNode:
		return troubleRowOf(f.TroubleKind).patience
	}
	return problem.TraitsOf(f.Kind).Patience
}

// levelOfWaits returns the level of the held changes if all of them are waits that end by themselves, or else "".
func (z *PublishedZone) levelOfWaits(now time.Time) problem.Level {
	var level problem.Level
	for _, h := range z.Held {
		switch key := h.Change.Key(); {
		case z.Unproven[key]:
			level = waitLevel(h.Since, now, problem.RestartTime).Worse(level) // nobody checks the removed addresses that serve meanwhile
		case z.Settling[key]:
			level = waitLevel(h.Since, now, problem.DoubtPatience).Worse(level)
		default:
			return ""
		}
	}
	return level
}

// isSettling reports whether the changes of a name are held only for new probes, which are not overdue.
func (z *PublishedZone) isSettling(n rota.Name, now time.Time) bool {
	isOther := func(h rota.HeldChange) bool {
		return !z.Settling[h.Change.Key()] || waitLevel(h.Since, now, problem.DoubtPatience) != problem.LevelNote
	}
	held := z.HeldOf(n)
	return len(held) > 0 && !slices.ContainsFunc(held, isOther)
}
