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
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/geo"
	"github.com/rota-dns/rota/internal/kube"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/standby"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
)

// underLease is what a node has that leads under a Lease: it runs as if it were alone, and stores its state for the next leader.
type underLease struct {
	log        *slog.Logger
	leadership *kube.Leadership
	object     *kube.StateObject  // claimed
	dns        *nameserver.Server // of the replica; nil: none
	geoIP      *geo.File          // with dns
	earlier    []state.Event      // what earlier leaders published lately
	incomplete bool               // the inherited state was
	link       *standby.Link
	standbys   net.Listener // nil: it could not be opened

	urgent   chan struct{}    // has a token while somebody waits for the state to be stored
	progress lifecycle.Signal // fired after each try

	mu     sync.Mutex     // guards the fields below
	stored uint64         // index of the newest event that is stored
	detail cluster.Detail // of what is stored
	size   int            // its bytes
	err    error          // why the last try failed; nil: it did not
}

// The keys of the stored object.
const (
	storedState  = "state.gz"    // as cluster.Node.WriteState writes it
	storedWrites = "writes.gz"   // rota.Events of publishers, for the limits on changes
	onlyOrders   = "only-orders" // there if the state has no services because they were too large
	incomplete   = "incomplete"  // there until the first leader has read Kubernetes: replicas would deny the names that the state lacks
)

// Limits of the stored object.
const (
	maxStoredWrites = 64 << 10  // bytes, compressed
	maxUnpacked     = 512 << 20 // bytes of a decompressed part
	storePerSecond  = 128 << 10 // bytes that are written in a second on average, since the API server keeps old versions for a while
	storeInterval   = time.Second
	storeTimeout    = 10 * time.Second // for an order of a person, and for the begin of a term
	storeRetry      = 5 * time.Second  // longest pause after a failure, so that the next try is within storeTimeout
)

// serveStandbys answers their requests until ctx ends. The leader goes on without that after an error.
func (u *underLease) serveStandbys(ctx context.Context, h http.Handler) error {
	if u.standbys != nil {
		if err := u.link.Serve(ctx, u.standbys, h, u.log); err != nil {
			u.log.Error("standbys cannot pass requests on to this leader any more", "err", err)
		}
	}
	<-ctx.Done()
	return nil
}

// unpack decompresses a part of the stored object.
func unpack(b []byte) (io.Reader, error) {
	z, err := gzip.NewReader(bytes.NewReader(b))
	if err != nil {
		return nil, err
	}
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

// writes returns what this node and, under a Lease, earlier leaders published, oldest first.
func (u *underLease) writes(raft *cluster.Node) []state.Event {
	var out []state.Event
	if u != nil {
		out = slices.Clone(u.earlier)
	}
	for _, r := range raft.Records(0, 0) {
		if r.Event.Published != nil && r.Refused == "" {
			out = append(out, r.Event)
		}
	}
	return out
}

// keepStored stores the state after changes, until ctx ends, and then once more. It returns an error if another replica has taken over.
func (u *underLease) keepStored(ctx context.Context, raft *cluster.Node, isComplete func() bool) error {
	for storedComplete := false; ; {
		changed, complete := raft.Changed(), isComplete()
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
		begun := time.Now()
		size, err := u.store(context.WithoutCancel(ctx), raft, complete)
		if err == nil {
			storedComplete = complete
		}
		if errors.Is(err, kube.ErrNotLeader) || ctx.Err() != nil {
			return err
		}
		u.pause(ctx, max(storeInterval, 10*time.Since(begun), time.Duration(size)*time.Second/storePerSecond), err != nil)
	}
}

// pause waits until the state may be stored again. That is at once if somebody waits for it, but not after a failure: who waits then asks again after
// each one.
func (u *underLease) pause(ctx context.Context, wait time.Duration, failed bool) {
	urgent := u.urgent
	if failed {
		urgent, wait = nil, min(wait, storeRetry)
	}
	_ = clock.Pause(ctx, wait, urgent) // the caller sees the end of ctx
}

func (u *underLease) storedIndex() uint64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.stored
}

