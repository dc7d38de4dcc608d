package node

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/kube"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
)

// kubernetesSources are the Kubernetes clusters of a configuration. A node that leads runs them.
type kubernetesSources struct {
	sources []*kube.Source
	node    atomic.Pointer[Node] // nil until the configuration is in force
}

// newKubernetesSources returns the sources of a configuration, or nil if there are none. It opens no connection.
func newKubernetesSources(cfg *config.Config) (*kubernetesSources, error) {
	if len(cfg.Kubernetes) == 0 {
		return nil, nil
	}
	k := &kubernetesSources{}
	for _, from := range cfg.Kubernetes {
		s, err := kube.New(kube.Options{
			Source:     from,
			Before:     func() []rota.Service { return k.before(&from) },
			Apply:      k.apply,
			State:      func() *rota.State { return k.node.Load().raft.State() },
			ParseCheck: func(text string) (*rota.Check, error) { return parseAnnotatedCheck(text, from.Timing) },
		})
		if err != nil {
			return nil, fmt.Errorf("discover %q: %w", from.Name, err)
		}
		k.sources = append(k.sources, s)
	}
	return k, nil
}

// parseAnnotatedCheck reads a check as in the configuration. It asks for rota.NameOfService.
func parseAnnotatedCheck(pattern string, t rota.Timing) (*rota.Check, error) {
	c, err := checkOfURL(pattern)
	if err != nil {
		return nil, err
	}
	c = c.WithHost(placeholder, rota.NameOfService)
	c.Name, c.Timing = c.Describe(), t
	return c, nil
}

// before returns the services of a source that the state has.
func (k *kubernetesSources) before(from *rota.KubernetesSource) []rota.Service {
	n := k.node.Load()
	if n == nil {
		return nil
	}
	st := n.raft.State()
	return st.AssumeMarks(servicesOf(st, from.Name), from.Service.Safety)
}

// apply orders the changes of a source.
func (k *kubernetesSources) apply(ctx context.Context, d rota.Discovered) error {
	n := k.node.Load()
	_, err := n.raft.Append(ctx, rota.Event{Kind: rota.EventDiscover, Actor: n.name, Discovered: &d})
	return err
}

// runSources runs the sources of the configuration in force. Services of sources that it no longer has are forgotten, but not before the files were read: they
// may name the same services, as when a block gets another name. A source of which another node has had a newer block is left alone.
func (n *Node) runSources(ctx context.Context) error {
	return n.whileInForce(ctx, func(ctx context.Context, g *errgroup.Group, now *activeConfig) {
		marks := n.raft.State().KnowsMarks()
		g.Go(func() error { return n.untilMarksChange(ctx, marks) })
		if err := n.noteBlocks(); err != nil {
			g.Go(func() error { return err })
			return
		}
		var read sync.WaitGroup
		for _, f := range now.cfg.TargetFiles {
			if !n.hasOlderBlock(f.Name) {
				read.Add(1)
				g.Go(func() error { n.readTargetFiles(ctx, f, sync.OnceFunc(read.Done)); return nil })
			}
		}
		for _, name := range sourcesIn(n.raft.State()) {
			if !slices.ContainsFunc(now.cfg.Kubernetes, func(k rota.KubernetesSource) bool { return k.Name == name }) &&
				!slices.ContainsFunc(now.cfg.TargetFiles, func(f rota.FileSource) bool { return f.Name == name }) && !n.hasOlderBlock(name) {
				g.Go(func() error {
					read.Wait()
					n.orderSource(ctx, "it is no longer configured", rota.Discovered{Source: name, Ended: true})
					return nil
				})
			}
		}
		if now.kubernetes == nil {
			return
		}
		for i, s := range now.kubernetes.sources {
			if name := now.cfg.Kubernetes[i].Name; !n.hasOlderBlock(name) {
				g.Go(func() error { return s.Run(ctx, n.log.With("component", "kubernetes")) })
				g.Go(func() error { n.writeKubernetesEvents(ctx, s, name); return nil })
				if inputs := newInputs(n.raft.State(), n.editedSources.block(name)); len(inputs) > 0 {
					g.Go(func() error {
						n.orderSource(ctx, "it is configured", rota.Discovered{Source: name, Inputs: inputs})
						return nil
					})
				}
			}
		}
	})
}

