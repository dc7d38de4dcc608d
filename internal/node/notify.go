package node

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
)

// The leader tells receivers what is wrong, and what they know is part of the state. A node that has no contact with a leader tells only that, what it has decided alone, its damaged files, and the dead addresses that stay in its answers. What receivers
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
	status      func() *status.View
	cluster     func() status.ClusterStatus
	local       *localDecider
	line        ownLine

	elections electionWatch
}

// view returns what this node may tell now.
func (n *notifications) view() notify.View {
	now := n.current.Load()
	v := notify.View{Now: n.events.Now(), Node: n.name, Receivers: now.receivers, Edited: now.since, Match: n.servicesThatMatch, Unstored: n.unstored()}
	if len(v.Receivers) == 0 || n.events.Cluster() == "" { // alerts are identified by the cluster, which a replica learns with its first state
		return v
	}
	s, term := n.events.Status(), n.leadingTerm.Load()
	v.Cluster, v.Line = s.Cluster, n.line
	all := sync.OnceValue(n.problemsToTell)
	commands := sync.OnceValue(n.commands)
	lastCommand := func(kind, about string) time.Time { return commands().Last(kind, about) }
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
		isOfServices := p.Named() != nil
		isOfDNS := p.ZonesFail() || p.Kind == "failing"
		isOfNode := p.StopsVerdicts() || ownFileIsDamaged
		if !isOfServices && !isOfDNS && !isOfNode {
			continue
		}
		isAboutOwnAnswers := p.Kind == "dead" || slices.ContainsFunc(p.Named(), alone)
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
func (n *notifications) storeTold(ctx context.Context, receiver, memory, title string) error {
	own, err := n.mode.needOwnLog()
	if err != nil {
		return err
	}
	e, err := own.raft.AppendLocal(ctx, state.Event{Kind: state.EventTold, Actor: n.name, Reason: title, Told: &state.Told{Receiver: receiver, Memory: memory}})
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
		ToLeader: n.mode.leader().handOverAlerts,
	}
}

func (own *ownLog) handOverAlerts(ctx context.Context, h notify.Handover) error {
	to, ok := own.raft.Leader()
	if !ok || to.Self { // its own Notifier takes them when the term begins
		return cluster.ErrNoLeader
	}
	return own.net.Call(ctx, to.ID, http.MethodPost, membership.AlertsPath, h, nil)
}

func (c leaderClient) handOverAlerts(ctx context.Context, h notify.Handover) error {
	return c.call(ctx, standbyAlertsPath, h, nil)
}

func (n *notifications) serveAlerts(ctx context.Context, _ link.Identity, h notify.Handover) (struct{}, error) {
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
			"kind", c.Kind, "level", string(c.Level), "trouble", string(c.Trouble))
	}
}

func notifyMetrics(m api.MetricWriter, all []notify.Status) {
	for _, s := range all {
		m.Counter("rota_notify_messages_total", "Messages to receivers of notifications.", s.Sent, "receiver", s.Name, "result", "sent")
		m.Counter("rota_notify_messages_total", "Messages to receivers of notifications.", s.Failed, "receiver", s.Name, "result", "failed")
		m.Gauge("rota_notify_consecutive_failures", "Tries in a row to tell a receiver that failed.", float64(s.Failures), "receiver", s.Name)
	}
}
