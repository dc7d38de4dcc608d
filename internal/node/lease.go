package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/time/rate"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/kube"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/standby"
	"github.com/rota-dns/rota/internal/node/zonekeys"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/files"
)

// leaseMode is the mode of a replica: one of several processes of which the holder of a Lease leads. The holder opens a log with the state that the last
// one has stored, and stores its own. The standbys follow the stored state, and pass orders on to the holder.
type leaseMode struct {
	node     *Node
	log      *slog.Logger
	election *kube.Election
	object   *kube.StateObject
	link     *standby.Link
	follower *follower

	term          atomic.Pointer[leaseTerm] // nil: this replica is a standby
	leaderChanged lifecycle.Signal          // fired when term was replaced
	failure       atomic.Pointer[leadFailure]
	started       atomic.Bool // whyNotStarted has returned nil
	stopServing   func()      // closes the port for standbys; only for campaign

	holderNotifies atomic.Bool   // see askWhoNotifies
	trafficQueries *rate.Limiter // see trafficQueriesPerSecond
}

// leaseTerm is what a replica has while it holds the Lease.
type leaseTerm struct {
	own   *ownLog
	store *leaseStorage
	parts lifecycle.Parts

	complete atomic.Bool // the log has the services, so the replica answers from it
}

// leadFailure says why a replica could not lead in its last term.
type leadFailure struct {
	err error
	at  time.Time
}

// leadAgainAfter is how long a replica that could not lead leaves it to others.
const leadAgainAfter = 15 * time.Second

func newLeaseMode(n *Node, cfg *config.Config) (_ mode, err error) {
	m := &leaseMode{node: n, log: n.log.With("component", "lease"), stopServing: func() {}}
	m.trafficQueries = rate.NewLimiter(trafficQueriesPerSecond, trafficQueriesPerSecond)
	lease := cfg.Cluster.Lease
	if m.election, err = kube.NewElection(kube.ElectionOptions{
		Client: n.environment.Kubernetes, Namespace: lease.Namespace, Name: lease.Name, Timing: lease.LeaseTiming, Node: n.name,
		Index: m.indexForStandbys, Unstored: m.unstoredVotes, Troubles: m.troublesForStandbys,
		CanLead: func() bool { return m.whyCannotLead() == nil }, Log: m.log,
	}); err != nil {
		return nil, err
	}
	m.object = m.election.StateObject()
	if m.link, err = standby.New(m.object, n.environment.Network); err != nil {
		return nil, err
	}
	m.follower = newFollower(m.log, lease.LeaseTiming, m.election.LastRenewal, func(s zonekeys.Sources) { n.keys.AddSources(s) })
	return m, files.MakeDataDir(n.dir)
}

func (m *leaseMode) open(*build.Built) (first, last lifecycle.Parts, _ error) {
	first.Add("stored state", func(ctx context.Context) error { return m.follower.run(ctx, m.object) })
	if m.node.dns != nil {
		first.Add("copy of the stored state", func(ctx context.Context) error { return m.follower.keepCopy(ctx, m.node.dir) })
		first.Add("shutdown delay", m.delayShutdown)
		last.Add("late renewals", m.probeWhileRenewalIsLate)
	}
	last.Add("Lease", m.campaign).Troubles(m.troubles).Metrics(m.metrics)
	last.Add("disk", m.watchDisk)
	last.Add("who notifies", m.askWhoNotifies)
	return first, last, nil
}

func (m *leaseMode) close() error { return nil }

// delayShutdown keeps the name server running after the Lease was released and /readyz has gone. kube-proxy sends a resolver's queries from a port that
// it has seen before to the same pod, until that pod is not ready.
func (m *leaseMode) delayShutdown(ctx context.Context) error {
	<-ctx.Done()
	if delay := m.node.ShutdownDelay; delay > 0 {
		m.log.Info("this replica answers queries until it stops", "in", delay)
		time.Sleep(delay)
	}
	return nil
}

// campaign waits for the Lease, leads as long as this replica holds it, and so on, until ctx ends.
func (m *leaseMode) campaign(ctx context.Context) error {
	m.log.Info("rota waits for its Lease", "lease", m.election.Lease())
	defer func() { m.stopServing() }()
	for {
		l, err := m.election.Wait(ctx)
		if err != nil {
			return nil //nolint:nilerr // ctx has ended
		}
		err = m.runTerm(ctx, l)
		var pause time.Duration
		if l.Err() != nil {
			pause = m.election.TakeoverTime() // a replica whose link flaps would take the Lease again each time, and never write a failover
			m.log.Warn("this replica has lost the Lease and leads no more", "lease", m.election.Lease(), "err", errors.Join(m.election.Err(), err))
			err = nil
		}
		l.Release()
		if m.node.stopping.Err() != nil {
			<-ctx.Done()
			return err
		}
		m.failure.Store(nil)
		if err != nil {
			m.failure.Store(&leadFailure{err, time.Now()})
			m.log.Error("this replica holds the Lease, but cannot lead: others may", "err", err, "again_in", leadAgainAfter)
			pause = leadAgainAfter
		}
		observing, end := context.WithTimeout(ctx, pause)
		m.election.Observe(observing)
		end()
	}
}

