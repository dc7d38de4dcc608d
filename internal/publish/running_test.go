package publish

import (
	"context"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
)

// Package providertest has these helpers, too. It imports this package, so the tests here cannot import it.

// defaultOptions are the options of a publisher in virtual time.
func defaultOptions(w *publishtest.Source, b provider.Backend) Options {
	return Options{Name: publishtest.Publisher, Backend: b, Source: w, Owner: named("test"), Record: w.Record}
}

// fastOptions returns options with short times for tests with real servers.
func fastOptions(w *publishtest.Source, b provider.Backend) Options {
	return Options{
		Name: publishtest.Publisher, Backend: b, Source: w, Owner: named("test"), Record: w.Record,
		ReadEvery: time.Hour, MinGap: time.Millisecond, MinBackoff: 20 * time.Millisecond, MaxBackoff: 300 * time.Millisecond,
	}
}

// running is a publisher that runs until the test ends or stop is called.
type running struct {
	*Publisher
	cancel context.CancelFunc
	done   chan struct{}
	err    error // of Run, once done
}

func run(t testing.TB, o Options, term uint64) *running {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	r := &running{Publisher: New(o), cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(r.done)
		r.err = r.Run(ctx, term)
	}()
	t.Cleanup(r.stop)
	return r
}

func (r *running) stop() {
	r.cancel()
	<-r.done
}

// reasonCode returns the code of the first reason of the only zone, or "".
func reasonCode(p *Publisher) provider.Code {
	s := p.Status()
	for _, r := range s.Lost {
		return r.Code
	}
	for _, z := range s.Zones {
		for _, r := range z.Reasons {
			return r.Code
		}
	}
	return ""
}

func settled(p *Publisher, at time.Time) bool {
	zones := p.Status().Zones
	for _, z := range zones {
		if z.LastSuccess.Before(at) {
			return false
		}
	}
	return len(zones) > 0
}

// named returns a constant Options.Owner.
func named(owner string) func() string { return func() string { return owner } }
