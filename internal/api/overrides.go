package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/eventtext"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
)

// OverrideRequest sets an override.
type OverrideRequest struct {
	Match  string `json:"match" minLength:"1" maxLength:"300" doc:"SERVICE, SERVICE/ADDRESS, ADDRESS, HOST, site:NAME or label:KEY=VALUE. With dead: before it, only those of these endpoints that fail their checks, in services whose clients get such an address and that have another one." example:"www.example.org/192.0.2.10"`
	Action string `json:"action" enum:"drain,maintenance,force-up,force-down"`
	For    string `json:"for,omitempty" maxLength:"20" doc:"How long, such as 90s, 2h or 3d; at most 366d. The default is 365d, but 24h for force-up and with reboot. A drain or maintenance without this field also ends 24 hours after its server has gone."`
	Reason string `json:"reason,omitempty" maxLength:"200" doc:"Why; required, but not in a dry run."`
	Author string `json:"author,omitempty" maxLength:"64" doc:"Who says so; believed on the unix socket only."`
	DryRun bool   `json:"dry_run,omitempty" doc:"Change nothing, and answer what would be."`
	Force  bool   `json:"force,omitempty" doc:"Even if a service then has no address of a family left, or none that is up, or only a second primary. The last answer is kept until another endpoint serves, unless on_all_down is none."`
	Here   bool   `json:"here,omitempty" doc:"If nothing can be committed: act on the name server of this node, and give the order to the next leader."`
	Reboot bool   `json:"reboot,omitempty" doc:"For the drain of a server that shuts down: leave out the endpoints that should not move, instead of refusing. The author is rota reboot."`
}

// OverrideReply is the result of setting or lifting overrides.
type OverrideReply struct {
	Event   uint64               `json:"event" doc:"Index of the event; 0 in a dry run."`
	Set     []rota.Override      `json:"set,omitempty"`
	Lifted  []rota.EndpointID    `json:"lifted,omitempty"`
	Answers []status.ServiceView `json:"services" nullable:"false" doc:"The services it touches, afterwards."`

	Replaced []rota.Override `json:"replaced,omitempty" doc:"What the same author said before of these endpoints, if it was something else, and is over now."`
	Ended    []rota.Override `json:"ended,omitempty" doc:"The overrides that were lifted."`
	Standing []rota.Override `json:"standing,omitempty" doc:"Other overrides of these endpoints, which still hold: the strictest counts."`

	Skipped       []string          `json:"skipped,omitempty" doc:"Services that a partial failover has not moved."`
	StillAnswered []rota.EndpointID `json:"still_answered,omitempty" doc:"Endpoints that were taken out and are answered all the same, as nobody else can serve and on_all_down is not none."`

	DNS []status.Delivery `json:"dns,omitempty" doc:"For each of services: whether the DNS has its answer, or cannot get it. In a dry run, whether it would at once."`

	LeftOut []LeftOut `json:"left_out,omitempty" doc:"With reboot: the endpoints that were not drained. If no endpoint was drained, there is no event."`
	Limited bool      `json:"limited,omitempty" doc:"With reboot: the token is limited to some names, so the endpoints of other names are neither drained nor listed."`

	Consequences []explain.Consequence `json:"consequences,omitempty" doc:"What stays after the override has ended."`

	Aliases AliasNames `json:"aliases,omitempty" doc:"The names of the endpoints whose addresses are only placeholders."`

	Local *LocalOrder `json:"local,omitempty" doc:"Present if the order counts only on this node. Then there is no event."`
}

// parse returns the override that a request asks for, without endpoint and author.
func (req OverrideRequest) parse(now time.Time) (o rota.Override, err error) {
	if o.Action, err = rota.ParseAction(req.Action); err != nil {
		return o, statusError(http.StatusUnprocessableEntity, "%v", err)
	}
	life, err := parseLife(req.For)
	if err != nil {
		return o, err
	}
	if req.For == "" && !req.Reboot { // people must hear of a server that does not return from its reboot
		life = o.Action.DefaultDuration()
	}
	if o.Reason = text.CleanReason("%s", strings.TrimSpace(req.Reason)); o.Reason == "" && !req.DryRun {
		return o, statusError(http.StatusUnprocessableEntity, "say why: an override needs a reason")
	}
	o.Set = now.UTC().Round(0)
	o.Expires = o.Set.Add(life)
	return o, nil
}

