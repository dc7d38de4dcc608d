package incident

import (
	"cmp"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/eventtext"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// readEvents notes what people did, and changes of the leader.
func (e *entry) readEvents(records []explain.Record) {
	p := e.last()
	until := cmp.Or(p.Back, p.Ended)
	if p.Back.IsZero() && !p.Failover.Last.IsZero() { // an order may bring the endpoints back
		until = time.Time{}
	}
	for i := len(records) - 1; i >= 0 && records[i].Event.Index > e.read; i-- {
		x := &records[i].Event
		if !x.Requested.IsZero() && records[i].Refused == "" {
			e.notePlannedFailback(x)
		}
		switch at := stamp(cmp.Or(x.Given, x.At)); {
		case records[i].Refused != "", at.Before(e.began().Add(-ordersBefore)), !until.IsZero() && at.After(until):
		case x.Lead != nil && at.After(e.began().Add(-settling)) && x.Lead.Term > firstTerm:
			e.note(at, stepLeader, "Node "+x.Lead.Node+" becomes the leader, after an election or a restart.")
		case e.isOrderFor(x) && !beginsTerm(x, records[:i]):
			what := eventtext.Sentence(explain.Record{Event: *x, Omitted: explain.Omitted{Services: records[i].Omitted.Services}})
			e.note(at, stepOrder, humanize.Shorten(what, maxOrderText))
		}
	}
	if len(records) > 0 && until.IsZero() { // if it fails again, the time between counts too
		e.read = records[len(records)-1].Event.Index
	}
}

// maxOrderText limits the characters of an order in a time line.
const maxOrderText = 300

// beginsTerm reports whether an event has only the settings of a new leader. Under a Lease they name it as the vantage, which no person has edited.
func beginsTerm(x *state.Event, before []explain.Record) bool {
	return x.Edit != nil && len(x.Edit.Services)+len(x.Edit.Gone) == 0 && slices.ContainsFunc(before, func(r explain.Record) bool {
		return r.Event.Lead != nil && r.Event.Lead.Node == x.Actor && x.At.Sub(r.Event.At) < passingFor
	})
}

// firstTerm is that of the first leader: raft uses term 1 for the first members.
const firstTerm = 2

// isOrderFor reports whether a person has changed one of the services, or something for all.
func (e *entry) isOrderFor(x *state.Event) bool {
	switch x.Kind {
	case state.EventFreeze, state.EventThaw, state.EventInstruct, state.EventRestore:
		return true
	case state.EventOverride:
		return slices.ContainsFunc(x.Overrides, func(o rota.Override) bool { return e.concerns(o.Endpoint.Service) })
	case state.EventLift:
		return slices.ContainsFunc(x.Lift, func(id rota.EndpointID) bool { return e.concerns(id.Service) })
	case state.EventFailback:
		return slices.ContainsFunc(x.Failback, e.concerns)
	case state.EventShift:
		return x.Shift != nil && e.concerns(x.Shift.Service)
	case state.EventService:
		return slices.ContainsFunc(x.Added, func(a state.AddedChange) bool { return e.concerns(a.Service.Name) })
	case state.EventSpec:
		if d := x.Edit; d != nil {
			removesService := slices.ContainsFunc(d.Gone, e.concerns)
			editsService := slices.ContainsFunc(d.Services, func(s rota.Service) bool { return e.concerns(s.Name) })
			return d.Rest != nil || removesService || editsService
		}
		return x.Spec != nil && x.At.After(e.began()) // each first start has such an event
	}
	return false
}
