package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/geo"
	"github.com/rota-dns/rota/internal/kube"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/standby"
	"github.com/rota-dns/rota/internal/node/zonekeys"
	"github.com/rota-dns/rota/internal/page"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/files"
)

// replica is one of several processes of which the holder of a Lease leads. The leader runs a Node as if it were alone, with the state that the
// last leader has stored. The others answer queries from what the leader stores, pass orders on to it, and wait for the Lease.
type replica struct {
	Process
	log         *slog.Logger
	environment environment
	election    *kube.Election
	object      *kube.StateObject
	link        *standby.Link
	freeze      freezer            // while it is a standby; a Node has its own, for the same file
	dns         *nameserver.Server // answers in both roles; nil: none
	geoIP       *geo.File          // with dns

	current  currentConfig                     // without publishers
	leading  atomic.Pointer[Node]              // nil: this replica does not lead
	followed atomic.Pointer[followed]          // what the leader stored last, or this replica knew when it led last; nil: nothing was read yet
	stored   atomic.Pointer[map[string][]byte] // content of the object, as it was seen last; nil: not yet
	taking   sync.Mutex                        // held while followed is replaced
	changed  lifecycle.Signal                  // fired when leading or followed was replaced
	problem  atomic.Pointer[error]             // why this replica could not lead; nil: it could, or did not try
	wasReady atomic.Bool                       // it has been ready, or has had answers as the leader
}

// followed is a stored state.
type followed struct {
	state *state.State // never nil; empty: there is none yet
	err   error        // why a newer one cannot be used; nil: this is the newest
	since time.Time    // of err
}

// leadAgainAfter is how long a replica that could not lead leaves it to others.
const leadAgainAfter = 15 * time.Second

// RunReplica runs a replica until ctx ends.
func RunReplica(ctx context.Context, cfg *config.Config, log *slog.Logger, p Process) error {
	r, err := newReplica(realEnvironment, cfg, log, p)
	if err != nil {
		return err
	}
	r.Limits = build.EnterSandbox(cfg, log)
	return r.run(ctx)
}

func newReplica(around environment, cfg *config.Config, log *slog.Logger, p Process) (*replica, error) {
	if _, err := build.After(new(state.State), cfg, around.backend); err != nil {
		return nil, err
	}
	around.access = new(kubernetesAccess)
	r := &replica{Process: p, log: log, environment: around}
	r.current.Store(&activeConfig{cfg: cfg, since: time.Now()})
	var err error
	if r.election, err = kube.NewElection(kube.ElectionOptions{
		Namespace: cfg.Cluster.Lease.Namespace, Name: cfg.Cluster.Lease.Name, Timing: cfg.Cluster.Lease.LeaseTiming,
		Node: cfg.Node.Name, Log: log.With("component", "lease"),
	}); err != nil {
		return nil, err
	}
	r.object = r.election.StateObject()
	if r.link, err = standby.New(r.object); err != nil {
		return nil, err
	}
	if err := files.MakeDataDir(cfg.Node.DataDir); err != nil {
		return nil, err
	}
	r.freeze = freezer{log: log, dir: cfg.Node.DataDir, source: r, state: r.State, changed: r.stateChanged}
	if r.environment.keys, err = zonekeys.OpenForNode(cfg.Node.DataDir, log); err != nil {
		return nil, err
	}
	r.environment.keys.Configure(cfg.DNS)
	if cfg.DNS != nil {
		if r.dns, err = openNameServer(cfg.DNS, "", r.answeredState, r.environment.keys, nil, r.environment.network, log); err != nil {
			return nil, err
		}
		r.dns.Updates.Use(replicaUpdates{r})
		r.geoIP = openGeoIP(cfg, log, r.dns.SetLocations)
	}
	return r, nil
}

func (r *replica) run(ctx context.Context) error {
	var parts lifecycle.Parts
	if r.dns != nil {
		parts.Add("name server", r.runNameServer)
		keys := &zonekeys.Keeper{Store: r.environment.keys, Source: r, Peers: func() []zonekeys.Peer { return nil }, Answers: refreshed(r.dns, r.answeredState)}
		parts.Add("zone keys", keys.Run)
		parts.Add("geoip", watchGeoIP(r.geoIP))
	}
	parts.Add("stored state", r.follow)
	if r.dns != nil {
		parts.Add("copy of the stored state", r.keepCopy)
		parts.Add("shutdown delay", r.delayShutdown)
	}
	parts.Add("election", r.takeTurns)
	parts = append(parts, readinessParts(r.log, r.readyInAnyRole, r.environment.access, r.State, r.current.config)...)
	r.log.Info("rota waits for its Lease", "version", build.Version(), "node", r.current.config().Node.Name, "lease", r.election.Lease())
	return lifecycle.Run(ctx, r.log, parts)
}

