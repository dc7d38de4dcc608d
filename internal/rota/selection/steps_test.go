package selection

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// A new step or cause needs a name and a function here, and must be added to contributing/design.md.
func TestSteps(t *testing.T) {
	design, err := os.ReadFile("../../../contributing/design.md")
	if err != nil {
		t.Fatal(err)
	}
	if list := strings.Join(stepNames[StepEligible:], " → "); !strings.Contains(string(design), "`"+list+"`") {
		t.Errorf("contributing/design.md does not list the steps as they are: %s", list)
	}
	for i, row := range steps {
		back := new(Step)
		if err := back.UnmarshalText([]byte(row.name)); row.name == "" || err != nil || *back != Step(i) {
			t.Errorf("step %d has no name, or that of another one: %q", i, row.name)
		}
		if s := Step(i); row.drop == nil && s != StepKept && s != StepPlace {
			t.Errorf("step %v drops nobody: its row has no function", s)
		}
	}
	for i, name := range causeNames {
		if (name == "") != (Cause(i) == CauseNone) || slices.Index(causeNames[:], name) != i {
			t.Errorf("cause %d has no name, or that of another one: %q", i, name)
		}
	}
}
