package node

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"reflect"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/files"
)

// localFileName has what a node has decided alone, until a leader has caught up with that.
const localFileName = "local.json"

// localFileRoom is reserved in the file at all times, because a full disk is one reason to decide alone.
const localFileRoom = 64 << 10

type storedDecisions struct {
	Cluster string `json:"cluster"`
	leader.LocalDecisions
}

// localFile keeps the decisions of a localDecider for the next process.
type localFile struct {
	log     *slog.Logger
	path    string
	decider *localDecider

	unstored atomic.Pointer[[]rota.Verdict] // see setUnstored

	turn   chan struct{}          // has a token during a write
	stored *leader.LocalDecisions // guarded by turn; nil: there is no usable file
}

// resume gives the decider the decisions of the last process. Call it before the first answer.
func (f *localFile) resume() {
	var d storedDecisions
	switch err := lifecycle.ReadJSON(f.path, &d); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		f.log.Warn("what this node had decided alone cannot be read: repeat orders with --here", "file", f.path, "err", err)
	case len(d.Verdicts)+len(d.Orders) == 0:
		f.stored = &d.LocalDecisions
	default:
		f.stored = new(d.LocalDecisions)
		d.Orders = slices.Clone(d.Orders)
		f.decider.resuming.Store(true)
		f.decider.decide(func() { f.decider.local, f.decider.resumedIn = leader.ResumeLocal(d.LocalDecisions), d.Cluster })
	}
}

// setUnstored adds verdicts that the holder of a Lease has only in its own log, which the next process does not read.
func (f *localFile) setUnstored(verdicts []rota.Verdict) {
	if was := f.unstored.Swap(&verdicts); was == nil || !reflect.DeepEqual(*was, verdicts) {
		f.decider.changed.Fire()
	}
}

// run stores each change until ctx ends. A stop does not wait for a disk that hangs.
func (f *localFile) run(ctx context.Context) error {
	return lifecycle.RunDetached(ctx, func() {
		for last, failed := false, false; !last; {
			changed := f.decider.changed.Wait()
			last = ctx.Err() != nil
			f.turn <- struct{}{}
			err := f.write()
			if err != nil && !failed {
				f.log.Warn("what this node decides alone cannot be stored, so a restart would lose it", "err", err)
			}
			wait := time.Hour
			if failed = err != nil; failed {
				wait = storeAgainAfter
			}
			_ = clock.Pause(ctx, wait, changed) // the end of ctx leads to the last write
		}
	})
}

// store writes the present decisions for somebody who waits.
func (f *localFile) store() error {
	timeout, done := time.After(applyTimeout), make(chan error, 1)
	for turn := f.turn; ; turn = nil {
		select {
		case turn <- struct{}{}:
			go func() { done <- f.write() }()
		case err := <-done:
			return err
		case <-timeout:
			return errors.New("the disk does not answer")
		}
	}
}

// write ends the turn that its caller has taken.
func (f *localFile) write() error {
	defer func() { <-f.turn }()
	d, _ := f.decider.decisions()
	if more := f.unstored.Load(); more != nil {
		d.Verdicts = slices.Concat(*more, d.Verdicts)
	}
	if f.stored != nil && reflect.DeepEqual(d, *f.stored) {
		return nil
	}
	text, err := json.Marshal(storedDecisions{f.decider.events.Cluster(), d})
	if err != nil {
		return err
	}
	if err = files.WritePadded(f.path, text, localFileRoom); err == nil {
		f.stored = &d
	}
	return err
}
