package publish

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Planner makes the plans of a publisher for addresses and aliases, with all safety limits, but without a DNS, a clock or a goroutine. It has the records
// itself, and nobody else changes them. So a plan compares only the services that have changed, or were not in sync.
type Planner struct {
	Publisher string
	ZoneOf    func(service rota.Name) rota.Name // for services whose zone is not configured
	Unsettled bool                              // as in Pair
	Routes    *provider.RouteLimits             // nil: the DNS does not answer by area or weight

	wanted       wantedInState
	records      index                  // never changed, only replaced
	notInSync    []rota.Name            // likewise
	recent       map[rota.Name]removals // by zone
	writtenAlone bool                   // since the last plan of a leader
}

// Clone returns a planner that continues independently.
func (p *Planner) Clone() *Planner {
	out := *p
	out.recent = make(map[rota.Name]removals, len(p.recent))
	for zone, r := range p.recent {
		out.recent[zone] = maps.Clone(r)
	}
	return &out
}

// Load sets the records that the DNS has before the first plan. Of several RRsets with one key the last counts.
func (p *Planner) Load(records []rota.RRset, past []PastWrite) {
	p.records, p.recent = indexOf(records), map[rota.Name]removals{}
	for _, w := range past {
		if w.Publisher == p.Publisher && p.recent[w.Zone] == nil {
			p.recent[w.Zone] = removalsOf(p.Publisher, w.Zone, past)
		}
	}
}

func (p *Planner) capabilities() provider.Capabilities {
	return provider.Capabilities{Routes: p.Routes != nil, RouteLimits: p.Routes}
}

// Wants is like Publisher.Wants.
func (p *Planner) Wants(st *state.State) []selection.Want {
	return adaptWants(p.capabilities(), st, slices.Collect(st.Wants(p.Publisher)))
}

// RRset returns what the DNS has for a key.
func (p *Planner) RRset(k rota.Key) rota.RRset { return p.records[k] }

// Plan returns what the publisher would write and hold back, sorted by zone. unconfirmed is as Options.UnconfirmedEndpoints. If nothing else changes,
// the plans are different at again; zero: never.
func (p *Planner) Plan(st *state.State, unconfirmed func(rota.Name) []netip.Addr, now time.Time) (plans []ZonePlan, again time.Time) {
	p.writtenAlone = false
	compared := p.byZone(p.wantsToCompare(st))
	if p.notInSync = nil; len(compared) == 0 {
		return nil, again
	}
	all := p.byZone(p.wanted.wants)
	for _, zone := range slices.Sorted(maps.Keys(compared)) {
		d := desire{
			state: st, place: st.Catalog().SiteMap().OfPublisher(p.Publisher), wants: compared[zone], unconfirmed: map[rota.Name][]netip.Addr{}, unsettled: p.Unsettled,
			instructions: instructionsOf(st.Publishing().Instructions(p.Publisher, zone), now), caps: p.capabilities(),
		}
		for wants := range byService(d.wants) {
			if open := unconfirmed(wants[0].Service); len(open) > 0 {
				d.unconfirmed[wants[0].Service] = open
			}
		}
		plan := d.plan(zone, p.read(d.wants))
		for _, c := range plan.Changes {
			p.notInSync = append(p.notInSync, c.Key().Name)
		}
		for _, r := range plan.Reasons {
			p.notInSync = append(p.notInSync, r.Name)
		}
		if d.instructions.release != nil {
			continue
		}
		d.wants = all[zone] // the limits count the whole zone
		p.recent[zone].forget(p.records, now)
		plan = d.route(d.limit(plan, p.records, p.recent[zone], now))
		if plans = append(plans, plan); !plan.freed.IsZero() && (again.IsZero() || plan.freed.Before(again)) {
			again = plan.freed
		}
	}
	return plans, again
}

// wantsToCompare returns the wants that may differ from the records, sorted by service.
func (p *Planner) wantsToCompare(st *state.State) (out []selection.Want) {
	if p.wanted.caps.RouteLimits != p.Routes {
		p.wanted = wantedInState{caps: p.capabilities()}
	}
	before := p.wanted.state
	wants := p.wanted.update(st, p.Publisher)
	if before == nil || !before.SameServices(st) || !sameOutsideServices(before, st) {
		return wants
	}
	names := slices.AppendSeq(slices.Clone(p.notInSync), state.ChangedServices(before, st))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		for i, _ := slices.BinarySearchFunc(wants, name, compareService); i < len(wants) && wants[i].Service == name; i++ {
			out = append(out, wants[i])
		}
	}
	return out
}

