package logging

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// Writing to the log can block: the journal may wait for its disk, and a terminal stops after Ctrl-S. Checks, decisions and answers must not wait for this.
// So while a node runs, one goroutine writes all lines.

// maxQueuedLines limits the queue. Further lines are dropped and counted.
const maxQueuedLines = 1 << 14

// flushTimeout limits how long a process waits at its end until the last lines are written.
const flushTimeout = time.Second

// logQueue has the lines that were logged and not written yet.
type logQueue struct {
	mu      sync.Mutex // guards the fields below
	ready   chan struct{}
	running bool // the goroutine writes the lines; otherwise Handle does
	lines   []queuedLine
	dropped int  // since the last written line
	stuck   bool // the last lines were not written within flushTimeout: all further lines are dropped
}

type queuedLine struct {
	to     slog.Handler
	record slog.Record
}

// run writes lines until stop is called, which waits for the last lines for at most flushTimeout.
func (q *logQueue) run(to slog.Handler) (stop func()) {
	q.mu.Lock()
	q.running, q.ready = true, make(chan struct{}, 1)
	q.mu.Unlock()
	done := make(chan struct{})
	go func() {
		defer close(done)
		for q.write(to) {
			<-q.ready
		}
	}()
	return func() {
		q.mu.Lock()
		q.running = false
		q.mu.Unlock()
		q.wake()
		select {
		case <-done:
		case <-time.After(flushTimeout):
			q.mu.Lock()
			q.stuck = true
			q.mu.Unlock()
		}
	}
}

func (q *logQueue) wake() {
	select {
	case q.ready <- struct{}{}:
	default:
	}
}

// write writes all queued lines, and reports whether the queue still runs.
func (q *logQueue) write(to slog.Handler) bool {
	for {
		q.mu.Lock()
		lines, dropped, running := q.lines, q.dropped, q.running
		q.lines, q.dropped = nil, 0
		q.mu.Unlock()
		if len(lines) == 0 {
			return running
		}
		for _, l := range lines {
			_ = l.to.Handle(context.Background(), l.record)
		}
		if dropped > 0 {
			r := slog.NewRecord(time.Now(), slog.LevelWarn, "log lines were dropped: the log was written too slowly, or not at all", 0)
			r.AddAttrs(slog.Int("lines", dropped))
			_ = to.Handle(context.Background(), r)
		}
	}
}

// queuedHandler adds lines to a queue.
type queuedHandler struct {
	slog.Handler
	queue *logQueue
}

func (h queuedHandler) Handle(ctx context.Context, r slog.Record) error {
	q := h.queue
	q.mu.Lock()
	if !q.running && !q.stuck {
		q.mu.Unlock()
		return h.Handler.Handle(ctx, r)
	}
	defer q.mu.Unlock()
	if q.stuck || len(q.lines) == maxQueuedLines {
		q.dropped++
		return nil
	}
	q.lines = append(q.lines, queuedLine{h.Handler, r.Clone()})
	q.wake()
	return nil
}

func (h queuedHandler) WithAttrs(as []slog.Attr) slog.Handler {
	return queuedHandler{h.Handler.WithAttrs(as), h.queue}
}

func (h queuedHandler) WithGroup(name string) slog.Handler {
	return queuedHandler{h.Handler.WithGroup(name), h.queue}
}
