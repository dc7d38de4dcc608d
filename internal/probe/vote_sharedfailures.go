package probe

import (
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/patience"
)

// A port that accepts no connection is down for every check that uses it. Suppose that a server has 200 names, and that
// each name is checked every 40 seconds. When the server dies, five probes fail each second. After five seconds, these
// failures count for all 200 targets, and no name has to wait for its own next probe.

const (
	// maxRecruits is how many targets of a port are probed early when one target is down, but its failures are not
	// enough for the others. This happens if a server has few names, or if its checks have different timings.
	maxRecruits = 3
	// returnGap is the time between the early probes of a port that has opened again. A server that has just started
	// must not get the requests for all its names at once.
	returnGap = 50 * time.Millisecond
)

// connectResult says whether a probe could open a TCP connection.
type connectResult uint8

const (
	connectNotTried connectResult = iota
	connectFailed
	connectSucceeded // at least once, if the probe needed several connections
)

// portKey identifies the connections that succeed or fail alike, whatever name or path a check asks for.
type portKey struct {
	to     netip.AddrPort
	source string // compiledCheck.source
}

// closedPort is the scheduler's record of a port whose connections have all failed since the last success.
type closedPort struct {
	patience.ClosedPort
	settled bool // all targets that share failures are down, so further failures change nothing
}

// NeedsNewConnection reports whether a check fails whenever a single attempt to connect to its port fails. Only such
// checks share their failed connections.
func NeedsNewConnection(c *rota.Check) bool {
	keepsConnection := c.Reuse || c.Watch
	toleratesFailure := c.AcceptRefused || c.Count > 1 || c.UnknownIfSilent
	return kindsByName[c.Kind].needsTCP && !keepsConnection && !toleratesFailure
}

// sharedFailures is what the scheduler knows about ports. It is empty while all connections succeed.
type sharedFailures struct {
	closed     map[portKey]*closedPort
	starting   map[portKey]*closedPort // the last records of ports that are open again, until a check passes there
	news       map[portKey]*portNews   // for the next reviewPorts
	reviewedAt int64
	validFrom  int64 // probes that began earlier may have failed because of this vantage
}

// portNews is what has happened at a port since the last review.
type portNews struct {
	reopened   *closedPort // the record that a successful connection has ended; nil: none has
	targetFell bool        // the failed connections of a target were enough for that target
}

func (f *sharedFailures) newsOf(key portKey) *portNews {
	if f.news == nil {
		f.news = map[portKey]*portNews{}
	}
	if f.news[key] == nil {
		f.news[key] = &portNews{}
	}
	return f.news[key]
}

// discard forgets all failures, also those of the probes in flight, because a fault of this vantage has ended.
func (f *sharedFailures) discard(now int64) {
	f.closed = nil
	f.validFrom = now
}

// forget removes the records of a port.
func (f *sharedFailures) forget(key portKey) {
	delete(f.starting, key)
	delete(f.closed, key)
	if len(f.closed) == 0 {
		f.closed = nil // a map keeps the memory of a large outage
	}
}

// port returns the port that the target at i connects to.
func (l *targetList) port(i int) portKey {
	plan := l.plan(i)
	return portKey{netip.AddrPortFrom(l.addresses.at(i), plan.check.Port), plan.source}
}

// observePort records whether a probe of e could connect. was is the streak of e before that probe.
func (s *scheduler) observePort(e *entry, t *Trace, was rota.Streak) {
	switch t.connect {
	case connectSucceeded:
		s.observeOpenPort(e, t)
	case connectFailed:
		s.observeClosedPort(e, t, was)
	}
}

// observeOpenPort asks for early probes at the first connection, and again when the first check passes. After a reboot,
// a proxy often answers with status 502 for some seconds, so the first round of early probes may come too soon.
func (s *scheduler) observeOpenPort(e *entry, t *Trace) {
	f, result := &s.shared, t.Observation.Status
	if len(f.closed)+len(f.starting) == 0 {
		return
	}
	key := s.list.port(int(e.place))
	port := f.closed[key]
	if port != nil && t.Started.Sub(s.base) < port.Began() {
		// A server that shuts down still finishes its slow requests. They must not split one failure into several.
		return
	}
	if port == nil && result == rota.Up {
		port = f.starting[key]
	}
	if port == nil {
		return
	}
	f.forget(key)
	if result != rota.Up {
		f.starting[key] = port
	}
	if news := f.newsOf(key); news.reopened == nil {
		news.reopened = port
	}
}

// noteRemoval lets the next review find out whether the port of a removed target still has targets.
func (f *sharedFailures) noteRemoval(key portKey) {
	if f.closed[key] != nil || f.starting[key] != nil {
		f.newsOf(key)
	}
}

