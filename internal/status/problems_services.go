package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
)

// serviceTrouble is what is wrong with a service, before it is put into words.
type serviceTrouble struct {
	*serviceClass
	sel      *selection.Selection
	dead     *deadAnswer // nil: clients get no endpoint that fails its checks
	panicked placePanic
	level    problem.Level

	served     Served // without the fields of View.withReading
	allStalled bool   // no DNS follows rota's answer, so served judges their last readings

	failing  []*rota.Endpoint // down, and no person has spoken of them
	crashing []*rota.Endpoint // up, but counted as down; only crashLoopProblems sets this
	waiting  []*rota.Endpoint // without a verdict
	draining int              // announce themselves that they drain
	taken    []*rota.Override // of the endpoints that a person has taken out
	alsoDown []*rota.Endpoint // of these: those that fail their checks, too
	up       int
	since    time.Time // when the last of the failing ones failed
	seen     []string  // of each failing endpoint: the address that is probed, and wayOfFailing

	refusedCertificates int // so many of the failing ones answer, but with a certificate that the check refuses

	hasRecovered bool // see hasRecoveredInFreeze

	hasRecoveredEndpoint bool // an endpoint is up again, but a freeze keeps it out of the answer
	hasOnlyUncheckedLeft bool // see onlyUncheckedAreLeft
	failsOnTrial         bool // one of those without a verdict fails a check that is on trial
	isDiscovered         bool // a source has found the service, so nobody writes the keys of its endpoints
}

// serviceProblems returns at most one problem for each service, and one for all services with the same cause. What a person wanted is none, unless
// nothing is left to answer.
func (in *situation) serviceProblems(classes []*serviceClass) []Finding {
	var out []Finding
	var groups []*troubleGroup
	byCause := map[string]*troubleGroup{}
	for _, c := range classes {
		t := in.view.examine(c)
		kind, since := t.judge()
		if kind == "" {
			continue
		}
		t.level = t.levelOf(kind)
		if kind == problem.KindHeld {
			since = rota.Later(in.view.lastFailure(c.Service), since)
			t.level = waitLevel(since, in.now, problem.RestartTime)
		}
		lostSite := in.sitesHaveFailed(&t, kind)
		cause := t.cause(kind, lostSite)
		if cause != "" {
			cause += string(t.level)
		} else if len(c.others) > 0 {
			out = append(out, in.serviceProblems(c.split(in.state))...)
			continue
		}
		g := byCause[cause]
		if g == nil {
			g = &troubleGroup{kind: kind, lostSite: lostSite}
			groups = append(groups, g)
		}
		if cause != "" {
			byCause[cause] = g
		}
		g.since = rota.Later(since, g.since)
		g.services = append(g.services, t)
	}
	for _, g := range groups {
		out = append(out, in.troubleProblem(g))
	}
	return out
}

// troubleProblem returns the problem of one service or of several.
func (in *situation) troubleProblem(g *troubleGroup) Finding {
	if g.size() > 1 || g.lostSite {
		return in.groupProblem(g)
	}
	t := &g.services[0]
	name := t.Name.Short()
	p := problem.Problem{Kind: g.kind, Level: t.level, Subject: name, Service: name, Since: g.since, Next: "rota explain " + text.ShellWord(name)}
	if g.kind == problem.KindDown && t.sel != nil && t.sel.LostFamily() != "" {
		p.Subject += " over " + t.sel.LostFamily()
	}
	if t.dead != nil {
		p.Dead, p.Next, p.Ends = g.deadAddresses(), t.dead.command(name), t.dead.ends
	}
	f := Finding{
		Problem: p, group: g, About: []string{name}, LostSite: g.hasLeftSites(),
		inDNS: t.dead != nil && t.dead.inDNS, write: func(p *problem.Problem) { in.writeService(p, t) },
	}
	f.setServed(in.view, g)
	if g.kind == problem.KindHeld {
		f.markAsWait(t.level)
	}
	return f
}

