package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/util/clock"
)

// When a disk counts as hanging, and a leader as stalled. Checks are counted instead of seconds: if the process itself
// was stopped, no time has passed for it.
const (
	checkInterval      = time.Second
	stalledChecks      = 4                // without progress, before the disk hangs or commits are stalled
	closeChecks        = 10               // without progress, before Close stops waiting for the disk
	silentChecks       = 3                // in a row with an unreachable member, before other nodes are asked whether they reach it
	diskTestInterval   = 4 * time.Second  // after this time without a write, the disk is tested
	silentAskInterval  = 10 * time.Second // between questions to other nodes, while a member is unreachable
	stalledAskInterval = 3 * time.Second  // the same, while nothing can be committed
	abilityTimeout     = 2500 * time.Millisecond
	askTimeout         = abilityTimeout + time.Second
)

// progress detects that something makes no progress.
type progress struct {
	at        uint64
	unchanged int // number of checks in a row with the same value
	since     time.Time
}

// check stores the current value of something that is running, and returns for how many checks it has not changed.
func (p *progress) check(underWay bool, at uint64) int {
	switch {
	case !underWay:
		*p = progress{}
		return 0
	case p.unchanged == 0 || p.at != at:
		*p = progress{at: at, since: time.Now()}
	}
	p.unchanged++
	return p.unchanged
}

// watchStalls checks whether the disk stores what raft writes, and on the leader whether a majority does. raft waits
// for its disk without a limit while its heartbeats continue. watchStalls reports what it finds, and transfers the
// leadership if another node can do better.
func (t *transfers) watchStalls(ctx context.Context) {
	tick := time.NewTimer(clock.Aligned(checkInterval))
	defer tick.Stop()
	var writes, commits, silence progress
	movedFor := map[raft.ServerID]time.Time{} // unreachable members because of which the leadership was transferred
	var lastWrite, lastAsked time.Time
	ended, asking := uint64(0), false
	transferred := make(chan bool, 1) // whether the leadership was transferred
	for {
		select {
		case <-tick.C:
			tick.Reset(clock.Aligned(checkInterval))
		case handedOver := <-transferred:
			if handedOver {
				for _, id := range t.consensus.silentMembers(movedFor) {
					movedFor[id] = time.Now()
				}
			}
			lastAsked, asking = time.Now(), false
			continue
		case <-ctx.Done():
			return
		}
		open, now := t.disk.writesPending()
		if now != ended {
			lastWrite, ended = time.Now(), now
		}
		hangs := writes.check(open, now) > stalledChecks
		t.disk.reportHanging(hangs, writes.since, now)
		if !open && time.Since(lastWrite) >= diskTestInterval && (!t.alone || t.trouble.has(troubleLog)) {
			t.loops.Go(func() { t.disk.test(ctx, &t.consensus.calls) })
		}
		leads := t.consensus.leading()
		stuck := t.consensus.reportStuck(leads, hangs, &commits) || t.stall.current().MissingVotes != nil
		lost := silence.check(leads && len(t.consensus.silentMembers(movedFor)) > 0, 0) > silentChecks
		if past := time.Since(lastAsked); leads && !t.alone && !asking && ((hangs || stuck) && past >= stalledAskInterval || lost && past >= silentAskInterval) {
			asking = true
			t.loops.Go(func() { transferred <- t.toBetter(ctx) }) // in the background, because it waits for other nodes
		}
	}
}

// reportStuck reports on the leader that a majority does not store its entries, and which voters do not.
func (c *consensus) reportStuck(leads, hangs bool, commits *progress) bool {
	r := c.raft.Load()
	last, committed := r.LastIndex(), r.CommitIndex()
	if leads && hangs {
		c.trouble.set(c.log, troubleOrder, errors.New("this node leads, and its disk does not answer"))
		return true
	}
	if commits.check(leads && last > committed, committed) <= stalledChecks {
		c.trouble.clear(c.log, troubleOrder)
		return false
	}
	var who []string
	for _, s := range c.servers() {
		if s.Suffrage == raft.Voter && string(s.ID) != c.id.Node && c.transport.contact(s.ID).lastIndex <= committed {
			who = append(who, c.fsm.member(s).Label())
		}
	}
	if len(who) == 0 { // they have the entries by now, and raft will commit them
		return true
	}
	c.trouble.set(c.log, troubleOrder, fmt.Errorf("no majority of the voters has stored an event of %s: check the disk of %s, and the network to it",
		commits.since.UTC().Format("15:04:05Z"), strings.Join(who, ", ")))
	return true
}

// silentMembers returns the members that do not answer the leader. If the leadership was transferred because of a
// member, that one is ignored until it answers, or for an hour: if this node leads again, the transfer did not help.
func (c *consensus) silentMembers(movedFor map[raft.ServerID]time.Time) (out []raft.ServerID) {
	for _, s := range c.servers() {
		switch at, moved := movedFor[s.ID]; {
		case c.alive(s.ID):
			delete(movedFor, s.ID)
		case !moved || time.Since(at) > maxTransferInterval:
			out = append(out, s.ID)
		}
	}
	return out
}

// StallWatch finds out since when a node cannot commit, gets no commits, or has a leader without votes. The zero value is ready, for one goroutine at a time.
type StallWatch struct {
	since    time.Time
	first    time.Time // the start of the first of several stalls with only short pauses between them
	unstable time.Time // when a term last began, or the log was last seen to fail
	term     uint64
	commits  progress
}

