package scenario

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/clients"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Next lets time pass until answers may differ from those at its last call, and returns their names, sorted. After a step that may be at once. It returns
// false when Elapsed has reached limit and nothing else has changed.
func (o *Outage) Next(limit time.Duration) (changed []rota.Name, ok bool) {
	for {
		if changed = o.takeChanged(); len(changed) > 0 {
			return changed, true
		}
		if o.skipQuietTime(limit); !o.advanceOnce(limit) {
			return nil, false
		}
	}
}

func (o *Outage) takeChanged() []rota.Name {
	names := slices.AppendSeq(o.env.changed, maps.Keys(o.changedAtNodes))
	if o.seen != o.state {
		names = slices.AppendSeq(names, state.ChangedServices(o.seen, o.state))
	}
	if o.env.allChanged {
		names = slices.AppendSeq(names, o.state.ServiceList().Names())
	}
	for _, p := range o.publishers {
		if len(p.written) > 0 {
			names, p.written = slices.AppendSeq(names, maps.Keys(p.written)), map[rota.Name]bool{}
		}
	}
	o.seen, o.changedAtNodes, o.env.changed, o.env.allChanged = o.state, nil, nil, false
	return o.env.endpoints().withDependents(sortedSet(names))
}

// Focus narrows what an outage shows. The zero value shows all.
type Focus struct {
	Names     []rota.Name                      // sorted: Effects returns only these, also if nothing happens to them
	Client    netip.Addr                       // rota's own name server has only this client
	ClientMap func(*rota.SiteMap) *clients.Map // needed with Client
}

// Effect is what something does to one client. Its times count from that moment, and are without the TTL.
type Effect struct {
	Name          rota.Name
	Client        Client
	Before, After Answer
	Changed       time.Duration // the last change of the records or their shares; 0: none, or at once
	Lost          float64       // the largest Answer.Lost
	Recovered     time.Duration // since then no client is lost; it has no meaning if some still are
	Held          bool          // a safety limit has delayed a change of the records
}

// Effects calls do, and lets time pass until nothing changes any more, but at most for limit. It returns the answers that differ then, or with which
// more clients were lost meanwhile, sorted by name and client.
func (o *Outage) Effects(ctx context.Context, limit time.Duration, do func() error) ([]Effect, error) {
	o.takeChanged()
	before, start := o.Fork(), o.elapsed
	if err := do(); err != nil {
		return nil, err
	}
	o.env.changed = append(o.env.changed, o.Focus.Names...)
	byName := map[rota.Name][]Effect{}
	for more := true; more; more = !o.quietUntil(start+limit) && o.advanceOnce(start+limit) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		for _, n := range o.takeChanged() {
			if _, named := slices.BinarySearch(o.Focus.Names, n); named || o.Focus.Names == nil {
				byName[n] = o.updateEffects(byName[n], n, before)
			}
		}
	}
	var out []Effect
	for _, effects := range byName {
		for _, e := range effects {
			if p := o.publisher(e.Client.Publisher); p != nil {
				e.Held = !p.lastHeld[e.Name].Before(before.Now())
			}
			if o.Focus.Names != nil || e.Lost > e.Before.Lost() || e.Before.TTL != e.After.TTL || !slices.Equal(e.Before.Records, e.After.Records) {
				out = append(out, e)
			}
		}
	}
	slices.SortStableFunc(out, func(a, b Effect) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Client.Publisher, b.Client.Publisher), cmp.Compare(a.Client.Place, b.Client.Place), cmp.Compare(a.Client.Node, b.Client.Node))
	})
	return out, nil
}

// updateEffects adds the present answers to the effects on one name.
func (o *Outage) updateEffects(effects []Effect, n rota.Name, before *Outage) []Effect {
	for _, c := range o.Clients(n) {
		if !slices.ContainsFunc(effects, func(e Effect) bool { return e.Client == c }) {
			was := c
			was.Place = samePlace(c.Place, o.state, before.state)
			a := before.Answer(n, was)
			effects = append(effects, Effect{Name: n, Client: c, Before: a, After: a})
		}
	}
	for i := range effects {
		e, now := &effects[i], o.elapsed-before.elapsed
		a := o.Answer(n, e.Client)
		if !slices.EqualFunc(a.Records, e.After.Records, func(x, y Record) bool { return x.Data == y.Data && x.Share == y.Share }) {
			e.Changed = now
		}
		if e.After.Lost() > 0 {
			e.Recovered = now
		}
		e.After, e.Lost = a, max(e.Lost, a.Lost())
	}
	return effects
}

// samePlace returns the place in the state to that has the sites of a place in the state from. An edit may number the places anew.
func samePlace(p rota.Place, from, to *state.State) rota.Place {
	a, b := from.Catalog().SiteMap(), to.Catalog().SiteMap()
	if a == b || p == rota.DefaultPlace {
		return p
	}
	for q := range b.Places() {
		if slices.Equal(a.SitesOf(p), b.SitesOf(q)) {
			return q
		}
	}
	return rota.DefaultPlace
}