// examine finds out what is wrong with the endpoints of a service, and what its clients get.
func (v *View) examine(c *serviceClass) serviceTrouble {
	t := serviceTrouble{serviceClass: c, sel: v.State.Selection(c.Name), since: c.othersSince}
	t.panicked = panicOf(v.State, c.Service, t.sel)
	if len(c.ByName) > 0 {
		source := v.State.Catalog().SourceOf(c.Name)
		t.isDiscovered = source != "" && source != state.AddedSource
	}
	if t.sel != nil {
		t.dead = v.deadAnswer(c.Service, t.sel)
	}
	if t.sel != nil && t.sel.DisabledSince.IsZero() {
		v.countEndpoints(&t)
		t.hasRecovered = v.hasRecoveredInFreeze(c.Service, t.sel)
	}
	v.judgeServed(&t)
	return t
}

func (v *evidence) countEndpoints(t *serviceTrouble) {
	svc := t.Service
	isReplica := replicas(v.State, svc, t.sel)
	for i := range svc.Endpoints {
		e := &svc.Endpoints[i]
		m := t.sel.Candidate(e.Address)
		o := v.State.Override(rota.EndpointID{Service: svc.Name, Address: e.Address})
		switch {
		case v.State.IsActive(o, v.Now) && o.Action == rota.ActionForceUp:
			t.up++
			continue
		case v.State.IsActive(o, v.Now):
			t.taken = append(t.taken, o)
			if v.State.PresentVerdict(svc.Name, e).Status == rota.Down {
				t.alsoDown = append(t.alsoDown, e)
			}
			continue
		}
		health := rota.Unknown
		if m != nil {
			health = m.Health
		}
		if health != rota.Up || v.State.Frozen() != nil {
			d, trial, ok := v.State.DecidingVerdict(svc.Name, e)
			if ok && d.Status != rota.Unknown && !trial { // a freeze keeps the health of its beginning in the selection
				health = d.Status
			}
			t.failsOnTrial = t.failsOnTrial || trial
			if health == rota.Down && isReplica(m) {
				continue
			}
			if health == rota.Down {
				t.since = rota.Later(d.Since, t.since)
				t.seen = append(t.seen, askedAt(e, d.Target)+" "+wayOfFailing(d))
				refusesCertificate := func(x rota.Vote) bool { return x.Class == rota.ClassCertificate }
				t.refusedCertificates += rota.OneIf(slices.ContainsFunc(d.Votes, refusesCertificate))
			}
		}
		switch health {
		case rota.Up:
			t.up++
		case rota.Down:
			t.failing = append(t.failing, e)
		case rota.Draining:
			t.draining++
		default:
			t.waiting = append(t.waiting, e)
		}
	}
}

// judge returns the kind of the problem and since when there is one; an empty kind: there is none.
func (t *serviceTrouble) judge() (kind problem.Kind, since time.Time) {
	sel := t.sel
	switch {
	case sel == nil:
		return problem.KindWarmup, time.Time{}
	case !sel.DisabledSince.IsZero() && t.dead == nil:
		return "", time.Time{}
	case len(t.Endpoints) == 0:
		return problem.KindDown, sel.At
	case len(sel.Replaced()) > 0 && t.dead == nil && (len(t.failing) > 0 || t.failsOnTrial):
		return problem.KindHeld, rota.Later(sel.At, t.since)
	case t.hasRecovered && t.dead == nil && t.served.Gets.IsOutage():
		return problem.KindDown, sel.At
	case t.hasNoneToChoose() && t.served.Gets == problem.GetsNothing && !t.hasRecovered:
		return problem.KindDown, t.since
	case t.hasNoneToChoose() && !t.served.Gets.IsOutage(): // for example, a drained server has the clients
		return problem.KindDegraded, t.since
	}
	switch p := sel.Panic(); {
	case p != nil && sel.DisabledSince.IsZero() && !t.hasRecovered:
		return problem.KindPanic, p.Since
	case t.dead != nil:
		return problem.KindDead, t.dead.since
	case sel.LostFamily() != "":
		return problem.KindDown, t.since
	case len(t.failing) > 0:
		return problem.KindDegraded, t.since
	case len(t.waiting) > 0 && len(sel.Replaced()) > 0: // the answer is older than the edit, so its time would mislead
		return problem.KindWarmup, time.Time{}
	case len(t.waiting) > 0:
		return problem.KindWarmup, sel.At
	}
	return "", time.Time{}
}

