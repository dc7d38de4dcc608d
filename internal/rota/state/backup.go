package state

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// RestoreEvent returns the event that puts a backup in force. own says that this cluster has made the backup.
func RestoreEvent(backup *State, own bool) (Event, error) {
	switch {
	case backup.IsEmpty():
		return Event{}, errors.New("it has no configuration, because its node had no state yet: use an earlier one")
	case backup.Format() > rota.NewestFormat:
		return Event{}, errors.New("it is from a newer version of rota, and a part of it would be lost: upgrade first")
	}
	snap := backup.Snapshot()
	snap.LastOrders = nil
	snap.LacksMarks = backup.Revision().MarksFormat() < serviceMarksSince
	if !own {
		snap.Removed = nil
	}
	return Event{Kind: EventRestore, Backup: &snap}, nil
}

// IsEmpty reports whether no configuration was put in force yet.
func (s *State) IsEmpty() bool { return len(s.Catalog().spec.Vantages)+s.ServiceList().Len() == 0 }

// restore makes the state that of a backup. It names only the exceptions, so a new part of the state is restored without a line here.
func (t *transaction) restore(e Event) error {
	if e.Backup == nil {
		return t.restoreParts(e)
	}
	present, snap := t.state, *e.Backup
	snap.Discovered = withNewVersions(snap.Discovered, present.index)
	s, err := (&Restorer{Known: t.before.ConfiguredServices()}).Restore(snap)
	if err != nil {
		return err
	}

	// These parts continue, and only take something from the backup.
	if err := t.restoreInstructions(Event{Instructed: snap.Instructed}); err != nil {
		return err
	}
	t.restoreZones(snap.SharedZones)
	present.members.restoreRemoved(snap.Removed)
	s.publishing.instructed, s.zones, s.members = present.publishing.instructed, present.zones, present.members

	// These describe the log, the files of the nodes, and what resolvers and receivers have got.
	s.index, s.specIndex, s.at, s.lead, s.seen = present.index, present.index, present.at, present.lead, present.seen
	s.inputs, s.signed, s.told, s.updates.Results = present.inputs, present.signed, present.told, present.updates.Results

	if err := observe(s, present, snap.At); err != nil {
		return err
	}
	s.lastOrders = present.lastOrders
	s.secretTexts = present.secretTexts.afterRestore(snap.SecretTexts)
	joinSelections(s, present, &snap)
	joinRecordsLeft(s, t)
	s.serials = present.serials.afterRestore(&snap, t.now)
	*t.state, t.serialAdvanced = *s, true
	t.noteOrder(Subject{Kind: subjectServices}, t.now)
	for on := range immutable.All(s.lastOrders) {
		if f, waits := s.FailoverOf(on.Service); waits && s.isOver(f) { // the log has a failback from before the restored failover
			t.noteOrder(Subject{Kind: subjectFailover, Service: on.Service}, t.now)
		}
	}
	return nil
}

// withNewVersions replaces the indexes of events in services. Those of another log could be given again.
func withNewVersions(all []DiscoveredService, index uint64) []DiscoveredService {
	out := slices.Clone(all)
	for i, x := range all {
		out[i].Since = min(x.Since, 1)
		for _, other := range foundAs(all, x.Service.Name) { // only the order counts
			out[i].Since += uint64(rota.OneIf(other.Since < x.Since))
		}
		if x.Added == nil {
			continue
		}
		a := *x.Added
		a.Version, a.Endpoints = index, slices.Clone(a.Endpoints)
		for j := range a.Endpoints {
			a.Endpoints[j].Version = index
		}
		out[i].Added = &a
	}
	return out
}

func (m *Members) restoreRemoved(all []Removed) {
	for _, r := range all {
		if !slices.ContainsFunc(m.nodes, func(n Node) bool { return n.ID == r.ID }) {
			m.addRemoved(r)
		}
	}
}

