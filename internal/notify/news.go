package notify

import (
	"cmp"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
)

// News is what a message says: everything that has been wrong for long enough, and everything that is not known to be over. Timers only decide when a message is due.
type News struct {
	New    []int  // problems that the receiver may not know as they are, as indexes
	Known  []int  // the others
	More   int    // problems that the memory has no room for
	Open   []Open // all that the receiver is to regard as lasting
	Over   []Past // problems that are over
	Missed []Past // outages and failovers that were over before a message could leave
	Times  int    // the highest number of times that one of the new problems began; 1: none is known from before
	Better bool   // all new problems are less severe than the receiver knows them

	due    due
	at     time.Time
	untold bool                    // something is wrong that has not lasted long enough for a message
	told   map[string]problem.Kind // by id, the kind that the receiver knows after the message

	othersClear bool // for View.Own: nothing is wrong in View.All either
}

// Open is a problem that is not over.
type Open struct {
	ID    string       `json:"id"`
	Name  string       `json:"name"`
	Kind  problem.Kind `json:"kind"`
	Since time.Time    `json:"since,omitzero"`

	Level    problem.Level     `json:"level,omitempty"`    // empty: not known
	Incident string            `json:"incident,omitempty"` // as in Alert
	Labels   map[string]string `json:"labels,omitempty"`   // likewise

	alert    Alert
	replaced []Alert // by that one
	away     bool    // it is not seen now
	changed  bool    // the receiver may not know it as it is
	page     string  // see View.pageOf

	lastResort bool   // as in Entry
	servers    string // likewise
}

// Past is a problem that is over.
type Past struct {
	ID    string       `json:"id"`
	Name  string       `json:"name"`
	Kind  problem.Kind `json:"kind"`
	Since time.Time    `json:"since,omitzero"`
	Until time.Time    `json:"until"`

	alerts []Alert           // the newest last
	labels map[string]string // as in Alert
	harm   harm              // the worst that the receiver may know
	page   string            // as in Open

	was         string        // as in Entry
	lastResort  bool          // likewise
	unconfirmed bool          // the receiver may never have got the message about that harm
	back        status.Return // for a failover
}

// Next returns what to tell the receiver now, or nil. found is the same as in the last Look.
func (m Memory) Next(now time.Time, found []Notice, timing Timing) *News {
	d := m.whatIsDue(now, timing)
	if d.reason == notDue {
		return nil
	}
	out := &News{due: d, at: now, told: map[string]problem.Kind{}, Better: true}
	young := m.leftForLater(now, found)
	for i := range m.Entries {
		e := &m.Entries[i]
		switch {
		case young[e.ID]:
		case e.present():
			out.addPresent(e)
		case e.open() == "":
		case m.isOver(e, now):
			out.Over = append(out.Over, e.past())
		default:
			out.Open = append(out.Open, Open{ID: e.ID, Name: e.Name, Kind: e.open(), Since: e.Since, Level: e.level, away: true, changed: e.Tried != ""})
		}
		if x := e.missed; x.harm > e.harm.harm {
			missed := Past{ID: e.ID, Name: e.Name, Kind: x.kind, Since: x.since, Until: x.until, harm: x.harm, was: x.was}
			missed.labels = new(runbookRoom(maxRunbookBytes)).labels(x.labels, spareRoom(e.ID, e.Name)) // it is not stored
			out.Missed = append(out.Missed, missed)
		}
	}
	out.addProblems(found, young)
	endsAllThatIsKnown := len(out.Open) == 0 && len(out.Over) > 0
	leavesProblemsOut := out.More+len(young) > 0
	if endsAllThatIsKnown && leavesProblemsOut {
		out.keepLastEnd()
	}
	out.untold = len(young) > 0
	worstFirst := func(a, b Past) int { return cmp.Compare(b.harm, a.harm) }
	slices.SortStableFunc(out.Over, worstFirst)
	slices.SortStableFunc(out.Missed, worstFirst)
	for _, p := range out.Open {
		out.told[p.ID] = p.Kind
	}
	for _, p := range out.Over {
		out.told[p.ID] = ""
	}
	m.setAlerts(now, out, found)
	return out
}

// past returns the problem as one that is over.
func (e *Entry) past() Past {
	return Past{
		ID: e.ID, Name: e.Name, Kind: e.open(), Since: e.Since, Until: e.Changed, was: e.Was, lastResort: e.lastResort,
		harm: max(e.toldHarm(), e.triedHarm()), unconfirmed: e.triedHarm() > e.toldHarm(),
	}
}

// noteReturns adds where the clients of the failovers that are over are now. returnOf may be nil.
func (n *News) noteReturns(returnOf func(service string) status.Return) {
	for i := 0; returnOf != nil && i < len(n.Over); i++ {
		if p := &n.Over[i]; p.isFailoverOfService() {
			p.back = returnOf(p.Name)
		}
	}
}

// addPresent adds a problem that was seen at the last look.
func (n *News) addPresent(e *Entry) {
	isNew := e.Now != e.Told || e.Tried != "" || e.worsened() || e.again
	if isNew {
		n.Times = max(n.Times, e.Times+count(e.Told == ""))
		n.Better = n.Better && rank(e.Now) < rank(e.Told) && !e.worsened()
	}
	n.Open = append(n.Open, Open{
		ID: e.ID, Name: e.Name, Kind: e.Now, Since: e.Since, Level: e.level, changed: isNew,
		lastResort: e.lastResort, servers: e.servers,
	})
}

// addProblems finds the texts for Open. What clients notice comes first, because the first problem makes the title.
func (n *News) addProblems(found []Notice, young map[string]bool) {
	open := n.openByID()
	isPresent := func(id string) bool { return open[id] != nil && !open[id].away }
	isNew := func(id string) bool { return isPresent(id) && open[id].changed }
	for i := range found {
		p := &found[i]
		if p.Muted || p.Kind == problem.KindWarmup {
			continue
		}
		switch ids := p.IDs(); {
		case slices.ContainsFunc(ids, isNew):
			n.New = append(n.New, i)
		case slices.ContainsFunc(ids, isPresent):
			n.Known = append(n.Known, i)
		case !slices.ContainsFunc(ids, func(id string) bool { return young[id] }):
			n.More++
		}
	}
	worstFirst := func(a, b int) int { return cmp.Compare(harmOf(found[b].Finding), harmOf(found[a].Finding)) }
	slices.SortStableFunc(n.New, worstFirst)
	slices.SortStableFunc(n.Known, worstFirst)
}

// keepLastEnd leaves one end for a later message, which can then say that nothing is wrong any more.
func (n *News) keepLastEnd() {
	p := n.Over[0]
	n.Open, n.Over = []Open{{ID: p.ID, Name: p.Name, Kind: p.Kind, Since: p.Since, away: true, changed: true}}, n.Over[1:]
}