// errDiskHangs says that the log could not be opened in time, or that of the last term not closed.
var errDiskHangs = errors.New("a write to its data directory still waits for the disk")

// watchDisk ends the report that a full or slow disk has kept this replica from leading, when the disk works again. Its next term may be months away.
func (m *leaseMode) watchDisk(ctx context.Context) error {
	const room = 1 << 20 // the largest ConfigMap
	trial := filepath.Join(m.node.dir, "write-test")
	return lifecycle.RunDetached(ctx, func() {
		for clock.Pause(ctx, leadAgainAfter, nil) == nil {
			f := m.failure.Load()
			byDisk := f != nil && (errors.Is(f.err, syscall.ENOSPC) || errors.Is(f.err, syscall.EDQUOT) || errors.Is(f.err, errDiskHangs))
			if byDisk && files.WriteBytes(trial, 0o600, make([]byte, room)) == nil && os.Remove(trial) == nil {
				m.failure.CompareAndSwap(f, nil)
			}
		}
	})
}

// runTerm leads until this replica loses the Lease or ctx ends.
func (m *leaseMode) runTerm(ctx context.Context, l *kube.Leadership) error {
	begun := time.Now()
	data, err := m.object.Claim(l)
	if err != nil {
		return claimError{err}
	}
	m.follower.pause(data)
	defer m.follower.resume()
	t, err := m.openTerm(l, data)
	if err != nil {
		return err
	}
	m.term.Store(t)
	m.leaderChanged.Fire()
	m.serveStandbys()
	m.log.Info("this replica leads", "lease", m.election.Lease(), "took_over_in", time.Since(begun).Round(time.Millisecond))
	held, end := t.store.whileHeld(ctx)
	defer end()
	err = lifecycle.Run(held, m.log, t.parts)
	if st := t.store.stored.Load(); st != nil && st.Index() > m.follower.current.Load().state.Index() && t.complete.Load() {
		m.follower.use(st, t.own.raft.Cluster()) // the next leader may lack the events after it
	}
	m.keepUnstored(t)
	if l.Err() != nil && m.node.dns != nil { // the local copy finds the verdicts of those events again, before the probes end
		m.follower.lostLease.Store(new(time.Now()))
		m.node.local.decide(nil)
	}
	if ctx.Err() == nil { // otherwise the next process needs them
		m.node.localFile.setUnstored(nil)
	}
	m.term.Store(nil)
	t.own.detach()
	m.leaderChanged.Fire()
	return err
}

// claimError is a failure of the API server, or of rights that all replicas share. It says nothing about this replica once another one leads.
type claimError struct{ error }

// openTerm opens a log with the stored state.
func (m *leaseMode) openTerm(l *kube.Leadership, data map[string][]byte) (*leaseTerm, error) {
	n := m.node
	earlier, err := unpackWrites(data[storedWrites])
	if err != nil {
		m.log.Warn("it is unknown what earlier leaders changed in the DNS: the limits on changes count anew", "err", err)
	}
	t := &leaseTerm{store: &leaseStorage{
		Leadership: l, log: m.log, object: m.object, keys: n.keys.Store, earlier: inheritance{earlier, data[incomplete] != nil},
		onWrite: m.follower.copyLater, urgent: make(chan struct{}, 1),
	}}
	if t.own, err = m.openInTime(func() (*ownLog, error) { return m.openLog(n.current.config(), data[storedState], t.store) }); err != nil {
		return nil, err
	}
	var first, last lifecycle.Parts
	n.file.Between(func() {
		var built *build.Built
		if built, err = build.After(m.State(), n.current.config(), n.environment.Backend); err == nil {
			first, last, err = t.own.attach(built)
		}
	})
	if err != nil {
		return nil, errors.Join(err, t.own.close())
	}
	first.Add("state of the log", func(ctx context.Context) error { return m.followOwnLog(ctx, t) })
	first.Add("storing", func(ctx context.Context) error { return t.store.keepStored(ctx, t.own.raft, t.own.discovery.WasRead) }).Troubles(t.store.troubles)
	first.Add("unstored failovers", func(ctx context.Context) error { return m.watchUnstored(ctx, t) })
	t.parts = append(first, last...)
	return t, nil
}

