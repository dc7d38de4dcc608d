package node

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/selfcheck"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/text"
)

// electedWithin is how long an election takes at most if a majority of the voters runs.
const electedWithin = 15 * time.Second

func (n *Node) clusterStatus() status.ClusterStatus {
	s := n.raft.Status()
	s.GeoIP = n.GeoIP()
	trouble := ownTroubles(n.Trouble(s))
	if w := n.selfCheck.Abstention(); w.Cause != "" {
		trouble = append(trouble, rota.Trouble{Kind: rota.TroubleAbstains, Text: rota.TroubleAbstains + ", so its votes do not count: " + w.Text})
	}
	others, undecided := n.members.OtherNodesTrouble(trouble), n.members.WhyUndecided(s)
	lost := s.Leader == "" && s.Voters > 1 && !s.Removed && !s.StaleSince.IsZero() && time.Since(s.StaleSince) > electedWithin
	if undecided != "" && (s.Leader != "" || lost) && !slices.ContainsFunc(slices.Concat(trouble, others), rota.Trouble.Undecided) {
		others = slices.Insert(others, 0, rota.Trouble{Kind: rota.TroubleUndecided, Text: rota.TroubleUndecided + ": " + undecided})
	}
	out := status.ClusterStatus{NodeStatus: s.NodeStatus, ClusterHealth: status.ClusterHealth{
		Healthy: s.Healthy, Advice: advice(n.current.config()), Decides: undecided == "", Members: n.members.List(), AloneSince: n.local.aloneSince(),
		TwoClusters: n.members.Others.Trouble() != "", YieldsTo: n.members.Others.YieldsTo(),
	}}
	out.SetTroubles(trouble, others)
	return out
}

// ownTroubles returns the troubles of this node as other nodes get them from its texts.
func ownTroubles(texts []string) (out []rota.Trouble) {
	for _, text := range texts {
		out = append(out, rota.ParseTrouble("", text))
	}
	return out
}

// Trouble returns what is wrong although the node works.
func (n *Node) Trouble(s cluster.Status) []string {
	out := slices.Clone(s.Trouble)
	if n.net != nil {
		out = append(out, n.file.trouble(), n.members.MissingEvents(s), n.net.Trouble(), n.members.CA.Trouble())
	}
	if now := n.current.Load(); n.Leads() {
		out = append(out, kubernetesTrouble(now.kubernetes, n.raft.State())...)
	} else if err := n.environment.access.missing(n.raft.State(), now.cfg); err != nil {
		out = append(out, err.Error())
	}
	out = append(out, n.discovery.hostNameTrouble()...)
	out = append(out, n.requests.trouble())
	out = append(out, n.discovery.fileTrouble()...)
	out = append(out, n.discovery.sourceDifferences()...)
	if u := n.environment.lease; u != nil {
		out = append(out, u.trouble()...)
	}
	if n.healthdError != nil {
		out = append(out, n.healthdError.Error())
	}
	_, selfReports := n.reporting.selfReports.Stats()
	out = append(out, n.members.Others.Trouble(), n.members.JoinTrouble(), selfReports)
	out = append(out, n.keys.Trouble(n.raft.State())...)
	out = append(out, n.notifier.Trouble()...)
	if n.LogTrouble != nil {
		out = append(out, n.LogTrouble())
	}
	if c := n.selfCheck.ClockState(); c.Ignored {
		out = append(out, selfcheck.DescribeClock(c.WallClock))
	}
	if n.dns != nil {
		for _, a := range n.dns.Absent() {
			out = append(out, fmt.Sprintf("this machine has no address %s, on which dns.listen wants answers: they begin when it comes (see ip address)", a.Addr()))
		}
	}
	if n.api != nil {
		out = append(out, n.acme.trouble())
		if err := n.api.Missing(); err != nil {
			out = append(out, err.Error())
		}
		if err := n.apiCertificate.RenewalError(); err != nil && n.current.config().API.AutoTLS {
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
		out = append(out, "the newest configuration file is not in force, and with it this node may not start: "+firstError(err))
	}
	return slices.DeleteFunc(out, func(text string) bool { return text == "" })
}

// FailingPublishers returns the zones that cannot be written, if this node leads.
func (n *Node) FailingPublishers() []string {
	var out []string
	for _, p := range n.publishing.status() {
		for _, z := range p.Zones {
			if z.State == "failing" {
				out = append(out, fmt.Sprintf("publisher %s, zone %s: %s", p.Publisher, cmp.Or(z.Zone.Short(), "?"), z.Error))
			}
		}
	}
	return out
}

// firstError returns an error of a configuration on one line: the first problem, and the number of others.
func firstError(err error) string {
	all, ok := errors.AsType[*syntax.Errors](err)
	if !ok || len(all.Problems) == 0 {
		return membership.OneLine(err)
	}
	s := all.Problems[0].Error()
	if n := len(all.Problems) + all.More - 1; n > 0 {
		s += "; and " + humanize.Count(n, "more error")
	}
	return text.CleanReason("%s", s+"; `rota validate` shows it")
}

// Frozen returns the freeze of this node alone, or nil.
func (n *Node) Frozen() *rota.Freeze { return n.freeze.current() }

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
