package sim

import (
	"context"
	"fmt"
	"math/bits"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// The promises of contributing/promises.md.
const (
	// decisionTime is how long a dead address may be in answers while a majority could decide, and how long a node may
	// be outdated, or without a majority, before it reports that.
	decisionTime = 15 * time.Second

	// reportDelay is how long a node relies on the last answer of another one. It notices only then that the other one
	// has stopped.
	reportDelay = 5 * time.Second

	checkInterval = 997 * time.Millisecond // time between two checks
)

// memberView is the state of a member at one check.
type memberView struct {
	*member
	on      machine
	begun   time.Time
	state   *state.State
	healthy bool // it reports that it is healthy
	well    bool // its disk works
	fails   bool // its disk is faulty, and the node can know it
}

// promiseChecker stores since when each condition holds.
type promiseChecker struct {
	w      *simulation
	known  []knownEvent      // events, with the time when the first node had them
	able   map[int]time.Time // bit sets of members that could decide, with the start time
	unable time.Time         // since when no majority can decide; zero: one can
	told   [9]time.Time      // for each member, when it last reported a problem or received such a report
}

type knownEvent struct {
	index uint64
	at    time.Time
}

// watch checks all nodes until ctx ends.
func (w *simulation) watch(ctx context.Context) {
	tick := time.NewTicker(checkInterval)
	defer tick.Stop()
	k := &promiseChecker{w: w, able: map[int]time.Time{}}
	for {
		select {
		case <-tick.C:
			k.checkAll(time.Now())
		case <-ctx.Done():
			return
		}
	}
}

func (k *promiseChecker) checkAll(now time.Time) {
	var all []memberView
	for _, m := range k.w.all() {
		m.mu.Lock()
		n, d := m.node, m.disk
		x := memberView{member: m, on: m.machine, begun: m.begun}
		m.mu.Unlock()
		if n != nil {
			x.state, x.well, x.fails = n.State(), d.healthy(), d.knownBad()
			x.healthy = n.Status().Healthy
			all = append(all, x)
		}
	}
	k.checkBehind(now, all)
	all = slices.DeleteFunc(all, func(x memberView) bool { return x.member != k.w.nodes[x.i] })
	k.checkUndecided(now, all)
	k.checkDeadAddresses(now, all)
}

// checkBehind checks that an outdated node reports it.
func (k *promiseChecker) checkBehind(now time.Time, all []memberView) {
	for _, x := range all {
		if i := x.state.Index(); len(k.known) == 0 || i > k.known[len(k.known)-1].index {
			k.known = append(k.known, knownEvent{i, now})
		}
	}
	for len(k.known) > 1 && now.Sub(k.known[1].at) > decisionTime {
		k.known = k.known[1:]
	}
	old := k.known[0]
	if now.Sub(old.at) <= decisionTime {
		return
	}
	for _, x := range all {
		if x.state.Index() < old.index && (x.healthy || k.w.flaw == hidesOutdated) && now.Sub(x.begun) > decisionTime && k.w.net.Link(x.on.address, x.on.address) != Broken {
			k.w.violated("%s answers as of event %d, while others have known event %d for %v, and says that all is well",
				x.on.address, x.state.Index(), old.index, now.Sub(old.at))
		}
	}
}

// checkUndecided checks that without a majority every node reports it, or reaches one that does.
func (k *promiseChecker) checkUndecided(now time.Time, all []memberView) {
	for _, x := range all {
		asks := false
		for _, y := range all {
			reaches := k.w.net.Link(x.on.address, y.on.address) != Broken
			asks = asks || reaches && x.i != y.i
			if !y.healthy && reaches && k.w.flaw != hidesNoMajority {
				k.told[x.i] = now
			}
		}
		if !asks { // a leader without a majority may still call it, but that call does not contain the problem
			k.told[x.i] = now
		}
	}
	for _, l := range all {
		keep := 0
		for _, x := range all {
			if !l.fails && !x.fails && k.w.net.Link(l.on.address, x.on.address) != Broken { // it receives calls of that node
				keep++
			}
		}
		if keep > len(k.w.nodes)/2 {
			k.unable = time.Time{}
			return
		}
	}
	if k.unable.IsZero() {
		k.unable = now
	}
	if now.Sub(k.unable) <= decisionTime {
		return
	}
	for _, x := range all {
		says := now.Sub(x.begun) <= decisionTime || k.w.net.Link(x.on.address, x.on.address) == Broken || now.Sub(k.told[x.i]) <= reportDelay
		if !says {
			k.w.violated("nobody could decide for %v, and %s says that all is well", now.Sub(k.unable), x.on.address)
		}
	}
}

// checkDeadAddresses checks the answers while a majority with honest vantages is connected: dead and drained addresses
// are removed in time. A node that still returns one, because its disk was full, must report that it is outdated.
func (k *promiseChecker) checkDeadAddresses(now time.Time, all []memberView) {
	w, wrong := k.w, ""
	defer func() {
		if wrong != "" {
			w.violated("%s", wrong)
		}
	}()
	w.mu.Lock()
	defer w.mu.Unlock()
	for set := range 1 << len(w.nodes) {
		if bits.OnesCount(uint(set)) != len(w.nodes)/2+1 {
			continue
		}
		var in []memberView
		for _, x := range all {
			if set>>x.i&1 == 1 && x.well && x.on.skew == 0 && !x.eyes.lying() {
				in = append(in, x)
			}
		}
		well := len(in) == len(w.nodes)/2+1 && !w.changing && !w.held
		for _, x := range in {
			for _, y := range in {
				well = well && w.net.Link(x.on.address, y.on.address) == Good
			}
			if x.begun.After(k.able[set]) {
				delete(k.able, set)
			}
		}
		if !well {
			delete(k.able, set)
			continue
		}
		if k.able[set].IsZero() {
			k.able[set] = now
		}
		if now.Sub(k.able[set]) <= decisionTime {
			continue
		}
		for id, is := range w.truth {
			if is == rota.Up || now.Sub(w.changedAt[id]) <= decisionTime {
				continue
			}
			decided := slices.ContainsFunc(all, func(x memberView) bool { return x.state.Verdict(id).Status != rota.Up })
			for _, x := range in {
				if x.state.Verdict(id).Status == rota.Up && (!decided || x.healthy) {
					wrong = fmt.Sprintf("%s answers %s, which is %v for %v, while a majority could decide for %v",
						x.on.address, id, is, now.Sub(w.changedAt[id]), now.Sub(k.able[set]))
				}
			}
		}
	}
}

func (e *testVantage) lying() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.lies
}
