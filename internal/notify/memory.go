package notify

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/status"
)

// Notice is a problem as one receiver is to hear of it.
type Notice struct {
	*status.Finding
	Muted bool // the receiver is not told of it. But what it was told before is not over while this lasts

	idFromText bool // see keepOlderIDs
}

// rank compares the kinds that one Entry can have. The empty kind has the lowest.
func rank(kind string) int {
	if kind == "" {
		return 0
	}
	return max(status.KindOf(kind).Rank, 1)
}

// warmup is the kind of a service without verdicts. That proves neither that it is up nor that it is down.
const warmup = "warmup"

const (
	minQuiet = time.Minute     // how long a problem must be away before it is over; doubled each time it returns
	maxQuiet = time.Hour       //
	forget   = 2 * time.Hour   // a problem that returns after this time is a new one
	minPause = time.Minute     // between two messages to a receiver; doubled while messages follow each other
	maxPause = 5 * time.Minute //
	settling = 2 * time.Minute // in which a new leader ends no problem that its predecessor told: it does not know everything yet

	maxEntries = 500 // and reserve more for each step of weight, so that many problems of one kind hide no worse one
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
	ID          string       `json:"id"` // the same as long as it is the same problem
	Name        string       `json:"name"`
	Told        string       `json:"kind,omitempty"`   // kind in the last message that the receiver took; empty: none, or its end
	Tried       string       `json:"tried,omitempty"`  // kind in a later message, of the problem or of its end, which may have arrived or not
	Since       time.Time    `json:"since,omitzero"`   // when the problem began
	Times       int          `json:"times,omitempty"`  // how often the receiver was told that it began
	Now         string       `json:"-"`                // present kind; empty: it is away
	Changed     time.Time    `json:"changed,omitzero"` // when Now became worse or better than Told, or the node took over
	Alerts      []Alert      `json:"alerts,omitempty"` // that the receiver may have, the newest last
	held        bool         // the service has no verdicts, or the problem is muted, so Now is as it was before
	level       status.Level // when it was last seen; empty: not by this node
	toldLevel   status.Level // in the last message; if an older release has sent that, the first one that this node has seen
	urgent      bool         // like level
	toldUrgent  bool         // like toldLevel
	ended       string       // kind whose end this node has told
	endedAlerts []Alert      // with that
}

// open returns the kind of problem that the receiver may believe to last, or "".
func (e *Entry) open() string { return cmp.Or(e.Tried, e.Told) }

// present reports whether the problem was seen at the last look.
func (e *Entry) present() bool { return e.Now != "" && !e.held }

// worsened reports whether the problem has a worse level than the receiver knows, or has become urgent. Its kind may be the same.
func (e *Entry) worsened() bool {
	return e.Told != "" && cmp.Or(e.level.Compare(e.toldLevel), count(e.toldUrgent)-count(e.urgent)) < 0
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
		if e.Now = e.open(); e.Now != "" {
			e.Changed = now
		}
		if len(e.Alerts) > 0 {
			e.toldLevel, e.toldUrgent = e.Alerts[0].Level, e.Alerts[0].Urgent
		}
	}
	return m
}

