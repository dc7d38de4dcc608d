package status

import (
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// A freeze keeps the answers, and with them the health that the selections had at its beginning. The checks go on, so
// whether an address works must come from the verdicts.

// countDuringFreeze counts the endpoints of a service by their present health.
func countDuringFreeze(st *state.State, svc *rota.Service, sel *selection.Selection) (health rota.StatusCounts) {
	byFamily := map[rota.Type]rota.StatusCounts{}
	stopped := st.ExpectationOf(svc, sel).Stopped
	for i := range svc.Endpoints {
		e := &svc.Endpoints[i]
		if m := sel.Candidate(e.Address); m != nil {
			now, family := st.PresentHealth(svc.Name, e, m.Health), byFamily[rota.AddressType(e.Address)]
			health.Add(now)
			if now != rota.Down || !stopped[e.Address] {
				family.Add(now)
			}
			byFamily[rota.AddressType(e.Address)] = family
		}
	}
	for _, family := range byFamily {
		switch expected := svc.Policy.ExpectUp; {
		case family.Up < expected:
			health.TooFew = true
		case expected > 0:
			health.ExpectedDown += family.Down
		}
	}
	return health
}

// hasRecoveredInFreeze reports whether only a freeze keeps a service in a panic, or without an address family: an
// endpoint whose failure was a reason is up again. The counts in the selection are then no longer true.
func (v *evidence) hasRecoveredInFreeze(svc *rota.Service, sel *selection.Selection) bool {
	if v.State.Frozen() == nil || !sel.HasPanicMode() {
		return false
	}
	return slices.ContainsFunc(svc.Endpoints, func(e rota.Endpoint) bool {
		m := sel.Candidate(e.Address)
		wasOut := m != nil && (m.Health == rota.Down || m.Health == rota.Draining)
		if !wasOut || !sel.Family(rota.AddressType(e.Address)).Mode.Panic() || v.isTakenOut(svc.Name, &e) {
			return false
		}
		return v.State.PresentHealth(svc.Name, &e, m.Health) == rota.Up
	})
}

// awaitsThaw reports whether clients stay on the standby, or on fewer servers, although an endpoint is up again.
func (t *serviceTrouble) awaitsThaw() bool {
	return t.hasRecoveredEndpoint && (t.served.Gets == problem.GetsStandby || t.served.Gets == problem.GetsFewer)
}

const recoveredText = "An endpoint has recovered, but a freeze keeps the answer from the time of the failure."

// writeRecovered describes services for which hasRecoveredInFreeze holds. answer says what their clients get.
func (in *situation) writeRecovered(p *problem.Problem, t *serviceTrouble, answer string) {
	if len(t.failing) > 0 {
		addSights(p, in.view.sights(t.Name, t.failing))
	}
	p.AddCause(recoveredText)
	p.AddEffect(answer)
	p.AddAdvice("`rota thaw` ends the freeze.")
}

// FrozenAnswers says which dead addresses the name server of a node gives because only that node is frozen.
type FrozenAnswers struct {
	services string // the first ones, as the subject of a trouble
	text     string // a clause; empty: there is no such address
}

// FrozenAnswers looks at all services with a failure, so the answer to another node must not wait for it.
func (v *View) FrozenAnswers() FrozenAnswers {
	if v.nodeFreeze == nil || v.sources.NameServer == nil {
		return FrozenAnswers{}
	}
	var names, addresses []string
	for _, c := range v.situation().classes() { // while a node is frozen, each class has one service
		if d := v.examine(c).dead; d != nil && d.byNodeFreeze {
			names, addresses = append(names, c.Name.Short()), append(addresses, d.addresses()...)
		}
	}
	if len(names) == 0 {
		return FrozenAnswers{}
	}
	services, _ := subjectOf(names)
	text := "its clients of " + humanize.Names(names, maxNamed) + " get " + failingText(humanize.Distinct(addresses))
	return FrozenAnswers{services, text}
}

// Trouble returns what a frozen node tells the other nodes. They cannot know its answers from their own state.
func (a FrozenAnswers) Trouble(node string, f *rota.Freeze) rota.Trouble {
	t := rota.Trouble{Kind: rota.TroubleFrozen, Subject: a.services, Facts: rota.TroubleFacts{Reason: a.text}}
	t.Cause = "FROZEN: it changes no DNS answer, " + f.String() + ";"
	if a.text != "" {
		t.Cause += " " + a.text + ";"
	}
	t.Advice = "`rota thaw --here` on " + node + " ends the freeze"
	return t
}

// frozenElsewhere returns the problem for another node's FrozenAnswers.Trouble. It has the kind and the subject that the
// problem has on that node, so that an alert keeps its id when the leader changes.
func frozenElsewhere(t rota.Trouble, hasNameServer bool) Finding {
	p := problem.Problem{Kind: problem.KindFrozen, Scope: problem.ScopeAll, Subject: t.Node, Node: t.Node, Next: problem.NextIfFrozenElsewhere}
	title, effect := t.Node+" is frozen", "it updates no DNS records"
	if hasNameServer {
		effect += ", and its name server keeps its answers"
	}
	if dead := t.Facts.Reason; dead != "" {
		p.Level, p.Services, p.Effect = problem.LevelOutage, strings.Fields(t.Subject), dead
		title, effect = title+" with a dead address in its answers", dead
	}
	p.AddCause("The node " + t.Node + " is frozen, so " + effect + ".")
	p.AddAdvice("To end the freeze, run `rota thaw --here` on " + t.Node + ".")
	return Finding{
		Problem: p, About: []string{t.Node}, title: func() string { return title },
		patience: new(problem.PassingFor), // `rota freeze` freezes its node a moment before the cluster
	}
}
