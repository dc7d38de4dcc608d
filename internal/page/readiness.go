package page

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// readinessPart says whether the next failover would work.
type readinessPart struct {
	Heading  string // empty: there is nothing to say
	Failures []readinessRow
	Untried  []status.FailoverLine
	Notes    []effectRow // the reasons and risks of all services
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
		case problem.LevelUnknown:
			out.Untried = append(out.Untried, l)
		case problem.LevelWarning:
			out.Failures = append(out.Failures, readinessRow{lookPart.as(l.Label), l.Text})
		default:
			out.Failures = append(out.Failures, readinessRow{lookUnknown.as(l.Label), l.Text})
		}
	}
	return out
}

// overviewReadiness returns the part for the first page, which also lists the problems of the summary.
func overviewReadiness(r status.FailoverReport, s *status.Summary) readinessPart {
	out := readinessPart{Heading: r.Outlook(s)}
	if out.Heading == "" {
		return out
	}
	notes, more := r.Notes()
	out.Notes = untoldReasons(*r.WithoutRepeats(), slices.Concat(notes, s.Problems))
	for _, p := range notes {
		p.Advice = "" // it is in the text
		out.Notes = append(out.Notes, newEffectRow(p, false))
	}
	if more > 0 {
		out.Rest = "This list leaves out " + humanize.Count(more, "more risk") + ": see `rota status -o json`."
	}
	return out
}

// untoldReasons returns the first reasons why names are not ready, apart from those that the page tells already.
func untoldReasons(r status.FailoverReport, told []problem.Problem) (out []effectRow) {
	const most = 3
	for _, e := range r.Entries {
		if !e.Counts() || len(out) == most {
			continue
		}
		tells := func(p problem.Problem) bool { return p.Judged != nil && *p.Judged == e.Finding }
		if slices.ContainsFunc(told, tells) {
			continue
		}
		row := effectRow{Look: lookPart.as("not ready"), Names: rota.ShortNames(e.Names[:min(len(e.Names), namesInRow)])}
		row.Text = "Reason: " + text.Clean(strings.TrimSuffix(e.Evidence, ".")) + "."
		if len(row.Names) == 0 {
			row.Subject = humanize.Count(e.Count, "name")
		} else if more := e.Count - len(row.Names); more > 0 {
			row.More = fmt.Sprintf("and %d more", more)
		}
		out = append(out, row)
	}
	return out
}
