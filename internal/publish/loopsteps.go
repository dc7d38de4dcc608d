package publish

import (
	"slices"
	"strings"
	"sync/atomic"
)

// loopSteps says whether a loop works itself or waits for something else. Only the loop changes it.
type loopSteps struct{ n atomic.Uint64 } // odd while it works

func (s *loopSteps) works() { s.n.Store(s.n.Load()/2*2 + 3) }

func (s *loopSteps) waits() { s.n.Store(s.n.Load()/2*2 + 2) }

// Loop is the present step of a loop. Steps is odd while the loop works itself and waits for no name server, disk or other node. So the loop is stuck if
// Steps stays odd and the same.
type Loop struct {
	Name  string
	Steps uint64
}

// Loops returns the steps of the publisher's loop and of those of its zones. It takes no lock, which a stuck loop could hold.
func (p *Publisher) Loops() []Loop {
	out := []Loop{{"publisher " + p.o.Name, p.steps.n.Load()}}
	if zones := p.loops.Load(); zones != nil {
		for _, z := range *zones {
			out = append(out, Loop{strings.TrimSuffix("publisher "+p.o.Name+" "+z.name.Short(), " "), z.steps.n.Load()})
		}
	}
	return out
}

// addLoops adds zones whose loops start now.
func (p *Publisher) addLoops(zones []*zone) {
	if len(zones) == 0 {
		return
	}
	var all []*zone
	if before := p.loops.Load(); before != nil {
		all = *before
	}
	all = slices.Concat(all, zones)
	p.loops.Store(&all)
}
