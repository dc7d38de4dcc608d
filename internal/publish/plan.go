package publish

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

// Plan is what a publisher would write now.
type Plan struct {
	Publisher string     `json:"publisher"`
	Zones     []ZonePlan `json:"zones"` // sorted; names whose zone cannot be found are in a ZonePlan without a zone
}

// ZonePlan is what a publisher would write to one zone now.
type ZonePlan struct {
	Zone      rota.Name          `json:"zone,omitempty"`
	Changes   []rota.Change      `json:"changes"`         // sorted by service, its addresses first; a registry's records around what they speak of
	Held      []HeldChange       `json:"held"`            // what safety limits keep from being written, sorted likewise
	Unchanged []rota.RRset       `json:"unchanged"`       // that are as they should be
	Reasons   []*provider.Reason `json:"reasons"`         // why the zone, or single names in it, cannot be made true
	Owner     string             `json:"owner,omitempty"` // whose the zone is, by its fence record; empty: nobody's, or it could not be read
	Offer     string             `json:"offer,omitempty"` // to whom the owner offers it

	Settling map[rota.Key]bool `json:"-"` // those of Held that only wait for new probes, and so need no person
	Unproven map[rota.Key]bool `json:"-"` // those of Held that wait until a new endpoint is up

	// Unmanaged has the records at managed names that lead clients to an address, but that rota does not change. Only Publisher.Plan sets it.
	Unmanaged []rota.RRset `json:"unmanaged,omitempty"`
	// Foreseen has the names at which the DNS would refuse a record that is needed only in an outage, such as a fallback.
	Foreseen map[rota.Name]*provider.Reason `json:"-"`
	// ProtectionsNotTried says why Foreseen may lack protected names. Nil: the DNS has not refused to show them.
	ProtectionsNotTried *provider.Reason `json:"-"`
	// Replacements is what an import would do with routing records. Only Publisher.Plan sets it.
	Replacements []Replacement `json:"-"`

	replaces  map[rota.Key][]provider.RoutedRRset // as in provider.Batch
	freed     time.Time                           // when more of what is held may go by itself; zero: never
	strangers []foreignPointer                    // sorted by name
}

// drift counts the RRsets that are not as they should be.
func (p ZonePlan) drift() int {
	keys := make(map[rota.Key]bool, len(p.Changes)+len(p.Held))
	for _, c := range p.Changes {
		keys[c.Key()] = true
	}
	for _, h := range p.Held {
		keys[h.Change.Key()] = true
	}
	return len(keys)
}

// same reports whether both write and hold the same, for the same causes. How the causes are worded does not matter: texts have times in them.
func (p ZonePlan) same(o ZonePlan) bool {
	change := func(a, b rota.Change) bool { return a.Old.Equal(b.Old) && a.New.Equal(b.New) }
	return slices.EqualFunc(p.Changes, o.Changes, change) &&
		slices.EqualFunc(p.Held, o.Held, func(a, b HeldChange) bool { return change(a.Change, b.Change) }) &&
		slices.EqualFunc(p.Reasons, o.Reasons, func(a, b *provider.Reason) bool { return a.Code == b.Code && a.Name == b.Name })
}

// Plan reads the DNS and returns the changes that Run would write now. It writes nothing and works on each node. It
// returns an error only if ctx has ended; other faults are Reasons in the plan of their zone.
func (p *Publisher) Plan(ctx context.Context) (Plan, error) {
	st := p.o.Source.State()
	out := Plan{Publisher: p.o.Name, Zones: []ZonePlan{}}
	desires, lost := p.desires(st)
	homeless := ZonePlan{Changes: []rota.Change{}, Held: []HeldChange{}, Unchanged: []rota.RRset{}}
	for _, n := range lost {
		z, err := p.askForZone(ctx, n)
		if err != nil {
			r := *provider.ReasonOf(err)
			r.Name = n
			homeless.Reasons = append(homeless.Reasons, &r)
			if r.Transient {
				break
			}
			continue
		}
		p.mu.Lock()
		p.zoneOf[n] = z
		p.byZone = nil
		p.mu.Unlock()
	}
	if len(lost) > len(homeless.Reasons) {
		desires, _ = p.desires(st)
	}
	// `rota import` has to know the owner of a zone, even if the zone has no service yet, as after a loss of the state.
	for _, zone := range p.zonesOfNamesToImport(st) {
		if _, isPlanned := desires[zone]; !isPlanned {
			onlyFence := p.desireFor(st)
			onlyFence.instructions = instructionsOf(st.Publishing().Instructions(p.o.Name, zone), p.o.Now())
			desires[zone] = onlyFence
		}
	}
	out.Zones = p.planZones(ctx, desires)
	if len(homeless.Reasons) > 0 {
		out.Zones = append(out.Zones, homeless)
	}
	return out, ctx.Err()
}

