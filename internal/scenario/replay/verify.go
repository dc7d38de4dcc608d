package replay

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/scenario"
	"github.com/rota-dns/rota/internal/scenario/testfile"
)

// notReproduced begins an expectation that Verify has made a comment.
const notReproduced = "# not reproduced:"

// Verify runs the test on its own configuration. Expectations that fail there become comments, so that a failure on another configuration is caused by
// that one. If all would, it returns an error and changes nothing. o has the kinds of checks and publishers.
func (f *Files) Verify(ctx context.Context, o config.Options) error {
	edited, all := *f, strings.Count(f.Test, "{expect: ")
	left := all
	for { // a run that finds a failure leaves out some orders of probes, in which other expectations may fail
		result, err := edited.run(ctx, o)
		if err != nil {
			return err
		}
		lines, failures := strings.Split(edited.Test, "\n"), result.Tests[0].Failures
		if len(failures) == 0 {
			break
		}
		for _, x := range failures {
			if x.Action != "" || len(failures) == left {
				return fmt.Errorf("line %d: want %s, got %s", x.Line, x.Want, x.Got)
			}
			lines[x.Line-1] = strings.Replace(lines[x.Line-1], "-", notReproduced, 1)
		}
		edited.Test, left = strings.Join(lines, "\n"), left-len(failures)
	}
	if f.Test = edited.Test; left < all {
		f.Notes = append(f.Notes, fmt.Sprintf("The simulation does not always give %d of the %d recorded answers. Their lines begin with %q.", all-left, all, notReproduced))
	}
	return nil
}

// ChecksFailure reports whether something fails in the test, and an answer is expected after that.
func (f *Files) ChecksFailure() bool {
	tests, err := config.ParseTests(TestFile, []byte(f.Test))
	if err != nil {
		return false
	}
	steps := tests.Tests[0].Steps
	i := slices.IndexFunc(steps, func(s config.TestStep) bool {
		step, err := scenario.ParseStep(s.Action.Text)
		return s.Expect == nil && err == nil && step.Verb.IsFault()
	})
	return i >= 0 && slices.ContainsFunc(steps, func(s config.TestStep) bool {
		return s.Expect != nil && s.At+s.Expect.Within+s.Expect.For > steps[i].At
	})
}

func (f *Files) run(ctx context.Context, o config.Options) (*testfile.Result, error) {
	tests, err := config.ParseTests(TestFile, []byte(f.Test))
	if err != nil {
		return nil, err
	}
	o.NoSecrets = true
	cfg, err := config.Parse(ConfigFile, []byte(f.Config), o)
	if err != nil {
		return nil, err
	}
	return testfile.Run(ctx, tests, testfile.Options{Load: func(string) (*config.Config, error) { return cfg, nil }})
}