// SetOverride sets overrides in the name of the request's caller.
func (s *Writer) SetOverride(ctx context.Context, req OverrideRequest) (*OverrideReply, error) {
	ctx = withAuthor(ctx, req.Author)
	if req.Reboot {
		return s.drainForReboot(ctx, req)
	}
	v := s.view()
	e, err := s.requestedOverride(auth.CallerOf(ctx), v, req)
	if err != nil {
		return nil, err
	}
	return s.setOverrides(ctx, v, e, req.DryRun, req.Here)
}

// requestedOverride returns the event for a request, or why the request is refused.
func (s *Writer) requestedOverride(c auth.Caller, v *status.View, req OverrideRequest) (e state.Event, err error) {
	o, err := req.parse(v.Now)
	if err := cmp.Or(checkLengths(req), s.takesOrders(), err, c.CheckMatch(v.State, strings.TrimPrefix(req.Match, selection.DeadPrefix))); err != nil {
		return e, err
	}
	ids, err := matchToOverride(v, req.Match)
	if err != nil {
		return e, err
	}
	o.Author = c.Author(req.Author)
	hasNoEnd := req.For == "" && !req.Reboot
	o.EndsWithServer = hasNoEnd && o.Action.IsAbsence()
	if rota.OverrideKindOf(o.Author) != rota.OverrideByPerson {
		return e, statusError(http.StatusUnprocessableEntity, "author %q: rota uses this name for its own overrides; choose another", o.Author)
	}
	if len(ids) > 1 && !strings.HasPrefix(req.Match, selection.DeadPrefix) { // which would name others later
		o.Match = req.Match
	}
	e = overrideEvent(c, o, ids)
	if o.Action != rota.ActionForceUp && !req.Force {
		if held := refusalOf(v.State, e, e.At); held != nil {
			return e, refusedOrder(held)
		}
		if lost := v.State.LostDuringFreeze(e); len(lost) > 0 {
			return e, refusedOrder(refusalDuringFreeze(lost))
		}
		e.Guarded = true
	}
	return e, nil
}

// overrideEvent returns the event that gives endpoints an override.
func overrideEvent(c auth.Caller, o rota.Override, ids []rota.EndpointID) state.Event {
	e := state.Event{At: o.Set, Kind: state.EventOverride, Actor: c.Actor, Author: o.Author, Reason: o.Reason}
	for _, o.Endpoint = range ids {
		e.Overrides = append(e.Overrides, o)
	}
	return e
}

