package state

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
)

// Registered is a registration with the names that it got.
type Registered struct {
	rota.Registration
	Service rota.Name `json:"service,omitempty"`
	Record  rota.Name `json:"record,omitempty"`
	Expires time.Time `json:"expires,omitzero"`  // zero: never
	Problem string    `json:"problem,omitempty"` // why it has no records: the configuration has changed
}

// registered is a registration with everything that follows from its template. It never changes.
type registered struct {
	rota.Registration
	template *rota.RegisterTemplate // nil: there is a problem
	service  rota.Name
	record   rota.Name
	claims   []Claim // in any order; the data of each is sorted
	problem  string
}

func compareHosts(a, b *registered) int {
	return cmp.Or(cmp.Compare(a.Template, b.Template), cmp.Compare(a.Host, b.Host))
}

// Hosts are the registered hosts, with their leases and their own records.
type Hosts struct {
	all         []*registered           // sorted by template and host
	claims      []Claim                 // their RRsets, sorted by name and type
	templates   []rota.RegisterTemplate // of the configuration in force
	leasesSince time.Time               // leases count from this time at the earliest, because hosts could not renew them before
}

// Hosts returns the registered hosts.
func (s *State) Hosts() *Hosts { return &s.hosts }

// Registrations returns the registered hosts, sorted by template and host.
func (hs *Hosts) Registrations() []Registered {
	out := make([]Registered, len(hs.all))
	for i, h := range hs.all {
		out[i] = Registered{Registration: h.Registration, Service: h.service, Record: h.record, Expires: hs.Expires(&h.Registration), Problem: h.problem}
	}
	return out
}

// Registration returns a registered host, and false if it is not registered.
func (hs *Hosts) Registration(template, host string) (Registered, bool) {
	h := hs.find(template, host)
	if h == nil {
		return Registered{}, false
	}
	return Registered{Registration: h.Registration, Service: h.service, Record: h.record, Expires: hs.Expires(&h.Registration), Problem: h.problem}, true
}

// find returns a host, or nil.
func (hs *Hosts) find(template, host string) *registered {
	if i, ok := slices.BinarySearchFunc(hs.all, &registered{Registration: rota.Registration{Template: template, Host: host}}, compareHosts); ok {
		return hs.all[i]
	}
	return nil
}

// Expires returns when a registration ends without a renewal, or the zero time. A lease counts from the last renewal, but not from before
// leasesSince.
func (hs *Hosts) Expires(r *rota.Registration) time.Time {
	for i := range hs.templates {
		if t := &hs.templates[i]; t.Name == r.Template && t.ExpireAfter > 0 {
			from := r.Renewed
			if hs.leasesSince.After(from) {
				from = hs.leasesSince
			}
			return from.Add(t.ExpireAfter)
		}
	}
	return time.Time{}
}

// NeedsEvent reports whether a registration changes anything, or renews a lease of which more than a third has passed. Others need no event.
func (hs *Hosts) NeedsEvent(r rota.Registration, now time.Time) bool {
	h := hs.find(r.Template, r.Host)
	if h == nil || h.problem != "" {
		return true
	}
	return !slices.Equal(h.Addresses, r.Sorted().Addresses) ||
		h.template.ExpireAfter > 0 && now.Sub(h.Renewed) > h.template.ExpireAfter/3
}

// register adds hosts or renews their leases.
func (t *transaction) register(e Event) error {
	if t.state.health.freeze != nil {
		return fmt.Errorf("%w: %v", ErrFrozen, t.state.health.freeze)
	}
	if len(e.Registrations) == 0 {
		return errors.New("names no host")
	}
	if t.state.hosts.allLeasesEnded(t.now) {
		t.state.hosts.leasesSince = t.now
	}
	next := slices.Clone(t.state.hosts.all)
	for _, r := range e.Registrations {
		r = r.Sorted()
		host, err := rota.HostLabel(r.Host)
		switch {
		case err != nil:
			return err
		case host != r.Host:
			return fmt.Errorf("host %q: want its first label in lower case", text.CleanReason("%s", r.Host))
		case len(r.Addresses) == 0 || len(r.Addresses) > rota.MaxAddresses:
			return fmt.Errorf("host %s has %d addresses, want 1 to %d", host, len(r.Addresses), rota.MaxAddresses)
		}
		for _, a := range r.Addresses {
			if err := rota.CheckPublishable(a); err != nil {
				return fmt.Errorf("host %s: %w", host, err)
			}
		}
		r.Renewed, r.At, r.Actor = t.now, t.now, text.CleanReason("%s", e.Actor)
		h := &registered{Registration: r}
		i, ok := slices.BinarySearchFunc(next, h, compareHosts)
		switch {
		case !ok && len(next) >= rota.MaxRegistered:
			return fmt.Errorf("%d hosts are registered, which is the limit: deregister those that are gone", len(next))
		case !ok:
			next = slices.Insert(next, i, h)
		default:
			if slices.Equal(next[i].Addresses, r.Addresses) {
				h.At = next[i].At
			}
			next[i] = h
		}
	}
	return t.applyHosts(next, e.Registrations)
}

