package traffic

import (
	"fmt"
	"hash/fnv"
	"net/netip"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

var midnight = time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)

func hashOf(n rota.Name) uint64 {
	h := fnv.New64a()
	h.Write([]byte(n))
	return mix(h.Sum64())
}

func name(i int) rota.Name     { return rota.Name(fmt.Sprintf("s%06d.example.org.", i)) }
func address(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}) }
func key(service, at int) Key  { return AddressKey(hashOf(name(service)), address(at).AsSlice()) }

// withServices returns the next state, with so many services that each have these addresses.
func withServices(t *testing.T, st *state.State, services int, addresses ...int) *state.State {
	t.Helper()
	spec := new(rota.Spec)
	for i := range services {
		s := rota.Service{Name: name(i), TTL: 30, Publish: []string{rota.Embedded}, Safety: rota.DefaultSafety()}
		for _, a := range addresses {
			s.Endpoints = append(s.Endpoints, rota.Endpoint{Address: address(a), Weight: 1, Site: "fra"})
		}
		spec.Services = append(spec.Services, s)
	}
	st, err := st.Apply(state.Event{Index: st.Index() + 1, At: midnight, Kind: state.EventSpec, Spec: spec})
	if err != nil {
		t.Fatal(err)
	}
	return st
}

func meterOf(t *testing.T, services int, addresses ...int) *Meter {
	m := New(2, hashOf)
	m.Follow(withServices(t, m.state, services, addresses...))
	return m
}

func (m *Meter) answer(keys ...Key) {
	var b Batch
	for _, k := range keys {
		m.Count(&b, k)
	}
	m.Flush(&b)
}

func keysOf(services int, addresses ...int) (keys []Key) {
	for i := range services {
		for _, a := range addresses {
			keys = append(keys, key(i, a))
		}
	}
	return keys
}

// past returns the answers of a service by endpoint and beginning of the step, up to a time after midnight.
func past(t *testing.T, m *Meter, service int, span, until time.Duration) map[string]uint64 {
	t.Helper()
	q := Query{name(service), span, midnight.Add(until)}
	h, err := m.History(q)
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]uint64{}
	for _, e := range h.Endpoints {
		for i, n := range e.Answers {
			if n > 0 {
				out[e.Endpoint+" "+q.From().Add(time.Duration(i)*q.Step()).Format(time.TimeOnly)] = n
			}
		}
	}
	return out
}

func diff[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("%s (-want +got):\n%s", what, d)
	}
}

// There are more keys than a shard has room for, and more goroutines than shards.
func TestNoAnswerIsLostWhileTheTableIsReplaced(t *testing.T) {
	m, keys := meterOf(t, 1500, 1, 2), keysOf(1500, 1, 2)
	var counting sync.WaitGroup
	for range 5 {
		counting.Go(func() {
			for range 200 {
				m.answer(keys...)
			}
		})
	}
	for range 200 {
		m.counters.replace(newTable(keys))
	}
	counting.Wait()
	for x := range m.Totals {
		if x.Answers != 1000 {
			t.Fatalf("%+v", x)
		}
	}
}

func TestCountingDoesNotAllocate(t *testing.T) {
	// AllocsPerRun counts the whole process. An allocation of the meter occurs in every attempt, unlike a stray
	// allocation of Go's runtime.
	var attempts []float64
	for range 3 {
		m, keys := meterOf(t, 3000, 1, 2), keysOf(3000, 1, 2)
		attempts = append(attempts, testing.AllocsPerRun(1, func() { // the run before the measured one takes the first half
			m.answer(keys[:3000]...)
			keys = keys[3000:]
		}))
	}
	diff(t, "allocations", slices.Min(attempts), 0)
}

func TestCountingWaitsForNoReader(t *testing.T) {
	m := meterOf(t, 1, 1)
	m.mu.Lock()
	m.counters.shards[0].Lock()
	m.answer(key(0, 1))
	m.counters.shards[0].Unlock()
	m.mu.Unlock()
	diff(t, "totals", slices.Collect(m.Totals), []Total{{name(0), "10.0.0.1", 1}})
}

