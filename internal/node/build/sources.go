package build

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/discover"
	"github.com/rota-dns/rota/internal/kube"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Kubernetes are the Kubernetes clusters of a configuration. A node that leads runs them.
type Kubernetes struct {
	sources []*kube.Source
	node    string                       // name of this node
	raft    atomic.Pointer[cluster.Node] // nil until the configuration is in force
}

// NewKubernetes returns the sources of a configuration, or nil if there are none. It opens no connection.
func NewKubernetes(cfg *config.Config) (*Kubernetes, error) {
	if len(cfg.Kubernetes) == 0 {
		return nil, nil
	}
	k := &Kubernetes{node: cfg.Node.Name}
	for _, from := range cfg.Kubernetes {
		s, err := kube.New(kube.Options{
			Source:     from,
			Before:     func() []rota.Service { return k.before(&from) },
			Apply:      k.apply,
			State:      func() *state.State { return k.raft.Load().State() },
			Warnings:   cfg.ServiceWarner().Warnings,
			ParseCheck: func(text string) (*rota.Check, error) { return parseAnnotatedCheck(text, from.Timing) },
		})
		if err != nil {
			return nil, fmt.Errorf("discover %q: %w", from.Name, err)
		}
		k.sources = append(k.sources, s)
	}
	return k, nil
}

// Connect lets the sources read the state and order events. k may be nil.
func (k *Kubernetes) Connect(raft *cluster.Node) {
	if k != nil {
		k.raft.Store(raft)
	}
}

// All returns the sources in the order of the configuration. k may be nil.
func (k *Kubernetes) All() []*kube.Source {
	if k == nil {
		return nil
	}
	return k.sources
}

// parseAnnotatedCheck reads a check as in the configuration. It asks for rota.NameOfService.
func parseAnnotatedCheck(pattern string, t rota.Timing) (*rota.Check, error) {
	c, err := CheckOfURL(pattern)
	if err != nil {
		return nil, err
	}
	c = c.WithHost(Placeholder, rota.NameOfService)
	c.Name, c.Timing = c.Describe(), t
	return c, nil
}

// before returns the services of a source that the state has.
func (k *Kubernetes) before(from *rota.KubernetesSource) []rota.Service {
	raft := k.raft.Load()
	if raft == nil {
		return nil
	}
	return ServicesOf(raft.State(), from.Name)
}

// apply orders the changes of a source.
func (k *Kubernetes) apply(ctx context.Context, d rota.Discovered) error {
	_, err := k.raft.Load().Append(ctx, state.Event{Kind: state.EventDiscover, Actor: k.node, Discovered: &d})
	if err != nil {
		return err
	}
	for _, s := range k.sources {
		if s.Status().Source != d.Source {
			s.Reconsider()
		}
	}
	return nil
}

// CheckAccess returns an error if a cluster of which the state has no services cannot be read.
func (k *Kubernetes) CheckAccess(ctx context.Context, st *state.State) error {
	for _, s := range k.All() {
		if name := s.Status().Source; !slices.Contains(st.Catalog().Sources(), name) {
			if err := s.CheckAccess(ctx); err != nil {
				return fmt.Errorf("the Kubernetes cluster %q cannot be read: %w", name, err)
			}
		}
	}
	return nil
}

// serviceStatuses connects publishers with the Kubernetes clusters of a configuration, by zone.
type serviceStatuses map[rota.Name]*kube.Statuses

// Statuses returns what publishers write the status of Services through, or nil if the configuration has no cluster.
func (k *Kubernetes) Statuses(namespace string) provider.ServiceStatuses {
	if k == nil {
		return nil
	}
	out := serviceStatuses{}
	for _, s := range k.sources {
		x := kube.NewStatuses(s, namespace)
		out[x.Zone()] = x
	}
	return out
}

func (s serviceStatuses) Sources() []rota.Name {
	return slices.Collect(maps.Keys(s))
}

func (s serviceStatuses) Read(ctx context.Context, source rota.Name, services []rota.Name) ([]provider.KubernetesStatus, error) {
	of, err := s.of(source)
	if err != nil {
		return nil, err
	}
	out, err := of.Read(ctx, services)
	return out, reasonOfRequest(source, err)
}

func (s serviceStatuses) Write(ctx context.Context, source rota.Name, old, next provider.KubernetesStatus) error {
	of, err := s.of(source)
	if err != nil {
		return err
	}
	return reasonOfRequest(source, of.Write(ctx, old, next))
}

func (s serviceStatuses) Fence(ctx context.Context, source rota.Name) (string, error) {
	of, err := s.of(source)
	if err != nil {
		return "", err
	}
	text, err := of.Fence(ctx)
	return text, reasonOfRequest(source, err)
}

func (s serviceStatuses) SetFence(ctx context.Context, source rota.Name, old, next string) error {
	of, err := s.of(source)
	if err != nil {
		return err
	}
	return reasonOfRequest(source, of.SetFence(ctx, old, next))
}

