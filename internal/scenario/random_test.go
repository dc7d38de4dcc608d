package scenario_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

var onlySeed = flag.Uint64("seed", 0, "try only the random outage with this seed")

// randomOutage is a world with a random layout, in which random things happen.
type randomOutage struct {
	*world
	random *rand.Rand
	sites  [][]*host
	all    []*host

	frozen     bool
	lastChange time.Time // of what probes find, other than by the broken check
	brokenAt   time.Time // since when the check of all hosts fails; zero: it does not
}

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func newRandomOutage(seed uint64) *randomOutage {
	r := rand.New(rand.NewPCG(seed, 1))
	o := &randomOutage{random: r}
	o.world = newWorld(setting{nodes: oneOf(r, 1, 2, 3, 3, 5), agents: oneOf(r, 0, 0, 2), silent: r.IntN(2) == 0, seed: seed})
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
	places := oneOf(r, 1, 2, 2, 3, 3)
	for i := range o.vantages {
		o.vantages[i].Site = three[i%places]
	}
	o.uplink = r.IntN(3) == 0
	o.size, o.excuse = len(o.all), o.nobodyCouldKnow
	return o
}

// nobodyCouldKnow has the cases that docs/reference/decisions.md names, and the freeze. It looks only at the truth. See also limitsOf.
func (o *randomOutage) nobodyCouldKnow() bool {
	hiddenChange := !o.brokenAt.IsZero() && o.lastChange.After(o.brokenAt.Add(-selection.TroubleGap-noticeTime))
	return o.frozen || hiddenChange || o.looksLikeBrokenCheck()
}

func (o *randomOutage) with(f fault, of []*host) []*host {
	return slices.DeleteFunc(slices.Clone(of), func(h *host) bool { return h.fault != f })
}

func (o *randomOutage) step() {
	r := o.random
	at := r.IntN(len(o.sites))
	site, vantage := o.sites[at], oneOf(r, o.vantages...).Name
	canOrder, kind := o.canOrder(), r.IntN(20)
	if kind <= 8 || kind == 11 || kind >= 14 || !o.brokenAt.IsZero() {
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
	case 2:
		o.set(oneOf(r, dead, failing), site...)
	case 3, 4: // with the nodes and agents that stand there
		o.set(dead, site...)
		o.stopSite(site[0].Site, true)
	case 5:
		o.oneByOne(dead, oneOf(r, 20*time.Second, 2*time.Minute), site)
	case 6:
		o.set(working, o.with(dead, site)...)
		o.stopSite(site[0].Site, false)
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
		o.setBlind(vantage, !o.blind[vantage])
	case 12:
		o.stop(vantage, !o.stopped[vantage] && r.IntN(2) == 0)
	case 13:
		if canOrder {
			o.order(state.Event{Kind: map[bool]state.EventKind{false: state.EventFreeze, true: state.EventThaw}[o.frozen], Actor: "operator", Reason: "work"})
			o.frozen = !o.frozen
		}
	case 14, 15:
		node := o.vantages[r.IntN(o.nodes)].Name
		o.fillDisk(node, !o.diskFull[node])
	default:
		switch {
		case o.cut != "" || len(o.apart) > 0:
			o.heal()
		case kind == 16 || site[0].Site == "":
			o.partition(vantage)
		default:
			o.cutSite(site[0].Site, r.IntN(2) == 0)
		}
	}
}

func (o *randomOutage) play() {
	o.start()
	for range 1 + o.random.IntN(7) {
		o.step()
		o.wait(oneOf(o.random, time.Second, 7*time.Second, 30*time.Second, 100*time.Second, 200*time.Second))
	}
	o.finish()
	// Whatever has happened: when all is mended, all is right again.
	if o.cut != "" || len(o.apart) > 0 {
		o.lastChange = o.run.Now()
		o.heal()
		o.wait(time.Minute)
	}
	for _, v := range o.vantages {
		if o.blind[v.Name] {
			o.setBlind(v.Name, false)
		}
		if o.diskFull[v.Name] {
			o.fillDisk(v.Name, false)
		}
		if o.stopped[v.Name] {
			o.stop(v.Name, false)
		}
	}
	o.brokenAt = time.Time{}
	o.set(healthy, slices.DeleteFunc(slices.Clone(o.all), func(h *host) bool { return h.fault == healthy })...)
	o.wait(5 * time.Second)
	if o.frozen {
		o.order(state.Event{Kind: state.EventThaw})
		o.frozen = false
	}
	if drained := slices.DeleteFunc(slices.Clone(o.all), func(h *host) bool { return !h.drained }); len(drained) > 0 {
		o.drain(false, drained)
	}
	o.finish()
	o.expectAgreement()
}

func TestRandomOutages(t *testing.T) {
	testhelp.Long(t)
	const parts = 4
	first, count := uint64(1), testhelp.Size[uint64](80, 400)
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
				o := newRandomOutage(seed)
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

func TestSeedDecidesScenario(t *testing.T) {
	a, b := newRandomOutage(3), newRandomOutage(3)
	a.play()
	b.play()
	if x, y := fmt.Sprint(a.run.State().Snapshot().Selections, a.run.State().Index()), fmt.Sprint(b.run.State().Snapshot().Selections, b.run.State().Index()); x != y {
		t.Errorf("two runs end differently:\n%s\n%s", x, y)
	}
}
