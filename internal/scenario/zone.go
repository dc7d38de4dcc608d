package scenario

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
)

// Zone is a zone in another DNS, with all names of one publisher.
type Zone struct {
	Publisher string
	Name      rota.Name
	Records   []rota.RRset  // at the start
	WriteTime time.Duration // from the plan until the DNS has its changes; the next plan is made only then
}

type zone struct {
	Zone
	run     *Run
	planner publish.Planner
	records map[rota.Key]rota.RRset
	held    []rota.HeldChange
	writes  int

	writing bool
	planned *rota.State // the last plan was for this state, and left nothing to do without a person; nil: plan again
}

func newZone(r *Run, z Zone) *zone {
	out := &zone{Zone: z, run: r, planner: publish.Planner{Publisher: z.Publisher, Zone: z.Name}, records: map[rota.Key]rota.RRset{}}
	for _, s := range z.Records {
		out.records[s.Key()] = s
	}
	return out
}

// changed plans and writes, if the leader may have something to write.
func (z *zone) changed() {
	r, t := z.run, z.run.term
	if t == nil || z.writing || z.planned == r.state {
		return
	}
	z.planned = r.state
	unconfirmed := func(n rota.Name) []netip.Addr {
		open := t.confirmations.Unconfirmed(r.state, n)
		if len(open) > 0 { // the next report may confirm them without a change of the state
			z.planned = nil
		}
		return open
	}
	plan, again := z.planner.Plan(r.state, slices.Collect(maps.Values(z.records)), unconfirmed, r.now)
	if z.held = plan.Held; !again.IsZero() {
		r.after(again.Sub(r.now), z.planAgain)
	}
	if len(plan.Changes) == 0 {
		return
	}
	z.writing = true
	r.after(z.WriteTime, func() {
		for _, c := range plan.Changes {
			if z.records[c.Key()] = c.New; len(c.New.Data) == 0 {
				delete(z.records, c.Key())
			}
			z.planner.Written(c, r.now)
		}
		z.writing = false
		z.writes++
		z.planAgain()
	})
}

func (z *zone) planAgain() {
	z.planned = nil
	z.changed()
}

func (r *Run) zone(publisher string) *zone {
	return r.zones[slices.IndexFunc(r.zones, func(z *zone) bool { return z.Publisher == publisher })]
}

// Published returns an RRset as the DNS of a publisher has it now.
func (r *Run) Published(publisher string, k rota.Key) rota.RRset { return r.zone(publisher).records[k] }

// Writes returns how often the zone of a publisher has changed.
func (r *Run) Writes(publisher string) int { return r.zone(publisher).writes }

// Held returns what the last plan of a publisher has held back.
func (r *Run) Held(publisher string) []rota.HeldChange { return r.zone(publisher).held }
