package status

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// This file has all durations of the package. Use the one that has your reason before you add another.

// How long ordinary things take. Something that ends sooner is not reported.
const (
	// lateAfter is how long an order or a verdict may need to become an event. A later event has waited for a leader, or
	// repeats an earlier verdict.
	lateAfter = 5 * time.Second

	// passingFor is how long an ordinary failover may need until votes are a verdict, or a verdict is in the DNS.
	passingFor = 10 * time.Second

	// PassingFor is the same for the packages that follow problems over time.
	PassingFor = passingFor

	// electionTime is how long a cluster may be without a leader before that is a problem.
	electionTime = 15 * time.Second

	// restartTime is how long a program needs to restart or to load its data, be it an application, a name server or rota.
	restartTime = time.Minute

	// FailoverAfter is how long clients must stay at a standby until that counts as a failover and not as a restart.
	FailoverAfter = restartTime

	// lagNoticedWithin is the time from a verdict until a name server is seen to lack it.
	lagNoticedWithin = time.Minute

	// crashesEndAfter is how long a server in a crash loop must work until it no longer counts as down.
	crashesEndAfter = 2 * restartTime

	// doubtPatience is for faults that endanger only the next failover, and that no client feels. It is long enough for
	// a reboot, or for a passing fault of a provider's API. If a failover fails meanwhile, the dead address is reported.
	doubtPatience = 3 * time.Minute

	// transferTime is how long a secondary may need to fetch a zone after it has missed a NOTIFY.
	transferTime = 5 * time.Minute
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
func waitLevel(since, now time.Time, limit time.Duration) Level {
	if now.Sub(since) < limit {
		return LevelNote
	}
	return LevelWarning
}

// markAsWait gives a finding the level of a wait. Once the wait is overdue, people need no further patience.
func (f *Finding) markAsWait(level Level) {
	f.Level, f.OnlyContinues, f.patience = level, level == LevelNote, new(time.Duration(0))
}

// Patience returns how long the problem must last before people are told.
func (f *Finding) Patience() time.Duration {
	switch {
	case f.patience != nil:
		return *f.patience
	case f.Kind == problemDiffers && f.Escalated() && !f.Bogus:
		return restartTime // name servers deny a zone while they load it, or while a key is replaced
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
	case f.Kind == problemNode:
		return troubleRowOf(f.TroubleKind).patience
	}
	return KindOf(f.Kind).Patience
}

// levelOfWaits returns the level of the held changes if all of them are waits that end by themselves, or else "".
func (z *PublishedZone) levelOfWaits(now time.Time) Level {
	var level Level
	for _, h := range z.Held {
		switch key := h.Change.Key(); {
		case z.Unproven[key]:
			level = waitLevel(h.Since, now, restartTime).Worse(level) // nobody checks the removed addresses that serve meanwhile
		case z.Settling[key]:
			level = waitLevel(h.Since, now, doubtPatience).Worse(level)
		default:
			return ""
		}
	}
	return level
}

// isSettling reports whether the changes of a name are held only for new probes, which are not overdue.
func (z *PublishedZone) isSettling(n rota.Name, now time.Time) bool {
	isOther := func(h rota.HeldChange) bool {
		return !z.Settling[h.Change.Key()] || waitLevel(h.Since, now, doubtPatience) != LevelNote
	}
	held := z.HeldOf(n)
	return len(held) > 0 && !slices.ContainsFunc(held, isOther)
}
