package api

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/eventtext"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
)

// MaxFailbackServices is the maxItems of FailbackRequest.Services.
const MaxFailbackServices = 1000

// FailbackRequest lets services with manual failback return to their best priority.
type FailbackRequest struct {
	Services []string `json:"services" minItems:"1" maxItems:"1000" nullable:"false" doc:"Each is SERVICE, in which * stands for any text, or ADDRESS, HOST, site:NAME or label:KEY=VALUE for the services with such an endpoint."`
	Reason   string   `json:"reason,omitempty" maxLength:"200"`
	Author   string   `json:"author,omitempty" maxLength:"64"`
	DryRun   bool     `json:"dry_run,omitempty" doc:"Change nothing, and answer what would be."`
	Here     bool     `json:"here,omitempty" doc:"If nothing can be committed: act on the name server of this node, and give the order to the next leader."`
}

// FailbackReply says what a failback does.
type FailbackReply struct {
	Event    uint64              `json:"event,omitempty" doc:"Index of the last event. Absent: a dry run, or none of the services has manual failback."`
	Services []status.FailedBack `json:"services" nullable:"false" doc:"Those of the services that have manual failback; if none has, all."`
	Local    *LocalOrder         `json:"local,omitempty" doc:"Present if the order counts only on this node. Then there is no event."`
}

// Failback lets services return to their best priority, in the name of the request's caller. A strict failback may
// have to wait for verdicts. The other services do not wait, because their order could otherwise end a newer failover.
func (s *Writer) Failback(ctx context.Context, in FailbackRequest) (*FailbackReply, error) {
	// The verdicts of a node without a leader are no events, so there is no signal to wait for.
	const pollEvery = 200 * time.Millisecond

	ctx = withAuthor(ctx, in.Author)
	f, err := s.requestedFailback(auth.CallerOf(ctx), s.view(), in)
	if err != nil {
		return nil, err
	}
	out := &FailbackReply{}
	for deadline := time.Now().Add(state.MaxFailbackWait); ; f = f.retry(s.view()) {
		if err := s.orderFailback(ctx, f, in, out); err != nil {
			return nil, appendProblem(err)
		}
		mayWait := !in.DryRun && f.awaitsVerdicts() && time.Now().Before(deadline)
		if !mayWait || clock.Pause(ctx, pollEvery, nil) != nil {
			break
		}
	}
	refused := f.refusedResults()
	if len(out.Services) == 0 && len(refused) > 0 {
		return nil, refusedFailbacks(refused)
	}
	out.Services = append(out.Services, refused...)
	return out, nil
}

// orderFailback appends the event for the services that are not refused, and adds their results to the reply.
func (s *Writer) orderFailback(ctx context.Context, f failback, in FailbackRequest, out *FailbackReply) (err error) {
	if len(f.names) == 0 {
		return nil
	}
	after, e := f.view, f.event
	if len(e.Failback) > 0 {
		if after, err = viewAfter(f.view, e); err == nil && !in.DryRun {
			e, out.Local, err = s.order(ctx, e, in.Here)
			out.Event = e.Index
		}
		if err != nil {
			return err
		}
	}
	now := s.view()
	for _, n := range f.names {
		result := f.view.FailedBack(after, n)
		if _, waits := now.State.FailoverOf(n); waits && out.Local != nil && !out.Local.Frozen && result.Result == "now" {
			result = now.DelayedFailback(n)
		}
		out.Services = append(out.Services, result)
	}
	return nil
}

// failback is what a FailbackRequest means in one view.
type failback struct {
	view    *status.View
	event   state.Event // It names no service if there is nothing to append.
	names   []rota.Name // These are the services of the reply, without the refused services.
	refused []state.RefusedFailback
}

// forServices returns the same order for some services in a view.
func (f failback) forServices(v *status.View, services []rota.Name) failback {
	f.view, f.refused = v, v.State.RefusedFailbacks(services, v.Now)
	f.names = state.WithoutRefused(services, f.refused)
	f.event.At, f.event.Failback = v.Now.UTC().Round(0), f.names
	return f
}

// retry returns the order for the services that were refused, in a later view.
func (f failback) retry(v *status.View) failback {
	if v.State == f.view.State {
		f.names = nil // The same services are refused, and the others have had their order.
		return f
	}
	f.event.Requested = cmp.Or(f.event.Requested, f.event.At)
	var services []rota.Name
	for _, r := range f.refused {
		if v.State.ServiceList().Has(r.Service) {
			services = append(services, r.Service)
		}
	}
	return f.forServices(v, services)
}

// awaitsVerdicts reports whether a new verdict could end a refusal.
func (f failback) awaitsVerdicts() bool {
	return slices.ContainsFunc(f.refused, func(r state.RefusedFailback) bool { return r.Obstacle != state.MainIsTakenOut })
}

// requestedFailback returns the meaning of a request in a view.
func (s *Writer) requestedFailback(c auth.Caller, v *status.View, in FailbackRequest) (f failback, err error) {
	f.view = v
	if err := cmp.Or(checkLengths(in), s.takesOrders()); err != nil {
		return f, err
	}
	for _, p := range slices.Compact(slices.Sorted(slices.Values(in.Services))) {
		if err := c.CheckMatch(v.State, p); err != nil {
			return f, err
		}
	}
	if f.names, err = servicesMatching(v.State, in.Services); err != nil {
		return f, err
	}
	// The event is also for services that do not wait here: the state of this node may be old, and then the order must count or be refused.
	manual := immutable.Filter(f.names, func(n rota.Name) bool { return v.State.Service(n).Policy.Failback.TakesPerson() })
	if len(manual) == 0 {
		return f, nil
	}
	given := text.CleanReason("%s", strings.TrimSpace(in.Reason))
	reason := cmp.Or(given, eventtext.DefaultReason(state.EventFailback, c.Author(in.Author)))
	f.event = state.Event{Kind: state.EventFailback, Actor: c.Actor, Reason: reason}
	return f.forServices(v, manual), nil
}

// refusedResults returns the results of the refused services.
func (f failback) refusedResults() (out []status.FailedBack) {
	for _, r := range f.refused {
		result := f.view.RefusedFailback(r)
		// The name of a wildcard service can match other services, whose newer failover a repeated request would end.
		if len(f.view.State.Matcher().MatchServices(result.Service)) > 1 {
			result.ChecksNeed = 0
		}
		out = append(out, result)
	}
	return out
}

// refusedFailbacks is the error for a request of which every service is refused.
func refusedFailbacks(refused []status.FailedBack) error {
	refusal := FailbackRefusal(refused)
	err := newError(http.StatusConflict, refusal.Error(), refusal)
	if len(refused) <= MaxFailbackServices {
		err.Refused = refused
	}
	return err
}

// FailbackRefusal sums up the results of a failback of which every service is refused.
func FailbackRefusal(refused []status.FailedBack) *rota.Refusal {
	first := refused[0]
	refusal := &rota.Refusal{Held: true, Cause: first.Service + " " + first.Text}
	if more := len(refused) - 1; more > 0 {
		refusal.Addition = ". The failback of " + humanize.Count(more, "more service") + " is refused too"
	}
	return refusal
}
