package state

import (
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/rule"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// stacked reports whether an endpoint has several overrides.
func stacked(overrides []rota.Override) bool {
	seen := map[rota.EndpointID]bool{}
	for _, o := range overrides {
		if seen[o.Endpoint] {
			return true
		}
		seen[o.Endpoint] = true
	}
	return false
}

// specHas reports whether there is such a check.
func specHas(s *rota.Spec, such func(*rota.Check) bool) bool {
	hasOne := func(e rota.Endpoint) bool {
		return slices.ContainsFunc(e.Checks, func(u rota.Use) bool { return u.Check != nil && such(u.Check) })
	}
	return slices.ContainsFunc(s.Services, func(v rota.Service) bool {
		return slices.ContainsFunc(v.Endpoints, hasOne) || slices.ContainsFunc(v.ByName, hasOne)
	}) ||
		slices.ContainsFunc(s.Registers, func(r rota.RegisterTemplate) bool { return hasOne(r.Endpoint) })
}

// namesAgents reports whether a template says which hosts may register themselves.
func namesAgents(s *rota.Spec) bool {
	return slices.ContainsFunc(s.Registers, func(t rota.RegisterTemplate) bool { return t.Agents != nil })
}

func (m *Members) forgetFormat2() {
	m.keys, m.joins, m.authority, m.removed = nil, nil, nil, slices.Clone(m.removed)
	for i := range m.removed {
		m.removed[i].GivenUp = false
	}
}

// needsFormat4 reports whether a service has host names, or uses one priority for both address families.
func needsFormat4(v rota.Service) bool {
	return len(v.ByName) > 0 || v.Policy.Families == rota.FamiliesTogether
}

// checkNeedsFormat4 reports whether vantages of older versions would ignore a part of the check.
func checkNeedsFormat4(c *rota.Check) bool {
	return c.BodyNot != "" || c.Greeting != "" || c.ProxyProtocol != ""
}

// forgetFormat4 leaves in the state what nodes of an older version have there, too. The addresses of host names become configured ones, as these nodes read them.
func (t *transaction) forgetFormat4() error {
	t.state.told, t.state.overrides.ended, t.state.resolved, t.state.publishing.unmanaged = nil, nil, nil, nil
	t.state.serials.unify()
	needs := func(v *rota.Service) bool { return needsFormat4(*v) }
	found := slices.ContainsFunc(t.state.Catalog().found, func(x DiscoveredService) bool {
		return needs(&x.Service) && t.state.Catalog().own(x.Service.Name) != nil
	})
	configured := false
	for p := range immutable.Items(t.state.Catalog().configured) {
		configured = configured || needs(&p.kind.like)
	}
	if len(t.state.Catalog().spec.Maintenance) == 0 && !found && !configured {
		return nil
	}
	plain := func(v *rota.Service) {
		if v.Policy.Families != "" {
			v.Policy.Families = ""
			t.mustDecide(v.Name)
		}
		v.ByName, v.Endpoints = nil, slices.Clone(v.Endpoints)
		for i := range v.Endpoints {
			v.Endpoints[i].Name = ""
		}
	}
	s, err := t.state.Catalog().edit(func(v *rota.Service) bool { return needs(v) || v.Policy.Families != "" }, plain)
	if err != nil {
		return err
	}
	s.spec.Maintenance = nil
	discovered := slices.Clone(t.state.Catalog().found)
	for i := range discovered {
		plain(&discovered[i].Service)
	}
	return t.useServices(s, discovered, nil)
}

// needsFormat7 reports whether a service has settings that nodes before format 7 do not know.
func needsFormat7(v rota.Service) bool {
	return markedSafety(v.Safety) || policyNeedsFormat7(v.Policy) || v.Namespace != "" || v.Shared || v.RemovalDelay != 0 ||
		v.Records != nil || v.HasAliases() || slices.ContainsFunc(v.Endpoints, rota.IsAlias) ||
		slices.ContainsFunc(v.Endpoints, rota.HasConditions) || slices.ContainsFunc(v.ByName, rota.HasConditions) ||
		slices.ContainsFunc(v.Endpoints, checksNeedFormat7) || slices.ContainsFunc(v.ByName, checksNeedFormat7)
}

func checksNeedFormat7(e rota.Endpoint) bool {
	return slices.ContainsFunc(e.Checks, func(u rota.Use) bool { return u.Check != nil && CheckNeedsFormat7(u.Check) })
}

// CheckNeedsFormat7 reports whether older vantages cannot run the check.
func CheckNeedsFormat7(c *rota.Check) bool {
	return c.Kind == rota.KindUDP || len(c.Source) > 0 || c.Upgrade || c.SendHex != "" || c.ExpectHex != "" || c.StartTLS != "" ||
		slices.ContainsFunc(c.JSON, func(r rule.JSONRule) bool { return r.OneOf() != nil })
}

// forgetFormat7OfEndpoint leaves what older nodes read of the endpoint. They keep a kind or a rule that they do not know, and have no result for it.
func forgetFormat7OfEndpoint(e *rota.Endpoint) {
	e.Alias, e.Checks = false, slices.Clone(e.Checks)
	for i, u := range e.Checks {
		if c := *u.Check; CheckNeedsFormat7(&c) {
			c.Source, c.Upgrade, c.SendHex, c.ExpectHex, c.StartTLS = nil, false, "", "", ""
			e.Checks[i].Check = &c
		}
	}
}

func policyNeedsFormat7(p rota.Policy) bool { return p != policyBeforeFormat7(p) }

// policyBeforeFormat7 returns the part of the policy that older nodes know.
func policyBeforeFormat7(p rota.Policy) rota.Policy {
	if p.Pick == rota.PickSticky {
		p.Pick = rota.PickWeighted
	}
	return rota.Policy{Answers: p.Answers, Pick: p.Pick, Families: p.Families, SlowStart: p.SlowStart}
}

func verdictNeedsFormat7(v *rota.Verdict) bool { return v.Unreachable || len(v.UnreachableFrom) > 0 }

func windowNeedsFormat7(w rota.Window) bool {
	return w.TimeZone != "" || len(w.Shifts) > 0 || hasServiceAndHost(w)
}

// hasServiceAndHost reports whether a window has a pattern that older nodes refuse.
func hasServiceAndHost(w rota.Window) bool { return slices.ContainsFunc(w.Match, isServiceAndHost) }

func specNeedsFormat7(s *rota.Spec) bool {
	return len(s.Sites) > 0 || s.Offer != "" || slices.ContainsFunc(s.Services, needsFormat7) || slices.ContainsFunc(s.Maintenance, windowNeedsFormat7) ||
		slices.ContainsFunc(s.Registers, func(r rota.RegisterTemplate) bool { return needsFormat7(r.Service) || checksNeedFormat7(r.Endpoint) })
}

func (x *SpecEdit) needsFormat7() bool {
	return slices.ContainsFunc(x.Services, needsFormat7) || x.Rest != nil && specNeedsFormat7(x.Rest)
}

// forgetFormat7 removes from the state what older nodes do not know, and decides the services again by their rules.
func (t *transaction) forgetFormat7() error {
	t.state.lacksMarks, t.state.updates = false, Updates{}
	for _, verdicts := range []*immutable.Map[rota.TargetID, *rota.Verdict]{&t.state.health.verdicts, &t.state.health.frozenVerdicts} {
		for id, v := range immutable.All(*verdicts) {
			if verdictNeedsFormat7(v) {
				plain := *v
				plain.Unreachable, plain.UnreachableFrom = false, nil
				*verdicts = immutable.With(*verdicts, id, &plain)
			}
		}
	}
	for n, packed := range immutable.All(t.state.selections) {
		t.state.selections = immutable.With(t.state.selections, n, t.selectionPacker.WithoutFormat7(n, packed))
	}
	for id := range immutable.All(t.state.overrides.strictest) {
		var plain []*rota.Override
		for _, o := range t.state.OverridesOf(id) {
			o.Match = ""
			plain = append(plain, &o)
		}
		t.state.overrides.set(id, plain)
	}
	t.state.publishing.leftovers = slices.Clone(t.state.publishing.leftovers)
	for i := range t.state.publishing.leftovers {
		t.state.publishing.leftovers[i].MaxChange = rota.MaxChange{}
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
		forgetFormat7OfService(&discovered[i].Service)
	}
	return t.useServices(s, discovered, nil)
}

// withoutFormat7 returns the configuration without the settings that older nodes do not know.
func (c configuration) withoutFormat7() (configuration, error) {
	c.spec.Sites, c.spec.Registers = nil, slices.Clone(c.spec.Registers)
	for i := range c.spec.Registers {
		forgetFormat7OfService(&c.spec.Registers[i].Service)
		forgetFormat7OfEndpoint(&c.spec.Registers[i].Endpoint)
	}
	c.spec.Maintenance = slices.DeleteFunc(slices.Clone(c.spec.Maintenance), hasServiceAndHost)
	for i := range c.spec.Maintenance {
		c.spec.Maintenance[i].TimeZone, c.spec.Maintenance[i].Shifts = "", nil
	}
	return c.edit(func(v *rota.Service) bool { return needsFormat7(*v) }, forgetFormat7OfService)
}

func forgetFormat7OfService(v *rota.Service) {
	dropMarks(v)
	v.Policy, v.Records = policyBeforeFormat7(v.Policy), nil
	for _, list := range []*[]rota.Endpoint{&v.Endpoints, &v.ByName} {
		*list = slices.Clone(*list)
		for i := range *list {
			forgetFormat7OfEndpoint(&(*list)[i])
		}
	}
	dropKubernetesRules(v)
}

// dropKubernetesRules removes what a Kubernetes source adds since format 7. Its events cannot wait for the upgrade of all nodes.
func dropKubernetesRules(v *rota.Service) {
	v.Namespace, v.Shared, v.RemovalDelay = "", false, 0
	v.Endpoints, v.ByName = rota.WithoutConditions(v.Endpoints), rota.WithoutConditions(v.ByName)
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

func changeNeedsFormat7(c rota.Change) bool {
	return c.DerivedFrom != "" || len(c.Old.Variants)+len(c.New.Variants) > 0
}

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

// needsFormat9 reports whether nodes before format 9 would ignore a part of the event.
func (e *Event) needsFormat9() bool {
	return e.Kind == EventHold || !e.Given.IsZero() || len(e.Failovers)+len(e.Following) > 0 || e.Backup != nil && len(e.Backup.LastOrders) > 0 ||
		e.Kind == EventSerial || e.Serial != nil ||
		e.Instruction != nil && e.Instruction.needsFormat9() || slices.ContainsFunc(e.Instructed, Instructed.needsFormat9) ||
		e.Spec != nil && specNeedsFormat9(e.Spec) || e.Backup != nil && e.Backup.needsFormat9() ||
		e.Edit != nil && (slices.ContainsFunc(e.Edit.Services, needsFormat9) || e.Edit.Rest != nil && specNeedsFormat9(e.Edit.Rest)) ||
		slices.ContainsFunc(e.Added, func(x AddedChange) bool { return needsFormat9(x.Service) }) ||
		e.Discovered != nil && slices.ContainsFunc(e.Discovered.Services, needsFormat9)
}

func (x Instruction) needsFormat9() bool { return len(x.Replace) > 0 }

func (s *Snapshot) needsFormat9() bool {
	return slices.ContainsFunc(s.Instructed, Instructed.needsFormat9) ||
		specNeedsFormat9(&s.Spec) || slices.ContainsFunc(s.Discovered, func(x DiscoveredService) bool { return needsFormat9(x.Service) })
}

func specNeedsFormat9(s *rota.Spec) bool {
	return slices.ContainsFunc(s.Services, needsFormat9) ||
		slices.ContainsFunc(s.Registers, func(r rota.RegisterTemplate) bool { return needsFormat9(r.Service) || endpointNeedsFormat9(r.Endpoint) })
}

// needsFormat9 reports whether a service has settings that nodes before format 9 do not know.
func needsFormat9(v rota.Service) bool {
	return slices.ContainsFunc(v.Endpoints, endpointNeedsFormat9) || slices.ContainsFunc(v.ByName, endpointNeedsFormat9) ||
		v.Records != nil && slices.ContainsFunc(v.Records.SRV, srvNeedsFormat9)
}

func endpointNeedsFormat9(e rota.Endpoint) bool {
	return e.Flattened || e.MonitorName != "" || e.OnlyMonitored() || slices.ContainsFunc(e.Checks, rota.Use.HasMonitor)
}

func srvNeedsFormat9(r rota.SRVRecord) bool { return r.Domain != "" || r.ToHosts }

// forgetFormat9 removes from the state what older nodes do not know. It decides only the services again that lose a setting.
func (t *transaction) forgetFormat9() error {
	t.state.publishing.forgetReplace()
	t.state.lastOrders = immutable.Map[Subject, time.Time]{}
	s, err := t.state.Catalog().withoutFormat9()
	if err != nil {
		return err
	}
	changed := map[rota.Name]bool{}
	eachChange(t.state.Catalog().configured, s.configured, func(was, _ *packedService) { changed[was.name] = true })
	discovered := slices.Clone(t.state.Catalog().foundWithAdded())
	for i := range discovered {
		if v := &discovered[i].Service; needsFormat9(*v) {
			changed[v.Name] = true
			forgetFormat9OfService(v)
		}
	}
	discovered, s.added = splitAdded(discovered)
	return t.useServices(s, discovered, changed)
}

// withoutFormat9 returns the configuration without the settings that older nodes do not know.
func (c configuration) withoutFormat9() (configuration, error) {
	return c.edit(func(v *rota.Service) bool { return needsFormat9(*v) }, forgetFormat9OfService)
}

// forgetFormat9OfService makes host names of flattened aliases. Checks with a monitor go: at the endpoint they would fail, or send it the monitor's secrets.
func forgetFormat9OfService(v *rota.Service) {
	v.Endpoints = slices.DeleteFunc(slices.Clone(v.Endpoints), func(e rota.Endpoint) bool { return e.OnlyMonitored() })
	v.ByName = slices.Clone(v.ByName)
	for _, list := range [][]rota.Endpoint{v.Endpoints, v.ByName} {
		for i := range list {
			e := &list[i]
			if e.OnlyMonitored() {
				e.Monitor, e.Checks = netip.Addr{}, nil
			}
			e.Flattened, e.MonitorName, e.Checks = false, "", immutable.WithoutFunc(e.Checks, rota.Use.HasMonitor)
		}
	}
	if v.Records != nil {
		v.Records = &rota.DerivedRecords{HTTPS: v.Records.HTTPS, SRV: immutable.WithoutFunc(v.Records.SRV, srvNeedsFormat9)}
	}
}

// needsFormat10 reports whether nodes before format 10 would ignore a part of the event.
func (e *Event) needsFormat10() bool {
	switch {
	case e.Kind == EventShift, e.Shift != nil:
		return true
	case slices.ContainsFunc(e.Verdicts, verdictNeedsFormat10):
		return true
	case e.Spec != nil && specNeedsFormat10(e.Spec):
		return true
	case e.Edit != nil && e.Edit.needsFormat10():
		return true
	case e.Backup != nil && e.Backup.needsFormat10():
		return true
	case e.Discovered != nil && slices.ContainsFunc(e.Discovered.Services, needsFormat10):
		return true
	}
	return slices.ContainsFunc(e.Added, func(x AddedChange) bool { return needsFormat10(x.Service) })
}

func (x *SpecEdit) needsFormat10() bool {
	return slices.ContainsFunc(x.Services, needsFormat10) || x.Rest != nil && specNeedsFormat10(x.Rest)
}

func (s *Snapshot) needsFormat10() bool {
	switch {
	case len(s.Shifts)+len(s.EndedShifts) > 0:
		return true
	case specNeedsFormat10(&s.Spec), slices.ContainsFunc(s.Discovered, discoveredNeedsFormat10):
		return true
	case slices.ContainsFunc(s.Verdicts, verdictNeedsFormat10), slices.ContainsFunc(s.FrozenVerdicts, verdictNeedsFormat10):
		return true
	}
	return slices.ContainsFunc(s.Selections, selectionNeedsFormat10)
}

func selectionNeedsFormat10(stored selection.Selection) bool {
	all := stored.Candidates()
	for _, p := range stored.Places {
		all = slices.Concat(all, p.V4.Candidates, p.V6.Candidates)
	}
	isNew := func(m selection.Candidate) bool { return m.StoredDispute || m.Shift != 0 }
	return len(stored.StoredShift) > 0 || slices.ContainsFunc(all, isNew)
}

func specNeedsFormat10(s *rota.Spec) bool {
	inTemplate := func(r rota.RegisterTemplate) bool {
		return needsFormat10(r.Service) || endpointNeedsFormat10(r.Endpoint)
	}
	return slices.ContainsFunc(s.Services, needsFormat10) || slices.ContainsFunc(s.Registers, inTemplate)
}

func discoveredNeedsFormat10(x DiscoveredService) bool { return needsFormat10(x.Service) }

// needsFormat10 reports whether a service has settings that nodes before format 10 do not know.
func needsFormat10(v rota.Service) bool {
	inEndpoints := slices.ContainsFunc(v.Endpoints, endpointNeedsFormat10) || slices.ContainsFunc(v.ByName, endpointNeedsFormat10)
	return len(v.AcceptRisks) > 0 || v.Policy.Failback.IsStrict() || inEndpoints
}

func endpointNeedsFormat10(e rota.Endpoint) bool {
	return e.State != "" || slices.ContainsFunc(e.Checks, useNeedsFormat10)
}

func useNeedsFormat10(u rota.Use) bool { return u.Check != nil && u.Check.UnknownIfSilent }

// endpointsBeforeFormat10 returns the endpoints as older nodes read them.
func endpointsBeforeFormat10(endpoints ...rota.Endpoint) []rota.Endpoint {
	out := slices.Clone(endpoints)
	for i := range out {
		e := &out[i]
		e.State = ""
		e.Checks = slices.Clone(e.Checks)
		for j, u := range e.Checks {
			if useNeedsFormat10(u) {
				e.Checks[j].Check = new(*u.Check)
				e.Checks[j].Check.UnknownIfSilent = false
			}
		}
	}
	return out
}

func verdictNeedsFormat10(v rota.Verdict) bool { return v.Disputed }

func forgetFormat10OfService(v *rota.Service) {
	v.AcceptRisks = nil
	v.Endpoints = endpointsBeforeFormat10(v.Endpoints...)
	v.ByName = endpointsBeforeFormat10(v.ByName...)
	if v.Policy.Failback.IsStrict() {
		v.Policy.Failback = rota.FailbackManual
	}
}

// forgetDisputes removes the marks of disputes, and decides the services again that had one.
func (t *transaction) forgetDisputes() {
	health := &t.state.health
	for _, verdicts := range []*immutable.Map[rota.TargetID, *rota.Verdict]{&health.verdicts, &health.frozenVerdicts} {
		for id, v := range immutable.All(*verdicts) {
			if !v.Disputed {
				continue
			}
			plain := *v
			plain.Disputed = false
			*verdicts = immutable.With(*verdicts, id, &plain)
			for _, n := range t.state.Catalog().ServicesWith(id) {
				t.mustDecide(n)
			}
		}
	}
}

// forgetFormat10 removes from the state what older nodes do not know. A service that loses a setting keeps its answer and
// its hold.
func (t *transaction) forgetFormat10() error {
	t.forgetDisputes()
	t.forgetShifts()
	for n := range t.state.yieldedServices {
		t.state.lastOrders = immutable.Without(t.state.lastOrders, Subject{Kind: subjectYielded, Service: n})
	}
	catalog := t.state.Catalog()
	discovered := slices.Clone(catalog.foundWithAdded())
	used := specNeedsFormat10(&catalog.spec) || slices.ContainsFunc(discovered, discoveredNeedsFormat10)
	for p := range immutable.Items(catalog.configured) {
		used = used || needsFormat10(p.kind.like)
	}
	if !used { // an older node that applies the same event changes nothing either
		return nil
	}
	s, err := catalog.withoutFormat10()
	if err != nil {
		return err
	}
	for i := range discovered {
		forgetFormat10OfService(&discovered[i].Service)
	}
	discovered, s.added = splitAdded(discovered)
	return t.useServices(s, discovered, nil)
}

// withoutFormat10 returns the configuration without the settings that older nodes do not know.
func (c configuration) withoutFormat10() (configuration, error) {
	c.spec.Registers = slices.Clone(c.spec.Registers)
	for i := range c.spec.Registers {
		forgetFormat10OfService(&c.spec.Registers[i].Service)
		c.spec.Registers[i].Endpoint = endpointsBeforeFormat10(c.spec.Registers[i].Endpoint)[0]
	}
	return c.edit(func(v *rota.Service) bool { return needsFormat10(*v) }, forgetFormat10OfService)
}

// needsFormat11 reports whether nodes before format 11 would ignore a part of the event.
func (e *Event) needsFormat11() bool {
	if slices.ContainsFunc(e.Failovers, func(f Failover) bool { return f.EndedShift != nil }) {
		return true
	}
	return slices.ContainsFunc(e.Verdicts, verdictNeedsFormat11) || e.Backup != nil && e.Backup.needsFormat11()
}

func (s *Snapshot) needsFormat11() bool {
	if len(s.KeptHolds) > 0 {
		return true
	}
	return slices.ContainsFunc(s.Verdicts, verdictNeedsFormat11) || slices.ContainsFunc(s.FrozenVerdicts, verdictNeedsFormat11)
}

func verdictNeedsFormat11(v rota.Verdict) bool { return v.Withdrawn || v.Starting }

// forgetFormat11 removes from the state what older nodes do not know.
func (t *transaction) forgetFormat11() {
	t.state.keptHolds = immutable.Map[rota.Name, []selection.KeptHold]{}
	health := &t.state.health
	for _, verdicts := range []*immutable.Map[rota.TargetID, *rota.Verdict]{&health.verdicts, &health.frozenVerdicts} {
		for id, v := range immutable.All(*verdicts) {
			if !verdictNeedsFormat11(*v) {
				continue
			}
			plain := *v
			plain.Withdrawn, plain.Starting = false, false
			*verdicts = immutable.With(*verdicts, id, &plain)
			if !v.Starting {
				continue
			}
			for _, n := range t.state.Catalog().ServicesWith(id) {
				t.mustDecide(n)
			}
		}
	}
}
