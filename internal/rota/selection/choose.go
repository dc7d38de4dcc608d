package selection

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/feature"
	"github.com/rota-dns/rota/internal/util/addrlist"
)

// choose selects the answer of a service. prev is its last selection, or nil. endpoints has the endpoints of v in the same order; v itself needs no addresses.
func choose(v *rota.Service, endpoints []EndpointState, prev *Selection, d Decision) *Selection {
	if prev == nil {
		prev = &Selection{}
	}
	endpoints = preferDisputedToDead(v, endpoints)
	next := chooseOnce(v, endpoints, prev, d)
	// A strict hold begins with the answer that uses a standby. It can change that answer, for example in the other family.
	for v.Policy.Failback.IsStrict() {
		hold := neededStrictHold(prev, next, d)
		if hold <= max(next.FailedOverTo(), d.strictHold) {
			break
		}
		d.strictHold = hold
		next = chooseOnce(v, endpoints, prev, d)
	}
	return next
}

func chooseOnce(v *rota.Service, endpoints []EndpointState, prev *Selection, d Decision) *Selection {
	next := &Selection{Service: v.Name, At: d.Now, Index: d.Index}
	if v.Disabled {
		if !prev.DisabledSince.IsZero() {
			d.Now = prev.DisabledSince
		}
		next.DisabledSince, d.Frozen = d.Now, true
	}
	f4, f6 := newFamily(v, &prev.V4, d), newFamily(v, &prev.V6, d)
	for i := range endpoints {
		s := &endpoints[i]
		switch a := s.Address; {
		case a.Zone() != "":
			h := Candidate{
				Address: a, Step: StepEligible, Cause: CauseUnpublished, Weight: s.Endpoint.Weight, Priority: s.Endpoint.Priority,
			}
			var old *Candidate
			if i := slices.IndexFunc(prev.Unpublishable, func(m Candidate) bool { return m.Address == a }); i >= 0 {
				old = &prev.Unpublishable[i]
			}
			s.fillHealth(&h, old)
			next.Unpublishable = append(next.Unpublishable, h)
		case s.Family == rota.TypeA:
			f4.add(s)
		default:
			f6.add(s)
		}
	}
	f4.findHold(rota.TypeA)
	f6.findHold(rota.TypeAAAA)
	isPlain := !v.IsPlaced() && !v.HasAliases()
	sharesHold := feature.HoldForBothFamilies.In(d.Format) && (feature.LastingHolds.In(d.Format) || isPlain)
	if v.Policy.Failback.IsStrict() {
		sharesHold = false // a strict hold has its own rules for that
		prepareStrict(f4, f6, d.strictHold)
	}
	f4.assess()
	f6.assess()
	together := v.Policy.Families == rota.FamiliesTogether || v.Policy.Failback.IsStrict()
	oneStandsBy := f4.standsBy || f6.standsBy
	hasBothFamilies := len(f4.candidates) > 0 && len(f6.candidates) > 0
	if together && hasBothFamilies && !oneStandsBy {
		if f4.holdEnded || f6.holdEnded {
			to := min(f4.failedOverTo, f6.failedOverTo)
			f4.failedOverTo, f6.failedOverTo = to, to
		}
		if c, ok := f4.chooseWithHold(max(f4.failedOverTo, f6.failedOverTo), f4.priorities, f6.priorities); ok && !(sharesHold && !prev.Fallback() && (f4.staysBehind(c, f6) || f6.staysBehind(c, f4))) {
			f4.common, f6.common = &c, &c
		}
	}
	againstFallback := f4.countAgainstFallback() + f6.countAgainstFallback()
	if v.Safety.OnAllDown == rota.OnAllDownFallback && feature.FallbackForBothFamilies.In(d.Format) && (f4.isDead() && f6.up > 0 || f6.isDead() && f4.up > 0) {
		if v.Policy.Families == rota.FamiliesTogether {
			againstFallback = 0 // one family alone serves no client, so the fallback answers for both
		} else if !feature.ShortWarmUp.In(d.Format) || !f4.isWarmingUp() && !f6.isWarmingUp() { // during its warm-up a family may answer with endpoints that are not up
			f4.emptied, f6.emptied = f4.isDead(), f6.isDead()
		}
	}
	next.V4 = f4.run(againstFallback)
	f6.preferredHosts = f4.hostsWithinLimit()
	next.V6 = f6.run(againstFallback)
	if f4.common != nil {
		to := max(next.V4.FailedOverTo, next.V6.FailedOverTo)
		if f4.holdEnded || f6.holdEnded {
			to = min(next.V4.FailedOverTo, next.V6.FailedOverTo)
		}
		next.V4.FailedOverTo, next.V6.FailedOverTo = to, to
	}
	if sharesHold && !next.Fallback() {
		f4.shareHold(&next.V4, &next.V6)
		f6.shareHold(&next.V6, &next.V4)
	}
	switch d.withheld {
	case rota.TypeA:
		f4.withhold(&next.V4)
	case rota.TypeAAAA:
		f6.withhold(&next.V6)
	}
	next.LastFallback = prev.LastFallback
	if next.Fallback() {
		next.LastFallback = v.Safety.Fallback
		// There can be no other records beside a CNAME (RFC 1034 §3.6.2), so it replaces both families.
		next.V4.replaceByFallback(&prev.V4, d.Now)
		next.V6.replaceByFallback(&prev.V6, d.Now)
	}
	for _, t := range []time.Time{f4.next, f6.next} {
		if !t.IsZero() && (next.Next.IsZero() || t.Before(next.Next)) {
			next.Next = t
		}
	}
	if v.Disabled {
		next.Next = time.Time{} // time does not change its answer
	}
	return next
}

