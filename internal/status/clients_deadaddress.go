package status

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// One rule finds all cases in which clients get an address that does not work: it compares what they get with what the checks find, and asks for the
// reason only afterwards. So a new guard cannot keep such an address without anybody being told.

// failure is an endpoint that fails its checks.
type failure struct {
	*rota.Endpoint
	verdict rota.Verdict // on the target that fails; if it is not down, too few vote for a new one
	votes   []rota.Vote
	since   time.Time
	check   *rota.Check
}

// failure returns why an endpoint fails its checks, whether that counts for the answer or not; or nil. If all vantages that have an opinion agree, it
// counts instead of the verdict, which may be only remembered.
func (v *evidence) failure(n rota.Name, e *rota.Endpoint) *failure {
	var unjudged *failure
	for _, u := range v.State.Health().BestChecks(e) {
		if u.Observe {
			continue
		}
		id := v.State.TargetOf(n, e, u)
		f := &failure{Endpoint: e, verdict: v.State.Verdict(id), check: u.Check}
		if v.undecided != "" {
			f.votes = leader.NewBallot(v.State, v.reports, v.Now).Votes(id)
		} else {
			f.votes = v.votes(id)
		}
		var seen rota.StatusCounts
		for _, x := range f.votes {
			if seen.Add(x.Status); x.Status == rota.Down && (f.since.IsZero() || x.Since.Before(f.since)) {
				f.since = x.Since
			}
		}
		switch {
		case seen.Down == 0 && seen.Up > 0:
		case f.verdict.Status == rota.Down:
			f.since = f.verdict.Since
			return f
		case seen.Down > 0 && seen.Up+seen.Draining == 0 && (v.HasAllReports || v.undecided != "") && v.Now.Sub(f.since) >= problem.PassingFor:
			unjudged = cmp.Or(unjudged, f)
		}
	}
	return unjudged
}

// deadAnswer is the endpoints that clients of a service get although they fail their checks.
type deadAnswer struct {
	failures []*failure
	healthy  []string // that clients are known to get, too
	seen     bool     // a DNS is known to have the first one; otherwise that is only likely
	since    time.Time
	keeper        // of the first one
	inDNS    bool // that is a publisher

	byNodeFreeze bool // this node's name server keeps one of them, because only this node is frozen
}

// keeper is what keeps a failed endpoint in an answer.
type keeper struct {
	why    string // follows "because"
	advice string // sentences
	next   string // a command; empty: it depends on the service, see command
	ends   bool   // the command ends it
	limit  bool   // it is a safety limit, which holds no removal by an override

	publisher string // that fails, or has the limit
}

// deadAnswer returns what clients of a service get although it fails its checks, or nil.
func (v *View) deadAnswer(svc *rota.Service, sel *selection.Selection) *deadAnswer {
	return v.deadAnswerExcept(svc, sel, v.isBehindBrokenLine)
}

