package probe

import (
	"context"
	"errors"
	"net/netip"
	"syscall"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// A route that comes from BGP or with a tunnel goes away when its site dies. So a missing route is a failed probe, if this machine had one to the target.
// But if it has no route to any target of that address family, the fault is its own, and the result stays unknown.

// Limits of the search for a target with a route, which delays other probes. One that it misses is noticed at its next success.
const (
	maxRouteLookups = 4096
	routeSearchGap  = time.Second // after a search that found nothing
)

// familyRoutes is what the scheduler knows about the routes of one address family.
type familyRoutes struct {
	last       netip.Addr       // a target that had a route lately
	nextSearch map[origin]int64 // not before this offset
}

// applyLostRoute returns the observation that counts for a probe of e. The caller holds the prober's mu.
func (s *scheduler) applyLostRoute(e *entry, t *Trace, o rota.Observation) rota.Observation {
	addr, routes := dialable(t.Address), &s.routes6
	if addr.Is4() {
		routes = &s.routes4
	}
	switch {
	case o.Status == rota.Up && !addr.IsLoopback():
		routes.last = addr
	case t.noRouteFrom == nil, e.visibility == neverSeen && !s.p.seen.has(e.id()):
	case s.p.uplink || s.hasAnyRoute(routes, *t.noRouteFrom, addr.Is4()):
		o.Status, o.Class, o.Reason = rota.Down, rota.ClassUnreachable, text.CleanReason("%s; there was a route before", o.Reason)
	}
	return o
}

// hasAnyRoute reports whether this machine has a route to a target of an address family. It asks the kernel: the probes of the other targets would tell only
// after an interval, when the first ones are down already.
func (s *scheduler) hasAnyRoute(routes *familyRoutes, from origin, v4 bool) bool {
	routed := func(a netip.Addr) bool { return from.localRouteError(a) == nil && !lacksRoute(from.device, a) }
	if routes.last.IsValid() && routed(routes.last) {
		return true
	}
	if s.now() < routes.nextSearch[from] {
		return false
	}
	tried := map[netip.Addr]bool{}
	for i := 0; i < s.list.len() && len(tried) < maxRouteLookups; i++ {
		a := dialable(s.list.addresses.at(i))
		if a.Is4() != v4 || a.IsLoopback() || tried[a] || neverProbed(a) != nil {
			continue
		}
		if tried[a] = true; routed(a) {
			routes.last = a
			return true
		}
	}
	if routes.nextSearch == nil {
		routes.nextSearch = map[origin]int64{}
	}
	routes.nextSearch[from] = s.now() + int64(routeSearchGap)
	return false
}

// localRouteError says why this machine has no route to addr; nil: it has one. The same error number also arrives in
// ICMP messages from routers. Connecting a UDP socket looks up the route and sends nothing, so it tells the two apart.
func (o origin) localRouteError(addr netip.Addr) error {
	c, err := o.dialUDP(context.Background(), netip.AddrPortFrom(addr, 9))
	if err != nil {
		return err
	}
	return c.Close()
}

// mayMeanNoRoute reports whether a missing route is one of the causes of an error.
func mayMeanNoRoute(err error) bool {
	switch errno, _ := errors.AsType[syscall.Errno](err); errno {
	case syscall.ENETUNREACH, syscall.ENETDOWN, syscall.EHOSTDOWN,
		syscall.EHOSTUNREACH, syscall.EINVAL, syscall.EACCES, // routes of the types unreachable, blackhole and prohibit (ip-route(8))
		syscall.EADDRNOTAVAIL: // no source address, as with the sysctl disable_ipv6
		return true
	}
	return false
}
