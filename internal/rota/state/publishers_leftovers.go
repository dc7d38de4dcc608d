package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// Leftover is data that a host left in a DNS when it was deregistered or changed its address, or that a removed service left. Publishers remove
// those in Publishing.Leftovers, and keep all other data of the RRset.
type Leftover struct {
	Publisher string    `json:"publisher"`
	Zone      rota.Name `json:"zone,omitempty"`
	Key       rota.Key  `json:"key"`
	TTL       uint32    `json:"ttl"`
	Data      []string  `json:"data"` // sorted
	Since     time.Time `json:"since"`
	Host      string    `json:"host"` // empty: of a service

	DerivedFrom rota.Name      `json:"derived_from,omitempty"` // the service, if the RRset is one of its DerivedRecords
	MaxChange   rota.MaxChange `json:"max_change,omitzero"`    // of a service that a request has deleted; zero: DefaultMaxChange
}

// Unmanaged returns the records that services had in other DNS when they were removed from the configuration, sorted by name, type and
// publisher. They stay there until a person removes them. The slice must not be changed.
func (p *Publishing) Unmanaged() []Leftover { return p.unmanaged }

// rememberRemoved remembers the records of services that are in before and do not exist now, so that people can find and remove them.
func (t *transaction) rememberRemoved(before *State) {
	var left []Leftover
	for _, n := range slices.Sorted(maps.Keys(t.respecified)) {
		v, source := before.Service(n), before.Catalog().SourceOf(n)
		if v == nil || t.state.Service(n) != nil || source != "" && v.Name.In(rota.Name(source+".")) { // that is the status of a Kubernetes Service, not a record
			continue
		}
		others := len(left)
		for _, publisher := range v.Publish {
			for _, w := range before.WantsOf(v, before.Catalog().SiteMap().OfPublisher(publisher)) {
				if before.IsShifted(n) && slices.Contains(rota.AddressTypes[:], w.Set.Type) { // a DNS with weights also has the target
					bothSides := slices.Concat(w.Set.Data, before.Records(n).Of(w.Set.Type).Data())
					slices.Sort(bothSides)
					w.Set.Data = slices.Compact(bothSides)
				}
				// If no endpoint was ever up, publishers may have kept the records of somebody else.
				if len(w.Set.Data) > 0 && !w.Unproven && !w.Derived {
					left = append(left, leave([]string{publisher}, t.now, Leftover{Zone: v.Zone, Key: w.Set.Key(), TTL: v.TTL, Data: w.Set.Data})...)
				}
			}
		}
		if len(left) > others {
			left = append(left, derivedLeftovers(v, t.now)...)
		}
	}
	if len(left) > 0 {
		t.state.publishing.unmanaged = joinLeftovers(t.state.publishing.unmanaged, left)
		t.state.publishing.dropManaged(t.state.ServiceList(), &t.state.hosts) // a host may have the name again
	}
}

// dropManaged forgets the records of removed services whose name a service or a host has now.
func (p *Publishing) dropManaged(services ServiceList, hosts *Hosts) {
	managed := func(l Leftover) bool {
		return services.Has(l.Key.Name) || services.Has(l.Service()) || hosts.Claim(l.Key) != nil
	}
	p.unmanaged = immutable.WithoutFunc(p.unmanaged, managed)
}

// endUnmanaged forgets the records of removed services that an instruction names. With VerbRemove, publishers remove them.
func (t *transaction) endUnmanaged(x Instruction) error {
	meant := make(map[rota.Name]bool, len(x.Names))
	for _, n := range x.Names {
		if t.state.Service(n) != nil {
			return fmt.Errorf("%s is still a service: remove it from the configuration first", n.Short())
		}
		meant[n] = false
	}
	var kept, gone []Leftover
	for _, l := range t.state.publishing.unmanaged {
		if _, ok := meant[l.Service()]; !ok || x.Publisher != "" && x.Publisher != l.Publisher {
			kept = append(kept, l)
			continue
		}
		meant[l.Service()] = true
		l.Since = t.now
		gone = append(gone, l)
	}
	for _, n := range x.Names {
		if !meant[n] {
			return fmt.Errorf("%s is not a removed service with records in another DNS; `rota get removed-services` lists them", n.Short())
		}
	}
	t.state.publishing.unmanaged = kept
	if x.Verb == VerbRemove {
		t.addLeftovers(gone)
	}
	return nil
}

// Leftovers returns what publishers still have to remove, sorted by name, type and publisher. The slice must not be changed.
func (p *Publishing) Leftovers() []Leftover { return p.leftovers }

