package direct

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/node/evidence"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/resolve"
)

// RunningNode is what the node that runs with this configuration has told. It is zero if none runs.
type RunningNode struct {
	Members  []cluster.Member
	Findings []readiness.Entry
}

// nodeFacts returns the facts about this node and its cluster. The caller adds the state and the publishers.
func nodeFacts(ctx context.Context, cfg *config.Config, o DoctorOptions) *readiness.Facts {
	facts := &readiness.Facts{Now: time.Now(), Election: evidence.Election(cfg), IdlePattern: cfg.IdlePattern}
	if o.Addresses == nil {
		o.Addresses = evidence.MachineAddresses(cfg)
	}
	facts.Nodes = []readiness.Node{{
		Name: cfg.Node.Name, Addresses: slices.Clone(o.Addresses),
		Uplink: tryUplink(ctx, cfg, o.Once), Writes: map[string]readiness.Evidence{},
	}}
	if facts.Election != readiness.Raft {
		return facts
	}
	for _, m := range o.Running.Members {
		i := 0
		if !m.Self {
			i = len(facts.Nodes)
			facts.Nodes = append(facts.Nodes, readiness.Node{Name: m.Label(), Down: !m.SilentSince.IsZero()})
		}
		n := &facts.Nodes[i]
		n.Nonvoter = !m.Voter
		if at, err := netip.ParseAddrPort(m.Address); err == nil && at.Addr().IsGlobalUnicast() {
			n.Addresses = append(n.Addresses, at.Addr().Unmap())
		}
	}
	if len(o.Running.Members) > 0 {
		return facts
	}
	for _, name := range cfg.Cluster.Nodes {
		if name != cfg.Node.Name {
			facts.Nodes = append(facts.Nodes, readiness.Node{Name: name})
		}
	}
	facts.OtherNodesUnknown = len(cfg.Cluster.Nodes) == 0
	return facts
}

// withVantages returns the state with a vote for each of the other nodes, which the configuration file does not list.
func withVantages(cfg *config.Config, st *state.State, others []readiness.Node, members []cluster.Member) (*state.State, error) {
	if !cfg.NodesVote || len(others) == 0 {
		return st, nil
	}
	sites := map[string]string{}
	for _, m := range members {
		sites[m.Label()] = m.Site
	}
	vantages := slices.Clone(cfg.Spec.Vantages)
	for _, n := range others {
		if !slices.ContainsFunc(vantages, func(v rota.Vantage) bool { return v.Name == n.Name }) {
			vantages = append(vantages, rota.Vantage{Name: n.Name, Site: cmp.Or(sites[n.Name], n.Name)})
		}
	}
	slices.SortFunc(vantages, func(a, b rota.Vantage) int { return cmp.Compare(a.Name, b.Name) })
	return st.Apply(state.Event{Index: st.Index() + 1, At: st.At(), Kind: state.EventVantages, Vantages: vantages})
}

// tryUplink probes each check of vantage.uplink once. It returns nil if the node has no such check.
func tryUplink(ctx context.Context, cfg *config.Config, once Once) *readiness.Evidence {
	if cfg.Uplink == nil {
		return nil
	}
	out := &readiness.Evidence{Result: readiness.Holds}
	results := probeAll(ctx, cfg, cfg.Uplink.Checks, once)
	for _, t := range cfg.Uplink.Checks {
		switch r := results[t.ID]; {
		case r.Status == rota.Up:
		case r.Class == rota.ClassPermission: // the systemd service has more permissions
			out = &readiness.Evidence{Result: readiness.NotTried, Text: r.Reason}
		default:
			return &readiness.Evidence{
				Result: readiness.Fails, Text: t.ID.Question() + ": " + r.Reason,
				Cure: "in vantage.uplink, list only checks that this node can reach while its network works",
			}
		}
	}
	return out
}

