// Run runs the tests for test/all, each as its marks say; contributing/ci.md explains them. It first compiles all tests,
// then runs the tests in virtual time, and then the tests in real time, because busy processors make those fail.
// At the end it lists the slowest tests, the processor time of each package, and what was left out.
//
//	go run ./test/run [-full [-nightly]] [-only virtual|real] [PACKAGE…]
package main

import (
	"flag"
	"fmt"
	"os"
)

// options choose the tests of a run.
type options struct {
	full, nightly bool
	only          kind // empty: both kinds
}

func main() {
	var o options
	flag.BoolVar(&o.full, "full", false, "also run the tests that are marked Full, and use the race detector by default")
	flag.BoolVar(&o.nightly, "nightly", false, "also use the race detector for long simulations of whole nodes")
	only := flag.String("only", "", "run only the tests in `virtual` time, or only those in real time")
	flag.Parse()
	o.only = kind(*only)

	patterns := flag.Args()
	if len(patterns) == 0 {
		// Those that take longest begin first, so that none is left alone at the end.
		patterns = []string{
			"./test/e2e", "./test/docs", "./test/nodes", "./internal/node", "./internal/probe", "./internal/cluster",
			"./cmd/rota", "./...",
		}
	}
	if err := runTests(patterns, o); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
