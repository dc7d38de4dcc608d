package replay

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
)

const configHead = "# Only for `rota test`. Checks have their real types and timing; their ports and questions,\n" +
	"# the clients of sites, and the types and servers of publishers are placeholders.\n"

// configText returns the configuration of the test.
func (r *replay) configText() string {
	out := config.Outline{Raft: r.Config.Cluster.Election == config.Raft, NodesVote: r.Config.NodesVote, Spec: rota.Spec{Quorum: r.spec.Quorum}}
	out.Node = r.names.vantage(r.Nodes[0].Name)
	var publishers []string
	for _, v := range r.services {
		out.Spec.Services, publishers = append(out.Spec.Services, r.outlineService(v.Service)), append(publishers, v.Publish...)
	}
	for _, name := range sortedSet(publishers) {
		if p := r.publisher(name); name != rota.Embedded {
			out.Publishers = append(out.Publishers, config.Publisher{
				Name: r.names.publisher(name), Site: r.names.site(p.Site), Zones: each(slices.DeleteFunc(slices.Clone(p.Zones), r.mayHaveCNAME), r.names.domain),
				DryRun: p.DryRun, MinGap: p.MinGap, MaxRecords: p.MaxRecords,
			})
		}
	}
	for _, v := range r.spec.Vantages {
		if v.Agent {
			out.Agents = append(out.Agents, config.Agent{Name: r.names.vantage(v.Name), Site: r.names.site(v.Site)})
		}
	}
	if r.Config.DNS != nil {
		for _, z := range r.Config.DNS.Zones {
			if slices.ContainsFunc(r.services, func(v *service) bool { return v.Name.In(z.Name) }) {
				out.Zones = append(out.Zones, r.names.domain(z.Name))
			}
		}
	}
	out.Spec.Sites = each(r.spec.Sites, r.outlineSite)
	return configHead + string(out.YAML())
}

// mayHaveCNAME reports whether a name is a service with an alias or a fallback. Some providers allow that at the apex, but the placeholder does not.
func (r *replay) mayHaveCNAME(n rota.Name) bool {
	v := r.byName[n]
	return v != nil && (v.HasAliases() || v.Safety.Fallback != "")
}

// publisher returns the zero value for one that is no longer in use.
func (r *replay) publisher(name string) config.Publisher {
	if i := slices.IndexFunc(r.Config.Publishers, func(p config.Publisher) bool { return p.Name == name }); i >= 0 {
		return r.Config.Publishers[i]
	}
	return config.Publisher{}
}

func (r *replay) outlineSite(s rota.Site) rota.Site {
	out := rota.Site{Name: r.names.site(s.Name), Next: each(s.Next, r.names.site), Vantages: each(s.Vantages, r.names.vantage)}
	for _, a := range s.Areas {
		if a == rota.AreaDefault {
			out.Areas = append(out.Areas, a)
		} else {
			out.Networks = append(out.Networks, r.names.clients(string(a)))
		}
	}
	for _, n := range s.Networks {
		out.Networks = append(out.Networks, r.names.clients(n.String()))
	}
	return out
}

func (r *replay) outlineService(v *rota.Service) rota.Service {
	out := rota.Service{
		Name: r.names.domain(v.Name), Zone: r.names.domain(v.Zone), TTL: v.TTL, Disabled: v.Disabled, Safety: v.Safety, Policy: v.Policy,
		Publish: each(v.Publish, r.names.publisher), ByName: each(v.ByName, r.outlineEndpoint), AcceptRisks: v.AcceptRisks,
	}
	if r.mayHaveCNAME(v.Zone) {
		out.Zone = ""
	}
	out.Safety.Fallback = r.names.domain(v.Safety.Fallback)
	out.Policy.Balance, out.Policy.SpillAbove = "", 0 // a test has no load
	for _, e := range v.Endpoints {
		if e.Name == "" {
			out.Endpoints = append(out.Endpoints, r.outlineEndpoint(e))
		}
	}
	return out
}

func (r *replay) outlineEndpoint(e rota.Endpoint) rota.Endpoint {
	out := rota.Endpoint{
		Address: r.names.address(e.Address), Name: r.names.domain(e.Name), Monitor: r.names.address(e.Monitor), Site: r.names.site(e.Site),
		Weight: e.Weight, Priority: e.Priority, Alias: e.Alias, Flattened: e.Flattened, State: e.State,
	}
	if e.Alias { // the test lets its addresses fail
		out.Monitor = netip.Addr{}
	}
	for _, u := range r.State.Health().BestChecks(&e) {
		if !u.Observe {
			out.Checks = append(out.Checks, rota.Use{Check: r.outlineCheck(u.Check)})
		}
	}
	return out
}

// outlineCheck keeps what decides when and at which faults a check fails. A number keeps different checks apart: equal ones would share their verdicts.
func (r *replay) outlineCheck(c *rota.Check) *rota.Check {
	number := r.names.number("check", c.Key())
	out := &rota.Check{
		Name: fmt.Sprint("check", number), Kind: c.Kind, Timing: c.Timing, MaxAge: c.MaxAge, Count: c.Count, Loss: c.Loss,
		AcceptRefused: c.AcceptRefused && c.Kind == rota.KindTCP, NoPing: c.NoPing, OnError: c.OnError, Watch: c.Watch, StartTLS: c.StartTLS,
	}
	if c.Port != 0 {
		out.Port = uint16(10000 + number%50000)
	}
	if cmp.Or(c.Greeting, c.Expect, c.ExpectHex) != "" {
		out.Expect = "ok"
	}
	switch c.Kind {
	case rota.KindUDP:
		out.Send = "ping"
	case rota.KindDNS:
		out.Query = "check.invalid."
	case rota.KindExec:
		out.Command = []string{"/bin/false", out.Name}
	}
	return out
}
