//go:build linux

package clients

import (
	"cmp"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	logs = flag.Bool("logs", false, "print when each failed request ended, in seconds after the event")
	full = flag.Bool("full", false, "measure all cases, for four minutes; else three for a moment and without Java, to see that everything runs")
)

var (
	refuses    = event{"refuses", func(_ *lab, x *testCase) { x.mainServer.Kill() }}
	answers503 = event{"answers 503", func(l *lab, x *testCase) { l.write(x.main, "") }}
	silent     = event{"is silent", func(l *lab, x *testCase) {
		l.Run(l.t, fmt.Sprintf("table ip silence {\nchain arriving { type filter hook input priority 0; ip daddr %s drop; ip saddr %[1]s drop; }\n}\n", x.main), "nft", "-f", "-")
	}}
)

func allCases() (cases []*testCase) {
	add := func(e event, all ...settings) {
		for _, s := range all {
			cases = append(cases, &testCase{event: e, settings: s})
		}
	}
	add(deploy, ageLimit|shortTTL)
	add(deployWithoutSleep, ageLimit|shortTTL)
	add(answers503, 0, shortTTL, ageLimit, ageLimit|shortTTL, ageLimit|bothServe|shortTTL)
	add(refuses, 0, bothServe, bothServe|oneAnswer, ageLimit|shortTTL)
	add(silent, 0, bothServe, ageLimit|shortTTL, ageLimit|bothServe|shortTTL)
	return cases
}

// String returns the numbers that the guide gives to the settings.
func (s settings) String() string {
	var names []string
	for i, name := range []string{"1", "2", "3", "`answers: 1`"} {
		if s&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return cmp.Or(strings.Join(names, ", "), "none")
}

// BenchmarkClients prints the table of docs/guides/clients.md.
func BenchmarkClients(b *testing.B) {
	for range b.N {
		cases, clients := []*testCase{{event: answers503, settings: ageLimit}, {event: refuses}, {event: silent}}, usualClients(b)
		ttl, length := time.Duration(0), time.Second
		if *full {
			cases, clients = allCases(), slices.Insert(clients, 2, javaClient(b))
			ttl, length = 30*time.Second, 2*time.Minute // more than a failover, the TTL and libcurl's cache together
		}
		l := newLab(b, cases, namesPerCase, clients, 5*time.Second)
		l.spread(clients[:1], ttl, 1)
		l.spread(clients[1:], 2*ttl, 3)
		l.run(length)
		if *logs {
			l.printFailures()
		}
		if b.Failed() { // a case whose outage did not happen would show no loss
			return
		}
		l.report()
		for _, x := range cases {
			if _, lasts := clients[0].loss(x); lasts && *full {
				b.Errorf("%s, with %v: new connections still fail", x.event.name, x.settings)
			}
		}
	}
}

// namesPerCase is a prime. So beginnings that are spread evenly over a minute are also spread evenly over periods of 30, 10 and 5 seconds.
const namesPerCase = 7

// spread lets clients begin with one name after the other, so that their caches end at different times. The first client does so for the
// resolver's cache. Another step gives another order of the names: else the cache of a client could always end together with the resolver's.
func (l *lab) spread(clients []*client, over time.Duration, step int) {
	for i := range namesPerCase {
		for _, c := range clients {
			c.begin(l.cases, i*step%namesPerCase)
		}
		time.Sleep(over / namesPerCase)
	}
}

func (l *lab) printFailures() {
	for _, x := range l.cases {
		for _, c := range l.clients {
			for _, name := range x.names {
				var times []float64
				for _, r := range c.requestsFor(name) {
					if r.failed {
						times = append(times, r.ended.Sub(l.began).Seconds())
					}
				}
				fmt.Printf("%s (%v): %s: %s: %.1f\n", x.event.name, x.settings, c.name, name, times)
			}
		}
	}
}

func (l *lab) report() {
	row := func(first, second any, cell func(*client) string) {
		fmt.Printf("| %v | %v |", first, second)
		for _, c := range l.clients {
			fmt.Printf(" %s |", cell(c))
		}
		fmt.Println()
	}
	row("main server", "steps", func(c *client) string { return c.name })
	fmt.Println(strings.Repeat("|---", 2+len(l.clients)) + "|")
	for _, x := range l.cases {
		row(x.event.name, x.settings, func(c *client) string { return figure(c.loss(x)) })
	}
}

// figure is 0 only if no request has failed.
func figure(mean time.Duration, lasts bool) string {
	switch {
	case lasts:
		return "∞"
	case mean == 0:
		return "0"
	}
	return fmt.Sprintf("%.0f", max(1, mean.Seconds()))
}
