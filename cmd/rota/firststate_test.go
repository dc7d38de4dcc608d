package main

import (
	"errors"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
)

// startingSource has no state for the first calls of State.
type startingSource struct {
	api.Source
	callsLeft *atomic.Int64
}

func (s startingSource) State() *rota.State {
	if s.callsLeft.Add(-1) >= 0 {
		return &rota.State{}
	}
	return s.Source.State()
}

// Right after a start there is no state yet. The command waits for it, and shows the same as later, at whichever of its requests the state comes.
func TestStatusAfterStart(t *testing.T) {
	f, _ := night()
	s := startingSource{f, new(atomic.Int64)}
	run := answering(t, api.Options{Source: s, Ready: func() error {
		if s.State().CountServices() == 0 {
			return errors.New("no state yet")
		}
		return nil
	}})
	for _, args := range [][]string{{"status"}, {"status", "www.example.org"}, {"status", "--nagios"}} {
		wantCode, want, errs := run(nil, args...)
		if !strings.Contains(want, "www.example.org") {
			t.Fatalf("%v: code %d\n%s%s", args, wantCode, want, errs)
		}
		for calls := range int64(6) {
			s.callsLeft.Store(calls + 1)
			if code, out, errs := run(nil, args...); code != wantCode || out != want {
				t.Errorf("%v, the state comes after %d calls: code %d\n%s%s\nwant code %d\n%s", args, calls+1, code, out, errs, wantCode, want)
			}
		}
		s.callsLeft.Store(0)
	}
}

// If the state does not come, the command says so and why, and not that there is no such service.
func TestStatusWithoutState(t *testing.T) {
	f, _ := night()
	s := startingSource{f, new(atomic.Int64)}
	s.callsLeft.Store(math.MaxInt64)
	var seconds atomic.Int64
	run := answering(t, api.Options{
		Source: s, Ready: func() error { return errors.New("no leader") },
		Now: func() time.Time { return t0.Add(time.Duration(seconds.Add(1)) * time.Second) },
	})
	for args, want := range map[string]int{
		"status": 0, "status --detailed-exitcode": 1, "status www.example.org": 1, "status --nagios": 3, "status --nagios www.example.org": 3,
	} {
		code, out, errs := run(nil, strings.Fields(args)...)
		if code != want || !strings.Contains(out+errs, "this node does not know its services yet (not ready: no leader)") {
			t.Errorf("%s: code %d, want %d\n%s%s", args, code, want, out, errs)
		}
	}
}

// The first release refuses the parameter limit. The command waits for it, too, until it is ready, even without services.
func TestAwaitFirstStateOfFirstRelease(t *testing.T) {
	var asked atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Query().Has("limit"):
			w.WriteHeader(http.StatusUnprocessableEntity)
		case r.URL.Path == "/readyz" && asked.Add(1) < 3:
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			_, _ = io.WriteString(w, "{}")
		}
	}))
	defer server.Close()
	a := &app{addr: server.URL, getenv: func(string) string { return "" }, now: func() time.Time { return t0 }}
	cl, err := a.client()
	if err != nil {
		t.Fatal(err)
	}
	if err := a.awaitFirstState(t.Context(), cl); err != nil || asked.Load() != 3 {
		t.Errorf("asked %d times whether it is ready, want 3: %v", asked.Load(), err)
	}
}
