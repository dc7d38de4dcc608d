package readiness_test

import (
	"os"
	"regexp"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

// Without a row, a finding would have no condition, and nobody could accept it.
func TestEachCauseHasARow(t *testing.T) {
	source, err := os.ReadFile("../../internal/rota/readiness/report.go")
	causes := regexp.MustCompile(`Cause = "(\w+)"`).FindAllSubmatch(source, -1)
	if len(causes) == 0 {
		t.Fatalf("no causes were found: %v", err)
	}
	for _, m := range causes {
		if !rota.RiskInDoctor(string(m[1])).Doctor.Counts {
			t.Errorf("add the cause %s to the table in internal/rota/risks.go", m[1])
		}
	}
}
