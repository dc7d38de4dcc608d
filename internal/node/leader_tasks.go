package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/node/configfile"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
)

// lead runs the tasks of the leader, while this node leads.
func (own *ownLog) lead(ctx context.Context) error {
	n := own.node
	ctx, end := own.storage.whileHeld(ctx)
	defer end()
	return own.raft.Lead(ctx, func(ctx context.Context, term uint64) error {
		own.publishing.confirmations.reset()
		n.leadingTerm.Store(term)
		n.decisionsChanged.Fire()
		own.reporting.agentsChanged.Fire()
		defer func() {
			n.leadingTerm.Store(0)
			n.factsServer.Forget()
			n.decisionsChanged.Fire()
			own.reporting.agentsChanged.Fire()
		}()
		g, ctx := errgroup.WithContext(ctx)
		g.Go(func() error { return own.raft.Judge(ctx) })
		g.Go(func() error { own.reporting.selfReports.Run(ctx); return nil })
		fileJudged := make(chan struct{})
		g.Go(func() error {
			if !n.file.BeginTerm(ctx) {
				return nil
			}
			close(fileJudged)
			return own.discovery.Run(ctx)
		})
		// A node that was edited while it was stopped must not write the services of its old file to another DNS.
		if configfile.TermNeedsFile(own.raft.State(), own.members.IsAlone()) {
			select {
			case <-fileJudged:
			case <-ctx.Done():
				return g.Wait()
			}
		}
		begun := own.raft.State().Index()
		g.Go(func() error { own.discovery.RunHostNames(ctx); return nil })
		g.Go(func() error { return own.vantages.keep(ctx) })
		// The tasks above start at once, because failovers need them. Before a publisher writes, the next leader must know this term, to use a higher one.
		for own.storage.awaitStored(ctx, begun) != nil { // the storage reports its errors
			if clock.Pause(ctx, storeInterval, nil) != nil {
				return g.Wait()
			}
		}
		g.Go(func() error { return own.publishing.run(ctx, term) })
		g.Go(func() error { return own.requests.Follow(ctx) })
		g.Go(func() error { return own.leadKeys(ctx) })
		g.Go(func() error { return own.runMaintenance(ctx) })
		g.Go(func() error { return own.handover.watchDNSReach(ctx) })
		g.Go(func() error { return lifecycle.RunDetached(ctx, func() { own.members.CA.RunChange(ctx) }) })
		return g.Wait()
	})
}

// leaderTroubleEvery is how often the leader looks for what it has to tell the other nodes.
const leaderTroubleEvery = 3 * time.Second

// watchLeaderTrouble keeps what status.View.LeaderTroubles and FrozenAnswers return, for the health of this node. Other
// nodes ask for that together with its clock, so the answer must not wait for a look at all services.
func (n *Node) watchLeaderTrouble(ctx context.Context) error {
	for wait := leaderTroubleEvery; clock.Pause(ctx, clock.Aligned(wait), nil) == nil; {
		var found []rota.Trouble
		began := time.Now()
		if n.Leads() {
			found = n.ownView().LeaderTroubles()
		}
		n.leaderTrouble.Store(&found)
		if n.freeze.current() != nil {
			n.frozenAnswers.Store(new(n.ownView().FrozenAnswers()))
		} else {
			n.frozenAnswers.Store(nil)
		}
		wait = max(leaderTroubleEvery, 20*time.Since(began)) // with very many services, it takes a small part of the time
	}
	return nil
}

// LeaderTroubles returns what is wrong that only the leader can know, if this node leads.
func (n *Node) LeaderTroubles() []rota.Trouble {
	if found := n.leaderTrouble.Load(); found != nil && n.Leads() {
		return *found
	}
	return nil
}

// maintenanceAgainAfter is how long the leader waits after an override of planned maintenance was refused or not stored.
const maintenanceAgainAfter = 2 * time.Second

// runMaintenance orders the overrides of planned maintenance while this node leads.
func (own *ownLog) runMaintenance(ctx context.Context) error {
	n := own.node
	var held []rota.Name
	for {
		changed := own.raft.Changed() // before reading, so that no change is missed
		st, now := own.raft.State(), own.raft.Now()
		if n.freeze.current() != nil { // the file of a freeze can go without a change of the state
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
			if err := own.orderMaintenance(ctx, &plan); err != nil {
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
func (own *ownLog) orderMaintenance(ctx context.Context, plan *state.PlannedChange) error {
	var errs []error
	for _, e := range plan.Events(own.node.name) {
		_, err := own.raft.Append(ctx, e)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