// setOverrides appends an event of overrideEvent, and says what it has done.
func (s *Writer) setOverrides(ctx context.Context, v *status.View, e state.Event, dryRun, here bool) (*OverrideReply, error) {
	overrides, author, action, now := e.Overrides, e.Overrides[0].Author, e.Overrides[0].Action, e.At
	ids := make([]rota.EndpointID, len(overrides))
	for i, o := range overrides {
		ids[i] = o.Endpoint
	}
	consequences, aliases := consequencesOf(v, e), aliasNames(v.State, ids)
	reply := func(after *status.View, event uint64) *OverrideReply {
		standing := slices.DeleteFunc(standingOverrides(after.State, after.Now, ids, ""), func(o rota.Override) bool { return o.Author == author && o.Action == action })
		standing = append(standing, configuredOverrides(after.State, ids)...)
		out := &OverrideReply{Event: event, Set: overrides, Replaced: replacedOverrides(v.State, v.Now, e), Standing: standing}
		out.describeServices(s.viewForReply(ctx, v), s.viewForReply(ctx, after), ids)
		out.Consequences, out.Aliases = consequences, aliases
		if action != rota.ActionForceUp {
			out.StillAnswered = stillServing(after.State, ids)
		}
		return out
	}
	if dryRun {
		after, err := viewAfter(v, e)
		if err != nil {
			return nil, appendProblem(err)
		}
		return reply(after, 0), nil
	}
	e, local, err := s.order(ctx, e, here)
	if errors.Is(err, state.ErrHeld) { // another override was set at the same time
		general := &rota.Refusal{Held: true, Cause: "no address that serves would be left", Remedy: rota.ForceTakesOut}
		return nil, refusedOrder(cmp.Or(refusalOf(s.view().State, e, now), general))
	}
	if err != nil {
		return nil, appendProblem(err)
	}
	after := s.view()
	if after.State.Index() < e.Index && !slices.ContainsFunc(after.State.OverridesOf(ids[0]), overrides[0].SameOrder) { // this node does not have the event yet, so it does not know the new answers
		return &OverrideReply{Event: e.Index, Set: overrides, Answers: []status.ServiceView{}, Consequences: consequences, Aliases: aliases}, nil
	}
	out := reply(after, e.Index)
	out.Local = local
	return out, nil
}

// standingOverrides returns the overrides of other authors that are in effect for these endpoints.
func standingOverrides(st *state.State, now time.Time, ids []rota.EndpointID, author string) []rota.Override {
	var out []rota.Override
	for _, id := range ids {
		for _, o := range st.OverridesOf(id) {
			if o.Author != author && st.IsActive(&o, now) {
				out = append(out, o)
			}
		}
	}
	return out
}

// replacedOverrides returns the overrides that an event replaces by different ones.
func replacedOverrides(st *state.State, now time.Time, e state.Event) []rota.Override {
	var out []rota.Override
	for _, o := range e.Overrides {
		for _, x := range st.OverridesOf(o.Endpoint) {
			if st.OverrideRules().Replaces(&o, &x, e.Author) && (x.Action != o.Action || x.Reason != o.Reason) && st.IsActive(&x, now) {
				out = append(out, x)
			}
		}
	}
	return out
}

// refusalOf returns why overrides would be refused: a service would have no fit endpoint left to answer with. It
// returns nil if they would not.
func refusalOf(st *state.State, e state.Event, now time.Time) *rota.Refusal {
	return cmp.Or(
		leftEmpty(st, e.Overrides, e.Author, now),
		leftAllDown(st, e.Overrides, e.Author, now),
		leftToSecondPrimary(st, e.Overrides),
	)
}

// leftToSecondPrimary returns the refusal for taking out a database's working primary while a second primary runs, or nil.
// A drain looks harmless, but it would send the clients to a server that may have old data.
func leftToSecondPrimary(st *state.State, overrides []rota.Override) *rota.Refusal {
	for _, o := range overrides {
		svc, sel := st.Service(o.Endpoint.Service), st.Selection(o.Endpoint.Service)
		if sel == nil || len(sel.Unexpected()) == 0 || !svc.Policy.HasOnePrimary() {
			continue
		}
		if m := sel.Candidate(o.Endpoint.Address); m != nil && m.Serves() {
			cause := fmt.Sprintf("clients of %s would get %s, which is running as a second primary and may have old data",
				svc.Name.Short(), sel.Unexpected()[0])
			return &rota.Refusal{Held: true, Cause: cause, Remedy: rota.ForceTakesOut}
		}
	}
	return nil
}

