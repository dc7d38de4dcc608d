package history

import (
	"cmp"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Answer says which endpoints the clients of a name get, and which endpoints work. The zero value says that the name
// no longer exists.
type Answer struct {
	At        time.Time // since when this is true
	TTL       uint32    // seconds
	Endpoints []Answered
	Nothing   float64 // the share of the clients that get no address, or the fallback
	Unlisted  float64 // the share that gets records of no present endpoint, which nobody checks
	Assumed   bool    // some DNS may have other records, which this node does not know
	Missed    bool    // that was so until now
	Unread    bool    // the shares are not known, so the last shares stay
}

// Answered is an endpoint in an Answer.
type Answered struct {
	Address netip.Addr
	Share   float64   // of the clients, from 0 to 1
	Health  State     // Up or Down; None: no check tells
	Failed  time.Time // with Down: when the first probe failed
	Absent  bool      // unless Up: a drain or a maintenance is in force
}

// allClients is the unit in which shares are stored.
const allClients = 10_000

// share is a part of the clients. After a change of the answer, caches move it evenly from Before to Now within one TTL.
type share struct{ Now, Before uint32 }

func storedShare(part float64) uint32 { return uint32(math.Ceil(part * allClients)) }

func (s *share) add(o share) {
	s.Now += o.Now
	s.Before += o.Before
}

// move begins a change. cached is the part of the clients that the change before has not reached yet.
func (s *share) move(to uint32, cached float64) {
	s.Before = uint32(math.Round(cached*float64(s.Before) + (1-cached)*float64(s.Now)))
	s.Now = to
}

// nameAccount is what the availability of a name is calculated from.
type nameAccount struct {
	Meter    meter
	Changed  uint32 // when the shares changed last; 0: never
	TTL      uint32 // at that time
	Nothing  share
	Unlisted share

	AssumesSince uint32 // an endpoint is down, and this node does not see what the DNS answers; 0: that is not so
	AssumedUntil uint32 // when that was last so
}

// firstReading is how many seconds a node may need to read the DNS after its start. That gap raises no doubt.
const firstReading = 10

// lastAssumed is AssumedUntil with the present included.
func (a *nameAccount) lastAssumed(now uint32) uint32 {
	if a.AssumesSince != 0 && now > a.AssumesSince+firstReading {
		return now
	}
	return a.AssumedUntil
}

// endpointAccount is the same for an endpoint. Its meter ends at the last change of Health or Plan.
type endpointAccount struct {
	Meter  meter
	Health State
	Plan   plan
	Share  share
}

// SetAnswer records the answer of a service. SetService must have recorded the service and its endpoints before.
func (s *Store) SetAnswer(name rota.Name, a Answer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock()
	x := s.openService(name)
	if x == nil {
		return
	}
	if x.account.Meter.Start == 0 {
		x.account.Meter.Start = now
	}
	at := within(a.At, x.account.Meter.end(), now)
	next := make([]Answered, len(x.endpoints))
	for _, e := range a.Endpoints {
		if i, known := x.find(e.Address); known {
			next[i] = e
		}
	}
	for i, e := range next {
		account := &x.endpoints[i].account
		isAnswered := e.Share > 0 || a.Unread && account.Share.Now > 0
		x.setHealth(account, e, account.nextPlan(e, isAnswered, at), at, s.observed)
	}
	if !a.Unread {
		x.setShares(a, next, at, s.observed)
		for i, e := range next {
			s.set(&x.endpoints[i].answered, now, answeredState(e))
		}
	}
	x.account.AssumedUntil = x.account.lastAssumed(at)
	someDown := slices.ContainsFunc(next, func(e Answered) bool { return e.Health == Down })
	if someDown && a.Missed {
		x.account.AssumedUntil = now
	}
	if someDown && (a.Assumed || a.Unread) {
		x.account.AssumesSince = cmp.Or(x.account.AssumesSince, at)
	} else {
		x.account.AssumesSince = 0
	}

	x.account.Meter.limit(s.mostPieces(), now)
	for i := range x.endpoints {
		x.endpoints[i].account.Meter.limit(s.mostPieces(), now)
	}
}

// The states of endpoint.answered.
const inAnswer, leftOut = Up, Down

func answeredState(e Answered) State {
	if e.Share > 0 {
		return inAnswer
	}
	return leftOut
}

// within returns the second between two limits that is nearest to a time. A zero time stands for the later limit.
func within(t time.Time, first, last uint32) uint32 {
	if t.IsZero() {
		return max(first, last)
	}
	return uint32(max(min(t.Unix(), int64(last)), int64(first)))
}

// setHealth records whether an endpoint works. A failure counts from its first failed probe, which is in the past.
func (x *service) setHealth(e *endpointAccount, next Answered, planned plan, at uint32, observed series) {
	if e.Meter.Start == 0 {
		e.Meter.Start = at
	}
	if e.Health == next.Health && e.Plan == planned {
		return
	}
	since := at
	if e.Health == Up && next.Health == Down {
		since = within(next.Failed, e.Meter.end(), at)
		x.addPastLoss(e.Share, since, at, observed)
	}
	x.account.Meter = x.meterUntil(at, observed)
	e.Meter = e.meterUntil(since, observed)
	e.Health = next.Health
	e.Plan = planned
}

// addPastLoss adds what a share of the clients has lost between the first failed probe and the verdict.
func (x *service) addPastLoss(of share, from, to uint32, observed series) {
	if month, _ := monthOf(to); from < month && month < to && x.account.Meter.end() <= month {
		x.addPastLoss(of, from, month, observed)
		from = month
	}
	x.account.Meter = x.meterUntil(to, observed)
	x.account.Meter.add(piece{End: to, Lost: x.clientTime(of, from, to, observed)})
}

// setShares records how the clients are divided. next has an element for each endpoint of the service.
func (x *service) setShares(a Answer, next []Answered, at uint32, observed series) {
	isFirst := x.allShares().Now == 0
	nothing := storedShare(a.Nothing)
	if isFirst && x.states.last() != Down { // a new name that waits for its first records has no clients to lose
		nothing = 0
	}
	sameShare := func(e endpoint, n Answered) bool { return e.account.Share.Now == storedShare(n.Share) }
	unlisted := storedShare(a.Unlisted)
	sameRest := nothing == x.account.Nothing.Now && unlisted == x.account.Unlisted.Now
	if sameRest && slices.EqualFunc(x.endpoints, next, sameShare) {
		return
	}
	x.account.Meter = x.meterUntil(at, observed)
	cached := x.account.cachedAt(at)
	x.account.Nothing.move(nothing, cached)
	x.account.Unlisted.move(unlisted, cached)
	for i := range x.endpoints {
		x.endpoints[i].account.Share.move(storedShare(next[i].Share), cached)
	}
	x.account.Changed, x.account.TTL = at, a.TTL
	if isFirst { // no earlier answer is known that caches could have
		x.account.Changed, x.account.TTL = 0, 0
	}
}
