package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/util/clock"
)

// ErrUnfit means that this node cannot do the work of a leader, for instance because it does not reach the DNS. The
// function of Lead returns it, wrapped or not.
var ErrUnfit = errors.New("this node is not fit to lead")

// fitnessTimeout is the time to ask all other voters whether they are fit.
const fitnessTimeout = 3 * time.Second

// toFit transfers the leadership to a voter that is fit, if there is one and MayTransfer is true.
func (t *transfers) toFit(ctx context.Context, r *leadership) {
	due := t.allowed()
	if t.alone || r.ctx.Err() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, fitnessTimeout+t.timeout())
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)()
	able, err := t.fitVoters(ctx)
	switch {
	case r.ctx.Err() != nil:
		return
	case len(able) == 0:
		if !t.trouble.has(troubleUnfit) { // only once: the answers may differ a little each time
			t.trouble.set(t.log, troubleUnfit, err)
		}
		return
	}
	t.trouble.clear(t.log, troubleUnfit)
	if !due {
		return
	}
	next := t.successor(able)
	if err := t.automaticallyTo(ctx, next.ID); err != nil {
		t.log.Warn("the transfer of the leadership failed", "term", r.term, "node", next.Label(), "err", err)
		return
	}
	t.log.Warn("another node leads now, because this one is not fit to lead", "term", r.term, "node", next.Label())
}

// fitVoters returns the other voters that answer and are fit, or why there is none.
func (t *transfers) fitVoters(ctx context.Context) (able []Member, err error) {
	var others []Member
	for _, m := range t.consensus.members() {
		if m.Voter && !m.Self && t.consensus.alive(raft.ServerID(m.ID)) {
			others = append(others, m)
		}
	}
	if len(others) == 0 {
		return nil, errors.New("no other voter answers")
	}
	ctx, cancel := context.WithTimeout(ctx, fitnessTimeout)
	defer cancel()
	defer context.AfterFunc(t.ctx, cancel)()
	errs := make([]error, len(others))
	var requests sync.WaitGroup
	for i, m := range others {
		if errs[i] = t.checkAutomaticSuccessor(m.ID); errs[i] == nil && t.net.CheckFitness != nil {
			requests.Go(func() { errs[i] = t.net.CheckFitness(ctx, m) })
		}
	}
	requests.Wait()
	for i, m := range others {
		if errs[i] == nil {
			able = append(able, m)
		} else {
			err = errors.Join(err, fmt.Errorf("%s: %w", m.Label(), errs[i]))
		}
	}
	return able, err
}

// toBetter transfers the leadership when another voter can do better, and reports whether it did. When all
// disks are slow or full, the leader stays.
func (t *transfers) toBetter(ctx context.Context) bool {
	if t.net.Ability == nil {
		return false
	}
	term := t.consensus.raft.Load().CurrentTerm()
	members := t.consensus.members()
	begun := time.Now()
	answers := t.askAbilities(ctx, members)
	id, writes := t.betterLeader(members, answers), answers[t.id.Node].Writes
	if id != "" && writes { // when a member has just come back, some nodes reach it a moment before others
		select {
		case <-time.After(time.Until(begun.Add(stalledAskInterval))):
		case <-ctx.Done():
			return false
		}
		answering := slices.DeleteFunc(slices.Clone(members), func(m Member) bool { // a dead member would again take askTimeout
			_, answered := answers[m.ID]
			return !answered && !t.consensus.alive(raft.ServerID(m.ID))
		})
		if t.betterLeader(members, t.askAbilities(ctx, answering)) != id {
			return false
		}
	}
	i := slices.IndexFunc(members, func(m Member) bool { return m.ID == id })
	if i < 0 || !t.consensus.leading() || t.consensus.raft.Load().CurrentTerm() != term {
		return false
	}
	next := members[i]
	if !writes {
		t.resign(term, next)
		return false
	}
	if !t.allowed() {
		return false
	}
	err := t.automaticallyTo(ctx, id)
	if err != nil && t.disk.hangingSince.Load() != nil { // the disk stopped answering meanwhile; raft transfers nothing while it waits for the disk
		t.resign(term, next)
		return false
	}
	if err != nil {
		t.log.Warn("another node reaches more members, but the transfer of the leadership failed", "node", next.Label(), "err", err)
		return false
	}
	t.log.Warn("another node leads now, because it reaches more members than this one", "node", next.Label())
	return true
}

// resign ends the leadership of this node in a term without raft, which waits for the disk.
func (t *transfers) resign(term uint64, next Member) {
	t.log.Warn("this node stops leading, because its disk does not store new events, and those of other nodes do", "term", term, "next", next.Label())
	t.consensus.resignedTerm.store(term)
	t.loops.Go(func() { t.consensus.transport.requestElection(raft.ServerID(next.ID), next.Address) })
}

// betterLeader returns the id of a member that should lead instead of this node; empty: none is better.
func (t *transfers) betterLeader(members []Member, answers map[string]Ability) string {
	var voters []string
	for _, m := range members {
		if m.Voter {
			voters = append(voters, m.ID)
		}
	}
	check := t.checkAutomaticSuccessor
	if !answers[t.id.Node].Writes { // it resigns, which has no limit
		check = t.checkSuccessor
	}
	return fittest(t.id.Node, voters, answers, func(id string) bool { return check(id) == nil })
}

