package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/standby"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
)

// Requests of a standby to the holder of the Lease, besides those in leader_calls.go. All other paths are those of the API.
const (
	standbyEventPath   = "/standby/event"   // POST an event of a web page; the answer has its index
	standbyUpdatePath  = "/standby/update"  // POST a state.Update
	standbyTrafficPath = "/standby/traffic" // POST a traffic.Query
	standbyStoredPath  = "/standby/stored"  // POST: waits until all events are stored, and answers with the index of the last

	callerHeader = "Rota-Caller" // the auth.Caller of a request to the API, as JSON
)

const (
	maxStandbyRequest = maxConfirmRequest // an order for a site is as large
	catchUpTimeout    = 3 * time.Second   // for the stored state after an order
	maxWatchDelay     = time.Second       // until catchUp restarts a watch that sends nothing
)

// serveStandbys opens a port for the standbys. It stays open until the next term of this replica, for askWhoNotifies. After an error the leader goes on without it.
func (m *leaseMode) serveStandbys() {
	m.stopServing()
	listener, err := m.link.Listen(m.object.LocalAddress())
	if err != nil {
		m.log.Error("standbys cannot pass requests on to this leader", "err", err)
		return
	}
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if t := m.term.Load(); t != nil {
			t.own.standbyHandler().ServeHTTP(w, r)
		} else {
			api.Refuse(w, r, http.StatusServiceUnavailable, m.node.name+" no longer holds the Lease: try again")
		}
	})
	ctx, stop := context.WithCancel(context.Background())
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := m.link.Serve(ctx, listener, handler, m.notifiesOfStall, m.log); err != nil {
			m.log.Error("standbys cannot pass requests on to this leader any more", "err", err)
		}
	})
	m.stopServing = func() {
		stop()
		serving.Wait()
	}
}

// standbyHandler answers the requests of standbys.
func (own *ownLog) standbyHandler() http.Handler {
	n := own.node
	mux := http.NewServeMux()
	mux.Handle("POST "+standbyEventPath, handleJSON(func(ctx context.Context, e state.Event) (uint64, error) {
		e, err := own.order(ctx, e)
		return e.Index, err
	}))
	mux.Handle("POST "+standbyUpdatePath, handleJSON(func(ctx context.Context, x state.Update) (struct{}, error) {
		return struct{}{}, updater{n.mode, n.freeze}.Append(ctx, &x)
	}))
	mux.Handle("POST "+standbyTrafficPath, handleJSON(n.ownTraffic))
	for _, h := range own.leaderHandlers() {
		mux.Handle("POST "+h.leasePath, h.forStandbys)
	}
	mux.Handle("POST "+standbyStoredPath, handleJSON(func(ctx context.Context, _ struct{}) (uint64, error) {
		index := own.raft.State().Index()
		return index, own.storage.awaitStored(ctx, index)
	}))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var caller auth.Caller
		if json.Unmarshal([]byte(r.Header.Get(callerHeader)), &caller) != nil {
			mux.ServeHTTP(w, r)
			return
		}
		n.api.Handler().ServeHTTP(w, r.WithContext(auth.WithCallerOfStandby(r.Context(), caller)))
	})
}

func handleJSON[In, Out any](do func(context.Context, In) (Out, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var in In
		if status, err := membership.ReadRequest(w, r, maxStandbyRequest, &in); err != nil {
			membership.WriteAnswer(w, status, nil, err)
			return
		}
		out, err := do(r.Context(), in)
		membership.WriteAnswer(w, http.StatusUnprocessableEntity, out, err)
	}
}

// leaderClient is the leaderAccess of a standby.
type leaderClient struct{ *leaseMode }

// connect wraps api.ErrNoLeader.
func (c leaderClient) connect(ctx context.Context) (standby.Conn, error) {
	if c.otherLeader() == "" {
		return standby.Conn{}, c.notLeading(nil)
	}
	conn, err := c.link.Connect(ctx)
	if err != nil {
		return conn, c.notLeading(err)
	}
	return conn, nil
}

func (c leaderClient) call(ctx context.Context, path string, in, out any) error {
	return callBy(ctx, c.connect, path, in, out)
}

