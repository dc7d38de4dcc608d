package scenario

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Publisher writes to another DNS.
type Publisher struct {
	Name      string
	Zones     []rota.Name   // names that are in none of them, and have no configured zone, count as one more
	Records   []rota.RRset  // at the start
	WriteTime time.Duration // from the plan until the DNS has its changes
	MinGap    time.Duration // from then until the next plan
	ReadEvery time.Duration // limits the pause after a refusal
	MinTTL    uint32        // seconds
	DryRun    bool
	Primaries []Primary // none: it sends no dynamic updates

	ZoneMinTTLs map[rota.Name]uint32 // the minimums of single zones, which only a running node knows

	Routes *settings.RouteLimits // nil: its DNS does not answer by area or weight

	WritesAlone  bool          // it has without_leader: failover
	AloneReadGap time.Duration // as in settings.PublisherKind
}

// ZoneOf returns the zone of a service that has no configured one.
func (p Publisher) ZoneOf(service rota.Name) (zone rota.Name) {
	for _, z := range p.Zones {
		if len(z) > len(zone) && service.In(z) {
			zone = z
		}
	}
	return cmp.Or(zone, ".")
}

type publisher struct {
	Publisher
	run     *Run
	planner *publish.Planner
	held    []rota.HeldChange
	writes  int
	written map[rota.Name]bool // since Outage.Next has returned them

	lastHeld map[rota.Name]time.Time // by a safety limit

	busy    bool          // it writes or pauses
	pauses  int           // so far; only the last one counts
	backoff time.Duration // after the last write, if that failed
	longest time.Duration // that pause with the most that a node adds at random; 0: its end is decided
	planned *state.State  // the last plan was for this state, and left nothing to do; nil: plan again
	release time.Time     // a plan is due then, because a limit may allow more
}

func (p Publisher) newPlanner() *publish.Planner {
	return &publish.Planner{Publisher: p.Name, ZoneOf: p.ZoneOf, Routes: p.Routes}
}

func (r *Run) addPublisher(of Publisher, past []publish.PastWrite) {
	p := &publisher{Publisher: of, run: r, planner: of.newPlanner(), written: map[rota.Name]bool{}}
	p.planner.Load(of.Records, past)
	r.publishers = append(r.publishers, p)
}

// round plans and writes, if the leader may have something to write.
func (p *publisher) round() {
	r := p.run
	if r.term == nil || p.busy || p.planned == r.state || p.DryRun || r.state.Frozen() != nil {
		return
	}
	plans := p.plan()
	if !hasChanges(plans) {
		return
	}
	if r.o.Accepts != nil && !r.o.Accepts(p.Name, r.Leader()) {
		p.backOff()
		r.planHandover()
		return
	}
	p.busy, p.backoff = true, 0
	r.after(p.WriteTime, func() {
		p.planner.Written(plans, r.Now())
		p.noteWrite(plans)
		p.pause(p.MinGap)
	})
}

func hasChanges(plans []publish.ZonePlan) bool {
	return slices.ContainsFunc(plans, func(z publish.ZonePlan) bool { return len(z.Changes) > 0 })
}

func (p *publisher) noteWrite(plans []publish.ZonePlan) {
	for _, z := range plans {
		for _, c := range z.Changes {
			p.written[c.Key().Name] = true
		}
	}
	p.writes++
}

// backOff pauses after a write that failed. It takes the shortest pause of a node, with which the later ones grow fastest.
func (p *publisher) backOff() {
	r := p.run
	first, last, random := publish.DefaultMinBackoff, publish.DefaultMaxBackoff, 0.5
	if r.o.Refuses != nil && r.o.Refuses(p.Name) { // somebody has to correct that, so a node asks rarely
		first, last, random = last, max(last, p.ReadEvery), 0.1
	}
	p.backoff = min(max(2*p.backoff, first), last)
	part := time.Duration(random * float64(p.backoff))
	p.longest = p.backoff + part
	p.pause(p.backoff - part)
}

// retryIfAccepted plans the next write if the DNS works again. How much of the pause is left at that moment is a matter of chance.
func (p *publisher) retryIfAccepted() {
	p.readAloneSoon()
	if p.longest > 0 && p.run.o.Accepts(p.Name, p.run.Leader()) {
		p.pause(p.run.upTo(p.longest))
		p.longest = 0
	}
}

// endBackoff is for a new leader, which knows nothing of the failures of the former one.
func (p *publisher) endBackoff() {
	if p.backoff > 0 {
		p.backoff, p.longest = 0, 0
		p.pause(0)
	}
}

func (p *publisher) plan() []publish.ZonePlan {
	r := p.run
	p.planned, p.planner.Unsettled = r.state, slices.ContainsFunc(p.pair(), func(v *vantage) bool { return v.answered().DecidesAlone() })
	plans, again := p.planner.Plan(r.state, func(n rota.Name) []netip.Addr {
		open := r.term.confirmations.Unconfirmed(r.state, n)
		if len(open) > 0 { // the next report may confirm them without a change of the state
			p.planned = nil
		}
		return open
	}, r.Now())
	p.noteHeld(plans)
	if !again.IsZero() && !again.Equal(p.release) {
		p.release = again
		r.after(again.Sub(r.Now()), p.planAgain)
	}
	return plans
}

func (p *publisher) noteHeld(plans []publish.ZonePlan) {
	p.held = nil
	for _, z := range plans {
		p.held = append(p.held, z.Held...)
	}
	if p.lastHeld == nil {
		p.lastHeld = map[rota.Name]time.Time{}
	}
	for _, h := range p.held {
		if h.Forceable {
			p.lastHeld[h.Change.Key().Name] = p.run.Now()
		}
	}
}

func (p *publisher) pause(d time.Duration) {
	p.busy = true
	p.pauses++
	this := p.pauses
	p.run.after(d, func() {
		if p.pauses == this {
			p.busy, p.longest = false, 0
			p.planAgain()
		}
	})
}

func (p *publisher) planAgain() {
	p.planned = nil
	p.round()
}

// publisher returns a publisher, or nil.
func (r *Run) publisher(name string) *publisher {
	if i := slices.IndexFunc(r.publishers, func(p *publisher) bool { return p.Name == name }); i >= 0 {
		return r.publishers[i]
	}
	return nil
}

// Published returns an RRset as the DNS of a publisher has it now.
func (r *Run) Published(publisher string, k rota.Key) rota.RRset {
	p := r.publisher(publisher)
	set := p.planner.RRset(k)
	set.TTL = max(set.TTL, p.MinTTL, p.ZoneMinTTLs[p.ZoneOf(k.Name)])
	return set
}

// Writes returns how often the DNS of a publisher has changed.
func (r *Run) Writes(publisher string) int { return r.publisher(publisher).writes }

// Held returns what the last plan of a publisher has held back.
func (r *Run) Held(publisher string) []rota.HeldChange {
	if p := r.publisher(publisher); p != nil {
		return p.held
	}
	return nil
}
