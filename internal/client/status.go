package client

import (
	"context"
	"net/url"
	"strings"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/status"
)

// Problems returns what is wrong, or nil if the node is of a version that cannot tell. If service is not empty, problems
// that only concern other services may be left out. services are those that the caller has read: the answers of an
// older node get their levels here.
func (c *Client) Problems(ctx context.Context, service string, services []status.ServiceView) (*api.List[status.Problem], error) {
	list, err := Optional[api.List[status.Problem]](ctx, c, "/api/v1/problems", Query(map[string]string{"service": service}))
	if err != nil {
		return nil, err
	}
	var problems []status.Problem
	if list != nil {
		problems = list.Items
	}
	deriveLevels(services, problems)
	return list, nil
}

// Services returns all services and Problems. With brief, similar services may be left out: see ServiceView.Similar.
func (c *Client) Services(ctx context.Context, brief bool) (services api.List[status.ServiceView], problems *api.List[status.Problem], err error) {
	var query url.Values
	if brief {
		o, err := Optional[api.Overview](ctx, c, "/api/v1/overview", nil)
		if err != nil {
			return services, nil, err
		}
		if o != nil {
			return o.Services, &o.Problems, nil
		}
		query = url.Values{"brief": {"true"}} // for a node of an earlier version
	}
	if err = c.GetShort(ctx, "/api/v1/services", query, &services); err == nil {
		problems, err = c.Problems(ctx, "", services.Items)
	}
	return services, problems, err
}

// Status returns one service, or a brief list of all if name is empty, and the problems that may affect them.
func (c *Client) Status(ctx context.Context, name string) ([]status.ServiceView, []status.Problem, error) {
	var services api.List[status.ServiceView]
	var problems *api.List[status.Problem]
	var one status.ServiceDetail
	var err error
	if name == "" {
		services, problems, err = c.Services(ctx, true)
	} else if err = c.Get(ctx, "/api/v1/services/"+url.PathEscape(name), nil, &one); err == nil {
		services.Items = []status.ServiceView{one.Service}
		problems, err = c.Problems(ctx, name, services.Items)
	}
	if problems == nil {
		return services.Items, nil, err
	}
	return services.Items, problems.Items, nil
}

// deriveLevels adds what a node of an earlier version leaves out: levels, scopes, causes and effects. Such a node does
// not say enough to recognize the outages of name servers, except that of DNSSEC.
func deriveLevels(services []status.ServiceView, problems []status.Problem) {
	byStatus := map[string]status.Level{}
	for i := range services {
		if s := &services[i]; s.Level == "" {
			byStatus[s.Service] = levelByStatus(s)
		}
	}
	for i := range problems {
		p := &problems[i]
		if p.Level != "" {
			continue
		}
		if p.Zone != "" {
			p.Zones = []string{p.Zone}
		}
		first, rest, _ := strings.Cut(p.Text, ". ")
		p.Cause = first
		switch {
		case p.ClientsFail():
			p.Level, p.Effect = status.LevelOutage, first
			p.Cause, _, _ = strings.Cut(rest, ". ")
		case p.Bogus:
			p.Level = status.LevelOutage
		case p.OnlyPlace:
			p.Level = status.LevelNote
		case p.Kind == "node": // it may be the node that answers
			p.Scope = status.ScopeAll
		case p.Kind == "differs" && p.Zone == "" && p.Service == "": // it is about several zones, and names none
			p.Scope = status.ScopePublisher
		case p.Kind == "panic", p.Kind == "warmup":
			for _, name := range p.Named() {
				p.Level = p.Level.Worse(byStatus[name])
			}
			if p.Level == status.LevelOK { // the service has changed between the two requests
				p.Level = ""
			}
		}
		p.SetDefaults()
	}
	levelOf := status.ServiceLevels(problems)
	for i := range services {
		if s := &services[i]; s.Level == "" {
			s.Level = levelOf(s).Worse(byStatus[s.Service])
		}
	}
}

// levelByStatus returns the level that follows from a service of an older node alone. Its problem may not be listed.
func levelByStatus(s *status.ServiceView) status.Level {
	switch {
	case len(s.Dead) > 0:
		return status.LevelOutage
	case s.Status == "disabled":
		return status.LevelOK
	case len(s.Replaced) > 0, s.Status == "panic" && s.Held == s.Endpoints:
		return status.LevelWarning
	case s.Status == "down", s.Status == "panic", s.Status == "empty", s.Lost != "", len(s.Unexpected) > 0:
		return status.LevelOutage
	case s.Status == "warmup" && s.Up == 0:
		return status.LevelUnknown
	case s.Held == 0 && s.Down+s.Unknown > s.ExpectedDown, s.Blocked == "failing", s.Blocked == "held":
		return status.LevelWarning
	}
	return status.LevelOK
}
