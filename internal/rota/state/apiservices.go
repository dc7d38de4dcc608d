package state

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
)

// Limits of what requests add.
const (
	MaxAdded          = 50_000    // names
	MaxAddedEndpoints = 1000      // of one name
	MaxAddedText      = 256 << 10 // bytes of a request
	MaxAddedSize      = 1 << 20   // Definition.Size of one name
	MaxAddedTotal     = 64 << 20  // Definition.Size of all names
)

// AddedSource is the source of added services in snapshots. No discover block can have this name.
const AddedSource = "the API"

// Reasons for which a ServiceRequest is refused, beside ErrFrozen.
var (
	ErrNotOffered   = errors.New("the configuration does not allow it")
	ErrOtherNames   = errors.New("the token is limited to other names")
	ErrBadService   = errors.New("the definition is not valid")
	ErrNameTaken    = errors.New("the API cannot change it")
	ErrNotAdded     = errors.New("it was not added by the API")
	ErrPrecondition = errors.New("it does not have the expected version")
	ErrAddedLimit   = errors.New("a limit is reached")
)

// ServiceRequest creates, replaces or deletes a service, or one of its endpoints.
type ServiceRequest struct {
	Service  rota.Name
	Endpoint string // an address or a host name; empty: the service
	Body     []byte // YAML or JSON, as in the configuration
	Delete   bool
	DryRun   bool
	TakeOver bool // the file may have the service; it hides the definition until it drops the name

	// If reports whether the request is meant for this version of the service or endpoint. 0 means that it does not exist. nil accepts all.
	If func(version uint64) bool

	// Allows reports whether the sender may change the records of a name. nil allows all.
	Allows func(rota.Name) bool

	Author, Reason string
}

// CheckNames refuses the request if one of the definitions has records at names that its sender may not change. A definition may be nil.
func (q ServiceRequest) CheckNames(definitions ...*Added) error {
	for _, a := range definitions {
		if a == nil || q.Allows == nil || !a.Service.Records.HasSRV() {
			continue
		}
		// Each address has a target below the service, and those of host names are not known yet. So any name there may be written.
		if below := "*." + a.Service.Name; !q.Allows(below) {
			return fmt.Errorf("records.srv writes records at names below %s, but %w: add %q to its names in api.tokens",
				a.Service.Name.Short(), ErrOtherNames, below.Short())
		}
		for _, r := range a.Service.Records.SRV {
			if n := r.Owner(a.Service.Name); !q.Allows(n) {
				return fmt.Errorf("records.srv writes records at %s, but %w: add that name to its names in api.tokens", n.Short(), ErrOtherNames)
			}
		}
	}
	return nil
}

// ServiceResult is what a ServiceRequest has done.
type ServiceResult struct {
	Added            *Added // nil: nothing is left
	Created, Changed bool
	Keys             []string // that have changed
	Event            uint64   // its index; 0: none
	Warnings         []Warning
}

// Warning is something doubtful about a ServiceRequest that rota has accepted.
type Warning struct {
	Code string `json:"code,omitempty" doc:"Names the warning for programs: endpoints_removed, or the code of a lasting consequence. Most warnings have no code."`
	Text string `json:"text" doc:"For people. Its wording may change."`
}

// WarningEndpointsRemoved is the code of the warning that a new definition lacks endpoints of the former definition.
const WarningEndpointsRemoved = "endpoints_removed"

// PlainWarnings returns warnings without codes.
func PlainWarnings(texts ...string) (out []Warning) {
	for _, text := range texts {
		out = append(out, Warning{Text: text})
	}
	return out
}

// Added is what requests have made of one name: a service, or endpoints for a service of the configuration. It never changes.
type Added struct {
	Service rota.Service `json:"service"` // built from the definition; with OnlyEndpoints it has no settings
	Definition
}

// Definition is what requests have written. It is built again when defaults or named checks change. Its texts may have secrets.
type Definition struct {
	Settings  string          `json:"settings,omitempty"` // JSON of the service without endpoints
	Endpoints []AddedEndpoint `json:"endpoints,omitempty"`
	Size      int             `json:"size,omitempty"` // bytes of the texts and the built service
	Stamp                     // also of a change of one endpoint

	// Former are the last addresses that were removed. Another DNS may still have them when the service is deleted.
	Former []netip.Addr `json:"former,omitempty"`
}

// AddedEndpoint is an endpoint as a request has written it.
type AddedEndpoint struct {
	Key  string `json:"key"`            // as Endpoint.Key returns it
	Text string `json:"text,omitempty"` // JSON
	Stamp
}

// Stamp says who made the last change. Apply fills in those that are zero.
type Stamp struct {
	Author  string    `json:"author,omitempty"`
	At      time.Time `json:"at,omitzero"`
	Version uint64    `json:"version,omitempty"` // index of the event
}

// EndpointKey returns Endpoint.Key for an address or a host name in any spelling.
func EndpointKey(text string) string {
	if a, err := netip.ParseAddr(text); err == nil {
		return a.String()
	}
	if n, err := rota.ParseName(text); err == nil {
		return n.Short()
	}
	return text
}

// SortKey implements immutable.Sortable.
func (a *Added) SortKey() string { return string(a.Service.Name) }

// OnlyEndpoints reports whether the service itself is one of the configuration.
func (a *Added) OnlyEndpoints() bool { return a.Settings == "" }

