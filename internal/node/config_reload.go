package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/config/source"
	"github.com/rota-dns/rota/internal/node/apiservices"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/configfile"
	"github.com/rota-dns/rota/internal/node/dnswatch"
	"github.com/rota-dns/rota/internal/node/foundservices"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/zonekeys"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
)

// activeConfig is the configuration in use, with what the node has made from it.
type activeConfig struct {
	cfg        *config.Config
	file       configfile.Current // where cfg and the newest file stand
	publishers []*publish.Publisher
	kubernetes *build.Kubernetes // nil: none
	receivers  []notify.Receiver // who is told what is wrong
	since      time.Time         // when the node began to use cfg
	replaced   chan struct{}     // closed when the tasks of this configuration have to end
}

// forSources returns what package foundservices needs of the configuration.
func (c *activeConfig) forSources() foundservices.Current {
	return foundservices.Current{Config: c.cfg, File: c.file, Kubernetes: c.kubernetes, Publishers: c.publishers}
}

// forDNSWatch returns what package dnswatch needs of the configuration.
func (c *activeConfig) forDNSWatch() dnswatch.Current {
	return dnswatch.Current{Config: c.cfg, Publishers: c.publishers, Replaced: c.replaced}
}

// currentConfig has the configuration in use. Any goroutine may read it. While the node runs, only the goroutine of
// configfile.Keeper replaces it.
type currentConfig struct{ atomic.Pointer[activeConfig] }

func (c *currentConfig) config() *config.Config { return c.Load().cfg }

// replace puts another configuration in force, and ends the tasks of the last one.
func (c *currentConfig) replace(next activeConfig) {
	next.replaced = make(chan struct{})
	if old := c.Swap(&next); old != nil {
		close(old.replaced)
	}
}

// troubles says why the newest file is not in force.
func (c *currentConfig) troubles() []rota.Trouble { return c.Load().file.Troubles() }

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
				return configfile.ErrReplaced
			}
		})
		start(gctx, g, now)
		err := g.Wait()
		if ctx.Err() != nil {
			return nil
		}
		if !errors.Is(err, configfile.ErrReplaced) {
			return err
		}
	}
}

// whileInForceAs returns whileInForce for a part in another package, which gets its own view of the configuration.
func whileInForceAs[View any](
	c *currentConfig, view func(*activeConfig) View,
) func(context.Context, func(context.Context, *errgroup.Group, View)) error {
	return func(ctx context.Context, start func(context.Context, *errgroup.Group, View)) error {
		return c.whileInForce(ctx, func(ctx context.Context, g *errgroup.Group, now *activeConfig) {
			start(ctx, g, view(now))
		})
	}
}

// use makes the publishers and receivers of a configuration, and gives it to all parts.
func (n *Node) use(file configfile.Current, b *build.Built) {
	next := activeConfig{
		cfg:       b.Config,
		file:      file,
		receivers: build.ReceiversOf(b.Config, n.environment.Sender),
		since:     time.Now(),
	}
	if own := n.own.Load(); own != nil {
		next = own.withPublishers(next, b)
	}
	n.current.replace(next)
}

// openFile makes the keeper of the file with which the node has started.
func (n *Node) openFile(cfg *config.Config, keys *zonekeys.Store) {
	n.zones = configfile.Zones{Clustered: cfg.Cluster.Election == config.Raft, WithKeys: keys.Zones}
	o := configfile.Options{Node: fileUser{n}, Config: cfg, Now: n.mode.Now, Log: n.log}
	if n.zones.Clustered {
		n.zones.NodeID = n.mode.Status().NodeID
		o.MarksIn = n.damaged
		o.Stored = n.mode.State()
	}
	o.Zones = n.zones
	n.file = configfile.New(o)
}

// reload reads the configuration file again. The error says why the file is not in force, or which part of it needs a
// restart.
func (n *Node) reload(ctx context.Context, why string) error { return n.file.Reload(ctx, why) }

// reloadOnRequest is the reload of the API. Unlike other reloads, it fails if the file is older than what is in force.
func (n *Node) reloadOnRequest(ctx context.Context, force bool) error {
	own, err := n.mode.needOwnLog()
	if err != nil { // the services of a standby's file are not in force
		return err
	}
	files := func() string { return n.current.config().Sources.Fingerprint() }
	before := files()
	mayHaveMissedEdits := false
	if force {
		mayHaveMissedEdits = !own.tryToCatchUp(ctx) && own.hasOtherNodes() // an outdated state might have the file already
		err = n.file.Force(ctx, "forced over the API")
	} else {
		err = n.reload(ctx, "requested over the API")
	}
	if err != nil {
		return membership.APIError(err)
	}
	if mayHaveMissedEdits && !own.tryToCatchUp(ctx) {
		return fmt.Errorf("%w: this node cannot tell whether its file is in force; repeat the command when it reaches a leader", api.ErrNoLeader)
	}
	return own.checkFileIsInForce(ctx, force || files() != before)
}

