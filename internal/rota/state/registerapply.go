package state

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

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

// ErrFrozen says that hosts can neither register nor deregister during a freeze.
var ErrFrozen = errors.New("all automatic changes are stopped")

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
