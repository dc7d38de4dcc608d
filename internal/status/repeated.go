package status

import (
	"fmt"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/patience"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// A server in a crash loop is up most of the time. Whoever reads of its failover and finds it working needs to be told
// what rota has seen.

func (in *situation) repeats(e *rota.Endpoint) bool {
	return in.view.repeating()[e.Address.WithZone("")]
}

// repeatedText names those of the endpoints that fail again and again. It returns "" if none does.
func (in *situation) repeatedText(endpoints []*rota.Endpoint) string {
	servers := humanize.Distinct(addressesOf(where(endpoints, in.repeats)))
	if len(servers) == 0 {
		return ""
	}
	return fmt.Sprintf("%s %s again and again: at least %d times in the last %.0f minutes.",
		humanize.Names(servers, maxNamed), verb("fail", len(servers) > 1), patience.Forgiven+1, patience.Window.Minutes())
}

// addRepeated adds repeatedText to the cause of a problem.
func (in *situation) addRepeated(p *Problem, failing []*rota.Endpoint) {
	if text := in.repeatedText(failing); text != "" {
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

// unreliableStandbyText says that the next failover could only go to servers in a crash loop, or returns "". Such a server
// passes its checks most of the time, so it counts as ready.
func (in *situation) unreliableStandbyText(t *serviceTrouble) string {
	class := troubleGroup{services: []serviceTrouble{*t}}
	unreliable := where(class.heldEndpoints(), in.repeats)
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
	if in.repeatedText(g.heldEndpoints()) != "" {
		return 0
	}
	return FailoverAfter
}
