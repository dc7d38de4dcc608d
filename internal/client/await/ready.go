package await

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/progress"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/text"
)

// Ready waits until endpoints serve, and reports each step. timeout is that of ctx, for the error.
func Ready(ctx context.Context, cl *client.Client, match string, timeout time.Duration, tell func(string)) (err error) {
	last, first := map[string]string{}, map[string]status.EndpointView{}
	plans := planCache{client: cl, next: time.Now().Add(Interval)}
	late := "" // a service whose endpoints are not ready
	for {
		var endpoints api.List[status.EndpointView]
		if err = cl.GetThroughRestart(ctx, "/api/v1/endpoints", url.Values{"match": {match}}, &endpoints); err != nil {
			break
		}
		if len(endpoints.Items) == 0 {
			return fmt.Errorf("%s is no longer an endpoint", match)
		}
		endpoints.Items = withoutSwitchedOff(endpoints.Items)
		plans.refresh(ctx, endpoints.Items)
		all := true
		for _, e := range endpoints.Items {
			who := e.Service + "/" + e.AddressText()
			if o := e.Override; progress.IsTakenOut(e) {
				return exitcode.With(exitcode.Held, fmt.Errorf("%s still has the override %s by %s until %s: %s", who, o.Action, o.Author, view.ExpiryText(*o), o.Reason))
			}
			if _, ok := first[who]; !ok {
				first[who] = e
			}
			step, done := readyStep(e, first[who], plans.of)
			if step != last[who] {
				tell(who + ": " + step)
				last[who] = step
			}
			if all = all && done; !done {
				late = e.Service
			}
		}
		if all {
			return nil
		}
		if err = clock.Pause(ctx, Interval, nil); err != nil {
			break
		}
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		if late == "" {
			return fmt.Errorf("not ready within %v: rota did not answer", timeout)
		}
		return fmt.Errorf("not ready within %v; `rota explain %s` says why", timeout, text.ShellWord(late))
	}
	return err
}

// withoutSwitchedOff leaves out the endpoints that have the key `state`, unless no other endpoint would be left.
// Otherwise one retired endpoint would fail every deploy of its host or site.
func withoutSwitchedOff(all []status.EndpointView) []status.EndpointView {
	inUse := slices.DeleteFunc(slices.Clone(all), func(e status.EndpointView) bool { return e.Override.IsConfigured() })
	if len(inUse) == 0 {
		return all
	}
	return inUse
}

// readyStep returns what an endpoint is waiting for, and whether it is ready. A verdict may be older than the last
// restart of the host, so the endpoint must pass a later probe than in first, its view when the command began. planOf
// returns the plan of a publisher for a service, or nil.
func readyStep(e, first status.EndpointView, planOf func(publisher, service string) *api.Plan) (step string, done bool) {
	if e.Expected || e.Stopped {
		return replicaStep(e.Observed, first.Observed)
	}
	probed := !e.Passed.IsZero() || e.Last != rota.Unknown
	needsProbe := probed && e.Override == nil && e.Verdict == rota.Up
	serving := progress.Serving(e)
	switch {
	case needsProbe && e.Passed.IsZero():
		return "not up yet: the last probe failed", false
	case needsProbe && !e.Passed.After(first.Passed):
		return "waiting for the next probe", false
	case !serving.Done || !e.InAnswer:
		return serving.Text, serving.Done
	}
	idle := ""
	for _, p := range e.Published {
		if p.State == "in" {
			continue
		}
		plan := planOf(p.Publisher, e.Service)
		switch {
		case plan != nil && planHas(plan, e):
			continue
		case plan != nil && client.HasReason(*plan, "dry-run", "released"):
			idle += fmt.Sprintf("; publisher %s writes nothing to this zone, see `rota plan`", p.Publisher)
			continue
		}
		text := "in rota's answer; " + map[string]string{
			"pending": "not yet in the DNS", "held": "held back by a safety limit, not in the DNS", "unread": "rota has not yet read the DNS",
			"leaving": "about to be removed from the DNS",
		}[p.State] + " of publisher " + p.Publisher
		if plan != nil {
			// A name that is no service yet delays no endpoint.
			if reasons := slices.DeleteFunc(slices.Clone(plan.Reasons), api.PlanReason.IsAboutNewName); len(reasons) > 0 {
				text += ": " + reasons[0].Text
			}
		}
		return text, false
	}
	return serving.Text + idle, true
}

// replicaStep is readyStep for an endpoint that is down as expect_up intends. Such an endpoint never passes its
// required checks, so its checks with role observe take their place.
func replicaStep(now, first status.ObservedView) (step string, done bool) {
	switch {
	case now.Checks == 0:
		return "down as expected; rota cannot tell whether it works, because it has no check with `role: observe`", true
	case len(now.Failing) > 0:
		return "not up yet: it does not pass " + strings.Join(now.Failing, " and "), false
	case now.Probed && now.Passed.IsZero():
		return "not up yet: the last probe failed", false
	case now.Probed && !now.Passed.After(first.Passed):
		return "waiting for the next probe", false
	}
	return "READY: down as expected, and it passes its checks with `role: observe`", true
}

// planHas reports whether the DNS had an endpoint when the plan was made.
func planHas(p *api.Plan, e status.EndpointView) bool {
	has := func(s rota.RRset) bool {
		return s.Name == rota.Name(e.Service+".") && slices.Contains(s.Data, e.RecordData())
	}
	return slices.ContainsFunc(p.Unchanged, has) || slices.ContainsFunc(p.Changes, func(c rota.Change) bool { return has(c.Old) })
}

// planCache keeps plans for some time. A plan shows what is in the DNS. The node's own status does not, if another node leads or in a dry run.
type planCache struct {
	client *client.Client
	next   time.Time
	plans  []api.Plan
}

// refresh requests new plans if api.PlanEvery has passed and it is unknown whether some endpoint is in the DNS.
func (p *planCache) refresh(ctx context.Context, endpoints []status.EndpointView) {
	var publishers []string
	for _, e := range endpoints {
		for _, x := range e.Published {
			if (x.State == "unread" || x.State == "pending") && !slices.Contains(publishers, x.Publisher) {
				publishers = append(publishers, x.Publisher)
			}
		}
	}
	if len(publishers) == 0 || time.Now().Before(p.next) {
		return
	}
	p.plans = nil
	for _, name := range publishers {
		if plans, err := p.client.Plans(ctx, url.Values{"publisher": {name}}); err == nil { // after an error the next refresh tries again
			p.plans = append(p.plans, plans...)
		}
	}
	p.next = time.Now().Add(api.PlanEvery)
}

// of returns a publisher's plan for the zone of a service, or nil if there is none yet.
func (p *planCache) of(publisher, service string) *api.Plan {
	var out *api.Plan
	for i := range p.plans {
		x := &p.plans[i]
		if x.Publisher == publisher && rota.Name(service+".").In(x.Zone) && (out == nil || x.Zone.Labels() > out.Zone.Labels()) {
			out = x
		}
	}
	return out
}
