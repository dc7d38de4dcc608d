// Run runs the tests for test/all, each as its marks of the package testhelp say. Then it lists the slowest tests, the processor time of each package, and
// what was left out.
//
//	go run ./test/run [-full] [PACKAGE…]
//
// All tests of a package start in one pass: without the race detector, or with -full under it. A test that needs another pass says so and is started again
// there. A line "//rota:norace REASON" in a test file lets its package start without the detector with -full, too. A line "//rota:split REASON"
// divides the tests of a package between several processes with one thread each.
package main

import (
	"flag"
	"fmt"
	"os"
)

func main() {
	full := flag.Bool("full", false, "also run the tests that are marked Full, and use the race detector by default")
	times := flag.String("measure", "", "for go test -exec: run the arguments, and append their processor time to this `file`")
	flag.Parse()

	patterns := flag.Args()
	if len(patterns) == 0 {
		// Those that wait longest begin first, so that none is left alone at the end.
		patterns = []string{
			"./test/e2e", "./test/docs", "./test/nodes", "./internal/node", "./internal/probe", "./internal/cluster",
			"./cmd/rota", "./...",
		}
	}
	var err error
	if *times != "" {
		err = measure(*times, flag.Args())
	} else {
		err = runTests(patterns, *full)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
