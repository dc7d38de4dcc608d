package state

import (
	"cmp"
	"iter"
	"net/netip"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// TargetSet has all targets of a state, in little memory. It never changes. The zero value is that of a state without a configuration.
type TargetSet struct {
	known bool // there is a configuration
	list  immutable.List[usedTarget]
	ids   *version
	lazy  immutable.Map[rota.TargetID, struct{}]

	measured  immutable.Map[rota.TargetID, rota.RuleSet]
	ownProbes immutable.Map[rota.TargetID, bool]
}

// TargetSet returns the set of all targets.
func (s *State) TargetSet() TargetSet {
	if s.spec == nil {
		return TargetSet{}
	}
	return TargetSet{true, s.spec.targets, s.spec.targetIDs, s.lazy, s.load.measured, s.spec.ownProbes}
}

// complete returns a target of the set with the settings that are not part of its id.
func (t TargetSet) complete(x *usedTarget) rota.Target {
	target := x.target()
	_, target.Lazy = immutable.Get(t.lazy, x.id)
	target.Measures = immutable.Value(t.measured, x.id)
	target.OwnProbes = immutable.Value(t.ownProbes, x.id)
	return target
}

// Same reports whether two sets have the same targets. The cost depends on the number of changes between them.
func (t TargetSet) Same(o TargetSet) bool {
	sameSettings := t.lazy == o.lazy && t.measured == o.measured && t.ownProbes == o.ownProbes
	return t.known == o.known && sameSettings && sameTargets(t.list, o.list)
}

// Targets returns the targets, sorted by id, or nil if there is no configuration. Each call makes them anew.
func (t TargetSet) Targets() []rota.Target {
	if !t.known {
		return nil
	}
	out := make([]rota.Target, 0, t.list.Len())
	for x := range immutable.Items(t.list) {
		out = append(out, t.complete(x))
	}
	return out
}

// Len returns the number of targets.
func (t TargetSet) Len() int { return t.list.Len() }

// IDs yields the ids of the targets, sorted.
func (t TargetSet) IDs() iter.Seq[rota.TargetID] {
	return func(yield func(rota.TargetID) bool) {
		for x := range immutable.Items(t.list) {
			if !yield(x.id) {
				return
			}
		}
	}
}

// IDVersion identifies the ids of a set: it stays the same until a target is added or removed.
type IDVersion struct{ ids *version }

// IDVersion returns the version of the ids. Keeping it does not keep the targets in memory.
func (t TargetSet) IDVersion() IDVersion { return IDVersion{t.ids} }

// Has reports whether the set has a target.
func (t TargetSet) Has(id rota.TargetID) bool { return targetWith(t.list, id) != nil }

// New returns the targets that are not in before, sorted.
func (t TargetSet) New(before TargetSet) []rota.TargetID {
	var out []rota.TargetID
	immutable.EachDifference(before.list, t.list, func(was, is *usedTarget) {
		if was == nil {
			out = append(out, is.id)
		}
	})
	return out
}

// TargetEdit is the difference between two sets of targets.
type TargetEdit struct {
	Set  []rota.Target   // new ones, and those whose Lazy, OwnProbes or Measures has changed; sorted by id
	Gone []rota.TargetID // sorted
}

// Since returns the difference to an earlier set. The cost depends on the number of changes between them.
func (t TargetSet) Since(before TargetSet) TargetEdit {
	if before.list.Len() == 0 {
		return TargetEdit{Set: t.Targets()}
	}
	var out TargetEdit
	set := func(x *usedTarget) { out.Set = append(out.Set, t.complete(x)) }
	immutable.EachDifference(before.list, t.list, func(was, is *usedTarget) {
		switch {
		case was == nil:
			set(is)
		case is == nil:
			out.Gone = append(out.Gone, was.id)
		}
	})
	changed := func(id rota.TargetID) {
		if x := targetWith(t.list, id); x != nil && before.Has(id) {
			set(x)
		}
	}
	immutable.ChangedKeys(before.lazy, t.lazy, changed)
	immutable.ChangedKeys(before.measured, t.measured, changed)
	immutable.ChangedKeys(before.ownProbes, t.ownProbes, changed)
	slices.SortFunc(out.Set, func(a, b rota.Target) int { return cmp.Compare(a.ID, b.ID) })
	out.Set = slices.CompactFunc(out.Set, func(a, b rota.Target) bool { return a.ID == b.ID })
	return out
}

// SortedIDs returns the ids of the targets in a new slice.
func (t TargetSet) SortedIDs() []rota.TargetID {
	return slices.AppendSeq(make([]rota.TargetID, 0, t.Len()), t.IDs())
}

// TargetIDs returns the ids of all targets, sorted.
func (s *State) TargetIDs() []rota.TargetID { return s.TargetSet().SortedIDs() }

// usedTarget is a target with the services that have it. It never changes.
type usedTarget struct {
	id      rota.TargetID
	check   *keyedCheck
	service rota.Name    // the first of its services
	others  *[]rota.Name // the other services, sorted; nil: there are none
}

func (t usedTarget) SortKey() string { return string(t.id) }

// services returns the services with this target, sorted.
func (t *usedTarget) services() []rota.Name {
	if t.others == nil {
		return []rota.Name{t.service}
	}
	return append([]rota.Name{t.service}, *t.others...)
}

// address returns the address that is probed. It stands in the id, in place of the braces in the key of the check.
func (t *usedTarget) address() netip.Addr {
	before, after, _ := strings.Cut(t.check.key, "{}")
	a, _ := netip.ParseAddr(strings.Trim(string(t.id[len(before):len(t.id)-len(after)]), "[]"))
	return a
}

func (t *usedTarget) target() rota.Target {
	return rota.Target{ID: t.id, Address: t.address(), Check: t.check.Check}
}

// usedTarget returns a target by id, or nil.
func (c *Catalog) usedTarget(id rota.TargetID) *usedTarget { return targetWith(c.targets, id) }

func targetWith(l immutable.List[usedTarget], id rota.TargetID) *usedTarget {
	return immutable.Find(l, string(id))
}

// ServicesWith returns the services with a target, sorted.
func (c *Catalog) ServicesWith(id rota.TargetID) []rota.Name {
	if t := c.usedTarget(id); t != nil {
		return t.services()
	}
	return nil
}

// version is compared by its address. It has a size, because Go may give all empty values the same address.
type version byte

// targetUse is a target that a changed service has, or had before.
type targetUse struct {
	id      rota.TargetID
	check   *keyedCheck
	service rota.Name
	ended   bool
}

// indexTargets updates the targets for changed services.
func (b *compiler) indexTargets(e *edit) {
	c := b.c
	var uses []targetUse
	for _, x := range b.edits {
		if b.packer.same.equalTargets(x.was, x.now) {
			continue
		}
		if x.was != nil {
			x.was.targets(func(_ int, id rota.TargetID, c *keyedCheck) { uses = append(uses, targetUse{id, c, x.name, true}) })
		}
		if x.now != nil {
			x.now.targets(func(_ int, id rota.TargetID, c *keyedCheck) { uses = append(uses, targetUse{id, c, x.name, false}) })
		}
	}
	slices.SortStableFunc(uses, func(a, b targetUse) int { return cmp.Compare(a.id, b.id) })
	var by []immutable.Replacement[usedTarget]
	same := true // the ids
	for len(uses) > 0 {
		n := 1
		for n < len(uses) && uses[n].id == uses[0].id {
			n++
		}
		was := c.usedTarget(uses[0].id)
		next, used := b.nextTarget(was, uses[:n])
		by = append(by, immutable.Replacement[usedTarget]{Item: next, Removed: !used})
		if !used {
			e.gone = append(e.gone, next.id)
		}
		same = same && used && was != nil
		uses = uses[n:]
	}
	c.targets = immutable.Replace(c.targets, by)
	if !same {
		c.targetIDs = new(version)
	}
}

// nextTarget returns a target after these changes of its uses, which are sorted by service, and false if it has none any more. was is the target before, or nil.
func (b *compiler) nextTarget(was *usedTarget, uses []targetUse) (next usedTarget, used bool) {
	var services, ended []rota.Name
	if was != nil {
		next.id, services = was.id, was.services() // the id of before shares its memory with verdicts
	} else {
		next.id = uses[0].id
	}
	for i := range uses {
		if uses[i].ended {
			ended = append(ended, uses[i].service)
		}
	}
	if len(ended) > 0 {
		services = slices.DeleteFunc(services, func(n rota.Name) bool { _, has := slices.BinarySearch(ended, n); return has })
	}
	left := len(services)
	for i := range uses {
		if !uses[i].ended {
			services = append(services, uses[i].service)
		}
	}
	if len(services) == 0 {
		return next, false
	}
	next.check = b.checkOf(was, left, uses)
	slices.Sort(services)
	if services = slices.Compact(services); len(services) > 1 {
		next.others = new(slices.Clone(services[1:]))
	}
	next.service = services[0]
	return next, true
}

// checkOf returns the check of a target. If services have equal checks with different names, the first name counts. left is how many services of before still have
// the target.
func (b *compiler) checkOf(was *usedTarget, left int, uses []targetUse) *keyedCheck {
	var out *keyedCheck
	better := func(c *keyedCheck) {
		if out == nil || c.Name < out.Name {
			out = c
		}
	}
	for i := range uses {
		if !uses[i].ended {
			better(uses[i].check)
		}
	}
	if was == nil {
		return out
	}
	if left > 0 && (out == nil || was.check.Name < out.Name) {
		// The name of before counts as long as a service that did not change has it.
		isOf := func(u targetUse) bool { return u.ended && u.check.Name == was.check.Name }
		if !slices.ContainsFunc(uses, isOf) {
			return was.check
		}
		for _, n := range was.services() {
			if p := serviceNamed(b.c.services, n); p != nil {
				p.targets(func(_ int, id rota.TargetID, c *keyedCheck) {
					if id == was.id {
						better(c)
					}
				})
			}
		}
	}
	if b.packer.same.equalChecks(was.check.Check, out.Check) {
		return was.check // see sameTargets
	}
	return out
}

// sameTargets reports whether two lists have the same targets, with their checks in the same memory.
func sameTargets(a, b immutable.List[usedTarget]) bool {
	same := true
	immutable.EachDifference(a, b, func(a, b *usedTarget) {
		same = same && a != nil && b != nil && a.check == b.check
	})
	return same
}

// updateLazyTargets finds the targets on which no answer depends now: all their endpoints are disabled, in maintenance or forced down. It only looks at
// the targets that these services have or had.
func (t *transaction) updateLazyTargets(services map[rota.Name]bool) {
	c, rules, lazy, visited := t.state.Catalog(), t.state.OverrideRules(), t.state.lazy, map[rota.TargetID]bool{}
	visit := func(p *packedService, exists bool) {
		if p == nil || exists && lazy.Len() == 0 && !p.kind.like.Disabled && t.state.overrides.strictest.Len() == 0 {
			return
		}
		resting := make([]bool, len(p.kind.like.Endpoints))
		for i, a := range p.endpoints() {
			resting[i] = p.kind.like.Disabled || rules.isResting(p.name, a)
		}
		p.targets(func(i int, id rota.TargetID, _ *keyedCheck) {
			decides := exists && !resting[i]
			if decides && lazy.Len() == 0 || visited[id] {
				return
			}
			visited[id] = true
			switch _, was := immutable.Get(lazy, id); {
			case was == (!decides && rules.isLazy(id)):
			case was:
				lazy = immutable.Without(lazy, id)
			default:
				lazy = immutable.With(lazy, id, struct{}{})
			}
		})
	}
	var same definitions
	for n := range services {
		now, was := serviceNamed(c.services, n), serviceNamed(t.before.services, n)
		visit(now, true)
		if was != nil && (now == nil || *was != *now && !same.equalTargets(was, now)) {
			visit(was, false)
		}
	}
	t.state.lazy = lazy
}

// isLazy reports whether no endpoint with this target decides anything.
func (r OverrideRules) isLazy(id rota.TargetID) bool {
	t := r.catalog.usedTarget(id)
	if t == nil {
		return false
	}
	probed := t.address()
	return !slices.ContainsFunc(t.services(), func(n rota.Name) bool {
		v := r.catalog.service(n)
		return !v.Disabled && slices.ContainsFunc(v.Endpoints, func(e rota.Endpoint) bool {
			asks := func(u rota.Use) bool { return e.Probed(u) == probed }
			return (asks(rota.Use{}) || slices.ContainsFunc(e.Checks, asks)) && !r.isResting(n, e.Address)
		})
	})
}

// isResting reports whether a person has taken an endpoint out, so that its health does not matter.
func (r OverrideRules) isResting(n rota.Name, a netip.Addr) bool {
	o := immutable.Value(r.overrides.strictest, rota.EndpointID{Service: n, Address: a})
	return o.Counts(r.lasting, r.at) && (o.Action == rota.ActionMaintenance || o.Action == rota.ActionForceDown)
}

// needsOwnProbes reports whether a service waits for a person, before or after a failover. An unnecessary failover of
// such a service does not end by itself, so only the probes that its owner has configured may cause one. p may be nil.
func (p *packedService) needsOwnProbes() bool {
	if p == nil {
		return false
	}
	policy := &p.kind.like.Policy
	return policy.Failback.TakesPerson() || !policy.FailsOverLocally()
}

// indexOwnProbes updates Catalog.ownProbes for the changed services. The services and targets are already indexed.
func (b *compiler) indexOwnProbes() {
	c := b.c
	concerned := map[rota.TargetID]bool{}
	for _, x := range b.edits {
		for _, p := range []*packedService{x.was, x.now} {
			if p.needsOwnProbes() {
				p.targets(func(_ int, id rota.TargetID, _ *keyedCheck) { concerned[id] = true })
			}
		}
	}
	needsOwnProbes := func(n rota.Name) bool { return serviceNamed(c.services, n).needsOwnProbes() }
	for id := range concerned {
		switch needed := slices.ContainsFunc(c.ServicesWith(id), needsOwnProbes); {
		case !needed:
			c.ownProbes = immutable.Without(c.ownProbes, id)
		case !immutable.Value(c.ownProbes, id):
			c.ownProbes = immutable.With(c.ownProbes, c.InternTarget(id), true)
		}
	}
}

// ServiceWaits reports whether a service does not fail over by itself without a leader.
func (c *Catalog) ServiceWaits(n rota.Name) bool {
	if c.ownProbes.Len() == 0 { // it has the targets of all such services
		return false
	}
	p := serviceNamed(c.services, n)
	return p != nil && !p.kind.like.Policy.FailsOverLocally()
}

// WaitsForPerson reports whether a target belongs to a service for which ServiceWaits is true.
func (c *Catalog) WaitsForPerson(id rota.TargetID) bool {
	return immutable.Value(c.ownProbes, id) && slices.ContainsFunc(c.ServicesWith(id), c.ServiceWaits)
}

// TargetsThatWait returns the targets at these addresses for which Catalog.WaitsForPerson is true, in any order.
func (s *State) TargetsThatWait(addresses []netip.Addr) (out []rota.Target) {
	for id := range immutable.All(s.Catalog().ownProbes) {
		if t, ok := s.Target(id); ok && slices.Contains(addresses, t.Address) && s.Catalog().WaitsForPerson(id) {
			out = append(out, t)
		}
	}
	return out
}

// maxAlternatives limits the early probes that one lost packet can cause.
const maxAlternatives = 32

// Alternatives returns all targets of the services that use a target, and whose failback needs a person. It returns nil
// if there are more than maxAlternatives.
func (c *Catalog) Alternatives(id rota.TargetID) (out []rota.TargetID) {
	if !immutable.Value(c.ownProbes, id) { // saves a look at every service of the target
		return nil
	}
	for _, name := range c.ServicesWith(id) {
		service := serviceNamed(c.services, name)
		if !service.kind.like.Policy.Failback.TakesPerson() {
			continue
		}
		out = append(out, slices.Concat(service.asked()...)...)
		slices.Sort(out)
		out = slices.Compact(out)
		if len(out) > maxAlternatives {
			return nil
		}
	}
	return out
}
