package publish

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

// desire has the wanted records of one zone.
type desire struct {
	state        *state.State
	place        rota.Place       // whose answers the publisher gets, unless caps.Routes
	wants        []selection.Want // sorted by service; TTLs fit caps
	wantedCuts   []Cut            // what max_records has removed from wants
	caps         provider.Capabilities
	instructions instructions
	registry     registry

	unconfirmed map[rota.Name][]netip.Addr // endpoints without a new verdict since this node became the leader
	lastDone    []selection.Want           // what was wanted when the DNS last had all wanted records; nil: unknown

	alone     *aloneDesire // nil: this node leads
	unsettled bool         // as in Pair
}

// desires returns the wanted records of each zone, and the names whose zone is not known yet. If others than before are wanted, it takes time for all of
// them, otherwise only for the zones.
func (p *Publisher) desires(st *state.State) (map[rota.Name]desire, []rota.Name) {
	p.mu.Lock()
	defer p.mu.Unlock()
	caps := p.o.capabilities()
	p.wanted.caps = caps
	wants := p.wanted.update(st, p.o.Name)
	if p.byZone == nil || p.byZone.open || p.byZone.minTTL != caps.MinTTL || !sameSlice(p.byZone.wants, wants) {
		p.byZone = p.assignZones(st, wants, caps.MinTTL)
	}
	out := make(map[rota.Name]desire, len(p.byZone.zones))
	for zone, w := range p.byZone.zones {
		d := p.desireFor(st)
		d.wants, d.wantedCuts, d.unconfirmed = w.wants, w.cuts, w.unconfirmed
		out[zone] = d
	}
	for _, x := range st.Publishing().Instructed() {
		if _, ok := out[x.Zone]; !ok && x.Verb == state.VerbRelease && x.Publisher == p.o.Name {
			out[x.Zone] = desire{state: st, caps: caps}
		}
	}
	for zone, d := range out {
		d.instructions = instructionsOf(st.Publishing().Instructions(p.o.Name, zone), p.o.Now())
		d.registry = p.o.registry(zone)
		d.unsettled = p.o.Pair != nil && p.leading && p.alone == nil && p.o.Pair.Unsettled()
		out[zone] = d
	}
	lost := p.byZone.lost
	if !p.leading { // the next call may be days later, so do not keep the state until then
		p.wanted, p.byZone = wantedInState{}, nil
	}
	return out, lost
}

// desireFor returns a desire without records.
func (p *Publisher) desireFor(st *state.State) desire {
	return desire{state: st, place: st.Catalog().SiteMap().OfPublisher(p.o.Name), caps: p.o.capabilities()}
}

// assignZones finds the zone of each wanted record, and forgets the zones of names that are no longer wanted. p.mu must be held.
func (p *Publisher) assignZones(st *state.State, wants []selection.Want, minTTL uint32) *wantedByZone {
	out := &wantedByZone{wants: wants, minTTL: minTTL, zones: map[rota.Name]*zoneWants{}}
	homeless, missing := map[rota.Name]bool{}, map[rota.Name]bool{} // names without a configured zone; names whose zone is not known
	ttlsFit := true
	for _, w := range wants {
		zone := w.Zone
		if zone == "" {
			homeless[w.Service] = true
			zone = p.zoneOf[w.Service]
		}
		if zone == "" {
			if !missing[w.Service] {
				missing[w.Service] = true
				out.lost = append(out.lost, w.Service)
			}
			continue
		}
		z := out.zones[zone]
		if z == nil {
			z = &zoneWants{}
			out.zones[zone] = z
		}
		if n := len(z.wants); p.o.UnconfirmedEndpoints != nil && (n == 0 || z.wants[n-1].Service != w.Service) {
			if who := p.o.UnconfirmedEndpoints(w.Service); len(who) > 0 {
				if z.unconfirmed == nil {
					z.unconfirmed = map[rota.Name][]netip.Addr{}
				}
				z.unconfirmed[w.Service] = who
				out.open = true
			}
		}
		ttlsFit = ttlsFit && w.Set.TTL >= minTTL
		w.Set.TTL = max(w.Set.TTL, minTTL)
		z.wants = append(z.wants, w)
	}
	for _, z := range out.zones {
		d := p.desireFor(st)
		z.cuts = d.cuts(z.wants)
		if len(z.cuts) > 0 {
			z.wants = d.fitWants(z.wants)
		} else if ttlsFit && len(z.wants) == len(wants) {
			z.wants = wants // the same, so keep only one
		}
	}
	maps.DeleteFunc(p.zoneless, func(n rota.Name, _ *provider.Reason) bool { return !missing[n] })
	maps.DeleteFunc(p.zoneOf, func(n, _ rota.Name) bool { return !homeless[n] })
	return out
}

