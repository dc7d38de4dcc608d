package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/config/source"
	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/logging"
)

// activeConfig is a configuration in force, with its publishers.
type activeConfig struct {
	cfg        *config.Config
	publishers []*publish.Publisher
	kubernetes *build.Kubernetes // nil: none
	receivers  []notify.Receiver // who is told what is wrong
	failed     error             // why the newest file is not in force; nil: it is
	unstored   error             // why the state does not have the services of cfg; nil: no reason is known
	since      time.Time         // when cfg was read
	replaced   chan struct{}     // closed when another configuration is in force
}

// currentConfig has the configuration in force. Each reload replaces it. Any goroutine may read it.
type currentConfig struct{ atomic.Pointer[activeConfig] }

func (c *currentConfig) config() *config.Config { return c.Load().cfg }

// replace puts another configuration in force, and ends the tasks of the last one.
func (c *currentConfig) replace(next activeConfig) {
	next.replaced = make(chan struct{})
	if old := c.Swap(&next); old != nil {
		close(old.replaced)
	}
}

// refuse notes and logs why the newest file is not in force.
func (c *currentConfig) refuse(log *slog.Logger, err error, args ...any) {
	failed := *c.Load()
	failed.failed = err
	c.Store(&failed)
	text := "reload refused; the configuration in force stays"
	if errors.As(err, new(*partialError)) {
		text = "the configuration is in force, except for a part of it"
	}
	logProblems(log, text, err, args...)
}

// unstoredText describes activeConfig.unstored.
const unstoredText = "the services and zones of the configuration file are not in force, so the stored ones stay"

// setUnstored sets activeConfig.unstored. The caller holds Node.reloading.
func (c *currentConfig) setUnstored(log *slog.Logger, why error) {
	next := *c.Load()
	if fmt.Sprint(why) == fmt.Sprint(next.unstored) {
		return
	}
	if next.unstored = why; why != nil {
		log.Warn(unstoredText, "err", why)
	}
	c.replace(next)
}

// errReplaced stops the publishers of a configuration that is no longer in force.
var errReplaced = errors.New("another configuration is in force")

// whileInForce calls start with the configuration in force, and after each reload with the new one, when everything that it started before
// has ended.
func (c *currentConfig) whileInForce(ctx context.Context, start func(context.Context, *errgroup.Group, *activeConfig)) error {
	for {
		now := c.Load()
		g, gctx := errgroup.WithContext(ctx)
		g.Go(func() error {
			select {
			case <-gctx.Done():
				return nil
			case <-now.replaced:
				return errReplaced
			}
		})
		start(gctx, g, now)
		err := g.Wait()
		if ctx.Err() != nil {
			return nil
		}
		if !errors.Is(err, errReplaced) {
			return err
		}
	}
}

// watchConfig calls reload on SIGHUP, when the content of the configuration changes, for reloadRetries, and some time after errPassing.
func (n *Node) watchConfig(ctx context.Context) error {
	edited, hangups := make(chan struct{}, 1), make(chan struct{}, 1)
	ask := func(reload chan<- struct{}) {
		select {
		case reload <- struct{}{}:
		default: // one is due already
		}
	}
	g, ctx := errgroup.WithContext(ctx)
	if n.Load != nil {
		g.Go(func() error {
			return source.Watch(ctx, ReloadEvery, source.Disk{}, func() (source.Files, bool) { return n.current.Load().sources() }, func() {
				n.file.noticeEdit(2 * ReloadEvery) // Watch needs two polls
				ask(edited)
			})
		})
	}
	g.Go(func() error {
		for {
			select {
			case <-ctx.Done():
				return nil
			case <-n.Hangups:
				n.file.noticeEdit(0)
				ask(hangups)
			}
		}
	})
	g.Go(func() error {
		var again <-chan time.Time
		for {
			var err error
			select {
			case <-ctx.Done():
				return nil
			case <-hangups:
				if n.ReopenLog != nil {
					if err := n.ReopenLog(); err != nil {
						n.log.Error("the log file cannot be reopened; the old one stays in use", "err", err)
					}
				}
				err = n.reload(ctx, "SIGHUP")
			case <-edited:
				err = n.reload(ctx, "the file changed")
			case ended := <-n.reloadRetries:
				err = n.reload(ctx, "the state has changed since the last reload failed")
				close(ended)
			case <-again:
				err = n.reload(ctx, "the last reload failed because the event was not stored")
			}
			again = retry(err)
		}
	})
	return g.Wait()
}

var errNoFile = errors.New("this configuration has no file to read again")