// poll is call for requests that are repeated. Otherwise hundreds of standbys would read and write the ConfigMap for each.
func (c leaderClient) poll(ctx context.Context, path string, in, out any) error {
	last := c.follower.stored.Load()
	if last == nil || c.otherLeader() == "" {
		return c.notLeading(nil)
	}
	reconnect := func(ctx context.Context) (standby.Conn, error) {
		return c.link.Reconnect(ctx, last.Leader, last.Fingerprint)
	}
	return callBy(ctx, reconnect, path, in, out)
}

func callBy(ctx context.Context, connect func(context.Context) (standby.Conn, error), path string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	conn, err := connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	answer, err := conn.RoundTrip(request)
	if err != nil {
		return membership.NoAnswerError(err)
	}
	return membership.ReadAnswer(answer, out)
}

// catchUp waits until this standby answers with all that the leader has now.
func (c leaderClient) catchUp(ctx context.Context) error {
	var index uint64
	if err := c.call(ctx, standbyStoredPath, struct{}{}, &index); err != nil {
		return err
	}
	for changed := c.Changed(); c.State().Index() < index; changed = c.Changed() {
		if err := clock.Pause(ctx, maxWatchDelay, changed); err != nil {
			return fmt.Errorf("this replica has not got the stored state of the leader: %w", err)
		}
		if !lifecycle.IsClosed(changed) {
			c.follower.restartWatch()
		}
	}
	if c.node.dns != nil {
		c.node.dns.Refresh()
	}
	return nil
}

// catchUpAfterOrder lets the caller's next request show the change. The order counts also if that takes too long.
func (c leaderClient) catchUpAfterOrder(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	_ = c.catchUp(ctx)
}

func (c leaderClient) order(ctx context.Context, e state.Event) (state.Event, error) {
	ctx, cancel := context.WithTimeout(ctx, orderTimeout)
	defer cancel()
	if err := c.call(ctx, standbyEventPath, e, &e.Index); err != nil {
		return e, membership.APIError(err)
	}
	c.catchUpAfterOrder(ctx)
	return e, nil
}

// Append passes a dynamic update on. After state.ErrSpecChanged the next try needs the newer state, too.
func (c leaderClient) Append(ctx context.Context, x *state.Update) error {
	err := c.call(ctx, standbyUpdatePath, x, nil)
	if err == nil || errors.Is(err, state.ErrSpecChanged) {
		err = errors.Join(err, c.catchUp(ctx))
	}
	return err
}

func (c leaderClient) Spread(ctx context.Context) error {
	_ = clock.Pause(ctx, standbyDelay, nil) // this standby knows the update from the stored state, which the others read, too
	return nil
}

func (c leaderClient) passOn(w http.ResponseWriter, r *http.Request) bool {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	go func(changed <-chan struct{}) { // a leader that has lost the Lease to this replica may never answer
		_ = clock.Pause(ctx, time.Hour, changed)
		cancel()
	}(c.LeaderChanged())
	caller, err := json.Marshal(auth.CallerOf(ctx))
	if err != nil {
		return false
	}
	conn, err := c.connect(ctx)
	if err != nil {
		c.log.Warn("a request cannot be passed on to the leader", "err", err)
		return false
	}
	defer conn.Close()
	proxy := httputil.ReverseProxy{
		Transport: conn, ErrorLog: slog.NewLogLogger(c.log.Handler(), slog.LevelDebug),
		Rewrite: func(p *httputil.ProxyRequest) {
			p.Out.Header.Del("Authorization")
			p.Out.Header.Del("Cookie")
			p.Out.Header.Del(auth.ProxyHeader)
			p.Out.Header.Set(callerHeader, string(caller))
		},
		ModifyResponse: func(answer *http.Response) error {
			if clear(w.Header()); r.Method != http.MethodGet && answer.StatusCode < http.StatusBadRequest {
				c.catchUpAfterOrder(ctx)
			}
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			api.Refuse(w, r, http.StatusServiceUnavailable, fmt.Sprintf("the leader %s has got the request, but has not answered, so it may have been carried out: %v", c.election.Leader(), err))
		},
	}
	proxy.ServeHTTP(w, r.WithContext(ctx))
	return true
}
