package leader

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota/state"
)

// A node that has followed a promotion alone tells the next leader. That leader begins with the answer from before the
// outage, and would otherwise keep an old primary that returns.

// followPromotions brings the promotions up to date after the node's answers have changed from those in before. It
// queues those that the leader needs now.
func (l *Local) followPromotions(before *state.State) {
	l.promotions = l.State().PromotionsSince(before, l.promotions)
	var due []state.Failover
	due, l.promotions = l.input.Committed.DuePromotions(l.promotions)

	for some := range slices.Chunk(due, state.MaxFailoversInEvent) {
		// This does not use enqueue, because a promotion replaces no hold or failback of its service.
		l.orders = append(l.orders, holdEvent(l.input.Report.Vantage, some, l.input.EventTime))
	}
}

// applyPromotions lets a new copy prefer the promoted endpoints. After a restart, there is no old copy that serves them.
func (l *Local) applyPromotions() {
	if len(l.promotions) == 0 {
		return
	}
	e := state.Event{Kind: state.EventHold, At: l.input.EventTime, Failovers: l.promotions}
	l.state, _ = l.state.ApplyLocally(e) // a local copy refuses no promotion
}
