package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
)

// maintenanceAgainAfter is how long the leader waits after an override of planned maintenance was refused or not stored.
const maintenanceAgainAfter = 2 * time.Second

// runMaintenance orders the overrides of planned maintenance while this node leads.
func (n *Node) runMaintenance(ctx context.Context) error {
	var held []rota.Name
	for {
		changed := n.raft.Changed() // before reading, so that no change is missed
		st, now := n.raft.State(), n.raft.Now()
		if n.nodeFreeze() != nil { // the file of a freeze can go without a change of the state
			if err := clock.Pause(ctx, maintenanceAgainAfter, nil); err != nil {
				return nil
			}
			continue
		}
		plan := st.PlannedMaintenance(now)
		for _, name := range plan.Held {
			if !slices.Contains(held, name) {
				n.log.Warn("planned maintenance takes no endpoint out of a service, because no serving address would be left", "service", name.Short())
			}
		}
		held = plan.Held
		wait, wake := time.Hour, changed
		if !plan.Next.IsZero() {
			wait = min(wait, plan.Next.Sub(now))
		}
		if len(plan.Set)+len(plan.Lift) > 0 {
			if err := n.orderMaintenance(ctx, &plan); err != nil {
				if ctx.Err() != nil {
					return nil
				}
				n.log.Warn("planned maintenance could not be applied", "again_in", maintenanceAgainAfter, "err", err)
				wait, wake = maintenanceAgainAfter, nil
			}
		}
		if err := clock.Pause(ctx, wait, wake); err != nil {
			return nil
		}
	}
}

// orderMaintenance appends the events of a plan.
func (n *Node) orderMaintenance(ctx context.Context, plan *rota.PlannedChange) error {
	var errs []error
	if len(plan.Set) > 0 {
		_, err := n.raft.Append(ctx, rota.Event{
			Kind: rota.EventOverride, Actor: n.name, Author: rota.PlannedAuthor, Reason: plan.Set[0].Reason, Guarded: true, Overrides: plan.Set,
		})
		errs = append(errs, err)
	}
	if len(plan.Lift) > 0 {
		_, err := n.raft.Append(ctx, rota.Event{
			Kind: rota.EventLift, Actor: n.name, Author: rota.PlannedAuthor, Reason: "the configuration plans no maintenance of it now", Planned: true, Lift: plan.Lift,
		})
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
