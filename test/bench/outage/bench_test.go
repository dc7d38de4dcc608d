//go:build linux

package outage

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"
)

var (
	full = flag.Bool("full", false, "measure all outages, for some minutes; else two for a moment, to see that everything runs")
	only = flag.String("only", "", "with -full: only the outages whose names match this regular expression")
	logs = flag.Bool("logs", false, "print how the answers changed, and what the nodes logged meanwhile")
)

// BenchmarkOutages runs the outages side by side, each in its own network.
func BenchmarkOutages(b *testing.B) {
	calm, length, resolvers := ttl+rand.N(timing.Interval), 90*time.Second, 5 // an outage comes at any time between two probes
	wanted, err := regexp.Compile(*only)
	if err != nil {
		b.Fatalf("-only: %v", err)
	}
	chosen := func(o outage) bool { return wanted.MatchString(o.name) }
	if !*full {
		calm, length, resolvers = 0, time.Second, 1
		chosen = func(o outage) bool { return o.name == ofHosts[5].name || o.name == ofSites[2].name }
	}
	var missed []string
	b.Cleanup(func() { // after the servers have ended, or they would print their logs
		if len(missed) > 0 {
			b.Error(strings.Join(missed, "\n"))
		}
	})
	binary, tables := rotaBinary(b), append(slices.Clone(tables), ofPairs, ofManyNames)
	for range b.N {
		byTable := make([][]*lab, len(tables))
		for i, t := range tables {
			for _, o := range t.outages {
				if chosen(o) {
					byTable[i] = append(byTable[i], newLab(b, binary, &o, t.check).startPeers(resolvers))
				}
			}
		}
		run(slices.Concat(byTable...), calm, length)
		for i, t := range tables {
			t.report(byTable[i])
			if *full {
				missed = append(missed, t.judge(byTable[i])...)
			}
		}
		if wrong := compareAvailability(slices.Concat(byTable...)); *full {
			missed = append(missed, wrong...)
			missed = append(missed, judgeMessages(slices.Concat(byTable...))...)
		}
	}
}

func run(labs []*lab, calm, length time.Duration) {
	for _, l := range labs {
		l.prepare()
	}
	for _, l := range labs {
		if l.line == lineFailedBefore {
			l.cutLine()
		}
		if l.line == lineWorks && l.interval == 0 {
			l.startClients(length)
		} else {
			l.startClients(2 * length) // beyond the first wait of a pair, and beyond three long intervals of gdnsd
		}
	}
	time.Sleep(calm)
	for _, l := range labs {
		l.fail()
	}
	for _, l := range labs {
		l.verifyHosts()
	}
	for _, l := range labs {
		l.clients.Wait()
	}
}

// figures are the lost seconds of a row, or of several.
type figures struct{ rota, gdnsd, rotaCached, gdnsdCached float64 }

func sum(labs ...*lab) (f figures) {
	for _, l := range labs {
		f.rota += l.seconds(l.reachedOf(l.rota)...)
		f.gdnsd += l.seconds(l.reachedOf(l.gdnsd)...)
		f.rotaCached += l.seconds(l.rota.resolvers...)
		f.gdnsdCached += l.seconds(l.gdnsd.resolvers...)
	}
	return f
}

func (t table) report(labs []*lab) {
	if len(labs) == 0 {
		return
	}
	if *logs {
		for _, l := range labs {
			fmt.Printf("\n== %s, at %s\n", l.name, l.began.Format(time.RFC3339Nano))
			for _, s := range slices.Concat(l.reachedOf(l.rota), l.rota.resolvers, l.reachedOf(l.gdnsd), l.gdnsd.resolvers) {
				fmt.Printf("%s: %v\n", s.name, s.samples)
			}
			fmt.Print(l.logged())
		}
	}
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "\nlost seconds: %s\tnodes\trota\tgdnsd\tallowed\tbehind Unbound: rota\tgdnsd\n", t.name)
	row := func(name string, nodes any, f figures, allowed float64) {
		fmt.Fprintf(w, "%s\t%v\t%.1f\t%.1f\t%.1f\t%.1f\t%.1f\n", name, nodes, f.rota, f.gdnsd, allowed, f.rotaCached, f.gdnsdCached)
	}
	for _, l := range labs {
		row(l.name, len(l.nodes), sum(l), l.allowed)
	}
	all := sum(labs...)
	if t.part > 0 {
		row("sum", "", all, t.part*all.gdnsd)
	}
	w.Flush()
}

// judge returns the bounds that rota has missed.
func (t table) judge(labs []*lab) (missed []string) {
	for _, l := range labs {
		missed = append(missed, l.judgeIncidents()...)
		for _, s := range l.reachedOf(l.rota) {
			if got := l.seconds(s); got > l.allowed || s.samples.wrongAtEnd() > 0 {
				missed = append(missed, fmt.Sprintf("%s: %s: %.1f s of %.1f that are allowed, and %.0f %% wrong at the end: %v", l.name, s.name, got, l.allowed, 100*s.samples.wrongAtEnd(), s.samples))
			}
		}
	}
	if all := sum(labs...); t.part > 0 && len(labs) == len(t.outages) && all.rota > t.part*all.gdnsd {
		missed = append(missed, fmt.Sprintf("rota lost %.1f s in sum, which is more than %.0f %% of gdnsd's %.1f s", all.rota, 100*t.part, all.gdnsd))
	}
	return missed
}
