package api

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
)

// FailoverRequest moves clients to the standby.
type FailoverRequest struct {
	Match   string `json:"match" minLength:"1" maxLength:"300" doc:"SERVICE, in which * stands for any text: drain its best priority. site:NAME: drain this site."`
	For     string `json:"for,omitempty" maxLength:"20" doc:"How long, such as 2h or 3d; default 365d."`
	Reason  string `json:"reason,omitempty" maxLength:"200" doc:"Why; required, but not in a dry run."`
	Author  string `json:"author,omitempty" maxLength:"64" doc:"Who says so; believed on the unix socket only."`
	Partial bool   `json:"partial,omitempty" doc:"Skip the services without a standby that is up, and move the others."`
	DryRun  bool   `json:"dry_run,omitempty" doc:"Change nothing, and answer what would be."`
	Here    bool   `json:"here,omitempty" doc:"If nothing can be committed: act on the name server of this node, and give the order to the next leader."`
}

// EndFailoverRequest ends a failover.
type EndFailoverRequest struct {
	Match  string `query:"match" required:"true" minLength:"1" maxLength:"300" doc:"SERVICE or site:NAME."`
	Reason string `query:"reason" maxLength:"200"`
	Author string `query:"author" maxLength:"64"`
	DryRun bool   `query:"dry_run" doc:"Change nothing, and answer what would be."`
	Here   bool   `query:"here" doc:"If nothing can be committed: act on the name server of this node, and give the order to the next leader."`
}

// failoverMatch returns the endpoints that a failover or its end names, if the caller can order that here. They are sorted, and include more.
func (s *Writer) failoverMatch(c auth.Caller, st *state.State, match string, more ...rota.EndpointID) ([]rota.EndpointID, error) {
	if err := cmp.Or(c.CheckMatch(st, match), s.takesOrders()); err != nil {
		return nil, err
	}
	ids, err := st.Matcher().Match(match)
	if ids = append(ids, more...); len(ids) == 0 {
		return nil, noMatch(st, match, err)
	}
	slices.SortFunc(ids, func(a, b rota.EndpointID) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), a.Address.Compare(b.Address))
	})
	return slices.Compact(ids), nil
}

// Failover drains the best priority of services, or a site, in the name of the request's caller.
func (s *Writer) Failover(ctx context.Context, in FailoverRequest) (*OverrideReply, error) {
	ctx = withAuthor(ctx, in.Author)
	v := s.view()
	e, lacking, err := s.requestedFailover(auth.CallerOf(ctx), v, in)
	if err != nil {
		return nil, err
	}
	out, err := s.setOverrides(ctx, v, e, in.DryRun, in.Here)
	if err == nil {
		out.Skipped = rota.ShortNames(lacking)
	}
	return out, err
}

// requestedFailover returns the event for a request and the services that it skips, or why the request is refused.
func (s *Writer) requestedFailover(c auth.Caller, v *status.View, in FailoverRequest) (e state.Event, lacking []rota.Name, err error) {
	if err := checkLengths(in); err != nil {
		return e, nil, err
	}
	ids, err := s.failoverMatch(c, v.State, in.Match)
	if err == nil && !strings.HasPrefix(in.Match, "site:") {
		ids, err = bestPriority(v.State, ids)
	}
	if err != nil {
		return e, nil, err
	}
	o, err := OverrideRequest{Action: string(rota.ActionDrain), For: in.For, Reason: in.Reason, DryRun: in.DryRun}.parse(v.Now)
	if err != nil {
		return e, nil, err
	}
	o.SetKind(rota.OverrideForFailover)
	o.Match, o.Reason = in.Match, text.CleanReason("%s: %s", c.Author(in.Author), o.Reason)
	e = overrideEvent(c, o, ids)
	after, err := viewAfter(v, e)
	if err != nil {
		return e, nil, appendProblem(err)
	}
	rules := v.State.OverrideRules()
	lacking = slices.Concat(rules.AllTakenOut(e.Overrides, e.Author, e.At), rules.OnlyDownLeft(e.Overrides, e.Author, e.At), withoutStandby(after.State, ids))
	lackingNow, err := withoutStandbyDuringFreeze(v.State, e, ids)
	if err != nil {
		return e, nil, appendProblem(err)
	}
	lacking = slices.Compact(slices.Sorted(slices.Values(append(lacking, lackingNow...))))
	e.Guarded, e.Overrides = true, immutable.Filter(e.Overrides, func(o rota.Override) bool {
		_, lacks := slices.BinarySearch(lacking, o.Endpoint.Service)
		return !lacks
	})
	if others := len(e.Overrides) > 0; !others || len(lacking) > 0 && !in.Partial {
		refusal := noStandby(v, lacking, others)
		if len(lackingNow) > 0 {
			refusal.Addition = ". The latest checks count here although rota is frozen. If they are wrong, " +
				"take the main endpoints out with `rota drain --force`"
		}
		return e, nil, refusedOrder(refusal)
	}
	return e, lacking, nil
}

