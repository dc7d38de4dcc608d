package config

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// Pack returns a copy of the configuration with a list in place of Spec.Services, which has the same services. Of 100,000 services it takes a sixth of the memory.
func (c *Config) Pack(services rota.ServiceList) *Config {
	out := *c
	out.Spec.Services, out.packed = nil, services
	return &out
}

// Unpack returns the configuration with Spec.Services.
func (c *Config) Unpack() *Config {
	if c.packed.Len() == 0 {
		return c
	}
	out := *c
	out.Spec.Services, out.packed = c.packed.Services(), rota.ServiceList{}
	return &out
}

// Split returns the spec without its services, and these, whether the configuration is packed or not.
func (c *Config) Split() (rest rota.Spec, services rota.ServiceList, err error) {
	rest, services = c.Spec, c.packed
	if rest.Services = nil; len(c.Spec.Services) > 0 {
		services, err = rota.ListOf(c.Spec.Services)
	}
	return rest, services, err
}

// IsIn reports whether a state has all services.
func (c *Config) IsIn(st *rota.State) bool {
	if !c.packed.Same(st.ConfiguredServices()) {
		for name := range c.packed.Names() {
			if !st.HasService(name) {
				return false
			}
		}
	}
	return !slices.ContainsFunc(c.Spec.Services, func(v rota.Service) bool { return !st.HasService(v.Name) })
}

// CountServices returns how many services there are, whether the configuration is packed or not.
func (c *Config) CountServices() int { return len(c.Spec.Services) + c.packed.Len() }
