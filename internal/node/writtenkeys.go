package node

import (
	"context"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
)

// followersMarkAfter is how long other nodes leave it to the leader to add the marks of written keys. Of several such events all but one would be refused.
const followersMarkAfter = 3 * time.Second

// markWrittenKeys tells the cluster which keys a person wrote in this node's file, as soon as all nodes know such marks. It does so only if the file is the
// configuration in force, and not after a later edit: that may have removed a key.
func (n *Node) markWrittenKeys(ctx context.Context) error {
	due := func(st *rota.State) bool { return st.LacksMarks() && st.Frozen() == nil }
	for n.awaitState(ctx, due) {
		if n.leadingTerm.Load() == 0 && clock.Pause(ctx, followersMarkAfter, nil) != nil {
			break
		}
		if err := n.appendMarks(ctx); err != nil && ctx.Err() == nil {
			n.log.Warn("fail_open_below or max_change of the configuration file could not be put in force as written yet", "again_in", applyAgainAfter, "err", err)
			_ = clock.Pause(ctx, applyAgainAfter, nil) // awaitState sees the end of ctx
			continue
		}
		n.awaitState(ctx, func(st *rota.State) bool { return !due(st) })
	}
	return nil
}

func (n *Node) appendMarks(ctx context.Context) error {
	n.reloading.Lock()
	defer n.reloading.Unlock()
	st := n.raft.State()
	rest, services, err := specOf(n.current.Load().cfg)
	if err != nil {
		return err
	}
	rest.Vantages = st.SpecWithoutServices().Vantages
	e, err := st.EventForMarks(rest, services)
	if err != nil || e == nil {
		return err
	}
	e.Reason = "all nodes are upgraded, so all keys count as they are written"
	if _, err := n.raft.Append(ctx, *e); err != nil {
		return err
	}
	n.packActiveConfig()
	return nil
}

// awaitState waits for such a state. It returns false if ctx has ended.
func (n *Node) awaitState(ctx context.Context, such func(*rota.State) bool) bool {
	for ctx.Err() == nil {
		changed := n.raft.Changed()
		if such(n.raft.State()) {
			return true
		}
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
	return false
}

// untilMarksChange returns errReplaced when it changes whether all nodes know the marks of written keys. Sources then send their services again.
func (n *Node) untilMarksChange(ctx context.Context, known bool) error {
	if n.awaitState(ctx, func(st *rota.State) bool { return st.KnowsMarks() != known }) {
		return errReplaced
	}
	return nil
}