// noStandby refuses a failover because of these services. others says that it names more, which could move.
func noStandby(v *status.View, lacking []rota.Name, others bool) *rota.Refusal {
	cause := fmt.Sprintf("no standby is up for all clients of %s, so nothing was changed; a standby has a higher number "+
		"as priority, or for site:NAME another site. `rota explain %s` shows the endpoints",
		humanize.Names(rota.ShortNames(lacking), 3), text.ShellWord(lacking[0].Short()))
	if advice := v.EndStandbyDrainAdvice(v.State.Service(lacking[0])); advice != "" {
		cause = fmt.Sprintf("the standby of %s is up but drained, so nothing was changed; %s", lacking[0].Short(), advice)
		if len(lacking) > 1 {
			cause += ". No standby can take over for " + humanize.Names(rota.ShortNames(lacking[1:]), 3) + " either"
		}
	} else if !others {
		cause += ", and `rota drain` with --force needs no standby"
	}
	if others {
		return &rota.Refusal{Held: true, Cause: cause, Remedy: rota.FailOverPartly}
	}
	return &rota.Refusal{Held: true, Cause: cause}
}

// bestPriority returns the endpoints that a failover of whole services drains. It does not ask which ones serve, so a second failover changes nothing.
func bestPriority(st *state.State, ids []rota.EndpointID) (out []rota.EndpointID, err error) {
	for len(ids) > 0 { // sorted by service
		svc := st.Service(ids[0].Service)
		n := len(svc.Endpoints)
		if len(ids) < n || ids[n-1].Service != svc.Name {
			return nil, statusError(http.StatusUnprocessableEntity, "a failover moves a SERVICE or site:NAME; for single endpoints use `rota drain`")
		}
		best := uint16(math.MaxUint16)
		for _, e := range svc.Endpoints {
			if !rota.HasState(e) { // an endpoint that is switched off has no clients to move
				best = min(best, e.Priority)
			}
		}
		for _, e := range immutable.Filter(svc.Endpoints, func(e rota.Endpoint) bool { return e.Priority <= best }) {
			out = append(out, rota.EndpointID{Service: svc.Name, Address: e.Address})
		}
		ids = ids[n:]
	}
	return out, nil
}

// withoutStandby returns the services of drained endpoints in which some clients get no other one that is up. The guard of a drain asks less: it accepts
// an endpoint without a verdict, and a panic.
func withoutStandby(st *state.State, ids []rota.EndpointID) (out []rota.Name) {
	drained, services := map[rota.EndpointID]bool{}, map[rota.Name]bool{}
	for _, id := range ids {
		drained[id], services[id.Service] = true, true
	}
	for n := range services {
		works := func(m selection.Candidate) bool {
			return m.Serves() && (m.Health == rota.Up || m.Cause == selection.CauseForcedUp) && !drained[rota.EndpointID{Service: n, Address: m.Address}]
		}
		fails := func(f selection.FamilyPick) bool {
			return slices.ContainsFunc(f.Candidates, selection.Candidate.Serves) && (f.Mode.Panic() || !slices.ContainsFunc(f.Candidates, works))
		}
		for p := range st.Catalog().SiteMap().Places() {
			if sel := st.SelectionFor(n, p); sel == nil || !slices.ContainsFunc(sel.Candidates(), works) || fails(sel.V4) || fails(sel.V6) {
				out = append(out, n)
				break
			}
		}
	}
	return out
}

// withoutStandbyDuringFreeze returns the services whose failover the latest verdicts forbid, or nil if there is no freeze.
func withoutStandbyDuringFreeze(st *state.State, e state.Event, ids []rota.EndpointID) ([]rota.Name, error) {
	if st.Frozen() == nil {
		return nil, nil
	}
	after, err := stateAfter(st.Thawed(e.At), e)
	if err != nil {
		return nil, err
	}
	return append(st.LostDuringFreeze(e), withoutStandby(after, ids)...), nil
}

// EndFailover ends only the drains. It appends its event even if it finds none, because the state of this node may be old.
func (s *Writer) EndFailover(ctx context.Context, in EndFailoverRequest) (*OverrideReply, error) {
	ctx = withAuthor(ctx, in.Author)
	v := s.view()
	e, err := s.requestedEndOfFailover(auth.CallerOf(ctx), v, in)
	if err != nil {
		return nil, err
	}
	out, err := s.lift(ctx, v, e, e.Lift, in.DryRun, in.Here)
	if err == nil {
		out.Lifted = overriddenBy(v.State, e.Lift, rota.FailoverAuthor)
	}
	return out, err
}

// requestedEndOfFailover returns the event for a request, or why the request is refused.
func (s *Writer) requestedEndOfFailover(c auth.Caller, v *status.View, in EndFailoverRequest) (e state.Event, err error) {
	if err := checkLengths(in); err != nil {
		return e, err
	}
	var drained []rota.EndpointID       // also deleted ones, which would drain the next endpoints
	name, _ := rota.ParseName(in.Match) // other patterns equal no service
	for _, o := range v.State.Overrides() {
		isMeant := o.Match == in.Match || o.Endpoint.Service == name
		if o.Kind == rota.OverrideForFailover && isMeant && c.Names.Allows(o.Endpoint.Service) {
			drained = append(drained, o.Endpoint)
		}
	}
	ids, err := s.failoverMatch(c, v.State, in.Match, drained...)
	if err != nil {
		return e, err
	}
	reason := text.CleanReason("%s: %s", c.Author(in.Author), cmp.Or(strings.TrimSpace(in.Reason), "end of the failover"))
	return state.Event{At: v.Now.UTC().Round(0), Kind: state.EventLift, Actor: c.Actor, Reason: reason, Lift: ids, Author: rota.FailoverAuthor}, nil
}
