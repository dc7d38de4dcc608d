package page

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// readinessPart says whether the next failover would work.
type readinessPart struct {
	Heading  string // empty: there is nothing to say
	Failures []readinessRow
	Untried  []status.FailoverLine
	Notes    []effectRow // the risks of all services
	Rest     string      // how many are left out
}

type readinessRow struct {
	Look look
	Text string
}

// serviceReadiness returns the part for the page of one service. s may be nil.
func serviceReadiness(s *status.ServiceFailover) (out readinessPart) {
	if s == nil {
		return out
	}
	out.Heading = s.Heading()
	if s.State == readiness.NoFailover {
		out.Heading = "Failover: none, because this name has no second server"
	}
	for _, l := range s.Lines() {
		switch l.Level {
		case status.LevelUnknown:
			out.Untried = append(out.Untried, l)
		case status.LevelWarning:
			out.Failures = append(out.Failures, readinessRow{lookPart.as(l.Label), l.Text})
		default:
			out.Failures = append(out.Failures, readinessRow{lookUnknown.as(l.Label), l.Text})
		}
	}
	return out
}

// overviewReadiness returns the part for the first page. The defects are in its list of problems.
func overviewReadiness(r status.FailoverReport) readinessPart {
	out := readinessPart{Heading: r.Heading()}
	notes, more := r.Notes()
	for _, p := range notes {
		p.Advice = "" // it is in the text
		out.Notes = append(out.Notes, newEffectRow(p, false))
	}
	if more > 0 {
		out.Rest = "This list leaves out " + humanize.Count(more, "more risk") + ": see `rota status -o json`."
	}
	return out
}

// withoutUnready returns the summary of a service without the problems that its readinessPart shows.
func withoutUnready(s *status.Summary) *status.Summary {
	out := *s
	out.Incidents = slices.DeleteFunc(slices.Clone(s.Incidents), func(x status.Incident) bool { return x.Effects[0].IsUnready() })
	return &out
}
