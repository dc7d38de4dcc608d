package scenario_test

import (
	"flag"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

var full = flag.Bool("full", false, "try 2,000 addresses in each outage and with each number of nodes, and 10,000 random outages")

// outage is a story, with what must be true in it besides the measure.
type outage struct {
	name      string
	fixedSize bool // it does not use setting.size
	play      func(w *world)
}

// mainAndStandby has nine tenths of the addresses at the main site.
func mainAndStandby(w *world) (main, standby []*host) {
	main, standby = w.hosts(w.size*9/10, "ams", 1), w.hosts(w.size/10, "fra", 2)
	w.names(1, main, standby)
	return main, standby
}

// twoActive has three fifths of the addresses at the larger site.
func twoActive(w *world) (larger, smaller []*host) {
	larger, smaller = w.hosts(w.size*3/5, "ams", 1), w.hosts(w.size*2/5, "fra", 1)
	w.names(1, larger, smaller)
	return larger, smaller
}

func onePool(w *world) []*host {
	pool := w.hosts(w.size, "", 1)
	w.names(1, pool)
	return pool
}

// loss is a layout with a fault of some of its hosts. Several stories are told with each.
type loss struct {
	name      string
	fixedSize bool
	fault     fault
	build     func(w *world) (hit, right []*host)
}

var losses = []loss{
	{"one host of four", true, dead, func(w *world) (hit, right []*host) {
		pool := w.hosts(4, "", 1)
		w.names(1, pool)
		return pool[:1], pool[1:]
	}},
	{"the main site", false, dead, mainAndStandby},
	{"the larger of two active sites", false, dead, twoActive},
	{"the database of the larger of two active sites", false, failing, twoActive},
	{"the hosts of another service, and one of two here", false, dead, func(w *world) (hit, right []*host) {
		here, other := w.hosts(2, "", 1), w.hosts(w.size*3/2, "", 1)
		w.names(1, here)
		w.names(1, other)
		w.measured = w.measured[:1]
		return append(other, here[0]), here[1:]
	}},
	{"one of three hosts that carry 20 names", true, dead, func(w *world) (hit, right []*host) {
		pool := w.hosts(3, "", 1)
		w.names(20, pool)
		return pool[:1], pool[1:]
	}},
	{"one of two sites that carry 20 names", true, dead, func(w *world) (hit, right []*host) {
		for i := range 20 {
			ams, fra := w.hosts(1, "ams", 1), w.hosts(1, "fra", 1)
			if hit = append(hit, ams...); i == 0 {
				right = fra
			}
			w.names(1, ams, fra)
		}
		return hit, right
	}},
	{"the check of all hosts", false, checkBroken, func(w *world) (hit, right []*host) {
		pool := onePool(w)
		return pool, pool
	}},
	{"the check of all hosts and their standby", false, checkBroken, func(w *world) (hit, right []*host) {
		main, standby := mainAndStandby(w)
		return slices.Concat(main, standby), main
	}},
}

// stories are told with each loss.
var stories = []struct {
	name string
	play func(w *world, f fault, hit, right []*host)
}{
	{"fails", func(w *world, f fault, hit, right []*host) {
		w.start()
		w.set(f, hit...)
		w.wait(90 * time.Second)
		w.expectOnly(right)
		if f == checkBroken {
			w.expectSums(0, map[bool]float64{true: 10, false: noticeTime.Seconds()}[len(hit) == len(right)])
		}
		w.set(healthy, hit...)
	}},
	{"fails, and rota restarts", func(w *world, f fault, hit, right []*host) {
		w.start()
		w.set(f, hit...)
		w.wait(time.Duration(w.seed%3) * 6 * time.Second)
		w.restart()
		w.wait(45 * time.Second)
		w.expectOnly(right)
		w.restart()
		w.wait(45 * time.Second)
		w.expectOnly(right)
	}},
	{"has failed before the first start", func(w *world, f fault, hit, right []*host) {
		for _, h := range hit {
			h.fault = f
		}
		w.boot()
		w.change(func() {})
		w.wait(noticeTime)
		w.beginMeasuring()
		w.expectOnly(right)
	}},
	{"fails during a freeze", func(w *world, f fault, hit, right []*host) {
		w.start()
		w.order(state.Event{Kind: state.EventFreeze, Actor: "operator", Reason: "work"})
		w.excuse = func() bool { return true }
		w.set(f, hit...)
		w.wait(2 * time.Minute)
		w.expectNoChange()
		w.order(state.Event{Kind: state.EventThaw})
		w.excuse = nil
		w.wait(2 * time.Second)
		w.expectOnly(right)
	}},
	{"fails while a third site is drained", func(w *world, f fault, hit, right []*host) {
		third := w.hosts(len(hit), "nyc", 1)
		for _, s := range w.services {
			s.hosts = append(s.hosts, third...)
		}
		w.start()
		w.drain(true, third)
		w.wait(time.Minute)
		if f == checkBroken {
			hit = slices.Concat(hit, third)
		}
		w.set(f, hit...)
		w.wait(time.Minute)
		w.expectOnly(right)
	}},
}

func (w *world) restart() {
	w.restartAll()
	w.allowElection()
}

// allowElection lets the time to notice begin again, after an election.
func (w *world) allowElection() {
	for _, d := range w.dns {
		w.allowLoss(d, w.sharesAt(d).lost, noticeTime+3*time.Second)
	}
}

var outages = []outage{
	{"the main site dies with the leader", false, func(w *world) { mainSiteDiesWith(w, "v1") }},
	{"the main site dies with another node", false, func(w *world) { mainSiteDiesWith(w, "v2") }},
	{"the main site dies host by host", false, func(w *world) { diesHostByHost(w, mainAndStandby) }},
	{"the larger of two active sites dies host by host", false, func(w *world) { diesHostByHost(w, twoActive) }},
	{"a site with nine tenths of the active hosts dies host by host", false, func(w *world) {
		diesHostByHost(w, func(w *world) (larger, smaller []*host) {
			larger, smaller = w.hosts(w.size*9/10, "ams", 1), w.hosts(w.size/10, "fra", 1)
			w.names(1, larger, smaller)
			return larger, smaller
		})
	}},
	{"a bad deploy reaches half of a pool and is rolled back", false, func(w *world) {
		pool := onePool(w)
		bad := pool[:len(pool)/2]
		w.start()
		w.oneByOne(failing, 100*time.Second, bad)
		w.wait(noticeTime)
		w.expectOnly(pool[len(bad):])
		w.oneByOne(healthy, 50*time.Second, bad)
	}},
	{"a bad deploy reaches a whole pool and is rolled back", false, func(w *world) {
		pool := onePool(w)
		w.start()
		w.excuse = w.looksLikeBrokenCheck
		w.oneByOne(failing, 100*time.Second, pool)
		w.oneByOne(healthy, 50*time.Second, pool)
	}},
	{"one vantage is cut from all hosts, then from the nodes", false, func(w *world) {
		main, _ := mainAndStandby(w)
		w.start()
		w.silent = true
		w.change(func() { w.blind["v1"] = true })
		w.wait(2 * time.Minute)
		w.partition("v1")
		w.wait(2 * time.Minute)
		w.expectOnly(main)
		if len(w.vantages) > 1 { // alone, it needs vantage.uplink to know
			w.expectNoChange()
		}
	}},
	{"all vantages lose their uplink", false, func(w *world) { loseUplink(w) }},
	{"all vantages lose their uplink, and check it", false, func(w *world) {
		w.uplink = true
		loseUplink(w)
		w.wait(time.Minute)
		w.expectNoChange()
	}},
	{"a firewall shuts out the checks host by host", false, func(w *world) { shutOutHostByHost(w, false) }},
	{"a firewall shuts out the checks host by host, with fail_open_below", false, func(w *world) { shutOutHostByHost(w, true) }},
	{"a file loses nine tenths of its endpoints", true, func(w *world) {
		pool := w.hosts(40, "", 1)
		w.names(2, pool)
		w.start()
		w.edit(func() {
			for _, h := range pool[4:] {
				h.removed = true
			}
		})
		w.wait(time.Minute)
		for _, d := range w.dns[1:3] {
			left := len(w.answer(d, w.services[0].Name, rota.TypeA)) + len(w.answer(d, w.services[1].Name, rota.TypeA))
			if left != 56 || len(w.run.Held(d.publisher)) == 0 {
				w.failf("%s has %d of 80 records, want 70 %%, and the rest held", d.publisher, left)
			}
		}
	}},
	{"a broken check fails one host of each of 40 pools, with a written max_change", true, func(w *world) {
		var hit []*host
		for range 40 {
			pool := w.hosts(2, "ams", 1)
			w.names(1, pool).Safety.MaxChangeSet = true // The default limit does not count removals by health checks.
			hit = append(hit, pool[0])
		}
		w.start()
		w.excuse = func() bool { return hit[0].fault != healthy }
		w.set(checkBroken, hit...)
		w.wait(time.Minute)
		for _, d := range w.dns[1:3] {
			if held := len(w.run.Held(d.publisher)); held != 16 {
				w.failf("%s holds %d of 40 removals, want those beyond 30 %% of 80 records", d.publisher, held)
			}
		}
		w.set(healthy, hit...)
	}},
	{"an edit replaces all addresses by dead ones", false, func(w *world) { replaceAll(w, rota.OnAllDownKeep) }},
	{"an edit replaces all addresses by dead ones, with none", true, func(w *world) { replaceAll(w, rota.OnAllDownNone) }},
	{"an edit replaces all addresses by dead ones, with a fallback", true, func(w *world) { replaceAll(w, rota.OnAllDownFallback) }},
	{"the main site returns cold", false, returnsCold},
	{"the main site flaps", false, func(w *world) { flaps(w, mainAndStandby) }},
	{"the larger of two active sites flaps", false, func(w *world) { flaps(w, twoActive) }},
	{"IPv6 fails, then an IPv4 host: keep", false, func(w *world) { ipv6ThenOneHost(w, rota.OnAllDownKeep) }},
	{"IPv6 fails, then an IPv4 host: all", false, func(w *world) { ipv6ThenOneHost(w, rota.OnAllDownAll) }},
	{"IPv6 fails, then an IPv4 host: fallback", false, func(w *world) { ipv6ThenOneHost(w, rota.OnAllDownFallback) }},
	{"IPv6 fails, then an IPv4 host: none", false, func(w *world) { ipv6ThenOneHost(w, rota.OnAllDownNone) }},
	{"the primary of three dies, and for some seconds there is none", true, func(w *world) {
		db := primaryOfThree(w)
		w.set(dead, db[0])
		w.wait(15 * time.Second)
		w.set(healthy, db[1])
		w.wait(noticeTime)
		w.expectOnly(db[1:2])
	}},
	{"for some seconds there are two primaries of three", true, func(w *world) {
		db := primaryOfThree(w)
		w.excuse = func() bool { return db[0].serves() && db[2].serves() }
		w.set(healthy, db[2])
		w.wait(30 * time.Second)
		w.expectNoChange()
		w.set(failing, db[0])
		w.wait(noticeTime)
		w.expectOnly(db[2:])
	}},
	{"the main site dies while the standby is drained", false, func(w *world) {
		main, standby := mainAndStandby(w)
		w.start()
		w.drain(true, standby)
		w.set(dead, main...)
		w.wait(noticeTime)
		w.expectOnly(standby)
	}},
	{"half of a pool dies while the other half is drained", false, func(w *world) {
		pool := onePool(w)
		drained := pool[len(pool)/2:]
		w.start()
		w.drain(true, drained)
		w.set(dead, pool[:len(pool)/2]...)
		w.wait(noticeTime)
		w.expectOnly(drained)
	}},
	{"two hosts of four die while one is drained", true, func(w *world) {
		pool := w.hosts(4, "", 1)
		w.names(1, pool)
		w.start()
		w.drain(true, pool[3:])
		w.set(dead, pool[:2]...)
		w.wait(noticeTime)
		w.expectOnly(pool[2:3])
	}},
	{"the standby is overloaded", false, func(w *world) { overload(w, mainAndStandby) }},
	{"the smaller of two active sites is overloaded", false, func(w *world) { overload(w, twoActive) }},
	{"a standby without a site is overloaded", true, func(w *world) {
		overload(w, func(w *world) (main, standby []*host) {
			main, standby = w.hosts(2, "", 1), w.hosts(1, map[bool]string{true: "fra"}[w.placed], 2)
			w.names(1, main, standby)
			return main, standby
		})
	}},
	{"with manual failback the main site waits for a person", false, manualFailback},
}

// shutOutHostByHost lets the hosts look dead one by one. By default the last host gets all clients for a moment, but a
// written fail_open_below keeps half of the hosts.
func shutOutHostByHost(w *world, isWritten bool) {
	pool := onePool(w)
	w.services[0].Safety.FailOpenBelowSet = isWritten
	w.start()
	w.always = func() {
		if n := len(w.own()); n == 0 || isWritten && 2*n < len(pool) {
			w.failf("only %d of %d hosts are left", n, len(pool))
		}
	}
	w.excuse = func() bool { return pool[len(pool)-1].fault == healthy } // a host that cannot be reached looks dead
	w.oneByOne(filtered, time.Duration(min(len(pool), 20))*10*time.Second, pool)
	w.wait(noticeTime)
	w.expectOnly(pool)
}

func mainSiteDiesWith(w *world, node string) {
	main, standby := mainAndStandby(w)
	w.start()
	w.set(dead, main...)
	if w.nodes > 1 {
		w.stop(node, true)
	}
	w.wait(90 * time.Second)
	w.expectOnly(standby)
}

func diesHostByHost(w *world, build func(*world) (hit, right []*host)) {
	hit, right := build(w)
	w.start()
	share := float64(len(hit)) / float64(len(w.own()))
	w.always = func() {
		if lost := w.dns[0].now.lost; lost > share+1e-9 {
			w.failf("%.0f %% are lost, more than if all had died at once", 100*lost)
		}
	}
	w.oneByOne(dead, 2*time.Minute, hit)
	w.wait(noticeTime)
	w.expectOnly(right)
	// Those that are left get the clients of those that have gone, so each failure costs more than its part of the first share.
	w.expectSums(2*share*noticeTime.Seconds(), math.Inf(1))
}

// looksLikeBrokenCheck reports whether most hosts of a name have failed without an explanation.
func (w *world) looksLikeBrokenCheck() bool {
	w.sharesAt(w.dns[0])
	return slices.ContainsFunc(w.measured, func(s *service) bool { return !s.believable || len(s.right) == 0 })
}

func loseUplink(w *world) {
	main, _ := mainAndStandby(w)
	w.start()
	w.silent = true
	for _, blind := range []bool{true, false} {
		w.change(func() {
			for _, v := range w.vantages {
				w.blind[v.Name] = blind
			}
		})
		w.expectMissing(w.returnTime())
		w.wait(3 * time.Minute)
		w.expectOnly(main)
	}
}

func withOnAllDown(s *service, what rota.OnAllDown) {
	if s.Safety.OnAllDown = what; what == rota.OnAllDownFallback {
		s.Safety.Fallback = "sorry.example.net."
	}
}

func replaceAll(w *world, what rota.OnAllDown) {
	old, next := w.hosts(min(w.size, 200), "", 1), w.hosts(min(w.size, 200), "", 1)
	for _, h := range next {
		h.removed, h.fault = true, dead
	}
	withOnAllDown(w.names(1, old, next), what)
	w.start()
	w.edit(func() {
		for _, h := range slices.Concat(old, next) {
			h.removed = !h.removed
		}
	})
	w.wait(2 * time.Minute)
	w.expectNoChange()
	// While the first new hosts are up, the others look like a broken check.
	w.excuse = func() bool { return true }
	w.set(healthy, next...)
	w.wait(noticeTime)
	w.expectOnly(next)
}

func returnsCold(w *world) {
	main, _ := mainAndStandby(w)
	w.services[0].Policy.SlowStart = 5 * time.Minute
	w.start()
	w.set(dead, main...)
	w.wait(2 * time.Minute)
	w.set(healthy, main...)
	w.expectMissing(6 * time.Minute) // if another DNS has no room for all, the standby has some of it meanwhile
	last, parts := 0.0, map[float64]bool{}
	for range 5*60 + 20 {
		w.wait(time.Second)
		all, ofMain, most := 0.0, 0.0, 0.0
		for _, rr := range w.run.State().RecordsFor(w.services[0].Name, rota.DefaultPlace).Of(rota.TypeA).RRs {
			a, weight := rr.Address, float64(rr.Weight)
			if all += weight; w.byAddress[a].Priority == 1 {
				ofMain, most = ofMain+weight, max(most, weight)
			}
		}
		if ofMain/all < last-0.001 || most/all > 1.001/float64(len(main)) {
			w.failf("the main site gets %.3f after %.3f, and one of its %d hosts %.4f", ofMain/all, last, len(main), most/all)
		}
		last, parts[math.Floor(10*ofMain/all+0.01)] = ofMain/all, true
	}
	if len(parts) < 10 {
		w.failf("the share of the main site had only %d steps", len(parts))
	}
	w.expectOnly(main)
}

func flaps(w *world, build func(*world) (hit, right []*host)) {
	hit, right := build(w)
	w.start()
	for minute := range 8 {
		if minute == 4 {
			w.beginMeasuring()
		}
		w.set(dead, hit...)
		w.wait(30 * time.Second)
		w.set(healthy, hit...)
		w.wait(30 * time.Second)
	}
	w.expectNoChange()
	w.expectOnly(right)
}

// overload lets the checks of the remaining hosts time out again and again, from the time when resolvers have sent all clients there.
func overload(w *world, build func(*world) (hit, right []*host)) {
	hit, right := build(w)
	w.start()
	w.set(dead, hit...)
	w.wait(30 * time.Second)
	w.excuse = func() bool { return true } // hosts whose checks fail may be missing
	w.always = func() {
		for _, d := range w.dns {
			if d.now.lost > 0 {
				w.failAt(d, "%s sends clients back to the dead hosts", d)
			}
		}
	}
	for range 5 {
		w.set(filtered, right...)
		w.wait(30 * time.Second)
		w.set(healthy, right...)
		w.wait(20 * time.Second)
	}
	w.excuse = nil
}

func ipv6ThenOneHost(w *world, what rota.OnAllDown) {
	four := w.hosts(max(w.size/2, 2), "", 1)
	six := w.withIPv6(four)
	withOnAllDown(w.names(1, four, six), what)
	w.start()
	w.set(dead, six...)
	w.wait(time.Minute)
	w.set(dead, four[0])
	w.wait(noticeTime)
	w.expectOnly(four[1:])
}

func primaryOfThree(w *world) []*host {
	db := w.hosts(3, "", 1)
	db[1].fault, db[2].fault = failing, failing
	w.names(1, db).Policy.ExpectUp = 1
	w.start()
	w.expectOnly(db[:1])
	w.always = func() {
		if n := len(w.own()); n != 1 {
			w.failf("%d addresses are answered", n)
		}
	}
	return db
}

func manualFailback(w *world) {
	main, standby := mainAndStandby(w)
	name := w.services[0].Name
	w.services[0].Policy.Failback = rota.FailbackManual
	w.start()
	w.drain(true, main) // a drain sets no hold
	w.drain(false, main)
	w.wait(5 * time.Second)
	w.expectOnly(main)
	w.excuse = func() bool { return true } // the main site is missing on purpose
	failOver := func() {
		w.set(dead, main...)
		w.wait(time.Minute)
		w.set(healthy, main...)
		w.restartAll()
		w.wait(3 * time.Minute)
		w.expectOnly(standby)
		if !w.run.State().Selection(name).AwaitsFailback() {
			w.failf("it does not say that it waits for a person")
		}
	}
	failOver()
	w.order(state.Event{Kind: state.EventFailback, Failback: []rota.Name{name}})
	w.wait(2 * time.Second)
	w.expectOnly(main)
	failOver()
	w.set(dead, standby...)
	w.wait(noticeTime)
	w.expectOnly(main)
	w.set(healthy, standby...)
	w.excuse = nil
}

func allOutages() []outage {
	var all []outage
	for _, l := range losses {
		for _, s := range stories {
			all = append(all, outage{l.name + " " + s.name, l.fixedSize, func(w *world) {
				hit, right := l.build(w)
				s.play(w, l.fault, hit, right)
			}})
		}
	}
	return slices.Concat(all, outages, outagesOfRota)
}

// settings returns all that an outage is tried with.
func settings(o outage) (all []setting) {
	for _, vantages := range [][2]int{{1, 0}, {2, 0}, {3, 0}, {5, 0}, {1, 2}} {
		for _, size := range []int{20, 2, 2000} {
			for _, silent := range []bool{false, true} {
				if o.fixedSize && size != 20 || size == 2000 && !*full && (!testhelp.FullRun() || vantages[0] != 3 || silent || !strings.HasSuffix(o.name, " fails")) {
					continue
				}
				all = append(all, setting{nodes: vantages[0], agents: vantages[1], size: size, silent: silent, seed: uint64(7*len(all) + len(o.name))})
			}
		}
	}
	return all
}

func (w *world) report() string {
	story := w.story
	if len(story) > 40 {
		story = append(story[:20:20], story[len(story)-20:]...)
	}
	return fmt.Sprintf("%v, seed %d: %s\n%s", w.setting, w.seed, w.failure, strings.Join(story, "\n"))
}

// Each outage is measured in rota's own name server, in a DNS that takes an update at once, and at a provider that takes a second.
func TestOutages(t *testing.T) {
	testhelp.Long(t)
	for _, o := range allOutages() {
		t.Run(o.name, func(t *testing.T) {
			t.Parallel()
			for _, s := range settings(o) {
				w := newWorld(s)
				o.play(w)
				if w.finish(); w.failure != "" {
					t.Fatal(w.report())
				}
			}
		})
	}
}

// The measure notices services that are configured against a promise.
func TestOutagesFindBrokenRules(t *testing.T) {
	all := allOutages()
	for name, spoil := range map[string]func(*rota.Service){
		"the larger of two active sites fails":       func(v *rota.Service) { v.Safety.OnAllDown, v.Safety.FailOpenBelow = rota.OnAllDownKeep, 1 },
		"one of two sites that carry 20 names fails": func(v *rota.Service) { v.Safety.MaxChangeSet = true },
		"the check of all hosts fails":               func(v *rota.Service) { v.Safety.OnAllDown = rota.OnAllDownNone },
		"the main site flaps":                        func(v *rota.Service) { v.Safety.MinHold = 0 },
		"the main site returns cold":                 func(v *rota.Service) { v.Policy.Failback = rota.FailbackManual },
		"the main site dies with most nodes":         func(v *rota.Service) { v.Policy.WithoutLeader = rota.WithoutLeaderKeep },
	} {
		w := newWorld(setting{nodes: 3, size: 20, spoil: spoil})
		all[slices.IndexFunc(all, func(o outage) bool { return o.name == name })].play(w)
		if w.finish(); w.failure == "" {
			t.Errorf("%s: within the measure", name)
		}
	}
}