// deregister removes hosts.
func (t *transaction) deregister(e Event) error {
	if t.state.health.freeze != nil {
		return fmt.Errorf("%w: %v", ErrFrozen, t.state.health.freeze)
	}
	next := slices.Clone(t.state.hosts.all)
	for _, r := range e.Registrations {
		i, ok := slices.BinarySearchFunc(next, &registered{Registration: r}, compareHosts)
		if !ok {
			return fmt.Errorf("no host %s is registered with %q", text.CleanReason("%s", r.Host), text.CleanReason("%s", r.Template))
		}
		next = slices.Delete(next, i, i+1)
	}
	return t.applyHosts(next, nil)
}

// applyHosts replaces the registered hosts, and remembers the records that must be removed from the DNS. It returns an error if a host in
// fresh does not get its records, or takes those of another host.
func (t *transaction) applyHosts(hosts []*registered, fresh []rota.Registration) error {
	now := t.state.Catalog().configuration
	hosts = resolveClaims(now, t.state.Catalog().found, t.withoutExpired(hosts))
	asks := make(map[[2]string]bool, len(fresh))
	for _, r := range fresh {
		asks[[2]string{r.Template, r.Host}] = true
	}
	for _, h := range hosts {
		// A new host must get its records, and no other host may lose its own.
		was := t.state.hosts.find(h.Template, h.Host)
		if h.problem != "" && (asks[[2]string{h.Template, h.Host}] || len(fresh) > 0 && was != nil && was.problem == "") {
			return fmt.Errorf("host %s: %s", h.Host, h.problem)
		}
	}
	gone, came := differences(t.state.hosts.all, hosts)
	if len(gone)+len(came) == 0 {
		t.state.hosts.all = hosts // only leases changed
		return nil
	}
	e, err := t.compile(now, t.state.Catalog().found, hosts)
	if err != nil {
		return err
	}
	left := t.leftoversOf(e.next, gone)
	t.useSpec(e)
	for _, h := range slices.Concat(gone, came) {
		if h.service != "" {
			t.mustDecide(h.service)
		}
	}
	t.addLeftovers(left)
	return nil
}

// setHosts puts hosts and their RRsets in force.
func (t *transaction) setHosts(hosts []*registered) {
	t.state.hosts.all, t.state.hosts.templates = hosts, t.state.spec.spec.Registers
	claims := claimsOf(hosts)
	if !slices.EqualFunc(claims, t.state.hosts.claims, func(a, b Claim) bool {
		return a.Set.Equal(b.Set) && a.Zone == b.Zone && a.At.Equal(b.At) && slices.Equal(a.Publish, b.Publish) && slices.Equal(a.Hosts, b.Hosts)
	}) {
		t.advanceClaimed(t.state.hosts.claims, claims)
		t.state.hosts.claims = claims
	}
	t.state.publishing.dropClaimedLeftovers(t.state.Catalog(), &t.state.hosts)
	t.state.publishing.dropManaged(t.state.ServiceList(), &t.state.hosts)
}

// differences lists the hosts that are only in a or only in b, or differ between them. a and b are sorted.
func differences(a, b []*registered) (onlyA, onlyB []*registered) {
	for len(a) > 0 || len(b) > 0 {
		switch {
		case len(b) == 0 || len(a) > 0 && compareHosts(a[0], b[0]) < 0:
			onlyA, a = append(onlyA, a[0]), a[1:]
		case len(a) == 0 || compareHosts(a[0], b[0]) > 0:
			onlyB, b = append(onlyB, b[0]), b[1:]
		default:
			if a[0].service != b[0].service || a[0].record != b[0].record || !slices.Equal(a[0].Addresses, b[0].Addresses) {
				onlyA, onlyB = append(onlyA, a[0]), append(onlyB, b[0])
			}
			a, b = a[1:], b[1:]
		}
	}
	return onlyA, onlyB
}

// leftoversOf returns the records that removed or changed hosts leave in the DNS: their claims, and the records of services that no longer
// exist.
func (t *transaction) leftoversOf(next *Catalog, gone []*registered) []Leftover {
	var out []Leftover
	ended := map[rota.Name]bool{}
	for _, h := range gone {
		for _, c := range h.claims {
			out = append(out, leave(c.Publish, t.now, Leftover{Zone: c.Zone, Key: c.Set.Key(), TTL: c.Set.TTL, Data: c.Set.Data, Host: h.Host})...)
		}
		if ended[h.service] || !t.state.ServiceList().Has(h.service) || serviceNamed(next.services, h.service) != nil {
			continue
		}
		v := t.state.Service(h.service)
		ended[h.service] = true
		out = append(out, leftoversOfService(v, t.state.Selection(v.Name), h.Host, t.now)...)
	}
	return out
}

// expireLeases removes the hosts whose lease has ended.
func (t *transaction) expireLeases() {
	if next := t.withoutExpired(t.state.hosts.all); len(next) < len(t.state.hosts.all) {
		// This cannot fail: it is the current spec with fewer hosts.
		_ = t.applyHosts(next, nil)
	}
}

