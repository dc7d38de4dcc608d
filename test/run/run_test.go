package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

//rota:norace the tests run the command as a process

// run runs the command, and returns its output and the sample tests in the order in which they ran.
func run(t *testing.T, args ...string) (output string, ran []string, err error) {
	t.Helper()
	testhelp.Uses(t, "the compiler")
	record := filepath.Join(t.TempDir(), "record")
	cmd := exec.Command("go", append([]string{"run", "."}, args...)...)
	cmd.Env = append(os.Environ(), "RECORD="+record)
	out, err := cmd.CombinedOutput()
	names, _ := os.ReadFile(record) // missing if none ran
	return string(out), strings.Fields(string(names)), err
}

// needRaceDetector skips a test that would compile the standard library for the detector in a run that does not use it.
func needRaceDetector(t *testing.T) {
	t.Helper()
	if !testhelp.RaceRun() {
		t.Skip("it needs the race detector: run .ci/run")
	}
}

func wantTexts(t *testing.T, output string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(output, text) {
			t.Errorf("%q is missing in:\n%s", text, output)
		}
	}
}

func TestEachTestRunsOnceOrIsNamed(t *testing.T) {
	const marks = "test/run/testdata/marks"
	const onlyFull = "only with --full\n\t" + marks + ": TestFull TestLarge TestSteps/later TestWhole\n"
	const underRace = "TestRace+race TestSize/many+race TestSteps+race TestUnmarked+race"
	for _, c := range []struct{ flag, race, want, leftOut string }{
		{"-full=false", "no", "TestDirective TestNoRace TestRace TestSize/few TestUnmarked", onlyFull},
		{"-full=false", "yes", "TestDirective TestNoRace TestRace+race TestSize/few TestUnmarked", onlyFull},
		{"-full", "no", "TestDirective TestFull+race TestLarge TestNoRace " + underRace + " TestWhole", ""},
		{"-full -nightly", "no", "TestDirective TestFull+race TestLarge TestNoRace " + underRace + " TestWhole+race", ""},
	} {
		t.Run(c.flag+",race="+c.race, func(t *testing.T) {
			if c.race == "yes" || c.leftOut == "" {
				needRaceDetector(t)
			}
			t.Setenv(testhelp.RaceVariable, c.race)
			output, ran, err := run(t, strings.Fields(c.flag+" ./testdata/marks ./testdata/norace")...)
			if err != nil {
				t.Fatalf("%v:\n%s", err, output)
			}
			if strings.Join(slices.Sorted(slices.Values(ran)), " ") != c.want {
				t.Errorf("ran %v, want %s", ran, c.want)
			}
			wantTexts(t, output,
				"ok  \tgithub.com/rota-dns/rota/"+marks,
				"s  "+marks+" TestRace\n",
				"s  "+marks+"\n",
				marks+": TestExcluded\n"+c.leftOut+"skipped: a file is missing\n\t"+marks+": TestSkipped\n")
		})
	}
}

func TestRealTimeFollowsVirtualTime(t *testing.T) {
	for only, want := range map[string]string{"": "virtual virtual real real", "virtual": "virtual virtual", "real": "real real"} {
		output, ran, err := run(t, "-only="+only, "./testdata/kinds")
		// The tests of one kind may run in any order.
		kinds := strings.NewReplacer(
			"TestSleepsInABubble", "virtual", "TestComputes", "virtual", "TestSleeps", "real", "TestRunsAProgram", "real",
		).Replace(strings.Join(ran, " "))
		if err != nil || kinds != want {
			t.Errorf("-only=%s: ran %v, want %s: %v\n%s", only, ran, want, err, output)
		}
	}
}

func TestFailuresAreShown(t *testing.T) {
	for sample, want := range map[string][]string{
		"failing":  {"--- FAIL: TestBad", "wrong answer", "FAIL\tgithub.com/"},
		"crashing": {"panic: in a goroutine", "FAIL\tgithub.com/"},
		"broken":   {"undefined: unknownName", "[build failed]"},
		"record":   {"there are no tests"},
	} {
		t.Run(sample, func(t *testing.T) {
			output, _, err := run(t, "./testdata/"+sample)
			if err == nil || strings.Contains(output, "log of a good test") {
				t.Errorf("want a failure without the logs of good tests, got %v:\n%s", err, output)
			}
			wantTexts(t, output, want...)
		})
	}
}

func TestVirtualTimersDoNotCrashTheRaceDetector(t *testing.T) {
	needRaceDetector(t)
	if output, _, err := run(t, "-full", "./testdata/timers"); err != nil {
		t.Errorf("%v:\n%s", err, output)
	}
}

func TestFailureIsShownBeforeItsPackageEnds(t *testing.T) {
	b := &binaryRun{folder: "sample", results: map[string]result{}}
	for _, e := range []event{
		{Action: "output", Test: "TestSlow", Output: "    slow_test.go:1: still running\n"},
		{Action: "output", Test: "TestBad/good", Output: "    bad_test.go:1: log of a good test\n"},
		{Action: "pass", Test: "TestBad/good"},
		{Action: "output", Test: "TestBad/wrong", Output: "    bad_test.go:2: wrong answer\n"},
		{Action: "fail", Test: "TestBad/wrong"},
		{Action: "fail", Test: "TestBad"},
	} {
		b.add(e)
	}
	want := "in sample:\n=== NAME  TestBad/wrong\n    bad_test.go:2: wrong answer\n"
	if got := b.takeFailure("TestBad"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if rest := b.text(); strings.Contains(rest, "wrong answer") || !strings.Contains(rest, "still running") {
		t.Errorf("at the end of the package, the output is %q", rest)
	}
}
