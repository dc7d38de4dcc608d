package timeouts

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// recorder notes a failure without ending the test.
type recorder struct {
	testing.TB
	failure string
}

func (r *recorder) Fatal(args ...any) { r.failure = fmt.Sprint(args...) }

func TestGrow(t *testing.T) {
	all := []time.Duration{Short, 5 * Short, 25 * Short, 125 * Short}
	for _, c := range []struct {
		needs   time.Duration
		tried   []time.Duration
		failure string
	}{
		{needs: 0, tried: all[:1]},
		{needs: time.Second, tried: all[:3]},
		{needs: time.Hour, tried: all, failure: "12.5s is too short"},
	} {
		r := &recorder{TB: t}
		var tried []time.Duration
		Grow(r, func(timeout time.Duration) error {
			tried = append(tried, timeout)
			if timeout < c.needs {
				return fmt.Errorf("%v is too short", timeout)
			}
			return nil
		})
		if !slices.Equal(tried, c.tried) || r.failure != c.failure {
			t.Errorf("a step of %v: tried %v and failed with %q, want %v and %q", c.needs, tried, r.failure, c.tried, c.failure)
		}
	}
}
