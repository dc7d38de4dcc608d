package client

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// Place reads PUBLISHER or PUBLISHER/ZONE. The name of a publisher that was written as an address has slashes of its own.
func (c *Client) Place(ctx context.Context, args []string) (url.Values, error) {
	q := url.Values{}
	if len(args) == 0 {
		return q, nil
	}
	if strings.Trim(args[0], "/") == "" {
		return nil, exitcode.Usagef("which publisher? %q names none; without it all are meant", args[0])
	}
	var l api.List[api.PublisherStatus]
	if err := c.Get(ctx, "/api/v1/publishers", nil, &l); err != nil {
		return nil, err
	}
	publisher, zone := args[0], ""
	if !slices.ContainsFunc(l.Items, func(p api.PublisherStatus) bool { return p.Publisher == publisher }) {
		if i := strings.LastIndexByte(args[0], '/'); i >= 0 {
			publisher, zone = args[0][:i], args[0][i+1:]
		}
	}
	q.Set("publisher", publisher)
	if zone != "" {
		q.Set("zone", zone)
	}
	return q, nil
}

// Plans returns what publishers would write now.
func (c *Client) Plans(ctx context.Context, q url.Values) ([]api.Plan, error) {
	var l api.List[api.Plan]
	err := c.Get(ctx, "/api/v1/plan", q, &l)
	return l.Items, err
}

// Instruct asks something of publishers.
func (c *Client) Instruct(ctx context.Context, in api.InstructionRequest) (api.InstructionReply, error) {
	in.Author = Author()
	var out api.InstructionReply
	return out, c.Call(ctx, http.MethodPost, "/api/v1/instructions", nil, in, &out)
}

// Settle looks at plans, ever less often, until there is nothing left to write, only what a person has to decide about stands in the way, or long
// enough.
func (c *Client) Settle(ctx context.Context, q url.Values, wait time.Duration) ([]api.Plan, error) {
	end := time.Now().Add(wait)
	for next := 250 * time.Millisecond; ; next = min(2*next, 4*time.Second) {
		plans, err := c.Plans(ctx, q)
		if err != nil || settled(plans) || time.Now().Add(next).After(end) {
			return plans, err
		}
		if !slices.ContainsFunc(plans, func(p api.Plan) bool { return unsettled(p) && !stopped(p) }) {
			return plans, nil
		}
		if err := clock.Pause(ctx, next, nil); err != nil {
			return plans, err
		}
	}
}

func settled(plans []api.Plan) bool { return !slices.ContainsFunc(plans, unsettled) }

func unsettled(p api.Plan) bool { return len(p.Changes) > 0 || p.Error != "" }

// stopped reports whether a person keeps what a plan has to write from being written.
func stopped(p api.Plan) bool { return len(p.Changes) > 0 && HasReason(p, "frozen", "dry-run") }

// PlanOf finds the plan of a zone, of the publisher that is named or of the only one that has it.
func (c *Client) PlanOf(ctx context.Context, publisher, zone string) (api.Plan, error) {
	if zone == "" {
		return api.Plan{}, exitcode.Usagef("which zone? an empty name is none")
	}
	q := url.Values{"zone": {zone}}
	if publisher != "" {
		q.Set("publisher", publisher)
	}
	plans, err := c.Plans(ctx, q)
	if err != nil {
		return api.Plan{}, err
	}
	plans = slices.DeleteFunc(plans, func(p api.Plan) bool { return p.Zone == "" })
	if len(plans) > 1 {
		var names []string
		for _, p := range plans {
			names = append(names, p.Publisher)
		}
		return api.Plan{}, exitcode.Usagef("%s is kept by several publishers: say which with --publisher, of %s", zone, strings.Join(names, ", "))
	}
	return plans[0], nil
}

// HasReason reports whether one of a plan's reasons has one of the codes.
func HasReason(p api.Plan, codes ...string) bool {
	return slices.ContainsFunc(p.Reasons, func(r api.PlanReason) bool { return slices.Contains(codes, r.Code) })
}
