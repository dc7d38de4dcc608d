package view

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// Headline is what `status`, `explain` and `plan` begin with if something is wrong: one line says what clients get, and one what is wrong and what
// to type next.
type Headline struct {
	services  []status.ServiceView
	problems  []problem.Problem // the worst first
	overrides []api.ListedOverride
	Plans     []api.Plan // what `rota plan` shows below it
	shown     string     // the command that shows the headline, which must not name itself as the next one

	ForPeople bool // use the words for people instead of those that scripts know
}

// ProtectsAll is status.ProtectsAll for the problems of the headline.
func (h *Headline) ProtectsAll() bool { return status.ProtectsAll(h.problems) }

// ZoneFails reports whether the headline says that a zone does not resolve.
func (h *Headline) ZoneFails() bool { return len(h.problems) > 0 && h.problems[0].ZonesFail() }

func (h *Headline) word(p *problem.Problem) string {
	if h.ForPeople {
		return p.Label()
	}
	return p.Word()
}

// ReadHeadline reads what a headline needs. With a name it has only what concerns this service. Without an answer the headline is empty: the command shows
// its own error, or what it can.
func ReadHeadline(ctx context.Context, cl *client.Client, name, shown string) Headline {
	h := Headline{shown: shown}
	var overrides api.List[api.ListedOverride]
	services, problems, err := cl.Status(ctx, name)
	if err != nil || cl.Get(ctx, "/api/v1/overrides", nil, &overrides) != nil {
		return h
	}
	h.services, h.overrides, h.problems = services, overrides.Items, problems
	if name == "" {
		return h
	}
	h.overrides = slices.DeleteFunc(h.overrides, func(o api.ListedOverride) bool { return o.Endpoint.Service.Short() != name })
	h.problems = slices.DeleteFunc(h.problems, func(p problem.Problem) bool {
		return p.Scope != problem.ScopeCluster && len(affected(&p, h.services)) == 0 // a silent vantage may explain the votes
	})
	return h
}

// affected returns the services that a problem affects.
func affected(p *problem.Problem, services []status.ServiceView) []status.ServiceView {
	var out []status.ServiceView
	affects := status.Affects(p)
	for i := range services {
		if affects(&services[i]) {
			out = append(out, services[i])
		}
	}
	return out
}

// Write writes the two lines and a blank one, or nothing if all is well.
func (h *Headline) Write(b *strings.Builder, hints Hints) {
	if len(h.services) == 0 {
		return
	}
	problems := status.Newsworthy(h.problems)
	if h.ForPeople {
		problems = status.Ranked(problems)
	}
	if len(problems) > 0 && writeFailure(b, &problems[0], h.word(&problems[0]), h.shown, hints) {
		return
	}
	var concerned []status.ServiceView
	var what, next string
	clients := "clients"
	named := false // whether the problem names the services
	blocked := slices.DeleteFunc(slices.Clone(h.services), func(s status.ServiceView) bool {
		return s.Blocked.Traits().InSync
	})
	overrides := h.overridesOfEndpoints()
	switch i := slices.IndexFunc(overrides, func(o api.ListedOverride) bool { return o.Action == rota.ActionForceUp }); {
	case len(problems) > 0:
		p := &problems[0]
		held := slices.IndexFunc(problems, func(q problem.Problem) bool { return q.Kind == problem.KindHeld })
		if p.Kind == problem.KindDegraded && held >= 0 {
			p = &problems[held] // the reason why clients still get what is down
		}
		concerned, named = affected(p, h.services), p.Scope == problem.ScopeServices
		what, next = h.word(p)+strings.TrimPrefix(p.Brief(), p.Word()), p.Next
		if trouble, ok := strings.CutPrefix(what, "node: "); ok && p.Node != "" { // "this node" may be another node
			what = "node " + p.Node + ": " + trouble
		}
		if p.IsFrozenElsewhere() {
			clients = "clients that ask " + p.Node
		}
		if p.Kind == problem.KindUnreachable && strings.HasPrefix(next, h.shown) {
			next = "rota get vantages" // `rota check` would probe from here, not from the region
		}
	case len(blocked) > 0:
		worst := slices.MinFunc(blocked, status.CompareServices)
		concerned = []status.ServiceView{worst}
		what, next = string(worst.Blocked)+": "+worst.Obstacle, "rota plan"
	case i < 0 && slices.ContainsFunc(h.services, failsOnTrial): // a forced endpoint matters more
		concerned, named = slices.DeleteFunc(slices.Clone(h.services), func(s status.ServiceView) bool { return !failsOnTrial(s) }), true
		s := &concerned[0]
		what, next = trialText(s), "rota explain "+text.ShellWord(s.Service)
	case len(overrides) > 0:
		o := &overrides[max(i, 0)] // a forced endpoint may be down
		concerned = slices.DeleteFunc(slices.Clone(h.services), func(s status.ServiceView) bool { return s.Service != o.Endpoint.Service.Short() })
		what, next = overrideText(o), o.EndCommand()
	default:
		return
	}
	switch {
	case next == "rota plan" && h.shown == next:
		if next = ""; slices.ContainsFunc(h.Plans, releasable) {
			next = "rota apply --force --reason TEXT"
		}
	case strings.HasPrefix(next, h.shown) && len(concerned) > 0:
		next = "rota check " + text.ShellWord(concerned[0].Service)
	}
	b.WriteString(h.clientsText(concerned, named, clients) + "\n" + what)
	if next != "" {
		fmt.Fprintf(b, "; next: `%s`", hints.Command(next))
	}
	b.WriteString("\n\n")
}

