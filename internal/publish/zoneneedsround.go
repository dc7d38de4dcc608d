package publish

import (
	"errors"
	"time"

	"github.com/rota-dns/rota/internal/provider"
)

// updateUnwritten plans again after a round and stores the changes that are left. It returns true if a safety limit
// now allows more changes than before the round, because removed records have come back.
func (z *zone) updateUnwritten(d desire, reasons []*provider.Reason) bool {
	if len(reasons) == 0 || d.instructions.release != nil || !z.dns.knows(d.keysToRead()) {
		return false
	}
	held := ZonePlan{Held: z.status.Held}
	z.unwritten = z.plan(d, z.dns.have)
	z.updateHeldReasons(z.unwritten)
	return !held.same(ZonePlan{Held: z.unwritten.Held})
}

// needsRound reports whether the new desire d needs a round now. It does if its plan differs from the changes that
// the last round left. A newer state alone is no reason. If it returns false, the records that were read last already
// match d.
func (z *zone) needsRound(d desire) bool {
	if z.planChanged(d) {
		return true
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	if len(z.status.Reasons) == 0 && !z.status.LastSuccess.IsZero() {
		z.status.LastRight = time.Now()
	}
	return false
}

func (z *zone) planChanged(d desire) bool {
	same := d.sameWants(z.lastTried)
	z.lastTried.unsettled = z.lastTried.unsettled || d.unsettled
	switch {
	case d.instructions.index > z.lastTried.instructions.index:
		return true
	case d.instructions.release != nil || z.lastTried.instructions.release != nil:
		return d.instructions.release == nil || z.lastTried.instructions.release == nil
	case z.wasStopped && z.writeStop() == nil, z.alone == nil && z.permit != z.o.Pair.permit():
		return len(d.wants) > 0
	case z.lastTried.unsettled && !d.unsettled: // the other node may have written since the last read
		return true
	case same && len(z.unwritten.Held) == 0 && z.alone == nil:
		return false
	case len(d.wants) == 0 || !z.dns.knows(d.keysToRead()):
		return !same
	}
	p := z.plan(d, z.dns.have)
	if !p.same(z.unwritten) {
		return true
	}
	z.unwritten = p
	z.lastTried.wants, z.lastTried.unconfirmed = d.wants, d.unconfirmed
	z.updateRecords(nil, d.keys(), z.dns.have.Sets)
	z.updateHeldReasons(p)
	z.mu.Lock()
	defer z.mu.Unlock()
	z.status.RRsets = len(d.wants)
	if len(z.status.Reasons) == 0 {
		z.lastDone = desire{wants: d.wants}
	}
	return false
}

// errNewerDesire means that a round stopped before it had written all changes, because there is a newer desire.
var errNewerDesire = errors.New("something else is wanted now")

// freshEvery is how long a round writes before it checks for a newer desire. Some APIs need an hour for a thousand
// changes.
const freshEvery = 30 * time.Second

// hasNewerDesire reports whether other records than those of d are wanted now.
func (z *zone) hasNewerDesire(d desire) bool {
	now := z.newestDesire()
	return now.state != d.state && (now.instructions.index != d.instructions.index || !now.sameWants(d))
}
