package cluster

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"
)

// stopsAt is a log that holds up whoever writes a message until free is closed.
type stopsAt struct {
	slog.Handler
	message string
	free    chan struct{}
}

func (s stopsAt) Enabled(context.Context, slog.Level) bool { return true }

func (s stopsAt) Handle(_ context.Context, r slog.Record) error {
	if r.Message == s.message {
		<-s.free
	}
	return nil
}

func (s stopsAt) WithAttrs([]slog.Attr) slog.Handler { return s }

// A node that has just been elected waits for raft's answer to a barrier. Raft does not answer what is still queued for the state machine when it is shut
// down, so Close first lets it answer.
func TestCloseWhenJustElected(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		log := stopsAt{slog.DiscardHandler, "an event could not be read and was ignored", make(chan struct{})}
		m.stop("a")
		n := m.start("a", func(o *Options) { o.Log = slog.New(log) })
		waitForLeader(t, n)
		n.consensus.raft.Load().Apply([]byte("no event"), 0) // holds up the state machine
		ctx, cancel := context.WithCancel(t.Context())
		for range 20 { // the state machine chooses at random between what is queued and its end
			n.loops.Go(func() { _, _, _ = n.role.beginLeadership(ctx) })
			synctest.Wait()
		}
		cancel()
		delete(m.nodes, "a") // what ends the test waits for no Close that hangs
		closed := make(chan error, 1)
		go func() { closed <- n.Close() }()
		synctest.Wait()
		close(log.free)
		select {
		case err := <-closed:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(time.Minute):
			panic("Close does not return")
		}
	}, "a")
}
