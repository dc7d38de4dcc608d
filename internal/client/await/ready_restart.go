package await

import (
	"context"
	"net/url"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/progress"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// awaitRestart waits until the overrides can end without sending clients to an application that is still starting.
// A deploy script gives the command right after the restart, when the verdicts still say up.
func (r *Ready) awaitRestart(ctx context.Context) error {
	var preview api.OverrideReply
	err := client.OrderThroughRestart(ctx, func() (err error) {
		preview, err = r.Preview(ctx)
		return err
	})
	hasNothingToEnd := client.NotFound(err) || exitcode.Of(err) == exitcode.Held
	if hasNothingToEnd {
		return nil // the real order reports this, and also ends an override that still waits on another node
	}
	if err != nil {
		return err
	}
	returns := returnedBy(preview)
	for {
		endpoints, err := r.endpoints(ctx)
		if client.NotFound(err) {
			return nil // an override outlives its endpoint
		}
		if err != nil {
			return err
		}
		endpoints = immutable.Filter(endpoints, func(e status.EndpointView) bool { return returns[EndpointID(e)] })
		if mayReturn(endpoints, r.since) {
			if pass, err := r.passRequestedProbes(ctx, endpoints); pass || err != nil {
				return err
			}
		}
		for _, e := range endpoints {
			if step := restartStep(e, r.since); !step.Done {
				r.report(e, step.Text, false)
			}
		}
		if err := clock.Pause(ctx, Interval, nil); err != nil {
			return err
		}
	}
}

// passRequestedProbes asks for probes of the endpoints that are up, if the node lacks regular probes of them. It
// reports whether they all pass. Waiting would not do, because a standby under a Lease never gets regular probes.
func (r *Ready) passRequestedProbes(ctx context.Context, endpoints []status.EndpointView) (bool, error) {
	for _, e := range endpoints {
		if e.Verdict != rota.Up || !e.LacksProbe {
			continue
		}
		var passing api.Progress
		query := url.Values{"name": {e.Service}, "endpoint": {e.Endpoint.String()}, "goal": {"passing"}}
		if err := r.Client.GetThroughRestart(ctx, api.ProgressPath, query, &passing); err != nil {
			return false, err
		}
		if !passing.Done {
			r.report(e, "not up yet: "+passing.Text, false)
			return false, nil
		}
	}
	return true, nil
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
// than the override: if several hosts restart at once, a panic puts them all into the answer. So the overrides stay as
// long as all endpoints are down, when no client would gain from their end.
func mayReturn(endpoints []status.EndpointView, since time.Time) bool {
	isUnconfirmed := func(e status.EndpointView) bool { return !confirmation(e, since).Done }
	if slices.ContainsFunc(endpoints, isUnconfirmed) {
		return false
	}
	mayWork := func(e status.EndpointView) bool { return !isFailing(e) }
	return len(endpoints) == 0 || slices.ContainsFunc(endpoints, mayWork)
}

// restartStep says what an endpoint still lacks to count as restarted.
func restartStep(e status.EndpointView, since time.Time) progress.Step {
	if isFailing(e) {
		return progress.Waiting("not up yet: a check fails")
	}
	return confirmation(e, since)
}

// isFailing reports whether an endpoint is down by a check that it should pass.
func isFailing(e status.EndpointView) bool {
	return e.Verdict == rota.Down && !e.Trial && !isReplica(e)
}
