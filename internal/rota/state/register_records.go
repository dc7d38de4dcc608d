package state

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/text"
)

// Claim is an RRset that registered hosts have besides their services: the addresses of a host's own name, or PTR records.
type Claim struct {
	Set     rota.RRset `json:"set"`
	Zone    rota.Name  `json:"zone,omitempty"` // as configured; empty: found by the publisher
	Publish []string   `json:"publish"`        // sorted; Embedded is rota's own name server
	Hosts   []string   `json:"hosts"`          // with this record, sorted
	At      time.Time  `json:"at"`             // when the newest of them registered it
}

// resolveClaims finds the names and records of hosts from the templates of a configuration. Hosts whose template did not change keep theirs.
func resolveClaims(s configuration, found []DiscoveredService, hosts []*registered) []*registered {
	if len(hosts) == 0 {
		return nil
	}
	out := make([]*registered, len(hosts))
	records := map[rota.Name]*registered{}
	for i, h := range hosts {
		n := &registered{Registration: h.Registration}
		out[i] = n
		at := slices.IndexFunc(s.spec.Registers, func(t rota.RegisterTemplate) bool { return t.Name == h.Template })
		if at < 0 {
			n.problem = fmt.Sprintf("there is no register block %q", h.Template)
			continue
		}
		t := &s.spec.Registers[at]
		var err error
		if h.template == t {
			n.template, n.service, n.record, n.claims = t, h.service, h.record, h.claims
		} else if _, n.service, n.record, err = t.Names(h.Host); err != nil {
			n.problem = text.CleanReason("%v", err)
			continue
		}
		other := records[n.record]
		switch {
		case n.record != "" && other != nil:
			n.problem = fmt.Sprintf("%s is the record of host %s", n.record.Short(), other.Host)
		case serviceNamed(s.configured, n.record) != nil || s.added.hasService(n.record) || len(foundAs(found, n.record)) > 0:
			n.problem = fmt.Sprintf("%s is a service", n.record.Short())
		default:
			if n.problem = t.Refuses(h.Addresses); n.problem == "" && n.service != "" && t.Service.Safety.Fallback == n.service {
				n.problem = fmt.Sprintf("%s is its own fallback", n.service.Short())
			}
		}
		if n.problem != "" {
			n.template, n.service, n.record, n.claims = nil, "", "", nil
			continue
		}
		if n.template == nil {
			n.template = t
			n.claims = n.claim()
		}
		records[n.record] = n
	}
	services := map[rota.Name]bool{}
	for _, n := range out {
		services[n.service] = true
	}
	for _, n := range out {
		if n.record != "" && services[n.record] {
			n.problem = fmt.Sprintf("%s is the service of other hosts", n.record.Short())
			n.template, n.service, n.record, n.claims = nil, "", "", nil
		}
	}
	return out
}

// endpoint returns the endpoint for an address of the host, with these checks.
func (h *registered) endpoint(a netip.Addr, checks []rota.Use) rota.Endpoint {
	e := h.template.Endpoint
	e.Address, e.Checks = a, checks
	labels := map[string]string{"host": h.Host}
	for k, v := range e.Labels {
		labels[k] = v
	}
	e.Labels = labels
	return e
}

// addHosts adds the endpoints of registered hosts. It does not add an address twice.
func addHosts(v *rota.Service, hosts []*registered) {
	v.Endpoints = slices.Clone(v.Endpoints)
	has := make(map[netip.Addr]bool, len(v.Endpoints))
	for _, e := range v.Endpoints {
		has[e.Address] = true
	}
	checks := map[*rota.RegisterTemplate][]rota.Use{}
	for _, h := range hosts {
		if _, made := checks[h.template]; !made {
			checks[h.template] = h.template.Checks(v.Name)
		}
		for _, a := range h.Addresses {
			if !has[a] {
				has[a] = true
				v.Endpoints = append(v.Endpoints, h.endpoint(a, checks[h.template]))
			}
		}
	}
}

