package state

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// Snapshot is a State as plain, sorted values, to store and compare.
type Snapshot struct {
	Index      uint64                `json:"index"`
	At         time.Time             `json:"at"`
	Lead       Lead                  `json:"lead"`
	Serial     uint32                `json:"serial"`
	Zones      []ZoneSerial          `json:"zone_serials,omitempty"`       // sorted; the others have OtherZones
	OtherZones uint32                `json:"other_zones_serial,omitempty"` // 0: Serial
	Spec       rota.Spec             `json:"spec"`
	SpecIndex  uint64                `json:"spec_index,omitempty"`
	LacksMarks bool                  `json:"lacks_marks,omitempty"`
	Verdicts   []rota.Verdict        `json:"verdicts"`
	Overrides  []rota.Override       `json:"overrides"` // the strictest of each endpoint
	Weaker     []rota.Override       `json:"weaker_overrides,omitempty"`
	Selections []selection.Selection `json:"selections"`
	Nodes      []Node                `json:"nodes,omitempty"`
	Removed    []Removed             `json:"removed,omitempty"`
	Keys       []NodeKey             `json:"keys,omitempty"`
	Joins      []Join                `json:"joins,omitempty"`
	Seen       []AppliedEvent        `json:"seen,omitempty"`
	Recoveries uint64                `json:"recoveries,omitempty"`
	Authority  *Authority            `json:"authority,omitempty"`

	Frozen         *rota.Freeze   `json:"frozen,omitempty"`
	FrozenVerdicts []rota.Verdict `json:"pinned,omitempty"` // the verdicts at the beginning of the freeze
	Instructed     []Instructed   `json:"instructed,omitempty"`

	Signed      dnssec.SignedZones `json:"signed,omitempty"`
	SharedZones SharedZones        `json:"shared_zones,omitempty"`

	Ended      []EndedByPerson `json:"ended_maintenance,omitempty"`
	LastOrders []LastOrder     `json:"last_orders,omitempty"`
	KeptHolds  []KeptHolds     `json:"kept_holds,omitempty"`

	Shifts      []rota.ClientShift `json:"shifts,omitempty"` // those that run
	EndedShifts []rota.ClientShift `json:"ended_shifts,omitempty"`

	Trials        []Trial             `json:"trials,omitempty"`
	Registrations []rota.Registration `json:"registrations,omitempty"`
	Updates       Updates             `json:"updates,omitzero"`
	Leftovers     []Leftover          `json:"leftovers,omitempty"`
	Unmanaged     []Leftover          `json:"unmanaged,omitempty"`
	Discovered    []DiscoveredService `json:"discovered,omitempty"`
	Inputs        []rota.SourceInput  `json:"source_inputs,omitempty"`
	Told          []Told              `json:"told,omitempty"`
	Resolved      []rota.ResolvedName `json:"resolved,omitempty"`
	Balances      []rota.Balance      `json:"balances,omitempty"`
	LeasesSince   time.Time           `json:"revived,omitzero"` // as in Hosts

	SecretTexts SecretTextsBySource `json:"secret_texts,omitempty"`
}

// Trial has the checks of a service that none of its endpoints has passed yet.
type Trial struct {
	Service rota.Name `json:"service"`
	Keys    []string  `json:"keys"` // Check.Key, sorted
}

// Snapshot returns the state as plain values.
func (s *State) Snapshot() Snapshot {
	out, lists := s.SnapshotInParts()
	out.Spec = s.Spec()
	out.Verdicts, out.FrozenVerdicts, out.Selections = collect(lists.Verdicts), collect(lists.FrozenVerdicts), collect(lists.Selections)
	return out
}

func collect[T any](elements iter.Seq[*T]) (out []T) {
	if elements != nil {
		for x := range elements {
			out = append(out, *x)
		}
	}
	return out
}

// LongLists yield the lists of a Snapshot that have something for each service or target. With 100,000 services they would take 200 MB at once.
// Each is nil if its list is empty.
type LongLists struct {
	Services                 iter.Seq[*rota.Service]
	Verdicts, FrozenVerdicts iter.Seq[*rota.Verdict]
	Selections               iter.Seq[*selection.Selection]
}

