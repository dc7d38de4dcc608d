package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/humanize"
	"github.com/rota-dns/rota/internal/rota"
)

// serviceTrouble is what is wrong with a service, before it is put into words.
type serviceTrouble struct {
	*rota.Service
	sel *rota.Selection

	failing  []*rota.Endpoint // down, and no person has spoken of them
	waiting  []*rota.Endpoint // without a verdict
	draining int              // announce themselves that they drain
	taken    []*rota.Override // of the endpoints that a person has taken out
	alsoDown []*rota.Endpoint // of these: those that fail their checks, too
	up       int
	since    time.Time // when the last of the failing ones failed
	seen     []string  // of each failing endpoint: the address that is probed, and the reason of the verdict
}

// serviceProblems returns at most one problem for each service, and one for all services with the same cause. What a person wanted is none, unless
// nothing is left to answer.
func (v *view) serviceProblems(in *situation) []foundProblem {
	var groups []*troubleGroup
	byCause := map[string]*troubleGroup{}
	services := v.AllServices()
	if in.only != nil {
		services = slices.Values([]*rota.Service{in.only})
	}
	for svc := range services {
		t := v.serviceTrouble(svc)
		kind, since := t.judge()
		if kind == "" {
			continue
		}
		cause := t.cause(kind)
		g := byCause[cause]
		if g == nil {
			g = &troubleGroup{kind: kind}
			groups = append(groups, g)
		}
		if cause != "" {
			byCause[cause] = g
		}
		g.since = laterOf(g.since, since)
		g.services = append(g.services, t)
	}
	out := make([]foundProblem, 0, len(groups))
	for _, g := range groups {
		if len(g.services) > 1 {
			out = append(out, v.groupProblem(in, g))
			continue
		}
		t := &g.services[0]
		name := t.Name.Short()
		out = append(out, foundProblem{
			Problem: Problem{Kind: g.kind, Subject: name, Service: name, Since: g.since, Next: "rota explain " + rota.ShellWord(name)},
			write:   func(p *Problem) { v.writeService(in, p, t) },
		})
	}
	return out
}

