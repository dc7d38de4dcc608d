package client

import (
	"context"
	"net/url"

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
