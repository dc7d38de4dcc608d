package notify

import (
	"cmp"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
)

// sighting is what one look has found of one id.
type sighting struct {
	worst *status.Finding // of those that the receiver wants to know; nil: there is none
	name  string
	about int          // the position of name in worst.About
	muted problem.Kind // the kind of a problem that it does not want to know
}

func (x sighting) kind() problem.Kind {
	if x.worst == nil {
		return ""
	}
	return x.worst.Kind
}

// hides reports whether the look cannot tell that a problem of a kind is over.
func (x sighting) hides(kind problem.Kind) bool {
	lacksVerdicts := x.muted == problem.KindWarmup // which proves neither that a service is up nor that it is down
	mutedIsAsBad := kind != "" && rank(x.muted) >= rank(kind)
	return x.worst == nil && (lacksVerdicts || mutedIsAsBad)
}

// sightings returns the problems by their ids, and the ids of the wanted problems in their order.
func (m Memory) sightings(found []Notice) (seen map[string]sighting, order []string) {
	seen = map[string]sighting{}
	anyKnown := m.anyOpen() || slices.ContainsFunc(m.Entries, func(e Entry) bool { return e.harm.harm != noHarm })
	for i := range found {
		p := &found[i]
		if p.Muted && !anyKnown {
			continue
		}
		for j, id := range p.IDs() {
			x := seen[id]
			switch {
			case p.Muted || p.Kind == problem.KindWarmup:
				x.muted = p.Kind
			case x.worst == nil:
				order = append(order, id)
				fallthrough
			case cmp.Or(rank(p.Kind)-rank(x.kind()), int(harmOf(p.Finding)-harmOf(x.worst))) > 0:
				x.worst, x.about = p.Finding, j
				x.name = cutAtSpace(p.About[j], maxName)
			}
			seen[id] = x
		}
	}
	for i := range found {
		if found[i].OmitsSome {
			m.muteUnseen(seen, found[i].Kind)
		}
	}
	return seen, order
}

// muteUnseen keeps all open problems of a kind open, because a finding may be about them without naming them.
func (m Memory) muteUnseen(seen map[string]sighting, kind problem.Kind) {
	for i := range m.Entries {
		e := &m.Entries[i]
		x := seen[e.ID]
		if e.open() == kind && rank(x.muted) < rank(kind) {
			x.muted = kind
			seen[e.ID] = x
		}
	}
}

// Look returns the memory after a look at all problems. Those that are muted, or of the kind problem.KindWarmup, only keep what is known.
func (m Memory) Look(now time.Time, found []Notice, timing Timing) Memory {
	seen, order := m.sightings(found)
	entries := make([]Entry, 0, len(m.Entries))
	for _, e := range m.Entries {
		e.see(now, seen[e.ID], timing.Wait)
		delete(seen, e.ID)
		if e.isWorthKeeping(now) {
			entries = append(entries, e)
		}
	}
	order = slices.DeleteFunc(order, func(id string) bool { return seen[id].worst == nil })
	if len(entries)+len(order) > maxEntries {
		entries = slices.DeleteFunc(entries, func(e Entry) bool { return !e.present() && !e.owesMessage() })
	}
	for _, id := range order {
		if x := seen[id]; len(entries) < maxEntries+reserve*weight(x.kind()) {
			e := Entry{ID: id}
			e.see(now, x, timing.Wait)
			entries = append(entries, e)
		}
	}
	m.Entries = entries
	return m
}

// see updates an entry with what a look has found.
func (e *Entry) see(now time.Time, x sighting, wait time.Duration) {
	kind, open := x.kind(), e.open()
	isFirstSight := x.worst != nil && !e.inherited.IsZero()
	if isFirstSight {
		e.inherited, e.foundAgain = time.Time{}, now
	}
	if e.held = x.hides(open) || e.mayBeUnnoticed(now); e.held {
		kind = cmp.Or(e.Now, open)
	}
	if open == "" { // a trouble may have another text by now
		e.Name = cmp.Or(x.name, e.Name)
	}
	wasWorse := e.worsened()
	if f := x.worst; f != nil {
		e.level, e.urgent, e.patience = f.Level, f.Urgent(), f.Patience()
		if f.FailedOver {
			e.lastResort = f.LastResort && !f.OnStandby
		}
		e.servers = ""
		if f.Level == problem.LevelOutage {
			e.servers = f.Servers(f.About[x.about])
		}
		if isFirstSight { // what the receiver knows of the servers is not stored, and a restart must repeat no message
			e.toldDrained, e.toldServers = e.lastResort, e.servers
		}
	}
	if e.toldLevel == "" && e.level != "" { // a problem that has ended during a restart has no level
		e.toldLevel, e.toldUrgent = e.level, e.urgent
	}
	switch {
	case kind != e.Now:
		e.change(now, kind)
	case e.Now == e.Told && e.worsened() && !wasWorse:
		e.Changed = now
	}
	e.followHarm(now, x, wait)
	e.notePatience(now, wait)
	if x.worst != nil {
		e.noteWordsForEnd(x.worst, x.about)
	}
}

// noteWordsForEnd keeps what the message about the end will need, because the finding is gone by then.
func (e *Entry) noteWordsForEnd(f *status.Finding, about int) {
	// The end names the whole duration, so it gets the mildest words that the receiver has known. A warning of three
	// hours that begins or ends with a short outage was no outage of three hours.
	was := f.PastTitle(about)
	hasToldWords := e.open() != "" && e.Was != ""
	isKnownAsWarning := f.Level != problem.LevelOutage && e.toldLevel != problem.LevelOutage
	if hasToldWords && (was == "" || !isKnownAsWarning) {
		return
	}
	e.Was = was
	if len(e.Was) > spareRoom(e.ID, e.Name) {
		e.Was = ""
	}
}

// change notes that the problem has another kind now, or has come or gone.
func (e *Entry) change(now time.Time, kind problem.Kind) {
	if e.Now == "" && (e.open() == "" || e.byCommand) {
		e.Since, e.again, e.byCommand = now, e.open() != "", false
	}
	staysUntold := rank(kind) > rank(e.Told) && rank(e.Now) > rank(e.Told)
	if !staysUntold { // a problem that only gets worse is told no later
		e.Changed = now
	}
	e.Now = kind
}

// isWorthKeeping reports whether there is still something to tell of the problem, or whether it may turn out to flap.
func (e *Entry) isWorthKeeping(now time.Time) bool {
	wasTold := e.Times > 0 || e.ended != ""
	mayFlap := wasTold && now.Sub(e.Changed) <= 2*maxQuiet
	return e.Now != "" || e.owesMessage() || mayFlap || e.owesLateEnd(now)
}

// owesMessage reports whether the receiver must still learn of the problem's end, or of a harm that it has missed.
func (e *Entry) owesMessage() bool { return e.open() != "" || e.missed.harm != noHarm }

// NoteCommands returns the memory that knows which problems a person has ended. last is as Topic.LastCommand.
func (m Memory) NoteCommands(last func(kind problem.Kind, about string) time.Time) Memory {
	m.Entries = slices.Clone(m.Entries)
	for i := range m.Entries {
		e := &m.Entries[i]
		if e.isForgottenPast() {
			if at := last(e.open(), e.Name); at.After(e.Since) {
				e.Now, e.Changed, e.inherited, e.held = "", at, time.Time{}, false
			}
		}
		if e.Now == "" && e.open() != "" {
			at := last(e.open(), e.Name)
			e.byCommand = e.byCommand || at.After(e.Since) && e.Changed.Sub(at) <= passingFor
		}
	}
	return m
}