// delayShutdown keeps the name server running after the Lease was released and /readyz has gone. kube-proxy sends a resolver's queries from a port that
// it has seen before to the same pod, until that pod is not ready.
func (r *replica) delayShutdown(ctx context.Context) error {
	<-ctx.Done()
	if r.ShutdownDelay > 0 {
		r.log.Info("this replica answers queries until it stops", "in", r.ShutdownDelay)
		time.Sleep(r.ShutdownDelay)
	}
	return nil
}

// answeredState returns the state that the name server answers from.
func (r *replica) answeredState() *state.State {
	if r.leading.Load() != nil {
		return r.State()
	}
	return r.freeze.answeredState()
}

// State returns the newest state that this replica may answer from.
func (r *replica) State() *state.State {
	stored := &state.State{}
	if f := r.followed.Load(); f != nil {
		stored = f.state
	}
	if n := r.leading.Load(); n != nil {
		// A leader that has inherited no services must not deny their names. If there are none at all, its zones and keys count.
		if st := n.freeze.answeredState(); st.ServiceList().Len() > 0 || stored.ServiceList().Len() == 0 {
			return st
		}
	}
	return stored
}

// stateChanged lets the name server answer from the present State, and wakes those who wait for Changed.
func (r *replica) stateChanged() {
	if r.dns != nil {
		r.dns.Refresh()
	}
	r.changed.Fire()
}

// Changed returns a channel that is closed when a standby has a newer state or another role.
func (r *replica) Changed() <-chan struct{} { return r.changed.Wait() }

// runNameServer answers queries as soon as there is a state. Before that, resolvers would learn that names do not exist.
func (r *replica) runNameServer(ctx context.Context) error {
	for !r.knowsServices() {
		if err := clock.Pause(ctx, 100*time.Millisecond, r.Changed()); err != nil {
			break
		}
	}
	r.dns.Refresh()
	return r.dns.Run(ctx)
}

// knowsServices reports whether State has services, or it is known that there are none. A state that could not be read is unknown, not empty.
func (r *replica) knowsServices() bool {
	n, f := r.leading.Load(), r.followed.Load()
	if n != nil && !n.discovery.wasRead() {
		return false
	}
	if r.State().ServiceList().Len() > 0 {
		return true
	}
	wasRead := n != nil || f != nil && f.err == nil && f.state.Index() > 0
	return wasRead && r.current.config().Services.Len() == 0
}

// follow reads what the leader stores.
func (r *replica) follow(ctx context.Context) error {
	return r.object.Follow(ctx, func(data map[string][]byte) {
		r.stored.Store(&data)
		if r.leading.Load() == nil { // otherwise this replica wrote it, or will notice that it leads no more
			r.takeStored()
		}
	}, func(err error) {
		r.taking.Lock()
		defer r.taking.Unlock()
		r.keep(nil, err)
	})
}

// takeStored continues with the state that is stored.
func (r *replica) takeStored() {
	r.taking.Lock()
	defer r.taking.Unlock()
	data := r.stored.Load()
	if data == nil {
		return
	}
	st, err := &state.State{}, error(nil)
	if b := (*data)[storedState]; len(b) > 0 && (*data)[incomplete] == nil {
		st, err = readStored(b)
	}
	if err == nil && (*data)[onlyOrders] != nil {
		if st = r.State(); st.ServiceList().Len() == 0 {
			err = errors.New("the stored state has no services, because they are too large for the ConfigMap")
		}
	}
	r.keep(st, err)
}

func readStored(b []byte) (*state.State, error) {
	in, err := unpack(b)
	if err != nil {
		return nil, err
	}
	return cluster.ReadState(in)
}

// keep replaces the state that a standby has, or notes why there is no newer one. The caller holds taking.
func (r *replica) keep(st *state.State, err error) {
	was := r.followed.Load()
	switch {
	case err == nil:
		r.followed.Store(&followed{state: st})
	case was == nil:
		r.followed.Store(&followed{state: &state.State{}, err: err, since: time.Now()})
	case was.err == nil:
		r.followed.Store(&followed{state: was.state, err: err, since: time.Now()})
	}
	if err != nil && (was == nil || was.err == nil) {
		r.log.Warn("the state that the leader stores cannot be read; this replica goes on with what it has", "err", err)
	}
	r.stateChanged()
}

