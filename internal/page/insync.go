package page

import (
	"slices"

	"github.com/rota-dns/rota/internal/status"
)

// inSync is a cell of the column "DNS in sync".
type inSync struct {
	Word string
	Why  string // the tooltip
}

// newInSync says whether the DNS has the answer of a service. rota asks the name servers only for some names of a zone.
// For the other names, the read-back counts as long as no name server of the zone has a problem.
func newInSync(x *status.ServiceView, hasServerProblem bool) inSync {
	agreeing := of(x.Agreeing, x.Servers) + " name servers give this answer."
	switch {
	case len(x.Publish) == 0:
		return inSync{"no DNS", "No publisher writes this name."}
	case x.Agreeing < x.Servers:
		return inSync{of(x.Agreeing, x.Servers), agreeing}
	case x.Blocked == "standby", x.Blocked == "unread":
		return inSync{"unknown", x.Obstacle}
	case x.Blocked != "":
		return inSync{"no", x.Obstacle}
	case x.Servers > 0:
		return inSync{"yes", agreeing}
	case hasServerProblem:
		return inSync{"unknown", "A name server of the zone has a problem, and rota has not asked it for this name."}
	}
	return inSync{"yes", "The DNS that rota updates has this answer. rota has not asked each name server for this name."}
}

// nameServerProblems returns a function that reports whether a fault of a name server affects a service.
func nameServerProblems(all []status.Problem) func(*status.ServiceView) bool {
	var affects []func(*status.ServiceView) bool
	for i := range all {
		if all[i].Kind == "differs" {
			affects = append(affects, all[i].Affects())
		}
	}
	return func(x *status.ServiceView) bool {
		return slices.ContainsFunc(affects, func(f func(*status.ServiceView) bool) bool { return f(x) })
	}
}