// sourcesIn returns the sources that have services or a block in force.
func sourcesIn(st *rota.State) []string {
	out := slices.Clone(st.Sources())
	for _, x := range st.SourceInputs() {
		if x.File == "" && x.Hash != "" && !slices.Contains(out, x.Source) {
			out = append(out, x.Source)
		}
	}
	return out
}

// orderSource appends that a source was added to the configuration, or removed from it. During a freeze it waits.
func (n *Node) orderSource(ctx context.Context, reason string, d rota.Discovered) {
	for {
		_, err := n.raft.Append(ctx, rota.Event{Kind: rota.EventDiscover, Actor: n.name, Reason: reason, Discovered: &d})
		if err == nil || clock.Pause(ctx, 10*time.Second, nil) != nil {
			return
		}
		n.log.Warn("a change of the discover blocks is not in force yet", "source", d.Source, "because", reason, "err", err)
	}
}

// checkAccess returns an error if a cluster of which the state has no services cannot be read.
func (k *kubernetesSources) checkAccess(ctx context.Context, st *rota.State) error {
	if k == nil {
		return nil
	}
	for _, s := range k.sources {
		if name := s.Status().Source; !slices.Contains(st.Sources(), name) {
			if err := s.CheckAccess(ctx); err != nil {
				return fmt.Errorf("the Kubernetes cluster %q cannot be read: %w", name, err)
			}
		}
	}
	return nil
}

// unread returns the first cluster that this node is still reading for the first time, and of which the state has no services; or "". Of several nodes
// only the leader reads clusters.
func (k *kubernetesSources) unread(st *rota.State) string {
	if k == nil || k.node.Load() == nil || k.node.Load().net != nil && k.node.Load().leadingTerm.Load() == 0 {
		return ""
	}
	for _, s := range k.sources {
		if now := s.Status(); !now.Connected && now.Error == "" && !slices.Contains(st.Sources(), now.Source) && !k.node.Load().hasOlderBlock(now.Source) {
			return now.Source
		}
	}
	return ""
}

// trouble says which clusters the leader cannot read, and which names they do not get.
func (k *kubernetesSources) trouble(state *rota.State) []string {
	if k == nil {
		return nil
	}
	var out, taken []string
	for _, s := range k.sources {
		if st := s.Status(); !st.Connected && st.Error != "" {
			out = append(out, fmt.Sprintf("the Kubernetes cluster %q cannot be read, so the services concerned stay as they were: %s", st.Source, st.Error))
		}
		source := s.Status().Source
		for name, owner := range state.TakenNames(source) {
			taken = append(taken, fmt.Sprintf("%s of cluster %s belongs to %s", name.Short(), source, owner))
		}
	}
	if slices.Sort(taken); len(taken) > 0 {
		out = append(out, "Kubernetes objects do not get their names: "+listed(taken)+"; rename them, or use shared: true and namespaces of the same name")
	}
	return out
}

func (k *kubernetesSources) metrics(m api.MetricWriter) {
	if k == nil {
		return
	}
	for _, s := range k.sources {
		kubernetesMetrics(m, s.Status())
	}
}

func kubernetesMetrics(m api.MetricWriter, st kube.Status) {
	m.Bool("rota_kubernetes_connected", "1 while everything in the Kubernetes cluster is watched; only the leader does.", st.Connected, "source", st.Source)
	m.Counter("rota_kubernetes_errors_total", "Failed requests to the API server.", st.Errors, "source", st.Source)
	m.Gauge("rota_kubernetes_services", "Services that have addresses or names from rota.", float64(st.Services), "source", st.Source)
	m.Gauge("rota_kubernetes_notices", "What rota cannot do as the cluster asks; each has an Event.", float64(st.Notices), "source", st.Source)
}
