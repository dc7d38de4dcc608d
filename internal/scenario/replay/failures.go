package replay

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/patience"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/scenario"
)

// verdict is a verdict with the time of its event.
type verdict struct {
	rota.Verdict
	at    time.Time
	check int // position among the required checks of an endpoint
}

// addFailures adds a step for each change in the verdicts on an endpoint.
func (r *replay) addFailures() error {
	byQuestion := map[string][]verdict{}
	for _, x := range r.Records {
		if x.Event.Kind == state.EventFreeze {
			r.freezes = append(r.freezes, x.Event.At)
		}
		for _, v := range x.Event.Verdicts {
			q := v.Target.QuestionWithSecrets()
			byQuestion[q] = append(byQuestion[q], verdict{Verdict: v, at: x.Event.At})
		}
	}
	for _, v := range r.services {
		for _, e := range v.Endpoints {
			id := rota.EndpointID{Service: v.Name, Address: e.Address}
			var checks []*rota.Check
			var all []verdict
			e = r.State.Resolved().WithMonitors(e, netip.Addr.IsValid)
			for _, u := range r.State.Health().BestChecks(&e) {
				if u.Observe {
					continue
				}
				target := e.Target(u).ID // it changes with the timing, so that of a guessed definition may be another one
				isOfAnotherTarget := func(x verdict) bool { return x.Target != target && !v.guessed }
				own := slices.DeleteFunc(slices.Clone(byQuestion[target.QuestionWithSecrets()]), isOfAnotherTarget)
				for _, x := range append([]verdict{r.verdictBefore(id, target, own)}, own...) {
					x.check = len(checks)
					all = append(all, x)
				}
				checks = append(checks, u.Check)
			}
			slices.SortStableFunc(all, func(a, b verdict) int { return a.at.Compare(b.at) })
			r.addCauses(id, r.causes(checks, all))
			if err := r.checkSize(); err != nil {
				return err
			}
		}
	}
	return nil
}

// verdictBefore returns the verdict on a target before those that the events have.
func (r *replay) verdictBefore(id rota.EndpointID, target rota.TargetID, recorded []verdict) verdict {
	before := verdict{Verdict: rota.Verdict{Status: rota.Up}, at: r.longAgo()}
	switch {
	case len(recorded) == 0:
		before.Verdict = r.State.Verdict(target)
	case recorded[0].Since.Before(r.Records[0].Event.At): // only its details have changed
		before.Verdict = recorded[0].Verdict
		before.UnreachableFrom = nil
	case recorded[0].Status == rota.Up && r.WasDown(id, recorded[0].at.Add(-time.Second)):
		before.Status = rota.Down
	}
	if !before.Since.IsZero() && before.Since.Before(r.Records[0].Event.At) {
		before.at = before.Since
	}
	return before
}

// cause is what must have happened to an endpoint.
type cause struct {
	step    scenario.Step // without targets
	at      time.Time
	verdict verdict // the last one that it explains
}

// causes dates each verdict back by the longest time that it can take. So in the test it comes at the recorded time or earlier. Checks that change alike
// within that time have one cause.
func (r *replay) causes(checks []*rota.Check, all []verdict) (out []cause) {
	current := make([]rota.Verdict, len(checks))
	for _, x := range all {
		if x.at.After(r.Until) {
			break
		}
		at := r.datedBack(x.at, verdictDelay(checks[x.check], current[x.check], x))
		current[x.check] = x.Verdict
		if n := len(out) - 1; n >= 0 && out[n].verdict.check != x.check && out[n].verdict.Status == x.Status && at.Before(out[n].verdict.at) {
			at, out = rota.Earlier(out[n].at, at), out[:n]
		}
		out = append(out, cause{r.stepFor(checks, current), at, x})
	}
	return out
}

