package node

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
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
)

// requestMembership asks the known nodes to add this one to the cluster, until they have. The node asks to be a voter
// unless it joined as a nonvoter. While another voter is dead, a new node is added without a vote, and goes on asking.
// Once it was a voter it stops asking: an operator may have taken its vote.
func (n *Node) requestMembership(ctx context.Context) error {
	w, asked := n.net, false
	for wait := time.Second; ; wait = min(2*wait, 10*time.Second) {
		me, in := n.raft.Status(), len(n.raft.Members()) > 0
		h, err := w.pendingJoin()
		switch {
		case err != nil && in:
			n.log.Warn("join.json cannot be read; this node does not need it, because it is already a member", "err", err)
		case err != nil:
			return fmt.Errorf("this node does not know the address of any other node: %w; set cluster.join, or run `rota cluster join` again with an empty data directory", err)
		}
		if me.Removed || me.Voter || in && !h.AwaitsVote && !asked {
			n.joinProblem.Store(nil)
			if h.AwaitsVote {
				if err := w.saveAwaitsVote(false); err != nil {
					n.log.Warn("it could not be stored that this node got its vote", "err", err)
				}
			}
			<-ctx.Done()
			return nil
		}
		if !in && !h.AwaitsVote && !h.Nonvoter && len(h.Addresses) > 0 {
			asked = true
			if err := w.saveAwaitsVote(true); err != nil {
				n.log.Warn("it could not be stored that this node waits for a vote", "err", err)
			}
		}
		text := n.requestMembershipOnce(ctx, me, h)
		n.joinProblem.Store(&text)
		if text == "" {
			n.joinProblem.Store(nil)
		}
		if err := clock.Pause(ctx, wait, nil); err != nil {
			return nil
		}
	}
}

// requestMembershipOnce asks one node after the other. It returns why the node is not yet what it should be, or "".
func (n *Node) requestMembershipOnce(ctx context.Context, me cluster.Status, h pendingJoin) string {
	w, ask := n.net, h.Addresses
	if leader, ok := n.raft.Leader(); ok {
		ask = append([]string{leader.ID}, ask...)
	}
	if len(ask) == 0 {
		if n.joinProblem.Load() == nil {
			n.log.Info("this node waits until it is added to a cluster", "address", w.address)
		}
		return "this node is not in a cluster yet, and does not know the address of another node: run `rota cluster add` on another node, with the address " + w.address + ", or set cluster.join here"
	}
	if !w.membershipConfirmed.Load() {
		var confirming sync.WaitGroup
		defer confirming.Wait()
		ctx, end := context.WithCancel(ctx)
		defer end()
		confirming.Go(func() { n.awaitConfirmation(ctx, me.NodeID, h.Addresses) })
	}
	var errs []error
	for _, at := range ask {
		var done commandResult
		err := w.call(ctx, at, http.MethodPost, joinPath, command{
			ID: me.NodeID, Name: me.Node, Address: w.address, Voter: !h.Nonvoter,
		}, &done)
		if err == nil {
			n.log.Info("this node has joined the cluster", "by", at, "voter", done.Member.Voter)
			return done.Waits
		}
		errs = append(errs, fmt.Errorf("%s: %w", at, err))
	}
	n.log.Warn("this node could not join the cluster yet; it tries again", "err", errors.Join(errs...))
	return "this node could not join the cluster yet; it tries again: " + rota.CleanText(strings.ReplaceAll(errors.Join(errs...).Error(), "\n", "; "))
}

// confirmEvery is how often other nodes are asked whether this one is a member, while a request to add it runs.
const confirmEvery = 200 * time.Millisecond

// awaitConfirmation lets this node answer raft as soon as another node lists its id among the members. Until then a
// message of the leader may be for an older node with the same certificate. To answer in its place could mean that one
// member votes twice.
func (n *Node) awaitConfirmation(ctx context.Context, id string, addresses []string) {
	for ; ctx.Err() == nil; _ = clock.Pause(ctx, confirmEvery, nil) {
		for _, at := range addresses {
			var d description
			if err := n.net.call(ctx, at, http.MethodGet, nodePath, nil, &d); err != nil {
				continue
			}
			old := d.Standing == nil && d.Status.Voters > 0 // an older version does not send Standing
			if old || d.Standing != nil && slices.Contains(d.Standing.Members, id) {
				n.net.membershipConfirmed.Store(true)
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
func (w *network) pendingJoin() (pendingJoin, error) {
	h, err := readPendingJoin(filepath.Join(w.dir, linkDir, joinFile))
	if err != nil && len(w.cfg.Join) == 0 {
		return h, err
	}
	for _, at := range w.cfg.Join {
		if at != w.address && !slices.Contains(h.Addresses, at) {
			h.Addresses = append(h.Addresses, at)
		}
	}
	return h, nil
}

// saveAwaitsVote records on disk whether this node still waits to become a voter.
func (w *network) saveAwaitsVote(waits bool) error {
	path := filepath.Join(w.dir, linkDir, joinFile)
	h, err := readPendingJoin(path)
	if err != nil {
		return err
	}
	h.AwaitsVote = waits
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return writePendingJoin(path, h)
}
