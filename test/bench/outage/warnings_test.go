//go:build linux

package outage

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"
)

var (
	randomOutages = flag.Int("random", 50, "with -full: how many random outages BenchmarkWarnings adds")
	seed          = flag.Uint64("seed", 1, "of these")
)

// lastsFor is the time after which clients that are still lost count as lost for good: the slowest failover and the TTL, and a reserve.
const lastsFor = 75 * time.Second

// checkedOutage is an outage with the check of its services.
type checkedOutage struct {
	outage
	check string
}

// BenchmarkWarnings shows that rota warns of each outage in which clients stay lost: before it by `rota test`, and during it by `rota status`.
func BenchmarkWarnings(b *testing.B) {
	var all []checkedOutage
	for _, t := range tables {
		for _, o := range t.outages {
			all = append(all, checkedOutage{o, t.check})
		}
	}
	for i := range *randomOutages {
		all = append(all, randomOutage(rand.New(rand.NewPCG(*seed, uint64(i))), i))
	}
	if all = slices.DeleteFunc(all, func(o checkedOutage) bool { return !regexp.MustCompile(*only).MatchString(o.name) }); !*full {
		all = all[len(all)-1:]
	}
	binary := rotaBinary(b)
	for batch := range slices.Chunk(all, 23) {
		var missed []string
		b.Run("batch", func(b *testing.B) { missed = judgeWarnings(b, binary, batch) })
		for _, text := range missed { // after the servers have ended, or they would print their logs
			b.Error(text)
		}
	}
}

// randomOutage returns one failure of a random installation. The first host, and the first site, are those that fail.
func randomOutage(r *rand.Rand, number int) checkedOutage {
	o := outage{bind: r.IntN(2) == 0, noUplinkCheck: r.IntN(2) == 0}
	o.nodes = oneOf(r, []string{ams}, []string{lon}, []string{ams, fra}, []string{ams, ams, fra}, []string{ams, fra, lon})
	o.bindAt, o.bindOnHost, o.nodeOnHost = oneOf(r, ams, fra, lon), r.IntN(3) == 0, o.nodes[0] == ams && r.IntN(2) == 0
	first, second := group{hosts: 1, site: ams}, group{hosts: r.IntN(3), site: ams}
	other := group{hosts: 1 + r.IntN(2), site: fra, standby: r.IntN(2) == 0}
	failure := oneOf(r, "a host is silent", "a host is silent", "a host refuses", "a host answers 503", "the site refuses", "the site answers 503",
		"the site is silent", "the site is silent", "the site loses its uplink", "a node stops")
	switch failure {
	case "a host is silent":
		first.fate = losesPower
	case "a host refuses":
		first.fate = dies
	case "a host answers 503":
		first.fate = answers503
	case "the site refuses":
		first.fate, second.fate = dies, dies
	case "the site answers 503":
		first.fate, second.fate = answers503, answers503
	case "the site is silent":
		o.loss = power
	case "the site loses its uplink":
		o.loss = uplink
	case "a node stops":
		o.nodeStops = true
	}
	o.services = []service{{1, []group{first, second, other}}}
	check, dns := oneOf(r, "http", "http", "http", "tcp", "icmp"), "own name server"
	if o.bind {
		if dns = "BIND at " + o.bindAt; o.bindOnHost {
			dns = "BIND on the host"
		}
	}
	o.name = fmt.Sprintf("%d: %s; %s, nodes %v, %s", number, failure, check, o.nodes, dns)
	if o.nodeOnHost {
		o.name += ", a node on the host"
	}
	return checkedOutage{o, check}
}

