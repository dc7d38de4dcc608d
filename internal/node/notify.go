package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"log/slog"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/incident"
	"github.com/rota-dns/rota/internal/node/evidence"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/files"
)

// The leader tells receivers what is wrong, and what they know is part of the state. A node that has no contact with a leader tells only that, what it has decided alone, its damaged files, the strict names that it withholds, and the dead addresses that stay in its answers. What receivers
// know from it is in a file, because it can order no event.

// notifications gives a Notifier what is wrong, and stores what receivers know.
type notifications struct {
	*notify.Notifier
	log  *slog.Logger
	name string // of the node
	file *toldFile
	*states
	mode        mode
	shared      bool // see notify.Topic.Shared
	current     *currentConfig
	leadingTerm *atomic.Uint64
	status      func() status.OwnView
	cluster     func() status.ClusterStatus
	local       *localDecider
	line        ownLine
	incidents   *incident.Journal

	elections electionWatch
}

// view returns what this node may tell now.
func (n *notifications) view() notify.View {
	now := n.current.Load()
	v := notify.View{Now: n.events.Now(), Node: n.name, Receivers: now.receivers, Edited: now.since, Match: n.servicesThatMatch, Unstored: n.unstored()}
	v.ExternalURL, v.IncidentOf = n.current.config().API.ExternalURL, n.incidentOf
	if len(v.Receivers) == 0 || n.events.Cluster() == "" { // alerts are identified by the cluster, which a replica learns with its first state
		return v
	}
	s, term := n.events.Status(), n.leadingTerm.Load()
	v.Cluster, v.Line = s.Cluster, n.line
	all := sync.OnceValue(n.problemsToTell)
	commands := sync.OnceValue(n.commands)
	lastCommand := func(kind problem.Kind, about string) time.Time { return commands().Last(kind, about) }
	if term != 0 {
		v.All = notify.Topic{Keeper: fmt.Sprintf("term %d", term), Problems: all, Memory: n.committed().Told, Store: n.storeTold}
		v.All.LastCommand = lastCommand
	}
	present := sync.OnceValue(n.status)
	v.ReturnOf = func(service string) status.Return { return present().ReturnOf(service) }
	v.Briefing = func(only map[string]bool, told []*status.Finding) status.Briefing {
		return present().Briefing(only, told)
	}
	if s.StaleSince.IsZero() && !n.decided().DecidesAlone() {
		v.Leader = &notify.Topic{Problems: all, Memory: n.committed().Told}
	}
	isStale := !s.StaleSince.IsZero() && time.Since(s.StaleSince) >= electedWithin
	leaderCannotTell := term == 0 && (isStale || n.decidesBesideLeader())
	v.Own = notify.Topic{
		Keeper: "this node", Memory: n.file.memory, Store: n.storeToldHere, Shared: n.shared, LastCommand: lastCommand,
		Muted:    !leaderCannotTell || n.mode.anotherNotifies(),
		Problems: func() []notify.Notice { return ownProblems(all(), n.decided(), n.name) },
	}
	if since := n.elections.stalledSince(v.Now, s); !since.IsZero() {
		v.Own.Muted = n.mode.anotherNotifies()
		v.Own.Problems = func() []notify.Notice {
			return withStall(ownProblems(all(), n.decided(), n.name), status.NoLeaderLasts(n.name, since))
		}
	}
	return v
}

func (n *notifications) incidentOf(service string, from, until time.Time) string {
	return n.incidents.IDOf(rota.Name(service+"."), from, until)
}

func (n *notifications) commands() status.Commands {
	own, _ := n.local.decisions()
	return n.status().Commands(own.Orders)
}

// decidesBesideLeader reports whether this node decides alone although it follows a leader, because the leader gets too
// few votes. For example, a firewall lets no connection reach the leader's server. The leader then never learns of this
// node's failover, so this node must tell it.
func (n *notifications) decidesBesideLeader() bool {
	lacksVotes := func(t rota.Trouble) bool { return t.Kind == rota.TroubleMissingVotes }
	return n.decided().DecidesAlone() && slices.ContainsFunc(n.cluster().Troubles, lacksVotes)
}

