package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
)

// Each node asks all others every few seconds for their time and their health, so that every node can report the
// trouble of all.

// health is what a node tells others about itself.
type health struct {
	Leader    string         `json:"leader,omitempty"`    // name of the leader that it knows; empty: none
	Stale     time.Duration  `json:"stale_ns,omitempty"`  // how long its state may have been older than the cluster's; 0: it is current
	Stuck     bool           `json:"stuck,omitempty"`     // it leads, and its orders are not stored
	Unwritten bool           `json:"unwritten,omitempty"` // its event log cannot store anything new
	Event     uint64         `json:"event,omitempty"`     // index of the newest event in its state
	Trouble   []string       `json:"trouble,omitempty"`   // what is wrong although the node works
	LeftTo    []otherCluster `json:"left_to,omitempty"`   // nodes of another cluster that may write to the DNS instead of this one
}

// health returns the health of this node.
func (n *Node) health() *health {
	s := n.raft.Status()
	h := health{Leader: s.Leader, Stuck: s.Stuck, Unwritten: s.Unwritten, Event: s.Applied, Trouble: n.trouble(s)}
	if found := n.leaderTrouble.Load(); found != nil && n.Leads() {
		h.Trouble = append(h.Trouble, *found...)
	}
	if !s.StaleSince.IsZero() {
		h.Stale = max(time.Since(s.StaleSince), 1)
	}
	if n.net != nil {
		h.LeftTo = slices.DeleteFunc(slices.Clone(n.net.otherClusters.all()), func(r otherCluster) bool { return !r.Yields })
	}
	return &h
}

// How long a node may be silent or have an old state before it is reported. At each start this is normal.
const (
	silentAfter = 8 * time.Second
	staleAfter  = 3 * time.Second
)

// otherNodes has the last answers of the other nodes.
type otherNodes struct {
	mu   sync.Mutex // guards byID
	byID map[string]*otherNode
}

// otherNode is what is known about another node.
type otherNode struct {
	health      health
	staleSince  time.Time // since when it reports an old state; zero: its state is current
	oldSince    time.Time // since when its state may be old
	silentSince time.Time // since when it does not answer; zero: it answers
	refuses     bool      // it says that this node is no member

	lastEvent    uint64    // newest event in its state at lastEventAt
	lastEventAt  time.Time // when that was
	earlierEvent uint64    // the newest event that it had at least staleAfter before its last answer
}

// record stores the answer of a node, or that it did not answer.
func (o *otherNodes) record(ctx context.Context, id string, said *health, err error) {
	if errors.Is(ctx.Err(), context.Canceled) {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.byID == nil {
		o.byID = map[string]*otherNode{}
	}
	x := o.byID[id]
	if x == nil {
		x = &otherNode{}
		o.byID[id] = x
	}
	now := time.Now()
	x.refuses = isRefusal(err)
	if err != nil {
		if x.silentSince.IsZero() {
			x.silentSince = now
		}
		return
	}
	x.silentSince, x.health = time.Time{}, health{}
	if said != nil {
		x.health = *said
	}
	if now.Sub(x.lastEventAt) >= staleAfter {
		x.lastEvent, x.lastEventAt, x.earlierEvent = x.health.Event, now, x.lastEvent
	}
	x.oldSince = now.Add(-x.health.Stale)
	switch {
	case x.health.Stale == 0:
		x.staleSince = time.Time{}
	case x.staleSince.IsZero():
		x.staleSince = now
	}
}

// get returns what is known about a node. The result is zero if it was not asked yet.
func (o *otherNodes) get(id string) otherNode {
	o.mu.Lock()
	defer o.mu.Unlock()
	if x := o.byID[id]; x != nil {
		return *x
	}
	return otherNode{}
}

// isRefused reports whether another node says that this one is no member.
func (o *otherNodes) isRefused() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, x := range o.byID {
		if x.refuses {
			return true
		}
	}
	return false
}

// wasRemoved reports whether this node was removed, as far as it knows or others say.
func (n *Node) wasRemoved(s cluster.Status) bool {
	return s.Removed || s.Leader == "" && n.net != nil && n.net.otherNodes.isRefused()
}

// otherNodesTrouble returns what is wrong with the other nodes. Trouble with clocks that this node reports itself is
// not repeated.
func (n *Node) otherNodesTrouble(own []string) []string {
	if n.net == nil {
		return nil
	}
	other := n.otherCluster.Load()
	members := slices.DeleteFunc(n.raft.Members(), func(m cluster.Member) bool { return other != nil && other.ID == m.ID })
	return n.net.otherNodes.trouble(members, own)
}

func (o *otherNodes) trouble(members []cluster.Member, own []string) []string {
	clocks := slices.ContainsFunc(own, isClockTrouble)
	var out []string
	for _, m := range members {
		x := o.get(m.ID)
		switch {
		case m.Self, x.refuses: // this node reports the reason as its own trouble
		case !x.silentSince.IsZero():
			if time.Since(x.silentSince) > silentAfter {
				out = append(out, fmt.Sprintf("%s does not answer (since %s): if it still runs, its name server may answer with old addresses", m.Label(), clockTime(x.silentSince)))
			}
		default:
			if !x.staleSince.IsZero() && !x.health.Unwritten && time.Since(x.staleSince) > staleAfter {
				out = append(out, m.Label()+" "+describeOldAnswers(x.oldSince))
			}
			for _, t := range x.health.Trouble {
				if !clocks || !isClockTrouble(t) {
					out = append(out, m.Label()+": "+t)
				}
			}
		}
	}
	return out
}

