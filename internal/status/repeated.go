package status

import (
	"fmt"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/patience"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// A server in a crash loop is up most of the time. Whoever reads of its failover and finds it working needs to be told
// what rota has seen.

func (v *View) repeats(e *rota.Endpoint) bool {
	return v.repeating()[e.Address.WithZone("")]
}

// repeatingServers returns the addresses of those of the endpoints that fail again and again.
func (v *View) repeatingServers(endpoints []*rota.Endpoint) []string {
	return humanize.Distinct(addressesOf(where(endpoints, v.repeats)))
}

// repeatedText names those of the endpoints that fail again and again. It returns "" if none does.
func (v *View) repeatedText(endpoints []*rota.Endpoint) string {
	servers := v.repeatingServers(endpoints)
	if len(servers) == 0 {
		return ""
	}
	return fmt.Sprintf("%s %s again and again: at least %d times in the last %.0f minutes.",
		humanize.Names(servers, maxNamed), verb("fail", len(servers) > 1), patience.Forgiven+1, patience.Window.Minutes())
}

// addRepeated adds repeatedText to the cause of a problem.
func (in *situation) addRepeated(p *Problem, failing []*rota.Endpoint) {
	if text := in.view.repeatedText(failing); text != "" {
		p.addCause(text)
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

// CrashLoop describes servers that are up at the moment, but stay out of answers because they fail again and again.
// It is no Problem, because no check fails, and so it changes no level.
type CrashLoop struct {
	Servers  []string
	Services []string
	Cause    Cause
}

// crashLoop returns nil if no such server exists.
func (in *situation) crashLoop(classes []*serviceClass) *CrashLoop {
	v := in.view
	if len(v.repeating()) == 0 {
		return nil
	}
	g := in.heldServices(classes)
	g.services = where(g.services, func(t serviceTrouble) bool { return v.crashLoopNote(&t) != "" })
	if len(g.services) == 0 {
		return nil
	}
	held := g.heldEndpoints()
	loop := &CrashLoop{Servers: v.repeatingServers(held), Services: g.names(in.state)}
	p := Problem{Kind: problemDegraded, Gets: GetsStandby, StandbyUnread: !v.areRead(g)}
	loop.Cause = Cause{
		Label: p.Label(), Level: LevelNote, Subject: humanize.Names(loop.Servers, maxNamed),
		Text: joinSentences(v.repeatedText(held), "rota keeps the standby in the answer while the failures continue."),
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
	unreliable := where(class.heldEndpoints(), in.view.repeats)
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
