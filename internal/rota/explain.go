package rota

import (
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// Explanation says why a name has its answer, from the votes to the records, with the values that the decision used.
type Explanation struct {
	Service   Name                  `json:"service"`
	Type      Type                  `json:"type"` // A or AAAA
	Answer    []string              `json:"answer"`
	TTL       uint32                `json:"ttl"`
	Mode      Mode                  `json:"mode"`
	Since     time.Time             `json:"since,omitzero"` // of the mode
	Changed   time.Time             `json:"changed,omitzero"`
	Index     uint64                `json:"index"` // of the event that last changed the answer
	Epoch     uint64                `json:"epoch"`
	Summary   string                `json:"summary"`           // one sentence
	Frozen    *Freeze               `json:"frozen,omitempty"`  // the freeze that keeps the answer
	Disabled  time.Time             `json:"disabled,omitzero"` // when the service was disabled, which keeps the answer
	Endpoints []EndpointExplanation `json:"endpoints"`
	Steps     []StepExplanation     `json:"steps"`
}

// EndpointExplanation says why one endpoint is in the answer or not.
type EndpointExplanation struct {
	Address  netip.Addr         `json:"address"`
	Name     Name               `json:"name,omitempty"` // host name that has the address
	File     string             `json:"file,omitempty"` // file with targets that names the endpoint
	Node     string             `json:"node,omitempty"` // of Kubernetes
	Site     string             `json:"site,omitempty"`
	Priority uint16             `json:"priority,omitempty"`
	InAnswer bool               `json:"in_answer"`
	Health   Status             `json:"health"`
	Step     Step               `json:"step"`
	Cause    Cause              `json:"cause,omitempty"`
	Why      string             `json:"why"`
	Brief    string             `json:"brief,omitempty"` // Why, with checks and votes only where they matter
	Weight   uint32             `json:"weight"`          // as configured
	Share    uint8              `json:"share,omitempty"` // percent of it that counts now, 1 to 99; absent: all of it
	Override *Override          `json:"override,omitempty"`
	Checks   []CheckExplanation `json:"checks"`
}

// CheckExplanation is one check of an endpoint with its verdict.
type CheckExplanation struct {
	Check   string   `json:"check"`
	Target  TargetID `json:"target"`
	Asks    string   `json:"asks"` // what is asked of which address, for people
	Observe bool     `json:"observe,omitempty"`
	Trial   bool     `json:"trial,omitempty"` // no endpoint has passed it yet, so down does not count
	Verdict Verdict  `json:"verdict"`
}

// StepExplanation is one step of the selection: which endpoints it kept and which it dropped.
type StepExplanation struct {
	Step    Step         `json:"step"`
	Kept    []netip.Addr `json:"kept"`
	Dropped []Dropped    `json:"dropped,omitempty"`
	Note    string       `json:"note,omitempty"`
}

// Dropped is an endpoint that a step dropped, and why.
type Dropped struct {
	Address netip.Addr `json:"address"`
	Why     string     `json:"why"`
}

// explainedService is a service with everything that its answer was decided by.
type explainedService struct {
	*indexedService
	selection *Selection
	state     *State
	place     *Place // of selection; nil: it is for all clients
}

// explained returns a service for explanations, or nil if there is none.
func (s *State) explained(n Name) *explainedService {
	v := s.Service(n)
	if v == nil {
		return nil
	}
	return &explainedService{indexedService: v.indexed(), selection: s.Selection(n), state: s}
}

// Explain explains the answer for type A or AAAA of a service, or of a name of registered hosts. It returns false if there is neither.
func (s *State) Explain(n Name, t Type) (Explanation, bool) {
	v := s.explained(n)
	if v == nil || v.selection == nil || t != TypeA && t != TypeAAAA {
		c := s.Hosts().Claim(Key{n, t})
		if c == nil {
			return Explanation{}, false
		}
		return Explanation{
			Service: n, Type: t, Answer: c.Set.Data, TTL: c.Set.TTL, Mode: ModeNormal, Changed: c.At, Index: s.Index(), Epoch: s.Lead().Term, Summary: c.why(),
		}, true
	}
	var unpublishable []Candidate
	if t == TypeAAAA { // only IPv6 addresses have zone ids
		unpublishable = v.selection.Unpublishable
	}
	return v.explain(t, unpublishable), true
}

// explain explains one family. others are endpoints that its selection does not have.
func (v *explainedService) explain(t Type, others []Candidate) Explanation {
	n, p := v.Name, v.selection.answered(t)
	if v.publishesElsewhere() {
		p = limitedPick(n, p)
	}
	x := Explanation{
		Service: n, Type: t, TTL: v.TTL, Mode: p.Mode, Since: p.Since, Changed: v.selection.At, Index: v.selection.Index, Epoch: v.state.Lead().Term,
		Answer: p.servingTexts(), Summary: v.fullSummary(p), Frozen: v.state.Frozen(), Disabled: v.selection.DisabledSince,
	}
	members := slices.Concat(p.Candidates, others)
	for _, m := range members {
		x.Endpoints = append(x.Endpoints, v.explainCandidate(m))
	}
	x.Steps = v.explainSteps(p, members)
	return x
}

// Summary returns Explanation.Summary without the cost of Explain.
func (s *State) Summary(n Name, t Type) (string, bool) {
	v := s.explained(n)
	if v == nil || v.selection == nil || t != TypeA && t != TypeAAAA {
		c := s.Hosts().Claim(Key{n, t})
		if c == nil {
			return "", false
		}
		return c.why(), true
	}
	return v.fullSummary(v.selection.answered(t)), true
}

// Why returns EndpointExplanation.Why without the cost of Explain, or "" if the service has no such endpoint.
func (s *State) Why(e EndpointID) string {
	v := s.explained(e.Service)
	if v == nil || v.selection == nil {
		return ""
	}
	m := v.selection.Candidate(e.Address)
	if t := addressType(e.Address); m != nil && e.Address.Zone() == "" && v.selection.Family(t).Mode == ModeWarmup {
		m = v.selection.answered(t).candidate(e.Address)
	}
	if m == nil {
		return ""
	}
	return v.fullReason(*m)
}

func (v *explainedService) explainCandidate(m Candidate) EndpointExplanation {
	x := EndpointExplanation{
		Address: m.Address, InAnswer: m.Serves(), Health: m.Health, Step: m.Step, Cause: m.Cause, Why: v.fullReason(m), Weight: m.Weight, Share: m.Share,
		Override: v.state.Override(EndpointID{v.Name, m.Address}),
	}
	x.Brief = v.briefReason(m, x.Why)
	if e := v.endpoints.find(m.Address); e != nil {
		x.Name, x.File, x.Node, x.Site, x.Priority = e.Name, e.Labels[FileLabel], e.Labels[NodeLabel], e.Site, e.Priority
		for _, u := range e.Checks {
			t := e.Target(u)
			x.Checks = append(x.Checks, CheckExplanation{
				Check: u.Check.Name, Target: t.ID, Asks: asks(t), Observe: u.Observe, Verdict: v.state.Verdict(t.ID), Trial: !u.Observe && v.state.Health().OnTrial(v.Name, u.Check),
			})
		}
	}
	return x
}

// fullSummary adds to summary how many endpoints take turns, which checks are on trial, and whether a freeze or a disabled service keeps the
// answer.
func (v *explainedService) fullSummary(p *FamilyPick) string {
	text := v.summary(p) + v.describeLimits(p) + v.describeBalance() + v.describeTrials()
	if sel := v.selection; sel != nil && !sel.DisabledSince.IsZero() {
		text = fmt.Sprintf("disabled since %s: neither verdicts nor time change the answer; %s", sel.DisabledSince.UTC().Format(time.DateTime+"Z"), text)
	}
	if v.state.Frozen() != nil {
		return v.state.Frozen().String() + "; " + text
	}
	return text
}

// describeTrials lists the checks of a service that are on trial.
func (v *explainedService) describeTrials() string {
	var names []string
	for _, e := range v.Endpoints {
		for _, u := range e.Checks {
			if !u.Observe && !slices.Contains(names, u.Check.Name) && v.state.Health().OnTrial(v.Name, u.Check) {
				names = append(names, u.Check.Name)
			}
		}
		if len(v.state.Health().Trials(v.Name)) == len(names) {
			break
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "; on trial, as no endpoint has passed it yet: " + strings.Join(names, ", ")
}

// fullReason adds to describeCandidate the newer health that a freeze or a disabled service ignores.
func (v *explainedService) fullReason(m Candidate) string {
	switch e := v.endpoints.find(m.Address); {
	case e == nil:
	case v.state.Frozen() != nil:
		return v.describeCandidate(m) + v.ignoredHealth(e, m, "; it is %v now, which does not count during the freeze")
	case v.Disabled:
		return v.describeCandidate(m) + v.ignoredHealth(e, m, "; it is %v now, which does not count while the service is disabled")
	}
	return v.describeCandidate(m)
}

// ignoredHealth describes the health of an endpoint now, if it differs from the one that counts.
func (v *explainedService) ignoredHealth(e *Endpoint, m Candidate, format string) string {
	now, onTrial, ok := v.state.DecidingVerdict(v.Name, e)
	if !ok || onTrial || now.Status == Unknown || now.Status == m.Health {
		return ""
	}
	return fmt.Sprintf(format, now.Status)
}

// asks says what is asked of which address, for people.
func asks(t Target) string { return strings.Replace(t.Check.Describe(), "{}", urlHost(t.Address), 1) }

// urlHost writes an address as the host of a URL.
func urlHost(a netip.Addr) string {
	if a.Is6() {
		return "[" + a.String() + "]"
	}
	return a.String()
}

func (v *Service) endpoint(a netip.Addr) *Endpoint {
	return v.indexed().endpoints.find(a)
}

func (v *explainedService) explainSteps(p *FamilyPick, in []Candidate) []StepExplanation {
	var out []StepExplanation
	for step := range Steps() {
		x := StepExplanation{Step: step, Kept: []netip.Addr{}}
		rest := in[:0:0]
		for _, m := range in {
			if m.Step == step {
				x.Dropped = append(x.Dropped, Dropped{m.Address, v.describeCandidate(m)})
				continue
			}
			rest = append(rest, m)
			x.Kept = append(x.Kept, m.Address)
		}
		in = rest
		if note := stepNotes[step]; note != nil {
			x.Note = note(v, p)
		}
		out = append(out, x)
	}
	return out
}

// panicNote says why health is ignored, or returns "".
func (v *explainedService) panicNote(p *FamilyPick) string {
	if !p.Mode.Panic() {
		return ""
	}
	return v.summary(p)
}

// summary says in one sentence why the family has its answer.
func (v *explainedService) summary(p *FamilyPick) string {
	c := p.count()
	up, down, draining, waiting := c.Up, c.Down, c.Draining, c.Unknown
	count := fmt.Sprintf("%d of %d up", up, up+down)
	if waiting > 0 {
		count += fmt.Sprintf(", %d without a verdict yet", waiting)
	}
	out := "every endpoint is taken out by hand"
	if draining > 0 {
		count += fmt.Sprintf(", %d draining", draining)
		if out = "every endpoint is draining"; draining < len(p.Candidates) {
			out += " or is taken out by hand"
		}
	}
	if p.ServesReplaced() {
		return count + "; the addresses that were removed from the configuration stay in the answer until an endpoint is up, or `rota force up` says so"
	}
	if up+down > 0 && v.selection.basis(v.Service, p, v.state.Format()) == BasisNeverUp {
		return fmt.Sprintf("PANIC: %s, and none was ever up: is the check right? Other name servers keep their records", count)
	}
	if lost := v.lostFamily(p); lost != "" && p.Mode == ModeFallback {
		return fmt.Sprintf("%s; no %s endpoint is up and families is together, so the fallback %s answers", count, lost, v.Safety.Fallback.Short())
	} else if lost != "" {
		return fmt.Sprintf("%s, so the name has no %s address while the other family serves", count, lost)
	}
	switch p.Mode {
	case ModeAbsent:
		if names := v.state.Resolved().Unresolved(v.Service); len(names) > 0 {
			return "no endpoint of this family can be published; no address is known yet of " + shortNames(names)
		}
		return "no endpoint of this family can be published"
	case ModeWarmup:
		return "warming up: not every endpoint has a verdict yet; rota's own name server answers with the best priority, other name servers keep their records"
	case ModeWithdrawn:
		if len(v.ByName) > 0 {
			return "no address of this family is configured, or known of the host names, any more"
		}
		return "the last endpoint of this family was removed from the configuration"
	case ModeKeep:
		if up+down == 0 {
			return "PANIC: " + out + "; the last good answer is kept"
		}
		if up >= v.Safety.MinPublished && float64(up) >= v.Safety.FailOpenBelow*float64(up+down) && up > 0 {
			return fmt.Sprintf("PANIC: %s; the last good answer is kept until the others were probed again", count)
		}
		if up == 0 && v.state.Format() >= 7 {
			return fmt.Sprintf("PANIC: %s; health is ignored and the last good answer, from before the failures began, is kept", count)
		}
		return fmt.Sprintf("PANIC: %s, %s; health is ignored and the last good answer is kept", count, floor(v.Safety)) + v.panicAdvice(p)
	case ModeAll:
		if up+down == 0 {
			if draining > 0 {
				return "PANIC: " + out + " and no draining one was in the last good answer; all draining ones are in the answer"
			}
			return "PANIC: " + out + " and there is no last good answer; all are in the answer"
		}
		return fmt.Sprintf("PANIC: %s, %s; health is ignored and every endpoint is in the answer", count, floor(v.Safety)) + v.panicAdvice(p)
	case ModeFallback:
		return fmt.Sprintf("PANIC: no endpoint is up; the fallback %s answers", v.Safety.Fallback.Short())
	case ModeNone:
		if v.Safety.OnAllDown == OnAllDownFallback {
			return fmt.Sprintf("PANIC: %s, so this address family has no address while the other one serves; the fallback %s answers if neither does", count, v.Safety.Fallback.Short())
		}
		return "PANIC: no endpoint may serve and on_all_down is none; the answer is empty"
	}
	if n := v.Policy.ExpectUp; n > 0 {
		count += fmt.Sprintf(", %d expected", n)
	}
	if sites := v.LostSites(p); len(sites) > 0 {
		count += "; down, and not counted for fail_open_below: site " + strings.Join(sites, ", ")
	}
	if p.FailedOverTo != 0 {
		count += v.describeFailover(p)
	}
	return count
}

// lostFamily is Selection.LostFamily if that is the reason for the mode of p.
func (v *explainedService) lostFamily(p *FamilyPick) string {
	if p.Mode != ModeNone && p.Mode != ModeFallback {
		return ""
	}
	if sel := v.selection; sel != nil {
		return sel.LostFamily()
	}
	return ""
}

// floor names the limits below which health is ignored.
func floor(s Safety) string {
	if s.MinPublished > 1 {
		return fmt.Sprintf("below %.0f %% or %d endpoints", s.FailOpenBelow*100, s.MinPublished)
	}
	return fmt.Sprintf("below %.0f %%", s.FailOpenBelow*100)
}

// describeCandidate says in one sentence why an endpoint is in the answer or not, and how much of its weight counts.
func (v *explainedService) describeCandidate(m Candidate) string {
	text := sentences[m.Cause](v, m)
	if !m.Until.IsZero() {
		return text + "; it stays until " + m.Until.Format(time.TimeOnly+"Z") + ", while clients have it in their caches"
	}
	if m.Share == 0 || !m.Serves() {
		return text
	}
	var whys []string
	if m.Asks != 0 {
		whys = append(whys, fmt.Sprintf("it asks for %d %%", m.Asks))
	}
	if !m.Back.IsZero() {
		whys = append(whys, fmt.Sprintf("slow start until %s", m.Back.Add(v.Policy.SlowStart/10*9).UTC().Format(time.TimeOnly+"Z")))
	}
	if x, _ := v.state.Balance(v.Name).share(m.Address); x.percent() < 100 {
		whys = append(whys, "set at a load of "+v.gauge().show(x.Load))
	}
	return fmt.Sprintf("%s; %d %% of its weight counts (%s)", text, m.Share, strings.Join(whys, ", "))
}

// evidence names the first check whose verdict is the health of the endpoint, with its votes.
func (v *explainedService) evidence(m Candidate, word string) string {
	if reason := v.overruled(m); reason != "" {
		return m.Health.String() + ": " + reason
	}
	full, _ := v.describeVotes(m)
	return word + full
}

// describeVotes returns the text that follows the health of an endpoint. The brief form names the check only if there are several, and the votes
// only if they differ.
func (v *explainedService) describeVotes(m Candidate) (full, brief string) {
	for check, verdict := range v.requiredVerdicts(m.Address) {
		if verdict.Status != m.Health || m.Health == Unknown {
			continue
		}
		c := v.state.Catalog().Count(verdict.Target, verdict.Votes)
		agree, all := c.Agreeing(c.Votes, verdict.Status), c.Voices
		if reasons := agreeing(verdict); reasons != "" {
			brief = ": " + reasons
		}
		full = fmt.Sprintf(" by %d of %d (%s%s)", agree, all, check.Name, brief)
		if m.Health != Up && len(v.endpoints.find(m.Address).Checks) > 1 {
			brief = ": check " + check.Name + brief
		}
		if agree < all {
			brief += fmt.Sprintf(" (%d of %d votes)", agree, all)
		}
		break
	}
	return full, brief
}

// briefReason shortens the result of fullReason. Checks without a name get the address into their URL.
func (v *explainedService) briefReason(m Candidate, reason string) string {
	full, brief := v.describeVotes(m)
	reason = strings.Replace(reason, full, brief, 1)
	if e := v.endpoints.find(m.Address); e != nil {
		reason = strings.ReplaceAll(reason, "://{}", "://"+urlHost(e.probed()))
	}
	return reason
}

// overruled returns the condition that has decided the health of an endpoint, or "".
func (v *indexedService) overruled(m Candidate) string {
	if e := v.endpoints.find(m.Address); e != nil {
		if health, reason := e.Conditions.overrule(m.Health); health == m.Health {
			return reason
		}
	}
	return ""
}

// requiredVerdicts yields the required checks of an endpoint with their verdicts.
func (v *explainedService) requiredVerdicts(a netip.Addr) iter.Seq2[*Check, Verdict] {
	return func(yield func(*Check, Verdict) bool) {
		i := v.endpoints.position(a)
		if i < 0 {
			return
		}
		ids := v.state.Catalog().RequiredOfEndpoint(v.Name, i, a)
		for _, u := range v.Endpoints[i].Checks {
			if u.Observe {
				continue
			}
			if !yield(u.Check, v.state.Health().verdictInForce(ids[0])) {
				return
			}
			ids = ids[1:]
		}
	}
}

func voters(votes []Vote) []Vantage {
	out := make([]Vantage, len(votes))
	for i, v := range votes {
		out[i] = Vantage{Name: v.Vantage, Site: v.Site}
	}
	return out
}

// agreeing lists the reasons of the votes for a verdict of down or draining, each once.
func agreeing(v Verdict) string {
	if v.Status != Down && v.Status != Draining {
		return ""
	}
	var reasons []string
	for _, vote := range v.Votes {
		if (vote.Status == v.Status || vote.Status == Draining) && vote.Reason != "" && !slices.Contains(reasons, vote.Reason) {
			reasons = append(reasons, vote.Reason)
		}
	}
	return strings.Join(reasons, "; ")
}

// describeTrial names the check that says down and is on trial.
func (v *explainedService) describeTrial(m Candidate) string {
	for check, verdict := range v.requiredVerdicts(m.Address) {
		if verdict.Status == Down && v.state.Health().OnTrial(v.Name, check) {
			return fmt.Sprintf("; %s says down, but is on trial: no endpoint has passed this check yet", check.Name)
		}
	}
	return ""
}

// describeMissing names the check without a verdict.
func (v *explainedService) describeMissing(m Candidate) string {
	for check, verdict := range v.requiredVerdicts(m.Address) {
		if verdict.Status == Unknown {
			return " (" + check.Name + ")"
		}
	}
	return ""
}

// describeChanges says for each endpoint that differs between two picks why it was added or removed. v may be nil.
func (v *explainedService) describeChanges(p, q *FamilyPick) []string {
	if v == nil {
		return []string{"the service is no longer configured"}
	}
	var out []string
	if q.Mode != p.Mode && (q.Mode.Panic() || p.Mode.Panic()) {
		out = append(out, v.summary(q))
	}
	fell := func(old, m *Candidate) bool { // it failed and stays because of a panic
		return q.Mode.Panic() && !p.Mode.Panic() && m.effectiveHealth() == Down && old.effectiveHealth() != Down
	}
	before, after := p.index(), q.index()
	for _, m := range q.Candidates {
		old := before.find(m.Address)
		if old == nil {
			old = &Candidate{Step: StepEligible}
		}
		if old.Serves() != m.Serves() || (old.Step == StepKept) != (m.Step == StepKept) || fell(old, &m) {
			out = append(out, m.Address.String()+" "+v.describeCandidate(m))
		}
	}
	for _, m := range p.Candidates {
		if m.Serves() && after.find(m.Address) == nil {
			out = append(out, m.Address.String()+" "+v.whyAbsent())
		}
	}
	return out
}

// whyAbsent says why an address is no endpoint of a service any more.
func (v *explainedService) whyAbsent() string {
	if source := v.state.Catalog().SourceOf(v.Name); source != "" {
		return "no longer named by " + source
	}
	if len(v.ByName) > 0 {
		return "no longer configured, or no longer an address of the host names"
	}
	return "no longer configured"
}

// shortNames lists some names.
func shortNames(names []Name) string {
	const most = 3
	var out []string
	for _, n := range names[:min(len(names), most)] {
		out = append(out, n.Short())
	}
	if more := len(names) - most; more > 0 {
		out = append(out, fmt.Sprintf("%d more", more))
	}
	return strings.Join(out, ", ")
}
