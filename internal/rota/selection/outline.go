package selection

import (
	"encoding/binary"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// Outline is what selections have in common that differ only in services, addresses, weights and the times of their candidates.
type Outline struct {
	ID int // from 1

	// AllUp means that there are endpoints, all are up, and only places, priorities, weights and limits choose among them.
	AllUp bool
	// ByVerdicts means that each candidate is a configured endpoint that is up or down, and that nothing waits for a person.
	ByVerdicts bool
}

// Outlines finds the outlines of many selections, and unpacks only one for each. The zero value is ready.
type Outlines struct {
	byKind map[*selectionKind]Outline
	byText map[string]Outline
	text   []byte // reused
}

// Of returns the outline of a selection without its places. It is the zero value if there is no selection.
func (o *Outlines) Of(p Packed) Outline {
	out, known := o.byKind[p.like]
	if known || p.like == nil {
		return out
	}
	if o.byKind == nil {
		o.byKind, o.byText = map[*selectionKind]Outline{}, map[string]Outline{}
	}
	o.text = p.like.appendOutline(o.text[:0])
	if out, known = o.byText[string(o.text)]; !known {
		s := p.unpack("")
		out = Outline{ID: len(o.byText) + 1, AllUp: s.allUp(), ByVerdicts: s.byVerdicts()}
		o.byText[string(o.text)] = out
	}
	o.byKind[p.like] = out
	return out
}

// AppendPlaces appends the IDs of the outlines of all places of a selection.
func (o *Outlines) AppendPlaces(to []byte, p Packed) []byte {
	if p.places != nil {
		for _, place := range *p.places {
			to = binary.AppendUvarint(to, uint64(o.Of(place).ID))
		}
	}
	return to
}

func (k *selectionKind) appendOutline(b []byte) []byte {
	b = append(b, byte(k.mode4), byte(k.mode6), byte(rota.OneIf(k.disabledSince.IsZero())))
	for _, n := range []int32{int32(k.failedOver4), int32(k.failedOver6), k.counts[0], k.counts[1], k.counts[2]} {
		b = binary.AppendVarint(b, int64(n))
	}
	if k.mode4.Panic() || k.mode6.Panic() { // people are told when a panic began
		b = appendPackedTime(appendPackedTime(b, k.since4), k.since6)
	}
	for rest := k.candidates; rest != ""; {
		var m Candidate
		rest = rest.next(&m)
		b = appendCandidate(b, &Candidate{
			Health: m.Health, Step: m.Step, Cause: m.Cause, Priority: m.Priority, New: m.New, Unreachable: m.Unreachable, SiteLost: m.SiteLost, Alias: m.Alias,
		})
	}
	return b
}

func (s *Selection) allUp() bool {
	return s.byVerdicts() && !s.HasPanicMode() && !slices.ContainsFunc(s.Candidates(), func(m Candidate) bool {
		return m.Health != rota.Up || !slices.Contains([]Cause{CauseNone, CauseLowerPriority, CauseNoWeight, CauseOverLimit, CauseFartherSite, CauseNoClients}, m.Cause)
	})
}

func (s *Selection) byVerdicts() bool {
	all := s.Candidates()
	return len(all) > 0 && s.DisabledSince.IsZero() && !s.WarmingUp() && s.FailedOverTo() == 0 && !slices.ContainsFunc(all, func(m Candidate) bool {
		return m.Health != rota.Up && m.Health != rota.Down || m.Cause == CauseReplaced || m.Cause == CauseRemoved
	})
}
