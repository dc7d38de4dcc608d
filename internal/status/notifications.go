package status

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
)

// Briefing has what a person on call must know besides the problems of a message. It describes the present, so it is
// the same whichever problem has caused the message, and whether or not this node leads.
type Briefing struct {
	Clients  string `json:"clients,omitempty"`       // what they get
	AlsoDown string `json:"also_down,omitempty"`     // servers that fail their checks, and that no problem of the message names
	Failover string `json:"next_failover,omitempty"` // whether it would work

	Urgency Urgency `json:"-"`
}

// Briefing describes some services, or all if only is nil. told has the problems that the message lists.
func (v *View) Briefing(only map[string]bool, told []*Finding) Briefing {
	in := v.situation()
	classes, total := in.classes(), v.State.ServiceList().Len()
	if only != nil {
		classes, total = restrictedTo(in, classes, only), len(only)
	}
	if total == 0 {
		return Briefing{}
	}
	examined := make([]serviceTrouble, len(classes))
	for i, c := range classes {
		examined[i] = v.examine(c)
		examined[i].served = v.withNodeFaults(c.Service, examined[i].served)
	}
	slices.SortStableFunc(examined, func(a, b serviceTrouble) int { return a.served.Gets.Compare(b.served.Gets) })
	hasProblem := len(in.ownProblems(classes)) > 0 || in.hasSharedProblem(only)
	return Briefing{
		Clients:  text.Clean(in.clientsBriefing(examined, only, total)),
		AlsoDown: text.Clean(v.downBriefing(examined, told)),
		Failover: text.Clean(in.failoverBriefing(examined, only, hasProblem)),
		Urgency:  in.urgency(examined, only, told),
	}
}

// hasSharedProblem reports whether a problem of a DNS or of the cluster affects one of the services.
func (in *situation) hasSharedProblem(only map[string]bool) bool {
	for _, p := range problemsIn(in.shared().found) {
		for n := range in.servicesAffectedBy(&p) {
			if only == nil || only[n.Short()] {
				return true
			}
		}
	}
	return false
}

// restrictedTo returns the classes with only the wanted members.
func restrictedTo(in *situation, classes []*serviceClass, only map[string]bool) (out []*serviceClass) {
	for _, c := range classes {
		members := immutable.Filter(c.appendMembers(nil, in.state), func(m member) bool { return only[m.name.Short()] })
		if len(members) > 0 {
			out = append(out, &serviceClass{Service: in.state.Service(members[0].name), others: members[1:]})
		}
	}
	return out
}

// getsTexts complete the sentence "Clients of www.example.org get …".
var getsTexts = map[problem.Gets]string{
	problem.GetsNothing:  "no working server",
	problem.GetsSomeDead: "working and dead addresses",
	problem.GetsStandby:  "the standby",
	problem.GetsFewer:    "the remaining servers",
	problem.GetsUnknown:  "addresses without a verdict",
}

// getsText says what clients get. It is empty if that is what was planned.
func (s *Served) getsText() string {
	switch {
	case s.IsLastResort():
		return "a drained server that works (do not stop " + humanize.Names(s.Drained, maxNamed) + ")"
	case s.Family != "":
		return getsTexts[s.Gets] + " over " + s.Family
	case s.Gets == problem.GetsStandby && s.Place != "":
		return "another site in place of the site that has failed"
	case s.Place != "":
		return getsTexts[s.Gets] + " in some places"
	}
	return getsTexts[s.Gets]
}

