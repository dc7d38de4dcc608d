package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// How nodes compare their clocks.
const (
	clockInterval        = 4 * time.Second // between two comparisons
	firstClockInterval   = time.Second     // between the first comparisons, of which there are:
	firstClockRounds     = 10
	clockTimeout         = 3 * time.Second  // of one request
	clockReadingLifetime = 25 * time.Second // two requests in a row may be lost

	// maxClockOffset limits the difference to another clock, so that sums and differences fit a Duration whatever a
	// node answers.
	maxClockOffset = 50 * 365 * 24 * time.Hour

	// clockTolerance is the difference above which a clock counts as wrong. It is much less than the times that depend
	// on clocks: TTLs, leases, and the 300 s of TSIG (RFC 8945 §5.2.3).
	clockTolerance = 5 * time.Second
	// leaderClockTolerance is the difference to the clocks of a majority above which a node should not lead, because
	// events get the leader's time.
	leaderClockTolerance = time.Minute

	// After maxLeaderless without a leader, a node stands for election even if its clock is wrong or its disk is full:
	// any leader is better than none.
	maxLeaderless = 10 * time.Second
)

// NodeClock compares the clock of a node with those of others.
type NodeClock struct {
	ID   string
	Name string
	Self bool

	Ahead       time.Duration // of this node's clock; 0 for this node
	Uncertainty time.Duration // Ahead may be wrong by this much

	// Offset is how far the clock is ahead of the clocks of a majority of voters. If no majority agrees, it is how far
	// it is ahead of this node's clock.
	Offset time.Duration
	Wrong  bool // Offset is above the tolerance
	FarOff bool // too far from the majority to lead
}

// clockComparison is the result of a comparison. It is immutable.
type clockComparison struct {
	clocks []NodeClock // the known ones, in the order of Members
	agreed bool        // a majority of all voters agrees on the time
}

// find returns the clock of a node, or the zero value.
func (c *clockComparison) find(id string) NodeClock {
	if c != nil {
		for _, x := range c.clocks {
			if x.ID == id {
				return x
			}
		}
	}
	return NodeClock{}
}

// clockReading is a node's answer about its clock.
type clockReading struct {
	ahead, uncertainty time.Duration
	at                 time.Time
}

// clocks compares the clock of this node with those of the other members. Only compareClocks writes its fields.
type clocks struct {
	*local
	comparison atomic.Pointer[clockComparison] // nil before the first one
	logged     string                          // which clocks were wrong at the last report
}

// Clocks returns the last comparison of the nodes' clocks; nil without Network.Clock.
func (n *Node) Clocks() []NodeClock {
	if c := n.clocks.comparison.Load(); c != nil {
		return c.clocks
	}
	return nil
}

// Clock returns the time of this node. Other nodes read it with Network.Clock.
func (n *Node) Clock() time.Time { return n.clock() }

// check returns an error if a node should not lead because its clock is far from those of a majority.
func (c *clocks) check(id string) error {
	if x := c.comparison.Load().find(id); x.FarOff {
		return fmt.Errorf("its clock is %s those of most nodes: correct it first", describeOffset(x.Offset))
	}
	return nil
}

// describeOffset returns a text such as "3s behind".
func describeOffset(d time.Duration) string {
	if d < 0 {
		return fmt.Sprintf("%v behind", -d.Round(time.Second))
	}
	return fmt.Sprintf("%v ahead of", d.Round(time.Second))
}

// compareClocks compares the nodes' clocks until ctx ends. It logs differences, and transfers the leadership when this
// node's clock is far from those of a majority.
func (n *Node) compareClocks(ctx context.Context) {
	known := map[string]clockReading{}
	for i := 0; ; i++ {
		_, changed := n.role.leadership.load()
		members := n.Members()
		n.clocks.read(ctx, members, known)
		n.clocks.comparison.Store(evaluateClocks(members, known, n.clocks.comparison.Load()))
		leading, _ := n.role.leadership.load()
		n.clocks.report(leading != nil)
		n.transfers.forClock(ctx)
		n.role.raiseFormat(ctx)
		n.reportOlderNodes(members)
		wait := clockInterval
		if i < firstClockRounds {
			wait = firstClockInterval
		}
		select {
		case <-changed:
		case <-time.After(wait):
		case <-ctx.Done():
			return
		}
	}
}

