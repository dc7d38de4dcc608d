package node

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
)

// electedWithin is how long an election takes at most if a majority of the voters runs.
const electedWithin = 15 * time.Second

func (n *Node) clusterStatus() status.ClusterStatus {
	s := n.mode.Status()
	s.GeoIP = n.GeoIP()
	trouble, undecided := n.Troubles(), n.mode.whyUndecided(s)
	out := status.ClusterStatus{NodeStatus: s.NodeStatus, ClusterHealth: status.ClusterHealth{
		Healthy: s.Healthy, Advice: advice(n.current.config()), Decides: undecided == "", Members: []cluster.Member{}, AloneSince: n.local.aloneSince(),
	}}
	if !out.AloneSince.IsZero() {
		out.AloneFor, out.StalledUntil = n.aloneFor(), n.local.stalledUntil()
	}
	others := n.mode.troublesOfHolder()
	if own := n.own.Load(); own != nil {
		ms := own.members
		others, out.Members, out.TwoClusters, out.YieldsTo = ms.OtherNodesTrouble(trouble), ms.List(), ms.Others.Troubles() != nil, ms.Others.YieldsTo()
		out.Removed = ms.WasRemoved(s)
	}
	lost := s.Leader == "" && s.Voters > 1 && !out.Removed && !s.StaleSince.IsZero() && time.Since(s.StaleSince) > electedWithin
	if undecided != "" && (s.Leader != "" || lost) && !slices.ContainsFunc(slices.Concat(trouble, others), rota.Trouble.Undecided) {
		others = slices.Insert(others, 0, rota.Trouble{Kind: rota.TroubleUndecided, Cause: rota.NothingDecided + ": " + undecided})
	}
	out.SetTroubles(trouble, others)
	return out
}

// Troubles returns what is wrong although the node works.
func (n *Node) Troubles() []rota.Trouble { return n.parts.Troubles() }

// logTroubles says why the log file is not written.
func (p *Process) logTroubles() []rota.Trouble {
	if p.LogTrouble != nil {
		if why := p.LogTrouble(); why != "" {
			return []rota.Trouble{{Kind: rota.TroubleLogFile, Cause: why}}
		}
	}
	return nil
}

// FailingPublishers returns the zones that cannot be written, if this node leads.
func (n *Node) FailingPublishers() []rota.Trouble {
	var out []rota.Trouble
	for _, p := range n.publisherStatus() {
		for _, z := range p.Zones {
			if z.State == status.ZoneFailing {
				zone := cmp.Or(z.Zone.Short(), "?")
				out = append(out, rota.Trouble{
					Kind: rota.TroubleLeaderCannotWrite, Subject: p.Publisher + " " + zone,
					Cause: fmt.Sprintf("publisher %s, zone %s: %s", p.Publisher, zone, z.Error),
					Facts: rota.TroubleFacts{Publisher: p.Publisher, Code: z.Code},
				})
			}
		}
	}
	return out
}

// PendingTrials returns the publishers whose trial for the last start or reload has no result yet.
func (n *Node) PendingTrials() []string {
	if own := n.own.Load(); own != nil {
		return own.trials.pending()
	}
	return nil
}

// FreezeTroubles returns what this node tells the other nodes while it is frozen alone.
func (n *Node) FreezeTroubles() []rota.Trouble {
	f := n.freeze.current()
	if f == nil {
		return nil
	}
	return []rota.Trouble{cmp.Or(n.frozenAnswers.Load(), &status.FrozenAnswers{}).Trouble(n.name, f)}
}

// GeoIP describes the location database of this node, or is nil if none is configured.
func (n *Node) GeoIP() *rota.GeoIPStatus { return n.geoIP.Status() }

// advice returns what could be better about this node although nothing is wrong.
func advice(c *config.Config) []string {
	if !c.API.TokensInClear() {
		return nil
	}
	how := "write `api: {tls: auto}` into the configuration, then `rota reload`"
	if c.Cluster.CertFile != "" {
		how = "write a certificate into `api.tls` in the configuration, then `rota reload`"
	}
	return []string{fmt.Sprintf("API tokens are sent without encryption, because the API listens on %s without TLS: %s", cmp.Or(c.API.Listen, "?"), how)}
}
