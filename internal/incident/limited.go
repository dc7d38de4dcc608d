package incident

import (
	"cmp"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// reportWithin describes an incident to a reader who may learn only about some of its services. The report is written
// from the row of the worst affected of these services, and not filtered from the whole report, so that a new field of
// that report cannot leak.
func (e *entry) reportWithin(names []string, q Query, now time.Time) Incident {
	impacts := e.impacts(names, now)
	worst := impacts[0]
	x := e.privateEntry(e.rowOf(worst.Service)).report(Query{}, now)
	x.Impact, x.Clients, x.Affected = worst.Impact, worst.Clients, worst.Affected
	x.Services, x.ServiceCount = firstNames(names, nil), len(names)
	x.setImpacts(impacts, q)
	if q.Service != "" {
		x.ServiceImpact = &worst
	} else {
		x.AtLeast = e.AtLeast || len(e.names()) < e.Count
	}
	var about rows
	for _, name := range names {
		r := e.rowOf(name)
		about = append(about, r)
		x.Began = earlier(x.Began, r.Began)
		if r.isOpen() || !x.Ended.IsZero() && r.Episode.Ended.After(x.Ended) {
			x.Ended = r.Episode.Ended
		}
	}
	x.callPlanned(about)
	x.Duration = shownLength(x.Began, cmp.Or(x.Ended, now))
	return x
}

// privateEntry returns an entry that has only what a row knows.
func (e *entry) privateEntry(r row) *entry {
	p := r.Episode
	p.Harm.Text, p.EndText = r.name+": clients may get a failing address, or no address.", "The problem is over."
	clientsFailed := !p.Harm.From.IsZero() || p.Before.Impact == ImpactOutage
	out := &entry{
		ID: e.ID, Title: r.name + " had a problem", Level: status.LevelOfFailure(clientsFailed), Episodes: []episode{p},
		Cause: cmp.Or(strings.Join(r.Reasons, " "), "A token that is not limited to names shows the cause."),
	}
	if len(r.failed) > 0 {
		out.Title = humanize.Names(addressTexts(r.failed), maxAddresses) + " failed"
		out.Members = []member{{Endpoint: r.endpoint(r.failed[0])}}
	}
	return out
}