// wantedInState has what a publisher wants in one state. For the next state it only looks at the services that have changed.
type wantedInState struct {
	caps  provider.Capabilities
	state *state.State       // nil: none yet
	wants []selection.Want   // sorted by service; never changed, only replaced
	left  map[rota.Name]bool // names with leftovers
}

// update returns what a publisher wants in st, as Publisher.Wants does. It is the same slice as before if nothing of it has changed.
func (w *wantedInState) update(st *state.State, publisher string) []selection.Want {
	was := w.state
	w.state = st
	switch {
	case was == st:
		return w.wants
	case was == nil, !sameOutsideServices(was, st):
		w.left = map[rota.Name]bool{}
		for _, l := range st.Publishing().Leftovers() {
			w.left[l.Service()] = true
		}
		w.wants = adaptWants(w.caps, st, slices.Collect(st.Wants(publisher)))
		return w.wants
	}
	var changed []rota.Name
	for name := range state.ChangedServices(was, st) {
		if !publishes(was, name, publisher) && !publishes(st, name, publisher) {
			continue
		}
		if isClaimed(st, name) || w.left[name] { // these records are among the wants, too
			w.wants = adaptWants(w.caps, st, slices.Collect(st.Wants(publisher)))
			return w.wants
		}
		changed = append(changed, name)
	}
	if len(changed) == 0 {
		return w.wants
	}
	slices.Sort(changed)
	next, rest := make([]selection.Want, 0, len(w.wants)+len(changed)), w.wants
	for _, name := range changed {
		i, _ := slices.BinarySearchFunc(rest, name, compareService)
		next, rest = append(next, rest[:i]...), rest[i:]
		for len(rest) > 0 && rest[0].Service == name {
			rest = rest[1:]
		}
		if publishes(st, name, publisher) {
			next = append(next, adaptWants(w.caps, st, st.WantsOf(st.Service(name), st.Catalog().SiteMap().OfPublisher(publisher)))...)
		}
	}
	w.wants = append(next, rest...)
	return w.wants
}

// sameOutsideServices reports whether the wants of two states differ only for state.ChangedServices.
func sameOutsideServices(a, b *state.State) bool {
	return sameSlice(a.Hosts().Claims(), b.Hosts().Claims()) && sameSlice(a.Publishing().Leftovers(), b.Publishing().Leftovers())
}

// Wants returns State.Wants as the DNS of the publisher can have them.
func (p *Publisher) Wants(st *state.State) []selection.Want {
	return p.fitWants(st, adaptWants(p.o.Backend.Capabilities(), st, slices.Collect(st.Wants(p.o.Name))))
}

// WantsOf returns State.WantsOf for one service, as the DNS of the publisher can have it.
func (p *Publisher) WantsOf(st *state.State, v *rota.Service) []selection.Want {
	return p.fitWants(st, WantsOfService(st, v, p.o.Name, p.o.Backend.Capabilities()))
}

// fitWants is desire.fitWants for the wants of any zones.
func (p *Publisher) fitWants(st *state.State, wants []selection.Want) []selection.Want {
	return p.desireFor(st).fitWants(wants)
}

// WantsOfService is Publisher.WantsOf for callers that know only the capabilities of the DNS.
func WantsOfService(st *state.State, v *rota.Service, publisher string, caps provider.Capabilities) []selection.Want {
	place := st.Catalog().SiteMap().OfPublisher(publisher)
	return adaptWants(caps, st, st.WantsOf(v, place))
}

// adaptWants leaves out the derived records that a DNS cannot have, and adds the variants that it can. It may change wants.
func adaptWants(c provider.Capabilities, st *state.State, wants []selection.Want) []selection.Want {
	if c.Routes {
		var routed []selection.Want
		for some := range byService(wants) {
			routed = append(routed, withVariants(st, some, c.RouteLimits)...)
		}
		wants = routed
	}
	return slices.DeleteFunc(wants, func(w selection.Want) bool {
		return w.Derived && w.Drop == nil && !c.Takes(derivedType(w.Service, w.Set.Name)) // a leftover stays until it is reported as gone
	})
}

func compareService(w selection.Want, name rota.Name) int { return cmp.Compare(w.Service, name) }

