package state

import (
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// indexSRV finds the services of the SRV records with a Domain. It refuses a name that two services need, which the file and a request may each think free.
func (b *compiler) indexSRV() error {
	c := b.c
	c.srvOwners = b.before.srvOwners
	matters := func(p *packedService) bool {
		return p != nil && (p.kind.like.Records.HasSRVDomain() || len(c.srvOwners) > 0 && p.kind.like.Records.HasSRV())
	}
	if !slices.ContainsFunc(b.edits, func(x definitionChange) bool { return matters(x.was) || matters(x.now) }) {
		return nil
	}
	all := map[rota.Name]rota.Name{}
	c.srvOwners = map[rota.Name]rota.Name{}
	for p := range servicesLike(c.services, func(v *rota.Service) bool { return v.Records.HasSRV() }) {
		for _, r := range p.kind.like.Records.SRV {
			n := r.Owner(p.name)
			if other := all[n]; other != "" {
				return fmt.Errorf("%w: services %q and %q both have SRV records at %s: remove them from one", ErrBadService, other.Short(), p.name.Short(), n.Short())
			}
			if all[n] = p.name; r.Domain != "" {
				c.srvOwners[n] = p.name
			}
		}
	}
	return nil
}

// ServiceDeriving returns the service that has a name among its DerivedNames, or "".
func (c *Catalog) ServiceDeriving(n rota.Name) rota.Name {
	for _, above := range []rota.Name{n.Parent(), n.Parent().Parent()} {
		if v := c.service(above); v != nil && slices.Contains(v.DerivedNames(), n) {
			return above
		}
	}
	return c.srvOwners[n]
}
