package reboot

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/progress"
	"github.com/rota-dns/rota/internal/client/await"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// lastClients is the wait after the TTL. Resolvers count a TTL in whole seconds, and a client that got the address at
// the last moment still has to send its request.
const lastClients = 2 * time.Second

// awaitClients waits until the clients have left some drained endpoints.
func (s Server) awaitClients(ctx context.Context, drained []rota.EndpointID, ttl time.Duration) error {
	isDrained := setOf(drained)
	list := func(ctx context.Context) ([]status.EndpointView, error) {
		all, err := s.endpoints(ctx, s.Client.GetThroughRestart)
		return slices.DeleteFunc(all, func(e status.EndpointView) bool { return !isDrained[await.EndpointID(e)] }), err
	}
	watch := &healthWatch{Server: s, hadClients: map[rota.EndpointID]bool{}}
	// The shutdown goes on in any case, so waiting for a proof that cannot come would only delay it.
	drain := await.Drain{Client: s.Client, Match: s.Match, List: list, Review: watch.review, TrustsReadBack: true}

	err := drain.Wait(ctx, s.Tell)
	switch {
	case err == nil:
		_ = clock.Pause(ctx, lastClients, nil) // the clients have moved, even if the time is up
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		err = fmt.Errorf("clients may still use %s after %s; the drain stays in effect", s.Match, humanize.Span(leaveWithin))
	default:
		// The drain is stored, so the clients are probably moving. The write may have been late, so the TTL counts from now.
		s.Tell(fmt.Sprintf("waiting for the TTL of %s instead, because the drain cannot be followed: %v", humanize.Span(ttl), err))
		_ = clock.Pause(ctx, ttl+lastClients, nil)
		err = fmt.Errorf("could not confirm that clients have left %s: %w", s.Match, err)
	}
	return errors.Join(watch.failure, err)
}

// healthWatch notices an endpoint that fails before its clients have left.
type healthWatch struct {
	Server
	hadClients map[rota.EndpointID]bool // false for a standby that no resolver has
	failure    error                    // the first
}

// review replaces DRAINED after a failure. It does so for all endpoints, and sends no more probes, because each probe
// of a silent server would delay the shutdown by its timeout.
func (w *healthWatch) review(ctx context.Context, e status.EndpointView, step progress.Step) progress.Step {
	id := await.EndpointID(e)
	if !step.Done {
		w.hadClients[id] = true
	}
	switch {
	case !w.hadClients[id], w.failure != nil:
	case isDown(e):
		w.failure = stoppedEarly(e, "")
	case step.Done:
		w.failure = w.probe(ctx, e)
	}
	if step.Done && w.failure != nil {
		return progress.Reached("expired in caches, but the server has failed its checks before")
	}
	return step
}

// probe returns an error if an endpoint fails a new probe. If the node cannot probe now, its last regular probe counts.
func (w *healthWatch) probe(ctx context.Context, e status.EndpointView) error {
	if !e.Probed {
		return nil
	}
	var passing api.Progress
	err := w.Client.Get(ctx, api.ProgressPath, await.PassingQuery(e), &passing)
	switch {
	case err == nil && !passing.Done:
		return stoppedEarly(e, passing.Text)
	case err != nil && e.Last == rota.Down && !e.Trial:
		return stoppedEarly(e, "")
	}
	return nil
}

// isDown reports whether an endpoint fails a check that counts. Clients of an alias may use its other addresses.
func isDown(e status.EndpointView) bool { return e.Verdict == rota.Down && !e.Trial && !e.Alias }

func stoppedEarly(e status.EndpointView, reason string) error {
	return fmt.Errorf("%s failed its checks%s while clients still used it. If systemd has stopped the application too early, "+
		"run `%s`, and name the application's unit in After= below [Unit]", await.EndpointID(e), humanize.InBrackets(reason), editCommand)
}
