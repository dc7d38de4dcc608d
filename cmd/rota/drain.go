package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
)

func (a *app) drainCommand() *cobra.Command {
	c := a.overrideCommand("drain", "Send no new clients to endpoints", rota.ActionDrain)
	var wait bool
	var timeout time.Duration
	c.Flags().BoolVar(&wait, "wait", false, "wait until no name server answers with them any more, and caches have expired")
	c.Flags().DurationVar(&timeout, "timeout", 0, "with --wait: stop waiting after this time (default: never)")
	c.Long += "\n\nWith --wait the command reports three steps: rota removed the address from its answer, all name servers removed it, and its TTL in\n" +
		"caches has expired. Then it prints DRAINED. Resolvers that ignore TTLs can still answer with the address."
	set := c.RunE
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if f := cmd.Flags().Lookup("output").Value.String(); wait && f != string(formatTable) {
			return exitcode.Usagef("--wait prints text and cannot be used with -o; `rota propagation NAME -o json` shows the same data")
		}
		if timeout != 0 && !wait {
			return exitcode.Usagef("--timeout can only be used with --wait")
		}
		if wait && cmd.Flags().Changed("dry-run") {
			return exitcode.Usagef("--dry-run changes nothing, so --wait cannot be used with it")
		}
		if !wait {
			return set(cmd, args)
		}
		ctx := cmd.Context()
		if timeout > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, timeout)
			defer cancel()
		}
		if err := client.OrderThroughRestart(ctx, func() error { return set(cmd, args) }); err != nil {
			return err
		}
		cl, err := a.client()
		if err != nil {
			return err
		}
		err = awaitDrained(ctx, cl, args[0], func(line string) { _, _ = io.WriteString(a.out, printable(line)+"\n") })
		if ctx.Err() != nil && cmd.Context().Err() == nil {
			return fmt.Errorf("not drained within %v, as far as rota can see; the override stays", timeout)
		}
		return err
	}
	return c
}

// awaitDrained waits until all endpoints that match are drained, and reports each step once.
func awaitDrained(ctx context.Context, c *client.Client, match string, tell func(string)) error {
	last, said := map[string]string{}, map[string]bool{}
	for {
		var endpoints api.List[api.EndpointView]
		if err := c.GetThroughRestart(ctx, "/api/v1/endpoints", url.Values{"match": {match}}, &endpoints); err != nil {
			return err
		}
		all, left := true, maps.Clone(last)
		for _, e := range endpoints.Items {
			who := e.Service + "/" + e.Endpoint.String()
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
		if err := clock.Pause(ctx, watchInterval, nil); err != nil {
			return err
		}
	}
}

const stepDrained = "DRAINED"

// drainStep returns how far the drain of an endpoint has come. detail is printed together with a new step, but a new detail alone is not printed.
func drainStep(ctx context.Context, c *client.Client, e api.EndpointView) (step, detail string, err error) {
	if e.InAnswer {
		return "still in the answer: " + e.Why, "", nil
	}
	var svc api.ServiceDetail
	if err := c.Get(ctx, "/api/v1/services/"+url.PathEscape(e.Service), nil, &svc); err != nil {
		return "", "", err
	}
	var seen api.List[rota.Propagation]
	err = c.Get(ctx, "/api/v1/propagation", url.Values{"name": {e.Service}, "gone": {e.Endpoint.String()}}, &seen)
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Status == http.StatusNotFound {
		if step, known, err := kubernetesDrainStep(ctx, c, svc.Service, e); known || err != nil {
			return step, "", err
		}
		return "removed from the answer; " + p.Detail, "", nil
	} else if err != nil {
		return "", "", err
	}
	for _, name := range svc.Service.Publish {
		if !slices.ContainsFunc(seen.Items, func(p rota.Propagation) bool { return p.Publisher == name }) {
			return fmt.Sprintf("removed from the answer; rota does not check the name servers of publisher %s (proof: off, or its zone is not known yet)", name), "", nil
		}
	}
	var until, now time.Time
	for _, p := range seen.Items {
		i := slices.IndexFunc(p.Leaving, func(l rota.LeavingData) bool { return l.Data == e.Endpoint.String() })
		if i < 0 {
			return fmt.Sprintf("removed from the answer; publisher %s has not removed it yet", p.Publisher), "", nil
		}
		l := p.Leaving[i]
		if !l.Proven {
			return "removed from the answer; not confirmed by " + humanize.Few(l.Unseen, ", "), "", nil
		}
		if now = p.At; l.Until.After(until) {
			until = l.Until
		}
	}
	if until.After(now) {
		return "removed from all name servers; caches may have it until " + until.UTC().Format("15:04:05Z"), " (in " + humanize.Span(until.Sub(now)) + ")", nil
	}
	return stepDrained, ": removed from all name servers, and expired in caches since " + until.UTC().Format("15:04:05Z"), nil
}

// kubernetesDrainStep is drainStep for a service that is only in the status of a Kubernetes Service, which no name server answers.
func kubernetesDrainStep(ctx context.Context, c *client.Client, svc api.ServiceView, e api.EndpointView) (step string, known bool, err error) {
	var publishers api.List[api.PublisherStatus]
	if err := c.Get(ctx, "/api/v1/publishers", nil, &publishers); err != nil {
		return "", false, err
	}
	for _, p := range publishers.Items {
		if !slices.Contains(svc.Publish, p.Publisher) {
			continue
		}
		if p.Type != "kubernetes-service" {
			return "", false, nil
		}
		known = true
		for _, z := range p.Zones {
			for _, r := range z.Records {
				if r.Name.Short() == svc.Service && slices.Contains(r.Data, e.Endpoint.String()) {
					return "removed from the answer; still in the status of the Service", true, nil
				}
			}
		}
	}
	return stepDrained + ": removed from the status of the Service", known, nil
}
