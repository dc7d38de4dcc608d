package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/text"
)

// Node is what this package needs of a running node. Its methods may be called from any goroutine.
type Node interface {
	Leads() bool                       // the tasks of the leader run
	Troubles() []rota.Trouble          // what is wrong although the node works
	LeaderTroubles() []rota.Trouble    // the same for what only a leader knows; it must not wait
	FreezeTroubles() []rota.Trouble    // the same for a freeze of this node alone
	FailingPublishers() []rota.Trouble // zones that cannot be written
	PendingTrials() []string           // publishers whose trial for the last start or reload has no result yet
	GeoIP() *rota.GeoIPStatus          // nil: no database is configured
}

// Options say for which node New is called.
type Options struct {
	Node    Node
	Name    string // of the node
	Dir     string // its data directory
	Raft    *cluster.Node
	Network *Network          // nil: the node runs alone
	Changed *lifecycle.Signal // fired when the state or the leader may have changed; this package fires it, too
	Log     *slog.Logger

	Publishers func() leader.PublisherModes // of the configuration in use; may be nil
	Facts      func() readiness.Node        // of this node; it must not wait, and may be nil
}

// Members is the cluster as one node sees it. With a Network it is an api.Operator.
type Members struct {
	log              *slog.Logger
	name             string // of the node
	dir              string // the data directory
	raft             *cluster.Node
	net              *Network // nil: the node runs alone
	decisionsChanged *lifecycle.Signal
	node             Node
	publishers       func() leader.PublisherModes // may be nil
	facts            func() readiness.Node        // may be nil
	sourceEdits      func() []rota.SourceInput    // may be nil

	CA          *Authority
	Others      *ClusterWatch
	joinProblem atomic.Pointer[rota.Trouble] // why this node is not yet a member, or not yet a voter; nil: no problem is known
	newcomers   pendingNewcomers             // not yet vantages
}

// New returns the members of a node's cluster. Nothing runs yet, see Serve and Parts.
func New(o Options) *Members {
	c := &Members{
		log: o.Log, name: o.Name, dir: o.Dir, raft: o.Raft, net: o.Network, decisionsChanged: o.Changed, node: o.Node, publishers: o.Publishers,
		facts:  o.Facts,
		CA:     &Authority{log: o.Log, name: o.Name, raft: o.Raft, net: o.Network, leads: o.Node.Leads},
		Others: &ClusterWatch{log: o.Log, raft: o.Raft, net: o.Network, leads: o.Node.Leads, decisionsChanged: o.Changed},
	}
	if c.net != nil {
		if err := c.net.otherClusters.saveRecoveries(c.raft.State().Members().Recoveries()); err != nil {
			c.log.Error("the file with the other cluster of the same id cannot be written", "err", err)
		}
		c.Others.otherCluster.Store(mostImportant(nil, c.net.otherClusters.all()))
	}
	return c
}

// Parts returns the tasks that keep a node in its cluster. They close raft at the end.
func (ms *Members) Parts() (parts lifecycle.Parts) {
	if ms.net == nil {
		parts.Add("raft", ms.closeRaftAtEnd).Troubles(ms.raft.Troubles)
		return parts
	}
	// raft uses the port to hand over its leadership, so it must stop before the port.
	parts.Add("cluster port", ms.net.Run)
	parts.Add("raft", ms.closeRaftAtEnd).Troubles(ms.raft.Troubles)
	parts.Add("join", ms.requestMembership).Troubles(ms.Troubles)
	parts.Add("moved nodes", ms.findMovedNodes)
	parts.Add("other clusters", ms.Others.watchOtherClusters)
	parts.Add("replaced certificates", ms.closeReplacedConnections)
	if ms.net.ownCA {
		parts.Add("authority", ms.CA.followCA)
	}
	return parts
}

// closeRaftAtEnd closes raft when ctx ends.
func (ms *Members) closeRaftAtEnd(ctx context.Context) error {
	<-ctx.Done()
	return ms.raft.Close()
}

// IsAlone reports whether there is no other node and never was one.
func (ms *Members) IsAlone() bool {
	if ms.net == nil {
		return true
	}
	return ms.raft.State().Members().NeverHadOtherNodes(len(ms.raft.Members()))
}