// publisherFacts returns where the DNS of each publisher runs, and whether clients ask it. It runs after the trials, so
// that the witness sees whether the secondaries have got a trial's changes.
func publisherFacts(ctx context.Context, cfg *config.Config, o DoctorOptions, tried []triedZone, machine []netip.Addr) []readiness.Publisher {
	publishers := evidence.Publishers(ctx, cfg, new(resolve.Hosts).Addresses)
	publishers = evidence.WithZones(cfg, publishers, watchOnce(ctx, cfg, o, tried), machine)
	zones := map[string]map[rota.Name]*readiness.Zone{}
	for _, p := range publishers {
		zones[p.Name] = map[rota.Name]*readiness.Zone{}
		for i := range p.Zones {
			zones[p.Name][p.Zones[i].Name] = &p.Zones[i]
		}
	}
	var group errgroup.Group
	group.SetLimit(zonesAtOnce)
	for _, t := range tried {
		z := zones[t.provider.Name][t.Zone]
		delete(zones[t.provider.Name], t.Zone)
		z.Write, z.FixedTTLs, z.MinTTL = t.write, t.anyTTL, t.minTTL
		group.Go(func() error {
			z.Delegation = t.settleDelegation(ctx, o, z.Delegation)
			if t.fixedSerial.Cure != "" && !t.mayShareServers(tried) {
				t.settleFixedSerial(ctx, o, z)
			}
			return nil
		})
	}
	_ = group.Wait() // they return no error
	for _, p := range cfg.Publishers {
		for _, unread := range zones[p.Name] {
			unread.Delegation = evidence.OfUnreadZone(p.Name, unread.Name)
		}
	}
	return publishers
}

// onlyKnownToNode returns the findings of the running node that a command cannot make by itself, unless the command's own
// report or the gathered findings have them. Only the node knows of a freeze, of former TTLs, of the credentials that the nodes have
// loaded, and of all addresses of the other nodes.
func (r RunningNode) onlyKnownToNode(own *readiness.Report, gathered []firststeps.Finding) []readiness.Entry {
	// The node's report may be some seconds old, as right after a join. So the command's own judgment comes first.
	cannotLocateNodes := slices.ContainsFunc(own.Entries, func(e readiness.Entry) bool {
		return e.Condition == rota.ConditionNode && e.Result == readiness.NotTried
	})
	return slices.DeleteFunc(slices.Clone(r.Findings), func(e readiness.Entry) bool {
		isFreeze := e.Cause == readiness.Frozen && e.Severity == readiness.Defect
		isTrial := e.Cause == readiness.CannotWrite || e.Cause == readiness.UplinkNeverUp
		isPlacement := e.Cause == readiness.NodeOnEndpoint && cannotLocateNodes
		ofOtherNode := slices.ContainsFunc(r.Members, func(m cluster.Member) bool { return !m.Self && m.Label() == e.Subject })
		isOldTTL := e.Condition == rota.ConditionTTL && e.Result == readiness.NotTried
		alwaysCounts := isFreeze || e.Cause == readiness.Overwritten || isOldTTL || isTrial && ofOtherNode
		countsIfNew := isTrial || isPlacement
		isWanted := alwaysCounts || countsIfNew && !isRepeated(e, own, gathered)
		return !isWanted
	})
}

// isRepeated reports whether the command has found the same fault as the running node. The subjects may differ, because
// one of them may blame the node, and the other a zone.
func isRepeated(e readiness.Entry, own *readiness.Report, gathered []firststeps.Finding) bool {
	isSame := func(cause readiness.Cause, publisher string) bool {
		return e.Cause == cause && e.Publisher == publisher
	}
	if slices.ContainsFunc(own.Entries, func(o readiness.Entry) bool { return isSame(o.Cause, o.Publisher) }) {
		return true
	}
	// What a publisher's plan refuses is only among the gathered findings. A doubt there must not hide a fault.
	return slices.ContainsFunc(gathered, func(g firststeps.Finding) bool {
		isAsSevere := g.Fault || !e.Never
		return isSame(g.Cause, g.Publisher) && isAsSevere
	})
}