// SafetyAfter returns the limits for removing the records of a name that is no service.
func (p *Publishing) SafetyAfter(n rota.Name) rota.Safety {
	s := rota.DefaultSafety()
	if i, ok := slices.BinarySearchFunc(p.leftovers, n, func(l Leftover, n rota.Name) int { return cmp.Compare(l.Key.Name, n) }); ok {
		s.MaxChange = cmp.Or(p.leftovers[i].MaxChange, s.MaxChange)
	}
	return s
}

// dropClaimedLeftovers forgets leftovers whose name and type a host or a service has now: publishers then write the whole RRset.
func (p *Publishing) dropClaimedLeftovers(catalog *Catalog, hosts *Hosts) {
	derived := map[rota.Name][]rota.RRset{}
	taken := func(l Leftover) bool {
		if l.isDerived() && l.Key.Type == rota.TypeSRV && catalog.Publishes(catalog.ServiceDeriving(l.Key.Name), l.Publisher) { // perhaps by another service
			return true
		}
		if n := l.DerivedFrom; n != "" && catalog.Publishes(n, l.Publisher) {
			if derived[n] == nil {
				derived[n] = possibleDerived(catalog.service(n))
			}
			return slices.ContainsFunc(derived[n], func(s rota.RRset) bool { return s.Key() == l.Key })
		}
		if c := hosts.Claim(l.Key); c != nil && slices.Contains(c.Publish, l.Publisher) {
			return true
		}
		return catalog.Publishes(l.Key.Name, l.Publisher)
	}
	p.leftovers = immutable.WithoutFunc(p.leftovers, taken)
}

// dropWrittenLeftovers forgets the leftovers that a publisher has removed.
func (p *Publishing) dropWrittenLeftovers(written *Published) {
	if written == nil || len(p.leftovers) == 0 {
		return
	}
	var out []Leftover
	for _, l := range p.leftovers {
		if i := slices.IndexFunc(written.Changes, func(c rota.Change) bool { return c.Key() == l.Key }); i >= 0 && l.Publisher == written.Publisher {
			if now := written.Changes[i].New.Data; !l.isDerived() {
				l.Data = slices.DeleteFunc(slices.Clone(l.Data), func(d string) bool { return !slices.Contains(now, d) })
			} else if !slices.ContainsFunc(now, l.derivedWant().Drops) {
				continue
			}
		}
		if len(l.Data) > 0 {
			out = append(out, l)
		}
	}
	p.leftovers = out
}

// leave returns a leftover for each publisher of another DNS.
func leave(publish []string, now time.Time, l Leftover) []Leftover {
	var out []Leftover
	for _, p := range publish {
		if p != rota.Embedded {
			l.Publisher, l.Since = p, now
			out = append(out, l)
		}
	}
	return out
}

// leftoversOfService returns the records that a service leaves in the DNS when it no longer exists. host is empty if no host was its last one.
func leftoversOfService(v *rota.Service, sel *selection.Selection, host string, now time.Time) []Leftover {
	out := derivedLeftovers(v, now)
	for i := range out {
		out[i].Host = host
	}
	for _, typ := range []rota.Type{rota.TypeA, rota.TypeAAAA} {
		var data []string
		for _, e := range v.Endpoints {
			if e.Address.Is4() == (typ == rota.TypeA) && !e.Alias {
				data = append(data, e.Address.String())
			}
		}
		if len(data) > 0 {
			slices.Sort(data)
			out = append(out, leave(v.Publish, now, Leftover{Zone: v.Zone, Key: rota.Key{Name: v.Name, Type: typ}, TTL: v.TTL, Data: data, Host: host})...)
		}
	}
	if sel == nil {
		return out
	}
	for p := range max(1, sel.CountPlaces()) {
		if target := sel.OfPlace(p).LastFallback; target != "" {
			out = append(out, leave(v.Publish, now, Leftover{Zone: v.Zone, Key: rota.Key{Name: v.Name, Type: rota.TypeCNAME}, TTL: v.TTL, Data: []string{target.String()}, Host: host})...)
		}
	}
	return out
}

// addLeftovers adds leftovers to the state.
func (t *transaction) addLeftovers(left []Leftover) {
	if len(left) == 0 {
		return
	}
	t.state.publishing.leftovers = joinLeftovers(t.state.publishing.leftovers, left)
	t.state.publishing.dropClaimedLeftovers(t.state.Catalog(), &t.state.hosts)
}

