package raftadmin

import (
	"context"
	"time"
)

// Server is a member of the cluster.
type Server struct {
	ID      string // id in raft, unique
	Name    string // may be empty, or not unique
	Address string // HOST:PORT for the other nodes
	Voter   bool
}

// State is the raft state of a node.
type State string

// States of a node.
const (
	Follower  State = "follower"
	Candidate State = "candidate"
	Leader    State = "leader"
	Shutdown  State = "shutdown"
)

// Status is the present state of raft on a node.
type Status struct {
	State       State
	Address     string // HOST:PORT for the other nodes
	Term        uint64
	Applied     uint64            // index of the last applied entry of the log
	Last        uint64            // index of the last entry of the log
	Commit      uint64            // index of the last entry that a majority has
	LastContact time.Time         // of the leader; zero: never, or this node is the leader
	Stats       map[string]string // further values to show
}

// Op is a kind of change.
type Op string

// The values also appear in the log.
const (
	AddVoter    Op = "add-voter"    // or gives a member a vote
	AddNonvoter Op = "add-nonvoter" // or changes the address of a member
	Demote      Op = "demote"
	Remove      Op = "remove"
	Transfer    Op = "transfer" // of the leadership
)

// Change is a requested change of the cluster.
type Change struct {
	Op Op
	// ID is Server.ID for Demote, Remove and Transfer; empty means a Transfer to the best node. For AddVoter and
	// AddNonvoter it is the name or id from the command, perhaps of a new node. At most 255 bytes without spaces.
	ID string
	// Address is HOST:PORT of the node, for AddVoter and AddNonvoter. For a Transfer it is optional.
	Address string
	// PreviousIndex refuses the change if the members were changed by a later entry of the log; 0: no condition.
	PreviousIndex uint64
}

// Node is this node of the cluster. Its methods may be called from many goroutines. Those without a context must not
// block, the others must return soon after the context ends. Their errors are shown to the operator.
type Node interface {
	Servers() []Server        // the members, in the order to show
	Leader() (Server, bool)   // false: unknown
	Status() Status           // of this node
	Changed() <-chan struct{} // returns a channel that is closed when the leader may have changed; called before Status and Leader
	// Change returns the index of the entry that made the change, or 0 if there was none.
	Change(ctx context.Context, c Change) (index uint64, err error)
	// Barrier returns when all earlier entries of the log are applied, with its own index. Only for the leader.
	Barrier(ctx context.Context) (index uint64, err error)
	// VerifyLeader returns nil if a majority confirms that this node is the leader.
	VerifyLeader(ctx context.Context) error
	// Snapshot writes the state to disk, so that older entries of the log are not needed.
	Snapshot(ctx context.Context) error
	// Shutdown starts a normal stop of the process, which ends the context of Run, and returns at once. It may be
	// called several times.
	Shutdown()
}
