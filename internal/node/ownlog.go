package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"path/filepath"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/agent"
	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/incident"
	"github.com/rota-dns/rota/internal/node/apiservices"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/foundservices"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/zonekeys"
	"github.com/rota-dns/rota/internal/raftadmin"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
)

// ownLog is the raft log in the data directory, with the parts that need one. Under a Lease only the holder has one, for its term, and uses it as a node
// that runs alone.
type ownLog struct {
	node    *Node
	raft    *cluster.Node
	net     *membership.Network // nil: there are no other members
	members *membership.Members
	storage storage

	// Set by attach.
	*updates
	requests     *apiservices.Requests
	discovery    *foundservices.Sources
	vantages     *vantageList
	reporting    *reporting
	publishing   *publishing
	pairing      *pairing
	handover     *handover
	trials       *trials
	healthd      *agent.Healthd   // nil: no healthagents
	relay        *agent.Relay     // with healthd
	healthdError error            // why healthd could not be opened; nil: it could, or is not configured
	admin        *raftadmin.Admin // nil: off

	watching sync.Mutex // guards watch
	watch    cluster.StallWatch
}

// openOwnLog opens the data directory and the cluster port.
func openOwnLog(n *Node, cfg *config.Config, s storage) (_ *ownLog, err error) {
	own := &ownLog{node: n, storage: s}
	o := cluster.Options{Dir: n.dir, Node: n.name, Log: n.log.With("component", "cluster"), Clock: n.clock.Now, Services: cfg.Services, Disk: n.environment.Disk}
	if cfg.Cluster.Election == config.Raft {
		if own.net, err = membership.NewNetwork(cfg, n.environment.Network, n.log); err != nil {
			return nil, err
		}
		o.Network = n.environment.Nodes(own.net)
		o.Network.BeforePromotion = func(ctx context.Context) error { return own.pairing.withdrawPermit(ctx) }
		o.Network.CheckFitness = func(ctx context.Context, m cluster.Member) error { return own.handover.checkBetterLeader(ctx, m) }
	}
	if own.raft, err = cluster.Open(o); err != nil {
		return nil, errors.Join(err, own.close())
	}
	own.members = membership.New(membership.Options{
		Node: n, Name: n.name, Dir: n.dir, Raft: own.raft, Network: own.net, Changed: &n.decisionsChanged, Log: n.log,
		Publishers: n.current.publisherModes, Facts: n.ownFacts,
	})
	return own, nil
}

// close closes a log whose parts never ran.
func (own *ownLog) close() (err error) {
	if own.raft != nil {
		err = own.raft.Close()
	}
	if own.net != nil {
		err = errors.Join(err, own.net.Close())
	}
	if own.healthd != nil {
		err = errors.Join(err, own.healthd.Run(lifecycle.Ended))
	}
	if own.admin != nil {
		err = errors.Join(err, own.admin.Run(lifecycle.Ended))
	}
	return err
}

// attach makes this the log of its node, and puts a configuration in force. The results are those of mode.open. If the node
// runs, it is called within Keeper.Between.
func (own *ownLog) attach(b *build.Built) (first, last lifecycle.Parts, err error) {
	own.makeParts()
	if own.net != nil {
		err = own.serve()
	}
	if err := errors.Join(err, own.openHealthd(b.Config), own.openRaftadmin(b.Config.Cluster.RaftAdmin)); err != nil {
		return nil, nil, err
	}
	own.node.current.replace(own.withPublishers(*own.node.current.Load(), b))
	own.node.own.Store(own)
	return own.members.Parts(), own.parts(), nil
}

// withPublishers adds what only a node with a log has of a configuration.
func (own *ownLog) withPublishers(c activeConfig, b *build.Built) activeConfig {
	b.Kubernetes.Connect(own.raft)
	if own.net != nil {
		own.net.SetNodeNames(b.Config.Cluster.Nodes)
	}
	c.publishers, c.kubernetes = own.publishing.newPublishers(b), b.Kubernetes
	return c
}

// detach reverses attach, after the parts have stopped.
func (own *ownLog) detach() {
	n := own.node
	n.file.Between(func() {
		n.own.Store(nil)
		now := *n.current.Load()
		now.publishers = nil
		now.kubernetes = nil
		n.current.replace(now)
	})
}