// joinLeftovers returns the leftovers of both lists, sorted, and at most MaxLeftovers, the newest.
func joinLeftovers(a, b []Leftover) []Leftover {
	all := slices.Concat(a, b)
	order := func(a, b Leftover) int {
		return cmp.Or(compareKeys(a.Key, b.Key), cmp.Compare(a.Publisher, b.Publisher))
	}
	slices.SortStableFunc(all, order)
	var out []Leftover
	for _, l := range all {
		if n := len(out); n > 0 && order(out[n-1], l) == 0 {
			l.Data = slices.Compact(slices.Sorted(slices.Values(slices.Concat(out[n-1].Data, l.Data))))
			out[n-1] = l
		} else {
			out = append(out, l)
		}
	}
	if len(out) > rota.MaxLeftovers {
		slices.SortStableFunc(out, func(a, b Leftover) int { return b.Since.Compare(a.Since) })
		out = out[:rota.MaxLeftovers]
		slices.SortFunc(out, order)
	}
	return out
}

// Service returns the name to which the records belong for people.
func (l Leftover) Service() rota.Name { return cmp.Or(l.DerivedFrom, l.Key.Name) }

func (l Leftover) isDerived() bool { return l.DerivedFrom != "" }

func (l Leftover) derivedWant() selection.Want {
	return selection.Want{Service: l.DerivedFrom, Zone: l.Zone, Set: rota.RRset{Name: l.Key.Name, Type: l.Key.Type, TTL: l.TTL}, Drop: l.Data, Empty: selection.EmptyConfigured, Derived: true}
}

// leaveDerived makes leftovers of the DerivedRecords that services lose by an edit: nothing would keep them up to date. It is called before the edit is
// in force. A service that returns to the configuration loses those that it had then.
func (t *transaction) leaveDerived(e *edit) {
	var had []Leftover
	for _, n := range e.changed {
		if p := serviceNamed(t.state.Catalog().services, n); p != nil && p.kind.like.Records != nil {
			had = append(had, derivedLeftovers(t.state.Service(n), t.now)...)
		}
	}
	for _, l := range t.state.publishing.unmanaged {
		if l.Since = t.now; l.isDerived() {
			had = append(had, l)
		}
	}
	// A publisher that loses the whole service keeps all its records.
	lost := Publishing{leftovers: slices.DeleteFunc(had, func(l Leftover) bool { return !e.next.Publishes(l.DerivedFrom, l.Publisher) })}
	if lost.dropClaimedLeftovers(e.next, &t.state.hosts); len(lost.leftovers) > 0 {
		t.state.publishing.leftovers = joinLeftovers(t.state.publishing.leftovers, lost.leftovers)
	}
}

func derivedLeftovers(v *rota.Service, now time.Time) []Leftover {
	var out []Leftover
	for _, s := range possibleDerived(v) {
		out = append(out, leave(v.Publish, now, Leftover{Zone: v.Zone, Key: s.Key(), TTL: v.TTL, Data: s.Data, DerivedFrom: v.Name})...)
	}
	return out
}

// possibleDerived returns the RRsets of the DerivedRecords, with the data by which Want.Drops knows them, whatever is up.
func possibleDerived(v *rota.Service) []rota.RRset {
	var out []rota.RRset
	if v.Records != nil && v.Records.HTTPS != nil {
		out = append(out, rota.RRset{Name: v.Name, Type: rota.TypeHTTPS, Data: []string{v.Records.HTTPS.Data(nil)}})
	}
	if !v.HasSRVNames() {
		return out
	}
	for _, r := range v.Records.SRV {
		set := rota.RRset{Name: r.Owner(v.Name), Type: rota.TypeSRV}
		add := func(e rota.Endpoint, target rota.Name) {
			set.Data = append(set.Data, fmt.Sprintf("%d %d %d %s", e.Priority, e.Weight, r.Port, target))
		}
		for _, e := range slices.Concat(v.Endpoints, v.ByName) {
			if e.Alias || r.NamesHost(&e) {
				add(e, e.Name)
			} else if e.Address.IsValid() && e.Address.Zone() == "" {
				add(e, rota.SRVTarget(v.Name, e.Address))
			}
		}
		if v.Safety.Fallback != "" || len(set.Data) == 0 {
			add(rota.Endpoint{}, cmp.Or(v.Safety.Fallback, v.Name))
		}
		out = append(out, set.Normalized())
	}
	return append(out, v.SRVTargets()...)
}
