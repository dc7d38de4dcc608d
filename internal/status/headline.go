package status

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// Headline says in a few words whether clients are served. The web page and `rota status` begin with it.
type Headline struct {
	Title string `json:"title" doc:"The worst that clients notice, or that names work."`
	Text  string `json:"text,omitempty" doc:"The next worst, or what limits the title, in whole sentences."`

	Level problem.Level `json:"-"`
	Mood  Mood          `json:"-"`
	Named bool          `json:"-"` // the title names a service
}

// Mood is the kind of statement that a headline makes.
type Mood int

// The moods.
const (
	MoodTrouble   Mood = iota // nobody can say that names work
	MoodWorking               // names work, although a server may be down
	MoodPlanned               // names work, and people have taken endpoints out
	MoodUnchecked             // no check says whether names work
)

// Headline returns the worst that clients notice as the title, and the next worst as the text.
func (s *Summary) Headline() Headline {
	all := s.troubleHeadlines()
	switch {
	case len(all) == 0 && len(s.Services) == 0:
		return Headline{
			Title: "No services yet", Text: "rota is running, but no service is configured.",
			Level: problem.LevelOK, Mood: MoodUnchecked,
		}
	case len(all) == 0:
		return s.workingHeadline()
	}
	h := all[0]
	if len(all) > 1 && (needsAttention(all[0].Level) || needsAttention(all[1].Level)) {
		h.Text = all[1].Title + "."
	}
	h.Level = s.Level
	return h
}

func needsAttention(l problem.Level) bool {
	return l == problem.LevelOutage || l == problem.LevelWarning
}

// HeadlineOf names the kind of a problem.
func HeadlineOf(p *problem.Problem) Headline {
	title := cmp.Or(problem.TraitsOf(p.Kind).Title, p.Word())
	if p.Alone {
		title = "this node decides alone"
	}
	if p.Kind == problem.KindFrozen && p.Node != "" {
		title = "the node " + p.Node + " is frozen"
	}
	return Headline{Title: strings.ToUpper(title[:1]) + title[1:], Level: p.Level}
}

// Ranked returns the problems in the order in which people should read them. That is their order, the worst first,
// except that a node which decides alone comes last if it protects every name.
func Ranked(problems []problem.Problem) []problem.Problem {
	return slices.SortedStableFunc(slices.Values(problems), func(a, b problem.Problem) int {
		return rota.OneIf(a.ProtectsAll) - rota.OneIf(b.ProtectsAll)
	})
}

// Newsworthy returns the problems that a headline may name.
func Newsworthy(problems []problem.Problem) []problem.Problem {
	return immutable.Filter(problems, func(p problem.Problem) bool { return p.Level != problem.LevelNote })
}

// headlineProblems returns the problems that compete for the title, the first in rank first.
func (s *Summary) headlineProblems() []problem.Problem {
	return immutable.Filter(Ranked(Newsworthy(s.Problems)), func(p problem.Problem) bool { return !s.isHarmlessAlone(&p) })
}

// impactPhrases follow the name of one service, or the number of several.
var impactPhrases = [...]struct{ one, many string }{
	ImpactDown:       {"is down", "are down"},
	ImpactDead:       {"fails for some clients", "fail for some clients"},
	ImpactFamilyDown: {"is down over ", "are down over "},
	ImpactMaybeDead:  {"may fail for some clients", "may fail for some clients"},
	ImpactFallback:   {"uses its fallback", "use their fallback"},
	ImpactPanic:      {"is in panic", "are in panic"},
	ImpactNotInSync:  {"is not in sync in the DNS", "are not in sync in the DNS"},
	ImpactUnknown:    {"is not known to work", "are not known to work"},
	ImpactUpdating:   {"is being updated in the DNS", "are being updated in the DNS"},
}

// troubleHeadlines returns all that forbids saying that names work, the worst first.
func (s *Summary) troubleHeadlines() []Headline {
	var hit [len(impactPhrases)][]*ServiceView
	for i := range s.Services {
		if impact := s.Impacts[s.Services[i].Service]; int(impact) < len(hit) {
			hit[impact] = append(hit[impact], &s.Services[i])
		}
	}
	var outages, harm, doubt, rest []Headline
	for i, services := range hit {
		if len(services) == 0 {
			continue
		}
		switch h := impactHeadline(Impact(i), services); {
		case h.Level == problem.LevelOutage && Impact(i) <= ImpactPanic:
			outages = append(outages, h)
		case Impact(i).Harms():
			harm = append(harm, h)
		default:
			rest = append(rest, h)
		}
	}
	for _, p := range s.headlineProblems() {
		switch {
		case p.Level == problem.LevelOutage && len(outages) == 0: // no impact says it
			outages = append(outages, HeadlineOf(&p))
		case p.Level != problem.LevelOutage && problem.TraitsOf(p.Kind).Doubt && len(doubt) == 0:
			h := HeadlineOf(&p)
			h.Text = s.doubtText(&p) // the title alone does not say whether clients are served
			doubt = append(doubt, h)
		}
	}
	return slices.Concat(outages, harm, doubt, rest)
}