// leftEmpty returns the refusal for services of which an address family would have no endpoint left, or nil.
func leftEmpty(st *state.State, overrides []rota.Override, author string, now time.Time) *rota.Refusal {
	var what []string
	kept, none, fallback := false, false, false
	for _, family := range []string{"IPv4", "IPv6"} {
		of := overridesOfFamily(st, overrides, family == "IPv4")
		for _, n := range st.OverrideRules().AllTakenOut(of, author, now) {
			what = append(what, noneLeftText(st.Service(n), family))
			onAllDown := st.Service(n).Safety.OnAllDown
			if fallback = fallback || onAllDown == rota.OnAllDownFallback; onAllDown == rota.OnAllDownNone {
				none = true
			} else {
				kept = true
			}
		}
	}
	const most = 4
	what = humanize.Distinct(what)
	if n := len(what) - most; n > 0 {
		what = append(what[:most], fmt.Sprintf("and so on, %d more", n))
	}
	refusal := &rota.Refusal{Held: true, Cause: strings.Join(what, "; ")}
	switch {
	case len(what) == 0:
		return nil
	case kept && none:
		refusal.Remedy = rota.ForceMarksOrEmpties
	case none:
		refusal.Remedy = rota.ForceEmpties
	case len(overrides) == 1:
		refusal.Remedy = rota.ForceMarksOne
	default:
		refusal.Remedy = rota.ForceMarksAll
	}
	if fallback {
		refusal.Addition = "; but if the other address family is down, the fallback answers"
	}
	return refusal
}

// overridesOfFamily returns the overrides of one address family, and those of aliases, which serve both.
func overridesOfFamily(st *state.State, overrides []rota.Override, is4 bool) []rota.Override {
	return immutable.Filter(overrides, func(o rota.Override) bool {
		id := o.Endpoint
		if id.Address.Is4() == is4 {
			return true
		}
		sel := st.Selection(id.Service)
		return sel != nil && configured(sel, id.Address) && sel.Candidate(id.Address).Alias != ""
	})
}

func noneLeftText(svc *rota.Service, family string) string {
	what, whom := family+" address", ""
	if svc.HasAliases() {
		what = "endpoint"
	}
	if svc.Policy.Place == rota.PlaceNearest {
		whom = " for the clients of one site or more"
	}
	if svc.Policy.Stay {
		whom += ", because policy.stay keeps them at their site and its next"
	}
	return fmt.Sprintf("no %s of %s would be left%s", what, svc.Name.Short(), whom)
}

// leftAllDown returns the refusal for services of which an address family would have only endpoints left that are down,
// or nil.
func leftAllDown(st *state.State, overrides []rota.Override, author string, now time.Time) *rota.Refusal {
	var names []string
	for _, is4 := range []bool{true, false} {
		of := overridesOfFamily(st, overrides, is4)
		for _, n := range st.OverrideRules().OnlyDownLeft(of, author, now) {
			name := n.Short()
			if st.Selection(n).AwaitsFailback() && st.Service(n).Policy.Failback.IsStrict() {
				cause := fmt.Sprintf("the other addresses of %s are down or wait for a strict failback. Run `rota failback %s` "+
					"first, but only if the former main server has the current data", name, text.ShellWord(name))
				return &rota.Refusal{Held: true, Cause: cause, Remedy: rota.ForceDoesNotFailBack}
			}
			if st.Selection(n).AwaitsFailback() {
				cause := fmt.Sprintf("the other addresses of %s are down or wait for `rota failback %s`: run that first",
					name, text.ShellWord(name))
				return &rota.Refusal{Held: true, Cause: cause, Remedy: rota.ForceKeepsStandby}
			}
			if st.Service(n).Policy.Stay {
				name += " (policy.stay keeps clients at their site and its next)"
			}
			names = append(names, name)
		}
	}
	if names = humanize.Distinct(names); len(names) == 0 {
		return nil
	}
	const most = 4
	if n := len(names) - most; n > 0 {
		names = append(names[:most], fmt.Sprintf("%d more", n))
	}
	cause := "only addresses that are down would be left of " + strings.Join(names, ", ")
	return &rota.Refusal{Held: true, Cause: cause, Remedy: rota.ForceLeavesAllDown}
}

// refusalDuringFreeze returns the refusal for the services of State.LostDuringFreeze.
func refusalDuringFreeze(lost []rota.Name) *rota.Refusal {
	return &rota.Refusal{
		Held: true,
		Cause: "rota is frozen, but by the latest checks only addresses that are down would be left of " +
			humanize.Names(rota.ShortNames(lost), 4),
		Remedy:   rota.ForceTakesOut,
		Addition: ", which is safe only if those checks are wrong",
	}
}

