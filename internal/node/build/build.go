package build

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"runtime/debug"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/kube"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/all"
	"github.com/rota-dns/rota/internal/rota/state"
)

// WithKinds returns the options for reading a configuration with all kinds of checks and all types of publishers and receivers.
func WithKinds(o config.Options) config.Options {
	o.Checks, o.Publishers, o.Selector = probe.Kinds(), all.Kinds(), kube.CheckSelector
	o.Receivers = notify.Kinds()
	return o
}

// Built has the backends and Kubernetes sources of a configuration. They are made without sockets, network or data directory.
type Built struct {
	Config   *config.Config
	Backends []provider.Backend // in the order of Config.Publishers; nil: an error

	Kubernetes *Kubernetes // nil: none
}

// New checks a configuration and makes its backends and Kubernetes sources. The error has all problems. `rota validate`, a start and a reload all use it, so they
// accept the same configurations.
func New(cfg *config.Config) (*Built, error) { return After(new(state.State), cfg, BackendOf) }

// ForReading is New for a command that writes to no DNS.
func ForReading(cfg *config.Config) (*Built, error) {
	return After(new(state.State), cfg, BackendForReading)
}

// After is New for a configuration that replaces the one of a state. What both have costs nothing.
func After(st *state.State, cfg *config.Config, backendOf func(config.Publisher, provider.ServiceStatuses) (provider.Backend, error)) (*Built, error) {
	b := &Built{Config: cfg}
	var errs []error
	err := st.Catalog().Validate(cfg.Spec, cfg.Services)
	if err != nil {
		errs = append(errs, fmt.Errorf("configuration: %w", err))
	}
	if cfg.Cluster.Election == config.Raft {
		if _, _, err := ConfiguredAddress(cfg.Cluster); err != nil {
			errs = append(errs, err)
		}
	}
	if b.Kubernetes, err = NewKubernetes(cfg); err != nil {
		b.Kubernetes, errs = &Kubernetes{}, append(errs, err) // so that publishers do not say that none is configured
	}
	services := b.Kubernetes.Statuses(cfg.Cluster.Lease.Namespace)
	for _, p := range cfg.Publishers {
		backend, err := backendOf(p, services)
		if err != nil {
			errs = append(errs, fmt.Errorf("publish.%s: %w", p.Name, err))
			backend = nil
		}
		b.Backends = append(b.Backends, backend)
	}
	_, err = AdmissionOf(cfg.API)
	return b, errors.Join(append(errs, err)...)
}

// tokensOf returns the API tokens of a configuration.
func tokensOf(c config.API) ([]auth.Token, error) {
	var out []auth.Token
	var errs []error
	for _, t := range c.Tokens {
		role, err := auth.ParseRole(string(t.Role))
		if err != nil {
			errs = append(errs, err)
			continue
		}
		token, err := auth.NewToken(t.Name, role, t.Token.Reveal())
		token.Names = t.Names
		errs = append(errs, err)
		out = append(out, token)
	}
	return out, errors.Join(errs...)
}

// proxyOf returns the proxy that signs people in, or nil if there is none.
func proxyOf(c *config.APIProxy) (*auth.Proxy, error) {
	if c == nil {
		return nil, nil
	}
	roles := map[string]auth.Role{}
	for group, name := range c.Roles {
		role, err := auth.ParseRole(name)
		if err != nil {
			return nil, fmt.Errorf("api.proxy.roles: %w", err)
		}
		roles[group] = role
	}
	return &auth.Proxy{Secret: c.Secret, UserHeader: c.UserHeader, GroupsHeader: c.GroupsHeader, Roles: roles}, nil
}

// ConfiguredAddress returns the address that the configuration sets. If it is empty, the machine's address counts, with
// this port.
func ConfiguredAddress(c config.Cluster) (address, port string, err error) {
	if c.Advertise != "" {
		return c.Advertise, "", nil
	}
	host, port, err := net.SplitHostPort(c.Listen)
	if err != nil {
		return "", "", fmt.Errorf("cluster.listen %q: it must be host:port", c.Listen)
	}
	if ip, err := netip.ParseAddr(host); err != nil && host != "" || err == nil && !ip.IsUnspecified() {
		return c.Listen, port, nil
	}
	return "", port, nil
}

// AdmissionOf returns who may use the API, without a certificate that rota makes.
func AdmissionOf(c config.API) (auth.Admission, error) {
	tokens, tokensErr := tokensOf(c)
	proxy, proxyErr := proxyOf(c.Proxy)
	a := auth.Admission{CertFile: c.CertFile, KeyFile: c.KeyFile, Tokens: tokens, Proxy: proxy}
	switch c.Anonymous {
	case config.AnonymousMetrics:
		a.LocalMetrics = true
	case config.AnonymousLocal:
		a.LocalRole = auth.RoleAnonymous
	case config.AnonymousRead:
		a.AnonymousRead = true
	}
	if c.AnonymousActs {
		a.LocalRole = auth.RoleOperator
	}
	return a, errors.Join(tokensErr, proxyErr)
}

// Version returns the version of the module in this build.
func Version() string {
	info, ok := debug.ReadBuildInfo()
	if !ok || info.Main.Version == "" {
		return "(devel)"
	}
	return info.Main.Version
}

// Commit returns the commit of this build, or "" if it is unknown: `go install` with a version does not store it.
func Commit() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" {
				return s.Value
			}
		}
	}
	return ""
}

// DefinitionSchemas is config.DefinitionSchemas with all kinds of checks.
func DefinitionSchemas(prefix string) map[string]any {
	return config.DefinitionSchemas(WithKinds(config.Options{}), prefix)
}
