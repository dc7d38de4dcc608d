package auth

import (
	"testing"
	"time"
)

func TestRateLimitForgetsCallers(t *testing.T) {
	l := RateLimit[int]{Burst: 10, Every: time.Second}
	for i := range 1000 {
		l.Take(i, time.Unix(int64(i), 0))
	}
	if len(l.full) > 2 {
		t.Errorf("%d callers are remembered", len(l.full))
	}
}