// readAgain reads the configuration that is to replace old.
func (p *Process) readAgain(old *config.Config) (*config.Config, error) {
	if p.Load == nil {
		return nil, errNoFile
	}
	next, err := p.Load()
	if err != nil {
		return nil, err
	}
	if err := old.Sources.Lost(next.Sources); err != nil {
		return nil, &missingIncludeError{err}
	}
	return next, nil
}

// sources returns the files that source.Watch checks for changes. After a refused edit these are the files of the refused configuration, which may name a
// missing file that the configuration in force does not have.
func (f *activeConfig) sources() (s source.Files, refused bool) {
	if wrong, ok := errors.AsType[*syntax.Errors](f.failed); ok {
		return wrong.Sources, false
	}
	return f.cfg.Sources, f.failed != nil
}

// reload puts the configuration file in force. The error says why this failed, or which part of the file needs a restart.
func (n *Node) reload(ctx context.Context, why string) error {
	n.reloadQueue.Lock()
	defer n.reloadQueue.Unlock()
	noticed := cmp.Or(n.file.noticed.Swap(nil), new(time.Now()))
	defer lifecycle.NotifyReloading()()
	n.readingFile.Store(true)
	next, err := n.readAgain(n.current.config()) // a file system may hang, and a new term needs the lock n.reloading
	n.reloading.Lock()
	defer n.reloading.Unlock()
	n.readingFile.Store(false)
	old := n.current.config()
	if err == nil {
		err = n.tryReload(ctx, next, *noticed)
	}
	n.logEdit(ctx, why, old.ChangedKeys(n.current.config(), logging.MaxKeys)) // also after an error, changes of access are in force
	if err != nil {
		n.current.refuse(n.log, err, "because", why)
		return err
	}
	n.log.Info("configuration in force", "because", why, "services", n.current.config().Services.Len())
	return nil
}

// errPassing says that a valid configuration could not be put in force now.
var errPassing = errors.New("the cluster could not store the configuration now; the node tries again")

// retry returns a channel for the time of the next try after a reload, or nil if another try would not help.
func retry(err error) <-chan time.Time {
	if errors.Is(err, errPassing) {
		return time.After(ReloadEvery)
	}
	return nil
}

// tryReload first does everything that can fail, and appends the event last. If the event is refused, the old zones are restored. Only changes of access
// are in force before, so that a revoked token is refused at once.
func (n *Node) tryReload(ctx context.Context, next *config.Config, noticed time.Time) error {
	old := n.current.Load()
	built, wrong := build.After(n.State(), next, n.environment.backend)
	next, held, later := untilRestart(old.cfg, next)
	if !held {
		later = errors.Join(later, build.NeedsRestart(n.Limits, next))
	}
	setUpdateAccess(n.dns, next.DNS)
	old, err := n.applyAccessRules(old, next)
	switch {
	case wrong != nil:
		return wrong
	case err != nil && !errors.As(err, new(*partialError)):
		return err
	}
	later = errors.Join(later, err)
	if held {
		return &restartError{later}
	}
	if err := n.checkFits(n.State(), old.cfg, next); err != nil {
		return &conflictError{err}
	}
	n.keys.Configure(next.DNS) // before the event that names them
	if n.dns != nil {
		n.dns.SetZones(n.file.zonesUntilEvent(old.cfg.DNS, next.DNS))
		n.geoIP.Use(cmp.Or(next.DNS.GeoIP, old.cfg.DNS.GeoIP)) // the sites of both configurations may need it
	}
	// The event must be stored or refused even if the client disconnects. Otherwise only a part of the configuration could be in force.
	if !n.file.shouldApply(next) {
		if found := n.file.troubles(); found != nil {
			n.log.Warn("the configuration file was read again, but not applied, because it was not edited", "trouble", found[0].Text())
		}
	} else if err := n.orderEdit(context.WithoutCancel(ctx), next, noticed); err != nil {
		if n.dns != nil {
			reconfigureNameServer(n.dns, n.geoIP, old.cfg.DNS)
		}
		return fmt.Errorf("%w: %w", errPassing, err)
	}
	if n.dns != nil {
		reconfigureNameServer(n.dns, n.geoIP, next.DNS)
	}
	logWarnings(n.log, next)
	build.WarnOfLimitedPrograms(n.Limits, next, n.log)
	next = n.packConfig(next)
	n.file.record(next)
	built.Config = next
	n.putInForce(built)
	if err == nil && later != nil {
		return &partialError{later}
	}
	return err
}

// orderEdit appends the event for an edited file. A standby appends none: the leader reads the same file.
func (n *Node) orderEdit(ctx context.Context, cfg *config.Config, noticed time.Time) error {
	if own := n.own.Load(); own != nil {
		return own.appendEdit(ctx, cfg, noticed)
	}
	return nil
}

