package await

import (
	"context"
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// ownOverrides are the overrides that the command was started for. It ends no others.
//
// The node ends overrides by their author, which is not enough for a command that waits. Suppose that a deploy waits
// for a broken release, and that its rollback drains the host again under the same author. The deploy must not end
// that drain, and must not succeed when the old release passes its checks.
type ownOverrides struct {
	orders      []rota.Override          // an override of each order, because an order may have thousands of endpoints
	awaited     map[rota.EndpointID]bool // the endpoints that their end would bring back
	replacement error                    // describes the first override that the command has left in force
}

// includes reports whether one of the orders has set an override.
func (own *ownOverrides) includes(o rota.Override) bool {
	return slices.ContainsFunc(own.orders, o.SameOrder)
}

// isReplacedBy reports whether the override that an endpoint shows, if any, is a later order of the same author.
// The override of a colleague replaces nothing: it only hides the command's own override.
func (own *ownOverrides) isReplacedBy(shown *rota.Override) bool {
	if shown == nil || own.includes(*shown) {
		return false
	}
	return slices.ContainsFunc(own.orders, func(o rota.Override) bool { return o.Author == shown.Author })
}

// giveUp stops waiting for the endpoint of a later override. The command fails even if that override ends meanwhile.
func (own *ownOverrides) giveUp(later rota.Override, address string) {
	delete(own.awaited, later.Endpoint)
	if own.replacement != nil {
		return
	}
	const format = "%s/%s got a new override during the wait, which this command has not ended: %s by %s: %s"
	err := fmt.Errorf(format, later.Endpoint.Service.Short(), address, later.Action, later.Author, later.Reason)
	own.replacement = exitcode.With(exitcode.Held, err)
}

// findOwnOverrides remembers the overrides that the command would end now.
func (r *Ready) findOwnOverrides(ctx context.Context) error {
	preview, err := r.preview(ctx, r.Match)
	hasNothingToEnd := client.NotFound(err) || exitcode.Of(err) == exitcode.Held
	if hasNothingToEnd {
		return nil // the real order reports this
	}
	if err != nil {
		return err
	}
	r.own.awaited = returnedBy(preview)
	for _, o := range preview.Ended {
		if !r.own.includes(o) {
			r.own.orders = append(r.own.orders, o)
		}
	}
	return nil
}

// endOwnOverrides ends the overrides of findOwnOverrides. It returns an error if any of them has been replaced.
func (r *Ready) endOwnOverrides(ctx context.Context) error {
	if len(r.own.orders) == 0 {
		// The command has not waited. The order also ends an override that still waits on another node.
		return r.end(ctx, r.Match)
	}
	unaffected, err := r.endUnlessReplaced(ctx, r.Match)
	if err != nil {
		return err
	}
	for _, id := range unaffected {
		if _, err := r.endUnlessReplaced(ctx, id.String()); err != nil {
			return err
		}
	}
	return r.own.replacement
}

// endUnlessReplaced ends the overrides of a pattern, unless that would also end a later override. In that case it ends
// nothing, and returns the endpoints that have no later override.
//
// The API has no conditional order, so an override that arrives between the dry run and the order still ends.
func (r *Ready) endUnlessReplaced(ctx context.Context, match string) (unaffected []rota.EndpointID, err error) {
	preview, err := r.preview(ctx, match)
	if client.NotFound(err) {
		return nil, nil // the overrides have expired, or a person has ended them
	}
	if err != nil {
		return nil, err
	}
	hasLater := map[rota.EndpointID]bool{}
	for _, o := range preview.Ended {
		if !r.own.includes(o) {
			hasLater[o.Endpoint] = true
			r.own.giveUp(o, preview.Aliases.Text(o.Endpoint.Address))
		}
	}
	if len(hasLater) == 0 {
		return nil, r.end(ctx, match)
	}
	return slices.DeleteFunc(preview.Lifted, func(id rota.EndpointID) bool { return hasLater[id] }), nil
}

func (r *Ready) preview(ctx context.Context, match string) (reply api.OverrideReply, err error) {
	err = client.OrderThroughRestart(ctx, func() (err error) {
		reply, err = r.Preview(ctx, match)
		return err
	})
	return reply, err
}

func (r *Ready) end(ctx context.Context, match string) error {
	err := client.OrderThroughRestart(ctx, func() error { return r.End(ctx, match) })
	if client.NotFound(err) {
		return nil // a second run finds no override, and also has to wait
	}
	return err
}
