package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/eventtext"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// troubleGroup is the services that have the same trouble for the same cause.
type troubleGroup struct {
	kind     problem.Kind
	lostSite bool // the cause is that sites have failed, or half of their servers
	since    time.Time
	services []serviceTrouble // at least one
}

// count returns how many of the services have a trouble that is wanted.
func (g *troubleGroup) count(wanted func(*serviceTrouble) bool) (n int) {
	for i := range g.services {
		if t := &g.services[i]; wanted(t) {
			n += 1 + len(t.others)
		}
	}
	return n
}

func (g *troubleGroup) size() int { return g.count(func(*serviceTrouble) bool { return true }) }

// names returns those of all services, sorted.
func (g *troubleGroup) names(st *state.State) []string {
	all := make([]member, 0, g.size())
	for i := range g.services {
		all = g.services[i].appendMembers(all, st)
	}
	slices.SortFunc(all, func(a, b member) int { return a.position - b.position })
	out := make([]string, len(all))
	for i, m := range all {
		out[i] = m.name.Short()
	}
	return out
}

// cause returns a text that services have in common if one cause explains their trouble, or "" if the trouble is the service's own.
// sitesHaveFailed is the result of the method with that name.
func (t *serviceTrouble) cause(kind problem.Kind, sitesHaveFailed bool) string {
	switch {
	case t.sel == nil || len(t.Endpoints) == 0:
		return ""
	case kind == problem.KindHeld:
		slices.Sort(t.seen)
		return fmt.Sprint(kind, addressesOf(t.failing), addressesOf(t.waiting), t.seen)
	case kind == problem.KindWarmup:
		return string(kind)
	case kind == problem.KindDead:
		return fmt.Sprint(kind, t.dead.keeper)
	case t.hasRecovered:
		slices.Sort(t.seen)
		return fmt.Sprint(kind, " after a recovery ", t.seen)
	case sitesHaveFailed:
		return "sites " + strings.Join(selection.LostSitesOf(t.Service, t.sel), " ")
	case len(t.failing) > 0:
		slices.Sort(t.seen)
		cause := string(kind) + t.panicked.who + " " + selection.PanicKey(t.Service, t.panicked.sel) + strings.Join(t.seen, ", ")
		cause += fmt.Sprint(t.served.Drained, t.hasLeftSites(kind))
		if t.sel.LostFamily() != "" {
			cause += lostFamilyText(t.sel)
		}
		if t.dead != nil {
			cause += fmt.Sprint(t.dead.keeper)
		}
		return cause
	case len(t.taken) > 0:
		last := lastTaken(t.taken)
		return string(kind) + t.panicked.who + " by " + last.Author + " " + last.Set.String()
	}
	return ""
}

// hasLeftSites reports whether a service has lost all its endpoints in some sites, and goes on in the other sites.
func (t *serviceTrouble) hasLeftSites(kind problem.Kind) bool {
	return kind == problem.KindDegraded && t.onlySitesLost() && !t.served.IsLastResort()
}

// hasLeftSites is that of serviceTrouble for any service of the group.
func (g *troubleGroup) hasLeftSites() bool {
	return slices.ContainsFunc(g.services, func(t serviceTrouble) bool { return t.hasLeftSites(g.kind) })
}

// sitesHaveFailed reports whether sites are the cause of a trouble. A service can also lose its only host in a site
// whose other hosts work, and then the host is the cause.
func (in *situation) sitesHaveFailed(t *serviceTrouble, kind problem.Kind) bool {
	mostlyWorks := func(site string) bool { return !in.isHalfDown(site) }
	return t.hasLeftSites(kind) && !slices.ContainsFunc(selection.LostSitesOf(t.Service, t.sel), mostlyWorks)
}

// onlySitesLost reports whether all failing endpoints are down with their sites.
func (t *serviceTrouble) onlySitesLost() bool {
	return !t.hasRecovered && !slices.ContainsFunc(t.failing, func(e *rota.Endpoint) bool {
		m := t.sel.Candidate(e.Address)
		return m == nil || !m.SiteLost
	})
}

// title returns the title of a notification about several services with the same failing endpoints, or "". The subject
// of that problem begins with the addresses, but the state in a title is that of the services.
func (g *troubleGroup) title() string {
	if g == nil || g.lostSite {
		return ""
	}
	return g.titleWith(serverTexts(g.services[0].failing))
}

func (g *troubleGroup) titleWith(servers []string) string {
	if g.size() < 2 || g.kind == problem.KindDead || g.kind == problem.KindWarmup || len(servers) == 0 {
		return ""
	}
	verb := " fails"
	if len(servers) > 1 {
		verb = " fail"
	}
	state := humanize.Clause(humanize.Count(g.size(), "service"), problem.TraitsOf(g.kind).Is)
	return state + humanize.InBrackets(humanize.Names(servers, maxNamed)+verb)
}

// deadAddresses returns the first addresses that clients of the services get although they fail their checks.
func (g *troubleGroup) deadAddresses() []string {
	all := g.distinct((*serviceTrouble).deadAddresses)
	return all[:min(len(all), rota.MaxAnswer)]
}