// zonesPlannedAtOnce lets a plan for 1,000 zones end within seconds, even if the DNS is far away.
const zonesPlannedAtOnce = 8

// planZones returns the plans of all zones, sorted by name.
func (p *Publisher) planZones(ctx context.Context, desires map[rota.Name]desire) []ZonePlan {
	plans := make([]ZonePlan, len(desires))
	var group errgroup.Group
	group.SetLimit(zonesPlannedAtOnce)
	for i, name := range slices.Sorted(maps.Keys(desires)) {
		group.Go(func() error {
			plans[i] = p.planZone(ctx, name, desires[name])
			return nil
		})
	}
	_ = group.Wait() // Each plan has its own errors.
	return plans
}

func (p *Publisher) planZone(ctx context.Context, name rota.Name, d desire) ZonePlan {
	nothing := func(r *provider.Reason) ZonePlan {
		return ZonePlan{Zone: name, Changes: []rota.Change{}, Held: []HeldChange{}, Unchanged: []rota.RRset{}, Reasons: []*provider.Reason{r}}
	}
	have, err := p.o.Backend.Read(ctx, name, append(d.keysToRead(), provider.FenceKey(name)))
	switch {
	case err != nil && d.instructions.release != nil:
		return nothing(releasedBy(name, d.instructions.release))
	case err != nil:
		return nothing(provider.ReasonOf(err))
	}
	if own := p.aloneDesireOf(name); own != nil {
		d = *own
	}
	plan := d.decide(name, have, p.removals(name), p.o.Now())
	plan.Replacements = d.replacements(name, have, p.removals(name), p.o.Now())
	plan.Unmanaged = p.planUnmanaged(ctx, name, d, have)
	if d.alone != nil {
		plan.Unchanged = d.untouched(plan, have.Sets)
	}
	f, r := d.fenceOwner(name, &p.o, have.Sets, 0)
	plan.Owner, plan.Offer = f.Owner, f.Offer
	switch {
	case d.instructions.release != nil:
		r = releasedBy(name, d.instructions.release)
		for _, c := range plan.Changes {
			plan.Held = append(plan.Held, HeldChange{Change: c, Why: r.Text})
		}
		plan.Changes = []rota.Change{}
		fallthrough
	case r != nil:
		plan.Reasons = append(plan.Reasons, r)
	}
	if stopped := p.o.writeStop(name); stopped != nil && len(plan.Changes) > 0 {
		plan.Reasons = append(plan.Reasons, stopped)
	}
	return plan
}

// decide returns the changes that may be written now.
func (d desire) decide(zone rota.Name, have provider.Reading, left removals, now time.Time) ZonePlan {
	stays := map[rota.Name]string{}
	for _, old := range have.Routed {
		if d.alone != nil || !d.instructions.replaces(old.ID) {
			stays[old.Name] = "it is not imported"
		}
	}
	return d.decideReplacing(zone, have, stays, left, now)
}

// decideUnblocked returns the changes that may be written now at the names that are not blocked.
func (d desire) decideUnblocked(zone rota.Name, have provider.Reading, left removals, now time.Time) ZonePlan {
	have = d.registry.blockUnknownOwners(have)
	changeable := d.toChange().withMinTTL(have.MinTTL)
	p := changeable.plan(zone, have)
	p = d.limit(p, indexOf(have.Sets), left, now) // The limits count the records of the whole zone.
	p = d.fitChanges(p)
	p = changeable.route(p)
	p = changeable.derive(p, have)
	p = changeable.register(p, have)
	p.Foreseen = d.addProtected(d.foreseenRefusals(have), zone, have.Protections)
	p.ProtectionsNotTried = have.Protections.NotTried
	return p
}

