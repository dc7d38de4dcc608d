package selection

import (
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// FamilyPick.FailedOverTo expresses a hold only while the service has a standby and a better endpoint. But a hold belongs to
// the name: sources lose endpoints and find them again, and deployment tools delete before they create. So the state keeps
// a hold beside the selection while one side is missing, and offers it to each decision.

const (
	// standbyMayBeMissing is how long a held endpoint may serve in place of a missing standby. After that it has the newest
	// data, and a standby that returns must not get the clients.
	standbyMayBeMissing = 5 * time.Minute

	// serviceMayBeMissing is how long the hold of a removed service is kept. Without a limit, the state would grow forever.
	serviceMayBeMissing = 7 * 24 * time.Hour
)

// KeptHold is the hold of one address family at one place. It names addresses, because priorities may change meanwhile.
type KeptHold struct {
	Place    string       `json:"place,omitempty"` // as in Held
	IPv6     bool         `json:"ipv6,omitempty"`
	Priority uint16       `json:"priority"`           // of the standbys; it counts if none of their addresses is left
	Standbys []netip.Addr `json:"standbys,omitempty"` // none: only the other family has a standby
	Held     []netip.Addr `json:"held,omitempty"`
	Until    time.Time    `json:"until,omitzero"` // zero: until a failback
}

// IsOver reports whether the time of the hold has run out.
func (k KeptHold) IsOver(now time.Time) bool { return !k.Until.IsZero() && !k.Until.After(now) }

// SameClients reports whether both holds are for the same place and family.
func (k KeptHold) SameClients(o KeptHold) bool { return k.Place == o.Place && k.IPv6 == o.IPv6 }

// WithoutService returns the hold after its service has been removed.
func (k KeptHold) WithoutService(now time.Time) KeptHold {
	return k.endingBy(now.Add(serviceMayBeMissing))
}

func (k KeptHold) endingBy(end time.Time) KeptHold {
	if k.Until.IsZero() || end.Before(k.Until) {
		k.Until = end
	}
	return k
}

// HoldsToKeep returns the holds of a selection, which may be nil. sites are those of its Input.
func (s *Selection) HoldsToKeep(sites *rota.SiteMap) (out []KeptHold) {
	if s == nil || s.FailedOverTo() == 0 {
		return nil
	}
	for p := range max(s.CountPlaces(), 1) {
		place := s.OfPlace(p)
		for _, t := range rota.AddressTypes {
			pick := place.Family(t)
			if pick.FailedOverTo == 0 {
				continue
			}
			out = append(out, KeptHold{
				Place: placeOfHold(sites, p), IPv6: t == rota.TypeAAAA, Priority: pick.FailedOverTo,
				Standbys: pick.Addresses(func(m Candidate) bool { return m.Priority == pick.FailedOverTo }),
				Held:     pick.Addresses(func(m Candidate) bool { return m.Priority < pick.FailedOverTo }),
			})
		}
	}
	return out
}

// After returns the hold after a decision, and false if it need not be kept any longer.
func (k KeptHold) After(s *Selection, sites *rota.SiteMap, now time.Time) (KeptHold, bool) {
	pick := k.pickIn(s, sites)
	if pick == nil || k.IsOver(now) {
		return k, false
	}
	isGone := func(m Candidate) bool { return m.Cause == CauseRemoved || m.Cause == CauseReplaced }
	present := &FamilyPick{Candidates: slices.DeleteFunc(slices.Clone(pick.Candidates), isGone)}
	priority, knowsStandby := k.priorityIn(present)
	standbys := present.Addresses(func(m Candidate) bool { return m.Priority == priority })
	_, knowsHeld := bestPriorityOf(k.Held, present)

	// With both sides present, the selection has the hold, or else a person has swapped the priorities.
	selectionHasIt := pick.FailedOverTo == priority && (len(standbys) > 0 || len(k.Standbys) == 0)
	if knowsStandby && knowsHeld || selectionHasIt {
		return k, false
	}
	if len(standbys) > 0 {
		k.Priority, k.Standbys = priority, standbys
	}
	heldServes := func(m Candidate) bool { return m.Priority < priority && m.Serves() && m.EffectiveHealth() == rota.Up }
	if slices.ContainsFunc(present.Candidates, heldServes) {
		return k.endingBy(now.Add(standbyMayBeMissing)), true
	}
	k.Until = time.Time{}
	return k, true
}

// pickIn returns the part of a selection that the hold is for, or nil if its place is gone.
func (k KeptHold) pickIn(s *Selection, sites *rota.SiteMap) *FamilyPick {
	for p := range max(s.CountPlaces(), 1) {
		switch {
		case placeOfHold(sites, p) != k.Place:
		case k.IPv6:
			return &s.OfPlace(p).V6
		default:
			return &s.OfPlace(p).V4
		}
	}
	return nil
}

// priorityIn returns the priority that the standbys have now, and whether one of their addresses is still a candidate.
func (k KeptHold) priorityIn(p *FamilyPick) (uint16, bool) {
	if priority, found := bestPriorityOf(k.Standbys, p); found {
		return priority, true
	}
	return k.Priority, false
}

func bestPriorityOf(addresses []netip.Addr, p *FamilyPick) (best uint16, found bool) {
	best = math.MaxUint16
	index := p.Index()
	for _, a := range addresses {
		if m := index.Find(a); m != nil {
			best, found = min(best, m.Priority), true
		}
	}
	return best, found
}
