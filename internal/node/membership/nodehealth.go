package membership

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/util/humanize"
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

// verifyTimeout limits how long to wait for a node.
const verifyTimeout = 10 * time.Second

// describeAll asks all members for their description at the same time.
func (ms *Members) describeAll(ctx context.Context) (members []cluster.Member, said []description, errs []error) {
	members = ms.raft.Members()
	said, errs = make([]description, len(members)), make([]error, len(members))
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for i, m := range members {
		wg.Go(func() {
			begun := time.Now()
			if m.Self {
				said[i], errs[i] = ms.describe(ctx, link.Identity{}, struct{}{})
			} else {
				errs[i] = ms.net.Call(ctx, m.ID, http.MethodGet, nodePath, nil, &said[i])
			}
			said[i].Offset = said[i].Now.Sub(begun.Add(time.Since(begun) / 2))
		})
	}
	wg.Wait()
	return members, said, errs
}

// clockBound is how far clocks may differ.
const clockBound = 2 * time.Second

// Verify asks every member for its health and compares their states.
func (ms *Members) Verify(ctx context.Context) (api.ClusterVerification, error) {
	members, said, errs := ms.describeAll(ctx)
	if other := ms.Others.otherCluster.Load(); other != nil {
		if i := slices.IndexFunc(members, func(m cluster.Member) bool { return m.ID == other.ID }); i >= 0 {
			errs[i] = errors.New("it is now in another cluster")
		}
	}
	v := api.ClusterVerification{Problems: []string{}, Members: []api.MemberVerification{}}
	problem := func(format string, args ...any) { v.Problems = append(v.Problems, fmt.Sprintf(format, args...)) }
	type place struct {
		index  uint64
		format int // nodes of an older version may store less of the same events
	}
	digests := map[place]map[string][]string{} // by place and digest: names of the nodes
	newest := uint64(0)
	for i := range members {
		if d := said[i]; errs[i] == nil {
			newest = max(newest, d.Status.Applied)
			at := place{d.Index, d.Format}
			if digests[at] == nil {
				digests[at] = map[string][]string{}
			}
			digests[at][d.Digest] = append(digests[at][d.Digest], members[i].Label())
		}
	}
	leaders, undecided := map[string]bool{}, false
	shut := ms.WasRemoved(ms.raft.Status()) || ms.net.Credentials.CertificateError() != nil // then no node answers this one, which is reported once
	right, agreed := rightTime(members, said, errs)
	for i, m := range members {
		d := said[i]
		x := api.MemberVerification{ID: m.ID, Name: m.Name, Voter: m.Voter, Answers: errs[i] == nil}
		if errs[i] != nil {
			x.Error = errs[i].Error()
			if !shut {
				problem("%s does not answer: %v", m.Label(), errs[i])
			}
			v.Members = append(v.Members, x)
			continue
		}
		at := digests[place{d.Index, d.Format}]
		together := 0
		for _, who := range at {
			together += len(who)
		}
		x.Index, x.Behind, x.Expires, x.Version = d.Status.Applied, newest-d.Status.Applied, d.Expires, d.Version
		if !m.Self {
			x.Offset = d.Offset
		}
		if together > 1 {
			x.Compared, x.Same = d.Index, 2*len(at[d.Digest]) > together // the state of most nodes is the right one
			if !x.Same {
				problem("the state of %s at event %d differs from that of other nodes: remove the node, and let it join again with an empty data directory", m.Label(), d.Index)
			}
		}
		switch {
		case d.ID != m.ID:
			problem("at the address of %s answers another node, %s", m.Label(), d.ID)
		case d.Status.Removed:
			problem("%s answers that it was removed from the cluster", m.Label())
		}
		switch off := x.Offset - right; {
		case off.Abs() <= clockBound:
		case agreed:
			problem("the clock of %s differs by %v from those of most nodes: correct it with NTP", m.Label(), off.Round(time.Millisecond))
		default:
			problem("the clock of %s differs by %v from this node's, and no majority agrees on the time: correct the wrong clock with NTP", m.Label(), off.Round(time.Millisecond))
		}
		if !d.Status.StaleSince.IsZero() && !d.Status.Removed && !d.Status.Unwritten {
			problem("%s", staleTrouble(m.Label(), d.Status.StaleSince.Add(-x.Offset)))
		}
		if text := d.certificateEnds(time.Now()); text != "" {
			problem("%s", text)
		}
		for _, t := range receivedTroubles(m.Label(), d.Status.Trouble, d.Kinds) {
			undecided = undecided || t.Undecided()
			x.TroubleKinds = append(x.TroubleKinds, t.Kind)
			problem("%s", t)
		}
		for _, t := range d.Failing {
			problem("%s", t)
		}
		if d.Status.Leading {
			leaders[m.Label()] = true
		}
		v.Members = append(v.Members, x)
	}
	if why := ms.WhyUndecided(ms.raft.Status()); why != "" && !undecided {
		problem("%s: %s", rota.NothingDecided, why)
	}
	switch len(leaders) {
	case 0:
		problem("none of the nodes that answer is the leader")
	case 1:
	default:
		problem("more than one node answers that it is the leader: check again in some seconds, after the old leader has noticed the election")
	}
	if missing := namedButMissing(ms.net.NodeNames(), members); missing != "" {
		problem("%s", missing)
	}
	v.Problems = append(v.Problems, geoIPProblems(said)...)
	v.OK = len(v.Problems) == 0
	return v, nil
}

// geoIPProblems says which nodes cannot use their location database, and whether they use different ones.
func geoIPProblems(said []description) (problems []string) {
	var versions []string
	hashes := map[string]bool{}
	for _, d := range said {
		db := d.Status.GeoIP
		if db == nil {
			continue
		}
		if db.Error != "" {
			problems = append(problems, fmt.Sprintf("%s: dns.geoip: %s", d.Name, db.Error))
		}
		if db.Hash != "" {
			hashes[db.Hash] = true
			versions = append(versions, fmt.Sprintf("%s: built %s, SHA-256 %.12s", d.Name, db.Built.Format(time.DateOnly), db.Hash))
		}
	}
	if len(hashes) > 1 {
		problems = append(problems, fmt.Sprintf("the nodes use different GeoIP databases, so they may send a client to different sites (%s): copy the same file to all", strings.Join(versions, "; ")))
	}
	return problems
}

// namedButMissing returns a text if cluster.nodes names several nodes and only one is in the cluster, or "". So it was with nodes that all started with --bootstrap: the
// first one created the cluster, and the others ended.
func namedButMissing(named []string, members []cluster.Member) string {
	if len(members) != 1 || len(named) < 2 {
		return ""
	}
	others := slices.DeleteFunc(slices.Clone(named), func(name string) bool { return name == members[0].Name })
	return fmt.Sprintf("%s is the only node of this cluster, but cluster.nodes names %s, too: start rota there without --bootstrap", members[0].Label(), humanize.Names(others, 10))
}

// rightTime returns how far the clocks of a majority of the voters are ahead of this node's, or false if no majority
// agrees.
func rightTime(members []cluster.Member, said []description, errs []error) (time.Duration, bool) {
	var offsets []time.Duration
	voters := 0
	for i, m := range members {
		if !m.Voter {
			continue
		}
		voters++
		switch {
		case m.Self:
			offsets = append(offsets, 0)
		case errs[i] == nil:
			offsets = append(offsets, said[i].Offset)
		}
	}
	return cluster.MajorityTime(offsets, voters)
}
