package nodes

import (
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// clientMeter measures what clients get. It learns of each change of the DNS and of the servers when the change
// happens, so it misses no short state. It measures at the name server: the caches of resolvers add up to one TTL.
type clientMeter struct {
	mu      sync.Mutex // guards the fields below
	at      time.Time  // up to which time is counted
	serving map[string]bool
	names   map[string]*meteredName
}

// meteredName is one name with its measures.
type meteredName struct {
	priorities [][]string // the configured addresses, the preferred ones first
	answer     []string

	moved                 bool
	lost, needless, empty time.Duration
	absences              []absence
}

// absence is a time in which the answer lacked a preferred address.
type absence struct {
	began    time.Time
	needless time.Duration // the part in which that address served
	over     bool
}

func newClientMeter() *clientMeter {
	return &clientMeter{at: time.Now(), serving: map[string]bool{}, names: map[string]*meteredName{}}
}

// update counts the time since the last change, and then lets change alter the meter.
func (m *clientMeter) update(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	passed := time.Since(m.at)
	m.at = time.Now()
	for _, n := range m.names {
		n.count(passed, m.serving)
	}
	change()
	for _, n := range m.names {
		n.followAbsence()
	}
}

// reset forgets the measures.
func (m *clientMeter) reset() {
	m.update(func() {
		for _, n := range m.names {
			*n = meteredName{priorities: n.priorities, answer: n.answer}
		}
	})
}

func (m *clientMeter) setServing(address string, serves bool) {
	m.update(func() { m.serving[address] = serves })
}

func (m *clientMeter) setEndpoints(name string, priorities [][]string) {
	m.update(func() {
		if m.names[name] == nil {
			m.names[name] = &meteredName{}
		}
		m.names[name].priorities = priorities
	})
}

// noteWrite takes the changes that the DNS has accepted.
func (m *clientMeter) noteWrite(changes []rota.Change) {
	m.update(func() {
		for _, c := range changes {
			n := m.names[c.Key().Name.Short()]
			if n == nil || c.Key().Type != rota.TypeA {
				continue
			}
			answer := slices.Sorted(slices.Values(c.New.Data))
			n.moved = n.moved || !slices.Equal(answer, n.answer)
			n.answer = answer
		}
	})
}

// read returns a copy of all names, with their measures up to now.
func (m *clientMeter) read() map[string]meteredName {
	out := map[string]meteredName{}
	m.update(func() {
		for name, n := range m.names {
			copied := *n
			copied.absences = slices.Clone(n.absences)
			out[name] = copied
		}
	})
	return out
}

// countNames returns how many names meet a condition now.
func (m *clientMeter) countNames(holds func(*meteredName) bool) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	count := 0
	for _, n := range m.names {
		count += rota.OneIf(holds(n))
	}
	return count
}

// count adds a time in which nothing has changed.
func (n *meteredName) count(passed time.Duration, serving map[string]bool) {
	n.lost += time.Duration(n.lostShare(serving) * float64(passed))
	if len(n.answer) == 0 {
		n.empty += passed
	}
	servesInVain := func(address string) bool { return serving[address] && !slices.Contains(n.answer, address) }
	if len(n.answer) == 0 || slices.ContainsFunc(n.priorities[0], servesInVain) {
		n.needless += passed
		n.absences[len(n.absences)-1].needless += passed
	}
}

// lostShare returns the share of clients that get no working address, although a configured address serves.
func (n *meteredName) lostShare(serving map[string]bool) float64 {
	serves := func(address string) bool { return serving[address] }
	if !slices.ContainsFunc(slices.Concat(n.priorities...), serves) {
		return 0
	}
	if len(n.answer) == 0 {
		return 1
	}
	dead := slices.DeleteFunc(slices.Clone(n.answer), serves)
	return float64(len(dead)) / float64(len(n.answer))
}

// followAbsence begins or ends an absence after a change.
func (n *meteredName) followAbsence() {
	absent := slices.ContainsFunc(n.priorities[0], func(address string) bool { return !slices.Contains(n.answer, address) })
	last := len(n.absences) - 1
	switch {
	case last >= 0 && !n.absences[last].over:
		n.absences[last].over = !absent
	case absent:
		n.absences = append(n.absences, absence{began: time.Now()})
	}
}

// isAway reports whether the answer is anything but the preferred addresses.
func (n *meteredName) isAway() bool { return !slices.Equal(n.answer, n.priorities[0]) }
