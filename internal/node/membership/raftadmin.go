package membership

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/raftadmin"
)

// raftadminNode gives the raftadmin command access to the node.
type raftadminNode struct {
	members *Members
	quit    func()
}

func serverOf(m cluster.Member) raftadmin.Server {
	return raftadmin.Server{ID: m.ID, Name: m.Name, Address: m.Address, Voter: m.Voter}
}

func (a raftadminNode) Servers() []raftadmin.Server {
	var out []raftadmin.Server
	for _, m := range a.members.raft.Members() {
		out = append(out, serverOf(m))
	}
	return out
}

func (a raftadminNode) Leader() (raftadmin.Server, bool) {
	m, ok := a.members.raft.Leader()
	return serverOf(m), ok
}

func (a raftadminNode) Status() raftadmin.Status {
	s := a.members.raft.Status()
	out := raftadmin.Status{
		State: raftadmin.State(s.Raft), Term: s.Term, Applied: s.Applied, Last: s.Last, Commit: s.Commit, Stats: a.members.raft.Stats(),
		Address: a.members.net.Address,
	}
	if s.LastContact > 0 {
		out.LastContact = time.Now().Add(-s.LastContact)
	}
	return out
}

func (a raftadminNode) Changed() <-chan struct{} { return a.members.decisionsChanged.Wait() }

func (a raftadminNode) Change(ctx context.Context, c raftadmin.Change) (uint64, error) {
	do := command{ID: c.ID, Address: c.Address, Previous: c.PreviousIndex, Author: "raftadmin"}
	switch c.Op {
	case raftadmin.AddVoter:
		do.Op, do.Voter = api.OpAdd, true
	case raftadmin.AddNonvoter:
		do.Op = api.OpAdd
	case raftadmin.Demote:
		do.Op = api.OpDemote
	case raftadmin.Remove:
		do.Op = api.OpRemove
	case raftadmin.Transfer:
		do.Op = api.OpTransfer
	default:
		return 0, fmt.Errorf("%s: %w", c.Op, errors.ErrUnsupported)
	}
	if do.Op == api.OpAdd {
		var err error
		if do.Address, err = a.clusterAddress(ctx, c.Address); err != nil {
			return 0, err
		}
	}
	done, err := a.members.command(ctx, do)
	return done.Members, err
}

// clusterAddress returns the cluster port of the node at an address, which may also be its cluster.raftadmin. TLS is tried first, because a
// cluster port warns of callers without it. An address that may be either and does not answer must not become that of a member.
func (a raftadminNode) clusterAddress(ctx context.Context, address string) (string, error) {
	known := slices.ContainsFunc(a.members.raft.Members(), func(m cluster.Member) bool { return m.Address == address })
	if known || !raftadmin.MayListenAt(address) {
		return address, nil
	}
	err := a.members.net.Call(ctx, address, http.MethodGet, nodePath, nil, new(description))
	if err == nil {
		return address, nil
	}
	if at, ok := raftadmin.ClusterAddress(ctx, address); ok {
		return at, nil
	}
	return "", fmt.Errorf("no node answers at %s, so nothing was changed: %w", address, err)
}

func (a raftadminNode) Barrier(ctx context.Context) (uint64, error) {
	return a.members.raft.Barrier(ctx)
}

func (a raftadminNode) VerifyLeader(ctx context.Context) error {
	return a.members.raft.VerifyLeader(ctx, a.members.raft.Status().Term)
}

func (a raftadminNode) Snapshot(ctx context.Context) error { return a.members.raft.Compact(ctx) }

func (a raftadminNode) Shutdown() { a.quit() }

// Raftadmin returns what the raftadmin command administers. quit stops the process.
func (ms *Members) Raftadmin(quit func()) raftadmin.Node { return raftadminNode{ms, quit} }
