package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// A checkpoint is an event that carries the leader's state, from which every node then continues.
//
// A log can contain events of formats whose rules this version no longer has. For example, two nodes have run since
// format 8, and a third node joins after the upgrade. That node replays the log with today's rules, and gets other
// selections and serials than the two nodes have stored. The checkpoint that follows these events ends the difference.
//
// The event is an EventSerial for all zones, because a node may have served a higher serial than the leader's. A
// version without checkpoints ignores the state in the event, and only raises the serials.

// checkpointOf returns the checkpoint that is to follow a state.
func checkpointOf(st *state.State) state.Event {
	return state.Event{
		Kind:   state.EventSerial,
		Serial: &state.ZoneSerial{Serial: st.Serial() + 1},
		Backup: new(st.Snapshot()),
	}
}

// isCheckpoint reports whether an event is a checkpoint, also after the history has dropped its state.
func isCheckpoint(e *state.Event) bool {
	return e.Kind == state.EventSerial && e.Serial != nil && e.Serial.Zone == ""
}

// needsCheckpoint reports whether other nodes may have computed another state from the same log.
func (f *fsm) needsCheckpoint() bool {
	v, _ := f.view.load()
	return v.oldestRules < rota.OldestFormat
}

// continueFrom returns the view with the state of a checkpoint. If another event has overtaken the checkpoint, the view
// stays as it is, because that event would be lost.
func (v view) continueFrom(checkpoint *state.Snapshot) (view, error) {
	if checkpoint.Index != v.state.Index() {
		return v, nil
	}
	restorer := state.Restorer{Known: v.state.Catalog().ConfiguredServices()}
	st, err := restorer.Restore(*checkpoint)
	if err != nil {
		return v, fmt.Errorf("the leader's state cannot be used: %w", err)
	}
	v.state, v.oldestRules = st, st.Format()
	return v, nil
}

// checkpointAttempts limits the attempts of one leadership. Only events that were already on their way into the log can
// overtake a checkpoint, so the second attempt normally succeeds.
const checkpointAttempts = 3

// appendCheckpoint appends a checkpoint if the log needs one. Other events wait meanwhile.
func (a *appender) appendCheckpoint(ctx context.Context) error {
	if !a.fsm.needsCheckpoint() {
		return nil
	}
	a.checkpointing.store(true)
	defer a.checkpointing.store(false)
	for range checkpointAttempts {
		if _, err := a.commit(ctx, checkpointOf(a.fsm.state())); err != nil {
			return err
		}
		if !a.fsm.needsCheckpoint() {
			return nil
		}
	}
	return errors.New("other events have overtaken the state")
}

// awaitCheckpoint waits until no checkpoint is being appended.
func (a *appender) awaitCheckpoint(ctx context.Context) error {
	for {
		busy, changed := a.checkpointing.load()
		if !busy {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