// fittest returns the voter that should lead instead of leader; empty: none is better. A voter whose events a majority
// would store is better than others; among those, the one that reaches the most members, and gets their reports. If the leader does not reach a
// voter and so cannot ask it, its disk counts as working.
func fittest(leader string, voters []string, answers map[string]Ability, may func(id string) bool) string {
	score := func(id string) int {
		a, ok := answers[id]
		if !ok || !a.Writes {
			return 0
		}
		stored := 0
		for _, v := range voters {
			if v == id || slices.Contains(a.Reaches, v) && (answers[v].Writes || !slices.Contains(answers[leader].Reaches, v) && v != leader) {
				stored++
			}
		}
		if stored <= len(voters)/2 {
			return 0
		}
		oneWay := func(other string) bool {
			theirs, asked := answers[other]
			return asked && !slices.Contains(theirs.Reaches, id)
		}
		return 1 + len(slices.DeleteFunc(slices.Clone(a.Reaches), oneWay))
	}
	best, most := "", score(leader)
	for _, v := range voters {
		if s := score(v); v != leader && s > most && may(v) {
			best, most = v, s
		}
	}
	return best
}

// Ability is the result of a test whether a node could work as leader.
type Ability struct {
	Writes  bool     `json:"writes"`  // its disk accepts writes to the log
	Reaches []string `json:"reaches"` // ids of the other members that answered it
}

// Ability tests whether this node could work as leader.
func (n *Node) Ability(ctx context.Context) Ability { return n.transfers.ability(ctx) }

func (t *transfers) ability(ctx context.Context) Ability {
	ctx, cancel := context.WithTimeout(ctx, abilityTimeout)
	defer cancel()
	members := t.consensus.members()
	answers := make([]bool, len(members))
	a := Ability{Reaches: []string{}}
	var tries sync.WaitGroup
	tries.Go(func() { a.Writes = t.disk.test(ctx, &t.consensus.calls) })
	for i, m := range members {
		if !m.Self && t.net.Clock != nil {
			tries.Go(func() {
				_, err := t.net.Clock(ctx, m)
				answers[i] = err == nil
			})
		}
	}
	tries.Wait()
	for i, m := range members {
		if answers[i] {
			a.Reaches = append(a.Reaches, m.ID)
		}
	}
	return a
}

// askAbilities asks members, of which this node is one, and returns their answers by id.
func (t *transfers) askAbilities(ctx context.Context, members []Member) map[string]Ability {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	answers := map[string]Ability{}
	var mu sync.Mutex // guards answers
	var requests sync.WaitGroup
	for _, m := range members {
		requests.Go(func() {
			var a Ability
			var err error
			if m.Self {
				a = t.ability(ctx)
			} else {
				a, err = t.net.Ability(ctx, m)
			}
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				answers[m.ID] = a
			}
		})
	}
	requests.Wait()
	// A member may answer small requests although raft does not reach it: then it counts as not reached. A member whose
	// disk does not accept writes never answers raft, so for that one raft's failure says nothing about the network.
	mine := answers[t.id.Node]
	mine.Reaches = slices.DeleteFunc(mine.Reaches, func(id string) bool {
		a, spoke := answers[id]
		return !t.consensus.alive(raft.ServerID(id)) && (a.Writes || !spoke)
	})
	answers[t.id.Node] = mine
	return answers
}

// forClock transfers the leadership to a voter with a right clock when this node's clock is far from those of a
// majority.
func (t *transfers) forClock(ctx context.Context) {
	c := t.clocks.comparison.Load()
	mine := c.find(t.id.Node)
	if !mine.FarOff || !t.consensus.leading() || !t.allowed() {
		return
	}
	var able []Member
	for _, m := range t.consensus.members() {
		if x := c.find(m.ID); m.Voter && !m.Self && x.ID != "" && !x.Wrong && !t.failedRecently(m.ID) && t.consensus.alive(raft.ServerID(m.ID)) {
			able = append(able, m)
		}
	}
	if len(able) == 0 {
		return
	}
	next := t.successor(able)
	if err := t.automaticallyTo(ctx, next.ID); err != nil {
		t.log.Warn("the clock of this node is far from those of most nodes, but the transfer of the leadership failed", "off", mine.Offset, "node", next.Label(), "err", err)
		return
	}
	t.log.Warn("another node leads now, because the clock of this one is far from those of most nodes", "off", mine.Offset, "node", next.Label())
}

// watchStandstill notices when this process did not run for some time. raft may not: if the answer to its last heartbeat arrived meanwhile, it goes on leading.
func (t *transfers) watchStandstill(ctx context.Context) {
	for last := time.Now(); clock.Pause(ctx, t.timing.nextLook(), nil) == nil; last = time.Now() {
		t.afterStandstill(ctx, time.Since(last))
	}
}

// afterStandstill transfers the leadership if this process stood still for so long that the others were about to elect another leader. Usually its machine is
// overloaded, and will stand still again.
func (t *transfers) afterStandstill(ctx context.Context, stood time.Duration) {
	if stood < t.timing.Heartbeat || !t.consensus.leading() || !t.allowed() || t.failedRecently("") {
		return
	}
	if err := t.automaticallyTo(ctx, ""); err != nil {
		t.log.Warn("this node stood still, but no other one could take over the leadership", "for", stood, "err", err)
		return
	}
	t.log.Warn("another node leads now, because this one stood still", "for", stood)
}

// beforeClose transfers the leadership before this node stops, so that the others need not wait for a timeout.
func (t *transfers) beforeClose() {
	if t.alone || !t.consensus.leading() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), t.timeout())
	defer cancel()
	if err := t.transfer(ctx, ""); err != nil && !errors.Is(err, ErrNoMember) {
		t.log.Warn("the leadership could not be transferred", "err", err)
	}
}
