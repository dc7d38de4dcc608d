package node

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/util/clock"
)

// lead runs the tasks of the leader, while this node leads.
func (n *Node) lead(ctx context.Context) error {
	if u := n.environment.lease; u != nil {
		var end context.CancelFunc
		ctx, end = context.WithCancel(ctx)
		defer end()
		defer context.AfterFunc(u.leadership, end)()
	}
	return n.raft.Lead(ctx, func(ctx context.Context, term uint64) error {
		n.confirmations.reset()
		n.leadingTerm.Store(term)
		n.decisionsChanged.fire()
		n.agentsChanged.fire()
		defer func() {
			n.leadingTerm.Store(0)
			n.decisionsChanged.fire()
			n.agentsChanged.fire()
		}()
		if err := n.orderActiveConfig(ctx); err != nil {
			return err
		}
		if err := n.awaitStored(ctx); err != nil { // the next leader has to use a higher term than this one
			return err
		}
		g, ctx := errgroup.WithContext(ctx)
		g.Go(func() error { return n.raft.Judge(ctx) })
		g.Go(func() error { n.selfReports.Run(ctx); return nil })
		g.Go(func() error { return n.runPublishers(ctx, term) })
		g.Go(func() error { return n.runSources(ctx) })
		g.Go(func() error { n.hostNames.Run(ctx); return nil })
		g.Go(func() error { return n.keepVantages(ctx) })
		g.Go(func() error { return n.runMaintenance(ctx) })
		g.Go(func() error { return n.watchDNSReach(ctx) })
		g.Go(func() error { return runDetached(ctx, func() { n.runCAChange(ctx) }) })
		return g.Wait()
	})
}

// orderActiveConfig orders the configuration in force at the beginning of a term. It does so only if there are no other
// nodes or no services yet. It waits for a running reload, since it would undo its change.
func (n *Node) orderActiveConfig(ctx context.Context) error {
	n.reloading.Lock()
	defer n.reloading.Unlock()
	if !n.isAlone() && n.raft.State().ConfiguredServices().Len() > 0 {
		return nil
	}
	if err := n.appendSpec(ctx, n.current.Load().cfg); err != nil {
		return err
	}
	n.recordFile(n.packActiveConfig())
	return nil
}

// errReplaced stops the publishers of a configuration that is no longer in force.
var errReplaced = errors.New("another configuration is in force")

// runPublishers runs the publishers of the configuration in force.
func (n *Node) runPublishers(ctx context.Context, term uint64) error {
	return n.whileInForce(ctx, func(ctx context.Context, g *errgroup.Group, now *activeConfig) {
		for _, p := range now.publishers {
			g.Go(func() error { return n.runPublisher(ctx, p, term) })
		}
	})
}

// whileInForce calls start with the configuration in force, and after each reload with the new one, when everything that it started before
// has ended.
func (n *Node) whileInForce(ctx context.Context, start func(context.Context, *errgroup.Group, *activeConfig)) error {
	for {
		now := n.current.Load()
		g, gctx := errgroup.WithContext(ctx)
		g.Go(func() error {
			select {
			case <-gctx.Done():
				return nil
			case <-now.replaced:
				return errReplaced
			}
		})
		start(gctx, g, now)
		err := g.Wait()
		if ctx.Err() != nil {
			return nil
		}
		if !errors.Is(err, errReplaced) {
			return err
		}
	}
}

// runPublisher runs one publisher, and starts it again after an error. Only publish.ErrFenced ends the leader's other
// tasks: then another node may lead.
func (n *Node) runPublisher(ctx context.Context, p *publish.Publisher, term uint64) error {
	for wait := time.Second; ; wait = min(2*wait, 30*time.Second) {
		err := p.Run(ctx, term)
		if ctx.Err() != nil {
			return nil
		}
		if errors.Is(err, publish.ErrFenced) {
			return err
		}
		n.log.Error("a publisher stopped with an error and is started again", "publisher", p.Name(), "again_in", wait, "err", err)
		if err := clock.Pause(ctx, wait, nil); err != nil {
			return nil
		}
	}
}
