package incident

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/util/humanize"
)

// ServiceImpact says what an incident meant for the clients of one service.
type ServiceImpact struct {
	Service    string        `json:"service"`
	Impact     Impact        `json:"impact" enum:"outage,failover,unknown,none"`
	Clients    string        `json:"clients" doc:"The impact in words."`
	Affected   time.Duration `json:"affected_ns,omitempty" doc:"For how long name servers gave a failing address, or none."`
	AtLeast    bool          `json:"at_least,omitempty" doc:"It may have been longer than affected_ns."`
	Failures   int           `json:"failures,omitempty" doc:"The number of failures that affected_ns adds up."`
	Unrecorded bool          `json:"shared,omitempty" doc:"The service has no record of its own, so its impact is unknown."`

	Failed []netip.Addr `json:"failed,omitempty" doc:"The endpoints of the service that have failed."`
}

// Limits of what a report names.
const (
	maxImpacts   = 40 // in a list of incidents, and in each group of a text
	maxAddresses = 3
)

// rowOf returns the row of a service that the incident lists. If the row is lost, the result says that nothing is known.
func (e *entry) rowOf(name string) row {
	if r := e.Rows.of(name); r != nil {
		return *r
	}
	if e.Count == 1 && !e.AtLeast {
		return e.asRow(name)
	}
	p := e.last()
	unknown := episode{Number: 1, Down: e.began(), Ended: p.Ended, EndUnseen: p.EndUnseen, Unexamined: true}
	return row{name: name, result: &result{Began: e.began(), Episode: unknown}}
}

// impacts returns the impact on some services that the incident lists, the worst first.
func (e *entry) impacts(names []string, now time.Time) (out []ServiceImpact) {
	known := map[*result]ServiceImpact{}
	for _, name := range names {
		r := e.rowOf(name)
		s, isKnown := known[r.result]
		if !isKnown {
			p := &r.Episode
			t := p.totals(now)
			s = ServiceImpact{Impact: t.Impact, Affected: t.shownAffected(), AtLeast: t.AtLeast, Failures: p.Number}
			s.Clients, s.Unrecorded = p.clientsText(t, len(r.failed) > 0), p.Unexamined
			known[r.result] = s
		}
		s.Service = name
		if !r.isPlanned() {
			s.Failed = r.failed
		}
		out = append(out, s)
	}
	slices.SortStableFunc(out, worstFirst)
	return out
}

func worstFirst(a, b ServiceImpact) int {
	return cmp.Or(cmp.Compare(b.Impact.rank(), a.Impact.rank()), cmp.Compare(b.Affected, a.Affected))
}

// FailedText names the failed endpoints.
func (s ServiceImpact) FailedText() string { return humanize.Names(addressTexts(s.Failed), maxImpacts) }

// Brief describes the impact in a few words.
func (s ServiceImpact) Brief() string { return s.brief(s.Affected) }

// brief describes the impact on a group of services. s lasted longest, and shortest is the shortest time in the group.
func (s ServiceImpact) brief(shortest time.Duration) string {
	length := span(s.Affected)
	if span(shortest) != length {
		length = span(shortest) + " to " + length
	}
	if s.AtLeast {
		length = "at least " + length
	}
	if s.Failures > 1 {
		length += fmt.Sprintf(" in total (%d failures)", s.Failures)
	}
	switch s.Impact {
	case ImpactOutage:
		return "Outage for " + length
	case ImpactFailover:
		return "Failover after " + length
	case ImpactNone:
		return "No impact"
	}
	return "Impact not known"
}

// Shown returns the impact that the reader has asked for: that on one service, or else that of the whole incident.
func (x *Incident) Shown() ServiceImpact {
	if x.ServiceImpact != nil {
		return *x.ServiceImpact
	}
	return ServiceImpact{Impact: x.Impact, Clients: x.Clients, Affected: x.Affected}
}

// ImpactGroup is the services for which an incident had the same result.
type ImpactGroup struct {
	Text     string   `json:"text"` // empty: the group has all services of the incident
	Services []string `json:"services" nullable:"false" doc:"Only a request with an id gets more than 40."`
	Unlisted int      `json:"unlisted,omitempty" doc:"The number of further services."`
	AtLeast  bool     `json:"-"` // there may be even more
}

