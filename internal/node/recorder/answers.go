package recorder

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/history"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// servedAnswers is what this node knows at one moment of the records that clients get. These can differ from the
// records that rota has chosen, for example while a name server refuses updates.
type servedAnswers struct {
	view   *status.View                     // says what each DNS has; nil: nothing was recorded yet
	frozen *state.State                     // from which the own name server answers; nil: the node is not frozen
	routes map[string]*provider.RouteLimits // of the publishers whose DNS chooses by area or weight
	undone undoneChange                     // counts in place of the records that were read
	writes leaderWrites                     // count where this node reads no records

	oldTTLs readiness.OldTTLs
}

type servedZoneKey struct {
	publisher string
	zone      rota.Name
}

// zones returns the zones of all publishers.
func (s servedAnswers) zones() map[servedZoneKey]status.PublishedZone {
	out := map[servedZoneKey]status.PublishedZone{}
	for _, p := range cmp.Or(s.view, &status.View{}).Publishers {
		for _, z := range p.Zones {
			out[servedZoneKey{p.Publisher, z.Zone}] = z
		}
	}
	return out
}

// changedSince returns the names whose records may have changed without a change of the state.
func (s servedAnswers) changedSince(before servedAnswers) (names []rota.Name) {
	v, was := s.view, cmp.Or(before.view, s.view)
	readsOther := func(p status.PublisherStatus) bool { return v.ReadsDNS(p.Publisher) != was.ReadsDNS(p.Publisher) }
	if slices.ContainsFunc(v.Publishers, readsOther) {
		return slices.Collect(v.State.ServiceList().Names())
	}
	if s.frozen != before.frozen {
		names = state.AffectedServices(cmp.Or(before.frozen, v.State), cmp.Or(s.frozen, v.State))
	}
	if !maps.Equal(v.NodeFaults(), was.NodeFaults()) {
		names = slices.AppendSeq(names, maps.Keys(v.NodeFaults()))
		names = slices.AppendSeq(names, maps.Keys(was.NodeFaults()))
	}
	names = append(names, v.DeadAtLeaderSince(was)...)
	old := before.zones()
	for key, z := range s.zones() {
		names = append(names, differingNames(old[key].Records, z.Records)...)
	}
	return names
}

// undoneChange is a change of another writer at a publisher.
type undoneChange struct {
	rota.ForeignChange
	publisher string
}

// undoneSince returns a change of another writer for each name that has had one since an earlier moment. rota undoes such
// a change as soon as it reads it, so the recorder sees no reading that has it.
func (s servedAnswers) undoneSince(before servedAnswers) map[rota.Name]undoneChange {
	out, old := map[rota.Name]undoneChange{}, before.zones()
	for key, z := range s.zones() {
		var known time.Time
		if changes := old[key].Foreign; len(changes) > 0 { // the newest first
			known = changes[0].Last
		}
		for _, c := range z.Foreign {
			if c.Last.After(known) && slices.Contains(rota.AnswerTypes, c.Key.Type) {
				out[c.Key.Name] = undoneChange{c, key.publisher}
			}
		}
	}
	return out
}

// applyTo returns the records of a name as the other writer had left them.
func (c undoneChange) applyTo(sets []rota.RRset) []rota.RRset {
	others := immutable.Filter(sets, func(set rota.RRset) bool { return set.Type != c.Key.Type })
	return append(others, rota.RRset{Name: c.Key.Name, Type: c.Key.Type, Data: c.Data})
}

// aroundUndone returns the answer that another writer gave the clients, and the answer with which rota has replaced it.
// Caches give up each answer within its own TTL.
func (s servedAnswers) aroundUndone(svc *rota.Service, c undoneChange) (foreign, restored history.Answer) {
	restored = s.answer(svc, c.Last)
	restored.TTL = max(restored.TTL, c.TTL)

	s.undone = c
	foreign = s.answer(svc, c.Since)
	foreign.At, foreign.TTL = c.Since, svc.TTL
	return foreign, restored
}

// differingNames compares two readings of a zone.
func differingNames(a, b []rota.RRset) (names []rota.Name) {
	if len(a) > 0 && len(a) == len(b) && &a[0] == &b[0] { // a publisher never changes a reading
		return nil
	}
	for len(a)+len(b) > 0 {
		switch {
		case len(a) > 0 && len(b) > 0 && a[0].Equal(b[0]):
			a, b = a[1:], b[1:]
		case len(b) == 0 || len(a) > 0 && a[0].Name <= b[0].Name:
			names = append(names, a[0].Name)
			a = a[1:]
		default:
			names = append(names, b[0].Name)
			b = b[1:]
		}
	}
	return names
}

// recordShares has the share of the clients for the data of each record. Each DNS and each type of record adds 1.
type recordShares map[string]float64

// noRecord is the key for the clients of a DNS that has no address and no alias for the name.
const noRecord = ""

func (r recordShares) addOwn(svc *rota.Service, records selection.Records) {
	empty := true
	for _, t := range rota.AnswerTypes {
		if set := records.Of(t); len(set.RRs)+len(set.Replaced) == 0 {
			continue
		}
		for _, x := range nameserver.Shares(svc, records, t) {
			r[x.String()] += x.Shuffled
			empty = false
		}
	}
	if empty {
		r[noRecord]++
	}
}