// serviceTrouble counts the endpoints of a service. It must be cheap for a service without trouble.
func (v *view) serviceTrouble(svc *rota.Service) serviceTrouble {
	t := serviceTrouble{Service: svc, sel: v.Selection(svc.Name)}
	if t.sel == nil || !t.sel.DisabledSince.IsZero() {
		return t
	}
	for i := range svc.Endpoints {
		e := &svc.Endpoints[i]
		m := t.sel.Candidate(e.Address)
		o := v.Override(rota.EndpointID{Service: svc.Name, Address: e.Address})
		switch {
		case v.IsActive(o, v.now) && o.Action == rota.ActionForceUp:
			t.up++
			continue
		case v.IsActive(o, v.now):
			t.taken = append(t.taken, o)
			if d, trial, ok := v.DecidingVerdict(svc.Name, e); ok && d.Status == rota.Down && !trial {
				t.alsoDown = append(t.alsoDown, e)
			}
			continue
		}
		health := rota.Unknown
		if m != nil {
			health = m.Health
		}
		if health != rota.Up || v.Frozen() != nil {
			d, trial, ok := v.DecidingVerdict(svc.Name, e)
			if ok && d.Status != rota.Unknown && !trial { // a freeze keeps the health of its beginning in the selection
				health = d.Status
			}
			if health == rota.Down {
				t.since = laterOf(t.since, d.Since)
				t.seen = append(t.seen, cmp.Or(e.Monitor, e.Address).String()+" "+downReason(d.Votes))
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
	return t
}

// judge returns the kind of the problem and since when there is one; an empty kind: there is none.
func (t *serviceTrouble) judge() (kind string, since time.Time) {
	sel := t.sel
	switch {
	case sel == nil:
		return problemWarmup, time.Time{}
	case !sel.DisabledSince.IsZero():
		return "", time.Time{}
	case len(t.Endpoints) == 0:
		return problemDown, sel.At
	case t.up == 0 && len(t.failing) > 0:
		return problemDown, t.since
	case sel.V4.Mode.Panic() || sel.V6.Mode.Panic():
		return problemPanic, laterOf(panicSince(&sel.V4), panicSince(&sel.V6))
	case len(t.failing) > 0:
		return problemDegraded, t.since
	case len(t.waiting) > 0:
		return problemWarmup, sel.At
	}
	return "", time.Time{}
}

func panicSince(p *rota.FamilyPick) time.Time {
	if p.Mode.Panic() {
		return p.Since
	}
	return time.Time{}
}

func laterOf(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// maxNamed is the number of endpoints, vantages or names that a text lists.
const maxNamed = 3

func shortNames(names []rota.Name) []string {
	var out []string
	for _, n := range names {
		out = append(out, n.Short())
	}
	return out
}

// maxReasons is the number of reasons for which endpoints of one service are down that a text tells.
const maxReasons = 2

// writeService puts the trouble of a service into words: who sees what, and what clients get.
func (v *view) writeService(in *situation, p *Problem, t *serviceTrouble) {
	switch {
	case t.sel == nil:
		p.Text = "It has no answer yet."
		return
	case len(t.Endpoints) == 0:
		p.Text = "It has no endpoint. "
		if names := v.Unresolved(t.Service); len(names) > 0 {
			p.Text = "No address is known yet of " + humanize.Names(shortNames(names), maxNamed) + ". "
		}
		p.Text += sentence(t.answer(v.Records(t.Name)))
		return
	case p.Kind == problemWarmup:
		p.Text = v.waitingText(t)
		return
	case len(t.failing) == 0: // in panic because of what people, or the endpoints themselves, said
		v.writeTakenOut(p, t)
		return
	}
	seen, told := v.sights(t.Name, t.failing), 0
	for _, s := range seen[:min(len(seen), maxReasons)] {
		p.Text += s.sentence() + ". "
		told += len(s.endpoints)
	}
	if more := len(t.failing) - told; more > 0 {
		p.Text += areMore(more) + " down for other reasons. "
	}
	p.Text += v.outcome(t, &seen[0])
	if len(t.taken) > 0 {
		p.Text += fmt.Sprintf(" %s taken out by hand.", areMore(len(t.taken)))
	}
	p.Text += v.expiredText(in, t)
}

// expiredText says that an override of an endpoint that is down has expired.
func (v *view) expiredText(in *situation, t *serviceTrouble) string {
	for _, e := range t.failing { // an override that was over when the endpoint failed explains nothing
		o := in.overridden()[rota.EndpointID{Service: t.Name, Address: e.Address}]
		if d, _, _ := v.DecidingVerdict(t.Name, e); o != nil && !v.now.Before(o.Expires) && !d.Since.After(o.Expires) {
			return fmt.Sprintf(" The %s of %s by %s has expired.", o.Action, e.Address, o.Author)
		}
	}
	return ""
}

// areMore returns such as "1 more is" or "3 more are".
func areMore(n int) string {
	if n == 1 {
		return "1 more is"
	}
	return fmt.Sprintf("%d more are", n)
}

// sentence ends a text with a full stop, and begins it with a capital letter, unless the first word is a name or a command.
func sentence(text string) string {
	word, _, _ := strings.Cut(text, " ")
	if strings.ContainsFunc(strings.TrimRight(word, ",:"), func(r rune) bool { return r < 'A' || 'Z' < r && r < 'a' || 'z' < r }) {
		return text + "."
	}
	return strings.ToUpper(text[:min(1, len(text))]) + text[min(1, len(text)):] + "."
}

// outcome says what follows for the answer.
func (v *view) outcome(t *serviceTrouble, s *sight) string {
	decides := ""
	if s.voices > 1 {
		decides = fmt.Sprintf("%d of %d decide, so ", s.need, s.voices)
	}
	they := "it"
	if len(t.failing) > 1 {
		they = "they"
	}
	of := t.panicFamily()
	switch {
	case of == nil && v.Frozen() != nil && slices.ContainsFunc(t.failing, t.serves):
		return "A freeze keeps " + map[string]string{"it": "it", "they": "them"}[they] + " in the answer."
	case of == nil:
		if old := slices.DeleteFunc(slices.Clone(t.Publish), func(p string) bool { return !v.keepsOld(p, t) }); len(old) > 0 {
			return sentence(decides + they + " should leave the answer, but " + humanize.Names(old, maxNamed) + " still has the old records")
		}
		return sentence(decides+they+" left the answer") + " " + sentence(t.answer(v.Records(t.Name)))
	case t.up == 0:
		return "No endpoint is up, so " + t.answer(v.Records(t.Name)) + "."
	case of.Mode == rota.ModeNone:
		return fmt.Sprintf("No%s endpoint is up, so %s.", t.familyWord(of), t.answer(v.Records(t.Name)))
	case of.Mode == rota.ModeFallback:
		return "One address family has no endpoint that is up, and families is together, so " + t.answer(v.Records(t.Name)) + "."
	}
	down := 0
	for _, e := range t.failing {
		if e.Address.Zone() == "" && e.Address.Is4() == (of == &t.sel.V4) {
			down++
		}
	}
	return fmt.Sprintf("That is %d of %d%s endpoints, too many to believe, so %s.", down, len(of.Candidates), t.familyWord(of), t.answer(v.Records(t.Name)))
}

// serves reports whether an endpoint is in the answer.
func (t *serviceTrouble) serves(e *rota.Endpoint) bool {
	m := t.sel.Candidate(e.Address)
	return m != nil && m.Serves()
}

// panicFamily returns the address family that is in panic, or nil.
func (t *serviceTrouble) panicFamily() *rota.FamilyPick {
	for _, f := range []*rota.FamilyPick{&t.sel.V4, &t.sel.V6} {
		if f.Mode.Panic() {
			return f
		}
	}
	return nil
}

// familyWord names the address family, if the service has both.
func (t *serviceTrouble) familyWord(f *rota.FamilyPick) string {
	switch {
	case len(t.sel.V4.Candidates) == 0 || len(t.sel.V6.Candidates) == 0:
		return ""
	case f == &t.sel.V4:
		return " IPv4"
	}
	return " IPv6"
}

// answer says what clients get now.
func (t *serviceTrouble) answer(records rota.Records) string {
	if alias := records.Alias(); alias != "" {
		return "clients get the fallback " + alias.Short()
	}
	now := stringsOf(records.Addresses())
	f := t.panicFamily()
	switch {
	case len(now) == 0:
		return "clients get no address"
	case f != nil && len(now) == len(t.Endpoints) && len(now) > 1:
		return fmt.Sprintf("rota keeps answering all %d", len(now))
	case f != nil && f.Mode == rota.ModeKeep:
		return "the last good answer stays: " + humanize.Names(now, maxNamed)
	}
	return "clients get " + humanize.Names(now, maxNamed)
}

// writeTakenOut describes a panic because people took the endpoints out, or because these announced to drain.
func (v *view) writeTakenOut(p *Problem, t *serviceTrouble) {
	who := "Every endpoint drains"
	if len(t.taken) > 0 {
		last := lastTaken(t.taken)
		p.By, p.Since = last.Author, last.Set
		who = last.Author + " took out the last endpoint" + inQuotes(last.Reason)
		p.Next = "rota ready " + rota.ShellWord(t.Name.Short())
	}
	p.Text = who + ", so " + t.answer(v.Records(t.Name)) + "."
	if len(t.alsoDown) > 0 {
		p.Text += " The checks fail, too: " + v.sights(t.Name, t.alsoDown)[0].sentence() + "."
	}
	if len(t.alsoDown) == len(t.Endpoints) { // then the end of the overrides brings none back
		p.Next = "rota explain " + rota.ShellWord(t.Name.Short())
	}
}

// waitingText describes endpoints without a verdict.
func (v *view) waitingText(t *serviceTrouble) string {
	var names []string
	why := ""
	for _, e := range t.waiting {
		names = append(names, e.Address.String())
		if why == "" {
			votes := v.votesByCheck(e)
			if why = v.notProbedReason(votes); why == "" {
				why = v.noReportReason(votes)
			}
		}
	}
	text := "There is no verdict yet on " + humanize.Names(names, maxNamed)
	if why != "" {
		text += ": " + why
	}
	if !slices.Contains(t.Publish, rota.Embedded) {
		return text + ". Until then the DNS keeps the records that it has."
	}
	return text + ". " + sentence(t.answer(v.Records(t.Name)))
}

// lastOverrides returns the last override of each endpoint in history that nobody has ended.
func lastOverrides(history []rota.Record) map[rota.EndpointID]*rota.Override {
	out := map[rota.EndpointID]*rota.Override{}
	for i := range history {
		e := &history[i].Event
		switch {
		case history[i].Refused != "":
		case e.Kind == rota.EventOverride:
			for j := range e.Overrides {
				out[e.Overrides[j].Endpoint] = &e.Overrides[j]
			}
		case e.Kind == rota.EventLift:
			for _, id := range e.Lift {
				delete(out, id)
			}
		}
	}
	return out
}
