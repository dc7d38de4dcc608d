package status

import (
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
)

// The services are shared, but each node takes its publishers from its own file. So after an edit on one follower, the
// services may name a publisher that the leader lacks. Nobody writes to that DNS, as if the publisher failed.

// codeMissing is the PublishedZone.Code of such a publisher.
const codeMissing = "missing"

// NamedPublishers returns the publishers that services name, sorted. It leaves out rota's own name server.
func NamedPublishers(services state.ServiceList) []string {
	var names []string
	collect := func(svc *rota.Service) bool {
		for _, name := range svc.Publish {
			if name != rota.Embedded && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
		return false
	}
	for range services.Like(collect) { // Like asks once for all similar services, and copies none
	}
	slices.Sort(names)
	return names
}

// MissingPublisher returns the status of a publisher that services name and that the leader lacks. The zones are not
// known, because only the publisher could find them.
func MissingPublisher(name, leader string, st *state.State, history []explain.Record) PublisherStatus {
	file := "the current configuration file"
	editor := lastEditor(history, leader)
	if slices.ContainsFunc(st.Members().Nodes(), func(n state.Node) bool { return n.Name == editor }) {
		file = "the file of " + editor
	} else if editor != "" { // the event of `rota reload` names the person, not the node
		file = "the file that " + editor + " has reloaded"
	}
	why := fmt.Sprintf("the configuration file of the leader %s lacks this publisher; copy %s to %s, and run `rota reload` there",
		leader, file, leader)
	zone := PublishedZone{State: "failing", Code: codeMissing, Error: why, Records: []rota.RRset{}}
	return PublisherStatus{Publisher: name, Zones: []PublishedZone{zone}}
}

// lastEditor returns the actor of the newest event that changed the services, or "" if history does not have it. The
// leader's own events do not count, because its file cannot have named the publisher.
func lastEditor(history []explain.Record, leader string) string {
	for i := range slices.Backward(history) {
		e := &history[i].Event
		hasServices := e.Kind == state.EventSpec && (e.Spec != nil || e.Edit != nil)
		if hasServices && history[i].Refused == "" && e.Actor != leader {
			return e.Actor
		}
	}
	return ""
}