func (m *leaseMode) openLog(cfg *config.Config, stored []byte, s storage) (*ownLog, error) {
	if len(stored) > 0 {
		in, err := unpack(stored)
		if err == nil {
			err = cluster.Inherit(m.node.dir, in)
		}
		switch {
		case errors.Is(err, cluster.ErrRunning):
			return nil, fmt.Errorf("%w, or %w", errDiskHangs, err)
		case errors.As(err, new(syscall.Errno)):
			return nil, fmt.Errorf("the stored state cannot be written to the data directory: %w", err)
		case err != nil:
			return nil, fmt.Errorf("the ConfigMap %s has a state that cannot be used: if a newer version of rota wrote it, run that version; to begin without overrides and answers, delete it: %w", m.object.Name(), err)
		}
	}
	return openOwnLog(m.node, cfg, s)
}

// maxOpenTime is how long a new holder keeps the Lease while its disk does not answer.
const maxOpenTime = 30 * time.Second

// openInTime gives up after maxOpenTime, or when the node stops. A log that opens later is closed.
func (m *leaseMode) openInTime(open func() (*ownLog, error)) (*ownLog, error) {
	ctx, cancel := context.WithTimeout(m.node.stopping, maxOpenTime)
	defer cancel()
	var own *ownLog
	opened := make(chan error)
	go func() {
		var err error
		own, err = open()
		select {
		case opened <- err:
		case <-ctx.Done():
			if err == nil {
				_ = own.close() // it has no new event
			}
		}
	}()
	select {
	case err := <-opened:
		return own, err
	case <-ctx.Done():
		return nil, cmp.Or(m.node.stopping.Err(), errDiskHangs)
	}
}

// followOwnLog makes the state of a term that of the replica, as soon as it has the services. A leader that has inherited none must not deny their names.
func (m *leaseMode) followOwnLog(ctx context.Context, t *leaseTerm) error {
	for raft := t.own.raft; ; {
		changed := raft.Changed()
		if m.hasServices(t.own) {
			break
		}
		if clock.Pause(ctx, 100*time.Millisecond, changed) != nil { // a cluster without Services changes no state
			return nil
		}
	}
	t.complete.Store(true)
	m.follower.use(t.own.raft.State(), t.own.raft.Cluster())
	lifecycle.FollowState(ctx, t.own.raft, m.follower.changed.Fire)
	return nil
}

// hasServices reports whether a log has services, or it is known that there are none.
func (m *leaseMode) hasServices(own *ownLog) bool {
	now, st := m.node.current.Load(), own.raft.State()
	if st.ServiceList().Len() > 0 {
		return own.discovery.WasRead()
	}
	hadNone := m.State().ServiceList().Len() == 0
	allRead := !slices.ContainsFunc(now.kubernetes.All(), func(s *kube.Source) bool { return !s.Status().Connected })
	return !st.IsEmpty() && own.discovery.WasRead() && now.cfg.Services.Len() == 0 && (hadNone || allRead && len(now.cfg.TargetFiles) == 0)
}

// indexForStandbys is kube.ElectionOptions.Index.
func (m *leaseMode) indexForStandbys() uint64 {
	if t := m.term.Load(); t != nil && t.own.stalledSince().IsZero() {
		return t.store.attemptedIndex.Load()
	}
	return 0
}

func (m *leaseMode) State() *state.State {
	if t := m.term.Load(); t != nil && t.complete.Load() {
		return t.own.raft.State()
	}
	return m.follower.current.Load().state
}

func (m *leaseMode) Records(after uint64, limit int) []explain.Record {
	if t := m.term.Load(); t != nil {
		return t.own.raft.Records(after, limit)
	}
	return nil
}

func (m *leaseMode) writesAfter(index uint64) (out []explain.Record) {
	if m.term.Load() != nil {
		return m.Records(index, 0)
	}
	for _, e := range m.follower.current.Load().writes {
		if e.Index > index {
			out = append(out, explain.Record{Event: e})
		}
	}
	return out
}

func (m *leaseMode) Now() time.Time {
	if t := m.term.Load(); t != nil {
		return t.own.raft.Now()
	}
	now := m.node.clock.Now()
	return now.Add(max(0, m.State().At().Sub(now.Round(0))))
}

func (m *leaseMode) Changed() <-chan struct{}       { return m.follower.changed.Wait() }
func (m *leaseMode) CaughtUp() <-chan struct{}      { return m.follower.caughtUp }
func (m *leaseMode) Cluster() string                { return m.follower.current.Load().cluster }
func (m *leaseMode) LeaderChanged() <-chan struct{} { return m.leaderChanged.Wait() }

func (m *leaseMode) leader() leaderAccess {
	if t := m.term.Load(); t != nil {
		return t.own
	}
	return leaderClient{m}
}

func (m *leaseMode) needOwnLog() (*ownLog, error) {
	if t := m.term.Load(); t != nil {
		return t.own, nil
	}
	return nil, m.notLeading(errors.New("the log says why"))
}

func (m *leaseMode) checkEdit(next *config.Config) error {
	return m.node.keys.CheckWithoutDisk(m.State(), next.DNS)
}
