package notify

import (
	"cmp"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
)

// Notice is a problem as one receiver is to hear of it.
type Notice struct {
	*status.Finding
	Muted bool // the receiver is not told of it. But what it was told before is not over while this lasts
}

// rank compares the kinds that one Entry can have. The empty kind has the lowest.
func rank(kind problem.Kind) int {
	if kind == "" {
		return 0
	}
	return max(problem.TraitsOf(kind).Rank, 1)
}

const (
	maxEntries = 460 // and reserve more for each step of weight, so that many problems of one kind hide no worse one
	reserve    = 30
	maxName    = 300 // bytes
)

// Memory is what a receiver was told, and what is known about each problem since then. It is a value: the methods return the next one.
// Its JSON is stored, and older releases read it, too: they ignore keys that they do not know.
type Memory struct {
	Told    time.Time `json:"told,omitzero"`   // time of the last message
	Burst   int       `json:"burst,omitempty"` // messages that followed each other
	Entries []Entry   `json:"entries,omitempty"`
	Shared  bool      `json:"shared,omitempty"` // Topic.Shared when the open alerts were sent

	noEnds time.Time // until when no end is told
}

// Entry is a problem that a receiver was told, or that it may be told soon.
type Entry struct {
	ID          string        `json:"id"` // the same as long as it is the same problem
	Name        string        `json:"name"`
	Told        problem.Kind  `json:"kind,omitempty"`   // kind in the last message that the receiver took; empty: none, or its end
	Tried       problem.Kind  `json:"tried,omitempty"`  // kind in a later message, of the problem or of its end, which may have arrived or not
	Since       time.Time     `json:"since,omitzero"`   // when the problem began
	Times       int           `json:"times,omitempty"`  // how often the receiver was told that it began
	Now         problem.Kind  `json:"-"`                // present kind; empty: it is away
	Changed     time.Time     `json:"changed,omitzero"` // when Now became worse or better than Told, or the node took over
	Alerts      []Alert       `json:"alerts,omitempty"` // that the receiver may have, the newest last
	Waits       problem.Kind  `json:"waits,omitempty"`  // kind of an untold problem whose patience has begun at Changed; see restart.go
	Was         string        `json:"was,omitempty"`    // describes it once it is over; empty: its name and kind do
	lastResort  bool          // in its last failover, clients got a drained server and no standby
	held        bool          // the service has no verdicts, or the problem is muted, so Now is as it was before
	level       problem.Level // when it was last seen; empty: not by this node
	toldLevel   problem.Level // in the last message; if an older release has sent that, the first one that this node has seen
	urgent      bool          // like level
	toldUrgent  bool          // like toldLevel
	toldDrained bool          // lastResort, like toldLevel
	servers     string        // Finding.Servers during an outage; empty: there is no outage, or no server works
	toldServers string        // servers, like toldLevel
	ended       problem.Kind  // kind whose end this node has told
	endedAlerts []Alert       // with that

	lateAlertEnds time.Time // the end of the last of endedAlerts, if that alert was still sent as firing

	inherited  time.Time     // when this keeper took it over; zero: it has seen the problem itself
	foundAgain time.Time     // when it came into sight again, after a change of the keeper or a cutOff
	patience   time.Duration // like level
	harm       episode       // what clients notice now
	missed     episode       // the worst that they have noticed since the last message, if it is over and was never told
	byCommand  bool          // it is away, and a person has ended it
	again      bool          // it has returned after that, before its end was told
}

// open returns the kind of problem that the receiver may believe to last, or "".
func (e *Entry) open() problem.Kind { return cmp.Or(e.Tried, e.Told) }

// present reports whether the problem was seen at the last look.
func (e *Entry) present() bool { return e.Now != "" && !e.held }

// worsened reports whether the problem has a worse level than the receiver knows, has become urgent, has left only a
// drained server, or has moved the clients. Its kind may be the same.
func (e *Entry) worsened() bool {
	urgency, drained := count(e.toldUrgent)-count(e.urgent), count(e.toldDrained)-count(e.lastResort)
	return e.Told != "" && cmp.Or(e.level.Compare(e.toldLevel), urgency, drained, -count(e.hasMoved())) < 0
}

// hasMoved reports whether the clients get other servers than the last message about an outage has said. A failover is
// less severe than the outage, so it would otherwise cause no message.
func (e *Entry) hasMoved() bool {
	return e.servers != "" && e.toldServers != "" && e.servers != e.toldServers
}

