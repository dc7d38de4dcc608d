package history

import (
	"maps"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// services has the past of all services. Most services seldom change: these are stored as short texts, see compact.go.
type services struct {
	expanded map[rota.Name]*service
	compact  map[rota.Name]string
	stored   int // texts since they were last gathered
	common   commonPasts

	// The service that was opened last, to change it. The maps may have an outdated past of it: one event changes a service several times, so it is
	// stored when another one is opened.
	open     *service
	openName rota.Name
}

func newServices() services {
	return services{expanded: map[rota.Name]*service{}, compact: map[rota.Name]string{}, common: commonPasts{newest: map[commonKey]*commonPast{}}}
}

// has reports whether something is recorded of a service.
func (s *services) has(name rota.Name) bool {
	return s.open != nil && s.openName == name || s.expanded[name] != nil || s.compact[name] != ""
}

// service returns a service to read it, or nil. The caller holds mu.
func (s *Store) service(name rota.Name) *service {
	all := &s.services
	if all.open != nil && all.openName == name {
		return all.open
	}
	if x := all.expanded[name]; x != nil {
		return x
	}
	if text := all.compact[name]; text != "" {
		return s.decodeService(text)
	}
	return nil
}

// openService returns a service that may be changed until another one is opened, or nil. The caller holds mu.
func (s *Store) openService(name rota.Name) *service {
	x := s.service(name)
	if x != nil && x != s.services.open {
		s.addService(name, x)
	}
	return x
}

// addService opens a new service. The caller holds mu.
func (s *Store) addService(name rota.Name, x *service) {
	s.closeService()
	s.services.open, s.services.openName = x, name
}

// closeService stores the open service. It must be called before something is done with all services. The caller holds mu.
func (s *Store) closeService() {
	if x := s.services.open; x != nil {
		s.services.open = nil
		s.storeService(s.services.openName, x)
	}
}

// storeService stores a service, which must not be changed afterwards. The caller holds mu.
func (s *Store) storeService(name rota.Name, x *service) {
	all := &s.services
	before := all.compact[name]
	if x.fitsCompact() {
		all.compact[name] = s.encodeService(x)
		all.stored++
		delete(all.expanded, name)
	} else {
		all.expanded[name] = x
		delete(all.compact, name)
	}
	if before != "" {
		all.common.release(before)
	}
}

// gatherTexts copies all texts into one piece of memory, if many are new. Each of them lies between values that were thrown away, and together they would keep
// several times their size from being given back to the system.
func (s *services) gatherTexts() {
	if s.stored < max(4096, len(s.compact)/8) {
		return
	}
	size := 0
	for _, text := range s.compact {
		size += len(text)
	}
	var all strings.Builder
	all.Grow(size)
	for name, text := range s.compact {
		all.WriteString(text)
		s.compact[name] = all.String()[all.Len()-len(text):]
	}
	s.stored = 0
}

// serviceNames returns the names of all services, in any order. The caller holds mu.
func (s *Store) serviceNames() []rota.Name {
	s.closeService()
	names := make([]rota.Name, 0, len(s.services.expanded)+len(s.services.compact))
	return slices.AppendSeq(slices.AppendSeq(names, maps.Keys(s.services.expanded)), maps.Keys(s.services.compact))
}

// eachDays calls f for everything that has days: each expanded service, and what compact ones have in common. The caller holds mu.
func (s *Store) eachDays(f func(*service)) {
	s.closeService()
	for _, x := range s.services.expanded {
		f(x)
	}
	for _, p := range s.services.common.byNumber {
		if p != nil {
			f(&p.service)
		}
	}
}
