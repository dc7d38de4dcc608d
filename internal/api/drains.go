package api

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/api/progress"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
)

// DrainsPath is where `rota status` asks which hosts are safe to stop.
const DrainsPath = "/api/v1/drains"

// Limits of the queries that readers of a drained host cause.
const (
	drainsReplyWithin = time.Second      // a silent name server must not hold up a page
	unconfirmedLasts  = time.Second      // before the name servers are asked again
	confirmedLasts    = 10 * time.Second // the same after they have confirmed the removal
	findingExpires    = 5 * time.Minute  // until then, a finding counts while the next round of queries is running
)

// Drains says whether hosts are safe to stop, by the function behind `rota drain --wait`. That function asks the name
// servers, so all readers share its results, and only one round of queries runs at a time.
type Drains struct {
	view     func() *status.View
	now      func() time.Time
	drained  func(context.Context, *status.View, *rota.Service, status.EndpointView) progress.Step
	toLeader func(http.ResponseWriter, *http.Request, bool) bool // Options.ToLeader; may be nil

	mu       sync.Mutex // guards the fields below
	findings map[rota.EndpointID]drainFinding
	round    *drainRound // nil: none is running
	closed   bool
}

// drainRound is a round of queries. It may outlast the request that has started it.
type drainRound struct {
	cancel context.CancelFunc
	done   chan struct{}
}

// drainFinding is what the name servers have said about an endpoint.
type drainFinding struct {
	step  progress.Step
	basis drainBasis
	at    time.Time
}

// drainBasis is what a finding depends on. With another basis, the endpoint may have been in the DNS again.
type drainBasis struct {
	ordered, answerChanged time.Time
	event                  uint64 // that has changed the answer
	publishers             string
}

// takenOut is an endpoint that is meant to get no clients.
type takenOut struct {
	service  *rota.Service
	endpoint status.EndpointView
	basis    drainBasis
}

func (e *takenOut) id() rota.EndpointID {
	return rota.EndpointID{Service: e.service.Name, Address: e.endpoint.Endpoint}
}

// HostDrain says how far the drain of a host has come.
type HostDrain struct {
	Host string `json:"host" doc:"Host name of the endpoints, or else their address."`
	progress.Stop
}

type drainsInput struct {
	Match    string `query:"match" maxLength:"300" doc:"Only the hosts of these endpoints. SERVICE, SERVICE/ADDRESS, ADDRESS, HOST, site:NAME or label:KEY=VALUE."`
	Together bool   `query:"together" doc:"With match: return one item for all these endpoints, whose host is the pattern."`
}

// list returns the hosts that an override takes out of some service, sorted.
func (d *Drains) list(ctx context.Context, in *drainsInput) (*List[HostDrain], error) {
	v := d.view()
	var ids []rota.EndpointID
	if in.Match == "" {
		for _, o := range v.State.Overrides() {
			ids = append(ids, o.Endpoint)
		}
	} else {
		var err error
		if ids, err = v.State.Matcher().Match(in.Match); err != nil {
			return nil, noMatch(v.State, in.Match, err)
		}
	}
	if in.Match != "" && in.Together {
		return list(v.State, []HostDrain{{Host: in.Match, Stop: d.stops(ctx, v, ids)[0]}}), nil
	}
	byHost := map[string][]rota.EndpointID{}
	for _, id := range ids {
		o := v.State.Override(id)
		if e := endpointOf(v.State, id); e != nil && o.TakesOut() && v.State.IsActive(o, v.Now) {
			byHost[HostOf(e)] = append(byHost[HostOf(e)], id)
		}
	}
	hosts := slices.Sorted(maps.Keys(byHost))
	groups := make([][]rota.EndpointID, len(hosts))
	for i, host := range hosts {
		groups[i] = byHost[host]
	}
	var out []HostDrain
	for i, stop := range d.stops(ctx, v, groups...) {
		out = append(out, HostDrain{Host: hosts[i], Stop: stop})
	}
	return list(v.State, out), nil
}

