package incident

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// Impact says what an incident meant for clients.
type Impact string

// The impacts, the best first.
const (
	ImpactNone     Impact = "none"
	ImpactUnknown  Impact = "unknown"
	ImpactFailover Impact = "failover"
	ImpactOutage   Impact = "outage"
)

func (i Impact) rank() int {
	return slices.Index([]Impact{ImpactNone, ImpactUnknown, ImpactFailover, ImpactOutage}, i)
}

func (i Impact) worse(other Impact) Impact {
	if other.rank() > i.rank() {
		return other
	}
	return i
}

// Incident is one cause with all that followed from it, for people.
type Incident struct {
	ID       string        `json:"id"`
	Title    string        `json:"title" doc:"What failed."`
	Cause    string        `json:"cause" doc:"Who saw what. Failures with another cause follow, each with its number."`
	Level    problem.Level `json:"level" enum:"outage,warning" doc:"The worst level of its problems, however briefly."`
	Impact   Impact        `json:"impact" enum:"outage,failover,unknown,none" doc:"outage: failing addresses stayed in an answer, or none was left; failover: rota removed them; none: they were in no answer."`
	Clients  string        `json:"clients" doc:"The impact in words."`
	Affected time.Duration `json:"affected_ns,omitempty" doc:"For how long name servers are known to have given such answers. Caches add the TTL."`

	ServiceImpact *ServiceImpact  `json:"service_impact,omitempty" doc:"The impact on the service that the request names."`
	Impacts       []ServiceImpact `json:"impacts,omitempty" doc:"The impact on each service, the worst first. Only a request with an id gets more than 40."`

	Groups  []ImpactGroup `json:"groups,omitempty" doc:"The services with similar impacts, the worst first. Absent: there is only one service."`
	Planned bool          `json:"planned,omitempty" doc:"It is a planned failback, and no server has failed."`

	Sites        []string `json:"sites,omitempty" doc:"Sites that at least one of the services has lost."`
	Services     []string `json:"services" nullable:"false" doc:"The first 20."`
	ServiceCount int      `json:"service_count"`
	AtLeast      bool     `json:"at_least,omitempty" doc:"There may be more services than service_count."`

	Began     time.Time     `json:"began" doc:"The first failed probe; if that is not known, when rota found the problem. If the request names a service, began, ended, the durations and the number of failures are those of that service."`
	Ended     time.Time     `json:"ended,omitzero" doc:"Absent: it lasts."`
	EndUnseen bool          `json:"end_unseen,omitempty" doc:"It may have ended earlier, during a restart or a change of leader."`
	Duration  time.Duration `json:"duration_ns" doc:"Until its end, or until now."`
	Failures  int           `json:"failures" doc:"How often it began."`
	Failed    time.Duration `json:"failed_ns" doc:"The duration without the times between the failures."`
	Timeline  []Step        `json:"timeline" nullable:"false"`
}

const idLength = 8 // hexadecimal digits

// IsID reports whether a text has the form of an id.
func IsID(s string) bool { return len(s) == idLength && strings.Trim(s, "0123456789abcdef") == "" }

// Step is a line of a time line.
type Step struct {
	At   time.Time `json:"at,omitzero" doc:"Absent: not known."`
	Kind string    `json:"kind" enum:"probe,down,answer,visible,outage,outage_end,problem,order,leader,omitted,end,back"`
	Text string    `json:"text"`
}

const (
	stepProbe     = "probe"
	stepDown      = "down"
	stepAnswer    = "answer"
	stepVisible   = "visible"
	stepOutage    = "outage"
	stepOutageEnd = "outage_end"
	stepProblem   = "problem"
	stepOrder     = "order"
	stepLeader    = "leader"
	stepOmitted   = "omitted"
	stepEnd       = "end"
	stepBack      = "back"
)

// Query selects incidents. A zero field is no limit.
type Query struct {
	ID           string
	Service      rota.Name
	Since, Until time.Time
	Limit        int

	Allows func(rota.Name) bool // the reader may learn nothing about other services
}

