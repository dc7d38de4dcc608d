package publish

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// Outcome is what a node knows about one condition of a failover.
type Outcome string

// The outcomes. What was not tried never counts as working.
const (
	NotTried Outcome = "not tried"
	Works    Outcome = "works"
	Fails    Outcome = "fails"
)

// FaultSource says how a node has found a Fault.
type FaultSource int

// The sources of faults.
const (
	FoundByTrial FaultSource = iota // Publisher.Try
	FoundByRound                    // the running publisher, whose Status shows the fault too
	FoundByWrite                    // an earlier write, which no trial can repeat
)

// Fault says why this node cannot write to one zone.
type Fault struct {
	Zone      rota.Name // or the name whose zone was not found
	Reason    *provider.Reason
	Source    FaultSource
	Since     time.Time
	Confirmed bool // it was seen again, so it is not one lost packet or one mistake of the provider
}

// MayBeLocal reports whether another node may be free of the fault: its cause is the network or the credentials.
func (f Fault) MayBeLocal() bool { return mayBeLocal(f.Reason) }

func mayBeLocal(r *provider.Reason) bool {
	return r.Code == provider.CodeUnreachable || r.RefusesCredentials()
}

// transientLasts is how long a transient fault must last until it is confirmed.
const transientLasts = 10 * time.Second

// seenAgain returns the fault after another failure. f is nil at the first failure.
func (f *Fault) seenAgain(zone rota.Name, r *provider.Reason, source FaultSource) *Fault {
	next := &Fault{Zone: zone, Reason: r, Source: source, Since: time.Now()}
	if f != nil {
		next.Since = f.Since
		next.Confirmed = f.Confirmed || !r.Transient || time.Since(f.Since) >= transientLasts
	}
	return next
}

// AccessReport is what a node knows about its access to the DNS of one publisher.
type AccessReport struct {
	Publisher string
	DryRun    bool
	Reaching  Outcome   // whether the DNS answers this node in the zones that were tried
	Writing   Outcome   // Works needs an accepted write, or a name server that has confirmed the right
	At        time.Time // of the newest evidence; zero: there is none
	Zones     int       // for how many zones there is evidence
	Faults    []Fault   // at most one for each zone, the newest first

	// Refused has a reason for each service whose update a name server would refuse, in the zones that are writable.
	Refused []*provider.Reason
}

// FailsEverywhere reports whether every zone that was tried has a fault.
func (r AccessReport) FailsEverywhere() bool { return r.Zones > 0 && len(r.Faults) == r.Zones }

// Access collects the evidence on whether this node can write to the DNS of a publisher: from trials, and from the
// work of the running publisher. Publishers with the same credentials share it, so that a reload forgets nothing.
type Access struct {
	turn chan struct{} // held during a trial

	mu       sync.Mutex // guards what follows
	zones    map[rota.Name]*zoneAccess
	at       time.Time // of the newest evidence
	schedule trialSchedule
	offered  map[rota.Name]bool // the zones and services of the last round of trials
}

// zoneAccess is the evidence for one zone. Faults of different sources are kept apart, because a success of one
// source does not disprove the others: a key that may read may still be unable to write.
type zoneAccess struct {
	trial, round, write *Fault

	onlyName bool      // this is no zone, but a name whose zone was not found
	mayWrite bool      // a write was accepted, or the server has confirmed the right
	tried    time.Time // of the last trial
	rights   serviceRights
}

// fault returns the best evidence against the zone, or nil. A confirmed fault of a trial comes first, so that its warning
// does not pause when the running publisher meets the same fault.
func (z *zoneAccess) fault() *Fault {
	if z.trial != nil && z.trial.Confirmed {
		return z.trial
	}
	return cmp.Or(z.round, z.trial, z.write)
}

// NewAccess returns an Access without evidence.
func NewAccess() *Access {
	return &Access{turn: make(chan struct{}, 1), zones: map[rota.Name]*zoneAccess{}}
}

// change calls edit with the evidence for a zone.
func (a *Access) change(zone rota.Name, edit func(*zoneAccess)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.zones[zone] == nil {
		a.zones[zone] = &zoneAccess{}
	}
	a.at = time.Now()
	edit(a.zones[zone])
}

// noteWrite notes that the DNS has accepted a write.
func (a *Access) noteWrite(zone rota.Name) {
	a.change(zone, func(z *zoneAccess) {
		z.write = nil
		z.mayWrite = true
	})
}

// roundEnd describes how a round of the running publisher has ended.
type roundEnd struct {
	whole        *provider.Reason // for the whole zone; may be nil
	writeRefused bool             // the last write of the round was refused because of the credentials
	endsTrial    bool             // a trial only reads here, so the round has newer evidence of the same kind
}