// doubtText says what is known about the clients during a problem with Kind.Doubt.
func (s *Summary) doubtText(p *problem.Problem) string {
	switch {
	case s.AnswersUnknown:
		return unknownAnswerText("clients")
	case p.Kind == problem.KindFailing && s.follows():
		return "Only the leader can know what clients get."
	}
	return "No outage is known."
}

// follows reports whether some service is in a DNS that only the leader reads.
func (s *Summary) follows() bool {
	return slices.ContainsFunc(s.Services, func(x ServiceView) bool { return x.Blocked == ZoneStandby })
}

// isHarmlessAlone reports whether a problem only says that this node decides alone, while it protects every name, or
// after the other nodes failed with their servers. Then the headline is about the clients, and rota's own state comes second.
func (s *Summary) isHarmlessAlone(p *problem.Problem) bool {
	if !p.Alone {
		return false
	}
	fellWithServer := func(x Incident) bool {
		return x.Cause != "" && slices.ContainsFunc(x.Effects, func(e problem.Problem) bool { return e.Alone })
	}
	return p.ProtectsAll || slices.ContainsFunc(s.Incidents, fellWithServer)
}

func impactHeadline(impact Impact, services []*ServiceView) Headline {
	h, names := Headline{Level: problem.LevelOK}, 0
	for _, x := range services {
		names += 1 + x.Similar
		h.Level = h.Level.Worse(x.Level)
	}
	h.Title, h.Named = services[0].Service+" "+impactPhrases[impact].one, names == 1
	if names > 1 {
		h.Title = humanize.Count(names, "name") + " " + impactPhrases[impact].many
	}
	if family := services[0].Served.Family; impact == ImpactFamilyDown {
		if slices.ContainsFunc(services, func(x *ServiceView) bool { return x.Served.Family != family }) {
			family = "IPv4 or IPv6"
		}
		h.Title += family
	}
	return h
}

// workingHeadline is the headline while no client is affected. Its title ends with what is broken all the same.
func (s *Summary) workingHeadline() Headline {
	h := s.workingClaim()
	h.Level = s.Level
	remark := s.brokenText()
	if drained := s.lastResorts(); len(drained) > 0 {
		remark = "do not stop " + humanize.Names(drained, maxNamed)
		h.Text = humanize.JoinSentences("No other server is left, so the drain has no effect.", h.Text)
	}
	if remark == "" {
		if remark = s.takenOutText(); remark != "" {
			h.Mood = MoodPlanned
		}
	}
	isAlone := slices.ContainsFunc(s.Problems, func(p problem.Problem) bool { return p.Level != problem.LevelNote && s.isHarmlessAlone(&p) })
	switch {
	case isAlone && remark == "":
		remark = "this node decides alone"
	case isAlone:
		h.Text = humanize.JoinSentences(h.Text, "This node decides alone.")
	}
	if remark != "" {
		h.Title += "; " + remark
	}
	return h
}

// workingClaim says that names work, but claims no more than this node knows.
func (s *Summary) workingClaim() Headline {
	unchecked := len(immutable.Filter(s.Services, func(x ServiceView) bool { return s.Impacts[x.Service] == ImpactUnchecked }))
	first, names := &s.Services[0], CountServices(s.Services)
	switch {
	case names == 1 && first.Status == selection.ServiceDisabled:
		text := "Its DNS answer does not change automatically, even if a check fails."
		return Headline{Title: first.Service + " is disabled", Text: text, Mood: MoodUnchecked, Named: true}
	case unchecked == len(s.Services):
		return Headline{Title: "No failure is known", Text: "No health check is in use.", Mood: MoodUnchecked}
	case s.AnswersUnknown:
		return Headline{Title: s.serversClaim(unchecked), Text: unknownAnswerText("clients"), Mood: MoodUnchecked}
	case s.follows():
		return Headline{Title: s.serversClaim(unchecked), Text: "Only the leader knows whether the DNS is in sync.", Mood: MoodWorking}
	case names == 1:
		return Headline{Title: first.Service + " works", Mood: MoodWorking, Named: true}
	case unchecked > 0:
		return Headline{Title: "All checked names work", Mood: MoodWorking}
	case names == 2:
		return Headline{Title: "Both names work", Mood: MoodWorking}
	}
	return Headline{Title: "All " + humanize.Count(names, "name") + " work", Mood: MoodWorking}
}

