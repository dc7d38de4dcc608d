package notify

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// A restart of rota, or a new leader, ends no problem and renews no patience. Otherwise a node that restarts every minute
// would never report a DNS that it cannot write. So a problem is stored while it waits for its message, and the next
// keeper does not take the problem for over just because it has not found the problem yet.

// notePatience marks a problem that is worth storing although it is not told. A problem that passes within seconds is
// not, and neither is a problem whose message follows within seconds.
func (e *Entry) notePatience(now time.Time, wait time.Duration) {
	switch {
	case e.Now == "" || e.open() != "":
		e.Waits = ""
	case e.present() && now.Sub(e.Changed) >= passingFor && e.patience+wait > 2*passingFor:
		e.Waits = e.Now
	}
}

// waiting returns the ids of the problems that notePatience has marked.
func (m Memory) waiting() (ids []string) {
	for i := range m.Entries {
		if e := &m.Entries[i]; e.Waits != "" && e.open() == "" {
			ids = append(ids, e.ID)
		}
	}
	return ids
}

// storePatience asks for the memory to be stored if other problems wait than the next keeper knows. Problems that come and
// go cause at most one event a minute.
func (t *talk) storePatience(now time.Time) {
	if t.unstored != nil || t.owed != nil || now.Sub(t.patienceStored) < minPause {
		return
	}
	waiting := t.memory.waiting()
	if slices.Equal(waiting, t.stored.waiting()) {
		return
	}
	step := "no new message, because the problems have passed"
	if len(waiting) > 0 {
		step = "no new message yet, because " + humanize.Count(len(waiting), "problem") + " may still pass"
	}
	t.unstored, t.patienceStored = &record{t.memory, step}, now
}

// mayBeUnnoticed reports whether an inherited problem may last although this keeper has not seen it. For most problems that
// were told, Memory.noEnds does the same.
func (e *Entry) mayBeUnnoticed(now time.Time) bool {
	if e.isForgottenPast() {
		return now.Sub(e.inherited) < status.PastShownFor
	}
	return e.Waits != "" && !e.inherited.IsZero() && now.Sub(e.inherited) < settling
}

// isForgottenPast reports whether the receiver knows of a past event that only the former keeper has seen, such as the
// write of another program. That program may write again in an hour.
func (e *Entry) isForgottenPast() bool {
	return !e.inherited.IsZero() && problem.TraitsOf(e.open()).InMemory
}
