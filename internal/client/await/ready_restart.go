package await

import (
	"context"
	"slices"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/progress"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// awaitRestart waits until the overrides can end without sending clients to an application that is still starting.
// A deploy script gives the command right after the restart, when the verdicts still say up.
func (r *Ready) awaitRestart(ctx context.Context) error {
	for {
		endpoints, err := r.awaitedEndpoints(ctx)
		if err != nil {
			return err
		}
		r.probes.observe(endpoints) // an address without a route then passes in the same poll as its partner
		if mayReturn(endpoints, r.probes.Step) {
			return nil
		}
		for _, e := range endpoints {
			r.reportRestart(e)
		}
		if err := r.probes.Ask(ctx, endpoints); err != nil {
			return err
		}
		if err := clock.Pause(ctx, Interval, nil); err != nil {
			return err
		}
	}
}

// awaitedEndpoints lists the endpoints that the command would bring back, and gives up those with a replaced override.
func (r *Ready) awaitedEndpoints(ctx context.Context) ([]status.EndpointView, error) {
	if len(r.own.awaited) == 0 {
		return nil, nil
	}
	endpoints, err := r.endpoints(ctx)
	if client.NotFound(err) {
		return nil, nil // an override outlives its endpoint
	}
	if err != nil {
		return nil, err
	}
	isAwaited := func(e status.EndpointView) bool { return r.own.awaited[EndpointID(e)] }
	for _, e := range endpoints {
		if isAwaited(e) && r.own.isReplacedBy(e.Override) {
			r.own.giveUp(*e.Override, e.AddressText())
		}
	}
	return immutable.Filter(endpoints, isAwaited), nil
}

// returnedBy returns the endpoints that an order would take from being out to being decided by their checks.
func returnedBy(preview api.OverrideReply) map[rota.EndpointID]bool {
	returns := map[rota.EndpointID]bool{}
	for _, o := range preview.Ended {
		if o.Action != rota.ActionForceUp {
			returns[o.Endpoint] = true
		}
	}
	for _, o := range preview.Standing {
		delete(returns, o.Endpoint)
	}
	return returns
}

// mayReturn reports whether the overrides of some endpoints may end now. They all end together.
//
// An endpoint that is down does not delay the others, because its verdict keeps it out of the answer. That is weaker
// than the override: the failure raises alarms, and several hosts that restart at once cause a panic. So the overrides
// stay as long as all endpoints are down, when no client would gain from their end.
func mayReturn(endpoints []status.EndpointView, probe func(status.EndpointView) progress.Step) bool {
	isUnconfirmed := func(e status.EndpointView) bool { return !probe(e).Done }
	if slices.ContainsFunc(endpoints, isUnconfirmed) {
		return false
	}
	return !areAllFailing(withoutUncheckedPartners(endpoints))
}

// withoutUncheckedPartners leaves out the endpoints to which no vantage has a route, if another address of their service
// fails. At a node without IPv6, the IPv6 address of a broken application has no verdict, but is no reason to end a drain.
func withoutUncheckedPartners(endpoints []status.EndpointView) []status.EndpointView {
	hasFailure := map[string]bool{}
	for _, e := range immutable.Filter(endpoints, isFailing) {
		hasFailure[e.Service] = true
	}
	return immutable.Filter(endpoints, func(e status.EndpointView) bool {
		return !isUnreachableForAll(e) || !hasFailure[e.Service]
	})
}

// areAllFailing is false if there are no endpoints.
func areAllFailing(endpoints []status.EndpointView) bool {
	mayWork := func(e status.EndpointView) bool { return !isFailing(e) }
	return len(endpoints) > 0 && !slices.ContainsFunc(endpoints, mayWork)
}

// reportRestart tells what an endpoint still lacks to count as restarted.
func (r *Ready) reportRestart(e status.EndpointView) {
	step := r.probes.Step(e)
	if isFailing(e) {
		step = progress.Waiting("not up yet: a check fails")
	}
	r.report(e, step.Text, step.Done)
}

// isFailing reports whether an endpoint is down by a check that it should pass.
func isFailing(e status.EndpointView) bool {
	return e.Verdict == rota.Down && !e.Trial && !isReplica(e)
}
