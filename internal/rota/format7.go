package rota

import (
	"encoding/json"
	"slices"
	"strings"
)

// needsFormat7 reports whether a service has settings that nodes before format 7 do not know.
func needsFormat7(v Service) bool {
	return v.Safety.marked() || v.Policy.needsFormat7() || v.Namespace != "" || v.Shared || v.RemovalDelay != 0 ||
		v.Records != nil || v.HasAliases() || slices.ContainsFunc(v.Endpoints, isAlias) ||
		slices.ContainsFunc(v.Endpoints, hasConditions) || slices.ContainsFunc(v.ByName, hasConditions) ||
		slices.ContainsFunc(v.Endpoints, checksNeedFormat7) || slices.ContainsFunc(v.ByName, checksNeedFormat7)
}

func checksNeedFormat7(e Endpoint) bool {
	return slices.ContainsFunc(e.Checks, func(u Use) bool { return u.Check != nil && u.Check.NeedsFormat7() })
}

// NeedsFormat7 reports whether older vantages cannot run the check.
func (c *Check) NeedsFormat7() bool {
	return c.Kind == KindUDP || len(c.Source) > 0 || c.Upgrade || c.SendHex != "" || c.ExpectHex != "" || c.StartTLS != "" ||
		slices.ContainsFunc(c.JSON, func(r JSONRule) bool { return r.OneOf() != nil })
}

// forgetFormat7 leaves what older nodes read of the endpoint. They keep a kind or a rule that they do not know, and have no result for it.
func (e *Endpoint) forgetFormat7() {
	e.Alias, e.Checks = false, slices.Clone(e.Checks)
	for i, u := range e.Checks {
		if c := *u.Check; c.NeedsFormat7() {
			c.Source, c.Upgrade, c.SendHex, c.ExpectHex, c.StartTLS = nil, false, "", "", ""
			e.Checks[i].Check = &c
		}
	}
}

func (p Policy) needsFormat7() bool { return p != p.beforeFormat7() }

// beforeFormat7 returns the part of the policy that older nodes know.
func (p Policy) beforeFormat7() Policy {
	if p.Pick == PickSticky {
		p.Pick = PickWeighted
	}
	return Policy{Answers: p.Answers, Pick: p.Pick, Families: p.Families, SlowStart: p.SlowStart}
}

func (v *Verdict) needsFormat7() bool { return v.Unreachable || len(v.UnreachableFrom) > 0 }

func windowNeedsFormat7(w Window) bool {
	return w.TimeZone != "" || len(w.Shifts) > 0 || hasServiceAndHost(w)
}

// hasServiceAndHost reports whether a window has a pattern that older nodes refuse.
func hasServiceAndHost(w Window) bool { return slices.ContainsFunc(w.Match, isServiceAndHost) }

func (s *Spec) needsFormat7() bool {
	return len(s.Sites) > 0 || s.Offer != "" || slices.ContainsFunc(s.Services, needsFormat7) || slices.ContainsFunc(s.Maintenance, windowNeedsFormat7) ||
		slices.ContainsFunc(s.Registers, func(r RegisterTemplate) bool { return needsFormat7(r.Service) || checksNeedFormat7(r.Endpoint) })
}

func (x *SpecEdit) needsFormat7() bool {
	return slices.ContainsFunc(x.Services, needsFormat7) || x.Rest != nil && x.Rest.needsFormat7()
}

// forgetFormat7 removes from the state what older nodes do not know, and decides the services again by their rules.
func (t *transaction) forgetFormat7() error {
	t.state.lacksMarks, t.state.updates = false, Updates{}
	for _, verdicts := range []*Map[TargetID, *Verdict]{&t.state.health.verdicts, &t.state.health.frozenVerdicts} {
		for id, v := range verdicts.All() {
			if v.needsFormat7() {
				plain := *v
				plain.Unreachable, plain.UnreachableFrom = false, nil
				*verdicts = verdicts.With(id, &plain)
			}
		}
	}
	for n, packed := range t.state.selections.All() {
		t.state.selections = t.state.selections.With(n, t.selectionPacker.WithoutFormat7(n, packed))
	}
	for id := range t.state.overrides.strictest.All() {
		var plain []*Override
		for _, o := range t.state.OverridesOf(id) {
			o.Match = ""
			plain = append(plain, &o)
		}
		t.state.overrides.set(id, plain)
	}
	t.state.publishing.leftovers = slices.Clone(t.state.publishing.leftovers)
	for i := range t.state.publishing.leftovers {
		t.state.publishing.leftovers[i].MaxChange = MaxChange{}
	}
	t.decideAll()
	t.state.inputs, t.state.zones, t.state.signed = nil, nil, nil

	s, err := t.state.Catalog().withoutFormat7()
	if err != nil {
		return err
	}
	discovered := slices.Clone(t.state.Catalog().foundWithAdded()) // as older nodes read a snapshot
	s.added, s.spec.Offer = AddedList{}, ""
	for i := range discovered {
		discovered[i].Since, discovered[i].Added = 0, nil
		discovered[i].Service.forgetFormat7()
	}
	return t.useServices(s, discovered, nil)
}

// withoutFormat7 returns the configuration without the settings that older nodes do not know.
func (c configuration) withoutFormat7() (configuration, error) {
	c.spec.Sites, c.spec.Registers = nil, slices.Clone(c.spec.Registers)
	for i := range c.spec.Registers {
		c.spec.Registers[i].Service.forgetFormat7()
		c.spec.Registers[i].Endpoint.forgetFormat7()
	}
	c.spec.Maintenance = slices.DeleteFunc(slices.Clone(c.spec.Maintenance), hasServiceAndHost)
	for i := range c.spec.Maintenance {
		c.spec.Maintenance[i].TimeZone, c.spec.Maintenance[i].Shifts = "", nil
	}
	return c.edit(func(v *Service) bool { return needsFormat7(*v) }, (*Service).forgetFormat7)
}

func (v *Service) forgetFormat7() {
	v.dropMarks()
	v.Policy, v.Records = v.Policy.beforeFormat7(), nil
	for _, list := range []*[]Endpoint{&v.Endpoints, &v.ByName} {
		*list = slices.Clone(*list)
		for i := range *list {
			(*list)[i].forgetFormat7()
		}
	}
	v.dropKubernetesRules()
}

// dropKubernetesRules removes what a Kubernetes source adds since format 7. Its events cannot wait for the upgrade of all nodes.
func (v *Service) dropKubernetesRules() {
	v.Namespace, v.Shared, v.RemovalDelay = "", false, 0
	v.Endpoints, v.ByName = withoutConditions(v.Endpoints), withoutConditions(v.ByName)
}

// MarshalJSON writes types as older versions read them.
func (p Published) MarshalJSON() ([]byte, error) {
	type plain Published
	return marshalWithOlderTypes(plain(p))
}

// MarshalJSON writes the type as older versions read it.
func (l Leftover) MarshalJSON() ([]byte, error) {
	type plain Leftover
	return marshalWithOlderTypes(plain(l))
}

// marshalWithOlderTypes writes the type HTTPS by its number (RFC 3597). An older version refuses its name, and could not open its data after a downgrade.
// No text can match, because JSON escapes its quotes.
func marshalWithOlderTypes(v any) ([]byte, error) {
	text, err := json.Marshal(v)
	return []byte(strings.ReplaceAll(string(text), `"type":"HTTPS"`, `"type":"TYPE65"`)), err
}