// anyOpen reports whether the receiver may believe that some problem lasts.
func (m Memory) anyOpen() bool {
	return slices.ContainsFunc(m.Entries, func(e Entry) bool { return e.open() != "" })
}

// anyUntold reports whether something is wrong that the last message does not say.
func (m Memory) anyUntold() bool {
	return slices.ContainsFunc(m.Entries, func(e Entry) bool { return e.present() && rank(e.Now) > rank(e.Told) })
}

// Resume returns the memory with which a node continues after another one, or after a restart. Until it has looked, everything is as the receiver knows it.
func (m Memory) Resume(now time.Time) Memory {
	m.noEnds, m.Entries = now.Add(settling), slices.Clone(m.Entries)
	for i := range m.Entries {
		e := &m.Entries[i]
		e.Now, e.inherited = cmp.Or(e.open(), e.Waits), now
		if e.open() != "" {
			e.Changed = now
		}
		if len(e.Alerts) > 0 {
			e.toldLevel, e.toldUrgent = e.Alerts[0].Level, e.Alerts[0].Urgent
		}
	}
	return m
}

// weight says how much a problem matters if there are too many, from 0 to 3: a service less than the cluster or a publisher.
func weight(kind problem.Kind) int {
	if isOfService(kind) {
		return rank(kind) - 1
	}
	return 3
}

func doubled(d time.Duration, times int, most time.Duration) time.Duration {
	for ; times > 0 && d < most; times-- {
		d *= 2
	}
	return min(d, most)
}

// openByID returns the open problems by their ids.
func (n *News) openByID() map[string]*Open {
	out := make(map[string]*Open, len(n.Open))
	for i := range n.Open {
		out[n.Open[i].ID] = &n.Open[i]
	}
	return out
}

// Before returns the memory from the moment at which a message is sent, and whether it is another one. A try that fails may have arrived, and a node may stop
// before it knows. So what the message changes is told again, as it is then, until a receiver has taken it.
func (m Memory) Before(n *News) (_ Memory, changed bool) {
	m.Entries = slices.Clone(m.Entries)
	open := n.openByID()
	for i := range m.Entries {
		e := &m.Entries[i]
		if o := open[e.ID]; o != nil {
			changed = changed || !slices.ContainsFunc(e.alerts(), o.alert.same)
			e.Alerts = append(slices.Clip(o.replaced), o.alert)
		}
		if kind, ok := n.told[e.ID]; ok && kind != e.open() {
			changed = changed || e.Tried == ""
			e.Tried = cmp.Or(kind, e.open())
		}
	}
	return m, changed
}

// After returns the memory after the receiver took a message.
func (m Memory) After(now time.Time, n *News) Memory {
	if m.Burst++; m.Told.IsZero() || now.Sub(m.Told) > 2*maxPause {
		m.Burst = 0
	}
	m.Told, m.Entries = now, slices.Clone(m.Entries)
	unconfirmed := map[string]bool{}
	for _, p := range n.Over {
		unconfirmed[p.ID] = p.unconfirmed
	}
	open := n.openByID()
	for i := range m.Entries {
		e := &m.Entries[i]
		if !e.missed.until.After(n.at) {
			e.missed = episode{}
		}
		kind, ok := n.told[e.ID]
		if !ok {
			continue
		}
		if e.Told == "" {
			e.Times++
		}
		if o := open[e.ID]; o != nil {
			e.again, e.toldDrained = false, o.lastResort || o.away && e.toldDrained
			if !o.away {
				e.toldServers = o.servers
			}
			e.toldLevel, e.toldUrgent, e.Alerts = o.Level, o.alert.Urgent || o.alert.Incident == "" && e.urgent, []Alert{o.alert}
		} else {
			e.ended, e.endedAlerts, e.toldLevel, e.Alerts = e.open(), e.alerts(), "", nil
			e.lateAlertEnds = time.Time{}
			if unconfirmed[e.ID] {
				e.lateAlertEnds = now.Add(briefAlertLasts)
			}
			if e.byCommand { // it does not flap, so its next end needs no longer wait
				e.Times, e.byCommand = 0, false
			}
		}
		if o := open[e.ID]; o == nil || !o.away { // "not seen now" does not replace a lost message, so a return is news
			e.Tried = ""
		}
		e.Told = kind
		if e.missed.harm <= e.knownHarm() { // it has ended while this message about it was on its way
			e.missed = episode{}
		}
	}
	return m
}
