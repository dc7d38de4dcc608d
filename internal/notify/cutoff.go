package notify

import (
	"cmp"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status/problem"
)

// If a node's own line fails, all its checks fail although the servers may work. The node cannot tell that from an outage,
// so it tries to send one. If it cannot connect to the receiver either, it withdraws that message, and reports instead that
// it was cut off. Once it has a line again and has repeated its checks, whatever still fails is an ordinary problem.
//
// A site that dies with the main server and the receiver looks the same. refutesCutOff tells the two apart.

// cutOff is a time in which a node has reached neither its endpoints nor a receiver.
type cutOff struct {
	since time.Time
	back  time.Time // when an endpoint or the receiver answered again; zero: not yet

	talk      *talk  // whose news was withdrawn; nil: none was
	withdrawn Memory // of that talk, with the attempts to send the news
}

// noteAnswer notes that the receiver has answered. c may be nil.
func (c *cutOff) noteAnswer(now time.Time) {
	if c != nil && c.back.IsZero() {
		c.back = now
	}
}

// since returns when the first problem began that the receiver may not know.
func (n *News) since() time.Time {
	since := n.at
	for _, p := range n.Open {
		if p.changed && !p.Since.IsZero() && p.Since.Before(since) {
			since = p.Since
		}
	}
	return since
}

// beginCutOff withdraws the news that could not be sent.
func (r *receiver) beginCutOff(t *talk, news *News) {
	r.cutOff = &cutOff{since: news.since()}
	if t.unsent != nil {
		r.cutOff.talk, r.cutOff.withdrawn = t, t.memory
		t.memory = t.memory.withAttemptsOf(*t.unsent)
		t.unstored, t.unsent = &record{t.memory, "withdrew the message, because this node reaches nobody"}, nil
	}
}

// revokeCutOff undoes beginCutOff. The receiver then learns of the withdrawn news, even if it is over by its return.
func (r *receiver) revokeCutOff(node string) {
	for _, t := range []*talk{r.all, r.own} {
		if t == nil {
			continue
		}
		t.memory = t.memory.withoutCutOff(node)
		if t == r.cutOff.talk {
			t.memory = t.memory.withAttemptsOf(r.cutOff.withdrawn)
			t.unstored = &record{t.memory, "will send the message after all, because this node reaches other machines"}
		}
	}
	r.cutOff = nil
}

// followCutOff keeps the news of a cutOff current, and ends the cutOff when the checks can be trusted again.
func (r *receiver) followCutOff(v *View, line *lineWatch) {
	c, t := r.cutOff, cmp.Or(r.own, r.all) // the own topic outlasts the term of a leader
	if c == nil {
		return
	}
	line.follow(v)
	if c.back.IsZero() && line.refutesCutOff(v, c.since) {
		if r.busy {
			r.overtake() // a connection that waits for the receiver would deliver the wrong news
		} else {
			r.revokeCutOff(v.Node)
		}
		return
	}
	if c.back.IsZero() && !r.busy && t != nil { // a message that is on its way must stay the whole news
		t.memory = t.memory.withCutOff(v.Node, c.since, v.Now)
	}
	if c.back.IsZero() && !line.silence.lasts() {
		c.back, r.retry.notBefore = v.Now, time.Time{}
	}
	if !c.back.IsZero() && (!v.Line.MayRecover(c.back) || v.Now.Sub(c.back) >= settling) {
		r.cutOff = nil
	}
}

// withAttemptsOf returns the memory with only the attempts that an earlier memory had.
func (m Memory) withAttemptsOf(earlier Memory) Memory {
	before := map[string]Entry{}
	for _, e := range earlier.Entries {
		before[e.ID] = e
	}
	m.Entries = slices.Clone(m.Entries)
	for i := range m.Entries {
		e := &m.Entries[i]
		e.Tried, e.Alerts = before[e.ID].Tried, before[e.ID].Alerts
	}
	return m
}

// withCutOff returns the memory with the news that a node was cut off. It is one message, as for any missed problem.
func (m Memory) withCutOff(node string, since, until time.Time) Memory {
	e := Entry{
		ID:     cutOffID(node),
		Name:   node + " was cut off from its endpoints and from this receiver, and does not know what clients got",
		missed: episode{harm: failover, kind: problem.KindNode, since: since, until: until}, // that harm has the level of a warning
	}
	m = m.withoutCutOff(node)
	m.Entries = append(m.Entries, e)
	return m
}

func (m Memory) withoutCutOff(node string) Memory {
	id := cutOffID(node)
	m.Entries = slices.DeleteFunc(slices.Clone(m.Entries), func(e Entry) bool { return e.ID == id })
	return m
}

func cutOffID(node string) string { return "node " + node + " " + string(rota.TroubleWasCutOff) }

// blindSince takes the place of Look during a cutOff. No problem begins or ends, and no harm since then is known.
func (m Memory) blindSince(since, now time.Time) Memory {
	m = m.withoutEpisodes()
	for i := range m.Entries {
		e := &m.Entries[i]
		e.held = e.Now != ""
		if !isOfService(e.Now) { // other parts need a moment to notice that the line is back
			e.foundAgain = now
		}
		if isOfService(e.missed.kind) && e.missed.until.After(since) {
			e.missed = episode{}
		}
	}
	return m
}

// mayReachAReceiver reports whether some receiver has taken an ordinary message since a time, or is being tried. For example,
// a site may die with all servers and the mail server, while the chat gets the news. That outage is real.
func (n *Notifier) mayReachAReceiver(since time.Time) bool {
	for _, r := range n.receivers {
		if r.cutOff == nil && (r.busy || r.taken.After(since)) {
			return true
		}
	}
	return false
}

// CutOffSince returns since when this node has reached neither its endpoints nor a receiver, or zero.
func (n *Notifier) CutOffSince() (since time.Time) {
	for _, s := range n.Status() {
		if s.cutOffSince.After(since) {
			since = s.cutOffSince
		}
	}
	return since
}