// describeServices sets what the services of some endpoints answer, and whether the DNS follows. It goes by the DNS from
// before the order, so that the reply does not depend on a race with the publisher.
func (r *OverrideReply) describeServices(before, after *status.View, ids []rota.EndpointID) {
	r.Answers = servicesOf(after, ids)
	v := before.WithState(after.State)
	for i := range r.Answers {
		svc := v.State.Service(rota.Name(r.Answers[i].Service + "."))
		delivery := v.Delivery(svc)
		if before.HasCopy() { // the copy is from after the order, so only an unchanged answer is free of that race
			delivery.Written = delivery.Written && before.Delivery(svc).Written
		}
		r.DNS = append(r.DNS, delivery)
	}
}

// IsWritten reports whether every DNS is known to have the answer of the service at a position of Answers.
func (r *OverrideReply) IsWritten(i int) bool { return i < len(r.DNS) && r.DNS[i].Written }

// Warnings returns sentences, without their periods, about clients that do not get what the order intends.
func (r *OverrideReply) Warnings() []string {
	out := status.ObstacleTexts(r.DNS)
	var empty []string
	for i := range r.Answers {
		if x := &r.Answers[i]; len(r.Set) > 0 && len(x.Answer) == 0 {
			empty = append(empty, x.Service)
		}
	}
	if len(empty) > 0 {
		out = append(out, "no address is left for "+humanize.Names(empty, 4))
	}
	return out
}

// stillServing returns those of the endpoints that stay in rota's answer, with or without an override. DNS says whether
// the others have left the DNS.
func stillServing(st *state.State, ids []rota.EndpointID) []rota.EndpointID {
	return slices.DeleteFunc(slices.Clone(ids), func(id rota.EndpointID) bool {
		sel := st.Selection(id.Service)
		return sel == nil || !configured(sel, id.Address) || !sel.Candidate(id.Address).Serves() || !sel.Candidate(id.Address).Until.IsZero()
	})
}

// LiftRequest ends overrides.
type LiftRequest struct {
	Match    string `query:"match" required:"true" minLength:"1" maxLength:"300" doc:"SERVICE, SERVICE/ADDRESS, ADDRESS, HOST, site:NAME or label:KEY=VALUE."`
	Reason   string `query:"reason" maxLength:"200"`
	Author   string `query:"author" maxLength:"64"`
	Everyone bool   `query:"everyone" doc:"Also what others said."`
	DryRun   bool   `query:"dry_run" doc:"Change nothing, and answer what would be."`
	Here     bool   `query:"here" doc:"If nothing can be committed: act on the name server of this node, and give the order to the next leader."`
	Reboot   bool   `query:"reboot" doc:"End only the drains that were set with reboot. It is no error if there are none."`
}

