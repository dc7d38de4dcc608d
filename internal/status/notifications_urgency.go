package status

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status/problem"
)

// Urgency says whether the reader of a message must get up. It changes no level, and decides nothing about who is told.
type Urgency int

// The values of Urgency. The zero value means that nobody has judged the situation.
const (
	UrgencyNone    Urgency = iota + 1 // clients are served, and rota handles what is broken
	UrgencySoon                       // clients are served, but rota cannot handle the fault by itself
	UrgencyUnknown                    // rota cannot tell whether clients are served
	UrgencyNow                        // clients fail
)

var urgencyTexts = map[Urgency]string{
	UrgencyNone:    "No action is needed now.",
	UrgencySoon:    "Act soon.",
	UrgencyUnknown: "Check now.",
	UrgencyNow:     "Act now.",
}

// Text returns the sentence with which a message begins.
func (u Urgency) Text() string { return urgencyTexts[u] }

// handledKinds are the kinds of problems during which rota still protects the clients without a person.
var handledKinds = []problem.Kind{problem.KindDegraded, problem.KindSilent, problem.KindFailback, problem.KindAborted}

// urgency returns how soon a person must deal with one problem.
func (f *Finding) urgency() Urgency {
	isHandled := slices.Contains(handledKinds, f.Kind) || f.TroubleKind == rota.TroubleSilent || f.ProtectsAll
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
		case served.IsLastResort():
			out = max(out, UrgencySoon)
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