// List returns some incidents: those that last first, and then the newest.
func (j *Journal) List(q Query, now time.Time) (out []Incident) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, e := range j.inOrder(q.Service) {
		hasID := q.ID == "" || e.ID == q.ID
		hitsService := q.Service == "" || e.hits(q.Service.Short(), q.Since, q.Until)
		isAsked := hasID && hitsService
		switch {
		case q.Limit > 0 && len(out) == q.Limit:
			return out
		case !isAsked || !e.last().overlaps(e.began(), q.Since, q.Until):
		case q.Allows == nil && q.Service != "":
			out = append(out, e.reportOf(q, now))
		case q.Allows == nil:
			out = append(out, e.report(q, now))
		default:
			if names := q.allowedNames(e); len(names) > 0 {
				out = append(out, e.reportWithin(names, q, now))
			}
		}
	}
	return out
}

// inOrder returns the entries that last, and then the newest. With a service, the times of that service count.
func (j *Journal) inOrder(service rota.Name) []*entry {
	entries := slices.Clone(j.entries)
	slices.Reverse(entries)
	slices.SortStableFunc(entries, func(a, b *entry) int {
		beganA, isOpenA := a.timesOf(service)
		beganB, isOpenB := b.timesOf(service)
		return cmp.Or(rota.OneIf(isOpenB)-rota.OneIf(isOpenA), beganB.Compare(beganA))
	})
	return entries
}

func (q Query) allowedNames(e *entry) []string {
	names := []string{q.Service.Short()}
	if q.Service == "" {
		names = e.names()
	}
	return slices.DeleteFunc(names, func(name string) bool { return !q.Allows(fullName(name)) || !e.hits(name, q.Since, q.Until) })
}

