package scenario

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota/leader"
)

// aloneWriter is a publisher on a node that writes without a leader.
type aloneWriter struct {
	publish.AlonePlanner
	due time.Time // of the next round that is planned
}

func (v *vantage) aloneWriter(publisher string) *aloneWriter {
	if v.alone == nil {
		v.alone = map[string]*aloneWriter{}
	}
	if v.alone[publisher] == nil {
		v.alone[publisher] = &aloneWriter{}
	}
	return v.alone[publisher]
}

// pair returns the two voters that write without a leader, or nil.
func (p *publisher) pair() []*vantage {
	if !p.WritesAlone || p.DryRun {
		return nil
	}
	if voters := slices.DeleteFunc(slices.Clone(p.run.vantages), func(v *vantage) bool { return !v.voter }); len(voters) == 2 {
		return voters
	}
	return nil
}

// WritesAlone reports whether nodes write to the DNS of a publisher while they have no leader.
func (r *Run) WritesAlone(publisher string) bool {
	p := r.publisher(publisher)
	return p != nil && p.pair() != nil
}

func (v *vantage) isAlone() bool { return v.answered().DecidesAlone() && !v.stalledSince.IsZero() }

// followCopy lets publishers act after the local copy of a node may have changed or ended.
func (v *vantage) followCopy() {
	for _, p := range v.run.publishers {
		switch {
		case !slices.Contains(p.pair(), v):
		case v.isAlone():
			p.writeAloneIn(v, max(v.stalledSince.Add(leader.LocalAfter).Sub(v.run.Now()), 0)+p.WriteTime)
		default:
			if v.alone = nil; p.planner.Unsettled && !v.answered().DecidesAlone() {
				v.run.after(0, p.planAgain)
			}
		}
	}
}

func (p *publisher) aloneReadEvery() time.Duration {
	return publish.AloneReadEvery(p.AloneReadGap, p.ReadEvery, max(len(p.Zones), 1))
}

// readAloneSoon plans the next read of both nodes. Those that would find nothing new are left out.
func (p *publisher) readAloneSoon() {
	for _, v := range p.pair() {
		if v.isAlone() {
			p.writeAloneIn(v, p.run.upTo(p.aloneReadEvery())+p.WriteTime)
		}
	}
}

// writeAloneIn plans a round of a node, unless an earlier one is planned.
func (p *publisher) writeAloneIn(v *vantage, d time.Duration) {
	r, w := p.run, v.aloneWriter(p.Name)
	due := r.Now().Add(d)
	if w.due.After(r.Now()) && !due.Before(w.due) {
		return
	}
	w.due = due
	v.after(d, func() {
		if v.alone[p.Name] != w || !v.isAlone() || v.state.Frozen() != nil || r.o.Accepts != nil && !r.o.Accepts(p.Name, v.Name) || !w.due.Equal(due) {
			return
		}
		plans, again := p.planner.WriteAlone(&w.AlonePlanner, publish.Findings{State: v.answered(), Report: v.ownReport()}, p.aloneReadEvery(), r.Now())
		if p.noteHeld(plans); hasChanges(plans) {
			p.noteWrite(plans)
			p.readAloneSoon()
		}
		if !again.IsZero() {
			p.writeAloneIn(v, again.Sub(r.Now())+p.WriteTime)
		}
	})
}
