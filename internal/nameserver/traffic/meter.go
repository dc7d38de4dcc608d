// Package traffic counts the answers of the name server by service and endpoint, and records in memory when they were given.
//
// Each endpoint has a counter, which needs 24 bytes. The history of an endpoint needs 1.6 KB, so only some thousands have one: see recordedEndpoints.
//
// # Files
//
//   - The Meter, and the endpoints of a State: meter.go, key.go
//   - Counting on many processors: counters.go
//   - The history: history.go, series.go, choose.go
package traffic

import (
	"cmp"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Meter counts answers. Its methods may be called from any goroutine, and Count and Flush do not wait for the others.
type Meter struct {
	hash     func(rota.Name) uint64
	counters *counters

	mu       sync.Mutex // guards the fields below, and the keys of the counters
	state    *state.State
	recorded map[rota.Name]*recording
	size     int         // series in recorded
	opened   []rota.Name // recorded only because somebody has asked for them; the latest last
	lacking  bool        // a service may be missing in recorded
	sampled  time.Time   // in the newest step of each series
}

// New returns a Meter without services. hash makes the arguments of AddressKey and AliasKey.
func New(processors int, hash func(rota.Name) uint64) *Meter {
	return &Meter{hash: hash, counters: newCounters(processors), state: &state.State{}, recorded: map[rota.Name]*recording{}}
}

// Follow gives the endpoints of a State their counters. Answers with other endpoints are not counted. The work depends on what has changed.
func (m *Meter) Follow(st *state.State) {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.state
	if m.state = st; before.Catalog() == st.Catalog() {
		return
	}
	t, full := m.counters.collect(), false
	for n := range state.ChangedServices(before, st) {
		if m.recorded[n] != nil || m.size < recordedEndpoints {
			m.record(n, t)
		} else {
			m.lacking = true
		}
		full = full || !insertAll(t, m.endpoints(st, n))
	}
	if full {
		m.counters.replace(newTable(m.keys()))
	}
}

// insertAll returns false if the table has no room.
func insertAll(t *table, endpoints []endpoint) bool {
	if !t.hasRoomFor(len(endpoints)) {
		return false
	}
	for _, e := range endpoints {
		t.insert(e.key)
	}
	return true
}

// keys returns each key that is still needed once.
func (m *Meter) keys() []Key {
	keys := make([]Key, 0, m.state.Catalog().CountAllEndpoints())
	for n := range m.state.ServiceList().Names() {
		if r := m.recorded[n]; r != nil {
			for _, s := range r.series { // also those of former endpoints, which may have answers since the last sample
				keys = append(keys, s.key)
			}
			continue
		}
		for _, e := range m.endpoints(m.state, n) {
			keys = append(keys, e.key)
		}
	}
	return keys
}

// endpoint is an address or an alias that an answer can begin with.
type endpoint struct {
	key     Key
	address netip.Addr
	alias   rota.Name // with an address: the alias that has it
	site    string
}

func (e endpoint) String() string {
	if e.address.IsValid() {
		return e.address.String()
	}
	return e.alias.Short()
}

// endpoints returns those of a service, or none if the name server does not answer for it.
func (m *Meter) endpoints(st *state.State, n rota.Name) []endpoint {
	if !st.Catalog().Publishes(n, rota.Embedded) {
		return nil
	}
	service, hash := st.Service(n), m.hash(n)
	all := make([]endpoint, 0, 2*len(service.Endpoints))
	add := func(address netip.Addr, alias rota.Name, site string) {
		if address.IsValid() {
			all = append(all, endpoint{AddressKey(hash, address.AsSlice()), address, alias, site})
		}
		if alias != "" {
			all = append(all, endpoint{key: AliasKey(hash, m.hash(alias)), alias: alias, site: site})
		}
	}
	for _, e := range service.Endpoints {
		if e.Alias {
			add(e.Address, e.Name, e.Site)
		} else {
			add(e.Address, "", e.Site)
		}
	}
	add(netip.Addr{}, service.Safety.Fallback, "")
	if sel := st.Selection(n); sel != nil { // it may still answer with what was removed
		for _, c := range sel.Candidates() {
			add(c.Address, c.Alias, "")
		}
		add(netip.Addr{}, sel.LastFallback, "")
	}
	slices.SortStableFunc(all, func(a, b endpoint) int { return cmp.Compare(a.key, b.key) })
	return slices.CompactFunc(all, func(a, b endpoint) bool { return a.key == b.key })
}

// Total is the number of answers that began with an endpoint.
type Total struct {
	Service  rota.Name
	Endpoint string // an address, or the name of an alias or fallback
	Answers  uint64
}

// Totals yields the counters of all services. The addresses of an alias are left out unless they were answered.
func (m *Meter) Totals(yield func(Total) bool) {
	st, t := m.current()
	for n := range st.ServiceList().Names() {
		for _, e := range m.endpoints(st, n) {
			count := t.count(e.key)
			if count == 0 && e.address.IsValid() && e.alias != "" {
				continue
			}
			if !yield(Total{n, e.String(), count}) {
				return
			}
		}
	}
}

// current returns what long work reads without the lock, because each change of the answers waits for that.
func (m *Meter) current() (*state.State, *table) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state, m.counters.collect()
}
