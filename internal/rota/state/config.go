package state

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// configure applies an EventSpec. Zones and services change together, so a name that moves between them always exists.
func (t *transaction) configure(e Event) error {
	if err := t.applyZones(e.Zones); err != nil {
		return err
	}
	switch {
	case e.Edit != nil:
		edited, err := t.state.Revision().edited(e.Edit)
		if err != nil {
			return err
		}
		t.state.lacksMarks = false
		t.keepSecretTexts(sourceIsConfiguration, e.SecretTexts)
		return t.applyConfiguration(edited)
	case e.Spec != nil:
		t.state.lacksMarks = false
		t.keepSecretTexts(sourceIsConfiguration, e.SecretTexts)
		return t.applySpec(*e.Spec)
	case e.Zones == nil:
		return errors.New("holds no spec")
	}
	return nil
}

func (t *transaction) applySpec(s rota.Spec) error {
	next, err := t.state.Catalog().pack(s, t.known)
	if err != nil {
		return err
	}
	return t.applyConfiguration(next)
}

// applyConfiguration puts a configuration in force in which the nodes of the cluster vote, if nodes vote.
func (t *transaction) applyConfiguration(next configuration) error {
	next.spec = t.state.members.withNodesVoting(next.spec)
	return t.useConfiguration(next)
}

func (t *transaction) useConfiguration(s configuration) error {
	s, err := s.edit((*rota.Service).HasHostNames, func(v *rota.Service) { *v = t.withAddresses(*v, t.state.resolved) })
	if err != nil {
		return err
	}
	e, err := t.compile(s, t.state.Catalog().found, resolveClaims(s, t.state.Catalog().found, t.state.hosts.all))
	if err != nil {
		return err
	}
	if t.state.Catalog().spec.Static != s.spec.Static && len(t.state.zones) == 0 {
		t.advanceSerial("")
	}
	before := *t.state
	t.carryVerdictsOver(e.next)
	t.startTrials(e.next)
	t.useSpec(e)
	t.rememberRemoved(&before)
	if t.state.hasSpecIndex() {
		t.state.specIndex = t.state.index
	}
	if before.selections.Len() == 0 && s.added.Len() > 0 { // the state was stored without answers
		t.decideAll()
	}
	for n := range t.respecified {
		t.mustDecide(n)
	}
	if t.before.SiteMap() != e.next.SiteMap() {
		for p := range servicesLike(e.next.services, (*rota.Service).IsPlaced) {
			t.mustDecide(p.name)
		}
	}
	if addsMark := markedQuorum(s.spec.Quorum) && !markedQuorum(t.before.spec.Quorum); !addsMark { // that follows an upgrade, which must change no answer
		t.decideDue()
	}
	return nil
}

// useServices puts a configuration and the services of all sources in force. Those in changed are decided again.
func (t *transaction) useServices(s configuration, next []DiscoveredService, changed map[rota.Name]bool) error {
	e, err := t.compile(s, next, resolveClaims(s, next, t.state.hosts.all))
	if err != nil {
		return err
	}
	t.carryVerdictsOver(e.next)
	t.startTrials(e.next)
	t.useSpec(e)
	for n := range changed {
		if v := t.state.Service(n); v != nil {
			t.state.overrides.share(v)
			t.mustDecide(n)
		}
	}
	return nil
}

// compile makes the next compiled spec, and remembers which services differ. The caller puts it in force with useSpec.
func (t *transaction) compile(s configuration, found []DiscoveredService, hosts []*registered) (*edit, error) {
	e, err := compile(t.state.Catalog(), s, found, hosts)
	if err != nil {
		return nil, err
	}
	for _, n := range e.changed {
		t.respecify(n)
	}
	return e, nil
}

