package state

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// An order without an end must outlast a reboot or a bad edit, which remove its endpoint for a while. But a cloud gives
// the address of a retired server to a new server, which must not stay drained for a year.

// goneServerGrace is how long such an order waits for its server to return.
const goneServerGrace = 24 * time.Hour

// namesOfHosts returns the names of the registered hosts of some services, by their endpoints.
func (hs *Hosts) namesOfHosts(isWanted func(service rota.Name) bool) map[rota.EndpointID][]string {
	names := map[rota.EndpointID][]string{}
	for _, h := range hs.all {
		if h.service == "" || !isWanted(h.service) {
			continue
		}
		for _, a := range h.Addresses {
			id := rota.EndpointID{Service: h.service, Address: a}
			names[id] = append(names[id], h.Host)
		}
	}
	return names
}

// noteHosts adds to new orders without an end which registered hosts they are meant for.
func (hs *Hosts) noteHosts(overrides []rota.Override) {
	services := map[rota.Name]bool{}
	for _, o := range overrides {
		services[o.Endpoint.Service] = o.EndsWithServer
	}
	hosts := hs.namesOfHosts(func(n rota.Name) bool { return services[n] })
	for i := range overrides {
		if o := &overrides[i]; o.EndsWithServer && len(hosts[o.Endpoint]) > 0 {
			o.Host = hosts[o.Endpoint][0]
		}
	}
}

// followServers shortens the orders whose server has gone, and gives those whose server is back their full length again.
func (t *transaction) followServers() {
	s := t.state
	if s.spec == t.before {
		return
	}
	hasChanged := func(n rota.Name) bool { return t.respecified[n] || t.undecided[n] || t.restores }
	endsWithServer := func(o *rota.Override) bool { return o.EndsWithServer }
	concerned := map[rota.Name][]rota.EndpointID{}
	for id := range immutable.All(s.overrides.strictest) {
		if hasChanged(id.Service) && slices.ContainsFunc(s.overrides.of(id), endsWithServer) {
			concerned[id.Service] = append(concerned[id.Service], id)
		}
	}
	if len(concerned) == 0 {
		return
	}
	hosts := s.hosts.namesOfHosts(func(n rota.Name) bool { return concerned[n] != nil })
	for n, ids := range concerned {
		service := s.Service(n)
		if service == nil {
			service = &rota.Service{}
		}
		endpoints := service.Indexed().ByAddress
		for _, id := range ids {
			t.followServer(id, endpoints.Position(id.Address) >= 0, hosts[id])
		}
	}
}

// followServer applies the rule to one endpoint. hosts are the registered hosts that have its address now.
func (t *transaction) followServer(id rota.EndpointID, exists bool, hosts []string) {
	overrides, anyChanged := t.state.overrides.of(id), false
	for i, o := range overrides {
		if !o.EndsWithServer || !t.state.IsActive(o, t.now) {
			continue
		}
		isOtherHost := o.Host != "" && len(hosts) > 0 && !slices.Contains(hosts, o.Host)
		isGone := !exists || isOtherHost
		if isGone == o.ServerGone {
			continue
		}
		changed := *o
		changed.ServerGone = isGone
		changed.Expires = o.Set.Add(o.Action.DefaultDuration())
		if isGone {
			changed.Expires = rota.Earlier(changed.Expires, t.now.Add(goneServerGrace))
		}
		overrides[i], anyChanged = &changed, true
	}
	if anyChanged {
		t.state.overrides.set(id, overrides)
	}
}
