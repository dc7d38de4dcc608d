package node

import (
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/status"
)

// electionWatch makes one problem of elections that follow each other. A disk that is nearly full takes the small entries of each new leader, and no
// verdicts. So each election would interrupt the problem, before it has lasted long enough for a message.
type electionWatch struct {
	mu          sync.Mutex // guards the fields below
	term        uint64
	first, last time.Time // of these elections
	unwritten   bool      // the log of this node has failed between them
}

// stalledSince returns since when no leader lasts because of the disks, or zero.
func (w *electionWatch) stalledSince(now time.Time, s cluster.Status) time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now.Sub(w.last) > 2*electedWithin {
		w.first, w.unwritten = now, false
	}
	if s.Term != w.term {
		w.term, w.last = s.Term, now
	}
	if w.unwritten = w.unwritten || s.Unwritten; !w.unwritten || w.last.Sub(w.first) < electedWithin {
		return time.Time{}
	}
	return w.first
}

// withStall returns the problems with this one in place of those that the steps of each election cause. One with the same id says more, and stays.
func withStall(all []notify.Notice, f *status.Finding) []notify.Notice {
	stall := notify.Notice{Finding: f}
	if i := slices.IndexFunc(all, func(p notify.Notice) bool { return slices.Equal(p.IDs(), stall.IDs()) }); i >= 0 {
		stall = all[i]
	}
	return slices.Insert(slices.DeleteFunc(all, func(p notify.Notice) bool { return p.StopsVerdicts() }), 0, stall)
}