// useSpec puts a compiled configuration with its registered hosts in force. The caller says which services must be decided again (mustDecide).
func (t *transaction) useSpec(e *edit) {
	t.leaveDerived(e)
	health := &t.state.health
	c := e.next
	t.state.spec = c
	if len(t.state.resolved) > 0 {
		t.state.resolved = slices.DeleteFunc(slices.Clone(t.state.resolved), func(r rota.ResolvedName) bool {
			_, used := slices.BinarySearch(c.hostNames, r.Name)
			return !used
		})
	}
	t.setHosts(c.hosts)
	for _, id := range e.gone {
		health.verdicts = immutable.Without(health.verdicts, id)
		health.frozenVerdicts = immutable.Without(health.frozenVerdicts, id)
		t.state.lazy = immutable.Without(t.state.lazy, id)
	}
	for _, n := range e.changed {
		if _, decided := immutable.Get(t.state.selections, n); !decided || serviceNamed(c.services, n) != nil {
			continue
		}
		t.keepHoldsOfRemoved(n, t.state.Selection(n))
		t.state.selections = immutable.Without(t.state.selections, n)
		t.state.waiting = immutable.Without(t.state.waiting, n)
		t.state.shifts = immutable.Without(t.state.shifts, n)
		health.trials = immutable.Without(health.trials, n)
		t.advanceOf(t.before.service(n))
	}
}

// ErrSpecChanged says that an edit was refused because it changes a configuration that is not in force.
var ErrSpecChanged = errors.New("another configuration was put in force meanwhile")

// SpecEdit is the difference between two configurations. With many services, an event with a whole configuration takes seconds.
type SpecEdit struct {
	Of       uint64         `json:"of"`                 // index of the event that put the edited configuration in force
	Services []rota.Service `json:"services,omitempty"` // new and changed ones, sorted by name
	Gone     []rota.Name    `json:"gone,omitempty"`     // removed services, sorted
	Rest     *rota.Spec     `json:"rest,omitempty"`     // everything but the services; nil: as before
}

// Revision is the configuration in force, with what a node needs to compare its own with it and to replace it.
type Revision struct {
	catalog    *Catalog
	index      uint64 // as in SpecEdit.Of
	format     int    // of events
	lacksMarks bool
	zones      SharedZones
	signed     dnssec.SignedZones
}

// Revision returns the revision in force.
func (s *State) Revision() Revision {
	return Revision{s.Catalog(), s.specIndex, s.Format(), s.lacksMarks, s.zones, s.signed}
}

// Index returns the index of the event that put the configuration in force.
func (r Revision) Index() uint64 { return r.index }

// EventFor returns an event that puts a configuration with these services in force, or nil if it is in force already. rest has no services. If another
// configuration is put in force before the event is applied, the event may be refused with ErrSpecChanged.
func (r Revision) EventFor(rest rota.Spec, services ServiceList) (*Event, error) {
	x, err := r.editTo(rest, services, rota.NewestFormat)
	switch {
	case err != nil || x.isEmpty():
		return nil, err
	case x.changes >= services.Len():
		return &Event{Kind: EventSpec, Spec: SpecWith(x.rest, x.services)}, nil
	}
	return &Event{Kind: EventSpec, Edit: x.edit(r.index)}, nil
}

// specDifference is how much a configuration differs from the one in force.
type specDifference struct {
	old, services ServiceList
	rest          rota.Spec
	restDiffers   bool
	changes, set  int // services; of these, those that are not removed
}

// editTo compares a configuration with the one in force. It ignores the marks that came after marksFormat.
func (r Revision) editTo(rest rota.Spec, services ServiceList, marksFormat int) (*specDifference, error) {
	old, err := r.catalog.withoutResolved()
	if err != nil {
		return nil, err
	}
	if old, err = old.withMarksOf(marksFormat); err != nil {
		return nil, err
	}
	next, err := configuration{spec: rest, configured: services.list}.withMarksOf(marksFormat)
	if err != nil {
		return nil, err
	}
	d := &specDifference{old: ServiceList{old.configured}, services: ServiceList{next.configured}, rest: next.spec}
	eachChange(old.configured, next.configured, func(_, now *packedService) { d.changes, d.set = d.changes+1, d.set+rota.OneIf(now != nil) })
	a, err := json.Marshal(old.spec)
	if err != nil {
		return nil, err
	}
	b, err := json.Marshal(next.spec)
	d.restDiffers = string(a) != string(b)
	return d, err
}

func (d *specDifference) isEmpty() bool { return !d.restDiffers && d.changes == 0 }

