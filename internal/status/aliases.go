package status

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

// answeredAs returns an endpoint as answerOf has it.
func answeredAs(e *rota.Endpoint) string {
	if e.Alias {
		return e.Name.Short()
	}
	return e.Address.String()
}

// AnsweredAs returns what clients get of the endpoint, and what overrides name: its address, or the name of its alias.
func (e *EndpointView) AnsweredAs() string {
	if e.Alias {
		return e.Name
	}
	return e.Endpoint.String()
}

// AddressText is rota.AddressText for the endpoint.
func (e *EndpointView) AddressText() string {
	return rota.AddressText(e.Endpoint, rota.Name(e.Name+"."))
}

// RecordData returns the endpoint as rota.RRset has it.
func (e *EndpointView) RecordData() string {
	if e.Alias {
		return e.Name + "."
	}
	return e.Endpoint.String()
}

// recordOf returns the type and the data of the record for a candidate.
func recordOf(m *selection.Candidate) (rota.Type, string) {
	if m.Alias != "" {
		return rota.TypeCNAME, m.Alias.String()
	}
	return familyOf(m.Address), m.Address.String()
}

// aliasServes reports whether clients get an alias. They may do so while some of its addresses are down.
func aliasServes(sel *selection.Selection, alias rota.Name) bool {
	return alias != "" && slices.ContainsFunc(sel.Candidates(), func(m selection.Candidate) bool { return m.Alias == alias && m.Serves() })
}
