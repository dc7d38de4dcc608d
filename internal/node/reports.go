package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/rota-dns/rota/internal/agent"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/rota"
)

// leadershipID identifies the current leader and, on this node, its term, so that it changes with every change of
// leader. It is empty if no leader is known.
func (n *Node) leadershipID() string {
	if term := n.leadingTerm.Load(); term != 0 {
		return "here:" + strconv.FormatUint(term, 10)
	}
	if m, ok := n.raft.Leader(); ok && !m.Self {
		return m.ID
	}
	return ""
}

// agentsChange returns a channel that is closed when the state or the leader may have changed.
func (n *Node) agentsChange() <-chan struct{} { return n.agentsChanged.wait() }

// sendReports sends this vantage's reports to the leader.
func (n *Node) sendReports(ctx context.Context) error {
	o := &cluster.Outbox{
		Vantage: n.name, Report: n.ownReport, ReportChanged: n.reportChanged.wait,
		Table: func() *rota.Table { return n.raft.State().Table() }, TableChanged: n.raft.Changed,
		Format: n.reportFormat, Leader: n.reportTarget, LeaderChanged: n.decisionsChanged.wait,
		Send: func(ctx context.Context, b []byte) error { return n.sendReport(ctx, "", "", 0, b) },
		Local: func() *cluster.Inbox {
			if n.leadingTerm.Load() == 0 {
				return nil
			}
			return n.inbox
		},
		Log: n.log.With("component", "vantage"),
	}
	return o.Run(ctx)
}

// reportFormat returns the newest format of reports that all nodes read.
func (n *Node) reportFormat() rota.ReportFormat { return n.raft.State().ReportFormat() }

// reportTarget returns the leadershipID, or "" while this node is no vantage: it has just joined, or was removed.
func (n *Node) reportTarget() string {
	if !n.isVantage(n.raft.State()) {
		return ""
	}
	return n.leadershipID()
}

// isVantage reports whether this node is one of the vantages.
func (n *Node) isVantage(st *rota.State) bool {
	return slices.ContainsFunc(st.SpecWithoutServices().Vantages, func(v rota.Vantage) bool { return v.Name == n.name && !v.Agent })
}

// knownReports returns the reports that this node has: all on the leader, its own elsewhere.
func (n *Node) knownReports() []*rota.Report {
	if n.leadingTerm.Load() != 0 {
		return n.raft.Reports()
	}
	r := n.ownReport()
	r.At = n.clock.Now()
	return []*rota.Report{r}
}

// ownReport returns the results of this node's probes, and why it abstains if it does.
func (n *Node) ownReport() *rota.Report {
	r := *n.prober.Report()
	r.Vantage = n.name
	r.Abstain = n.selfCheck.abstention().Text
	return &r
}

// sendReport sends a packed report to the leader: this node's own, or that of an agent.
func (n *Node) sendReport(ctx context.Context, vantage, site string, age time.Duration, b []byte) error {
	leader, ok := n.raft.Leader()
	switch {
	case n.net == nil || !ok:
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
	return agent.PostReport(ctx, n.net.port.Client(), "https://"+leader.ID, h, b)
}

// reports handles the reports that other nodes and agents send.
func (n *Node) reports(agents http.Handler) http.HandlerFunc {
	return func(rw http.ResponseWriter, r *http.Request) {
		who, ok := link.PeerOf(r.Context())
		if !ok || who.Role != link.Node {
			agents.ServeHTTP(rw, r)
			return
		}
		b, err := io.ReadAll(http.MaxBytesReader(rw, r.Body, rota.MaxPacked))
		if err != nil {
			err = &agent.Refusal{Status: http.StatusRequestEntityTooLarge, Text: fmt.Sprintf("the report is incomplete, or has more than %d bytes", rota.MaxPacked)}
		} else {
			err = n.takeFromNode(who, r, b)
		}
		if err != nil {
			agent.RefusalOf(err).Answer(rw)
			return
		}
		rw.WriteHeader(http.StatusNoContent)
	}
}

// takeFromNode takes a report from another node: its own, or that of an agent.
func (n *Node) takeFromNode(who link.Identity, r *http.Request, b []byte) error {
	vantage := r.Header.Get(agent.VantageHeader)
	name, ok := n.nameOf(who)
	if !ok {
		return reportRefusal(fmt.Errorf("%s is not a member of the cluster yet: %w", who, cluster.ErrUnknownVantage))
	}
	if vantage == "" {
		if err := n.inbox.Receive(name, r.RemoteAddr, 0, b); err != nil {
			return reportRefusal(err)
		}
		return nil
	}
	if !n.isAgent(vantage) {
		return reportRefusal(fmt.Errorf("%s sent a report of %s, which is not an accepted agent: %w", who, rota.CleanReason("%s", vantage), cluster.ErrUnknownVantage))
	}
	age, err := agent.ParseAge(r.Header.Get(agent.AgeHeader))
	if err != nil {
		return &agent.Refusal{Status: http.StatusBadRequest, Text: err.Error()}
	}
	if err := n.inbox.Receive(vantage, r.RemoteAddr+" by "+who.Name, age, b); err != nil {
		return reportRefusal(err)
	}
	n.sites.set(vantage, r.Header.Get(agent.SiteHeader))
	return nil
}

// takeReport takes the report of an agent, or sends it on to the leader.
func (n *Node) takeReport(ctx context.Context, name, site, from string, b []byte) error {
	if n.leadingTerm.Load() != 0 {
		if !n.isAgent(name) { // the name may be a node's by now, or the agent is no longer accepted
			return reportRefusal(fmt.Errorf("%s is not an accepted agent: %w", name, cluster.ErrUnknownVantage))
		}
		if err := n.inbox.Receive(name, from, 0, b); err != nil {
			return reportRefusal(err)
		}
		n.sites.set(name, site)
		return nil
	}
	if err := n.sendReport(ctx, name, site, 0, b); err != nil {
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
		{rota.ErrTable, http.StatusConflict, agent.RefusedOtherTargets},
		{cluster.ErrTooManyReports, http.StatusTooManyRequests, ""},
		{rota.ErrReport, http.StatusBadRequest, ""},
		{cluster.ErrNotLeader, http.StatusMisdirectedRequest, ""},
	} {
		if errors.Is(err, k.err) {
			r.Status, r.Code = k.status, k.word
			break
		}
	}
	return &r
}