// deadAnswerExcept is deadAnswer without the endpoints that mayWork names. mayWork may be nil.
func (v *View) deadAnswerExcept(svc *rota.Service, sel *selection.Selection, mayWork func(*rota.Service, *rota.Endpoint) bool) *deadAnswer {
	var d *deadAnswer
	var wanted []netip.Addr
	var others []*rota.Endpoint
	outlets, panicked := v.outlets(svc), panicOf(v.State, svc, sel)
	inUse := sync.OnceValue(func() *rota.Endpoint { return preferredInUse(svc, sel) })
	for i := range svc.Endpoints {
		e := &svc.Endpoints[i]
		m := sel.Candidate(e.Address)
		if m == nil || !m.Serves() && aliasServes(sel, m.Alias) {
			continue
		}
		downSince := func() time.Time {
			verdict, _, _ := v.State.DecidingVerdict(svc.Name, e)
			return verdict.Since
		}
		// A DNS that cannot be read may still have what has left the answer, but not a standby that was never in it.
		isIdleStandby := func() bool { return !m.Serves() && m.Left.IsZero() && inUse() != nil && preference(inUse(), e) < 0 }
		at := slices.IndexFunc(outlets, func(o outlet) bool {
			return o.gives(m, downSince) && !(o.stale && o.server == "" && isIdleStandby())
		})
		if at < 0 {
			continue
		}
		seen := slices.ContainsFunc(outlets, func(o outlet) bool { return o.isSeen() && o.gives(m, downSince) })
		f := v.failure(svc.Name, e)
		if f == nil {
			if seen {
				others = append(others, e)
			}
			continue
		}
		if mayWork != nil && mayWork(svc, e) {
			continue
		}
		var k keeper
		var passing bool
		if m.Serves() {
			k, passing = v.keeperInSelection(svc, sel, &panicked, m, f)
		} else {
			if k, passing = v.keeperInDNS(svc, &outlets[at]); outlets[at].stale {
				k.advice = "rota could not read that DNS, so it assumes that the old records are still there. " + k.advice
			}
		}
		if passing && v.Now.Sub(rota.Later(sel.At, f.since)) < problem.PassingFor {
			continue
		}
		if z := outlets[at].zone; m.Serves() || z != nil && z.Waits[svc.Name] != "" {
			wanted = append(wanted, e.Address)
		}
		if d == nil {
			d = &deadAnswer{keeper: k, seen: seen, inDNS: !m.Serves() && outlets[at].zone != nil}
		}
		d.byNodeFreeze = d.byNodeFreeze || v.nodeFreeze != nil && !m.Serves() && outlets[at].publisher == rota.Embedded
		d.failures, d.since = append(d.failures, f), rota.Later(f.since, d.since)
	}
	if d == nil {
		return nil
	}
	for _, e := range others { // by the verdict, because a freeze keeps old health in the selection
		if v.State.PresentVerdict(svc.Name, e).Status == rota.Up && panicked.sel.Candidate(e.Address) != nil {
			d.healthy = append(d.healthy, answeredAs(e))
		}
	}
	if svc.HasAliases() {
		dead := d.addresses()
		d.healthy = slices.DeleteFunc(humanize.Distinct(d.healthy), func(name string) bool { return slices.Contains(dead, name) })
	}
	if d.next == "" {
		v.chooseRemedy(d, svc, sel, wanted, outlets)
		d.advice = cmp.Or(v.promotionAdvice(svc, sel), d.advice)
	}
	return d
}

// preferredInUse returns the most preferred endpoint that is in the answer, or nil.
func preferredInUse(svc *rota.Service, sel *selection.Selection) (best *rota.Endpoint) {
	for i := range svc.Endpoints {
		e := &svc.Endpoints[i]
		if m := sel.Candidate(e.Address); m != nil && m.Serves() && (best == nil || preference(e, best) < 0) {
			best = e
		}
	}
	return best
}

// DeadAddresses returns the addresses and aliases that clients of a service get although they fail their checks.
func (v *View) DeadAddresses(svc *rota.Service) []string {
	if sel := v.State.Selection(svc.Name); sel != nil {
		if d := v.deadAnswer(svc, sel); d != nil {
			return d.addresses()
		}
	}
	return nil
}

