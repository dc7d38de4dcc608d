package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/kube"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/zonekeys"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/files"
)

// follower has the state that the holder of the Lease stores, and knows whether it is the newest one.
type follower struct {
	log            *slog.Logger
	renewalTimeout time.Duration // how long it may see no renewal
	renewalLate    time.Duration // after this time without one, it probes
	lastRenewal    func() kube.Renewal
	keySources     func(zonekeys.Sources)

	current   atomic.Pointer[followed]    // never nil
	stored    atomic.Pointer[kube.Stored] // as it was seen last; nil: not yet
	toCopy    atomic.Pointer[kube.Stored] // see copyLater
	changed   lifecycle.Signal            // fired when current was replaced
	caughtUp  chan struct{}               // closed when current has all services
	upToDate  atomic.Pointer[time.Time]   // see lastUpToDate
	lostLease atomic.Pointer[time.Time]   // when this replica did last; nil: never
	paused    atomic.Bool                 // this replica holds the Lease; set with mu held
	listed    atomic.Bool                 // the present watch has begun with a state
	relist    chan struct{}               // has a token if the object must be read anew

	mu      sync.Mutex // held while current is replaced
	decoded []byte     // the packed state of current, if it has one; guarded by mu
}

// followed is the newest state that a replica may answer from. It is never changed.
type followed struct {
	state   *state.State  // never nil; empty: there is none yet
	cluster string        // id of the installation
	writes  []state.Event // what publishers have written lately, oldest first

	// Of the last stored state that could be read, also if it lacked the services.
	index  uint64
	leader string

	err      error // why a newer one cannot be used; nil: none is known
	errSince time.Time
}

func newFollower(log *slog.Logger, timing rota.LeaseTiming, lastRenewal func() kube.Renewal, keySources func(zonekeys.Sources)) *follower {
	f := &follower{
		log: log, lastRenewal: lastRenewal, keySources: keySources, caughtUp: make(chan struct{}), relist: make(chan struct{}, 1),
		renewalTimeout: 2*timing.RetryPeriod + leader.LocalAfter, // the holder renews once in each period, and a standby reads once
		renewalLate:    2*timing.RetryPeriod + time.Second,
	}
	f.current.Store(&followed{state: new(state.State)})
	f.upToDate.Store(new(time.Now()))
	return f
}

// The time for which a watch may lack a state before the object is read anew. It doubles while that does not help.
const (
	minRelist = 2 * time.Second
	maxRelist = 30 * time.Second
)

// run follows the object until ctx ends.
func (f *follower) run(ctx context.Context, object *kube.StateObject) error {
	for wait := minRelist; ctx.Err() == nil; {
		f.listed.Store(false)
		g, watching := errgroup.WithContext(ctx)
		watching, end := context.WithCancel(watching)
		g.Go(func() error { return object.Follow(watching, f.take, f.fail) })
		wait = f.awaitRelist(watching, wait)
		end()
		if err := g.Wait(); err != nil {
			return err
		}
	}
	return nil
}

// awaitRelist returns when the watch has been behind for a time, with the time for the next one. Its connection may be dead, and after an outage of the
// API server client-go waits for up to a minute.
func (f *follower) awaitRelist(ctx context.Context, wait time.Duration) time.Duration {
	for since := time.Now(); time.Since(since) < wait; {
		select {
		case <-ctx.Done():
			return wait
		case <-f.relist:
			return minRelist
		case <-time.After(localEvery / 2):
		}
		r := f.lastRenewal()
		holderStores := r.Holder != "" && !r.Own && r.Index > 0 && time.Since(r.Seen) < f.renewalTimeout
		if behind := f.lastUpToDate().Before(r.Seen); !behind || !holderStores {
			since, wait = time.Now(), minRelist
		}
	}
	return min(2*wait, maxRelist)
}

