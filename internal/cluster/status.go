package cluster

import (
	"cmp"
	"strconv"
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
