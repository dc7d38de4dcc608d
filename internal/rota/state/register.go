package state

import (
	"cmp"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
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
