package membership

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/text"
)

// requestMembership asks the known nodes to add this one to the cluster, until they have. The node asks to be a voter
// unless it joined as a nonvoter. While another voter is dead, a new node is added without a vote, and goes on asking.
// Once it was a voter it stops asking: an operator may have taken its vote.
func (ms *Members) requestMembership(ctx context.Context) error {
	w, asked := ms.net, false
	for wait := time.Second; ; wait = min(2*wait, 10*time.Second) {
		me, in := ms.raft.Status(), len(ms.raft.Members()) > 0
		h, err := w.pendingJoin()
		switch {
		case err != nil && in:
			ms.log.Warn("join.json cannot be read; this node does not need it, because it is already a member", "err", err)
		case err != nil:
			return fmt.Errorf("this node does not know the address of any other node: %w; set cluster.join, or run `rota cluster join` again with an empty data directory", err)
		}
		if me.Removed || me.Voter || in && !h.AwaitsVote && !asked {
			ms.joinProblem.Store(nil)
			if h.AwaitsVote {
				if err := w.saveAwaitsVote(false); err != nil {
					ms.log.Warn("it could not be stored that this node got its vote", "err", err)
				}
			}
			<-ctx.Done()
			return nil
		}
		if !in && !h.AwaitsVote && !h.Nonvoter && len(h.Addresses) > 0 {
			asked = true
			if err := w.saveAwaitsVote(true); err != nil {
				ms.log.Warn("it could not be stored that this node waits for a vote", "err", err)
			}
		}
		ms.joinProblem.Store(ms.requestMembershipOnce(ctx, me, h))
		if err := clock.Pause(ctx, wait, nil); err != nil {
			return nil
		}
	}
}

// requestMembershipOnce asks one node after the other. It returns why the node is not yet what it should be, or nil.
func (ms *Members) requestMembershipOnce(ctx context.Context, me cluster.Status, h pendingJoin) *rota.Trouble {
	w, ask := ms.net, h.Addresses
	if leader, ok := ms.raft.Leader(); ok {
		ask = append([]string{leader.ID}, ask...)
	}
	if len(ask) == 0 {
		if ms.joinProblem.Load() == nil {
			ms.log.Info("this node waits until it is added to a cluster", "address", w.Address)
		}
		return &rota.Trouble{
			Kind: rota.TroubleNotAdded, Cause: "this node is not in a cluster yet, and does not know the address of another node",
			Advice: "run `rota cluster add` on another node, with the address " + w.Address + ", or set cluster.join here",
		}
	}
	if !w.membershipConfirmed.Load() {
		var confirming sync.WaitGroup
		defer confirming.Wait()
		ctx, end := context.WithCancel(ctx)
		defer end()
		confirming.Go(func() { ms.awaitConfirmation(ctx, me.NodeID, h.Addresses) })
	}
	var errs []error
	for _, at := range ask {
		var done commandResult
		err := w.Call(ctx, at, http.MethodPost, joinPath, command{
			ID: me.NodeID, Name: me.Node, Address: w.Address, Voter: !h.Nonvoter,
		}, &done)
		if err == nil {
			ms.log.Info("this node has joined the cluster", "by", at, "voter", done.Member.Voter)
			if done.Waits == "" {
				return nil
			}
			return &rota.Trouble{Kind: rota.TroubleAwaitsVote, Cause: done.Waits}
		}
		errs = append(errs, fmt.Errorf("%s: %w", at, err))
	}
	ms.log.Warn("this node could not join the cluster yet; it tries again", "err", errors.Join(errs...))
	return &rota.Trouble{Kind: rota.TroubleJoinFailed, Cause: "this node could not join the cluster yet; it tries again: " + text.Clean(strings.ReplaceAll(errors.Join(errs...).Error(), "\n", "; "))}
}

// confirmEvery is how often other nodes are asked whether this one is a member, while a request to add it runs.
const confirmEvery = 200 * time.Millisecond

// awaitConfirmation lets this node answer raft as soon as another node lists its id among the members. Until then a
// message of the leader may be for a former node with the same certificate. To answer in its place could mean that one
// member votes twice.
func (ms *Members) awaitConfirmation(ctx context.Context, id string, addresses []string) {
	for ; ctx.Err() == nil; _ = clock.Pause(ctx, confirmEvery, nil) {
		for _, at := range addresses {
			var d description
			if err := ms.net.Call(ctx, at, http.MethodGet, nodePath, nil, &d); err != nil {
				continue
			}
			if d.Standing != nil && slices.Contains(d.Standing.Members, id) {
				ms.net.membershipConfirmed.Store(true)
				return
			}
		}
	}
}

// joinFile has the nodes that a node may ask to become a member.
const joinFile = "join.json"

// pendingJoin is what a node needs to ask to become a member.
type pendingJoin struct {
	Addresses  []string `json:"addresses"`
	Nonvoter   bool     `json:"nonvoter,omitempty"`
	AwaitsVote bool     `json:"awaits_vote,omitempty"` // it should be a voter and was none yet
}

// pendingJoin returns the nodes that the join token named, and those of cluster.join.
func (w *Network) pendingJoin() (pendingJoin, error) {
	h, err := readPendingJoin(filepath.Join(w.dir, linkDir, joinFile))
	if err != nil && len(w.cfg.Join) == 0 {
		return h, err
	}
	for _, at := range w.cfg.Join {
		if at != w.Address && !slices.Contains(h.Addresses, at) {
			h.Addresses = append(h.Addresses, at)
		}
	}
	return h, nil
}

// saveAwaitsVote records on disk whether this node still waits to become a voter.
func (w *Network) saveAwaitsVote(waits bool) error {
	path := filepath.Join(w.dir, linkDir, joinFile)
	h, err := readPendingJoin(path)
	if err != nil {
		return err
	}
	h.AwaitsVote = waits
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return lifecycle.WriteJSON(path, h)
}

// pendingNewcomers are nodes that joined while a voter was dead. They are neither voters nor vantages until that voter
// is back or removed: otherwise more nodes than before would have to agree. Only the leader has this list. The next
// leader makes its own from the nodes that are no vantages.
type pendingNewcomers struct {
	ids sync.Map // a set
}

// WithoutNewcomers removes the nodes that may not be vantages yet.
func (ms *Members) WithoutNewcomers(want []rota.Vantage, st *state.State) []rota.Vantage {
	return ms.newcomers.exclude(want, st, ms.raft.Members(), len(ms.raft.Membership.UnreachableVoters("")) > 0)
}

// exclude removes the pending newcomers from the vantages, and updates the list. silent says that a voter does not
// answer.
func (c *pendingNewcomers) exclude(want []rota.Vantage, st *state.State, members []cluster.Member, silent bool) []rota.Vantage {
	counted, nodesVote := map[string]bool{}, false
	for _, v := range st.SpecWithoutServices().Vantages {
		counted[v.Name], nodesVote = true, nodesVote || !v.Agent
	}
	held := map[string]bool{}
	for _, x := range st.Members().Nodes() {
		if nodesVote && !counted[x.Name] {
			c.ids.Store(x.ID, true)
		}
		i := slices.IndexFunc(members, func(m cluster.Member) bool { return m.ID == x.ID })
		if i < 0 || members[i].Voter || !silent && members[i].LastContact >= 0 {
			c.ids.Delete(x.ID)
		}
		_, held[x.Name] = c.ids.Load(x.ID)
	}
	return slices.DeleteFunc(want, func(v rota.Vantage) bool { return !v.Agent && held[v.Name] })
}