// SnapshotInParts returns a Snapshot without its long lists, and these.
func (s *State) SnapshotInParts() (Snapshot, LongLists) {
	out := Snapshot{Index: s.index, At: s.at, Lead: s.lead, Serial: s.serials.latest, Spec: s.SpecWithoutServices(), SpecIndex: s.specIndex}
	for zone, serial := range immutable.All(s.serials.zones) {
		out.Zones = append(out.Zones, ZoneSerial{zone, serial})
	}
	slices.SortFunc(out.Zones, func(a, b ZoneSerial) int { return cmp.Compare(a.Zone, b.Zone) })
	if s.serials.others != s.serials.latest {
		out.OtherZones = s.serials.others
	}
	out.LastOrders, out.KeptHolds = s.sortedOrders(), s.sortedKeptHolds()
	out.Overrides, out.Weaker = s.overrides.split()
	out.Nodes, out.Removed, out.Seen, out.Recoveries, out.Authority = s.members.nodes, s.members.removed, s.seen, s.members.recoveries, s.members.authority
	out.Keys, out.Joins, out.Told = s.members.keys, s.members.joins, s.told
	out.Frozen, out.Instructed = s.health.freeze, s.publishing.instructed
	out.Leftovers, out.LeasesSince, out.Discovered, out.Resolved = s.publishing.leftovers, s.hosts.leasesSince, s.Catalog().foundWithAdded(), s.resolved
	out.Ended, out.LacksMarks, out.Updates = s.overrides.ended, s.lacksMarks, s.updates
	out.Unmanaged, out.Signed = s.publishing.unmanaged, s.signed
	out.Inputs, out.SharedZones = s.inputs, s.zones
	out.SecretTexts = s.secretTexts
	for _, n := range sortedKeys(s.load.balances) {
		out.Balances = append(out.Balances, *immutable.Value(s.load.balances, n))
	}
	for x := range s.Shifts() {
		if x.Runs() {
			out.Shifts = append(out.Shifts, *x)
		} else {
			out.EndedShifts = append(out.EndedShifts, *x)
		}
	}
	for _, h := range s.hosts.all {
		out.Registrations = append(out.Registrations, h.Registration)
	}
	for n, keys := range immutable.All(s.health.trials) {
		out.Trials = append(out.Trials, Trial{n, keys})
	}
	slices.SortFunc(out.Trials, func(a, b Trial) int { return cmp.Compare(a.Service, b.Service) })
	lists := LongLists{Verdicts: s.verdictsToStore(s.health.verdicts), FrozenVerdicts: s.verdictsToStore(s.health.frozenVerdicts)}
	if configured := s.Catalog().ConfiguredServices(); configured.Len() > 0 {
		lists.Services = configured.All()
	}
	if s.selections.Len() > 0 {
		lists.Selections = func(yield func(*selection.Selection) bool) {
			for _, n := range sortedKeys(s.selections) {
				if !yield(s.Selection(n).ToStore()) {
					return
				}
			}
		}
	}
	return out, lists
}

func (s *State) verdictsToStore(of immutable.Map[rota.TargetID, *rota.Verdict]) iter.Seq[*rota.Verdict] {
	if of.Len() == 0 {
		return nil
	}
	return func(yield func(*rota.Verdict) bool) {
		for _, id := range sortedKeys(of) {
			v := verdictOn(of, id)
			if !yield(&v) {
				return
			}
		}
	}
}

func sortedKeys[K cmp.Ordered, V any](m immutable.Map[K, V]) []K {
	out := make([]K, 0, m.Len())
	for k := range immutable.All(m) {
		out = append(out, k)
	}
	slices.Sort(out)
	return out
}

// Restore returns the state of a snapshot, and keeps most of the snapshot's slices. It fails if the snapshot contradicts itself.
func Restore(snap Snapshot) (*State, error) { return new(Restorer).Restore(snap) }

