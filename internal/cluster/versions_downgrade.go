package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

const downgradeAdvice = "start the older version now, or run `rota cluster downgrade --cancel`"

// Downgrade lowers the format, on the leader, and keeps it low until an older version runs. accepted is the result of
// FormatLosses that a person has seen.
func (n *Node) Downgrade(ctx context.Context, format int, accepted []state.FormatLoss, author string) error {
	err := n.role.changeFormat(ctx, author, accepted, func(term uint64) state.Lead {
		return state.Lead{Node: n.name, Term: term, Format: min(format, n.State().Format()), Downgrade: true}
	})
	if err != nil {
		return err
	}
	return n.compactAfterFall()
}

// CancelDowngrade lets the format rise again, on the leader.
func (n *Node) CancelDowngrade(ctx context.Context, author string) error {
	err := n.role.changeFormat(ctx, author, nil, func(term uint64) state.Lead {
		return state.Lead{Node: n.name, Term: term, Format: n.State().Format()}
	})
	n.role.announceFormat(ctx)
	return err
}

// PrepareJoin lowers the format for a node that is about to be added, on the leader. It fails if the node is too old for the state.
func (n *Node) PrepareJoin(ctx context.Context, m Member, format int) error {
	if err := n.CheckVersion(m.Name, format); err != nil {
		return err
	}
	if format < n.State().Format() {
		if err := n.Downgrade(ctx, format, nil, m.Name); err != nil {
			return err
		}
	}
	if fall := n.fsm.lastFall.Load(); fall != nil {
		fall.sent.Store(m.ID, true) // raft sends it
	}
	return n.compactAfterFall()
}

// formatFall keeps newer events out of the log between the comparison of the losses and the fall, which would erase them unseen.
type formatFall struct {
	to        atomic.Int64                        // the next format; 0: no fall is under way
	appending [rota.NewestFormat + 1]atomic.Int64 // calls of appendLocal, by the format of their event
}

// awaitAppends waits until no event with a newer format is being appended.
func (f *formatFall) awaitAppends(ctx context.Context, format int) error {
	for newer := format + 1; newer <= rota.NewestFormat; newer++ {
		for f.appending[newer].Load() > 0 {
			select {
			case <-time.After(10 * time.Millisecond):
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	return nil
}

// lossCache has results of State.FormatLosses, which takes seconds for a large state.
type lossCache struct {
	lastEdit atomic.Uint64 // index of the last event that may change a result

	mu       sync.Mutex // guards the fields below
	ofIndex  uint64     // the results are from states with this index or a later one
	byFormat map[int][]state.FormatLoss
}

// noteEvent is called before others can see the state with an event. Those that only bring measurements are frequent, and add nothing that could be lost.
func (c *lossCache) noteEvent(kind state.EventKind, index uint64) {
	if kind != state.EventVerdicts && kind != state.EventLoad {
		c.lastEdit.Store(index)
	}
}

// FormatLosses returns what the state would lose with an older format. The caller must not change it.
func (n *Node) FormatLosses(format int) []state.FormatLoss { return n.fsm.formatLosses(format) }

func (f *fsm) formatLosses(format int) []state.FormatLoss {
	if format >= min(f.state().Format(), rota.NewestFormat) {
		return nil
	}
	c := &f.losses
	c.mu.Lock()
	defer c.mu.Unlock()
	st := f.state()
	if c.ofIndex < c.lastEdit.Load() || c.byFormat == nil {
		c.ofIndex, c.byFormat = st.Index(), map[int][]state.FormatLoss{}
	}
	if _, ok := c.byFormat[format]; !ok {
		c.byFormat[format] = st.FormatLosses(format)
	}
	return c.byFormat[format]
}

// pastFall is a fall of the format. An older version would get another state from the entries before it, so it must begin
// with a snapshot from after it: each node removes these entries from its log, and members that have them already get one from the leader.
type pastFall struct {
	from      int         // the format before it
	compacted atomic.Bool // the log has no entries from before it
	sent      sync.Map    // has the ids of the members that need no further snapshot
}

// noteFall is called when a state replaces another.
func (f *fsm) noteFall(before, after *state.State) {
	if after.Format() < before.Format() {
		f.lastFall.Store(&pastFall{from: before.Format()})
	}
}

// inLog reports whether the log may have entries from before the fall. p may be nil.
func (p *pastFall) inLog() bool { return p != nil && !p.compacted.Load() }

func (n *Node) compactAfterFall() (err error) {
	if n.fsm.lastFall.Load().inLog() {
		_, err = n.takeSnapshot()
	}
	return err
}

// replaceOlderStates sends a snapshot to the older members after a fall, on the leader. They got the newer entries, because
// the fall may need them for its majority.
func (n *Node) replaceOlderStates(ctx context.Context, members []Member) {
	fall := n.fsm.lastFall.Load()
	leading, _ := n.role.leadership.load()
	if fall == nil || leading == nil {
		return
	}
	for _, m := range members {
		_, sent := fall.sent.Load(m.ID)
		if f := n.announcedFormat(m.ID); sent || f < n.State().Format() || f >= fall.from || !n.consensus.alive(raft.ServerID(m.ID)) {
			continue
		}
		if err := n.replaceState(ctx, m, leading.term); err != nil {
			n.log.Warn("an older node could not be given the state; trying again", "node", m.Label(), "err", err)
			continue
		}
		fall.sent.Store(m.ID, true)
		n.log.Info("an older node has got the state", "node", m.Label())
	}
}

func (n *Node) replaceState(ctx context.Context, m Member, term uint64) error {
	// A snapshot also replaces the list of members, so that must not change meanwhile.
	wait, cancel := context.WithTimeout(ctx, enqueueTimeout)
	defer cancel()
	if err := n.Membership.changeMembers(wait, func(*raft.Raft, []raft.Server) (raft.IndexFuture, error) {
		return nil, n.sendSnapshot(m, term)
	}); err != nil {
		return err
	}
	// The member writes its state file, and applies what came after the snapshot, only with the next event.
	wait, cancel = context.WithTimeout(ctx, enqueueTimeout)
	defer cancel()
	_, err := n.appender.appendLocal(wait, state.Event{Kind: state.EventTick})
	return err
}

// sendSnapshot does what raft does only for a member that lacks entries.
func (n *Node) sendSnapshot(m Member, term uint64) error {
	taken, err := n.takeSnapshot()
	if err != nil {
		return err
	}
	meta, data, err := taken.Open()
	if err != nil {
		return fmt.Errorf("snapshot: %w", err)
	}
	defer func() { _ = data.Close() }()
	t := n.consensus.transport
	request := raft.InstallSnapshotRequest{
		RPCHeader: t.ownHeader(), SnapshotVersion: meta.Version, Term: term, LastLogIndex: meta.Index, LastLogTerm: meta.Term, Size: meta.Size,
		Configuration: raft.EncodeConfiguration(meta.Configuration), ConfigurationIndex: meta.ConfigurationIndex,
	}
	var reply raft.InstallSnapshotResponse
	// Not t.InstallSnapshot, which waits until a failed member is back.
	if err := t.Transport.InstallSnapshot(raft.ServerID(m.ID), Address(m.Address), &request, &reply, data); err != nil || reply.Success {
		return err
	}
	return errors.New("it has refused the snapshot")
}