// plan compares the records in the DNS with the wanted ones, except for derived records.
func (d desire) plan(zone rota.Name, have provider.Reading) ZonePlan {
	p := ZonePlan{Zone: zone, Changes: []rota.Change{}, Held: []HeldChange{}, Unchanged: []rota.RRset{}, Reasons: []*provider.Reason{}}
	index := indexOf(have.Sets)
	var sets, held []rota.RRset
	permitted := permission{data: map[string]bool{}, empty: map[rota.Type]bool{}}
	for wants := range byService(d.wants) {
		name := wants[0].Service
		if r := have.Blocked[name]; r != nil {
			p.Reasons = append(p.Reasons, r)
			continue
		}
		wants, _ = splitDerived(wants)
		if r := d.unsupportedType(wants); r != nil {
			p.Reasons = append(p.Reasons, r)
			continue
		}
		wants, r := d.ownedWants(wants, index)
		if r != nil {
			p.Reasons = append(p.Reasons, r)
		}
		sets, held = sets[:0], held[:0]
		for _, w := range wants {
			s := index[w.Set.Key()]
			if have.AnyTTL[w.Set.Key()] {
				s.TTL = w.Set.TTL
			}
			if s.Name == "" {
				s = rota.RRset{Name: w.Set.Name, Type: w.Set.Type}
			}
			held = append(held, s)
			switch {
			case len(w.Drop) > 0:
				w.Set = dropped(s, w)
			case w.Set.Type == rota.TypePTR:
				next, strange := d.pointer(s, w.Set)
				if strange {
					p.strangers = append(p.strangers, foreignPointer{s, w.Set})
				}
				w.Set = next
			case w.Unproven && !d.instructions.released[name] && (index.answers(name) || slices.ContainsFunc(wants, func(o selection.Want) bool { return !o.Unproven && len(o.Set.Data) > 0 })):
				if !s.Equal(w.Set) {
					why := "the records stay until a configured endpoint has passed its checks"
					h := HeldChange{Change: rota.Change{Old: s, New: w.Set}, Why: why, Forceable: true}
					p.Held, p.Unproven = append(p.Held, h), withKeysOf(p.Unproven, h)
					p.Reasons = append(p.Reasons, &provider.Reason{Code: provider.CodeHeld, Name: name, Text: why})
				}
				w.Set = s
			}
			sets = append(sets, w.Set)
		}
		if r := strayCNAME(name, index, sets); r != nil {
			p.Reasons = append(p.Reasons, r)
			continue
		}
		sets, working := d.keepWorking(name, held, sets)
		sets, waits := d.keepUnconfirmed(name, held, sets)
		sets, last := keepLastRecords(wants, index, held, sets)
		p.Settling = withKeysOf(p.Settling, slices.Concat(working, waits)...)
		if waits = slices.Concat(working, waits, last); len(waits) > 0 {
			p.Held = append(p.Held, waits...)
			p.Reasons = append(p.Reasons, &provider.Reason{Code: provider.CodeHeld, Name: name, Text: waits[0].Why})
		}
		changes := rota.Diff(held, sets)
		for i := range changes {
			changes[i].Why = d.why(changes[i])
		}
		if len(changes) > 0 {
			d.permit(permitted, name, wants)
			if r := guard(changes, permitted); r != nil {
				p.Reasons = append(p.Reasons, r)
				continue
			}
		}
		p.Changes = append(p.Changes, changes...)
		for i := range sets {
			if len(sets[i].Data) > 0 && !slices.ContainsFunc(changes, func(c rota.Change) bool { return c.Key() == sets[i].Key() }) {
				p.Unchanged = append(p.Unchanged, sets[i])
			}
		}
	}
	return p
}

// keepLastRecords keeps the records of a name if it would lose all of them before their replacement can be written: the other address family may
// have no verdict yet, or be somebody else's. held and sets are as in keepUnconfirmed.
func keepLastRecords(wants []selection.Want, have index, held, sets []rota.RRset) (now []rota.RRset, waits []HeldChange) {
	if !slices.ContainsFunc(wants, isReplaced) || have.answersWith(wants[0].Service, sets) {
		return sets, nil
	}
	for _, c := range rota.Diff(held, sets) {
		waits = append(waits, HeldChange{Change: c, Why: "these are the last records of the name, so they stay until rota can write the addresses that replace them"})
	}
	return held, waits
}

