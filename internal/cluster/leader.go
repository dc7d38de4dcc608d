package cluster

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota/state"
)

// leadership is the time in which this node leads, in one term. Its context ends with it.
type leadership struct {
	ctx  context.Context
	term uint64
}

// leaderRole begins and ends the leaderships of this node, and runs the functions of Lead in them.
type leaderRole struct {
	*local
	fsm       *fsm
	consensus *consensus
	appender  *appender
	transfers *transfers

	leadership latest[*leadership] // written by watchLeadership; nil: this node does not lead
	calls      runningCalls        // of functions of Lead
}

// Lead runs f while this node leads, once in each term. The context of f ends with the leadership, and Lead waits for
// f. When f returns an error, it is logged and f runs again after a pause. After ErrUnfit, the leadership is
// transferred to a voter that is fit (Network.CheckFitness). If there is none, or the last transfer was a short time
// ago, this node continues to lead and reports it in its Status. Lead returns nil when ctx ends and ErrClosed when the
// node closes. Several Leads may run at the same time.
func (n *Node) Lead(ctx context.Context, f func(ctx context.Context, term uint64) error) error {
	return n.role.lead(ctx, f)
}

func (l *leaderRole) lead(ctx context.Context, f func(ctx context.Context, term uint64) error) error {
	pause := minPause
	unfit := time.Duration(0) // how long f ran before it returned ErrUnfit; 0: it did not
	defer func() { l.trouble.clear(l.log, troubleUnfit) }()
	for {
		r, changed := l.leadership.load()
		if r == nil {
			l.trouble.clear(l.log, troubleUnfit)
			unfit = 0
			select {
			case <-changed:
				pause = minPause
				continue
			case <-l.closing:
				return ErrClosed
			case <-ctx.Done():
				return nil
			}
		}
		begun := time.Now()
		stopTimer := func() bool { return true }
		if unfit > 0 { // f counts as fit when it runs much longer than before
			stopTimer = time.AfterFunc(2*unfit+maxPause, func() { l.trouble.clear(l.log, troubleUnfit) }).Stop
		}
		err := l.runAsLeader(ctx, r, f)
		stopTimer()
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, ErrClosed):
			return err
		case r.ctx.Err() != nil:
			if err != nil && !errors.Is(err, context.Canceled) {
				l.log.Warn("the work as leader ended with an error", "term", r.term, "err", err)
			}
		}
		var wait <-chan time.Time
		if r.ctx.Err() == nil && err != nil {
			if time.Since(begun) > maxPause {
				pause = minPause
			}
			d := jitter(pause)
			pause = min(2*pause, maxPause)
			l.log.Error("the work as leader failed and will be tried again", "term", r.term, "err", err, "in", d)
			wait = time.After(d)
			unfit = 0
			if errors.Is(err, ErrUnfit) {
				unfit = max(time.Since(begun), 1)
				l.transfers.toFit(ctx, r)
			}
		}
		select {
		case <-wait:
		case <-changed:
			pause = minPause
		case <-l.closing:
			return ErrClosed
		case <-ctx.Done():
			return nil
		}
	}
}

func (l *leaderRole) runAsLeader(ctx context.Context, r *leadership, f func(ctx context.Context, term uint64) error) error {
	if !l.calls.enter() {
		return ErrClosed
	}
	defer l.calls.leave()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)()
	return f(ctx, r.term)
}

// watchLeadership begins a leadership when raft elects this node, and ends it when raft or resign does.
func (l *leaderRole) watchLeadership(ctx context.Context) {
	end := func() {}
	defer func() {
		end()
		l.leadership.store(nil)
	}()
	var retry <-chan time.Time
	var usual <-chan time.Time // when letOthersLead is over
	pause := minPause
	r := l.consensus.raft.Load()
	for {
		var leading bool
		_, resigned := l.consensus.resignedTerm.load()
		select {
		case <-resigned:
			end()
			end = func() {}
			l.leadership.store(nil)
		case leading = <-r.LeaderCh():
			// also when it is true: the leadership may have been lost and won again
			end()
			end = func() {}
			l.leadership.store(nil)
			pause = minPause
			timeouts := time.Duration(1)
			if !leading && !l.alone {
				timeouts, usual = timeoutsOfLoser, time.After(letOthersLead)
			}
			_ = l.consensus.electAfter(timeouts) // fails only while raft ends
		case <-usual:
			_ = l.consensus.electAfter(1)
			continue
		case <-retry:
			leading = l.consensus.leading()
		case <-ctx.Done():
			return
		}
		retry = nil
		if !leading {
			continue
		}
		begun, cancel, err := l.beginLeadership(ctx)
		if err != nil {
			if ctx.Err() == nil {
				l.log.Warn("this node was elected, but cannot lead yet", "err", err)
			}
			retry = time.After(jitter(pause))
			pause = min(2*pause, maxPause)
			continue
		}
		end = cancel
		l.leadership.store(begun)
	}
}

