package rota

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// setHosts puts hosts and their RRsets in force.
func (t *transaction) setHosts(hosts []*registered) {
	t.hosts = hosts
	claims := claimsOf(hosts)
	if !slices.EqualFunc(claims, t.claims, func(a, b Claim) bool {
		return a.Set.Equal(b.Set) && a.Zone == b.Zone && a.At.Equal(b.At) && slices.Equal(a.Publish, b.Publish) && slices.Equal(a.Hosts, b.Hosts)
	}) {
		t.advanceClaimed(t.claims, claims)
		t.claims = claims
	}
	t.dropClaimedLeftovers()
	t.dropManaged()
}

// dropClaimedLeftovers forgets leftovers whose name and type a host or a service has now: publishers then write the whole RRset.
func (t *transaction) dropClaimedLeftovers() {
	taken := func(l Leftover) bool {
		if c := t.Claim(l.Key); c != nil && slices.Contains(c.Publish, l.Publisher) {
			return true
		}
		return t.Publishes(l.Key.Name, l.Publisher)
	}
	if slices.ContainsFunc(t.leftovers, taken) {
		t.leftovers = slices.DeleteFunc(slices.Clone(t.leftovers), taken)
	}
}

// ErrFrozen says that hosts can neither register nor deregister during a freeze.
var ErrFrozen = errors.New("all automatic changes are stopped")

