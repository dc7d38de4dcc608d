package clock

import (
	"context"
	"time"
)

// Pause waits for d, or until wake has a value; wake may be nil. It returns an error if ctx ends first.
func Pause(ctx context.Context, d time.Duration, wake <-chan struct{}) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-t.C:
	case <-wake:
	}
	return nil
}