// makeParts gives each part what it needs.
func (own *ownLog) makeParts() {
	n := own.node
	log, raft, current, changed, clustered := n.log, own.raft, &n.current, &n.decisionsChanged, own.net != nil
	own.discovery = foundservices.New(foundservices.Options{
		Log: log, Name: n.name, Dir: n.damaged, Raft: raft, Clustered: clustered, Leads: n.Leads, DecisionsChanged: changed,
		IsFirstStart: raft.State().Index() == 0 || own.storage.inherited().incomplete,
		Current:      func() foundservices.Current { return current.Load().forSources() },
		WhileInForce: whileInForceAs(current, (*activeConfig).forSources),
		Lookup:       n.environment.Lookup,
		Abstains:     func() bool { return n.selfCheck.Abstention().Cause != "" },
	})
	own.vantages = &vantageList{name: n.name, raft: raft, members: own.members, current: current, decisionsChanged: changed}
	own.reporting = &reporting{
		log: log, name: n.name, raft: raft, net: own.net, members: own.members, probing: n.probing,
		leadingTerm: &n.leadingTerm, decisionsChanged: changed, sites: &own.vantages.sites, inbox: cluster.NewInbox(raft, nil), selfReports: cluster.NewSelfReports(raft),
	}
	own.reporting.grace = &startGrace{
		log: log, path: filepath.Join(n.dir, startGraceFile), votes: n.prober.Report, state: raft.State,
		age:       func() time.Duration { return n.clock.Now().Sub(n.local.started) },
		addresses: func() []netip.Addr { return n.machines.ownAddresses() }, // n.machines may not exist yet
	}
	own.reporting.grace.read()
	own.pairing = &pairing{raft: raft, net: own.net, current: current, local: n.local, report: n.probing.ownReport, decisionsChanged: changed}
	own.pairing.started = time.Now()
	own.pairing.contact = func() rota.Contact { return n.mode.contact() }
	own.publishing = &publishing{
		log: log, raft: raft, current: current, members: own.members, clustered: clustered, storage: own.storage, freeze: n.freeze, clock: n.clock,
		selfCheck: n.selfCheck, leads: n.Leads, decisionsChanged: changed, previousNames: previousNodeNames(raft), pairing: own.pairing,
	}
	own.requests = apiservices.New(apiservices.Options{
		Raft: raft, Network: own.net, Timeout: orderTimeout, Frozen: n.freeze.current, Order: own.order,
		Config: current.config, WhileInForce: whileInForceAs(current, func(now *activeConfig) *config.Config { return now.cfg }),
		AwaitStored: own.storage.awaitStored, CheckRoom: own.storage.checkRoom, Held: own.storage.Held,
	})
	own.updates = &updates{raft: raft, net: own.net, storage: own.storage, dns: n.dns, order: own.order}
	own.trials = &trials{
		log: log, name: n.name, raft: raft, members: own.members, current: current, clustered: clustered, leads: n.Leads,
		named: own.publishing.namedBy,
	}
	own.handover = &handover{raft: raft, net: own.net, current: current, trials: own.trials, frozen: own.publishing.whyFrozen}
}

// stalledSince is mode.stalledSince for this log.
func (own *ownLog) stalledSince() time.Time {
	own.watching.Lock()
	defer own.watching.Unlock()
	return own.watch.Check(own.raft, own.members.LeaderStuck())
}

// passOn passes nothing on: raft takes the events to the leader.
func (*ownLog) passOn(http.ResponseWriter, *http.Request) bool { return false }

// order appends an event for a client that waits. It returns an error as soon as it is known that no majority can store
// the event.
func (own *ownLog) order(ctx context.Context, e state.Event) (state.Event, error) {
	n := own.node
	if why := own.members.WhyOrderFails(); why != "" {
		return e, fmt.Errorf("%w: %s", api.ErrNoLeader, why)
	}
	ctx, cancel := context.WithTimeout(ctx, orderTimeout)
	defer cancel()
	go func() { // ends with ctx
		for own.members.WhyOrderFails() == "" && clock.Pause(ctx, time.Second, nil) == nil {
		}
		cancel()
	}()
	e, err := own.raft.Append(ctx, e)
	if err == nil {
		applying, end := context.WithTimeout(ctx, applyTimeout)
		defer end()
		lifecycle.AwaitState(applying, own.raft, func(st *state.State) bool { return st.Index() >= e.Index })
		if n.dns != nil {
			n.dns.Refresh() // so that who asks next gets the answer that was ordered
		}
		if membership.IsPersonsOrder(e.Kind) {
			if err := own.storage.awaitStored(ctx, own.raft.State().Index()); err != nil {
				return e, fmt.Errorf("%w: %v", api.ErrNotStored, err) //nolint:errorlint // the API would say that nothing was done
			}
		}
	}
	return e, membership.APIError(err)
}

