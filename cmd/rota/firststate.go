package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/util/clock"
)

// firstStateWithin is how long a command waits for the first state of a rota that has just started.
const firstStateWithin = 3 * time.Second

var errNoState = errors.New("this node does not know its services yet")

// awaitFirstState waits while rota has no services and is not ready, and returns errNoState with the reason if that takes too long. It has to come before
// the other requests: if the state came between two of them, their answers would contradict each other.
func (a *app) awaitFirstState(ctx context.Context, c *client.Client) error {
	query := url.Values{"limit": {"1"}}
	for begun := a.now(); ; {
		var services api.List[api.ServiceView]
		err := c.Get(ctx, "/api/v1/services", query, &services)
		if p, ok := errors.AsType[*client.Problem](err); ok && p.Status == http.StatusUnprocessableEntity && query != nil {
			query = nil // earlier versions do not know limit
			continue
		}
		if err != nil || len(services.Items) > 0 {
			return err
		}
		notReady := c.Get(ctx, "/readyz", nil, nil)
		if notReady == nil {
			return nil
		}
		if a.now().Sub(begun) > firstStateWithin {
			return fmt.Errorf("%w (%s)", errNoState, notReady.Error()) // without the exit code of notReady
		}
		if err := clock.Pause(ctx, 100*time.Millisecond, nil); err != nil {
			return err
		}
	}
}
