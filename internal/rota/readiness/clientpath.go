package readiness

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// Clients may ask for other pages and other names than the checks do. `rota doctor` tries those pages and names once. A
// running node sends no requests besides its checks, so the judge lists these trials as omitted.

// listOmittedTrials adds the trials that apply to the service, and that the caller has not made.
func (s *service) listOmittedTrials() {
	const byDoctor = "; `rota doctor` does that for the services in the configuration file"
	if servers, _ := ComparedServers(s.Service); servers != nil && !s.facts.PagesCompared {
		s.add(notTried(rota.ConditionStandby, "", "a running node does not compare the pages and the HTTPS of the servers"+byDoctor))
		asksHTTPS := func(u rota.Use) bool { return !u.Observe && u.Check.Port == HTTPSPort }
		if !slices.ContainsFunc(servers[0].Checks, asksHTTPS) {
			s.add(notTried(rota.ConditionCheck, "", "a running node does not find out whether clients use another port than the check"+byDoctor))
		}
	}
	isNoService := func(host rota.Name) bool { return s.facts.State.Service(host) == nil }
	if slices.ContainsFunc(CheckedHosts(s.Service), isNoService) && !s.facts.HostsLookedUp {
		// The text names the key and not its value, so that all such services share one entry of the report.
		s.add(notTried(rota.ConditionWrite, "", "the name in the check's `host` is not a service, and a running node "+
			"does not look up whether a CNAME record leads from that name to this service"+byDoctor))
	}
}

// The ports at which a check that only connects shows that the endpoint is a web server.
const HTTPPort, HTTPSPort = 80, 443

// WebServers returns the endpoints that are web servers, in the order of their priority, and the check of the first of
// them. It leaves out the endpoints that are meant to look different or are not asked directly: aliases, endpoints in
// maintenance, and endpoints with a monitor.
func WebServers(v *rota.Service) (servers []rota.Endpoint, first *rota.Check) {
	for _, e := range v.Endpoints {
		if WebCheckOf(&e) != nil && !e.Alias && e.State == "" {
			servers = append(servers, e)
		}
	}
	if len(servers) == 0 {
		return nil, nil
	}
	slices.SortStableFunc(servers, func(a, b rota.Endpoint) int { return cmp.Compare(a.Priority, b.Priority) })
	return servers, WebCheckOf(&servers[0])
}

// ComparedServers returns the WebServers whose pages `rota doctor` compares, or nil. With expect_up, the replicas are
// meant to refuse the clients.
func ComparedServers(v *rota.Service) (servers []rota.Endpoint, first *rota.Check) {
	servers, first = WebServers(v)
	if len(servers) < 2 || v.Policy.ExpectUp > 0 {
		return nil, nil
	}
	return servers, first
}

// WebCheckOf returns the first required check that shows that an endpoint is a web server, or nil.
func WebCheckOf(e *rota.Endpoint) *rota.Check {
	for _, u := range e.Checks {
		c := u.Check
		isPage := c.Kind == rota.KindHTTP || c.Kind == rota.KindHTTPS
		onlyConnects := c.Kind == rota.KindTCP || c.Kind == rota.KindTLS
		isWebPort := onlyConnects && (c.Port == HTTPPort || c.Port == HTTPSPort)
		asksItself := !u.Unresolved() && e.Probed(u) == e.Address
		showsWebServer := isPage || isWebPort
		isRequired := !u.Observe
		if showsWebServer && isRequired && asksItself {
			return c
		}
	}
	return nil
}

// CheckedHosts returns the host names that the checks of a service ask for, without the names of the service and of the
// endpoints themselves. A CNAME record cannot point to a wildcard, so such a service has none.
func CheckedHosts(v *rota.Service) (out []rota.Name) {
	if len(v.Endpoints) < 2 || strings.HasPrefix(v.Name.String(), "*.") {
		return nil
	}
	for _, e := range v.Endpoints {
		for _, u := range e.Checks {
			if u.Observe || u.Check.Host == v.Name.Short() {
				continue
			}
			host, ok := domainName(u.Check.Host)
			if ok && host != e.Name && !slices.Contains(out, host) {
				out = append(out, host)
			}
		}
	}
	return out
}

// domainName reports false for an address, and for a host name without a domain.
func domainName(host string) (rota.Name, bool) {
	if _, err := netip.ParseAddr(host); err == nil {
		return "", false
	}
	name, err := rota.ParseName(host)
	return name, err == nil && strings.Contains(name.Short(), ".")
}
