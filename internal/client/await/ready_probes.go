package await

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/progress"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// The node does not pace probes on request, and many names may share a server with a rate limit.
const (
	// probePause is the time between two requests, whatever their names.
	probePause = time.Second
	// pausesPerRound limits the sum of these pauses. It is twice the default interval, so that the requests stay
	// slower than the regular probes.
	pausesPerRound = 20 * time.Second
	// repeatAfter is the least time between two requests for the same endpoint.
	repeatAfter = 5 * time.Second
)

// ResultWithin is the wait for a probe that has a result. After it, the verdict alone counts, because the node may never
// get a result, as with a page that is always slow.
const ResultWithin = time.Minute

// PassingQuery asks the node to probe an endpoint now.
func PassingQuery(e status.EndpointView) url.Values {
	return url.Values{"name": {e.Service}, "endpoint": {e.AnsweredAs()}, "goal": {"passing"}}
}

// Probes confirms the verdict up by a new probe, because a verdict may be older than the restart of a server. It waits
// for the regular probes where they suffice, because further requests can exceed a rate limit that those probes respect.
// It asks for a probe if they are minutes apart, or if they ask only one of the two ports behind a redirect.
type Probes struct {
	Client *client.Client

	began   time.Time // the first call of Ask
	since   time.Time // the same, by the clock of the node
	replies map[rota.EndpointID]probeReply
}

type probeReply struct {
	step progress.Step
	at   time.Time
}

// Step waits while an endpoint is up only by a verdict that no probe has confirmed. If it is done without a probe that
// has passed, NotTried says why.
func (p *Probes) Step(e status.EndpointView) progress.Step {
	if e.Verdict != rota.Up || !progress.IsProbed(e) {
		return progress.Step{Done: true, Text: "there is nothing to confirm", NotTried: "this node has not probed it"}
	}
	reply, isKnown := p.replies[EndpointID(e)]
	switch {
	case reply.step.Done:
		return reply.step
	case p.awaitsRegularProbe(e):
		return progress.PassedSince(e.Passed, p.since)
	case isKnown:
		return reply.step
	}
	return progress.Waiting("waiting for a new probe")
}

// awaitsRegularProbe reports whether an endpoint needs no request. It needs one after all if no regular probe has come.
func (p *Probes) awaitsRegularProbe(e status.EndpointView) bool {
	if !e.Confirms || p.began.IsZero() {
		return false
	}
	hasOnlyOldPass := !e.Passed.IsZero() && e.Passed.Before(p.since)
	return !hasOnlyOldPass || time.Since(p.began) < ResultWithin
}

// Ask has the node probe the endpoints that need a request, one after the other. List the endpoints again before
// calling Step, because the node leaves out a check that has gone down meanwhile.
func (p *Probes) Ask(ctx context.Context, endpoints []status.EndpointView) error {
	if p.replies == nil {
		p.began, p.since = time.Now(), p.Client.AfterLastReply()
		p.replies = map[rota.EndpointID]probeReply{}
	}
	for _, e := range endpoints {
		switch step := p.Step(e); {
		case e.Verdict != rota.Up:
			delete(p.replies, EndpointID(e))
		case step.Done && p.awaitsRegularProbe(e): // Hundreds of names rarely pass their last probes all at once.
			p.replies[EndpointID(e)] = probeReply{step: step}
		}
	}
	due := immutable.Filter(endpoints, func(e status.EndpointView) bool {
		needsRequest := !p.awaitsRegularProbe(e) && !p.Step(e).Done
		return needsRequest && time.Since(p.replies[EndpointID(e)].at) >= repeatAfter
	})
	for i, e := range due {
		if i > 0 {
			// All endpoints count, because after a reboot they become due in several calls, as their verdicts return.
			pause := min(probePause, pausesPerRound/time.Duration(len(endpoints)))
			if err := clock.Pause(ctx, pause, nil); err != nil {
				return err
			}
		}
		step, err := p.request(ctx, e)
		if err != nil {
			return err
		}
		p.replies[EndpointID(e)] = probeReply{step: step, at: time.Now()}
	}
	return nil
}

// request asks for one probe of each check of an endpoint.
func (p *Probes) request(ctx context.Context, e status.EndpointView) (progress.Step, error) {
	var reply api.Progress
	err := p.Client.GetThroughRestart(ctx, api.ProgressPath, PassingQuery(e), &reply)
	refusal, isRefused := errors.AsType[*client.Problem](err)
	cannotProbe := isRefused && (refusal.Status == http.StatusNotFound || refusal.Status == http.StatusUnprocessableEntity)
	switch {
	case cannotProbe:
		reply.NotTried = err.Error()
	case err != nil:
		return progress.Step{}, err
	case !reply.Done:
		return progress.Waiting("not up yet: %s", reply.Text), nil
	case reply.NotTried == "":
		return progress.Reached("it has passed a new probe"), nil
	}
	if time.Since(p.began) < ResultWithin {
		return progress.Waiting("waiting for a probe with a result: %s", reply.NotTried), nil
	}
	return progress.Step{Done: true, Text: "it counts as up without a new check", NotTried: reply.NotTried}, nil
}