// claim returns the RRsets of a host.
func (h *registered) claim() []Claim {
	if h.record == "" {
		return nil
	}
	t := h.template
	var out []Claim
	claim := func(k rota.Key, zone rota.Name, publish []string, data string) {
		for i := range out {
			if out[i].Set.Key() == k {
				out[i].Set.Data = append(out[i].Set.Data, data)
				return
			}
		}
		out = append(out, Claim{
			Set: rota.RRset{Name: k.Name, Type: k.Type, TTL: t.Service.TTL, Data: []string{data}}, Zone: zone, Publish: slices.Compact(slices.Sorted(slices.Values(publish))),
			Hosts: []string{h.Host}, At: h.At,
		})
	}
	for _, a := range h.Addresses {
		typ := rota.TypeAAAA
		if a.Is4() {
			typ = rota.TypeA
		}
		claim(rota.Key{Name: h.record, Type: typ}, t.HostZone, t.HostPublish, a.String())
		if r, n, ok := t.Pointer(a); ok {
			claim(rota.Key{Name: n, Type: rota.TypePTR}, r.Zone, r.Publish, h.record.String())
		}
	}
	for i := range out {
		out[i].Set = out[i].Set.Normalized()
	}
	return out
}

func compareKeys(a, b rota.Key) int {
	return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Type, b.Type))
}

// claimsOf returns the RRsets of all hosts, sorted by name and type. Hosts with the same address are in one PTR RRset.
func claimsOf(hosts []*registered) []Claim {
	var all []*Claim
	for _, h := range hosts {
		for i := range h.claims {
			all = append(all, &h.claims[i])
		}
	}
	slices.SortStableFunc(all, func(a, b *Claim) int { return compareKeys(a.Set.Key(), b.Set.Key()) })
	out := make([]Claim, 0, len(all))
	for _, c := range all {
		if n := len(out); n > 0 && out[n-1].Set.Key() == c.Set.Key() {
			o := &out[n-1]
			o.Set.Data = slices.Concat(o.Set.Data, c.Set.Data)
			o.Set = o.Set.Normalized()
			o.Publish = slices.Compact(slices.Sorted(slices.Values(slices.Concat(o.Publish, c.Publish))))
			o.Hosts = append(slices.Clone(o.Hosts), c.Hosts...)
			if c.At.After(o.At) {
				o.At = c.At
			}
		} else {
			out = append(out, *c)
		}
	}
	return out
}

// Claims returns the RRsets that hosts have besides their services, sorted by name and type. The slice must not be changed. It is the same
// slice until something in it changes.
func (hs *Hosts) Claims() []Claim { return hs.claims }

// Claim returns the RRset that hosts have at a name and type, or nil. It must not be changed.
func (hs *Hosts) Claim(k rota.Key) *Claim {
	i, ok := slices.BinarySearchFunc(hs.claims, k, func(c Claim, k rota.Key) int { return compareKeys(c.Set.Key(), k) })
	if !ok {
		return nil
	}
	return &hs.claims[i]
}

// claimed returns what a publisher has to do for claims and leftovers, sorted by name and type.
func claimed(publisher string, claims []Claim, leftovers []Leftover) []selection.Want {
	var out []selection.Want
	for _, c := range claims {
		if slices.Contains(c.Publish, publisher) {
			out = append(out, selection.Want{Service: c.Set.Name, Zone: c.Zone, Set: c.Set})
		}
	}
	for _, l := range leftovers {
		if l.Publisher == publisher {
			out = append(out, selection.Want{Service: l.Key.Name, Zone: l.Zone, Set: rota.RRset{Name: l.Key.Name, Type: l.Key.Type, TTL: l.TTL}, Drop: l.Data, Empty: selection.EmptyConfigured})
		}
	}
	slices.SortFunc(out, func(a, b selection.Want) int { return compareKeys(a.Set.Key(), b.Set.Key()) })
	return out
}
