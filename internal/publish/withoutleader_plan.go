package publish

import (
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

// This file decides what one of two voters writes while they have no leader. It has no clock, and no input or output. DESIGN.md gives the reasons.

// A record that the other node has written counts as up for at least shortestWait. The wait doubles each time the other
// node changes the answer again after a wait has expired, up to maxWaitFactor times the first wait.
const (
	shortestWait  = 2 * time.Minute
	maxWaitFactor = 8
)

// AloneReadEvery returns the interval at which a node without a leader reads each zone. The interval grows with the
// number of zones, but never exceeds readEvery. gap is settings.PublisherKind.AloneReadGap.
func AloneReadEvery(gap, readEvery time.Duration, zones int) time.Duration {
	return min(readEvery, max(2*time.Second, gap*time.Duration(zones)))
}

// Findings is what a node that decides alone knows.
type Findings struct {
	State  *state.State // its local copy
	Report *rota.Report // its own

	// LongApart means that the process has not reached the other node lately, or ever. What the first read finds in the
	// DNS may then be old, and is no sign that the other node still runs.
	LongApart bool

	Started time.Time // of the process
}

// ofService returns two lists of a service's endpoints. The node itself finds the endpoints in up working. It knows the
// health of the endpoints in unconfirmed only from the last leader.
func (f Findings) ofService(v *rota.Service) (up, unconfirmed []netip.Addr) {
	st := f.State
	unconfirmed = leader.Unconfirmed(st, v.Name, st.Committed().At(), func(id rota.TargetID) bool {
		o := f.Report.Opinion(id)
		return id.IsReported() || f.Report.Abstain == "" && o != nil && o.Status != rota.Unknown && o.Status == st.Verdict(id).Status
	})
	for i := range v.Endpoints {
		e := &v.Endpoints[i]
		verdict, onTrial, checked := st.DecidingVerdict(v.Name, e)
		passes := !checked || onTrial || verdict.Status == rota.Up || verdict.Status == rota.Unknown // then another check is confirmed as up
		if o := st.Override(rota.EndpointID{Service: v.Name, Address: e.Address}); st.IsActive(o, st.At()) {
			passes = !o.TakesOut() || verdict.Status == rota.Up && f.Report.Abstain == ""
		}
		if passes && !slices.Contains(unconfirmed, e.Address) {
			up = append(up, e.Address)
		}
	}
	return up, unconfirmed
}

// aloneMemory is what a node remembers of one zone while it writes without a leader.
type aloneMemory struct {
	firstWait time.Duration
	doubled   int  // how often the wait was doubled
	expired   bool // a wait has ended, and no other has begun

	seen        index                // the DNS after the last read or own write; nil: not read yet
	vouched     map[record]time.Time // until when records of the other node count as up
	removed     map[record]bool      // by the other node, and not in the DNS since
	assumed     bool                 // seen is not from a read
	unexplained bool                 // the first read had the fence of a leader, and desire has not seen it yet
	undated     map[record]bool      // vouched records that were already there at the first read
	signs       map[netip.Addr]rota.SignOfLife
	planned     map[rota.Name]aloneChange
	written     map[rota.Name]aloneWrite
	selected    *state.State // for State.SelectForDNS
}

// changeCause says why a node would change a name.
type changeCause int

const (
	causeNone    changeCause = iota // it has the wanted records
	causeBetter                     // all its records work, but others are wanted
	causeOrder                      // a person has taken out one of them
	causeFailure                    // one of them fails
)

// aloneChange identifies a change of a name.
type aloneChange struct {
	cause  changeCause
	answer string
}

// aloneWrite is the last change of a name by this node.
type aloneWrite struct {
	aloneChange
	at       time.Time
	replaced bool // by the other node
	undone   int  // how often in a row that happened within the first wait
}

// newAloneMemory returns the memory for a zone that both nodes read at the interval readEvery.
func newAloneMemory(readEvery time.Duration) *aloneMemory {
	return &aloneMemory{
		firstWait: max(shortestWait, 2*readEvery),
		vouched:   map[record]time.Time{},
		removed:   map[record]bool{},
		undated:   map[record]bool{},
		signs:     map[netip.Addr]rota.SignOfLife{},
		written:   map[rota.Name]aloneWrite{},
	}
}

// assumeCommitted assumes that the DNS had the committed records before the first read, for example after a restart.
// Every difference in that read then counts as a write of the other node. Call assumeCommitted before observe if the
// other node has written the fence without a leader.
func (m *aloneMemory) assumeCommitted(wants []selection.Want) {
	if m.seen != nil {
		return
	}
	m.seen, m.assumed = index{}, true
	for _, w := range wants {
		m.seen[w.Set.Key()] = w.Set
	}
}

// observe updates the memory with a read of the zone. byOther says that another writer has written the fence.
func (m *aloneMemory) observe(have index, byOther bool, now time.Time) {
	before, isFirst := m.seen, m.assumed
	m.assumed = false
	m.unexplained = m.unexplained || before == nil && byOther
	maps.DeleteFunc(m.removed, func(r record, _ bool) bool { return have.holds(r) })
	if m.seen = maps.Clone(have); before == nil || !byOther {
		return
	}
	for _, r := range removedRecords(before, have) {
		m.removed[r] = true
	}
	for k, set := range have {
		c := rota.Change{Old: before[k], New: set}
		if !isAnswer(k.Type) || len(c.Added())+len(c.Removed()) == 0 {
			continue
		}
		if m.expired {
			m.expired, m.doubled = false, m.doubled+rota.OneIf(1<<m.doubled < maxWaitFactor)
		}
		// The other node adds only records that it finds up. If it has added no record, it has found at least one of
		// the remaining records up.
		for _, data := range firstWithData(c.Added(), set.Data) {
			m.vouched[record{k, data}] = now.Add(m.firstWait << m.doubled)
			m.undated[record{k, data}] = isFirst
		}
		if w, ok := m.written[k.Name]; ok && !w.replaced {
			w.replaced, w.undone = true, (w.undone+1)*rota.OneIf(now.Sub(w.at) < m.firstWait)
			m.written[k.Name] = w
		}
	}
}

// removedRecords returns the addresses and aliases that the DNS had before, and no longer has.
func removedRecords(before, have index) (out []record) {
	for k, set := range before {
		for _, data := range set.Data {
			if r := (record{k, data}); isAnswer(k.Type) && !have.holds(r) {
				out = append(out, r)
			}
		}
	}
	return out
}

// noteMissing counts the committed records that the DNS lacks as removed by the other node. A node behind a firewall can
// win an election and take the fence, but it gets no votes, and soon decides alone again without its former memory.
func (m *aloneMemory) noteMissing(committed []selection.Want, have index) {
	m.unexplained = false
	for _, r := range addedRecords(committed, have) {
		m.removed[r] = true
	}
}

func isAnswer(t rota.Type) bool { return t == rota.TypeA || t == rota.TypeAAAA || t == rota.TypeCNAME }

// noteWrite updates the memory with the changes of the last plan that the DNS has accepted.
func (m *aloneMemory) noteWrite(changes []rota.Change, now time.Time) {
	for _, c := range changes {
		name := c.Key().Name
		m.seen[c.Key()] = c.New
		if change, ok := m.planned[name]; ok {
			last := m.written[name]
			m.written[name] = aloneWrite{aloneChange: change, at: now, undone: last.undone * rota.OneIf(last.aloneChange == change)}
		}
	}
}

// waitEnds returns when the records of the other node stop counting as up, or zero if there is no wait. All waits end
// together with the earliest wait, so that a single write can change all names.
func (m *aloneMemory) waitEnds() (first time.Time) {
	for _, until := range m.vouched {
		if first.IsZero() || until.Before(first) {
			first = until
		}
	}
	return first
}

// aloneDesire is the part of a desire that only a node without a leader has.
type aloneDesire struct {
	wants []selection.Want     // of the services to change
	waits map[rota.Name]string // why names keep records that this node alone would change

	committed *desire // the desire before this node selected again; nil: it has not
}

// aloneService is a service with its records in the DNS, as one node sees it.
type aloneService struct {
	*rota.Service
	records         []record
	up, unconfirmed []netip.Addr // as in Findings.ofService
}

// addressesOf returns the endpoints to which a record leads.
func addressesOf(v *rota.Service, data string) (out []netip.Addr) {
	for e := range endpointsOf(v, data) {
		out = append(out, e.Address)
	}
	return out
}

func endpointsOf(v *rota.Service, data string) iter.Seq[*rota.Endpoint] {
	a, _ := netip.ParseAddr(data) // a CNAME has none
	return func(yield func(*rota.Endpoint) bool) {
		for i := range v.Endpoints {
			e := &v.Endpoints[i]
			isAlias := e.Alias && string(e.Name) == data
			isAddress := !e.Alias && e.Address == a
			if (isAlias || isAddress) && !yield(e) {
				return
			}
		}
	}
}

func (s *aloneService) findsUp(data string) bool {
	return slices.ContainsFunc(addressesOf(s.Service, data), func(a netip.Addr) bool { return slices.Contains(s.up, a) })
}

// desire returns what to write in place of d, which is the desire of the committed state.
func (m *aloneMemory) desire(d desire, f Findings, have index, now time.Time) desire {
	var services []*aloneService
	for wants := range byService(d.wants) {
		if v := f.State.Service(wants[0].Service); v != nil && (v.Policy.FailsOverLocally() && !v.Disabled || f.State.DecidedLocally(v.Name)) {
			s := &aloneService{Service: v, records: have.answerOf(v.Name)}
			s.up, s.unconfirmed = f.ofService(v)
			services = append(services, s)
		}
	}
	if m.unexplained {
		m.noteMissing(d.wants, have)
	}
	m.noteSigns(services, f.LongApart, now)
	m.endWaits(services, now)
	alone := &aloneDesire{waits: map[rota.Name]string{}, committed: new(d)}
	d.alone, d.unconfirmed = alone, map[rota.Name][]netip.Addr{}
	working, ends := map[rota.Name][]netip.Addr{}, m.waitEnds().UTC().Format(time.TimeOnly)
	for _, s := range services {
		working[s.Name], d.unconfirmed[s.Name] = nil, s.unconfirmed
		for _, r := range s.records {
			_, vouched := m.vouched[r]
			if vouched {
				endpoint := s.Name.Short() + "/" + strings.TrimSuffix(r.data, ".") // the address alone would also move a database
				d.alone.waits[s.Name] = fmt.Sprintf(
					"the other node has written %s, so it counts as up until %s UTC; if it is down, `%s` ends the wait",
					r.data, ends, selection.DrainHere(endpoint))
			}
			if vouched || s.findsUp(r.data) {
				working[s.Name] = append(working[s.Name], addressesOf(s.Service, r.data)...)
			}
		}
	}
	m.selected = f.State.SelectForDNS(now, working, m.selected)
	d.state, m.planned = m.selected, map[rota.Name]aloneChange{}
	for _, s := range services {
		m.planService(d, s, have)
	}
	return d
}

// noteSigns notes the addresses that the other node has written although this node does not find them up. A sign stays
// when its record leaves the DNS, because it also tells about other services at that address.
func (m *aloneMemory) noteSigns(services []*aloneService, longApart bool, now time.Time) {
	ends := m.waitEnds()
	for _, s := range services {
		for i := range s.Endpoints {
			e := &s.Endpoints[i]
			r := record{rota.Key{Name: s.Name, Type: rota.AddressType(e.Address)}, e.Address.String()}
			until, vouched := m.vouched[r]
			if !vouched {
				continue
			}
			sign := m.signs[e.Address]
			mayBeOld := longApart && m.undated[r]
			switch {
			case slices.Contains(s.up, e.Address):
				delete(m.signs, e.Address)
			case !mayBeOld && until.After(now) && ends.After(sign.Until):
				m.signs[e.Address] = rota.SignOfLife{Address: e.Address, Site: e.Site, Seen: now, Until: ends}
			}
		}
	}
}

// signsOfLife returns the signs, sorted by address. They may be out of date.
func (m *aloneMemory) signsOfLife() []rota.SignOfLife {
	return slices.SortedFunc(maps.Values(m.signs), func(a, b rota.SignOfLife) int { return a.Address.Compare(b.Address) })
}

// endWaits ends the wait for each record that has left the DNS, or that this node finds up. If such a record fails
// later, the failure therefore counts at once. When the earliest remaining wait expires, all waits end.
func (m *aloneMemory) endWaits(services []*aloneService, now time.Time) {
	needed := map[record]time.Time{}
	for _, s := range services {
		for _, r := range s.records {
			if until, ok := m.vouched[r]; ok && !s.findsUp(r.data) {
				needed[r] = until
			}
		}
	}
	if m.vouched = needed; len(needed) > 0 && !now.Before(m.waitEnds()) {
		m.expired = true
		clear(m.vouched)
	}
}

// planService adds the wants of a service to d.alone if this node is to change it.
func (m *aloneMemory) planService(d desire, s *aloneService, have index) {
	wants := s.wants(d, have)
	change, removes := s.change(d, wants, have)
	last, wrote := m.written[s.Name]
	added := addedRecords(wants, have)
	endsStrictHold := s.Policy.Failback.IsStrict() && hasBetterPriority(s.Service, added, s.records)
	better := change.cause == causeBetter
	failsBack := better && removes || endsStrictHold
	answerIsForeign := !wrote || last.replaced
	switch {
	case change.cause == causeNone:
		if last.replaced { // both agree
			delete(m.written, s.Name)
		}
	case better && s.hasForeignRecord():
		d.alone.waits[s.Name] = "it has a record that is not in the configuration"
	case failsBack && answerIsForeign && s.mayBeHeld(d.state):
		d.alone.waits[s.Name] = "it has failed over, and only a person moves it back"
	case better && s.findsAnswerUp() && m.putsBack(d.state, s, added):
		d.alone.waits[s.Name] = "the other node has removed an address that it finds down, and the answer works without that address"
	case change.cause != causeFailure && last.aloneChange == change && last.undone > rota.OneIf(change.cause == causeOrder):
		// Health cannot explain why the other node has undone the change, because that node counts this node's records
		// as up. A change that a person has ordered is repeated once, so that the order wins.
		d.alone.waits[s.Name] = "the other node has undone the change: it may have other orders"
	default:
		m.planned[s.Name], d.alone.wants = change, append(d.alone.wants, wants...)
	}
}

// addedRecords returns the addresses and aliases in wants that the DNS lacks.
func addedRecords(wants []selection.Want, have index) (out []record) {
	for _, w := range wants {
		for _, data := range w.Set.Data {
			if r := (record{w.Set.Key(), data}); !w.Derived && !have.holds(r) {
				out = append(out, r)
			}
		}
	}
	return out
}

// hasBetterPriority reports whether an added record leads to a better priority than all present records do. Adding such
// a record is a failback.
func hasBetterPriority(v *rota.Service, added, present []record) bool {
	best := func(records []record) (priority uint16, found bool) {
		for _, r := range records {
			for e := range endpointsOf(v, r.data) {
				if !found || e.Priority < priority {
					priority, found = e.Priority, true
				}
			}
		}
		return priority, found
	}
	next, adds := best(added)
	now, answers := best(present)
	return adds && answers && next < now
}

// findsAnswerUp reports whether the DNS has records of the service, and this node finds all of them up.
func (s *aloneService) findsAnswerUp() bool {
	return len(s.records) > 0 && !slices.ContainsFunc(s.records, func(r record) bool { return !s.findsUp(r.data) })
}

// putsBack reports whether one of the added records was removed by the other node. A node sees its own machine from inside,
// so the other node may be right although this node finds the address up. An address that a person forces up is exempt.
func (m *aloneMemory) putsBack(st *state.State, s *aloneService, added []record) bool {
	isForced := func(a netip.Addr) bool {
		o := st.Override(rota.EndpointID{Service: s.Name, Address: a})
		return st.IsActive(o, st.At()) && o.Action == rota.ActionForceUp
	}
	return slices.ContainsFunc(added, func(r record) bool {
		return m.removed[r] && !slices.ContainsFunc(addressesOf(s.Service, r.data), isForced)
	})
}

// wants returns the wanted RRsets of the service, reduced to what a node may write without a leader. It returns nil if
// this node finds none of the wanted addresses or aliases up.
//
// The node adds an address or alias only if it finds that endpoint up. If no wanted address of a family is up, the
// family keeps its present records, unless a working CNAME replaces them, or the selection leaves out dead IPv6
// addresses.
func (s *aloneService) wants(d desire, have index) (out []selection.Want) {
	all := slices.DeleteFunc(d.fitWants(adaptWants(d.caps, d.state, d.state.WantsOf(s.Service, d.place))), func(w selection.Want) bool {
		_, read := d.want(w.Set.Key())
		return !read
	})
	works := func(w selection.Want) bool { return !w.Derived && slices.ContainsFunc(w.Set.Data, s.findsUp) }
	if !slices.ContainsFunc(all, works) {
		return nil
	}
	byAlias := slices.ContainsFunc(all, func(w selection.Want) bool { return w.Set.Type == rota.TypeCNAME && works(w) })
	lostIPv6 := d.selection(s.Name).LeavesOutDeadIPv6(s.Service)
	for _, w := range all {
		w.Set.TTL = max(w.Set.TTL, d.caps.MinTTL)
		switch k := w.Set.Key(); {
		case works(w):
			_, w.Set.Data = partition(w.Set.Data, func(data string) bool { return have.holds(record{k, data}) || s.findsUp(data) })
		case k.Type == rota.TypeAAAA && lostIPv6:
		case !w.Derived && !byAlias && k.Type != rota.TypeCNAME:
			w.Set, w.Drop = have.get(k), nil
		}
		out = append(out, w)
	}
	return out
}

// change compares wants with the DNS. It returns the resulting change, and whether the change removes a record.
func (s *aloneService) change(d desire, wants []selection.Want, have index) (out aloneChange, removes bool) {
	own, _ := splitDerived(wants)
	for _, w := range own {
		c := rota.Change{Old: rota.RRset{Data: affectedData(w, have[w.Set.Key()])}, New: w.Set}
		if out.answer += fmt.Sprint(w.Set.Data); len(c.Added()) > 0 {
			out.cause = max(out.cause, causeBetter)
		}
		for _, data := range c.Removed() {
			out.cause, removes = max(out.cause, causeToRemove(d.state, s.Service, data)), true
		}
	}
	return out, removes
}

// causeToRemove returns why a record of a service would leave.
func causeToRemove(st *state.State, v *rota.Service, data string) changeCause {
	cause, sel := causeBetter, st.Selection(v.Name)
	for _, a := range addressesOf(v, data) {
		switch m := sel.Candidate(a); {
		case sel.IsOut(a) && (!st.IsLocal() || v.Policy.FailsOverLocally()):
			return causeFailure
		case byPerson(m):
			cause = causeOrder
		}
	}
	return cause
}

// hasForeignRecord reports whether somebody may have changed the name by hand.
func (s *aloneService) hasForeignRecord() bool {
	return slices.ContainsFunc(s.records, func(r record) bool {
		return len(addressesOf(s.Service, r.data)) == 0 && !slices.Contains(CNAMETargets(s.Service), r.data)
	})
}

// mayBeHeld reports whether the other node may have begun a hold that this node's selection lacks. If only the committed
// state has a hold, this node has ended that hold, as after `rota failback --here`.
func (s *aloneService) mayBeHeld(st *state.State) bool {
	if !s.Policy.Failback.TakesPerson() {
		return false
	}
	if st.KeepsEarlierAnswer(s.Name) {
		return true // That answer may be older than a committed hold.
	}
	return st.Selection(s.Name).FailedOverTo() == 0 && st.Committed().Selection(s.Name).FailedOverTo() == 0
}

// heldAmong returns the services for which one of the records leads to an endpoint that waits for a failback, sorted.
func (d desire) heldAmong(records []record) (services []rota.Name) {
	for _, r := range records {
		v := d.state.Service(r.key.Name)
		if v == nil || d.state.Selection(v.Name) == nil {
			continue
		}
		sel := d.state.SelectionFor(v.Name, d.place)
		isHeld := func(a netip.Addr) bool {
			m := sel.Candidate(a)
			return m != nil && m.Priority < sel.FailedOverTo()
		}
		if slices.ContainsFunc(addressesOf(v, r.data), isHeld) {
			services = append(services, v.Name)
		}
	}
	slices.Sort(services)
	return slices.Compact(services)
}

// toChange returns the desire for only the services that may change.
func (d desire) toChange() desire {
	if d.alone != nil {
		d.wants = d.alone.wants
	}
	return d
}

// untouched returns the existing RRsets of all services that the plan does not change. A node without a leader plans
// only the services that toChange selects, so the plan's own list, ZonePlan.Unchanged, would omit the other services.
func (d desire) untouched(p ZonePlan, sets []rota.RRset) []rota.RRset {
	have := indexOf(sets)
	for _, c := range p.Changes {
		delete(have, c.Key())
	}
	out := []rota.RRset{}
	for _, k := range d.keys() {
		if len(have[k].Data) > 0 {
			out = append(out, have[k])
		}
	}
	return out
}

// whyAlone explains a change of a node without a leader.
func (d desire) whyAlone(c rota.Change) string {
	for _, data := range c.Removed() {
		switch causeToRemove(d.state, d.state.Service(c.Key().Name), data) {
		case causeFailure:
			return "no node leads, and " + data + " fails for this one"
		case causeOrder:
			return "no node leads, and " + data + " is taken out on this one"
		}
	}
	return "no node leads, and these endpoints are the best that work"
}
