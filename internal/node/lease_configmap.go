package node

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/kube"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/zonekeys"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
)

// leaseStorage is the storage of the holder of a Lease: it writes the state of its log into a ConfigMap.
type leaseStorage struct {
	*kube.Leadership
	log     *slog.Logger
	object  *kube.StateObject // claimed
	keys    *zonekeys.Store
	earlier inheritance
	onWrite func(data map[string][]byte)

	stored         atomic.Pointer[state.State] // the ConfigMap has at least its events; nil: nothing was stored yet
	attemptedIndex atomic.Uint64               // index of the last state that was stored, or could not be
	writingSince   atomic.Pointer[time.Time]   // nil: no write waits for the API server
	urgent         chan struct{}               // has a token while somebody waits for the state to be stored
	progress       lifecycle.Signal            // fired after each try

	mu         sync.Mutex     // guards the fields below
	detail     cluster.Detail // of what is stored
	onlyOrders bool           // what is stored has no services
	size       int            // its bytes
	err        error          // why the last try failed; nil: it did not
}

// The keys of the stored object.
const (
	storedState      = "state.gz"    // as cluster.Node.WriteState writes it
	storedWrites     = "writes.gz"   // rota.Events of publishers, for the limits on changes
	storedKeySources = "key-sources" // zonekeys.Sources, as JSON
	onlyOrders       = "only-orders" // there if the state has no services because they were too large
	incomplete       = "incomplete"  // there until the first leader has read Kubernetes: replicas would deny the names that the state lacks
)

// Limits of the stored object.
const (
	maxStoredWrites = 64 << 10  // bytes, compressed
	maxUnpacked     = 512 << 20 // bytes of a decompressed part
	storePerSecond  = 128 << 10 // bytes that are written in a second on average, since the API server keeps old versions for a while
	storeInterval   = time.Second
	storeHangsAfter = 3 * time.Second
	storeTimeout    = 10 * time.Second // for an order of a person, and for the begin of a term
	storeRetry      = 5 * time.Second  // longest pause after a failure, so that the next try is within storeTimeout
)

// unpack decompresses a part of the stored object.
func unpack(b []byte) (io.Reader, error) {
	z, err := gzip.NewReader(bytes.NewReader(b))
	if err != nil {
		return nil, err
	}
	z.Multistream(false) // spaces follow in storedCopyFile
	return io.LimitReader(z, maxUnpacked), nil
}

func pack(write func(io.Writer) error) ([]byte, error) {
	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	err := errors.Join(write(z), z.Close())
	return out.Bytes(), err
}

// unpackWrites reads what earlier leaders published. Without it, only the limits on changes count anew.
func unpackWrites(b []byte) (events []state.Event, err error) {
	if len(b) == 0 {
		return nil, nil
	}
	r, err := unpack(b)
	if err == nil {
		err = json.NewDecoder(r).Decode(&events)
	}
	return slices.DeleteFunc(events, func(e state.Event) bool { return e.Published == nil }), err
}

// packWrites drops the oldest events if they are too large.
func packWrites(events []state.Event) ([]byte, error) {
	for {
		b, err := pack(func(w io.Writer) error { return json.NewEncoder(w).Encode(events) })
		if err != nil || len(b) <= maxStoredWrites {
			return b, err
		}
		events = events[(len(events)+1)/2:]
	}
}

// keepStored stores the state after changes, until ctx ends, and then once more. It returns an error if another replica has taken over.
func (u *leaseStorage) keepStored(ctx context.Context, raft *cluster.Node, wasRead func() bool) error {
	for storedComplete := false; ; {
		changed, complete := raft.Changed(), wasRead()
		if raft.State().Index() == u.storedIndex() && complete == storedComplete {
			var again <-chan time.Time
			if !complete {
				again = time.After(storeInterval) // a cluster without Services changes no state
			}
			select {
			case <-changed:
			case <-again:
			case <-u.urgent:
				u.progress.Fire()
			case <-ctx.Done():
				return nil
			}
			continue
		}
		pause, err := u.store(context.WithoutCancel(ctx), raft, complete)
		if err == nil {
			storedComplete = complete
		}
		if errors.Is(err, kube.ErrNotLeader) || ctx.Err() != nil {
			return err
		}
		u.pause(ctx, max(storeInterval, pause), err != nil)
	}
}