func (a *Access) noteRound(zone rota.Name, end roundEnd) {
	if end.whole != nil && end.whole.Code == provider.CodeRateLimited {
		return // the DNS was not asked
	}
	a.change(zone, func(z *zoneAccess) {
		z.onlyName = false
		if end.endsTrial {
			z.trial = nil
		}
		if end.whole == nil || !mayBeLocal(end.whole) {
			z.round = nil
			return
		}
		z.round = z.round.seenAgain(zone, end.whole, FoundByRound)
		if end.writeRefused && z.round.Confirmed {
			z.write = &Fault{Zone: zone, Reason: end.whole, Source: FoundByWrite, Since: z.round.Since, Confirmed: true}
		}
	})
}

// maxNamesWithoutZone limits the evidence, because a refused token hides the zones of all names.
const maxNamesWithoutZone = 100

// noteSearch notes the result of the running publisher's search for the zone of a name. r is nil if it was found.
func (a *Access) noteSearch(name rota.Name, r *provider.Reason) {
	if r == nil || !mayBeLocal(r) {
		a.forgetName(name)
		return
	}
	if a.hasRoomFor(name) {
		a.change(name, func(z *zoneAccess) {
			z.onlyName = true
			z.round = z.round.seenAgain(name, r, FoundByRound)
		})
	}
}

// hasRoomFor reports whether evidence on a name without a zone may be added.
func (a *Access) hasRoomFor(name rota.Name) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.zones[name] != nil || len(a.zones) < maxNamesWithoutZone
}

// forgetName forgets that the zone of a name was not found.
func (a *Access) forgetName(name rota.Name) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if z := a.zones[name]; z != nil && z.onlyName && z.write == nil {
		delete(a.zones, name)
	}
}

// trialEnd describes how the trial of one zone has ended.
type trialEnd struct {
	reason       *provider.Reason // nil: it has succeeded
	zoneUnknown  bool             // the zone of the name was not found
	checkedRight bool
}

func (a *Access) noteTrial(zone rota.Name, end trialEnd) {
	if end.zoneUnknown && !a.hasRoomFor(zone) {
		return
	}
	a.change(zone, func(z *zoneAccess) {
		z.tried = time.Now()
		z.onlyName = end.zoneUnknown
		if end.reason != nil {
			z.trial = z.trial.seenAgain(zone, end.reason, FoundByTrial)
			a.confirmFaultsLike(end.reason.Code)
			return
		}
		if z.trial != nil {
			a.endFaultsLike(z.trial.Reason.Code)
		}
		z.mayWrite = z.mayWrite || end.checkedRight
	})
}

// confirmFaultsLike confirms all faults of trials with a code, if one of them is confirmed. Otherwise a wrong token would
// cause a refused login every two seconds, until every name was tried twice. a.mu must be held.
func (a *Access) confirmFaultsLike(code provider.Code) {
	var alike []*Fault
	for _, z := range a.zones {
		if z.trial != nil && z.trial.Reason.Code == code {
			alike = append(alike, z.trial)
		}
	}
	if slices.ContainsFunc(alike, func(f *Fault) bool { return f.Confirmed }) {
		for _, f := range alike {
			f.Confirmed = true
		}
	}
}

// endFaultsLike ends the faults with a code that trials have found, after one of them has ended. They probably had
// one cause, and with a hundred zones it would take a hundred rounds to try each of them again.
//
// A refused write ends with them if trials were refused in the same way: then a trial does see its cause, for
// example a key that was removed from the server and has been restored. a.mu must be held.
func (a *Access) endFaultsLike(code provider.Code) {
	for name, z := range a.zones {
		if z.trial == nil || z.trial.Reason.Code != code {
			continue
		}
		if z.write != nil && z.write.Reason.Code == code && z.trial.Confirmed {
			z.write = nil
		}
		z.trial = nil
		if z.onlyName && z.fault() == nil {
			delete(a.zones, name)
		}
	}
}

// AccessReport returns what this node knows about its access to the DNS. It sends no request.
func (p *Publisher) AccessReport() AccessReport {
	a := p.o.Access
	a.mu.Lock()
	defer a.mu.Unlock()
	out := AccessReport{
		Publisher: p.o.Name, DryRun: p.o.DryRun, Reaching: NotTried, Writing: NotTried, At: a.at, Zones: len(a.zones),
		Refused: a.refusedServices(),
	}
	if len(a.zones) > 0 {
		out.Reaching = Works
	}
	for _, z := range a.zones {
		if z.mayWrite {
			out.Writing = Works
		}
		if f := z.fault(); f != nil {
			out.Faults = append(out.Faults, *f)
		}
	}
	for _, f := range out.Faults {
		out.Writing = Fails
		if f.Reason.Code == provider.CodeUnreachable {
			out.Reaching = Fails
		}
	}
	slices.SortFunc(out.Faults, func(x, y Fault) int {
		return cmp.Or(y.Since.Compare(x.Since), cmp.Compare(x.Zone, y.Zone))
	})
	return out
}