// hasNoneToChoose reports whether failures have left no endpoint that rota would normally put into the answer.
func (t *serviceTrouble) hasNoneToChoose() bool {
	return len(t.failing) > 0 && (t.up == 0 || t.sel.OnlyHeldAreUp())
}

// levelOf returns the level of the service's problem. Only what clients get makes it an outage.
func (t *serviceTrouble) levelOf(kind problem.Kind) problem.Level {
	isAsWanted := kind == problem.KindPanic && t.isAsOrdered()
	switch {
	case t.served.Gets.IsOutage() && !isAsWanted && kind != problem.KindWarmup:
		return problem.LevelOutage
	case kind == problem.KindWarmup && t.up == 0 && !t.failsOnTrial:
		return problem.LevelUnknown
	}
	return problem.LevelWarning
}

// writeService puts the trouble of a service into words: who sees what, and what clients get.
func (in *situation) writeService(p *problem.Problem, t *serviceTrouble) {
	switch {
	case t.sel == nil:
		p.AddCause("It has no answer yet.")
		return
	case len(t.Endpoints) == 0:
		in.writeEmpty(p, t)
		return
	case p.Kind == problem.KindWarmup:
		p.AddCause(in.waitingText(t))
		if slices.Contains(t.Publish, rota.Embedded) {
			p.AddEffect(sentence(in.answer(t)))
		} else {
			untouched := untouchedText(t.Service, in.state.Records(t.Name))
			p.AddEffect("Until the checks have a result, rota leaves " + untouched + " unchanged.")
		}
		return
	case p.Kind == problem.KindHeld:
		in.writeReplaced(p, *t)
		return
	}
	if t.dead != nil {
		p.AddEffect("Clients " + t.dead.text() + ".")
	}
	switch {
	case p.Kind == problem.KindDead:
		addSights(p, in.view.deadSights(t.dead))
	case t.hasRecovered:
		in.writeRecovered(p, t, sentence(in.answer(t)))
	case len(t.failing) == 0 && len(t.sel.HeldBack()) > 0:
		p.AddCause("The primary is draining, and " + heldBackText(t.sel) + ", so " + in.answer(t) + ".")
	case len(t.failing) == 0: // in panic because of what people, or the endpoints themselves, said
		in.writeTakenOut(p, t)
	default:
		seen := in.view.sights(t.Name, t.failing)
		addSights(p, seen)
		in.addRepeated(p, t.failing)
		p.AddEffect(in.outcome(t, &seen[0]) + in.oldAnswerSentence(*t) + in.movedText(*t))
		if len(t.taken) > 0 && !t.served.IsLastResort() {
			p.AddText("An override keeps " + humanize.Count(len(t.taken), "more endpoint") + " out of the answer.")
		}
		p.AddText(in.expiredText(t))
	}
	p.AddText(in.unmanagedText(p))
	if t.dead == nil { // otherwise the advice about the dead address has it
		p.AddAdvice(in.view.promotionAdvice(t.Service, t.sel))
	}
	t.advise(in.view, p)
}

// writeEmpty describes a service without endpoints.
func (in *situation) writeEmpty(p *problem.Problem, t *serviceTrouble) {
	if names := in.state.Resolved().Unresolved(t.Service); len(names) > 0 {
		p.AddCause("No address is known yet for " + humanize.Names(rota.ShortNames(names), maxNamed) + ".")
	} else {
		p.AddCause("It has no endpoint.")
		if namespace := t.Labels["namespace"]; namespace != "" && (t.Namespace != "" || t.Zone == rota.Name(in.state.Catalog().SourceOf(t.Name)+".")) {
			p.AddAdvice("`kubectl get events -n " + text.ShellWord(namespace) + "` shows the reason.")
		}
	}
	p.AddEffect(sentence(in.answer(t)))
}

