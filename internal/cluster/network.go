package cluster

import (
	"cmp"
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
)

// Network connects a node with others. This package opens no sockets itself: it calls these functions.
type Network struct {
	// Address is where other nodes reach this one. It is stored in the raft configuration.
	Address string

	// FindAddress returns the current Address, given the address that the cluster knows and those of the other nodes.
	// Nil: Address is set.
	FindAddress func(known string, others []string) string

	// HasMoved reports whether a member now answers at another address, and whether that is certain: a copied disk
	// looks the same. It must be quick. Nil: no member moves.
	HasMoved func(m Member, address string) (yes, certain bool)

	// MeantForThisNode reports whether a member that calls means this node, and not a former one with the same
	// certificate and address. It is called while the node waits to be added, and must be quick. Nil: each node has its
	// own certificate.
	MeantForThisNode func() bool

	// Transport returns raft's transport. It must verify that each message comes from the node that it names. If it has
	// a Close method, the node calls that when it closes.
	Transport func(Identity) (raft.Transport, error)

	// Bootstrap creates a new cluster of this one node if the data directory is empty. Without it, a node with an empty
	// data directory waits until a leader adds it.
	Bootstrap bool

	// Cluster is the id of the node's cluster, for instance from its certificate. A data directory of another cluster
	// is refused. It is required for an empty data directory without Bootstrap.
	Cluster string

	// Site is the site of the node.
	Site string

	// Forward sends an event to the leader, which calls AppendLocal. It returns ErrNoAnswer if it is unknown whether
	// the leader has the event, and ErrNotLeader if that node does not lead; both may be wrapped. After these two,
	// Append tries again with the same event id, so that the event is applied once. Other errors are final. Nil: Append
	// works on the leader only.
	Forward func(ctx context.Context, leader Member, e state.Event) (state.Event, error)

	// IsRefusal reports whether a call failed because the other node refuses this one, for instance after its removal.
	// Nil: never.
	IsRefusal func(error) bool

	// RejoinHint tells the operator how a removed node can join again. It is part of an error message.
	RejoinHint string

	// CheckFitness asks a node whether it could lead, for instance whether it reaches the DNS; nil if so. It has
	// fitnessTimeout. Nil: every node is fit.
	CheckFitness func(ctx context.Context, m Member) error

	// Clock asks a node for its Node.Clock. A node whose clock is far from those of a majority does not lead while
	// others can. Nil: clocks are not compared.
	Clock func(ctx context.Context, m Member) (time.Time, error)

	// Format returns the newest event format that a node has announced (rota.NewestFormat); 0: none yet. Nil: every
	// node knows the newest.
	Format func(id string) int

	// MemberKeys returns the known public keys of members, if certificates contain no node ids. They are stored in the
	// state to recognize a removed node. Nil: certificates contain the ids.
	MemberKeys func() []state.NodeKey

	// Ability asks a node for its Node.Ability. A leader whose disk does not answer, or that does not reach a member,
	// transfers the leadership to a better one. Nil: it does not.
	Ability func(ctx context.Context, m Member) (Ability, error)

	Timing Timing
}

// Timing is the timing of raft. The zero value suits nodes on several continents: a new leader is elected in less than
// five seconds, with the exceptions in DESIGN.md.
type Timing struct {
	Heartbeat time.Duration // a follower without a message from the leader for one to three times this long stands for election; 0: 1.5 s
	Election  time.Duration // an election is repeated after one to two times this long; 0: Heartbeat
	Lease     time.Duration // a leader that does not reach a majority for this long stops leading; 0: 4/5 of Heartbeat
	Commit    time.Duration // an idle leader repeats what is committed after one to two times this long; 0: a third of Heartbeat
}

// DefaultHeartbeat is the default of Timing.Heartbeat. It is as long as five round trips of 300 ms.
const DefaultHeartbeat = 1500 * time.Millisecond

func (t Timing) orDefault() Timing {
	t.Heartbeat = cmp.Or(t.Heartbeat, DefaultHeartbeat)
	t.Election = max(cmp.Or(t.Election, t.Heartbeat), t.Heartbeat)
	t.Lease = min(cmp.Or(t.Lease, t.Heartbeat*4/5), t.Heartbeat)
	t.Commit = cmp.Or(t.Commit, t.Heartbeat/3)
	return t
}

// nextLook returns how long the loops wait that look for missing heartbeats.
func (t Timing) nextLook() time.Duration { return clock.Aligned(t.Heartbeat / 3) }

func (l *local) address() raft.ServerAddress {
	return raft.ServerAddress(cmp.Or(l.net.Address, l.id.Node))
}

// findAddress finds the current address of this node.
func (l *local) findAddress(servers []raft.Server) {
	if l.net.FindAddress == nil {
		return
	}
	known, others := "", []string{}
	for _, s := range servers {
		if string(s.ID) == l.id.Node {
			known = string(s.Address)
		} else {
			others = append(others, string(s.Address))
		}
	}
	if known != "" || l.net.Address == "" {
		l.net.Address = l.net.FindAddress(known, others)
	}
}
