package leader

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// maxFollowingSubjects keeps Event.Following at a few megabytes.
const maxFollowingSubjects = 10_000

// Proposal returns the first order as an event for the leader, and false if there is none. Later orders for the same services are its Event.Following.
// The order ends when the committed state has it, or with Forget. A hold waits for the end of a freeze. Orders wait until the node has received an
// earlier one that is committed.
func (l *Local) Proposal(committed *state.State, now time.Time) (state.Event, bool) {
	ready := without(l.orders, func(e state.Event) bool { return e.Kind == state.EventHold && committed.Frozen() != nil })
	if i := slices.IndexFunc(ready, func(e state.Event) bool { return isAhead(committed, e) }); i >= 0 {
		ready = ready[:i]
	}
	if len(ready) == 0 {
		return state.Event{}, false
	}
	e := asProposed(committed, ready[0], now)
	if committed.AppliedAsFollowing(e.ID) {
		return e, true
	}
	s, last, subjects := committed, e, 0
	for _, x := range relatedOrders(committed.Catalog(), ready)[1:] {
		if subjects += len(x.Subjects()); subjects > maxFollowingSubjects || len(e.Following) == state.MaxFollowing {
			break
		}
		s, _ = s.ApplyLocally(last) // the leader will refuse it too
		last = asProposed(s, x, now)
		e.Following = append(e.Following, last)
	}
	return e, true
}

func asProposed(s *state.State, e state.Event, now time.Time) state.Event {
	e.Index = 0
	e.Overrides = without(e.Overrides, func(o rota.Override) bool { return !o.ActiveAt(now) })
	return adaptOrder(s, e, now)
}

// relatedOrders returns the first order and those that share a service with it, also by way of other orders. It keeps their sequence.
func relatedOrders(c *state.Catalog, orders []state.Event) (out []state.Event) {
	byService := map[rota.Name][]int{}
	for i := range orders {
		for _, id := range orders[i].Subjects() {
			byService[id.Service] = append(byService[id.Service], i)
		}
	}
	related := make([]bool, len(orders))
	for queue := []int{0}; len(queue) > 0; queue = queue[1:] {
		if related[queue[0]] {
			continue
		}
		related[queue[0]] = true
		for _, id := range orders[queue[0]].Subjects() {
			for _, n := range c.NamesOf(id.Service) {
				queue = append(queue, byService[n]...)
				delete(byService, n)
			}
		}
	}
	for i, e := range orders {
		if related[i] {
			out = append(out, e)
		}
	}
	return out
}

// Outdated is State.Outdated for a proposal that was committed, without the subjects of the same author's later orders on this node. Those have taken effect with it, as the author wanted.
func (l *Local) Outdated(committed *state.State, e state.Event) []string {
	own := map[string]bool{}
	for _, x := range l.orders {
		if x.ID == e.ID || !committed.AppliedAsFollowing(x.ID) || !shareAuthor(x, e) {
			continue
		}
		for _, id := range x.Subjects() {
			for _, id.Service = range committed.Catalog().NamesOf(id.Service) {
				if id.Address.IsValid() {
					own[id.String()] = true
				} else {
					own[id.Service.Short()] = true
				}
			}
		}
	}
	return without(committed.Outdated(e), func(subject string) bool { return own[subject] })
}
