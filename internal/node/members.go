package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
)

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
func (n *Node) command(ctx context.Context, c command) (commandResult, error) {
	if n.net == nil {
		return commandResult{}, cluster.ErrAlone
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	if c.Op == api.OpLeave {
		c.ID = n.raft.Status().NodeID
	}
	for begun := time.Now(); ; {
		changes := n.decisionsChanged.wait()
		leader, ok := n.raft.Leader()
		var out commandResult
		var err error
		switch {
		case !ok:
			if c.Op == api.OpAdd {
				n.reportMove(ctx, c)
			}
			err = cluster.ErrNoLeader
		case leader.Self:
			out, err = n.runCommand(ctx, link.Identity{}, c)
		default:
			err = n.net.call(ctx, leader.ID, http.MethodPost, commandPath, c, &out)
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
func (n *Node) runCommand(ctx context.Context, from link.Identity, c command) (commandResult, error) {
	if c.Op == opRotateCA {
		err := n.rotateCA(ctx, c)
		n.log.Info("change of the cluster's CA", "author", c.Author, "by", from.String(), "without_agents", c.WithoutAgents, "err", err)
		return commandResult{Index: n.raft.State().Index()}, err
	}
	if c.Op == api.OpAdd && n.raft.State().Authority().Changing() {
		return commandResult{}, errCAChanging
	}
	m, err := n.findMember(ctx, c)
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
			n.checkMove(ctx, m)
		}
		switch {
		case !c.Voter:
			err = n.raft.AddNonvoter(ctx, m)
		case asks || !n.isMember(link.Identity{ID: m.ID}):
			err = n.raft.AddJoiningVoter(ctx, m)
		default:
			err = n.raft.AddVoter(ctx, m)
		}
	case api.OpPromote:
		err = n.raft.Promote(ctx, m.ID)
	case api.OpDemote:
		err = n.raft.Demote(ctx, m.ID)
	case api.OpRemove, api.OpLeave:
		if m.Self && n.raft.Status().Voters > 1 {
			// The next leader removes this node at once. It does not wait until this node is silent.
			if err = n.raft.CheckRemovable(m.ID); err == nil {
				err = n.raft.Transfer(ctx, "")
			}
			if err == nil {
				return commandResult{}, cluster.ErrNotLeader
			}
			break
		}
		err = n.raft.Remove(ctx, m.ID)
	case api.OpTransfer:
		if !m.Self { // otherwise there is nothing to do
			err = n.raft.Transfer(ctx, m.ID)
		}
	default:
		err = fmt.Errorf("this node does not know the command %q: upgrade it first", c.Op)
	}
	n.log.Info("cluster command", "op", c.Op, "node", m.Label(), "address", m.Address, "author", c.Author, "by", from.String(), "err", err)
	if err != nil {
		return commandResult{}, err
	}
	if from.ID != m.ID { // a node that leaves must still get its answer
		n.net.port.Recheck()
	}
	for _, x := range n.raft.Members() {
		if x.ID == m.ID {
			m = x
		}
	}
	out := commandResult{Member: m, Index: n.raft.State().Index(), Members: n.raft.MembersIndex()}
	if silent := n.raft.UnreachableVoters(m.ID); c.Op == api.OpAdd && c.Voter && !m.Voter && len(silent) > 0 {
		n.newcomers.add(m.ID)
		n.decisionsChanged.fire()
		out.Waits = fmt.Sprintf("%s has no vote yet: a new node gets its vote when all voters answer, and %s does not answer. If that node is lost: `rota cluster remove %s`",
			m.Label(), silent[0].Label(), silent[0].Label())
	}
	return out, nil
}

// findMember returns the member that a command is about. A node that is to be added must answer and say who it is, so
// that a wrong address adds nothing.
func (n *Node) findMember(ctx context.Context, c command) (cluster.Member, error) {
	if c.Op == api.OpTransfer && c.ID == "" {
		return cluster.Member{}, nil
	}
	who := cmp.Or(c.ID, c.Name)
	for _, m := range n.raft.Members() {
		if who != "" && (m.ID == who || m.Name == who) {
			if c.Op == api.OpAdd && c.Address != "" {
				m.Address = c.Address
			}
			return m, nil
		}
	}
	if c.Op != api.OpAdd {
		return cluster.Member{}, fmt.Errorf("%w: %s", cluster.ErrNoMember, rota.CleanReason("%s", who))
	}
	var d description
	if err := n.net.call(ctx, c.Address, http.MethodGet, nodePath, nil, &d); err != nil {
		return cluster.Member{}, fmt.Errorf("%w: no node answers at %s, so nothing was added: %v", cluster.ErrUnreachable, c.Address, err)
	}
	if who != "" && who != d.ID && who != d.Name {
		return cluster.Member{}, fmt.Errorf("%w: the node at %s is %s (%s), not %s", api.ErrConflict, c.Address, d.Name, d.ID, rota.CleanReason("%s", who))
	}
	return cluster.Member{ID: d.ID, Name: d.Name, Site: d.Site, Address: c.Address}, nil
}

// serveJoin adds a node that has a certificate of this cluster and asks for it. Every member can be asked.
func (n *Node) serveJoin(ctx context.Context, from link.Identity, c command) (commandResult, error) {
	if !n.net.ownCA && from.ID != "" && from.ID != c.ID && from.Name == c.Name {
		return commandResult{}, fmt.Errorf("%w: %s is already a member, but its old data is missing: is its disk mounted? If the data is lost: `rota cluster remove %s`, and give the node a new key and certificate",
			api.ErrConflict, from.Name, from.Name)
	}
	if from.ID != "" && from.ID != c.ID || from.ID == "" && from.Name != c.Name {
		return commandResult{}, fmt.Errorf("%s may not add another node, %s", from, rota.CleanReason("%s", c.ID))
	}
	if from.ID == "" && slices.ContainsFunc(n.raft.Members(), func(m cluster.Member) bool { return m.ID == c.ID && m.Name != c.Name }) {
		return commandResult{}, fmt.Errorf("%s may not add another node, %s (%s)", from, rota.CleanReason("%s", c.Name), rota.CleanReason("%s", c.ID))
	}
	if c.ID == "" || c.Name == "" || c.Address == "" {
		return commandResult{}, errors.New("the request to join has no id, name or address")
	}
	if text := n.whyYields(); text != "" {
		return commandResult{}, errors.New(text)
	}
	c.Op, c.Author = api.OpAdd, c.Name
	return n.command(ctx, c)
}

// operator runs the API's commands for administrators.
type operator struct{ n *Node }

var _ api.Operator = operator{}

// apiError translates errors of the cluster for the API.
func apiError(err error) error {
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
func (o operator) Change(ctx context.Context, c api.ClusterChange) (api.ClusterChanged, error) {
	n := o.n
	done, err := n.command(ctx, command{
		Op: c.Op, ID: c.Node, Address: c.Address, Voter: c.Voter, Author: c.Author,
	})
	if err != nil {
		return api.ClusterChanged{}, apiError(err)
	}
	out := api.ClusterChanged{Op: c.Op, Node: done.Member.Label(), Members: n.apiMembers()}
	if c.Op == api.OpTransfer {
		_ = clock.Pause(ctx, electionPause, n.raft.LeaderChanged()) // this node learns of the new leader a moment later
	}
	if m, ok := n.raft.Leader(); ok {
		out.Leader = m.Label()
	}
	if done.Waits != "" {
		out.Notes = []string{done.Waits + ", then `rota cluster promote " + done.Member.Label() + "`"}
	}
	if c.Op == api.OpRemove || c.Op == api.OpLeave {
		next := "`rota cluster rotate-ca` on a remaining node"
		if !n.net.ownCA {
			next = "replace the cluster's certificates, too"
		}
		out.Notes = []string{"It can join again only with an empty data directory. If an attacker had access to its machine: " + next + "."}
	}
	return out, nil
}

// electionPause limits how long the answer to a transfer waits for the new leader.
const electionPause = 2 * time.Second

func (n *Node) apiMembers() []cluster.Member {
	out := n.raft.Members()
	for i := range out {
		if n.net == nil {
			out[i].Address = "" // a node that runs alone has no cluster port
			continue
		}
		if since := n.net.otherNodes.get(out[i].ID).silentSince; !out[i].Self && !since.IsZero() && time.Since(since) > silentAfter {
			out[i].SilentSince = since
		}
	}
	return out
}
