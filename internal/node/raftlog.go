package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/agent"
	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/apiservices"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/foundservices"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/zonekeys"
	"github.com/rota-dns/rota/internal/raftadmin"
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

// stalledSince is mode.stalledSince for this log.
func (own *ownLog) stalledSince() time.Time {
	own.watching.Lock()
	defer own.watching.Unlock()
	return own.watch.Check(own.raft)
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
		Changed: own.reporting.agentsChanged.Wait, Leader: own.reporting.leadershipID,
		Nodes: own.net.Addresses, Report: own.reporting.takeReport,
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
	mux.HandleFunc("POST "+membership.StallPath, own.members.MembersOnly(membership.NodeHandler(membership.MaxRequest, own.serveStall)))
	mux.HandleFunc("GET "+membership.StatePath, own.members.MembersOnly(own.serveState))
	mux.HandleFunc("GET "+membership.AlonePath, own.members.MembersOnly(own.serveAlone))
	mux.HandleFunc("GET "+membership.DNSReachPath, own.members.MembersOnly(own.handover.serveReach))
	mux.HandleFunc("POST "+membership.TrafficPath, own.members.MembersOnly(membership.NodeHandler(membership.MaxRequest, n.serveTraffic)))
	mux.HandleFunc("POST "+parentPath, own.members.MembersOnly(membership.NodeHandler(zonekeys.MaxRequest, n.serveParent)))
	mux.HandleFunc("POST "+zonekeys.Path, serveKeys(own.members, n.keys))
	for _, h := range own.leaderHandlers() {
		mux.HandleFunc("POST "+h.raftPath, own.members.MembersOnly(h.forMembers))
	}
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

const (
	fetchEvery   = 500 * time.Millisecond
	fetchTimeout = 2 * time.Second // until the answer begins
)

// followInMemory fetches the leader's state while events do not reach the log. Deciding alone is not enough: it knows no orders, and moves no service
// that waits for a person.
func (own *ownLog) followInMemory(ctx context.Context) error {
	failed := false
	for wait := clock.Aligned(fetchEvery); clock.Pause(ctx, wait, nil) == nil; {
		began := time.Now()
		from, ok := own.members.LeaderToFetchFrom()
		if wait = clock.Aligned(fetchEvery); !ok || !lifecycle.CaughtUp(own.raft) {
			continue
		}
		err := own.fetchState(ctx, from)
		if err != nil && !failed && ctx.Err() == nil {
			own.node.log.Warn("no events reach the log of this node, and it cannot fetch the state of the leader", "leader", from.Label(), "err", err)
		}
		failed, wait = err != nil, max(fetchEvery, time.Since(began)) // a large state takes at most half of the time
	}
	return nil
}

func (own *ownLog) fetchState(ctx context.Context, from cluster.Member) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("https://%s%s?after=%d", from.ID, membership.StatePath, own.raft.State().Index()), nil)
	if err != nil {
		return err
	}
	silent := time.AfterFunc(fetchTimeout, cancel)
	resp, err := own.net.Port.Client().Do(req)
	if silent.Stop(); err != nil {
		return membership.NoAnswerError(err)
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
		return own.raft.TakeState(resp.Body)
	case http.StatusNoContent:
		return own.raft.TakeState(nil)
	}
	return membership.ReadAnswer(resp, nil)
}

// serveState answers fetchState. A leader that is stalled refuses, because the other node would rely on it.
func (own *ownLog) serveState(w http.ResponseWriter, r *http.Request) {
	after, err := strconv.ParseUint(r.URL.Query().Get("after"), 10, 64)
	switch from, _ := link.PeerOf(r.Context()); {
	case from.Role != link.Node:
		membership.WriteAnswer(w, http.StatusForbidden, nil, errors.New("only nodes may send this request"))
	case err != nil:
		membership.WriteAnswer(w, http.StatusBadRequest, nil, err)
	case !own.node.Leads() || !own.stalledSince().IsZero():
		membership.WriteAnswer(w, http.StatusServiceUnavailable, nil, fmt.Errorf("%w, or can decide nothing", cluster.ErrNotLeader))
	case own.raft.State().Index() <= after:
		w.WriteHeader(http.StatusNoContent)
	default:
		if err := cmp.Or(http.NewResponseController(w).Flush(), own.raft.SendState(w)); err != nil {
			own.node.log.Warn("the state was not sent to a node that lacks events", "to", r.RemoteAddr, "err", err)
		}
	}
}
