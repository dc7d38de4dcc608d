package main

import (
	"errors"
	"sync/atomic"
	"testing"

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
		wantCode, want, _ := run(nil, args...)
		for calls := range int64(6) {
			s.callsLeft.Store(calls + 1)
			if code, out, errs := run(nil, args...); code != wantCode || out != want {
				t.Errorf("%v, the state comes after %d calls: code %d\n%s%s\nwant code %d\n%s", args, calls+1, code, out, errs, wantCode, want)
			}
		}
		s.callsLeft.Store(0)
	}
}