// replaceByFallback removes the addresses of the family from the answer, because the fallback answers.
func (p *FamilyPick) replaceByFallback(prev *FamilyPick, now time.Time) {
	if p.Mode == ModeAbsent || p.Mode == ModeWithdrawn || p.Mode == ModeFallback {
		return
	}
	p.Mode, p.Since = ModeFallback, now
	if prev.Mode == ModeFallback {
		p.Since = prev.Since
	}
	for i := range p.Candidates {
		if p.Candidates[i].Serves() {
			p.Candidates[i].Step, p.Candidates[i].Cause = StepPanic, CauseFallback
		}
	}
}

// family selects endpoints of one address family.
type family struct {
	Decision
	rules    rules
	name     rota.Name
	safety   rota.Safety
	policy   rota.Policy
	disabled bool
	byLoad   bool            // load chooses the endpoints within Policy.Answers
	all      []rota.Endpoint // of both families, without their addresses

	shared       bool
	hasNames     bool // endpoints are configured by host name
	removalDelay time.Duration

	prev       *FamilyPick
	before     addrlist.Index[Candidate] // of prev
	noneWasUp  bool                      // in prev
	candidates []Candidate
	endpoints  []*EndpointState // of each candidate
	up, down   int              // endpoints with known health, without those that a person took out
	unknown    int
	draining   int                 // without those that a person took out
	unready    map[netip.Addr]bool // as in Conditions

	// Set by prepareStrict.
	standsBy      bool // the other family serves from a priority that this family lacks
	standbyIsGone bool // an edit has left the service only barred endpoints

	// Set by assess.
	priorities []priorityState
	checkWorks bool        // see countDrained
	replaced   []Candidate // removed from the configuration, and still serving
	fullShift  *FullShift  // nil: no shift has had all clients of this family

	disputed      map[netip.Addr]bool // the endpoints that are up and disputed
	avoidsDispute bool                // they count as down: see dropDisputed

	emptied bool            // it is dead, and the other family serves: its addresses leave the answer
	common  *priorityChoice // of both families; nil: each has its own

	preferredHosts map[rota.Name]bool // for Policy.Answers, because the other family has them

	// Set by chooseMode.
	mode          Mode
	priorityKnown bool                  // health decides which priority serves
	choice        priorityChoice        // if priorityKnown
	recovering    bool                  // with ModeKeep: see awaitRecovery
	standbyFailed bool                  // with ModeKeep: only drained endpoints are up, and a failover by hand drains one of them
	beforeTrouble func(*Candidate) bool // with ModeKeep: whether it served before the trouble began; nil: the last answer counts

	failedOverTo uint16
	lastRank     uint16 // the best one with lastOrder, or 0
	wasHeld      bool   // it had a hold before this decision, or has learned of one
	holdEnded    bool   // just now, because the standby has failed
	next         time.Time
}