// writeFailure writes the headline of a problem because of which clients get a dead address, or none. It reports whether
// the problem is one of these. The first line has all that somebody needs to act; the second one says who sees what.
func writeFailure(b *strings.Builder, p *problem.Problem, word, shown string, hints Hints) bool {
	var effect string
	switch {
	case p.ClientsFail():
		effect = strings.NewReplacer("Clients ", "clients ", "Their clients ", "clients ").Replace(p.Effect)
	case p.Bogus:
		effect = "DOWN for clients of resolvers that validate DNSSEC"
	case p.ZonesFail():
		effect = "DOWN"
	default:
		return false
	}
	b.WriteString(p.Subject + ": " + strings.TrimSuffix(effect, "."))
	switch next := p.Next; {
	case next == "":
	case p.Service != "" && (next == shown || strings.HasPrefix(next, shown+" ")):
		b.WriteString("; " + status.NextText(hints.Command("rota check "+text.ShellWord(p.Service)), false))
	default:
		b.WriteString("; " + status.NextText(hints.Command(next), p.Ends))
	}
	if p.Cause != "" {
		b.WriteString("\n" + word + ": " + strings.TrimSuffix(p.Cause, "."))
	}
	b.WriteString("\n\n")
	return true
}

// overridesOfEndpoints returns the overrides without those of removed endpoints, which change no answer.
func (h *Headline) overridesOfEndpoints() []api.ListedOverride {
	return slices.DeleteFunc(slices.Clone(h.overrides), func(o api.ListedOverride) bool { return o.Gone })
}

// clientsText says what clients of the worst of some services get, and how many more there are. A problem that names no service, such as a missing leader,
// changes no answer: if it concerns all services, none is named, and clients says who gets the last answers.
func (h *Headline) clientsText(concerned []status.ServiceView, named bool, clients string) string {
	if len(concerned) == 0 {
		concerned = h.services
	}
	other := slices.DeleteFunc(slices.Clone(concerned), func(s status.ServiceView) bool { return !s.ClientsGetOther() })
	switch {
	case len(other) > 0:
		concerned = other
	case !named && len(concerned) > 1 && len(concerned) == len(h.services):
		if slices.ContainsFunc(concerned, func(s status.ServiceView) bool { return s.ClientsUnknown() }) {
			return fmt.Sprintf("all %d services: this node does not know which records are in the DNS", status.CountServices(concerned))
		}
		answers := "the last answers"
		if slices.ContainsFunc(h.problems, func(p problem.Problem) bool { return p.Alone }) {
			answers = "what this node decides"
		}
		return fmt.Sprintf("all %d services: %s get %s", status.CountServices(concerned), clients, answers)
	}
	worst := slices.MinFunc(concerned, status.CompareServices)
	text := worst.Service + ": " + clientsGet(&worst)
	if warning := worst.Served.LastResortWarning(); warning != "" {
		text += "; " + warning
	}
	switch more := status.CountServices(concerned) - 1; {
	case more > 0 && len(other) > 0 && !worst.ClientsUnknown():
		text += fmt.Sprintf("; the DNS is also out of sync for %s", humanize.Count(more, "more service"))
	case more > 0:
		text += "; the same problem in " + humanize.Count(more, "more service")
	}
	return text
}

func overrideText(o *api.ListedOverride) string {
	return strings.TrimSuffix(fmt.Sprintf("%s by %s until %s: %s", overrideWord(o), o.Author, ExpiryText(o.Override), o.Reason), ": ")
}

func overrideWord(o *api.ListedOverride) string {
	a := o.AddressText()
	if o.Match != "" && o.Match != a {
		a += " of " + o.Match
	}
	switch o.Action {
	case rota.ActionForceUp:
		return a + " is in the answer, whatever its checks say,"
	case rota.ActionForceDown:
		return a + " is kept out of the answer"
	case rota.ActionMaintenance:
		return a + " is in maintenance"
	}
	return a + " is drained"
}

// releasable reports whether `rota apply --force` would release a change of a plan.
func releasable(p api.Plan) bool {
	return slices.ContainsFunc(p.Held, func(h rota.HeldChange) bool { return h.Forceable })
}
