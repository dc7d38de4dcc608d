package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/patience"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// A server in a crash loop is up most of the time. Whoever reads of its failover and finds it working needs to be told
// what rota has seen.

func (v *View) repeats(e *rota.Endpoint) bool {
	return v.repeating()[e.Address.WithZone("")]
}

// repeatingServers returns the addresses of those of the endpoints that fail again and again.
func (v *View) repeatingServers(endpoints []*rota.Endpoint) []string {
	return humanize.Distinct(addressesOf(immutable.Filter(endpoints, v.repeats)))
}

// repeatedText names those of the endpoints that fail again and again. It returns "" if none does.
func (v *View) repeatedText(endpoints []*rota.Endpoint) string {
	servers := serverTexts(immutable.Filter(endpoints, v.repeats))
	if len(servers) == 0 {
		return ""
	}
	return fmt.Sprintf("%s %s again and again: at least %d times in the last %.0f minutes.",
		humanize.Names(servers, maxNamed), verb("fail", len(servers) > 1), patience.Forgiven+1, patience.Window.Minutes())
}

// addRepeated adds repeatedText to the cause of a problem.
func (in *situation) addRepeated(p *problem.Problem, failing []*rota.Endpoint) {
	if text := in.view.repeatedText(failing); text != "" {
		p.AddCause(text)
	}
}

// heldEndpoints returns the endpoints of all services of the group that min_hold keeps out after a failure.
func (g *troubleGroup) heldEndpoints() []*rota.Endpoint {
	var held []*rota.Endpoint
	for i := range g.services {
		t := &g.services[i]
		for j := range t.Endpoints {
			if m := t.sel.Candidate(t.Endpoints[j].Address); m != nil && isHeldAfterFailure(m) {
				held = append(held, &t.Endpoints[j])
			}
		}
	}
	return held
}

// endsOfPlannedWork returns when the last drain or maintenance of each endpoint was ended, or has expired. It knows only
// the overrides that were set within the history. A lift proves nothing by itself, because `rota ready` also sends a lift
// for endpoints without an override.
func endsOfPlannedWork(history []explain.Record, now time.Time) map[rota.EndpointID]time.Time {
	ends, open := map[rota.EndpointID]time.Time{}, map[rota.EndpointID][]rota.Override{}
	end := func(id rota.EndpointID, e *state.Event) {
		isEnded := func(o rota.Override) bool { return e.Author == "" || e.Author == o.Author }
		for _, o := range immutable.Filter(open[id], isEnded) {
			ended := slices.MinFunc([]time.Time{e.At, o.Expires}, time.Time.Compare)
			ends[id] = rota.Later(ended, ends[id])
		}
		open[id] = slices.DeleteFunc(open[id], isEnded)
	}
	for i := range history {
		switch e := &history[i].Event; {
		case history[i].Refused != "":
		case e.Kind == state.EventLift:
			for _, id := range e.Lift {
				end(id, e)
			}
		case e.Kind == state.EventOverride:
			for _, o := range e.Overrides {
				end(o.Endpoint, e) // it replaces the earlier overrides of its author
				if o.TakesOut() {
					open[o.Endpoint] = append(open[o.Endpoint], o)
				}
			}
		}
	}
	for id, overrides := range open {
		for _, o := range overrides {
			if !o.ActiveAt(now) {
				ends[id] = rota.Later(o.Expires, ends[id])
			}
		}
	}
	return ends
}

// workEnded returns the time from which the failures of an endpoint count. Restarts during planned work are no crashes.
func (v *View) workEnded(service rota.Name, m *selection.Candidate) time.Time {
	return v.workEnds()[rota.EndpointID{Service: service, Address: m.Address}]
}

// keepsCrashing reports whether an endpoint has failed more often than five deploys would explain. This node counts only
// refusals and bad answers, so a server that hangs is recognized by the time for which its failures have kept it out.
func (v *View) keepsCrashing(service rota.Name, m *selection.Candidate) bool {
	isHeld := m.Cause == selection.CauseDelayed
	isOutForLong := isHeld && m.Fell.Sub(rota.Later(v.workEnded(service, m), m.Left)) >= patience.Window
	return isOutForLong || v.hasCrashingCheck(service, m)
}

