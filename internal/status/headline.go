package page

import (
	"cmp"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// tone is the color of a headline, as a class of the style sheet.
type tone string

const (
	toneCalm   tone = ""
	toneAlarm  tone = "bad"    // red: an outage
	toneWarn   tone = "warn"   // amber: a warning
	toneUnsure tone = "unsure" // gray: rota does not know
)

// levelHeading returns a headline about something that is not in order. Without an outage or a warning, it is gray.
func levelHeading(l status.Level, title string) heading {
	switch l {
	case status.LevelOutage:
		return heading{Look: lookDown, Tone: toneAlarm, Title: title}
	case status.LevelWarning:
		return heading{Look: lookPart, Tone: toneWarn, Title: title}
	}
	return heading{Look: lookUnknown, Tone: toneUnsure, Title: title}
}

// problemHeading names the kind of a problem.
func problemHeading(p *status.Problem) heading {
	title := cmp.Or(status.KindOf(p.Kind).Title, p.Word())
	if p.Alone {
		title = "this node decides alone"
	}
	return levelHeading(p.Level, strings.ToUpper(title[:1])+title[1:])
}

// impactPhrases follow the name of one service, or the number of several.
var impactPhrases = [...]struct{ one, many string }{
	status.ImpactDown:       {"is down", "are down"},
	status.ImpactDead:       {"fails for some clients", "fail for some clients"},
	status.ImpactFamilyDown: {"is down over ", "are down over "},
	status.ImpactMaybeDead:  {"may fail for some clients", "may fail for some clients"},
	status.ImpactFallback:   {"uses its fallback", "use their fallback"},
	status.ImpactPanic:      {"is in panic", "are in panic"},
	status.ImpactNotInSync:  {"is not in sync in the DNS", "are not in sync in the DNS"},
	status.ImpactUnknown:    {"is not known to work", "are not known to work"},
	status.ImpactUpdating:   {"is being updated in the DNS", "are being updated in the DNS"},
}

// summaryHeading says in a few words what clients notice: the worst as the title, and the next worst below it. The reasons are in the list of problems.
func summaryHeading(s *status.Summary) heading {
	all := troubleHeadings(s)
	if len(all) == 0 {
		return workingHeading(s)
	}
	h := levelHeading(s.Level, all[0].Title)
	h.Named = all[0].Named
	if len(all) > 1 && (all[1].Tone != toneUnsure || all[0].Tone != toneUnsure) {
		h.Text = all[1].Title + "."
	}
	return h
}

// troubleHeadings returns all that forbids to say that names work, the worst first.
func troubleHeadings(s *status.Summary) []heading {
	var hit [len(impactPhrases)][]*status.ServiceView
	for i := range s.Services {
		if impact := s.Impacts[s.Services[i].Service]; int(impact) < len(hit) {
			hit[impact] = append(hit[impact], &s.Services[i])
		}
	}
	var outages, harm, doubt, rest []heading
	for i, services := range hit {
		if len(services) == 0 {
			continue
		}
		switch h := impactHeading(status.Impact(i), services); {
		case h.Tone == toneAlarm && status.Impact(i) <= status.ImpactPanic:
			outages = append(outages, h)
		case status.Impact(i).Harms():
			harm = append(harm, h)
		default:
			rest = append(rest, h)
		}
	}
	for i := range s.Problems {
		switch p := &s.Problems[i]; {
		case p.Level == status.LevelNote, p.Alone && isAloneAfterFailure(s):
		case p.Level == status.LevelOutage && len(outages) == 0: // no impact says it
			outages = append(outages, problemHeading(p))
		case p.Level != status.LevelOutage && status.KindOf(p.Kind).Doubt && len(doubt) == 0:
			doubt = append(doubt, problemHeading(p))
		}
	}
	return slices.Concat(outages, harm, doubt, rest)
}

// isAloneAfterFailure reports whether this node decides alone because the other nodes failed with their servers. Then the
// headline is about the clients, and rota's own state comes second.
func isAloneAfterFailure(s *status.Summary) bool {
	return slices.ContainsFunc(s.Incidents, func(x status.Incident) bool {
		return x.Cause != "" && slices.ContainsFunc(x.Effects, isAlone)
	})
}

func impactHeading(impact status.Impact, services []*status.ServiceView) heading {
	p := impactPhrases[impact]
	title, names := services[0].Service+" "+p.one, 0
	for _, x := range services {
		names += 1 + x.Similar
	}
	if names > 1 {
		title = humanize.Count(names, "name") + " " + p.many
	}
	if family := services[0].Served.Family; impact == status.ImpactFamilyDown {
		if slices.ContainsFunc(services, func(x *status.ServiceView) bool { return x.Served.Family != family }) {
			family = "IPv4 or IPv6"
		}
		title += family
	}
	level := status.LevelOK
	for _, x := range services {
		level = level.Worse(x.Level)
	}
	h := levelHeading(level, title)
	h.Named = names == 1
	return h
}

// workingHeading is the headline while no client is affected. It claims no more than this node knows.
func workingHeading(s *status.Summary) heading {
	unchecked, unpublished, overridden, draining, follows := 0, 0, 0, 0, false
	for i := range s.Services {
		x := &s.Services[i]
		if s.Impacts[x.Service] == status.ImpactUnchecked {
			unchecked++
		}
		if len(x.Publish) == 0 {
			unpublished += 1 + x.Similar
		}
		overridden, draining, follows = overridden+x.Held, draining+x.Draining, follows || x.Blocked == "standby"
	}
	h := heading{Look: lookUp, Title: "All names work"}
	switch single := len(s.Services) == 1; {
	case single && s.Services[0].Status == "disabled":
		h = heading{Look: lookUnknown, Title: s.Services[0].Service + " is disabled", Named: true, Text: "Its DNS answer does not change automatically, even if a check fails."}
	case unchecked == len(s.Services):
		h = heading{Look: lookUnknown, Title: "No failure is known", Text: "No health check is in use."}
	case follows:
		h.Title, h.Text = "No outage is known", "Only the leader knows whether the DNS is in sync."
	case single:
		h.Title, h.Named = s.Services[0].Service+" works", true
	case unchecked > 0:
		h.Title = "All checked names work"
	}
	h.Text = cmp.Or(h.Text, failedOverText(s.Services))
	if isAloneAfterFailure(s) {
		h.Text = strings.TrimSpace(h.Text + " This node decides alone.")
	}
	note := ""
	for i := range s.Problems {
		switch p := &s.Problems[i]; {
		case p.Level == status.LevelNote, p.Alone && isAloneAfterFailure(s):
		case p.Kind == "degraded" && s.HostsDown > 0:
			note = cmp.Or(note, counted(s.HostsDown, "host", "is", "are")+" out")
		default:
			note = cmp.Or(note, status.KindOf(p.Kind).Title)
		}
	}
	if unpublished > 0 {
		note = cmp.Or(note, counted(unpublished, "name", "is", "are")+" published nowhere")
	}
	switch {
	case note != "":
		h.Title += "; " + note
	case overridden > 0: // a person wants it
		h.Look, h.Title = lookDraining, h.Title+"; "+counted(overridden, "endpoint", "has", "have")+" an override"
	case draining > 0:
		h.Look, h.Title = lookDraining, h.Title+"; "+counted(draining, "endpoint", "is", "are")+" draining"
	}
	if s.Level.Compare(status.LevelNote) < 0 {
		colored := levelHeading(s.Level, "")
		h.Look, h.Tone = colored.Look, colored.Tone
	}
	return h
}

// failedOverText names the services whose standby serves, or returns "". Their status is only "degraded".
func failedOverText(services []status.ServiceView) string {
	const failedOver = "failed over to the standby"
	var names []string
	count := 0
	for i := range services {
		x := &services[i]
		if x.FailedOver {
			names = append(names, x.Service)
			count += 1 + x.Similar
		}
	}
	switch count {
	case 0:
		return ""
	case 1:
		return names[0] + " " + failedOver + "."
	}
	return humanize.Count(count, "name") + " " + failedOver + "."
}

// counted returns a number with a noun and the verb that fits.
func counted(n int, noun, one, many string) string {
	if n == 1 {
		many = one
	}
	return humanize.Count(n, noun) + " " + many
}

// totals returns the numbers that `rota status` begins with.
func totals(s *status.Summary) []sum {
	old := ""
	if slices.ContainsFunc(s.Problems, func(p status.Problem) bool { return p.StopsVerdicts() && !p.Alone }) {
		old = ", last known"
	}
	services, endpoints := status.Totals(s.Services)
	return []sum{{services.Of + old, services.States}, {endpoints.Of + old, endpoints.States}}
}
