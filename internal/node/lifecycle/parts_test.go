package lifecycle

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// Parts stop in reverse order, and each is waited for.
func TestRunPartsStopsBackwards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var order []string
		slow := func(name string, d time.Duration) *Part {
			return &Part{name: name, run: func(ctx context.Context) error {
				<-ctx.Done()
				time.Sleep(d)
				order = append(order, name)
				return nil
			}}
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := Run(ctx, slog.New(slog.DiscardHandler), Parts{slow("a", 0), slow("b", time.Minute), slow("c", time.Second)})
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(order, " "); got != "c b a" {
			t.Errorf("stopped in the order %q, want c b a", got)
		}
	})
}

// If a part fails, the others stop, and the error names it.
func TestRunPartsEndsWithTheFirstFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stopped := false
		err := Run(t.Context(), slog.New(slog.DiscardHandler), Parts{
			{name: "rest", run: func(ctx context.Context) error { <-ctx.Done(); stopped = true; return ctx.Err() }},
			{name: "broken", run: func(context.Context) error { return errors.New("no socket") }},
		})
		if err == nil || err.Error() != "broken: no socket" {
			t.Errorf("got %v", err)
		}
		if !stopped {
			t.Error("the other part was left running")
		}
	})
}

// The parts that read the CA's files stop in time even if the disk never answers.
func TestRunDetached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, end := context.WithTimeout(context.Background(), time.Hour)
		defer end()
		stopped, stop := context.WithCancel(t.Context())
		stop()
		begun := time.Now()
		_ = RunDetached(stopped, func() { <-disk.Done() })
		if waited := time.Since(begun); waited > 5*time.Second {
			t.Errorf("it waited %s for the disk", waited)
		}
	})
}
