package history

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Kept is for how long states and probe times are kept.
const Kept = 7 * 24 * time.Hour

// Store has the past states. Its methods may be called from any goroutine.
type Store struct {
	now    func() time.Time
	limits limits

	mu       sync.Mutex // guards the fields below
	until    uint32     // seconds since 1970: nothing later is recorded, except ends of states
	running  series     // Up while the states are known
	observed series     // Up while they are known and a vantage votes; it reaches back further than running
	blind    bool       // no vantage votes
	touched  bool       // Touch has been called, so a long time without any call is a hang
	vantages map[string]*vantage
	services services
	counts   counts
	trimmed  uint32 // when old states were removed last
	edition  uint64 // grows when a state changes
	begun    series // that begin returned last
}

// vantage says whether the votes of a vantage count as they are recorded. It is Unknown while the vantage has no vote, and None if it no longer
// exists.
type vantage struct {
	name   string
	states series
	timed  series // Up while it is known how long its probes take
}

type service struct {
	states    series
	endpoints []endpoint // sorted by address
	days      days
	counted   uint32 // seconds since 1970: days has the time before
	up        bool   // at least one endpoint is up
	account   nameAccount
}

type endpoint struct {
	address netip.Addr
	states  series
	votes   []vote // sorted by vantage

	answered series // inAnswer or leftOut
	account  endpointAccount
}

type vote struct {
	vantage *vantage
	states  series
	took    times
}

// New returns an empty store. It records nothing before Resume. now must not go back.
func New(now func() time.Time) *Store {
	return &Store{now: now, limits: defaultLimits, vantages: map[string]*vantage{}, services: newServices()}
}

// clock returns the present second since 1970. It does not go back, even if the file is from a clock that was ahead. The caller holds mu.
func (s *Store) clock() uint32 {
	before := s.until
	s.until = max(s.until, uint32(max(s.now().Unix(), 0)))
	if s.touched && s.until-before > seconds(longestSilence) && s.running.last() == Up {
		s.pause(before)
		s.resume(s.until)
	}
	return s.until
}

// TouchEvery is how often Touch must be called.
const TouchEvery = 5 * time.Second

// longestSilence is how long the store may get no call before that time counts as a hang.
const longestSilence = 3 * TouchEvery

// Touch says that the program is running. A process that hangs, for example in a stalled virtual machine, cannot call
// Pause. So after the first Touch, the store treats a long time without any call as not observed.
func (s *Store) Touch() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clock()
	s.touched = true
}

// set records a state and counts the changes. The caller holds mu.
func (s *Store) set(of *series, at uint32, to State) {
	if of.last() == to {
		return
	}
	before := len(*of)
	if before == 0 {
		*of = s.begin(at, to)
	} else {
		of.set(at, to)
	}
	s.counts.changes += len(*of) - before
	s.edition++
}

// begin returns a series with one change. If very many services appear together, theirs are equal and share memory.
func (s *Store) begin(at uint32, to State) series {
	if first := (change{at, to}); len(s.begun) == 0 || s.begun[0] != first {
		s.begun = series{first}
	}
	return s.begun
}

// Pause says that the states are not known from now on.
func (s *Store) Pause() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running.last() != None {
		s.pause(s.clock())
	}
}

func (s *Store) pause(at uint32) {
	s.eachDays(func(x *service) { x.count(at) })
	s.set(&s.running, at, None)
	s.updateObserved(at)
}

// Resume says that the states are known from now on.
func (s *Store) Resume() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running.last() != Up {
		s.resume(s.clock())
	}
}

func (s *Store) resume(at uint32) {
	s.eachDays(func(x *service) { x.counted = at })
	s.set(&s.running, at+1, Up) // until then the states are those of before
	s.updateObserved(at)
}

// count adds the time until now to the days.
func (x *service) count(at uint32) {
	if state := x.states.last(); state != None && state != Unknown {
		x.days.add(x.counted, at, x.up)
	}
	x.counted = at
}

// Endpoint is the state of an endpoint.
type Endpoint struct {
	Address netip.Addr
	State   State
}