// Endpoint returns an endpoint by its address or host name, or nil. a may be nil.
func (a *Added) Endpoint(key string) *AddedEndpoint {
	key = EndpointKey(key)
	for i := 0; a != nil && i < len(a.Endpoints); i++ {
		if a.Endpoints[i].Key == key {
			return &a.Endpoints[i]
		}
	}
	return nil
}

// VersionOf returns the version of an endpoint, or with "" that of the whole. It is 0 for what does not exist. a may be nil.
func (a *Added) VersionOf(endpoint string) uint64 {
	if a != nil && endpoint == "" {
		return a.Version
	}
	if e := a.Endpoint(endpoint); e != nil {
		return e.Version
	}
	return 0
}

// Has reports whether the service is built like v, apart from the addresses of its host names.
func (a *Added) Has(v *rota.Service) bool {
	own := a.Service
	dropResolved(&own)
	if a.OnlyEndpoints() { // It has no settings, but an empty on_all_down is decoded as a written keep.
		own.Safety = v.Safety
	}
	return new(definitions).equal(&own, v)
}

// With returns the service that has the name. configured is that of the configuration, or nil: what it names counts. a may be nil.
func (a *Added) With(configured *rota.Service) *rota.Service {
	switch {
	case a == nil || a.OnlyEndpoints() != (configured != nil):
		return configured
	case configured == nil:
		return &a.Service
	}
	v, keys := *configured, endpointKeys(configured)
	taken := func(e rota.Endpoint) bool { return keys[e.Key()] || keys[e.Label()] }
	v.Endpoints = slices.Concat(v.Endpoints, immutable.WithoutFunc(a.Service.Endpoints, taken))
	v.ByName = slices.Concat(v.ByName, immutable.WithoutFunc(a.Service.ByName, taken))
	return &v
}

// endpointKeys returns the addresses and host names of the endpoints.
func endpointKeys(v *rota.Service) map[string]bool {
	out := map[string]bool{}
	for _, e := range slices.Concat(v.Endpoints, v.ByName) {
		out[e.Label()] = true
	}
	return out
}

// AddedList has everything that requests have added. It never changes.
type AddedList struct {
	list immutable.List[*Added]
	size int
}

// Added returns what requests have added, also what is not in use.
func (c *Catalog) Added() AddedList { return c.added }

// Len returns how many names there are.
func (l AddedList) Len() int { return l.list.Len() }

// Named returns what was added to a name, or nil.
func (l AddedList) Named(n rota.Name) *Added {
	if a := immutable.Find(l.list, string(n)); a != nil {
		return *a
	}
	return nil
}

// All yields them sorted by name.
func (l AddedList) All() iter.Seq[*Added] {
	return func(yield func(*Added) bool) {
		for a := range immutable.Items(l.list) {
			if !yield(*a) {
				return
			}
		}
	}
}

func (l AddedList) hasService(n rota.Name) bool { return l.Named(n).With(nil) != nil }

// with returns the list with these in place of those of the same names. One without endpoints is removed.
func (l AddedList) with(all []*Added) AddedList {
	by := make([]immutable.Replacement[*Added], len(all))
	for i, a := range all {
		if was := l.Named(a.Service.Name); was != nil {
			l.size -= was.Size
		}
		by[i], l.size = immutable.Replacement[*Added]{Item: a, Removed: len(a.Endpoints) == 0}, l.size+a.Size
	}
	slices.SortFunc(by, func(a, b immutable.Replacement[*Added]) int { return immutable.Compare(&a.Item, &b.Item) })
	l.list = immutable.Replace(l.list, by)
	return l
}

// WhyUnused says why the configuration hides all or a part of what was added, or returns "".
func (c *Catalog) WhyUnused(a *Added) string {
	switch v := c.ConfiguredServices().Service(a.Service.Name); {
	case v == nil && a.OnlyEndpoints():
		return "the configuration file no longer has this service"
	case v != nil && !a.OnlyEndpoints():
		return "the configuration file has this service, too"
	case v != nil:
		keys := endpointKeys(v)
		if i := slices.IndexFunc(a.Endpoints, func(e AddedEndpoint) bool { return keys[e.Key] }); i >= 0 {
			return "the configuration file has endpoint " + a.Endpoints[i].Key + ", too"
		}
	}
	return ""
}

// foundWithAdded returns what sources have found, together with what was added.
func (c *Catalog) foundWithAdded() []DiscoveredService {
	if c.added.Len() == 0 {
		return c.found
	}
	out := slices.Clone(c.found)
	for a := range c.added.All() {
		out = append(out, DiscoveredService{Source: AddedSource, Service: a.Service, Added: &a.Definition})
	}
	slices.SortFunc(out, compareDiscovered)
	return out
}

// splitAdded undoes foundWithAdded.
func splitAdded(all []DiscoveredService) ([]DiscoveredService, AddedList) {
	var found []DiscoveredService
	var added []*Added
	for _, x := range all {
		if x.Added == nil {
			found = append(found, x)
		} else {
			added = append(added, &Added{x.Service, *x.Added})
		}
	}
	return found, AddedList{}.with(added)
}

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
		case t.before.ConfiguredServices().Has(n): // the file keeps the name, and hides a whole service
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
	replaced := func(x DiscoveredService) bool { return x.Source == AddedSource && changed[x.Service.Name] } // only in old data: a downgrade made them those of a source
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
