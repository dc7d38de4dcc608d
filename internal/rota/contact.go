package rota

import (
	"slices"
	"time"
)

// Contact says whether a vantage reaches the others. What cuts it off from them may also cut it off from endpoints that work. The zero value is that of a
// vantage that needs nobody.
type Contact struct {
	Lost bool
	Last time.Time // when it is known to have reached them last; zero: not since its start
}

// ContactWithin returns the contact of a vantage that must reach the others at least once in a period.
func ContactWithin(period time.Duration, started, last, now time.Time) Contact {
	return Contact{Lost: now.Sub(last) > period && now.Sub(started) > period, Last: last}
}

// StartedAlone reports whether the vantage has had the time to reach the others, and never did.
func (c Contact) StartedAlone() bool { return c.Lost && c.Last.IsZero() }

// MaxUnanswered is how long the reports of a vantage may get no answer before it has lost contact. An election takes less, and so does the timeout of one
// dead node.
const MaxUnanswered = 6 * time.Second

// WithheldReason is the reason of an opinion that is Withheld.
const WithheldReason = "failed while this vantage was out of contact; not checked again yet"

// Withheld returns the opinion that is reported in place of a vote for down, until a new probe has failed. It has no class, so the vantage stays in the total.
func (o *Opinion) Withheld() *Opinion {
	return &Opinion{Target: o.Target, Since: o.Since, Reason: WithheldReason}
}

// IsWithheld reports whether the opinion is a result of Withheld. o may be nil.
func (o *Opinion) IsWithheld() bool {
	return o != nil && o.Status == Unknown && o.Reason == WithheldReason
}

// IsPending reports whether the vantage has not finished its first probes of the target. o may be nil.
func (o *Opinion) IsPending() bool { return o == nil || o.Status == Unknown && o.Since.IsZero() }

// Replace returns the report with the opinions that f returns; r itself if they are the same.
func (r *Report) Replace(f func(*Opinion) *Opinion) *Report {
	out := r
	for i, o := range r.Opinions {
		next := f(o)
		if next == o {
			continue
		}
		if out == r {
			out = new(*r)
			out.Opinions = slices.Clone(r.Opinions)
		}
		out.Opinions[i] = next
	}
	return out
}