func TestHistory(t *testing.T) {
	m := meterOf(t, 1, 1, 2)
	for _, x := range []struct{ second, address int }{{0, 1}, {59, 1}, {60, 2}, {30, 2}} { // at last the clock goes back
		m.answer(key(0, x.address))
		m.sample(midnight.Add(time.Duration(x.second) * time.Second))
	}
	m.sample(midnight.Add(121 * time.Second))
	type steps = map[string]uint64
	diff(t, "seconds", past(t, m, 0, Spans[0], 2*time.Minute), steps{"10.0.0.1 00:00:00": 1, "10.0.0.1 00:00:59": 1, "10.0.0.2 00:01:00": 2})
	diff(t, "minutes", past(t, m, 0, Spans[1], 61*time.Second), steps{"10.0.0.1 00:00:00": 2, "10.0.0.2 00:01:00": 2})
	diff(t, "ahead of this node", past(t, m, 0, Spans[0], time.Hour), steps{})

	m.sample(midnight.Add(23 * time.Hour))
	diff(t, "old seconds", past(t, m, 0, Spans[0], 23*time.Hour), steps{})
	diff(t, "old minutes", past(t, m, 0, Spans[1], 23*time.Hour), steps{})
	diff(t, "the day", past(t, m, 0, Spans[2], 23*time.Hour), steps{"10.0.0.1 00:00:00": 2, "10.0.0.2 00:00:00": 2})
	if _, err := m.History(Query{name(0), time.Hour, midnight}); err == nil {
		t.Error("an unknown span is answered")
	}
}

func TestChangingAddressesKeepTheirAnswersInLimitedMemory(t *testing.T) {
	m := New(2, hashOf)
	for a := range 500 {
		m.Follow(withServices(t, m.state, 1, a%250))
		m.sample(midnight)
		m.answer(key(0, a%250))
	}
	m.sample(midnight)
	h, _ := m.History(Query{name(0), Spans[0], midnight.Add(time.Second)})
	var total, recorded uint64
	for _, e := range h.Endpoints {
		total, recorded = total+e.Total, recorded+e.Answers[Steps-1]
	}
	if slots := len(m.counters.table.Load().slots); total != 500 || recorded != 500 || len(h.Endpoints) > formerEndpoints+3 || slots > 100 {
		t.Errorf("%d answers, %d recorded, in %d series and %d slots", total, recorded, len(h.Endpoints), slots)
	}
	m.Follow(withServices(t, m.state, 0))
	diff(t, "series of a removed service", m.size+len(m.recorded), 0)
}

func TestBusyAndOpenedServicesAreRecorded(t *testing.T) {
	const services, busy, opened = 2000, 1500, 1999
	m := meterOf(t, services, 1, 2)
	m.answer(keysOf(services, 1)...)
	m.answer(key(busy, 2), key(busy, 2))
	m.chooseBusiest()
	m.answer(key(busy, 1))
	m.sample(midnight)
	for i := range services {
		past(t, m, i, Spans[0], time.Second)
	}
	m.answer(key(opened, 1))
	m.chooseBusiest()
	m.sample(midnight)
	for _, service := range []int{busy, opened} {
		diff(t, name(service).Short(), past(t, m, service, Spans[0], time.Second), map[string]uint64{"10.0.0.1 00:00:00": 1})
	}
	if m.size > recordedEndpoints+openedEndpoints {
		t.Errorf("%d series", m.size)
	}
}

func heapInUse() int {
	var s runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&s)
	return int(s.HeapAlloc)
}

// All services get queries for a day, and people open many of them.
func TestMemoryOfManyServices(t *testing.T) {
	testhelp.Full(t)
	testhelp.NoRace(t)
	const services = 100_000
	st, keys := withServices(t, new(state.State), services, 1, 2), keysOf(services, 1, 2)
	before, began := heapInUse(), time.Now()
	m := New(2, hashOf)
	m.Follow(st)
	t.Logf("Follow took %v", time.Since(began))
	for hour := range 26 {
		for i := range 300 {
			past(t, m, 3000*hour+i, Spans[1], 0)
		}
		m.answer(keys...)
		m.sample(midnight.Add(time.Duration(hour) * time.Hour))
		began = time.Now()
		m.chooseBusiest()
	}
	t.Logf("chooseBusiest took %v", time.Since(began))
	used := heapInUse() - before
	if t.Logf("%.1f MB", float64(used)/1e6); used > 11e6 {
		t.Error("want at most 11 MB")
	}
	runtime.KeepAlive([]any{m, keys})
}
