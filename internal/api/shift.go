package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// ShiftRequest sends a share of a service's clients to some of its endpoints.
type ShiftRequest struct {
	Service string   `json:"service" minLength:"1" maxLength:"300" doc:"Domain name."`
	To      []string `json:"to" minItems:"1" maxItems:"20" nullable:"false" doc:"The target: each element is ADDRESS, HOST, site:NAME or label:KEY=VALUE, of at most 300 bytes."`
	Percent int      `json:"percent" minimum:"1" maximum:"100" doc:"The share of the answers that the target gets."`
	Over    string   `json:"over,omitempty" maxLength:"20" doc:"Reach the share gradually in this time, such as 30m. Default: at once."`
	For     string   `json:"for,omitempty" maxLength:"20" doc:"End the shift so long after its beginning, such as 1h. Default: no limit."`
	Reason  string   `json:"reason,omitempty" maxLength:"200" doc:"Why; required, but not in a dry run."`
	Author  string   `json:"author,omitempty" maxLength:"64" doc:"Who says so; believed on the unix socket only."`
	DryRun  bool     `json:"dry_run,omitempty" doc:"Change nothing, and answer what would be."`
}

const maxShiftTargetBytes = 300

// EndShiftRequest ends the shift of a service, or the warning about a shift that rota has ended.
type EndShiftRequest struct {
	Service string `query:"service" required:"true" minLength:"1" maxLength:"300" doc:"Domain name."`
	Reason  string `query:"reason" maxLength:"200"`
	Author  string `query:"author" maxLength:"64"`
	DryRun  bool   `query:"dry_run" doc:"Change nothing, and answer what would be."`
}

// ShiftReply says what an order has made of the shift of a service.
type ShiftReply struct {
	Event   uint64                `json:"event,omitempty" doc:"Index of the event. Absent: a dry run."`
	Service string                `json:"service"`
	Shift   *status.ShiftView     `json:"shift,omitempty" doc:"Absent: there was no shift to end."`
	Answers []status.AnswerShares `json:"answers" nullable:"false" doc:"The shares that rota wants directly after the order, for each place, as its own name server gives them."`

	Consequences []explain.Consequence `json:"consequences,omitempty" doc:"Present if the end of the shift gives failed addresses to clients."`
}

// Shift begins a shift, or changes the running shift to the same target, in the name of the request's caller.
func (s *Writer) Shift(ctx context.Context, in ShiftRequest) (*ShiftReply, error) {
	order, err := in.order()
	if err != nil {
		return nil, err
	}
	if strings.TrimSpace(in.Reason) == "" {
		if !in.DryRun {
			return nil, statusError(http.StatusUnprocessableEntity, "say why: a shift needs a reason")
		}
		in.Reason = "dry run"
	}
	return s.orderShift(ctx, order, in)
}

// EndShift returns the clients at once. It appends its event even if it finds no shift, because the state of this node
// may be old.
func (s *Writer) EndShift(ctx context.Context, in EndShiftRequest) (*ShiftReply, error) {
	if err := checkLengths(in); err != nil {
		return nil, err
	}
	common := ShiftRequest{Service: in.Service, Reason: in.Reason, Author: in.Author, DryRun: in.DryRun}
	return s.orderShift(ctx, rota.ShiftOrder{Back: true}, common)
}

// order returns the order of a request, without its service.
func (in ShiftRequest) order() (o rota.ShiftOrder, err error) {
	if err := checkLengths(in); err != nil {
		return o, err
	}
	if slices.ContainsFunc(in.To, func(to string) bool { return len(to) > maxShiftTargetBytes }) {
		return o, statusError(http.StatusUnprocessableEntity, "a target is too long: want at most %d bytes", maxShiftTargetBytes)
	}
	o.To, o.Percent = slices.Compact(slices.Sorted(slices.Values(in.To))), in.Percent
	if o.Over, err = optionalDuration("over", in.Over); err != nil {
		return o, err
	}
	if o.For, err = optionalDuration("for", in.For); err != nil {
		return o, err
	}
	if err := state.CheckShift(o); err != nil {
		return o, newError(http.StatusUnprocessableEntity, text.CleanReason("%v", err), err)
	}
	return o, nil
}

// orderShift tries an order on the committed state, and then appends it. Of the request it uses the fields that
// EndShiftRequest has, too.
func (s *Writer) orderShift(ctx context.Context, order rota.ShiftOrder, in ShiftRequest) (*ShiftReply, error) {
	ctx = withAuthor(ctx, in.Author)
	caller, v := auth.CallerOf(ctx), s.view()
	v = v.WithState(v.State.Committed())
	svc, unknown := serviceNamed(v.State, in.Service)
	if err := cmp.Or(caller.CheckService(v.State, in.Service), unknown, s.takesOrders()); err != nil {
		return nil, err
	}
	order.Service = svc.Name
	e := state.Event{
		At: v.Now.UTC().Round(0), Kind: state.EventShift, Shift: &order,
		Actor: caller.Author(in.Author), Reason: text.CleanReason("%s", strings.TrimSpace(in.Reason)),
	}
	after, err := viewAfter(v, e)
	refusal := cmp.Or(errors.Unwrap(err), err) // without the number of the event
	if err := cmp.Or(checkSitePrefix(v.State, svc, order), refusal, v.CheckShiftDNS(svc, order)); err != nil {
		return nil, newError(http.StatusConflict, text.Clean(humanize.CheckText(err.Error())), err)
	}
	if !in.DryRun {
		if e, err = s.append(ctx, e); err != nil {
			return nil, shiftNotAppended(err, order)
		}
	}
	return &ShiftReply{
		Event: e.Index, Service: svc.Name.Short(), Shift: after.ShiftOf(svc), Answers: after.PlannedShares(svc),
		Consequences: consequencesOfShiftOrder(v.State, after.State),
	}, nil
}

// checkSitePrefix returns an error if a target names no endpoint, but would with "site:" before it.
func checkSitePrefix(st *state.State, svc *rota.Service, order rota.ShiftOrder) error {
	namesEndpoint := func(to string) bool {
		inTarget := st.Matcher().InShiftTarget([]string{to}, svc)
		return slices.ContainsFunc(svc.Endpoints, func(e rota.Endpoint) bool { return inTarget(&e) })
	}
	for _, to := range order.To {
		if !namesEndpoint(to) && namesEndpoint("site:"+to) {
			return fmt.Errorf("%q names no endpoint of %s: for the site, write site:%s", to, svc.Name.Short(), to)
		}
	}
	return nil
}

func shiftNotAppended(err error, order rota.ShiftOrder) error {
	if order.Back && errors.Is(err, ErrNoLeader) {
		err = advisedError{error: err, advice: ". Without a leader, `rota drain --here` takes the target out of this node's answers"}
	}
	return appendProblem(err)
}

// consequencesOfShiftOrder leaves out the end of the shift, which the reply already has.
func consequencesOfShiftOrder(before, after *state.State) []explain.Consequence {
	isEnd := func(c explain.Consequence) bool { return c.Code == explain.ShiftEnds }
	return slices.DeleteFunc(explain.Consequences(before, after), isEnd)
}
