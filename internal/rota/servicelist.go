package rota

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
)

// ServiceList is a list of services in little memory, sorted by name. It never changes. The zero value is empty. A list that is made from another one shares its
// memory, and comparing the two costs only what differs.
type ServiceList struct{ list sortedList[packedService] }

// ConfiguredServices returns the services of the current configuration, without those of sources and registered hosts.
func (c *Catalog) ConfiguredServices() ServiceList { return ServiceList{c.configured} }

// ListOf returns a list of these services.
func ListOf(services []Service) (ServiceList, error) {
	c, err := noSpec.pack(Spec{Services: services}, ServiceList{})
	for _, n := range c.twice {
		err = errors.Join(err, twiceError(n))
	}
	return ServiceList{c.configured}, err
}

func twiceError(n Name) error { return fmt.Errorf("service %s is configured twice", n.Short()) }

// Len returns how many services there are.
func (l ServiceList) Len() int { return l.list.Len() }

// Same reports whether two lists are the same memory. Lists with equal services may be different ones.
func (l ServiceList) Same(o ServiceList) bool { return sameList(l.list, o.list) }

// Has reports whether there is a service with this name.
func (l ServiceList) Has(n Name) bool { return serviceNamed(l.list, n) != nil }

// Service returns a copy of a service by name, or nil. Its slices and maps must not be changed.
func (l ServiceList) Service(n Name) *Service { return serviceNamed(l.list, n).unpack() }

// Position returns the position of a service in the list, and false if there is none with this name.
func (l ServiceList) Position(n Name) (int, bool) {
	return l.list.position(string(n))
}

// Services returns copies of the services. Their slices must not be changed.
func (l ServiceList) Services() []Service {
	out := slices.Grow([]Service(nil), l.Len())
	for v := range l.All() {
		out = append(out, *v)
	}
	return out
}

// Names yields the names of the services.
func (l ServiceList) Names() iter.Seq[Name] {
	return func(yield func(Name) bool) {
		for p := range l.list.all() {
			if !yield(p.name) {
				return
			}
		}
	}
}

// All yields copies of the services one after the other, which needs less memory than Services.
func (l ServiceList) All() iter.Seq[*Service] { return l.Like(nil) }

// Like yields the services for which wanted returns true; nil wants all. wanted gets a service without its name and the addresses of its endpoints, and
// decides for all services that differ only in these. The others are not copied.
func (l ServiceList) Like(wanted func(*Service) bool) iter.Seq[*Service] {
	return func(yield func(*Service) bool) {
		for p := range servicesLike(l.list, wanted) {
			if !yield(p.unpack()) {
				return
			}
		}
	}
}

// servicesLike yields the services whose kind is wanted; nil wants all.
func servicesLike(l sortedList[packedService], wanted func(*Service) bool) iter.Seq[*packedService] {
	return func(yield func(*packedService) bool) {
		var last *serviceKind
		is, asked := true, map[*serviceKind]bool{}
		for p := range l.all() {
			if wanted != nil && p.kind != last {
				var known bool
				if is, known = asked[p.kind]; !known {
					is = wanted(&p.kind.like)
				}
				if last = p.kind; len(asked) < 256 { // each service may have a kind of its own
					asked[p.kind] = is
				}
			}
			if is && !yield(p) {
				return
			}
		}
	}
}

// Changes yields the old and the new version of each service that differs in the next list. One of the two is nil for a new or removed service.
func (l ServiceList) Changes(next ServiceList) iter.Seq2[*Service, *Service] {
	return func(yield func(was, now *Service) bool) {
		more := true
		eachChange(l.list, next.list, func(was, now *packedService) { more = more && yield(was.unpack(), now.unpack()) })
	}
}

// eachChange calls visit for the services that two lists define otherwise, with nil for a list that has no such service.
func eachChange(a, b sortedList[packedService], visit func(was, now *packedService)) {
	var same definitions
	eachDifference(a, b, func(was, now *packedService) {
		if was == nil || now == nil || !same.equalPacked(was, now) {
			visit(was, now)
		}
	})
}

// Sharing returns a list with the same services that uses the memory of another list for all that both have.
func (l ServiceList) Sharing(o ServiceList) ServiceList {
	var by []replacement[packedService]
	eachChange(o.list, l.list, func(was, now *packedService) {
		by = append(by, replacement[packedService]{item: *cmp.Or(now, was), removed: now == nil})
	})
	return ServiceList{o.list.with(by)}
}

// ListEdit collects changes of a ServiceList, in any order.
type ListEdit struct {
	of     sortedList[packedService]
	packer servicePacker
	by     []replacement[packedService]
}

// Edit begins changes of the list.
func (l ServiceList) Edit() *ListEdit { return &ListEdit{of: l.list} }

// Set adds a service, or replaces the one with its name. The slices and maps of v must not be changed afterwards.
func (e *ListEdit) Set(v *Service) error {
	p, err := e.packer.pack(v, serviceNamed(e.of, v.Name))
	if err == nil {
		e.by = append(e.by, replacement[packedService]{item: p})
	}
	return err
}

// Remove removes a service of the list, unless one with its name is set.
func (e *ListEdit) Remove(n Name) {
	e.by = append(e.by, replacement[packedService]{item: packedService{name: n}, removed: true})
}

// List returns the list with the changes.
func (e *ListEdit) List() ServiceList {
	slices.SortFunc(e.by, func(a, b replacement[packedService]) int {
		return cmp.Or(compareItems(&a.item, &b.item), cmp.Compare(oneIf(a.removed), oneIf(b.removed)))
	})
	e.by = slices.CompactFunc(e.by, func(a, b replacement[packedService]) bool { return a.item.name == b.item.name })
	e.by = slices.DeleteFunc(e.by, func(r replacement[packedService]) bool { // it would only cause a copy of its block
		was := serviceNamed(e.of, r.item.name)
		return was != nil && *was == r.item
	})
	return ServiceList{e.of.with(e.by)}
}

func oneIf(b bool) int {
	if b {
		return 1
	}
	return 0
}