// Stop says whether the servers of the endpoints that a pattern matches can be stopped. It uses the same view as list,
// because all readers share the findings.
func (d *Drains) Stop(ctx context.Context, match string) progress.Stop {
	if mayCauseQueries(ctx) {
		if stop, asked := d.askLeader(ctx, match); asked {
			return stop
		}
	}
	v := d.view()
	ids, err := v.State.Matcher().Match(match)
	if err != nil {
		return progress.Stop{Missing: "the endpoints have just been removed"}
	}
	return d.stops(ctx, v, ids)[0]
}

func mayCauseQueries(ctx context.Context) bool {
	return auth.AccessKnown.Allows(auth.CallerOf(ctx).Role)
}

// stops says for each group of endpoints whether its servers can be stopped. It asks name servers only about groups
// that are taken out of all services, and only for a caller who may ask for the progress of a drain.
func (d *Drains) stops(ctx context.Context, v *status.View, groups ...[]rota.EndpointID) []progress.Stop {
	out := make([]progress.Stop, len(groups))
	open := make([][]takenOut, len(groups)) // empty where the node's memory has the result
	for i, ids := range withSameServers(v.State, groups) {
		open[i], out[i] = endpointsToAsk(v, ids)
		if n := fallbacksTo(v.State, ids); n > 0 {
			open[i], out[i] = nil, progress.Stop{InUse: out[i].InUse + n}
		}
	}
	unasked := "sign in, so that rota asks the name servers"
	if mayCauseQueries(ctx) {
		unasked = "rota is still asking the name servers"
		d.refresh(ctx, v, open)
	}
	for i, endpoints := range open {
		if len(endpoints) > 0 {
			out[i] = d.stopOf(endpoints, unasked)
		}
	}
	return out
}

// endpointsToAsk returns the endpoints of a server, or else why the server cannot be stopped whatever the name servers
// say.
func endpointsToAsk(v *status.View, ids []rota.EndpointID) ([]takenOut, progress.Stop) {
	var endpoints []takenOut
	var stop progress.Stop
	inUse := map[rota.Name]bool{}
	for _, id := range ids {
		svc := v.State.Service(id.Service)
		e := v.Endpoints(svc, func(e *rota.Endpoint) bool { return e.Address == id.Address })[0]
		switch {
		case !progress.IsTakenOut(e) && e.Verdict != rota.Draining:
			inUse[svc.Name] = true
		case e.InAnswer:
			stop.Missing = e.Service + ": " + progress.StillAnswered(e).Text
		case v.NeedsDrainedStandby(svc, id.Address):
			stop.Missing = e.Service + ": no other endpoint is up, so clients may need this standby"
		case e.InDNS == status.InDNSYes:
			stop.Missing = cmp.Or(stop.Missing, "the DNS still has it for "+e.Service)
		default:
			endpoints = append(endpoints, takenOut{svc, e, basisOf(v.State, svc, e.Override)})
		}
	}
	switch {
	case len(inUse) > 0:
		return nil, progress.Stop{InUse: len(inUse)}
	case stop.Missing != "":
		return nil, stop
	}
	return endpoints, stop
}

// basisOf returns the basis of an endpoint in a service. Its override may be nil.
func basisOf(st *state.State, svc *rota.Service, o *rota.Override) drainBasis {
	basis := drainBasis{publishers: strings.Join(svc.Publish, " ")}
	if o != nil {
		basis.ordered = o.Set
	}
	for place := range st.Catalog().SiteMap().Places() {
		if sel := st.SelectionFor(svc.Name, place); sel != nil && !sel.At.Before(basis.answerChanged) {
			basis.answerChanged, basis.event = sel.At, max(basis.event, sel.Index)
		}
	}
	return basis
}

