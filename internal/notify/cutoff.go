package notify

import (
	"cmp"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// If a node's own line fails, all its checks fail although the servers may work. The node cannot tell that from an outage,
// so it tries to send one. If it cannot connect to the receiver either, it withdraws that message, and reports instead that
// it was cut off. Once it has a line again and has repeated its checks, whatever still fails is an ordinary problem.

// Line says what the probes of this node show about its own connection.
type Line interface {
	// ReachesNobody reports whether endpoints on other machines have fallen silent, and none has answered since.
	ReachesNobody() bool
	// MayRecover reports whether an endpoint is down that has not failed a probe since a time, or has passed its last probe.
	MayRecover(since time.Time) bool
}

// cutOff is a time in which a node has reached neither its endpoints nor a receiver.
type cutOff struct {
	since time.Time
	back  time.Time // when an endpoint or the receiver answered again; zero: not yet
}

// noteAnswer notes that the receiver has answered. c may be nil.
func (c *cutOff) noteAnswer(now time.Time) {
	if c != nil && c.back.IsZero() {
		c.back = now
	}
}

// beginCutOff withdraws the news that could not be sent.
func (r *receiver) beginCutOff(t *talk, news *News) {
	r.cutOff = &cutOff{since: news.at}
	for _, p := range news.Open {
		if p.changed && !p.Since.IsZero() && p.Since.Before(r.cutOff.since) {
			r.cutOff.since = p.Since
		}
	}
	if t.unsent != nil {
		t.memory = t.memory.withAttemptsOf(*t.unsent)
		t.unstored, t.unsent = &record{t.memory, "withdrawn: this node reaches nobody"}, nil
	}
}

// followCutOff keeps the news of a cutOff current, and ends the cutOff when the checks can be trusted again.
func (r *receiver) followCutOff(v *View) {
	c, t := r.cutOff, cmp.Or(r.own, r.all) // the own topic outlasts the term of a leader
	if c == nil {
		return
	}
	if c.back.IsZero() && !r.busy && t != nil { // a message that is on its way must stay the whole news
		t.memory = t.memory.withCutOff(v.Node, c.since, v.Now)
	}
	if c.back.IsZero() && !v.Line.ReachesNobody() {
		c.back, r.retry.notBefore = v.Now, time.Time{}
	}
	if !c.back.IsZero() && (!v.Line.MayRecover(c.back) || v.Now.Sub(c.back) >= settling) {
		r.cutOff = nil
	}
}

// withAttemptsOf returns the memory without the attempts that were made since an earlier memory.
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
		ID:     "node " + node + " " + string(rota.TroubleWasCutOff),
		Name:   node + " was cut off from its endpoints and from this receiver, and does not know what clients got",
		missed: episode{harm: failover, kind: "node", since: since, until: until}, // that harm has the level of a warning
	}
	others := slices.DeleteFunc(slices.Clone(m.Entries), func(other Entry) bool { return other.ID == e.ID })
	m.Entries = append(others, e)
	return m
}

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
