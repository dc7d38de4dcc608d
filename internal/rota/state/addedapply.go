package state

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/feature"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
)

// ErrAddedChanged says that an EventService was made from an older state. Its sender makes it again.
var ErrAddedChanged = errors.New("the service or the configuration was changed meanwhile")

// AddedChange replaces what was added to a name. Without endpoints it deletes that.
type AddedChange struct {
	Added
	Of     uint64 `json:"of,omitempty"`      // the version that it replaces; 0: none
	OfSpec uint64 `json:"of_spec,omitempty"` // as SpecEdit.Of
}

// ChangeTo returns a change that Apply accepts as long as the name and the configuration are as in this revision.
func (r Revision) ChangeTo(a *Added) AddedChange {
	return AddedChange{*a, r.catalog.added.Named(a.Service.Name).VersionOf(""), r.index}
}

// Index returns the index of the event that put the configuration in force.
func (r Revision) Index() uint64 { return r.index }

// changeAdded applies an EventService.
func (t *transaction) changeAdded(e Event) error {
	if t.state.health.freeze != nil {
		return fmt.Errorf("%w: %v", ErrFrozen, t.state.health.freeze)
	}
	var all []*Added
	for i, x := range e.Added {
		n := x.Service.Name
		was := t.before.added.Named(n)
		switch {
		case i > 0 && n <= e.Added[i-1].Service.Name:
			return errors.New("its names are not sorted")
		case x.Of != was.VersionOf("") || x.OfSpec != t.state.specIndex:
			return fmt.Errorf("%s: %w", n.Short(), ErrAddedChanged)
		case feature.TakeOver.In(t.state.Format()) && t.before.ConfiguredServices().Has(n): // the file keeps the name, and hides a whole service
		case !x.OnlyEndpoints() && !t.before.added.hasService(n):
			if owner := t.ownerOf(n); owner != "" {
				return fmt.Errorf("%s belongs to %s: %w", n.Short(), owner, ErrNameTaken)
			}
		}
		a := e.Stamped(&x.Added)
		a.Service = t.withAddedAddresses(a, t.state.resolved)
		a.Former = was.formerAfter(&a.Service)
		all = append(all, a)
	}
	var left []Leftover
	for _, a := range all {
		if was := t.before.added.Named(a.Service.Name); was != nil && len(a.Endpoints) == 0 && t.before.WhyUnused(was) == "" {
			left = append(left, was.leftovers(t)...)
		}
	}
	if err := t.useAdded(t.before.added, all); err != nil {
		return err
	}
	t.addLeftovers(left)
	for _, x := range e.Added {
		if x.Version == 0 { // otherwise it is only built again
			if err := t.state.Catalog().CheckAdded(&x.Added); err != nil {
				return err
			}
		}
	}
	return nil
}

// useAdded puts a list in force with these changes.
func (t *transaction) useAdded(list AddedList, changes []*Added) error {
	s, changed := t.state.Catalog().configuration, map[rota.Name]bool{}
	if s.added = list.with(changes); s.added.Len() > MaxAdded || s.added.size > MaxAddedTotal {
		return fmt.Errorf("%w: the API adds to at most %d services, which take at most %d MiB: delete some", ErrAddedLimit, MaxAdded, MaxAddedTotal>>20)
	}
	for _, a := range changes {
		changed[a.Service.Name] = true
	}
	replaced := func(x DiscoveredService) bool { return x.Source == AddedSource && changed[x.Service.Name] } // see forgetFormat7
	return t.useServices(s, immutable.WithoutFunc(t.state.Catalog().found, replaced), changed)
}

// ownerOf says who has a name that a request asks for, or returns "".
func (t *transaction) ownerOf(n rota.Name) string {
	switch source := t.before.SourceOf(n); {
	case t.before.ConfiguredServices().Has(n):
		return "the configuration file"
	case source == AddedSource:
	case source != "":
		return NameOwner{Source: source}.String()
	case t.state.ServiceList().Has(n), t.state.hosts.Claim(rota.Key{Name: n, Type: rota.TypeA}) != nil, t.state.hosts.Claim(rota.Key{Name: n, Type: rota.TypeAAAA}) != nil:
		return "registered hosts"
	}
	return ""
}

// Stamped returns a copy of what the event changes, in which everything has a stamp; or nil for nil.
func (e *Event) Stamped(a *Added) *Added {
	if a == nil {
		return nil
	}
	a, s := new(*a), Stamp{text.CleanReason("%s", e.Actor), e.At.Round(0).UTC(), e.Index}
	a.Stamp, a.Endpoints = cmp.Or(a.Stamp, s), slices.Clone(a.Endpoints)
	for i := range a.Endpoints {
		a.Endpoints[i].Stamp = cmp.Or(a.Endpoints[i].Stamp, s)
	}
	return a
}

// withAddedAddresses is withAddresses for what was added. A request must not make vantages probe their own machines.
func (t *transaction) withAddedAddresses(a *Added, resolved rota.ResolvedNames) rota.Service {
	before := cmp.Or(t.before.added.Named(a.Service.Name), &Added{})
	return t.withAddressesAfter(&before.Service, a.Service, resolved, true)
}

