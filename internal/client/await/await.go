package await

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/clock"
)

// Interval is the time between two requests of --watch and --wait.
const Interval = 2 * time.Second

// firstStateWithin is how long a command waits for the first state of a rota that has just started.
const firstStateWithin = 3 * time.Second

// ErrNoState says that a rota has started, and has no state yet.
var ErrNoState = errors.New("this node does not know its services yet")

// FirstState waits while rota has no services and is not ready, and returns ErrNoState with the reason if that takes too long. It has to come before
// the other requests: if the state came between two of them, their answers would contradict each other.
func FirstState(ctx context.Context, c *client.Client, now func() time.Time) error {
	for begun := now(); ; {
		var services api.List[status.ServiceView]
		err := c.Get(ctx, "/api/v1/services", url.Values{"limit": {"1"}}, &services)
		if err != nil || len(services.Items) > 0 {
			return err
		}
		notReady := c.Get(ctx, "/readyz", nil, nil)
		if notReady == nil {
			return nil
		}
		if now().Sub(begun) > firstStateWithin {
			return fmt.Errorf("%w (%s)", ErrNoState, notReady.Error()) // without the exit code of notReady
		}
		if err := clock.Pause(ctx, 100*time.Millisecond, nil); err != nil {
			return err
		}
	}
}

// Removal waits until no publisher has to remove records of these services. If this takes too long, or waits for a person, it returns a publisher
// that is late, with its plans.
func Removal(ctx context.Context, cl *client.Client, found []status.RemovedService, wait time.Duration) (late string, plans []api.Plan, err error) {
	end := time.Now().Add(wait)
	for next := 250 * time.Millisecond; ; next = min(2*next, 4*time.Second) {
		var l api.List[status.RemovedService]
		if err := cl.Get(ctx, "/api/v1/removed-services", nil, &l); err != nil {
			return "", nil, err
		}
		late = ""
		for _, s := range l.Items {
			for _, r := range s.Records {
				if r.State == status.LeftRemoving && slices.ContainsFunc(found, func(f status.RemovedService) bool { return f.Service == s.Service }) {
					late = r.Publisher
				}
			}
		}
		if late == "" {
			return "", nil, nil
		}
		plans, err = cl.Plans(ctx, url.Values{"publisher": {late}})
		plans = slices.DeleteFunc(plans, func(p api.Plan) bool { return !concerns(p, found) })
		stopped := slices.ContainsFunc(plans, func(p api.Plan) bool {
			return client.HasReason(p, provider.CodeFrozen, provider.CodeDryRun, provider.CodeReleased)
		})
		if err != nil || stopped || time.Now().Add(next).After(end) {
			return late, plans, err
		}
		if err := clock.Pause(ctx, next, nil); err != nil {
			return "", nil, err
		}
	}
}

// concerns reports whether a plan is for a zone of one of these services.
func concerns(p api.Plan, found []status.RemovedService) bool {
	return slices.ContainsFunc(found, func(s status.RemovedService) bool { return p.Zone == "" || rota.Name(s.Service+".").In(p.Zone) })
}
