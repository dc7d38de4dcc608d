package providertest

import (
	"context"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/publish/publishtest"
)

// DefaultOptions are the options of a publisher in virtual time.
func DefaultOptions(w *publishtest.Source, b provider.Backend) publish.Options {
	return publish.Options{Name: publishtest.Publisher, Backend: b, Source: w, Owner: Named("test"), Record: w.Record}
}

// FastOptions returns options with short times for tests with real servers.
func FastOptions(w *publishtest.Source, b provider.Backend) publish.Options {
	return publish.Options{
		Name: publishtest.Publisher, Backend: b, Source: w, Owner: Named("test"), Record: w.Record,
		ReadEvery: time.Hour, MinGap: time.Millisecond, MinBackoff: 20 * time.Millisecond, MaxBackoff: 300 * time.Millisecond,
	}
}

// Running is a publisher that runs until the test ends or Stop is called.
type Running struct {
	*publish.Publisher
	cancel context.CancelFunc
	Done   chan struct{}
	Err    error // of Run, once done
}

// Run starts a publisher as the leader of a term.
func Run(t testing.TB, o publish.Options, term uint64) *Running {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	r := &Running{Publisher: publish.New(o), cancel: cancel, Done: make(chan struct{})}
	go func() {
		defer close(r.Done)
		r.Err = r.Run(ctx, term)
	}()
	t.Cleanup(r.Stop)
	return r
}

// Stop ends the publisher and waits for it.
func (r *Running) Stop() {
	r.cancel()
	<-r.Done
}

// ReasonCode returns the code of the first reason of the only zone, or "".
func ReasonCode(p *publish.Publisher) provider.Code {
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

// Settled reports whether every zone has had a successful round since at.
func Settled(p *publish.Publisher, at time.Time) bool {
	zones := p.Status().Zones
	for _, z := range zones {
		if z.LastSuccess.Before(at) {
			return false
		}
	}
	return len(zones) > 0
}

// Named returns a constant Options.Owner.
func Named(owner string) func() string { return func() string { return owner } }
