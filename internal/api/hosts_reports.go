package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/text"
)

// Errors of Options.Say, besides ErrNoLeader and those of state.Catalog.ReportedTarget.
var (
	ErrSaidBefore = errors.New("said before")
	ErrSaidOften  = errors.New("said too often")
)

// SayRequest reports the health of an endpoint that has a check of type agent.
type SayRequest struct {
	Service     string     `json:"service" minLength:"1" maxLength:"300"`
	Address     netip.Addr `json:"address,omitzero" doc:"The endpoint's; without it, all of the service that the caller's agent speaks for, or the only one with such a check."`
	Check       string     `json:"check,omitempty" maxLength:"300" doc:"Name of the check, when the endpoint has several of type agent."`
	Status      string     `json:"status" enum:"up,down,drain" doc:"drain: it is about to leave."`
	Reason      string     `json:"reason,omitempty" maxLength:"200"`
	Weight      uint8      `json:"weight,omitempty" maximum:"100" doc:"Percent of its weight that the endpoint asks for; 0: nothing is said."`
	Load        *float64   `json:"load,omitempty" minimum:"0" maximum:"1000000000000000" doc:"For policy.balance: reported. Higher is fuller; all endpoints of a service use the same unit."`
	Incarnation uint64     `json:"incarnation,omitempty" doc:"Another number at each start of the process that speaks, such as the time in nanoseconds."`
	Seq         uint64     `json:"seq,omitempty" doc:"Grows with each saying of an incarnation: an older one is refused. Neither: nothing is refused for its age."`
	Sent        time.Time  `json:"sent,omitzero" doc:"By the clock of who speaks; it decides nothing."`
}

// SayReply lists the reports that were accepted.
type SayReply struct {
	Said []Said `json:"said" nullable:"false"`
}

// Said is an endpoint for which a report was accepted.
type Said struct {
	Service string        `json:"service"`
	Address netip.Addr    `json:"address"`
	Status  rota.Status   `json:"status" enum:"up,down,draining"`
	Target  rota.TargetID `json:"target"`
	Before  rota.Status   `json:"verdict_before" enum:"up,down,draining,unknown" doc:"The verdict, as this node knew it before."`
	Within  time.Duration `json:"within_ns" doc:"Report again within this time, or the endpoint counts as silent."`
	Also    []string      `json:"also,omitempty" doc:"Other endpoints that it counts for too, as SERVICE/ADDRESS: they have the same check at the same address."`
}

var sayable = map[string]rota.Status{"up": rota.Up, "down": rota.Down, "drain": rota.Draining}

func (s *Hosts) say(ctx context.Context, in *struct{ Body SayRequest }) (*SayReply, error) {
	c, req := auth.CallerOf(ctx), in.Body
	name, err := rota.ParseName(req.Service)
	if err != nil {
		return nil, statusError(http.StatusNotFound, "%v", err)
	}
	x := state.EndpointReport{
		Service: name, Address: req.Address, Check: req.Check, Status: sayable[req.Status], Reason: text.CleanReason("%s", strings.TrimSpace(req.Reason)),
		Weight: req.Weight, Load: req.Load, By: c.Actor, Incarnation: req.Incarnation, Seq: req.Seq,
	}
	if c.Role == auth.RoleAgent {
		x.Agent = registrantOf(c).Host
	}
	st := s.source.State()
	all, err := spokenFor(st, x)
	if err != nil {
		return nil, s.sayProblem(x, err)
	}
	out := &SayReply{Said: []Said{}}
	for _, x.Address = range all {
		t, err := st.Catalog().ReportedTarget(x)
		if err == nil {
			err = s.report(ctx, x)
		}
		if err != nil {
			return nil, s.sayProblem(x, err)
		}
		said := Said{name.Short(), x.Address, x.Status, t.ID, st.Verdict(t.ID).Status, t.Check.MaxAge, nil}
		for _, id := range st.Catalog().EndpointsWith(t.ID) {
			if id.Service != name || !slices.Contains(all, id.Address) {
				said.Also = append(said.Also, id.String())
			}
		}
		out.Said = append(out.Said, said)
	}
	return out, nil
}

// spokenFor returns the addresses of the endpoints in a report.
func spokenFor(st *state.State, x state.EndpointReport) ([]netip.Addr, error) {
	if x.Address.IsValid() {
		return []netip.Addr{x.Address}, nil
	}
	v := st.Service(x.Service)
	if v == nil {
		return nil, fmt.Errorf("%w: there is no service %s", state.ErrNoEndpoint, x.Service.Short())
	}
	var out []netip.Addr
	for _, e := range v.Endpoints {
		for _, u := range e.Checks {
			if u.Check.Kind == rota.KindAgent && (x.Agent == "" || x.Agent == e.Agent) {
				out = append(out, e.Address)
				break
			}
		}
	}
	switch {
	case len(out) == 0 && x.Agent != "":
		return nil, fmt.Errorf("%w: %s speaks for no endpoint of %s; the endpoints' `agent:` in the configuration says who does", state.ErrNotAllowed, x.Agent, v.Name.Short())
	case len(out) == 0:
		return nil, fmt.Errorf("%w: no endpoint of %s has a check of type agent", state.ErrNoAgentCheck, v.Name.Short())
	case len(out) > 1 && x.Agent == "":
		return nil, fmt.Errorf("%w: %s has several endpoints with a check of type agent: name the address", state.ErrNoAgentCheck, v.Name.Short())
	}
	return out, nil
}

// sayProblem returns the API's error for a refused report. If the caller may not report for the endpoint, this is
// logged.
func (s *Hosts) sayProblem(x state.EndpointReport, err error) error {
	for _, k := range []struct {
		is     error
		status int
	}{
		{state.ErrNoEndpoint, http.StatusNotFound},
		{state.ErrNoAgentCheck, http.StatusUnprocessableEntity},
		{state.ErrNotAllowed, http.StatusForbidden},
		{ErrSaidBefore, http.StatusConflict},
		{ErrSaidOften, http.StatusTooManyRequests},
	} {
		if !errors.Is(err, k.is) {
			continue
		}
		if k.status == http.StatusForbidden {
			address := "all that it speaks for"
			if x.Address.IsValid() {
				address = x.Address.String()
			}
			s.log.Warn("refused what was said of an endpoint", "by", x.By, "service", x.Service.Short(), "address", address, "status", x.Status.String(), "why", err)
		}
		p := statusError(k.status, "%v", err)
		if k.status == http.StatusTooManyRequests {
			return retryLater(p)
		}
		return p
	}
	return appendProblem(err)
}