// serve begins to answer the requests of other nodes and of agents.
func (own *ownLog) serve() error {
	n := own.node
	agents, err := agent.NewServer(agent.ServerOptions{
		Identify: own.reporting.agentName, Targets: own.reporting.agentTargets,
		Changed: own.reporting.agentsChanged.Wait, Leader: own.reporting.leadershipID, Nodes: own.net.Addresses, Report: own.reporting.takeReport, ReportFormat: own.reporting.reportFormat,
		TrustVersion: own.members.CA.TrustHash, OnTrustVersion: own.net.NoteAgent, Log: n.log.With("component", "agent"),
	})
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.Handle(agent.TargetsPath, agents)
	mux.Handle(agent.ReportPath, own.reporting.serveReports(agents))
	mux.HandleFunc("POST "+membership.RegisterPath, own.serveRegister)
	mux.HandleFunc("POST "+membership.SelfReportPath, own.members.MembersOnly(membership.NodeHandler(membership.MaxRequest, own.reporting.takeSelfReport)))
	mux.HandleFunc("POST "+membership.AnswersPath, own.members.MembersOnly(membership.NodeHandler(membership.MaxRequest, own.updates.serveAnswers)))
	mux.HandleFunc("POST "+membership.IndexPath, own.members.MembersOnly(membership.NodeHandler(membership.MaxRequest, own.requests.ServeIndex)))
	mux.HandleFunc("POST "+membership.ConfirmPath, own.members.MembersOnly(membership.NodeHandler(maxConfirmRequest, own.serveConfirm)))
	mux.HandleFunc("POST "+membership.StallPath, own.members.MembersOnly(membership.NodeHandler(membership.MaxRequest, own.serveStall)))
	mux.HandleFunc("GET "+membership.StatePath, own.members.MembersOnly(own.serveState))
	mux.HandleFunc("GET "+membership.AlonePath, own.members.MembersOnly(membership.NodeHandler(membership.MaxRequest, own.pairing.serveHasCopy)))
	mux.HandleFunc("GET "+membership.DNSReachPath, own.members.MembersOnly(own.handover.serveReach))
	mux.HandleFunc("POST "+membership.AlertsPath, own.members.MembersOnly(membership.NodeHandler(2*state.MaxToldMemory, n.notifier.serveAlerts)))
	mux.HandleFunc("POST "+membership.TrafficPath, own.members.MembersOnly(membership.NodeHandler(membership.MaxRequest, n.serveTraffic)))
	mux.HandleFunc("POST "+membership.IncidentsPath, own.members.MembersOnly(membership.NodeHandler(2*incident.MaxBytes, n.incidents.serve)))
	mux.HandleFunc("POST "+membership.FailoverPath, own.members.MembersOnly(membership.NodeHandler(membership.MaxRequest, n.failover.serve)))
	mux.HandleFunc("POST "+parentPath, own.members.MembersOnly(membership.NodeHandler(zonekeys.MaxRequest, n.serveParent)))
	mux.HandleFunc("POST "+zonekeys.Path, serveKeys(own.members, n.keys))
	own.members.Serve(mux, n.apiCertificate)
	return nil
}

// openRaftadmin opens the listener for the raftadmin command if it is configured.
func (own *ownLog) openRaftadmin(listen string) (err error) {
	if listen == "" {
		return nil
	}
	own.admin, err = raftadmin.New(raftadmin.Options{Listen: listen, Node: own.members.Raftadmin(func() { own.node.quit() }), Log: own.node.log.With("component", "raftadmin")})
	if err != nil {
		return err
	}
	return own.admin.Listen(context.Background())
}