// serversClaim is the title for a node that knows the verdicts, but not the records in the DNS. unchecked is the number
// of listed services without checks.
func (s *Summary) serversClaim(unchecked int) string {
	mayFail := func(x ServiceView) bool {
		otherChecks := len(x.Failing) + len(x.Trials) + len(x.Observed) + len(x.Unstable)
		return x.Up < x.Endpoints || x.Held > 0 || otherChecks > 0
	}
	switch {
	case unchecked > 0:
		return "Every checked name has a working server"
	case s.CrashLoop != nil || slices.ContainsFunc(s.Services, mayFail):
		return "Every name has a working server"
	}
	return "All servers pass their checks"
}

// lastResorts returns the drained servers on which clients depend.
func (s *Summary) lastResorts() []string {
	var drained []string
	for i := range s.Services {
		drained = append(drained, s.Services[i].Served.Drained...)
	}
	return humanize.Distinct(drained)
}

// brokenText names the worst that is wrong although names work, or returns "".
func (s *Summary) brokenText() string {
	for _, p := range s.headlineProblems() {
		switch {
		case p.Kind == problem.KindDegraded && len(s.HostsDown) > 0:
			return s.downText()
		case p.Kind == problem.KindDegraded && s.CrashLoop != nil: // named below
		case problem.TraitsOf(p.Kind).Title != "":
			return problem.TraitsOf(p.Kind).Title
		}
	}
	if loop := s.CrashLoop; loop != nil {
		return humanize.Names(loop.Servers, maxNamed) + " " + verb("fail", len(loop.Servers) > 1) + " again and again"
	}
	unpublished := CountServices(immutable.Filter(s.Services, func(x ServiceView) bool { return len(x.Publish) == 0 }))
	if unpublished > 0 {
		return humanize.Counted(unpublished, "name", "is", "are") + " published nowhere"
	}
	return ""
}

// downText names the sites that are down if they have all failing hosts, and otherwise these hosts.
func (s *Summary) downText() string {
	for _, x := range s.Incidents {
		if len(x.Sites) > 0 && len(x.Hosts) == len(s.HostsDown) {
			return sitesAre(x.Sites, "down")
		}
	}
	return hostsAre(s.HostsDown, "down")
}

// hostsAre gives the state of one host, or of a number of hosts.
func hostsAre(addresses []string, state string) string {
	if len(addresses) == 1 {
		return addresses[0] + " is " + state
	}
	return humanize.Count(len(addresses), "host") + " are " + state
}

var overrideStates = map[rota.Action]string{rota.ActionDrain: "drained", rota.ActionMaintenance: "in maintenance"}

// takenOutText says which endpoints are out because a person or the endpoint itself wants that, or returns "".
func (s *Summary) takenOutText() string {
	for action, state := range overrideStates {
		if addresses := s.Overridden[action]; len(addresses) > 0 && len(s.Overridden) == 1 { // a mix is only counted
			return hostsAre(addresses, state)
		}
	}
	overridden, draining := 0, 0
	for i := range s.Services {
		x := &s.Services[i]
		overridden += x.Held * (1 + x.Similar)
		draining += x.Draining * (1 + x.Similar)
	}
	switch {
	case overridden > 0:
		return humanize.Counted(overridden, "endpoint", "has", "have") + " an override"
	case draining > 0:
		return humanize.Counted(draining, "endpoint", "is", "are") + " draining"
	}
	return ""
}

// Digest is what `rota status` shows on a terminal. It is short however many services there are.
type Digest struct {
	Headline Headline      `json:"headline"`
	Causes   []Cause       `json:"causes" nullable:"false" doc:"What is wrong, with one entry for each cause, the worst first."`
	Omitted  int           `json:"omitted,omitempty" doc:"The number of causes that are left out."`
	Failover string        `json:"failover,omitempty" doc:"Whether the next failover would work, in words for people."`
	Services []DigestEntry `json:"services" nullable:"false" doc:"The 20 services that need attention most."`
	Total    int           `json:"total" doc:"The number of all services."`

	ProtectsAll bool `json:"protects_all,omitempty" doc:"The node decides alone, and every name still fails over."`
}