// ownProblems returns what a node without a leader tells. Other problems of services and of their DNS are muted,
// or they would seem to be over when a leader is back.
func ownProblems(all []notify.Notice, st *state.State, node string) (out []notify.Notice) {
	alone := func(service string) bool { return st.DecidesAlone() && st.DecidedLocally(rota.Name(service+".")) }
	for _, p := range all {
		ownFileIsDamaged := p.TroubleKind == rota.TroubleDamagedFile && p.Node == node // it may have lost commands with --here
		withholdsNames := p.TroubleKind == rota.TroubleStrictUnknown && p.Node == node
		isOfServices := p.Named() != nil
		isOfDNS := p.ZonesFail() || p.Kind == problem.KindFailing
		isOfNode := p.StopsVerdicts() || ownFileIsDamaged || withholdsNames
		if !isOfServices && !isOfDNS && !isOfNode {
			continue
		}
		isAboutOwnAnswers := p.Kind == problem.KindDead || withholdsNames || slices.ContainsFunc(p.Named(), alone)
		isDNSForLeader := isOfDNS && !st.DecidesAlone()
		isForLeader := p.IsUnready() || isDNSForLeader || isOfServices && !isAboutOwnAnswers
		p.Muted = p.Muted || isForLeader
		out = append(out, p)
	}
	return out
}

func (n *notifications) problemsToTell() []notify.Notice {
	found := n.status().Findings()
	out := make([]notify.Notice, 0, len(found))
	for i := range found {
		f := &found[i]
		out = append(out, notify.Notice{Finding: f, Muted: f.OnlyContinues})
		if f.Prolongs != nil {
			out = append(out, notify.Notice{Finding: f.Prolongs, Muted: true})
		}
	}
	return out
}

// servicesThatMatch returns the services that one of the patterns names.
func (n *notifications) servicesThatMatch(patterns []string) map[string]bool {
	st, out := n.committed(), map[string]bool{}
	for _, p := range patterns {
		for _, name := range st.Matcher().MatchServices(p) {
			out[name.Short()] = true
		}
	}
	return out
}

// storeTold stores what a receiver knows in the state of the cluster.
func (n *notifications) storeTold(ctx context.Context, receiver, memory, step string) error {
	own, err := n.mode.needOwnLog()
	if err != nil {
		return err
	}
	e, err := own.raft.AppendLocal(ctx, state.Event{Kind: state.EventTold, Actor: n.name, Reason: step, Told: &state.Told{Receiver: receiver, Memory: memory}})
	if err != nil {
		return err
	}
	return own.storage.awaitStored(ctx, e.Index) // the next leader must resolve what this one sends
}

// storeToldHere stores what a receiver knows from this node alone.
func (n *notifications) storeToldHere(ctx context.Context, receiver, memory, _ string) error {
	return n.file.store(ctx, receiver, memory)
}

func (n *notifications) unstored() *notify.Unstored {
	return &notify.Unstored{
		Memory: func(receiver string) string { return n.file.memory(unstoredPrefix + receiver) },
		Keep: func(ctx context.Context, receiver, memory string) {
			if err := n.file.store(ctx, unstoredPrefix+receiver, memory); err != nil {
				n.log.Warn("sent alerts are not stored yet, so they may not be resolved after a restart", "receiver", receiver, "err", err)
			}
		},
		ToLeader: func(ctx context.Context, h notify.Handover) error {
			_, err := alertsCall.ask(ctx, n.mode.leader(), h) // a new leader's own Notifier takes them when its term begins
			return err
		},
	}
}

func (n *notifications) serveAlerts(ctx context.Context, h notify.Handover) (struct{}, error) {
	return struct{}{}, n.Adopt(ctx, h)
}

// testReceivers sends test messages for the API.
func (n *notifications) testReceivers(ctx context.Context, name, by string) []api.ReceiverTest {
	var out []api.ReceiverTest
	for _, r := range n.Test(ctx, name, by) {
		out = append(out, api.ReceiverTest{Receiver: r.Name, Type: r.Type, Took: r.Took, Error: r.Error, Warning: r.Warning})
	}
	return out
}

func (n *notifications) metrics(m api.MetricWriter) {
	notifyMetrics(m, n.Status())
	problemMetrics(m, n.status().CountProblems())
}

func problemMetrics(m api.MetricWriter, counts map[status.ProblemClass]int) {
	for c, count := range counts {
		m.Gauge("rota_problems", "Problems that rota status lists now.", float64(count),
			"kind", string(c.Kind), "level", string(c.Level), "trouble", string(c.Trouble))
	}
}

func notifyMetrics(m api.MetricWriter, all []notify.Status) {
	for _, s := range all {
		m.Counter("rota_notify_messages_total", "Messages to receivers of notifications.", s.Sent, "receiver", s.Name, "result", "sent")
		m.Counter("rota_notify_messages_total", "Messages to receivers of notifications.", s.Failed, "receiver", s.Name, "result", "failed")
		m.Gauge("rota_notify_consecutive_failures", "Tries in a row to tell a receiver that failed.", float64(s.Failures), "receiver", s.Name)
	}
}