// observe gives the state of a backup what is known of the world now: the time, services of sources, hosts, addresses of names and verdicts. Where nothing
// is known yet, the backup counts. Then it decides the services again that differ from the backup.
func observe(s, present *State, savedAt time.Time) error {
	saved := *s
	t := &transaction{state: s, before: s.Catalog(), now: s.at, byPerson: true}
	s.hosts.leasesSince = t.now
	t.joinKeptHolds(present, savedAt)
	t.applyTick()
	if err := t.useResolved(present.resolved); err != nil {
		return err
	}
	config := s.Catalog().configuration
	config.spec = s.members.withNodesVoting(config.spec)
	s.hosts.all = present.hosts.with(s.hosts.all)
	found := joinFound(s, present)
	s.resolved = slices.Concat(present.resolved, s.resolved) // also names that only the services of sources have
	slices.SortStableFunc(s.resolved, func(a, b rota.ResolvedName) int { return cmp.Compare(a.Name, b.Name) })
	s.resolved = slices.CompactFunc(s.resolved, func(a, b rota.ResolvedName) bool { return a.Name == b.Name })
	if err := t.useServices(config, found, present.Catalog().discoveredNames()); err != nil {
		return err
	}
	for n, keys := range immutable.All(saved.health.trials) {
		if !t.respecified[n] { // useServices also ends trials that a freeze has kept
			s.health.setTrials(n, keys)
		}
	}
	if h := &s.health; present.health.freeze != nil { // only `rota thaw` ends it
		h.frozenVerdicts = h.verdictsInForce()
		h.freeze = present.health.freeze
		for id, v := range immutable.All(present.health.frozenVerdicts) {
			if s.Catalog().usedTarget(id) != nil {
				h.frozenVerdicts = immutable.With(h.frozenVerdicts, id, v)
			}
		}
	}
	verdicts := collect(present.verdictsToStore(present.health.verdicts))
	isUnknown := func(v rota.Verdict) bool { return v.Status == rota.Unknown }
	t.applyVerdicts(slices.DeleteFunc(verdicts, isUnknown))
	t.followFailovers()
	t.keepPresentShifts(present)
	s.load.follow(t.before, s.Catalog(), t.respecified)
	for _, n := range slices.AppendSeq(AffectedServices(&saved, s), ChangedServices(&saved, s)) {
		t.mustDecide(n)
	}
	if _, some := saved.Undecided(); some || s.health.freeze != saved.health.freeze {
		t.decideAll()
	}
	t.decideServices()
	t.updateLazyTargets(t.undecided)
	return nil
}

// joinFound returns the present services of the sources that were read, and those of the backup for the others.
func joinFound(backup, present *State) []DiscoveredService {
	wasRead := func(x DiscoveredService) bool {
		return x.Source != AddedSource &&
			(slices.Contains(present.Catalog().sources, x.Source) || present.inputs.InForce(rota.SourceInput{Source: x.Source}).Index > 0)
	}
	out := slices.Concat(immutable.WithoutFunc(backup.Catalog().found, wasRead),
		immutable.WithoutFunc(present.Catalog().found, func(x DiscoveredService) bool { return !wasRead(x) }))
	slices.SortFunc(out, compareDiscovered)
	return out
}

// joinSelections adds to the restored selections of s what only the present ones know. saved are those of the backup.
func joinSelections(s, present *State, saved *Snapshot) {
	edited := new(*s) // as if the restore were an edit, so that both selections of a service have the same endpoints and places
	edited.selections, edited.keptHolds = present.selections, present.keptHolds
	t := &transaction{state: edited, before: present.Catalog(), now: s.at, byPerson: true, restores: true}
	for n := range immutable.All(present.selections) {
		t.mustDecide(n)
		if !s.ServiceList().Has(n) {
			t.keepHoldsOfRemoved(n, present.Selection(n))
		}
		if !s.ServiceList().Has(n) && edited.KeepsHold(n) {
			s.setKeptHolds(n, immutable.Value(edited.keptHolds, n))
		}
	}
	t.decideServices()

	var joined []immutable.Entry[rota.Name, selection.Packed]
	for p := range immutable.Items(s.Catalog().services) {
		from, other := s.Selection(p.name), edited.Selection(p.name)
		_, wasSaved := slices.BinarySearchFunc(saved.Selections, p.name, func(x selection.Selection, n rota.Name) int { return cmp.Compare(x.Service, n) })
		failedBack := from.CountHeld() > 0 && present.isOver(Failover{Service: p.name, Began: saved.At})
		if other != nil && (!wasSaved || failedBack || present.Selection(p.name).FailedOverTo() != 0) { // only `rota failback` lets clients return
			from = other
			s.setKeptHolds(p.name, immutable.Value(edited.keptHolds, p.name))
		}
		sel := from.Restored(s.at, s.index, other)
		if s.waiting = immutable.Without(s.waiting, p.name); !sel.Next.IsZero() {
			s.waiting = immutable.With(s.waiting, p.name, sel.Next)
		}
		joined = append(joined, immutable.Entry[rota.Name, selection.Packed]{Key: p.name, Value: t.selectionPacker.Pack(sel, p.addresses)})
	}
	s.selections = pmapOf(joined)
}

// joinRecordsLeft lets a restored state remember all records that are left in other DNS: by the backup, by the state of t, and by their difference.
func joinRecordsLeft(s *State, t *transaction) {
	difference := &transaction{state: s, now: t.now}
	e := &edit{next: s.Catalog()}
	t.before.eachDifferent(e.next, func(n rota.Name) {
		e.changed = append(e.changed, n)
		difference.respecify(n)
	})
	t.leaveDerived(e)
	p, present := &s.publishing, &t.state.publishing
	p.dropExpired(t.now)
	p.leftovers, p.unmanaged = joinLeftovers(p.leftovers, present.leftovers), joinLeftovers(p.unmanaged, present.unmanaged)
	difference.rememberRemoved(t.state)
	p.dropClaimedLeftovers(s.Catalog(), &s.hosts)
	p.dropManaged(s.ServiceList(), &s.hosts)
}
