package foundservices

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/discover"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/configfile"
	"github.com/rota-dns/rota/internal/node/damaged"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
)

// Options has what Sources needs from its node.
type Options struct {
	Log              *slog.Logger
	Name             string         // of the node
	Dir              *damaged.Files // the data directory
	Raft             *cluster.Node
	Clustered        bool   // the node has a cluster port
	IsFirstStart     bool   // the node has begun without a state
	StartIndex       uint64 // of the state that the last process has left
	Leads            func() bool
	DecisionsChanged *lifecycle.Signal

	// OtherEdits returns the results of Sources.PendingEdits on the other nodes.
	OtherEdits func() []rota.SourceInput

	// Current returns the configuration in use.
	Current func() Current
	// WhileInForce calls start with the configuration in use, until ctx ends. It calls start again after each reload,
	// and when a task has returned configfile.ErrReplaced.
	WhileInForce func(ctx context.Context, start func(context.Context, *errgroup.Group, Current)) error

	// Lookup and Abstains are those of discover.Names.
	Lookup   discover.Lookup
	Abstains func() bool
}

// Current is the configuration in use, with what the node has made from it.
type Current struct {
	Config     *config.Config
	File       configfile.Current // where Config and the newest file stand
	Kubernetes *build.Kubernetes  // nil: none
	Publishers []*publish.Publisher
}

// Sources finds services and addresses in files with targets, in SRV records, in Kubernetes clusters and by host names. Only the leader applies them.
type Sources struct {
	o             Options
	firstReadDone atomic.Bool
	hostNames     *discover.Names
	fileTroubles  fileTroubles
	editedSources editedSources
}

// New returns the Sources of a node.
func New(o Options) *Sources {
	ds := &Sources{o: o}
	ds.hostNames = &discover.Names{
		State: o.Raft.State, Changed: o.Raft.Changed, Lookup: o.Lookup, Apply: ds.orderAddresses,
		Log: o.Log.With("component", "discover"), Abstains: o.Abstains,
	}
	return ds
}

// Run runs the sources of the configuration in use. Services of sources that it no longer has are forgotten, but not
// before the files were read: they may name the same services, as when a block gets another name.
func (ds *Sources) Run(ctx context.Context) error {
	return ds.o.WhileInForce(ctx, func(ctx context.Context, g *errgroup.Group, now Current) {
		begun := ds.o.Raft.State()
		g.Go(func() error { return ds.untilOutdated(ctx, begun) })
		if err := ds.noteBlocks(); err != nil {
			g.Go(func() error { return err })
			return
		}
		renewed := ds.renewedElsewhere() // before the plan, so that no report is missed
		g.Go(func() error { return ds.untilRenewed(ctx, renewed) })
		plan := ds.planSources(now)
		g.Go(func() error { return ds.untilPlanChanges(ctx, now, plan) })
		g.Go(func() error { ds.logServiceWarnings(ctx, now.Config); return nil })
		var read sync.WaitGroup
		for _, f := range now.Config.TargetFiles {
			if slices.Contains(plan.follow, f.Name) {
				read.Add(1)
				g.Go(func() error { ds.readTargetFiles(ctx, f, sync.OnceFunc(read.Done)); return nil })
			}
		}
		for _, name := range plan.end {
			g.Go(func() error {
				read.Wait()
				ds.orderSource(ctx, "it is no longer configured", rota.Discovered{Source: name, Ended: true})
				return nil
			})
		}
		for i, s := range now.Kubernetes.All() {
			if name := now.Config.Kubernetes[i].Name; slices.Contains(plan.follow, name) {
				g.Go(func() error { return ds.runKubernetes(ctx, s, name, now.Publishers) })
				g.Go(func() error { ds.reconsiderAfterImports(ctx, s); return nil })
				g.Go(func() error { ds.writeKubernetesEvents(ctx, s, name); return nil })
				g.Go(func() error { ds.reconsiderTargets(ctx, s); return nil })
				if inputs := newInputs(ds.o.Raft.State(), ds.block(name)); len(inputs) > 0 {
					g.Go(func() error {
						ds.orderSource(ctx, "it is configured", rota.Discovered{Source: name, Inputs: inputs})
						return nil
					})
				}
			}
		}
	})
}

// untilOutdated returns configfile.ErrReplaced when sources have to send their services again, because a backup was restored.
func (ds *Sources) untilOutdated(ctx context.Context, seen *state.State) error {
	isRestore := func(r explain.Record) bool { return r.Event.Kind == state.EventRestore }
	outdated := func(st *state.State) bool {
		was, is, since := seen.Revision(), st.Revision(), seen.Index()
		seen = st
		return is.Index() != was.Index() && slices.ContainsFunc(ds.o.Raft.Records(since, 0), isRestore)
	}
	if lifecycle.AwaitState(ctx, ds.o.Raft, outdated) {
		return configfile.ErrReplaced
	}
	return nil
}

// orderSource appends that a source was added to the configuration, or removed from it. During a freeze it waits.
func (ds *Sources) orderSource(ctx context.Context, reason string, d rota.Discovered) {
	for {
		_, err := ds.o.Raft.Append(ctx, state.Event{Kind: state.EventDiscover, Actor: ds.o.Name, Reason: reason, Discovered: &d})
		if err == nil || clock.Pause(ctx, 10*time.Second, nil) != nil {
			return
		}
		ds.o.Log.Warn("a change of the discover blocks is not in force yet", "source", d.Source, "because", reason, "err", err)
	}
}

// Troubles says what is wrong with the sources and the host names.
func (ds *Sources) Troubles() (out []rota.Trouble) {
	if ds.o.Leads() {
		out = kubernetesTroubles(ds.o.Current().Kubernetes, ds.o.Raft.State())
		out = append(out, waitingNameTroubles(ds.o.Current().Publishers)...)
	}
	out = append(out, refusedHostTroubles(ds.o.Current().Publishers)...)
	return slices.Concat(out, ds.hostNameTroubles(), ds.targetTroubles(), ds.sourceDifferences(), ds.unfollowedBlocks())
}