// LiftOverride ends overrides in the name of the request's caller.
func (s *Writer) LiftOverride(ctx context.Context, in LiftRequest) (*OverrideReply, error) {
	ctx = withAuthor(ctx, in.Author)
	if err := cmp.Or(checkLengths(in), s.takesOrders()); err != nil {
		return nil, err
	}
	if in.Reboot {
		return s.endRebootDrains(ctx, in)
	}
	c, v := auth.CallerOf(ctx), s.view()
	if err := c.CheckMatch(v.State, in.Match); err != nil {
		return nil, err
	}
	matched, err := v.State.Matcher().Match(in.Match)
	if err != nil {
		if matched = overriddenNamed(v.State, in.Match); len(matched) == 0 {
			return nil, noMatch(v.State, in.Match, err)
		}
	}
	overridden := immutable.Filter(matched, func(id rota.EndpointID) bool {
		return slices.ContainsFunc(v.State.OverridesOf(id), func(o rota.Override) bool { return v.State.IsActive(&o, v.Now) })
	})
	author := c.Author(in.Author)
	reason := cmp.Or(text.CleanReason("%s", strings.TrimSpace(in.Reason)), eventtext.DefaultReason(state.EventLift, author))
	e := state.Event{At: v.Now.UTC().Round(0), Kind: state.EventLift, Actor: c.Actor, Reason: reason}
	if len(matched) <= maxLiftWithoutOverride {
		e.Lift = matched // a node that is cut off may have an older override, which must not count when it arrives
	}
	ids := overridden
	if !in.Everyone {
		e.Author, ids = author, overriddenBy(v.State, overridden, author)
	}
	if len(ids) == 0 {
		if !in.DryRun {
			s.liftWaitingOverrides(ctx, e, in.Here)
		}
		// A person may end planned maintenance, but the end of a deploy does not.
		e.Author, ids = rota.PlannedAuthor, overriddenBy(v.State, overridden, rota.PlannedAuthor)
	}
	if len(ids) == 0 {
		others := standingOverrides(v.State, v.Now, overridden, author)
		configured := configuredOverrides(v.State, matched)
		allAreSwitchedOff := len(configured) > 0 && len(configured) == len(matched)
		if allAreSwitchedOff && len(others) == 0 {
			cause := text.CleanReason("%s has `state: %s`, which no command ends; %s",
				configured[0].Endpoint, configured[0].Action, rota.EndConfiguredAdvice)
			return nil, refusedOrder(&rota.Refusal{Held: true, Cause: cause})
		}
		return nil, nothingToLift(in.Match, author, others)
	}
	if e.Lift == nil {
		e.Lift = ids
	}
	return s.lift(ctx, v, e, ids, in.DryRun, in.Here)
}

// liftWaitingOverrides gives a lift that ends nothing in the state of this node, because an older override may wait on another node.
// For example, ann drains an endpoint on node a during a partition, and later runs `rota ready --here` on node b. Without the
// lift, her drain would count when the partition ends. A failure is only logged: scripts rely on the reply about this node's state.
func (s *Writer) liftWaitingOverrides(ctx context.Context, e state.Event, here bool) {
	if len(e.Lift) == 0 {
		return
	}
	e.Reason = text.CleanReason("found no override of %s; %s", cmp.Or(e.Author, "anyone"), e.Reason)
	if here && s.takesOrdersHere() {
		_, _, _ = s.order(ctx, e, here)
		return
	}
	if s.cluster != nil && !s.cluster().Decides {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second) // the leader may just have failed
	defer cancel()
	_, _ = s.append(ctx, e)
}

// configuredOverrides returns the overrides that stand for the key `state` of these endpoints.
func configuredOverrides(st *state.State, ids []rota.EndpointID) (out []rota.Override) {
	for _, id := range ids {
		if o := st.Override(id); o.IsConfigured() {
			out = append(out, *o)
		}
	}
	return out
}

// nothingToLift is the reply to an author who has no override. others are those of other authors.
func nothingToLift(match, author string, others []rota.Override) error {
	if len(others) == 0 {
		return statusError(http.StatusNotFound, "%q has no override; `rota get overrides` lists them", match)
	}
	o := others[0]
	advice := "`rota ready " + text.ShellWord(match) + " --everyone` also ends the overrides of others"
	if o.Kind == rota.OverrideForReboot {
		advice = "`" + status.EndCommand(&o) + "` ends the drain when the server works"
	}
	cause := fmt.Sprintf("%s has no override here; %s is under %s by %s until %s: %s. %s",
		author, o.Endpoint, o.Action, o.Author, o.Expires.UTC().Format(time.DateTime+"Z"), o.Reason, advice)
	return refusedOrder(&rota.Refusal{Held: true, Cause: text.Clean(cause)})
}

// maxLiftWithoutOverride keeps the event for a large site small, and leaves room among the orders that the state remembers.
const maxLiftWithoutOverride = 1000

