package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/clients"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
)

// WhatIfRequest asks what clients would get. All of it happens at the same moment: the reload, the order, then the steps.
type WhatIfRequest struct {
	Name     string           `json:"name,omitempty" maxLength:"300" doc:"Only this service. Default: those of the override, failover or failback, else all whose answers change or fail."`
	Client   string           `json:"client,omitempty" maxLength:"60" doc:"With name: only the client with this address or prefix."`
	If       []string         `json:"if,omitempty" maxItems:"20" doc:"Steps as in a file of rota test, such as down site:ams or down=site:ams, of at most 300 bytes each."`
	Override *OverrideRequest `json:"override,omitempty" doc:"Needs an operator."`
	Reload   bool             `json:"reload,omitempty" doc:"Read the configuration, with FILE.draft.tmp in place of each FILE that has one. Needs an admin."`

	Failover    *FailoverRequest `json:"failover,omitempty" doc:"In place of override. Needs an operator."`
	EndFailover string           `json:"end_failover,omitempty" maxLength:"300" doc:"In place of override: SERVICE or site:NAME, whose failover ends. Needs an operator."`
	Failback    *FailbackRequest `json:"failback,omitempty" doc:"In place of override. Needs an operator."`
}

// orders counts the commands that the request asks about.
func (in WhatIfRequest) orders() int {
	return len(keep([]bool{in.Override != nil, in.Failover != nil, in.EndFailover != "", in.Failback != nil}, func(asked bool) bool { return asked }))
}

// Limits of a forecast.
const (
	maxStepBytes    = 300
	maxForecastTime = writeTimeout - 10*time.Second // with the wait for other forecasts
)

// Question is a WhatIfRequest that its caller may ask.
type Question struct {
	State  *state.State
	Names  []rota.Name // sorted; nil: all whose answers change or fail
	Reload bool
	Event  *state.Event // of the override, failover or failback; may be nil
	Steps  []string

	// CheckTarget refuses a target of a step that the caller may not name.
	CheckTarget func(string) error
	// Limited says that the caller may know nothing of other services than Names.
	Limited bool

	Client    netip.Addr // zero: all clients
	ClientMap func(*rota.SiteMap) *clients.Map
}

// Forecaster says what would happen. It has no function that changes anything.
type Forecaster struct {
	reader   *Reader
	order    func(auth.Caller, *status.View, WhatIfRequest) (*state.Event, []rota.Name, error)
	simulate func(context.Context, Question) (*Forecast, error) // nil if Options lacks it
	running  chan struct{}                                      // has a token during a simulation, so that they use only one processor
}

// WhatIf simulates a request on the present state.
func (s *Forecaster) WhatIf(ctx context.Context, in WhatIfRequest) (*Forecast, error) {
	c := auth.CallerOf(ctx)
	if err := cmp.Or(checkLengths(in), in.check(c)); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, maxForecastTime)
	defer cancel()
	select {
	case s.running <- struct{}{}:
		defer func() { <-s.running }()
	case <-ctx.Done():
		return nil, retryLater(problem(http.StatusServiceUnavailable, "this node simulates something else now: try again"))
	}
	q, err := s.question(c, in)
	if err != nil {
		return nil, err
	}
	if s.simulate == nil {
		return nil, problem(http.StatusNotFound, "this node simulates nothing")
	}
	out, err := s.simulate(ctx, q)
	switch {
	case err == nil || errors.As(err, new(interface{ GetStatus() int })):
		return out, err
	case ctx.Err() != nil:
		return nil, retryLater(problem(http.StatusServiceUnavailable, "the simulation did not end within %v: try again, or use `rota test`", maxForecastTime))
	}
	return nil, operatorProblem(err)
}