// register adds hosts or renews their leases.
func (t *transaction) register(e Event) error {
	if t.freeze != nil {
		return fmt.Errorf("%w: %v", ErrFrozen, t.freeze)
	}
	if len(e.Registrations) == 0 {
		return errors.New("names no host")
	}
	if t.allLeasesEnded() {
		t.leasesSince = t.now
	}
	next := slices.Clone(t.hosts)
	for _, r := range e.Registrations {
		r = r.sorted()
		host, err := HostLabel(r.Host)
		switch {
		case err != nil:
			return err
		case host != r.Host:
			return fmt.Errorf("host %q: want its first label in lower case", CleanReason("%s", r.Host))
		case len(r.Addresses) == 0 || len(r.Addresses) > MaxAddresses:
			return fmt.Errorf("host %s has %d addresses, want 1 to %d", host, len(r.Addresses), MaxAddresses)
		}
		for _, a := range r.Addresses {
			if err := CheckPublishable(a); err != nil {
				return fmt.Errorf("host %s: %w", host, err)
			}
		}
		r.Renewed, r.At, r.Actor = t.now, t.now, CleanReason("%s", e.Actor)
		h := &registered{Registration: r}
		i, ok := slices.BinarySearchFunc(next, h, compareHosts)
		switch {
		case !ok && len(next) >= MaxRegistered:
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
	if t.freeze != nil {
		return fmt.Errorf("%w: %v", ErrFrozen, t.freeze)
	}
	next := slices.Clone(t.hosts)
	for _, r := range e.Registrations {
		i, ok := slices.BinarySearchFunc(next, &registered{Registration: r}, compareHosts)
		if !ok {
			return fmt.Errorf("no host %s is registered with %q", CleanReason("%s", r.Host), CleanReason("%s", r.Template))
		}
		next = slices.Delete(next, i, i+1)
	}
	return t.applyHosts(next, nil)
}

// applyHosts replaces the registered hosts, and remembers the records that must be removed from the DNS. It returns an error if a host in
// fresh does not get its records, or takes those of another host.
func (t *transaction) applyHosts(hosts []*registered, fresh []Registration) error {
	now := t.compiled().configuration
	hosts = resolveClaims(now, t.discovered, t.withoutExpired(hosts))
	asks := make(map[[2]string]bool, len(fresh))
	for _, r := range fresh {
		asks[[2]string{r.Template, r.Host}] = true
	}
	for _, h := range hosts {
		// A new host must get its records, and no other host may lose its own.
		was := t.hostBefore(h)
		if h.problem != "" && (asks[[2]string{h.Template, h.Host}] || len(fresh) > 0 && was != nil && was.problem == "") {
			return fmt.Errorf("host %s: %s", h.Host, h.problem)
		}
	}
	gone, came := differences(t.hosts, hosts)
	if len(gone)+len(came) == 0 {
		t.hosts = hosts // only leases changed
		return nil
	}
	e, err := t.compile(now, t.discovered, hosts)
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

// hostBefore returns the host as it is in the state, or nil.
func (t *transaction) hostBefore(h *registered) *registered {
	if i, ok := t.host(h.Template, h.Host); ok {
		return t.hosts[i]
	}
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
func (t *transaction) leftoversOf(next *compiled, gone []*registered) []Leftover {
	var out []Leftover
	ended := map[Name]bool{}
	for _, h := range gone {
		for _, c := range h.claims {
			out = append(out, t.leave(c.Publish, Leftover{Zone: c.Zone, Key: c.Set.Key(), TTL: c.Set.TTL, Data: c.Set.Data, Host: h.Host})...)
		}
		if ended[h.service] || !t.HasService(h.service) || serviceNamed(next.services, h.service) != nil {
			continue
		}
		v := t.Service(h.service)
		ended[h.service] = true
		out = append(out, t.leftoversOfService(v, h.Host)...)
	}
	return out
}

// leave returns a leftover for each publisher of another DNS.
func (t *transaction) leave(publish []string, l Leftover) []Leftover {
	var out []Leftover
	for _, p := range publish {
		if p != Embedded {
			l.Publisher, l.Since = p, t.now
			out = append(out, l)
		}
	}
	return out
}

// leftoversOfService returns the records that a service leaves in the DNS when it no longer exists. host is empty if no host was its last one.
func (t *transaction) leftoversOfService(v *Service, host string) []Leftover {
	var out []Leftover
	for _, typ := range []Type{TypeA, TypeAAAA} {
		var data []string
		for _, e := range v.Endpoints {
			if e.Address.Is4() == (typ == TypeA) {
				data = append(data, e.Address.String())
			}
		}
		if len(data) > 0 {
			slices.Sort(data)
			out = append(out, t.leave(v.Publish, Leftover{Zone: v.Zone, Key: Key{v.Name, typ}, TTL: v.TTL, Data: data, Host: host})...)
		}
	}
	if sel := t.Selection(v.Name); sel != nil && sel.LastFallback != "" {
		out = append(out, t.leave(v.Publish, Leftover{Zone: v.Zone, Key: Key{v.Name, TypeCNAME}, TTL: v.TTL, Data: []string{sel.LastFallback.String()}, Host: host})...)
	}
	return out
}

// addLeftovers adds leftovers to the state.
func (t *transaction) addLeftovers(left []Leftover) {
	if len(left) == 0 {
		return
	}
	t.leftovers = joinLeftovers(t.leftovers, left)
	t.dropClaimedLeftovers()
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
	if len(out) > MaxLeftovers {
		slices.SortStableFunc(out, func(a, b Leftover) int { return b.Since.Compare(a.Since) })
		out = out[:MaxLeftovers]
		slices.SortFunc(out, order)
	}
	return out
}

// dropWrittenLeftovers forgets the leftovers that a publisher has removed.
func (t *transaction) dropWrittenLeftovers(p *Published) {
	if p == nil || len(t.leftovers) == 0 {
		return
	}
	var out []Leftover
	for _, l := range t.leftovers {
		if i := slices.IndexFunc(p.Changes, func(c Change) bool { return c.Key() == l.Key }); i >= 0 && l.Publisher == p.Publisher {
			l.Data = slices.DeleteFunc(slices.Clone(l.Data), func(d string) bool { return !slices.Contains(p.Changes[i].New.Data, d) })
		}
		if len(l.Data) > 0 {
			out = append(out, l)
		}
	}
	t.leftovers = out
}

// expireLeases removes the hosts whose lease has ended.
func (t *transaction) expireLeases() {
	if next := t.withoutExpired(t.hosts); len(next) < len(t.hosts) {
		// This cannot fail: it is the current spec with fewer hosts.
		_ = t.applyHosts(next, nil)
	}
}

// withoutExpired returns the hosts without those whose lease has ended. If a service would lose all its endpoints, its hosts stay, so that no
// name gets empty.
func (t *transaction) withoutExpired(hosts []*registered) []*registered {
	if !slices.ContainsFunc(hosts, t.leaseEnded) {
		return hosts
	}
	lives := map[Name]bool{}
	for _, h := range resolveClaims(t.compiled().configuration, t.discovered, hosts) {
		if h.service != "" && !t.leaseEnded(h) {
			lives[h.service] = true
		}
	}
	for _, h := range hosts {
		if own := t.compiled().own(h.service); own != nil && len(own.Endpoints) > 0 {
			lives[h.service] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(hosts), func(h *registered) bool { return t.leaseEnded(h) && (h.service == "" || lives[h.service]) })
}

func (t *transaction) leaseEnded(h *registered) bool {
	end := t.Expires(&h.Registration)
	return !end.IsZero() && !t.now.Before(end)
}

// allLeasesEnded reports whether at least two hosts have leases and all leases have ended. Then the hosts could probably not reach this
// cluster.
func (t *transaction) allLeasesEnded() bool {
	leased := 0
	for _, h := range t.hosts {
		switch {
		case t.leaseEnded(h):
			leased++
		case !t.Expires(&h.Registration).IsZero():
			return false
		}
	}
	return leased > 1
}

// hostsOf returns the registered hosts of a snapshot.
func hostsOf(all []Registration) []*registered {
	out := make([]*registered, len(all))
	for i := range all {
		out[i] = &registered{Registration: all[i]}
	}
	return out
}

// restoreHosts adds the hosts of a backup that are not registered now. Their leases begin again.
func (t *transaction) restoreHosts(all []Registration) error {
	t.leasesSince = t.now
	next := slices.Clone(t.hosts)
	for _, r := range all {
		if i, ok := slices.BinarySearchFunc(next, &registered{Registration: r}, compareHosts); !ok && len(next) < MaxRegistered {
			next = slices.Insert(next, i, &registered{Registration: r.sorted()})
		}
	}
	if len(next) == len(t.hosts) {
		return nil
	}
	hosts := resolveClaims(t.compiled().configuration, t.discovered, next)
	e, err := t.compile(t.compiled().configuration, t.discovered, hosts)
	if err != nil {
		return err
	}
	t.useSpec(e)
	t.decideAll()
	return nil
}
