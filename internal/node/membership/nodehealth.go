package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
)

// Each node asks all others every few seconds for their time and their health, so that every node can report the
// trouble of all.

// health is what a node tells others about itself.
type health struct {
	Leader    string         `json:"leader,omitempty"`        // name of the leader that it knows; empty: none
	Stale     time.Duration  `json:"stale_ns,omitempty"`      // how long its state may have been older than the cluster's; 0: it is current
	Stuck     bool           `json:"stuck,omitempty"`         // it leads, and its orders are not stored
	Unwritten bool           `json:"unwritten,omitempty"`     // its event log cannot store anything new
	Event     uint64         `json:"event,omitempty"`         // index of the newest event in its state
	Trouble   []string       `json:"trouble,omitempty"`       // what is wrong although the node works
	Kinds     []troubleKind  `json:"trouble_kinds,omitempty"` // of each of these
	LeftTo    []otherCluster `json:"left_to,omitempty"`       // nodes of another cluster that may write to the DNS instead of this one

	Publishers leader.PublisherModes `json:"publishers,omitempty"`
	Facts      *nodeFacts            `json:"facts,omitempty"`

	SourceEdits []rota.SourceInput `json:"source_edits,omitempty"` // of discover blocks and files with targets; not in force yet
}

// health returns the health of this node.
func (ms *Members) health() *health {
	s := ms.raft.Status()
	h := health{Leader: s.Leader, Stuck: s.Stuck, Unwritten: s.Unwritten, Event: s.Applied}
	h.Trouble, h.Kinds = troublesToSend(slices.Concat(ms.node.Troubles(), ms.node.LeaderTroubles(), ms.node.FreezeTroubles()))
	if !s.StaleSince.IsZero() {
		h.Stale = max(time.Since(s.StaleSince), 1)
	}
	h.LeftTo = slices.DeleteFunc(slices.Clone(ms.net.otherClusters.all()), func(r otherCluster) bool { return !r.Yields })
	if ms.publishers != nil {
		h.Publishers = ms.publishers()
	}
	if ms.facts != nil {
		h.Facts = factsToSend(ms.facts())
	}
	if ms.sourceEdits != nil {
		h.SourceEdits = ms.sourceEdits()
	}
	return &h
}

// ShareSourceEdits sets the function whose result other nodes get from SourceEdits. Call it before the node serves them.
func (ms *Members) ShareSourceEdits(own func() []rota.SourceInput) { ms.sourceEdits = own }

// SourceEdits returns the edits of discover blocks and files with targets that the other members have reported last.
func (ms *Members) SourceEdits() (edits []rota.SourceInput) {
	if ms.net == nil {
		return nil
	}
	for _, m := range ms.raft.Members() {
		if !m.Self {
			edits = append(edits, ms.net.otherNodes.get(m.ID).health.SourceEdits...)
		}
	}
	return edits
}

// PublisherModes returns the name of this node, and the modes of all voters by name.
func (ms *Members) PublisherModes() (self string, voters map[string]leader.PublisherModes) {
	voters = map[string]leader.PublisherModes{}
	for _, m := range ms.raft.Members() {
		switch {
		case !m.Voter:
		case m.Self:
			self = m.Label()
			voters[self] = ms.publishers()
		default:
			voters[m.Label()] = nil // a silent voter counts, but its modes are unknown
			if x := ms.net.otherNodes.get(m.ID); x.silentSince.IsZero() {
				voters[m.Label()] = x.health.Publishers
			}
		}
	}
	return self, voters
}

// Troubles returns what is wrong with the membership and the certificates of this node.
func (ms *Members) Troubles() []rota.Trouble {
	var out []rota.Trouble
	if ms.net != nil {
		out = slices.Concat(ms.missingEvents(ms.raft.Status()), ms.net.Troubles(), ms.CA.troubles())
	}
	out = append(out, ms.Others.Troubles()...)
	if t := ms.joinProblem.Load(); t != nil {
		out = append(out, *t)
	}
	return out
}

// troubleKind is sent beside the text of a trouble. It does not repeat the text, because the health must also pass a network that loses large packets.
type troubleKind struct {
	Kind    rota.TroubleKind `json:"kind"`
	Subject string           `json:"subject,omitempty"`

	rota.TroubleFacts
	ReasonAt [2]int `json:"reason_at,omitzero"` // in place of Reason: the bytes at which it begins and ends in the text
}

// kindToSend returns what is sent beside the text of a trouble.
func kindToSend(t rota.Trouble) troubleKind {
	k := troubleKind{Kind: t.Kind, Subject: t.Subject, TroubleFacts: t.Facts}
	if from := strings.Index(t.Text(), k.Reason); from >= 0 {
		k.ReasonAt = [2]int{from, from + len(k.Reason)}
		k.Reason = ""
	}
	return k
}

// trouble is the reverse of kindToSend.
func (k troubleKind) trouble(text string) rota.Trouble {
	if from, to := k.ReasonAt[0], k.ReasonAt[1]; 0 <= from && from < to && to <= len(text) {
		k.Reason = text[from:to]
	}
	return rota.Trouble{Kind: k.Kind, Subject: k.Subject, Cause: text, Facts: k.TroubleFacts}
}

// troublesToSend returns troubles as a reply has them. That a node abstains is left out, because its reports say so.
func troublesToSend(all []rota.Trouble) (texts []string, kinds []troubleKind) {
	for _, t := range all {
		if t.Kind != rota.TroubleAbstains {
			texts, kinds = append(texts, t.Text()), append(kinds, kindToSend(t))
		}
	}
	return texts, kinds
}

// receivedTroubles returns the troubles in a reply of a node. A text without a kind is kept.
func receivedTroubles(node string, texts []string, kinds []troubleKind) []rota.Trouble {
	out := make([]rota.Trouble, len(texts))
	for i, text := range texts {
		var kind troubleKind
		if len(kinds) == len(texts) {
			kind = kinds[i]
		}
		out[i] = kind.trouble(text)
		out[i].Node = node
	}
	return out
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
	saysRemoved bool      // about this node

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
	x.saysRemoved = isRemoval(err)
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

// anySaysRemoved reports whether a member says that this node was removed. Former members are not asked again, so their last answers do not count.
func (o *otherNodes) anySaysRemoved(members []cluster.Member) bool {
	return slices.ContainsFunc(members, func(m cluster.Member) bool { return o.get(m.ID).saysRemoved })
}

// WasRemoved reports whether this node was removed: its own log says so, or it has no leader and a member says so.
func (ms *Members) WasRemoved(s cluster.Status) bool {
	return s.Removed || s.Leader == "" && ms.net != nil && ms.net.otherNodes.anySaysRemoved(ms.raft.Members())
}

// OtherNodesTrouble returns what is wrong with the other nodes. Trouble with clocks that this node reports itself is
// not repeated.
func (ms *Members) OtherNodesTrouble(own []rota.Trouble) []rota.Trouble {
	if ms.net == nil {
		return nil
	}
	other := ms.Others.otherCluster.Load()
	members := slices.DeleteFunc(ms.raft.Members(), func(m cluster.Member) bool { return other != nil && other.ID == m.ID })
	return ms.net.otherNodes.trouble(members, own)
}

func (o *otherNodes) trouble(members []cluster.Member, own []rota.Trouble) []rota.Trouble {
	clocks := slices.ContainsFunc(own, func(t rota.Trouble) bool { return t.Kind == rota.TroubleClock })
	var out []rota.Trouble
	for _, m := range members {
		x := o.get(m.ID)
		switch {
		case m.Self, x.saysRemoved: // this node reports the reason as its own trouble
		case !x.silentSince.IsZero():
			if time.Since(x.silentSince) > silentAfter {
				text := fmt.Sprintf("does not answer (since %s)", clockTime(x.silentSince))
				out = append(out, rota.Trouble{Kind: rota.TroubleSilent, Node: m.Label(), Cause: text})
			}
		default:
			if !x.staleSince.IsZero() && !x.health.Unwritten && time.Since(x.staleSince) > staleAfter {
				out = append(out, staleTrouble(m.Label(), x.oldSince))
			}
			for _, t := range receivedTroubles(m.Label(), x.health.Trouble, x.health.Kinds) {
				if !clocks || t.Kind != rota.TroubleClock {
					out = append(out, t)
				}
			}
		}
	}
	return out
}

// staleTrouble says that a node does not get new events.
func staleTrouble(node string, since time.Time) rota.Trouble {
	return rota.Trouble{
		Kind: rota.TroubleStale, Node: node,
		Cause:  fmt.Sprintf("has received no new events since %s", clockTime(since)),
		Advice: "check its network to the leader, and its disk",
	}
}

func clockTime(t time.Time) string { return t.UTC().Format("15:04:05Z") }

// WhyUndecided returns why nothing can be decided now, as far as this node knows, or "".
func (ms *Members) WhyUndecided(s cluster.Status) string {
	switch {
	case ms.WasRemoved(s):
		return "this node was removed from the cluster: use another node"
	case s.Leader == "" && ms.net != nil && ms.net.Credentials.CertificateError() != nil:
		return "other nodes refuse connections of this node: use another node"
	case s.Leader == "":
		// The answer must be from well after the last heartbeat: a leader that has just died has also answered the last request.
		if m, x, ok := ms.answeringLeader(); ok && (s.LastContact < 0 || s.LastContact-time.Since(x.oldSince) > staleAfter) {
			return m.Label() + " is the leader, but its heartbeats do not reach this node: use another node. If this lasts, check that the leader can connect to this node's cluster port"
		}
		return "there is no leader. An election needs a majority of the voters: start the missing ones, with their disks. Only if they are lost permanently, run `rota cluster recover` on a remaining node"
	case ms.raft.MissingVotes() != nil:
		return s.Leader + " is the leader, but too few votes reach it"
	}
	members := ms.raft.Members()
	if why := ms.whyLogsFull(s, members); why != "" {
		return why
	}
	for _, m := range members {
		if stuck := m.Self && s.Stuck || !m.Self && ms.net.otherNodes.get(m.ID).isStuck(); m.Leader && stuck {
			return m.Label() + " is the leader, but its events are not stored"
		}
	}
	return ""
}

// LeaderToFetchFrom returns the leader if its events do not reach the log of this node: the log cannot be written, or the leader answers requests but cannot send any.
func (ms *Members) LeaderToFetchFrom() (cluster.Member, bool) {
	s := ms.raft.Status()
	if m, ok := ms.raft.Leader(); ok || s.Removed {
		// After failed writes the leader sends nothing for up to ten seconds, so a restarted node does not know yet that its disk is full.
		notSent := !s.StaleSince.IsZero() && s.Behind == 0 && ms.net.otherNodes.get(m.ID).health.Event > s.Applied
		return m, !m.Self && !s.Removed && (s.Unwritten || notSent)
	}
	m, x, ok := ms.answeringLeader()
	return m, ok && (x.health.Event > s.Applied || ms.raft.Contact().Lost || s.Unwritten)
}

// answeringLeader returns another member that has answered the last request, and has said that it leads.
func (ms *Members) answeringLeader() (cluster.Member, otherNode, bool) {
	for _, m := range ms.raft.Members() {
		if m.Self {
			continue
		}
		if x := ms.net.otherNodes.get(m.ID); x.silentSince.IsZero() && x.health.Leader == m.Label() {
			return m, x, true
		}
	}
	return cluster.Member{}, otherNode{}, false
}

func (x otherNode) isStuck() bool { return x.silentSince.IsZero() && x.health.Stuck }

func (ms *Members) whyLogsFull(s cluster.Status, members []cluster.Member) string {
	if ms.net == nil {
		return new(otherNodes).whyLogsFull(s, members)
	}
	return ms.net.otherNodes.whyLogsFull(s, members)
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

// WhyOrderFails returns why no majority can store an order, if this is known in advance, or "". Without a leader, or if
// only the leader's disk hangs, another node may lead soon. The only voter learns from each order whether its disk
// works.
func (ms *Members) WhyOrderFails() string {
	switch s := ms.raft.Status(); {
	case ms.WasRemoved(s):
		return ms.WhyUndecided(s)
	case s.Leader != "" && s.Voters > 1:
		return ms.whyLogsFull(s, ms.raft.Members())
	}
	return ""
}

// missingEvents says whether other nodes have had newer events for a while although this node hears the leader.
// This happens if only small packets pass the network.
func (ms *Members) missingEvents(s cluster.Status) []rota.Trouble {
	if ms.net == nil {
		return nil
	}
	return ms.net.otherNodes.missingEvents(s, ms.raft.Members())
}

func (o *otherNodes) missingEvents(than cluster.Status, members []cluster.Member) []rota.Trouble {
	if !than.StaleSince.IsZero() || than.Removed {
		return nil
	}
	for _, m := range members {
		if x := o.get(m.ID); !m.Self && x.silentSince.IsZero() && x.earlierEvent > than.Applied {
			t := rota.Troublef(rota.TroubleMissingEvents, "this node lacks events that %s has", m.Label())
			if than.Unwritten {
				t.Cause += ": its event log cannot be written"
			} else {
				t.Advice = "check its network to the leader, also with large packets"
			}
			return []rota.Trouble{t}
		}
	}
	return nil
}

// WhyBehind returns an error if this node's state is old while another node has a leader and a current state.
func (ms *Members) WhyBehind() error {
	s := ms.raft.Status()
	if missing := ms.missingEvents(s); missing != nil {
		return errors.New(missing[0].Text())
	}
	if ms.net == nil || s.StaleSince.IsZero() || time.Since(s.StaleSince) < staleAfter || ms.WhyUndecided(s) != "" && s.Leader != "" {
		return nil
	}
	for _, m := range ms.raft.Members() {
		if x := ms.net.otherNodes.get(m.ID); !m.Self && x.silentSince.IsZero() && x.health.Leader != "" && x.health.Stale == 0 && !x.health.Stuck {
			return fmt.Errorf("%s receives new events, but this node has received none since %s", m.Label(), clockTime(s.StaleSince))
		}
	}
	return nil
}

// ErrStateIncomplete says that a node has just joined, and still lacks events.
var ErrStateIncomplete = errors.New("the cluster's state is not whole here yet")

// RefusesAgents returns why agents must ask another node, or nil. If this node knows no leader, that is no reason:
// there may be none, and otherwise the agent finds it when it reports.
func (ms *Members) RefusesAgents() error {
	if ms.WasRemoved(ms.raft.Status()) {
		return errors.New("this node was removed from the cluster: use another node")
	}
	if text := ms.Others.WhyYields(); text != "" {
		return errors.New(text)
	}
	if !lifecycle.CaughtUp(ms.raft) {
		return ErrStateIncomplete
	}
	return nil
}