// Restorer gets the long lists of a snapshot element by element, and keeps them in little memory. It may keep the slices and maps of an element, but not the
// element. The zero value has none.
type Restorer struct {
	Known ServiceList // as in State.ApplySharing

	services         []immutable.Replacement[packedService]
	verdicts, frozen []immutable.Entry[rota.TargetID, *rota.Verdict]
	selections       []immutable.Entry[rota.Name, selection.Packed]

	servicePacker   servicePacker
	verdictPacker   verdictPacker
	selectionPacker selection.Packer
	err             error
}

// AddService adds one of Snapshot.Spec.Services.
func (r *Restorer) AddService(v *rota.Service) {
	p, err := r.servicePacker.pack(new(storedService(*v)), serviceNamed(r.Known.list, v.Name))
	r.services, r.err = append(r.services, immutable.Replacement[packedService]{Item: p}), cmp.Or(r.err, err)
}

// AddVerdict adds one of Snapshot.Verdicts.
func (r *Restorer) AddVerdict(v *rota.Verdict) {
	r.verdicts = append(r.verdicts, immutable.Entry[rota.TargetID, *rota.Verdict]{Key: v.Target, Value: r.verdictPacker.pack(v)})
}

// AddFrozenVerdict adds one of Snapshot.FrozenVerdicts.
func (r *Restorer) AddFrozenVerdict(v *rota.Verdict) {
	r.frozen = append(r.frozen, immutable.Entry[rota.TargetID, *rota.Verdict]{Key: v.Target, Value: r.verdictPacker.pack(v)})
}

// AddSelection adds one of Snapshot.Selections.
func (r *Restorer) AddSelection(s *selection.Selection) {
	r.selections = append(r.selections, immutable.Entry[rota.Name, selection.Packed]{Key: s.Service, Value: r.selectionPacker.Pack(s.FromStored(), "")})
}

// Restore is the function Restore for a snapshot that also has what was added.
func (r *Restorer) Restore(snap Snapshot) (*State, error) {
	addAll(snap.Spec.Services, r.AddService)
	addAll(snap.Verdicts, r.AddVerdict)
	addAll(snap.FrozenVerdicts, r.AddFrozenVerdict)
	addAll(snap.Selections, r.AddSelection)
	s, err := r.restore(&snap)
	if err != nil {
		return nil, fmt.Errorf("snapshot at index %d: %w", snap.Index, err)
	}
	return s, nil
}

func addAll[T any](list []T, add func(*T)) {
	for i := range list {
		add(&list[i])
	}
}

