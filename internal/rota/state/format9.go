package state

import (
	"time"

	"github.com/rota-dns/rota/internal/util/immutable"
)

// needsFormat9 reports whether nodes before format 9 would ignore a part of the event.
func (e *Event) needsFormat9() bool {
	return e.Kind == EventHold || !e.Given.IsZero() || len(e.Failovers) > 0 || e.Backup != nil && len(e.Backup.LastOrders) > 0 ||
		e.Kind == EventSerial || e.Serial != nil
}

// forgetFormat9 removes from the state what older nodes do not know. It decides no service again, because they do not either.
func (t *transaction) forgetFormat9() {
	t.state.lastOrders = immutable.Map[Subject, time.Time]{}
}