func oneOf[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

// warnings is what rota has said about one outage.
type warnings struct {
	lost      bool
	findings  []string // kinds
	testFails bool
	nagios    []int // exit codes of the nodes that run
}

func judgeWarnings(b *testing.B, binary string, outages []checkedOutage) (missed []string) {
	labs, said := make([]*lab, len(outages)), make([]warnings, len(outages))
	for i := range outages {
		labs[i] = newLab(b, binary, &outages[i].outage, outages[i].check)
		labs[i].startUnbound(&labs[i].rota)
	}
	for i, l := range labs {
		l.prepare()
		said[i].findings, said[i].testFails = l.findings(), l.testFails()
	}
	var all sync.WaitGroup
	for i, l := range labs {
		l.staysLost() // fills the cache
		l.fail()
		l.verifyHosts()
		all.Go(func() {
			time.Sleep(lastsFor)
			said[i].lost, said[i].nagios = l.staysLost(), l.nagios()
			l.clients.Wait()
		})
	}
	all.Wait()
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	defer w.Flush()
	fmt.Fprint(w, "\noutage\tlost\tfindings\ttest fails\tNagios\n")
	for i, l := range labs {
		x := said[i]
		fmt.Fprintf(w, "%s\t%t\t%s\t%t\t%v\n", l.name, x.lost, strings.Join(x.findings, " "), x.testFails, x.nagios)
		if x.lost && (len(x.findings) == 0 || !x.testFails || slices.Contains(x.nagios, 0) && !l.checksAreBlind()) {
			missed = append(missed, fmt.Sprintf("%s: %+v", l.name, x))
		}
	}
	return missed
}

// checksAreBlind reports whether the checks pass at hosts that do not serve. Then no running node can know.
func (l *lab) checksAreBlind() bool {
	fate := l.services[0].groups[0].fate
	return fate == answers503 && l.check != "http" || fate == dies && l.check == "icmp"
}

// staysLost reports whether the resolver gives some clients no address that serves, three times in a row. As in BenchmarkOutages, names that have no host
// left do not count.
func (l *lab) staysLost() bool {
	return slices.ContainsFunc(l.pools, func(p pool) bool {
		serving := l.addresses(p, l.serves)
		for range 3 {
			if len(serving) == 0 || sharesOf(l.rota.resolvers[0].ask(p.names[0]), serving).lost == 0 {
				return false
			}
			if !l.began.IsZero() {
				time.Sleep(3 * time.Second)
			}
		}
		return true
	})
}

// exitCode runs a command for a node, and returns what it prints, too.
func (l *lab) exitCode(node int, args ...string) (int, string) {
	out, err := l.command(node, args...)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode(), out
	} else if err != nil {
		l.b.Errorf("%s: %v", l.name, err)
	}
	return 0, out
}

func (l *lab) nodeSites(format string) string {
	var nodes []string
	for i, site := range l.nodes {
		nodes = append(nodes, fmt.Sprintf(format, i, site))
	}
	return strings.Join(nodes, ",")
}

// findings returns the kinds that `rota test` finds, if they are about a lasting loss after one failure.
func (l *lab) findings() (kinds []string) {
	_, out := l.exitCode(0, "test", "--nodes", l.nodeSites("n%d=%s"), "--pairs", "0", "-o", "json")
	var report struct{ Findings []struct{ Kind string } }
	if err := json.Unmarshal([]byte(out), &report); err != nil {
		l.b.Fatalf("%s: %v: %s", l.name, err, out)
	}
	for _, f := range report.Findings {
		if !slices.Contains(append(kinds, "overload", "long-ttl", "unsupported"), f.Kind) && (f.Kind != "no-server" || l.nodeStops) {
			kinds = append(kinds, f.Kind)
		}
	}
	return kinds
}

// testFails reports whether a test fails that has the outage as a person would write it.
func (l *lab) testFails() bool {
	steps := []string{map[loss]string{power: "down site:ams", powerAndRoute: "down site:ams", uplink: "lose-uplink site:ams"}[l.loss]}
	if l.nodeStops {
		steps = append(steps, "down node:n0")
	}
	var names []string
	for _, p := range l.pools {
		if len(l.addresses(p, l.serves)) > 0 {
			names = append(names, p.names...)
		}
		for _, h := range p.hosts {
			if verb := map[fate]string{dies: "refuse", failsCheck: "fail-check", answers503: "error", losesPower: "down"}[h.fate]; verb != "" {
				steps = append(steps, fmt.Sprint(verb, " ", h.address))
			}
			if h.drained {
				steps = slices.Insert(steps, 0, fmt.Sprint("drain ", h.address))
			}
		}
	}
	if len(names) == 0 {
		return false
	}
	text := fmt.Sprintf("nodes: {%s}\ntests:\n- name: outage\n  steps:\n", l.nodeSites(" n%d: %s"))
	for _, step := range slices.DeleteFunc(steps, func(s string) bool { return s == "" }) {
		text += fmt.Sprintf("  - 0s: %q\n", step)
	}
	l.write(l.nodeDirs[0], "test.yaml", text+fmt.Sprintf("  - 0s: {expect: [%s], max_lost: 0%%, within: %.0fs}\n", strings.Join(names, ", "), lastsFor.Seconds()))
	code, _ := l.exitCode(0, "test", "test.yaml")
	if code != 0 && code != 3 {
		_, err := l.command(0, "test", "test.yaml")
		l.b.Errorf("%s: %v", l.name, err)
	}
	return code == 3
}

// nagios returns the exit code of the plugin on each node that runs.
func (l *lab) nagios() (codes []int) {
	for i, site := range l.nodes {
		if (l.reached(site) || l.loss == uplink) && (i > 0 || !l.losesFirstNode()) {
			code, _ := l.exitCode(i, "status", "--nagios")
			codes = append(codes, code)
		}
	}
	return codes
}
