package agent

import (
	"testing"
	"time"
)

func TestAgentNoticesLostContact(t *testing.T) {
	a, b := newNode("n1", one), newNode("n2", one)
	withAgent(t, []*node{a, b}, func(t *testing.T, p *prober) {
		after := func(what string, n *node, stuck, lost bool, returns int64) {
			n.change(func(n *node) { n.stuck = stuck })
			if wait(30 * time.Second); p.lost.Load() != lost || p.returns.Load() != returns {
				t.Errorf("%s: lost is %v after %d returns", what, p.lost.Load(), p.returns.Load())
			}
		}
		after("one node is dead", a, true, false, 0)
		after("both are silent", b, true, true, 0)
		after("one answers again", a, false, false, 1)
	})
}

func TestFaultThatEndsDuringAReport(t *testing.T) {
	p, now := newProber(), time.Now()
	c := contactWatch{prober: p}
	for range 3 { // only the first may have met a fault
		c.sending(now)
		c.accepted(now, now.Add(4*time.Second))
	}
	if n := p.returns.Load(); n != 1 {
		t.Errorf("the contact has returned %d times", n)
	}
}
