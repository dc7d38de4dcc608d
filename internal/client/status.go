package client

import (
	"context"
	"net/url"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
)

// Problems returns what is wrong. If service is not empty, problems that only concern other services may be left out.
func (c *Client) Problems(ctx context.Context, service string) (list api.List[problem.Problem], err error) {
	err = c.Get(ctx, "/api/v1/problems", Query(map[string]string{"service": service}), &list)
	return list, err
}

// Services returns all services and Problems. With brief, similar services may be left out: see ServiceView.Similar.
func (c *Client) Services(ctx context.Context, brief bool) (o api.Overview, err error) {
	if brief {
		err = c.Get(ctx, "/api/v1/overview", nil, &o)
		return o, err
	}
	if err = c.Get(ctx, "/api/v1/services", nil, &o.Services); err == nil {
		o.Problems, err = c.Problems(ctx, "")
	}
	return o, err
}

// Status returns one service, or a brief list of all if name is empty, and the problems that may affect them.
func (c *Client) Status(ctx context.Context, name string) ([]status.ServiceView, []problem.Problem, error) {
	if name == "" {
		o, err := c.Services(ctx, true)
		return o.Services.Items, o.Problems.Items, err
	}
	var one status.ServiceDetail
	if err := c.Get(ctx, "/api/v1/services/"+url.PathEscape(name), nil, &one); err != nil {
		return nil, nil, err
	}
	problems, err := c.Problems(ctx, name)
	return []status.ServiceView{one.Service}, problems.Items, err
}
