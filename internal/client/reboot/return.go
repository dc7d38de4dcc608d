package reboot

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/client/await"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// othersWithin is how long an endpoint that works waits for the others, so that usually one event ends all drains.
const othersWithin = 20 * time.Second

// Return ends the drains of Leave, each when its endpoint has passed a new check. The verdict is not enough: two nodes
// have no leader while one of them reboots, so the verdict from before the shutdown still stands. An endpoint that
// never passes keeps its drain until that expires.
//
// At the end, Return does what Preview does, so that a wrong token or MATCH shows before the next shutdown.
func (s Server) Return(ctx context.Context) error {
	if err := s.endAllDrains(ctx); err != nil {
		return err
	}
	return s.Preview(ctx)
}

func (s Server) endAllDrains(ctx context.Context) error {
	r := &returning{Server: s, probes: await.Probes{Client: s.Client}, seen: map[rota.EndpointID]time.Time{}}
	for {
		if err := s.retry(ctx, drainLasts, r.step); err != nil {
			return err
		}
		if r.isOver {
			return nil
		}
		if err := clock.Pause(ctx, await.Interval, nil); err != nil {
			return err
		}
	}
}

// returning is what Return remembers between its requests.
type returning struct {
	Server
	probes      await.Probes
	seen        map[rota.EndpointID]time.Time // when each drained endpoint was first found
	firstWorked time.Time                     // when the first drained endpoint was found to work
	isOver      bool                          // no drain is left
}

// step ends the drains that can end now.
func (r *returning) step(ctx context.Context) error {
	drained, err := r.drainedEndpoints(ctx)
	if err != nil {
		return err
	}
	if len(drained) == 0 {
		r.Tell(r.Match + " has no drain from a reboot")
		r.isOver = true
		return nil
	}
	if len(r.seen) == 0 {
		r.Tell("waiting for new checks of " + humanize.Count(len(drained), "drained endpoint"))
	}
	var working []status.EndpointView
	for _, e := range drained {
		if r.works(e) {
			working = append(working, e)
		}
	}
	if len(working) == len(drained) {
		err := r.endDrains(ctx, r.Match, working...)
		r.isOver = err == nil
		return err
	}
	if len(working) > 0 && r.firstWorked.IsZero() {
		r.firstWorked = time.Now()
	}
	if time.Since(r.firstWorked) < othersWithin {
		return r.probes.Ask(ctx, drained)
	}
	for _, e := range working {
		if err := r.endDrains(ctx, await.EndpointID(e).String(), e); err != nil {
			return err
		}
	}
	return r.probes.Ask(ctx, drained)
}

// drainedEndpoints returns the endpoints of the server that have a drain from a reboot.
func (r *returning) drainedEndpoints(ctx context.Context) ([]status.EndpointView, error) {
	endpoints, err := r.endpoints(ctx, r.Client.Get)
	if client.NotFound(err) {
		if notReady := r.Client.Get(ctx, "/readyz", nil, nil); notReady != nil { // it may not know its services yet
			return nil, notReady
		}
	}
	if err != nil || len(endpoints) == 0 {
		return nil, err
	}
	// A node that has just started may not have the drain yet. This request fails until the node is up to date.
	isStored := url.Values{"name": {endpoints[0].Service}, "goal": {"stored"}}
	if err := r.Client.Get(ctx, api.ProgressPath, isStored, nil); err != nil {
		return nil, err
	}
	// An endpoint shows only its strictest override, which may be that of a person.
	var overrides api.List[rota.Override]
	if err := r.Client.Get(ctx, "/api/v1/overrides", nil, &overrides); err != nil {
		return nil, err
	}
	isDrained := map[rota.EndpointID]bool{}
	for _, o := range overrides.Items {
		if o.Kind == rota.OverrideForReboot {
			isDrained[o.Endpoint] = true
		}
	}
	return slices.DeleteFunc(endpoints, func(e status.EndpointView) bool { return !isDrained[await.EndpointID(e)] }), nil
}

// works reports whether an endpoint is up, and has passed a probe that began after the boot.
func (r *returning) works(e status.EndpointView) bool {
	first, isKnown := r.seen[await.EndpointID(e)]
	if !isKnown {
		first = time.Now()
		r.seen[await.EndpointID(e)] = first
	}
	if e.Verdict != rota.Up {
		return false
	}
	if !e.Probed { // The verdict may be older than the shutdown, so the application and the agents get some time.
		return time.Since(first) >= await.ResultWithin
	}
	return r.probes.Step(e).Done
}

// endDrains ends the drains of the working endpoints, which match selects.
func (r *returning) endDrains(ctx context.Context, match string, working ...status.EndpointView) error {
	var reply api.OverrideReply
	query := url.Values{"match": {match}, "reboot": {"true"}}
	if err := r.Client.Call(ctx, http.MethodDelete, "/api/v1/overrides", query, nil, &reply); err != nil {
		return fmt.Errorf("could not end the drain of %s: %w", match, err)
	}
	evidence := " passes its checks"
	isUnconfirmed := func(e status.EndpointView) bool { return r.probes.Step(e).NotTried != "" }
	if slices.ContainsFunc(working, isUnconfirmed) {
		evidence = " counts as up without a new check by this node"
	}
	r.Tell(match + evidence + ", and its drain from the reboot has ended")
	return nil
}
