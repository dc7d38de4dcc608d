package probe

import (
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// coarseOffset is an offset in tenths of a second, because an entry has only four bytes left. It lasts for 13 years.
type coarseOffset uint32

const coarseUnit = int64(100 * time.Millisecond)

func coarse(offset int64) coarseOffset { return coarseOffset(max(offset/coarseUnit, 1)) }

// FirstFailure returns the start of the probe with which the present failures of a target began. If the target's port
// accepts no connection, that is the first failed connection of any check there. The time is zero if the target does
// not fail, or was not up before.
func (p *Prober) FirstFailure(id rota.TargetID) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	i, ok := p.list.find(id)
	if !ok || p.list.entry(i) == nil {
		return time.Time{}
	}
	return timeBase{p.base, time.Now()}.time(coarseUnit * int64(p.list.entry(i).firstFailure))
}

// noteFirstFailure follows a change of the streak by a probe that started at an offset.
func (e *entry) noteFirstFailure(was, is rota.Streak, started int64) {
	switch {
	case is.Failures == 0:
		e.firstFailure = 0
	case was.Failures == 0 && was.Status == rota.Up:
		e.firstFailure = coarse(started)
	}
}

// backdateFirstFailure lets the failures of a target begin with those of its port. Otherwise the names of one server
// would have different outages, depending on when their probes happened to run.
func (e *entry) backdateFirstFailure(port *closedPort) {
	e.firstFailure = min(e.firstFailure, coarse(int64(port.Began())))
}
