package rota

import "time"

// Vantage is a node or an agent that probes endpoints.
type Vantage struct {
	Name string `json:"name"`
	Site string `json:"site"`

	Agent   bool `json:"agent,omitempty"` // it is an agent, not a node: it has no vote in elections
	OwnSite bool `json:"said,omitempty"`  // the vantage itself reported its site, because none is configured
}

// OwnAgent is the name of the vantage in reports and votes for checks of KindAgent. No other vantage can have it.
const OwnAgent = "(agent)"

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

// Withheld returns the opinion that is reported in place of a vote for down, until a new probe has failed. It has no class, so the vantage stays in the total.
func (o *Opinion) Withheld() *Opinion {
	const reason = "failed while this vantage was out of contact; not checked again yet"
	return &Opinion{Target: o.Target, Since: o.Since, Cause: CauseWithheld, Reason: reason}
}

// IsWithheld reports whether the opinion is a result of Withheld. o may be nil.
func (o *Opinion) IsWithheld() bool { return o != nil && o.Cause.Has(CauseWithheld) }
