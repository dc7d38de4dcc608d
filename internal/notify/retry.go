package notify

import (
	"errors"
	"time"

	"github.com/rota-dns/rota/internal/status"
)

// retry says when a receiver is tried again. It is zero while the receiver takes its messages.
type retry struct {
	notBefore time.Time
	isAsked   bool // the receiver has asked for that pause

	level status.Level // of the news in the last attempt, which may still be on its way
	since time.Time    // of the first attempt with that level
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

// fail notes that the attempt has failed, and returns the pause until the next attempt. usual is the pause that doubles.
// Urgent news waits only for a quarter of the time in which it has failed: if a receiver is away for 90 seconds, it hears
// of an outage at most 23 seconds after its return.
func (r *retry) fail(err error, usual time.Duration, isUrgent bool, now time.Time) time.Duration {
	pause := usual
	_, r.isAsked = errors.AsType[*retryLater](err)
	if isUrgent && !r.isAsked {
		pause = min(usual, max(minRetry, now.Sub(r.since)/4))
	}
	r.notBefore = now.Add(pause)
	return pause
}