// clientsBriefing has a sentence for each kind of answer, the worst first.
func (in *situation) clientsBriefing(examined []serviceTrouble, only map[string]bool, total int) string {
	sentences, unresolvable := in.unresolvableBriefing(only)
	if withheld := in.withheldNames(only); len(withheld) > 0 {
		sentences = append(sentences, "Clients cannot resolve "+humanize.Names(rota.ShortNames(withheld), maxNamed)+" at "+in.view.node+".")
		for _, n := range withheld {
			unresolvable[n] = true
		}
	}
	unknown := in.unknownAnswers()
	var order []string
	groups := map[string]*troubleGroup{}
	var unknownAtStandby troubleGroup
	for _, t := range examined {
		gets := t.served.getsText()
		if gets == "" || unresolvable[t.Name] {
			continue
		}
		if unknown[t.Name] && !t.served.Gets.IsOutage() && !t.served.IsLastResort() { // bad news is not held back
			if t.standbyServes() {
				unknownAtStandby.services = append(unknownAtStandby.services, t)
			}
			continue
		}
		if groups[gets] == nil {
			order, groups[gets] = append(order, gets), &troubleGroup{}
		}
		groups[gets].services = append(groups[gets].services, t)
	}
	rest := total - len(unresolvable)
	for _, gets := range order {
		g := groups[gets]
		verb := " get "
		if !in.view.areRead(g) {
			verb = " probably get "
		}
		names := g.names(in.state)
		claim := "Clients of " + humanize.Names(names, maxNamed) + verb + gets + "."
		sentences = append(sentences, claim+in.oldAnswerSentence(g.services...))
		rest -= g.size()
		for _, name := range names {
			delete(unknown, rota.Name(name+"."))
		}
	}
	maps.DeleteFunc(unknown, func(n rota.Name, _ bool) bool { return unresolvable[n] || only != nil && !only[n.Short()] })
	if len(unknown) > 0 {
		names := rota.ShortNames(slices.Sorted(maps.Keys(unknown)))
		sentences = append(sentences, unknownAnswerText("clients of "+humanize.Names(names, maxNamed)))
		rest -= len(unknown)
	}
	if g := &unknownAtStandby; g.size() > 0 { // a message leaves the outcome of a failover to the briefing
		sentences = append(sentences, standbyText(humanize.Names(g.names(in.state), maxNamed), in.view.areWritten(g))+".")
	}
	whose := "All clients"
	if len(sentences) > 0 {
		whose = "All other clients"
	}
	switch v := in.view; {
	case rest <= 0:
	case v.undecided != "" && !v.alone:
		sentences = append(sentences, whose+" got working servers at the last verdict.")
	case !v.HasAllReports || v.mayDifferInDNS():
		sentences = append(sentences, whose+" get working servers, as far as this node knows.")
	default:
		sentences = append(sentences, whose+" get working servers.")
	}
	return strings.Join(sentences, " ")
}

// unresolvableBriefing names the services whose zones fail. Their records do not matter then.
func (in *situation) unresolvableBriefing(only map[string]bool) (sentences []string, services map[rota.Name]bool) {
	services = map[rota.Name]bool{}
	for _, p := range immutable.Filter(problemsIn(in.shared().found), func(p problem.Problem) bool { return p.ZonesFail() }) {
		var names []string
		for n := range in.servicesAffectedBy(&p) {
			if (only == nil || only[n.Short()]) && !services[n] {
				names, services[n] = append(names, n.Short()), true
			}
		}
		if len(names) > 0 {
			sentences = append(sentences, "Clients cannot resolve "+humanize.Names(names, maxNamed)+".")
		}
	}
	return sentences, services
}

// withheldNames returns the strict services for which this node reports that it answers SERVFAIL, sorted.
func (in *situation) withheldNames(only map[string]bool) (names []rota.Name) {
	for n, gets := range in.view.nodeFaults {
		if gets == problem.GetsNothing && (only == nil || only[n.Short()]) {
			names = append(names, n)
		}
	}
	slices.Sort(names)
	return names
}

// areRead is Served.Read for all services of a group.
func (v *View) areRead(g *troubleGroup) bool {
	unsure := troubleGroup{services: immutable.Filter(g.services, func(t serviceTrouble) bool { return !t.isFromReading() })}
	return v.areWritten(&unsure)
}