func (r recordShares) addPublished(sets []rota.RRset) {
	empty := true
	for _, set := range sets {
		if slices.Contains(rota.AnswerTypes, set.Type) && len(set.Data) > 0 {
			r.addSet(set)
			empty = false
		}
	}
	if empty {
		r[noRecord]++
	}
}

// addSet divides the clients of an RRset by its weights, or equally if it has none.
func (r recordShares) addSet(set rota.RRset) {
	weights := 0.0
	for _, v := range set.Variants {
		weights += float64(v.Weight)
	}
	if weights == 0 {
		r.addEqually(set.Data, 1)
		return
	}
	for _, v := range set.Variants {
		r.addEqually(v.Data, float64(v.Weight)/weights)
	}
}

func (r recordShares) addEqually(records []string, share float64) {
	for _, data := range records {
		r[data] += share / float64(len(records))
	}
}

// answer returns what the clients of a service get. looked is when the recorder last saw the service unchanged. In a
// surge that is up to a minute ago, so the time of the change is taken from the state.
func (s servedAnswers) answer(svc *rota.Service, looked time.Time) history.Answer {
	sel := s.view.State.Selection(svc.Name)
	if sel == nil {
		return history.Answer{}
	}
	out := history.Answer{At: sel.At, TTL: svc.TTL}
	shares := recordShares{}
	for _, publisher := range svc.Publish {
		sets, written, isRead := s.view.Reading(publisher, svc)
		if publisher == s.undone.publisher {
			sets, isRead = s.undone.applyTo(sets), true
		}
		if known := s.writes[publishedName{publisher, svc.Name}]; known != nil && !isRead && known.says() {
			sets, written, isRead = known.sets, known.at, true
			out.Missed = out.Missed || known.isMissed || known.isGuessed
			out.Assumed = out.Assumed || s.view.LeaderReportsDead(svc.Name) && !s.hasDead(svc, sets)
			if known.isGuessed {
				looked = written
			}
		}
		switch {
		case publisher == rota.Embedded:
			shares.addOwn(svc, s.view.OwnRecords(svc.Name))
		case isRead:
			shares.addPublished(sets)
			out.At = rota.Later(out.At, written)
			for _, set := range sets {
				out.TTL = max(out.TTL, set.TTL)
			}
		default:
			out.Assumed = true
		}
	}
	out.At = rota.Later(out.At, looked)
	out.Unread = out.Assumed && len(shares) == 0
	for i := range svc.Endpoints {
		e, since := pastHealth(s.view, sel, &svc.Endpoints[i])
		out.Endpoints = append(out.Endpoints, e)
		out.At = rota.Later(out.At, since)
	}
	old := s.oldTTLs.Longest(svc.Name, svc.Publish, out.At)
	out.TTL = uint32(readiness.Delay{TTL: out.TTL, OldTTLLeft: old.Left(out.At)}.Total() / time.Second)
	shares.divide(svc, &out)
	return out
}

// recordData returns the data of the record that leads to an endpoint.
func recordData(e *rota.Endpoint) string {
	if e.Alias {
		return e.Name.String()
	}
	return e.Address.String()
}

// divide sets the shares of an answer. The addresses of an alias have equal parts of its share.
func (r recordShares) divide(svc *rota.Service, out *history.Answer) {
	total := 0.0
	for _, share := range r {
		total += share
	}
	total = max(math.Round(total), 1) // the order of a map must not change the last digits
	data := make([]string, len(svc.Endpoints))
	addresses := map[string]float64{}
	for i := range svc.Endpoints {
		data[i] = recordData(&svc.Endpoints[i])
		addresses[data[i]]++
	}
	for i, d := range data {
		out.Endpoints[i].Share = r[d] / addresses[d] / total
	}
	var others []string
	for d := range r {
		if addresses[d] == 0 {
			others = append(others, d)
		}
	}
	slices.Sort(others)
	for _, d := range others {
		if d == noRecord || d == svc.Safety.Fallback.String() {
			out.Nothing += r[d] / total
		} else {
			out.Unlisted += r[d] / total
		}
	}
}

// pastHealth returns whether an endpoint works, and since when its verdict says so. An endpoint with tied votes counts
// as down only if rota has moved its clients away for that reason.
func pastHealth(v *status.View, sel *selection.Selection, e *rota.Endpoint) (out history.Answered, since time.Time) {
	out.Address = e.Address
	verdict := v.State.PresentVerdict(sel.Service, e)
	candidate := sel.Candidate(e.Address)
	switch {
	case verdict.Status == rota.Unknown:
	case verdict.Status == rota.Down:
		out.Health = history.Down
		out.Failed = v.FailureBegan(verdict, verdict.Since)
	case candidate != nil && candidate.Cause == selection.CauseDisputed:
		out.Health = history.Down
		out.Failed = v.FailureBegan(verdict, sel.At)
	case !verdict.Disputed:
		out.Health = history.Up
	}
	out.Absent = out.Health != history.Up && isAbsent(v.State, sel.Service, e)
	return out, verdict.Since
}

// isAbsent reports whether an endpoint is taken out for planned work.
func isAbsent(st *state.State, service rota.Name, e *rota.Endpoint) bool {
	o := st.Override(rota.EndpointID{Service: service, Address: e.Address})
	return o != nil && o.Action.IsAbsence()
}
