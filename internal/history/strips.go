package history

import (
	"net/netip"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Strip is the past of a service, of an endpoint or of a vote, in steps of equal length.
type Strip struct {
	Endpoint netip.Addr // zero: the service as a whole
	Vantage  string     // empty: the verdict of all vantages
	States   []string   // the worst state in each step, oldest first; empty: nothing was recorded
	Took     []float64  // how long the vantage's probes took in each step, in milliseconds; 0: nothing was recorded
	Answered []string   // whether clients got the endpoint in each step: out, in or failing; empty: nothing was recorded
}

// window is a time in steps of equal length. It ends now at the latest.
type window struct {
	from, step time.Duration // from is since 1970
	steps      int
	begin, end uint32 // seconds since 1970
}

// Strips returns the past of a service; if endpoints is set, also of its endpoints, and after each of them of the votes on it. Endpoints and votes
// of which nothing is recorded in this time are left out.
func (s *Store) Strips(name rota.Name, endpoints bool, from time.Time, step time.Duration, steps int) []Strip {
	if steps <= 0 || step <= 0 {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	at := s.clock()
	w := window{from: time.Duration(max(from.UnixNano(), 0)), step: step, steps: steps}
	w.begin = uint32(w.from / time.Second)
	w.end = uint32(min((w.from+time.Duration(steps)*step+time.Second-1)/time.Second, time.Duration(at)+1))
	x := s.service(name)
	if x == nil {
		return []Strip{{States: make([]string, steps)}}
	}
	states, _ := w.states(masked, x.states, s.running)
	out := []Strip{{States: states}}
	if !endpoints {
		return out
	}
	for i := range x.endpoints {
		e := &x.endpoints[i]
		states, some := w.states(masked, e.states, s.running)
		if !some {
			continue
		}
		out = append(out, Strip{Endpoint: e.address, States: states, Answered: w.answered(e, s.running)})
		for j := range e.votes {
			v := &e.votes[j]
			if states, some := w.states(voted, v.states, s.running, e.states, v.vantage.states); some {
				out = append(out, Strip{Endpoint: e.address, Vantage: v.vantage.name, States: states, Took: w.times(&v.took, s.running, v.vantage.timed)})
			}
		}
	}
	return out
}

// masked returns the first state while the second says that it is known.
func masked(states [4]State) State {
	if states[1] == None {
		return None
	}
	return states[0]
}

// voted returns the vote, if rota ran, the endpoint existed and the vantage had a vote.
func voted(states [4]State) State {
	vote, running, endpoint, vantage := states[0], states[1], states[2], states[3]
	switch {
	case running == None || endpoint == None || vantage == None:
		return None
	case vantage == Unknown:
		return Unknown
	}
	return vote
}

// states returns the worst state in each step, and whether there is any.
func (w *window) states(combine func([4]State) State, all ...series) (names []string, some bool) {
	names = make([]string, w.steps)
	last, worst := -1, None // the last step with a state
	walk(w.begin, w.end, func(from, to uint32, states [4]State) {
		state := combine(states)
		if state == None {
			return
		}
		some = true
		first, end := w.position(from, to)
		for i := first; i < end; i++ {
			if i != last {
				last, worst = i, None
			}
			worst = max(worst, state)
			names[i] = worst.String()
		}
	}, all...)
	return names, some
}

// answered returns whether clients got an endpoint at some time in each step, and whether it failed meanwhile.
func (w *window) answered(e *endpoint, running series) []string {
	if len(e.answered) == 0 {
		return nil
	}
	const unrecorded, out, in, failing = 0, 1, 2, 3
	highest := make([]int, w.steps)
	mark := func(from, to uint32, as int) {
		first, end := w.position(from, to)
		for i := first; i < end; i++ {
			highest[i] = max(highest[i], as)
		}
	}
	last := unrecorded
	walk(w.begin, w.end, func(from, to uint32, states [4]State) {
		answered, health, runs := states[0], states[1], states[2]
		if last == in && health == Down { // it had clients between its first failed probe and the verdict
			mark(from, from+1, failing)
		}
		switch {
		case answered == None || health == None || runs == None:
			last = unrecorded
		case answered == leftOut:
			last = out
		case health == Down:
			last = failing
		default:
			last = in
		}
		mark(from, to, last)
	}, e.answered, e.states, running)
	names := make([]string, w.steps)
	for i, x := range highest {
		names[i] = [...]string{out: "out", in: "in", failing: "failing"}[x]
	}
	return names
}

// position returns the steps in which a part of the time is, and the step after them.
func (w *window) position(from, to uint32) (first, end int) {
	a, b := time.Duration(from)*time.Second-w.from, time.Duration(to)*time.Second-w.from
	return int(max(a, 0) / w.step), min(int((b+w.step-1)/w.step), w.steps)
}

// times returns how long probes took in each step, on average.
func (w *window) times(t *times, running, timed series) []float64 {
	sums, counts := make([]int, w.steps), make([]int, w.steps)
	past := t.past.decode()
	for minute := w.begin / 60; minute*60 < w.end; {
		took, next := t.at(&past, minute)
		next = min(next, (w.end+59)/60)
		from, to := max(minute*60, w.begin), min(next*60, w.end)
		walk(from, to, func(from, to uint32, states [4]State) {
			if took == 0 || states[0] == None || states[1] == None {
				return
			}
			first, end := w.position(from, to)
			for i := first; i < end; i++ {
				sums[i], counts[i] = sums[i]+int(took)*int(to-from), counts[i]+int(to-from)
			}
		}, running, timed)
		minute = next
	}
	out := make([]float64, w.steps)
	for i, n := range counts {
		if n > 0 {
			out[i] = rota.ProbeTime((sums[i] + n/2) / n).Milliseconds()
		}
	}
	return out
}
