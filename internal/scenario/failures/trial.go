package failures

import (
	"context"
	"math"
	"net/netip"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/scenario"
)

var families = []rota.Type{rota.TypeA, rota.TypeAAAA}

// trial is a failure that has happened.
type trial struct {
	*survey
	failure    failure
	fault      scenario.Verb
	promotions map[rota.Name][]scenario.Step
	after      *scenario.Outage
	effects    []scenario.Effect
}

// result is what is kept of a trial.
type result struct {
	worst    Case
	findings []Finding
}

func (s *survey) try(ctx context.Context, start *scenario.Outage, f failure, fault scenario.Verb) (t *trial, err error) {
	t = &trial{survey: s, failure: f, fault: fault, after: start.Fork(), promotions: map[rota.Name][]scenario.Step{}}
	steps := f.steps(fault)
	for v := range start.State().ServiceList().Like(func(v *rota.Service) bool { return v.Policy.ExpectUp > 0 }) {
		t.promotions[v.Name] = t.promote(start.State().Selection(v.Name))
		steps = append(steps, t.promotions[v.Name]...)
	}
	t.effects, err = t.after.Effects(ctx, s.limit, func() error { return doAll(t.after, steps) })
	return t, err
}

func (t *trial) survives(m selection.Candidate) bool {
	return !t.failure.includes(t.byAddress[m.Address])
}

// hasSpare reports whether an endpoint survives that may get clients. With `state: drain` it may, as the last resort.
func (t *trial) hasSpare(n rota.Name, pick *selection.FamilyPick) bool {
	return slices.ContainsFunc(pick.Candidates, func(m selection.Candidate) bool {
		if !t.survives(m) {
			return false
		}
		e := t.services[n].Endpoint(m.Address)
		return e == nil || e.State != rota.ActionMaintenance
	})
}

func (t *trial) isWronglyUp(m selection.Candidate) bool { return m.Health == rota.Up && !t.survives(m) }

// lastingLosses returns for each name the largest share of some clients that get nothing that works in the end.
func (t *trial) lastingLosses() map[rota.Name]float64 {
	out := map[rota.Name]float64{}
	for _, e := range t.effects {
		out[e.Name] = max(out[e.Name], e.After.Lost())
	}
	return out
}

// promote returns the steps by which replicas replace the primaries that fail. That is the job of the database, and is taken to work.
func (t *trial) promote(before *selection.Selection) (steps []scenario.Step) {
	for _, family := range families {
		all, missing := before.Family(family).Candidates, 0
		for _, m := range all {
			if t.isWronglyUp(m) {
				missing++
			}
		}
		for _, m := range all {
			if missing > 0 && m.Health == rota.Down && t.survives(m) {
				missing--
				steps = append(steps, scenario.Step{Verb: scenario.Up, Targets: []string{before.Service.Short() + "/" + t.byAddress[m.Address].target}})
			}
		}
	}
	return steps
}

func (t *trial) result() result {
	r := result{worst: Case{Class: t.failure.class(), Steps: t.stepsFor("")}}
	losses := t.lastingLosses()
	add := func(f *Finding) {
		if f == nil {
			return
		}
		f.Note = f.Note || !f.Kind.risk().Test.Counts
		if len(r.findings) == 0 || !t.repeats(f, &r.findings[len(r.findings)-1]) {
			f.Steps, f.shown.failure, f.shown.fault, f.shown.lost = t.stepsFor(f.Name), t.failure, t.fault, losses[f.shown.name]
			r.findings = append(r.findings, *f)
		}
	}
	single := len(t.failure) == 1
	if single && t.fault == scenario.Down {
		add(t.lostMajority())
	}
	judged := map[source]bool{}
	for _, e := range t.effects {
		if e.Lost <= e.Before.Lost() {
			continue
		}
		cause, family := t.cause(e)
		if !single && (cause == NoSpare || cause == NoServer) { // that nothing works if all fails is no news
			continue
		}
		if c := t.newCase(e, cause); c.worseThan(r.worst) {
			r.worst = t.withAnswer(c, e)
		}
		if single || cause == Panic || cause == Held {
			add(t.finding(e, cause, family))
		}
		if from := (source{e.Name, e.Client.Publisher, e.Client.Secondary}); single && cause == "" && !judged[from] {
			judged[from] = true
			add(t.overload(from))
		}
	}
	return r
}

