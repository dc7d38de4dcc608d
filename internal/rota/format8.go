package rota

import "slices"

// needsFormat8 reports whether a service has settings that nodes before format 8 do not know.
func needsFormat8(v Service) bool {
	nameFails := func(e Endpoint) bool { return e.Conditions.NameFails } // forgetFailingNames removes it
	return v.Policy.WithoutLeader != "" || slices.ContainsFunc(v.Endpoints, nameFails) || slices.ContainsFunc(v.ByName, nameFails)
}

func (v *Service) forgetFormat8() { v.Policy.WithoutLeader = "" }

func (s *Spec) needsFormat8() bool {
	return s.Quorum.marked() || slices.ContainsFunc(s.Services, needsFormat8) ||
		slices.ContainsFunc(s.Registers, func(r RegisterTemplate) bool { return needsFormat8(r.Service) })
}

func (x *SpecEdit) needsFormat8() bool {
	return slices.ContainsFunc(x.Services, needsFormat8) || x.Rest != nil && x.Rest.needsFormat8()
}

func (e *Event) needsFormat8() bool {
	return len(e.Ends) > 0 ||
		e.Spec != nil && e.Spec.needsFormat8() ||
		slices.ContainsFunc(e.Added, func(x AddedChange) bool { return needsFormat8(x.Service) }) ||
		e.Backup != nil || e.Zones != nil && len(e.Zones.Serials) > 0 ||
		slices.ContainsFunc(e.Resolved, isFailing) ||
		slices.ContainsFunc(e.Signed, SignedZone.needsFormat8) ||
		e.Edit != nil && e.Edit.needsFormat8() ||
		e.Discovered != nil && slices.ContainsFunc(e.Discovered.Services, needsFormat8)
}

// forgetFormat8 removes from the state what older nodes do not know. It decides no service again, because they do not either.
func (t *transaction) forgetFormat8() error {
	if err := t.forgetFailingNames(); err != nil {
		return err
	}
	t.state.signed = t.state.signed.withoutFormat8()
	s, err := t.state.Catalog().withoutFormat8()
	if err != nil {
		return err
	}
	discovered := slices.Clone(t.state.Catalog().foundWithAdded())
	for i := range discovered {
		discovered[i].Service.forgetFormat8()
	}
	discovered, s.added = splitAdded(discovered)
	return t.useServices(s, discovered, nil)
}

// withoutFormat8 returns the configuration without the settings that older nodes do not know.
func (c configuration) withoutFormat8() (configuration, error) {
	c.spec.Quorum, c.spec.Registers = c.spec.Quorum.unmarked(), slices.Clone(c.spec.Registers)
	for i := range c.spec.Registers {
		c.spec.Registers[i].Service.forgetFormat8()
	}
	return c.edit(func(v *Service) bool { return needsFormat8(*v) }, (*Service).forgetFormat8)
}

func (z SignedZone) needsFormat8() bool {
	return z.GiveUp || z.Hold != "" || len(z.Others) > 0 || z.OthersTTL != 0 || slices.ContainsFunc(z.Keys, func(k ZoneKey) bool { return k.NoDS })
}

// InFormat returns the zone without what nodes of a format do not know.
func (z SignedZone) InFormat(format int) SignedZone {
	if format < 8 {
		z.GiveUp, z.Hold, z.Others, z.OthersTTL, z.Keys = false, "", nil, 0, slices.Clone(z.Keys)
		for i := range z.Keys {
			z.Keys[i].NoDS = false
		}
	}
	return z
}

func (all SignedZones) withoutFormat8() (out SignedZones) {
	for _, z := range all {
		out = append(out, z.InFormat(7))
	}
	return out
}
