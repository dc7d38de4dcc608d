package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
)

// longestElection is in heartbeat timeouts: a node that has just lost its lead needs up to six, and a tied vote two more.
const longestElection = 8

// Contact says whether this node reaches a leader or, as leader and during an election, a majority of the voters.
func (n *Node) Contact() rota.Contact {
	if n.alone {
		return rota.Contact{}
	}
	last := n.consensus.lastContact()
	if at := n.majorityReached.Load(); at != nil && at.After(last) {
		last = *at
	}
	if last.IsZero() && n.majorityMissed.Load() {
		return rota.Contact{Lost: true}
	}
	return rota.ContactWithin(n.timing.Heartbeat*4/3, n.startedAt, last, time.Now())
}

// lastContact returns when this node has last heard a leader, or as leader a majority; zero: never.
func (c *consensus) lastContact() time.Time {
	var answers []time.Time
	for _, s := range c.servers() {
		switch {
		case s.Suffrage != raft.Voter:
		case string(s.ID) == c.id.Node:
			answers = append(answers, time.Now())
		default:
			answers = append(answers, c.transport.contact(s.ID).at)
		}
	}
	slices.SortFunc(answers, time.Time.Compare)
	last := c.transport.leaderHeard()
	if len(answers) > 0 && answers[(len(answers)-1)/2].After(last) {
		return answers[(len(answers)-1)/2]
	}
	return last
}

// keepContact asks the other voters while the leader is silent. So an election is told from a fault of the network, and costs no votes.
func (n *Node) keepContact(ctx context.Context) {
	for clock.Pause(ctx, n.timing.nextLook(), nil) == nil {
		switch silent := time.Since(n.consensus.lastContact()); {
		case silent < n.timing.Heartbeat/3, min(silent, time.Since(n.startedAt)) > longestElection*n.timing.Heartbeat, n.Contact().Lost:
		case n.reachesMajority(ctx):
			n.majorityReached.Store(new(time.Now()))
		default:
			n.majorityMissed.Store(true)
		}
	}
}

// reachesMajority returns as soon as most voters have answered.
func (n *Node) reachesMajority(ctx context.Context) bool {
	var requests sync.WaitGroup
	defer requests.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer time.AfterFunc(n.timing.Heartbeat, cancel).Stop() // no deadline, which would mark a slow node as silent
	voters := slices.DeleteFunc(n.Members(), func(m Member) bool { return !m.Voter })
	answers := make(chan error, len(voters))
	for _, m := range voters {
		requests.Go(func() {
			var err error
			if !m.Self {
				_, err = n.net.Clock(ctx, m)
			}
			answers <- err
		})
	}
	reached := 0
	for range voters {
		if reached += rota.OneIf(<-answers == nil); 2*reached > len(voters) {
			return true
		}
	}
	return false
}
