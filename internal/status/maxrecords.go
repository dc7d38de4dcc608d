package status

import (
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// A publisher cuts an answer to its max_records after the selection, so the state still counts the omitted addresses as
// part of the answer. A cut is only a note: no problem and no level depends on it.

// Cut says which addresses of an answer a publisher leaves out.
type Cut struct {
	Publisher  string    `json:"publisher"`
	Type       rota.Type `json:"type"`
	MaxRecords int       `json:"max_records" doc:"The publisher's setting, as in the file of this node."`
	Omitted    []string  `json:"omitted" nullable:"false" doc:"Addresses of the answer that rota does not write to this DNS."`
}

func (c Cut) String() string {
	return fmt.Sprintf("rota cuts the %s records at publisher %s to %d (max_records), and leaves out %s",
		c.Type, c.Publisher, c.MaxRecords, humanize.Names(c.Omitted, maxNamed))
}

// AnswerCuts says what max_records removes from an answer.
type AnswerCuts struct {
	Cuts    []Cut    `json:"cuts,omitempty" doc:"The publishers that get only a part of the answer, because of their max_records."`
	Omitted []string `json:"omitted,omitempty" doc:"Addresses of the answer that no DNS of the name gets, because of the cuts."`
}

// WithoutOmitted returns those of the addresses that some DNS gets.
func (a AnswerCuts) WithoutOmitted(addresses []string) []string {
	if len(a.Omitted) == 0 {
		return addresses
	}
	return immutable.Filter(addresses, func(address string) bool { return !a.Omits(address) })
}

// Answered returns the answer of a service, without the addresses that no DNS gets.
func (s *ServiceView) Answered() []string { return s.WithoutOmitted(s.Answer) }

// Omits reports whether the cuts keep an address out of every DNS.
func (a AnswerCuts) Omits(address string) bool { return slices.Contains(a.Omitted, address) }

func (a AnswerCuts) omitsAt(publisher, address string) bool {
	return slices.ContainsFunc(a.Cuts, func(c Cut) bool { return c.Publisher == publisher && slices.Contains(c.Omitted, address) })
}

// withReason appends to the reason of an endpoint which publishers leave out its address.
func (a AnswerCuts) withReason(why, address string) string {
	var publishers []string
	for _, c := range a.Cuts {
		if slices.Contains(c.Omitted, address) {
			publishers = append(publishers, c.Publisher)
		}
	}
	if len(publishers) == 0 {
		return why
	}
	return why + "; max_records leaves it out at " + humanize.Names(publishers, maxNamed)
}

// cutsOf returns the cuts at all publishers of a service.
func (v *View) cutsOf(svc *rota.Service) (out AnswerCuts) {
	if v.sources.Cuts == nil {
		return out
	}
	for _, publisher := range svc.Publish {
		out.Cuts = append(out.Cuts, v.sources.Cuts(v.State, svc.Name, publisher)...)
	}
	for _, c := range out.Cuts {
		for _, address := range c.Omitted {
			gets := func(publisher string) bool {
				return !out.omitsAt(publisher, address) && v.isMeantFor(svc, publisher, address)
			}
			if !out.Omits(address) && !slices.ContainsFunc(svc.Publish, gets) {
				out.Omitted = append(out.Omitted, address)
			}
		}
	}
	return out
}

// afterCuts returns some records of a service without the addresses that no DNS gets.
func (v *View) afterCuts(svc *rota.Service, records selection.Records) selection.Records {
	cuts := v.cutsOf(svc)
	if len(cuts.Omitted) == 0 {
		return records
	}
	out := slices.Clone(records)
	for i := range out {
		out[i].RRs = immutable.Filter(out[i].RRs, func(rr selection.RR) bool { return !cuts.Omits(rr.Address.String()) })
	}
	return out
}

// isMeantFor reports whether a DNS would get an address of the answer without a cut. A DNS that cannot choose by place
// gets only the addresses of its own place.
func (v *View) isMeantFor(svc *rota.Service, publisher, address string) bool {
	if !isPlaced(svc) || publisher == rota.Embedded || v.Publishers.routes(publisher) {
		return true
	}
	hasAddress := func(w selection.Want) bool { return slices.Contains(w.Set.Data, address) }
	return slices.ContainsFunc(wantsOf(v.State, svc, publisher), hasAddress)
}

// ofType returns the part that concerns one type of record.
func (a AnswerCuts) ofType(t rota.Type) AnswerCuts {
	cuts := immutable.Filter(a.Cuts, func(c Cut) bool { return c.Type == t })
	isOfType := func(address string) bool {
		return slices.ContainsFunc(cuts, func(c Cut) bool { return slices.Contains(c.Omitted, address) })
	}
	return AnswerCuts{Cuts: cuts, Omitted: immutable.Filter(a.Omitted, isOfType)}
}