// advise adds what helps against a broken route, a family that a host does not serve, dead addresses in the answer, and a panic.
func (t *serviceTrouble) advise(v *View, p *problem.Problem) {
	p.AddAdvice(t.familyAdvice())
	lacksPods := func(e *rota.Endpoint) bool { return e.Conditions.Unready && e.ConditionsOf != rota.ConditionsOfTarget }
	if slices.ContainsFunc(t.failing, lacksPods) {
		p.AddAdvice("If the pods are ready, " + warningEventsCommand + " shows what is wrong with the route.")
	}
	if len(t.sel.HeldBack()) > 0 { // Any other advice would lead the clients to old data without a warning.
		p.AddAdvice(v.heldBackAdvice(t.Service, t.sel))
		return
	}
	if onlyDrainedStandbysAreUp(t.Service, t.sel) {
		p.AddAdvice(v.drainedStandbyAdvice(t.Service))
		return
	}
	if t.dead != nil {
		p.AddAdvice(t.dead.advice)
	}
	key := selection.PanicKey(t.Service, t.panicked.sel)
	if key == "" || p.Kind == problem.KindDead || t.hasRecovered {
		return
	}
	if t.dead == nil {
		p.AddAdvice("`" + selection.DrainDead(cmp.Or(p.Service, "*")) + "` ends the panic.")
	}
	p.AddAdvice(sentence(key))
}

// familyAdvice names the key `family` if all addresses of one family of a host name fail while the other family works.
// Only the user knows whether that is an outage, or a router that publishes its own address.
func (t *serviceTrouble) familyAdvice() string {
	for _, failed := range t.failing {
		if t.isDiscovered || failed.Name == "" || failed.WrittenAsAlias() {
			continue
		}
		if works := t.workingInOtherFamily(failed); works != nil {
			return fmt.Sprintf("If %s is not meant to serve over %s, set `family: %s` on that endpoint. "+
				"A standby must then omit %[2]s too, because it would otherwise get all %[2]s clients.",
				failed.Name.Short(), rota.FamilyName(rota.AddressType(failed.Address)), rota.FamilyOf(works.Address))
		}
	}
	return ""
}

// workingInOtherFamily returns an address of the same host name that is up, or nil. It also returns nil unless all
// addresses of that name fail in the family of the failed endpoint.
func (t *serviceTrouble) workingInOtherFamily(failed *rota.Endpoint) (works *rota.Endpoint) {
	for i := range t.Endpoints {
		e := &t.Endpoints[i]
		if e.Name != failed.Name {
			continue
		}
		m := t.sel.Candidate(e.Address)
		sameFamily := e.Address.Is4() == failed.Address.Is4()
		switch {
		case sameFamily && !slices.Contains(t.failing, e):
			return nil
		case !sameFamily && m != nil && m.Health == rota.Up:
			works = e
		}
	}
	return works
}

// deadAddresses returns what clients get although it fails its checks.
func (t *serviceTrouble) deadAddresses() []string {
	if t.dead == nil {
		return nil
	}
	return t.dead.addresses()
}

// lostFamilyText says what follows if all endpoints of one address family are down.
func lostFamilyText(sel *selection.Selection) string {
	if sel.Fallback() {
		return "no " + sel.LostFamily() + " endpoint is up, and `families: together` is set, so the answer is the fallback"
	}
	return "no " + sel.LostFamily() + " endpoint is up, so the answer has only addresses of the other family"
}

// expiredText says that an override of an endpoint that is down has expired.
func (in *situation) expiredText(t *serviceTrouble) string {
	for _, e := range t.failing { // an override that was over when the endpoint failed explains nothing
		o := in.overridden()[rota.EndpointID{Service: t.Name, Address: e.Address}]
		if d, _, _ := in.state.DecidingVerdict(t.Name, e); o != nil && !in.now.Before(o.Expires) && !d.Since.After(o.Expires) {
			return fmt.Sprintf(" The %s of %s by %s has expired.", o.Action, e.AddressText(), o.Author)
		}
	}
	return ""
}

