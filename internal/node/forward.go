package node

import (
	"context"
	"log/slog"
	"net/netip"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/node/agent"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/register"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/logging"
	"github.com/rota-dns/rota/internal/util/sandbox"
)

// AgentOptions is agent.Options.
//
//go:fix inline
type AgentOptions = agent.Options

// BecomeMember is membership.BecomeMember.
//
//go:fix inline
func BecomeMember(ctx context.Context, cfg *config.Config, log *slog.Logger, how membership.BecomeMemberOptions) error {
	return membership.BecomeMember(ctx, cfg, log, how)
}

// BecomeMemberOptions is membership.BecomeMemberOptions.
//
//go:fix inline
type BecomeMemberOptions = membership.BecomeMemberOptions

// Bootstrap is membership.Bootstrap.
//
//go:fix inline
func Bootstrap(ctx context.Context, cfg *config.Config, log *slog.Logger) (bool, error) {
	return membership.Bootstrap(ctx, cfg, log)
}

// BuildForReading is build.ForReading.
//
//go:fix inline
func BuildForReading(cfg *config.Config) (*build.Built, error) {
	return build.ForReading(cfg)
}

// CheckUpdateRight is direct.CheckUpdateRight.
//
//go:fix inline
func CheckUpdateRight(ctx context.Context, server string, key *config.Key, zone, name rota.Name, registry ...rota.Name) (direct.UpdateRight, error) {
	return direct.CheckUpdateRight(ctx, server, key, zone, name, registry...)
}

// Commit is build.Commit.
//
//go:fix inline
func Commit() string {
	return build.Commit()
}

// CountKnownNodes is membership.CountKnownNodes.
//
//go:fix inline
func CountKnownNodes(dir string) int {
	return membership.CountKnownNodes(dir)
}

// DescribeCapabilities is build.DescribeCapabilities.
//
//go:fix inline
func DescribeCapabilities(c publish.Capabilities) string {
	return build.DescribeCapabilities(c)
}

// DescribeKey is direct.DescribeKey.
//
//go:fix inline
func DescribeKey(k config.Key) firststeps.Key {
	return direct.DescribeKey(k)
}

// Doctor is direct.Doctor.
//
//go:fix inline
func Doctor(ctx context.Context, cfg *config.Config, resolver *direct.ResolverClient, write bool) ([]firststeps.Finding, error) {
	return direct.Doctor(ctx, cfg, resolver, write)
}

// EnterSandbox is build.EnterSandbox.
//
//go:fix inline
func EnterSandbox(cfg *config.Config, log *slog.Logger) *sandbox.Limits {
	return build.EnterSandbox(cfg, log)
}

// FindEarlierCluster is membership.FindEarlierCluster.
//
//go:fix inline
func FindEarlierCluster(ctx context.Context, cfg *config.Config, withSecrets func(*config.Config) *config.Config) (fence, err error) {
	return membership.FindEarlierCluster(ctx, cfg, withSecrets)
}

// FindProgram is build.FindProgram.
//
//go:fix inline
func FindProgram(name string) error {
	return build.FindProgram(name)
}

// FirstToken is membership.FirstToken.
//
//go:fix inline
func FirstToken(ctx context.Context, cfg *config.Config, id cluster.Identity) (t link.Token, address string, err error) {
	return membership.FirstToken(ctx, cfg, id)
}

// IdentityOf is membership.IdentityOf.
//
//go:fix inline
func IdentityOf(cfg *config.Config) (cluster.Identity, error) {
	return membership.IdentityOf(cfg)
}

// IsHostPort is agent.IsHostPort.
//
//go:fix inline
func IsHostPort(s string) bool {
	return agent.IsHostPort(s)
}

// Join is membership.Join.
//
//go:fix inline
func Join(ctx context.Context, cfg *config.Config, text string, nonvoter bool) (id cluster.Identity, joined bool, err error) {
	return membership.Join(ctx, cfg, text, nonvoter)
}

// JoinTokenEnv is membership.JoinTokenEnv.
//
//go:fix inline
const JoinTokenEnv = membership.JoinTokenEnv

// MissingKeySteps is direct.MissingKeySteps.
//
//go:fix inline
func MissingKeySteps(ctx context.Context, cfg *config.Config) string {
	return direct.MissingKeySteps(ctx, cfg)
}

// NewResolverClient is direct.NewResolverClient.
//
//go:fix inline
func NewResolverClient(ctx context.Context, resolver string) (*direct.ResolverClient, error) {
	return direct.NewResolverClient(ctx, resolver)
}

// ProbeOnce is direct.ProbeOnce.
//
//go:fix inline
func ProbeOnce(ctx context.Context, cfg *config.Config, t rota.Target) api.Probe {
	return direct.ProbeOnce(ctx, cfg, t)
}

