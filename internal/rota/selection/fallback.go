package selection

import (
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// The fallback is a CNAME. No other record can exist beside a CNAME (RFC 1034 §3.6.2), so the fallback always replaces
// both address families.

// prepareFallback tells the families whether the fallback may answer. Normally the fallback is allowed only if neither
// family prevents it. If one family is dead while the other works, a service with FamiliesTogether may use the fallback
// anyway. For any other service, prepareFallback empties the dead family instead.
func (c *chooser) prepareFallback() {
	if c.service.Safety.OnAllDown != rota.OnAllDownFallback {
		return
	}
	allowed := !c.v4.preventsFallback() && !c.v6.preventsFallback()
	if c.hasLostOneFamily() {
		if c.service.Policy.Families == rota.FamiliesTogether {
			allowed = true // This service needs both families.
		} else {
			c.emptyDeadFamily()
		}
	}
	c.v4.joint.fallbackAllowed, c.v6.joint.fallbackAllowed = allowed, allowed
}

// preventsFallback reports whether an endpoint of the family works, or the family still waits for its first verdict.
func (f *family) preventsFallback() bool {
	if !f.count.anyUpOrDown() {
		return f.count.unknown > 0
	}
	return f.count.up > 0 || len(f.facts.replaced) > 0
}

// hasLostOneFamily reports whether one family is dead while the other family works.
func (c *chooser) hasLostOneFamily() bool {
	lostIPv4 := c.v4.isDead() && c.v6.count.up > 0
	lostIPv6 := c.v6.isDead() && c.v4.count.up > 0
	return lostIPv4 || lostIPv6
}

// emptyDeadFamily takes the dead family out of the answer, so that clients use the other family. It waits for the end of
// a warm-up, during which the other family may also answer with dead addresses.
func (c *chooser) emptyDeadFamily() {
	if c.v4.awaitFirstVerdicts() || c.v6.awaitFirstVerdicts() {
		return
	}
	c.v4.joint.emptied = c.v4.isDead()
	c.v6.joint.emptied = c.v6.isDead()
}

// applyFallback removes the addresses of both families if either family has chosen the fallback.
func (c *chooser) applyFallback() {
	if !c.next.Fallback() {
		c.next.LastFallback = c.prev.LastFallback
		return
	}
	c.next.LastFallback = c.service.Safety.Fallback
	c.next.V4.replaceByFallback(&c.prev.V4, c.Now)
	c.next.V6.replaceByFallback(&c.prev.V6, c.Now)
}

// replaceByFallback drops the addresses of a family, unless it has no endpoints or has chosen the fallback itself.
func (p *FamilyPick) replaceByFallback(prev *FamilyPick, now time.Time) {
	if p.Mode == ModeAbsent || p.Mode == ModeWithdrawn || p.Mode == ModeFallback {
		return
	}
	p.setMode(ModeFallback, prev, now)
	for i := range p.Candidates {
		if m := &p.Candidates[i]; m.Serves() {
			m.drop(StepPanic, CauseFallback)
		}
	}
}
