package notify

import (
	"fmt"
	"time"

	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// This file puts problems that are over into words.

// maxApart is the number of services with one cause that still get a line each.
const maxApart = 3

// pastGroup is one problem that is over, or the same problem of many services.
type pastGroup []Past

// pastKey is equal for services that had the same problem in the same incident.
type pastKey struct {
	kind     problem.Kind
	incident string
	harm     harm
	back     status.Return
}

func (p *Past) key() pastKey {
	k := pastKey{kind: p.Kind, harm: p.harm, back: p.back}
	if len(p.alerts) > 0 { // those that were never told have none
		k.incident = p.alerts[len(p.alerts)-1].Incident
	}
	return k
}

func alikeInPast(all []Past) map[pastKey]pastGroup {
	alike := map[pastKey]pastGroup{}
	for _, p := range all {
		alike[p.key()] = append(alike[p.key()], p)
	}
	return alike
}

// groupPast combines many services with the same key. It keeps the order.
func groupPast(all []Past) []pastGroup {
	alike := alikeInPast(all)
	var out []pastGroup
	for _, p := range all {
		switch g := alike[p.key()]; {
		case len(g) <= maxApart || !isOfService(p.Kind):
			out = append(out, pastGroup{p})
		case g[0].ID == p.ID:
			out = append(out, g)
		}
	}
	return out
}

func (p *Past) isFailoverOfService() bool {
	return p.harm == failover && isOfService(p.Kind) && !p.lastResort
}

// names returns the first names.
func (g pastGroup) names() string {
	var names []string
	for _, p := range g {
		names = append(names, p.Name)
	}
	return humanize.Names(names, maxApart)
}

// phrase names the first services, and says what was wrong.
func (g pastGroup) phrase() string {
	if len(g) == 1 {
		return g[0].phrase()
	}
	return humanize.Clause(g.names(), problem.TraitsOf(g[0].Kind).Was)
}

// longest returns the problem that has lasted longest.
func (g pastGroup) longest() Past {
	out := g[0]
	for _, p := range g {
		if !p.Since.IsZero() && p.lasted() > out.lasted() {
			out = p
		}
	}
	return out
}

func (p *Past) lasted() time.Duration { return p.Until.Sub(p.Since) }

// period says how long the problem has lasted, and when it began.
func (p *Past) period() string {
	return fmt.Sprintf("%s from %s UTC", humanize.Span(p.lasted()), p.Since.UTC().Format(time.TimeOnly))
}

// pastTitle names the first of some problems that are over, and counts the others. Unless its clients are known to be
// back, a failover is called over only if nothingOpen holds, because they may be waiting for a manual failback.
func pastTitle(all []Past, nothingOpen bool) string {
	first := all[0]
	g := pastGroup{first}
	if isOfService(first.Kind) { // one cause is one event, even if it has affected so few services that each gets a line
		g = alikeInPast(all)[first.key()]
	}
	more := andMore(len(all)-len(g), "other problem")
	subject := first.Name
	if len(g) > 1 {
		subject = humanize.Count(len(g), "service")
	}
	switch {
	case first.back == status.ReturnWritten:
		return "the failover that affected " + subject + " (clients are back)" + more
	case first.back == status.ReturnChosen, first.isFailoverOfService() && nothingOpen:
		return "the failover that affected " + subject + more
	case len(g) == 1:
		return g.phrase() + more
	}
	return humanize.Clause(subject, problem.TraitsOf(first.Kind).Was) + more
}

// returnTexts say where the clients are after a failover.
var returnTexts = map[status.Return]string{
	status.ReturnChosen:  "rota wants the preferred endpoints in the DNS again",
	status.ReturnWritten: "clients are back at the preferred endpoints",
}

func overLines(all []Past) (out []string) {
	for _, g := range groupPast(all) {
		line, lasted := g.phrase(), "for "
		if back := returnTexts[g[0].back]; back != "" {
			line, lasted = g.names()+": "+back, "after "
		}
		if problem.TraitsOf(g[0].Kind).FoundLate {
			lasted = "seen for "
		}
		if p := g.longest(); !p.Since.IsZero() {
			line += humanize.InBrackets(lasted + humanize.Span(p.lasted()))
		}
		out = append(out, line)
	}
	return out
}

func missedLines(all []Past) (out []string) {
	for _, g := range groupPast(all) {
		p := g.longest()
		opening := "For "
		if p.Kind == problem.KindNode { // the message about a lost line is written before its connection succeeds
			opening = "For at least "
		}
		out = append(out, opening+p.period()+", "+g.phrase())
	}
	return out
}

// missedAlert returns the alert of a problem that was never told. Its id is not that of the problem, which may be open
// with a lower level.
func missedAlert(p Past) alert {
	p.ID = "missed " + p.ID
	incident := newIncident("missed", map[string]bool{})
	return resolvedAlert(p, Alert{Incident: incident, Kind: p.Kind, Level: p.harm.level(), Labels: p.labels})
}
