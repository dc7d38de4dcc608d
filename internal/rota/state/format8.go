package state

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
)

// needsFormat8 reports whether a service has settings that nodes before format 8 do not know.
func needsFormat8(v rota.Service) bool {
	nameFails := func(e rota.Endpoint) bool { return e.Conditions.NameFails } // forgetFailingNames removes it
	return v.Policy.WithoutLeader != "" || slices.ContainsFunc(v.Endpoints, nameFails) || slices.ContainsFunc(v.ByName, nameFails)
}

func forgetFormat8OfService(v *rota.Service) { v.Policy.WithoutLeader = "" }

func specNeedsFormat8(s *rota.Spec) bool {
	return markedQuorum(s.Quorum) || slices.ContainsFunc(s.Services, needsFormat8) ||
		slices.ContainsFunc(s.Registers, func(r rota.RegisterTemplate) bool { return needsFormat8(r.Service) })
}

func (x *SpecEdit) needsFormat8() bool {
	return slices.ContainsFunc(x.Services, needsFormat8) || x.Rest != nil && specNeedsFormat8(x.Rest)
}

func (e *Event) needsFormat8() bool {
	return len(e.Ends) > 0 ||
		e.Spec != nil && specNeedsFormat8(e.Spec) ||
		slices.ContainsFunc(e.Added, func(x AddedChange) bool { return needsFormat8(x.Service) }) ||
		e.Backup != nil || e.Zones != nil && len(e.Zones.Serials) > 0 ||
		slices.ContainsFunc(e.Resolved, isFailing) ||
		slices.ContainsFunc(e.Signed, dnssec.SignedZone.NeedsFormat8) ||
		e.Edit != nil && e.Edit.needsFormat8() ||
		e.Discovered != nil && slices.ContainsFunc(e.Discovered.Services, needsFormat8)
}

// forgetFormat8 removes from the state what older nodes do not know. It decides no service again, because they do not either.
func (t *transaction) forgetFormat8() error {
	if err := t.forgetFailingNames(); err != nil {
		return err
	}
	t.state.signed = t.state.signed.WithoutFormat8()
	s, err := t.state.Catalog().withoutFormat8()
	if err != nil {
		return err
	}
	discovered := slices.Clone(t.state.Catalog().foundWithAdded())
	for i := range discovered {
		forgetFormat8OfService(&discovered[i].Service)
	}
	discovered, s.added = splitAdded(discovered)
	return t.useServices(s, discovered, nil)
}

// withoutFormat8 returns the configuration without the settings that older nodes do not know.
func (c configuration) withoutFormat8() (configuration, error) {
	c.spec.Quorum, c.spec.Registers = unmarkedQuorum(c.spec.Quorum), slices.Clone(c.spec.Registers)
	for i := range c.spec.Registers {
		forgetFormat8OfService(&c.spec.Registers[i].Service)
	}
	return c.edit(func(v *rota.Service) bool { return needsFormat8(*v) }, forgetFormat8OfService)
}
