package size

import (
	"flag"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"text/tabwriter"
	"time"
)

var sizes = flag.String("services", "100", "how many services to measure with, such as 1000,10000,100000")

// measurement is one line of the table.
type measurement struct {
	name string
	run  func(*node) string
}

var measurements = []measurement{
	{"first start, until an answer", (*node).firstStart},
	{"all checked, and at rest", (*node).waitForVerdicts},
	{"resident at rest", (*node).residentAtRest},
	{"processor at rest", (*node).atRest},
	{"one override", cost(override)},
	{"one registration", cost(registration)},
	{"reload, one line edited", cost(editedLine)},
	{"explain one name", cost(explanation)},
	{"99 % of the answers, during overrides", delay(override)},
	{"the same, during registrations", delay(registration)},
	{"the same, during reloads", delay(editedLine)},
	{"100 endpoints of the list", func(n *node) string { return n.get("/api/v1/endpoints?limit=100") }},
	{"metrics", func(n *node) string { return n.get("/metrics") }},
	{"resident after all this", (*node).resident},
	{"reload, all lines edited", (*node).reloadAll},
	{"restart, until an answer", (*node).restart},
	{"the same, until the API answers", (*node).waitForAPI},
	{"resident after the restart", (*node).residentAfterRestart},
	{"resident while all endpoints fail, at most", func(n *node) string { n.stop(); return outage(n.b, n.services) }},
}

// BenchmarkSize prints one table. It runs only once, whatever b.N is, and never fails because rota is slow.
func BenchmarkSize(b *testing.B) {
	var columns []string
	results := make([][]string, len(measurements))
	for _, text := range strings.Split(*sizes, ",") {
		services, err := strconv.Atoi(text)
		if err != nil || services < 10 {
			b.Fatalf("-services: %q is not a number from 10 on", text)
		}
		columns = append(columns, text)
		n := newNode(b, services, "{type: tcp, port: 9, accept_refused: true, interval: 24h}")
		for i, m := range measurements {
			results[i] = append(results[i], m.run(n))
			fmt.Fprintf(os.Stderr, "%s services: %s: %s\n", text, m.name, results[i][len(results[i])-1])
		}
		n.stop()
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
