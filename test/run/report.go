package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

const slowestShown = 30

func printSlowest(packages []testPackage, results map[string]map[string]result) {
	seconds := map[string]float64{}
	for _, p := range packages {
		for name, r := range results[p.path] {
			// Go's time for a test lacks its parallel subtests, so the slowest of them counts if it took longer.
			test, _, _ := strings.Cut(name, "/")
			if test = p.folder + " " + test; r.action != "skip" {
				seconds[test] = max(seconds[test], r.seconds)
			}
		}
	}
	tests := slices.SortedFunc(maps.Keys(seconds), func(a, b string) int { return cmp.Compare(seconds[b], seconds[a]) })
	fmt.Print("\n== slowest tests\n")
	for _, test := range tests[:min(len(tests), slowestShown)] {
		fmt.Printf("%6.1fs  %s\n", seconds[test], test)
	}
}

// printUsage takes what the test binaries have not used of the total processor time for that of the compiler and the linker.
func printUsage(packages []testPackage, used map[string]usage, total time.Duration) {
	fmt.Printf("\n== time of each package\n%7s %10s\n", "wall", "processor")
	costlier := func(a, b testPackage) int { return cmp.Compare(used[b.dir].Processor, used[a.dir].Processor) }
	var tests time.Duration
	for _, p := range slices.SortedFunc(slices.Values(packages), costlier) {
		if u, ran := used[p.dir]; ran {
			tests += u.Processor
			fmt.Printf("%6.0fs %9.1fs  %s\n", u.Wall.Seconds(), u.Processor.Seconds(), p.folder)
		}
	}
	fmt.Printf("%17.1fs  all tests\n%17.1fs  compiling and linking\n", tests.Seconds(), (total - tests).Seconds())
}

// printLeftOut names each test that neither passed nor failed, by reason and package.
func printLeftOut(packages []testPackage, results map[string]map[string]result) {
	lines := map[string]string{}
	for _, p := range packages {
		for reason, tests := range leftOut(p, results[p.path]) {
			slices.Sort(tests)
			lines[reason] += fmt.Sprintf("\t%s: %s\n", p.folder, strings.Join(tests, " "))
		}
	}
	fmt.Print("\n== left out\n")
	for _, reason := range slices.Sorted(maps.Keys(lines)) {
		fmt.Printf("%s\n%s", reason, lines[reason])
	}
}

func leftOut(p testPackage, results map[string]result) map[string][]string {
	tests := map[string][]string{}
	add := func(reason, test string) { tests[reason] = append(tests[reason], test) }
	for _, test := range p.tests {
		if results[test].action == "" {
			add("no result: not compiled, or the test binary ended early", test)
		}
	}
	for test, r := range results {
		if r.onlyFull {
			add("only with --full", test)
		} else if r.action == "skip" {
			add("skipped: "+cmp.Or(r.lastLog, "no reason is given"), test)
		}
	}
	return tests
}
