package scenario

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Answered returns the state from which the name server of a node answers, or nil if the node is stopped.
func (r *Run) Answered(node string) *state.State {
	if v := r.vantage(node); v.process != nil {
		return v.answered()
	}
	return nil
}

func (v *vantage) answered() *state.State {
	if v.process == nil {
		return v.state
	}
	return cmp.Or(v.local.State(), v.state)
}

// SetDiskFull fills the disk of a node, or makes room on it. The node notices a full disk at the next event.
func (r *Run) SetDiskFull(node string, full bool) {
	if r.vantage(node).diskFull = full; !full {
		r.checkLeader()
	}
}

// followLeader takes the newest state if it can, and otherwise notes since when it cannot.
func (v *vantage) followLeader() {
	switch r := v.run; {
	case v.process == nil:
	case v.reachesLeader(): // with a full disk, in memory
		if !v.stalledSince.IsZero() {
			r.noteAnswers(v.state, r.state)
		}
		v.state, v.stalledSince = r.state, time.Time{}
		v.decideLocally()
	case v.stalledSince.IsZero():
		v.stalledSince = r.Now()
		v.decideLocally()
	}
}

// decideLocally does what a node does after a change of its report, its state or its leader.
func (v *vantage) decideLocally() {
	if v.Agent || v.process == nil || v.stalledSince.IsZero() && v.local.State() == nil {
		return
	}
	r, before := v.run, v.answered()
	in := leader.LocalInput{Committed: v.state, Report: v.ownReport(), StalledSince: v.stalledSince, Now: r.Now(), EventTime: r.Now()}
	if v.stalledSince.IsZero() && r.term != nil {
		confirmed := leader.NewBallot(r.state, r.reportsAtLeader(), r.Now()).Confirmed()
		in.Confirmed = !slices.ContainsFunc(v.local.Differing(), func(id rota.TargetID) bool { return !confirmed(id) })
	}
	wake := v.local.Next(in)
	if _, waits := v.local.Proposal(v.state, r.Now()); waits && v.stalledSince.IsZero() {
		v.after(time.Second, v.propose)
	}
	v.followCopy()
	if after := v.answered(); after != before {
		if r.noteAnswers(before, after); !v.diskFull {
			v.stored = v.local.Decisions()
		}
	}
	if s := v.local.State(); s != nil && !v.stalledSince.IsZero() && s.Deadline().IsZero() {
		return // only a new report can change something, so the run may become quiet
	}
	if !wake.IsZero() && (!v.localWake.After(r.Now()) || wake.Before(v.localWake)) {
		v.localWake = wake
		v.after(wake.Sub(r.Now()), v.decideLocally)
	}
}

// propose gives the leader a hold that the node has made alone.
func (v *vantage) propose() {
	r := v.run
	e, waits := v.local.Proposal(v.state, r.Now())
	if !waits || !v.stalledSince.IsZero() || errors.Is(r.apply(e), ErrNoLeader) {
		return
	}
	v.local.Forget(e.ID)
	if v.decideLocally(); r.term != nil {
		r.lead()
	}
}

// noteAnswers remembers for Outage.Next that one node has changed its answers without an event.
func (r *Run) noteAnswers(before, after *state.State) {
	for n := range state.ChangedServices(before, after) {
		if r.changedAtNodes == nil {
			r.changedAtNodes = map[rota.Name]bool{}
		}
		r.changedAtNodes[n] = true
	}
}
