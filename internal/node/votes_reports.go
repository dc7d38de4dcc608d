package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/agent"
	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/reportwire"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/text"
)

// reporting gives targets to agents, and takes their reports and that of this node to the leader.
type reporting struct {
	log              *slog.Logger
	name             string // of the node
	raft             *cluster.Node
	net              *membership.Network // nil: the node runs alone
	members          *membership.Members
	probing          *probing
	leadingTerm      *atomic.Uint64
	decisionsChanged *lifecycle.Signal
	sites            *sites
	grace            *startGrace

	unanswered    atomic.Pointer[unanswered] // nil: the last report was answered
	inbox         *cluster.Inbox
	selfReports   *cluster.SelfReports
	listedTargets listedTargets    // for agents
	agentsChanged lifecycle.Signal // fired when the state or the leader may have changed; apart from decisionsChanged, since many agents may wait for it
}

// leadershipID identifies the current leader and, on this node, its term, so that it changes with every change of
// leader. It is empty if no leader is known.
func (rp *reporting) leadershipID() string {
	if term := rp.leadingTerm.Load(); term != 0 {
		return "here:" + strconv.FormatUint(term, 10)
	}
	if m, ok := rp.raft.Leader(); ok && !m.Self {
		return m.ID
	}
	return ""
}

// sendReports sends this vantage's reports to the leader.
func (rp *reporting) sendReports(ctx context.Context) error {
	votes := func() *rota.Report { return rp.grace.addTo(rp.probing.votes()) }
	o := &cluster.Outbox{
		Vantage: rp.name, Report: votes, ReportChanged: rp.probing.reportChanged.Wait,
		Table: rp.raft.Table, TableChanged: rp.raft.Changed,
		Leader: rp.reportTarget, LeaderChanged: rp.decisionsChanged.Wait,
		Send: rp.sendOwnReport,
		Local: func() *cluster.Inbox {
			if rp.leadingTerm.Load() == 0 {
				return nil
			}
			return rp.inbox
		},
		Log: rp.log.With("component", "vantage"),
	}
	return o.Run(ctx)
}

// reportTarget returns the leadershipID, or "" while this node is no vantage: it has just joined, or was removed.
func (rp *reporting) reportTarget() string {
	if !rp.isVantage(rp.raft.State()) {
		return ""
	}
	return rp.leadershipID()
}

// isVantage reports whether this node is one of the vantages.
func (rp *reporting) isVantage(st *state.State) bool {
	return slices.ContainsFunc(st.SpecWithoutServices().Vantages, func(v rota.Vantage) bool { return v.Name == rp.name && !v.Agent })
}

// knownReports returns the reports that this node has: all on the leader, its own elsewhere.
func (n *Node) knownReports() []*rota.Report {
	if own := n.own.Load(); own != nil && n.Leads() {
		return own.raft.Reports()
	}
	r := n.probing.ownReport()
	r.At = n.clock.Now()
	return []*rota.Report{r}
}

// sendReport sends a packed report to the leader: this node's own, or that of an agent.
func (rp *reporting) sendReport(ctx context.Context, vantage, site string, age time.Duration, b []byte) error {
	leader, ok := rp.raft.Leader()
	switch {
	case rp.net == nil || !ok:
		return cluster.ErrNoLeader
	case leader.Self:
		return cluster.ErrNotLeader // this node has not begun to lead, or has just stopped
	}
	h := http.Header{}
	if vantage != "" {
		h.Set(agent.VantageHeader, vantage)
		h.Set(agent.AgeHeader, agent.FormatAge(age))
		h.Set(agent.SiteHeader, site)
	}
	return agent.PostReport(ctx, rp.net.Port.Client(), "https://"+leader.ID, h, b)
}

// serveReports handles the reports that other nodes and agents send.
func (rp *reporting) serveReports(agents http.Handler) http.HandlerFunc {
	return func(rw http.ResponseWriter, r *http.Request) {
		who, ok := link.PeerOf(r.Context())
		if !ok || who.Role != link.Node {
			agents.ServeHTTP(rw, r)
			return
		}
		b, err := io.ReadAll(http.MaxBytesReader(rw, r.Body, reportwire.MaxPacked))
		if err != nil {
			err = &agent.Refusal{Status: http.StatusRequestEntityTooLarge, Text: fmt.Sprintf("the report is incomplete, or has more than %d bytes", reportwire.MaxPacked)}
		} else {
			err = rp.takeFromNode(who, r, b)
		}
		if err != nil {
			agent.RefusalOf(err).Answer(rw)
			return
		}
		rw.WriteHeader(http.StatusNoContent)
	}
}