// pause waits until the state may be stored again. That is at once if somebody waits for it, but not after a failure: who waits then asks again after
// each one.
func (u *leaseStorage) pause(ctx context.Context, wait time.Duration, failed bool) {
	urgent := u.urgent
	if failed {
		urgent, wait = nil, min(wait, storeRetry)
	}
	_ = clock.Pause(ctx, wait, urgent) // the caller sees the end of ctx
}

func (u *leaseStorage) storedIndex() uint64 { return cmp.Or(u.stored.Load(), new(state.State)).Index() }

// store writes the state once, with as much detail as fits. It returns the pause that limits the processor time and the bytes of such writes.
// The wait for the API server adds nothing to it: one slow write would keep the next verdict from the standbys for many times as long.
func (u *leaseStorage) store(ctx context.Context, raft *cluster.Node, complete bool) (pause time.Duration, err error) {
	if err := u.Held(); err != nil {
		return 0, err
	}
	u.mu.Lock()
	detail := u.detail
	u.mu.Unlock()
	was, st := detail, raft.State()
	begun, size := time.Now(), 0
	data := map[string][]byte{}
	if !complete {
		data[incomplete] = []byte("yes")
	}
	if data[storedWrites], err = packWrites(u.recentWrites(raft)); err != nil {
		return 0, err
	}
	defer u.attemptedIndex.Store(st.Index())
	if sources := u.keys.SourcesOf(st); len(sources) > 0 {
		if data[storedKeySources], err = json.Marshal(sources); err != nil {
			return 0, err
		}
	}
	for ; ; detail++ {
		if data[storedState], err = pack(func(w io.Writer) error { return raft.WriteState(w, detail) }); err != nil {
			return 0, err
		}
		size = len(data[storedState]) + len(data[storedWrites]) + len(data[storedKeySources])
		if size <= kube.MaxStateObject || detail == cluster.DetailOrders {
			break
		}
	}
	if detail == cluster.DetailOrders {
		data[onlyOrders] = []byte("yes")
	}
	pause = max(10*time.Since(begun), time.Duration(size)*time.Second/storePerSecond)
	if size > kube.MaxStateObject {
		err = fmt.Errorf("overrides, freezes, instructions and registered hosts take %d bytes, and the ConfigMap %s can have %d", size, u.object.Name(), kube.MaxStateObject)
	} else {
		u.writingSince.Store(new(time.Now()))
		err = u.object.Write(ctx, data)
		u.writingSince.Store(nil)
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	defer u.progress.Fire()
	if err != nil {
		if u.err == nil {
			u.log.Error("the state cannot be stored for the next leader", "err", err)
		}
		u.err = err
		return pause, err
	}
	if u.err != nil {
		u.log.Info("the state is stored for the next leader again")
	}
	u.onWrite(data)
	u.stored.Store(st)
	u.err, u.detail, u.size, u.onlyOrders = nil, detail, size, detail == cluster.DetailOrders
	if detail > was {
		u.log.Warn("the state is too large to be stored completely for the next leader", "object", u.object.Name(), "limit", kube.MaxStateObject, "stored", detail)
	}
	if detail > cluster.DetailAll && size < kube.MaxStateObject/4 {
		u.detail-- // there may be space again
	}
	return pause, nil
}

// recentWrites returns what was published in the longest time that a limit on changes can have.
func (u *leaseStorage) recentWrites(raft *cluster.Node) []state.Event {
	since := raft.Now().Add(-rota.MaxChangePer)
	return slices.DeleteFunc(pastWrites(u, raft), func(e state.Event) bool { return !e.At.After(since) })
}

// fails reports whether the last write has failed, or the present one hangs.
func (u *leaseStorage) fails() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	since := u.writingSince.Load()
	return u.err != nil || since != nil && time.Since(*since) > storeHangsAfter
}

