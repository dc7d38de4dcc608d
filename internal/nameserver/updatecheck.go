package nameserver

import (
	"slices"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// permission reports whether the sender of an update may change an RRset.
type permission func(rota.Key) bool

// checkUpdate returns the event for an update. It decides what needs the rules of this node or the records that are not from updates. state.State.Apply
// decides the rest.
func (s *source) checkUpdate(u state.Update, may permission) (*state.Update, *refusal) {
	others := liveNames{s.index.withoutUpdates(), s.state}
	asked := u.Changes
	u.Changes, u.Prerequisites = nil, slices.Clone(u.Prerequisites)
	for _, c := range asked {
		types, why := others.changedTypes(u.Zone, c, may)
		if why != "" {
			return nil, refusef(dns.RcodeRefused, "%s: %s", c.Text, why)
		}
		for _, c.Type = range types {
			u.Changes = append(u.Changes, c)
		}
	}
	for i := range u.Prerequisites {
		p := &u.Prerequisites[i]
		if data := others.dataOf(u.Zone, p.Key); len(data) > 0 {
			p.Others, p.Equal, u.Serial = true, p.Matches(data), s.state.ZoneSerial(u.Zone)
		}
	}
	return &u, nil
}

// changedTypes returns the types that a change is for, or why it is forbidden. l has no records of updates.
func (l liveNames) changedTypes(zone rota.Name, c state.UpdateChange, may permission) (types []rota.Type, why string) {
	concerns := func(t rota.Type) bool { return c.Type == t || c.Type == state.TypeANY }
	for _, t := range state.UpdatableTypes {
		if concerns(t) && may(rota.Key{Name: c.Name, Type: t}) {
			types = append(types, t)
		}
	}
	allowed, deletes := len(types) > 0, false
	for _, r := range l.state.Updates().At(zone, c.Name) {
		allowed = allowed && (!concerns(r.Type) || may(r.Key))
		deletes = deletes || c.Delete && c.Type == r.Type
	}
	switch {
	case !allowed:
		return nil, "the update block of the zone does not allow this for the key"
	case deletes: // also records that something else has hidden since
		return types, ""
	}
	return types, l.whyTaken(zone, c.Key)
}

// whyTaken says why an RRset cannot come from updates, if that is so. l has no records of updates.
func (l liveNames) whyTaken(zone rota.Name, k rota.Key) string {
	v := l.view(k.Name)
	if v == nil || v.name != zone || v.delegation(k.Name) != "" || v.moved(k.Name) != "" {
		return "the name belongs to another zone"
	}
	wholeName := k.Type == state.TypeANY || k.Type == rota.TypeCNAME
	has := func(d *node) bool {
		return d != nil && (wholeName && len(d.sets) > 0 || d.set(uint16(k.Type)) != nil || d.set(dns.TypeCNAME) != nil)
	}
	switch s, d := l.Service(k.Name), l.derivedAt(k.Name); {
	case serves(s) && (wholeName || replacedByService(s, uint16(k.Type))), d != nil && (wholeName || d.rtype() == uint16(k.Type)):
		return "a service has the name"
	case has(l.claimsAt(k.Name)):
		return "a registered host has the name"
	case has(v.nodes[k.Name]):
		return "the configuration has static records there"
	}
	return ""
}

// dataOf returns the data of an RRset as in state.UpdatedRecord, or for state.TypeANY of some records of the name. Wildcards do not match (RFC 2136 §1.1.3).
func (l liveNames) dataOf(zone rota.Name, k rota.Key) (data [][]byte) {
	a := lookup(l.zoneIndex, l.state, question{asked: k.Name.String(), name: k.Name, qtype: uint16(k.Type)}, func(uint64) uint64 { return 0 })
	if a.source != k.Name || a.zone.name != zone {
		return nil
	}
	if !a.aa {
		a.answer = a.authority // of a delegation
	}
	for _, rr := range a.answer {
		p, _ := (&dns.Msg{Answer: []dns.RR{rr}}).Pack() // an error leaves no record to read
		if r, _, ok := readUpdateRecord(p, headerSize); ok && r.Name == k.Name && (r.Type == k.Type || k.Type == state.TypeANY) {
			data = append(data, r.data)
		}
	}
	return data
}
