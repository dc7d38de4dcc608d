package rota

import (
	"hash/fnv"
	"iter"
	"net/netip"
	"slices"
)

// MaxMonitored is how many addresses of a monitor are probed. Each endpoint with the monitor has a check for each of them.
const MaxMonitored = 8

// HasMonitor reports whether the check asks another host than its endpoint.
func (u Use) HasMonitor() bool { return u.MonitorName != "" || u.Monitor.IsValid() }

// Unresolved reports whether no address of the check's monitor is known. Then nothing is probed, and the check has no result.
func (u Use) Unresolved() bool { return u.MonitorName != "" && !u.Monitor.IsValid() }

// IsRequiredProbe reports whether the check counts for the endpoint's health, and a vantage can probe it.
func (u Use) IsRequiredProbe() bool {
	return !u.Observe && !u.Unresolved() && u.Check.Kind != KindAgent
}

// repeats reports whether u is the check before it, at a further address of its monitor.
func (u Use) repeats(before Use) bool {
	return u.MonitorName != "" && u.MonitorName == before.MonitorName && before.Monitor.Less(u.Monitor)
}

// HasMonitorNames reports whether a check of the endpoint has a host name as its monitor.
func (e *Endpoint) HasMonitorNames() bool {
	return slices.ContainsFunc(e.Checks, func(u Use) bool { return u.MonitorName != "" })
}

// Targets yields what is probed for the endpoint.
func (e *Endpoint) Targets() iter.Seq[Target] {
	return func(yield func(Target) bool) {
		for _, u := range e.Checks {
			if !u.Unresolved() && !yield(e.Target(u)) {
				return
			}
		}
	}
}

// BestChecks returns each check of the endpoint once. A monitor is judged like an alias: by its best address, and by IPv6 only if no IPv4 address has a result.
func (e *Endpoint) BestChecks(status func(TargetID) Status) []Use {
	if !e.HasMonitorNames() {
		return e.Checks
	}
	beats := func(u, other Use) bool {
		a, b := status(e.Target(u).ID), status(e.Target(other).ID)
		if a != Unknown && b != Unknown && u.Monitor.Is4() != other.Monitor.Is4() {
			return u.Monitor.Is4()
		}
		return Better(a, b) != b
	}
	var out []Use
	for i, u := range e.Checks {
		if i == 0 || !u.repeats(e.Checks[i-1]) {
			out = append(out, u)
		} else if best := &out[len(out)-1]; beats(u, *best) {
			*best = u
		}
	}
	return out
}

// WithMonitors returns the endpoint with the addresses that its monitors have in this list. With an empty list, its checks are as configured.
func (all ResolvedNames) WithMonitors(e Endpoint, usable func(netip.Addr) bool) Endpoint {
	if !e.HasMonitorNames() {
		return e
	}
	var out []Use
	for i, u := range e.Checks {
		if i > 0 && u.repeats(e.Checks[i-1]) {
			continue
		}
		first := len(out)
		if u.MonitorName != "" {
			for _, u.Monitor = range all.AddressesOf(u.MonitorName) {
				if usable(u.Monitor) && len(out) < first+MaxMonitored {
					out = append(out, u)
				}
			}
			u.Monitor = netip.Addr{}
		}
		if len(out) == first {
			out = append(out, u)
		}
	}
	e.Checks = out
	return e
}

// OnlyMonitored reports whether the endpoint is an alias whose checks all ask other hosts. Its name is not looked up, because that of a tunnel has no addresses.
func (e *Endpoint) OnlyMonitored() bool {
	return e.Alias && (e.Monitor.IsValid() || e.MonitorName != "" || len(e.Checks) > 0 && !slices.ContainsFunc(e.Checks, func(u Use) bool { return !u.HasMonitor() }))
}

// Placeholder returns the address by which overrides and the API know an alias that is OnlyMonitored. It is in 0.0.0.0/8, where no host can be
// (RFC 1122 §3.2.1.3), and it is neither probed nor published.
func Placeholder(alias Name) netip.Addr {
	h := fnv.New32a()
	h.Write([]byte(alias))
	sum := h.Sum(nil)
	return netip.AddrFrom4([4]byte{0, sum[1], sum[2], sum[3] | 1})
}

// AddressText returns the address of the endpoint for people: its name, if the address is only a Placeholder.
func (e *Endpoint) AddressText() string {
	if e.OnlyMonitored() {
		return e.Name.Short()
	}
	return e.Address.String()
}

// IsDependency reports whether a check probably says nothing about the endpoint itself: it has its own monitor, and another required check has not.
func (e *Endpoint) IsDependency(u Use) bool {
	elsewhere := func(u Use) bool { return u.HasMonitor() && (u.MonitorName == "" || u.MonitorName != e.MonitorName) }
	return elsewhere(u) && slices.ContainsFunc(e.Checks, func(o Use) bool { return !o.Observe && !elsewhere(o) })
}

// ExcusesFailure reports whether a failure says nothing about the endpoint, because the monitor has given no answer.
// An expired certificate of the monitor is such a failure, but the status 503 is an answer.
func (c *Check) ExcusesFailure(class Class) bool {
	gaveNoAnswer := class.Unreachable() || class == ClassReset || class == ClassTLS || class == ClassCertificate
	return c.UnknownIfSilent && gaveNoAnswer
}
