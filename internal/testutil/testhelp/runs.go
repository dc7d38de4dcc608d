package testhelp

import (
	"os"
	"testing"
)

// RunnerVariable is the environment variable that test/run sets for its tests.
const RunnerVariable = "ROTA_TESTS_RUNNER"

// AttrFull is the attribute by which a skipped test tells test/run that it belongs to the full run.
const AttrFull = "full"

// FullRun reports whether the tests of `test/all --full` run. They do with ROTA_TESTS=all, and if they are selected by hand.
func FullRun() bool { return !Quick() && os.Getenv("ROTA_TESTS") != "short" }

// Full marks a test or subtest that `test/all` leaves to `test/all --full`. It comes before the other marks.
func Full(t testing.TB) {
	t.Helper()
	if !FullRun() {
		t.Attr(AttrFull, "true")
		t.Skip("it belongs to test/all --full: select it with -run")
	}
}

// Continues reports whether a test goes on with steps that belong to the full run and build on the earlier ones. If not, they are listed as a skipped
// subtest.
func Continues(t *testing.T, steps string) bool {
	t.Helper()
	if FullRun() {
		return true
	}
	t.Run(steps, func(t *testing.T) { Full(t) })
	return false
}

// Size chooses a number of seeds, a size or a list of cases: full where [Full] tests run, and short elsewhere.
func Size[T any](short, full T) T {
	if FullRun() {
		return full
	}
	return short
}

// RaceVariable is the environment variable with which .ci/run asks for the race detector in the short run.
const RaceVariable = "ROTA_TESTS_RACE"

// IsRaceAsked reports whether [RaceVariable] asks for the race detector.
func IsRaceAsked() bool { return os.Getenv(RaceVariable) == "yes" }

// RaceRun reports whether this run uses the race detector. A plain `test/all` does not, because Go would have to compile
// all packages a second time.
func RaceRun() bool { return FullRun() || IsRaceAsked() }

// Race marks a test that .ci/run and the full run start under the race detector, whatever its package declares.
// test/run reads the mark in the source, so the test function must call Race itself.
func Race(*testing.T) {}

// NoRace marks a test that test/all never runs under the race detector, which makes computing ten times slower. The same
// code should have a smaller test. test/run reads the mark in the source, so the test function must call NoRace itself.
func NoRace(*testing.T) {}

// Verbose reports whether a person has asked for -v. [testing.Verbose] is also true in test/run.
func Verbose() bool { return testing.Verbose() && os.Getenv(RunnerVariable) == "" }