// Look returns the memory after a look at all problems. Those that are muted, or of the kind warmup, only keep what is known.
func (m Memory) Look(now time.Time, found []Notice) Memory {
	type state struct {
		name, kind, muted string
		level             status.Level
		urgent            bool
	}
	seen := map[string]state{}
	var order []string
	anyOpen := m.anyOpen()
	for i := range found {
		p := &found[i]
		if p.Muted && !anyOpen {
			continue
		}
		for j, id := range p.IDs() {
			x := seen[id]
			switch {
			case p.Muted || p.Kind == warmup:
				x.muted = p.Kind
			case x.kind == "":
				order = append(order, id)
				fallthrough
			case rank(p.Kind) > rank(x.kind):
				x.name, x.kind, x.level, x.urgent = cut(p.About[j], maxName), p.Kind, p.Level, p.Urgent()
			}
			seen[id] = x
		}
	}
	entries := make([]Entry, 0, len(m.Entries))
	for _, e := range m.Entries {
		x, open := seen[e.ID], e.open()
		delete(seen, e.ID)
		if e.held = x.kind == "" && (x.muted == warmup || open != "" && rank(x.muted) >= rank(open)); e.held {
			x.kind = cmp.Or(e.Now, open)
		}
		if open == "" { // a trouble may have another text by now
			e.Name = cmp.Or(x.name, e.Name)
		}
		wasWorse := e.worsened()
		if x.level != "" {
			e.level, e.urgent = x.level, x.urgent
		}
		if e.toldLevel == "" {
			e.toldLevel, e.toldUrgent = e.level, e.urgent
		}
		if x.kind == e.Now && e.Now == e.Told && e.worsened() && !wasWorse {
			e.Changed = now
		}
		if x.kind != e.Now {
			if e.Now == "" && open == "" {
				e.Since = now
			}
			if !(rank(x.kind) > rank(e.Told) && rank(e.Now) > rank(e.Told)) { // a problem that only gets worse is told no later
				e.Changed = now
			}
			e.Now = x.kind
		}
		if e.Now != "" || open != "" || e.Times > 0 && now.Sub(e.Changed) <= forget {
			entries = append(entries, e)
		}
	}
	order = slices.DeleteFunc(order, func(id string) bool { return seen[id].kind == "" })
	if len(entries)+len(order) > maxEntries { // never one that is open: its end has to be told
		entries = slices.DeleteFunc(entries, func(e Entry) bool { return !e.present() && e.open() == "" })
	}
	for _, id := range order {
		if x := seen[id]; len(entries) < maxEntries+reserve*weight(x.kind) {
			entries = append(entries, Entry{ID: id, Name: x.name, Since: now, Now: x.kind, Changed: now, level: x.level, urgent: x.urgent})
		}
	}
	m.Entries = entries
	return m
}

// weight says how much a problem matters if there are too many, from 0 to 3: a service less than the cluster or a publisher.
func weight(kind string) int {
	if isOfService(kind) {
		return rank(kind) - 1
	}
	return 3
}

// quiet is how long the problem must be away, or less severe, before that counts.
func (e *Entry) quiet() time.Duration { return doubled(minQuiet, e.Times-1, maxQuiet) }

func doubled(d time.Duration, times int, most time.Duration) time.Duration {
	for ; times > 0 && d < most; times-- {
		d *= 2
	}
	return min(d, most)
}

// News is what a message says: everything that is wrong, and everything that is not known to be over. Timers only decide when a message is due.
type News struct {
	New    []int  // problems that the receiver may not know as they are, as indexes
	Known  []int  // the others
	More   int    // problems that the memory has no room for
	Open   []Open // all that the receiver is to regard as lasting
	Over   []Past // problems that are over
	Times  int    // the highest number of times that one of the new problems began; 1: none is known from before
	Better bool   // all new problems are less severe than the receiver knows them

	told map[string]string // by id, the kind that the receiver knows after the message
}

// Open is a problem that is not over.
type Open struct {
	ID    string    `json:"id"`
	Name  string    `json:"name"`
	Kind  string    `json:"kind"`
	Since time.Time `json:"since,omitzero"`

	Level    status.Level      `json:"level,omitempty"`    // empty: not known
	Incident string            `json:"incident,omitempty"` // as in Alert
	Labels   map[string]string `json:"labels,omitempty"`   // likewise

	alert    Alert
	replaced []Alert // by that one
	away     bool    // it is not seen now
	changed  bool    // the receiver may not know it as it is
}

// Past is a problem that is over.
type Past struct {
	ID    string    `json:"id"`
	Name  string    `json:"name"`
	Kind  string    `json:"kind"`
	Since time.Time `json:"since,omitzero"`
	Until time.Time `json:"until"`

	alerts []Alert // the newest last
}

// Timing says how long to wait for further problems before a message, and after which time lasting problems are told again; 0: never.
type Timing struct{ Wait, Repeat time.Duration }