// formerAfter returns Definition.Former for the next version. a may be nil.
func (a *Added) formerAfter(next *rota.Service) (out []netip.Addr) {
	if a == nil || a.OnlyEndpoints() {
		return nil
	}
	stays := next.Indexed().ByAddress
	for _, e := range a.withFormer().Endpoints {
		if !e.Alias && stays.Position(e.Address) < 0 && len(out) < 2*rota.MaxAnswer {
			out = append(out, e.Address)
		}
	}
	return out
}

func (a *Added) withFormer() *rota.Service {
	v := a.Service
	v.Endpoints = slices.Clone(v.Endpoints)
	for _, address := range a.Former {
		v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: address})
	}
	return &v
}

func (a *Added) leftovers(t *transaction) []Leftover {
	out := leftoversOfService(a.withFormer(), t.state.Selection(a.Service.Name), "", t.now)
	for i := range out {
		out[i].MaxChange = a.Service.Safety.MaxChange
	}
	return out
}

// restoreAdded replaces all that was added by that of a backup. Versions are new, because those of another cluster could be given again.
func (t *transaction) restoreAdded(e Event) error {
	if len(e.Added)+t.before.added.Len() == 0 {
		return nil
	}
	var all []*Added
	for _, x := range e.Added {
		a := e.Stamped(&x.Added)
		a.Service, a.Version = t.withAddedAddresses(a, t.state.resolved), t.state.index
		for i := range a.Endpoints {
			a.Endpoints[i].Version = a.Version
		}
		all = append(all, a)
	}
	before := *t.state
	if err := t.useAdded(AddedList{}, all); err != nil {
		return err
	}
	t.rememberRemoved(&before)
	for n := range t.respecified {
		t.mustDecide(n)
	}
	return nil
}

// maxFallbacks is how many fallbacks in a row CheckAdded follows. Resolvers give up earlier.
const maxFallbacks = 100

// CheckAdded returns an error if what was added contradicts another service. Apply asks, because two requests may each be right alone.
func (c *Catalog) CheckAdded(a *Added) error {
	n := a.Service.Name
	v := c.service(n)
	if v == nil || len(a.Endpoints) == 0 {
		return nil
	}
	refuse := func(format string, args ...any) error {
		return fmt.Errorf("%w: service %q: %s", ErrBadService, n.Short(), fmt.Sprintf(format, args...))
	}
	for _, e := range a.Service.ByName {
		if c.service(e.Name) != nil {
			return refuse("endpoint %s is a service itself, whose addresses rota chooses: write the endpoints of that service", e.Name.Short())
		}
	}
	for _, host := range a.Service.HostNames() {
		if c.service(host) != nil {
			return refuse("monitor %s is a service itself, whose addresses rota chooses: name one of its hosts", host.Short())
		}
	}
	for _, derived := range v.DerivedNames() {
		if derived != n && c.service(derived) != nil {
			return refuse("its SRV records need the name of service %s: remove srv, or that service", derived.Short())
		}
	}
	for _, e := range a.Service.Endpoints {
		if hasOtherAgent(c, n, &e) {
			return refuse("another service has the same check of type agent at %v, so no agent could report for both: name the same agent, or change max_age", e.Address)
		}
	}
	if a.OnlyEndpoints() {
		return nil
	}
	if _, used := slices.BinarySearch(c.hostNames, n); used {
		return refuse("another service has this name as an endpoint or a monitor: change that first")
	}
	if other := c.ServiceDeriving(n); other != "" {
		return refuse("service %s needs this name for its SRV records: choose another one", other.Short())
	}
	for i, o := 0, v; o != nil && i < maxFallbacks; i, o = i+1, c.service(o.Safety.Fallback) {
		if o.Safety.Fallback == n {
			return refuse("its fallback leads back to it by %s: name something else to fall back to", o.Name.Short())
		}
	}
	return nil
}

// hasOtherAgent reports whether an endpoint of service n would make Catalog.ReportedTarget refuse the agent of another service. One of these is
// enough to compare with: if they differ from each other, all their agents are refused already.
func hasOtherAgent(c *Catalog, n rota.Name, e *rota.Endpoint) bool {
	return slices.ContainsFunc(e.Checks, func(u rota.Use) bool {
		if u.Check.Kind != rota.KindAgent {
			return false
		}
		id := e.Target(u).ID
		all := c.ServicesWith(id)
		i := slices.IndexFunc(all, func(o rota.Name) bool { return o != n })
		return i >= 0 && slices.ContainsFunc(c.service(all[i]).Endpoints, func(o rota.Endpoint) bool { return o.Agent != e.Agent && o.Target(u).ID == id })
	})
}

// WithoutTexts returns changes for people to see. Secrets are hidden in checks, but not in the texts of requests.
func WithoutTexts(all []AddedChange) []AddedChange {
	all = slices.Clone(all)
	for i := range all {
		a := &all[i]
		if a.Endpoints = slices.Clone(a.Endpoints); !a.OnlyEndpoints() {
			a.Settings = "{}"
		}
		for j := range a.Endpoints {
			a.Endpoints[j].Text = ""
		}
	}
	return all
}
