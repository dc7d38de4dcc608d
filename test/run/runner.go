package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// runner compiles the tests, runs their jobs, and collects the results.
type runner struct {
	options
	dir string // of the test binaries

	mu       sync.Mutex // guards what follows
	outcomes map[*testPackage]*outcome
	errs     []error
}

// outcome is what became of the jobs of a package.
type outcome struct {
	results         map[string]result // by test
	wall, processor time.Duration
}

func runTests(patterns []string, o options) error {
	if o.only != "" && o.only != virtualTime && o.only != realTime {
		return fmt.Errorf("-only %s: want %s or %s", o.only, virtualTime, realTime)
	}
	packages, err := listPackages(patterns)
	if err != nil {
		return err
	}
	r := &runner{options: o, outcomes: map[*testPackage]*outcome{}}
	if r.dir, err = os.MkdirTemp("", "rota-tests-"); err != nil {
		return err
	}
	defer os.RemoveAll(r.dir)
	var jobs []job
	for _, p := range packages {
		jobs = append(jobs, p.jobs(o)...)
		r.outcomes[p] = &outcome{results: map[string]result{}}
	}

	timed("compiling and linking", func() { err = errors.Join(r.compile(jobs, false), r.compile(jobs, true)) })
	if err != nil {
		return err
	}
	timed("tests in virtual time", func() { r.runAll(jobs, virtualTime, runtime.NumCPU(), func() {}) })
	timed("tests in real time", func() { r.runAll(jobs, realTime, 2*runtime.NumCPU(), testhelp.AwaitIdleProcessors) })
	printSlowest(r.outcomes)
	printUsage(r.outcomes)
	printLeftOut(packages, r.outcomes)
	return errors.Join(r.errs...)
}

func timed(what string, work func()) {
	begin := time.Now()
	work()
	fmt.Printf("%6.0fs  %s\n", time.Since(begin).Seconds(), what)
}

// compile makes the binaries of the jobs with the race detector, or of those without. `go test -c` refuses packages of
// the same name, so `go test` runs a command that copies each binary.
func (r *runner) compile(jobs []job, race bool) error {
	var packages []string
	for _, j := range jobs {
		if j.race == race && !slices.Contains(packages, j.pkg.ImportPath) {
			packages = append(packages, j.pkg.ImportPath)
		}
	}
	if len(packages) == 0 {
		return nil
	}
	const keep = `sh -c 'mkdir -p "$BINARIES$PWD" && cp "$0" "$BINARIES$PWD"'`
	cmd := exec.Command("go", "test", "-count=1", "-vet=off", "-exec", keep, fmt.Sprint("-race=", race))
	cmd.Args = append(cmd.Args, packages...)
	cmd.Env = append(os.Environ(), "BINARIES="+r.binaries(race), "GOGC=400") // fewer collections save an eighth of the time
	if race {
		cmd.Env = append(cmd.Env, "CGO_ENABLED=1")
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%sthe tests cannot be compiled: %w", out, err)
	}
	return nil
}

func (r *runner) binaries(race bool) string { return filepath.Join(r.dir, fmt.Sprint("race-", race)) }

// runAll runs the jobs of a kind. It calls await before it starts each job.
func (r *runner) runAll(jobs []job, k kind, atOnce int, await func()) {
	var running sync.WaitGroup
	slots := make(chan struct{}, atOnce)
	for _, j := range jobs {
		if j.kind != k {
			continue
		}
		slots <- struct{}{}
		await()
		running.Go(func() {
			r.run(j)
			<-slots
		})
	}
	running.Wait()
}

func (r *runner) run(j job) {
	begin := time.Now()
	cmd := r.command(j)
	events := &binaryRun{folder: j.pkg.folder(), results: map[string]result{}}
	for _, test := range j.tests {
		events.results[test] = result{} // so that the report names a test that never begins
	}
	err := events.follow(cmd)

	r.mu.Lock()
	defer r.mu.Unlock()
	o := r.outcomes[j.pkg]
	maps.Copy(o.results, events.results)
	o.wall += time.Since(begin)
	if cmd.ProcessState != nil { // Its time includes the children for which it has waited.
		o.processor += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	}
	if err != nil {
		fmt.Printf("%sFAIL\t%s\n", events.text(), j.pkg.ImportPath)
		r.errs = append(r.errs, fmt.Errorf("%s has failed in %s time: %w", j.pkg.folder(), j.kind, err))
		return
	}
	fmt.Printf("ok  \t%s\t%.1fs\n", j.pkg.ImportPath, time.Since(begin).Seconds())
}

func (r *runner) command(j job) *exec.Cmd {
	binary := filepath.Join(r.binaries(j.race), j.pkg.Dir, filepath.Base(j.pkg.Dir)+".test")
	selection := "-test.run=^(" + strings.Join(j.tests, "|") + ")$"
	// After the timeout, Go prints the tests that still run, with their stacks. On a busy machine, the tests of test/e2e
	// wait for idle processors for up to two hours in all, and without -full for most of an hour.
	size, timeout := "short", "-test.timeout=1h"
	if r.full {
		size, timeout = "all", "-test.timeout=4h"
	}
	cmd := exec.Command("go", "tool", "test2json", "-t", binary, "-test.v=test2json", "-test.paniconexit0", timeout, selection)
	if j.oneThread {
		cmd.Args = append(cmd.Args, "-test.cpu=1")
	}
	cmd.Dir, cmd.Stderr = j.pkg.Dir, os.Stderr
	const noPauseAtExit = "GORACE=atexit_sleep_ms=0" // the race detector would add a second to each process
	cmd.Env = append(cmd.Environ(), "ROTA_TESTS="+size, testhelp.RunnerVariable+"=yes", noPauseAtExit)
	return cmd
}