// SetService records the state of a service, whether at least one of its endpoints is up, and the states of all its endpoints. Endpoints that
// are missing no longer exist. A service with the state None and no endpoints no longer exists.
func (s *Store) SetService(name rota.Name, state State, up bool, endpoints []Endpoint) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := s.clock()
	s.makeRoom(at)
	x := s.openService(name)
	if x == nil {
		if state == None && len(endpoints) == 0 || s.isFull() {
			return
		}
		x = &service{counted: at, endpoints: make([]endpoint, 0, len(endpoints))}
		s.addService(name, x)
		s.counts.members++
	}
	if state != x.states.last() || up != x.up {
		if s.running.last() == Up {
			x.count(at)
		}
		x.up = up
		s.set(&x.states, at, state)
	}
	others := 0 // endpoints that exist and are not in the list
	for i := range x.endpoints {
		if x.endpoints[i].states.last() != None {
			others++
		}
	}
	for _, y := range endpoints {
		i, known := x.find(y.Address)
		switch {
		case known && x.endpoints[i].states.last() != None:
			others--
		case !known && (y.State == None || s.isFull()):
			continue
		case !known:
			x.endpoints = slices.Insert(x.endpoints, i, endpoint{address: y.Address})
			s.counts.members++
		}
		s.set(&x.endpoints[i].states, at, y.State)
	}
	if others == 0 {
		return
	}
	listed := make(map[netip.Addr]bool, len(endpoints))
	for _, y := range endpoints {
		listed[y.Address] = true
	}
	for i := range x.endpoints {
		if e := &x.endpoints[i]; e.states.last() != None && !listed[e.address] {
			s.set(&e.states, at, None)
		}
	}
}

func (x *service) find(a netip.Addr) (int, bool) {
	return slices.BinarySearchFunc(x.endpoints, a, func(e endpoint, a netip.Addr) int { return e.address.Compare(a) })
}

// SetVantage records whether a vantage has a vote: Up, Unknown if it is silent or abstains, or None if it no longer exists. timed says whether it
// is known how long its probes take.
func (s *Store) SetVantage(name string, state State, timed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.vantages[name]
	if v == nil {
		if state == None || len(s.vantages) >= s.limits.vantages {
			return
		}
		v = &vantage{name: name}
		s.vantages[name] = v
	}
	at, known := s.clock(), None
	if timed {
		known = Up
	}
	s.set(&v.states, at, state)
	s.set(&v.timed, at, known)
}

// SetVote records the vote of a vantage on an endpoint, and how long its probes take. Service, endpoint and vantage must be known.
func (s *Store) SetVote(name rota.Name, address netip.Addr, by string, state State, took rota.ProbeTime) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := s.clock()
	s.makeRoom(at)
	x, v := s.openService(name), s.vantages[by]
	if x == nil || v == nil {
		return
	}
	i, known := x.find(address)
	if !known {
		return
	}
	votes := &x.endpoints[i].votes
	j, known := slices.BinarySearchFunc(*votes, by, func(v vote, by string) int { return cmp.Compare(v.vantage.name, by) })
	if !known {
		if s.isFull() {
			return
		}
		*votes = slices.Insert(*votes, j, vote{vantage: v})
		s.counts.members++
	}
	y := &(*votes)[j]
	s.set(&y.states, at, state)
	if y.took.now != took {
		had := y.took.past != ""
		y.took.set(at/60, took, s.counts.pasts < s.limits.pasts)
		if !had && y.took.past != "" {
			s.counts.pasts++
		}
	}
}

// Services returns the names of all recorded services that exist, in any order.
func (s *Store) Services() []rota.Name {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closeService()
	out := slices.Collect(maps.Keys(s.services.compact))
	for name, x := range s.services.expanded {
		if x.states.last() != None || slices.ContainsFunc(x.endpoints, func(e endpoint) bool { return e.states.last() != None }) {
			out = append(out, name)
		}
	}
	return out
}

// Began returns the time from which on states are recorded, or the present if there are none.
func (s *Store) Began() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.running) == 0 {
		return s.now()
	}
	return time.Unix(int64(s.running[0].At), 0)
}

// Has reports whether something is recorded of a service.
func (s *Store) Has(name rota.Name) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.services.has(name)
}

// Vantages returns the names of all recorded vantages that exist, in any order.
func (s *Store) Vantages() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []string
	for name, v := range s.vantages {
		if v.states.last() != None {
			out = append(out, name)
		}
	}
	return out
}

// Days returns the last KeptDays days of a service, oldest first; nil if nothing is recorded of it.
func (s *Store) Days(name rota.Name) []Day {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := s.clock()
	x := s.service(name)
	if x == nil {
		return nil
	}
	if s.running.last() == Up {
		x.count(at)
	}
	return x.days.list(uint16(at / secondsPerDay))
}
