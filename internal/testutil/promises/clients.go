package promises

import (
	"slices"
	"time"
)

// The bounds for clients, with rota's default settings.
const (
	failoverBound = 19 * time.Second // interval + fall × fast_interval + timeout + 3 s
	electionBound = 6 * time.Second  // in addition, if the nodes may have lost their leader

	// noticeBound is how long rota may take to act on any change of a server.
	noticeBound = failoverBound + electionBound

	// rota forgives a few failures of up to shortFailure. Together, those of a crash loop may cost crashLoopBound.
	shortFailure   = 5 * time.Second
	crashLoopBound = 30 * time.Second
)

// checkServed is promise 1. Only the time counts in which a failover was possible.
func (j *judge) checkServed(n Name) {
	bad := j.badAnswer(n)
	avoidable := bad.and(j.writable(n)).and(j.hasSubstitute(n))
	for _, s := range bad {
		lost := avoidable.within(s.from, s.to).total()
		if bound := j.boundOf(s); lost > bound {
			j.breach(ClientsAreServed, n.Name, "from %s on, clients lost %s, but the bound is %s",
				seconds(s.from), seconds(lost), seconds(bound))
		}
	}
	if n.Plan == Strict {
		j.checkNeverReturns(n)
		return // only its own probes move it, and they miss most short failures
	}
	short := bad.without(bad.longerThan(shortFailure))
	if lost := short.and(avoidable).total(); lost > crashLoopBound {
		j.breach(ClientsAreServed, n.Name, "clients lost %s in %d short failures, but the bound is %s",
			seconds(lost), len(short), seconds(crashLoopBound))
	}
}

// hasSubstitute returns the times in which rota could have given a name a working server.
func (j *judge) hasSubstitute(n Name) times {
	if n.Plan == Strict {
		return j.serves(n, j.Standby)
	}
	return j.serves(n, j.Main).or(j.serves(n, j.Standby))
}

func (j *judge) boundOf(outage span) time.Duration {
	lacksNode := j.nodesPresent(len(j.Nodes)).not().touches(outage.from-electionBound, outage.to)
	if len(j.Nodes) > 1 && lacksNode {
		return failoverBound + electionBound
	}
	return failoverBound
}

// checkNeverReturns is the rule of a strict name. Nobody orders a failback in a story.
func (j *judge) checkNeverReturns(n Name) {
	if atMain := j.inAnswer(n, j.Main); len(atMain) > 1 {
		j.breach(ClientsAreServed, n.Name, "at %s it returned to the main server without a failback", seconds(atMain[1].from))
	}
}

// checkMoves is promise 2.
func (j *judge) checkMoves(n Name) {
	answers := j.answersOf(n)
	for i, next := range answers[1:] {
		for _, server := range answers[i].Addresses {
			leaves := !slices.Contains(next.Addresses, server)
			if leaves && !next.Foreign && !j.mayLeave(n, server, next) {
				j.breach(NobodyMovesNeedlessly, n.Name, "at %s clients left %s, which worked", seconds(next.At), server)
			}
		}
	}
	if slices.Contains(j.away(), n.Name) {
		j.breach(NobodyMovesNeedlessly, n.Name, "it has not returned after the longest hold")
	}
}

// mayLeave reports whether there was a reason to take the clients of a name from a server. The reason may be over if
// rota could not write earlier, or if the next answer only undoes the write of another program.
func (j *judge) mayLeave(n Name, server string, next Answer) bool {
	since := j.writable(n).lookBack(next.At, noticeBound)
	if foreign := j.answered(n, func(a Answer) bool { return a.Foreign }); foreign.has(next.At - 1) {
		since = longAgo
	}
	unfit := j.serves(n, server).not().or(j.when(server, Drained), j.when(server, Rebooting))
	mainHasServed := j.serves(n, j.Main).touches(since, next.At)
	mainWasReady := j.when(j.Main, Drained).not().touches(since, next.At+time.Second) // the write can beat the reply
	returns := n.Plan == MainFirst && slices.Contains(next.Addresses, j.Main) && mainHasServed && mainWasReady
	return returns || unfit.touches(since, next.At)
}
