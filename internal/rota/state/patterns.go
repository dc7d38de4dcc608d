package state

import (
	"fmt"
	"iter"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// Matcher finds the endpoints that people name by patterns.
type Matcher struct {
	catalog  *Catalog
	resolved rota.ResolvedNames
}

// Matcher returns the matcher for the services and hosts of the state.
func (s *State) Matcher() Matcher { return Matcher{s.Catalog(), s.resolved} }

// Match returns the endpoints that a pattern names, sorted: a service (www.example.org), one endpoint of it (www.example.org/192.0.2.10), an
// address in any service (192.0.2.10), site:NAME, or label:KEY=VALUE of an endpoint or its service. Service names may contain the wildcards of
// path.Match; * also matches dots. Services that a source has found may be named without the source: web.default for web.default.kubernetes. A host
// name can stand for an address. It is an error if no endpoint matches.
func (m Matcher) Match(pattern string) ([]rota.EndpointID, error) {
	for _, p := range m.meanings(pattern) {
		if out, err := m.match(p); err != nil || len(out) > 0 {
			slices.SortFunc(out, rota.CompareEndpoints)
			return out, err
		}
	}
	return nil, fmt.Errorf("%q names no endpoint; `rota get endpoints` lists them", pattern)
}

// MatchServices returns the services with an endpoint that a pattern of Match names. A service that has no endpoints is named by its name or label.
func (m Matcher) MatchServices(pattern string) []rota.Name {
	var out []rota.Name
	for _, p := range m.meanings(pattern) {
		accept, err := m.matcher(p)
		if err != nil || len(out) > 0 {
			break
		}
		for v := range m.servicesFor(p) {
			named := len(v.Endpoints) == 0 && accept(v, &rota.Endpoint{})
			for j := range v.Endpoints {
				named = named || accept(v, &v.Endpoints[j])
			}
			if named {
				out = append(out, v.Name)
			}
		}
	}
	return out
}

// meanings returns the patterns to try, in order. A name means a host only if no service has it; */HOST always means the host.
func (m Matcher) meanings(pattern string) []string {
	out := m.catalog.fullPatterns(pattern)
	if host, ok := parseHost(pattern); ok && m.catalog.ServiceNamed(host) == nil {
		out = append(out, "*/"+pattern)
	}
	return out
}

// fullPatterns returns a pattern, and what it stands for if it matches nothing: the same with the name of each source.
func (c *Catalog) fullPatterns(pattern string) []string {
	out := []string{pattern}
	service, address, one := strings.Cut(pattern, "/")
	if strings.Contains(service, ":") {
		return out
	}
	for _, source := range c.Sources() {
		full := strings.TrimSuffix(service, ".") + "." + source
		if one {
			full += "/" + address
		}
		out = append(out, full)
	}
	return out
}

func (m Matcher) match(pattern string) ([]rota.EndpointID, error) {
	accept, err := m.matcher(pattern)
	if err != nil {
		return nil, err
	}
	var out []rota.EndpointID
	for v := range m.servicesFor(pattern) {
		for j := range v.Endpoints {
			if accept(v, &v.Endpoints[j]) {
				out = append(out, rota.EndpointID{Service: v.Name, Address: v.Endpoints[j].Address})
			}
		}
	}
	return out, nil
}

// CheckPattern returns an error if Match could never use a pattern.
func CheckPattern(pattern string) error {
	_, err := new(State).Matcher().matcher(pattern)
	return err
}

// servicesFor yields the services that a pattern can name: for the name of a service only this one, otherwise all.
func (m Matcher) servicesFor(pattern string) iter.Seq[*rota.Service] {
	service, _, _ := strings.Cut(pattern, "/")
	if _, err := netip.ParseAddr(pattern); err == nil || strings.ContainsAny(service, `:*?[\`) {
		return ServiceList{m.catalog.services}.All()
	}
	return func(yield func(*rota.Service) bool) {
		if v := m.catalog.service(rota.Name(strings.ToLower(strings.TrimSuffix(service, ".")) + ".")); v != nil {
			yield(v)
		}
	}
}

func (m Matcher) matcher(pattern string) (func(*rota.Service, *rota.Endpoint) bool, error) {
	if site, ok := strings.CutPrefix(pattern, "site:"); ok {
		return func(_ *rota.Service, e *rota.Endpoint) bool { return e.Site == site }, nil
	}
	if label, ok := strings.CutPrefix(pattern, "label:"); ok {
		k, want, ok := strings.Cut(label, "=")
		if !ok {
			return nil, fmt.Errorf("pattern %q: want label:KEY=VALUE", pattern)
		}
		return func(v *rota.Service, e *rota.Endpoint) bool {
			if got, ok := e.Labels[k]; ok {
				return got == want
			}
			got, ok := v.Labels[k]
			return ok && got == want
		}, nil
	}
	if a, err := netip.ParseAddr(pattern); err == nil {
		return func(_ *rota.Service, e *rota.Endpoint) bool { return e.Address == a }, nil
	}
	service, endpoint, one := strings.Cut(pattern, "/")
	accept := func(*rota.Endpoint) bool { return true }
	if one {
		var ok bool
		if accept, ok = m.endpointMatcher(endpoint); !ok {
			return nil, fmt.Errorf("pattern %q: %q is not an address or a host name", pattern, endpoint)
		}
	}
	glob := strings.ToLower(strings.TrimSuffix(service, "."))
	if _, err := path.Match(glob, ""); err != nil || glob == "" {
		return nil, fmt.Errorf("pattern %q: want SERVICE, SERVICE/ADDRESS, ADDRESS, HOST, site:NAME or label:KEY=VALUE", pattern)
	}
	return func(v *rota.Service, e *rota.Endpoint) bool {
		ok, _ := path.Match(glob, v.Name.Short())
		return ok && accept(e)
	}, nil
}

// endpointMatcher is matcher for the part of a pattern after the slash. A host is the name by which an endpoint is configured, a registered
// host, or a node of Kubernetes.
func (m Matcher) endpointMatcher(text string) (func(*rota.Endpoint) bool, bool) {
	if a, err := netip.ParseAddr(text); err == nil {
		return func(e *rota.Endpoint) bool { return e.Address == a }, true
	}
	host, ok := parseHost(text)
	addresses := slices.Clone(m.resolved.AddressesOf(host)) // other services may have them without the name, or under another one
	for _, h := range m.catalog.hosts {
		if h.record == host || h.Host == host.Short() {
			addresses = append(addresses, h.Addresses...)
		}
	}
	return func(e *rota.Endpoint) bool {
		return e.Name == host || e.Labels[rota.NodeLabel] == host.Short() || slices.Contains(addresses, e.Address)
	}, ok
}

// parseHost reads a host name. An address, also a mistyped one, is none.
func parseHost(text string) (rota.Name, bool) {
	n, err := rota.ParseName(text)
	return n, err == nil && !strings.ContainsAny(text, `:/*?[\`) && strings.Trim(text, "0123456789.") != ""
}
