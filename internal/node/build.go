package node

import (
	"errors"
	"fmt"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/kube"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
)

// WithKinds returns the options for reading a configuration with all kinds of checks and all types of publishers.
func WithKinds(o config.Options) config.Options {
	o.Checks, o.Publishers, o.Selector = probe.Kinds(), publish.Kinds(), kube.CheckSelector
	return o
}

// Built has the backends and tokens of a configuration. They are made without sockets, network or data directory.
type Built struct {
	Config   *config.Config
	Backends []publish.Backend // in the order of Config.Publishers; nil: an error
	tokens   []api.Token

	kubernetes *kubernetesSources // nil: none
}

// Build checks a configuration and makes its backends and tokens. The error has all problems. `rota validate`, a start and a reload all use it, so they
// accept the same configurations.
func Build(cfg *config.Config) (*Built, error) { return buildWith(cfg, BackendOf) }

// BuildForReading is Build for a command that writes to no DNS.
func BuildForReading(cfg *config.Config) (*Built, error) { return buildWith(cfg, BackendForReading) }

func buildWith(cfg *config.Config, backendOf func(config.Publisher, publish.ServiceStatuses) (publish.Backend, error)) (*Built, error) {
	return buildAfter(new(rota.State), cfg, backendOf)
}

// buildAfter is buildWith for a configuration that replaces the one of a state. What both have costs nothing.
func buildAfter(st *rota.State, cfg *config.Config, backendOf func(config.Publisher, publish.ServiceStatuses) (publish.Backend, error)) (*Built, error) {
	b := &Built{Config: cfg}
	var errs []error
	rest, configured, err := cfg.Split()
	if err == nil {
		err = st.Validate(rest, configured)
	}
	if err != nil {
		errs = append(errs, fmt.Errorf("configuration: %w", err))
	}
	if cfg.Cluster.Election == config.Raft {
		if _, _, err := configuredAddress(cfg.Cluster); err != nil {
			errs = append(errs, err)
		}
	}
	if b.kubernetes, err = newKubernetesSources(cfg); err != nil {
		b.kubernetes, errs = &kubernetesSources{}, append(errs, err) // so that publishers do not say that none is configured
	}
	services := b.kubernetes.statuses(cfg.Cluster.Lease.Namespace)
	for _, p := range cfg.Publishers {
		backend, err := backendOf(p, services)
		if err != nil {
			errs = append(errs, fmt.Errorf("publish.%s: %w", p.Name, err))
			backend = nil
		}
		b.Backends = append(b.Backends, backend)
	}
	tokens, err := tokensOf(cfg.API)
	b.tokens = tokens
	return b, errors.Join(append(errs, err)...)
}

// tokensOf returns the API tokens of a configuration.
func tokensOf(c config.API) ([]api.Token, error) {
	var out []api.Token
	var errs []error
	for _, t := range c.Tokens {
		role, err := api.ParseRole(string(t.Role))
		if err != nil {
			errs = append(errs, err)
			continue
		}
		token, err := api.NewToken(t.Name, role, t.Token.Reveal())
		errs = append(errs, err)
		out = append(out, token)
	}
	return out, errors.Join(errs...)
}
