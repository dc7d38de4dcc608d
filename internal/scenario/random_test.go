package scenario_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

var onlySeed = flag.Uint64("seed", 0, "try only the random outage with this seed")

// randomOutage is a world with a random layout, in which random things happen.
type randomOutage struct {
	*world
	random *rand.Rand
	sites  [][]*host
	all    []*host

	stopped    map[string]bool // vantages
	frozen     bool
	lastChange time.Time // of what probes find, other than by the broken check
	brokenAt   time.Time // since when the check of all hosts fails; zero: it does not
}

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func newRandomOutage(seed uint64, format int) *randomOutage {
	r := rand.New(rand.NewPCG(seed, 1))
	o := &randomOutage{random: r, stopped: map[string]bool{}}
	o.world = newWorld(setting{nodes: oneOf(r, 1, 3, 3, 5), agents: oneOf(r, 0, 0, 2), silent: r.IntN(2) == 0, seed: seed, format: format})
	two, three := []string{"ams", "fra"}, []string{"ams", "fra", "nyc"}
	siteNames := oneOf(r, []string{""}, []string{"ams"}, two, two, two, three, three, three)
	pools := make([][]*host, oneOf(r, 1, 1, 1, 2, 5))
	for i, name := range siteNames {
		priority, size := uint16(1+r.IntN(i+1)), oneOf(r, 1, 1, 2, 3, 4, 8, 30/len(pools))
		var site []*host
		for p := range pools {
			hosts := o.hosts(size, name, priority)
			site, pools[p] = append(site, hosts...), append(pools[p], hosts...)
		}
		o.sites, o.all = append(o.sites, site), append(o.all, site...)
	}
	for _, pool := range pools {
		o.names(oneOf(r, 1, 1, 2, 10/len(pools)), pool)
	}
	o.size, o.excuse = len(o.all), o.nobodyCouldKnow
	return o
}

// nobodyCouldKnow has the cases that docs/start/decisions.md names, and the freeze. It looks only at the truth.
func (o *randomOutage) nobodyCouldKnow() bool {
	voting, nodes := 0, 0
	for _, v := range o.vantages {
		if !o.stopped[v.Name] && !o.blind[v.Name] {
			voting++
		}
		if !o.stopped[v.Name] && !v.Agent {
			nodes++
		}
	}
	noMajority := 2*voting <= len(o.vantages) || 2*nodes <= o.nodes
	hiddenChange := !o.brokenAt.IsZero() && o.lastChange.After(o.brokenAt.Add(-rota.TroubleGap-noticeTime))
	return o.frozen || noMajority || hiddenChange || o.looksLikeBrokenCheck()
}

func (o *randomOutage) with(f fault, of []*host) []*host {
	return slices.DeleteFunc(slices.Clone(of), func(h *host) bool { return h.fault != f })
}

// stop stops a vantage, or starts it again.
func (o *randomOutage) stop(name string, stopped bool) {
	o.tell("%s is stopped: %v", name, stopped)
	if o.stopped[name] = stopped; stopped {
		o.run.Stop(name)
	} else {
		o.run.Restart(name)
	}
	o.allowElection()
}

