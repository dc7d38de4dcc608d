package notify

import (
	"errors"
	"time"

	"github.com/rota-dns/rota/internal/status/problem"
)

// retry says when a receiver is tried again. It is zero while the receiver takes its messages.
type retry struct {
	notBefore time.Time
	isAsked   bool // the receiver has asked for that pause

	level problem.Level // of the news in the last attempt, which may still be on its way
	since time.Time     // of the first attempt with that level
}

// yieldsTo reports whether some news need not wait for the last attempt, or for the pause after it. For example, an outage
// does not wait for the retry of a warning. It yields once for each level, so a failing receiver is not tried at each look.
func (r *retry) yieldsTo(news due) bool {
	return news.higher && isHigher(news.level, r.level) && !r.isAsked
}

// begin notes an attempt.
func (r *retry) begin(news due, now time.Time) {
	if r.since.IsZero() || isHigher(news.level, r.level) {
		r.since = now
	}
	r.level, r.isAsked = news.level, false
}

// fail notes that the attempt has failed, and returns the pause until the next attempt.
func (r *retry) fail(err error, now time.Time) time.Duration {
	if r.since.IsZero() { // the receivers were edited during the attempt
		r.since = now
	}
	pause := pauseAfter(err, now.Sub(r.since))
	_, r.isAsked = errors.AsType[*retryLater](err)
	r.notBefore = now.Add(pause)
	return pause
}

// pauseAfter returns the pause after an error, for news that has failed for some time. The number of attempts does not
// count: if a receiver is away for six minutes, it gets the news at most 90 seconds after its return.
func pauseAfter(err error, failedFor time.Duration) time.Duration {
	pause := min(max(failedFor/4, minRetry), maxRetry)
	if asked, ok := errors.AsType[*retryLater](err); ok {
		return max(pause, asked.after)
	}
	return pause
}