// newFamily returns a family of a service, without endpoints yet.
func newFamily(v *rota.Service, prev *FamilyPick, d Decision) *family {
	f := &family{
		Decision: d, rules: rulesOf(d.Format), name: v.Name, safety: v.Safety, policy: v.Policy, disabled: v.Disabled, all: v.Endpoints, prev: prev, before: prev.Index(),
		candidates: make([]Candidate, 0, len(prev.Candidates)), endpoints: make([]*EndpointState, 0, len(prev.Candidates)),
		hasNames: len(v.ByName) > 0,
		shared:   v.Shared, removalDelay: v.RemovalDelay, byLoad: feature.LeastLoaded.In(d.Format) && v.IsBalanced() && v.PublishesElsewhere(),
	}
	f.noneWasUp = prev.Mode.Panic() && !slices.ContainsFunc(prev.Candidates, func(m Candidate) bool { return m.Health == rota.Up })
	if !feature.ManualFailback.In(d.Format) {
		f.policy.Failback, f.policy.ExpectUp = rota.FailbackAutomatic, 0
	}
	// A node that finds nothing up may have lost its own network, so alone it takes no family out of the answer.
	if d.Local && f.safety.OnAllDown != rota.OnAllDownAll && !prev.Mode.givesNoAddresses() {
		f.safety.OnAllDown = rota.OnAllDownKeep
	}
	if f.policy.ExpectUp > 0 {
		f.safety.FailOpenBelow, f.safety.MinPublished = 0, 1
	}
	if f.policy.Failback.TakesPerson() && !d.Failback && !d.OnlyHeld {
		f.failedOverTo, f.wasHeld = prev.FailedOverTo, prev.FailedOverTo != 0
	}
	return f
}

// findHold finds out, after all endpoints were added, at which priority the family waits for a failback.
func (f *family) findHold(t rota.Type) {
	f.followFailover()
	f.resumeHold(t)
	f.learnHold()
}

// assess finds out what the choice of both families needs.
func (f *family) assess() {
	f.fullShift = f.findFullShift()
	f.dropPending()
	f.dropUnexpected()
	f.assessPriorities()
	f.dropDisputed()
	f.endHoldOnReturn()
	f.keepDrainedStandby()
	f.replaced = f.replacedEndpoints()
}

// takenOut reports whether a person took out the candidate at a position.
func (f *family) takenOut(i int) bool { return f.endpoints[i].Override.TakesOut() }

// servesAsLast reports whether the candidate at a position is drained by a person and up, so that it serves if no other is up.
func (f *family) servesAsLast(i int) bool {
	return f.endpoints[i].ServesAsLast && f.candidates[i].Health == rota.Up
}

// stillWorks reports whether an endpoint only drains, and would serve if no other is up.
func (f *family) stillWorks() bool {
	for i := range f.candidates {
		if f.servesAsLast(i) {
			return true
		}
	}
	return f.draining > 0
}