// keeperInSelection says why rota wants a failed endpoint in the answer. passing means that this normally ends within seconds.
func (v *View) keeperInSelection(svc *rota.Service, sel *selection.Selection, panicked *placePanic, m *selection.Candidate, f *failure) (k keeper, passing bool) {
	p := panicked.sel.Panic()
	o := v.State.Override(rota.EndpointID{Service: svc.Name, Address: m.Address})
	overridden := v.State.IsActive(o, v.Now)
	switch {
	case overridden && o.Action == rota.ActionForceUp:
		k.why, k.advice = o.Author+" forced it up", "`rota ready "+text.ShellWord(m.Address.String())+" --everyone` cancels that override."
	case overridden:
		k.why = "no other endpoint is left"
	case !sel.DisabledSince.IsZero():
		k.why, k.advice = "the service is disabled", "To make the checks take effect again, remove `disabled` from the service's configuration."
	case v.State.Frozen() != nil && m.Health != rota.Down, v.hasRecoveredInFreeze(svc, sel):
		k.why, k.advice = cmp.Or(v.State.Frozen().Actor, "somebody")+" froze all answers", "`rota thaw` ends the freeze."
	case f.verdict.Status != rota.Down:
		k.why = cmp.Or(v.undecided, tooFewVotes)
	case v.State.Health().OnTrial(svc.Name, f.check):
		k.why, k.advice = "the check "+f.check.ShownName()+" is on trial", "No endpoint has passed this check since it was added or changed. If the check is wrong, correct it and reload."
	case v.whyWaits(svc, m) != "":
		k.why = v.whyWaits(svc, m)
	case f.verdict.Starting && m.Health != rota.Down && !svc.Policy.FailsOverLocally():
		k.why = "its server has just started, and has two minutes to start the application"
		k.advice = "If the checks still fail after that time, rota fails over."
	case len(sel.HeldBack()) > 0:
		k.why, k.advice = heldBackText(sel), v.heldBackAdvice(svc, sel)
		k.next = "rota explain " + text.ShellWord(svc.Name.Short()) // no command is right without a look at the data
	case onlyDrainedStandbysAreUp(svc, sel):
		k.why, k.advice = drainedStandbyText(svc, sel), v.drainedStandbyAdvice(svc)
		k.next = "rota explain " + text.ShellWord(svc.Name.Short()) // no command is right without a look at the data
	case sel.OnlyHeldAreUp():
		k.why, k.advice = "the standby is down, and failback: strict keeps clients from the former main server", strictAdvice(svc)
		k.next = "rota explain " + text.ShellWord(svc.Name.Short()) // no command is right without a look at the data
	case p != nil && p.Up == 0 && p.Drained > 0 && onlySwitchedOffAreUp(svc, sel):
		k.why, k.advice = "the endpoints that are up are switched off", "To use such an endpoint, "+rota.EndConfiguredAdvice+"."
	case p != nil && p.Up == 0 && p.Drained > 0:
		k.why, k.next, k.ends = "the endpoints that are up are drained", "rota ready "+text.ShellWord(svc.Name.Short())+" --everyone", true
		if svc.Policy.Failback.IsStrict() {
			k.advice = strictMoveAdvice
		}
	case p != nil && p.Up == 0:
		k.why = "no " + strings.TrimSpace(p.Family+" endpoint") + " is up" + panicked.forWhom()
		if panicked.who != "" && svc.Policy.Stay {
			k.advice = "policy.stay keeps these clients from moving to other sites. Repair an endpoint, or let the clients use another site. To allow that, add the other site to the `next` list of their own site."
		}
	case p != nil:
		k.why = "too few endpoints are up" + panicked.forWhom() + " (panic mode)"
	default:
		return keeper{why: "other endpoints have no verdict yet"}, true
	}
	return k, false
}

