package scenario

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota/leader"
)

// DNSLostAfter is how long a DNS must not answer before the leader asks other nodes.
const DNSLostAfter = 10 * time.Second

// path is the way from a node to the DNS of a publisher.
type path struct{ node, publisher string }

// setPublisherFault changes what the DNS of a publisher does for one node, or without one for everybody.
func (env *environment) setPublisherFault(verb Verb, publisher, node string) {
	if verb == Up {
		verb = ""
	}
	if node != "" {
		env.pathFaults[path{node, publisher}] = verb
		return
	}
	env.publisherFaults[publisher] = verb
	for _, v := range env.run.vantages {
		delete(env.pathFaults, path{v.Name, publisher})
	}
}

// unreachableFrom is Options.Unreachable.
func (env *environment) unreachableFrom(node string) (publishers []string) {
	for _, p := range env.run.publishers {
		if env.isolated[node] || env.publisherFaults[p.Name] == Down || env.pathFaults[path{node, p.Name}] == Down || env.lacksPrimary(p, node) {
			publishers = append(publishers, p.Name)
		}
	}
	return publishers
}

// planHandover follows a write that failed. If the DNS stays unreachable, the leader hands over to a voter that reaches more.
func (r *Run) planHandover() {
	t := r.term
	if r.o.Unreachable == nil || len(r.o.Unreachable(t.node.Name)) == 0 {
		return
	}
	r.after(DNSLostAfter+time.Second, func() { // a node looks once a second
		here, lost := r.reachOf(t.node.Name)
		i := slices.IndexFunc(r.vantages, func(v *vantage) bool {
			there, _ := r.reachOf(v.Name)
			return r.canLead(v) && leader.ReachesMore(there, here, lost)
		})
		if r.term != t || i < 0 {
			return
		}
		r.beginTerm(r.vantages[i])
	})
}

// reachOf returns the publishers whose DNS a node reaches, and the others.
func (r *Run) reachOf(node string) (reach leader.Reach, lost []leader.Loss) {
	unreachable := r.o.Unreachable(node)
	for _, p := range r.publishers {
		if slices.Contains(unreachable, p.Name) {
			lost = append(lost, leader.Loss{Publisher: p.Name})
		} else {
			reach.Publishers = append(reach.Publishers, p.Name)
		}
	}
	return reach, lost
}
