package api

import (
	"cmp"
	"context"
	"iter"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/text"
)

// LeftOut is an endpoint that a drain for a reboot does not cover.
type LeftOut struct {
	Endpoint rota.EndpointID `json:"endpoint"`
	Cause    LeftOutCause    `json:"cause" enum:"waits_for_person,no_other_endpoint,down" doc:"waits_for_person: the service has failback manual or strict, or without_leader keep; no_other_endpoint: no working endpoint could take the clients; down: the endpoint fails its checks."`

	Awaits netip.Addr `json:"awaits,omitzero" doc:"With no_other_endpoint: an endpoint that could take the clients, and is away only for its own reboot. Ask again."`
}

// LeftOutCause says why an endpoint is LeftOut.
type LeftOutCause string

// The causes for which a drain for a reboot leaves an endpoint out.
const (
	LeftOutWaitsForPerson  LeftOutCause = "waits_for_person"  // a database must not move for a reboot
	LeftOutNoOtherEndpoint LeftOutCause = "no_other_endpoint" // a drain would only hide the outage
	LeftOutDown            LeftOutCause = "down"              // a drain would end a problem that is not over
)

// recoversWithin is how long after the end of its drain an endpoint still counts as rebooting. The node on a rebooted
// server ends the drain by its own probes, while another node may need some more probes to find the server up.
const recoversWithin = time.Minute

// matchForReboot returns the endpoints that a reboot is about. A token that is limited to some names gets the part of
// the match that belongs to these names, and learns nothing about the rest.
func matchForReboot(st *state.State, c auth.Caller, match string) ([]rota.EndpointID, error) {
	matched, err := st.Matcher().Match(match)
	if c.Names == nil {
		if err != nil {
			return nil, noMatch(st, match, err)
		}
		return matched, nil
	}
	matched = slices.DeleteFunc(matched, func(id rota.EndpointID) bool { return !c.Names.AllowsService(st, id.Service) })
	if len(matched) == 0 {
		return nil, statusError(http.StatusNotFound, "%s: %q names no endpoint of these names", c.LimitText(), match)
	}
	return matched, nil
}

// endpointsForReboot lists the endpoints of matchForReboot.
func endpointsForReboot(v *status.View, c auth.Caller, in *PageInput) (*List[status.EndpointView], error) {
	isPaged := in.Limit > 0 || in.After != ""
	if in.Match == "" || len(in.Label) > 0 || isPaged {
		return nil, statusError(http.StatusUnprocessableEntity, "reboot needs match, and cannot be used with label, limit or after")
	}
	matched, err := matchForReboot(v.State, c, in.Match)
	if err != nil {
		return nil, err
	}
	var out []status.EndpointView
	for svc, own := range byService(v.State, matched) {
		out = append(out, v.Endpoints(svc, isAmong(svc, own))...)
	}
	return list(v.State, out), nil
}

// byService groups endpoints that are sorted by service.
func byService(st *state.State, ids []rota.EndpointID) iter.Seq2[*rota.Service, []rota.EndpointID] {
	return func(yield func(*rota.Service, []rota.EndpointID) bool) {
		for rest := ids; len(rest) > 0; {
			svc := st.Service(rest[0].Service)
			count := slices.IndexFunc(rest, func(id rota.EndpointID) bool { return id.Service != svc.Name })
			if count < 0 {
				count = len(rest)
			}
			if !yield(svc, rest[:count]) {
				return
			}
			rest = rest[count:]
		}
	}
}

func isAmong(svc *rota.Service, ids []rota.EndpointID) func(*rota.Endpoint) bool {
	return func(e *rota.Endpoint) bool {
		return slices.Contains(ids, rota.EndpointID{Service: svc.Name, Address: e.Address})
	}
}

// drainForReboot drains those of the matched endpoints that can leave without harm. It appends one guarded event, so
// of two servers that shut down at the same moment, only the first is drained.
func (s *Writer) drainForReboot(ctx context.Context, req OverrideRequest) (*OverrideReply, error) {
	c, v := auth.CallerOf(ctx), s.view()
	o, err := req.parse(v.Now)
	if err := cmp.Or(checkLengths(req), s.takesOrders(), err); err != nil {
		return nil, err
	}
	if o.Action != rota.ActionDrain || req.Force || req.Here {
		return nil, statusError(http.StatusUnprocessableEntity, "reboot needs the action drain, and cannot be used with force or here")
	}
	matched, err := matchForReboot(v.State, c, req.Match)
	if err != nil {
		return nil, err
	}
	if matched, err = withWholeAliases(v.State, matched); err != nil {
		return nil, err
	}
	o.SetKind(rota.OverrideForReboot)
	ids, leftOut := chooseForReboot(v, c, o, matched)
	if len(ids) == 0 {
		return &OverrideReply{Answers: []status.ServiceView{}, LeftOut: leftOut, Limited: c.Names != nil}, nil
	}
	if len(ids) > 1 {
		o.Match = req.Match
	}
	e := overrideEvent(c, o, ids)
	e.Guarded = true
	reply, err := s.setOverrides(ctx, v, e, req.DryRun, false)
	if err != nil {
		return nil, err
	}
	reply.LeftOut = leftOut
	reply.Limited = c.Names != nil
	return reply, nil
}

