package nodes

import (
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
)

// givenOrder is an order or an edit, as the person who gave it knows it. One that has failed may count, too.
type givenOrder struct {
	value          string // what it asks for
	node           *nodetest.Node
	sent, answered time.Time // answered is zero while the person waits

	accepted bool // it must count
	atOnce   bool // on its node, from the answer on
	queued   bool // only its node has it at first
}

// mayFollow reports whether the order was not finished before a time.
func (o *givenOrder) mayFollow(t time.Time) bool { return o.answered.IsZero() || !o.answered.Before(t) }

// orderSubject has the orders that replace each other, such as the drains of one endpoint and their ends.
type orderSubject struct {
	orders []*givenOrder          // oldest first; the first one stands for the time before the faults
	shown  map[*nodetest.Node]int // the answers of a node have followed this one, or a later one
}

func newOrderSubject(value string) *orderSubject {
	return &orderSubject{[]*givenOrder{{value: value, answered: time.Now().Add(-time.Second)}}, map[*nodetest.Node]int{}}
}

func (s *orderSubject) last() *givenOrder { return s.orders[len(s.orders)-1] }

// whyWrong judges the value that a node's answer shows: it is not from before an order that the node must know, or has followed.
func (s *orderSubject) whyWrong(w *faultWorld, m *nodetest.Node, value string) string {
	known := s.shown[m]
	for i, o := range s.orders {
		if i > known && w.mustKnow(m, o) {
			known = i
		}
	}
	o := s.orders[known]
	i := slices.IndexFunc(s.orders, func(x *givenOrder) bool { return x.value == value && x.mayFollow(o.sent) })
	if i < 0 {
		return fmt.Sprintf("the order or edit of %s does not count: %s", o.sent.UTC().Format(time.TimeOnly), o.value)
	}
	// The holder of a Lease answers from its own log. What it cannot store was never committed.
	if w.c.Mode != nodetest.Lease || w.mustHaveLeader(m) {
		s.shown[m] = max(i, s.shown[m])
	}
	return ""
}

// mustKnow reports whether an order has had the time and a way to reach a node.
func (w *faultWorld) mustKnow(m *nodetest.Node, o *givenOrder) bool {
	switch {
	case !o.accepted || w.frozen:
		return false
	case o.node == m && o.atOnce:
		return !within(time.Second, o.answered)
	case o.queued:
		return w.isOverdue(latest(o.answered, w.machines[m].unled, w.machines[o.node].unled, w.machines[o.node].hindered).Add(maxContact))
	}
	return w.isOverdue(latest(o.answered, w.machines[m].unled))
}