// Provider is direct.Provider.
//
//go:fix inline
type Provider = direct.Provider

// ProviderFor is direct.ProviderFor.
//
//go:fix inline
func ProviderFor(cfg *config.Config, p config.Publisher) (*direct.Provider, error) {
	return direct.ProviderFor(cfg, p)
}

// ProviderTimeout is direct.ProviderTimeout.
//
//go:fix inline
const ProviderTimeout = direct.ProviderTimeout

// ProviderZone is direct.ProviderZone.
//
//go:fix inline
type ProviderZone = direct.ProviderZone

// ReadToken is membership.ReadToken.
//
//go:fix inline
func ReadToken(text string) (link.Token, error) {
	return membership.ReadToken(text)
}

// Recover is membership.Recover.
//
//go:fix inline
func Recover(ctx context.Context, cfg *config.Config, id cluster.Identity) (cluster.Backup, error) {
	return membership.Recover(ctx, cfg, id)
}

// RegisterDirectly is direct.Register.
//
//go:fix inline
func RegisterDirectly(ctx context.Context, load func() (*config.Config, error), o *direct.RegisterOptions, in bool) (register.Result, error) {
	return direct.Register(ctx, load, o, in)
}

// RegisterOptions is direct.RegisterOptions.
//
//go:fix inline
type RegisterOptions = direct.RegisterOptions

// RunAgent is agent.Run.
//
//go:fix inline
func RunAgent(ctx context.Context, o agent.Options, log *slog.Logger, logs *logging.Output) error {
	return agent.Run(ctx, o, log, logs)
}

// ServerSteps is direct.ServerSteps.
//
//go:fix inline
func ServerSteps(ctx context.Context, services []firststeps.Service, key firststeps.Key) string {
	return direct.ServerSteps(ctx, services, key)
}

// TTLAt is direct.TTLAt.
//
//go:fix inline
func TTLAt(ctx context.Context, server string, name rota.Name) (uint32, bool) {
	return direct.TTLAt(ctx, server, name)
}

// TryCheck is direct.TryCheck.
//
//go:fix inline
func TryCheck(ctx context.Context, name rota.Name, addresses []netip.Addr, check string, once func(context.Context, *config.Config, rota.Target) api.Probe) (firststeps.Trial, error) {
	return direct.TryCheck(ctx, name, addresses, check, once)
}

// URLTargets is direct.URLTargets.
//
//go:fix inline
func URLTargets(arg string) ([]rota.Target, error) {
	return direct.URLTargets(arg)
}

// UnitUnconfigured is direct.UnitUnconfigured.
//
//go:fix inline
func UnitUnconfigured() bool {
	return direct.UnitUnconfigured()
}

// UpdateRight is direct.UpdateRight.
//
//go:fix inline
type UpdateRight = direct.UpdateRight

// UpdatesAllowed is direct.UpdatesAllowed.
//
//go:fix inline
const UpdatesAllowed = direct.UpdatesAllowed

// UpdatesBadTime is direct.UpdatesBadTime.
//
//go:fix inline
const UpdatesBadTime = direct.UpdatesBadTime

// UpdatesNeedKey is direct.UpdatesNeedKey.
//
//go:fix inline
const UpdatesNeedKey = direct.UpdatesNeedKey

// UpdatesUnsupported is direct.UpdatesUnsupported.
//
//go:fix inline
const UpdatesUnsupported = direct.UpdatesUnsupported

// UserExists is build.UserExists.
//
//go:fix inline
func UserExists(name string) error {
	return build.UserExists(name)
}

// Version is build.Version.
//
//go:fix inline
func Version() string {
	return build.Version()
}

// WarnTokenInArguments is membership.WarnTokenInArguments.
//
//go:fix inline
func WarnTokenInArguments(log *slog.Logger, token string) {
	membership.WarnTokenInArguments(log, token)
}

// WithAddresses is direct.WithAddresses.
//
//go:fix inline
func WithAddresses(ctx context.Context, cfg *config.Config) (*rota.State, []firststeps.Finding, error) {
	return direct.WithAddresses(ctx, cfg)
}

// WithKinds is build.WithKinds.
//
//go:fix inline
func WithKinds(o config.Options) config.Options {
	return build.WithKinds(o)
}

// WithTargetFiles is build.WithTargetFiles.
//
//go:fix inline
func WithTargetFiles(cfg *config.Config, st *rota.State) (next *rota.State, missing, troubles []string, err error) {
	return build.WithTargetFiles(cfg, st)
}

// LibDNSProviders has no effect: set build.LibDNSProviders.
var LibDNSProviders map[string]publish.LibDNSMaker

// StartFirstInterim returns nil: queries wait for the first state.
//
//go:fix inline
func StartFirstInterim(*config.Config) *nameserver.Interim { return nil }