func publishes(st *state.State, name rota.Name, publisher string) bool {
	v := st.Service(name)
	return v != nil && slices.Contains(v.Publish, publisher)
}

// isClaimed reports whether registered hosts have records at a name.
func isClaimed(st *state.State, name rota.Name) bool {
	_, claimed := slices.BinarySearchFunc(st.Hosts().Claims(), name, func(c state.Claim, n rota.Name) int { return cmp.Compare(c.Set.Name, n) })
	return claimed
}

// sameSlice reports whether both slices are the same memory. It is used for slices that are never changed.
func sameSlice[T any](a, b []T) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}

// wantedByZone is the result of assigning wanted records to zones. It stays valid until other records are wanted or a zone is found.
type wantedByZone struct {
	wants  []selection.Want // all of them, from wantedInState
	minTTL uint32
	zones  map[rota.Name]*zoneWants
	lost   []rota.Name // names whose zone is not known yet
	open   bool        // some endpoints are unconfirmed; they may be confirmed at any time
}

type zoneWants struct {
	wants       []selection.Want // sorted by service; TTLs fit the DNS
	cuts        []Cut
	unconfirmed map[rota.Name][]netip.Addr
}

// selection returns the decisions behind the wanted records of a service.
func (d desire) selection(n rota.Name) *selection.Selection {
	if d.caps.Routes {
		return d.state.Selection(n)
	}
	return d.state.SelectionFor(n, d.place)
}

// keysToRead returns the keys that a plan needs, without the fence.
func (d desire) keysToRead() []rota.Key {
	out := d.keys()
	if d.registry.on {
		for _, k := range out[:len(out):len(out)] {
			if key, err := d.registry.key(k); err == nil {
				out = append(out, key)
			}
			if starred, ok := d.registry.keyWithStar(k); ok {
				out = append(out, starred)
			}
		}
	}
	// If rota wants no record for a name, keepLastRecords has to know whether it has addresses that rota leaves as they are.
	for wants := range byService(d.wants) {
		wants, _ := splitDerived(wants)
		if !slices.ContainsFunc(wants, isReplaced) || slices.ContainsFunc(wants, func(w selection.Want) bool { return len(w.Set.Data) > 0 }) {
			continue
		}
		for _, t := range []rota.Type{rota.TypeA, rota.TypeAAAA} {
			k := rota.Key{Name: wants[0].Service, Type: t}
			if _, wanted := d.want(k); !wanted && d.caps.Takes(t) {
				out = append(out, k)
			}
		}
	}
	return out
}

// keys returns the keys of the wanted records.
func (d desire) keys() []rota.Key {
	out := make([]rota.Key, 0, len(d.wants))
	for _, w := range d.wants {
		if d.caps.Takes(w.Set.Type) {
			out = append(out, w.Set.Key())
		}
	}
	return out
}

// sameWants reports whether both want the same records.
func (d desire) sameWants(o desire) bool {
	return (sameSlice(d.wants, o.wants) || slices.EqualFunc(d.wants, o.wants, sameWant)) && maps.EqualFunc(d.unconfirmed, o.unconfirmed, slices.Equal)
}

func sameWant(a, b selection.Want) bool {
	return a.Set.Equal(b.Set) && slices.Equal(a.Drop, b.Drop) && a.Unproven == b.Unproven && a.Empty == b.Empty
}

// want returns what is wanted for a key.
func (d desire) want(k rota.Key) (selection.Want, bool) {
	for service := k.Name; ; service = service.Parent() { // derived records may be below their service
		i, _ := slices.BinarySearchFunc(d.wants, service, compareService)
		for ; i < len(d.wants) && d.wants[i].Service == service; i++ {
			if d.wants[i].Set.Key() == k {
				return d.wants[i], true
			}
		}
		if len(service) <= 1 {
			break
		}
	}
	if k.Type == rota.TypeSRV { // these may be anywhere in the zone
		if i := slices.IndexFunc(d.wants, func(w selection.Want) bool { return w.Set.Key() == k }); i >= 0 {
			return d.wants[i], true
		}
	}
	return selection.Want{}, false
}

// byService yields the wants of each service together.
func byService(wants []selection.Want) func(func([]selection.Want) bool) {
	return func(yield func([]selection.Want) bool) {
		for len(wants) > 0 {
			n := 1
			for n < len(wants) && wants[n].Service == wants[0].Service {
				n++
			}
			if !yield(wants[:n:n]) {
				return
			}
			wants = wants[n:]
		}
	}
}
