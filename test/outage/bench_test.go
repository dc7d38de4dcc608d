package outage

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"
)

var (
	full = flag.Bool("full", false, "measure all outages, for three minutes; else two for a moment, to see that everything runs")
	logs = flag.Bool("logs", false, "print how the answers changed, and what the nodes logged meanwhile")
)

// outage is a row of the table.
type outage struct {
	name     string
	nodes    int
	bind     bool // rota writes to BIND by RFC 2136, instead of answering itself
	services []service
	allowed  float64 // seconds: the share of clients that the outage hits at first, times 19 s
}

// service is one or several names with the same hosts.
type service struct {
	names  int
	groups []group
}

// group is some hosts that are alike.
type group struct {
	hosts   int
	site    string
	standby bool
	fate    fate
}

// fate is what happens to a host in the outage.
type fate int

const (
	lives      fate = iota
	dies            // it refuses all connections
	failsCheck      // it refuses the connections of the check, and serves clients on another port
)

var outages = []outage{
	{name: "one host of four", nodes: 3, allowed: 5, services: []service{
		{1, []group{{hosts: 1, fate: dies}, {hosts: 3}}},
	}},
	{name: "the main site, 18 hosts; 2 stand by", nodes: 1, allowed: 19, services: []service{
		{1, []group{{hosts: 18, site: "ams", fate: dies}, {hosts: 2, site: "fra", standby: true}}},
	}},
	{name: "the main site, 27 hosts; 3 stand by", nodes: 3, allowed: 19, services: []service{
		{1, []group{{hosts: 27, site: "ams", fate: dies}, {hosts: 3, site: "fra", standby: true}}},
	}},
	{name: "the larger of two active sites, 12 of 20", nodes: 3, allowed: 11, services: []service{
		{1, []group{{hosts: 12, site: "ams", fate: dies}, {hosts: 8, site: "fra"}}},
	}},
	{name: "another service's 30 hosts, and one of two here", nodes: 3, allowed: 10, services: []service{
		{1, []group{{hosts: 30, fate: dies}}},
		{1, []group{{hosts: 1, fate: dies}, {hosts: 1}}},
	}},
	{name: "one of three hosts that carry 20 names, in BIND", nodes: 1, bind: true, allowed: 6, services: []service{
		{20, []group{{hosts: 1, fate: dies}, {hosts: 2}}},
	}},
	{name: "one of two sites that carry 20 names, in BIND", nodes: 1, bind: true, allowed: 10, services: []service{
		{20, []group{{hosts: 2, site: "ams", fate: dies}, {hosts: 2, site: "fra"}}},
	}},
	{name: "the check of all 8 hosts fails, and they serve (missing)", nodes: 3, allowed: 10, services: []service{
		{1, []group{{hosts: 8, fate: failsCheck}}},
	}},
}

// onlyChecksFail reports whether all hosts go on serving. Then no client can be lost, and missing seconds count instead.
func (o *outage) onlyChecksFail() bool {
	return !slices.ContainsFunc(o.services, func(s service) bool {
		return slices.ContainsFunc(s.groups, func(g group) bool { return g.fate == dies })
	})
}

// BenchmarkOutages runs the outages side by side, each with its own hosts, nodes and gdnsd.
func BenchmarkOutages(b *testing.B) {
	rows, calm, length := outages, 30*time.Second, 90*time.Second
	if !*full {
		rows, calm, length = []outage{outages[0], outages[5]}, 0, time.Second
	}
	binary := rotaBinary(b)
	for range b.N {
		var labs []*lab
		for i := range rows {
			labs = append(labs, newLab(b, binary, &rows[i], i))
		}
		for _, l := range labs {
			l.awaitHealth()
		}
		var all sync.WaitGroup
		for _, l := range labs {
			all.Go(func() {
				if *full { // an outage comes at any time between two probes
					time.Sleep(calm + rand.N(timing.Interval))
				}
				l.run(length)
			})
		}
		all.Wait()
		report(labs, length)
		if *full {
			judge(b, labs)
		}
	}
}

func sums(labs []*lab) (rota, gdnsd float64) {
	for _, l := range labs {
		rota, gdnsd = rota+l.seconds(l.rota), gdnsd+l.seconds(l.gdnsd)
	}
	return rota, gdnsd
}

func report(labs []*lab, length time.Duration) {
	if *logs {
		for _, l := range labs {
			fmt.Printf("\n== %s, at %s\nrota: %v\ngdnsd: %v\n%s", l.name, l.began.Format(time.RFC3339Nano), l.rota, l.gdnsd, l.logged())
		}
	}
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "\nlost seconds\tnodes\trota\tgdnsd\tallowed\twrong after %.0f s: rota\tgdnsd\n", length.Seconds())
	for _, l := range labs {
		fmt.Fprintf(w, "%s\t%d\t%.1f\t%.1f\t%.0f\t%.0f %%\t%.0f %%\n",
			l.name, l.nodes, l.seconds(l.rota), l.seconds(l.gdnsd), l.allowed, 100*l.rota.wrongAtEnd(), 100*l.gdnsd.wrongAtEnd())
	}
	rota, gdnsd := sums(labs)
	fmt.Fprintf(w, "sum\t\t%.1f\t%.1f\t%.1f\t\t\n", rota, gdnsd, gdnsd/3)
	w.Flush()
}

func judge(b *testing.B, labs []*lab) {
	var missed []string // one message, because a benchmark shows only its first lines
	for _, l := range labs {
		if got := l.seconds(l.rota); got > l.allowed || l.rota.wrongAtEnd() > 0 {
			missed = append(missed, fmt.Sprintf("%s: %.1f s of %.0f that are allowed, and %.0f %% wrong at the end: %v", l.name, got, l.allowed, 100*l.rota.wrongAtEnd(), l.rota))
		}
	}
	if rota, gdnsd := sums(labs); rota > gdnsd/3 {
		missed = append(missed, fmt.Sprintf("rota lost %.1f s in sum, which is more than a third of gdnsd's %.1f s", rota, gdnsd))
	}
	if len(missed) > 0 {
		b.Error(strings.Join(missed, "\n"))
	}
}