// About returns the ids of the incidents in which one of the endpoints has failed, and of those that concern a service
// whose endpoints are all among them.
func (j *Journal) About(st *state.State, endpoints []rota.EndpointID) map[string]bool {
	addresses := map[string][]netip.Addr{}
	for _, id := range endpoints {
		if st.ServiceList().Has(id.Service) {
			addresses[id.Service.Short()] = append(addresses[id.Service.Short()], id.Address)
		}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	ids := map[string]bool{}
	for _, e := range j.entries {
		ids[e.ID] = slices.ContainsFunc(e.names(), func(name string) bool {
			own := addresses[name]
			hasFailed := func(a netip.Addr) bool {
				isMember := slices.ContainsFunc(e.Members, func(m member) bool { return m.Endpoint.Address == a })
				return isMember || slices.Contains(e.rowOf(name).failed, a)
			}
			return own != nil && (slices.ContainsFunc(own, hasFailed) || len(own) == len(st.Service(fullName(name)).Endpoints))
		})
	}
	return ids
}

func (e *entry) report(q Query, now time.Time) Incident {
	p := e.last()
	t := p.totals(now)
	impacts := e.impacts(e.names(), now)
	x := Incident{
		ID: e.ID, Title: e.Title, Cause: e.causes(), Level: e.Level,
		Impact: t.Impact, Clients: p.clientsText(t, e.ofEndpoints()), Affected: t.Affected,
		Sites: e.Sites, Services: e.Services, ServiceCount: e.Count, AtLeast: e.AtLeast,
		Began: e.began(), Ended: p.Ended, EndUnseen: p.EndUnseen, Duration: shownLength(e.began(), cmp.Or(p.Ended, now)),
		Failures: p.Number, Failed: t.Failed, Timeline: e.timeline(q.Service),
	}
	x.setImpacts(impacts, q)
	x.callPlanned(e.Rows)
	return x
}

// causes returns the cause of the incident, and those of the failures that had another cause.
func (e *entry) causes() string {
	known, out := []string{"", e.Cause}, e.Cause
	if len(e.Episodes) == 1 {
		return out
	}
	for _, p := range e.Episodes {
		if !slices.Contains(known, p.Cause) {
			known = append(known, p.Cause)
			out += fmt.Sprintf(" Failure %d: %s", p.Number, p.Cause)
		}
	}
	return out
}

// shownLength returns the difference of two times as a report shows them, so that its figures add up.
func shownLength(from, until time.Time) time.Duration {
	return max(0, until.Truncate(time.Second).Sub(from.Truncate(time.Second)))
}

func span(d time.Duration) string { return humanize.Span(max(d.Round(time.Second), time.Second)) }

// clientsText describes the totals of an episode. ofEndpoints says whether endpoints have failed.
func (p *episode) clientsText(t totals, ofEndpoints bool) string {
	length, caches := span(t.shownAffected()), ""
	if t.AtLeast {
		length = "at least " + length
	} else if p.AtMost {
		length = "up to " + length
	}
	if p.Number > 1 {
		length += " in total"
	}
	if ttl := p.Failover.TTL; ttl > 0 {
		caches = " Resolvers may have cached that answer for " + span(ttl) + " more."
	}
	if p.Failover.OldTTL {
		caches += " That time was left of a former, longer TTL, so clients have lost more time than the name servers."
	}
	switch {
	case p.Harm.lasts():
		return strings.TrimSpace("If the checks are right, clients are affected now. " + cmp.Or(p.Harm.Last, p.Harm.Text))
	case t.Impact == ImpactOutage:
		return "Clients were affected for " + length + ": failover did not protect them in that time." + caches
	case t.Impact == ImpactFailover && p.Failover.Share > 0 && !ofEndpoints:
		return fmt.Sprintf("The target of a shift had %d %% of the answers when it failed a check. ", p.Failover.Share) +
			"It kept this share for " + length + ", until rota ended the shift." + caches
	case t.Impact == ImpactFailover:
		return "Clients could get a failing address for " + length + ", from the first failed probe until the failover." + caches
	case t.Impact == ImpactNone:
		return "Clients were not affected, because the failed endpoints were not in any DNS answer."
	case p.CutOff > 0:
		return "It is not known what clients got, because rota's node reached neither its endpoints nor a receiver."
	case p.Unexamined:
		return "rota has no record of what the clients of this service got."
	case !ofEndpoints:
		return "No effect on clients is known."
	}
	return "It is not known whether clients got a failing address."
}

// timeline collects steps. One without a time stays behind the step before it.
type timeline struct {
	steps []placedStep
	at    time.Time
}

type placedStep struct {
	Step
	place time.Time
}

func (l *timeline) add(at time.Time, kind, text string) {
	l.at = cmp.Or(at, l.at)
	l.steps = append(l.steps, placedStep{Step{at, kind, text}, l.at})
}

func (l *timeline) addIfPast(at time.Time, kind, text string) {
	if !at.IsZero() {
		l.add(at, kind, text)
	}
}

// timeline returns the steps of the whole incident. If it knows the new answer of a service, it names that answer.
func (e *entry) timeline(service rota.Name) (out []Step) {
	var l timeline
	for i, s := range e.Notes { // first, because an order has the same time as its effect
		if e.NotesCut && i == maxNotes/2 {
			l.add(time.Time{}, stepOmitted, "Further orders and events are not listed.")
		}
		l.add(s.At, s.Kind, s.Text)
	}
	number := 0
	for i := range e.Episodes {
		p := &e.Episodes[i]
		if n := p.Number - number - 1; n > 0 {
			l.add(time.Time{}, stepOmitted, "Not listed: "+humanize.Count(n, "more failure")+".")
		}
		if number, l.at = p.Number, p.Down; e.ofEndpoints() || p.Failover.Share > 0 {
			l.addFailure(p)
			l.addFailover(&p.Failover, service)
		} else {
			l.add(p.Down, stepProblem, "The problem begins.")
		}
		l.addEnd(p)
	}
	slices.SortStableFunc(l.steps, func(a, b placedStep) int { return a.place.Compare(b.place) })
	for _, s := range l.steps {
		out = append(out, s.Step)
	}
	return out
}

func (l *timeline) addFailure(p *episode) {
	if p.FirstProbe.IsZero() {
		l.add(time.Time{}, stepProbe, "The first probe fails.")
	}
	l.addIfPast(p.FirstProbe, stepProbe, "The first probe fails, on node "+p.ProbedBy+".")
	if p.Number == 1 {
		l.add(p.Down, stepDown, "The failure is confirmed.")
	} else {
		l.add(p.Down, stepDown, fmt.Sprintf("Failure %d is confirmed.", p.Number))
	}
}

func (l *timeline) addFailover(x *failover, service rota.Name) {
	if x.Last.IsZero() {
		return
	}
	who, what := "rota", " changes the answer. "
	if x.Alone != "" {
		who = "Node " + x.Alone + ", which decides alone,"
	}
	if x.Last.Sub(x.First) >= time.Second {
		l.add(x.First, stepAnswer, "rota begins to remove the failed addresses from the answers.")
		what = " removes the last failed address. "
	}
	answer := x.Answer
	if own := x.Answers[service.Short()]; own != "" {
		answer = service.Short() + ": " + own + "."
	}
	l.add(x.Last, stepAnswer, strings.TrimSpace(who+what+answer))
	switch {
	case x.Visible.IsZero():
		l.add(x.Visible, stepVisible, "rota has not seen when all name servers had the change.")
	case x.Unseen != "":
		l.add(x.Visible, stepVisible, "The name servers that rota could ask have the change. Not known: "+x.Unseen+".")
	default:
		l.add(x.Visible, stepVisible, "All name servers that rota checks have the change.")
	}
}

func (l *timeline) addEnd(p *episode) {
	l.addIfPast(p.Harm.From, stepOutage, p.Harm.Text)
	l.addIfPast(p.Harm.Again, stepOutage, "After a time with healthy answers, clients are affected again.")
	if !p.Harm.Until.Equal(p.Ended) {
		l.addIfPast(p.Harm.Until, stepOutageEnd, "The answers are healthy again.")
	}
	text := p.EndText
	if p.EndUnseen {
		text += " That may have been earlier, during a restart or a change of leader."
	}
	l.addIfPast(p.Ended, stepEnd, text)
	l.addIfPast(p.Back, stepBack, "The addresses are back in the answers.")
}

// When returns the time of a step in UTC, with its date if that is not the day on which the incident began.
func (x *Incident) When(s Step) string {
	switch at := s.At.UTC(); {
	case s.Kind == stepOmitted:
		return "…"
	case at.IsZero():
		return "unknown"
	case at.Format(time.DateOnly) != x.Began.UTC().Format(time.DateOnly):
		return at.Format(time.DateTime)
	default:
		return at.Format(time.TimeOnly)
	}
}

// Length says for how long the incident lasted.
func (x *Incident) Length() string {
	switch {
	case x.Ended.IsZero():
		return span(x.Duration) + ", not over"
	case x.EndUnseen:
		return "at most " + span(x.Duration)
	}
	return span(x.Duration)
}

// Flapping says how often it failed, or is empty if it did once.
func (x *Incident) Flapping() string {
	if x.Failures < 2 {
		return ""
	}
	return fmt.Sprintf("failed %d times, for %s in total", x.Failures, span(x.Failed))
}

// lengthsNote explains why one failure has several lengths.
const lengthsNote = "The duration runs from the first failure to the last recovery. The impact counts only the time in " +
	"which name servers gave a failing address, or none. A name's availability also considers caches and the share of clients."

// Text returns the incident as plain text for a report.
func (x *Incident) Text() string {
	const layout = time.DateTime + " UTC"
	var b strings.Builder
	line := func(label, text string) {
		if text != "" {
			fmt.Fprintf(&b, "%-9s %s\n", label, text)
		}
	}
	fmt.Fprintf(&b, "%s (incident %s)\n\n", x.Title, x.ID)
	if line("Began:", x.Began.UTC().Format(layout)); !x.Ended.IsZero() {
		line("Ended:", x.Ended.UTC().Format(layout))
	}
	line("Duration:", x.Length()+humanize.InBrackets(x.Flapping()))
	line("Cause:", x.Cause)
	line("Failed:", x.Shown().FailedText())
	line("Impact:", x.Shown().Clients)
	label, leavesOutNames := "Services:", false
	for _, g := range x.ServiceGroups() {
		line(label, g.line())
		label, leavesOutNames = "", leavesOutNames || len(g.Services) > maxImpacts || g.Unlisted > 0
	}
	if leavesOutNames {
		line("", "`rota get incidents "+x.ID+" -o json` lists all recorded names.")
	}
	if x.ServiceImpact != nil && x.ServiceCount > 1 {
		line("", "This report is about "+x.ServiceImpact.Service+". `rota get incidents "+x.ID+"` shows the whole incident.")
	}
	if x.Shown().Affected > 0 {
		line("Note:", lengthsNote)
	}
	b.WriteByte('\n')
	for _, s := range x.Timeline {
		line(x.When(s), s.Text)
	}
	return b.String()
}
