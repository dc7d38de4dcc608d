package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
)

// nameOf returns the name that the cluster has for a node.
func (n *Node) nameOf(who link.Identity) (string, bool) {
	for _, x := range n.raft.State().Nodes() {
		if x.ID == who.ID && who.ID != "" || who.ID == "" && x.Name == who.Name {
			return x.Name, true
		}
	}
	return "", false
}

// isAgent reports whether an agent with this name is accepted.
func (n *Node) isAgent(name string) bool {
	return isAcceptedAgent(n.raft.State(), name)
}

func isAcceptedAgent(st *rota.State, agent string) bool {
	return slices.ContainsFunc(st.SpecWithoutServices().Vantages, func(v rota.Vantage) bool { return v.Agent && v.Name == agent })
}

// vantagesOf returns the vantages: the nodes of the cluster and the accepted agents, sorted by name. A node that runs
// alone has the name in the file.
func (n *Node) vantagesOf(st *rota.State, cfg *config.Config) []rota.Vantage {
	var nodes, out []rota.Vantage
	for _, x := range st.Nodes() {
		nodes = append(nodes, rota.Vantage{Name: x.Name, Site: x.Site})
	}
	if len(nodes) == 0 {
		nodes = append(nodes, rota.Vantage{Name: cfg.Node.Name, Site: cfg.Node.Site})
	}
	if cfg.NodesVote {
		out = slices.Clone(nodes)
	}
	for _, a := range cfg.Agents {
		if slices.ContainsFunc(nodes, func(v rota.Vantage) bool { return v.Name == a.Name }) {
			continue // an agent with the name of a node would replace its opinions
		}
		v := rota.Vantage{Name: a.Name, Site: a.Site, Agent: true}
		if v.Site == "" {
			v.Site, v.OwnSite = n.siteOf(st, a.Name), true
		}
		out = append(out, v)
	}
	slices.SortFunc(out, func(a, b rota.Vantage) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// siteOf returns the site that an agent reported last, or the one in the state.
func (n *Node) siteOf(st *rota.State, name string) string {
	if site := n.sites.get(name); site != "" {
		return site
	}
	for _, v := range st.SpecWithoutServices().Vantages {
		if v.OwnSite && v.Name == name {
			return v.Site
		}
	}
	return name
}

// vantagesEvery limits how often the list of vantages is changed for other reasons than nodes that come and go. Each
// change decides all services again, and an agent could report another site each time.
const vantagesEvery = 5 * time.Second

// keepVantages updates the list of vantages when nodes or accepted agents change. It runs on the leader.
func (n *Node) keepVantages(ctx context.Context) error {
	for {
		changed := n.decisionsChanged.wait()
		st := n.raft.State()
		spec := st.SpecWithoutServices()
		want := n.newcomers.exclude(n.vantagesWanted(st), st, n.raft.Members(), len(n.raft.UnreachableVoters("")) > 0)
		if st.ConfiguredServices().Len()+len(spec.Vantages) > 0 && len(want) > 0 && !slices.Equal(spec.Vantages, want) {
			if _, err := n.raft.AppendLocal(ctx, rota.Event{
				Kind: rota.EventVantages, Actor: n.name, Reason: "who votes: " + vantageNames(want), Vantages: want,
			}); err != nil {
				return err
			}
		}
		if err := clock.Pause(ctx, vantagesEvery, nil); err != nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// vantagesWanted is vantagesOf with the agents in the state instead of those in this node's file, which may not be in
// force.
func (n *Node) vantagesWanted(st *rota.State) []rota.Vantage {
	cfg := *n.current.Load().cfg
	cfg.Agents, cfg.NodesVote = nil, false
	for _, v := range st.SpecWithoutServices().Vantages {
		switch {
		case v.Agent && v.OwnSite:
			cfg.Agents = append(cfg.Agents, config.Agent{Name: v.Name})
		case v.Agent:
			cfg.Agents = append(cfg.Agents, config.Agent{Name: v.Name, Site: v.Site})
		default:
			cfg.NodesVote = true
		}
	}
	return n.vantagesOf(st, &cfg)
}

// maxVantageNames limits how many names are in the reason of an event.
const maxVantageNames = 20

func vantageNames(vs []rota.Vantage) string {
	names := make([]string, 0, len(vs))
	for _, v := range vs {
		names = append(names, v.Name)
	}
	if more := len(names) - maxVantageNames; more > 0 {
		names = append(names[:maxVantageNames], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}

// maxSite limits the length of a site's name, in bytes, as in the configuration.
const maxSite = 64

// sites has the sites that agents reported. Only accepted agents can report, so it cannot grow without limit.
type sites struct {
	mu    sync.Mutex // guards sites
	sites map[string]string
}

func (s *sites) set(agent, site string) {
	if site == "" || len(site) > maxSite || rota.CleanReason("%s", site) != site {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sites == nil {
		s.sites = map[string]string{}
	}
	s.sites[agent] = site
}

func (s *sites) get(agent string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sites[agent]
}