// hasCrashingCheck looks only at the checks of one endpoint, because other applications on its host may work.
func (v *View) hasCrashingCheck(service rota.Name, m *selection.Candidate) bool {
	crashesBegan := v.crashing()
	if crashesBegan == nil {
		return false
	}
	e := v.State.Service(service).Endpoint(m.Address)
	return e != nil && slices.ContainsFunc(e.Checks, func(u rota.Use) bool {
		return !u.Observe && crashesBegan(e.Target(u)).After(v.workEnded(service, m))
	})
}

// countsAsDown reports whether an endpoint is only between two crashes of a loop. A second failure during a hold is not
// enough, because a deploy and its rollback look the same.
func (v *View) countsAsDown(service rota.Name, m *selection.Candidate) bool {
	isBetweenFailures := m.Health == rota.Up && v.Now.Sub(m.Fell) < crashesEndAfter
	isTakenOut := m.Cause.Origin() == selection.ByPerson
	return isBetweenFailures && !isTakenOut && v.keepsCrashing(service, m)
}

// crashingTargets returns the targets for which countsAsDown may be true although their services look ordinary.
func (v *evidence) crashingTargets() (ids []rota.TargetID) {
	crashesBegan := v.crashing()
	if crashesBegan == nil {
		return nil
	}
	for _, t := range v.State.Targets() {
		if !crashesBegan(t).IsZero() && v.Now.Sub(v.State.Verdict(t.ID).Since) < crashesEndAfter {
			ids = append(ids, t.ID)
		}
	}
	return ids
}

// crashingServices returns the services whose only problem is an endpoint that counts as down. The members of a class
// differ in the times and addresses of their held endpoints, so each of them is judged.
func (in *situation) crashingServices(classes []*serviceClass) *troubleGroup {
	g := &troubleGroup{kind: problem.KindDegraded}
	isHeld := func(m selection.Candidate) bool { return m.Cause == selection.CauseDelayed }
	for _, c := range classes {
		sel := in.state.Selection(c.Name)
		if sel == nil {
			continue
		}
		g.addIfCrashing(in.view, c.Name, sel)
		if slices.ContainsFunc(sel.Candidates(), isHeld) {
			for _, other := range c.others {
				g.addIfCrashing(in.view, other.name, in.state.Selection(other.name))
			}
		}
	}
	return g
}

func (g *troubleGroup) addIfCrashing(v *View, n rota.Name, sel *selection.Selection) {
	crashing := immutable.Filter(sel.Candidates(), func(m selection.Candidate) bool { return v.countsAsDown(n, &m) })
	if len(crashing) == 0 || !sel.DisabledSince.IsZero() {
		return
	}
	t := v.examine(&serviceClass{Service: v.State.Service(n)})
	for _, m := range crashing {
		if e := t.Endpoint(m.Address); e != nil {
			t.crashing = append(t.crashing, e)
		}
	}
	if kind, _ := t.judge(); kind == "" && len(t.crashing) > 0 {
		g.services = append(g.services, t)
	}
}

