package scenario_test

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
)

// The measure compares what clients get with what somebody would answer who knew the truth. It uses nothing that rota has decided.
//
// Lost is the share of clients that get an address which does not serve, while another one does. Missing is the share of the right answer that clients
// do not get. Both are summed over time, at every name server that clients reach. Clients take any address of an answer, because resolvers shuffle.

const (
	sampleEvery = 250 * time.Millisecond

	// An outage may cost its first share for interval + fall × fast_interval + timeout + 3 s, and nothing after that.
	noticeTime = 19 * time.Second

	// This is added if the nodes lose their leader or a disk.
	leaderLossTime = 6 * time.Second
)

// dns is one way in which clients get answers, with what they have lost there.
type dns struct {
	publisher     string
	node          string  // whose name server it is; empty: it has what the leader has committed
	lost, missing float64 // seconds
	allowed       float64 // lost seconds
	changes       int     // of the addresses of the first name

	lostUntil, missingUntil, excusedUntil time.Time

	limits   limits
	limitsAt int // value of world.truths

	now    shares
	seenAt [3]any // what now was computed from
	first  []netip.Addr
}

func (d *dns) String() string { return cmp.Or(d.node, d.publisher) }

type shares struct {
	lost, missing float64
	drained       bool // clients get a host that a person has drained, while another one serves
}

// stateOf returns the state behind the answers of a DNS.
func (w *world) stateOf(d *dns) *state.State {
	if d.node == "" {
		return w.run.State()
	}
	return cmp.Or(w.run.Answered(d.node), w.run.State())
}

// answer returns a weight for each address that clients get behind a resolver.
func (w *world) answer(d *dns, name rota.Name, t rota.Type) map[netip.Addr]float64 {
	out := map[netip.Addr]float64{}
	if d.publisher == rota.Embedded {
		st := w.stateOf(d)
		for _, s := range nameserver.Shares(st.Service(name), st.RecordsFor(name, rota.DefaultPlace), t) {
			out[s.Address] = s.Shuffled
		}
		return out
	}
	for _, text := range w.run.Published(d.publisher, rota.Key{Name: name, Type: t}).Data {
		out[netip.MustParseAddr(text)] = 1
	}
	return out
}

const wholeSite = 1 - 1e-9

// rightHosts returns the hosts that should answer for a name: those that serve, of the best priority at which half do. The failed hosts of a site do not count
// if they are more than this share of it. believable is false if no priority has half: from outside, that looks like a broken check.
func (s *service) rightHosts(serves func(*host) bool, siteDeadAbove float64) (right []*host, believable bool) {
	usable := slices.DeleteFunc(slices.Clone(s.hosts), func(h *host) bool { return h.drained || h.removed || !h.Address.Is4() })
	atSite, deadAtSite := map[string]float64{}, map[string]float64{}
	for _, h := range usable {
		if atSite[h.Site]++; !serves(h) && h.Site != "" {
			deadAtSite[h.Site]++
		}
	}
	for priority := uint16(1); priority <= 3; priority++ {
		var serving []*host
		count := 0
		for _, h := range usable {
			if h.Priority == priority && (serves(h) || deadAtSite[h.Site] <= siteDeadAbove*atSite[h.Site]) {
				if count++; serves(h) {
					serving = append(serving, h)
				}
			}
		}
		if len(serving) > 0 && (2*len(serving) >= count || s.Policy.ExpectUp > 0) {
			return serving, true
		}
		if right == nil {
			right = serving
		}
	}
	return right, len(right) == 0
}

// sharesAt returns the shares of this moment, as the mean of all names that are measured.
func (w *world) sharesAt(d *dns) shares {
	key := [3]any{w.stateOf(d), 0, w.truths}
	if d.publisher != rota.Embedded {
		key[0], key[1] = nil, w.run.Writes(d.publisher)
	}
	if key == d.seenAt {
		return d.now
	}
	if c := w.dns[0]; key == c.seenAt { // a node that answers from the committed state
		d.seenAt, d.now = key, c.now
		d.noteFirst(c.first)
		return d.now
	}
	d.seenAt, d.now = key, shares{}
	for i, s := range w.measured {
		got := w.answer(d, s.Name, rota.TypeA)
		if i == 0 {
			d.noteFirst(sortedAddresses(got))
		}
		if len(got) == 0 && w.measuring && s.Safety.OnAllDown != rota.OnAllDownNone && s.Safety.OnAllDown != rota.OnAllDownFallback {
			w.failf("%s: %s is empty", d, s.Name)
		}
		if s.rightAt != w.truths {
			// If most of a site is dead, but not all, both are right: to go on without it, and to use the standby.
			s.right, s.believable = s.rightHosts((*host).serves, wholeSite)
			s.alsoRight, _ = s.rightHosts((*host).serves, 0.5)
			s.rightAt = w.truths
		}
		if len(s.right) == 0 {
			continue
		}
		var all, lost float64
		for a, weight := range got {
			if all += weight; !w.byAddress[a].serves() {
				lost += weight
			}
			d.now.drained = d.now.drained || w.byAddress[a].drained
		}
		missing := func(right []*host) float64 {
			found, room := 0, len(right)
			for _, h := range right {
				if got[h.Address] > 0 {
					found++
				}
			}
			if d.publisher != rota.Embedded {
				room = min(room, rota.MaxAnswer)
			}
			return max(0, 1-float64(found)/float64(room))
		}
		if all == 0 {
			lost, all = 1, 1
		}
		d.now.lost += lost / all / float64(len(w.measured))
		d.now.missing += min(missing(s.right), missing(s.alsoRight)) / float64(len(w.measured))
	}
	return d.now
}