// AllServices returns the services of the incident as one group, the worst first.
func (x *Incident) AllServices() ImpactGroup {
	var names []string
	for _, s := range x.Impacts {
		names = append(names, s.Service)
	}
	names = humanize.Distinct(append(names, x.Services...))
	return ImpactGroup{Services: names, Unlisted: x.ServiceCount - len(names), AtLeast: x.AtLeast}
}

// ServiceGroups lists each service once: with its result, or else as a number in the last group.
func (x *Incident) ServiceGroups() []ImpactGroup {
	if x.Groups == nil {
		return []ImpactGroup{x.AllServices()}
	}
	others := x.ServiceCount
	for _, g := range x.Groups {
		others -= len(g.Services) + g.Unlisted
	}
	if others > 0 || x.AtLeast {
		return append(slices.Clip(x.Groups), ImpactGroup{Text: "Further names", Unlisted: others, AtLeast: x.AtLeast})
	}
	return x.Groups
}

// FirstServices returns at most so many names, and words for the others.
func (g ImpactGroup) FirstServices(most int) (names []string, more string) {
	names = g.Services[:min(len(g.Services), most)]
	others := len(g.Services) - len(names) + g.Unlisted
	if others <= 0 && g.AtLeast && len(names) == 0 {
		return nil, "an unknown number"
	}
	if others <= 0 {
		return names, ""
	}
	more = fmt.Sprintf("%d more", others)
	if g.AtLeast {
		more = "at least " + more
	}
	if len(names) > 0 {
		more = "and " + more
	}
	return names, more
}

// ServicesText is FirstServices as one text.
func (g ImpactGroup) ServicesText(most int) string {
	names, more := g.FirstServices(most)
	return strings.TrimSpace(strings.Join(names, ", ") + " " + more)
}

// setImpacts gives a report the impacts on all its services. The names of a large incident would make a list of incidents
// too long, so only a request with an id gets them all. The groups are counted before that cut.
func (x *Incident) setImpacts(all []ServiceImpact, q Query) {
	x.Impacts, x.Groups = all, groupImpacts(all)
	if q.ID != "" {
		return
	}
	x.Impacts = all[:min(len(all), maxImpacts)]
	for i := range x.Groups {
		g := &x.Groups[i]
		g.Unlisted = max(0, len(g.Services)-maxImpacts)
		g.Services = g.Services[:len(g.Services)-g.Unlisted]
	}
}

// groupImpacts returns the results for the services, the worst first. It is empty if there is only one service.
func groupImpacts(all []ServiceImpact) (out []ImpactGroup) {
	if len(all) < 2 {
		return nil
	}
	var longest []ServiceImpact // of each group; all has the longest first
	var shortest []time.Duration
	for _, s := range all {
		i := slices.IndexFunc(longest, s.isLike)
		if i < 0 {
			i = len(out)
			out, longest, shortest = append(out, ImpactGroup{}), append(longest, s), append(shortest, 0)
		}
		shortest[i] = s.Affected
		out[i].Services = append(out[i].Services, s.Service)
	}
	for i := range out {
		out[i].Text = longest[i].brief(shortest[i])
		slices.Sort(out[i].Services)
	}
	return out
}

// isLike reports whether one range of times describes both impacts. The names of a dead host fail over some seconds
// apart, as their probes happen to run, but an outage of an hour must not hide in a range that begins at 5 seconds.
func (s ServiceImpact) isLike(other ServiceImpact) bool {
	if s.Impact != other.Impact {
		return false
	}
	if s.Impact != ImpactOutage && s.Impact != ImpactFailover { // their texts have no time
		return true
	}
	isClose := (s.Affected - other.Affected).Abs() <= time.Minute
	return isClose && s.AtLeast == other.AtLeast && max(s.Failures, 1) == max(other.Failures, 1)
}

func (g ImpactGroup) line() string {
	if g.Text == "" {
		return g.ServicesText(maxImpacts)
	}
	return g.Text + ": " + g.ServicesText(maxImpacts)
}