func (s *scheduler) observeClosedPort(e *entry, t *Trace, was rota.Streak) {
	o := t.Observation
	unreachable := o.Status == rota.Down && o.Class.Unreachable()
	began := t.Started.Sub(s.base)
	outdated := int64(began) < s.shared.validFrom
	if !unreachable || outdated || !NeedsNewConnection(&e.plan.check) {
		return
	}
	if s.shared.closed == nil {
		s.shared.closed = map[portKey]*closedPort{}
	}
	key := s.list.port(int(e.place))
	port := s.shared.closed[key]
	if port == nil {
		port = &closedPort{}
		s.shared.closed[key] = port
	}
	failed := patience.Connect{
		Result: o, Before: was, Timeout: e.plan.check.Timeout, Fall: e.plan.check.Fall, Began: began, Ended: o.At.Sub(s.base),
	}
	allowance := s.p.allowances.byKey[key.allowance()]
	port.Add(failed, &allowance)
	e.backdateFirstFailure(port)
	s.p.setAllowance(key.allowance(), allowance)
	if port.settled && was.Status == rota.Down {
		return
	}
	news := s.shared.newsOf(key)
	if was.Status != rota.Down && t.Streak.Status == rota.Down {
		news.targetFell = true
	}
}

// portsDue returns the time of the next review. A review finds the targets of all ports with news in one pass over the
// list, which needs no index. Like reports, reviews therefore become rarer as the list grows.
func (s *scheduler) portsDue() int64 {
	if len(s.shared.news) == 0 {
		return never
	}
	return s.shared.reviewedAt + int64(reportGap+time.Duration(s.list.len())*targetGap)
}

// reviewPorts applies the news of ports to their targets.
func (s *scheduler) reviewPorts(now int64) {
	targets := s.targetsWithNews()
	for key, news := range s.shared.news {
		places := targets[key]
		if len(places) == 0 {
			s.shared.forget(key)
			continue
		}
		s.p.mu.Lock()
		if news.reopened != nil {
			s.probeAgain(news.reopened, places, now)
		}
		if port := s.shared.closed[key]; port != nil {
			waiting := s.shareFailures(port, places)
			port.settled = len(waiting) == 0
			if news.targetFell {
				s.recruit(waiting, max(now, int64(port.DecisiveStart())))
			}
		}
		s.p.mu.Unlock()
	}
	s.shared.news = nil
	s.logChanges()
	s.shared.reviewedAt = s.now()
}

// targetsWithNews returns the places of the targets of each port that has news.
func (s *scheduler) targetsWithNews() map[portKey][]int {
	var addresses []uint64
	for key := range s.shared.news {
		addresses = append(addresses, addressHash(key.to.Addr()))
	}
	places := map[portKey][]int{}
	for _, x := range s.list.sharers(addresses) {
		if key := s.list.port(x.place); s.shared.news[key] != nil {
			places[key] = append(places[key], x.place)
		}
	}
	return places
}

// sharesFailures reports whether the failed connections of other targets count for the target at i.
func (l *targetList) sharesFailures(i int) bool {
	if l.ownProbes(i) || l.lazy(i) || !NeedsNewConnection(&l.plan(i).check) {
		return false
	}
	// A check that cannot run here, for example without its secret, could never find the target up again.
	e := l.entry(i)
	cannotRun := e != nil && e.lastObserved != 0 && e.status == rota.Unknown && e.opinion.Status == rota.Unknown
	return !cannotRun
}

// shareFailures marks the targets down for which the record is a proof, and returns those that need more evidence. The
// caller holds the prober's mu.
func (s *scheduler) shareFailures(port *closedPort, places []int) (waiting []int) {
	for _, i := range places {
		if s.list.opinions[i].Status == rota.Down || !s.list.sharesFailures(i) {
			continue
		}
		if proof := port.ProofFor(s.list.plan(i).check.Timing); proof != nil {
			s.failByProof(s.list.needEntry(i), proof, port)
		} else {
			waiting = append(waiting, i)
		}
	}
	return waiting
}

