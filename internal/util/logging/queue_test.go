package logging

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"
)

// blockedLog blocks until open is closed.
type blockedLog struct {
	slog.Handler
	open  chan struct{}
	lines []slog.Record
}

func (b *blockedLog) Enabled(context.Context, slog.Level) bool { return true }

func (b *blockedLog) Handle(_ context.Context, r slog.Record) error {
	<-b.open
	b.lines = append(b.lines, r)
	return nil
}

// A log that blocks delays neither the code that logs nor, for long, the end of the process. The queue is limited, and dropped lines are counted.
func TestBlockedLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &blockedLog{open: make(chan struct{})}
		q := &logQueue{}
		log := slog.New(queuedHandler{b, q})
		begun := time.Now()
		stop := q.run(b)
		log.Info("first")
		synctest.Wait() // it is being written
		for range maxQueuedLines + 7 {
			log.Info("more")
		}
		if took := time.Since(begun); took > 0 {
			t.Errorf("logging blocked for %v", took)
		}
		close(b.open)
		synctest.Wait()
		last := b.lines[len(b.lines)-1]
		if len(b.lines) != 1+maxQueuedLines+1 || last.Level != slog.LevelWarn {
			t.Errorf("%d lines, the last %q", len(b.lines), last.Message)
		}
		last.Attrs(func(a slog.Attr) bool {
			if a.Value.Int64() != 7 {
				t.Errorf("%v, want 7", a)
			}
			return true
		})

		b.open = make(chan struct{})
		log.Info("the last line")
		stop()
		log.Info("too late")
		if took := time.Since(begun); took != flushTimeout {
			t.Errorf("the end took %v, want %v", took, flushTimeout)
		}
		close(b.open)
		synctest.Wait()
		if last := b.lines[len(b.lines)-1]; last.Message != "the last line" {
			t.Errorf("the last line is %q", last.Message)
		}
	})
}

// Lines from before, during and after the queue are written in order.
func TestLogQueueInOrder(t *testing.T) {
	b := &blockedLog{open: make(chan struct{})}
	close(b.open)
	q := &logQueue{}
	log := slog.New(queuedHandler{b, q})
	log.Info("1")
	stop := q.run(b)
	log.Info("2")
	log.Info("3")
	stop()
	log.Info("4")
	text := ""
	for _, l := range b.lines {
		text += l.Message
	}
	if text != "1234" {
		t.Errorf("written in the order %s", text)
	}
}