// checkFits refuses a valid configuration that contradicts the state.
func (n *Node) checkFits(st *state.State, old, next *config.Config) error {
	if err := errors.Join(checkAgentNames(st, next), n.file.checkZones(next), n.mode.checkEdit(next)); err != nil || !n.file.shouldApply(next) {
		return err
	}
	return checkAdded(st, old, next)
}

// putInForce makes the publishers and receivers of a configuration, and gives it to all parts.
func (n *Node) putInForce(b *build.Built) {
	next := activeConfig{cfg: b.Config, receivers: build.ReceiversOf(b.Config, n.environment.sender), since: time.Now()}
	if own := n.own.Load(); own != nil {
		next = own.withPublishers(next, b)
	}
	n.current.replace(next)
}

// checkAgentNames returns an error if an agent has the name of a node: each vantage needs its own name.
func checkAgentNames(st *state.State, next *config.Config) error {
	var errs []error
	for _, x := range st.Members().Nodes() {
		if slices.ContainsFunc(next.Agents, func(a config.Agent) bool { return a.Name == x.Name }) {
			errs = append(errs, fmt.Errorf("vantage.agents.accept: agent %q has the same name as a node of the cluster: rename one of them", x.Name))
		}
	}
	return errors.Join(errs...)
}

// appendSpec appends an event with the configuration, unless it is already in force. Its actor is who asked for the reload, or this node.
// edited is as in state.NodeZones, and given as in state.Event.
func (own *ownLog) appendSpec(ctx context.Context, cfg *config.Config, edited bool, given time.Time) error {
	st := own.raft.State()
	rest, services := specOf(cfg)
	rest.Vantages = own.vantages.of(st, cfg)
	e, err := st.Revision().EventFor(rest, services)
	zones := own.node.file.zones(cfg, edited)
	change := zonesChange(st, zones)
	err = cmp.Or(err, st.CheckZones(change)) // otherwise each new try would add a refused event to the log
	if err != nil || e == nil && change == nil {
		return err
	}
	e = cmp.Or(e, &state.Event{Kind: state.EventSpec})
	actor, reason := cmp.Or(api.CallerName(ctx), cfg.Node.Name), "configuration"
	e.Actor, e.Reason, e.Zones, e.Given = actor, reason, change, given
	isEdit := e.Edit != nil || change != nil // e is not used after Append, so that its services can be freed meanwhile
	_, err = own.appendUntilStop(ctx, *e)
	if isEdit && (errors.Is(err, state.ErrSpecChanged) || errors.Is(err, cluster.ErrOlderNodes)) { // another node was faster, or joined with an older version
		_, err = own.appendUntilStop(ctx, state.Event{Kind: state.EventSpec, Actor: actor, Reason: reason, Spec: state.SpecWith(rest, services), Zones: &zones, Given: given})
	}
	if err != nil {
		return err
	}
	if edited && cfg == own.node.current.config() && isConfigured(st) { // no reload, so only the state knows what the file had before
		own.node.logEdit(ctx, "the file differs from the stored state", config.ChangedServiceKeys(st.Catalog().ConfiguredServices(), services, logging.MaxKeys))
	}
	warnAboutRemoved(own.node.log, st.Catalog(), services)
	return nil
}

// packConfig returns a configuration whose services are in the memory that the state has for the same ones, and has the next reading use it, too. Then a
// reload costs only what it changes. Its warnings are left out: they are in the log, and there may be one for each service.
func (n *Node) packConfig(cfg *config.Config) *config.Config {
	services := cfg.Services.Sharing(n.State().Catalog().ConfiguredServices())
	if n.Share != nil {
		n.Share(services)
	}
	out := *cfg
	out.Services, out.Warnings = services, nil
	return &out
}

// packActiveConfig is packConfig for the configuration in force, which it returns. The caller holds reloading.
func (n *Node) packActiveConfig() *config.Config {
	now := *n.current.Load()
	now.cfg = n.packConfig(now.cfg)
	n.current.Store(&now)
	return now.cfg
}

// warnAboutRemoved logs the services that were removed from the configuration, because rota leaves their records in the DNS.
func warnAboutRemoved(log *slog.Logger, old *state.Catalog, now state.ServiceList) {
	for v, stays := range old.ConfiguredServices().Changes(now) {
		if stays != nil || old.Added().Named(v.Name).With(nil) != nil {
			continue
		}
		elsewhere := slices.DeleteFunc(slices.Clone(v.Publish), func(p string) bool { return p == rota.Embedded })
		if len(elsewhere) == 0 {
			continue
		}
		log.Warn("a service was removed from the configuration, but its records stay in the DNS: see `rota get removed-services`, or remove them there",
			"service", v.Name.Short(), "publishers", elsewhere)
	}
}