// takeTurns waits for the Lease, leads as long as this replica holds it, and so on, until ctx ends.
func (r *replica) takeTurns(ctx context.Context) error {
	for {
		waiting, end := context.WithCancel(ctx)
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			r.serveStandby(waiting)
		}()
		if r.problem.Load() != nil {
			_ = clock.Pause(ctx, leadAgainAfter, nil)
		}
		l, err := r.election.Wait(ctx)
		end()
		<-ended
		if err != nil {
			return nil //nolint:nilerr // ctx has ended
		}
		err = r.lead(ctx, l)
		l.Release()
		if ctx.Err() != nil {
			return err
		}
		r.problem.Store(nil)
		if err != nil {
			r.problem.Store(&err)
			r.log.Error("this replica holds the Lease, but cannot lead: others may", "err", err, "again_in", leadAgainAfter)
		}
	}
}

// lead runs a node until this replica loses the Lease or ctx ends.
func (r *replica) lead(ctx context.Context, l *kube.Leadership) error {
	begun := time.Now()
	data, err := r.object.Claim(l)
	if err != nil {
		return err
	}
	cfg := r.current.config()
	if b := data[storedState]; len(b) > 0 {
		in, err := unpack(b)
		if err == nil {
			err = cluster.Inherit(cfg.Node.DataDir, in)
		}
		if err != nil {
			return fmt.Errorf("the ConfigMap %s has a state that cannot be used: if a newer version of rota wrote it, run that version; to begin without overrides and answers, delete it: %w", r.object.Name(), err)
		}
	}
	earlier, err := unpackWrites(data[storedWrites])
	if err != nil {
		r.log.Warn("it is unknown what earlier leaders changed in the DNS: the limits on changes count anew", "err", err)
	}
	standbys, err := r.link.Listen(r.object.LocalAddress())
	if err != nil {
		r.log.Error("standbys cannot pass requests on to this leader", "err", err)
	} else {
		defer standbys.Close()
	}
	around := r.environment
	around.lease = &underLease{
		log: r.log.With("component", "lease"), leadership: l, object: r.object, dns: r.dns, geoIP: r.geoIP, earlier: earlier, link: r.link, standbys: standbys,
		incomplete: data[incomplete] != nil, urgent: make(chan struct{}, 1),
	}
	n, err := newNodeIn(around, cfg, r.log)
	if err != nil {
		return err
	}
	n.Process = r.Process
	r.leading.Store(n)
	if n.raft.State().ServiceList().Len() > 0 {
		r.followed.Store(&followed{state: &state.State{}}) // otherwise State would return the old services when the last one is removed
	}
	r.stateChanged()
	r.log.Info("this replica leads", "lease", r.election.Lease(), "took_over_in", time.Since(begun).Round(time.Millisecond))
	running, end := context.WithCancel(ctx)
	defer end()
	defer context.AfterFunc(l, end)()
	err = n.Run(running)
	now := *n.current.Load()
	now.publishers, now.kubernetes = nil, nil // they keep the whole node in memory
	r.current.Store(&now)
	r.taking.Lock()
	r.followed.Store(&followed{state: n.freeze.answeredState()})
	r.leading.Store(nil)
	if n.raft.State().ServiceList().Len() > 0 {
		r.wasReady.Store(true)
	}
	r.taking.Unlock()
	r.stateChanged()
	if l.Err() != nil {
		r.takeStored() // the next leader may have written it
		r.log.Warn("this replica has lost the Lease and leads no more", "lease", r.election.Lease(), "err", errors.Join(r.election.Err(), err))
		return nil
	}
	return err
}

// serveStandby serves the API of a replica that does not lead, and reads the configuration again when it changes, until ctx ends.
func (r *replica) serveStandby(ctx context.Context) {
	for ctx.Err() == nil {
		g, phase := errgroup.WithContext(ctx)
		g.Go(func() error {
			s, err := r.standbyAPI(ctx)
			if err != nil {
				return err
			}
			return s.Run(phase)
		})
		g.Go(func() error { return r.freeze.watchFile(phase) })
		g.Go(func() error { return r.watchConfig(phase, r.log, &r.current, r.reload) })
		if err := g.Wait(); err != nil && ctx.Err() == nil && !errors.Is(err, errReplaced) {
			r.log.Error("the API of this replica failed and is started again", "err", err, "again_in", ReloadEvery)
			_ = clock.Pause(ctx, ReloadEvery, nil)
		}
	}
}

// reload reads the configuration again, as far as a standby uses it. It returns errReplaced if the new one is in force.
func (r *replica) reload(context.Context, string) error {
	old := r.current.Load()
	next, err := r.readAgain(old.cfg)
	if err == nil {
		_, err = build.After(new(state.State), next, r.environment.backend)
	}
	if err != nil {
		r.current.refuse(r.log, err)
		return err
	}
	next, _, later := untilRestart(old.cfg, next)
	if later != nil {
		later = &restartError{later}
		logProblems(r.log, "a part of the configuration is not in force", later)
	}
	if r.dns != nil {
		r.environment.keys.Configure(next.DNS)
		setUpdateAccess(r.dns, next.DNS)
		reconfigureNameServer(r.dns, r.geoIP, next.DNS)
	}
	r.current.Store(&activeConfig{cfg: next, failed: later, since: time.Now()})
	r.log.Info("configuration in force", "services", next.Services.Len())
	return errReplaced
}

