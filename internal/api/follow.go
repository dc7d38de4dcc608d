package api

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clientlimit"
)

// followEvery is how often Follow looks for a new value while the state does not change.
const followEvery = time.Second

// Follow sends a value as a server-sent event, and again whenever it has changed, until the client disconnects. value must not contain a line break.
func (s *Server) Follow(w http.ResponseWriter, r *http.Request, value func(*http.Request) string) {
	leave := s.streams.Acquire(clientlimit.ParseSource(r.RemoteAddr))
	if leave == nil {
		fail(w, r, problem(http.StatusServiceUnavailable, "too many event streams are open"))
		return
	}
	defer leave()
	ctx, done := s.whileAdmitted(r)
	defer done()
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no")
	rc := http.NewResponseController(w)
	send := func(text string) bool {
		_ = rc.SetWriteDeadline(time.Now().Add(beatWrite))
		_, err := w.Write([]byte(text))
		return err == nil && rc.Flush() == nil
	}
	s.follow(ctx, send, func() string { return value(r) })
	if errors.Is(context.Cause(ctx), errNotAdmitted) {
		panic(http.ErrAbortHandler) // closes the connection
	}
}

func (s *Server) follow(ctx context.Context, send func(string) bool, value func() string) {
	if !send("retry: 1000\n\n") {
		return
	}
	look := time.NewTicker(followEvery)
	defer look.Stop()
	last, sent := "", time.Now()
	for {
		changed := s.o.Source.Changed() // before reading, so that no change is missed
		if now := value(); now != last {
			if !send("data: " + now + "\n\n") {
				return
			}
			last, sent = now, time.Now()
		} else if time.Since(sent) > beat {
			if !send(": \n\n") { // detects a dead connection
				return
			}
			sent = time.Now()
		}
		select {
		case <-changed:
			// Several events often follow each other, and one page shows them all.
			select {
			case <-time.After(followEvery / 4):
			case <-ctx.Done():
				return
			}
		case <-look.C:
		case <-ctx.Done():
			return
		case <-s.closing:
			return
		}
	}
}

// Records returns the remembered events with their effects, oldest first.
func (s *Server) Records() []rota.Record { return s.o.Records(0, 0) }

// StateIndex returns the index of the last event in the state.
func (s *Server) StateIndex() uint64 { return s.o.Source.State().Index() }