// conflictError says that a valid configuration contradicts the state.
type conflictError struct{ error }

func (e *conflictError) Unwrap() error { return e.error }

// restartError says that a valid configuration needs a restart.
type restartError struct{ error }

func (e *restartError) Unwrap() error { return e.error }

// partialError says which part of a configuration is not in force, although all other parts are.
type partialError struct{ error }

func (e *partialError) Unwrap() error { return e.error }

// missingIncludeError says that a directory with included services no longer exists. Only a reload can notice this, not a start.
type missingIncludeError struct{ error }

func (e *missingIncludeError) Unwrap() error { return e.error }

// CheckReload returns an error if a node that runs with old would refuse next until it is restarted.
func CheckReload(old, next *config.Config) error {
	if _, held, err := untilRestart(old, next); held {
		return err
	}
	return nil
}

// untilRestart returns the configuration that can be in force before a restart, and an error that names the settings that need one. If other settings
// depend on these, held is true, and only changes of access are in force.
func untilRestart(old, next *config.Config) (now *config.Config, held bool, err error) {
	shown := func(v any) string {
		if s := fmt.Sprint(v); strings.Trim(s, "{[ ]}") != "" {
			return s
		}
		return "nothing"
	}
	var changed []string
	fixed := func(key string, a, b any) {
		if !reflect.DeepEqual(a, b) {
			changed = append(changed, fmt.Sprintf("%s changed from %s to %s", key, shown(a), shown(b)))
		}
	}
	listen := func(c *config.Config) []string {
		if c.DNS == nil {
			return nil
		}
		return c.DNS.Listen
	}
	healthagents := func(c *config.Config) string {
		if c.Healthagent == nil {
			return ""
		}
		return c.Healthagent.Listen
	}
	encrypted := func(c *config.Config) (dot, doh config.Encrypted) {
		d, none := cmp.Or(c.DNS, new(config.DNS)), new(config.Encrypted)
		return *cmp.Or(d.DoT, none), *cmp.Or(d.DoH, none)
	}
	fixed("node.name", old.Node.Name, next.Node.Name)
	if old.Node.Site != old.Node.Name || next.Node.Site != next.Node.Name { // otherwise it has its default, the name
		fixed("node.site", old.Node.Site, next.Node.Site)
	}
	fixed("node.data_dir", old.Node.DataDir, next.Node.DataDir)
	a, b := old.Cluster, next.Cluster
	fixed("cluster.election", a.Election, b.Election)
	fixed("cluster.lease", a.Lease, b.Lease)
	fixed("cluster.listen", a.Listen, b.Listen)
	fixed("cluster.advertise", a.Advertise, b.Advertise)
	fixed("cluster.join", a.Join, b.Join)
	fixed("cluster.tls", []string{a.CertFile, a.KeyFile, a.CAFile}, []string{b.CertFile, b.KeyFile, b.CAFile})
	if slices.ContainsFunc(a.Nodes, func(name string) bool { return !slices.Contains(b.Nodes, name) }) || len(a.Nodes) == 0 { // open connections would stay
		fixed("cluster.nodes", a.Nodes, b.Nodes)
	}
	fixed("cluster.id", a.ID, b.ID)
	fixed("cluster.raftadmin", a.RaftAdmin, b.RaftAdmin)
	fixed("dns.listen", listen(old), listen(next))
	held = len(changed) > 0
	fixed("node.sandbox", old.Node.Sandbox, next.Node.Sandbox)
	fixed("log.level", old.Log.Level, next.Log.Level)
	fixed("log.format", old.Log.Format, next.Log.Format)
	fixed("log.file", old.Log.File, next.Log.File)
	fixed("metrics.prometheus.path", old.Metrics.Path, next.Metrics.Path)
	fixed("metrics.statsd", old.Metrics.StatsD, next.Metrics.StatsD)
	fixed("api.listen", old.API.Listen, next.API.Listen)
	fixed("vantage.agents.healthagent.listen", healthagents(old), healthagents(next))
	oldDoT, oldDoH := encrypted(old)
	dot, doh := encrypted(next)
	fixed("dns.dot", oldDoT, dot)
	fixed("dns.doh", oldDoH, doh)

	rest, mixed := "all other changes are in force", *next
	if held {
		rest, mixed = "until the restart, only changes of api and vantage.agents.healthagent are in force", *old
		mixed.API, mixed.Healthagent = next.API, next.Healthagent
	}
	if a.Election == config.Kubernetes && b.Election != a.Election { // a replica cannot make its own certificate
		mixed.API = withTLSOf(mixed.API, old.API)
	}
	mixed.Node.Sandbox, mixed.Log, mixed.Metrics = old.Node.Sandbox, old.Log, old.Metrics
	if mixed.API.Listen != old.API.Listen {
		mixed.API.Listen = old.API.Listen
		// Who may read without a token depends on the address, so only what both allow counts.
		mixed.API.AnonymousRead = old.API.AnonymousRead && next.API.AnonymousRead
		mixed.API.AnonymousLocal = (old.API.AnonymousRead || old.API.AnonymousLocal) && (next.API.AnonymousRead || next.API.AnonymousLocal) && !mixed.API.AnonymousRead
	}
	if old.DNS != nil && mixed.DNS != nil {
		mixed.DNS = new(*mixed.DNS)
		mixed.DNS.DoT, mixed.DNS.DoH = old.DNS.DoT, old.DNS.DoH
	}
	if healthagents(old) != healthagents(next) {
		mixed.Healthagent = old.Healthagent
	}
	var errs []error
	for _, text := range changed {
		errs = append(errs, fmt.Errorf("%s: restart rota to apply this, or undo the change; %s", text, rest))
	}
	return &mixed, held, errors.Join(errs...)
}

