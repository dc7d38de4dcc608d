package agent

import (
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// slowReport is a time that a report needs only if its packets were lost more than once.
const slowReport = 2 * time.Second

// contactWatch tells a prober from the fate of reports whether the agent has contact. Only an accepted one proves that: a node that answers may be cut off
// together with the agent.
type contactWatch struct {
	prober  Prober
	waiting time.Time // when the first report was sent that is not accepted; zero: the last one was
	slow    bool      // the last accepted report was
}

// sending is called before a report is made.
func (c *contactWatch) sending(now time.Time) {
	if c.waiting.IsZero() {
		c.waiting = now
	}
	if now.Sub(c.waiting) > rota.MaxUnanswered {
		c.prober.SetContact(rota.Contact{Lost: true, Last: c.waiting})
	}
}

// accepted is called when a leader has the report. A fault may have ended while it was on its way; but if each report is slow, it is the line.
func (c *contactWatch) accepted(sent, now time.Time) {
	slow := now.Sub(sent) > slowReport
	if slow && !c.slow {
		c.prober.SetContact(rota.Contact{Lost: true, Last: c.waiting})
	}
	c.prober.SetContact(rota.Contact{Last: now})
	c.waiting, c.slow = time.Time{}, slow
}