// command is a change of the cluster's members, or of its CA, that an operator or a new node requests.
type command struct {
	Op      api.ClusterOp `json:"op"`
	ID      string        `json:"id,omitempty"`
	Name    string        `json:"name,omitempty"`
	Address string        `json:"address,omitempty"`
	Voter   bool          `json:"voter,omitempty"`
	Author  string        `json:"author,omitempty"`

	WithoutAgents bool `json:"without_agents,omitempty"` // for opRotateCA

	Previous uint64 `json:"previous,omitempty"` // index of the last change of members that the sender knows; the command is refused if there was a later one. 0: not checked
}

// commandResult is the answer to a command.
type commandResult struct {
	Member  cluster.Member `json:"member"`
	Index   uint64         `json:"index"`           // of the newest event in the leader's state
	Members uint64         `json:"members"`         // index of the last change of members
	Waits   string         `json:"waits,omitempty"` // why the node is no voter yet although it should be
}

const (
	changeTimeout = 50 * time.Second // for a change of members: a new voter first gets all events
	leaderTimeout = 10 * time.Second // for the election of a leader
)

// command runs a command here or on the leader.
func (ms *Members) command(ctx context.Context, c command) (commandResult, error) {
	if ms.net == nil {
		return commandResult{}, cluster.ErrAlone
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	if c.Op == api.OpLeave {
		c.ID = ms.raft.Status().NodeID
	}
	for begun := time.Now(); ; {
		changes := ms.decisionsChanged.Wait()
		leader, ok := ms.raft.Leader()
		var out commandResult
		var err error
		switch {
		case !ok:
			if c.Op == api.OpAdd {
				ms.reportMove(ctx, c)
			}
			err = cluster.ErrNoLeader
		case leader.Self:
			out, err = ms.runCommand(ctx, link.Identity{}, c)
		default:
			err = ms.net.Call(ctx, leader.ID, http.MethodPost, commandPath, c, &out)
		}
		waits := errors.Is(err, cluster.ErrNotLeader) || errors.Is(err, cluster.ErrNoLeader)
		if !waits || time.Since(begun) > leaderTimeout || clock.Pause(ctx, 300*time.Millisecond, changes) != nil {
			if errors.Is(err, cluster.ErrNoLeader) {
				err = fmt.Errorf("%w. Start the missing nodes, with their disks. Only if so many are lost that no majority can ever run again: stop this node, "+
					"run `rota cluster recover`, and start it", err)
			}
			return out, err
		}
	}
}

// runCommand runs a command on the leader.
func (ms *Members) runCommand(ctx context.Context, from link.Identity, c command) (commandResult, error) {
	if c.Op == opRotateCA {
		err := ms.CA.rotateCA(ctx, c)
		ms.log.Info("change of the cluster's CA", "author", c.Author, "by", from.String(), "without_agents", c.WithoutAgents, "err", err)
		return commandResult{Index: ms.raft.State().Index()}, err
	}
	if c.Op == api.OpAdd && ms.raft.State().Members().Authority().Changing() {
		return commandResult{}, errCAChanging
	}
	m, err := ms.findMember(ctx, c)
	if err != nil {
		return commandResult{}, err
	}
	if c.Previous != 0 {
		ctx = cluster.WithMembersIndex(ctx, c.Previous)
	}
	switch c.Op {
	case api.OpAdd:
		asks := c.Name != "" // otherwise an operator adds the node
		if !asks {
			ms.checkMove(ctx, m)
		}
		switch {
		case !c.Voter:
			err = ms.raft.Membership.AddNonvoter(ctx, m)
		case asks || !isMember(ms.raft.Members(), link.Identity{ID: m.ID}):
			err = ms.raft.Membership.AddJoiningVoter(ctx, m)
		default:
			err = ms.raft.Membership.AddVoter(ctx, m)
		}
	case api.OpPromote:
		err = ms.raft.Membership.Promote(ctx, m.ID)
	case api.OpDemote:
		err = ms.raft.Membership.Demote(ctx, m.ID)
	case api.OpRemove, api.OpLeave:
		if m.Self && ms.raft.Status().Voters > 1 {
			// The next leader removes this node at once. It does not wait until this node is silent.
			if err = ms.raft.Membership.CheckRemovable(m.ID); err == nil {
				err = ms.raft.Transfer(ctx, "")
			}
			if err == nil {
				return commandResult{}, cluster.ErrNotLeader
			}
			break
		}
		err = ms.raft.Membership.Remove(ctx, m.ID)
	case api.OpTransfer:
		if !m.Self { // otherwise there is nothing to do
			err = ms.raft.Transfer(ctx, m.ID)
		}
	default:
		err = fmt.Errorf("this node does not know the command %q: upgrade it first", c.Op)
	}
	ms.log.Info("cluster command", "op", c.Op, "node", m.Label(), "address", m.Address, "author", c.Author, "by", from.String(), "err", err)
	if err != nil {
		return commandResult{}, err
	}
	if from.ID != m.ID { // a node that leaves must still get its answer
		ms.net.Port.Recheck()
	}
	for _, x := range ms.raft.Members() {
		if x.ID == m.ID {
			m = x
		}
	}
	out := commandResult{Member: m, Index: ms.raft.State().Index(), Members: ms.raft.MembersIndex()}
	if silent := ms.raft.Membership.UnreachableVoters(m.ID); c.Op == api.OpAdd && c.Voter && !m.Voter && len(silent) > 0 {
		ms.newcomers.ids.Store(m.ID, true)
		ms.decisionsChanged.Fire()
		out.Waits = fmt.Sprintf("%s has no vote yet: a new node gets its vote when all voters answer, and %s does not answer. If that node is lost: `rota cluster remove %s`",
			m.Label(), silent[0].Label(), silent[0].Label())
	}
	return out, nil
}

// findMember returns the member that a command is about. A node that is to be added must answer and say who it is, so
// that a wrong address adds nothing. The log is prepared for its version.
func (ms *Members) findMember(ctx context.Context, c command) (cluster.Member, error) {
	if c.Op == api.OpTransfer && c.ID == "" {
		return cluster.Member{}, nil
	}
	who := cmp.Or(c.ID, c.Name)
	for _, m := range ms.raft.Members() {
		if who != "" && (m.ID == who || m.Name == who) {
			if c.Op == api.OpAdd && c.Address != "" {
				m.Address = c.Address
			}
			return m, nil
		}
	}
	if c.Op != api.OpAdd {
		return cluster.Member{}, fmt.Errorf("%w: %s", cluster.ErrNoMember, text.CleanReason("%s", who))
	}
	var d description
	if err := ms.net.Call(ctx, c.Address, http.MethodGet, nodePath, nil, &d); err != nil {
		return cluster.Member{}, fmt.Errorf("%w: no node answers at %s, so nothing was added: %v", cluster.ErrUnreachable, c.Address, err)
	}
	if who != "" && who != d.ID && who != d.Name {
		return cluster.Member{}, fmt.Errorf("%w: the node at %s is %s (%s), not %s", api.ErrConflict, c.Address, d.Name, d.ID, text.CleanReason("%s", who))
	}
	m := cluster.Member{ID: d.ID, Name: d.Name, Site: d.Site, Address: c.Address}
	if err := ms.raft.CheckVersion(m.Name, d.Format); err != nil {
		return cluster.Member{}, fmt.Errorf("%w: %w", api.ErrConflict, err)
	}
	return m, nil
}

// serveJoin adds a node that has a certificate of this cluster and asks for it. Every member can be asked.
func (ms *Members) serveJoin(ctx context.Context, from link.Identity, c command) (commandResult, error) {
	if !ms.net.ownCA && from.ID != "" && from.ID != c.ID && from.Name == c.Name {
		return commandResult{}, fmt.Errorf("%w: %s is already a member, but its old data is missing: is its disk mounted? If the data is lost: `rota cluster remove %s`, and give the node a new key and certificate",
			api.ErrConflict, from.Name, from.Name)
	}
	if from.ID != "" && from.ID != c.ID || from.ID == "" && from.Name != c.Name {
		return commandResult{}, fmt.Errorf("%s may not add another node, %s", from, text.CleanReason("%s", c.ID))
	}
	if from.ID == "" && slices.ContainsFunc(ms.raft.Members(), func(m cluster.Member) bool { return m.ID == c.ID && m.Name != c.Name }) {
		return commandResult{}, fmt.Errorf("%s may not add another node, %s (%s)", from, text.CleanReason("%s", c.Name), text.CleanReason("%s", c.ID))
	}
	if c.ID == "" || c.Name == "" || c.Address == "" {
		return commandResult{}, errors.New("the request to join has no id, name or address")
	}
	if text := ms.Others.WhyYields(); text != "" {
		return commandResult{}, errors.New(text)
	}
	c.Op, c.Author = api.OpAdd, c.Name
	return ms.command(ctx, c)
}

// APIError translates errors of the cluster for the API.
func APIError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, cluster.ErrNoMember):
		return fmt.Errorf("%w: %w", api.ErrNoSuch, err)
	case errors.Is(err, cluster.ErrNoMajority), errors.Is(err, cluster.ErrDuplicateID), errors.Is(err, cluster.ErrOtherCluster):
		return fmt.Errorf("%w: %w", api.ErrConflict, err)
	case errors.Is(err, cluster.ErrBehind), errors.Is(err, cluster.ErrUnreachable):
		return fmt.Errorf("%w: %w", api.ErrBusy, err)
	case errors.Is(err, cluster.ErrNoAnswer):
		return fmt.Errorf("%w: %v", context.DeadlineExceeded, err) // the order may have been stored
	case errors.Is(err, cluster.ErrNotLeader), errors.Is(err, cluster.ErrNoLeader), errors.Is(err, cluster.ErrBusy), errors.Is(err, cluster.ErrClosed):
		return fmt.Errorf("%w: %w", api.ErrNoLeader, err)
	}
	return err
}

