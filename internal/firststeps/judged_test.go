package firststeps

import (
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
)

// A gathered finding and an entry become one line if the entry comes from its evidence, whatever their texts are.
func TestJudgedPairsByEvidence(t *testing.T) {
	refused := CannotWrite("zone example.org", "REFUSED", "")
	moved := readiness.Evidence{Result: readiness.Fails, Passing: true, Text: "it has moved"}
	gathered := append(OfDelegation("zone example.org", moved), refused)
	for name, c := range map[string]struct {
		condition rota.FailoverCondition
		from      readiness.Evidence
		text      string
		want      int
	}{
		"a write in other words":       {rota.ConditionWrite, WriteEvidence(gathered), "the key is not accepted", 2},
		"a delegation in other words":  {rota.ConditionDelegation, moved, "clients ask another DNS", 2},
		"another node, the same words": {rota.ConditionWrite, readiness.Evidence{}, "node fra cannot write: REFUSED", 3},
	} {
		f := readiness.Finding{Condition: c.condition, Result: readiness.Fails, Evidence: c.text, From: c.from}
		report := &readiness.Report{NotReady: 1, Entries: []readiness.Entry{{Finding: f, Count: 1}}}
		if got := Judged(gathered, report); len(got) != c.want {
			t.Errorf("%s: want %d findings, got %v", name, c.want, got)
		}
	}
}
