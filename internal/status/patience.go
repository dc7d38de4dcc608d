package status

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// A wait that is part of the design is no problem until it is overdue. Until then it is a note, which changes no exit
// code, opens no incident and is sent to nobody. This file applies the times in durations.go to waits and problems.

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

// anyNameWaitsForLeader reports whether the configuration forbids a failover without a leader for some name. That is
// somebody's choice, so it does not make a reboot urgent. If the server of such a name fails, its dead address is reported.
func (in *situation) anyNameWaitsForLeader() bool {
	for range in.state.ServiceList().Like(func(svc *rota.Service) bool { return !svc.Policy.FailsOverLocally() }) {
		return true
	}
	return false
}

// canMoveEveryName is mayMoveEveryName, and also demands that no DNS fails at the moment.
func (in *situation) canMoveEveryName() bool {
	fails := func(publisher string) bool {
		return slices.ContainsFunc(in.publishers.zonesOf(publisher), func(z PublishedZone) bool { return z.State == "failing" })
	}
	return in.mayMoveEveryName() && !slices.ContainsFunc(in.cluster.AloneFor, fails)
}

// mayMoveEveryName reports whether a node without a leader can still see failures, and is allowed to change every name.
func (in *situation) mayMoveEveryName() bool {
	c := in.cluster
	isBlind := slices.ContainsFunc(c.Troubles, func(t rota.Trouble) bool { return t.Kind == rota.TroubleAbstains && t.Node == "" })
	if isBlind || in.freeze.Cluster != nil || in.freeze.Node != nil {
		return false
	}
	hasSecondaries := slices.ContainsFunc(in.state.Revision().Zones(), func(z state.SharedZone) bool { return z.Transferred })
	follows := func(publisher string) bool {
		if publisher == rota.Embedded {
			return in.hasNameServer && !hasSecondaries
		}
		return slices.Contains(c.AloneFor, publisher)
	}
	isUnprotected := func(svc *rota.Service) bool {
		return slices.ContainsFunc(svc.Publish, func(p string) bool { return !follows(p) })
	}
	for range in.state.ServiceList().Like(isUnprotected) {
		return false
	}
	return true
}