// failByProof marks a target down without a probe of its own. If the port fails repeatedly, the vote is not marked as
// a shared failure, so that the hold of the endpoint grows.
func (s *scheduler) failByProof(e *entry, proof *patience.FailedConnects, port *closedPort) {
	repeated := port.Repeated()
	c := timeBase{s.base, time.Now()}
	failure := rota.Observation{Status: rota.Down, Class: proof.Class, Cause: proof.Cause, Reason: proof.Reason, Sure: true, At: c.now}
	if !repeated {
		failure = explain.AsShared(failure)
	}
	was := e.streak(c)
	is := was.Observe(failure, e.plan.check.Timing)
	e.setStreak(c, is)
	e.noteFirstFailure(was, is, c.offset(c.now))
	e.backdateFirstFailure(port)
	s.p.evidenceChanges.Add(1)
	e.page = e.page.afterPort80(rota.Down)
	e.sharedFailure = was.Failures == 0
	if !repeated {
		e.missingFailures = uint8(min(e.plan.check.Fall-was.Failures, math.MaxUint8))
	}
	s.updateOpinion(e, was, is)
}

// observeOwn adds the result of e's own probe to its streak. The vote stays a shared failure until the target's own
// probes would have taken it down, because the leader needs to know that: see rota.Vote.IsShared.
func (s *scheduler) observeOwn(e *entry, was rota.Streak, t *Trace, timing rota.Timing) rota.Streak {
	o := t.Observation
	is := s.observeWithAllowance(e, e.withdrawSharedFailure(was, o.Status, int64(t.Started.Sub(s.base))), o, timing)
	switch {
	case e.missingFailures == 0:
	case is.Status != rota.Down:
		e.missingFailures = 0
	case o.Status == rota.Down:
		_, wouldForgive := s.p.allowances.byKey[s.targetAllowance(e)].WaitsUntil(timing, o.At.Sub(s.base))
		if e.missingFailures > 1 || !wouldForgive {
			e.missingFailures--
		}
		if e.missingFailures > 0 && t.connect == connectFailed {
			is.Last = explain.AsShared(is.Last)
		}
	}
	return is
}

// withdrawSharedFailure returns the streak to which the result of e's own probe is added. A target that is down only
// because of other targets has not failed its own check. So its first success is enough, whatever rise says.
func (e *entry) withdrawSharedFailure(streak rota.Streak, result rota.Status, began int64) rota.Streak {
	if !e.sharedFailure || result == rota.Unknown {
		return streak
	}
	e.sharedFailure = false
	if result == rota.Up && began >= e.lastConclusive {
		streak.Successes = e.plan.check.Rise - 1
	}
	return streak
}

// recruit probes a few of these targets early, but not before a time. Probes that come too soon to prove anything for the
// others would only make these targets fall during a short restart. The caller holds the prober's mu.
func (s *scheduler) recruit(places []int, from int64) {
	for _, i := range places[:min(len(places), maxRecruits)] {
		// A target that is confirming a failure keeps its pace. Otherwise it would fall sooner than its check allows.
		if e := s.list.needEntry(i); !e.inFlight && !e.fast && !e.onlyRegular() {
			s.pacer.setFast(e, true)
			s.probeAtOnce(e, from)
		}
	}
}

// probeAgain starts early probes of the targets that were down because of a port that is open again. An open port does
// not prove that the application works, so each target needs a success of its own. The caller holds the prober's mu.
//
// Only a target that is found up between two crashes fails anew, which renews its hold. The other targets would return in
// the middle of a crash loop. So a port that fails repeatedly gets all probes in the first half of the time for which it
// is expected to stay open, and the targets that have been down the longest come first. The probes are no faster than
// that, because a series of deploys looks the same, and the server may have a rate limit.
//
// If the next crash was expected while the port was still closed, the loop has ended. For example, somebody has stopped
// the server and repaired it. Such a server gets its probes at the usual pace.
func (s *scheduler) probeAgain(was *closedPort, places []int, now int64) {
	slices.SortStableFunc(places, func(a, b int) int { return s.list.opinions[a].Since.Compare(s.list.opinions[b].Since) })
	leastGap := returnGap
	expectedOpen := was.ExpectedOpen(time.Duration(now))
	if was.Repeated() && expectedOpen > 0 {
		leastGap = min(returnGap, expectedOpen/time.Duration(2*len(places)))
	}
	at := now
	for _, i := range places {
		e := s.list.entry(i) // a target that is down has one
		if e == nil || e.opinion.Status != rota.Down || e.status != rota.Down {
			continue
		}
		timing := e.plan.check.Timing
		proven := s.list.sharesFailures(i) && was.ProofFor(timing) != nil
		downWithPort := proven || e.sharedFailure
		if !downWithPort || e.onlyRegular() {
			continue
		}
		if e.inFlight {
			e.recheck = true
			continue
		}
		s.pacer.setFast(e, true)
		// If thousands of servers return together, the pacer asks for a longer gap.
		at += int64(max(leastGap, s.pacer.fastInterval(timing)/time.Duration(len(places))))
		if at < s.queue.due[i] {
			s.schedule(e, at)
		}
	}
}
