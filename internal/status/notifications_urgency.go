package status

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/status/problem"
)

// Urgency says whether the reader of a message must get up. It changes no level, and decides nothing about who is told.
type Urgency int

// The values of Urgency. The zero value means that nobody has judged the situation.
const (
	UrgencyNone     Urgency = iota + 1 // clients are served, and rota handles what is broken
	UrgencyFailback                    // clients are served, and stay at the standby until a person moves them back
	UrgencySoon                        // clients are served, but rota cannot handle the fault by itself
	UrgencyUnknown                     // rota cannot tell whether clients are served
	UrgencyNow                         // clients fail
)

var urgencyTexts = map[Urgency]string{
	UrgencyNone:     "No action is needed now.",
	UrgencyFailback: "Clients are served, but a person must move them back.",
	UrgencySoon:     "Act soon.",
	UrgencyUnknown:  "Check now.",
	UrgencyNow:      "Act now.",
}

// Text returns the sentence with which a message begins.
func (u Urgency) Text() string { return urgencyTexts[u] }

// urgency returns how soon a person must deal with one problem.
func (f *Finding) urgency() Urgency {
	isHandled := problem.TraitsOf(f.Kind).Handled || f.TroubleKind == rota.TroubleSilent || f.ProtectsAll
	switch {
	case f.Level == problem.LevelOutage:
		return UrgencyNow
	case f.StopsVerdicts() && !f.Alone:
		return UrgencyUnknown
	case f.Level == problem.LevelNote, isHandled && !f.LastResort:
		return UrgencyNone
	}
	return UrgencySoon
}

// urgency judges the same services as clientsBriefing. Their clients count even if the receiver has not asked for their
// problems, because the message says what these clients get.
func (in *situation) urgency(examined []serviceTrouble, only map[string]bool, told []*Finding) Urgency {
	out := UrgencyNone
	for _, f := range told {
		out = max(out, f.urgency())
	}
	for i := range examined {
		switch served := &examined[i].served; {
		case served.Gets.IsOutage() && examined[i].isAsOrdered():
		case served.Gets.IsOutage():
			return UrgencyNow
		case examined[i].hasOnlyUncheckedLeft:
			out = max(out, UrgencyUnknown)
		case served.IsLastResort():
			out = max(out, UrgencySoon)
		case examined[i].sel != nil && IsFailbackDue(examined[i].Service, examined[i].sel):
			out = max(out, UrgencyFailback)
		}
	}
	if _, unresolvable := in.unresolvableBriefing(only); len(unresolvable) > 0 || len(in.withheldNames(only)) > 0 {
		return UrgencyNow
	}
	isUnknown := in.view.undecided != "" && !in.view.alone
	for n := range in.unknownAnswers() {
		isUnknown = isUnknown || only == nil || only[n.Short()]
	}
	if isUnknown {
		return max(out, UrgencyUnknown)
	}
	return out
}

// isAsOrdered reports whether people have taken out every endpoint, for example to show the fallback during a maintenance.
func (t *serviceTrouble) isAsOrdered() bool {
	return t.dead == nil && len(t.taken) > 0 && len(t.taken) == len(t.Endpoints)
}

// onlyUncheckedAreLeft reports whether failures have left the clients only endpoints without a check, such as a sorry
// server. These count as up whatever they serve. An endpoint that a person has taken out is no failure, but an endpoint
// that waits for a manual failback still is.
func (t *serviceTrouble) onlyUncheckedAreLeft(given *givenAnswer) bool {
	if len(given.working) == 0 || slices.ContainsFunc(given.working, isChecked) {
		return false
	}
	hasFailure := false
	for i := range t.Endpoints {
		e := &t.Endpoints[i]
		isTakenOut := slices.ContainsFunc(t.taken, func(o *rota.Override) bool { return o.Endpoint.Address == e.Address })
		if !isChecked(e) || isTakenOut {
			continue
		}
		m := t.sel.Candidate(e.Address)
		awaitsFailback := m != nil && m.Cause == selection.CauseAwaitsFailback
		if !awaitsFailback && !slices.Contains(t.failing, e) {
			return false
		}
		hasFailure = true
	}
	return hasFailure
}

// isChecked reports whether a check decides the health of an endpoint.
func isChecked(e *rota.Endpoint) bool {
	return slices.ContainsFunc(e.Checks, func(u rota.Use) bool { return !u.Observe })
}