// deadText is deadAnswer.given for all services. It follows the word "clients".
func (g *troubleGroup) deadText() string {
	get := getOrMayGet(!slices.ContainsFunc(g.services, func(t serviceTrouble) bool { return t.dead != nil && !t.dead.seen }))
	if g.size() == 1 {
		return get + g.services[0].dead.given()
	}
	text := failingText(g.distinct((*serviceTrouble).deadAddresses))
	if slices.ContainsFunc(g.services, func(t serviceTrouble) bool { return t.dead == nil || len(t.dead.healthy) == 0 }) {
		return get + text
	}
	return get + "healthy addresses, but also " + text
}

// distinct returns each text of the services once.
func (g *troubleGroup) distinct(texts func(*serviceTrouble) []string) []string {
	var all []string
	for i := range g.services {
		all = append(all, texts(&g.services[i])...)
	}
	return humanize.Distinct(all)
}

func (t *serviceTrouble) failingAddresses() []string { return addressesOf(t.failing) }

func addressesOf(endpoints []*rota.Endpoint) []string {
	out := make([]string, len(endpoints))
	for i, e := range endpoints {
		out[i] = e.AddressText()
	}
	return out
}

// wayOfFailing returns a text that is equal for verdicts with one cause. A dead host refuses one check, lets a second
// check time out, and loses the packets of a third.
func wayOfFailing(d rota.Verdict) string {
	if d.Unreachable {
		return "unreachable"
	}
	return eventtext.DownReason(d.Votes)
}

// groupProblem returns one problem for services that have the same trouble.
func (in *situation) groupProblem(g *troubleGroup) Finding {
	p := problem.Problem{Kind: g.kind, Level: g.services[0].level, Since: g.since, Services: g.names(in.state)}
	first := &g.services[0]
	many := humanize.Count(g.size(), "service")
	switch {
	case g.kind == problem.KindWarmup:
		p.Subject, p.Next = many, "rota get endpoints"
	case g.kind == problem.KindDead:
		p.Subject, p.Next = many, "rota status "+first.dead.addresses()[0]
	case g.kind == problem.KindHeld:
		p.Subject, p.Next = many, "rota explain "+text.ShellWord(first.Name.Short())
	case g.lostSite:
		sites := selection.LostSitesOf(first.Service, first.sel)
		p.Subject, p.Next = sitesText(sites), "rota status "+text.ShellWord("site:"+sites[0])
	case len(first.failing) > 0:
		addresses := first.failingAddresses()
		p.Subject, p.Next = humanize.Names(addresses, maxNamed)+" in "+many, "rota status "+addresses[0]
	case first.hasRecovered:
		p.Subject, p.Next = many, "rota get services"
	default:
		p.Subject, p.Next = many, "rota get overrides"
	}
	if p.Dead = g.deadAddresses(); first.dead != nil && (first.dead.ends || first.dead.next != "") {
		p.Next, p.Ends = first.dead.command("*"), first.dead.ends
	}
	f := Finding{
		Problem: p, group: g, About: p.Services, LostSite: g.hasLeftSites(),
		inDNS: first.dead != nil && first.dead.inDNS, write: func(p *problem.Problem) { in.writeGroup(p, g) },
	}
	f.setServed(in.view, g)
	if g.kind == problem.KindHeld {
		f.markAsWait(first.level)
	}
	return f
}

// writeGroup puts the trouble of several services into words. It takes the details from the first one.
func (in *situation) writeGroup(p *problem.Problem, g *troubleGroup) {
	first := &g.services[0]
	if first.dead != nil {
		p.AddEffect("Their clients " + g.deadText() + ", because " + first.dead.why + ".")
	}
	switch {
	case p.Kind == problem.KindWarmup:
		p.AddCause("These services are waiting for their first check results.")
		p.AddCause(first.Name.Short() + ": " + in.waitingText(first))
	case p.Kind == problem.KindHeld:
		in.writeReplaced(p, g.services...)
	case p.Kind == problem.KindDead:
		addSights(p, in.view.deadSights(first.dead))
	case first.hasRecovered:
		in.writeRecovered(p, first, in.answers(g))
	case g.lostSite && in.view.isOnlyUnreachable(first):
		p.AddCause(fmt.Sprintf("This node cannot reach %s, but the other node can.", p.Subject))
		addSights(p, in.view.sights(first.Name, first.failing))
	case g.lostSite:
		form := "Outage of %s: %s down, and %s."
		if slices.ContainsFunc(selection.LostSitesOf(first.Service, first.sel), in.siteMayWork) {
			form = "In %s, %s down, and %s."
		}
		p.AddCause(fmt.Sprintf(form, p.Subject,
			areCount(len(g.distinct((*serviceTrouble).failingAddresses))), cmp.Or(in.moves(g.services...), in.othersText(g))))
		p.AddText(in.oldAnswerSentence(g.services...) + in.pendingFailbackText(g.services))
		addSights(p, in.view.sights(first.Name, first.failing))
		in.addRepeated(p, first.failing)
	case len(first.failing) == 0:
		last := lastTaken(first.taken)
		p.By, p.Since = last.Author, last.Set
		p.AddCause(last.Author + " took out the last endpoint of each service" + first.panicked.forWhom() + humanize.InQuotes(last.Reason) + ".")
		p.AddEffect(in.answers(g))
		if drained := g.distinct((*serviceTrouble).lastResorts); len(drained) > 0 {
			p.AddAdvice("Do not stop " + humanize.Names(drained, maxNamed) + ".")
		}
		if len(first.alsoDown) > 0 {
			p.AddCause("The checks fail, too: " + in.view.sights(first.Name, first.alsoDown)[0].sentence() + ".")
		}
	default:
		addSights(p, in.view.sights(first.Name, first.failing))
		in.addRepeated(p, first.failing)
		p.AddEffect(in.groupOutcome(g) + in.oldAnswerSentence(g.services...) + in.movedText(g.services...))
		p.AddText(in.expiredText(first))
	}
	p.AddText(in.unmanagedText(p))
	first.advise(in.view, p)
	addServices(p)
}

