package incident

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// This file writes the report about one service. Its times come from the row of that service, so they stay right even if
// the incident has grouped unrelated failures.

// ownRow returns the row from which a service gets its times, or nil if the times of the incident count.
func (e *entry) ownRow(service rota.Name) *row {
	if !e.HasOwnTimes || service == "" {
		return nil
	}
	return e.Rows.of(service.Short())
}

func (e *entry) timesOf(service rota.Name) (began time.Time, isOpen bool) {
	if r := e.ownRow(service); r != nil {
		return r.Began, r.isOpen()
	}
	return e.began(), e.isOpen()
}

// reportOf describes what an incident meant for the service of a query.
func (e *entry) reportOf(q Query, now time.Time) Incident {
	x := e.report(q, now)
	x.ServiceImpact = &e.impacts([]string{q.Service.Short()}, now)[0]
	r := e.ownRow(q.Service)
	if r == nil || e.Count == 1 {
		return x
	}
	own := e.entryOfRow(*r).report(Query{Service: q.Service}, now)
	hasOtherServers := slices.ContainsFunc(e.Members, func(m member) bool {
		return m.isEndpoint() && !slices.Contains(r.failed, m.Endpoint.Address)
	})
	if hasOtherServers && len(r.failed) > 0 && !e.IsOfSites {
		x.Title, x.Cause = own.Title, cmp.Or(strings.Join(r.Reasons, " "), "A check failed.")
	}
	x.callPlanned(rows{*r})

	// The time line of the incident has more details, such as earlier failures, but it must agree with the times above it.
	isSameSecond := func(a, b time.Time) bool { return a.Truncate(time.Second).Equal(b.Truncate(time.Second)) }
	hasSameCourse := isSameSecond(x.Began, r.Began) && isSameSecond(x.Ended, own.Ended) && x.Failures == own.Failures
	if !hasSameCourse {
		x.Timeline = own.Timeline
	}
	x.Began, x.Ended, x.EndUnseen = r.Began, own.Ended, own.EndUnseen
	x.Duration, x.Failures, x.Failed = shownLength(x.Began, cmp.Or(x.Ended, now)), own.Failures, own.Failed
	return x
}

// entryOfRow adds to a privateEntry what the incident knows about the time of that row.
func (e *entry) entryOfRow(r row) *entry {
	own := e.privateEntry(r)
	p, whole := own.last(), e.last()
	p.Failover.Answers = whole.Failover.Answers
	// The incident keeps the reason for only one service, which that sentence names. For the others, it is an example.
	p.Harm.Text = humanize.JoinSentences(p.Harm.Text, whole.Harm.Text)
	until := p.Ended
	if endedTogether := !p.Ended.IsZero() && whole.Ended.Sub(p.Ended).Abs() < settling; endedTogether {
		p.EndText = whole.EndText
		if !p.Failover.Last.IsZero() {
			p.Back = whole.Back
		}
		until = later(until, p.Back)
	}
	for _, s := range e.Notes {
		if !s.At.Before(r.Began.Add(-ordersBefore)) && (until.IsZero() || !s.At.After(until)) {
			own.Notes = append(own.Notes, s)
		}
	}
	return own
}
