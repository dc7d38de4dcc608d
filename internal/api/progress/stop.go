package progress

import (
	"cmp"
	"time"

	"github.com/rota-dns/rota/internal/util/humanize"
)

// Stop says whether the servers behind some endpoints can be stopped. The zero value says that they cannot.
type Stop struct {
	Safe        bool      `json:"safe_to_stop" doc:"In all services, the addresses have left every name server, and their TTL has passed."`
	InUse       int       `json:"in_use,omitempty" doc:"Number of names from which the server is not taken out."`
	CachedUntil time.Time `json:"cached_until,omitzero" doc:"Present if only resolvers may still have an address: until when."`
	Missing     string    `json:"missing,omitempty" doc:"What rota waits for before that, in words for people."`
	NotTried    string    `json:"not_tried,omitempty" doc:"With safe_to_stop: what rota could not confirm, and on what it has relied instead."`
}

// Unconfirmed reports whether a name server may still have the endpoint of a drain.
func (s Step) Unconfirmed() bool { return !s.Done && s.CachedUntil.IsZero() }

// StopAfter combines the steps of the drains of all endpoints of a server. The least advanced step decides.
func StopAfter(steps []Step) Stop {
	var until time.Time
	notTried := ""
	for _, step := range steps {
		if step.Unconfirmed() {
			return Stop{Missing: step.Text}
		}
		if step.CachedUntil.After(until) {
			until = step.CachedUntil
		}
		notTried = cmp.Or(notTried, step.NotTried)
	}
	if !until.IsZero() || len(steps) == 0 {
		return Stop{CachedUntil: until}
	}
	return Stop{Safe: true, NotTried: notTried}
}

// Statement says how far the drain of a host or a site has come. It has no period.
func (s Stop) Statement(subject string, zone *time.Location) string {
	switch {
	case s.Safe:
		return subject + " is safe to stop"
	case s.InUse > 0:
		return subject + " is still in use for " + humanize.Count(s.InUse, "name")
	case !s.CachedUntil.IsZero():
		roundedUp := s.CachedUntil.Add(time.Second - 1).In(zone)
		return subject + " is out of the DNS; resolvers may have it until " + roundedUp.Format("15:04:05 MST")
	}
	return "rota wants " + subject + " out of the DNS"
}

// Remark returns what a reader should know beside the Statement, or "".
func (s Stop) Remark() string { return cmp.Or(s.Missing, s.NotTried) }
