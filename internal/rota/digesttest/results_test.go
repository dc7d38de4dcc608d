package digesttest

import (
	"net/netip"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

// The results contain stored JSON and plain values, so that renaming a field or rewording a message changes no digest.

// recordSelection records the stored form of the selection, which includes the reason for each endpoint. A state keeps
// its selections packed, so the result has also been packed and unpacked.
func (q *sequence) recordSelection(s *state.State) {
	if sel := s.Selection(service); sel != nil {
		q.record(sel.ToStore(), s.Deadline(), s.Serial(), s.KeepsHold(service))
	}
}

// recordDetails records what name servers, publishers and the status derive from the selection.
func (q *sequence) recordDetails() {
	v, sel := q.state.Service(service), q.state.Selection(service)
	if sel == nil {
		return
	}
	q.recordRecords(q.state.Records(service))
	for p := range max(sel.CountPlaces(), 1) {
		q.recordPlace(v, p)
	}
	for _, r := range q.state.Routes(service) {
		q.record(r.Name, r.Serving, r.Standby, r.Held, r.Unreachable, r.Panic)
	}
	q.record(selection.LostSitesOf(v, sel), selection.PanicKey(v, sel) != "")
	q.record(sel.AwaitsFailback(), sel.HeldFailedSince(q.earlier.At()), sel.V4.Published(), sel.V6.ServingTexts())
	isKeptOut := sel.KeptOutByHold()
	for _, m := range sel.Candidates() {
		q.record(isKeptOut(&m), sel.IsOut(m.Address))
	}
	packed := new(selection.Packer).Pack(sel.Unpacked(), "")
	outline := new(selection.Outlines).Of(packed)
	q.record(packed.AppendDown(nil), packed.WarmedUp(), packed.IsShifted(), outline.AllUp, outline.ByVerdicts)
}

func (q *sequence) recordPlace(v *rota.Service, p rota.Place) {
	for _, want := range q.state.WantsOf(v, p) {
		q.record(want.Set, want.Drop, want.Empty, want.Unproven)
		for _, data := range want.Set.Data {
			q.record(want.Drops(data))
		}
	}
	client := pick(q, netip.AddrFrom4([4]byte{10, 0, byte(q.below(256)), 1}), address(1, true))
	spills := q.state.SpillsFor(service, p)
	if i := selection.SpilledClient(service, client, spills); i >= 0 {
		q.recordRecords(spills[i].Records)
	}
	records := q.state.RecordsFor(service, p)
	q.recordRecords(records)
	if records.ShiftPercent() > 0 {
		q.recordRecords(q.earlier.Records(service).WithTargetOf(records))
	}
	if v.Policy.Pick == rota.PickSticky {
		selection.Stick(service, client, records)
		q.recordRecords(records)
	}
}

func (q *sequence) recordRecords(records selection.Records) {
	for _, set := range records {
		line := []any{set.Type, set.TTL, set.Empty, set.Basis, set.Former}
		for _, rr := range set.RRs {
			line = append(line, rr.String(), rr.Weight, rr.Last, rr.Shift, rr.Site)
		}
		for _, rr := range set.Replaced {
			line = append(line, rr.String(), rr.Weight)
		}
		q.record(line...)
	}
}
