package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// Place reads PUBLISHER or PUBLISHER/ZONE. The name of a publisher that was written as an address has slashes of its own.
func (c *Client) Place(ctx context.Context, args []string) (url.Values, error) {
	if len(args) == 0 {
		return nil, nil
	}
	if strings.Trim(args[0], "/") == "" {
		return nil, exitcode.Usagef("which publisher? %q contains no publisher name; leave the argument out to select all publishers", args[0])
	}
	var l api.List[status.PublisherStatus]
	if err := c.Get(ctx, "/api/v1/publishers", nil, &l); err != nil {
		return nil, err
	}
	publisher, zone := args[0], ""
	if !slices.ContainsFunc(l.Items, func(p status.PublisherStatus) bool { return p.Publisher == publisher }) {
		if i := strings.LastIndexByte(args[0], '/'); i >= 0 {
			publisher, zone = args[0][:i], args[0][i+1:]
		}
	}
	return Query(map[string]string{"publisher": publisher, "zone": zone}), nil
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
		if err != nil || !slices.ContainsFunc(plans, underWay) || time.Now().Add(next).After(end) {
			return plans, err
		}
		if err := clock.Pause(ctx, next, nil); err != nil {
			return plans, err
		}
	}
}

// underWay reports whether a publisher has work left that no person prevents.
func underWay(p api.Plan) bool {
	if len(p.Changes) > 0 {
		return !HasReason(p, provider.CodeFrozen, provider.CodeDryRun)
	}
	return p.Error != ""
}

// PlanOf finds the plan of a zone, of the publisher that is named or of the only one that has it.
func (c *Client) PlanOf(ctx context.Context, publisher, zone string) (api.Plan, error) {
	if zone == "" {
		return api.Plan{}, exitcode.Usagef("which zone? the name of the zone is empty")
	}
	plans, err := c.Plans(ctx, Query(map[string]string{"zone": zone, "publisher": publisher}))
	if err != nil {
		return api.Plan{}, err
	}
	plans = slices.DeleteFunc(plans, func(p api.Plan) bool { return p.Zone == "" })
	if len(plans) > 1 {
		var names []string
		for _, p := range plans {
			names = append(names, p.Publisher)
		}
		return api.Plan{}, exitcode.Usagef("%s is managed by several publishers: choose one of %s with --publisher", zone, strings.Join(names, ", "))
	}
	return plans[0], nil
}

// HasReason reports whether one of a plan's reasons has one of the codes.
func HasReason(p api.Plan, codes ...provider.Code) bool {
	return slices.ContainsFunc(p.Reasons, func(r api.PlanReason) bool { return slices.Contains(codes, r.Code) })
}

