package lifecycle

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/publish"
)

// systemd gets signs of life while loops move or wait for something slow, however long. It gets none while a loop is stuck in its own work, and the log names
// that loop before systemd restarts the process.
func TestWatchdog(t *testing.T) {
	const every = 30 * time.Second
	for name, x := range map[string]struct {
		steps func(at time.Duration) uint64
		alive bool
	}{
		"moves":                   {func(at time.Duration) uint64 { return 2*uint64(at/time.Second) + 1 }, true},
		"waits for a slow server": {func(time.Duration) uint64 { return 8 }, true},
		"is stuck":                {func(time.Duration) uint64 { return 7 }, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				var log bytes.Buffer
				var last atomic.Int64
				w := &watchdog{log: slog.New(slog.NewTextHandler(&log, nil)), loops: func() []publish.Loop {
					return []publish.Loop{{Name: "state machine", Steps: 4}, {Name: "publisher bind", Steps: x.steps(time.Since(start))}}
				}}
				ctx, cancel := context.WithCancel(t.Context())
				done := make(chan struct{})
				go func() {
					defer close(done)
					w.run(ctx, every, func() {
						if now := int64(time.Since(start)); now-last.Swap(now) > int64(every) {
							t.Error("a sign of life comes too late")
						}
					})
				}()
				time.Sleep(10 * time.Minute)
				synctest.Wait()
				cancel()
				<-done
				if alive := time.Since(start)-time.Duration(last.Load()) < every; alive != x.alive {
					t.Errorf("the last sign of life was after %v", time.Duration(last.Load()))
				}
				if named := strings.Contains(log.String(), `loop="publisher bind"`); named == x.alive || strings.Contains(log.String(), "state machine") {
					t.Errorf("the log has %q", &log)
				}
			})
		})
	}
}

// A loop that continues gets its signs of life back.
func TestWatchdogContinues(t *testing.T) {
	steps := uint64(7)
	w := &watchdog{log: slog.New(slog.DiscardHandler), loops: func() []publish.Loop { return []publish.Loop{{Name: "a", Steps: steps}} }}
	for range checksPerTime {
		if !w.check() {
			t.Fatal("stuck too early")
		}
	}
	if w.check() {
		t.Error("not stuck")
	}
	if steps = 8; !w.check() {
		t.Error("still stuck")
	}
}