func (d *dns) noteFirst(addresses []netip.Addr) {
	if !slices.Equal(addresses, d.first) {
		d.first = addresses
		d.changes++
	}
}

func sortedAddresses(of map[netip.Addr]float64) (out []netip.Addr) {
	for a := range of {
		out = append(out, a)
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return out
}

// wait lets time pass, and measures.
func (w *world) wait(d time.Duration) {
	for ; d > 0; d -= sampleEvery {
		w.run.Advance(sampleEvery)
		excused := w.excuse != nil && w.excuse()
		for _, dns := range w.dns {
			w.sample(dns, excused)
		}
		if w.always != nil && w.measuring {
			w.always()
		}
	}
}

func (w *world) sample(d *dns, excused bool) {
	s, now, limits := w.sharesAt(d), w.run.Now(), w.limitsOf(d)
	if excused = excused || limits.cannotKnow; excused {
		d.excusedUntil = now.Add(rota.DefaultTiming().SlowInterval + w.timeToNotice()) // until a host that was down for long is probed
	}
	if excused || limits.missesHosts {
		extend(&d.missingUntil, now.Add(w.returnTime()))
	}
	if !w.measuring || !w.isReached(d) {
		return
	}
	if d.node != "" && slices.ContainsFunc(w.measured, func(s *service) bool { return len(s.right) > 0 }) {
		if w.watched += sampleEvery; now.Before(d.excusedUntil) {
			w.excused += sampleEvery
		}
	}
	if now.Before(d.excusedUntil) {
		return
	}
	d.lost += s.lost * sampleEvery.Seconds()
	d.missing += s.missing * sampleEvery.Seconds()
	if now.Sub(w.cutAt) < w.returnTime() { // while a cut moves clients, a failure has no first share; it must still be noticed in time
		d.allowed += s.lost * sampleEvery.Seconds()
	}
	if s.lost > 0 && now.After(d.lostUntil) {
		w.failAt(d, "%s: %.0f %% of clients are still lost", d, 100*s.lost)
	}
	// When a cut begins or ends, a drained host may for a moment be the only one that most vantages find up.
	if s.drained && now.After(d.lostUntil) && now.Sub(w.cutAt) > noticeTime {
		w.failAt(d, "%s: clients still get a drained host", d)
	}
	if s.missing > 1e-9 && now.After(d.missingUntil) {
		w.failAt(d, "%s: %.0f %% of the right answer are still missing", d, 100*s.missing)
	}
}

func extend(until *time.Time, to time.Time) {
	if to.After(*until) {
		*until = to
	}
}

// returnTime is how long a host may be missing after it serves again: until it is probed at the slow interval, or its hold ends. The hold is twice as
// long for each failure that it had before.
func (w *world) returnTime() time.Duration {
	hold := min(rota.DefaultSafety().MinHold<<min(max(w.mostFailures-1, 0), 5), 10*time.Minute)
	return max(rota.DefaultTiming().SlowInterval, hold) + w.timeToNotice()
}

func (w *world) expectMissing(d time.Duration) {
	for _, dns := range w.dns {
		extend(&dns.missingUntil, w.run.Now().Add(d))
	}
}

// allowLoss lets a share of the clients of a DNS be lost from now on for some time.
func (w *world) allowLoss(d *dns, share float64, within time.Duration) {
	d.allowed += share * within.Seconds()
	extend(&d.lostUntil, w.run.Now().Add(within))
	extend(&d.missingUntil, w.run.Now().Add(within))
}

// change changes the truth. Clients that this makes lost may be so for the time to notice it.
func (w *world) change(do func()) {
	var before []shares
	for _, d := range w.dns {
		before = append(before, w.sharesAt(d))
	}
	do()
	w.truths++
	own := 0.0
	for i, d := range w.dns {
		// Of those who are not lost already: their share grows when the hosts that failed earlier leave.
		share := max(0, w.sharesAt(d).lost-before[i].lost) / max(1-before[i].lost, 1e-9)
		if d.publisher == rota.Embedded {
			own = share
		}
		w.allowLoss(d, max(share, own), w.timeToNotice()) // another DNS has only some of very many addresses
	}
}

// finish waits until all must be right, and compares the sums.
func (w *world) finish() {
	end := w.run.Now()
	for _, d := range w.dns {
		extend(&end, d.missingUntil)
		extend(&end, d.excusedUntil)
	}
	w.wait(end.Sub(w.run.Now()) + time.Minute)
	for _, d := range w.dns {
		if d.lost > d.allowed+1e-6 {
			w.failAt(d, "%s: %.1f lost seconds, and %.1f are allowed", d, d.lost, d.allowed)
		}
	}
}

func (w *world) failf(format string, args ...any) { w.failAt(w.dns[0], format, args...) }

// failAt notes the first failure.
func (w *world) failAt(d *dns, format string, args ...any) {
	if w.failure == "" {
		w.failure = fmt.Sprintf("%v: ", w.sinceStart()) + fmt.Sprintf(format, args...)
		x, _ := explain.AnswerFor(w.stateOf(d), w.measured[0].Name, rota.TypeA, rota.DefaultPlace)
		w.failure += "\nrota says: " + x.Summary
		for _, e := range x.Endpoints[:min(len(x.Endpoints), 15)] {
			w.failure += fmt.Sprintf("\n\t%v, priority %d: %s", e.Address, w.byAddress[e.Address].Priority, e.Why)
		}
	}
}