// repeats reports whether a finding adds nothing to an earlier one.
func (t *trial) repeats(f, earlier *Finding) bool {
	passesLimit := f.Kind == LongTTL && earlier.Note && !f.Note // another publisher has raised the TTL
	return f.key() == earlier.key() && t.accepts(f) == t.accepts(earlier) && !passesLimit
}

// stepsFor returns the steps that matter for one name.
func (t *trial) stepsFor(n rota.Name) []string {
	return stepTexts(append(t.failure.steps(t.fault), t.promotions[n]...))
}

func stepTexts(steps []scenario.Step) (out []string) {
	for _, s := range steps {
		out = append(out, s.String())
	}
	return out
}

// cause says why clients get no failover, and in which address family. It is empty if they get one.
func (t *trial) cause(e scenario.Effect) (Kind, rota.Type) {
	switch {
	case e.Held:
		return Held, rota.TypeA
	case works(e.After):
		return "", rota.TypeA
	}
	selection := t.after.StateFor(e.Client).SelectionFor(e.Name, e.Client.Place)
	family := lostFamily(e.After, selection)
	switch pick := selection.Family(family); {
	case t.services[e.Name].Disabled:
		return Disabled, family
	case !t.hasSpare(e.Name, pick):
		return NoSpare, family
	case t.after.LacksPrimary(e.Client.Publisher):
		return NoPrimary, family
	case t.fault == scenario.LoseUplink && slices.ContainsFunc(pick.Candidates, t.isWronglyUp):
		return NoUplink, family
	case e.After.NoServer:
		return NoServer, family
	case len(t.in.Nodes) == 1 && t.after.Leader() == "":
		return noNode, family
	case !t.decidesFor(e.Name, e.Client):
		return NoMajority, family
	case slices.ContainsFunc(t.failure, func(p *part) bool { return p.target == "publisher:"+e.Client.Publisher }):
		return notWritten, family
	case pick.Mode.Panic():
		return Panic, family
	}
	return Unnoticed, family
}

func isDead(r scenario.Record) bool { return r.Dead }

// works reports whether all clients get something that works.
func works(a scenario.Answer) bool { return a.Lost() == 0 }

// lostFamily returns the address family in which an answer loses clients; IPv4 if it does in both.
func lostFamily(a scenario.Answer, s *selection.Selection) rota.Type {
	i := slices.IndexFunc(a.Records, isDead)
	if i >= 0 && !a.NoIPv4 && a.Records[i].Type == rota.TypeAAAA || len(s.V4.Candidates) == 0 {
		return rota.TypeAAAA
	}
	return rota.TypeA
}

// decides reports whether verdicts can still change.
func (t *trial) decides() bool {
	have, need := t.after.Votes()
	return t.after.Leader() != "" && have >= need
}

// decidesFor reports whether verdicts can still change what one DNS answers for a service.
func (t *trial) decidesFor(n rota.Name, c scenario.Client) bool {
	return t.decides() || t.after.Leader() == "" && (c.AsksNode() || t.after.WritesAlone(c.Publisher)) && t.after.FailsOverLocally(n)
}

func (t *trial) newCase(e scenario.Effect, cause Kind) Case {
	c := Case{Class: t.failure.class(), Name: e.Name, Publisher: e.Client.Publisher, TTL: e.Before.TTL, Cause: cause, Lost: e.After.Lost()}
	if works(e.After) {
		c.Lost, c.Seconds = e.Lost, secondsOf(e)
	}
	return c
}

func secondsOf(e scenario.Effect) int { return int(math.Ceil(e.Recovered.Seconds())) }

func (t *trial) withAnswer(c Case, e scenario.Effect) Case {
	c.Steps = t.stepsFor(e.Name)
	if t.services[e.Name].Policy.Place != "" {
		c.Clients = t.after.State().Catalog().SiteMap().Name(e.Client.Place)
	}
	for _, r := range e.After.Records {
		text := strings.TrimSuffix(r.Data, ".")
		if a, err := netip.ParseAddr(r.Data); err == nil {
			text = t.byAddress[a].target
		}
		if r.Dead {
			c.Dead = append(c.Dead, text)
		} else {
			c.Working = append(c.Working, text)
		}
	}
	return c
}