// Cause is one thing to repair, with all that follows from it.
type Cause struct {
	Label   string        `json:"label" doc:"A word or two for people."`
	Level   problem.Level `json:"level" enum:"outage,warning,unknown,note"`
	Subject string        `json:"subject"`
	Since   time.Time     `json:"since,omitzero"`
	By      string        `json:"by,omitempty" doc:"Who caused it, if a person did."`
	Text    string        `json:"text" doc:"What is broken, the worst that follows from it, and what helps."`
	Also    []string      `json:"also,omitempty" doc:"What else follows from it."`
	Next    string        `json:"next,omitempty" doc:"A command that says more, or helps."`
	Ends    bool          `json:"ends,omitempty" doc:"That command ends the problem."`
}

// DigestEntry is a service in a digest.
type DigestEntry struct {
	Service   ServiceView `json:"service"`
	Explained bool        `json:"explained,omitempty" doc:"A problem already says what its failing endpoints mean for clients."`
}

// Digest returns the headline, each cause once, and the worst services.
func (v *View) Digest() *Digest {
	s, failover := v.Summary(nil), v.Failover()
	d := &Digest{
		Headline: s.Headline(), Causes: []Cause{}, Omitted: s.Omitted,
		Failover: cmp.Or(failover.Outlook(s), failover.awaitedRepair(s)),
		Services: s.worstServices(), Total: CountServices(s.Services), ProtectsAll: ProtectsAll(s.Problems),
	}
	for i := range s.Incidents {
		d.Causes = append(d.Causes, s.Incidents[i].condensed())
	}
	if s.CrashLoop != nil && s.CrashLoop.Cause != nil {
		d.Causes = append(d.Causes, *s.CrashLoop.Cause)
	}
	return d
}

// ProtectsAll reports whether the node decides alone, and every name still fails over. Its state is then not outdated,
// although it has no leader.
func ProtectsAll(problems []problem.Problem) bool {
	return slices.ContainsFunc(problems, func(p problem.Problem) bool { return p.ProtectsAll })
}

// AsCause returns a problem as a cause of its own.
func AsCause(p *problem.Problem) Cause {
	return Cause{Label: p.Label(), Level: p.Level, Subject: p.Subject, Since: p.Since, By: p.By, Text: p.Text, Next: p.Next, Ends: p.Ends}
}

// condensed returns the incident with the word and the next command of its worst effect.
func (x *Incident) condensed() Cause {
	withServices := len(immutable.Filter(x.Effects, func(e problem.Problem) bool { return len(e.Named()) > 0 }))
	describe := func(e *problem.Problem) string {
		text := humanize.JoinSentences(e.Text, e.Advice)
		if withServices > 1 && len(e.Named()) > 0 { // the texts of effects do not name their services
			return humanize.Names(e.Named(), maxNamed) + ": " + text
		}
		return text
	}
	worst := &x.Effects[0]
	c := AsCause(worst)
	c.Subject = cmp.Or(humanize.Names(x.Hosts, maxNamed), c.Subject)
	if len(x.Sites) > 0 {
		c.Subject = sitesText(x.Sites)
		if worst.Kind == problem.KindDegraded && !worst.OnStandby && !worst.LastResort {
			c.Label = "site down"
		}
	}
	c.Text = humanize.JoinSentences(x.Cause, describe(worst))
	for i := range x.Effects[1:] {
		other := &x.Effects[i+1]
		c.Also = append(c.Also, describe(other))
		if c.Next == "" {
			c.Next, c.Ends = other.Next, other.Ends
		}
	}
	return c
}

// worstServices returns the services that need attention most, in that order.
func (s *Summary) worstServices() []DigestEntry {
	all := make([]*ServiceView, len(s.Services))
	for i := range all {
		all[i] = &s.Services[i]
	}
	slices.SortStableFunc(all, func(a, b *ServiceView) int {
		return cmp.Or(CompareServices(*a, *b), cmp.Compare(b.oddities(), a.oddities()))
	})
	out := []DigestEntry{}
	for _, x := range all[:min(len(all), BriefListed)] {
		explains := func(p problem.Problem) bool { return p.Gets != "" && slices.Contains(p.Named(), x.Service) }
		inCrashLoop := s.CrashLoop != nil && slices.Contains(s.CrashLoop.Services, x.Service)
		entry := DigestEntry{Service: *x, Explained: inCrashLoop || slices.ContainsFunc(s.Problems, explains)}
		entry.Service.Similar = 0
		out = append(out, entry)
	}
	return out
}

// oddities counts what a list says below the row of the service, although it may be no problem.
func (s *ServiceView) oddities() int {
	return len(s.Notes) + len(s.Failing) + len(s.Trials) + len(s.Unstable) + len(s.Observed) + len(s.Unprobed)
}
