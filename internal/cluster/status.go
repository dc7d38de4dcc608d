package cluster

import (
	"cmp"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota"
)

// Status describes the node at the time of the call.
type Status struct {
	rota.NodeStatus
	Stuck     bool     `json:"stuck,omitempty"`     // this node leads, but none of its events is committed
	Unwritten bool     `json:"unwritten,omitempty"` // the log accepts no new entries, so this node does not count for a majority
	Healthy   bool     `json:"healthy"`             // the state is current, there is a leader and no trouble
	Trouble   []string `json:"trouble,omitempty"`   // the texts of Node.Troubles
}

// Status returns how the node is now.
func (n *Node) Status() Status {
	k := n.consensus.raft.Load()
	state := k.State()
	if state == raft.Leader && !n.consensus.leading() {
		state = raft.Follower
	}
	r, _ := n.role.leadership.load()
	s := Status{Trouble: rota.TroubleTexts(n.Troubles())}
	s.NodeStatus = rota.NodeStatus{
		Cluster: n.id.Cluster, NodeID: n.id.Node, Node: n.name,
		Term: k.CurrentTerm(), Leading: r != nil,
		Last: k.LastIndex(), Commit: k.CommitIndex(), Applied: n.State().Index(),
	}
	switch state {
	case raft.Leader:
		s.Raft, s.Leader = "leader", n.name
	case raft.Candidate:
		s.Raft = "candidate"
	case raft.Follower:
		s.Raft = "follower"
	case raft.Shutdown:
		s.Raft = "shutdown"
	}
	servers := n.consensus.servers()
	// raft returns it nowhere else
	s.Snapshot, _ = strconv.ParseUint(k.Stats()["last_snapshot_index"], 10, 64)
	for _, v := range servers {
		if v.Suffrage == raft.Voter {
			s.Voters++
		}
		if string(v.ID) == n.id.Node {
			s.Voter = v.Suffrage == raft.Voter
		}
	}
	s.Removed = n.consensus.removed(servers)
	if state != raft.Leader {
		s.LastContact = -1
		if at := k.LastContact(); !at.IsZero() {
			s.LastContact = time.Since(at)
		}
		if m, ok := n.Leader(); ok {
			s.Leader = m.Label()
		}
		n.staleness(&s, k)
	} else if r == nil { // older events may not be in the state yet
		s.StaleSince = cmp.Or(k.LastContact(), n.State().At(), n.startedAt)
	}
	s.Unwritten = n.trouble.has(troubleLog)
	s.Stuck = state == raft.Leader && (n.data.disk.hangingSince.Load() != nil || n.trouble.has(troubleOrder))
	s.Healthy = s.Leader != "" && s.StaleSince.IsZero() && len(s.Trouble) == 0
	return s
}

// staleness sets since when the state of a follower may be outdated.
func (n *Node) staleness(s *Status, k *raft.Raft) {
	applied := k.AppliedIndex()
	if c := n.consensus.transport.committed(); c > applied {
		s.Behind = c - applied
	}
	at, held := k.LastContact(), n.consensus.transport.lastUpToDate(applied)
	hangs := n.data.disk.hangingSince.Load()
	switch _, follows := n.followsInMemory(s); {
	case follows:
	case hangs != nil: // heartbeats continue, but no entry is stored
		s.StaleSince = *hangs
	case at.IsZero():
		s.StaleSince = n.State().At() // no leader was heard since the start
		if s.StaleSince.IsZero() {
			s.StaleSince = n.startedAt
		}
	case s.Leader == "" || s.Removed || s.LastContact > n.timing.Heartbeat:
		s.StaleSince = at
	case time.Since(held) > 2*n.timing.Heartbeat:
		s.StaleSince = cmp.Or(held, n.State().At(), n.startedAt)
	case s.Behind > maxTrailing || n.State().Index() == 0:
		s.StaleSince = n.State().At()
		if s.StaleSince.IsZero() {
			s.StaleSince = n.startedAt
		}
	}
}

// troubleKind is the name of a kind of rota.Trouble, and the beginning of its cause.
type troubleKind struct {
	name rota.TroubleKind
	text string
}

// Problems with which a node continues to answer queries.
var (
	troubleLog         = troubleKind{rota.TroubleEventLog, "the event log cannot be written, so this node stores no new events"}
	troubleOrder       = troubleKind{rota.TroubleUndecided, rota.NothingDecided}
	troubleState       = troubleKind{rota.TroubleStateFile, "the state file cannot be written, so a restart takes longer"}
	troubleDuplicateID = troubleKind{rota.TroubleDuplicateID, "two nodes have the same id, so one of them is ignored"}
	troubleMember      = troubleKind{rota.TroubleMemberData, "the cluster has outdated data about this node"}
	troubleIdentity    = troubleKind{rota.TroubleIdentityFile, "the identity file cannot be written, so after a restart this node would not answer from its state"}
	troubleSnapshot    = troubleKind{rota.TroubleSnapshot, "no snapshot can be taken, so the event log grows"}
	troubleClock       = troubleKind{rota.TroubleClock, "the clocks of nodes differ"}
	troubleTooOld      = troubleKind{rota.TroubleOlderNode, "another node may not lead or change anything, and its answers may differ"}
	troubleUnfit       = troubleKind{rota.TroubleUnfitLeader, "this node leads but is not fit to, and no other node is"}
)

// trouble contains the current problems. It logs when one begins, changes or ends.
type trouble struct {
	mu   sync.Mutex            // guards errs
	errs map[troubleKind]error // by problem
}

func (t *trouble) set(log *slog.Logger, what troubleKind, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if old := t.errs[what]; old != nil && old.Error() == err.Error() {
		return
	}
	if t.errs == nil {
		t.errs = map[troubleKind]error{}
	}
	t.errs[what] = err
	log.Error(what.text, "err", err)
}

// has reports whether a problem exists.
func (t *trouble) has(what troubleKind) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.errs[what] != nil
}

func (t *trouble) clear(log *slog.Logger, what troubleKind) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.errs[what] != nil {
		delete(t.errs, what)
		log.Info("over: " + what.text)
	}
}

// list returns the problems and their errors, sorted.
func (t *trouble) list() []rota.Trouble {
	t.mu.Lock()
	defer t.mu.Unlock()
	var out []rota.Trouble
	for what, err := range t.errs {
		out = append(out, rota.Troublef(what.name, "%s: %v", what.text, err))
	}
	slices.SortFunc(out, func(a, b rota.Trouble) int { return cmp.Compare(a.Cause, b.Cause) })
	return out
}

// Troubles returns the problems that the operator should solve.
func (n *Node) Troubles() []rota.Trouble {
	n.consensus.transport.clearDuplicate()
	out := n.trouble.list()
	if missing := n.MissingVotes(); missing != nil {
		t := rota.Troublef(rota.TroubleMissingVotes, "the leader reaches %s, but gets no reports from there", strings.Join(missing, ", "))
		t.Advice = "allow connections to the cluster port in both directions"
		out = append(out, t)
	}
	return out
}