// outcome says what follows for the answer.
func (in *situation) outcome(t *serviceTrouble, s *sight) string {
	decides := ""
	if len(s.against) > 0 {
		decides = "enough vantages agree on the failure, so "
	}
	they := "it"
	if len(t.failing) > 1 {
		they = "they"
	}
	switch p := t.panicked.sel.Panic(); {
	case t.hasRecovered:
		return humanize.JoinSentences(recoveredText, sentence(in.answer(t)))
	case t.served.IsLastResort():
		return sentence(lastResortText(t.served.Drained, in.view.isWritten(t.Service)))
	case t.allStalled && t.dead == nil:
		seen := in.view.clientsView(t.Service)
		return "Clients still get " + humanize.Names(seen.Clients, maxNamed) + humanize.InBrackets(seen.Obstacle) + "."
	case t.panicked.who != "":
		return in.placePanicText(t)
	case p != nil && p.Up == 0 && t.dead != nil: // the first sentence says why
		if len(t.deadAddresses()) == len(t.Endpoints) && len(t.Endpoints) > 1 && t.dead.seen { // and it names the whole answer
			return ""
		}
		return sentence(in.answer(t))
	case len(t.sel.HeldBack()) > 0:
		return "Because " + heldBackText(t.sel) + ", " + in.answer(t) + "."
	case onlyDrainedStandbysAreUp(t.Service, t.sel):
		return "Because " + drainedStandbyText(t.Service, t.sel) + ", " + in.answer(t) + "."
	case t.sel.OnlyHeldAreUp():
		return "Only endpoints that wait for a failback are up, so " + in.answer(t) + "."
	case p != nil && t.up == 0 && len(t.served.Drained) == 0:
		return "No endpoint is up, so " + in.answer(t) + "."
	case p != nil && p.Up == 0:
		return fmt.Sprintf("No %s is up, so %s.", strings.TrimSpace(p.Family+" endpoint"), in.answer(t))
	case p != nil && p.OnlySurvivors:
		return fmt.Sprintf("With %d of %d %s down, %s.", p.Down, p.Endpoints, strings.TrimSpace(p.Family+" endpoints"), in.answer(t))
	case p != nil:
		return fmt.Sprintf("With %d of %d %s down, rota ignores the checks, and %s.", p.Down, p.Endpoints, strings.TrimSpace(p.Family+" endpoints"), in.answer(t))
	case t.sel.LostFamily() != "":
		answer := answerOf(in.view.afterCuts(t.Service, in.state.Records(t.Name)))
		return "No " + strings.TrimPrefix(lostFamilyText(t.sel), "no ") + ": " + humanize.Names(answer, maxNamed) + "."
	case t.dead != nil:
		return ""
	case t.onlyPartsOfAliases():
		return t.aliasStaysText()
	case in.state.Frozen() != nil && slices.ContainsFunc(t.failing, t.serves):
		return "A freeze keeps " + map[string]string{"it": "it", "they": "them"}[they] + " in the answer."
	}
	if old := slices.DeleteFunc(slices.Clone(t.Publish), func(p string) bool { return !in.keepsOld(p, t) }); len(old) > 0 {
		return sentence(decides + they + " should leave the answer, but " + humanize.Names(old, maxNamed) + " still has the old records")
	}
	what := "it is not in the answer"
	switch {
	case t.failingHaveLeft():
		what = they + " left the answer"
	case len(t.failing) > 1:
		what = "they are not in the answer"
	}
	if t.standbyServes() {
		what = standbyText("the service", in.view.isWritten(t.Service))
	}
	return sentence(decides+what) + " " + sentence(in.answer(t)+in.view.butObstacle(t.Service))
}

// failingHaveLeft reports whether each failing endpoint is known to have been in the answer until its present failure.
// A standby usually was not.
func (t *serviceTrouble) failingHaveLeft() bool {
	for _, e := range t.failing {
		m := t.sel.Candidate(e.Address)
		if m == nil || m.Left.IsZero() || m.Left.Before(m.Fell) {
			return false
		}
	}
	return true
}

// placePanicText says what follows from a panic of only some places.
func (in *situation) placePanicText(t *serviceTrouble) string {
	get := getOrShouldGet(in.view.isWritten(t.Service))
	others := "Other clients " + get + " healthy endpoints."
	if t.dead != nil { // the first sentence names them
		return others
	}
	answer := answerOf(in.view.afterCuts(t.Service, in.state.RecordsFor(t.Name, t.panicked.places[0])))
	return fmt.Sprintf("No site is left%s, so they %s %s. %s", t.panicked.forWhom(), get, cmp.Or(humanize.Names(answer, maxNamed), "no address"), others)
}

