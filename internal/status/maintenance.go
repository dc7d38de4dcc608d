package status

import (
	"cmp"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// MaintenanceView is a planned maintenance: the window that runs, or the next one.
type MaintenanceView struct {
	Match     string      `json:"match" doc:"What is taken out, as configured."`
	State     string      `json:"state" enum:"running,planned,over"`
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
	rank := map[string]int{"over": 1}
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
		x := MaintenanceView{Match: w.Pattern(), State: "planned", From: from, Until: until, Action: w.Action, Reason: w.Reason, Endpoints: len(absent)}
		if w.Every > 0 {
			x.Every = humanize.Span(w.Every)
		}
		at := from
		switch {
		case !ok:
			x.State = "over"
		case !now.Before(from):
			x.State, at = "running", now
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
		p := Problem{Kind: problemHeld, Subject: "maintenance of " + w.Match, Services: w.Held, Next: "rota maintenance"}
		why := humanize.Names(w.Held, maxNamed) + ", because no working address would be left in the answer"
		if w.State == "running" {
			p.Since = w.From
			p.addCause("It takes no endpoint out of " + why + ".")
			p.addText("The maintenance takes effect as soon as another endpoint can take over.")
		} else {
			p.addCause("It begins in " + humanize.Span(w.From.Sub(now)) + ", and would take no endpoint out of " + why + ".")
		}
		out = append(out, Finding{Problem: p})
	}
	return out
}