// downBriefing names the servers that fail their checks, unless a told problem does. A drain excuses a dead server, and
// many receivers do not ask for a failed standby. But whoever is woken for another reason must know of both.
func (v *View) downBriefing(examined []serviceTrouble, told []*Finding) string {
	named := map[string]bool{}
	for _, f := range told {
		for _, address := range cmp.Or(f.group, &troubleGroup{}).distinct((*serviceTrouble).failingAddresses) {
			named[address] = true
		}
	}
	var down []string
	var drainedAndUp []*rota.Endpoint
	add := func(e *rota.Endpoint, remark string) {
		if address := e.AddressText(); !named[address] {
			named[address], down = true, append(down, serverText(e)+humanize.InBrackets(remark))
		}
	}
	for i := range examined {
		t := &examined[i]
		for _, e := range t.failing {
			add(e, "")
		}
		for _, o := range t.taken {
			e := t.Endpoint(o.Endpoint.Address)
			switch {
			case e == nil || o.IsConfigured():
			case v.failure(t.Name, e) != nil:
				add(e, string(o.Action)+" by "+o.Author)
			default:
				drainedAndUp = append(drainedAndUp, e)
			}
		}
	}
	crashLoops := v.repeatedText(drainedAndUp) // a drain ends their alerts, but repairs nothing
	if len(down) == 0 {
		return crashLoops
	}
	return humanize.JoinSentences("Also down: "+humanize.Names(down, maxNamed)+".", crashLoops)
}

// maxJudgedNow limits the services whose next failover a briefing judges itself. The leader's report has the others, but
// it can be some seconds old, and a node without a leader has none.
const maxJudgedNow = 20

// failoverBriefing says whether the next failover would work. It names the first obstacles.
func (in *situation) failoverBriefing(examined []serviceTrouble, only map[string]bool, hasProblem bool) string {
	v := in.view
	if v.undecided != "" && !v.alone {
		return "No failover is possible now, because " + v.undecided + "."
	}
	if _, unresolvable := in.unresolvableBriefing(only); len(unresolvable) > 0 {
		return "A failover cannot help the names that do not resolve."
	}
	var obstacles []string
	names := map[string][]string{}
	add := func(why string, services []string) {
		services = immutable.Filter(services, func(name string) bool { return only == nil || only[name] })
		if why == "" || len(services) == 0 {
			return
		}
		if names[why] == nil {
			obstacles = append(obstacles, why)
		}
		names[why] = append(names[why], services...)
	}
	lastServers := map[string][]*rota.Endpoint{} // by service
	isDown := map[string]bool{}
	addFinding := func(f readiness.Finding, services []string) {
		if f.Cause == readiness.CheckNeverPasses { // that only repeats the outage
			services = immutable.Filter(services, func(name string) bool { return !isDown[name] })
		}
		if f.Counts() && f.Cause == readiness.StandbyDown {
			services = immutable.Filter(services, func(name string) bool {
				last := v.lastWorking(name)
				if len(last) > 0 && (only == nil || only[name]) {
					lastServers[name] = last
				}
				return len(last) == 0
			})
		}
		add(obstacleText(f), services)
	}
	judgedNow := map[string]bool{}
	for i := range min(len(examined), maxJudgedNow) {
		class := troubleGroup{services: examined[i : i+1]}
		services := class.names(v.State)
		for _, name := range services {
			isDown[name] = examined[i].served.Gets == problem.GetsNothing
		}
		add(in.unreliableStandbyText(&examined[i]), services)
		if v.sources.Judge == nil {
			continue
		}
		judgedNow[examined[i].Name.Short()] = true // similar services may have defects of their own
		for _, f := range v.sources.Judge(v.State, examined[i].Service).Findings {
			addFinding(f, services)
		}
	}
	report := cmp.Or(v.failover, &FailoverReport{})
	for _, e := range report.Entries {
		services := rota.ShortNames(e.Names)
		// Every node knows the verdicts, but only the leader knows some other defects, such as silent vantages.
		mayBeUnknownHere := v.hasCopyOfFailover() && e.Cause != readiness.StandbyDown
		if !mayBeUnknownHere {
			services = immutable.Filter(services, func(name string) bool { return !judgedNow[name] })
		}
		addFinding(e.Finding, services)
	}
	sentences := obstacleSentences(obstacles[:min(len(obstacles), maxReasons)], names)
	if len(lastServers) > 0 {
		sentences = slices.Insert(sentences, 0, lastServersSentence(lastServers))
	}
	if len(v.frozenNodes) > 0 {
		sentences = append(sentences, "A failover does not change the frozen answers of "+humanize.Names(v.frozenNodes, maxNamed)+".")
	}
	switch {
	case v.alone && (!in.canMoveEveryName() || in.anyNameWaitsForLeader()):
		sentences = append(sentences, "Some names do not fail over while "+v.node+" decides alone.")
	case len(sentences) > 0, len(examined) > 0 && examined[0].served.Gets == problem.GetsNothing:
	case v.failover == nil && !v.alone, report.Unknown > 0:
		return "It is not known yet whether the next failover would work."
	case !hasProblem: // beside an open problem, this sentence reads like an all-clear
		return "rota knows of no defect that would stop the next failover."
	}
	return strings.Join(sentences, " ")
}

