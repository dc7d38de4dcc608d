package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/text"
)

// vantageList says who votes.
type vantageList struct {
	name             string // of the node
	raft             *cluster.Node
	members          *membership.Members
	current          *currentConfig
	decisionsChanged *lifecycle.Signal

	sites sites // that agents reported
}

// of returns the vantages: the nodes of the cluster and the accepted agents, sorted by name. A node that runs
// alone has the name in the file.
func (l *vantageList) of(st *state.State, cfg *config.Config) []rota.Vantage {
	var nodes, out []rota.Vantage
	for _, x := range st.Members().Nodes() {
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
			v.Site, v.OwnSite = l.siteOf(st, a.Name), true
		}
		out = append(out, v)
	}
	slices.SortFunc(out, func(a, b rota.Vantage) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// siteOf returns the site that an agent reported last, or the one in the state.
func (l *vantageList) siteOf(st *state.State, name string) string {
	if site, ok := l.sites.byAgent.Load(name); ok {
		return site.(string)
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

// keep updates the list of vantages when nodes or accepted agents change. It runs on the leader.
func (l *vantageList) keep(ctx context.Context) error {
	for {
		changed := l.decisionsChanged.Wait()
		st := l.raft.State()
		spec := st.SpecWithoutServices()
		want := l.members.WithoutNewcomers(l.wanted(st), st)
		if st.Catalog().ConfiguredServices().Len()+len(spec.Vantages) > 0 && len(want) > 0 && !slices.Equal(spec.Vantages, want) {
			if _, err := l.raft.AppendLocal(ctx, state.Event{
				Kind: state.EventVantages, Actor: l.name, Reason: "who votes: " + vantageNames(want), Vantages: want,
			}); err != nil {
				return err
			}
		}
		if err := clock.Pause(ctx, clock.Aligned(vantagesEvery), nil); err != nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// wanted is of with the agents in the state instead of those in this node's file, which may not be in
// force.
func (l *vantageList) wanted(st *state.State) []rota.Vantage {
	cfg := *l.current.config()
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
	return l.of(st, &cfg)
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
	byAgent sync.Map // of strings
}

func (s *sites) set(agent, site string) {
	if site == "" || len(site) > maxSite || text.CleanReason("%s", site) != site {
		return
	}
	s.byAgent.Store(agent, site)
}
