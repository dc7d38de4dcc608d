package page

import (
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// heading is the headline of a page.
type heading struct {
	Look        look
	Tone        tone
	Title, Text string
	Named       bool // the title names a service
	ChangesSoon bool // without an event, so the script loads the page often
	Sums        []sum
}

// sum is a number that is seen from far away.
type sum struct{ What, Value string }

// tone is the color of a headline, as a class of the style sheet.
type tone string

const (
	toneCalm   tone = ""
	toneAlarm  tone = "bad"    // red: an outage
	toneWarn   tone = "warn"   // amber: a warning
	toneUnsure tone = "unsure" // gray: rota does not know
)

// newHeading gives a headline its icon and its color.
func newHeading(x status.Headline) heading {
	h := heading{Look: lookUp, Title: x.Title, Text: x.Text, Named: x.Named}
	switch {
	case x.Level == problem.LevelOutage:
		h.Look, h.Tone = lookDown, toneAlarm
	case x.Level == problem.LevelWarning:
		h.Look, h.Tone = lookPart, toneWarn
	case x.Level == problem.LevelUnknown, x.Mood == status.MoodTrouble:
		h.Look, h.Tone = lookUnknown, toneUnsure
	case x.Mood == status.MoodPlanned:
		h.Look = lookDraining
	case x.Mood == status.MoodUnchecked:
		h.Look = lookUnknown
	}
	return h
}

// summaryHeading says in a few words what clients notice. The reasons are in the list of problems.
func summaryHeading(s *status.Summary) heading {
	headline := s.Headline()
	if headline.Mood != status.MoodTrouble {
		headline.Text = strings.TrimSpace(failedOverText(s.Services) + " " + headline.Text)
	}
	return newHeading(headline)
}

// failedOverText names the services whose standby serves, or returns "".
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

// totals counts the services and the endpoints by their state.
func totals(s *status.Summary) []sum {
	old := ""
	if slices.ContainsFunc(s.Problems, func(p problem.Problem) bool { return p.StopsVerdicts() && !p.Alone }) {
		old = ", last known"
	}
	services, endpoints := status.Totals(s.Services)
	return []sum{{services.Of + old, status.CountLabels(s.Services)}, {endpoints.Of + old, endpoints.States}}
}
