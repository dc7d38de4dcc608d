package nodes

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status/problem"
)

// routineMeasure names a number that TestRoutine measures. Less is always better.
type routineMeasure string

// routineValues are measured values, or upper bounds for them.
type routineValues map[routineMeasure]float64

// The measures for clients. Seconds are those of the name that fares worst.
const (
	lostSeconds     routineMeasure = "lost seconds"            // weighted by the share of clients with a dead address
	needlessSeconds routineMeasure = "needless seconds"        // a preferred address serves, but is not in the answer
	emptySeconds    routineMeasure = "seconds without address" // the name has no A record
	namesMoved      routineMeasure = "names moved"             // their records have changed
	backAfter       routineMeasure = "seconds until back"      // the needless seconds of the longest single absence

	// backAfter, for names whose own probes have not failed fall times in any restart so far.
	backAfterIfMovedByOthers routineMeasure = "seconds until back without own failures"

	oldAddressesStay routineMeasure = "seconds until old addresses left" // from the time when the new machines are up
	namesUnready     routineMeasure = "names not ready"

	// After both servers have died, names must keep the answer of the calm time before.
	namesEmptyInOutage   routineMeasure = "names empty in the outage"
	namesChangedInOutage routineMeasure = "names changed by the outage"
)

// The measures for messages.
const (
	messagesSent    routineMeasure = "messages"                     // from all nodes, before both servers die
	failoverUntold  routineMeasure = "failover not in first title"  // 1 or 0
	neverCalm       routineMeasure = "never calm"                   // 1 if routineRun.isCalm does not hold in the end
	outageToldAfter routineMeasure = "seconds until outage is told" // routinePatience if it is never told
)

const (
	// routinePatience is the longest wait for anything. It exceeds the longest hold and the period of max_change.
	routinePatience = 15 * time.Minute
	// routineAftermath is the shortest wait after a row. A problem that is already over may still be told in that time.
	routineAftermath = 80 * time.Second
	// routineInterruption is the time from the last step of an interrupted row to the death of both servers.
	routineInterruption = 20 * time.Second
)

// calmDown waits for the last move and the last message of a row. If the row has caused messages, the outage thus
// follows directly on the last message, when the pause between messages is longest.
func (r *routineRun) calmDown() {
	time.Sleep(routineAftermath)
	waitFor(r.isCalm, 2*time.Second, routinePatience)
	r.measured[neverCalm] = float64(rota.OneIf(!r.isCalm()))
}

// measureClients takes the values of the meter.
func (r *routineRun) measureClients() {
	raise := func(m routineMeasure, d time.Duration) { r.measured[m] = max(r.measured[m], d.Seconds()) }
	for _, m := range []routineMeasure{backAfter, backAfterIfMovedByOthers} {
		r.measured[m] = 0
	}
	for name, n := range r.meter.read() {
		raise(lostSeconds, n.lost)
		raise(needlessSeconds, n.needless)
		raise(emptySeconds, n.empty)
		r.measured[namesMoved] += float64(rota.OneIf(n.moved))
		for _, a := range n.absences {
			raise(backAfter, a.needless)
			fellBefore := func(restart time.Time) bool { return !restart.After(a.began) }
			if !slices.ContainsFunc(r.ownFalls[name], fellBefore) {
				raise(backAfterIfMovedByOthers, a.needless)
			}
		}
	}
}

func (r *routineRun) measureMessages() {
	told := r.messagesSince(r.Begun)
	r.measured[messagesSent] = float64(len(told))
	r.measured[failoverUntold] = float64(rota.OneIf(len(told) == 0 || !namesFailover(told[0].Title)))
}

// namesFailover reports whether a person who reads only the title learns that names have failed over.
func namesFailover(title string) bool { return strings.Contains(title, "failed over") }

// killBothServers is row 13. If no node would be left to tell of the outage, only the web servers die.
func (r *routineRun) killBothServers() {
	died := time.Now()
	if slices.Contains(r.layout.machines, routineSpare) {
		r.crash(r.main)
		r.crash(r.standby)
	} else {
		r.setWebServers(false, r.main, r.standby)
	}
	isTold := func() bool { return slices.ContainsFunc(r.messagesSince(died), tellsOutage) }
	r.measured[outageToldAfter] = waitFor(isTold, time.Second, routinePatience).Seconds()

	time.Sleep(time.Until(died.Add(toldBound * time.Second)))
	r.measured[namesEmptyInOutage] = float64(r.meter.countNames(func(n *meteredName) bool { return len(n.answer) == 0 }))
	r.measured[namesChangedInOutage] = float64(r.namesAway())
}

// tellsOutage reports whether a message has a new problem with the level outage.
func tellsOutage(m notify.Message) bool {
	return slices.ContainsFunc(m.Problems, func(p notify.Listed) bool { return p.New && p.Level == problem.LevelOutage })
}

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
