package await

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/progress"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// Drain follows the drain of the endpoints that match a pattern.
type Drain struct {
	Client *client.Client
	Match  string

	// List replaces the request for all matching endpoints. It may be nil.
	List func(context.Context) ([]status.EndpointView, error)
	// Review sees each step of an endpoint until its last, and may change the text. It may be nil.
	Review func(context.Context, status.EndpointView, progress.Step) progress.Step

	// TrustsReadBack lets the drain finish with `proof: off`, although a slow secondary may still have the address.
	TrustsReadBack bool

	until      string
	unmeasured map[string]bool // SERVICE/ENDPOINT of those whose number only another service reads
}

// Until adds a condition to the wait. Call it before the drain is ordered, so that a mistake in it moves no client.
// A machine may be in several services, and it is enough that the checks of one service read the number.
func (d *Drain) Until(ctx context.Context, condition string) error {
	if _, err := progress.ParseCondition(condition); err != nil {
		return exitcode.Usagef("--until %q: %v", condition, err)
	}
	endpoints, err := d.endpoints(ctx)
	if err != nil {
		return err
	}
	d.until = condition
	d.unmeasured = map[string]bool{}
	measured, advice := map[string]bool{}, ""
	for _, e := range endpoints {
		step, err := d.askCondition(ctx, e)
		switch {
		case err != nil:
			return err
		case step.Failed:
			d.unmeasured[nameOf(e)] = true
			advice = step.Text
		default:
			measured[e.AnsweredAs()] = true
		}
	}
	for _, e := range endpoints {
		if !measured[e.AnsweredAs()] {
			return exitcode.Usagef("--until: at %s, %s", nameOf(e), advice)
		}
	}
	return nil
}

// Wait waits until all endpoints are drained, and reports each step once.
func (d *Drain) Wait(ctx context.Context, tell func(string)) error {
	last, wasTakenOut := map[string]progress.Step{}, map[string]bool{}
	for {
		endpoints, err := d.endpoints(ctx)
		if err != nil {
			return err
		}
		all, left := true, maps.Clone(last)
		for _, e := range endpoints {
			who := nameOf(e)
			delete(left, who)
			if wasTakenOut[who] && !progress.IsTakenOut(e) {
				return fmt.Errorf("%s is no longer set to drain: somebody ended the override, or it expired", who)
			}
			wasTakenOut[who] = progress.IsTakenOut(e)
			if last[who].Done {
				continue
			}
			step, err := d.step(ctx, e)
			if err != nil {
				return err
			}
			if d.Review != nil {
				step = d.Review(ctx, e, step)
			}
			if step.Text != last[who].Text {
				tell(who + ": " + step.Text + step.Detail)
			}
			last[who] = step
			all = all && step.Done
		}
		maps.DeleteFunc(left, func(_ string, step progress.Step) bool { return step.Done })
		switch {
		case len(left) > 0: // rota no longer checks the DNS for them
			return fmt.Errorf("cannot check whether it is drained: %s is no longer an endpoint", humanize.Few(slices.Sorted(maps.Keys(left)), ", "))
		case len(last) == 0:
			return fmt.Errorf("cannot check whether it is drained: %s is no longer an endpoint", d.Match)
		case all:
			return nil
		}
		if err := clock.Pause(ctx, Interval, nil); err != nil {
			return err
		}
	}
}

// EndpointID returns the identity of an endpoint that the API has listed.
func EndpointID(e status.EndpointView) rota.EndpointID {
	return rota.EndpointID{Service: rota.Name(e.Service + "."), Address: e.Endpoint}
}

func nameOf(e status.EndpointView) string { return e.Service + "/" + e.AnsweredAs() }

// endpoints lists an alias only once, although it has an endpoint for each of its addresses.
func (d *Drain) endpoints(ctx context.Context) ([]status.EndpointView, error) {
	list := d.List
	if list == nil {
		list = d.allMatching
	}
	endpoints, err := list(ctx)
	return slices.CompactFunc(endpoints, func(a, b status.EndpointView) bool { return nameOf(a) == nameOf(b) }), err
}

func (d *Drain) allMatching(ctx context.Context) ([]status.EndpointView, error) {
	var list api.List[status.EndpointView]
	err := d.Client.GetThroughRestart(ctx, "/api/v1/endpoints", url.Values{"match": {d.Match}}, &list)
	return list.Items, err
}

// step looks at the condition last, because new clients arrive as long as resolvers have the address.
func (d *Drain) step(ctx context.Context, e status.EndpointView) (progress.Step, error) {
	if e.InAnswer {
		return progress.StillAnswered(e), nil
	}
	query := url.Values{"goal": {"drained"}}
	if d.TrustsReadBack {
		query.Set("read_back", "true")
	}
	drained, err := d.ask(ctx, e, query)
	hasCondition := d.until != "" && !d.unmeasured[nameOf(e)]
	if err != nil || !drained.Done || !hasCondition {
		return drained, err
	}
	condition, err := d.askCondition(ctx, e)
	switch {
	case err != nil:
		return condition, err
	case condition.Failed:
		return condition, fmt.Errorf("%s: %s", nameOf(e), condition.Text)
	case !condition.Done:
		return progress.Waiting("expired in caches; waiting for the condition: %s", condition.Text), nil
	}
	drained.Detail += "; " + d.until
	return drained, nil
}

func (d *Drain) askCondition(ctx context.Context, e status.EndpointView) (progress.Step, error) {
	return d.ask(ctx, e, url.Values{"goal": {"condition"}, "until": {d.until}})
}

func (d *Drain) ask(ctx context.Context, e status.EndpointView, query url.Values) (progress.Step, error) {
	query.Set("name", e.Service)
	query.Set("endpoint", e.AnsweredAs())
	var out api.Progress
	err := d.Client.GetThroughRestart(ctx, api.ProgressPath, query, &out)
	return out.Step, err
}
