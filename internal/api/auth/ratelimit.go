package auth

import (
	"maps"
	"sync"
	"time"
)

// RateLimit lets each caller do something burst times at once, and then once in each period.
type RateLimit[K comparable] struct {
	Burst int
	Every time.Duration

	mu   sync.Mutex      // guards the fields below
	full map[K]time.Time // when a caller may do it burst times at once again
}

// maxLimited is the maximum number of callers in a rateLimit. Further ones are not limited, so that nobody can lock out others by using many addresses.
const maxLimited = 10_000

// wait returns how long a caller has to wait, and counts nothing.
func (l *RateLimit[K]) wait(k K, now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	most := time.Duration(l.Burst) * l.Every
	at, ok := l.full[k]
	if !ok || at.Sub(now) > most { // the clock was set back
		return 0
	}
	return max(at.Add(l.Every).Sub(now)-most, 0)
}

// Take counts one time of a caller, or returns how long the caller has to wait.
func (l *RateLimit[K]) Take(k K, now time.Time) (wait time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	most := time.Duration(l.Burst) * l.Every
	maps.DeleteFunc(l.full, func(_ K, at time.Time) bool {
		return !at.After(now) || at.Sub(now) > most // the clock was set back
	})
	full := now.Add(l.Every)
	if at, ok := l.full[k]; ok {
		full = at.Add(l.Every)
	} else if len(l.full) >= maxLimited {
		return 0
	}
	if wait := full.Sub(now) - most; wait > 0 {
		return wait
	}
	if l.full == nil {
		l.full = map[K]time.Time{}
	}
	l.full[k] = full
	return 0
}
