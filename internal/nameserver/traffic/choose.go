package traffic

import (
	"cmp"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Limits of the history, which then needs 5 MB. A service is recorded whole, so the last one may exceed a limit.
const (
	recordedEndpoints = 2500 // of the services with the most answers
	openedEndpoints   = 500  // of other services that somebody has asked for

	chooseEvery = 5 * time.Minute
)

// record begins the history of a service, or follows its endpoints. The caller holds mu, as for forget and open.
func (m *Meter) record(n rota.Name, t *table) {
	if !m.state.Catalog().Publishes(n, rota.Embedded) {
		m.forget(n)
		return
	}
	r := m.recorded[n]
	if r == nil {
		r = new(recording)
		m.recorded[copied(n)] = r
	}
	m.size -= len(r.series)
	r.follow(m.endpoints(m.state, n), t)
	m.size += len(r.series)
}

func (m *Meter) forget(n rota.Name) {
	if r := m.recorded[n]; r != nil {
		m.size -= len(r.series)
		delete(m.recorded, n)
		m.takeOpened(n)
	}
}

// takeOpened removes a service from opened, and reports whether it was there.
func (m *Meter) takeOpened(n rota.Name) bool {
	i := slices.Index(m.opened, n)
	if i >= 0 {
		m.opened = slices.Delete(m.opened, i, i+1)
	}
	return i >= 0
}

// open returns the history of a service for a reader, or nil. Readers have a limit of their own, so one who asks for all names does not end the history of
// the busiest.
func (m *Meter) open(n rota.Name, t *table) *recording {
	if m.recorded[n] != nil && !m.takeOpened(n) {
		return m.recorded[n]
	}
	if m.record(n, t); m.recorded[n] == nil {
		return nil
	}
	m.opened = append(m.opened, copied(n))
	size := 0
	for _, name := range slices.Backward(slices.Clone(m.opened)) {
		if size < openedEndpoints {
			size += max(len(m.recorded[name].series), 1)
		} else {
			m.forget(name)
		}
	}
	return m.recorded[n]
}

// chooseBusiest records the services with the most answers, if there is no room for all.
func (m *Meter) chooseBusiest() {
	others, needed := m.recordedNames()
	if !needed {
		return
	}
	ranked := m.rank(others)
	m.mu.Lock()
	defer m.mu.Unlock()
	t, size := m.counters.collect(), 0
	for ; len(ranked) > 0 && size < recordedEndpoints; ranked = ranked[1:] {
		n := ranked[0].name
		if m.record(n, t); m.recorded[n] != nil {
			size += len(m.recorded[n].series)
		}
		m.takeOpened(n)
		delete(others, n)
	}
	for n := range others {
		if !slices.Contains(m.opened, n) {
			m.forget(n)
		}
	}
	m.lacking = true
}

// recordedNames also reports whether a choice among the services is needed.
func (m *Meter) recordedNames() (names map[rota.Name]bool, needed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.lacking && m.size <= recordedEndpoints {
		return nil, false
	}
	names = make(map[rota.Name]bool, len(m.recorded))
	for n := range m.recorded {
		names[n] = true
	}
	return names, true
}

type rankedService struct {
	name    rota.Name
	answers uint64
}

// rank returns the services that are recorded or have answers, the busiest first. Recorded ones count twice, so that similar services do not take turns.
// It reads only their names from the State, which is fast.
func (m *Meter) rank(recorded map[rota.Name]bool) (ranked []rankedService) {
	st, t := m.current()
	byService := map[uint32]uint64{}
	for k, n := range t.all {
		byService[k.service()] += n
	}
	ranked = make([]rankedService, 0, len(byService)+len(recorded))
	for n := range st.ServiceList().Names() {
		if answers := byService[keyOf(m.hash(n), 0).service()]; recorded[n] {
			ranked = append(ranked, rankedService{n, 2 * answers})
		} else if answers > 0 {
			ranked = append(ranked, rankedService{n, answers})
		}
	}
	slices.SortFunc(ranked, func(a, b rankedService) int { return cmp.Compare(b.answers, a.answers) })
	return ranked
}