// electionWatch makes one problem of elections that follow each other. A disk that is nearly full takes the small entries of each new leader, and no
// verdicts. So each election would interrupt the problem, before it has lasted long enough for a message.
type electionWatch struct {
	mu          sync.Mutex // guards the fields below
	term        uint64
	first, last time.Time // of these elections
	unwritten   bool      // the log of this node has failed between them
}

// stalledSince returns since when no leader lasts because of the disks, or zero.
func (w *electionWatch) stalledSince(now time.Time, s cluster.Status) time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now.Sub(w.last) > 2*electedWithin {
		w.first, w.unwritten = now, false
	}
	if s.Term != w.term {
		w.term, w.last = s.Term, now
	}
	if w.unwritten = w.unwritten || s.Unwritten; !w.unwritten || w.last.Sub(w.first) < electedWithin {
		return time.Time{}
	}
	return w.first
}

// withStall returns the problems with this one in place of those that the steps of each election cause. One with the same id says more, and stays.
func withStall(all []notify.Notice, f *status.Finding) []notify.Notice {
	stall := notify.Notice{Finding: f}
	if i := slices.IndexFunc(all, func(p notify.Notice) bool { return slices.Equal(p.IDs(), stall.IDs()) }); i >= 0 {
		stall = all[i]
	}
	return slices.Insert(slices.DeleteFunc(all, func(p notify.Notice) bool { return p.StopsVerdicts() }), 0, stall)
}

const (
	toldFileName   = "told.json"
	maxToldFile    = 2 * config.MaxReceivers * state.MaxToldMemory // bytes
	toldFileRoom   = 256 << 10                                     // bytes that are reserved for a full disk: some hundred alerts
	toldAgainAfter = 10 * time.Second

	unstoredPrefix = "as leader: " // before the name of a receiver, for notify.Unstored
)

// toldFile has what receivers know from this node, and the state does not have: memories by receiver. Only run waits for the disk.
type toldFile struct {
	log     *slog.Logger
	path    string
	current *currentConfig
	writes  chan chan error // requests, each for its result

	mu       sync.Mutex // guards memories
	memories map[string]string
}

func openToldFile(log *slog.Logger, dir string, current *currentConfig) *toldFile {
	f := &toldFile{log: log, path: filepath.Join(dir, toldFileName), current: current, writes: make(chan chan error, 1)}
	text, err := files.ReadRegular(f.path, maxToldFile)
	if err == nil {
		err = json.Unmarshal(text, &f.memories)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("the file with what receivers of notifications know cannot be read, so they may be notified again", "file", f.path, "err", err)
	}
	if f.memories == nil {
		f.memories = map[string]string{}
	}
	return f
}

func (f *toldFile) memory(key string) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.memories[key]
}