// add adds an endpoint.
func (f *family) add(s *EndpointState) {
	m := Candidate{Address: s.Address, Weight: s.Endpoint.Weight, Priority: s.Priority}
	if s.Endpoint.Alias {
		m.Alias = s.Endpoint.Name
	}
	if s.order == lastOrder {
		f.lastRank = min(cmp.Or(f.lastRank, s.Priority), s.Priority)
	}
	if s.Weight < 100 {
		m.Asks = s.Weight
	}
	old := f.before.FindAt(len(f.candidates), m.Address)
	if f.prev.Mode == ModeWithdrawn { // an endpoint that was removed from the configuration and added again is new
		old = nil
	}
	s.fillHealth(&m, old)
	if old != nil {
		m.Left = old.Left
		if f.disabled {
			m.Asks = old.Asks
		}
	}
	if f.Failback && m.Health == rota.Up { // the person does not wait for min_hold
		m.Left = time.Time{}
	}
	if f.rules.growingDelay {
		f.noteFailure(&m, old, s)
	}
	f.noteConditions(&m, old, s)
	f.noteDispute(&m, old, s)
	if s.Trial {
		m.Cause = CauseTrial
	}
	switch {
	case s.Override.TakesOut():
		m.Step, m.Cause = StepEligible, CauseOf(s.Override)
	case s.Override != nil:
		m.Cause = CauseOf(s.Override)
		f.up++
	case m.Health == rota.Up:
		f.up++
	case m.Health == rota.Down:
		f.down++
	case m.Health == rota.Draining:
		m.Step, m.Cause = StepEligible, CauseAnnounced
		f.draining++
	default:
		f.unknown++
	}
	f.candidates = append(f.candidates, m)
	f.endpoints = append(f.endpoints, s)
}

// CauseOf returns the cause for the action of an override.
func CauseOf(o *rota.Override) Cause {
	switch o.Action {
	case rota.ActionDrain:
		return CauseDrained
	case rota.ActionMaintenance:
		return CauseMaintenance
	case rota.ActionForceUp:
		return CauseForcedUp
	}
	return CauseForcedDown
}

// countAgainstFallback counts the endpoints that prevent the fallback: those that are up, or if the family has no verdict at all, those that
// wait for one.
func (f *family) countAgainstFallback() int {
	if f.up+f.down == 0 {
		return f.unknown
	}
	return f.up + len(f.replaced)
}

// isDead reports whether every endpoint with known health is down. Those that only drain still work.
func (f *family) isDead() bool {
	return f.up == 0 && f.down > 0 && !f.stillWorks() && len(f.replaced) == 0
}

// run selects the endpoints of the family. againstFallback is the sum of countAgainstFallback for both families.
func (f *family) run(againstFallback int) FamilyPick {
	p := FamilyPick{Mode: f.decide(againstFallback), Since: f.Now}
	f.applyLoadShares()
	p.Candidates, p.FailedOverTo = f.candidates, f.failedOverTo
	if p.Mode == f.prev.Mode && !f.prev.Since.IsZero() {
		p.Since = f.prev.Since
	}
	for i := range p.Candidates {
		m := &p.Candidates[i]
		old := f.before.FindAt(i, m.Address)
		switch {
		case m.Serves():
			m.Left = time.Time{}
		case m.Cause == CauseAnnounced && f.endpoints[i].Endpoint.Conditions.Draining: // a pod that moves is no failure, so it has no hold
		case m.Cause == CauseDisputed && old != nil && old.Serves():
			m.Left, m.Fell, m.Flaps = f.Now, f.Now, f.countFlaps(m, f.Now, false)
		case (m.Cause == CauseDown || m.Cause == CauseAnnounced) && old != nil && old.Serves() && f.prev.Mode != ModeWarmup:
			f.noteRemoval(m)
		case m.Cause == CauseDown && old != nil && old.Cause == CausePriorityLost && f.rules.growingDelay: // its priority left a moment before it failed
			m.Left = m.Fell
		}
	}
	return p
}

