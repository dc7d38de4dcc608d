package incident

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// This file tells planned work from failures.

// pastLook is the state of the previous look. The state does not remember an override that has ended.
type pastLook struct {
	state *state.State // nil: there was no look
	at    time.Time
}

// hadOrderFor reports whether an endpoint was drained or in maintenance. A forced verdict announces no planned work.
func (l pastLook) hadOrderFor(id rota.EndpointID) bool {
	if l.state == nil {
		return false
	}
	o := l.state.Override(id)
	return l.state.IsActive(o, l.at) && o.Action.IsAbsence()
}

// release is a look at which orders have ended while their endpoints were down.
type release struct {
	before pastLook
	at     time.Time
}

// maxReleases limits how many former states a journal keeps alive.
const maxReleases = 50

// excuseTimeUnderOrder lets the fault of an endpoint begin when its drain or maintenance has ended. The probes also need
// some time to see that a restarted server is back, so the fault counts only if it outlasts that time, or reaches clients.
func (m *moment) excuseTimeUnderOrder(f *status.Fault) {
	now := pastLook{m.view.State, m.view.Now}
	if !f.IsEndpoint() || f.Since.IsZero() || now.hadOrderFor(f.Endpoint) {
		return
	}
	newest := release{m.previous, now.at}
	if m.previous.hadOrderFor(f.Endpoint) && !slices.Contains(m.releases, newest) {
		m.releases = append(m.releases, newest)
	}
	for _, r := range slices.Backward(m.releases) {
		if r.at.After(f.Since) && r.before.hadOrderFor(f.Endpoint) {
			f.Since, f.Patience = r.at, settling
			return
		}
	}
}

// endLook remembers the state of a look, and forgets the releases whose faults have long had their entries.
func (j *Journal) endLook(v *status.View) {
	j.previous = pastLook{v.State, v.Now}
	j.releases = slices.DeleteFunc(j.releases, func(r release) bool { return v.Now.Sub(r.at) > returnsWithin })
	j.releases = slices.Delete(j.releases, 0, max(0, len(j.releases)-maxReleases))
}

// notePlannedFailback marks the rows of a failback that was requested before the standby's verdict was down. A strict
// failback has to wait for that verdict, so the name is down for a moment although nothing has failed.
func (e *entry) notePlannedFailback(x *state.Event) {
	marked := map[*result]*result{}
	for _, name := range x.Failback {
		r := e.Rows.of(name.Short())
		if r == nil || len(r.failed) == 0 {
			continue
		}
		down := r.Episode.Down
		if waitedForVerdict := x.Requested.Before(down) && !x.At.Before(down); !waitedForVerdict {
			continue
		}
		if marked[r.result] == nil {
			marked[r.result] = new(*r.result)
			marked[r.result].Episode.Failback = stamp(x.At)
		}
		r.result = marked[r.result]
	}
}

// forgetFailbackIfFailed takes back the mark of a planned failback if a server has failed after it.
func (p *episode) forgetFailbackIfFailed(faults status.Faults) {
	isLater := func(f *status.Fault) bool { return f.IsEndpoint() && stamp(f.Since).After(p.Failback) }
	if !p.Failback.IsZero() && slices.ContainsFunc(faults, isLater) {
		p.Failback = time.Time{}
	}
}

// isPlanned reports whether a planned failback is all that has happened to a service.
func (r row) isPlanned() bool { return !r.Episode.Failback.IsZero() && r.Episode.Number == 1 }

// callPlanned replaces the title and the cause of a report if it is only about planned failbacks.
func (x *Incident) callPlanned(about rows) {
	if len(about) == 0 || slices.ContainsFunc(about, func(r row) bool { return !r.isPlanned() }) {
		return
	}
	subject := humanize.Count(len(about), "service")
	if len(about) == 1 {
		subject = about[0].name
	}
	x.Planned, x.Title = true, "Planned failback of "+subject
	x.Cause = "The standby stepped down for a failback, and rota waited until the checks had confirmed that."
}