// onlyPartsOfAliases reports whether all failing endpoints are addresses of aliases that still serve.
func (t *serviceTrouble) onlyPartsOfAliases() bool {
	return len(t.failing) > 0 && !slices.ContainsFunc(t.failing, func(e *rota.Endpoint) bool { return !e.Alias || t.serves(e) || !aliasServes(t.sel, e.Name) })
}

func (t *serviceTrouble) aliasStaysText() string {
	return "The alias " + t.failing[0].Name.Short() + " stays in the answer, because another of its addresses is up."
}

// serves reports whether an endpoint is in the answer.
func (t *serviceTrouble) serves(e *rota.Endpoint) bool {
	m := t.sel.Candidate(e.Address)
	return m != nil && m.Serves()
}

// answer says what clients of a service get now, or what rota wants them to get.
func (in *situation) answer(t *serviceTrouble) string {
	return t.answerText(in.view.afterCuts(t.Service, in.state.Records(t.Name)), in.view.isWritten(t.Service))
}

// answerText describes some records of the service. written is as View.isWritten returns it.
func (t *serviceTrouble) answerText(records selection.Records, written bool) string {
	now := answerOf(records)
	f := t.sel.Panic()
	switch {
	case t.sel.Fallback() && len(now) == 1:
		return getOrWant(written, "the fallback "+now[0])
	case len(now) == 0:
		return getOrWant(written, "no address")
	case len(untouchedTypes(t.Service, records)) > 0: // the texts of a panic would count or name their addresses
	case f != nil && f.OnlySurvivors:
	case f != nil && len(now) == len(t.Endpoints) && len(now) > 1:
		return getOrWant(written, fmt.Sprintf("all %d addresses", len(now)))
	case f != nil && f.Mode == selection.ModeKeep && !written:
		return WantedText("the last good answer") + ": " + humanize.Names(now, maxNamed)
	case f != nil && f.Mode == selection.ModeKeep:
		return "the last good answer stays: " + humanize.Names(now, maxNamed)
	}
	return getOrWant(written, recordsText(t.Service, records)) + ByPlace(t.Policy.Place, now)
}

// writeTakenOut describes a panic because people took the endpoints out, or because these announced to drain.
func (in *situation) writeTakenOut(p *problem.Problem, t *serviceTrouble) {
	who := "Every endpoint is draining"
	if len(t.taken) > 0 {
		last := lastTaken(t.taken)
		p.By = last.Author
		who = last.Author + " took out the last endpoint" + humanize.InQuotes(last.Reason)
		if !last.IsConfigured() { // the key `state` has no time, and no command ends it
			p.Since = last.Set
			inThisService := *last
			inThisService.Match = t.Name.Short()
			p.Next = EndCommand(&inThisService)
		}
	}
	records := in.state.Records(t.Name)
	if places := t.panicked.places; places != nil {
		records = in.state.RecordsFor(t.Name, places[0])
	}
	answer := t.answerText(in.view.afterCuts(t.Service, records), in.view.isWritten(t.Service))
	p.AddCause(who + t.panicked.forWhom() + ", so " + answer + ".")
	if t.served.IsLastResort() {
		p.AddAdvice("Do not stop " + humanize.Names(t.served.Drained, maxNamed) + ".")
	}
	if len(t.alsoDown) > 0 {
		p.AddCause("The checks fail, too: " + in.view.sights(t.Name, t.alsoDown)[0].sentence() + ".")
	}
	if len(t.alsoDown) == len(t.Endpoints) { // then the end of the overrides brings none back
		p.Next = "rota explain " + text.ShellWord(t.Name.Short())
	}
}

// waitingText describes endpoints without a verdict.
func (in *situation) waitingText(t *serviceTrouble) string {
	why := ""
	for _, e := range t.waiting {
		votes := in.view.votesByCheck(e)
		if why = cmp.Or(in.view.notProbedReason(votes), in.view.noReportReason(votes)); why != "" {
			break
		}
	}
	text := "There is no verdict yet on " + humanize.Names(addressesOf(t.waiting), maxNamed)
	if why != "" {
		text += ": " + why
	}
	return text + "."
}