// check refuses what is wrong in any state. To ask about a command needs the role that may give it.
func (in WhatIfRequest) check(c auth.Caller) error {
	switch {
	case in.Reload && !auth.AccessAdmin.Allows(c.Role):
		return problem(http.StatusForbidden, "only an admin may ask about a reload")
	case in.orders() > 0 && !auth.AccessOperator.Allows(c.Role):
		return problem(http.StatusForbidden, "only an operator may ask about an override, a failover or a failback")
	case in.orders() > 1:
		return problem(http.StatusUnprocessableEntity, "want only one of override, failover, end_failover and failback")
	case c.Names != nil && in.Name == "" && in.orders() == 0:
		return problem(http.StatusForbidden, "%s: name one of them", c.LimitText())
	case in.Client != "" && in.Name == "":
		return problem(http.StatusUnprocessableEntity, "client needs a name")
	case len(in.If) == 0 && in.orders() == 0 && !in.Reload:
		return problem(http.StatusUnprocessableEntity, "say what happens, such as down site:ams")
	case slices.ContainsFunc(in.If, func(step string) bool { return len(step) > maxStepBytes }):
		return problem(http.StatusUnprocessableEntity, "a step is too long: want at most %d bytes", maxStepBytes)
	}
	return nil
}

func (s *Forecaster) question(c auth.Caller, in WhatIfRequest) (Question, error) {
	v := s.reader.View()
	q := Question{State: v.State.Committed(), Reload: in.Reload, Limited: c.Names != nil}
	for _, step := range in.If {
		if verb, rest, ok := strings.Cut(step, "="); ok && !strings.Contains(verb, " ") { // a label has an equals sign, too
			step = verb + " " + rest
		}
		q.Steps = append(q.Steps, step)
	}
	if in.orders() > 0 {
		e, services, err := s.order(c, v, in)
		if err != nil {
			return q, err
		}
		q.Event, q.Names = e, []rota.Name{} // not nil, which would be all
		for _, n := range services {
			q.Names = append(q.Names, v.State.Catalog().NamesOf(n)...)
		}
		slices.Sort(q.Names)
		q.Names = slices.Compact(q.Names)
	}
	if in.Name != "" {
		svc, err := serviceNamed(v.State, in.Name)
		if err := cmp.Or(c.CheckService(v.State, in.Name), err); err != nil {
			return q, err
		}
		q.Names = []rota.Name{svc.Name}
	}
	if in.Client != "" {
		subnet, err := status.ParseClient(in.Client)
		if err != nil {
			return q, problem(http.StatusUnprocessableEntity, "client %v", err)
		}
		q.Client, q.ClientMap = subnet.Addr().Unmap(), s.reader.clientMap
	}
	q.CheckTarget = func(target string) error { return checkTarget(c, v.State, q.Names, target) }
	return q, nil
}

// requestedOrder returns the event that the command in a request would append, or nil if it would append none, and its services.
func (s *Writer) requestedOrder(c auth.Caller, v *status.View, in WhatIfRequest) (_ *state.Event, services []rota.Name, err error) {
	var e state.Event
	switch {
	case in.Override != nil:
		req := *in.Override
		req.DryRun = true // so it needs no reason
		e, err = s.requestedOverride(c, v, req)
	case in.Failover != nil:
		req := *in.Failover
		req.DryRun = true
		e, _, err = s.requestedFailover(c, v, req)
	case in.Failback != nil:
		if e, services, err = s.requestedFailback(c, v, *in.Failback); len(e.Failback) == 0 {
			return nil, services, err
		}
	default:
		e, err = s.requestedEndOfFailover(c, v, EndFailoverRequest{Match: in.EndFailover})
	}
	for _, o := range e.Overrides {
		services = append(services, o.Endpoint.Service)
	}
	for _, id := range e.Lift {
		services = append(services, id.Service)
	}
	return &e, services, err
}

// checkTarget is auth.CheckMatch for a simulation that shows only some services. Since it changes nothing, it may also name their sites and addresses.
func checkTarget(c auth.Caller, st *state.State, shown []rota.Name, target string) error {
	named := func(e rota.Endpoint) bool { return target == "site:"+e.Site || target == e.Address.String() }
	if c.Names == nil || slices.ContainsFunc(shown, func(n rota.Name) bool { return slices.ContainsFunc(st.Service(n).Endpoints, named) }) {
		return nil
	}
	return c.CheckMatch(st, target)
}
