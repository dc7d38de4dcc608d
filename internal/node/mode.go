package node

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/nameserver/traffic"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
)

// eventLog has the committed events, as far as this node knows them. The methods are those of cluster.Node.
type eventLog interface {
	State() *state.State
	Changed() <-chan struct{}
	CaughtUp() <-chan struct{}
	Records(after uint64, limit int) []explain.Record
	Cluster() string
	Now() time.Time
	Status() cluster.Status
	LeaderChanged() <-chan struct{}
}

// leaderAccess takes requests to the leader, which may be this node.
type leaderAccess interface {
	nameserver.Updater

	// order appends an event for a client that waits, and returns when this node answers with it.
	order(context.Context, state.Event) (state.Event, error)
	// send is for leaderCall.ask.
	send(ctx context.Context, route leaderRoute, in, out any) error
	// passOn is api.Options.ToLeader.
	passOn(http.ResponseWriter, *http.Request) bool
}

// mode says where the events of a node come from. It is chosen once, at the start. No method waits for a disk or another machine, except open, close and trafficOfOthers.
type mode interface {
	eventLog
	leader() leaderAccess

	// open puts the first configuration in force, when the parts of the process exist. first are the parts that stop just before the name server, and
	// last those that stop before the API and the probes.
	open(*build.Built) (first, last lifecycle.Parts, err error)
	// close is for a node that never ran.
	close() error

	// writesAfter is Records without a limit. A node that has no events still returns the recent writes of publishers.
	writesAfter(index uint64) []explain.Record
	// needOwnLog returns Node.own, or an error that says where to ask.
	needOwnLog() (*ownLog, error)
	// stalledSince returns since when nothing is committed, or reaches this node; zero: it does.
	stalledSince() time.Time
	// contact says whether this node reaches the other nodes, or the API server.
	contact() rota.Contact
	// withLeaderVotes adds to the own report what a stalled leader has found, where this node has no opinion yet.
	withLeaderVotes(*rota.Report) *rota.Report
	// whyUndecided returns why no leader can decide, or "".
	whyUndecided(cluster.Status) string
	// whyNotStarted returns what the node still lacks after its start, or nil.
	whyNotStarted() error
	// checkEdit refuses a valid configuration that this mode cannot serve.
	checkEdit(*config.Config) error
	// anotherNotifies reports whether another node tells receivers of the stall that this one has.
	anotherNotifies() bool
	// troublesOfHolder returns what the holder of the Lease tells a standby. Members of a cluster ask each other instead.
	troublesOfHolder() []rota.Trouble
	// trafficOfOthers is api.AskNodes without this node.
	trafficOfOthers(context.Context, traffic.Query) (replies []api.NodeHistory, all bool)
}

// raftMode is the mode of a node with a disk, alone or in a cluster. Its log is open for as long as the process runs.
type raftMode struct {
	*cluster.Node
	own *ownLog
}

func newRaftMode(n *Node, cfg *config.Config) (mode, error) {
	own, err := openOwnLog(n, cfg, onDisk{})
	if err != nil {
		return nil, err
	}
	return raftMode{own.raft, own}, nil
}

func (m raftMode) open(b *build.Built) (first, last lifecycle.Parts, err error) {
	m.own.node.apiCertificate = membership.NewAPICertificate(m.own.members, m.own.node.current.config)
	return m.own.attach(b)
}

func (m raftMode) close() error                         { return m.own.close() }
func (m raftMode) leader() leaderAccess                 { return m.own }
func (m raftMode) needOwnLog() (*ownLog, error)         { return m.own, nil }
func (m raftMode) stalledSince() time.Time              { return m.own.stalledSince() }
func (m raftMode) whyUndecided(s cluster.Status) string { return m.own.members.WhyUndecided(s) }
func (m raftMode) checkEdit(*config.Config) error       { return nil }
func (m raftMode) troublesOfHolder() []rota.Trouble     { return nil }
func (m raftMode) anotherNotifies() bool                { return false }

// withLeaderVotes adds nothing: each node probes all the time.
func (raftMode) withLeaderVotes(own *rota.Report) *rota.Report { return own }

func (m raftMode) writesAfter(index uint64) []explain.Record { return m.Records(index, 0) }

func (m raftMode) whyNotStarted() error {
	if !lifecycle.CaughtUp(m) {
		return membership.ErrStateIncomplete
	}
	return nil
}

// storage is where the next leader finds the events of an ownLog, and what keeps two leaders apart, beside raft.
type storage interface {
	// awaitStored waits until the next leader would know the events up to an index.
	awaitStored(ctx context.Context, index uint64) error
	// awaitStandbys waits until the nodes without a log answer with the events up to an index.
	awaitStandbys(ctx context.Context, index uint64) error
	// checkRoom refuses so many more bytes of added services if they might not fit.
	checkRoom(more int) error
	// inherited returns what earlier leaders have left beside the state.
	inherited() inheritance

	// whileHeld returns a context that also ends when another node may use the storage.
	whileHeld(context.Context) (context.Context, context.CancelFunc)
	// Held and Confirm are those of kube.Leadership.
	Held() error
	Confirm(context.Context) error
}

type inheritance struct {
	writes     []state.Event // what was published lately, and is not in the log
	incomplete bool          // no leader has read the Kubernetes clusters yet
}

// onDisk is the storage of a node with a disk. The log has everything, and raft alone says who leads.
type onDisk struct{}

func (onDisk) awaitStored(context.Context, uint64) error   { return nil }
func (onDisk) awaitStandbys(context.Context, uint64) error { return nil }
func (onDisk) checkRoom(int) error                         { return nil }
func (onDisk) inherited() inheritance                      { return inheritance{} }
func (onDisk) Held() error                                 { return nil }
func (onDisk) Confirm(context.Context) error               { return nil }

func (onDisk) whileHeld(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithCancel(ctx)
}

// pastWrites returns what this leader and earlier ones have published, oldest first.
func pastWrites(s storage, events eventLog) []state.Event {
	out := slices.Clone(s.inherited().writes)
	for _, r := range events.Records(0, 0) {
		if r.Event.Published != nil && r.Refused == "" {
			out = append(out, r.Event)
		}
	}
	return out
}
