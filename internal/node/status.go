package node

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// electedWithin is how long an election takes at most if a majority of the voters runs.
const electedWithin = 15 * time.Second

func (n *Node) clusterStatus() api.ClusterStatus {
	s := n.raft.Status()
	trouble := n.trouble(s)
	if w := n.selfCheck.abstention(); w.Cause != "" {
		trouble = append(trouble, api.TroubleAbstains+", so its votes do not count: "+w.Text)
	}
	others, undecided := n.otherNodesTrouble(trouble), n.whyUndecided(s)
	lost := s.Leader == "" && s.Voters > 1 && !s.Removed && !s.StaleSince.IsZero() && time.Since(s.StaleSince) > electedWithin
	if undecided != "" && (s.Leader != "" || lost) && !mentionsUndecided(trouble) && !mentionsUndecided(others) {
		others = append([]string{cluster.TroubleOrder + ": " + undecided}, others...)
	}
	return api.ClusterStatus{NodeStatus: s.NodeStatus, ClusterHealth: api.ClusterHealth{
		Healthy: s.Healthy, Trouble: trouble, Others: others, Advice: n.advice(), Decides: undecided == "", Members: n.apiMembers(),
		TwoClusters: n.otherCluster.Load() != nil, YieldsTo: n.yieldsTo(),
	}}
}

// trouble returns what is wrong although the node works.
func (n *Node) trouble(s cluster.Status) []string {
	out := slices.Clone(s.Trouble)
	if n.net != nil {
		if text := n.whyConfigDiffers(); text != "" {
			out = append(out, text)
		}
		if text := n.missingEvents(s); text != "" {
			out = append(out, text)
		}
		if text := n.net.trouble(); text != "" {
			out = append(out, text)
		}
		if text := n.caChangeTrouble(); text != "" {
			out = append(out, text)
		}
	}
	if now := n.current.Load(); n.Leads() {
		out = append(out, now.kubernetes.trouble(n.raft.State())...)
	} else if err := n.environment.access.missing(n.raft.State(), now.cfg); err != nil {
		out = append(out, err.Error())
	}
	out = append(out, n.hostNameTrouble()...)
	out = append(out, n.fileTrouble()...)
	out = append(out, n.sourceDifferences()...)
	if u := n.environment.lease; u != nil {
		out = append(out, u.trouble()...)
	}
	if n.healthdError != nil {
		out = append(out, n.healthdError.Error())
	}
	if r := n.otherCluster.Load(); r != nil {
		out = append(out, n.otherClusterText(*r))
	}
	if text := n.joinProblem.Load(); text != nil {
		out = append(out, *text)
	}
	if _, text := n.selfReports.Stats(); text != "" {
		out = append(out, text)
	}
	out = append(out, n.notifier.Trouble()...)
	if n.LogTrouble != nil {
		if text := n.LogTrouble(); text != "" {
			out = append(out, text)
		}
	}
	if c := n.selfCheck.clockState(); c.Ignored {
		out = append(out, describeClock(c.WallClock))
	}
	if n.dns != nil {
		for _, a := range n.dns.Absent() {
			out = append(out, fmt.Sprintf("this machine has no address %s, on which dns.listen wants answers: they begin when it comes (see ip address)", a.Addr()))
		}
	}
	if n.api != nil {
		if err := n.api.Missing(); err != nil {
			out = append(out, err.Error())
		}
		if err := n.apiCertificate.RenewalError(); err != nil && n.current.Load().cfg.API.AutoTLS {
			out = append(out, err.Error())
		}
	}
	switch err := n.current.Load().failed; {
	case err == nil:
	case errors.As(err, new(*partialError)):
		out = append(out, "a part of the newest configuration file is not in force: "+firstError(err))
	case errors.As(err, new(*restartError)):
		out = append(out, "the newest configuration file is in force after a restart only: "+firstError(err))
	case errors.As(err, new(*missingIncludeError)):
		out = append(out, "the newest configuration file is not in force, and a restart would take the services of that folder out: "+firstError(err))
	default:
		out = append(out, "the newest configuration file is not in force, and with it this node would not start: "+firstError(err))
	}
	return out
}

// failingPublishers returns the zones that cannot be written, if this node leads.
func (n *Node) failingPublishers() []string {
	var out []string
	for _, p := range n.publisherStatus() {
		for _, z := range p.Zones {
			if z.State == "failing" {
				out = append(out, fmt.Sprintf("publisher %s, zone %s: %s", p.Publisher, cmp.Or(z.Zone.Short(), "?"), z.Error))
			}
		}
	}
	return out
}

// vantageStats returns the counters of the vantages that report to this node.
func (n *Node) vantageStats() []rota.VantageStats {
	stats, _ := n.inbox.Stats()
	return stats
}

// firstError returns an error of a configuration on one line: the first problem, and the number of others.
func firstError(err error) string {
	all, ok := errors.AsType[*config.Errors](err)
	if !ok || len(all.Problems) == 0 {
		return oneLine(err)
	}
	text := all.Problems[0].Error()
	if n := len(all.Problems) + all.More - 1; n > 0 {
		text += "; and " + humanize.Count(n, "more error")
	}
	return rota.CleanReason("%s", text+"; `rota validate` shows it")
}