// lastWorking returns the servers that failures have left to a service, if that is at most one for each address family.
func (v *View) lastWorking(service string) []*rota.Endpoint {
	svc := v.State.Service(rota.Name(service + "."))
	if svc == nil || svc.HasAliases() {
		return nil
	}
	var working []*rota.Endpoint
	families := map[rota.Type]bool{}
	for i := range svc.Endpoints {
		e := &svc.Endpoints[i]
		verdict, _, _ := v.State.DecidingVerdict(svc.Name, e)
		if verdict.Status == rota.Down && svc.Policy.ExpectUp > 0 && v.State.ReplicaHealth(e) == rota.Up {
			return nil // A replica that runs is no failure, so something else keeps it from taking over.
		}
		if verdict.Status == rota.Down {
			continue
		}
		family := rota.AddressType(e.Address)
		if verdict.Status == rota.Unknown || families[family] {
			return nil
		}
		families[family] = true
		working = append(working, e)
	}
	if len(working) == len(svc.Endpoints) {
		return nil
	}
	return working
}

// lastServersSentence names the last working servers of some services.
func lastServersSentence(byService map[string][]*rota.Endpoint) string {
	services := slices.Sorted(maps.Keys(byService))
	var endpoints []*rota.Endpoint
	for _, name := range services {
		endpoints = append(endpoints, byService[name]...)
	}
	servers := serverTexts(endpoints)
	whose := humanize.Names(services, maxNamed)
	if len(servers) == 1 {
		return "The last working server of " + whose + " is " + servers[0] + "."
	}
	return "The last working servers of " + whose + " are " + humanize.Names(servers, maxNamed) + "."
}

// obstacleText returns the evidence of a finding that may stop the next failover, or "".
func obstacleText(f readiness.Finding) string {
	if f.Counts() && (f.Severity == readiness.Defect || f.Cause == readiness.StandbyDown) {
		return f.Evidence
	}
	return ""
}

// obstacleSentences has a sentence for each obstacle. names has the services of each obstacle, which are not repeated if
// the obstacle before has the same services.
func obstacleSentences(obstacles []string, names map[string][]string) (sentences []string) {
	var before []string
	for _, why := range obstacles {
		services := slices.Compact(slices.Sorted(slices.Values(names[why])))
		opening := "The next failover of " + humanize.Names(services, maxNamed) + " may not work: "
		if slices.Equal(services, before) {
			opening = "In addition, "
		}
		sentences, before = append(sentences, opening+strings.TrimSuffix(why, ".")+"."), services
	}
	return sentences
}

// Failure describes an ordinary failover or a dead site without the outcome, which a Briefing has. It is zero for other problems.
type Failure struct {
	Clause string // such as "site ams is down"
	Text   string // who sees what, and what helps
}

// failureOf returns the Failure of a finding whose clients are known to have left the failing endpoints.
func (in *situation) failureOf(f *Finding) Failure {
	g := f.group
	if g == nil || f.Kind != problem.KindDegraded || f.LastResort || f.StandbyUnread {
		return Failure{}
	}
	first := &g.services[0]
	isFailover := f.Gets == problem.GetsStandby && f.OnStandby
	needsMoreWords := func(t *serviceTrouble) bool { return t.allStalled || len(t.failing) == 0 || isPlaced(t.Service) }
	if !isFailover && !g.lostSite || g.count(needsMoreWords) > 0 {
		return Failure{}
	}
	clause := serversAre(serverTexts(first.failing), "down")
	if !in.reachesNoFailing(first) { // The servers answer, so their other services may work.
		clause += " for " + g.subject()
	}
	var p problem.Problem
	if n := len(g.distinct((*serviceTrouble).failingAddresses)); n > len(first.failing) {
		p.AddText(areCount(n) + " down.")
	}
	addSights(&p, in.view.sights(first.Name, first.failing))
	in.addRepeated(&p, first.failing)
	if g.lostSite {
		sites := in.deadSites(g)
		if len(sites) == 0 || in.view.isOnlyUnreachable(first) || !in.view.areWritten(g) {
			return Failure{}
		}
		clause = sitesAre(sites, "down")
		p.AddText(in.pendingFailbackText(g.services))
	}
	p.AddText(in.expiredText(first))
	p.AddText(in.unmanagedText(&f.Problem))
	first.advise(in.view, &p)
	return Failure{Clause: text.Clean(clause), Text: text.Clean(humanize.CheckText(p.Text))}
}

