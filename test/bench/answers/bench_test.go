//go:build linux

package answers

import (
	"bytes"
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/rota-dns/rota/internal/util/humanize"
)

var (
	full     = flag.Bool("full", false, "measure 100 and 100,000 names for minutes; else a few names for a moment, to see that everything runs")
	only     = flag.String("only", "", "names of the servers to measure, separated by commas, such as rota,gdnsd")
	sizes    = flag.String("names", "100,100000", "numbers of names")
	measure  = flag.Duration("measure", time.Second, "time for each server, in each round")
	priority = flag.Bool("priority", false, "run all with the highest priority, so that other programs disturb them less (as root)")
	rate     = flag.Int("rate", 20_000, "queries a second of the second measurement")
	busy     = flag.Int("busy", 0, "so many other processes compute all the time")
	threads  = flag.Int("threads", 1, "processors of the servers; with more than one, the load generator shares them")
	tcp      = flag.Bool("tcp", true, "also measure TCP")
	rounds   = flag.Int("rounds", 5, "rounds of a comparison")
)

// result is the outcome of one server, from several rounds.
type result struct {
	rate, cost, busy99, calm99 []float64
	pipelined, connected       []float64 // cost of an answer by TCP
	lost, wrong                int
}

// BenchmarkBeside compares the name servers: at rest, and while verdicts change rota's answers.
func BenchmarkBeside(b *testing.B) {
	changes := []int{0, 1000}
	if !*full {
		changes = changes[1:]
	}
	for range b.N {
		for _, names := range namesToMeasure(b) {
			for _, verdicts := range changes {
				(&machine{b: b, verdicts: verdicts}).compare(names, *measure)
			}
		}
	}
}

// namesToMeasure returns the numbers of names. Without -full it also makes the measurement short.
func namesToMeasure(b *testing.B) (all []int) {
	if !*full {
		*sizes, *rounds, *measure = "100", 1, 200*time.Millisecond
	}
	for text := range strings.SplitSeq(*sizes, ",") {
		names, err := strconv.Atoi(text)
		if err != nil {
			b.Fatal(err)
		}
		all = append(all, names)
	}
	return all
}

// compare measures all servers by turns, because the speed of a shared machine changes.
func (m *machine) compare(names int, measure time.Duration) {
	b, verdicts := m.b, m.verdicts
	processors, last := "0", fmt.Sprint(runtime.NumCPU()-1)
	if *threads > 1 {
		processors = fmt.Sprintf("0-%d", *threads-1)
		last = processors
	}
	for range *busy {
		c := exec.Command("sh", "-c", "while :; do :; done")
		c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		if err := c.Start(); err != nil {
			b.Fatal(err)
		}
		defer c.Wait()
		defer c.Process.Kill()
	}
	results := map[string]*result{}
	servers := map[string]*server{}
	for _, k := range kinds {
		if *only != "" && !slices.Contains(strings.Split(*only, ","), k.name) {
			continue
		}
		if *full && verdicts > 0 && !slices.Contains([]string{"rota", "gdnsd", "Knot"}, k.name) { // the targets for this case name no others
			continue
		}
		if m.byPlace() && k.name != "rota" && k.name != "gdnsd" {
			continue
		}
		if s := m.start(k, names, *threads, processors); s != nil {
			servers[k.name], results[k.name] = s, &result{}
		}
	}
	what := "names"
	if m.byPlace() {
		what = "names by place"
		m.checkPlaces(servers)
	}
	for range *rounds {
		for _, k := range kinds {
			s, r := servers[k.name], results[k.name]
			if s == nil {
				continue
			}
			cost := func(transport string) (outcome, float64) {
				before := s.used(b)
				o := m.load(job{Address: s.address, Names: names, For: measure, Transport: transport}, last)
				return o, float64((s.used(b) - before).Microseconds()) / float64(o.Answers)
			}
			if k.name != "(echo)" && *tcp && (verdicts == 0 || !*full) {
				if k.name != "CoreDNS" { // some versions reset a connection after 128 queries
					_, c := cost("tcp")
					r.pipelined = append(r.pipelined, c)
				}
				_, c := cost("new")
				r.connected = append(r.connected, c)
			}
			o, c := cost("")
			r.rate = append(r.rate, float64(o.Answers)/measure.Seconds())
			r.cost = append(r.cost, c)
			r.busy99 = append(r.busy99, float64(o.P99.Microseconds()))
			r.lost, r.wrong = r.lost+o.Lost, r.wrong+o.Wrong
			o = m.load(job{Address: s.address, Names: names, For: measure, Rate: *rate}, last)
			r.calm99 = append(r.calm99, float64(o.P99.Microseconds()))
			r.lost, r.wrong = r.lost+o.Lost, r.wrong+o.Wrong
		}
	}
	for _, s := range servers {
		s.end()
	}
	var text bytes.Buffer
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "%d %s, %s, %d verdicts a second at rota\tanswers/s\tµs of a processor\tp99 µs\tp99 µs at %d/s\tµs by TCP\tµs with a new connection\tlost\twrong\n", names, what, humanize.Count(*threads, "processor"), verdicts, *rate)
	for _, k := range kinds {
		if r := results[k.name]; r != nil {
			fmt.Fprintf(w, "%s\t%.0f\t%.2f\t%.0f\t%.0f\t%.2f\t%.1f\t%d\t%d\n", k.name, median(r.rate), median(r.cost), median(r.busy99), median(r.calm99), median(r.pipelined), median(r.connected), r.lost, r.wrong)
		}
	}
	w.Flush()
	fmt.Print("\n" + text.String())
}

func median(x []float64) float64 {
	if len(x) == 0 {
		return 0
	}
	slices.SortFunc(x, cmp.Compare[float64])
	return x[len(x)/2]
}

// load runs the generator in a process of its own.
func (m *machine) load(j job, processors string) outcome {
	m.b.Helper()
	j.Subnets, j.Addresses = m.byPlace(), m.addresses()
	text, err := json.Marshal(j)
	if err != nil {
		m.b.Fatal(err)
	}
	c := bind(m.own("load", setup{}), processors)
	c.Stdin = bytes.NewReader(text)
	said, err := c.Output()
	if err != nil {
		m.b.Fatalf("load generator: %v\n%s", err, said)
	}
	var o outcome
	if err := json.Unmarshal(said, &o); err != nil || o.Error != "" {
		m.b.Fatalf("load generator: %v %s", err, o.Error)
	}
	return o
}