// addCauses adds the steps for an endpoint. A failure or a recovery lasts as long as its verdict can take, or no probe might see it.
func (r *replay) addCauses(id rota.EndpointID, all []cause) {
	v, targets := r.byName[id.Service], []string{r.names.endpoint(id)}
	last := scenario.Step{Verb: scenario.Up}
	if v.Policy.ExpectUp > 0 { // a test guesses which ones pass at first
		last.Verb = ""
	}
	l := line{service: v, address: id.Address, subject: "health " + targets[0]}
	var noticed time.Time
	for _, c := range all {
		if c.step.Verb == last.Verb && slices.Equal(c.step.From, last.From) {
			continue
		}
		delay := c.verdict.at.Sub(c.at)
		if r.isRecent(c.verdict.at) {
			v.early = max(v.early, delay)
		}
		l.at = rota.Later(c.at, l.at)
		if last.Verb == scenario.Up || c.verdict.Status == rota.Up {
			l.at = rota.Later(noticed, l.at)
			noticed = l.at.Add(delay)
		}
		if len(c.step.From) > 0 && last.Verb != scenario.Up { // all other vantages reach it
			r.addStep(l, scenario.Step{Verb: scenario.Up, Targets: targets})
		}
		last = c.step
		last.Targets = targets
		r.addStep(l, last)
	}
}

// datedBack stops at a freeze, or a verdict that it has kept from the answers could come before it.
func (r *replay) datedBack(verdict time.Time, delay time.Duration) time.Time {
	at := verdict.Add(-delay)
	for _, freeze := range r.freezes {
		if freeze.Before(verdict) {
			at = rota.Later(freeze.Add(time.Nanosecond), at)
		}
	}
	return at
}

// verdictDelay returns how long a verdict can come after its cause.
func verdictDelay(c *rota.Check, was rota.Verdict, next verdict) time.Duration {
	if c.Kind == rota.KindAgent {
		return 0
	}
	interval := c.Interval
	if was.Status == rota.Down && next.at.Sub(was.Since) >= rota.SlowAfter {
		interval = max(interval, c.SlowInterval)
	}
	switch {
	case next.Status == rota.Up && len(next.UnreachableFrom) == 0:
		return interval + time.Duration(c.Rise-1)*c.FastInterval
	case faultsFor(next.Verdict)[0] == scenario.Down:
		return interval + time.Duration(c.Fall)*c.FastInterval + c.Timeout
	}
	return interval + patience.Confirmation(c.Timing)
}

// stepFor returns the step after which the checks of an endpoint have these verdicts, or as near to them as possible.
func (r *replay) stepFor(checks []*rota.Check, verdicts []rota.Verdict) scenario.Step {
	fails := func(v rota.Verdict) bool { return v.Status == rota.Down || v.Status == rota.Draining }
	first := slices.IndexFunc(verdicts, fails)
	if first < 0 {
		return r.regionalStep(verdicts)
	}
	var nearest scenario.Verb
	for _, fault := range faultsFor(verdicts[first]) {
		if slices.EqualFunc(checks, verdicts, func(c *rota.Check, v rota.Verdict) bool { return fault.Fails(c) == fails(v) }) {
			return scenario.Step{Verb: fault}
		}
		if fault.Fails(checks[first]) {
			nearest = cmp.Or(nearest, fault)
		}
	}
	return scenario.Step{Verb: cmp.Or(nearest, scenario.FailCheck)}
}

// faultsFor returns what can have caused a verdict, the likeliest first.
func faultsFor(v rota.Verdict) []scenario.Verb {
	i := slices.IndexFunc(v.Votes, func(x rota.Vote) bool { return x.Status == rota.Down && (x.Class.Unreachable() || !v.Unreachable) })
	switch {
	case v.Status == rota.Draining:
		return []scenario.Verb{scenario.FailCheck}
	case i >= 0 && v.Votes[i].Class == rota.ClassRefused:
		return []scenario.Verb{scenario.Refuse, scenario.Down}
	case i >= 0 && !v.Votes[i].Class.Unreachable():
		return []scenario.Verb{scenario.Error}
	}
	return []scenario.Verb{scenario.Down, scenario.Refuse}
}

// regionalStep returns the step for an endpoint that is up, perhaps not for the vantages of some sites.
func (r *replay) regionalStep(verdicts []rota.Verdict) scenario.Step {
	var from []string
	for _, s := range r.spec.Sites {
		if !slices.ContainsFunc(verdicts, func(v rota.Verdict) bool { return slices.Contains(v.UnreachableFrom, s.Name) }) {
			continue
		}
		for _, v := range r.spec.Vantages {
			if slices.Contains(s.Vantages, v.Name) {
				from = append(from, r.vantageTarget(v))
			}
		}
	}
	if len(from) == 0 {
		return scenario.Step{Verb: scenario.Up}
	}
	return scenario.Step{Verb: scenario.Down, From: sortedSet(from)}
}