// Change runs a command that came over the API.
func (ms *Members) Change(ctx context.Context, c api.ClusterChange) (api.ClusterChanged, error) {
	done, err := ms.command(ctx, command{
		Op: c.Op, ID: c.Node, Address: c.Address, Voter: c.Voter, Author: c.Author,
	})
	if err != nil {
		return api.ClusterChanged{}, APIError(err)
	}
	out := api.ClusterChanged{Op: c.Op, Node: done.Member.Label(), Members: ms.List()}
	if c.Op == api.OpTransfer {
		_ = clock.Pause(ctx, electionPause, ms.raft.LeaderChanged()) // this node learns of the new leader a moment later
	}
	if m, ok := ms.raft.Leader(); ok {
		out.Leader = m.Label()
	}
	if done.Waits != "" {
		out.Notes = []string{done.Waits + ", then `rota cluster promote " + done.Member.Label() + "`"}
	}
	if c.Op == api.OpRemove || c.Op == api.OpLeave {
		next := "`rota cluster rotate-ca` on a remaining node"
		if !ms.net.ownCA {
			next = "replace the cluster's certificates, too"
		}
		out.Notes = []string{"It can join again only with an empty data directory. If an attacker had access to its machine: " + next + "."}
	}
	return out, nil
}

// electionPause limits how long the answer to a transfer waits for the new leader.
const electionPause = 2 * time.Second

// List returns the members as the API shows them.
func (ms *Members) List() []cluster.Member {
	out := ms.raft.Members()
	for i := range out {
		if ms.net == nil {
			out[i].Address = "" // a node that runs alone has no cluster port
			continue
		}
		if since := ms.net.otherNodes.get(out[i].ID).silentSince; !out[i].Self && !since.IsZero() && time.Since(since) > silentAfter {
			out[i].SilentSince = since
		}
	}
	return out
}

// isMember reports whether a node is a member: by its id, or by its name if certificates have no ids.
func isMember(members []cluster.Member, who link.Identity) bool {
	return slices.ContainsFunc(members, func(m cluster.Member) bool {
		return who.ID != "" && m.ID == who.ID || who.ID == "" && who.Name != "" && m.Name == who.Name
	})
}

func otherVoters(raft *cluster.Node) []cluster.Member {
	return slices.DeleteFunc(raft.Members(), func(m cluster.Member) bool { return m.Self || !m.Voter })
}

// WritesAlone reports whether no other process may write as this installation. Another cluster with the same id may
// have done so until it was found.
func (ms *Members) WritesAlone() bool {
	r := ms.Others.otherCluster.Load()
	return ms.IsAlone() && (r == nil || r.Of != "")
}
