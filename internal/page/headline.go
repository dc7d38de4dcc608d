package page

import (
	"cmp"
	"slices"

	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// tone is the color of a headline, as a class of the style sheet.
type tone string

const (
	toneCalm   tone = ""
	toneAlarm  tone = "bad"    // red: requests of clients fail
	toneWarn   tone = "warn"   // amber: something is broken, and no client is known to fail
	toneUnsure tone = "unsure" // gray: rota does not know
)

func alarm(title string) heading   { return heading{Look: lookDown, Tone: toneAlarm, Title: title} }
func warning(title string) heading { return heading{Look: lookPart, Tone: toneWarn, Title: title} }
func unsure(title string) heading  { return heading{Look: lookUnknown, Tone: toneUnsure, Title: title} }

const deadAddressTitle = "Some clients get a dead address"

// impactPhrases follow the name of one service, or the number of several.
var impactPhrases = [...]struct {
	heading   func(string) heading
	one, many string
}{
	status.ImpactDown:       {alarm, "is down", "are down"},
	status.ImpactDead:       {alarm, "fails for some clients", "fail for some clients"},
	status.ImpactFamilyDown: {alarm, "is down over ", "are down over "},
	status.ImpactMaybeDead:  {alarm, "may fail for some clients", "may fail for some clients"},
	status.ImpactFallback:   {warning, "uses its fallback", "use their fallback"},
	status.ImpactPanic:      {warning, "is in panic", "are in panic"},
	status.ImpactNotInSync:  {warning, "is not in sync in the DNS", "are not in sync in the DNS"},
	status.ImpactUnknown:    {unsure, "is not known to work", "are not known to work"},
	status.ImpactUpdating:   {unsure, "is being updated in the DNS", "are being updated in the DNS"},
}

// systemHeadings are for the kinds of problems during which nobody can say that names work, or will after the next failure.
var systemHeadings = map[string]heading{
	"outdated":  unsure("State unknown: this node is out of sync"),
	"undecided": unsure("State unknown: failover has stopped"),
	"frozen":    warning("Failover is frozen"),
	"failing":   warning("DNS updates fail"),
	"differs":   warning("Name servers have a problem"),
}

// sideNotes follow "All names work" for the other kinds of problems.
var sideNotes = map[string]string{
	"unexpected":  "too many endpoints are up",
	"degraded":    "too few endpoints are up",
	"unreachable": "a region cannot reach a site",
	"held":        "a change is held",
	"failback":    "a failback is waiting",
	"silent":      "a vantage does not vote",
	"node":        "a node has a problem",
	"warmup":      "an endpoint has no verdict yet",
}

// summaryHeading says in a few words what clients notice: the worst as the title, and the next worst below it. The reasons are in the list of problems.
func summaryHeading(s *status.Summary) heading {
	all := troubleHeadings(s)
	if len(all) == 0 {
		return workingHeading(s)
	}
	h := all[0]
	if len(all) > 1 && (all[1].Tone != toneUnsure || h.Tone != toneUnsure) {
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
	var harm, system, rest []heading
	for i, services := range hit {
		switch impact := status.Impact(i); {
		case len(services) == 0:
		case impact.Harms():
			harm = append(harm, impactHeading(impact, services))
		default:
			rest = append(rest, impactHeading(impact, services))
		}
	}
	for i := range s.Problems {
		p := &s.Problems[i]
		if p.ClientsFail() && len(harm) == 0 { // the leader says so
			harm = append(harm, alarm(deadAddressTitle))
		}
		if h, ok := systemHeadings[p.Kind]; ok && len(system) == 0 {
			if p.Alone {
				h = warning("This node decides alone")
			}
			system = append(system, h)
		}
	}
	return slices.Concat(harm, system, rest)
}

func impactHeading(impact status.Impact, services []*status.ServiceView) heading {
	p := impactPhrases[impact]
	title := services[0].Service + " " + p.one
	if len(services) > 1 {
		title = humanize.Count(len(services), "name") + " " + p.many
	}
	if family := services[0].Lost; impact == status.ImpactFamilyDown {
		if slices.ContainsFunc(services, func(x *status.ServiceView) bool { return x.Lost != family }) {
			family = "IPv4 or IPv6"
		}
		title += family
	}
	h := p.heading(title)
	h.Named = len(services) == 1
	return h
}

// workingHeading is the headline while no client is affected. It claims no more than this node knows.
func workingHeading(s *status.Summary) heading {
	unchecked, overridden, draining, follows := 0, 0, 0, false
	for i := range s.Services {
		x := &s.Services[i]
		if s.Impacts[x.Service] == status.ImpactUnchecked {
			unchecked++
		}
		overridden, draining, follows = overridden+x.Held, draining+x.Draining, follows || x.Blocked == "standby"
	}
	h := heading{Look: lookUp, Title: "All names work"}
	switch single := len(s.Services) == 1; {
	case single && s.Services[0].Status == "disabled":
		h = heading{Look: lookUnknown, Title: s.Services[0].Service + " is disabled", Named: true, Text: "Neither checks nor time change its answer."}
	case unchecked == len(s.Services):
		h = heading{Look: lookUnknown, Title: "No failure is known", Text: "No check is in use."}
	case follows:
		h.Title, h.Text = "No outage is known", "Only the leader knows whether the DNS is in sync."
	case single:
		h.Title, h.Named = s.Services[0].Service+" works", true
	case unchecked > 0:
		h.Title = "All checked names work"
	}
	note := ""
	for i := range s.Problems {
		if kind := s.Problems[i].Kind; kind == "degraded" && s.HostsDown > 0 {
			note = cmp.Or(note, counted(s.HostsDown, "host", "is", "are")+" out")
		} else {
			note = cmp.Or(note, sideNotes[kind])
		}
	}
	switch {
	case note != "":
		h.Look, h.Tone, h.Title = lookPart, toneWarn, h.Title+"; "+note
	case overridden > 0: // a person wants it
		h.Look, h.Title = lookDraining, h.Title+"; "+counted(overridden, "endpoint", "has", "have")+" an override"
	case draining > 0:
		h.Look, h.Title = lookDraining, h.Title+"; "+counted(draining, "endpoint", "is", "are")+" draining"
	}
	return h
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