// store writes the state once, with as much detail as fits, and returns its size.
func (u *underLease) store(ctx context.Context, raft *cluster.Node, complete bool) (size int, err error) {
	if err := u.leadership.Held(); err != nil {
		return 0, err
	}
	u.mu.Lock()
	detail := u.detail
	u.mu.Unlock()
	was, index := detail, raft.State().Index()
	data := map[string][]byte{}
	if !complete {
		data[incomplete] = []byte("yes")
	}
	if data[storedWrites], err = packWrites(u.recentWrites(raft)); err != nil {
		return 0, err
	}
	for ; ; detail++ {
		if data[storedState], err = pack(func(w io.Writer) error { return raft.WriteState(w, detail) }); err != nil {
			return 0, err
		}
		size = len(data[storedState]) + len(data[storedWrites])
		if size <= kube.MaxStateObject || detail == cluster.DetailOrders {
			break
		}
	}
	if detail == cluster.DetailOrders {
		data[onlyOrders] = []byte("yes")
	}
	if size > kube.MaxStateObject {
		err = fmt.Errorf("overrides, freezes, instructions and registered hosts take %d bytes, and the ConfigMap %s can have %d", size, u.object.Name(), kube.MaxStateObject)
	} else {
		err = u.object.Write(ctx, data)
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	defer u.progress.Fire()
	if err != nil {
		if u.err == nil {
			u.log.Error("the state cannot be stored for the next leader", "err", err)
		}
		u.err = err
		return size, err
	}
	if u.err != nil {
		u.log.Info("the state is stored for the next leader again")
	}
	u.err, u.stored, u.detail, u.size = nil, index, detail, size
	if detail > was {
		u.log.Warn("the state is too large to be stored completely for the next leader", "object", u.object.Name(), "limit", kube.MaxStateObject, "stored", detail)
	}
	if detail > cluster.DetailAll && size < kube.MaxStateObject/4 {
		u.detail-- // there may be space again
	}
	return size, nil
}

// recentWrites returns what was published in the longest time that a limit on changes can have.
func (u *underLease) recentWrites(raft *cluster.Node) []state.Event {
	since := raft.Now().Add(-rota.MaxChangePer)
	return slices.DeleteFunc(u.writes(raft), func(e state.Event) bool { return !e.At.After(since) })
}

// troubles returns what the next leader would not know.
func (u *underLease) troubles() []rota.Trouble {
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case u.err != nil:
		return []rota.Trouble{rota.Troublef("state_not_stored", "the state cannot be stored for the next leader, which would not know new overrides: %v", u.err)}
	case u.detail > cluster.DetailAll:
		return []rota.Trouble{rota.Troublef("state_too_large", "the state is too large for the ConfigMap %s: the next leader will know %s", u.object.Name(), u.detail)}
	}
	return nil
}

// checkRoom refuses so many more bytes of added services if verdicts and overrides might not fit beside them.
func (u *underLease) checkRoom(more int) error {
	if u == nil {
		return nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.size+more > kube.MaxStateObject*3/4 || u.detail > cluster.DetailVotes {
		return fmt.Errorf("%w: under a Lease the state must fit into a ConfigMap, which would be over 3/4 full: write the service into the configuration file", state.ErrAddedLimit)
	}
	return nil
}

// awaitStored waits until the next leader would know the events up to an index. Without a Lease the data directory has them.
func (u *underLease) awaitStored(ctx context.Context, index uint64) error {
	if u == nil {
		return nil
	}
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
		case <-u.leadership.Done():
			return kube.ErrNotLeader
		case <-ctx.Done():
			u.mu.Lock()
			defer u.mu.Unlock()
			return cmp.Or(u.err, ctx.Err())
		}
	}
}