// serversAre gives the state of some servers, and names the first ones.
func serversAre(servers []string, state string) string {
	if len(servers) == 1 {
		return servers[0] + " is " + state
	}
	return humanize.Names(servers, maxNamed) + " are " + state
}

// IsAmong reports whether a receiver wants to know the problem. selected is as KindsOn returns it.
func (f *Finding) IsAmong(selected []string) bool {
	has := func(kind problem.Kind) bool { return slices.Contains(selected, string(kind)) }
	// The last resort is only a warning, but no regular endpoint is left, and somebody may be about to stop that server.
	failedToLastResort := f.LastResort && f.FailedOver
	return has(f.Kind) ||
		slices.Contains(selected, problem.OnFailover) && f.FailedOver ||
		has(problem.KindDown) && (f.LostSite || f.Escalated() || failedToLastResort) ||
		has(problem.KindPanic) && failedToLastResort
}

// KindsOn returns the names of the kinds that some words of notify.on select, and OnFailover if it is among the words.
func KindsOn(words []string) []string {
	out := immutable.Filter(words, func(w string) bool { return w == problem.OnFailover })
	for k := range problem.AllTraits() {
		if slices.ContainsFunc(k.On, func(w string) bool { return slices.Contains(words, w) }) {
			out = append(out, string(k.Kind))
		}
	}
	return out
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
	cause := map[problem.Kind]string{problem.KindPanic: "in PANIC", problem.KindDead: "dead address in the answer"}[f.Kind]
	if cause == "" || f.group == nil || !f.Gets.IsOutage() {
		return ""
	}
	state := "has an outage"
	if f.Gets == problem.GetsNothing {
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
	if f.Kind != problem.KindDiffers || about >= len(f.Zones) {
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

// Commands says when people last gave the commands that can end a problem, as far as history reaches back.
type Commands struct {
	byService         map[string]time.Time // such as a drain or a failback
	thaw, instruction time.Time
}

// Commands reads the commands from history. waiting has those with --here, which history lacks until a leader takes them.
func (v *View) Commands(waiting []state.Event) Commands {
	out := Commands{byService: map[string]time.Time{}}
	history := v.history()
	for i := range history {
		if history[i].Refused == "" {
			out.add(&history[i].Event)
		}
	}
	for i := range waiting {
		out.add(&waiting[i])
	}
	return out
}

func (c *Commands) add(e *state.Event) {
	if e.Planned {
		return
	}
	switch e.Kind {
	case state.EventThaw:
		c.thaw = e.At
	case state.EventInstruct:
		c.instruction = e.At
	case state.EventOverride, state.EventLift, state.EventFailback:
		for _, name := range servicesOfCommand(e) {
			c.byService[name] = rota.Later(e.At, c.byService[name])
		}
	}
}

func servicesOfCommand(e *state.Event) (names []string) {
	for _, o := range e.Overrides {
		names = append(names, o.Endpoint.Service.Short())
	}
	for _, id := range e.Lift {
		names = append(names, id.Service.Short())
	}
	return append(names, rota.ShortNames(e.Failback)...)
}

// Last returns the time of the last command that can end a problem, or zero. about is one of Finding.About.
func (c Commands) Last(kind problem.Kind, about string) time.Time {
	switch kind {
	case problem.KindFrozen:
		return c.thaw
	case problem.KindOverwritten:
		return c.instruction
	case problem.KindHeld, problem.KindDead:
		return rota.Later(c.byService[about], c.instruction)
	}
	return c.byService[about]
}