// keeperInDNS says why a DNS still has an endpoint that rota does not want there. passing is as in keeperInSelection.
func (v *View) keeperInDNS(svc *rota.Service, o *outlet) (k keeper, passing bool) {
	z := o.zone
	if v.nodeFreeze != nil {
		return keeper{why: cmp.Or(v.nodeFreeze.Actor, "somebody") + " froze this node", next: "rota thaw", ends: true}, false
	}
	if o.server != "" {
		return keeper{why: "the name server " + o.server + " does not follow the changes", advice: "Repair it, or take it out of the NS records.", next: "rota get zones"}, false
	}
	if o.lags != "" {
		return keeper{why: o.lags, advice: "Unless another node is already the leader, the record stays in that DNS until the cluster can make decisions again.", next: "rota cluster status"}, false
	}
	if z == nil {
		return keeper{}, true
	}
	place := text.ShellWord(o.publisher + "/" + z.Zone.Short())
	held := z.HeldOf(svc.Name)
	switch {
	case z.State == ZoneFailing && (len(z.Names) == 0 || slices.Contains(z.Names, svc.Name)):
		return keeper{why: cannotWrite(o.publisher, z.Zone, z.errorAt(svc.Name)), advice: "rota keeps retrying. Until a write succeeds, point the name to a working address in that DNS by hand.", next: "rota get publishers", publisher: o.publisher}, false
	case z.State == ZoneReleased: // rota no longer reads the zone
		const why = "somebody released %s in %s (rota assumes that the old records are still there)"
		return keeper{
			why: fmt.Sprintf(why, z.Zone.Short(), o.publisher),
			advice: "Import the zone only if no other installation has it now. Otherwise, stop publishing the name there; " +
				"if you remove the service, confirm that with `rota remove " + text.ShellWord(svc.Name.Short()) + " --keep`.",
			next: "rota import " + text.ShellWord(z.Zone.Short()) + " --publisher " + text.ShellWord(o.publisher) + " --reason down",
		}, false
	case z.State == ZoneDryRun:
		return keeper{why: o.publisher + " has dry_run", advice: "To let rota update that DNS, remove dry_run from the configuration.", next: "rota plan"}, false
	case len(held) > 0 && held[0].Forceable:
		why, _, _ := strings.Cut(held[0].Why, "; ")
		return keeper{why: "a safety limit of " + o.publisher + " holds the removal", advice: sentence(why), next: "rota apply " + place + " --force --reason down", ends: true, limit: true, publisher: o.publisher}, false
	case z.Waits[svc.Name] != "":
		return keeper{why: z.Waits[svc.Name], next: "rota cluster status"}, false
	case v.writesAlone(o.publisher) && !svc.Policy.FailsOverLocally() && z.State == ZoneInStep:
		return keeper{why: "there is no leader, so this name can only be changed manually in " + o.publisher, advice: "The other node may have written this record. That node may still be able to reach the endpoint.", next: "rota cluster status"}, false
	case len(held) > 0:
		return keeper{why: o.publisher + " waits: " + held[0].Why, next: "rota plan"}, true
	}
	return keeper{why: o.publisher + " does not have the change yet", next: "rota get publishers"}, true
}

// chooseRemedy finds out whether a drain ends it. An override counts in a panic, in a freeze, in a disabled service, without a quorum and
// against a force, and no safety limit holds it. But it needs a leader, a DNS that can be written, and an endpoint that is left.
func (v *View) chooseRemedy(d *deadAnswer, svc *rota.Service, sel *selection.Selection, wanted []netip.Addr, outlets []outlet) {
	if v.takesNoOrders {
		d.next, d.advice = "rota cluster status", "The problem ends when an endpoint is repaired, or when the cluster can make decisions again."
		if v.State.AwaitsFirstProbe(svc.Name) { // the standby may be dead, too
			d.advice = "Wait a few seconds. If a standby is working, the node fails over automatically."
		} else if command := v.remedyHere(svc, sel, wanted); command != "" {
			d.next, d.advice = command, "Make sure that the endpoint is really down, and not just unreachable from this node. Then run the suggested command on each node that clients can reach."
			if svc.Policy.Failback.IsStrict() { // the first line of the status has the command, but not the advice
				d.why += " (only the connection to that server may be down)"
				d.advice += " " + strictMoveAdvice
			}
		}
		return
	}
	drained := map[netip.Addr]bool{}
	for _, a := range v.drainable(svc, sel) {
		drained[a] = true
	}
	if slices.ContainsFunc(wanted, func(a netip.Addr) bool { return !drained[a] }) {
		d.advice = cmp.Or(d.advice, repairAdvice(svc))
		return
	}
	for i := range outlets {
		if k, passing := v.keeperInDNS(svc, &outlets[i]); !passing && !k.limit {
			d.next, d.advice = k.next, strings.TrimSpace(d.advice+" Also, "+k.why+".")
			return
		}
	}
	d.ends, d.advice = true, strings.TrimSpace(d.advice+" You can drain the failed endpoints, which keeps them out of the answer until you run `rota ready`.")
	if svc.Policy.Failback.IsStrict() && len(wanted) > 0 {
		d.advice += " " + strictMoveAdvice
	}
}