// crashLoopProblems continues the problem of a failed server between its crashes, so that the problem lasts long enough
// to be told. It changes no answer.
func (in *situation) crashLoopProblems(classes []*serviceClass) []Finding {
	g := in.crashingServices(classes)
	if len(g.services) == 0 {
		return nil
	}
	f := Finding{group: g, About: []string{}}
	f.movedByCrashes = immutable.Filter(g.services, func(t serviceTrouble) bool { return t.standbyServes() })
	var endpoints []*rota.Endpoint
	for i := range g.services {
		t := &g.services[i]
		endpoints = append(endpoints, t.crashing...)
		for _, e := range t.crashing {
			m := t.sel.Candidate(e.Address)
			began := cmp.Or(m.Left, m.Fell) // of a standby, the state has only the last failure
			if f.Since.IsZero() || began.Before(f.Since) {
				f.Since = began
			}
		}
		if !t.isHeldAtStandby() { // heldFailovers tells receivers about the others
			f.About = append(f.About, t.Name.Short())
		}
	}
	f.crashing = humanize.Distinct(addressesOf(endpoints))
	servers, several := humanize.Names(f.crashing, maxNamed), len(f.crashing) > 1
	f.Kind, f.Next = problem.KindDegraded, "rota status "+f.crashing[0]
	f.AddCause(cmp.Or(in.view.repeatedText(endpoints), servers+" failed again after leaving the answer."))
	f.AddEffect(servers + " " + verb("count", several) + " as down until two minutes after the last failure.")
	if names := g.names(in.state); len(names) == 1 {
		f.Subject, f.Service = names[0], names[0]
	} else {
		f.Subject, f.Services = servers+" in "+humanize.Count(len(names), "service"), names
		addServices(&f.Problem)
	}
	f.title = func() string { return g.titleWith(serverTexts(endpoints)) }
	f.setServed(in.view, g)
	f.FailedOver = false // no name in About has just failed over
	return []Finding{f}
}

// CrashLoop describes servers that are up at the moment, but fail again and again.
type CrashLoop struct {
	Servers  []string
	Services []string
	Cause    *Cause // a note on held servers that do not count as down yet; nil: a problem names the servers
}

// crashLoop returns nil if no such server exists.
func (in *situation) crashLoop(classes []*serviceClass, found []Finding) *CrashLoop {
	var servers, services []string
	for _, f := range immutable.Filter(found, func(f Finding) bool { return len(f.crashing) > 0 }) {
		servers, services = append(servers, f.crashing...), append(services, f.Named()...)
	}
	if len(servers) > 0 {
		return &CrashLoop{Servers: humanize.Distinct(servers), Services: services}
	}
	v := in.view
	if len(v.repeating()) == 0 {
		return nil
	}
	g := in.heldServices(classes)
	g.services = immutable.Filter(g.services, func(t serviceTrouble) bool { return v.crashLoopNote(&t) != "" })
	if len(g.services) == 0 {
		return nil
	}
	held := g.heldEndpoints()
	loop := &CrashLoop{Servers: v.repeatingServers(held), Services: g.names(in.state)}
	p := problem.Problem{Kind: problem.KindDegraded, Gets: problem.GetsStandby, StandbyUnread: !v.areRead(g)}
	loop.Cause = &Cause{
		Label: p.Label(), Level: problem.LevelNote, Subject: humanize.Names(loop.Servers, maxNamed),
		Text: humanize.JoinSentences(v.repeatedText(held), "rota keeps the standby in the answer while the failures continue."),
		Next: "rota status " + loop.Servers[0],
	}
	return loop
}

// crashLoopNote names the held endpoints of a service that fail again and again, or returns "".
func (v *View) crashLoopNote(t *serviceTrouble) string {
	if len(v.repeating()) == 0 {
		return ""
	}
	class := troubleGroup{services: []serviceTrouble{*t}}
	return strings.TrimSuffix(v.repeatedText(class.heldEndpoints()), ".")
}

// unreliableStandbyText says that the next failover could only go to servers in a crash loop, or returns "". Such a server
// passes its checks most of the time, so it counts as ready.
func (in *situation) unreliableStandbyText(t *serviceTrouble) string {
	class := troubleGroup{services: []serviceTrouble{*t}}
	unreliable := immutable.Filter(class.heldEndpoints(), in.view.repeats)
	if len(unreliable) == 0 || t.up-len(unreliable) > 1 {
		return ""
	}
	return "the only other choice is " + humanize.Names(addressesOf(unreliable), maxNamed) + ", which " +
		verb("fail", len(unreliable) > 1) + " again and again"
}

// heldPatience returns how long the services of a group must be held at their standbys before people are told. A crash
// loop needs no patience. Otherwise its names would be told in two messages: first those that happen to be down, and a
// minute later those that were held at that moment.
func (in *situation) heldPatience(g *troubleGroup) time.Duration {
	if in.view.repeatedText(g.heldEndpoints()) != "" {
		return 0
	}
	return FailoverAfter
}