// stopOf combines the findings about the endpoints of a server. unasked explains a missing finding.
func (d *Drains) stopOf(endpoints []takenOut, unasked string) progress.Stop {
	var steps, missing []progress.Step
	for i := range endpoints {
		if found, ok := d.finding(&endpoints[i]); ok {
			found.step.Text = endpoints[i].endpoint.Service + ": " + found.step.Text
			steps = append(steps, found.step)
		} else {
			missing = []progress.Step{{Text: unasked}}
		}
	}
	return progress.StopAfter(append(steps, missing...)) // a finding explains more than a missing one
}

// finding returns what is known about an endpoint, if that still counts.
func (d *Drains) finding(e *takenOut) (drainFinding, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	found, ok := d.findings[e.id()]
	return found, ok && found.basis == e.basis && d.now().Sub(found.at) < findingExpires
}

// isDue reports whether the name servers should be asked again.
func (f drainFinding) isDue(now time.Time) bool {
	if f.step.Unconfirmed() {
		return now.Sub(f.at) >= unconfirmedLasts
	}
	cachesHaveExpired := !f.step.Done && !now.Before(f.step.CachedUntil)
	return cachesHaveExpired || now.Sub(f.at) >= confirmedLasts
}

// due returns the endpoints of a server for which the name servers should be asked. While one endpoint is unconfirmed,
// the others cannot change the result, so that endpoint comes first, and those without a finding come next.
func (d *Drains) due(endpoints []takenOut) []takenOut {
	var unconfirmed, unknown, confirmed []takenOut
	for _, e := range endpoints {
		found, ok := d.finding(&e)
		switch {
		case !ok:
			unknown = append(unknown, e)
		case found.step.Unconfirmed() && !found.isDue(d.now()):
			return nil
		case found.step.Unconfirmed():
			unconfirmed = append(unconfirmed, e)
		case found.isDue(d.now()):
			confirmed = append(confirmed, e)
		}
	}
	return slices.Concat(unconfirmed, unknown, confirmed)
}

// refresh renews the findings that are due, and waits for at most drainsReplyWithin.
func (d *Drains) refresh(ctx context.Context, v *status.View, servers [][]takenOut) {
	ctx, cancel := context.WithTimeout(ctx, drainsReplyWithin)
	defer cancel()
	hasDue := func(endpoints []takenOut) bool { return len(d.due(endpoints)) > 0 }
	for isOwn := false; !isOwn && slices.ContainsFunc(servers, hasDue); {
		var round *drainRound
		if round, isOwn = d.join(ctx, v, servers); round == nil {
			return
		}
		select {
		case <-round.done:
		case <-ctx.Done():
			return
		}
	}
}

// join returns the running round, or starts a round for these servers. It returns nil after close.
func (d *Drains) join(ctx context.Context, v *status.View, servers [][]takenOut) (round *drainRound, isOwn bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.round != nil || d.closed {
		return d.round, false
	}
	maps.DeleteFunc(d.findings, func(_ rota.EndpointID, f drainFinding) bool { return d.now().Sub(f.at) >= findingExpires })
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), findingExpires)
	round = &drainRound{cancel: cancel, done: make(chan struct{})}
	d.round = round
	go func() {
		defer close(round.done)
		defer cancel()
		for _, endpoints := range servers {
			d.ask(ctx, v, d.due(endpoints))
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		d.round = nil
	}()
	return round, true
}

// ask asks the name servers about some endpoints, and ends at the first one that they do not confirm.
func (d *Drains) ask(ctx context.Context, v *status.View, endpoints []takenOut) {
	for _, e := range endpoints {
		if ctx.Err() != nil {
			return
		}
		step := d.drained(ctx, v, e.service, e.endpoint)
		d.mu.Lock()
		d.findings[e.id()] = drainFinding{step: step, basis: e.basis, at: d.now()}
		d.mu.Unlock()
		if step.Unconfirmed() {
			return
		}
	}
}

// close ends the running round, and allows no further one.
func (d *Drains) close() {
	d.mu.Lock()
	round := d.round
	d.closed = true
	d.mu.Unlock()
	if round != nil {
		round.cancel()
		<-round.done
	}
}
