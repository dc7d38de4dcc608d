package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/files"
)

// The leader tells receivers what is wrong, and what they know is part of the state. A node that has no contact with a leader tells only that, what it has decided alone, and the dead addresses that stay in its answers. What receivers
// know from it is in a file, because it can order no event.

// toldFile has what receivers know from this node alone: memories by receiver.
const toldFile = "told.json"

// maxToldFile limits how much of the file is read, in bytes.
const maxToldFile = config.MaxReceivers * state.MaxToldMemory

// notifications gives a Notifier what is wrong, and stores what receivers know.
type notifications struct {
	*notify.Notifier
	log  *slog.Logger
	name string // of the node
	dir  string // the data directory
	*states
	mode        mode
	shared      bool // see notify.Topic.Shared
	current     *currentConfig
	leadingTerm *atomic.Uint64
	findings    func() []status.Finding

	telling sync.Mutex // held while toldFile is changed
}

// view returns what this node may tell now.
func (n *notifications) view() notify.View {
	now := n.current.Load()
	v := notify.View{Now: n.events.Now(), Node: n.name, Receivers: now.receivers, Edited: now.since, Match: n.servicesThatMatch}
	if len(v.Receivers) == 0 || n.events.Cluster() == "" { // alerts are identified by the cluster, which a replica learns with its first state
		return v
	}
	s, term := n.events.Status(), n.leadingTerm.Load()
	v.Cluster = s.Cluster
	all := sync.OnceValue(n.problemsToTell)
	if term != 0 {
		v.All = notify.Topic{Keeper: fmt.Sprintf("term %d", term), Problems: all, Memory: n.committed().Told, Store: n.storeTold}
	}
	stalled := s.StaleSince
	if since := n.local.aloneSince(); !since.IsZero() && s.Unwritten { // on a full disk StaleSince begins anew with each election
		stalled = time.Now().Add(since.Sub(v.Now) - leader.LocalAfter)
	}
	v.Own = notify.Topic{
		Keeper: "this node", Memory: n.toldHere, Store: n.storeToldHere, Shared: n.shared,
		Muted:    term != 0 || stalled.IsZero() || time.Since(stalled) < electedWithin || n.mode.anotherNotifies(),
		Problems: func() []notify.Notice { return ownProblems(all(), n.decided()) },
	}
	return v
}

// ownProblems returns what a node without a leader tells. Other problems of services are muted, or they would seem to be over when a leader is back.
func ownProblems(all []notify.Notice, st *state.State) (out []notify.Notice) {
	alone := func(service string) bool { return st.DecidedLocally(rota.Name(service + ".")) }
	for _, p := range all {
		if services := p.Named(); services != nil || p.StopsVerdicts() {
			p.Muted = services != nil && p.Kind != "dead" && !slices.ContainsFunc(services, alone)
			out = append(out, p)
		}
	}
	return out
}

func (n *notifications) problemsToTell() []notify.Notice {
	found := n.findings()
	out := make([]notify.Notice, len(found))
	for i := range found {
		out[i].Finding = &found[i]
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

// toldHere returns what a receiver knows from this node alone.
func (n *notifications) toldHere(receiver string) string {
	all, err := n.readTold()
	if err != nil {
		n.log.Warn("the file with what receivers of notifications know cannot be read, so they may be notified again", "err", err)
	}
	return all[receiver]
}

// readTold reads the file with what receivers know from this node alone.
func (n *notifications) readTold() (map[string]string, error) {
	all := map[string]string{}
	path := filepath.Join(n.dir, toldFile)
	info, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		return all, nil
	}
	if err == nil && info.Size() > maxToldFile {
		err = fmt.Errorf("%s is larger than %d bytes: remove it", path, maxToldFile)
	}
	if err != nil {
		return all, err
	}
	err = lifecycle.ReadJSON(path, &all)
	return all, err
}

// storeToldHere stores what a receiver knows from this node alone.
func (n *notifications) storeToldHere(_ context.Context, receiver, memory, _ string) error {
	n.telling.Lock()
	defer n.telling.Unlock()
	all, _ := n.readTold()
	all[receiver] = memory
	b, err := json.Marshal(all)
	if err != nil {
		return err
	}
	_, err = files.Write(filepath.Join(n.dir, toldFile), bytes.NewReader(b))
	return err
}

// testReceivers sends test messages for the API.
func (n *notifications) testReceivers(ctx context.Context, name, by string) []api.ReceiverTest {
	var out []api.ReceiverTest
	for _, r := range n.Test(ctx, name, by) {
		out = append(out, api.ReceiverTest{Receiver: r.Name, Type: r.Type, Took: r.Took, Error: r.Error, Warning: r.Warning})
	}
	return out
}

func (n *notifications) metrics(m api.MetricWriter) { notifyMetrics(m, n.Status()) }

func notifyMetrics(m api.MetricWriter, all []notify.Status) {
	for _, s := range all {
		m.Counter("rota_notify_messages_total", "Messages to receivers of notifications.", s.Sent, "receiver", s.Name, "result", "sent")
		m.Counter("rota_notify_messages_total", "Messages to receivers of notifications.", s.Failed, "receiver", s.Name, "result", "failed")
		m.Gauge("rota_notify_consecutive_failures", "Tries in a row to tell a receiver that failed.", float64(s.Failures), "receiver", s.Name)
	}
}
