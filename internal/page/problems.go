package page

import (
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// problemList is what is wrong, with one row for each cause.
type problemList struct {
	Rows []problemRow
	Rest string // how many are left out
}

type problemRow struct {
	Cause   string
	Effects []effectRow
}

type effectRow struct {
	problem.Problem
	Look           look
	Names          []string // of the first services, which stand for the subject
	More           string
	Link, LinkText string
}

// namesInRow is the number of services that a row names.
const namesInRow = 3

func newProblemList(s *status.Summary) problemList {
	var out problemList
	advised := map[string]bool{}
	for _, x := range s.Incidents {
		row := problemRow{Cause: x.Cause}
		for _, e := range x.Effects {
			if advised[e.Advice] {
				e.Advice = ""
			}
			advised[e.Advice] = true
			if slices.ContainsFunc(row.Effects, func(r effectRow) bool { return r.Next == e.Next }) {
				e.Next, e.Ends = "", false
			}
			row.Effects = append(row.Effects, newEffectRow(e, x.Cause != ""))
		}
		out.Rows = append(out.Rows, row)
	}
	if s.Omitted > 0 {
		out.Rest = "This list leaves out " + humanize.Count(s.Omitted, "more problem") + " (less severe or older): see `rota status`."
	}
	return out
}

// heading does not call it wrong if the list has only notes.
func (l problemList) heading() string {
	for _, row := range l.Rows {
		if slices.ContainsFunc(row.Effects, func(e effectRow) bool { return e.Level != problem.LevelNote }) {
			return "What is wrong"
		}
	}
	return "Notes"
}

func newEffectRow(e problem.Problem, hasCause bool) effectRow {
	r := effectRow{Problem: e, Look: levelLook(e.Level).as(e.Label())}
	if e.Level == problem.LevelNote { // no problem is green
		r.Look = lookUnknown.as(e.Label())
	}
	services := e.Named()
	if hasCause || e.Service != "" {
		r.Names = services[:min(len(services), namesInRow)]
		if n := len(services) - namesInRow; n > 0 {
			r.More = fmt.Sprintf("and %d more", n)
		}
	}
	switch {
	case e.Kind == problem.KindHeld && e.Publisher != "": // also of a single service, whose page cannot release it
		r.Link, r.LinkText = "/cluster#held", "Check and release"
	case len(r.Names) > 0:
	case len(services) > 0:
		r.Link, r.LinkText = servicePath(services[0]), "See "+services[0]
	case e.Publisher != "" || e.Zone != "":
		r.Link, r.LinkText = "/cluster#dns", "See the DNS"
	default:
		r.Link, r.LinkText = "/cluster", "See the cluster"
	}
	return r
}

func isWaitingFailback(p problem.Problem) bool { return p.Kind == problem.KindFailback }

// withoutOwnSections returns the summary of a service without the problems that have their own section on its page.
func withoutOwnSections(s *status.Summary) *status.Summary {
	out := *s
	out.Incidents = slices.DeleteFunc(slices.Clone(s.Incidents), func(x status.Incident) bool {
		return x.Effects[0].IsUnready() || len(x.Effects) == 1 && isWaitingFailback(x.Effects[0])
	})
	return &out
}