func (o *randomOutage) step() {
	r := o.random
	at := r.IntN(len(o.sites))
	site, vantage := o.sites[at], oneOf(r, o.vantages...).Name
	canOrder, kind := o.run.Leader() != "", r.IntN(14)
	if kind <= 8 || kind == 11 || !o.brokenAt.IsZero() {
		o.lastChange = o.run.Now()
		defer func() { o.lastChange = o.run.Now() }() // some steps take time
	}
	working := healthy
	if !o.brokenAt.IsZero() {
		working = checkBroken
	}
	switch kind {
	case 0, 1:
		o.set(oneOf(r, dead, dead, failing), oneOf(r, o.all...))
	case 2, 3:
		o.set(dead, site...)
	case 4: // with the nodes and agents that stand there
		o.set(dead, site...)
		for i, v := range o.vantages {
			if len(o.sites) > 1 && i%3 == at {
				o.stop(v.Name, true)
			}
		}
	case 5:
		o.oneByOne(dead, oneOf(r, 20*time.Second, 2*time.Minute), site)
	case 6:
		o.set(working, o.with(dead, site)...)
	case 7:
		o.oneByOne(working, 30*time.Second, slices.Concat(o.with(dead, o.all), o.with(failing, o.all)))
	case 8:
		if canOrder {
			o.drain(!site[0].drained, site)
		}
	case 9, 10:
		if o.brokenAt.IsZero() {
			o.brokenAt = o.run.Now()
			o.set(checkBroken, o.with(healthy, o.all)...)
		} else {
			o.set(healthy, o.with(checkBroken, o.all)...)
			o.brokenAt = time.Time{}
		}
	case 11:
		o.blind[vantage] = !o.blind[vantage]
		if o.blind[vantage] && len(o.vantages) == 1 { // all hosts seem to fail
			for _, h := range o.all {
				h.failures++
				o.mostFailures = max(o.mostFailures, h.failures)
			}
		}
		o.tell("%s reaches no host: %v", vantage, o.blind[vantage])
	case 12:
		o.stop(vantage, !o.stopped[vantage] && r.IntN(2) == 0)
	case 13:
		if canOrder {
			o.order(rota.Event{Kind: map[bool]rota.EventKind{false: rota.EventFreeze, true: rota.EventThaw}[o.frozen], Actor: "operator", Reason: "work"})
			o.frozen = !o.frozen
		}
	}
}

func (o *randomOutage) play() {
	o.start()
	for range 1 + o.random.IntN(5) {
		o.step()
		o.wait(oneOf(o.random, time.Second, 7*time.Second, 30*time.Second, 100*time.Second, 200*time.Second))
	}
	o.finish()
	// Whatever has happened: when all is mended, all is right again.
	clear(o.blind)
	for _, v := range o.vantages {
		if o.stopped[v.Name] {
			o.stop(v.Name, false)
		}
	}
	o.brokenAt = time.Time{}
	o.set(healthy, slices.DeleteFunc(slices.Clone(o.all), func(h *host) bool { return h.fault == healthy })...)
	o.wait(5 * time.Second)
	if o.frozen {
		o.order(rota.Event{Kind: rota.EventThaw})
		o.frozen = false
	}
	if drained := slices.DeleteFunc(slices.Clone(o.all), func(h *host) bool { return !h.drained }); len(drained) > 0 {
		o.drain(false, drained)
	}
	o.finish()
}

func TestRandomOutages(t *testing.T) {
	testhelp.Long(t)
	const parts = 4
	first, count := uint64(1), uint64(400)
	if *full {
		count = 10_000
	}
	if *onlySeed != 0 {
		first, count = *onlySeed, 1
	}
	for part := range min(parts, count) {
		t.Run(fmt.Sprint(part), func(t *testing.T) {
			t.Parallel()
			var watched, excused time.Duration
			failed := 0
			for seed := first + part; seed < first+count && failed < 3; seed += parts {
				o := newRandomOutage(seed, 0)
				if o.play(); o.failure != "" {
					t.Error(o.report())
					failed++
				}
				watched, excused = watched+o.watched, excused+o.excused
			}
			t.Logf("for %v of the %v in which a host served, nobody could know the truth, or a person had frozen the answers", excused, watched)
			if count > 1 && excused > watched/2 {
				t.Error("too little was measured")
			}
		})
	}
}

func TestRandomOutagesWithTheRulesOfFormat6(t *testing.T) {
	failed := 0
	for seed := range uint64(60) {
		o := newRandomOutage(seed+1, 6)
		if o.play(); o.failure != "" {
			failed++
		}
	}
	if t.Logf("%d of 60 are not within the measure", failed); failed < 5 {
		t.Error("the measure finds too little")
	}
}

func TestSeedDecidesScenario(t *testing.T) {
	a, b := newRandomOutage(3, 0), newRandomOutage(3, 0)
	a.play()
	b.play()
	if x, y := fmt.Sprint(a.run.State().Snapshot().Selections, a.run.State().Index()), fmt.Sprint(b.run.State().Snapshot().Selections, b.run.State().Index()); x != y {
		t.Errorf("two runs end differently:\n%s\n%s", x, y)
	}
}
