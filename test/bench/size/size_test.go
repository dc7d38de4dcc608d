//go:build linux

package size

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/tabwriter"
	"time"
)

var (
	alone    = flag.String("services", "100", "how many services to measure one node with, such as 1000,10000,100000")
	together = flag.String("cluster", "20", "the same for three nodes")
	withBIND = flag.String("bind", "20", "the same for one node that publishes to BIND")
	beside   = flag.String("beside", "", "the absolute path of another rota, such as the last release, for a second column of each single node")
	only     = flag.String("only", "", "a regular expression for the lines to measure after the first start")
)

// setup is one column of the table.
type setup struct {
	services, nodes int
	bind            bool
	other           string // the path of another rota; empty: that of this checkout
}

func (s setup) String() string {
	switch {
	case s.other != "":
		return fmt.Sprintf("%d with %s", s.services, filepath.Base(s.other))
	case s.bind:
		return fmt.Sprintf("%d in BIND", s.services)
	case s.nodes > 1:
		return fmt.Sprintf("%d on %d nodes", s.services, s.nodes)
	}
	return strconv.Itoa(s.services)
}

// withSizes returns the setup for each number of services in a flag.
func (s setup) withSizes(b *testing.B, list string) (all []setup) {
	for text := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' }) {
		var err error
		if s.services, err = strconv.Atoi(text); err != nil || s.services < 10 {
			b.Fatalf("%q is not a number of services from 10 on", text)
		}
		all = append(all, s)
	}
	return all
}

// measurement is one line of the table.
type measurement struct {
	name string
	run  func(*node) string
}

// firstStart always runs, because the other measurements need a node that has checked all endpoints.
var firstStart = []measurement{
	{"first start, until an answer", (*node).firstStart},
	{"the same, until all are checked", (*node).waitForVerdicts},
}

var afterStart = []measurement{
	{"processor at rest", (*node).atRest},
	{"resident at rest", (*node).resident},
	{"status", cost(func(*node) []string { return []string{"status"} })},
	{"explain one name", cost(explanation)},
	{"100 endpoints of the list", func(n *node) string { return n.get("/api/v1/endpoints?limit=100") }},
	{"metrics", func(n *node) string { return n.get("/metrics") }},
	{"the overview page", page("/")},
	{"the page of a service", page("/services/" + name(1))},
	{"the page of all hosts", page("/hosts")},
	{"the page of a host", page("/hosts/" + address(1, 1))},
	{"one drain", cost(override)},
	{"one registration", cost(registration)},
	{"reload, one line edited", cost(editedLine)},
	{"99 % of the answers, during drains", delay(override)},
	{"the same, during reloads", delay(editedLine)},
	{"reload, all services edited", (*node).reloadAll},
	{"a site refuses connections, until it has left the answers", (*node).siteRefuses},
	{"a site answers 500, likewise", (*node).siteAnswers500},
	{"status during this outage", cost(func(*node) []string { return []string{"status"} })},
	{"status --nagios, likewise", cost(func(*node) []string { return []string{"status", "--nagios"} })},
	{"the overview page, likewise", page("/")},
	{"the page of a service, likewise", page("/services/" + name(1))},
	{"reload of all services, likewise", (*node).reloadAll},
	{"restart, until an answer", (*node).restart},
	{"the same, until the API answers", (*node).waitForAPI},
}

// page returns the median of several requests, because the probes make single requests vary.
func page(path string) func(*node) string {
	return func(n *node) string {
		results := map[time.Duration]string{}
		for range 5 {
			begun := time.Now()
			result := n.get(path)
			results[time.Since(begun)] = result
		}
		return results[slices.Sorted(maps.Keys(results))[len(results)/2]]
	}
}

// chosenSetups returns the columns that the flags ask for.
func chosenSetups(b *testing.B) []setup {
	all := setup{nodes: 1}.withSizes(b, *alone)
	if *beside != "" {
		all = append(all, setup{nodes: 1, other: *beside}.withSizes(b, *alone)...)
	}
	return slices.Concat(all, setup{nodes: 3}.withSizes(b, *together), setup{nodes: 1, bind: true}.withSizes(b, *withBIND))
}

// chosenMeasurements returns the lines that the flags ask for.
func chosenMeasurements(b *testing.B) []measurement {
	wanted, err := regexp.Compile(*only)
	if err != nil {
		b.Fatalf("-only: %v", err)
	}
	chosen := slices.Clone(firstStart)
	for _, m := range afterStart {
		if wanted.MatchString(m.name) {
			chosen = append(chosen, m)
		}
	}
	return chosen
}

// BenchmarkSize prints one table. It runs only once, whatever b.N is, and never fails because rota is slow.
func BenchmarkSize(b *testing.B) {
	var columns []string
	measurements := chosenMeasurements(b)
	results := make([][]string, len(measurements))
	for _, s := range chosenSetups(b) {
		columns = append(columns, s.String())
		l := newLab(b, s)
		for i, m := range measurements {
			results[i] = append(results[i], m.run(l.members[0]))
			fmt.Fprintf(os.Stderr, "%s: %s: %s\n", s, m.name, results[i][len(results[i])-1])
		}
		for _, n := range l.members {
			n.stop()
		}
		l.hosts.stop()
	}
	out := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintf(out, "\nservices\t%s\n", strings.Join(columns, "\t"))
	for i, m := range measurements {
		fmt.Fprintf(out, "%s\t%s\n", m.name, strings.Join(results[i], "\t"))
	}
	out.Flush()
}

// took formats a measured time and the processor time in it.
func took(wall, processor time.Duration) string {
	return fmt.Sprintf("%s (%s)", round(wall), round(processor))
}

// round leaves two or three digits, which is more than such figures repeat.
func round(d time.Duration) time.Duration {
	if d > time.Second {
		return d.Round(100 * time.Millisecond)
	}
	return d.Round(time.Millisecond)
}
