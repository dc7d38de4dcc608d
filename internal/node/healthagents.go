package node

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/agent"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
)

// healthagents passes the reports of NectGmbH's healthagents on to the leader.
func (n *Node) healthagents(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return n.healthd.Run(ctx) })
	g.Go(func() error {
		return n.relay.Run(ctx, func(ctx context.Context, vantage string, age time.Duration, r *rota.Report) error {
			b := n.raft.State().Table().Pack(r, n.reportFormat())
			if n.net != nil {
				n.net.caState.noteHealthagent(vantage)
			}
			if n.leadingTerm.Load() != 0 {
				return n.inbox.Receive(vantage, "healthagent", age, b)
			}
			return n.sendReport(ctx, vantage, "", age, b)
		})
	})
	return g.Wait()
}

func healthagentFiles(h *config.Healthagent) agent.TLSFiles {
	return agent.TLSFiles{Cert: h.CertFile, Key: h.KeyFile, CA: h.ClientCAFile}
}

// openHealthd opens the listener for NectGmbH's healthagents if it is configured.
func (n *Node) openHealthd(cfg *config.Config) error {
	h := cfg.Healthagent
	if h == nil {
		return nil
	}
	accept := func() []string {
		var names []string
		for _, v := range n.raft.State().SpecWithoutServices().Vantages {
			if v.Agent {
				names = append(names, v.Name)
			}
		}
		return names
	}
	var err error
	if n.relay, err = agent.NewRelay(agent.RelayOptions{
		Accept: accept, LeaderChanged: n.raft.LeaderChanged, Log: n.log.With("component", "healthagent"),
	}); err != nil {
		return err
	}
	n.healthd, err = agent.NewHealthd(agent.HealthdOptions{
		Listen: h.Listen, TLS: healthagentFiles(h),
		Accept: accept,
		Nodes: func() []string {
			names := []string{n.name}
			for _, x := range n.raft.State().Nodes() {
				names = append(names, x.Name)
			}
			return names
		},
		Targets: func() []rota.Target { return n.listedTargets.get(n.raft.State().TargetSet()) },
		Report:  n.relay.Offer,
		Log:     n.log.With("component", "healthagent"),
	})
	if err != nil { // a bad certificate: the node runs without healthagents
		n.healthd, n.relay, n.healthdError = nil, nil, fmt.Errorf("rota accepts no reports of healthagents until it is restarted: %w", err)
		n.log.Error(n.healthdError.Error())
		return nil
	}
	return n.healthd.Listen(context.Background())
}