// lastUpToDate returns when a renewal of the Lease has last shown that this replica has all that a leader has decided. Before the first it is the start.
func (f *follower) lastUpToDate() time.Time {
	r, has := f.lastRenewal(), f.current.Load()
	hasAll := has.index >= r.Index && has.leader == r.Holder
	if r.Own {
		hasAll = f.paused.Load()
	}
	upToDate := r.Index > 0 && hasAll
	if was := f.upToDate.Load(); upToDate && r.Seen.After(*was) {
		f.upToDate.CompareAndSwap(was, &r.Seen)
	}
	return *f.upToDate.Load()
}

// outdatedSince returns since when such a renewal is overdue, or zero.
func (f *follower) outdatedSince() time.Time {
	last := f.lastUpToDate()
	due := last.Add(f.renewalTimeout)
	if lost := f.lostLease.Load(); lost != nil && lost.After(last) && lost.Before(due) {
		return *lost
	}
	if time.Now().After(due) {
		return due
	}
	return time.Time{}
}

// take continues with what is stored, unless this replica has written it: then it has the state from its log, with more detail.
func (f *follower) take(s kube.Stored) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stored.Store(&s)
	switch {
	case f.paused.Load():
	case s.Own && lifecycle.IsClosed(f.caughtUp):
		f.replace(*f.current.Load(), nil)
	default:
		f.decode(s.Data)
	}
	f.listed.Store(true)
}

// decode continues with the data of the object. A state that is missing or was stored in part is unknown, so the last one stays. The caller holds mu.
func (f *follower) decode(data map[string][]byte) {
	f.copyLater(data)
	var sources zonekeys.Sources
	if json.Unmarshal(data[storedKeySources], &sources) == nil {
		f.keySources(sources)
	}
	next, packed := *f.current.Load(), data[storedState]
	if len(packed) == 0 || bytes.Equal(packed, f.decoded) {
		f.replace(next, nil)
		return
	}
	st, id, err := readStored(packed, next.state.Catalog().ConfiguredServices())
	if err != nil {
		f.replace(next, err)
		return
	}
	switch next.cluster, next.index, next.leader = id, st.Index(), st.Lead().Node; {
	case isComplete(data) && !st.IsEmpty():
		next.state, f.decoded = st, packed
		next.writes, _ = unpackWrites(data[storedWrites]) // only the availability needs them
	case data[onlyOrders] != nil:
		err = errors.New("the stored state has no services, because they are too large for the ConfigMap")
	}
	f.replace(next, err)
}

// isComplete reports whether the data of the object has a state with all services.
func isComplete(data map[string][]byte) bool {
	return len(data[storedState]) > 0 && data[onlyOrders] == nil && data[incomplete] == nil
}

func readStored(b []byte, known state.ServiceList) (_ *state.State, clusterID string, _ error) {
	in, err := unpack(b)
	if err != nil {
		return nil, "", err
	}
	return cluster.ReadState(in, known)
}

// fail notes that the object cannot be read.
func (f *follower) fail(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.paused.Load() {
		f.replace(*f.current.Load(), err)
	}
}

// replace continues with next. err says why there is no newer state. The caller holds mu.
func (f *follower) replace(next followed, err error) {
	switch {
	case err == nil:
		next.err, next.errSince = nil, time.Time{}
	case next.err == nil:
		next.err, next.errSince = err, time.Now()
		f.log.Warn("the state that the leader stores cannot be read; this replica goes on with what it has", "err", err)
	}
	f.current.Store(&next)
	if !next.state.IsEmpty() && !lifecycle.IsClosed(f.caughtUp) {
		close(f.caughtUp)
	}
	f.changed.Fire()
}

// pause continues with the data that this replica has claimed, and ignores the object until resume.
func (f *follower) pause(claimed map[string][]byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.paused.Store(true)
	f.decode(claimed)
}

// use continues with a state of this replica's own log.
func (f *follower) use(st *state.State, clusterID string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.decoded = nil
	f.replace(followed{state: st, cluster: clusterID}, nil)
}

