package status

import (
	"cmp"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/witness"
)

// Clients get what the name servers have, which is not always what rota wants, or what it has written.

// outlet is a DNS in which a service is published, or one of its name servers.
type outlet struct {
	publisher string
	zone      *PublishedZone // nil: rota's own name server, or it is not known
	has       map[string]bool
	known     bool      // has is what clients get; otherwise they get the answer
	stale     bool      // without known: they may also get what has left the answer
	since     time.Time // with stale: what failed before has left it; zero: not known
	lags      string    // why it lacks what this node has decided alone, after "because"
	server    string    // it is only this name server, which does not follow the others
}

func (v *View) outlets(svc *rota.Service) []outlet {
	var out []outlet
	for _, publisher := range svc.Publish {
		switch {
		case publisher == rota.Embedded:
			out = append(out, v.ownOutlet(svc))
		case v.lagsBehindCopy(svc, publisher) && !v.failsToWrite(svc, publisher):
			out = append(out, v.committedOutlet(svc, publisher, "only a leader writes to "+publisher))
		default:
			out = append(out, v.publisherOutlet(svc, publisher))
		}
	}
	if v.State.DecidedLocally(svc.Name) && isTransferred(v.State, svc) {
		out = append(out, v.committedOutlet(svc, rota.Embedded, "secondary name servers only receive changes made by a leader"))
	}
	for _, publisher := range svc.Publish {
		for _, a := range v.stuckServers(publisher, svc.Name) {
			o := outlet{publisher: publisher, server: a.Server, has: setOf(a.Data), known: !a.Unknown, stale: a.Unknown}
			if !a.Since.IsZero() {
				o.since = a.Since.Add(-lagNoticedWithin)
			}
			out = append(out, o)
		}
	}
	return out
}

// failsToWrite reports whether this node runs a publisher that cannot write the zone of a service. Then the DNS may lack
// even the committed records.
func (v *View) failsToWrite(svc *rota.Service, publisher string) bool {
	z := cmp.Or(v.Publishers.zoneOf(publisher, svc), v.Publishers.failedSearch(publisher))
	return v.readsDNS(publisher) && z != nil && z.State == "failing"
}

func (v *View) ownOutlet(svc *rota.Service) outlet {
	o := outlet{publisher: rota.Embedded, known: v.nodeFreeze != nil || v.State.Selection(svc.Name).WarmingUp()}
	if o.known {
		state := v.State
		if v.nodeFreeze != nil {
			state = v.answered
		}
		var data []string
		for _, set := range state.Records(svc.Name) {
			data = append(data, set.Data()...)
		}
		o.has = setOf(data)
	}
	return o
}

func (v *View) publisherOutlet(svc *rota.Service, publisher string) outlet {
	o := outlet{publisher: publisher, zone: cmp.Or(v.Publishers.zoneOf(publisher, svc), v.Publishers.failedSearch(publisher))}
	if !v.readsDNS(publisher) || o.zone == nil {
		return o
	}
	if !o.zone.isUnreadable() {
		var data []string
		for _, s := range o.zone.recordsOf(svc.Name) {
			data = append(data, s.Data...)
		}
		o.has, o.known = setOf(data), !o.zone.Read.IsZero() || len(o.zone.Records) > 0
		return o
	}
	seen := v.lastSeen(publisher, svc.Name)
	o.has = setOf(dataOf(seen))
	o.known = len(o.has) > 0
	o.stale = !o.known
	return o
}

// isUnreadable reports whether this leader has tried to read the zone, and never could.
func (z *PublishedZone) isUnreadable() bool {
	return z.Read.IsZero() && len(z.Records) == 0 && z.State == "failing"
}

func dataOf(seen []witness.LastAnswer) (data []string) {
	for _, a := range seen {
		data = append(data, a.Data...)
	}
	slices.Sort(data)
	return slices.Compact(data)
}

func setOf(data []string) map[string]bool {
	if len(data) == 0 {
		return nil
	}
	set := make(map[string]bool, len(data))
	for _, d := range data {
		set[d] = true
	}
	return set
}

// isSeen reports whether this node knows what the DNS has, and does not only conclude that from the state.
func (o *outlet) isSeen() bool {
	return o.lags == "" && (o.known || o.publisher == rota.Embedded && !o.stale)
}

func (o *outlet) hasRecordOf(m *selection.Candidate) bool {
	_, data := recordOf(m)
	return o.has[data]
}

// gives reports whether clients of this DNS get an endpoint. Another DNS is not expected to have one that was never up.
func (o *outlet) gives(m *selection.Candidate, downSince func() time.Time) bool {
	switch {
	case o.known:
		return o.hasRecordOf(m)
	case o.stale && m.Health == rota.Down:
		return !m.New && !downSince().Before(o.since)
	}
	return m.Serves() && (o.publisher == rota.Embedded || !m.New && m.Health != rota.Unknown)
}