// standbyAPI returns the API of a replica that does not lead, for as long as ctx lasts. It answers an order itself only if the leader cannot be reached.
func (r *replica) standbyAPI(ctx context.Context) (*api.Server, error) {
	cfg, leader := r.current.config(), leaderClient{r}
	notLeading := func() error { return r.notLeading(errors.New("the log says why")) }
	admission, _ := build.AdmissionOf(cfg.API) // build.After has checked it
	status := r.status
	collector := api.NewCollector(api.CollectorOptions{
		Source: r, Cluster: status, Frozen: r.freeze.current, Answered: r.answeredState, Node: cfg.Node.Name, Version: build.Version(),
	})
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), collector)
	o := api.Options{
		Source: r, Cluster: status, Ready: r.ready, Admission: admission, Registry: registry, MetricsPath: cfg.Metrics.Path, Locations: r.geoIP.Locations,
		ToLeader: func(w http.ResponseWriter, request *http.Request) bool { return leader.passOn(ctx, w, request) },
		Append:   leader.appendEvent,
		Frozen:   r.freeze.current, Answered: r.answeredState, Freeze: r.freeze.freeze, Thaw: r.freeze.thaw,
		Say:        func(context.Context, state.EndpointReport) error { return notLeading() },
		Config:     func() []byte { return r.current.config().WithAdded(r.State()).Effective() },
		Definition: config.DefinitionOf, DefinitionSchemas: build.DefinitionSchemas,
		ChangeService: func(context.Context, state.ServiceRequest) (state.ServiceResult, error) {
			return state.ServiceResult{}, notLeading()
		},
		Backups: standbyBackups{notLeading},
		WhatIf: func(context.Context, api.Question) (*api.Forecast, error) {
			return nil, fmt.Errorf("%w here: only the holder of the Lease simulates. Open its page, or run `rota explain --if` in any replica", api.ErrNoLeader)
		},
		Reload: func(context.Context) error { return notLeading() },
		Socket: filepath.Join(cfg.Node.DataDir, api.SocketName), Listen: cfg.API.Listen, Node: cfg.Node.Name, Version: build.Version(), Log: r.log.With("component", "api"),
	}
	s, err := api.New(o)
	if err == nil {
		page.Add(page.Options{API: s, Node: o.Node, Version: o.Version})
	}
	return s, err
}

// notLeading returns the error for orders that a standby cannot pass on. why is for the case that there is a leader.
func (r *replica) notLeading(why error) error {
	leader := r.election.Leader()
	if leader == "" {
		return fmt.Errorf("%w: no replica holds the Lease %s now", api.ErrNoLeader, r.election.Lease())
	}
	return fmt.Errorf("%w here: %s leads, but this replica cannot reach it (%v). Try again, or run the command there: `kubectl exec %s -- rota …`", api.ErrNoLeader, leader, why, leader)
}

// status describes a replica that does not lead.
func (r *replica) status() status.ClusterStatus {
	name, st := r.current.config().Node.Name, r.State()
	s := status.ClusterStatus{NodeStatus: rota.NodeStatus{
		Node: name, Raft: "follower", Leader: r.election.Leader(), Term: st.Lead().Term, Last: st.Index(), Commit: st.Index(), Applied: st.Index(), LastContact: -1,
		GeoIP: r.geoIP.Status(),
	}}
	s.Members = []cluster.Member{}
	if f := r.followed.Load(); f != nil && f.err != nil {
		s.StaleSince = f.since
		s.Troubles = append(s.Troubles, rota.Troublef("state_unreadable", "this replica may answer with old addresses: %v", f.err))
	}
	if err := r.election.Err(); err != nil {
		s.Troubles = append(s.Troubles, rota.Troublef("lease_unreadable", "this replica cannot lead: the Lease %s cannot be read: %v", r.election.Lease(), err))
	}
	if err := r.problem.Load(); err != nil {
		s.Troubles = append(s.Troubles, rota.Troublef("lead_failed", "this replica could not lead: %v", *err))
	}
	if err := r.environment.access.missing(st, r.current.config()); err != nil {
		s.Troubles = append(s.Troubles, rota.TroublesOf("kubernetes_unread", err)...)
	}
	if r.dns != nil {
		s.Troubles = append(s.Troubles, r.environment.keys.Troubles(st)...)
	}
	s.SetTroubles(s.Troubles, nil)
	s.Decides = s.Leader != ""
	s.Healthy = s.Decides && len(s.Trouble) == 0
	return s
}