func isReplaced(w selection.Want) bool { return w.Empty == selection.EmptyReplaced }

// unsupportedType returns a reason if the DNS does not accept the type of a wanted record.
func (d desire) unsupportedType(wants []selection.Want) *provider.Reason {
	for _, w := range wants {
		if len(w.Set.Data) > 0 && !d.caps.Takes(w.Set.Type) {
			return typeNotTaken(w)
		}
	}
	return nil
}

func typeNotTaken(w selection.Want) *provider.Reason {
	return &provider.Reason{
		Code: provider.CodeUnsupported, Name: w.Service, Text: fmt.Sprintf("this DNS does not take %s records", w.Set.Type),
		Advice: "remove them from the service, or use another publisher",
	}
}

// dropped returns s without the records in w.Drop.
func dropped(s rota.RRset, w selection.Want) rota.RRset {
	drop := affectedData(w, s)
	s.Variants = nil
	s.Data = slices.DeleteFunc(slices.Clone(s.Data), func(d string) bool { return slices.Contains(drop, d) })
	return s
}

// strayCNAME returns a reason if the name should get addresses, but has a CNAME that this plan does not remove.
// Servers accept such addresses and silently ignore them (RFC 2136 §3.4.2.2).
func strayCNAME(name rota.Name, index index, sets []rota.RRset) *provider.Reason {
	c := index[rota.Key{Name: name, Type: rota.TypeCNAME}]
	for _, s := range sets {
		if s.Type == rota.TypeCNAME {
			c = s
		}
	}
	if len(c.Data) == 0 || !hasAddresses(sets) {
		return nil
	}
	return &provider.Reason{
		Code: provider.CodeCNAME, Name: name, Text: fmt.Sprintf("is a CNAME to %s, which rota did not write", strings.Join(c.Data, " ")),
		Advice: "remove the CNAME by hand, or take the service out of rota",
	}
}

func hasAddresses(sets []rota.RRset) bool {
	return slices.ContainsFunc(sets, func(s rota.RRset) bool { return s.Type != rota.TypeCNAME && len(s.Data) > 0 })
}

// withKeysOf adds the keys of held changes to a set, which may be nil.
func withKeysOf(set map[rota.Key]bool, held ...HeldChange) map[rota.Key]bool {
	for _, h := range held {
		if set == nil {
			set = map[rota.Key]bool{}
		}
		set[h.Change.Key()] = true
	}
	return set
}

// index has RRsets by key.
type index map[rota.Key]rota.RRset

func indexOf(sets []rota.RRset) index {
	out := make(index, len(sets))
	for _, s := range sets {
		out[s.Key()] = s
	}
	return out
}

// answers reports whether a name has an address or a CNAME.
func (x index) answers(n rota.Name) bool { return x.answersWith(n, nil) }

// answersWith is answers for the time after some RRsets of the name have been written.
func (x index) answersWith(n rota.Name, written []rota.RRset) bool {
	return slices.ContainsFunc(rota.AnswerTypes, func(t rota.Type) bool {
		if i := slices.IndexFunc(written, func(s rota.RRset) bool { return s.Type == t }); i >= 0 {
			return len(written[i].Data) > 0
		}
		return len(x[rota.Key{Name: n, Type: t}].Data) > 0
	})
}

func (x index) holds(r record) bool { return slices.Contains(x[r.key].Data, r.data) }

// get returns an RRset, which has its key even without records.
func (x index) get(k rota.Key) rota.RRset {
	s := x[k]
	s.Name, s.Type = k.Name, k.Type
	return s
}

// answerOf returns the addresses and the CNAME of a name.
func (x index) answerOf(n rota.Name) (out []record) {
	for _, t := range rota.AnswerTypes {
		k := rota.Key{Name: n, Type: t}
		for _, data := range x[k].Data {
			out = append(out, record{k, data})
		}
	}
	return out
}
