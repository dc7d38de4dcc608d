// Package node runs a node or an agent of rota. It builds everything that a configuration asks for, connects the other
// packages, which do not know each other, and reports the status. The commands are in cmd/rota.
package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/agent"
	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/discover"
	"github.com/rota-dns/rota/internal/history"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/page"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/raftadmin"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/util/process"
	"github.com/rota-dns/rota/internal/util/sandbox"
	"github.com/rota-dns/rota/internal/util/statsd"
	"github.com/rota-dns/rota/internal/witness"
)

// ReloadEvery is how often the files of the configuration are checked for changes.
const ReloadEvery = 5 * time.Second

// Node is a running node: all its parts, and what connects them.
type Node struct {
	// Set by New, never changed later.
	log           *slog.Logger
	name          string // of the node
	dir           string // its data directory
	environment   environment
	net           *network         // nil: the node runs alone
	healthd       *agent.Healthd   // nil: no healthagents
	relay         *agent.Relay     // with healthd
	healthdError  error            // why healthd could not be opened; nil: it could, or is not configured
	admin         *raftadmin.Admin // nil: off
	listedTargets listedTargets    // for agents
	quit          func()           // stops the process as a signal does
	clock         *clock.Clock     // gives the time for decisions
	selfCheck     *selfCheck       // says why this vantage abstains
	raft          *cluster.Node
	previousNames []string // under which it published before
	inbox         *cluster.Inbox
	selfReports   *cluster.SelfReports
	hostNames     *discover.Names
	fileTroubles  fileTroubles
	editedSources editedSources
	prober        *probe.Prober
	dns           *nameserver.Server // nil: answers no queries
	dnsWatch      *dnsWatch
	api           *api.Server
	Pages         *page.Site // web pages of the API's server
	history       *history.Store
	notifier      *notify.Notifier
	telling       sync.Mutex // held while the file with what receivers know is changed

	apiCertificate *link.ServerCertificate // for `api: {tls: auto}`
	certificateDue atomic.Bool             // the newest configuration waits for its first certificate

	collector *api.Collector
	Process

	// Replaced by each reload. Any goroutine may read it.
	current atomic.Pointer[activeConfig]

	confirmations    confirmations                // verdicts that were confirmed in this term
	decisionsChanged notifier                     // fired when the state, the leader or the confirmed verdicts may have changed
	agentsChanged    notifier                     // fired when the state or the leader may have changed; apart from decisionsChanged, since many agents may wait for it
	reportChanged    notifier                     // fired when this vantage's report may have changed
	joinProblem      atomic.Pointer[string]       // why this node is not yet a member, or not yet a voter; nil: no problem is known
	leaderTrouble    atomic.Pointer[[]string]     // see watchLeaderTrouble
	otherCluster     atomic.Pointer[otherCluster] // another cluster with the id of this one; nil: none was found
	newcomers        pendingNewcomers             // not yet vantages
	sites            sites                        // that agents reported
	configDifference atomic.Pointer[configDifference]
	marked           atomic.Pointer[markedConfig]
	betterLeaders    atomic.Pointer[betterLeaders] // nodes that reach the DNS better than this one
	leadingTerm      atomic.Uint64                 // the term in which this node leads; 0: it does not
	writtenFences    publish.WrittenFences
	freezing         sync.Mutex // held while the freeze file is read
	frozen           atomic.Pointer[frozenNode]

	reloading sync.Mutex // held while a configuration is ordered, by a reload or at the beginning of a term
}

// Process connects a node with the process that runs it.
type Process struct {
	Load    func() (*config.Config, error) // reads the configuration again; nil: it cannot change
	Share   func(rota.ServiceList)         // makes Load use the memory of a list for the same services; nil: it keeps none
	Hangups <-chan os.Signal               // SIGHUP; nil: none comes

	ReopenLog  func() error  // opens the log file again after a rotation; nil: nothing to open
	LogTrouble func() string // why the log file is not written; empty: it is. nil: there is none

	Limits *sandbox.Limits // what the process can no longer do; nil: it has all rights of its user
}

// activeConfig is a configuration in force, with its publishers.
type activeConfig struct {
	cfg        *config.Config
	publishers []*publish.Publisher
	kubernetes *kubernetesSources // nil: none
	receivers  []notify.Receiver  // who is told what is wrong
	failed     error              // why the newest file is not in force; nil: it is
	since      time.Time          // when cfg was read
	replaced   chan struct{}      // closed when another configuration is in force
}

// environment connects a node with the world outside. Tests in virtual time replace it, since real connections would
// not follow their clock.
type environment struct {
	nodes    func(*network) *cluster.Network                                          // connects to other nodes
	backend  func(config.Publisher, publish.ServiceStatuses) (publish.Backend, error) // connects to the DNS of a publisher
	lookup   discover.Lookup                                                          // finds the addresses of host names
	exchange witness.Exchange                                                         // asks name servers as any client does; nil: over the network
	sender   func(*config.Receiver) notify.Sender                                     // connects to a receiver of notifications
	lease    *underLease                                                              // nil: the node does not lead under a Lease
	access   *kubernetesAccess                                                        // of the replica; nil: the node makes its own
	interim  *nameserver.Interim                                                      // answers until the name server runs; nil: nobody does
}

var realEnvironment = environment{nodes: (*network).options, backend: BackendOf, sender: senderOf, lookup: new(discover.Resolver).Lookup}

// New opens the data directory and binds the sockets, so that everything that can fail does so before anything runs.
func New(cfg *config.Config, log *slog.Logger) (*Node, error) {
	return newNodeIn(realEnvironment, cfg, log)
}

// NewAfter is New for a node whose name server takes over from an interim one, which may be nil.
func NewAfter(interim *nameserver.Interim, cfg *config.Config, log *slog.Logger) (*Node, error) {
	around := realEnvironment
	around.interim = interim
	return newNodeIn(around, cfg, log)
}

func newNodeIn(around environment, cfg *config.Config, log *slog.Logger) (*Node, error) {
	built, err := buildWith(cfg, around.backend)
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
	own := func() *config.Config { return n.current.Load().cfg }
	n.prober = probe.New(probe.Options{Vantage: n.name, Log: log.With("component", "probe"), Secret: nodeSecrets(own), Exec: execRunner(nodeCommands(own), nodeProgramUser(own))})
	n.selfCheck = &selfCheck{
		clocks: n.clock.FollowWallClock, log: log.With("component", "vantage"), targets: func() []rota.Target { return n.raft.State().Targets() },
		prober: n.prober,
	}
	o := cluster.Options{Dir: n.dir, Node: n.name, Log: log.With("component", "cluster"), Clock: n.clock.Now}
	if cfg.Cluster.Election == config.Raft {
		if n.net, err = newNetwork(cfg, log); err != nil {
			return nil, err
		}
		o.Network = around.nodes(n.net)
		o.Network.CheckFitness = n.checkBetterLeader
	}
	if n.raft, err = cluster.Open(o); err != nil {
		return nil, errors.Join(err, n.closeSockets())
	}
	if n.net != nil {
		if err := n.net.otherClusters.saveRecoveries(n.raft.State().Recoveries()); err != nil {
			log.Error("the file with the other cluster of the same id cannot be written", "err", err)
		}
		n.otherCluster.Store(mostImportant(nil, n.net.otherClusters.all()))
	}
	n.previousNames = previousNodeNames(n.raft)
	n.readFreezeFile()
	if err := errors.Join(n.removeTemporaryFiles(), n.open(built)); err != nil {
		return nil, errors.Join(err, n.raft.Close(), n.closeSockets())
	}
	return n, nil
}

// removeTemporaryFiles removes files of a restore, a freeze or a history that was interrupted. They may be large.
func (n *Node) removeTemporaryFiles() error {
	all, err := os.ReadDir(n.dir)
	for _, f := range all {
		for _, pattern := range []string{restoreFiles, FreezeFile + "-*.tmp", "." + historyFile + ".*", "." + toldFile + ".*", "." + answersFile + ".*"} {
			if left, _ := filepath.Match(pattern, f.Name()); !left {
				continue
			}
			if e := os.Remove(filepath.Join(n.dir, f.Name())); !files.IsReadOnly(e) {
				err = errors.Join(err, e)
			}
		}
	}
	return err
}

// closeSockets closes the sockets of a node that never ran.
func (n *Node) closeSockets() error {
	ended, end := context.WithCancel(context.Background())
	end()
	var err error
	if n.dns != nil && n.environment.lease == nil {
		err = n.dns.Run(ended)
	}
	if n.net != nil {
		err = errors.Join(err, n.net.close())
	}
	if n.healthd != nil {
		err = errors.Join(err, n.healthd.Run(ended))
	}
	if n.admin != nil {
		err = errors.Join(err, n.admin.Run(ended))
	}
	return err
}

// open binds the sockets that a configuration asks for, and makes the parts that use them.
func (n *Node) open(built *Built) error {
	cfg := built.Config
	if u := n.environment.lease; u != nil {
		n.dns = u.dns
	} else if cfg.DNS != nil {
		n.stopOutdatedInterim()
		dns, err := nameserver.New(nameserver.Options{
			Listen: cfg.DNS.Listen, Zones: nameserverZones(cfg.DNS), Guards: nameserverGuards(cfg.DNS), State: n.answeredState, Log: n.log.With("component", "nameserver"),
			Interim: n.environment.interim,
		})
		if err != nil {
			return err
		}
		if err := dns.Listen(); err != nil {
			return err
		}
		n.dns = dns
	}
	n.notifier = notify.New(n.notifyView, n.log.With("component", "notify"))
	n.current.Store(&activeConfig{
		cfg: cfg, publishers: n.newPublishers(built), kubernetes: built.kubernetes, receivers: receiversOf(cfg, n.environment.sender), since: time.Now(), replaced: make(chan struct{}),
	})
	n.inbox, n.selfReports = cluster.NewInbox(n.raft, nil), cluster.NewSelfReports(n.raft)
	n.hostNames = n.newHostNames()
	if n.net != nil {
		n.net.node.Store(n.raft)
		if err := n.serve(); err != nil {
			return err
		}
	}
	if err := errors.Join(n.openHealthd(cfg), n.openRaftadmin(cfg.Cluster.RaftAdmin)); err != nil {
		return err
	}
	n.dnsWatch = &dnsWatch{Witness: witness.New(witness.Options{Exchange: n.environment.exchange, Log: n.log.With("component", "witness")})}
	n.history = history.New(n.raft.Now)
	n.collector = api.NewCollector(api.CollectorOptions{Source: n.raft, Records: n.raft.Records, Reports: n.knownReports, Cluster: n.clusterStatus, VantageStats: n.vantageStats, Node: n.name, Version: Version(), Now: n.raft.Now})
	n.apiCertificate = n.newAPICertificate()
	if cfg.API.AutoTLS {
		ended, end := context.WithCancel(context.Background())
		end() // do not ask other nodes before this one runs
		_ = n.renewAPICertificate(ended)
	}
	options, err := n.apiOptions(cfg)
	if err != nil {
		return err
	}
	if n.api, err = api.New(options); err != nil {
		return err
	}
	n.Pages = page.Add(page.Options{API: n.api, History: options.History, Node: n.name, Version: Version(), Now: n.raft.Now})
	return n.api.Listen(context.Background())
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
	var parts []part
	if u := n.environment.lease; u != nil {
		parts = append(parts, part{"stored state", func(ctx context.Context) error { return u.keepStored(ctx, n.raft) }})
	} else if n.dns != nil {
		parts = append(parts, part{"name server", n.runNameServer})
	}
	if n.dns != nil {
		parts = append(parts, part{"answers", n.refreshAnswers})
	}
	if n.net != nil {
		// raft uses the port to hand over its leadership, so it must stop before the port.
		parts = append(parts, part{"cluster port", n.net.run}, part{"raft", n.closeRaftAtEnd}, part{"join", n.requestMembership}, part{"moved nodes", n.findMovedNodes}, part{"other clusters", n.watchOtherClusters},
			part{"replaced certificates", n.closeReplacedConnections})
		if n.net.ownCA {
			parts = append(parts, part{"authority", n.followCA})
		}
	} else if n.environment.lease == nil {
		parts = append(parts, part{"raft", n.closeRaftAtEnd}) // writing a large state takes seconds, and the name server answers until then
	}
	parts = append(parts,
		part{"history", n.keepHistory}, // writing its file may take seconds, so most other parts stop before
		part{"ended processes", process.ReapOrphans},
		part{"freeze", n.watchFreezeFile},
		part{"api", n.api.Run},
		part{"api certificate", n.keepAPICertificate},
		part{"metrics", n.collector.Run},
		part{"log of answers", n.logAnswers},
		part{"trouble of the leader", n.watchLeaderTrouble},
		part{"prober", n.prober.Run},
		part{"vantage", n.followState},
		part{"self-check", n.runSelfCheck},
		part{"reports", n.sendReports},
	)
	parts = append(parts, part{"witness", n.dnsWatch.Run}, part{"dns watch", n.runDNSWatch})
	if n.net != nil {
		parts = append(parts, part{"configuration", n.applyEditedFile}, part{"written keys", n.markWrittenKeys}, part{"edits of sources", n.watchSourceEdits})
	}
	if n.healthd != nil {
		parts = append(parts, part{"healthagents", n.healthagents})
	}
	parts = append(parts,
		part{"leader", n.lead},
		part{"reload", n.watchConfig},
		part{"systemd", n.notifyWhenReady},
		part{"notify", n.notifier.Run},
	)
	if n.environment.lease == nil { // otherwise the replica runs them
		parts = append(parts, readinessParts(n.log, n.ready, n.environment.access, n.State, func() *config.Config { return n.current.Load().cfg })...)
	}
	if n.admin != nil {
		parts = append(parts, part{"raftadmin", n.admin.Run})
	}
	if to := n.current.Load().cfg.Metrics.StatsD; to.Address != "" {
		parts = append(parts, part{"statsd", func(ctx context.Context) error {
			return statsd.Run(ctx, statsd.Options{
				Address: to.Address, Dialect: statsd.Dialect(to.Dialect), Compat: to.Compat, Prefix: to.Prefix, Metrics: n.registry(), Log: n.log.With("component", "statsd"),
			})
		}})
	}
	ctx, n.quit = context.WithCancel(ctx)
	defer n.quit()
	cfg := n.current.Load().cfg
	n.log.Info("rota starts", "version", Version(), "node", cfg.Node.Name, "data_dir", cfg.Node.DataDir,
		"services", cfg.CountServices(), "state_index", n.raft.State().Index())
	err := runParts(ctx, n.log, parts)
	err = errors.Join(err, n.raft.Close())
	n.log.Info("rota stopped; the DNS stays as it is")
	return err
}

// closeRaftAtEnd closes raft when ctx ends.
func (n *Node) closeRaftAtEnd(ctx context.Context) error {
	<-ctx.Done()
	return n.raft.Close()
}

// followState gives the current targets to the prober, and wakes all who wait for changes.
func (n *Node) followState(ctx context.Context) error {
	var probed rota.TargetSet
	var last *rota.State
	leadership := ""
	for {
		state, reports, opinions, abstention, leader := n.raft.Changed(), n.raft.ReportsChanged(), n.prober.Changed(), n.selfCheck.changed.wait(), n.raft.LeaderChanged()
		st := n.raft.State()
		var ts rota.TargetSet
		if n.isVantage(st) {
			ts = st.TargetSet()
		}
		n.prober.Edit(ts.Since(probed))
		probed = ts // also if the same: the next comparison is then fast, and an old configuration is freed
		if now := n.leadershipID(); st != last || now != leadership {
			last, leadership = st, now
			n.agentsChanged.fire()
		}
		n.reportChanged.fire()
		n.decisionsChanged.fire()
		select {
		case <-ctx.Done():
			return nil
		case <-state:
		case <-reports:
		case <-opinions:
		case <-abstention:
		case <-leader:
		}
	}
}

// State returns the newest state that this node has.
func (n *Node) State() *rota.State { return n.raft.State() }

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
	return filepath.Join(n.current.Load().cfg.Node.DataDir, api.SocketName)
}
