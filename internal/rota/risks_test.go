package rota_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/rota"
)

// A search by a code finds only the first row, so that row must be able to stand for the others.
func TestRisksThatShareACodeShareTheirCondition(t *testing.T) {
	for _, r := range rota.Risks() {
		if !slices.Contains(rota.FailoverConditions(), r.Condition) {
			t.Errorf("%q has the condition %q", r.Cause, r.Condition)
		}
		for _, c := range []struct {
			report rota.RiskReport
			find   func(string) rota.Risk
		}{{r.Validate, rota.RiskInValidate}, {r.Test, rota.RiskInTest}, {r.Doctor, rota.RiskInDoctor}} {
			code := c.report.Code
			if first := c.find(code); code != "" && code != "not_tried" && first.Condition != r.Condition {
				t.Errorf("%q and %q share the code %s, but not their condition", first.Cause, r.Cause, code)
			}
		}
	}
}

// The manual's table is made from the code, so it cannot differ from what the commands use.
func TestRisksInTheManual(t *testing.T) {
	const (
		path = "../../docs/reference/tests.md"
		head = "| risk or defect | condition | `validate --strict` | `test` | `doctor --strict` |\n|---|---|---|---|---|\n"
	)
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, found := strings.Cut(string(text), head)
	if !found {
		t.Fatalf("%s lacks the table that begins with\n%s", path, head)
	}
	have, after, _ := strings.Cut(rest, "\n\n")
	want := manualRows()
	if os.Getenv("UPDATE") != "" {
		have = want
		if err := os.WriteFile(path, []byte(before+head+want+"\n\n"+after), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if d := cmp.Diff(have, want); d != "" {
		t.Errorf("%s differs from the table of risks; run UPDATE=1 go test ./internal/rota -run TestRisksInTheManual\n%s", path, d)
	}
}

func manualRows() string {
	var rows []string
	for _, r := range rota.Risks() {
		cause := r.Cause
		if r.Limit > 0 {
			cause += fmt.Sprintf(" The TTL is above %d seconds.", r.Limit)
		}
		cells := []string{cause, "`" + string(r.Condition) + "`", outcome(r.Validate), withCode(r.Test), withCode(r.Doctor)}
		rows = append(rows, "| "+strings.Join(cells, " | ")+" |")
	}
	return strings.Join(rows, "\n")
}

func outcome(r rota.RiskReport) string {
	switch {
	case r.Counts:
		return "fails"
	case r.Code != "":
		return "note"
	}
	return ""
}

func withCode(r rota.RiskReport) string {
	switch r.Code {
	case "":
		return ""
	case "not_tried":
		return "not tried"
	}
	return outcome(r) + ": `" + r.Code + "`"
}