// decide runs the steps, which note what they drop, and returns the mode.
func (f *family) decide(againstFallback int) Mode {
	if len(f.candidates) == 0 {
		return f.withdraw()
	}
	if f.standsBy {
		return f.standBy()
	}
	if len(f.replaced) > 0 {
		return f.serveReplaced()
	}
	if f.allBarred() {
		return f.modeWithoutStandby()
	}
	if f.up+f.down+f.unknown == 0 {
		mode := f.allTakenOut(againstFallback)
		if f.prev.hasNoAnswerYet() && mode.Panic() && mode != ModeNone && !anyHealthKnown(f.candidates) {
			return ModeWarmup
		}
		return mode
	}
	if f.isWarmingUp() {
		f.dropHeldInWarmUp()
		f.markUnproven()
		return ModeWarmup
	}
	f.mode = f.chooseMode(againstFallback)
	for _, step := range steps {
		if step.drop != nil {
			step.drop(f)
		}
	}
	f.noteFailoverInPanic()
	f.delayRemovals()
	return f.mode
}

// chooseMode returns the mode for the steps, and sets which priority serves if health decides it.
func (f *family) chooseMode(againstFallback int) Mode {
	if f.up+f.down == 0 {
		return ModeNormal // no endpoint has a verdict: all of the best priority serve
	}
	safety := f.safety
	// If none is down, there is no reason for a panic, even with fewer endpoints than min_published.
	f.choice, f.priorityKnown = f.healthyPriority()
	if f.priorityKnown = f.priorityKnown && (f.down == 0 || f.up >= safety.MinPublished); f.priorityKnown {
		if f.recovering = f.awaitRecovery(); f.recovering {
			f.priorityKnown = false
			return ModeKeep
		}
		f.noteFailover()
		return ModeNormal
	}
	switch {
	case safety.OnAllDown == rota.OnAllDownFallback && againstFallback == 0:
		return ModeFallback
	case safety.OnAllDown == rota.OnAllDownNone && f.up == 0, safety.OnAllDown == rota.OnAllDownFallback && f.emptied:
		return ModeNone
	case safety.OnAllDown == rota.OnAllDownNone:
		return ModeNormal
	}
	f.readmitDraining()
	if safety.OnAllDown == rota.OnAllDownAll {
		return ModeAll
	}
	if f.beforeTrouble = f.answerBeforeTrouble(); f.anyLastGood() {
		return ModeKeep
	}
	return ModeAll
}

// usesHealth reports whether health decides which endpoints serve.
func (m Mode) usesHealth() bool { return m == ModeNormal || m == ModeNone }

// eachKept calls visit for the candidates that no step has dropped yet.
func (f *family) eachKept(visit func(*Candidate)) {
	for i := range f.candidates {
		if f.candidates[i].Step == StepKept {
			visit(&f.candidates[i])
		}
	}
}

func (f *family) withdraw() Mode {
	if f.prev.Mode == ModeAbsent {
		return ModeAbsent
	}
	f.candidates = slices.Clone(f.prev.Candidates)
	for i := range f.candidates {
		f.candidates[i].Step, f.candidates[i].Cause = StepEligible, CauseRemoved
	}
	return ModeWithdrawn
}

// allTakenOut decides the answer if every endpoint was taken out by a person or announces draining. The draining ones continue to serve. The
// name gets no empty answer unless on_all_down is none.
func (f *family) allTakenOut(againstFallback int) Mode {
	switch f.safety.OnAllDown {
	case rota.OnAllDownNone:
		return ModeNone
	case rota.OnAllDownFallback:
		if f.prev.Mode == ModeFallback && againstFallback == 0 {
			return ModeFallback // the last answer
		}
	}
	// Endpoints that a person took out are used only if there are no others.
	candidate := func(i int) bool { return !f.isBarred(&f.candidates[i]) && (f.draining == 0 || !f.takenOut(i)) }
	kept := false
	for i := range f.candidates {
		if !candidate(i) {
			continue
		}
		if old := f.before.Find(f.candidates[i].Address); old != nil && old.Serves() {
			f.candidates[i].Step = StepKept
			kept = true
		}
	}
	if kept {
		return ModeKeep
	}
	for i := range f.candidates {
		if candidate(i) {
			f.candidates[i].Step = StepKept
		}
	}
	return ModeAll
}