// applyAccessRules puts in force who may use the API and who may report as a healthagent, and the certificates of both listeners. It returns the
// configuration that is in force then. If a certificate cannot be used, the error is a partialError, and the old certificate stays in use and in next.
func (n *Node) applyAccessRules(old *activeConfig, next *config.Config) (*activeConfig, error) {
	mixed, changed, unusable := *old.cfg, false, error(nil)
	n.certificateDue.Store(false)
	if !reflect.DeepEqual(mixed.API, next.API) {
		admit := func(c config.API) error {
			a, err := n.admissionOf(c)
			if err != nil {
				return err
			}
			return n.api.Admit(a)
		}
		if next.API.AutoTLS && !mixed.API.AutoTLS {
			if err := admit(withTLSOf(next.API, mixed.API)); err != nil { // a revoked token must be refused even while no node can sign
				return old, err
			}
			within, cancel := context.WithTimeout(context.Background(), apiCertificateTimeout)
			_ = n.apiCertificate.RenewIfDue(within) // without a certificate, admit returns the reason below
			cancel()
		}
		err := admit(next.API)
		switch {
		case errors.Is(err, auth.ErrNoCertificate):
			unusable = err
			n.certificateDue.Store(next.API.AutoTLS)
			next.API = withTLSOf(next.API, mixed.API)
		case err != nil:
			return old, err
		}
		mixed.API, changed = next.API, true
	}
	if own := n.own.Load(); own != nil && own.healthd != nil && !reflect.DeepEqual(mixed.Healthagent, next.Healthagent) {
		if err := own.healthd.UseCertificates(healthagentFiles(next.Healthagent)); err != nil {
			unusable = errors.Join(unusable, err)
			next.Healthagent = mixed.Healthagent
		}
		mixed.Healthagent, changed = next.Healthagent, true
	}
	if unusable != nil {
		unusable = &partialError{fmt.Errorf("%w; the old certificate stays in use", unusable)}
	}
	if !changed {
		return old, unusable
	}
	now := *old
	now.cfg = &mixed
	n.current.Store(&now)
	return &now, unusable
}

// withTLSOf returns a configuration of the API with the certificate of another.
func withTLSOf(c, other config.API) config.API {
	c.CertFile, c.KeyFile, c.AutoTLS, c.ACME = other.CertFile, other.KeyFile, other.AutoTLS, other.ACME
	return c
}

// logProblems logs why a configuration cannot be used: a record for each problem with its place, or one record for an error of
// another kind. Lines of the configuration are not logged.
func logProblems(log *slog.Logger, message string, err error, args ...any) {
	wrong, ok := errors.AsType[*syntax.Errors](err)
	if !ok {
		log.Error(message, append(args[:len(args):len(args)], "err", err)...)
		return
	}
	for _, p := range wrong.Problems {
		about := append(args[:len(args):len(args)], "file", p.File)
		if p.Line > 0 {
			about = append(about, "line", p.Line, "column", p.Column)
		}
		about = append(about, "message", p.Message)
		if p.Hint != "" {
			about = append(about, "hint", p.Hint)
		}
		log.Error(message, about...)
	}
	if wrong.More > 0 {
		log.Error(message, append(args[:len(args):len(args)], "more", wrong.More)...)
	}
}
