package config

import (
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

// acceptRisksKey returns the key accept_risks. The list of a service replaces that of defaults, so an empty list
// accepts nothing.
func acceptRisksKey(doc string) field {
	return field{
		key: "accept_risks", request: allowed, doc: doc,
		shape: list{of: word(conditionWords(rota.FailoverConditions())...), single: true},
		bind:  by(readAcceptedRisks, func(v *rota.Service) any { return conditionWords(v.AcceptRisks) }),
	}
}

// readAcceptedRisks stores the conditions in a fixed order and once each, so that a reordered list changes no service.
func readAcceptedRisks(_ *scope, n *syntax.Node, v *rota.Service) {
	written := textsOf(n)
	v.AcceptRisks = nil
	for _, c := range rota.FailoverConditions() {
		if slices.Contains(written, string(c)) {
			v.AcceptRisks = append(v.AcceptRisks, c)
		}
	}
}

// warnOfRisk warns of a row of rota.Risks. If the risk is accepted, it gives a note, which `rota validate --strict` does
// not count.
func warnOfRisk(r *syntax.Report, accepted bool, at syntax.Place, hint, format string, args ...any) {
	if accepted {
		r.Note(at, rota.RiskIsAccepted, fmt.Sprintf(format, args...))
		return
	}
	r.Warn(at, hint, format, args...)
}

func conditionWords(conditions []rota.FailoverCondition) (words []string) {
	for _, c := range conditions {
		words = append(words, string(c))
	}
	return words
}
