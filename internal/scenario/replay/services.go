package replay

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// service is a service as it was defined at the beginning.
type service struct {
	*rota.Service
	edited  time.Time     // when it got another definition; zero: never
	guessed bool          // the definition is a later one
	early   time.Duration // its verdicts may come so much earlier in the test
}

// definition is what an event says that a service is.
type definition struct {
	*rota.Service
	at    time.Time
	isNew bool
}

func (r *replay) chooseServices() error {
	names := r.Services
	if len(names) == 0 {
		names = slices.Collect(r.State.ServiceList().Names())
	}
	if names = slices.Compact(slices.Sorted(slices.Values(names))); len(names) > maxServices {
		return fmt.Errorf("%d services are too many for a replay: name at most %d", len(names), maxServices)
	}
	definitions := r.definitions(names)
	var edited, guessed []string
	for _, n := range names {
		v := r.serviceOf(n, definitions[n])
		if v.Service == nil || len(v.Endpoints) == 0 || len(v.Publish) == 0 {
			continue
		}
		r.services, r.byName[n] = append(r.services, v), v
		if r.covers(v.edited) {
			edited = append(edited, r.names.domain(n).Short()+" at "+stamp(v.edited))
		}
		if v.guessed {
			guessed = append(guessed, r.names.domain(n).Short())
		}
	}
	if len(edited) > 0 {
		r.note("Expectations end where a service was edited; a later --since shows the rest: %s.", humanize.Names(edited, 3))
	}
	if len(guessed) > 0 {
		r.note("The node no longer knows how these were configured at the beginning, so %s has a later version: %s.", ConfigFile, humanize.Names(guessed, 3))
	}
	r.chooseSpec()
	return nil
}

// definitions returns those of some services, oldest first. The names are sorted.
func (r *replay) definitions(names []rota.Name) map[rota.Name][]definition {
	out := map[rota.Name][]definition{}
	for _, x := range r.Records {
		var services []rota.Service
		switch e := x.Event; {
		case e.Spec != nil:
			services = e.Spec.Services
		case e.Edit != nil:
			services = e.Edit.Services
		case e.Discovered != nil:
			services = e.Discovered.Services
		}
		appeared := map[rota.Name]bool{}
		for _, t := range x.Transitions {
			appeared[t.Service] = t.Was == selection.ModeAbsent
		}
		for i, v := range services {
			if _, wanted := slices.BinarySearch(names, v.Name); wanted && !v.Shared { // an event has only a part of a shared one
				out[v.Name] = append(out[v.Name], definition{&services[i], x.Event.At, appeared[v.Name]})
			}
		}
	}
	return out
}

// serviceOf chooses the definition of the beginning, or else the oldest.
func (r *replay) serviceOf(n rota.Name, all []definition) *service {
	all = slices.CompactFunc(all, func(a, b definition) bool { return sameJSON(a.Service, b.Service) })
	for len(all) > 1 && !all[1].at.After(r.Since) {
		all = all[1:]
	}
	v := &service{Service: r.State.Service(n), guessed: len(all) > 0 && all[0].at.After(r.Since) && !all[0].isNew}
	if len(all) < 2 {
		return v
	}
	v.Service, v.edited = new(*all[0].Service), all[1].at
	v.Endpoints = slices.DeleteFunc(slices.Clone(v.Endpoints), func(e rota.Endpoint) bool { return e.Name != "" })
	for _, e := range v.ByName {
		for _, e.Address = range r.State.Resolved().AddressesFor(&e) {
			if !slices.ContainsFunc(v.Endpoints, func(known rota.Endpoint) bool { return known.Address == e.Address }) {
				v.Endpoints = append(v.Endpoints, e)
			}
		}
	}
	return v
}

// chooseSpec finds the quorum and the sites of the beginning.
func (r *replay) chooseSpec() {
	r.spec = r.State.SpecWithoutServices()
	known := false
	for _, x := range r.Records {
		s := x.Event.Spec
		if x.Event.Edit != nil {
			s = x.Event.Edit.Rest
		}
		switch {
		case s == nil:
		case !known || !x.Event.At.After(r.Since):
			r.spec.Quorum, r.spec.Sites, known = s.Quorum, s.Sites, true
		case r.covers(x.Event.At) && (s.Quorum != r.spec.Quorum || !sameJSON(s.Sites, r.spec.Sites)):
			r.note("An edit of the quorum or of the sites is left out.")
		}
	}
}

// sameJSON compares values as events store them.
func sameJSON(a, b any) bool {
	x, _ := json.Marshal(a) // they come from events
	y, _ := json.Marshal(b)
	return bytes.Equal(x, y)
}

// items returns the addresses and aliases that an answer can have, sorted.
func (v *service) items() (out []string) {
	for _, e := range v.Endpoints {
		if e.Alias {
			out = append(out, e.Name.Short())
		} else if e.Address.Zone() == "" {
			out = append(out, e.Address.String())
		}
	}
	return sortedSet(out)
}

func sortedSet(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }
