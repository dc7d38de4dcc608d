package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/agent"
	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/discover"
	"github.com/rota-dns/rota/internal/geo"
	"github.com/rota-dns/rota/internal/history"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/selfcheck"
	"github.com/rota-dns/rota/internal/node/zonekeys"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/page"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/raftadmin"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/clients"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/util/sandbox"
	"github.com/rota-dns/rota/internal/util/statsd"
	"github.com/rota-dns/rota/internal/witness"
)

// ReloadEvery is how often the files of the configuration are checked for changes.
const ReloadEvery = 5 * time.Second

// Node is a running node: all its parts, and what connects them.
type Node struct {
	// Set by New, never changed later.
	log          *slog.Logger
	name         string // of the node
	dir          string // its data directory
	environment  environment
	net          *membership.Network // nil: the node runs alone
	healthd      *agent.Healthd      // nil: no healthagents
	relay        *agent.Relay        // with healthd
	healthdError error               // why healthd could not be opened; nil: it could, or is not configured
	admin        *raftadmin.Admin    // nil: off
	quit         func()              // stops the process as a signal does
	clock        *clock.Clock        // gives the time for decisions
	selfCheck    *selfcheck.Check    // says why this vantage abstains
	raft         *cluster.Node
	prober       *probe.Prober
	dns          *nameserver.Server // nil: answers no queries
	geoIP        *geo.File          // with dns
	dnsWatch     *dnsWatch
	api          *api.Server
	Pages        *page.Site // web pages of the API's server
	history      *historyKeeper
	notifier     *notifications
	members      *membership.Members
	freeze       *freezer
	local        *localDecider
	localFile    *localFile
	localSync    *localSync
	updates      *updates
	answerer     *answerer
	file         *configFile
	requests     *requests
	discovery    *discovery
	vantages     *vantageList
	reporting    *reporting
	publishing   *publishing
	keys         *zonekeys.Keeper
	handover     *handover

	apiCertificate *membership.APICertificate // for `api: {tls: auto}`
	certificateDue atomic.Bool                // the newest configuration waits for its first certificate
	acme           *acmeCertificate

	collector *api.Collector
	Process

	current          currentConfig
	decisionsChanged lifecycle.Signal               // fired when the state, the leader or the confirmed verdicts may have changed
	leaderTrouble    atomic.Pointer[[]rota.Trouble] // see watchLeaderTrouble
	leadingTerm      atomic.Uint64                  // the term in which this node leads; 0: it does not

	reloading clock.Mutex // held while a configuration is ordered, by a reload or at the beginning of a term
}

// Process connects a node with the process that runs it.
type Process struct {
	Load    func() (*config.Config, error) // reads the configuration again; nil: it cannot change
	Share   func(state.ServiceList)        // makes Load use the memory of a list for the same services; nil: it keeps none
	Hangups <-chan os.Signal               // SIGHUP; nil: none comes

	LoadDraft func() (*config.Config, []string, error) // config.Reader.LoadDraft; nil as for Load

	ReopenLog  func() error  // opens the log file again after a rotation; nil: nothing to open
	LogTrouble func() string // why the log file is not written; empty: it is. nil: there is none

	ShutdownDelay time.Duration // how long a replica answers queries after it has closed its API

	Limits *sandbox.Limits // what the process can no longer do; nil: it has all rights of its user
}

// New opens the data directory and binds the sockets, so that everything that can fail does so before anything runs.
func New(cfg *config.Config, log *slog.Logger) (*Node, error) {
	return NewAfter(nil, cfg, log)
}

// NewAfter is New for a node that takes over from the last process, and can be replaced by the next. r may be nil.
func NewAfter(r *Restart, cfg *config.Config, log *slog.Logger) (*Node, error) {
	around := realEnvironment
	around.restart = r
	return newNodeIn(around, cfg, log)
}

func newNodeIn(around environment, cfg *config.Config, log *slog.Logger) (*Node, error) {
	built, err := build.After(new(state.State), cfg, around.backend)
	if err != nil {
		return nil, err
	}
	logWarnings(log, cfg)
	if around.access == nil {
		around.access = new(kubernetesAccess)
	}
	n := &Node{
		log: log, name: cfg.Node.Name, dir: cfg.Node.DataDir,
		clock: clock.New(), environment: around,
	}
	n.prober = build.NewProber(probe.Options{Vantage: n.name, Network: around.network, Log: log.With("component", "probe"), SeenFile: filepath.Join(n.dir, probe.SeenFile)}, n.current.config)
	n.selfCheck = &selfcheck.Check{
		Clocks: n.clock.FollowWallClock, Log: log.With("component", "vantage"), Targets: func() []rota.Target { return n.raft.State().Targets() },
		Prober: n.prober,
	}
	o := cluster.Options{Dir: n.dir, Node: n.name, Log: log.With("component", "cluster"), Clock: n.clock.Now, Services: cfg.Services, Disk: around.disk}
	if cfg.Cluster.Election == config.Raft {
		if n.net, err = membership.NewNetwork(cfg, around.network, log); err != nil {
			return nil, err
		}
		o.Network = around.nodes(n.net)
		o.Network.CheckFitness = func(ctx context.Context, m cluster.Member) error { return n.handover.checkBetterLeader(ctx, m) }
	}
	if n.raft, err = cluster.Open(o); err != nil {
		return nil, errors.Join(err, n.closeSockets())
	}
	n.members = membership.New(membership.Options{Node: n, Name: n.name, Dir: n.dir, Raft: n.raft, Network: n.net, Changed: &n.decisionsChanged, Log: log})
	n.local = &localDecider{log: log, raft: n.raft, leaderStuck: n.members.LeaderStuck, report: &rota.Report{Vantage: n.name}}
	n.localFile = &localFile{log: log, decider: n.local, turn: make(chan struct{}, 1)}
	if cfg.DNS != nil && around.lease == nil {
		n.localFile.path = filepath.Join(n.dir, localFileName)
		n.localFile.resume()
	}
	n.freeze = &freezer{log: log, dir: n.dir, source: n.raft, state: n.local.State, changed: func() {
		if n.dns != nil {
			n.dns.Refresh()
		}
		n.decisionsChanged.Fire() // wakes the publishers
	}}
	n.freeze.readFile()
	if err := errors.Join(removeTemporaryFiles(n.dir), n.open(built)); err != nil {
		return nil, errors.Join(err, n.raft.Close(), n.closeSockets())
	}
	return n, nil
}

// removeTemporaryFiles removes files of a restore, a freeze or a history that was interrupted. They may be large.
func removeTemporaryFiles(dir string) error {
	patterns := []string{restoreFiles, FreezeFile + "-*.tmp", "." + probe.SeenFile + "*"}
	for _, name := range []string{historyFile, toldFile, localFileName, answersFile, locationsFile, zonekeys.KeysFile, zonekeys.RetiredFile} {
		patterns = append(patterns, files.TemporaryPattern(name))
	}
	all, err := os.ReadDir(dir)
	for _, f := range all {
		for _, pattern := range patterns {
			if left, _ := filepath.Match(pattern, f.Name()); !left {
				continue
			}
			if e := os.Remove(filepath.Join(dir, f.Name())); !files.IsReadOnly(e) {
				err = errors.Join(err, e)
			}
		}
	}
	return err
}

// closeSockets closes the sockets of a node that never ran.
func (n *Node) closeSockets() error {
	var err error
	if n.dns != nil && n.environment.lease == nil {
		err = n.dns.Run(lifecycle.Ended)
	}
	if n.net != nil {
		err = errors.Join(err, n.net.Close())
	}
	if n.healthd != nil {
		err = errors.Join(err, n.healthd.Run(lifecycle.Ended))
	}
	if n.admin != nil {
		err = errors.Join(err, n.admin.Run(lifecycle.Ended))
	}
	return err
}

// open binds the sockets that a configuration asks for, and makes the parts that use them.
func (n *Node) open(built *build.Built) (err error) {
	cfg := built.Config
	if n.environment.keys == nil {
		if n.environment.keys, err = zonekeys.OpenForNode(n.dir, n.log); err != nil {
			return err
		}
	}
	n.environment.keys.Configure(cfg.DNS)
	if u := n.environment.lease; u != nil {
		n.dns, n.geoIP = u.dns, u.geoIP
	} else if cfg.DNS != nil {
		r := n.environment.restart
		if r != nil && !lifecycle.CaughtUp(n.raft) { // this node has just joined a cluster: its last answers are those of another one
			r.interim.Stop()
		}
		if n.dns, err = openNameServer(cfg.DNS, zonesID(n.raft, n.net != nil), n.freeze.answeredState, n.environment.keys, r, n.environment.network, n.log); err != nil {
			return err
		}
		n.geoIP = openGeoIP(cfg, n.log, func(l *clients.Locations) {
			n.dns.SetLocations(l)
			n.decisionsChanged.Fire() // so that the answers are stored again
		})
	}
	n.makeParts()
	n.putInForce(built)
	n.apiCertificate = membership.NewAPICertificate(n.members, n.current.config)
	n.acme = newACMECertificate(n)
	if n.net != nil {
		if err := n.serve(); err != nil {
			return err
		}
	}
	if err := errors.Join(n.openHealthd(cfg), n.openRaftadmin(cfg.Cluster.RaftAdmin)); err != nil {
		return err
	}
	n.collector = api.NewCollector(api.CollectorOptions{
		Source: n.local, Records: n.raft.Records, Reports: n.reporting.knownReports, Cluster: n.clusterStatus, VantageStats: n.reporting.vantageStats,
		Publishers: n.publishing.status, Proof: n.dnsWatch.proof, LastSeen: n.dnsWatch.LastSeen, Frozen: n.freeze.current, Answered: n.freeze.answeredState,
		Node: n.name, Version: build.Version(), Now: n.raft.Now,
	})
	if cfg.API.AutoTLS {
		_ = n.apiCertificate.RenewIfDue(lifecycle.Ended) // do not ask other nodes before this one runs
	}
	options, err := n.apiOptions(cfg)
	if err != nil {
		return err
	}
	if n.api, err = api.New(options); err != nil {
		return err
	}
	n.Pages = page.Add(page.Options{API: n.api, History: options.History, Node: n.name, Version: build.Version(), Now: n.raft.Now})
	return n.api.Listen(context.Background())
}

// makeParts gives each part what it needs.
func (n *Node) makeParts() {
	log, raft, current, changed, clustered := n.log, n.raft, &n.current, &n.decisionsChanged, n.net != nil
	n.file = &configFile{log: log, dir: n.dir, raft: raft, current: current, keys: n.environment.keys, clustered: clustered, alone: n.members.IsAlone}
	n.discovery = &discovery{
		log: log, name: n.name, dir: n.dir, raft: raft, current: current, clustered: clustered, leads: n.Leads, decisionsChanged: changed, configMark: n.file.configMark,
		isFirstStart: raft.State().Index() == 0 || n.environment.lease != nil && n.environment.lease.incomplete,
	}
	n.discovery.hostNames = &discover.Names{
		State: raft.State, Changed: raft.Changed, Lookup: n.environment.lookup, Apply: n.discovery.orderAddresses, Log: log.With("component", "discover"),
		Abstains: func() bool { return n.selfCheck.Abstention().Cause != "" },
	}

	n.vantages = &vantageList{name: n.name, raft: raft, members: n.members, current: current, decisionsChanged: changed}
	n.reporting = &reporting{
		log: log, name: n.name, raft: raft, net: n.net, members: n.members, current: current, clock: n.clock, network: n.environment.network, prober: n.prober, selfCheck: n.selfCheck,
		leadingTerm: &n.leadingTerm, decisionsChanged: changed, sites: &n.vantages.sites, inbox: cluster.NewInbox(raft, nil), selfReports: cluster.NewSelfReports(raft),
	}

	n.answerer = &answerer{log: log, dir: n.dir, raft: raft, dns: n.dns, current: current, file: n.file, decisionsChanged: changed, local: n.local, unread: n.discovery.unread}
	n.localSync = &localSync{log: log, raft: raft, decider: n.local, leads: n.Leads, order: n.order}
	n.localSync.ask = func(ctx context.Context, leader cluster.Member, targets []rota.TargetID) (c confirmation, err error) {
		err = n.net.Call(ctx, leader.ID, http.MethodPost, membership.ConfirmPath, targets, &c)
		return c, err
	}
	n.publishing = &publishing{
		log: log, raft: raft, current: current, members: n.members, clustered: clustered, lease: n.environment.lease, freeze: n.freeze, clock: n.clock,
		selfCheck: n.selfCheck, leads: n.Leads, decisionsChanged: changed, previousNames: previousNodeNames(raft),
	}
	n.keys = &zonekeys.Keeper{Store: n.environment.keys, Source: raft, Peers: n.keyPeers, Answers: refreshed(n.dns, n.freeze.answeredState)}
	n.requests = &requests{raft: raft, net: n.net, lease: n.environment.lease, current: current, freeze: n.freeze, order: n.order, turn: make(chan struct{}, 1)}
	n.updates = &updates{raft: raft, net: n.net, lease: n.environment.lease, dns: n.dns, freeze: n.freeze, order: n.order}
	if n.dns != nil && n.environment.lease == nil { // otherwise the name server is the replica's
		n.dns.Updates.Use(n.updates)
	}
	n.handover = &handover{raft: raft, net: n.net, current: current}
	n.dnsWatch = &dnsWatch{
		Witness: witness.New(witness.Options{Exchange: n.environment.exchange, Log: log.With("component", "witness")}),
		log:     log, raft: raft, local: n.local, dns: n.dns, current: current, leads: n.Leads,
	}

	n.history = &historyKeeper{Store: history.New(raft.Now), log: log, name: n.name, dir: n.dir, raft: raft, local: n.local, leads: n.Leads, decisionsChanged: changed, reports: n.reporting.knownReports}
	n.notifier = &notifications{
		log: log, name: n.name, dir: n.dir, raft: raft, local: n.local, current: current, leadingTerm: &n.leadingTerm, findings: func() []status.Finding { return n.api.Reader.View().Findings() },
	}
	n.notifier.Notifier = notify.New(n.notifier.view, log.With("component", "notify"))
}

// serve begins to answer the requests of other nodes and of agents.
func (n *Node) serve() error {
	agents, err := agent.NewServer(agent.ServerOptions{
		Identify: n.reporting.agentName, Targets: n.reporting.agentTargets,
		Changed: n.reporting.agentsChanged.Wait, Leader: n.reporting.leadershipID, Nodes: n.net.Addresses, Report: n.reporting.takeReport, ReportFormat: n.reporting.reportFormat,
		TrustVersion: n.members.CA.TrustHash, OnTrustVersion: n.net.NoteAgent, Log: n.log.With("component", "agent"),
	})
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.Handle(agent.TargetsPath, agents)
	mux.Handle(agent.ReportPath, n.reporting.serveReports(agents))
	mux.HandleFunc("POST "+membership.RegisterPath, n.serveRegister)
	mux.HandleFunc("POST "+membership.SelfReportPath, n.members.MembersOnly(membership.NodeHandler(membership.MaxRequest, n.reporting.takeSelfReport)))
	mux.HandleFunc("POST "+membership.AnswersPath, n.members.MembersOnly(membership.NodeHandler(membership.MaxRequest, n.updates.serveAnswers)))
	mux.HandleFunc("POST "+membership.IndexPath, n.members.MembersOnly(membership.NodeHandler(membership.MaxRequest, n.requests.serveIndex)))
	mux.HandleFunc("POST "+membership.ConfirmPath, n.members.MembersOnly(membership.NodeHandler(maxConfirmRequest, n.localSync.serveConfirm)))
	mux.HandleFunc("GET "+membership.DNSReachPath, n.members.MembersOnly(membership.NodeHandler(membership.MaxRequest, n.handover.tryDNS)))
	mux.HandleFunc("POST "+parentPath, n.members.MembersOnly(membership.NodeHandler(zonekeys.MaxRequest, n.serveParent)))
	mux.HandleFunc("POST "+zonekeys.Path, serveKeys(n.members, n.keys))
	n.members.Serve(mux, n.apiCertificate)
	return nil
}

// openRaftadmin opens the listener for the raftadmin command if it is configured.
func (n *Node) openRaftadmin(listen string) (err error) {
	if listen == "" {
		return nil
	}
	n.admin, err = raftadmin.New(raftadmin.Options{Listen: listen, Node: n.members.Raftadmin(func() { n.quit() }), Log: n.log.With("component", "raftadmin")})
	if err != nil {
		return err
	}
	return n.admin.Listen(context.Background())
}

func logWarnings(log *slog.Logger, cfg *config.Config) {
	if !log.Enabled(context.Background(), slog.LevelWarn) { // there may be thousands
		return
	}
	for _, w := range cfg.Warnings {
		log.Warn("configuration", "where", fmt.Sprintf("%s:%d:%d", w.File, w.Line, w.Column), "warning", w.Message)
	}
}

// Run runs the node until ctx ends. The parts stop in reverse order: first the publishers, then the probes, and last
// the name server.
func (n *Node) Run(ctx context.Context) error {
	var parts lifecycle.Parts
	if u := n.environment.lease; u != nil {
		parts.Add("stored state", func(ctx context.Context) error { return u.keepStored(ctx, n.raft, n.discovery.wasRead) })
	} else if n.dns != nil {
		parts.Add("name server", n.answerer.run)
		parts.Add("geoip", watchGeoIP(n.geoIP))
	}
	if n.dns != nil {
		parts.Add("answers", n.answerer.refreshAnswers)
	}
	if n.environment.lease == nil {
		parts = append(parts, n.members.Parts()...) // closing raft with a large state takes seconds, and the name server answers until then
	}
	parts.Add("history", n.history.run) // writing its file may take seconds, so most other parts stop before
	parts.Add("ended processes", n.environment.reap)
	parts.Add("zone keys", n.keepKeys)
	parts.Add("freeze", n.freeze.watchFile)
	parts.Add("api", n.api.Run)
	if u := n.environment.lease; u != nil {
		parts.Add("requests of standbys", func(ctx context.Context) error { return u.serveStandbys(ctx, n.standbyHandler()) })
	}
	parts.Add("api certificate", n.keepAPICertificate)
	parts.Add("acme", n.acme.run)
	parts.Add("metrics", n.collector.Run)
	parts.Add("log of answers", n.logAnswers)
	parts.Add("trouble of the leader", n.watchLeaderTrouble)
	parts.Add("prober", n.prober.Run)
	parts.Add("vantage", n.reporting.followState)
	parts.Add("self-check", n.reporting.runSelfCheck)
	parts.Add("reports", n.reporting.sendReports)
	if n.dns != nil {
		parts.Add("file of local decisions", n.localFile.run)
		parts.Add("local decisions", func(ctx context.Context) error {
			return n.local.run(ctx, n.reporting.ownReport, n.reporting.reportChanged.Wait)
		})
		parts.Add("end of local decisions", n.localSync.run)
	}
	parts.Add("witness", n.dnsWatch.Run)
	parts.Add("dns watch", n.dnsWatch.expect)
	if n.net != nil {
		parts.Add("configuration", n.applyEditedFile)
		parts.Add("written keys", n.markWrittenKeys)
		parts.Add("edits of sources", n.discovery.watchSourceEdits)
	} else {
		parts.Add("zones", n.keepZonesAfterDowngrade)
	}
	if n.healthd != nil {
		parts.Add("healthagents", n.healthagents)
	}
	parts.Add("leader", n.lead)
	parts.Add("reload", func(ctx context.Context) error { return n.watchConfig(ctx, n.log, &n.current, n.reload) })
	parts.Add("systemd", n.notifyWhenReady)
	parts.Add("notify", n.notifier.Run)
	if n.environment.lease == nil { // otherwise the replica runs them
		parts = append(parts, readinessParts(n.log, n.ready, n.environment.access, n.State, n.current.config)...)
	}
	if n.admin != nil {
		parts.Add("raftadmin", n.admin.Run)
	}
	if to := n.current.config().Metrics.StatsD; to.Address != "" {
		parts.Add("statsd", func(ctx context.Context) error {
			return statsd.Run(ctx, statsd.Options{
				Address: to.Address, Dialect: statsd.Dialect(to.Dialect), Compat: to.Compat, Prefix: to.Prefix, Metrics: n.registry(), Log: n.log.With("component", "statsd"),
			})
		})
	}
	ctx, n.quit = context.WithCancel(ctx)
	defer n.quit()
	cfg := n.current.config()
	if r := n.environment.restart; r != nil {
		parts.Add("replacement", r.offer(cfg, n.log, n.quit))
	}
	n.log.Info("rota starts", "version", build.Version(), "node", cfg.Node.Name, "data_dir", cfg.Node.DataDir,
		"services", cfg.Services.Len(), "state_index", n.raft.State().Index())
	err := lifecycle.Run(ctx, n.log, parts)
	err = errors.Join(err, n.raft.Close())
	n.log.Info("rota stopped; the DNS stays as it is")
	return err
}

// State returns the newest state that this node has.
func (n *Node) State() *state.State { return n.raft.State() }

// Leads reports whether this node leads.
func (n *Node) Leads() bool { return n.leadingTerm.Load() != 0 }

// NameServer returns the node's name server, or nil.
func (n *Node) NameServer() *nameserver.Server { return n.dns }

// Settled reports whether a service's answer comes from verdicts, not from the time before the first ones.
func (n *Node) Settled(name rota.Name) bool {
	sel := n.raft.State().Selection(name)
	return sel != nil && !sel.WarmingUp()
}

// Socket is the path of the API's unix socket.
func (n *Node) Socket() string {
	return filepath.Join(n.current.config().Node.DataDir, api.SocketName)
}
