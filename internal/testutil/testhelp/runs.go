package testhelp

import (
	"os"
	"strings"
	"testing"
)

// A Pass is a way in which test/run runs tests. A test that needs another one is skipped and names it, and test/run starts it again there.
type Pass string

// The passes.
const (
	PassPlain Pass = "plain" // without the race detector
	PassRace  Pass = "race"  // under the race detector
	PassAlone Pass = "alone" // without the race detector, when all other tests have ended
)

// PassVariable is the environment variable in which test/run names the current pass.
const PassVariable = "ROTA_TESTS_PASS"

// The attributes by which a skipped test tells test/run the reason.
const (
	AttrPass = "pass" // the pass that it needs
	AttrFull = "full" // it belongs to the full run
)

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

// RaceRun reports whether this run uses the race detector. A plain `test/all` does not, because Go would have to compile
// all packages a second time.
func RaceRun() bool { return FullRun() || os.Getenv(RaceVariable) == "yes" }

// Race marks a test that .ci/run runs under the race detector. The full run uses the detector without a mark.
func Race(t *testing.T) {
	t.Helper()
	if RaceRun() {
		needPass(t, PassRace)
	}
}

// NoRace marks a test that test/all never runs under the race detector, which makes computing ten times slower. The same code should have a smaller
// test.
func NoRace(t *testing.T) {
	t.Helper()
	needPass(t, PassPlain)
}

// Alone marks a test that other tests would disturb, such as one that compares two durations. It includes [NoRace].
func Alone(t *testing.T) {
	t.Helper()
	needPass(t, PassAlone)
}

// Verbose reports whether a person has asked for -v. [testing.Verbose] is also true in test/run, which uses -json.
func Verbose() bool { return testing.Verbose() && os.Getenv(PassVariable) == "" }

func needPass(t *testing.T, need Pass) {
	t.Helper()
	if strings.Contains(t.Name(), "/") {
		t.Fatal("Race, NoRace and Alone are for whole tests, not for subtests")
	}
	if current := Pass(os.Getenv(PassVariable)); current != "" && current != need {
		t.Attr(AttrPass, string(need))
		t.Skipf("it runs in the pass %q", need)
	}
}
