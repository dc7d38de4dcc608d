package main

import (
	"regexp"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// kind says whether a test needs a processor all the time, or mostly waits.
type kind string

const (
	virtualTime kind = "virtual" // also the tests that only compute, without any clock
	realTime    kind = "real"
)

// testsPerProcess divides the large packages in virtual time, so that all processors have work until the end.
const testsPerProcess = 20

// job is one process of a test binary.
type job struct {
	setting
	pkg   *testPackage
	tests []string
}

// setting is how a test must run.
type setting struct {
	kind            kind
	race, oneThread bool
}

// What a test or its helpers call decides the setting of the test.
var (
	bubble       = regexp.MustCompile(`^synctest\.Test$`)
	wholeNodes   = regexp.MustCompile(`^nodetest\.`)
	longMark     = regexp.MustCompile(`^testhelp\.(Long|Full)$`)
	otherProgram = regexp.MustCompile(`^testhelp\.(Uses|Root)$`)
	waiting      = regexp.MustCompile(`^(time\.(Sleep|After)|(net|tls)\.(Listen|Dial).*|httptest\.New.*Server|exec\.Command.*|timeouts\..*)$`)
)

// jobs divides the tests of a package between processes.
func (p *testPackage) jobs(o options) (jobs []job) {
	for _, test := range p.tests {
		s := p.settingOf(test, o)
		if o.only != "" && o.only != s.kind {
			continue
		}
		// The tests in real time stay together, because they share programs that they build.
		hasRoom := func(j job) bool { return j.setting == s && (s.kind == realTime || len(j.tests) < testsPerProcess) }
		i := slices.IndexFunc(jobs, hasRoom)
		if i < 0 {
			i, jobs = len(jobs), append(jobs, job{setting: s, pkg: p})
		}
		_, name, _ := strings.Cut(test, ".")
		jobs[i].tests = append(jobs[i].tests, name)
	}
	return jobs
}

func (p *testPackage) settingOf(test string, o options) setting {
	reaches := func(name *regexp.Regexp) bool { return p.reaches(test, name, map[string]bool{}) }
	s := setting{kind: virtualTime}
	hasBubble := reaches(bubble)
	if reaches(otherProgram) || !hasBubble && reaches(waiting) {
		s.kind = realTime
	}
	// Goroutines in a bubble mostly wake each other, which is cheaper on one thread. The race detector can
	// also crash if two threads use the timers of one bubble (golang/go#78156).
	s.oneThread = hasBubble
	isLongSimulation := s.kind == virtualTime && reaches(wholeNodes) && reaches(longMark)
	s.race = p.usesRaceDetector(test, isLongSimulation, o)
	return s
}

func (p *testPackage) usesRaceDetector(test string, isLongSimulation bool, o options) bool {
	switch {
	case slices.Contains(p.calls[test], "testhelp.Race"):
		return o.full || testhelp.IsRaceAsked()
	case slices.Contains(p.calls[test], "testhelp.NoRace"), p.noRace:
		return false
	case isLongSimulation: // With the detector, these tests would make the full run longer than an hour.
		return o.nightly
	}
	return o.full
}

// reaches reports whether a function calls a name, itself or through other functions. It goes by names, not by
// types, so it can err. A test of the wrong kind still runs.
func (p *testPackage) reaches(function string, name *regexp.Regexp, seen map[string]bool) bool {
	if seen[function] {
		return false
	}
	seen[function] = true
	leadsThere := func(next string) bool { return p.reaches(next, name, seen) }
	return name.MatchString(function) || slices.ContainsFunc(p.calls[function], leadsThere)
}
