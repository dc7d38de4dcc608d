package link

import (
	"container/list"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/util/clientlimit"
)

// limits are the limits of the port. The zero value means defaultLimits.
type limits struct {
	handshakes          int // at the same time
	handshakesPerSource int // from one source
	open                int // accepted connections
	openPerSource       int // from one source
	agents              int // accepted connections of all agents; the rest is for nodes
	perAgent            int // of one agent
	joining             int // connections of joining nodes and agents
	joiningPerSource    int
}

var defaultLimits = limits{handshakes: 256, handshakesPerSource: 32, open: 3072, openPerSource: 256, agents: 2560, perAgent: 16, joining: 32, joiningPerSource: 4}

// connLimiter counts connections and enforces the limits.
type connLimiter struct {
	max limits

	mu         sync.Mutex // guards the fields below
	handshakes list.List  // of *connSlot, oldest first
	open       int
	joining    int
	perSource  map[netip.Prefix]*[3]int // by phase
	agents     int                      // accepted connections of agents
	perAgent   map[string]int           // the same for each agent
}

// phase is the phase of a connection.
type phase int

const (
	phaseHandshake phase = iota
	phaseOpen
	phaseJoining
)

// connSlot is a counted connection.
type connSlot struct {
	g        *connLimiter
	conn     net.Conn
	from     netip.Prefix
	phase    phase
	element  *list.Element // in connLimiter.handshakes
	agent    string        // name of the agent after the handshake; empty: a node
	released bool
}

func newConnLimiter(max limits) *connLimiter {
	return &connLimiter{max: max, perSource: map[netip.Prefix]*[3]int{}, perAgent: map[string]int{}}
}

// add adds a new connection, or returns nil if its source has too many. If there are too many handshakes, it closes the
// oldest one: a normal handshake takes milliseconds, so the oldest is the least likely to succeed.
func (g *connLimiter) add(c net.Conn) (p *connSlot, evicted bool) {
	p = &connSlot{g: g, conn: c, from: clientlimit.Source(c.RemoteAddr())}
	g.mu.Lock()
	defer g.mu.Unlock()
	n := g.perSource[p.from]
	if n == nil {
		n = new([3]int)
	}
	if n[phaseHandshake] >= g.max.handshakesPerSource || n[phaseOpen] >= g.max.openPerSource {
		return nil, false
	}
	if g.handshakes.Len() >= g.max.handshakes {
		old := g.handshakes.Front().Value.(*connSlot)
		_ = old.conn.Close()
		g.remove(old)
		evicted = true
	}
	n[phaseHandshake]++
	g.perSource[p.from] = n
	p.element = g.handshakes.PushBack(p)
	return p, evicted
}

// setPhase counts a connection in the phase after its handshake. It returns false if that phase has too many
// connections. agent is empty for a node.
func (p *connSlot) setPhase(to phase, agent string) bool {
	g := p.g
	g.mu.Lock()
	defer g.mu.Unlock()
	if p.released {
		return false
	}
	n := g.perSource[p.from]
	switch to {
	case phaseOpen:
		if g.open >= g.max.open || n[phaseOpen] >= g.max.openPerSource {
			return false
		}
		if agent != "" {
			if g.agents >= g.max.agents || g.perAgent[agent] >= g.max.perAgent {
				return false
			}
			g.agents++
			g.perAgent[agent]++
			p.agent = agent
		}
		g.open++
	case phaseJoining:
		if g.joining >= g.max.joining || n[phaseJoining] >= g.max.joiningPerSource {
			return false
		}
		g.joining++
	}
	g.handshakes.Remove(p.element)
	n[phaseHandshake]--
	n[to]++
	p.phase = to
	return true
}

// release removes the connection. It may be called more than once.
func (p *connSlot) release() {
	p.g.mu.Lock()
	defer p.g.mu.Unlock()
	p.g.remove(p)
}

// remove removes a connection from the counts. The caller holds mu.
func (g *connLimiter) remove(p *connSlot) {
	if p.released {
		return
	}
	p.released = true
	n := g.perSource[p.from]
	n[p.phase]--
	switch p.phase {
	case phaseHandshake:
		g.handshakes.Remove(p.element)
	case phaseOpen:
		g.open--
		if p.agent != "" {
			g.agents--
			if g.perAgent[p.agent]--; g.perAgent[p.agent] == 0 {
				delete(g.perAgent, p.agent)
			}
		}
	case phaseJoining:
		g.joining--
	}
	if *n == ([3]int{}) {
		delete(g.perSource, p.from)
	}
}

func (g *connLimiter) counts() (inHandshake, isOpen int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.handshakes.Len(), g.open + g.joining
}

// failureLimiter counts failures of each source. If there are too many sources, it forgets the one with the oldest
// failure.
type failureLimiter struct {
	burst      float64
	interval   time.Duration // until another failure is allowed
	maxSources int

	mu      sync.Mutex // guards the fields below
	buckets map[netip.Prefix]*list.Element
	order   list.List // of *bucket, the oldest failure first
}

type bucket struct {
	from  netip.Prefix
	spent float64
	at    time.Time
}

func newFailureLimiter(burst int, every time.Duration, most int) *failureLimiter {
	return &failureLimiter{burst: float64(burst), interval: every, maxSources: most, buckets: map[netip.Prefix]*list.Element{}}
}

// wait returns how long a source must wait until its next attempt; 0: not at all.
func (r *failureLimiter) wait(from netip.Prefix, now time.Time) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.buckets[from]
	if e == nil {
		return 0
	}
	over := r.level(e.Value.(*bucket), now) + 1 - r.burst
	if over <= 0 {
		return 0
	}
	return time.Duration(over * float64(r.interval))
}

func (r *failureLimiter) level(b *bucket, now time.Time) float64 {
	return max(0, b.spent-now.Sub(b.at).Seconds()/r.interval.Seconds())
}

func (r *failureLimiter) addFailure(from netip.Prefix, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.buckets[from]
	if e == nil {
		if r.order.Len() >= r.maxSources {
			old := r.order.Front()
			delete(r.buckets, old.Value.(*bucket).from)
			r.order.Remove(old)
		}
		e = r.order.PushBack(&bucket{from: from, at: now})
		r.buckets[from] = e
	}
	b := e.Value.(*bucket)
	b.spent, b.at = min(r.level(b, now)+1, r.burst+1), now
	r.order.MoveToBack(e)
}