// takeFromNode takes a report from another node: its own, or that of an agent.
func (rp *reporting) takeFromNode(who link.Identity, r *http.Request, b []byte) error {
	vantage := r.Header.Get(agent.VantageHeader)
	name, ok := nameOf(rp.raft.State(), who)
	if !ok {
		return reportRefusal(fmt.Errorf("%s is not a member of the cluster yet: %w", who, cluster.ErrUnknownVantage))
	}
	if vantage == "" {
		if err := rp.inbox.Receive(name, r.RemoteAddr, 0, b); err != nil {
			return reportRefusal(err)
		}
		return nil
	}
	if !membership.IsAcceptedAgent(rp.raft.State(), vantage) {
		return reportRefusal(fmt.Errorf("%s sent a report of %s, which is not an accepted agent: %w", who, text.CleanReason("%s", vantage), cluster.ErrUnknownVantage))
	}
	age, err := agent.ParseAge(r.Header.Get(agent.AgeHeader))
	if err != nil {
		return &agent.Refusal{Status: http.StatusBadRequest, Text: err.Error()}
	}
	if err := rp.inbox.Receive(vantage, r.RemoteAddr+" by "+who.Name, age, b); err != nil {
		return reportRefusal(err)
	}
	rp.sites.set(vantage, r.Header.Get(agent.SiteHeader))
	return nil
}

// takeReport takes the report of an agent, or sends it on to the leader.
func (rp *reporting) takeReport(ctx context.Context, name, site, from string, b []byte) error {
	if rp.leadingTerm.Load() != 0 {
		if !membership.IsAcceptedAgent(rp.raft.State(), name) { // the name may be a node's by now, or the agent is no longer accepted
			return reportRefusal(fmt.Errorf("%s is not an accepted agent: %w", name, cluster.ErrUnknownVantage))
		}
		if err := rp.inbox.Receive(name, from, 0, b); err != nil {
			return reportRefusal(err)
		}
		rp.sites.set(name, site)
		return nil
	}
	if err := rp.sendReport(ctx, name, site, 0, b); err != nil {
		return reportRefusal(err)
	}
	return nil
}

// reportRefusal returns the answer to a report that was refused. It tells the sender what to do. An answer that came
// from the leader is not changed.
func reportRefusal(err error) *agent.Refusal {
	r := *agent.RefusalOf(err)
	for _, k := range []struct {
		err    error
		status int
		word   string
	}{
		{cluster.ErrUnknownVantage, http.StatusForbidden, ""},
		{cluster.ErrWrongVantage, http.StatusForbidden, ""},
		{cluster.ErrReplay, http.StatusConflict, agent.RefusedOldReport},
		{cluster.ErrTooOld, http.StatusConflict, agent.RefusedOldReport},
		{cluster.ErrDuplicateSender, http.StatusConflict, agent.RefusedDuplicateName},
		{reportwire.ErrTable, http.StatusConflict, agent.RefusedOtherTargets},
		{cluster.ErrTooManyReports, http.StatusTooManyRequests, ""},
		{reportwire.ErrReport, http.StatusBadRequest, ""},
		{cluster.ErrNotLeader, http.StatusMisdirectedRequest, ""},
	} {
		if errors.Is(err, k.err) {
			r.Status, r.Code = k.status, k.word
			break
		}
	}
	return &r
}

// agentTargets returns the targets for agents. It is nil while there is no configuration, and empty if there are no
// checks.
func (rp *reporting) agentTargets() []rota.Target {
	st := rp.raft.State()
	if ts := rp.listedTargets.get(st.TargetSet()); len(ts) > 0 || st.ServiceList().Len() == 0 {
		return ts
	}
	return []rota.Target{}
}

// agentName returns the name of the agent that sent a request, or why it must ask another node.
func (rp *reporting) agentName(r *http.Request) (string, error) {
	who, ok := link.PeerOf(r.Context())
	if !ok || who.Role != link.Agent {
		return "", errors.New("only agents may send this request")
	}
	return who.Name, rp.members.RefusesAgents()
}

// vantageStats returns the counters of the vantages that report to this node.
func (n *Node) vantageStats() (stats []cluster.VantageStats) {
	if own := n.own.Load(); own != nil {
		stats, _ = own.reporting.inbox.Stats()
	}
	return stats
}

// followState wakes the agents that wait for targets, and all who wait for reports.
func (rp *reporting) followState(ctx context.Context) error {
	var last *state.State
	leadership := ""
	for {
		applied, reports, leader := rp.raft.Changed(), rp.raft.ReportsChanged(), rp.raft.LeaderChanged()
		if st, now := rp.raft.State(), rp.leadershipID(); st != last || now != leadership {
			last, leadership = st, now
			rp.agentsChanged.Fire()
		}
		rp.decisionsChanged.Fire()
		select {
		case <-ctx.Done():
			return nil
		case <-applied:
		case <-reports:
		case <-leader:
		}
	}
}

// nameOf returns the name that the cluster has for a node.
func nameOf(st *state.State, who link.Identity) (string, bool) {
	for _, x := range st.Members().Nodes() {
		if x.ID == who.ID && who.ID != "" || who.ID == "" && x.Name == who.Name {
			return x.Name, true
		}
	}
	return "", false
}

// listedTargets is the last list of targets that an agent asked for. Without agents there is none, which saves memory.
type listedTargets struct {
	mu   sync.Mutex // guards the fields below
	of   state.TargetSet
	list []rota.Target
}