// addServices names the first services in the text.
func addServices(p *problem.Problem) {
	p.AddText("Services: " + humanize.Names(p.Services, maxNamed) + ".")
}

// hasOnlySurvivors reports whether the service is in a panic that has kept no failed address.
func (t *serviceTrouble) hasOnlySurvivors() bool {
	p := t.panicked.sel.Panic()
	return p != nil && p.OnlySurvivors
}

// groupOutcome says what follows for the answers of the services.
func (in *situation) groupOutcome(g *troubleGroup) string {
	they, theyAre, them := "It", "It is", "it"
	if len(g.services[0].failing) > 1 {
		they, theyAre, them = "They", "They are", "them"
	}
	switch first := &g.services[0]; {
	case first.hasRecovered:
		return humanize.JoinSentences(recoveredText, in.answers(g))
	case first.served.IsLastResort():
		return sentence(lastResortText(first.served.Drained, in.view.areWritten(g)))
	case g.kind == problem.KindDown && first.sel.LostFamily() != "":
		return "No " + strings.TrimPrefix(lostFamilyText(first.sel), "no ") + "."
	case g.kind == problem.KindDown && first.dead != nil: // the first sentence says why
		return in.answers(g)
	case g.kind == problem.KindDown:
		return "No endpoint of these services is up. " + in.answers(g)
	case first.panicked.who != "":
		return "No site is left" + first.panicked.forWhom() + ". Other clients " + getOrShouldGet(in.view.areWritten(g)) + " healthy endpoints."
	case g.kind == problem.KindDegraded && first.onlyPartsOfAliases():
		return first.aliasStaysText()
	case g.kind == problem.KindPanic && g.count((*serviceTrouble).hasOnlySurvivors) < g.size():
		return "Too few of their endpoints are up, so rota ignores the checks. " + in.answers(g)
	}
	var old []string
	for i := range g.services {
		t := &g.services[i]
		if in.state.Frozen() != nil && slices.ContainsFunc(t.failing, t.serves) {
			return "A freeze keeps " + them + " in the answers."
		}
		for _, publisher := range t.Publish {
			if !slices.Contains(old, publisher) && in.keepsOld(publisher, t) {
				old = append(old, publisher)
			}
		}
	}
	if len(old) > 0 {
		return they + " should leave the answers, but " + humanize.Names(old, maxNamed) + " still has old records."
	}
	if g.onStandby() {
		return sentence(in.othersText(g))
	}
	if g.count((*serviceTrouble).failingHaveLeft) < g.size() {
		return theyAre + " not in the answers, and " + in.othersText(g) + "."
	}
	return they + " left the answers, and " + in.othersText(g) + "."
}

// othersText says who has taken over from the failing endpoints.
func (in *situation) othersText(g *troubleGroup) string {
	written := in.view.areWritten(g)
	switch n := g.count((*serviceTrouble).standbyServes); n {
	case 0:
		return getOrWant(written, "the other endpoints")
	case g.size():
		if n == 1 {
			return standbyText("the service", written)
		}
		return standbyText("the services", written)
	default:
		return standbyText(fmt.Sprintf("%d of the services", n), written)
	}
}

// answers says what clients of services without a good endpoint get.
func (in *situation) answers(g *troubleGroup) string {
	written := in.view.areWritten(g)
	empty := g.count(func(t *serviceTrouble) bool {
		records := in.state.Records(t.Name)
		return records.Alias() == "" && len(records.Addresses()) == 0
	})
	if !slices.ContainsFunc(g.services, func(t serviceTrouble) bool { return !t.sel.Fallback() }) {
		return sentence(getOrWant(written, "the fallback"))
	}
	switch empty {
	case 0:
		return "The setting on_all_down determines the answers. By default, rota keeps the last good addresses."
	case g.size():
		return sentence(getOrWant(written, "no address"))
	}
	return fmt.Sprintf("Clients of %d of them %s no address.", empty, getOrShouldGet(written))
}

func lastTaken(taken []*rota.Override) *rota.Override {
	return slices.MaxFunc(taken, func(a, b *rota.Override) int { return a.Set.Compare(b.Set) })
}
