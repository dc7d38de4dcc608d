package view

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// WantedMark returns what follows ServiceView.ShownClients in a table if the node has not read those addresses in the DNS, or else "".
func WantedMark(s *status.ServiceView) string {
	if (s.Blocked == status.ZoneStandby || s.Unconfirmed) && len(s.ShownClients()) > 0 {
		return " (wanted)"
	}
	return ""
}

// maxAddresses is the number of addresses that a line of text lists.
const maxAddresses = 5

// clientsGet says what clients of a service get, and if it is something else, what rota wants.
func clientsGet(s *status.ServiceView) string {
	if s.ClientsUnknown() {
		return status.WantedText(cmp.Or(humanize.Names(s.ShownWanted(), maxAddresses), "no address"))
	}
	get := status.WithUntouched(humanize.Names(s.ShownClients(), maxAddresses), s.Untouched)
	if !s.ClientsGetOther() {
		return "clients get " + get + status.ByPlace(s.Place, s.ShownClients())
	}
	return fmt.Sprintf("clients get %s; rota wants %s", get, cmp.Or(humanize.Names(s.ShownWanted(), maxAddresses), "no address"))
}

// panicText says in plain words whom a service answers whose status is PANIC, and why.
func panicText(s *status.ServiceView) string {
	movedToDrained := s.Served.Gets == problem.GetsStandby && s.Served.IsLastResort()
	if s.Lost != "" || len(s.Replaced) > 0 || movedToDrained { // its notes say it
		return ""
	}
	why := "too few endpoints are up (panic mode)"
	if s.Up == 0 {
		why = "no endpoint is up"
	}
	keeps := "so clients still get the last good answer"
	if len(s.Dead) > 0 {
		keeps += ", including addresses that are down"
	} else if s.Served.Gets == problem.GetsFewer {
		keeps = "so these get all clients"
	}
	for _, x := range []struct {
		mode selection.Mode
		text string
	}{
		{selection.ModeFallback, "so clients get the fallback"},
		{selection.ModeNone, "so clients get no address (on_all_down: none)"},
		{selection.ModeAll, "so clients get all endpoints, including those that are down"},
		{selection.ModeKeep, keeps},
	} {
		if s.ModeA != x.mode && s.ModeAAAA != x.mode {
			continue
		}
		if s.Blocked != "" && s.PanicFor != "" {
			return "no site is left for " + s.PanicFor
		}
		if s.Blocked != "" { // the DNS may not have the answer of this mode
			return why
		}
		if s.PanicFor != "" {
			return "no site is left for " + s.PanicFor + ", " + strings.Replace(x.text, "clients", "they", 1)
		}
		return why + ", " + x.text
	}
	return ""
}

// trialText says why a service that fails on trial is up, and what to do.
func trialText(s *status.ServiceView) string {
	return "no endpoint has passed the new or changed check " + strings.Join(s.Trials, ", ") +
		", so this check cannot remove a failed endpoint; if the check is wrong, correct it and reload"
}

// ServiceStatusText writes the status of a service, and during a panic the mode that selects the answer.
func ServiceStatusText(s status.ServiceView) string {
	text := s.Status.Emphasized()
	switch {
	case len(s.Replaced) > 0:
		return text + " (old addresses, unchecked)"
	case s.Lost != "" && s.ModeA == selection.ModeFallback:
		return text + " (no " + s.Lost + ", fallback)"
	case s.Lost != "":
		return text + " (no " + s.Lost + ")"
	case s.Status == selection.ServiceUp && len(s.Unstable) > 0:
		return text + " (unstable)"
	}
	var modes []string
	for _, m := range []selection.Mode{s.ModeA, s.ModeAAAA} {
		if word := strings.TrimPrefix(m.String(), "panic-"); m.Panic() && !slices.Contains(modes, word) {
			modes = append(modes, word)
		}
	}
	if s.AwaitsFailback {
		text += ", awaits FAILBACK"
	}
	if len(modes) == 0 && len(s.Dead) > 0 {
		return text + ", DEAD ADDRESS"
	}
	if len(modes) == 0 && s.Level == problem.LevelOutage && (s.Status == selection.ServiceUp || s.Status == selection.ServiceDisabled) {
		return text + ", OUTAGE"
	}
	if len(modes) == 0 {
		return text
	}
	if s.Status != selection.ServicePanic {
		text += ", PANIC"
	}
	return text + " (" + strings.Join(modes, ", ") + ")"
}

// otherNotes returns the notes of a service without the one about dead addresses, which its problem has.
func otherNotes(s *status.ServiceView) []string { return s.Notes[min(len(s.Dead), len(s.Notes), 1):] }

// EndpointRank orders endpoints, the worst first.
func EndpointRank(e *status.EndpointView) int {
	switch {
	case e.Override != nil && e.Override.Action != rota.ActionForceUp:
		return 2
	case e.Expected:
		return 4
	case e.Verdict == rota.Down:
		return 0
	case e.Verdict != rota.Up:
		return 1
	}
	return 3
}

// EndpointStatusText writes the verdict of an endpoint, and its override.
func EndpointStatusText(e *status.EndpointView) string {
	text := EndpointVerdictText(e)
	if e.Override != nil {
		text += ", " + humanize.Emphasized(e.State)
	}
	return text
}

// EndpointVerdictText writes the verdict of an endpoint, and whether it is of a check on trial.
func EndpointVerdictText(e *status.EndpointView) string {
	if e.Expected {
		return "down (expected)"
	}
	if e.Unstable {
		return "up (unstable)"
	}
	text := humanize.Emphasized(e.Verdict.String())
	if e.Trial {
		text += " (on trial)"
	}
	return text
}

// LatencyText writes how long the last probe took, if it was successful.
func LatencyText(e *status.EndpointView) string {
	if e.Last != rota.Up && e.Last != rota.Draining {
		return string(e.Class)
	}
	return DurationText(e.Took)
}

// HasLastProbe reports whether the node still has the details of its last probe of a target.
func HasLastProbe(p *status.TargetProbes) bool {
	return len(p.Recent) > 0 && p.Recent[len(p.Recent)-1].At.Equal(p.Streak.Last.At)
}

// ResultText writes the result of a probe and its reason.
func ResultText(o rota.Observation) string {
	text := humanize.Emphasized(o.Status.String())
	if o.Reason != "" {
		text += ", " + o.Reason
	}
	return text
}

// MissingProbeNote says why the last probe of a target cannot be shown in full, or returns "" if it can. match is what the user asked for.
func MissingProbeNote(v status.CheckView, match string) string {
	switch {
	case v.Probes == nil && v.Kind == rota.KindAgent:
		return NotProbed
	case v.Probes == nil:
		return "this node has not probed it"
	case HasLastProbe(v.Probes):
		return ""
	}
	last := v.Probes.Streak.Last
	return fmt.Sprintf("last probe: %s %s; with so many targets, rota does not keep the details of each probe; `rota check %s` probes it now",
		last.At.UTC().Format(time.RFC3339), ResultText(last), text.ShellWord(match))
}

// NotProbed is shown instead of a probe for a check of type agent.
const NotProbed = "not probed: the endpoint reports its own status; `rota explain` shows the last report"
