package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

const slowestShown = 30

func printSlowest(outcomes map[*testPackage]*outcome) {
	seconds := map[string]float64{}
	for p, o := range outcomes {
		for name, r := range o.results {
			// Go's time for a test lacks its parallel subtests, so the slowest of them counts if it took longer.
			test, _, _ := strings.Cut(name, "/")
			if test = p.folder() + " " + test; r.action != "skip" {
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

func printUsage(outcomes map[*testPackage]*outcome) {
	fmt.Printf("\n== time of each package\n%7s %10s\n", "wall", "processor")
	costlier := func(a, b *testPackage) int { return cmp.Compare(outcomes[b].processor, outcomes[a].processor) }
	for _, p := range slices.SortedFunc(maps.Keys(outcomes), costlier) {
		fmt.Printf("%6.0fs %9.1fs  %s\n", outcomes[p].wall.Seconds(), outcomes[p].processor.Seconds(), p.folder())
	}
}

// printLeftOut names each test that neither passed nor failed, by reason and package.
func printLeftOut(packages []*testPackage, outcomes map[*testPackage]*outcome) {
	lines := map[string]string{}
	for _, p := range packages {
		for reason, tests := range leftOut(outcomes[p].results) {
			slices.Sort(tests)
			lines[reason] += fmt.Sprintf("\t%s: %s\n", p.folder(), strings.Join(tests, " "))
		}
	}
	fmt.Print("\n== left out\n")
	for _, reason := range slices.Sorted(maps.Keys(lines)) {
		fmt.Printf("%s\n%s", reason, lines[reason])
	}
}

func leftOut(results map[string]result) map[string][]string {
	tests := map[string][]string{}
	add := func(reason, test string) { tests[reason] = append(tests[reason], test) }
	for test, r := range results {
		switch {
		case r.action == "":
			add("no result: not compiled, or the test binary ended early", test)
		case r.onlyFull:
			add("only with --full", test)
		case r.action == "skip":
			add("skipped: "+cmp.Or(r.lastLog, "no reason is given"), test)
		}
	}
	return tests
}