// read asks all other members at the same time, and removes old readings and those of removed members.
func (c *clocks) read(ctx context.Context, members []Member, readings map[string]clockReading) {
	ctx, cancel := context.WithTimeout(ctx, clockTimeout)
	defer cancel()
	answers := make([]clockReading, len(members))
	var requests sync.WaitGroup
	for i, m := range members {
		if m.Self {
			continue
		}
		requests.Go(func() {
			begun := c.clock()
			at, err := c.net.Clock(ctx, m)
			ended := c.clock()
			uncertainty := ended.Sub(begun) / 2
			if err == nil && uncertainty <= clockTimeout {
				ahead := at.Round(0).Sub(begun.Round(0).Add(uncertainty))
				answers[i] = clockReading{min(max(ahead, -maxClockOffset), maxClockOffset), uncertainty, time.Now()}
			}
		})
	}
	requests.Wait()
	previous := maps.Clone(readings)
	clear(readings)
	for i, m := range members {
		r := answers[i]
		if r.at.IsZero() {
			r = previous[m.ID]
		}
		if !m.Self && !r.at.IsZero() && time.Since(r.at) <= clockReadingLifetime {
			readings[m.ID] = r
		}
	}
}

// evaluateClocks compares all readings with the time on which a majority of voters agrees. A clock that was wrong
// counts as wrong until its difference is half the limit, so that the result does not change all the time.
func evaluateClocks(members []Member, readings map[string]clockReading, last *clockComparison) *clockComparison {
	var votes []clockReading
	voters := 0
	for _, m := range members {
		if m.Voter {
			voters++
			if r, ok := readings[m.ID]; ok || m.Self {
				votes = append(votes, r)
			}
		}
	}
	at, agreed := majorityClock(votes, voters/2+1)
	out := &clockComparison{agreed: agreed}
	for _, m := range members {
		r, ok := readings[m.ID]
		if !ok && !m.Self {
			continue
		}
		x := NodeClock{ID: m.ID, Name: m.Label(), Self: m.Self, Ahead: r.ahead, Uncertainty: r.uncertainty, Offset: r.ahead - at.ahead}
		was := last.find(m.ID)
		beyond := func(bound time.Duration, before bool) bool {
			if before {
				bound /= 2
			}
			return x.Offset.Abs()-x.Uncertainty-at.uncertainty > bound
		}
		x.Wrong = beyond(clockTolerance, was.Wrong)
		x.FarOff = agreed && beyond(leaderClockTolerance, was.FarOff)
		out.clocks = append(out.clocks, x)
	}
	return out
}

// MajorityTime returns the time on which a majority of voters agrees, as an offset to the clock from which ahead was
// measured; false when no majority agrees.
func MajorityTime(ahead []time.Duration, voters int) (time.Duration, bool) {
	votes := make([]clockReading, len(ahead))
	for i, d := range ahead {
		votes[i].ahead = min(max(d, -maxClockOffset), maxClockOffset)
	}
	at, ok := majorityClock(votes, voters/2+1)
	return at.ahead, ok
}

// majorityClock returns the middle of the closest group of clocks that has the needed size.
func majorityClock(votes []clockReading, need int) (at clockReading, ok bool) {
	slices.SortFunc(votes, func(a, b clockReading) int { return cmp.Compare(a.ahead, b.ahead) })
	least := time.Duration(0)
	for i := 0; i+need <= len(votes); i++ {
		together := votes[i : i+need]
		first, last := together[0], together[need-1]
		width := last.ahead - first.ahead
		if width-first.uncertainty-last.uncertainty > clockTolerance || ok && width >= least {
			continue
		}
		at, ok, least = clockReading{ahead: first.ahead + width/2}, true, width
		for _, r := range together {
			at.uncertainty = max(at.uncertainty, r.uncertainty)
		}
	}
	return at, ok
}

// report logs wrong clocks when that changes. A follower logs only its own, the leader all.
func (c *clocks) report(leading bool) {
	last := c.comparison.Load()
	var who, what []string
	for _, x := range last.clocks {
		if !x.Wrong || !x.Self && !leading {
			continue
		}
		whose := "that of " + x.Name
		if x.Self {
			whose = "this node's"
		}
		text := fmt.Sprintf("%s is %s ", whose, describeOffset(x.Offset))
		switch {
		case !last.agreed:
			text += "this node's, and no majority agrees on the time: correct the wrong clock with NTP"
		case x.FarOff:
			text += "those of most nodes, so it does not lead while others can: correct it with NTP, and restart rota there"
		default:
			text += "those of most nodes: correct it with NTP"
		}
		who, what = append(who, fmt.Sprint(x.ID, x.FarOff, last.agreed)), append(what, text)
	}
	if key := strings.Join(who, " "); key != c.logged { // only when it changes: the exact difference is a little different each time
		c.logged = key
		if key == "" {
			c.trouble.clear(c.log, troubleClock)
		} else {
			c.trouble.set(c.log, troubleClock, errors.New(strings.Join(what, "; ")))
		}
	}
}