// store replaces a memory, and waits for the disk. After an error it is written later.
func (f *toldFile) store(ctx context.Context, key, memory string) error {
	f.mu.Lock()
	f.memories[key] = memory
	f.mu.Unlock()
	result := make(chan error, 1)
	select {
	case f.writes <- result:
	case <-ctx.Done():
		select {
		case f.writes <- result:
		default: // another request waits, and will write this, too
		}
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// run writes the file until ctx ends. It does so as soon as there are receivers, to reserve its room.
func (f *toldFile) run(ctx context.Context) error {
	return lifecycle.RunDetached(ctx, func() {
		for written := false; ctx.Err() == nil; {
			if !written && len(f.current.Load().receivers) > 0 {
				written = f.write() == nil
			}
			select {
			case result := <-f.writes:
				err := f.write()
				written = err == nil
				result <- err
			case <-time.After(toldAgainAfter):
			case <-ctx.Done():
			}
		}
	})
}

func (f *toldFile) write() error {
	f.mu.Lock()
	text, err := json.Marshal(f.memories)
	f.mu.Unlock()
	if err != nil {
		return err
	}
	return files.WritePadded(f.path, text, toldFileRoom)
}

// ownLine is the notify.Line of a node.
type ownLine struct {
	state        func() *state.State
	lastProbes   func(rota.TargetID) (probe.LastProbes, bool)
	ownAddresses func() []netip.Addr

	now        func() time.Time // as notify.View.Now; quorums and writes have times of the machine's clock
	lastQuorum func() time.Time
	publishers func() []status.PublisherStatus
	locations  func() []readiness.Publisher // where the publishers write
}

// remoteTargets yields the targets on other machines that this node has probed.
func (l ownLine) remoteTargets(st *state.State) iter.Seq2[rota.Target, rota.Streak] {
	return func(yield func(rota.Target, rota.Streak) bool) {
		own := l.ownAddresses()
		for id := range st.TargetSet().IDs() {
			target, _ := st.Target(id)
			if !isRemote(target.Address, own) {
				continue
			}
			if last, ok := l.lastProbes(id); ok && !yield(target, last.Streak) {
				return
			}
		}
	}
}

// Silence counts a refused connection or a bad answer as an answer, because it needs a working line too.
func (l ownLine) Silence() notify.Silence {
	var lastAnswer, lastProbe time.Time
	var falls []time.Time
	for target, streak := range l.remoteTargets(l.state()) {
		class := streak.Last.Class
		isSilent := class.OwnFailure() || class.Unreachable() && class != rota.ClassRefused
		switch {
		case !isSilent:
			lastAnswer = rota.Later(lastAnswer, streak.Last.At)
		case streak.Status != rota.Up:
			falls = append(falls, streak.Since)
			lastProbe = rota.Later(lastProbe, probeBegan(target, streak))
		}
	}
	falls = slices.DeleteFunc(falls, func(fall time.Time) bool { return !fall.After(lastAnswer) })
	if len(falls) == 0 {
		return notify.Silence{}
	}
	return notify.Silence{From: slices.MinFunc(falls, time.Time.Compare), Until: lastProbe}
}

// probeBegan returns the earliest time at which the last probe of a target can have begun.
func probeBegan(target rota.Target, streak rota.Streak) time.Time {
	return streak.Last.At.Add(-target.Check.Timeout)
}

// MayRecover also counts this node's own votes. Without a leader, the verdict on a silent endpoint stays "up", and the
// node reports the dead address because of its vote.
func (l ownLine) MayRecover(since time.Time) bool {
	st := l.state()
	for target, streak := range l.remoteTargets(st) {
		stillFails := streak.Last.Status != rota.Up && probeBegan(target, streak).After(since)
		isDown := st.Verdict(target.ID).Status == rota.Down || streak.Status == rota.Down
		if isDown && !stillFails {
			return true
		}
	}
	return false
}

func (l ownLine) IsRemote(a netip.Addr) bool { return isRemote(a, l.ownAddresses()) }

func isRemote(a netip.Addr, own []netip.Addr) bool {
	return !a.IsLoopback() && !slices.Contains(own, a)
}

func (l ownLine) LastContact() time.Time {
	last, locations := l.lastQuorum(), sync.OnceValue(l.locations)
	for _, p := range l.publishers() {
		var written time.Time
		for _, zone := range p.Zones {
			written = rota.Later(written, zone.Written)
		}
		if written.After(last) && l.writesToOtherMachine(p, locations()) {
			last = written
		}
	}
	if last.IsZero() {
		return last
	}
	return l.now().Add(-time.Since(last))
}

// writesToOtherMachine is false if that is not certain, as with a command, or with the API server of Kubernetes.
func (l ownLine) writesToOtherMachine(p status.PublisherStatus, locations []readiness.Publisher) bool {
	mayBeLocal := func(s readiness.Server) bool {
		return len(s.Addresses) == 0 || slices.ContainsFunc(s.Addresses, func(a netip.Addr) bool { return !l.IsRemote(a) })
	}
	return slices.ContainsFunc(locations, func(at readiness.Publisher) bool {
		isAtHost := at.Kind == readiness.Hosted && p.Type != "kubernetes-service"
		isAtOtherServers := at.Kind == readiness.OwnServers && !slices.ContainsFunc(at.Primaries, mayBeLocal)
		return at.Name == p.Publisher && (isAtHost || isAtOtherServers)
	})
}

// newOwnLine needs n.prober and n.machines.
func (n *Node) newOwnLine(now func() time.Time) ownLine {
	return ownLine{
		state: n.states.decided, lastProbes: n.prober.LastProbes, ownAddresses: n.machines.ownAddresses,
		now: now, lastQuorum: n.lastQuorum, publishers: n.current.publisherStatus,
		locations: func() []readiness.Publisher {
			return evidence.Publishers(context.Background(), n.current.config(), n.machines.lastResolved)
		},
	}
}

// lastQuorum returns when this node last had a quorum that includes other nodes, or zero.
func (n *Node) lastQuorum() time.Time {
	own := n.own.Load()
	if own == nil || own.raft.Status().Voters < 2 {
		return time.Time{}
	}
	return own.raft.Contact().Last
}