// beginLeadership waits until the state contains all earlier events, and appends that this node leads.
func (l *leaderRole) beginLeadership(ctx context.Context) (*leadership, context.CancelFunc, error) {
	term := l.consensus.raft.Load().CurrentTerm()
	if _, err := l.consensus.barrier(ctx); err != nil {
		return nil, nil, err
	}
	lead := l.appender.nextLead(term)
	e, err := l.appender.appendLocal(ctx, state.Event{Kind: state.EventLead, Lead: &lead})
	if err != nil {
		return nil, nil, err
	}
	if err := l.appender.appendCheckpoint(ctx); err != nil { // failovers matter more, so the node leads anyway
		l.log.Warn("the state could not be passed to all nodes after the upgrade; the next leader will try again", "err", err)
	}
	l.log.Info("leading", "term", term, "index", e.Index)
	ctx, cancel := context.WithCancel(ctx)
	return &leadership{ctx, term}, cancel, nil
}

// Pauses before a retry: doubled each time up to maxPause, and randomized.
const (
	minPause = 100 * time.Millisecond
	maxPause = 10 * time.Second
)

func jitter(d time.Duration) time.Duration { return d/2 + time.Duration(randomBelow(uint64(d/2)+1)) }

// randomBelow returns a random number below n. It uses crypto/rand because tests can seed that.
func randomBelow(n uint64) uint64 {
	var b [8]byte
	rand.Read(b[:]) // never fails
	return binary.LittleEndian.Uint64(b[:]) % n
}

// VerifyLeader asks a majority of the voters and returns nil if this node still leads in the term, and ErrNotLeader or
// ErrClosed otherwise. To lead again in a later term does not count: another leader may have changed the state
// meanwhile.
func (n *Node) VerifyLeader(ctx context.Context, term uint64) error {
	return n.consensus.verifyLeader(ctx, term)
}

func (c *consensus) verifyLeader(ctx context.Context, term uint64) error {
	select {
	case <-c.closing:
		return ErrClosed
	default:
	}
	asked := c.transport.lastCall()
	for {
		if err := c.checkTerm(term); err != nil {
			return err
		}
		done := make(chan error, 1)
		go func() { done <- c.await(c.raft.Load().VerifyLeader()) }()
		select {
		case err := <-done:
			if err != nil {
				return raftError(err)
			}
			// raft also counts answers to earlier calls. Those do not prove that no other node leads now.
			if c.hasMajority(term, asked) {
				return c.checkTerm(term) // terms only grow, so the majority was asked in this term
			}
		case <-c.closing:
			return ErrClosed
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// hasMajority reports whether a majority of the voters has accepted this node as leader of the term in answers to calls
// after the given one.
func (c *consensus) hasMajority(term, call uint64) bool {
	all, follow := 0, 0
	for _, s := range c.servers() {
		if s.Suffrage != raft.Voter {
			continue
		}
		all++
		if contact := c.transport.contact(s.ID); s.ID == raft.ServerID(c.id.Node) || contact.term == term && contact.call > call {
			follow++
		}
	}
	return follow >= all/2+1
}

// checkTerm returns ErrNotLeader unless raft leads in the term, as far as this node knows.
func (c *consensus) checkTerm(term uint64) error {
	r := c.raft.Load()
	switch now := r.CurrentTerm(); {
	case !c.leading():
		return ErrNotLeader
	case now != term:
		return fmt.Errorf("%w in term %d any more: the term is now %d", ErrNotLeader, term, now)
	}
	return nil
}

// ReadIndex returns the index of a state that contains every event that was in the log before the call. A node whose
// state has reached this index can answer a read without missing a confirmed change. ReadIndex writes nothing, neither
// on this node nor on the others. It returns ErrNotLeader unless a majority confirms that this node leads.
func (n *Node) ReadIndex(ctx context.Context) (uint64, error) {
	lead, err := n.role.awaitLeadership(ctx)
	if err != nil {
		return 0, err
	}
	last := n.consensus.raft.Load().LastIndex()
	if err := n.consensus.verifyLeader(ctx, lead.term); err != nil {
		return 0, err
	}
	wanted, err := n.newestEventUpTo(last)
	if err != nil {
		return 0, err
	}
	for {
		changed := n.fsm.changed()
		if index := n.fsm.state().Index(); index >= wanted {
			return index, nil
		}
		select {
		case <-changed:
		case <-lead.ctx.Done(): // the next leader may drop the event
			return 0, ErrNotLeader
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
}

// newestEventUpTo returns the index that the state has once the log is applied up to an entry. The two differ if the
// log ends with entries of raft itself, such as a change of members.
func (n *Node) newestEventUpTo(last uint64) (uint64, error) {
	applied := n.fsm.state().Index()
	for i := last; i > applied; i-- {
		var entry raft.Log
		err := n.data.disk.GetLog(i, &entry)
		switch {
		case errors.Is(err, raft.ErrLogNotFound): // a snapshot has replaced it, so it is applied
			return n.fsm.state().Index(), nil
		case err != nil:
			return 0, fmt.Errorf("entry %d of the log: %w", i, err)
		case entry.Type == raft.LogCommand:
			return i, nil
		}
	}
	return applied, nil
}

// awaitLeadership returns the leadership of this node. A node that has just been elected first applies the events of
// earlier leaders, and awaitLeadership waits for that.
func (l *leaderRole) awaitLeadership(ctx context.Context) (*leadership, error) {
	for {
		lead, changed := l.leadership.load()
		if !l.consensus.leading() {
			return nil, ErrNotLeader
		}
		if lead != nil && lead.term == l.consensus.raft.Load().CurrentTerm() {
			return lead, nil
		}
		select {
		case <-changed:
		case <-l.closing:
			return nil, ErrClosed
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