// describeOldAnswers says that a node does not get new events and may give old answers.
func describeOldAnswers(since time.Time) string {
	return fmt.Sprintf("has received no new events since %s, so its name server may answer with old addresses: check its network to the leader, and its disk", clockTime(since))
}

func clockTime(t time.Time) string { return t.UTC().Format("15:04:05Z") }

func isClockTrouble(trouble string) bool { return strings.HasPrefix(trouble, cluster.TroubleClock) }

// mentionsUndecided reports whether a text says already that nothing can be decided.
func mentionsUndecided(trouble []string) bool {
	return slices.ContainsFunc(trouble, func(t string) bool { return strings.Contains(t, cluster.TroubleOrder) })
}

// whyUndecided returns why nothing can be decided now, as far as this node knows, or "".
func (n *Node) whyUndecided(s cluster.Status) string {
	switch {
	case n.wasRemoved(s):
		return "this node was removed from the cluster: use another node"
	case s.Leader == "" && n.net != nil && n.net.creds.CertificateError() != nil:
		return "other nodes refuse connections of this node: use another node"
	case s.Leader == "":
		return "there is no leader. An election needs a majority of the voters: start the missing ones, with their disks. Only if they are lost, run `rota cluster recover` on a remaining node"
	}
	members := n.raft.Members()
	if why := n.whyLogsFull(s, members); why != "" {
		return why
	}
	for _, m := range members {
		if stuck := m.Self && s.Stuck || !m.Self && n.net.otherNodes.get(m.ID).isStuck(); m.Leader && stuck {
			return m.Label() + " is the leader, but its events are not stored"
		}
	}
	return ""
}

func (x otherNode) isStuck() bool { return x.silentSince.IsZero() && x.health.Stuck }

func (n *Node) whyLogsFull(s cluster.Status, members []cluster.Member) string {
	if n.net == nil {
		return new(otherNodes).whyLogsFull(s, members)
	}
	return n.net.otherNodes.whyLogsFull(s, members)
}

// whyLogsFull returns a text if so many voters cannot store events that there is no majority for an order, or "".
func (o *otherNodes) whyLogsFull(s cluster.Status, members []cluster.Member) string {
	var full []string
	voters := 0
	for _, m := range members {
		if !m.Voter {
			continue
		}
		voters++
		if x := o.get(m.ID); m.Self && s.Unwritten || !m.Self && x.silentSince.IsZero() && x.health.Unwritten {
			full = append(full, m.Label())
		}
	}
	if voters-len(full) < voters/2+1 {
		return "no majority of the voters can store new events: the event log cannot be written on " + strings.Join(full, ", ")
	}
	return ""
}

// whyOrderFails returns why no majority can store an order, if this is known in advance, or "". Without a leader, or if
// only the leader's disk hangs, another node may lead soon. The only voter learns from each order whether its disk
// works.
func (n *Node) whyOrderFails() string {
	switch s := n.raft.Status(); {
	case n.wasRemoved(s):
		return n.whyUndecided(s)
	case s.Leader != "" && s.Voters > 1:
		return n.whyLogsFull(s, n.raft.Members())
	}
	return ""
}

// missingEvents returns a text if other nodes have had newer events for a while although this node hears the leader, or
// "". This happens if only small packets pass the network.
func (n *Node) missingEvents(s cluster.Status) string {
	if n.net == nil {
		return ""
	}
	return n.net.otherNodes.missingEvents(s, n.raft.Members())
}

func (o *otherNodes) missingEvents(than cluster.Status, members []cluster.Member) string {
	if !than.StaleSince.IsZero() || than.Removed {
		return ""
	}
	for _, m := range members {
		if x := o.get(m.ID); !m.Self && x.silentSince.IsZero() && x.earlierEvent > than.Applied {
			why := "check its network to the leader, also with large packets"
			if than.Unwritten {
				why = "its event log cannot be written"
			}
			return fmt.Sprintf("this node lacks events that %s has, so its name server may answer with old addresses: %s", m.Label(), why)
		}
	}
	return ""
}

// whyBehind returns an error if this node's state is old while another node has a leader and a current state.
func (n *Node) whyBehind() error {
	s := n.raft.Status()
	if text := n.missingEvents(s); text != "" {
		return errors.New(text)
	}
	if n.net == nil || s.StaleSince.IsZero() || time.Since(s.StaleSince) < staleAfter || n.whyUndecided(s) != "" && s.Leader != "" {
		return nil
	}
	for _, m := range n.raft.Members() {
		if x := n.net.otherNodes.get(m.ID); !m.Self && x.silentSince.IsZero() && x.health.Leader != "" && x.health.Stale == 0 && !x.health.Stuck {
			return fmt.Errorf("%s receives new events, but this node has received none since %s", m.Label(), clockTime(s.StaleSince))
		}
	}
	return nil
}