// get returns the same slice until the targets change, by which the servers for agents see that nothing is new.
func (l *listedTargets) get(set state.TargetSet) []rota.Target {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.list == nil || !set.Same(l.of) {
		l.list = set.Targets()
	}
	l.of = set
	return l.list
}

// selfReportTimeout limits how long a self-report waits for a leader. Elections take less.
const selfReportTimeout = 5 * time.Second

// sendSelfReport is api.Options.Say.
func (n *Node) sendSelfReport(ctx context.Context, x state.EndpointReport) error {
	own, err := n.mode.needOwnLog()
	if err != nil {
		return err
	}
	return own.reporting.sendSelfReport(ctx, x)
}

// sendSelfReport sends what an endpoint reports about itself, or a person about it, to the leader. Without a leader it
// tries again until selfReportTimeout.
func (rp *reporting) sendSelfReport(ctx context.Context, x state.EndpointReport) error {
	ctx, cancel := context.WithTimeout(ctx, selfReportTimeout)
	defer cancel()
	for unsure := false; ; {
		changes := rp.decisionsChanged.Wait()
		leader, ok := rp.raft.Leader()
		var err error
		switch {
		case !ok:
			err = cluster.ErrNoLeader
		case leader.Self:
			_, err = rp.takeSelfReport(ctx, link.Identity{}, x)
		default:
			err = rp.net.Call(ctx, leader.ID, http.MethodPost, membership.SelfReportPath, x, nil)
		}
		lost := errors.Is(err, cluster.ErrNotLeader) || errors.Is(err, cluster.ErrNoLeader) || errors.Is(err, cluster.ErrNoAnswer)
		switch {
		case unsure && errors.Is(err, api.ErrSaidBefore):
			return nil // the first attempt worked, and its answer was lost
		case !lost:
			return err
		}
		unsure = unsure || errors.Is(err, cluster.ErrNoAnswer)
		if clock.Pause(ctx, 300*time.Millisecond, changes) != nil {
			return fmt.Errorf("%w: %w", api.ErrNoLeader, err)
		}
	}
}

// takeSelfReport takes such a report on the leader.
func (rp *reporting) takeSelfReport(_ context.Context, _ link.Identity, x state.EndpointReport) (struct{}, error) {
	_, err := rp.selfReports.Receive(x)
	switch {
	case errors.Is(err, cluster.ErrOldSelfReport), errors.Is(err, cluster.ErrDuplicateSelfReporter):
		err = fmt.Errorf("%w: %w", api.ErrSaidBefore, err)
	case errors.Is(err, cluster.ErrTooManySelfReports):
		err = fmt.Errorf("%w: %w", api.ErrSaidOften, err)
	}
	return struct{}{}, err
}

// healthagents passes the reports of NectGmbH's healthagents on to the leader.
func (own *ownLog) healthagents(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return own.healthd.Run(ctx) })
	g.Go(func() error {
		return own.relay.Run(ctx, func(ctx context.Context, vantage string, age time.Duration, r *rota.Report) error {
			b := own.raft.Table().Pack(r)
			if own.net != nil {
				own.net.NoteHealthagent(vantage)
			}
			if own.node.Leads() {
				return own.reporting.inbox.Receive(vantage, "healthagent", age, b)
			}
			return own.reporting.sendReport(ctx, vantage, "", age, b)
		})
	})
	return g.Wait()
}

func healthagentFiles(h *config.Healthagent) agent.TLSFiles {
	return agent.TLSFiles{Cert: h.CertFile, Key: h.KeyFile, CA: h.ClientCAFile}
}

// openHealthd opens the listener for NectGmbH's healthagents if it is configured.
func (own *ownLog) openHealthd(cfg *config.Config) error {
	n := own.node
	h := cfg.Healthagent
	if h == nil {
		return nil
	}
	accept := func() []string {
		var names []string
		for _, v := range own.raft.State().SpecWithoutServices().Vantages {
			if v.Agent {
				names = append(names, v.Name)
			}
		}
		return names
	}
	var err error
	if own.relay, err = agent.NewRelay(agent.RelayOptions{
		Accept: accept, LeaderChanged: own.raft.LeaderChanged, Log: n.log.With("component", "healthagent"),
	}); err != nil {
		return err
	}
	own.healthd, err = agent.NewHealthd(agent.HealthdOptions{
		Listen: h.Listen, TLS: healthagentFiles(h),
		Accept: accept,
		Nodes: func() []string {
			names := []string{n.name}
			for _, x := range own.raft.State().Members().Nodes() {
				names = append(names, x.Name)
			}
			return names
		},
		Targets: func() []rota.Target { return own.reporting.listedTargets.get(own.raft.State().TargetSet()) },
		Report:  own.relay.Offer,
		Log:     n.log.With("component", "healthagent"),
	})
	if err != nil { // a bad certificate: the node runs without healthagents
		own.healthd, own.relay, own.healthdError = nil, nil, fmt.Errorf("rota accepts no reports of healthagents until it is restarted: %w", err)
		n.log.Error(own.healthdError.Error())
		return nil
	}
	return own.healthd.Listen(context.Background())
}