// drainable returns the endpoints of a service that fail their checks, and whose clients can get another one.
func (v *evidence) drainable(svc *rota.Service, all *selection.Selection) []netip.Addr {
	out := v.drainableIn(svc, all)
	for _, p := range panicOf(v.State, svc, all).places {
		sel := v.State.SelectionFor(svc.Name, p)
		own := v.drainableIn(svc, sel)
		out = slices.DeleteFunc(out, func(a netip.Addr) bool { return sel.Candidate(a) != nil && !slices.Contains(own, a) })
	}
	return out
}

// drainableIn returns the endpoints in a selection that fail their checks, in the address families that have another one to answer with.
func (v *evidence) drainableIn(svc *rota.Service, sel *selection.Selection) []netip.Addr {
	var out []netip.Addr
	left := map[bool]bool{} // by whether it is IPv4
	isHeld := sel.KeptOutByHold()
	for i := range svc.Endpoints {
		e := &svc.Endpoints[i]
		switch m := sel.Candidate(e.Address); {
		case m == nil, m.Cause.Origin() == selection.ByPerson, m.Cause == selection.CauseUnpublished:
		case v.failure(svc.Name, e) != nil:
			out = append(out, e.Address)
		case isHeld(m): // a drain sends no clients there
		case m.Cause == selection.CauseSecondPrimary: // a drain of all dead endpoints is no decision about its data
		case m.Health != rota.Down || m.Cause == selection.CauseForcedUp:
			left[e.Address.Is4()] = true
		}
	}
	return slices.DeleteFunc(out, func(a netip.Addr) bool { return !left[a.Is4()] })
}

// OnlyDead returns those of the endpoints that clients get although they fail their checks, and in whose place another one can serve. It changes ids.
func (v *View) OnlyDead(ids []rota.EndpointID) []rota.EndpointID {
	seen, dead := map[rota.Name]bool{}, map[rota.EndpointID]bool{}
	for _, id := range ids {
		if seen[id.Service] {
			continue
		}
		seen[id.Service] = true
		if svc, sel := v.State.Service(id.Service), v.State.Selection(id.Service); sel != nil && (sel.Panic() != nil || v.deadAnswerExcept(svc, sel, nil) != nil) {
			for _, a := range v.drainable(svc, sel) {
				dead[rota.EndpointID{Service: id.Service, Address: a}] = true
			}
		}
	}
	return slices.DeleteFunc(ids, func(id rota.EndpointID) bool { return !dead[id] })
}

func (d *deadAnswer) addresses() []string {
	out := make([]string, len(d.failures))
	for i, f := range d.failures {
		out[i] = answeredAs(f.Endpoint)
	}
	return slices.Compact(out)
}

// text says what clients get, and why. It follows the word "clients".
func (d *deadAnswer) text() string { return getOrMayGet(d.seen) + d.given() + ", because " + d.why }

func getOrMayGet(seen bool) string {
	if seen {
		return "get "
	}
	return "may get "
}

// given names the addresses that clients get, the healthy ones too. It is empty if d is nil.
func (d *deadAnswer) given() string {
	switch {
	case d == nil:
		return ""
	case len(d.healthy) == 0:
		return failingText(d.addresses())
	}
	return humanize.Names(d.healthy, maxNamed) + " (up), but also " + failingText(d.addresses())
}

func failingText(addresses []string) string {
	if len(addresses) == 1 {
		return addresses[0] + ", which fails its checks"
	}
	return humanize.Names(addresses, maxNamed) + ", which fail their checks"
}

// command returns what to type about one service.
func (d *deadAnswer) command(service string) string {
	switch {
	case d.next != "":
		return d.next
	case d.ends:
		return selection.DrainDead(service)
	}
	return "rota explain " + text.ShellWord(service)
}

// onlySwitchedOffAreUp reports whether some endpoints are up, and the key `state` takes out all of them. Then no
// command brings an endpoint back.
func onlySwitchedOffAreUp(svc *rota.Service, sel *selection.Selection) bool {
	found := false
	for i := range svc.Endpoints {
		e := &svc.Endpoints[i]
		if m := sel.Candidate(e.Address); m == nil || m.Health != rota.Up {
			continue
		}
		if e.State == "" {
			return false
		}
		found = true
	}
	return found
}
