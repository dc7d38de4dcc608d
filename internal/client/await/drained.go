package await

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/witness"
)

// Drained waits until all endpoints that match are drained, and reports each step once.
func Drained(ctx context.Context, c *client.Client, match string, tell func(string)) error {
	last, said := map[string]string{}, map[string]bool{}
	for {
		var endpoints api.List[status.EndpointView]
		if err := c.GetThroughRestart(ctx, "/api/v1/endpoints", url.Values{"match": {match}}, &endpoints); err != nil {
			return err
		}
		all, left := true, maps.Clone(last)
		sameAlias := func(a, b status.EndpointView) bool { return a.Service == b.Service && a.AnsweredAs() == b.AnsweredAs() }
		for _, e := range slices.CompactFunc(endpoints.Items, sameAlias) {
			who := e.Service + "/" + e.AnsweredAs()
			delete(left, who)
			taken := e.Override != nil && e.Override.Action != rota.ActionForceUp
			if said[who] && !taken {
				return fmt.Errorf("%s is no longer set to drain: somebody ended the override, or it expired", who)
			}
			said[who] = taken
			if last[who] == stepDrained {
				continue
			}
			step, detail, err := drainStep(ctx, c, e)
			if err != nil {
				return err
			}
			if step != last[who] {
				tell(who + ": " + step + detail)
				last[who] = step
			}
			all = all && step == stepDrained
		}
		maps.DeleteFunc(left, func(_, step string) bool { return step == stepDrained })
		switch {
		case len(left) > 0: // rota no longer checks the DNS for them
			return fmt.Errorf("cannot check whether it is drained: %s is no longer an endpoint", humanize.Few(slices.Sorted(maps.Keys(left)), ", "))
		case len(last) == 0:
			return fmt.Errorf("cannot check whether it is drained: %s is no longer an endpoint", match)
		case all:
			return nil
		}
		if err := clock.Pause(ctx, Interval, nil); err != nil {
			return err
		}
	}
}

const stepDrained = "DRAINED"

// drainStep returns how far the drain of an endpoint has come. detail is printed together with a new step, but a new detail alone is not printed.
func drainStep(ctx context.Context, c *client.Client, e status.EndpointView) (step, detail string, err error) {
	if e.InAnswer {
		return "still in the answer: " + e.Why, "", nil
	}
	var svc status.ServiceDetail
	if err := c.Get(ctx, "/api/v1/services/"+url.PathEscape(e.Service), nil, &svc); err != nil {
		return "", "", err
	}
	var seen api.List[witness.Propagation]
	err = c.Get(ctx, "/api/v1/propagation", url.Values{"name": {e.Service}, "gone": {e.RecordData()}}, &seen)
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Status == http.StatusNotFound {
		var publishers api.List[status.PublisherStatus]
		err := c.Get(ctx, "/api/v1/publishers", nil, &publishers)
		if step, known := kubernetesDrainStep(svc.Service, e, publishers.Items); known || err != nil {
			return step, "", err
		}
		return "removed from the answer; " + p.Detail, "", nil
	}
	step, detail = propagationStep(svc.Service, e, seen.Items)
	return step, detail, err
}

// propagationStep is drainStep for an endpoint that has left rota's answer, by what the name servers answer.
func propagationStep(svc status.ServiceView, e status.EndpointView, seen []witness.Propagation) (step, detail string) {
	for _, name := range svc.Publish {
		if !slices.ContainsFunc(seen, func(p witness.Propagation) bool { return p.Publisher == name }) {
			return fmt.Sprintf("removed from the answer; rota does not check the name servers of publisher %s (proof: off, or its zone is not known yet)", name), ""
		}
	}
	var until, now time.Time
	for _, p := range seen {
		i := slices.IndexFunc(p.Leaving, func(l witness.LeavingData) bool { return l.Data == e.RecordData() })
		if i < 0 {
			return fmt.Sprintf("removed from the answer; publisher %s has not removed it yet", p.Publisher), ""
		}
		l := p.Leaving[i]
		if !l.Proven {
			return "removed from the answer; not confirmed by " + humanize.Few(l.Unseen, ", "), ""
		}
		if now = p.At; l.Until.After(until) {
			until = l.Until
		}
	}
	if until.After(now) {
		return "removed from all name servers; caches may have it until " + until.UTC().Format("15:04:05Z"), " (in " + humanize.Span(until.Sub(now)) + ")"
	}
	return stepDrained, ": removed from all name servers, and expired in caches since " + until.UTC().Format("15:04:05Z")
}

// kubernetesDrainStep is drainStep for a service that is only in the status of a Kubernetes Service, which no name server answers.
func kubernetesDrainStep(svc status.ServiceView, e status.EndpointView, publishers []status.PublisherStatus) (step string, known bool) {
	for _, p := range publishers {
		if !slices.Contains(svc.Publish, p.Publisher) {
			continue
		}
		if p.Type != "kubernetes-service" {
			return "", false
		}
		known = true
		for _, z := range p.Zones {
			for _, r := range z.Records {
				if r.Name.Short() == svc.Service && slices.Contains(r.Data, e.Endpoint.String()) {
					return "removed from the answer; still in the status of the Service", true
				}
			}
		}
	}
	return stepDrained + ": removed from the status of the Service", known
}
