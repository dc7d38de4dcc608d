package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/util/humanize"
)

// Each state has one word for people: on the page, on a terminal, and in the titles of messages. Scripts keep the
// released words, which are ServiceView.Status and Problem.Word.

var getsWords = map[Gets]string{
	GetsPlanned:  "up",
	GetsUnknown:  "unknown",
	GetsFewer:    "degraded",
	GetsStandby:  "failed over",
	GetsSomeDead: "outage",
	GetsNothing:  "down",
}

// failingOver replaces "failed over" until this node has read the standby in the DNS, because the write may still fail.
const failingOver = "failing over"

// lastResort replaces "failed over" if clients get a drained endpoint, because nobody may stop that server.
const lastResort = "last resort"

// Label returns the word for people that says what the clients of the service get.
func (s *ServiceView) Label() string {
	if s.Status == "disabled" && !s.Served.Gets.IsOutage() {
		return s.Status
	}
	if s.Served.Gets == GetsStandby && !s.Served.Read {
		return failingOver
	}
	if s.Served.Gets == GetsStandby && s.Served.IsLastResort() {
		return lastResort
	}
	return cmp.Or(getsWords[s.Served.Gets], s.Status) // an older node sends only the status
}

// Label returns the word for people. A problem that decides what clients get has the word of its services.
func (p *Problem) Label() string {
	isAboutEndpoints := KindOf(p.Kind).Rank > 0
	switch {
	case p.ZonesFail():
		return getsWords[GetsNothing]
	case p.StandbyUnread && (isAboutEndpoints || p.OnStandby):
		return failingOver
	case p.Gets == GetsPlanned && p.Kind == problemDegraded: // a standby, for example
		return "host down"
	case p.Gets == GetsPlanned && p.Kind == problemPanic: // all endpoints are drained, and still work
		return lastResort
	case p.Gets == GetsStandby && p.LastResort:
		return lastResort
	case isAboutEndpoints && p.Gets != GetsPlanned && getsWords[p.Gets] != "":
		return getsWords[p.Gets]
	case p.OnStandby:
		return getsWords[GetsStandby]
	case p.Kind == problemDead:
		return getsWords[GetsSomeDead]
	case p.Kind == problemWarmup:
		return getsWords[GetsUnknown]
	}
	return p.Word()
}

// CountLabels counts services by their words for people, such as "4 up, 2 failed over".
func CountLabels(all []ServiceView) string {
	count := map[string]int{}
	var labels []string
	bestFirst := func(a, b ServiceView) int { return b.Served.Gets.Compare(a.Served.Gets) }
	for _, s := range slices.SortedStableFunc(slices.Values(all), bestFirst) {
		labels = append(labels, s.Label())
		count[s.Label()] += 1 + s.Similar
	}
	labels = humanize.Distinct(labels)
	for i, label := range labels {
		labels[i] = fmt.Sprintf("%d %s", count[label], label)
	}
	return strings.Join(labels, ", ")
}

// outageTitle returns the title of a message about an outage whose kind names only the cause, or "". The title says
// what clients get, and then the cause.
func (f *Finding) outageTitle() string {
	const isDown = "is DOWN"
	if f.ZonesFail() && len(f.Zones) > 1 {
		return f.Subject + " are DOWN (name server problem)"
	}
	if f.ZonesFail() {
		return f.Subject + " " + isDown + " (name server problem)"
	}
	cause := map[string]string{problemPanic: "in PANIC", problemDead: "dead address in the answer"}[f.Kind]
	if cause == "" || f.group == nil || !f.Gets.IsOutage() {
		return ""
	}
	state := "has an outage"
	if f.Gets == GetsNothing {
		state = isDown
	}
	return humanize.Clause(f.group.subject(), state) + humanize.InBrackets(cause)
}

// PastTitle describes the problem of one element of About after its end. It returns "" if that element and Kind.Was
// are a good description.
func (f *Finding) PastTitle(about int) string {
	if f.Alone && f.StopsVerdicts() {
		return f.Subject + " decided alone"
	}
	if f.Kind != problemDiffers || about >= len(f.Zones) {
		return ""
	}
	subject := cmp.Or(f.Service, f.Zones[about])
	what := "a name server problem"
	if f.server != "" {
		what += " at " + f.server
	}
	if f.ZonesFail() {
		return subject + " was down because of " + what
	}
	return subject + " had " + what
}