// hasNoAnswerYet reports whether the family has given no answer yet.
func (p *FamilyPick) hasNoAnswerYet() bool {
	return p.Mode == ModeAbsent || p.Mode == ModeWarmup || p.Mode == ModeWithdrawn
}

// anyHealthKnown reports whether any endpoint has known health.
func anyHealthKnown(all []Candidate) bool {
	return slices.ContainsFunc(all, func(m Candidate) bool { return m.Health != rota.Unknown })
}

// isWarmingUp reports whether too few endpoints have a verdict for a first answer. It notes when to decide again.
func (f *family) isWarmingUp() bool {
	if f.policy.Failback.IsStrict() && f.failedOverTo != 0 { // another DNS would keep the barred addresses meanwhile
		return false
	}
	if !f.prev.hasNoAnswerYet() || f.unknown == 0 || f.policy.ExpectUp > 0 && f.up >= f.policy.ExpectUp {
		return false
	}
	if f.up+f.down+f.draining == 0 {
		return true
	}
	since := f.Now
	if f.prev.Mode == ModeWarmup {
		since = f.prev.Since
	}
	end := since.Add(grace(f.all, f.Format))
	if f.Now.Before(since) || !f.Now.Before(end) { // if the clock went back, do not wait longer
		return false
	}
	f.lookAgainAt(end)
	return true
}

// grace returns how long a service waits for the other verdicts if some endpoints have one: the longest time that a check may need to find an endpoint up.
// Before format 7 that took Rise successes; now it takes one, and two
// probes may be lost.
func grace(endpoints []rota.Endpoint, format int) time.Duration {
	longest := time.Duration(0)
	for _, e := range endpoints {
		for _, u := range e.Checks {
			if u.Observe {
				continue
			}
			t := u.Check.Timing
			rest := time.Duration(max(t.Fall, t.Rise)) * (t.Timeout + t.FastInterval)
			if feature.ShortWarmUp.In(format) {
				rest = min(rest, 3*(t.Timeout+rota.DefaultTiming().FastInterval))
			}
			longest = max(longest, t.Interval+rest)
		}
	}
	return longest
}

func (f *family) lookAgainAt(t time.Time) {
	if f.next.IsZero() || t.Before(f.next) {
		f.next = t
	}
}

// readmitDraining lets draining endpoints serve again if no endpoint is up: they still work, unlike those that are down.
func (f *family) readmitDraining() {
	if f.up > 0 {
		return
	}
	for i := range f.candidates {
		if m := &f.candidates[i]; m.Cause == CauseAnnounced && !f.isBarred(m) || f.servesAsLast(i) {
			m.Step = StepKept
			f.standbyFailed = f.standbyFailed || f.endpoints[i].Override.IsFailover()
		}
	}
}

// lastGood reports whether an endpoint belongs to the last good answer. Those that are known to be dead do not, if only draining ones are left;
// nor do those without a ready pod, if another one works; nor does a failed standby, if the main site works.
func (f *family) lastGood(m *Candidate) bool {
	switch {
	case f.beforeTrouble != nil:
		return f.beforeTrouble(m)
	case f.fullShift.failedWithoutClients(m):
		return false
	case (m.SiteLost || f.checkWorks) && f.up == 0, f.standbyFailed, f.unready[m.Address] && (f.up > 0 || f.stillWorks()):
		return false
	}
	old := f.before.Find(m.Address)
	return old != nil && old.Serves()
}

func (f *family) anyLastGood() bool {
	found := false
	f.eachKept(func(m *Candidate) { found = found || m.EffectiveHealth() == rota.Up || f.lastGood(m) })
	return found
}