func (s serviceStatuses) of(source rota.Name) (*kube.Statuses, error) {
	if x := s[source]; x != nil {
		return x, nil
	}
	return nil, &provider.Reason{Code: provider.CodeNoZone, Zone: source, Text: "is no Kubernetes cluster of the configuration", Advice: "see discover in the configuration"}
}

// reasonOfRequest returns the error of a request to an API server as publishers know it.
func reasonOfRequest(source rota.Name, err error) error {
	if errors.Is(err, kube.ErrChanged) {
		return provider.ErrChanged
	}
	e, ok := errors.AsType[*kube.RequestError](err)
	if !ok {
		return err
	}
	code := provider.CodeRefused
	switch {
	case e.Denied:
		code = provider.CodeDenied
	case e.Status == http.StatusTooManyRequests:
		code = provider.CodeRateLimited
	case e.Status == 0 && e.Transient:
		code = provider.CodeUnreachable
	case e.Status >= 500:
		code = provider.CodeServfail
	}
	return &provider.Reason{Code: code, Transient: e.Transient, InDoubt: e.InDoubt, After: e.After, Zone: source, Server: "the API server", Text: e.Text, Advice: e.Advice}
}

// ChangesOf returns what has to be applied so that the state has what the files of a source name, and what is wrong. own are the versions of the files, if
// other nodes may have had newer ones.
func ChangesOf(st *state.State, from *rota.FileSource, files []rota.TargetFile, own []rota.SourceInput) ([]rota.Discovered, discover.Faults) {
	before := ServicesOf(st, from.Name)
	now, troubles := ServicesIn(from, discover.WithoutOlder(st, files, own, before), before)
	changes := state.Differences(from.Name, before, now)
	for i := range changes {
		changes[i].Leave = true // whoever removes a service from a configuration keeps its records, too
	}
	return changes, troubles
}

// ServicesIn returns the services that the files of a source name, and what is wrong. before are its services in force.
func ServicesIn(from *rota.FileSource, files []rota.TargetFile, before []rota.Service) ([]rota.Service, discover.Faults) {
	return discover.Services(from, files, discover.Parse{Target: config.ParseTarget, Service: config.ParseService}, before)
}

// UnusedTargets says which services of files are not in use, since another part of the configuration has the same.
func UnusedTargets(st *state.State, files []rota.FileSource) []string {
	if len(files) == 0 {
		return nil
	}
	var out []string
	for _, d := range st.Catalog().Discovered() {
		first := st.Catalog().SourceOf(d.Service.Name)
		switch {
		case !slices.ContainsFunc(files, func(f rota.FileSource) bool { return f.Name == d.Source }):
		case st.Catalog().ConfiguredServices().Has(d.Service.Name):
			out = append(out, d.Service.Name.Short()+" is also configured under services")
		case st.Catalog().Added().Named(d.Service.Name).With(nil) != nil:
			out = append(out, d.Service.Name.Short()+" was also added by the API")
		case first != d.Source:
			out = append(out, fmt.Sprintf("%s is also a service of discover %q", d.Service.Name.Short(), first))
		}
	}
	return out
}

// WithTargetFiles returns a state with what the files of a configuration name, and what is wrong with them. missing are the patterns that find no file. It is
// for commands that work without a node. If lookup is nil, no SRV records are asked for.
func WithTargetFiles(ctx context.Context, cfg *config.Config, st *state.State, lookup discover.Lookup) (next *state.State, missing []string, faults discover.Faults, err error) {
	for i := range cfg.TargetFiles {
		var files []rota.TargetFile
		var none error
		switch from := &cfg.TargetFiles[i]; {
		case !from.SRV:
			files, _, none = config.ReadTargets(from.Paths, config.Options{})
		case lookup != nil:
			files, _ = discover.NewSRVReader(from, lookup).Read(ctx, st)
		}
		if none != nil {
			missing = append(missing, strings.Split(none.Error(), "\n")...)
		}
		changes, wrong := ChangesOf(st, &cfg.TargetFiles[i], files, nil)
		faults.Troubles, faults.LeftOut = append(faults.Troubles, wrong.Troubles...), append(faults.LeftOut, wrong.LeftOut...)
		for j := range changes {
			if st, err = st.Apply(state.Event{Index: st.Index() + 1, At: time.Now(), Kind: state.EventDiscover, Discovered: &changes[j]}); err != nil {
				return nil, nil, faults, fmt.Errorf("discover %q: %w", cfg.TargetFiles[i].Name, err)
			}
		}
	}
	faults.Troubles = append(faults.Troubles, UnusedTargets(st, cfg.TargetFiles)...)
	return st, missing, faults, nil
}

// ServicesOf returns the services that a source has in a state.
func ServicesOf(st *state.State, source string) []rota.Service {
	var out []rota.Service
	for _, d := range st.Catalog().Discovered() {
		if d.Source == source {
			out = append(out, d.Service)
		}
	}
	return out
}