// NamesInUse returns the discovered and registered names that wait for an import, because they have foreign records.
func NamesInUse(p api.Plan) (names []string) {
	for _, r := range p.Reasons {
		if r.Code == api.CodeNameInUse {
			names = append(names, r.Name.Short())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// HostsMayWaitFor reports whether a name of registered hosts has foreign records of an address family. Only the node that
// has refused the addresses of that family lists the name in NamesInUse, and only until that node restarts.
func (c *Client) HostsMayWaitFor(ctx context.Context, p api.Plan, name rota.Name) (bool, error) {
	isForeignAddress := func(s rota.RRset) bool { return s.Name == name && slices.Contains(rota.AddressTypes[:], s.Type) }
	if !slices.ContainsFunc(p.Unmanaged, isForeignAddress) {
		return false, nil
	}
	var hosts api.List[state.Registered]
	if err := c.Get(ctx, "/api/v1/registrations", nil, &hosts); err != nil {
		return false, err
	}
	return slices.ContainsFunc(hosts.Items, func(h state.Registered) bool { return h.Service == name || h.Record == name }), nil
}

// Replaceable returns the ids of the routing records that an import can replace now, and these records in the provider's format.
func Replaceable(p api.Plan) (ids []string, originals []json.RawMessage) {
	for _, r := range p.Replacements {
		if r.Stays == "" {
			ids = append(ids, r.Old.ID)
			for _, record := range r.Old.Records {
				originals = append(originals, record.Original)
			}
		}
	}
	return ids, originals
}

// maxNames is the largest number of names in one request.
const maxNames = 5000

// heldNames returns the names with changes that a safety limit holds back, sorted.
func heldNames(p api.Plan) []string {
	var out []string
	for _, h := range p.Held {
		out = append(out, h.Change.Key().Name.Short())
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// ReleaseHeld returns the instructions that allow held changes for the time life, and the number of their names.
func ReleaseHeld(plans []api.Plan, life, reason string) (asks []api.InstructionRequest, names int) {
	for _, p := range plans {
		held := heldNames(p)
		names += len(held)
		for part := range slices.Chunk(held, maxNames) {
			asks = append(asks, api.InstructionRequest{
				Verb: string(state.VerbApply), Publisher: p.Publisher, Zone: p.Zone.Short(), Names: part, For: life, Reason: reason,
			})
		}
	}
	return asks, names
}

// RemovedServices returns the removed services with these names. It returns an error if one of them is none.
func (c *Client) RemovedServices(ctx context.Context, names []string) ([]status.RemovedService, error) {
	var l api.List[status.RemovedService]
	if err := c.Get(ctx, "/api/v1/removed-services", nil, &l); err != nil {
		return nil, err
	}
	var out []status.RemovedService
	for _, name := range names {
		n, err := rota.ParseName(name)
		if err != nil {
			return nil, exitcode.Usagef("%v", err)
		}
		if i := slices.IndexFunc(l.Items, func(r status.RemovedService) bool { return r.Service == n.Short() }); i >= 0 {
			out = append(out, l.Items[i])
			continue
		}
		var services api.List[status.ServiceView]
		if err := c.Get(ctx, "/api/v1/services", nil, &services); err != nil {
			return nil, err
		}
		if slices.ContainsFunc(services.Items, func(s status.ServiceView) bool { return s.Service == n.Short() }) {
			return nil, fmt.Errorf("%s is still a service: remove it from the configuration first, then run this command again", n.Short())
		}
		return nil, fmt.Errorf("rota knows no removed service %s with records in a DNS; `rota get removed-services` lists them", n.Short())
	}
	return out, nil
}

// Removal says how the records of removed services leave the DNS.
type Removal struct {
	Instructions []api.InstructionRequest
	Publishers   []string // those that get instructions
	Begun        bool     // some records are being removed already
	ByHand       error    // names the publishers whose records rota cannot remove
}

// PlanRemoval returns what it takes to remove the records of services.
func PlanRemoval(services []status.RemovedService, reason string) (out Removal) {
	names := map[string][]string{} // of services, by publisher
	var lost []string
	for _, s := range services {
		for _, r := range s.Records {
			switch {
			case r.State == status.LeftRemoving:
				out.Begun = true
			case r.State == status.LeftUnreachable && !slices.Contains(lost, r.Publisher):
				lost = append(lost, r.Publisher)
			case r.State == status.LeftKept && !slices.Contains(names[r.Publisher], s.Service):
				if names[r.Publisher] == nil {
					out.Publishers = append(out.Publishers, r.Publisher)
				}
				names[r.Publisher] = append(names[r.Publisher], s.Service)
			}
		}
	}
	if len(lost) > 0 {
		out.ByHand = exitcode.With(exitcode.Held, fmt.Errorf("rota cannot remove the records in %s, because this publisher was removed from the configuration, too.\n"+
			"Delete them there by hand, for example with nsupdate, and then run this command with --keep", humanize.Names(lost, len(lost))))
	}
	for _, p := range out.Publishers {
		for part := range slices.Chunk(names[p], maxNames) {
			out.Instructions = append(out.Instructions, api.InstructionRequest{Verb: string(state.VerbRemove), Publisher: p, Names: part, Reason: reason})
		}
	}
	return out
}
