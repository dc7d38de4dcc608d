// Package recorder records the history of a node. It observes the state, the votes and the records that clients get,
// tells package history what has changed, and writes the history to its file.
//
// It does not define how the past is stored, or calculate availability: package history does. No decision depends on it.
//
// # Files
//
//   - When the history is recorded and saved: keeper.go
//   - The states of services, endpoints and votes: states.go
//   - What clients got, for the availability: answers.go, writes.go
package recorder

import (
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/history"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/clock"
)

// File has the past states of services. It is only for people: without it rota works as before.
const File = "history"

const (
	historySaveEvery   = time.Minute      // if a state has changed, or an outage runs
	historyAtLeast     = 10 * time.Minute // otherwise: after a crash, so much time may be missing
	historySaveShare   = 200              // with many services the file takes long to write, and at most this part of the time
	historyOutageShare = 50               // the same while an outage runs
	historyLookEvery   = 5 * time.Second  // for vantages that have become silent
	historyLookShare   = 20               // while very many states change, recording them takes at most this part of the time, and later changes are recorded together
	historyPatience    = 5 * time.Minute  // a new service is recorded when all its endpoints have a verdict or one fails, but at the latest after this time
	historyOutdated    = 15 * time.Second // when this node has had no contact with the cluster for so long, it no longer knows the states
)

// Events is the log of a node. The methods are those of cluster.Node.
type Events interface {
	CaughtUp() <-chan struct{}
	Now() time.Time
	Status() cluster.Status
}

// Options has what a Keeper needs from its node.
type Options struct {
	Log              *slog.Logger
	Name             string // of the node
	Dir              string // the data directory
	Events           Events
	Leads            func() bool
	DecisionsChanged *lifecycle.Signal
	GiveWay          func(context.Context) // waits while thousands of answers change

	Committed  func() *state.State // what a leader has decided
	Frozen     func() *state.State // from which the own name server answers; nil: the node is not frozen
	AloneSince func() time.Time    // since when this node decides alone; zero: it does not

	View        func() status.OwnView // has the state with what this node has decided alone, and judges what clients get
	Reports     func() []*rota.Report
	RouteLimits func() map[string]*provider.RouteLimits
	OldTTLs     func() readiness.OldTTLs
	Writes      func(after uint64) []explain.Record // the remembered events after an index; at least those of publishers
}

// Keeper fills the history of a node, and keeps it in its file.
type Keeper struct {
	*history.Store
	o Options

	hasOutage atomic.Bool // the losses of some name or endpoint grow, although no state changes
}

// New returns a Keeper with an empty history.
func New(o Options) *Keeper {
	return &Keeper{Store: history.New(o.Events.Now), o: o}
}

// Run reads the file, records, and writes the file after a change, during an outage, and when ctx ends.
func (k *Keeper) Run(ctx context.Context) error {
	path := filepath.Join(k.o.Dir, File)
	if err := k.Load(path); err != nil {
		k.o.Log.Warn("the history of services begins anew", "err", err)
	}
	var recorder sync.WaitGroup
	recorder.Go(func() { k.record(ctx) })
	recorder.Go(func() { k.touch(ctx) })
	saved, at, took, failed := k.Edition(), time.Now(), time.Duration(0), false
	for ended := false; !ended; {
		if ended = clock.Pause(ctx, historySaveEvery, nil) != nil; ended {
			recorder.Wait()
		}
		k.Trim()
		edition, wait := k.Edition(), historyAtLeast
		switch {
		case k.hasOutage.Load():
			wait = min(wait, historyOutageShare*took)
		case edition != saved:
			wait = min(wait, historySaveShare*took)
		}
		if time.Since(at) < wait && !ended {
			continue
		}
		saved, at = edition, time.Now()
		err := k.Save(path)
		took = time.Since(at)
		if err != nil && !failed {
			k.o.Log.Warn("the history of services cannot be written, so a restart will lose it", "err", err)
		}
		failed = err != nil
	}
	return nil
}

// touch lets the store notice a hang of this process. record cannot do that, because it rests for up to a minute while
// many answers change.
func (k *Keeper) touch(ctx context.Context) {
	k.Touch()
	for clock.Pause(ctx, clock.Aligned(history.TouchEvery), nil) == nil {
		k.Touch()
	}
}

// record records until ctx ends.
func (k *Keeper) record(ctx context.Context) {
	r := &historyRecorder{node: k.o.Name, store: k.Store, state: &state.State{}, reports: map[string]*rota.Report{}}
	defer k.Pause()
	select {
	case <-ctx.Done():
		return
	case <-k.o.Events.CaughtUp():
	}
	for _, name := range k.Services() { // those that were removed while rota did not run
		if !k.o.Committed().ServiceList().Has(name) {
			r.removed(name)
		}
	}
	var looked time.Time
	var lastEvent uint64
	for {
		k.o.GiveWay(ctx)
		if ctx.Err() != nil {
			return
		}
		changed, began := k.o.DecisionsChanged.Wait(), time.Now()
		served, events := k.served(), k.eventsAfter(&lastEvent)
		r.record(served, events, k.o.Reports(), k.o.Leads())
		k.hasOutage.Store(len(r.outages) > 0)
		if time.Since(looked) >= historyLookEvery {
			looked = time.Now()
			k.pauseIfOutdated()
		}
		busy := min(historyLookShare*time.Since(began), historyLookEvery)
		if clock.Pause(ctx, busy, nil) != nil || clock.Pause(ctx, clock.Aligned(historyLookEvery), changed) != nil {
			return
		}
	}
}

// eventsAfter returns the events after an index, and advances the index.
func (k *Keeper) eventsAfter(index *uint64) []explain.Record {
	*index = min(*index, k.o.Committed().Index()) // a replica that has lost the Lease returns to an earlier state
	events := k.o.Writes(*index)
	if len(events) > 0 {
		*index = events[len(events)-1].Event.Index
	}
	return events
}

// served returns what this node knows of the records that clients get.
func (k *Keeper) served() servedAnswers {
	return servedAnswers{frozen: k.o.Frozen(), view: k.o.View().View(), routes: k.o.RouteLimits(), oldTTLs: k.o.OldTTLs()}
}

// pauseIfOutdated stops recording while this node's state may be outdated.
func (k *Keeper) pauseIfOutdated() {
	if since := k.o.Events.Status().StaleSince; !since.IsZero() && time.Since(since) > historyOutdated && k.o.AloneSince().IsZero() {
		k.Pause()
	} else {
		k.Resume()
	}
}

// WasDown reports whether the history has an endpoint as down at a time.
func (k *Keeper) WasDown(id rota.EndpointID, at time.Time) bool {
	return slices.ContainsFunc(k.Strips(id.Service, true, at, time.Second, 1), func(s history.Strip) bool {
		return s.Endpoint == id.Address && s.Vantage == "" && s.States[0] == history.Down.String()
	})
}