// edit returns the difference as an edit of the configuration that the event with this index put in force.
func (d *specDifference) edit(of uint64) *SpecEdit {
	x := &SpecEdit{Of: of, Services: slices.Grow([]rota.Service(nil), d.set)}
	if d.restDiffers {
		x.Rest = new(d.rest)
	}
	eachChange(d.old.list, d.services.list, func(was, now *packedService) {
		if now == nil {
			x.Gone = append(x.Gone, was.name)
		} else {
			x.Services = append(x.Services, *now.unpack())
		}
	})
	return x
}

// SpecWith returns a copy of the spec that has these services.
func SpecWith(s rota.Spec, services ServiceList) *rota.Spec {
	s.Services = services.Services()
	return &s
}

// edited returns the configuration in force with an edit.
func (r Revision) edited(x *SpecEdit) (configuration, error) {
	if x.Of != r.index {
		return configuration{}, fmt.Errorf("%w: it is of event %d, and the edit changes that of event %d", ErrSpecChanged, r.index, x.Of)
	}
	out, err := r.catalog.withoutResolved()
	if err != nil {
		return out, err
	}
	var b servicePacker
	by := make([]immutable.Replacement[packedService], 0, len(x.Services)+len(x.Gone))
	services := sortedByName(x.Services)
	for i := range services {
		v := new(storedService(services[i]))
		if i > 0 && services[i-1].Name == v.Name {
			out.twice = append(out.twice, v.Name)
		}
		p, err := b.pack(v, serviceNamed(out.configured, v.Name))
		if err != nil {
			return out, err
		}
		by = append(by, immutable.Replacement[packedService]{Item: p})
	}
	for _, n := range x.Gone {
		by = append(by, immutable.Replacement[packedService]{Item: packedService{name: n}, Removed: true})
	}
	slices.SortFunc(by, func(a, b immutable.Replacement[packedService]) int { return immutable.Compare(&a.Item, &b.Item) })
	out.configured = immutable.Replace(out.configured, by)
	if x.Rest != nil {
		next, err := r.catalog.pack(*x.Rest, ServiceList{})
		if err != nil {
			return out, err
		}
		out.spec = next.spec
	}
	return out, nil
}

// ValidateSpec returns all contradictions in the spec.
func ValidateSpec(s rota.Spec) error {
	packed, err := noSpec.pack(s, ServiceList{})
	if err != nil {
		return err
	}
	_, err = defineAll(noSpec, packed, nil, nil)
	return err
}

// Validate returns all contradictions in the next configuration, which has these services. It checks only those that differ from the ones in force, which have
// no contradictions.
func (c *Catalog) Validate(rest rota.Spec, services ServiceList) error {
	before := *c
	before.found, before.hosts, before.added = nil, nil, AddedList{} // only the configuration is compared
	_, err := defineAll(&before, configuration{spec: rest, configured: services.list}, nil, nil)
	return err
}

// NeverHadOtherNodes reports whether the cluster has one member and never had another. Then no other configuration file can be newer.
func (m *Members) NeverHadOtherNodes(members int) bool {
	return members == 1 && len(m.nodes) <= 1 && len(m.removed) == 0
}

// ListHash is a hash of the services in a list. It combines a hash of each service, so that the one of the next list costs only what has changed. The zero value is
// that of an empty list.
type ListHash struct {
	Sum   [sha256.Size]byte // without the marks of written keys
	Marks [sha256.Size]byte
	of    ServiceList
}

// Of returns the hash of another list.
func (h ListHash) Of(next ServiceList) (ListHash, error) {
	for was, now := range h.of.Changes(next) {
		for _, v := range []*rota.Service{was, now} {
			if v == nil {
				continue
			}
			if hasMarks(v) {
				toggle(&h.Marks, fmt.Append(nil, v.Name, v.Safety.FailOpenBelowSet, v.Safety.MaxChangeSet))
				dropMarks(v) // of a copy
			}
			text, err := json.Marshal(v)
			if err != nil {
				return ListHash{}, err
			}
			toggle(&h.Sum, text)
		}
	}
	h.of = next
	return h, nil
}

// toggle adds the hash of a text to a sum. The second time removes it.
func toggle(sum *[sha256.Size]byte, text []byte) {
	for i, b := range sha256.Sum256(text) {
		sum[i] ^= b
	}
}
