package failures

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// risk returns the row of a kind in the table of risks. Unsupported has none, because it does not concern a failover.
func (k Kind) risk() rota.Risk { return rota.RiskInTest(string(k)) }

// accepts reports whether the service that shows a finding has accepted its risk. A lost majority is shown by no
// service and concerns all, so all must accept it.
func (s *survey) accepts(f *Finding) bool {
	condition := f.Kind.risk().Condition
	if condition == "" || s.neverFailsOver(f) {
		return false
	}
	if name := cmp.Or(f.Name, f.shown.name); name != "" {
		return s.services[name].AcceptsRisk(condition)
	}
	for _, v := range s.services {
		if !v.AcceptsRisk(condition) {
			return false
		}
	}
	return true
}

// neverFailsOver reports whether a finding is a panic that every failure causes. That is a defect, and not a risk.
func (s *survey) neverFailsOver(f *Finding) bool {
	v := s.services[f.Name]
	return f.Kind == Panic && v != nil && v.Safety.MinPublished >= len(v.Endpoints)
}

// howToAccept returns the end of a cure.
func (s *survey) howToAccept(f *Finding) string {
	if s.neverFailsOver(f) {
		return ""
	}
	text := fmt.Sprintf("; to accept the risk, write `accept_risks: [%s]`", f.Kind.risk().Condition)
	if f.Name == "" {
		return text + " in `defaults`"
	}
	return text
}

// assumedOfNetwork returns a sentence about what a failover needs, and what only the real servers can show.
func (s *survey) assumedOfNetwork() string {
	facts := []string{"checks reach the application"}
	usesTLS := func(t rota.Target) bool {
		return t.Check.Kind == rota.KindHTTPS || t.Check.Kind == rota.KindTLS || t.Check.TLS
	}
	if slices.ContainsFunc(s.whole.State().Targets(), usesTLS) {
		facts = append(facts, "certificates are valid")
	}
	if len(s.in.Publishers) > 0 {
		facts = append(facts, "each node may write to the DNS")
	}
	facts = append(facts, "the delegation is correct")
	return "Also, " + humanize.Names(facts, len(facts)) + "; `rota doctor` tests that."
}