// lift appends an EventLift, and says what it has done to some of its endpoints.
func (s *Writer) lift(ctx context.Context, v *status.View, e state.Event, ids []rota.EndpointID, dryRun, here bool) (_ *OverrideReply, err error) {
	whose, consequences := e.Author, consequencesOf(v, e)
	var after *status.View
	var local *LocalOrder
	if dryRun {
		after, err = viewAfter(v, e)
	} else if e, local, err = s.order(ctx, e, here); err == nil {
		after = s.view()
	}
	if err != nil {
		return nil, appendProblem(err)
	}
	out := &OverrideReply{Event: e.Index, Local: local, Lifted: ids, Standing: standingOverrides(after.State, after.Now, ids, "")}
	out.describeServices(s.viewForReply(ctx, v), s.viewForReply(ctx, after), ids)
	out.Aliases = aliasNames(after.State, ids)
	out.Standing = append(out.Standing, configuredOverrides(after.State, ids)...)
	out.Consequences = consequences
	for _, id := range ids {
		for _, o := range v.State.OverrideRules().Lifts(id, whose) {
			out.Ended = append(out.Ended, *o)
		}
	}
	return out, nil
}

// overriddenNamed returns the endpoints with an override that SERVICE or SERVICE/ADDRESS names, also those that are no longer in the configuration: their
// overrides stay until they expire, and count again if the endpoint is added again.
func overriddenNamed(st *state.State, match string) []rota.EndpointID {
	var ids []rota.EndpointID
	for _, o := range st.Overrides() {
		if match == o.Endpoint.String() || match == o.Endpoint.Service.Short() {
			ids = append(ids, o.Endpoint)
		}
	}
	return slices.Compact(ids)
}

// overriddenBy returns the endpoints that have an override of an author.
func overriddenBy(st *state.State, ids []rota.EndpointID, author string) []rota.EndpointID {
	return slices.DeleteFunc(slices.Clone(ids), func(id rota.EndpointID) bool {
		return !slices.ContainsFunc(st.OverridesOf(id), func(o rota.Override) bool { return o.Author == author })
	})
}

// servicesOf returns the services of these endpoints.
func servicesOf(v *status.View, ids []rota.EndpointID) []status.ServiceView {
	var services []*rota.Service
	for i, id := range ids {
		if i > 0 && ids[i-1].Service == id.Service {
			continue
		}
		if svc := v.State.Service(id.Service); svc != nil {
			services = append(services, svc)
		}
	}
	return v.Services(services...)
}

// consequencesOf returns the lasting effects of an override or a lift. It applies the event to the state that the order
// was made from, so that a dry run says the same as the order, and no other event is blamed on the order.
func consequencesOf(v *status.View, e state.Event) []explain.Consequence {
	subjects := e.Subjects()
	canLast := func(id rota.EndpointID) bool {
		svc := v.State.Service(id.Service)
		hasRoles := svc != nil && (svc.Policy.Failback.TakesPerson() || svc.Policy.ExpectUp > 0)
		return hasRoles || v.State.Shift(id.Service).Runs()
	}
	sameService := func(a, b rota.EndpointID) bool { return a.Service == b.Service }
	if !slices.ContainsFunc(slices.CompactFunc(slices.Clone(subjects), sameService), canLast) {
		return nil
	}
	after, err := stateAfter(v.State, e)
	if err != nil { // the order reports its own refusal
		return nil
	}
	out := explain.Consequences(v.State, after)
	for _, id := range e.Lift {
		if !staysHeld(after, id) {
			continue
		}
		if waits := explain.WaitForFailback(after.Service(id.Service)); !slices.Contains(out, waits) {
			out = append(out, waits)
		}
	}
	return out
}

// staysHeld reports whether an endpoint gets no clients before a failback, whatever its overrides are.
func staysHeld(st *state.State, id rota.EndpointID) bool {
	sel := st.Selection(id.Service)
	if sel == nil || sel.FailedOverTo() == 0 {
		return false
	}
	m := sel.Candidate(id.Address)
	return m != nil && sel.KeptOutByHold()(m)
}
