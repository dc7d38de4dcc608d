package explain

import (
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Explanation says why a name has its answer, from the votes to the records, with the values that the decision used.
type Explanation struct {
	Service   rota.Name             `json:"service"`
	Type      rota.Type             `json:"type"` // A or AAAA
	Answer    []string              `json:"answer"`
	TTL       uint32                `json:"ttl"`
	Mode      selection.Mode        `json:"mode"`
	Since     time.Time             `json:"since,omitzero"` // of the mode
	Changed   time.Time             `json:"changed,omitzero"`
	Index     uint64                `json:"index"` // of the event that last changed the answer
	Epoch     uint64                `json:"epoch"`
	Summary   string                `json:"summary"`           // one sentence
	Frozen    *rota.Freeze          `json:"frozen,omitempty"`  // the freeze that keeps the answer
	Disabled  time.Time             `json:"disabled,omitzero"` // when the service was disabled, which keeps the answer
	Endpoints []EndpointExplanation `json:"endpoints"`
	Steps     []StepExplanation     `json:"steps"`
}

// EndpointExplanation says why one endpoint is in the answer or not.
type EndpointExplanation struct {
	Address  netip.Addr         `json:"address"`
	Name     rota.Name          `json:"name,omitempty"` // host name that has the address
	File     string             `json:"file,omitempty"` // file with targets that names the endpoint
	Node     string             `json:"node,omitempty"` // of Kubernetes
	Site     string             `json:"site,omitempty"`
	Priority uint16             `json:"priority,omitempty"`
	InAnswer bool               `json:"in_answer"`
	Health   rota.Status        `json:"health"`
	Step     selection.Step     `json:"step"`
	Cause    selection.Cause    `json:"cause,omitempty"`
	Why      string             `json:"why"`
	Brief    string             `json:"brief,omitempty"` // Why, with checks and votes only where they matter
	Weight   uint32             `json:"weight"`          // as configured
	Share    uint8              `json:"share,omitempty"` // percent of it that counts now, 1 to 99; absent: all of it
	Override *rota.Override     `json:"override,omitempty"`
	Checks   []CheckExplanation `json:"checks"`

	Placeholder bool `json:"placeholder,omitempty" doc:"The address is only an id. The endpoint is an alias whose name is not looked up."`
}

// AddressText is rota.Endpoint.AddressText.
func (x *EndpointExplanation) AddressText() string {
	if x.Placeholder {
		return x.Name.Short()
	}
	return x.Address.String()
}

// CheckExplanation is one check of an endpoint with its verdict.
type CheckExplanation struct {
	Check   string        `json:"check"`
	Target  rota.TargetID `json:"target"`
	Asks    string        `json:"asks"` // what is asked of which address, for people
	Observe bool          `json:"observe,omitempty"`
	Trial   bool          `json:"trial,omitempty"` // no endpoint has passed it yet, so down does not count
	Verdict rota.Verdict  `json:"verdict"`

	Variant int `json:"variant,omitempty" doc:"Numbers the targets of this reply that differ only in a hidden secret."`
}

// StepExplanation is one step of the selection: which endpoints it kept and which it dropped.
type StepExplanation struct {
	Step    selection.Step `json:"step"`
	Kept    []netip.Addr   `json:"kept"`
	Dropped []Dropped      `json:"dropped,omitempty"`
	Note    string         `json:"note,omitempty"`
}

// Dropped is an endpoint that a step dropped, and why.
type Dropped struct {
	Address netip.Addr `json:"address"`
	Why     string     `json:"why"`
}

// explainedService is a service with everything that its answer was decided by.
type explainedService struct {
	*rota.IndexedService
	selection *selection.Selection
	state     *state.State
	place     *rota.Place // of selection; nil: it is for all clients
	latest    LatestVotes
}

// LatestVotes returns the votes whose reasons explain a verdict. A verdict keeps the reasons from the beginning of a
// failure, because a new reason is no event. With nil, those reasons are shown.
type LatestVotes func(rota.Verdict) []rota.Vote

// explained returns a service for explanations, or nil if there is none.
func explained(s *state.State, n rota.Name) *explainedService {
	v := s.Service(n)
	if v == nil {
		return nil
	}
	return &explainedService{IndexedService: v.Indexed(), selection: s.Selection(n), state: s}
}

// Answer explains the answer for type A or AAAA of a service, or of a name of registered hosts. It returns false if there is neither.
func Answer(s *state.State, n rota.Name, t rota.Type) (Explanation, bool) {
	return LatestVotes(nil).Answer(s, n, t)
}

// Answer is the function Answer with the latest reasons.
func (latest LatestVotes) Answer(s *state.State, n rota.Name, t rota.Type) (Explanation, bool) {
	v := explained(s, n)
	if v == nil || v.selection == nil || t != rota.TypeA && t != rota.TypeAAAA {
		c := s.Hosts().Claim(rota.Key{Name: n, Type: t})
		if c == nil {
			return Explanation{}, false
		}
		return Explanation{
			Service: n, Type: t, Answer: c.Set.Data, TTL: c.Set.TTL, Mode: selection.ModeNormal, Changed: c.At, Index: s.Index(), Epoch: s.Lead().Term, Summary: describeClaim(c),
		}, true
	}
	v.latest = latest
	var unpublishable []selection.Candidate
	if t == rota.TypeAAAA { // only IPv6 addresses have zone ids
		unpublishable = v.selection.Unpublishable
	}
	return v.explain(t, unpublishable), true
}

// explain explains one family. others are endpoints that its selection does not have.
func (v *explainedService) explain(t rota.Type, others []selection.Candidate) Explanation {
	n, p := v.Name, v.selection.Answered(t)
	if v.PublishesElsewhere() {
		p = selection.LimitedPick(n, p)
	}
	x := Explanation{
		Service: n, Type: t, TTL: v.TTL, Mode: p.Mode, Since: p.Since, Changed: v.selection.At, Index: v.selection.Index, Epoch: v.state.Lead().Term,
		Answer: p.ServingTexts(), Summary: v.fullSummary(p), Frozen: v.state.Frozen(), Disabled: v.selection.DisabledSince,
	}
	members := slices.Concat(p.Candidates, others)
	for _, m := range members {
		x.Endpoints = append(x.Endpoints, v.explainCandidate(m))
	}
	x.Steps = v.explainSteps(p, members)
	return x
}

// Summary returns Explanation.Summary without the cost of Explain.
func Summary(s *state.State, n rota.Name, t rota.Type) (string, bool) {
	v := explained(s, n)
	if v == nil || v.selection == nil || t != rota.TypeA && t != rota.TypeAAAA {
		c := s.Hosts().Claim(rota.Key{Name: n, Type: t})
		if c == nil {
			return "", false
		}
		return describeClaim(c), true
	}
	return v.fullSummary(v.selection.Answered(t)), true
}

// Why returns EndpointExplanation.Why without the cost of Explain, or "" if the service has no such endpoint.
func Why(s *state.State, e rota.EndpointID) string {
	v := explained(s, e.Service)
	if v == nil || v.selection == nil {
		return ""
	}
	m := v.selection.Candidate(e.Address)
	if t := rota.AddressType(e.Address); m != nil && e.Address.Zone() == "" && v.selection.Family(t).Mode == selection.ModeWarmup {
		m = v.selection.Answered(t).Candidate(e.Address)
	}
	if m == nil {
		return ""
	}
	return v.fullReason(*m)
}

func (v *explainedService) explainCandidate(m selection.Candidate) EndpointExplanation {
	x := EndpointExplanation{
		Address: m.Address, InAnswer: m.Serves(), Health: m.Health, Step: m.Step, Cause: m.Cause, Why: v.fullReason(m), Weight: m.Weight, Share: m.Share,
		Override: v.state.Override(rota.EndpointID{Service: v.Name, Address: m.Address}),
	}
	x.Brief = v.briefReason(m, x.Why)
	if e := v.ByAddress.Find(m.Address); e != nil {
		if v.HasFlattened() { // the selection has multiplied and divided it
			x.Weight = e.Weight
		}
		x.Placeholder = e.OnlyMonitored()
		x.Name, x.File, x.Node, x.Site, x.Priority = e.Name, e.Labels[rota.FileLabel], e.Labels[rota.NodeLabel], e.Site, e.Priority
		for _, u := range e.Checks {
			t := e.Target(u)
			isOnTrial := !u.Observe && v.state.Health().OnTrial(v.Name, u.Check)
			x.Checks = append(x.Checks, CheckExplanation{
				Check: u.Check.ShownName(), Target: t.ID, Asks: asks(u, t),
				Observe: u.Observe, Verdict: v.state.Verdict(t.ID), Trial: isOnTrial,
			})
		}
	}
	return x
}

// fullSummary adds to summary how many endpoints take turns, which checks are on trial, and whether a freeze or a disabled service keeps the
// answer.
func (v *explainedService) fullSummary(p *selection.FamilyPick) string {
	text := v.summary(p) + describeLimits(v.IndexedService.Service, p) + v.describeBalance() + v.describeShift() + v.describeTrials()
	if sel := v.selection; sel != nil && !sel.DisabledSince.IsZero() {
		text = fmt.Sprintf("disabled since %s: the answer does not change automatically; %s", sel.DisabledSince.UTC().Format(time.DateTime+"Z"), text)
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
			if !u.Observe && !slices.Contains(names, u.Check.ShownName()) && v.state.Health().OnTrial(v.Name, u.Check) {
				names = append(names, u.Check.ShownName())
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

// fullReason adds to describeCandidate the newer health that a freeze, a disabled service or a node without a leader ignores.
func (v *explainedService) fullReason(m selection.Candidate) string {
	switch e := v.ByAddress.Find(m.Address); {
	case e == nil:
	case v.state.Frozen() != nil:
		return v.describeCandidate(m) + v.ignoredHealth(e, m, "; it is %v now, which does not count during the freeze")
	case v.Disabled:
		return v.describeCandidate(m) + v.ignoredHealth(e, m, "; it is %v now, which does not count while the service is disabled")
	case v.state.DecidesAlone():
		return v.describeCandidate(m) + v.ignoredHealth(e, m, "; this node alone finds it %v, which does not change the answer")
	}
	return v.describeCandidate(m)
}

// ignoredHealth describes the health of an endpoint now, if it differs from the one that counts.
func (v *explainedService) ignoredHealth(e *rota.Endpoint, m selection.Candidate, format string) string {
	if now := v.state.PresentHealth(v.Name, e, m.Health); now != m.Health {
		return fmt.Sprintf(format, now)
	}
	return ""
}

// asks says what is asked of which address, for people.
func asks(u rota.Use, t rota.Target) string {
	if u.Unresolved() {
		return strings.Replace(t.Check.Shown().Describe(), "{}", u.MonitorName.Short(), 1)
	}
	return strings.Replace(t.Check.Shown().Describe(), "{}", urlHost(t.Address), 1)
}

// checkName returns the name of a check, with its monitor.
func checkName(u rota.Use) string {
	host := u.MonitorName.Short()
	switch {
	case !u.HasMonitor():
		return u.Check.ShownName()
	case u.MonitorName == "":
		host = urlHost(u.Monitor)
	}
	if strings.Contains(u.Check.ShownName(), "://{}") {
		return strings.Replace(u.Check.ShownName(), "{}", host, 1)
	}
	return u.Check.ShownName() + " at " + host
}

// urlHost writes an address as the host of a URL.
func urlHost(a netip.Addr) string {
	if a.Is6() {
		return "[" + a.String() + "]"
	}
	return a.String()
}

func (v *explainedService) explainSteps(p *selection.FamilyPick, in []selection.Candidate) []StepExplanation {
	var out []StepExplanation
	for step := range selection.Steps() {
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
func (v *explainedService) panicNote(p *selection.FamilyPick) string {
	if !p.Mode.Panic() {
		return ""
	}
	return v.summary(p)
}

// upForThisNode counts the endpoints that are up by the verdicts of a node that decides alone. Its selection may have the committed ones.
func (v *explainedService) upForThisNode(p *selection.FamilyPick) int {
	own := *p
	if v.state.IsLocal() && v.state.Frozen() == nil && !v.Disabled {
		own.Candidates = slices.Clone(p.Candidates)
		for i, m := range own.Candidates {
			if e := v.ByAddress.Find(m.Address); e != nil && m.Health == rota.Up {
				own.Candidates[i].Health = v.state.PresentHealth(v.Name, e, m.Health)
			}
		}
	}
	return own.Count().Up
}

// summary says in one sentence why the family has its answer.
func (v *explainedService) summary(p *selection.FamilyPick) string {
	c := p.Count()
	up, down, draining, waiting := c.Up, c.Down, c.Draining, c.Unknown
	count := fmt.Sprintf("%d of %d up", up, up+down)
	if own := v.upForThisNode(p); own != up {
		count = fmt.Sprintf("this node finds %d of %d up, but keeps the verdicts of the last leader", own, up+down)
	}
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
		return count + "; the addresses that were removed from the configuration stay in the answer until an endpoint is up or you run `rota force up`"
	}
	if up+down > 0 && v.selection.Basis(v.Service, p) == selection.BasisNeverUp {
		return fmt.Sprintf("PANIC: %s, and none was ever up: is the check correct? Other name servers keep their records", count)
	}
	if lost := v.lostFamily(p); lost != "" && p.Mode == selection.ModeFallback {
		return fmt.Sprintf("%s; no %s endpoint is up and families is together, so the fallback %s answers", count, lost, v.Safety.Fallback.Short())
	} else if lost != "" {
		return fmt.Sprintf("%s, so the name has no %s address while the other family serves", count, lost)
	}
	switch p.Mode {
	case selection.ModeAbsent:
		if names := v.state.Resolved().Unresolved(v.Service); len(names) > 0 {
			return "no endpoint of this family can be published; no address is known yet for " + shortNames(names)
		}
		return "no endpoint of this family can be published"
	case selection.ModeWarmup:
		return "warming up: not every endpoint has a verdict yet; rota's own name server answers with the best priority, other name servers keep their records"
	case selection.ModeWithdrawn:
		if len(v.ByName) > 0 {
			return "neither the configuration nor its host names provide an address of this family any more"
		}
		return "the last endpoint of this family was removed from the configuration"
	case selection.ModeKeep:
		if up+down == 0 {
			return "PANIC: " + out + "; the last good answer is kept"
		}
		if p.HasOnlySurvivors() {
			return fmt.Sprintf("PANIC: %s; clients get only the endpoints that are up, because others accept no connection", count)
		}
		if up >= v.Safety.MinPublished && float64(up) >= v.Safety.FailOpenBelow*float64(up+down) && up > 0 {
			return fmt.Sprintf("PANIC: %s; the last good answer is kept until the other endpoints have been probed again", count)
		}
		if up == 0 {
			return fmt.Sprintf("PANIC: %s; health is ignored and the last good answer, from before the failures began, is kept", count)
		}
		return fmt.Sprintf("PANIC: %s, %s; health is ignored and the last good answer is kept", count, floor(v.Safety)) + panicAdvice(v.IndexedService.Service, p)
	case selection.ModeAll:
		if up+down == 0 {
			if draining > 0 {
				return "PANIC: " + out + " and no draining endpoint was in the last good answer; all draining endpoints are in the answer"
			}
			return "PANIC: " + out + " and there is no last good answer; all are in the answer"
		}
		return fmt.Sprintf("PANIC: %s, %s; health is ignored and every endpoint is in the answer", count, floor(v.Safety)) + panicAdvice(v.IndexedService.Service, p)
	case selection.ModeFallback:
		return fmt.Sprintf("PANIC: no endpoint is up; the fallback %s answers", v.Safety.Fallback.Short())
	case selection.ModeNone:
		if v.Safety.OnAllDown == rota.OnAllDownFallback {
			return fmt.Sprintf("PANIC: %s, so this address family has no address while the other family serves; the fallback %s is used if neither family can serve", count, v.Safety.Fallback.Short())
		}
		return "PANIC: no endpoint may serve and on_all_down is none; the answer is empty"
	}
	if n := v.Policy.ExpectUp; n > 0 {
		count += fmt.Sprintf(", %d expected", n)
	}
	if sites := selection.LostSites(v.IndexedService.Service, p); len(sites) > 0 {
		count += "; fail_open_below does not count site " + strings.Join(sites, ", ") + ", where the service is down"
	}
	if v.HasFlattened() {
		count += "; the addresses of an alias share its weight, and count as one endpoint"
	} else if len(v.ByName) > 0 && !v.HasAliases() && down > up && v.Safety.ExceptsLostSites() {
		count += "; a host name fails as one endpoint"
	}
	if p.FailedOverTo != 0 {
		count += v.describeFailover(p)
	}
	return count
}

// lostFamily is Selection.LostFamily if that is the reason for the mode of p.
func (v *explainedService) lostFamily(p *selection.FamilyPick) string {
	if p.Mode != selection.ModeNone && p.Mode != selection.ModeFallback {
		return ""
	}
	if sel := v.selection; sel != nil {
		return sel.LostFamily()
	}
	return ""
}

// floor names the limits below which health is ignored.
func floor(s rota.Safety) string {
	if s.MinPublished > 1 {
		return fmt.Sprintf("below %.0f %% or %d endpoints", s.FailOpenBelow*100, s.MinPublished)
	}
	return fmt.Sprintf("below %.0f %%", s.FailOpenBelow*100)
}

// describeCandidate says in one sentence why an endpoint is in the answer or not, and how much of its weight counts.
func (v *explainedService) describeCandidate(m selection.Candidate) string {
	text := sentences[m.Cause](v, m)
	if !m.Until.IsZero() {
		return text + "; it stays until " + m.Until.Format(time.TimeOnly+"Z") + ", because clients may still have it cached"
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
	if x, _ := v.state.Balance(v.Name).Share(m.Address); x.Percent() < 100 {
		whys = append(whys, "set at a load of "+v.gauge().Show(x.Load))
	}
	return fmt.Sprintf("%s; %d %% of its weight counts (%s)", text, m.Share, strings.Join(whys, ", "))
}

// evidence names the first check whose verdict is the health of the endpoint, with its votes.
func (v *explainedService) evidence(m selection.Candidate, word string) string {
	if reason := overruled(v.IndexedService, m); reason != "" {
		return m.Health.String() + ": " + reason
	}
	full, _ := v.describeVotes(m)
	if e := v.ByAddress.Find(m.Address); full == "" && e != nil && e.Flattened && m.Address.Is6() {
		full = ", like its alias over IPv4"
	}
	return word + full
}

// describeVotes returns the text that follows the health of an endpoint. The brief form names the check only if there are several, and the votes
// only if they differ.
func (v *explainedService) describeVotes(m selection.Candidate) (full, brief string) {
	for check, verdict := range v.requiredVerdicts(m.Address) {
		if verdict.Status != m.Health || m.Health == rota.Unknown {
			continue
		}
		c := leader.Recount(v.state.Catalog(), verdict.Target, verdict.Votes)
		agree, all := c.Agreeing(c.Votes, verdict.Status), c.Voices
		if v.latest != nil && verdict.Status != rota.Up {
			verdict.Votes = v.latest(verdict)
		}
		if reasons := agreeing(verdict); reasons != "" {
			brief = ": " + reasons
		}
		full = fmt.Sprintf(" by %d of %d (%s%s)", agree, all, checkName(check), brief)
		if m.Health != rota.Up && (check.HasMonitor() || len(v.ByAddress.Find(m.Address).Checks) > 1) {
			brief = ": check " + checkName(check) + brief
		}
		if agree < all {
			brief += fmt.Sprintf(" (%d of %d votes)", agree, all)
		}
		break
	}
	return full, brief
}

// briefReason shortens the result of fullReason. Checks without a name get the address into their URL.
func (v *explainedService) briefReason(m selection.Candidate, reason string) string {
	full, brief := v.describeVotes(m)
	reason = strings.Replace(reason, full, brief, 1)
	if e := v.ByAddress.Find(m.Address); e != nil {
		reason = strings.ReplaceAll(reason, "://{}", "://"+urlHost(e.Probed(rota.Use{})))
	}
	return reason
}

// overruled returns the condition that has decided the health of an endpoint, or "".
func overruled(v *rota.IndexedService, m selection.Candidate) string {
	if e := v.ByAddress.Find(m.Address); e != nil {
		if health, reason := e.Overrule(m.Health); health == m.Health {
			return reason
		}
	}
	return ""
}

// requiredVerdicts yields the required checks of an endpoint with their verdicts.
func (v *explainedService) requiredVerdicts(a netip.Addr) iter.Seq2[rota.Use, rota.Verdict] {
	return func(yield func(rota.Use, rota.Verdict) bool) {
		i := v.ByAddress.Position(a)
		if i < 0 {
			return
		}
		status := v.state.Health().StatusInForce
		ids := v.state.Catalog().RequiredOfEndpoint(v.Name, i, a, status)
		for _, u := range v.Endpoints[i].BestChecks(status) {
			if u.Observe {
				continue
			}
			if !yield(u, v.state.Health().VerdictInForce(ids[0])) {
				return
			}
			ids = ids[1:]
		}
	}
}

// agreeing lists the reasons of the votes for a verdict of down or draining, each once.
func agreeing(v rota.Verdict) string {
	if v.Status != rota.Down && v.Status != rota.Draining {
		return ""
	}
	var reasons []string
	for _, vote := range v.Votes {
		if (vote.Status == v.Status || vote.Status == rota.Draining) && vote.Reason != "" && !slices.Contains(reasons, vote.Reason) {
			reasons = append(reasons, vote.Reason)
		}
	}
	return strings.Join(reasons, "; ")
}

// describeTrial names the check that says down and is on trial.
func (v *explainedService) describeTrial(m selection.Candidate) string {
	for check, verdict := range v.requiredVerdicts(m.Address) {
		if verdict.Status == rota.Down && v.state.Health().OnTrial(v.Name, check.Check) {
			return fmt.Sprintf("; %s says down, but is on trial: no endpoint has passed this check yet", checkName(check))
		}
	}
	return ""
}

// describeMissing names the check without a verdict.
func (v *explainedService) describeMissing(m selection.Candidate) string {
	for check, verdict := range v.requiredVerdicts(m.Address) {
		if verdict.Status == rota.Unknown {
			return " (" + checkName(check) + ")"
		}
	}
	return ""
}

// describeChanges says for each endpoint that differs between two picks why it was added or removed. was is the
// service of p. Both services may be nil.
func (v *explainedService) describeChanges(was *rota.Service, p, q *selection.FamilyPick) []string {
	if v == nil {
		return []string{"the service is no longer configured"}
	}
	var out []string
	if q.Mode != p.Mode && (q.Mode.Panic() || p.Mode.Panic()) {
		out = append(out, v.summary(q))
	}
	fell := func(old, m *selection.Candidate) bool { // it failed and stays because of a panic
		return q.Mode.Panic() && !p.Mode.Panic() && m.EffectiveHealth() == rota.Down && old.EffectiveHealth() != rota.Down
	}
	before, after := p.Index(), q.Index()
	for _, m := range q.Candidates {
		old := before.Find(m.Address)
		if old == nil {
			old = &selection.Candidate{Step: selection.StepEligible}
		}
		if old.Serves() != m.Serves() || (old.Step == selection.StepKept) != (m.Step == selection.StepKept) || fell(old, &m) {
			out = append(out, addressText(v.Service, m)+" "+v.describeCandidate(m))
		}
	}
	for _, m := range p.Candidates {
		if m.Serves() && after.Find(m.Address) == nil {
			out = append(out, addressText(was, m)+" "+v.whyAbsent())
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
func shortNames(names []rota.Name) string {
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

// describeLimits says how many of the serving addresses are in one answer, unless it holds all.
func describeLimits(v *rota.Service, p *selection.FamilyPick) string {
	all := p.Addresses(func(m selection.Candidate) bool { return m.Serves() && !m.IsAlias() })
	if percent := p.ShiftPercent(); len(all) == 0 || percent > 0 && percent < 100 { // each side of a shift has its own limit
		return ""
	}
	text, t := "", rota.TypeA
	if all[0].Is6() {
		t = rota.TypeAAAA
	}
	switch n := v.Policy.FitInAnswer(t, rota.AnswerOverhead(v.Name)); {
	case len(all) == 1 || !slices.Contains(v.Publish, rota.Embedded):
	case v.Policy.Pick == rota.PickSticky:
		text = fmt.Sprintf("; each network of clients gets one of the %d addresses, and keeps that address while it serves", len(all))
	case n < len(all):
		text = fmt.Sprintf("; each answer holds %d of the %d addresses, in rotation", n, len(all))
	}
	if n := len(selection.LimitedPick(v.Name, p).Published()); n < len(all) && v.PublishesElsewhere() {
		text += fmt.Sprintf("; other name servers get %d of %d addresses, and keep these while they serve", n, len(all))
	}
	return text
}

// describeClaim says which hosts registered the claim.
func describeClaim(c *state.Claim) string {
	return fmt.Sprintf("registered by %s since %s", strings.Join(c.Hosts, ", "), c.At.UTC().Format(time.DateTime+"Z"))
}

// panicAdvice says what ends the panic of a family with endpoints that are up, as the end of a sentence; or it returns "".
func panicAdvice(v *rota.Service, p *selection.FamilyPick) string {
	key := selection.FamilyPanicKey(v, p)
	if key == "" {
		return ""
	}
	return fmt.Sprintf("; `%s` ends the panic; %s", selection.DrainDead(v.Name.Short()), key)
}

// addressText is rota.Endpoint.AddressText for a candidate of a service.
func addressText(v *rota.Service, m selection.Candidate) string {
	if m.IsAlias() && v != nil {
		if e := v.Endpoint(m.Address); e != nil {
			return e.AddressText()
		}
	}
	return m.Address.String()
}
