package node

import (
	"context"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/rota"
)

// ProbeOnce runs one probe of a target from this process.
func ProbeOnce(ctx context.Context, cfg *config.Config, t rota.Target) api.Probe {
	var o probe.Options
	if cfg != nil {
		own := func() *config.Config { return cfg }
		o.Secret, o.Exec = nodeSecrets(own), execRunner(nodeCommands(own), nodeProgramUser(own))
	}
	return apiProbe(probe.New(o).Once(ctx, t))
}

// probes returns the last probes of a target.
func (n *Node) probes(id rota.TargetID) (api.TargetProbes, bool) {
	last, ok := n.prober.LastProbes(id)
	if !ok {
		return api.TargetProbes{}, false
	}
	out := api.TargetProbes{Streak: last.Streak, Recent: make([]api.Probe, 0, len(last.Traces))}
	for _, t := range last.Traces {
		out.Recent = append(out.Recent, apiProbe(t))
	}
	return out, true
}

func apiProbe(t probe.Trace) api.Probe {
	return api.Probe{
		Observation: t.Observation, Started: t.Started, Steps: t.Steps, Sent: t.Sent, Received: t.Received, ReceivedSize: t.ReceivedSize, TLS: t.TLS,
	}
}