// resume reads the object anew, since the next leader may have written it already.
func (f *follower) resume() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.paused.Store(false)
	f.requestRelist()
}

// restartWatch reads the object anew, unless a read is in progress. Otherwise many callers could cancel a slow read again and again.
func (f *follower) restartWatch() {
	if f.listed.Swap(false) {
		f.requestRelist()
	}
}

func (f *follower) requestRelist() {
	select {
	case f.relist <- struct{}{}:
	default:
	}
}

// A container may restart while the API server is away. kube-proxy cannot learn that, and goes on sending queries. The data directory of the pod is still there.
const (
	storedCopyFile  = "stored-state.gz"
	storedCopyRoom  = 64 << 10        // bytes, so that the copy can grow on a full disk
	storedCopyDelay = 2 * time.Second // for the API server after a start, whose state is newer; and between two writes
)

// keepCopy answers from the copy of the last process if the stored state cannot be read soon. Then it keeps that copy up to date, until ctx ends.
func (f *follower) keepCopy(ctx context.Context, dir string) error {
	path := filepath.Join(dir, storedCopyFile)
	if clock.Pause(ctx, storedCopyDelay, nil) != nil {
		return nil
	}
	if err := f.takeCopy(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.log.Warn("the copy of the stored state cannot be used", "file", path, "err", err)
	}
	var written *kube.Stored
	for failing := false; ; {
		if data := f.toCopy.Load(); data != written {
			err := writeCopy(path, data.Data)
			if err == nil {
				written = data
			} else if !failing {
				f.log.Warn("the stored state cannot be copied, so a restart needs the API server", "err", err)
			}
			failing = err != nil
		}
		if clock.Pause(ctx, storedCopyDelay, nil) != nil {
			return nil
		}
	}
}

// copyLater gives keepCopy the data that this replica has read or written last. The watch is not enough: a holder does not notice if it is silent or late.
func (f *follower) copyLater(data map[string][]byte) { f.toCopy.Store(&kube.Stored{Data: data}) }

func writeCopy(path string, data map[string][]byte) error {
	if !isComplete(data) {
		return os.RemoveAll(path)
	}
	return files.WritePadded(path, data[storedState], storedCopyRoom)
}

// takeCopy continues with the copy, unless the stored state was read.
func (f *follower) takeCopy(path string) error {
	if f.stored.Load() != nil {
		return nil
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	b, err := files.ReadRegular(path, kube.MaxStateObject+storedCopyRoom)
	if err != nil {
		return err
	}
	st, id, err := readStored(b, state.ServiceList{})
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stored.Load() != nil || f.paused.Load() || lifecycle.IsClosed(f.caughtUp) {
		return nil
	}
	why := fmt.Errorf("the stored state was not read since the start, so it uses its copy of %s", info.ModTime().UTC().Format(time.RFC3339))
	f.log.Warn("this replica may answer with old addresses", "why", why)
	f.replace(followed{state: st, cluster: id, err: why, errSince: time.Now()}, why)
	return nil
}

// keepProbingFor is how long a standby goes on after a late renewal. With a slow API server it would otherwise start again and again, each time with all targets.
const keepProbingFor = 10 * time.Second

// probeWhileRenewalIsLate lets a standby probe while it waits to decide alone. It does not know the failed probes of a lost holder, and must repeat them.
func (m *leaseMode) probeWhileRenewalIsLate(ctx context.Context) error {
	for lastLate := (time.Time{}); ; {
		wait := time.Until(m.follower.lastUpToDate().Add(m.follower.renewalLate))
		if wait <= 0 {
			lastLate, wait = time.Now(), localEvery
		}
		m.node.probing.setInAdvance(time.Since(lastLate) < keepProbingFor)
		if clock.Pause(ctx, wait, nil) != nil {
			return nil
		}
	}
}
