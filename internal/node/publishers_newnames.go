package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/discover"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
)

// readNewNames lets the publishers of the configuration in force read the names that are no services yet.
func (pb *publishing) readNewNames(ctx context.Context) error {
	return pb.current.whileInForce(ctx, func(ctx context.Context, g *errgroup.Group, now *activeConfig) {
		for _, p := range now.publishers {
			g.Go(func() error { p.ReadNewNames(ctx); return nil })
		}
	})
}

// judgeHostWithin limits how long a registration waits for the DNS. Agents give up after 20 seconds.
const judgeHostWithin = 10 * time.Second

// judgeHost is api.Options.JudgeHost.
func (n *Node) judgeHost(ctx context.Context, host string, byPublisher map[string][]publish.NewName) (waits []publish.Wait) {
	ctx, cancel := context.WithTimeout(ctx, judgeHostWithin)
	defer cancel()
	publishers := n.current.Load().publishers
	for name, names := range byPublisher {
		i := slices.IndexFunc(publishers, func(p *publish.Publisher) bool { return p.Name() == name })
		if i >= 0 {
			waits = append(waits, publishers[i].JudgeHost(ctx, host, names)...)
			continue
		}
		for _, x := range names {
			why := fmt.Sprintf("%s may be in use, and the node %s has no publisher %s to read its records", x.Name.Short(), n.name, name)
			waits = append(waits, publish.Wait{Name: x.Name, Family: x.Family, Cause: publish.WaitUnreadable, Text: why})
		}
	}
	return waits
}

// addressesBy returns a publish.Options.LookUp.
func addressesBy(lookup discover.Lookup) func(context.Context, rota.Name) []string {
	return func(ctx context.Context, host rota.Name) (out []string) {
		for _, network := range []string{"ip4", "ip6"} {
			answer, _ := lookup(ctx, network, host.String()) // Without an answer, the name waits until the next read.
			for _, a := range answer.Addresses {
				out = append(out, a.String())
			}
		}
		return out
	}
}

// withWaitingNames adds the names that a publisher holds back to the plans of their zones. They are no errors of a
// plan, because the publisher writes all services.
func withWaitingNames(plans []api.Plan, p *publish.Publisher) []api.Plan {
	for _, wait := range slices.Concat(p.WaitingNames()) {
		i := slices.IndexFunc(plans, func(x api.Plan) bool { return x.Publisher == p.Name() && x.Zone == wait.Zone })
		if i < 0 {
			i = len(plans)
			plans = append(plans, api.Plan{
				Publisher: p.Name(), Zone: wait.Zone, Changes: []rota.Change{}, Unchanged: []rota.RRset{}, Held: []rota.HeldChange{},
			})
		}
		plans[i].Reasons = append(plans[i].Reasons, api.PlanReason{Code: provider.Code(wait.Cause), Name: wait.Name, Text: wait.Text})
	}
	return plans
}