// failsStandbys reports whether the standbys lack the newest answers.
func (u *leaseStorage) failsStandbys() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.err != nil || u.onlyOrders
}

// troubles returns what the next leader would not know.
func (u *leaseStorage) troubles() []rota.Trouble {
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case u.err != nil:
		return []rota.Trouble{rota.Troublef(rota.TroubleStateNotStored, "the state cannot be stored for the next leader, which would not know new overrides: %v", u.err)}
	case u.detail > cluster.DetailAll:
		return []rota.Trouble{rota.Troublef(rota.TroubleStateTooLarge, "the state is too large for the ConfigMap %s: the next leader will know %s", u.object.Name(), u.detail)}
	}
	return nil
}

// checkRoom refuses so many more bytes of added services if verdicts and overrides might not fit beside them.
func (u *leaseStorage) checkRoom(more int) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.size+more > kube.MaxStateObject*3/4 || u.detail > cluster.DetailVotes {
		return fmt.Errorf("%w: under a Lease the state must fit into a ConfigMap, which would be over 3/4 full: write the service into the configuration file", state.ErrAddedLimit)
	}
	return nil
}

// awaitStored waits until the next leader would know the events up to an index.
func (u *leaseStorage) awaitStored(ctx context.Context, index uint64) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	for {
		progress := u.progress.Wait()
		if u.storedIndex() >= index {
			return nil
		}
		select {
		case u.urgent <- struct{}{}:
		default:
		}
		select {
		case <-progress:
		case <-u.Done():
			return kube.ErrNotLeader
		case <-ctx.Done():
			u.mu.Lock()
			defer u.mu.Unlock()
			return cmp.Or(u.err, ctx.Err())
		}
	}
}

func (u *leaseStorage) awaitStandbys(ctx context.Context, index uint64) error {
	err := u.awaitStored(ctx, index)
	if err == nil {
		_ = clock.Pause(ctx, standbyDelay, nil) // a stop only shortens it
	}
	return err
}

func (u *leaseStorage) inherited() inheritance { return u.earlier }

func (u *leaseStorage) whileHeld(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, end := context.WithCancel(ctx)
	context.AfterFunc(u.Leadership, end)
	return ctx, end
}

// keepUnstored treats the failures and holds that a term has not stored as if this replica had decided them alone. Otherwise they would end with the term.
func (m *leaseMode) keepUnstored(t *leaseTerm) {
	l, stored := m.node.local, cmp.Or(t.store.stored.Load(), m.follower.current.Load().state)
	if m.node.dns == nil {
		return
	}
	st := t.own.raft.State()
	var failures []rota.Verdict
	for _, id := range state.ChangedVerdicts(stored, st) {
		if v := st.Verdict(id); v.Status == rota.Down && stored.Verdict(id).Status == rota.Up {
			failures = append(failures, v)
		}
	}
	m.node.localFile.setUnstored(failures)
	if failovers := st.FailoversSince(stored); len(failovers) > 0 {
		l.decide(func() { l.local.Hold(m.node.name, failovers) })
	}
}

// watchUnstored calls keepUnstored after each failed try to store the state, because the process may not live until the end of its term.
func (m *leaseMode) watchUnstored(ctx context.Context, t *leaseTerm) error {
	for clock.Pause(ctx, time.Hour, t.store.progress.Wait()) == nil {
		if t.store.failsStandbys() {
			m.keepUnstored(t)
		} else {
			m.node.localFile.setUnstored(nil)
		}
	}
	return nil
}
