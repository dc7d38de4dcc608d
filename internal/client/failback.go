package client

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// Failback orders a failback. One request waits only briefly for verdicts, so Failback repeats the request for each
// refused service until the checks of that service have had their time. The node keeps nothing of a refused request.
//
// onWait is called once, before the first repetition. If a repetition fails, the earlier results are returned with the
// error, because other services may have moved. The reply has no services if all of them are refused.
func (c *Client) Failback(
	ctx context.Context, req api.FailbackRequest, onWait func(awaited []status.FailedBack),
) (api.FailbackReply, error) {
	began := time.Now()
	reply, err := c.requestFailback(ctx, req)
	awaited := awaitedAfter(time.Since(began), reply.Services)
	if req.DryRun || len(awaited) > api.MaxFailbackServices {
		awaited = nil
	}
	if len(awaited) > 0 {
		onWait(awaited)
	}
	for len(awaited) > 0 {
		// The patterns of the first request could end a newer failover of a service that has had its order.
		req.Services = immutable.Mapped(awaited, func(s status.FailedBack) string { return s.Service })
		var later api.FailbackReply
		later, err = c.requestFailback(ctx, req)
		reply = withLaterReply(reply, later)
		awaited = awaitedAfter(time.Since(began), later.Services)
	}
	hasOtherResult := slices.ContainsFunc(reply.Services, func(s status.FailedBack) bool { return s.Result != status.FailbackRefused })
	if hasOtherResult {
		return reply, err
	}
	if err == nil && len(reply.Services) > 0 {
		err = exitcode.With(exitcode.Held, api.FailbackRefusal(reply.Services))
	}
	return api.FailbackReply{}, err
}

// requestFailback sends one request. It returns a refusal of all services as a reply, like a refusal of some services.
func (c *Client) requestFailback(ctx context.Context, req api.FailbackRequest) (api.FailbackReply, error) {
	var reply api.FailbackReply
	err := c.Call(ctx, http.MethodPost, "/api/v1/failback", nil, req, &reply)
	if p, isProblem := errors.AsType[*Problem](err); isProblem && len(p.Refused) > 0 {
		return api.FailbackReply{Services: p.Refused}, nil
	}
	if err != nil {
		return api.FailbackReply{}, err
	}
	return reply, nil
}

// awaitedAfter returns the refused services whose checks may need longer than the time that has passed.
func awaitedAfter(passed time.Duration, results []status.FailedBack) []status.FailedBack {
	return immutable.Filter(results, func(s status.FailedBack) bool { return s.ChecksNeed > passed })
}

// withLaterReply returns a reply in which the results of a later reply replace those for the same services.
func withLaterReply(earlier, later api.FailbackReply) api.FailbackReply {
	isReplaced := map[string]bool{}
	for _, s := range later.Services {
		isReplaced[s.Service] = true
	}
	kept := immutable.Filter(earlier.Services, func(s status.FailedBack) bool { return !isReplaced[s.Service] })
	return api.FailbackReply{
		Event:    cmp.Or(later.Event, earlier.Event),
		Services: slices.Concat(kept, later.Services),
		Local:    cmp.Or(later.Local, earlier.Local),
	}
}