func (r *Restorer) restore(snap *Snapshot) (*State, error) {
	if r.err != nil {
		return nil, r.err
	}
	r.readStoredVotes(snap.Lead.Format)
	packed := r.configuration(snap.Spec)
	snap.Discovered, packed.added = splitAdded(storedDiscovered(snap.Discovered))
	hosts := resolveClaims(packed, snap.Discovered, hostsOf(snap.Registrations))
	e, err := compile(noSpec, packed, snap.Discovered, hosts)
	if err != nil {
		return nil, err
	}
	c := e.next
	s := &State{
		index: snap.Index, at: snap.At, lead: snap.Lead, seen: snap.Seen, told: snap.Told, signed: snap.Signed,
		spec: c, specIndex: snap.SpecIndex, lacksMarks: snap.LacksMarks, inputs: snap.Inputs, resolved: snap.Resolved, zones: snap.SharedZones,
		secretTexts: snap.SecretTexts,
		hosts:       Hosts{all: hosts, claims: claimsOf(hosts), templates: c.spec.Registers, leasesSince: snap.LeasesSince},
		health:      Health{verdicts: c.restoreVerdicts(r.verdicts), freeze: snap.Frozen, frozenVerdicts: c.restoreVerdicts(r.frozen)},
		updates:     snap.Updates,
		overrides:   overrideSet{ended: snap.Ended},
		members:     Members{nodes: snap.Nodes, removed: snap.Removed, keys: snap.Keys, joins: snap.Joins, authority: snap.Authority, recoveries: snap.Recoveries},
		serials:     serials{latest: snap.Serial, others: cmp.Or(snap.OtherZones, snap.Serial)},
		publishing:  Publishing{instructed: snap.Instructed, leftovers: snap.Leftovers, unmanaged: snap.Unmanaged},
	}
	for _, z := range snap.Zones {
		immutable.Put(&s.serials.zones, z.Zone, z.Serial)
	}
	for _, o := range snap.LastOrders {
		immutable.Put(&s.lastOrders, o.Subject, o.Given)
	}
	for _, x := range snap.KeptHolds {
		s.setKeptHolds(x.Service, x.Holds)
	}
	for i := range snap.Overrides {
		immutable.Put(&s.overrides.strictest, snap.Overrides[i].Endpoint, &snap.Overrides[i])
	}
	for i := range snap.Weaker {
		o := &snap.Weaker[i]
		weaker, _ := immutable.Get(s.overrides.weaker, o.Endpoint)
		immutable.Put(&s.overrides.weaker, o.Endpoint, append(weaker, o))
	}
	for _, x := range slices.Concat(snap.Shifts, snap.EndedShifts) {
		if x.Validate() != nil || x.Share < 1 || x.Share > 100 {
			return nil, fmt.Errorf("the shift of %s has no valid target, share or time", x.Service.Short())
		}
		s.putShift(x)
	}
	if err := r.restoreSelections(s); err != nil {
		return nil, err
	}
	if err := s.load.restore(c, snap.Balances); err != nil {
		return nil, err
	}
	for _, x := range snap.Trials {
		if serviceNamed(c.services, x.Service) != nil && len(x.Keys) > 0 {
			immutable.Put(&s.health.trials, x.Service, x.Keys)
		}
	}
	t := &transaction{state: s, before: noSpec}
	rest := map[rota.Name]bool{}
	for p := range servicesLike(c.services, func(v *rota.Service) bool { return v.Disabled }) {
		rest[p.name] = true
	}
	for id := range immutable.All(s.overrides.strictest) {
		rest[id.Service] = true
	}
	t.updateLazyTargets(rest)
	return t.state, nil
}

// configuration returns a spec with the services that were added.
func (r *Restorer) configuration(spec rota.Spec) configuration {
	if len(r.services) > 0 { // an empty list and none are stored as different texts
		spec.Services = nil
	}
	slices.SortStableFunc(r.services, func(a, b immutable.Replacement[packedService]) int { return immutable.Compare(&a.Item, &b.Item) })
	out := configuration{spec: spec}
	for i := 1; i < len(r.services); i++ {
		if n := r.services[i].Item.name; n == r.services[i-1].Item.name {
			out.twice = append(out.twice, n)
		}
	}
	out.configured = immutable.Replace(out.configured, r.services)
	return out
}

func (c *Catalog) restoreVerdicts(all []immutable.Entry[rota.TargetID, *rota.Verdict]) immutable.Map[rota.TargetID, *rota.Verdict] {
	for i := range all {
		if t := c.usedTarget(all[i].Key); t != nil {
			all[i].Key = t.id // shares the memory
		}
	}
	return pmapOf(all)
}

func (r *Restorer) restoreSelections(s *State) error {
	for i := range r.selections {
		x := &r.selections[i]
		v := serviceNamed(s.spec.services, x.Key)
		if v == nil {
			return fmt.Errorf("answer of %s, which is not configured", x.Key.Short())
		}
		x.Key, x.Value = v.name, x.Value.Sharing(v.addresses)
		if next := x.Value.Next(); !next.IsZero() {
			immutable.Put(&s.waiting, v.name, next)
		}
	}
	s.selections = pmapOf(r.selections)
	return nil
}

// pmapOf returns a map of entries. Of several with one key, the last one counts.
func pmapOf[K cmp.Ordered, V any](all []immutable.Entry[K, V]) immutable.Map[K, V] {
	slices.Reverse(all)
	slices.SortStableFunc(all, func(a, b immutable.Entry[K, V]) int { return cmp.Compare(b.Key, a.Key) }) // those of a snapshot are sorted already
	unique := slices.CompactFunc(all, func(a, b immutable.Entry[K, V]) bool { return a.Key == b.Key })
	return immutable.WithAll(immutable.Map[K, V]{}, unique)
}