// lastOverrides returns the last override of each endpoint in history that nobody has ended.
func lastOverrides(history []explain.Record) map[rota.EndpointID]*rota.Override {
	out := map[rota.EndpointID]*rota.Override{}
	for i := range history {
		e := &history[i].Event
		switch {
		case history[i].Refused != "":
		case e.Kind == state.EventOverride:
			for j := range e.Overrides {
				out[e.Overrides[j].Endpoint] = &e.Overrides[j]
			}
		case e.Kind == state.EventLift:
			for _, id := range e.Lift {
				if o := out[id]; o != nil && (e.Author == "" || e.Author == o.Author) {
					delete(out, id)
				}
			}
		}
	}
	return out
}

// After an edit has replaced all addresses of a service, the old addresses stay in the answer until a new endpoint is up.

// lastFailure returns when the last of the failing endpoints of a service has failed, or zero if none fails.
// Checks on trial count too.
func (v *View) lastFailure(svc *rota.Service) (last time.Time) {
	for i := range svc.Endpoints {
		if d, _, ok := v.State.DecidingVerdict(svc.Name, &svc.Endpoints[i]); ok && d.Status == rota.Down {
			last = rota.Later(d.Since, last)
		}
	}
	return last
}

// newEndpointsAreOverdue reports whether the endpoints of a service have failed for longer than a boot usually takes.
// Before that, advice to publish them anyway would turn a correct replacement into an outage.
func (v *View) newEndpointsAreOverdue(n rota.Name) bool {
	svc, sel := v.State.Service(n), v.State.Selection(n)
	if svc == nil || sel == nil {
		return false
	}
	failed := v.lastFailure(svc)
	return !failed.IsZero() && waitLevel(rota.Later(sel.At, failed), v.Now, problem.RestartTime) != problem.LevelNote
}

// withoutReplacements returns a zone without the held changes that a problem of their service already reports.
func (in *situation) withoutReplacements(z *PublishedZone) *PublishedZone {
	if len(z.Unproven) == 0 {
		return z
	}
	rest := *z
	rest.Held = immutable.Filter(z.Held, func(h rota.HeldChange) bool {
		key := h.Change.Key()
		return !z.Unproven[key] || !in.hasFailingReplacements(key.Name)
	})
	return &rest
}

func (in *situation) hasFailingReplacements(n rota.Name) bool {
	svc := in.state.Service(n)
	if svc == nil {
		return false
	}
	t := in.view.examine(&serviceClass{Service: svc})
	kind, _ := t.judge()
	return kind == problem.KindHeld
}

// writeReplaced describes services whose addresses were all replaced by the same failing addresses.
func (in *situation) writeReplaced(p *problem.Problem, services ...serviceTrouble) {
	var seen []sight
	for _, e := range slices.Concat(services[0].failing, services[0].waiting) {
		if f := in.view.failure(services[0].Name, e); f != nil {
			seen = append(seen, in.view.sight(e, f.verdict, f.votes))
		}
	}
	var old []string
	for i := range services {
		old = append(old, humanize.Strings(services[i].sel.Replaced())...)
	}
	p.AddCause(sentence(replacedText(humanize.Distinct(old))))
	addSights(p, groupSights(seen))
	if p.Level == problem.LevelNote {
		p.AddEffect("rota changes the answer as soon as a new endpoint is up.")
		return
	}
	p.AddAdvice(sentence(useAnywayText(forceUpCommand(cmp.Or(p.Service, "NAME")))))
}

func replacedText(addresses []string) string {
	return "clients still get " + humanize.Names(addresses, maxNamed) + " (no longer configured or checked), because none of the new endpoints is up"
}

func forceUpCommand(service string) string {
	return "rota force up " + text.ShellWord(service) + " --reason anyway"
}

func useAnywayText(command string) string {
	return "if the new servers are still starting, wait; if an address or a check is wrong, correct it and reload; " +
		"to use the new endpoints anyway: `" + command + "`"
}
