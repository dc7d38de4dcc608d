package api

import (
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// HostOf returns the name by which an endpoint is configured, or else its address.
func HostOf(e *rota.Endpoint) string {
	if e.Name != "" {
		return e.Name.Short()
	}
	return e.Address.String()
}

// endpointOf returns nil if the endpoint was removed.
func endpointOf(st *state.State, id rota.EndpointID) *rota.Endpoint {
	if svc := st.Service(id.Service); svc != nil {
		return svc.Endpoint(id.Address)
	}
	return nil
}

// serverKey identifies a server by a host name or by an address.
type serverKey struct {
	name    rota.Name
	address netip.Addr
}

// serverKeysOf returns what other endpoints of the same server may have in common with an endpoint. A key may be zero.
func serverKeysOf(e *rota.Endpoint) [2]serverKey {
	if e.OnlyMonitored() { // its address is a placeholder
		return [2]serverKey{{name: e.Name}}
	}
	return [2]serverKey{{name: e.Name}, {address: e.Address}}
}

// withSameServers returns each group with all endpoints that share a host name or an address with one of its own.
// Stopping a server affects them too, although another service may know the server by another name or site.
func withSameServers(st *state.State, groups [][]rota.EndpointID) [][]rota.EndpointID {
	groupsOf := map[serverKey][]int{}
	for i, ids := range groups {
		for _, id := range ids {
			for _, key := range serverKeysOf(endpointOf(st, id)) {
				if key != (serverKey{}) && !slices.Contains(groupsOf[key], i) {
					groupsOf[key] = append(groupsOf[key], i)
				}
			}
		}
	}
	out := make([][]rota.EndpointID, len(groups))
	if len(groupsOf) == 0 {
		return out
	}
	for svc := range st.ServiceList().All() {
		for j := range svc.Endpoints {
			e := &svc.Endpoints[j]
			for _, key := range serverKeysOf(e) {
				for _, i := range groupsOf[key] {
					out[i] = append(out[i], rota.EndpointID{Service: svc.Name, Address: e.Address})
				}
			}
		}
	}
	for i := range out {
		out[i] = slices.Compact(out[i]) // an endpoint may have been found by both keys
	}
	return out
}

// fallbacksTo returns how many services now send their clients to the host name of some endpoints, as their fallback.
func fallbacksTo(st *state.State, ids []rota.EndpointID) (n int) {
	hosts := map[rota.Name]bool{}
	for _, id := range ids {
		if e := endpointOf(st, id); e != nil && e.Name != "" {
			hosts[e.Name] = true
		}
	}
	if len(hosts) == 0 {
		return 0
	}
	for svc := range st.ServiceList().All() {
		if hosts[svc.Safety.Fallback] && st.Records(svc.Name).Alias() == svc.Safety.Fallback {
			n++
		}
	}
	return n
}
