package node

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/incident"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/clock"
)

// incidentsFile is only for people, like historyFile.
const incidentsFile = "incidents.json"

const (
	incidentsSoon      = 500 * time.Millisecond // after a change of the state; the pause then doubles
	incidentsEvery     = 15 * time.Second       // while nothing changes
	incidentsShare     = 20                     // with many services, looks take at most this part of the time
	incidentsIdleShare = 500                    // the same while nothing changes
	incidentsSaveEvery = 5 * time.Second
	incidentsTimeout   = 2 * time.Second // for an answer of the leader
)

// incidentKeeper records incidents while this node leads or reaches no leader, and otherwise copies those of the leader.
type incidentKeeper struct {
	incident.Journal
	log  *slog.Logger
	path string
	*states
	surge  *surge
	leads  func() bool
	leader func() leaderAccess
	view   func() status.OwnView

	looked lifecycle.Signal
}

func (k *incidentKeeper) run(ctx context.Context) error {
	k.load()
	var recorder sync.WaitGroup
	saved, failed := k.Edition(), false
	recorder.Go(func() { k.record(ctx) })
	for {
		looked, ended := k.looked.Wait(), ctx.Err() != nil
		if ended {
			recorder.Wait()
		}
		if edition := k.Edition(); edition != saved {
			err := lifecycle.WriteJSON(k.path, k.Entries())
			if err == nil {
				saved = edition
			} else if !failed {
				k.log.Warn("incidents cannot be written, so a restart may lose them", "err", err)
			}
			failed = err != nil
			_ = clock.Pause(ctx, incidentsSaveEvery, nil) // the next round sees the end of ctx
		}
		if ended {
			return nil
		}
		_ = clock.Pause(ctx, time.Hour, looked)
	}
}

func (k *incidentKeeper) load() {
	var stored incident.Entries
	err := lifecycle.ReadJSON(k.path, &stored)
	if err == nil {
		err = k.Add(stored, k.events.Now())
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		aside := k.path + ".unreadable"
		k.log.Warn("the stored incidents cannot be read, so the list begins anew", "moved_to", aside, "err", errors.Join(err, os.Rename(k.path, aside)))
	}
}

func (k *incidentKeeper) record(ctx context.Context) {
	select {
	case <-ctx.Done():
		return
	case <-k.events.CaughtUp():
	}
	for pause, observed := incidentsSoon, false; ctx.Err() == nil; {
		k.surge.giveWay(ctx)
		committed, decided := k.events.Changed(), k.local.changed.Wait()
		var took time.Duration
		observed, took = k.look(ctx, observed)
		k.looked.Fire()
		busy := min(incidentsShare*took, incidentsEvery)
		if !observed { // there may be hundreds of standbys, and many events in a second
			busy = incidentsSoon
		}
		_ = clock.Pause(ctx, busy, nil)
		select {
		case <-ctx.Done():
		case <-committed:
			pause = incidentsSoon
		case <-decided:
			pause = incidentsSoon
		case <-time.After(pause):
			pause = min(2*pause, max(incidentsEvery, incidentsIdleShare*took), time.Minute)
		}
	}
}

// look brings the journal up to date, and reports whether the node had to observe for that. A node that has done so observes once more before it copies
// again, so that it sees the end of its own problems.
func (k *incidentKeeper) look(ctx context.Context, observed bool) (_ bool, took time.Duration) {
	observe := sync.OnceFunc(func() {
		began := time.Now()
		k.Observe(k.view())
		took = time.Since(began)
	})
	follows := !k.leads() && k.events.Status().StaleSince.IsZero() && k.local.aloneSince().IsZero()
	if observed {
		observe()
	}
	ask := func(q incident.Request) (incident.Reply, error) {
		ctx, cancel := context.WithTimeout(ctx, incidentsTimeout)
		defer cancel()
		return incidentsCall.ask(ctx, k.leader(), q)
	}
	if follows && k.Follow(ask, k.events.Now()) == nil {
		k.AddFirstProbes(k.view, k.events.Now())
		return false, took
	}
	observe()
	return true, took
}

func (k *incidentKeeper) serve(_ context.Context, q incident.Request) (incident.Reply, error) {
	if !k.leads() {
		return incident.Reply{}, cluster.ErrNoLeader
	}
	return k.Serve(q, k.events.Now())
}