// Check returns the start of the stall, or zero. Call it about once a second. It waits for nothing.
func (w *StallWatch) Check(n *Node) time.Time {
	s, now := n.Status(), time.Now()
	if s.Unwritten || s.Term != w.term {
		w.unstable, w.term = now, s.Term
	}
	w.commits.check(s.Last > s.Commit, s.Commit)
	hanging := n.data.disk.hangingSince.Load()
	var lasted time.Duration
	fetched, follows := n.followsInMemory(&s)
	switch noticed := 2 * n.timing.Heartbeat; {
	case n.MissingVotes() != nil:
		lasted = leader.LocalAfter
	case follows:
		w.since = fetched.Add(-noticed) // in case the leader is stalled, and does not know it yet
		w.first = time.Time{}
		return time.Time{}
	case hanging != nil:
		lasted = now.Sub(*hanging)
	case s.Stuck, n.transfers.stall.current().Stuck:
		lasted = stalledChecks * checkInterval
	case !s.StaleSince.IsZero():
		lasted = min(now.Sub(s.StaleSince), noticed) // after a change of roles it can be as old as the last event
		// Votes and the heartbeats of a leader that commits nothing move StaleSince forward.
		// An idle leader confirms the commit only after up to twice Timing.Commit, so that time is no part of a stall.
		if d := now.Sub(n.consensus.transport.lastUpToDate(s.Commit)); d < 2*noticed {
			lasted = max(lasted, d-2*n.timing.Commit)
		}
	case s.Last > s.Commit && now.Sub(w.commits.since) > noticed:
		lasted = noticed
	case !s.Unwritten:
		// Leaders may fail one after the other, as when full disks take the small entries of each election, and no verdicts. That is one stall.
		w.since = time.Time{}
		if now.Sub(w.unstable) > leader.LocalAfter {
			w.first = time.Time{}
		}
		return time.Time{}
	}
	w.since = cmp.Or(w.since, now.Add(-min(lasted, now.Sub(n.startedAt))))
	if s.Unwritten || lasted > n.timing.Heartbeat { // a transfer of the leadership takes less
		w.first = cmp.Or(w.first, w.since)
		w.since = w.first
	}
	return w.since
}

// findingLifetime is how long a finding counts unless it is repeated.
const findingLifetime = 3 * time.Second

// LeaderStall says why a leader can make no verdicts. Its heartbeats do not show that.
type LeaderStall struct {
	Stuck        bool     `json:"stuck,omitempty"`         // as in Status
	MissingVotes []string `json:"missing_votes,omitempty"` // see leader.LacksVotes
}

// stallFindings has what this node has found as the leader, or has heard from it.
type stallFindings struct {
	last        atomic.Pointer[datedStall]
	undelivered sync.Map // id of a node → time.Time at which it said that its report does not arrive
}

type datedStall struct {
	LeaderStall
	at time.Time
}

func (f *stallFindings) current() LeaderStall {
	if s := f.last.Load(); s != nil && time.Since(s.at) < findingLifetime {
		return s.LeaderStall
	}
	return LeaderStall{}
}

// isUndelivered is false if a report of the node has arrived since it said so.
func (f *stallFindings) isUndelivered(id string, unreported time.Duration) bool {
	at, ok := f.undelivered.Load(id)
	return ok && time.Since(at.(time.Time)) < min(findingLifetime, unreported)
}

// MissingVotes returns the nodes that run, and without whose reports the leader can make no verdict; nil: it can.
func (n *Node) MissingVotes() []string { return n.transfers.stall.current().MissingVotes }

// NoteLeaderStall takes what the leader has found. It counts for a few seconds.
func (n *Node) NoteLeaderStall(s LeaderStall) {
	n.transfers.stall.last.Store(&datedStall{s, time.Now()})
}

// NoteUndelivered tells the leader that a node waits in vain for the answer to its report.
func (n *Node) NoteUndelivered(id string) { n.transfers.stall.undelivered.Store(id, time.Now()) }

// checkVotes looks on the leader for missing votes, one step after the call before. It takes and returns how long the reports of the nodes have been silent.
func (n *Node) checkVotes(before map[string]silence, step time.Duration) map[string]silence {
	reports, _ := n.reports.newest.load()
	next := map[string]silence{}
	var unheard []string
	for _, s := range n.consensus.servers() {
		m := n.fsm.member(s)
		if m.Self || !n.fsm.isVantage(m.Name) || time.Since(n.consensus.transport.contact(s.ID).at) > leader.ContactTimeout {
			continue
		}
		var x silence
		if i, ok := findReport(reports, m.Name); ok {
			x.answered = reports[i].At
		}
		if was := before[m.Name]; !x.answered.After(was.answered) {
			x.lasts = was.lasts + step
		}
		if next[m.Name] = x; x.lasts >= leader.UnheardAfter || n.transfers.stall.isUndelivered(m.ID, x.lasts) {
			unheard = append(unheard, m.Name)
		}
	}
	if len(unheard) > 0 && leader.LacksVotes(n.State(), reports, unheard, n.clock()) {
		n.NoteLeaderStall(LeaderStall{MissingVotes: unheard})
	}
	return next
}