// askLeaderTimeout limits how long a reload asks a leader that may be lost.
const askLeaderTimeout = 3 * time.Second

// tryToCatchUp fetches the newest events, and reports whether it has got them. Without a leader, the node goes on with
// the state that it has.
func (own *ownLog) tryToCatchUp(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, askLeaderTimeout)
	defer cancel()
	return own.requests.AwaitConfirmed(ctx) == nil
}

// hasOtherNodes reports whether the configuration in force can come from the file of another node.
func (own *ownLog) hasOtherNodes() bool { return own.node.zones.Clustered && !own.members.IsAlone() }

// checkFileIsInForce returns an error if the file in use, or one of its discover blocks, is older than what is in force.
func (own *ownLog) checkFileIsInForce(ctx context.Context, wasEdited bool) error {
	n := own.node
	if !own.hasOtherNodes() {
		return nil
	}
	if !own.tryToCatchUp(ctx) && wasEdited { // the leader has stored the edit, but this node may lack that event
		return nil
	}
	mismatch := configfile.MismatchOf(own.raft.State(), n.current.config(), n.zones)
	if parts := mismatch.Parts(); len(parts) > 0 {
		return configfile.OlderError(parts, configfile.LastEdit(own.raft.Records(0, 0)))
	}
	return own.discovery.CheckBlocks()
}

// watchConfig asks for a reading on SIGHUP, and when the content of the configuration changes.
func (n *Node) watchConfig(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	if n.Load != nil {
		sources := func() (source.Files, bool) { return n.current.Load().file.Sources() }
		g.Go(func() error {
			return source.Watch(ctx, ReloadEvery, source.Disk{}, sources, func() { n.file.Ask(ctx, "the file changed") })
		})
	}
	g.Go(func() error {
		for {
			select {
			case <-ctx.Done():
				return nil
			case <-n.Hangups:
				n.reopenLog()
				n.file.Ask(ctx, "SIGHUP")
			}
		}
	})
	return g.Wait()
}

func (n *Node) reopenLog() {
	if n.ReopenLog == nil {
		return
	}
	if err := n.ReopenLog(); err != nil {
		n.log.Error("the log file cannot be reopened; the old one stays in use", "err", err)
	}
}

// fileDifferences says how the file of this node differs from the configuration in force in its cluster.
func (n *Node) fileDifferences() []rota.Trouble {
	return n.current.Load().file.Differences(n.State(), n.zones)
}

// fileUser is a node as configfile.Keeper sees it. configfile.Node describes the methods.
type fileUser struct{ *Node }

var errNoFile = errors.New("this configuration has no file to read again")

func (n fileUser) Read() configfile.Reading {
	n.prober.ReloadRoots() // also if the file is unchanged or invalid
	if n.Load == nil {
		return configfile.Reading{Err: errNoFile}
	}
	next, err := n.Load()
	if err != nil {
		return configfile.Reading{Config: next, Err: err}
	}
	built, err := build.After(n.State(), next, n.environment.Backend)
	return configfile.Reading{Config: next, Built: built, Err: err, LacksRight: build.NeedsRestart(n.Limits, next)}
}

func (n fileUser) Facts(cfg *config.Config) configfile.Facts {
	own := n.own.Load()
	if own == nil {
		return configfile.Facts{State: n.State(), Standby: true}
	}
	st := own.raft.State()
	return configfile.Facts{
		State:     st,
		Alone:     own.members.IsAlone(),
		Vantages:  own.vantages.of(st, cfg),
		NextOrder: n.localSync.nextOrder,
	}
}

func (n fileUser) Changes() (state, leader <-chan struct{}) {
	return n.mode.Changed(), n.mode.LeaderChanged()
}

func (n fileUser) Append(ctx context.Context, e state.Event) error {
	own := n.own.Load()
	if own == nil {
		return cluster.ErrNotLeader
	}
	ctx, end := own.storage.whileHeld(ctx)
	defer end()
	_, err := own.raft.Append(ctx, e)
	return err
}

