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

// outvotedAfter is how long the node's regular probes must fail before the verdict up counts without them. A real failure
// changes the verdict sooner, unless the interval of the check is about as long. The votes cannot shorten this wait,
// because after a restart, too, one node fails first.
const outvotedAfter = time.Minute

// PassingQuery asks the node to probe an endpoint now.
func PassingQuery(e status.EndpointView) url.Values {
	return url.Values{"name": {e.Service}, "endpoint": {e.AnsweredAs()}, "goal": {"passing"}}
}

// Probes confirms the verdict up by a new probe, because a verdict may be older than the restart of a server. It waits
// for the regular probes where they suffice, because further requests can exceed a rate limit that those probes respect.
// It asks for a probe if they are minutes apart, or if they ask only one of the two ports behind a redirect.
type Probes struct {
	Client *client.Client

	began        time.Time // the first list of endpoints
	since        time.Time // the same, by the clock of the node
	replies      map[rota.EndpointID]probeReply
	failingSince map[rota.EndpointID]time.Time // for endpoints whose regular probes fail at this node
	lastToPass   map[string]rota.EndpointID    // for each service, the latest endpoint that has passed a new probe
}

type probeReply struct {
	step progress.Step
	at   time.Time
}

// hasPassed is false for an endpoint that counts as up without a probe.
func (r probeReply) hasPassed() bool { return r.step.Done && r.step.NotTried == "" }

// Step waits while an endpoint could get clients, although no new probe has passed. If it is done without a probe that
// has passed, NotTried says why.
func (p *Probes) Step(e status.EndpointView) progress.Step {
	if isUnreachableForAll(e) {
		return p.stepWithoutVerdict(e)
	}
	if e.Verdict != rota.Up || !e.Probed {
		return untried("there is nothing to confirm", "this node has not probed it")
	}
	reply, isKnown := p.replies[EndpointID(e)]
	switch {
	case reply.step.Done:
		return reply.step
	case p.isOutvoted(e):
		return untried("it counts as up, because this node is outvoted", "the probes of this node fail")
	case p.passesByOtherAddress(e):
		return passedByOtherAddress
	case p.awaitsRegularProbe(e):
		return progress.PassedSince(e.Passed, p.since)
	case isKnown:
		return reply.step
	}
	return progress.Waiting("waiting for a new probe")
}

// untried is a step that is done without a probe that has passed.
func untried(text, why string) progress.Step {
	return progress.Step{Done: true, Text: text, NotTried: why}
}

const noRoute = "this node has no route to it"

var passedByOtherAddress = untried("another address has passed a new probe", noRoute)

// isUnreachableForAll reports whether no vantage has a route to an endpoint, as with a single node that lacks IPv6. Such
// an endpoint never gets a verdict, and only an override keeps it out of the answer.
func isUnreachableForAll(e status.EndpointView) bool {
	return e.Verdict == rota.Unknown && e.Class == rota.ClassUnroutable
}

// stepWithoutVerdict is Step for an endpoint to which no vantage has a route.
func (p *Probes) stepWithoutVerdict(e status.EndpointView) progress.Step {
	switch {
	case p.passesByOtherAddress(e):
		return passedByOtherAddress
	case p.began.IsZero() || time.Since(p.began) < ResultWithin:
		return progress.Waiting("waiting for another address to pass a new probe, because %s", noRoute)
	}
	return untried("it cannot be checked", noRoute)
}

// verdict returns the verdict on an endpoint. If no vantage has a route to the endpoint, it counts as up once another
// address of its service has passed.
func (p *Probes) verdict(e status.EndpointView) rota.Status {
	if isUnreachableForAll(e) && p.passesByOtherAddress(e) {
		return rota.Up
	}
	return e.Verdict
}

// isOutvoted is for an endpoint whose verdict is up.
func (p *Probes) isOutvoted(e status.EndpointView) bool {
	since, isKnown := p.failingSince[EndpointID(e)]
	return isKnown && failsRegularProbes(e) && time.Since(since) >= outvotedAfter
}

func failsRegularProbes(e status.EndpointView) bool {
	return e.Passed.IsZero() && e.Last != rota.Unknown
}

// passesByOtherAddress reports whether the node has no route to an endpoint, and another endpoint of the same service
// has passed a new probe. At a node without IPv6, the other endpoint is usually the IPv4 address of the same application.
func (p *Probes) passesByOtherAddress(e status.EndpointView) bool {
	other := p.lastToPass[e.Service]
	return e.Class == rota.ClassUnroutable && p.replies[other].hasPassed()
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
	p.observe(endpoints)
	due := immutable.Filter(endpoints, func(e status.EndpointView) bool {
		needsRequest := e.Verdict == rota.Up && !p.awaitsRegularProbe(e) && !p.Step(e).Done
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
		p.remember(e, probeReply{step: step, at: time.Now()})
	}
	return nil
}

// observe remembers the regular probes in a new list of endpoints. Only probes after the first list count.
func (p *Probes) observe(endpoints []status.EndpointView) {
	if p.began.IsZero() {
		p.begin(p.Client.AfterLastReply())
	}
	for _, e := range endpoints {
		p.noteRegularProbe(e)
	}
}

// begin lets only the probes count that start after a time on the node's clock.
func (p *Probes) begin(since time.Time) {
	p.began, p.since = time.Now(), since
	p.replies = map[rota.EndpointID]probeReply{}
	p.failingSince = map[rota.EndpointID]time.Time{}
	p.lastToPass = map[string]rota.EndpointID{}
}

// noteRegularProbe remembers what the node's last regular probe of an endpoint has shown.
func (p *Probes) noteRegularProbe(e status.EndpointView) {
	id := EndpointID(e)
	if !failsRegularProbes(e) {
		delete(p.failingSince, id)
	} else if p.failingSince[id].IsZero() {
		p.failingSince[id] = time.Now()
	}

	regular := progress.PassedSince(e.Passed, p.since)
	switch {
	case e.Verdict != rota.Up:
		delete(p.replies, id)
	case regular.Done && p.awaitsRegularProbe(e): // Hundreds of names rarely pass their last probes all at once.
		p.remember(e, probeReply{step: regular})
	}
}

func (p *Probes) remember(e status.EndpointView, reply probeReply) {
	p.replies[EndpointID(e)] = reply
	if reply.hasPassed() {
		p.lastToPass[e.Service] = EndpointID(e)
	}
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
	return untried("it counts as up without a new check", reply.NotTried), nil
}
