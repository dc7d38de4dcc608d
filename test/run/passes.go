package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// How many packages are tested at once. Most tests wait much, so these are more than a small machine has processors.
const (
	shortPackages     = 5
	fullRacePackages  = 3
	fullPlainPackages = 2
	secondPackages    = 2
)

// How a package with the directive split is divided.
const (
	minParts     = 2
	maxParts     = 8
	testsPerPart = 2 // at once, so that a test that waits in real time does not leave the thread idle
)

// runner starts `go test` for each pass, and collects the results.
type runner struct {
	full        bool
	wrapper     string // for go test -exec
	running     sync.WaitGroup
	secondSlots chan struct{}

	mu        sync.Mutex                   // guards what follows
	results   map[string]map[string]result // by package and test; a second pass replaces the result of the first
	alone     []secondPass
	processor time.Duration // of all go commands with their tests
	errs      []error
}

// secondPass has the tests of a package that have asked for the same other pass.
type secondPass struct {
	pass  testhelp.Pass
	pkg   string
	tests []string
}

func runTests(patterns []string, full bool) error {
	packages, err := listPackages(patterns)
	if err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	times, err := os.CreateTemp("", "rota-test-times-")
	if err != nil {
		return err
	}
	times.Close()
	defer os.Remove(times.Name())

	r := &runner{
		full:        full,
		wrapper:     fmt.Sprintf("'%s' -measure '%s'", self, times.Name()),
		secondSlots: make(chan struct{}, secondPackages),
		results:     map[string]map[string]result{},
	}
	r.runPasses(packages)
	used, err := readUsage(times.Name())
	printSlowest(packages, r.results)
	printUsage(packages, used, r.processor)
	printLeftOut(packages, r.results)
	return errors.Join(append(r.errs, err)...)
}

func (r *runner) runPasses(packages []testPackage) {
	var plain, race []string
	for _, p := range packages {
		switch {
		case p.split:
			r.running.Go(func() { r.runInParts(p) })
		case r.firstPass(p) == testhelp.PassPlain:
			plain = append(plain, p.path)
		default:
			race = append(race, p.path)
		}
	}
	if r.full {
		r.startFirst(testhelp.PassRace, race, fullRacePackages)
		r.startFirst(testhelp.PassPlain, plain, fullPlainPackages)
	} else {
		r.startFirst(testhelp.PassPlain, plain, shortPackages)
	}
	r.running.Wait()
	for _, s := range r.alone {
		r.runSecond(s)
	}
}

// firstPass returns the pass in which all tests of a package start.
func (r *runner) firstPass(p testPackage) testhelp.Pass {
	if r.full && !p.noRace {
		return testhelp.PassRace
	}
	return testhelp.PassPlain
}

func (r *runner) startFirst(pass testhelp.Pass, packages []string, atOnce int) {
	if len(packages) > 0 {
		r.running.Go(func() { r.goTest(pass, append([]string{fmt.Sprint("-p=", atOnce)}, packages...), r.firstEnded) })
	}
}

// runInParts divides the tests of a package between processes with one thread each. In virtual time, goroutines mostly
// wake each other, and that costs a fifth less if they share a thread.
func (r *runner) runInParts(p testPackage) {
	pass := r.firstPass(p)
	// Otherwise each process would compile the package for itself.
	r.goTest(pass, []string{"-c", "-o", os.DevNull, p.path}, r.firstEnded)

	parts := make([][]string, min(max(runtime.NumCPU(), minParts), maxParts))
	for i, test := range p.tests {
		parts[i%len(parts)] = append(parts[i%len(parts)], test)
	}
	for i, part := range parts {
		selection := "-run=" + exactly(part)
		if i == 0 { // this part also gets what testFunction does not find, such as examples
			selection = "-skip=" + exactly(slices.Concat(parts[1:]...))
		}
		args := []string{"-cpu=1", fmt.Sprint("-parallel=", testsPerPart), selection, p.path}
		r.running.Go(func() { r.goTest(pass, args, r.firstEnded) })
	}
}

// exactly returns the pattern of go test for these tests.
func exactly(tests []string) string { return "^(" + strings.Join(tests, "|") + ")$" }

// firstEnded stores the results of a package's first pass, and schedules the tests that have asked for another.
func (r *runner) firstEnded(pkg string, results map[string]result) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.results[pkg] == nil {
		r.results[pkg] = map[string]result{}
	}
	maps.Copy(r.results[pkg], results)
	asked := map[testhelp.Pass][]string{}
	for test, result := range results {
		if result.needs != "" {
			asked[result.needs] = append(asked[result.needs], test)
		}
	}
	for pass, tests := range asked {
		s := secondPass{pass, pkg, tests}
		if pass == testhelp.PassAlone {
			r.alone = append(r.alone, s)
		} else {
			r.running.Go(func() { r.runSecond(s) })
		}
	}
}

func (r *runner) runSecond(s secondPass) {
	r.secondSlots <- struct{}{}
	defer func() { <-r.secondSlots }()
	r.goTest(s.pass, []string{"-run=" + exactly(s.tests), s.pkg}, func(_ string, results map[string]result) {
		r.mu.Lock()
		defer r.mu.Unlock()
		maps.Copy(r.results[s.pkg], results)
		for _, test := range s.tests {
			if r.results[s.pkg][test].needs != "" {
				r.errs = append(r.errs, fmt.Errorf("%s: %s asked for the pass %q, but did not run there", s.pkg, test, s.pass))
			}
		}
	})
}

func (r *runner) goTest(pass testhelp.Pass, args []string, ended func(pkg string, results map[string]result)) {
	cmd := r.command(pass, args)
	events, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err == nil {
		err = readEvents(events, ended)
		events.Close() // after an error, the command must not wait for a reader
		err = errors.Join(err, cmd.Wait())
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if cmd.ProcessState != nil {
		r.processor += processorTime(cmd.ProcessState)
	}
	if err != nil {
		r.errs = append(r.errs, fmt.Errorf("go test failed in the pass %q: %w", pass, err))
	}
}

func (r *runner) command(pass testhelp.Pass, args []string) *exec.Cmd {
	// scripts/lint runs vet. The time limit only ends a hang: on a busy machine a package takes many times as long as usual.
	cmd := exec.Command("go", "test", "-json", "-count=1", "-vet=off", "-timeout=4h", "-exec", r.wrapper)
	cmd.Stderr = os.Stderr
	run := "short"
	if r.full {
		run = "all"
	}
	cmd.Env = append(os.Environ(), compilerGC, "ROTA_TESTS="+run, testhelp.PassVariable+"="+string(pass))
	if pass == testhelp.PassRace {
		cmd.Args = append(cmd.Args, "-race")
		cmd.Env = append(cmd.Env, "CGO_ENABLED=1")
	}
	cmd.Args = append(cmd.Args, args...)
	return cmd
}

// raceFlags returns flags for the test binary of a directory. In Go 1.26 all timers of a synctest bubble share one context of the race detector, which crashes
// if two threads use it at once (golang/go#78156). The detector also finds races between the goroutines of one thread.
func raceFlags(dir string) ([]string, error) {
	if os.Getenv(testhelp.PassVariable) != string(testhelp.PassRace) {
		return nil, nil
	}
	source, err := testSource(dir)
	if err != nil || !strings.Contains(source, `"testing/synctest"`) {
		return nil, err
	}
	return []string{"-test.cpu=1"}, nil
}
