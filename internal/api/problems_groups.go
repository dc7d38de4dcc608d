package api

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/humanize"
	"github.com/rota-dns/rota/internal/rota"
)

// troubleGroup is the services that have the same trouble for the same cause.
type troubleGroup struct {
	kind     string
	since    time.Time
	services []serviceTrouble // at least one
}

// cause returns a text that services have in common if one cause explains their trouble, or "" if the trouble is the service's own.
func (t *serviceTrouble) cause(kind string) string {
	switch {
	case t.sel == nil || len(t.Endpoints) == 0:
		return ""
	case kind == problemWarmup:
		return kind
	case len(t.failing) > 0:
		slices.Sort(t.seen)
		return kind + " " + strings.Join(t.seen, ", ")
	case len(t.taken) > 0:
		last := lastTaken(t.taken)
		return kind + " by " + last.Author + " " + last.Set.String()
	}
	return ""
}

// downReason returns the reason that most votes against an endpoint have.
func downReason(votes []rota.Vote) string {
	most, count := "", map[string]int{}
	for i := range votes {
		if v := &votes[i]; v.Status == rota.Down || v.Status == rota.Draining {
			if count[v.Reason]++; most == "" || count[v.Reason] > count[most] {
				most = v.Reason
			}
		}
	}
	return most
}

// groupProblem returns one problem for services that have the same trouble.
func (v *view) groupProblem(in *situation, g *troubleGroup) foundProblem {
	p := Problem{Kind: g.kind, Since: g.since}
	for i := range g.services {
		p.Services = append(p.Services, g.services[i].Name.Short())
	}
	first := &g.services[0]
	many := humanize.Count(len(g.services), "service")
	switch {
	case g.kind == problemWarmup:
		p.Subject, p.Next = many, "rota get endpoints"
	case len(first.failing) > 0:
		var addresses []string
		for _, e := range first.failing {
			addresses = append(addresses, e.Address.String())
		}
		p.Subject, p.Next = humanize.Names(addresses, maxNamed)+" in "+many, "rota status "+addresses[0]
	default:
		p.Subject, p.Next = many, "rota get overrides"
	}
	return foundProblem{Problem: p, about: p.Services, write: func(p *Problem) { v.writeGroup(in, p, g) }}
}

// writeGroup puts the trouble of several services into words. It takes the details from the first one.
func (v *view) writeGroup(in *situation, p *Problem, g *troubleGroup) {
	first := &g.services[0]
	switch {
	case p.Kind == problemWarmup:
		p.Text = v.waitingText(first)
		if before, _, ok := strings.Cut(p.Text, ". "); ok {
			p.Text = before + "."
		}
		p.Text = "They wait for their first verdicts. " + first.Name.Short() + ": " + p.Text
	case len(first.failing) == 0:
		last := lastTaken(first.taken)
		p.By, p.Since = last.Author, last.Set
		p.Text = last.Author + " took out the last endpoint of each" + inQuotes(last.Reason) + ". " + g.answers(v.State)
		if len(first.alsoDown) > 0 {
			p.Text += " The checks fail, too: " + v.sights(first.Name, first.alsoDown)[0].sentence() + "."
		}
	default:
		seen := v.sights(first.Name, first.failing)
		for _, s := range seen[:min(len(seen), maxReasons)] {
			p.Text += s.sentence() + ". "
		}
		p.Text += v.groupOutcome(g) + v.expiredText(in, first)
	}
	p.Text += " Services: " + humanize.Names(p.Services, maxNamed) + "."
}

// groupOutcome says what follows for the answers of the services.
func (v *view) groupOutcome(g *troubleGroup) string {
	they, them := "It", "it"
	if len(g.services[0].failing) > 1 {
		they, them = "They", "them"
	}
	switch g.kind {
	case problemDown:
		return "No endpoint of these services is up. " + g.answers(v.State)
	case problemPanic:
		return "That is too many of their endpoints to believe. " + g.answers(v.State)
	}
	var old []string
	for i := range g.services {
		t := &g.services[i]
		if v.Frozen() != nil && slices.ContainsFunc(t.failing, t.serves) {
			return "A freeze keeps " + them + " in the answers."
		}
		for _, publisher := range t.Publish {
			if !slices.Contains(old, publisher) && v.keepsOld(publisher, t) {
				old = append(old, publisher)
			}
		}
	}
	if len(old) > 0 {
		return they + " should leave the answers, but " + humanize.Names(old, maxNamed) + " still has old records."
	}
	return they + " left the answers, and clients get the other endpoints."
}

// answers says what clients of services without a good endpoint get.
func (g *troubleGroup) answers(st *rota.State) string {
	empty := 0
	for i := range g.services {
		if records := st.Records(g.services[i].Name); records.Alias() == "" && len(records.Addresses()) == 0 {
			empty++
		}
	}
	switch empty {
	case 0:
		return "Clients get what on_all_down says, by default the last good answers."
	case len(g.services):
		return "Clients get no address."
	}
	return fmt.Sprintf("Clients of %d of them get no address.", empty)
}

func lastTaken(taken []*rota.Override) *rota.Override {
	return slices.MaxFunc(taken, func(a, b *rota.Override) int { return a.Set.Compare(b.Set) })
}

func inQuotes(text string) string {
	if text == "" {
		return ""
	}
	return " (“" + text + "”)"
}