func (p *Planner) byZone(wants []selection.Want) map[rota.Name][]selection.Want {
	zoneOf := func(w *selection.Want) rota.Name {
		if w.Zone != "" {
			return w.Zone
		}
		return p.ZoneOf(w.Service)
	}
	out := map[rota.Name][]selection.Want{}
	for len(wants) > 0 {
		zone, n := zoneOf(&wants[0]), 1
		for n < len(wants) && zoneOf(&wants[n]) == zone {
			n++
		}
		if out[zone] == nil {
			out[zone] = wants[:n:n] // with one zone nothing is copied
		} else {
			out[zone] = append(out[zone], wants[:n]...)
		}
		wants = wants[n:]
	}
	return out
}

func (p *Planner) read(wants []selection.Want) (out provider.Reading) {
	for some := range byService(wants) {
		for _, t := range []rota.Type{rota.TypeA, rota.TypeAAAA, rota.TypeCNAME, some[0].Set.Type} {
			if s := p.records[rota.Key{Name: some[0].Service, Type: t}]; len(s.Data) > 0 {
				out.Sets = append(out.Sets, s)
			}
		}
	}
	return out
}

// Written tells the planner that the DNS has taken the changes of plans.
func (p *Planner) Written(plans []ZonePlan, at time.Time) {
	p.records = maps.Clone(p.records)
	for _, plan := range plans {
		if p.recent[plan.Zone] == nil {
			p.recent[plan.Zone] = removals{}
		}
		for _, c := range plan.Changes {
			p.records[c.Key()] = c.New
			p.recent[plan.Zone].note(c, at)
		}
	}
}

// AlonePlanner is what one of two voters remembers of a Planner's zones while they have no leader. The zero value is ready.
type AlonePlanner struct{ zones map[rota.Name]*aloneMemory }

// Clone returns one that continues independently.
func (a AlonePlanner) Clone() AlonePlanner {
	a.zones = maps.Clone(a.zones)
	for zone, m := range a.zones {
		m = new(*m)
		a.zones[zone], m.seen, m.vouched, m.written = m, maps.Clone(m.seen), maps.Clone(m.vouched), maps.Clone(m.written)
	}
	return a
}

// WriteAlone is Plan and Written for one of two voters without a leader. readEvery is the result of AloneReadEvery.
func (p *Planner) WriteAlone(a *AlonePlanner, f Findings, readEvery time.Duration, now time.Time) (plans []ZonePlan, again time.Time) {
	if a.zones == nil {
		a.zones = map[rota.Name]*aloneMemory{}
	}
	sooner := func(t time.Time) {
		if t.After(now) && (again.IsZero() || t.Before(again)) {
			again = t
		}
	}
	st := f.State.Committed()
	all := p.byZone(p.Wants(st))
	for _, zone := range slices.Sorted(maps.Keys(all)) {
		d := desire{state: st, place: st.Catalog().SiteMap().OfPublisher(p.Publisher), wants: all[zone], instructions: instructionsOf(st.Publishing().Instructions(p.Publisher, zone), now)}
		d.caps = p.capabilities()
		if d.instructions.release != nil {
			continue
		}
		if a.zones[zone] == nil {
			a.zones[zone] = newAloneMemory(readEvery)
		}
		m, have := a.zones[zone], p.read(d.wants)
		if p.writtenAlone {
			m.assumeCommitted(d.wants)
		}
		m.observe(indexOf(have.Sets), true, now)
		d = m.desire(d, f, p.records, now)
		p.recent[zone].forget(p.records, now)
		some := d.toChange()
		plan := some.route(d.limit(some.plan(zone, have), p.records, p.recent[zone], now))
		m.noteWrite(plan.Changes, now)
		plans = append(plans, plan)
		sooner(plan.freed)
		sooner(m.waitEnds())
		for _, w := range d.wants {
			if sel := d.state.Selection(w.Service); sel != nil {
				sooner(sel.Next)
			}
		}
	}
	p.Written(plans, now)
	p.writtenAlone = p.writtenAlone || slices.ContainsFunc(plans, func(z ZonePlan) bool { return len(z.Changes) > 0 })
	p.wanted = wantedInState{} // the next leader compares all services
	return plans, again
}