// CatchUp waits for a leader, as Append does.
func (n fileUser) CatchUp(ctx context.Context) error {
	own := n.own.Load()
	if own == nil {
		return cluster.ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(ctx, orderTimeout)
	defer cancel()
	for {
		elected := n.mode.LeaderChanged()
		err := own.requests.AwaitConfirmed(ctx)
		if err == nil || clock.Pause(ctx, time.Second, elected) != nil {
			return err
		}
	}
}

func (n fileUser) Contradiction(st *state.State, inUse, next *config.Config, applies bool) error {
	err := errors.Join(checkAgentNames(st, next), n.mode.checkEdit(next))
	if err != nil || !applies {
		return err
	}
	return apiservices.CheckAdded(st, inUse, next)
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

func (n fileUser) Stage(inUse, next *config.Config) {
	n.keys.Configure(next.DNS) // before the event that names them
	if n.dns == nil {
		return
	}
	// A name server that answers from its file needs the records of both configurations, so that a name that moves
	// between static records and services always exists.
	zones := nameserverZones(next.DNS)
	if len(n.State().Revision().Zones().Of(n.zones.NodeID)) == 0 {
		zones = mergeZones(nameserverZones(inUse.DNS), zones)
	}
	n.dns.SetZones(zones)
	n.geoIP.Use(cmp.Or(next.DNS.GeoIP, inUse.DNS.GeoIP)) // the sites of both configurations may need it
}

func (n fileUser) Unstage(inUse *config.Config) {
	if n.dns != nil {
		reconfigureNameServer(n.dns, n.geoIP, inUse.DNS)
	}
}

func (n fileUser) Share(services state.ServiceList) {
	if n.Process.Share != nil {
		n.Process.Share(services)
	}
}

func (n fileUser) Show(file configfile.Current, built *build.Built) {
	was := n.current.Load()
	now := *was
	now.cfg = file.Config
	now.file = file
	switch {
	case built != nil:
		n.keys.Configure(file.Config.DNS)
		if n.dns != nil {
			reconfigureNameServer(n.dns, n.geoIP, file.Config.DNS)
		}
		build.WarnOfLimitedPrograms(n.Limits, file.Config, n.log)
		n.use(file, built)
	case file.Outdated != was.file.Outdated, file.Forces != was.file.Forces: // its discover blocks must be noted again
		n.current.replace(now)
	default:
		n.current.Store(&now)
	}
	if file.Standing != was.file.Standing {
		n.decisionsChanged.Fire()
	}
}

// Admit also replaces the certificates of both listeners. If a certificate cannot be used, the old one stays in use.
func (n fileUser) Admit(inUse, next *config.Config) (configfile.Access, error) {
	setUpdateAccess(n.dns, next.DNS)
	access := configfile.Access{API: next.API, Healthagent: next.Healthagent}
	var unusable error
	if !reflect.DeepEqual(inUse.API, next.API) {
		unusable = n.admitToAPI(inUse.API, next.API)
		if unusable != nil && !errors.Is(unusable, auth.ErrNoCertificate) {
			return configfile.Access{}, unusable
		}
		if unusable != nil {
			access.API = configfile.WithTLSOf(next.API, inUse.API)
			access.AwaitsCertificate = next.API.AutoTLS
		}
	}
	own := n.own.Load()
	hasHealthagents := own != nil && own.healthd != nil
	if hasHealthagents && !reflect.DeepEqual(inUse.Healthagent, next.Healthagent) {
		if err := own.healthd.UseCertificates(healthagentFiles(next.Healthagent)); err != nil {
			unusable = errors.Join(unusable, err)
			access.Healthagent = inUse.Healthagent
		}
	}
	if unusable != nil {
		access.Unusable = fmt.Errorf("%w; the old certificate stays in use", unusable)
	}
	return access, nil
}

// admitToAPI puts in force who may use the API, and its certificate.
func (n *Node) admitToAPI(inUse, next config.API) error {
	admit := func(c config.API) error {
		a, err := n.admissionOf(c)
		if err != nil {
			return err
		}
		return n.api.Admit(a)
	}
	if next.AutoTLS && !inUse.AutoTLS {
		// A revoked token must be refused even while no node can sign.
		if err := admit(configfile.WithTLSOf(next, inUse)); err != nil {
			return err
		}
		within, cancel := context.WithTimeout(context.Background(), apiCertificateTimeout)
		defer cancel()
		_ = n.apiCertificate.RenewIfDue(within) // without a certificate, admit returns the reason
	}
	return admit(next)
}