// chooseForReboot divides endpoints, which are sorted by service, into those that get the override and the others.
func chooseForReboot(v *status.View, c auth.Caller, o rota.Override, matched []rota.EndpointID) (ids []rota.EndpointID, leftOut []LeftOut) {
	lost := v.State.LostDuringFreeze(overrideEvent(c, o, matched))
	for svc, own := range byService(v.State, matched) {
		isOwn := isAmong(svc, own)
		leaving := v.Endpoints(svc, isOwn)
		staying := v.Endpoints(svc, func(e *rota.Endpoint) bool { return !isOwn(e) })
		// The guard also knows which sites the clients may use.
		_, isLost := slices.BinarySearch(lost, svc.Name)
		isRefused := isLost || refusalOf(v.State, overrideEvent(c, o, own), v.Now) != nil

		var cause LeftOutCause
		var awaits netip.Addr
		switch {
		case svc.Policy.Failback.TakesPerson(), !svc.Policy.FailsOverLocally():
			cause = LeftOutWaitsForPerson
		case isRefused, !haveSubstitutes(leaving, staying, isKnownToWork):
			cause = LeftOutNoOtherEndpoint
			awaits = awaitedSubstitute(v, svc, leaving, staying)
		}
		for _, e := range leaving {
			id := rota.EndpointID{Service: svc.Name, Address: e.Endpoint}
			switch {
			case cause != "":
				leftOut = append(leftOut, LeftOut{Endpoint: id, Cause: cause, Awaits: awaits})
			case e.Verdict == rota.Down && !e.InAnswer && !e.Alias: // an alias is drained only as a whole
				leftOut = append(leftOut, LeftOut{Endpoint: id, Cause: LeftOutDown})
			default:
				ids = append(ids, id)
			}
		}
	}
	return ids, leftOut
}

// haveSubstitutes reports whether each leaving endpoint has a staying endpoint of its address family that serves.
func haveSubstitutes(leaving, staying []status.EndpointView, serves func(status.EndpointView) bool) bool {
	for _, e := range leaving {
		canReplace := func(other status.EndpointView) bool {
			sameFamily := other.Endpoint.Is4() == e.Endpoint.Is4() || other.Alias || e.Alias
			return sameFamily && serves(other)
		}
		if !slices.ContainsFunc(staying, canReplace) {
			return false
		}
	}
	return true
}

// isKnownToWork is stricter than the guard of a drain, which is content with an endpoint that has no verdict. At a
// shutdown no person is present to judge such an endpoint.
func isKnownToWork(e status.EndpointView) bool {
	if e.Override != nil {
		return !e.Override.TakesOut()
	}
	return e.Verdict == rota.Up
}

// awaitedSubstitute returns a staying endpoint if only reboots keep the substitutes away, and else the zero address.
// A server whose own checks fail has no clients to protect, so it awaits nobody.
func awaitedSubstitute(v *status.View, svc *rota.Service, leaving, staying []status.EndpointView) netip.Addr {
	reboots := func(e status.EndpointView) bool { return isRebooting(v, svc, e) }
	willWork := func(e status.EndpointView) bool { return isKnownToWork(e) || reboots(e) }
	mayServe := func(e status.EndpointView) bool { return e.Verdict != rota.Down }

	first := slices.IndexFunc(staying, reboots)
	if first < 0 || !slices.ContainsFunc(leaving, mayServe) || !haveSubstitutes(leaving, staying, willWork) {
		return netip.Addr{}
	}
	return staying[first].Endpoint
}

// isRebooting reports whether a reboot, and nothing else, keeps an endpoint from taking clients.
func isRebooting(v *status.View, svc *rota.Service, e status.EndpointView) bool {
	id := rota.EndpointID{Service: svc.Name, Address: e.Endpoint}
	if e.Override == nil {
		drainEnded := v.State.LastOverrideOrder(rota.RebootAuthor, id)
		return e.Verdict != rota.Up && v.Now.Sub(drainEnded) < recoversWithin
	}
	// Without a leader a drain outlasts its time, but then the server is overdue.
	isInTime := e.Override.Kind == rota.OverrideForReboot && e.Override.ActiveAt(v.Now)
	others := standingOverrides(v.State, v.Now, []rota.EndpointID{id}, rota.RebootAuthor)
	return isInTime && !slices.ContainsFunc(others, func(o rota.Override) bool { return o.TakesOut() })
}

// endRebootDrains ends the drains of drainForReboot, and never another override. It is no error if there are none.
func (s *Writer) endRebootDrains(ctx context.Context, in LiftRequest) (*OverrideReply, error) {
	if in.Everyone || in.Here {
		return nil, statusError(http.StatusUnprocessableEntity, "reboot cannot be used with everyone or here")
	}
	c, v := auth.CallerOf(ctx), s.view()
	matched, err := matchForReboot(v.State, c, in.Match)
	if err != nil && c.Names == nil {
		matched = overriddenNamed(v.State, in.Match)
	}
	if len(matched) == 0 {
		return nil, err
	}
	ids := overriddenBy(v.State, matched, rota.RebootAuthor)
	if len(ids) == 0 {
		return &OverrideReply{Answers: []status.ServiceView{}}, nil
	}
	e := state.Event{
		At: v.Now.UTC().Round(0), Kind: state.EventLift, Actor: c.Actor, Author: rota.RebootAuthor, Lift: ids,
		Reason: cmp.Or(text.CleanReason("%s", strings.TrimSpace(in.Reason)), "the reboot is over"),
	}
	return s.lift(ctx, v, e, ids, in.DryRun, false)
}