// withoutExpired returns the hosts without those whose lease has ended. If a service would lose all its endpoints, its hosts stay, so that no
// name gets empty.
func (t *transaction) withoutExpired(hosts []*registered) []*registered {
	ended := func(h *registered) bool { return t.state.hosts.leaseEnded(h, t.now) }
	if !slices.ContainsFunc(hosts, ended) {
		return hosts
	}
	lives := map[rota.Name]bool{}
	for _, h := range resolveClaims(t.state.Catalog().configuration, t.state.Catalog().found, hosts) {
		if h.service != "" && !ended(h) {
			lives[h.service] = true
		}
	}
	for _, h := range hosts {
		if own := t.state.Catalog().own(h.service); own != nil && len(own.Endpoints) > 0 {
			lives[h.service] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(hosts), func(h *registered) bool { return ended(h) && (h.service == "" || lives[h.service]) })
}

func (hs *Hosts) leaseEnded(h *registered, now time.Time) bool {
	end := hs.Expires(&h.Registration)
	return !end.IsZero() && !now.Before(end)
}

// allLeasesEnded reports whether at least two hosts have leases and all leases have ended. Then the hosts could probably not reach this
// cluster.
func (hs *Hosts) allLeasesEnded(now time.Time) bool {
	leased := 0
	for _, h := range hs.all {
		switch {
		case hs.leaseEnded(h, now):
			leased++
		case !hs.Expires(&h.Registration).IsZero():
			return false
		}
	}
	return leased > 1
}

// hostsOf returns the registered hosts of a snapshot.
func hostsOf(all []rota.Registration) []*registered {
	out := make([]*registered, len(all))
	for i := range all {
		out[i] = &registered{Registration: all[i]}
	}
	return out
}

// with returns the hosts, and those of a backup that are not among them.
func (hs *Hosts) with(saved []*registered) []*registered {
	out := slices.Clone(hs.all)
	for _, h := range saved {
		if i, ok := slices.BinarySearchFunc(out, h, compareHosts); !ok && len(out) < rota.MaxRegistered {
			out = slices.Insert(out, i, &registered{Registration: h.Sorted()})
		}
	}
	return out
}

// restoreHosts adds the hosts of a backup that are not registered now. Their leases begin again.
func (t *transaction) restoreHosts(all []rota.Registration) error {
	t.state.hosts.leasesSince = t.now
	next := t.state.hosts.with(hostsOf(all))
	if len(next) == len(t.state.hosts.all) {
		return nil
	}
	hosts := resolveClaims(t.state.Catalog().configuration, t.state.Catalog().found, next)
	e, err := t.compile(t.state.Catalog().configuration, t.state.Catalog().found, hosts)
	if err != nil {
		return err
	}
	t.useSpec(e)
	t.decideAll()
	return nil
}

// TakenAddress is an address that a host wants to register and another host or a service has.
type TakenAddress struct {
	Address  netip.Addr
	Host     string    // the host that has it; empty: Service has it
	Template string    // template of Host
	Service  rota.Name // the service that has it in the configuration
}

func (t TakenAddress) String() string {
	if t.Host != "" {
		return fmt.Sprintf("%s is an address of host %s", t.Address, t.Host)
	}
	return fmt.Sprintf("%s is an endpoint of %s", t.Address, t.Service.Short())
}

// Taken lists the addresses of a registration that another host or a service has. Addresses that the host itself has, or that the
// configuration gives to its own service, are not listed. Hosts whose lease has ended have no addresses.
//
// Apply does not check this, because a person may allow two hosts to share an address. So if two hosts register the same address at the same
// moment, both may get it.
func (s *State) Taken(r rota.Registration, now time.Time) []TakenAddress {
	var joins rota.Name
	if t, err := rota.TemplateOf(s.Catalog().spec.Registers, r.Template); err == nil {
		_, joins, _, _ = t.Names(r.Host)
	}
	var out []TakenAddress
	for _, a := range r.Sorted().Addresses {
		if slices.ContainsFunc(s.hosts.all, func(h *registered) bool { return h.Host == r.Host && slices.Contains(h.Addresses, a) }) {
			continue
		}
		if i := slices.IndexFunc(s.hosts.all, func(h *registered) bool {
			ends := s.hosts.Expires(&h.Registration)
			return h.problem == "" && (ends.IsZero() || now.Before(ends)) && slices.Contains(h.Addresses, a)
		}); i >= 0 {
			out = append(out, TakenAddress{Address: a, Host: s.hosts.all[i].Host, Template: s.hosts.all[i].Template})
			continue
		}
		if v := s.Catalog().configuredWith(a, joins); v != nil {
			out = append(out, TakenAddress{Address: a, Service: v.name})
		}
	}
	return out
}

// configuredWith returns the first service of the configuration that has an address, without the one named except, or nil.
func (c *configuration) configuredWith(a netip.Addr, except rota.Name) *packedService {
	for p := range immutable.Items(c.configured) {
		for _, has := range p.endpoints() {
			if has == a && p.name != except {
				return p
			}
		}
	}
	return nil
}