// Next returns what to tell the receiver now, or nil. found is the same as in the last Look.
func (m Memory) Next(now time.Time, found []Notice, timing Timing) *News {
	pause := minPause // an all-clear must not stay the last message for long while something is wrong
	if m.anyOpen() {
		pause = doubled(minPause, m.Burst, maxPause)
	}
	if !m.Told.IsZero() && now.Sub(m.Told) < pause {
		return nil
	}
	out := &News{told: map[string]string{}, Better: true}
	due := false
	isNew := map[string]bool{} // has all that are present
	for i := range m.Entries {
		e := &m.Entries[i]
		age, open := now.Sub(e.Changed), e.open()
		switch {
		case e.present():
			switch {
			case e.Tried != "":
				due = true
			case rank(e.Now) > rank(e.Told):
				due = due || age >= status.KindOf(e.Now).Patience+timing.Wait || e.urgent && age >= timing.Wait // patience is for harmless problems
			case e.worsened():
				due = due || age >= timing.Wait
			case e.Now != e.Told:
				due = due || age >= e.quiet()+timing.Wait
			}
			due = due || e.Told != "" && timing.Repeat > 0 && now.Sub(m.Told) >= timing.Repeat
			if isNew[e.ID] = e.Now != e.Told || e.Tried != "" || e.worsened(); isNew[e.ID] {
				times := e.Times
				if e.Told == "" {
					times++
				}
				out.Times, out.Better = max(out.Times, times), out.Better && rank(e.Now) < rank(e.Told) && !e.worsened()
			}
			out.Open = append(out.Open, Open{ID: e.ID, Name: e.Name, Kind: e.Now, Since: e.Since, Level: e.level, changed: isNew[e.ID]})
		case open == "":
		case !e.held && age >= e.quiet() && !now.Before(m.noEnds):
			out.Over = append(out.Over, Past{ID: e.ID, Name: e.Name, Kind: open, Since: e.Since, Until: e.Changed})
			due = due || age >= e.quiet()+timing.Wait
		default:
			out.Open = append(out.Open, Open{ID: e.ID, Name: e.Name, Kind: open, Since: e.Since, Level: e.level, away: true, changed: e.Tried != ""})
		}
	}
	if !due {
		return nil
	}
	for i := range found {
		p := &found[i]
		if p.Muted || p.Kind == warmup {
			continue
		}
		switch ids := p.IDs(); {
		case slices.ContainsFunc(ids, func(id string) bool { return isNew[id] }):
			out.New = append(out.New, i)
		case slices.ContainsFunc(ids, func(id string) bool { _, ok := isNew[id]; return ok }):
			out.Known = append(out.Known, i)
		default:
			out.More++
		}
	}
	if out.More > 0 && len(out.Open) == 0 { // one end is left for a later message, which can say that nothing is wrong any more
		p := out.Over[0]
		out.Open, out.Over = []Open{{ID: p.ID, Name: p.Name, Kind: p.Kind, Since: p.Since, away: true, changed: true}}, out.Over[1:]
	}
	for _, p := range out.Open {
		out.told[p.ID] = p.Kind
	}
	for _, p := range out.Over {
		out.told[p.ID] = ""
	}
	m.setAlerts(now, out, found)
	return out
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
	open := n.openByID()
	for i := range m.Entries {
		e := &m.Entries[i]
		kind, ok := n.told[e.ID]
		if !ok {
			continue
		}
		if e.Told == "" {
			e.Times++
		}
		if o := open[e.ID]; o != nil {
			e.toldLevel, e.toldUrgent, e.Alerts = o.Level, o.alert.Urgent || o.alert.Incident == "" && e.urgent, []Alert{o.alert}
		} else {
			e.ended, e.endedAlerts, e.toldLevel, e.Alerts = e.open(), e.alerts(), "", nil
		}
		e.Told, e.Tried = kind, ""
	}
	return m
}

// cut shortens a text to at most n bytes, at the end of a character.
func cut(s string, n int) string {
	if len(s) <= n {
		return s
	}
	const more = "…"
	return strings.ToValidUTF8(s[:n-len(more)], "") + more
}
