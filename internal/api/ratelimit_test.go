package api

import (
	"testing"
	"time"
)

func TestRateLimitForgetsCallers(t *testing.T) {
	l := rateLimit[int]{burst: 10, every: time.Second}
	for i := range 1000 {
		l.take(i, time.Unix(int64(i), 0))
	}
	if len(l.full) > 2 {
		t.Errorf("%d callers are remembered", len(l.full))
	}
}
