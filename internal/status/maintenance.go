package status

import (
	"cmp"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// WindowState says where a maintenance window stands in time.
//
//rota:enum
type WindowState string

const (
	// WindowRunning means that the window has begun and not ended.
	WindowRunning WindowState = "running"

	// WindowPlanned means that the window will begin later.
	WindowPlanned WindowState = "planned"

	// WindowOver means that the window has ended, and will not be repeated.
	WindowOver WindowState = "over"
)

// MaintenanceView is a planned maintenance: the window that runs, or the next one.
type MaintenanceView struct {
	Match     string      `json:"match" doc:"What is taken out, as configured."`
	State     WindowState `json:"state"`
	From      time.Time   `json:"from"`
	Until     time.Time   `json:"until"`
	Every     string      `json:"every,omitempty" doc:"How often it begins again, such as 1d or 7d."`
	Action    rota.Action `json:"action" enum:"drain,maintenance"`
	Reason    string      `json:"reason,omitempty"`
	Endpoints int         `json:"endpoints" doc:"Endpoints that it matches now."`
	Held      []string    `json:"held,omitempty" doc:"Services that would have no serving address left, so that their endpoints stay in use."`
}

// Maintenance returns the planned maintenance: first what runs, then what comes next, and last what is over.
func (v *View) Maintenance() []MaintenanceView {
	out := maintenanceViews(v.State, v.Now)
	rank := map[WindowState]int{WindowOver: 1}
	slices.SortStableFunc(out, func(a, b MaintenanceView) int { return cmp.Or(rank[a.State]-rank[b.State], a.From.Compare(b.From)) })
	return out
}

func maintenanceViews(st *state.State, now time.Time) []MaintenanceView {
	windows := st.SpecWithoutServices().Maintenance
	out := make([]MaintenanceView, len(windows))
	for i := range windows {
		w := &windows[i]
		absent := st.Matcher().Absences(w)
		from, until, ok := w.At(now)
		x := MaintenanceView{Match: w.Pattern(), State: WindowPlanned, From: from, Until: until, Action: w.Action, Reason: w.Reason, Endpoints: len(absent)}
		if w.Every > 0 {
			x.Every = humanize.Span(w.Every)
		}
		at := from
		switch {
		case !ok:
			x.State = WindowOver
		case !now.Before(from):
			x.State, at = WindowRunning, now
		}
		if ok {
			for _, n := range st.PlannedMaintenance(at).Held {
				if slices.ContainsFunc(absent, func(id rota.EndpointID) bool { return id.Service == n }) {
					x.Held = append(x.Held, n.Short())
				}
			}
		}
		out[i] = x
	}
	return out
}

// maintenanceProblems returns the windows that cannot take out everything that they match.
func maintenanceProblems(st *state.State, now time.Time) []Finding {
	var out []Finding
	for _, w := range maintenanceViews(st, now) {
		if len(w.Held) == 0 || w.From.Sub(now) > maintenanceNotice {
			continue
		}
		p := problem.Problem{Kind: problem.KindHeld, Subject: "maintenance of " + w.Match, Services: w.Held, Next: "rota maintenance"}
		why := humanize.Names(w.Held, maxNamed) + ", because no working address would be left in the answer"
		if w.State == WindowRunning {
			p.Since = w.From
			p.AddCause("It takes no endpoint out of " + why + ".")
			p.AddText("The maintenance takes effect as soon as another endpoint can take over.")
		} else {
			p.AddCause("It begins in " + humanize.Span(w.From.Sub(now)) + ", and would take no endpoint out of " + why + ".")
		}
		out = append(out, Finding{Problem: p})
	}
	return out
}
