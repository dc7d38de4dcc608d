package config

import (
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

// checkMonitorKey is the key monitor of a check. A check of the file that has it must be offered to requests, because it may ask a host that they must not.
var checkMonitorKey = field{
	key: "monitor", request: ownValueOnly, doc: "An address or a host name that is probed instead of the endpoint.", shape: addressOrHost,
	bind: bindMonitor(func(u *rota.Use) (*netip.Addr, *rota.Name) { return &u.Monitor, &u.MonitorName }),
}

// bindMonitor binds a key to a host that is only probed.
func bindMonitor[T any](of func(*T) (*netip.Addr, *rota.Name)) binding {
	return by(func(s *scope, n *syntax.Node, v *T) {
		var host rota.Endpoint
		(&scope{input: s.input, what: s.what}).addressOrHost(n, &host) // no client gets it, so loopback needs no warning
		address, name := of(v)
		*address, *name = host.Address, host.Name
	}, func(v *T) any {
		switch address, name := of(v); {
		case *name != "":
			return *name
		case address.IsValid():
			return address.String()
		}
		return nil
	})
}

// monitorOf returns a use without its check: with its own monitor, or else with the host name of its endpoint's.
func (s *scope) monitorOf(at *syntax.Node, kind rota.Kind, from []*syntax.Node) (u rota.Use) {
	switch s.read([]field{checkMonitorKey}, from, &u); {
	case u.HasMonitor() && !s.configured:
		s.Fail(at.At, "remove monitor, or write the service under services", "%s: a check of discovered endpoints cannot have a monitor", s.what)
	case !u.HasMonitor() && kind != rota.KindAgent:
		u.MonitorName = s.monitor
	}
	return u
}

// checksOf returns the checks of an endpoint that is written as a map.
func (s *scope) checksOf(n *syntax.Node, e *rota.Endpoint) []rota.Use {
	s.monitor = e.MonitorName
	defer func() { s.monitor = "" }()
	if n.Has("check") || n.Has("checks") {
		return s.checks(n)
	}
	if s.monitor == "" || s.refused {
		return s.own
	}
	if again := s.checks(s.layers[0]); again != nil { // they ask for another name
		return again
	}
	inherited := slices.Clone(s.own)
	for i, u := range inherited {
		if !u.HasMonitor() && u.Check.Kind != rota.KindAgent {
			inherited[i].Check, inherited[i].MonitorName = u.Check.WithHost(s.service, s.monitor.Short()), s.monitor
		}
	}
	return inherited
}

// monitorKinds are the kinds of checks that can tell a monitor's bad answer from its silence.
var monitorKinds = []rota.Kind{rota.KindHTTP, rota.KindHTTPS, rota.KindGRPC, rota.KindDNS}

// monitorErrorKey is on_error for monitorKinds.
var monitorErrorKey = field{
	key: "on_error", request: allowed, shape: word("unknown", "down"), only: monitorKinds,
	doc: "State of the endpoint when its monitor does not answer. Default: down.",
	bind: by(func(_ *scope, n *syntax.Node, c *rota.Check) {
		c.UnknownIfSilent = n.Text == rota.Unknown.String()
	}, func(c *rota.Check) any {
		if c.UnknownIfSilent {
			return rota.Unknown.String()
		}
		return nil
	}),
}

// requireMonitors refuses `on_error: unknown` in a check that asks the endpoint itself.
func requireMonitors(r *syntax.Report, v *rota.Service, at syntax.Place, what string) {
	lacksMonitor := func(u rota.Use) bool { return u.Check.UnknownIfSilent && !u.HasMonitor() }
	for _, all := range [][]rota.Endpoint{v.Endpoints, v.ByName} {
		for i := range all {
			if e := &all[i]; !e.Monitor.IsValid() && slices.ContainsFunc(e.Checks, lacksMonitor) {
				r.Fail(at, "remove on_error, or add monitor",
					"%s: a check of %s has `on_error: unknown` but no monitor, so a dead endpoint would keep its clients", what, e.Key())
				return
			}
		}
	}
}
