package config

import (
	"time"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

// clusterKeys say how nodes agree. All but election and lease are for raft.
var clusterKeys = []field{
	{
		key: "election", doc: "singleton (default): this node alone; raft: several nodes, of which one leads; kubernetes: replicas without a disk, of which one leads.",
		shape: word(Singleton, Raft, Kubernetes), bind: to(func(c *Cluster) any { return &c.Election }),
	},
	{
		key: "listen", doc: "Where raft, reports and agents come in, with TLS on both sides. Default: \":3648\".", shape: listen,
		bind: toParsed(parseListen, func(c *Cluster) *string { return &c.Listen }),
	},
	{
		key: "advertise", doc: "Where other nodes reach this one. Default: the address of listen, or the machine's only global one.", shape: peer,
		bind: toParsed(parsePeer, func(c *Cluster) *string { return &c.Advertise }),
	},
	{
		key: "join", doc: "Addresses of other nodes.", shape: list{of: peer, single: true, most: maxNodes},
		bind: by(func(s *scope, n *syntax.Node, c *Cluster) { c.Join = readJoin(s.Report, n, c) }, func(c *Cluster) any { return c.Join }),
	},
	{
		key: "tls", doc: "Certificates of your own CA. Default: rota's own, in data_dir.", shape: object{fields: clusterTLSKeys},
		bind: toCertificate[Cluster](clusterTLSKeys, certificateUse{what: "cluster", private: true}),
	},
	{
		key: "nodes", doc: "Names of nodes in certificates of tls.", shape: list{of: vantageName, single: true, most: maxNodes},
		bind: by(func(s *scope, n *syntax.Node, c *Cluster) { c.Nodes = readNodeNames(s.Report, n) }, func(c *Cluster) any { return c.Nodes }),
	},
	{
		key: "id", doc: "Distinguishes clusters of one CA, with tls. Default: rota.", shape: clusterID,
		bind: by(func(_ *scope, n *syntax.Node, c *Cluster) { c.ID = n.Text }, func(c *Cluster) any {
			if c.ID == defaultClusterID {
				return nil
			}
			return c.ID
		}),
	},
	{
		key: "raftadmin", doc: "Loopback address for raftadmin. Default: none.", shape: optional(raftadmin),
		bind: toParsed(parseRaftAdmin, func(c *Cluster) *string { return &c.RaftAdmin }),
	},
	{
		key: "lease", doc: "The Lease of the leader, with election: kubernetes.", shape: object{fields: leaseKeys},
		bind: inside(leaseKeys, func(c *Cluster) any { return &c.Lease }),
	},
}

var leaseKeys = []field{
	{
		key: "namespace", doc: "Default: the pod's.", shape: scalar{want: "the name of a namespace", json: "string", parse: parseKubernetesName(63)},
		bind: to(func(l *Lease) any { return &l.Namespace }),
	},
	{
		key: "name", doc: "Default: rota. The ConfigMap NAME-state beside it has the state.",
		shape: scalar{want: "the name of a Lease", json: "string", parse: parseKubernetesName(maxLeaseName)},
		bind:  to(func(l *Lease) any { return &l.Name }),
	},
	{
		key: "duration", doc: "Another replica takes the Lease if it was not renewed for this long. Default: 13s.", shape: duration(2*time.Second, time.Hour),
		bind: to(func(l *Lease) any { return &l.Duration }),
	},
	{
		key: "renew_deadline", doc: "The leader stops if it could not renew the Lease for this long. One request may take half of it. Default: 12s.",
		shape: duration(time.Second, time.Hour), bind: to(func(l *Lease) any { return &l.RenewDeadline }),
	},
	{
		key: "retry_period", doc: "Time between two requests. Default: 1s.", shape: duration(100*time.Millisecond, time.Hour),
		bind: to(func(l *Lease) any { return &l.RetryPeriod }),
	},
}

var clusterTLSKeys = certificateKeys(func(c *Cluster) *string { return &c.CertFile }, func(c *Cluster) *string { return &c.KeyFile }, field{
	key: "ca", doc: "PEM file of the CA that signed the certificates of all nodes and agents.", shape: pathname,
	bind: toPath(func(c *Cluster) *string { return &c.CAFile }),
})

// vantageKeys say who votes. They are bound to the quorum, and to the configuration where the votes of some depend on others.
var vantageKeys = []field{
	{
		key: "quorum", doc: "any, majority, all, a count or a share such as 60%; of all configured vantages. Default: a majority of those that can vote.",
		shape: scalar{want: "any, majority, all, a count or a share such as 60%", parse: parseQuorum},
		bind: by(func(_ *scope, n *syntax.Node, q *rota.Quorum) { q.Need, q.Dynamic, q.Written = n.Text, false, true }, func(q *rota.Quorum) any {
			if q.Dynamic {
				return unwritten("a majority of the vantages that can vote")
			}
			return q.Need
		}),
	},
	{key: "of", doc: "nodes (default) or sites: one vote a site.", shape: word("nodes", "sites"), bind: to(func(q *rota.Quorum) any { return &q.Of })},
	{
		key: "nodes", doc: "Whether nodes vote on targets. Default: true. false: agents only; nodes do not probe then.", shape: boolean, zero: true,
		bind: byHand(func(c *Config) any { return unlessTrue(c.NodesVote) }),
	},
	{key: "max_age", doc: "An older report is no vote. Default: 45s.", shape: duration(time.Second, day), bind: to(func(q *rota.Quorum) any { return &q.MaxAge })},
	{
		key: "uplink", doc: "How this node finds out that it is cut off itself: then it abstains.", shape: object{fields: uplinkKeys},
		bind: writeOnly(uplinkKeys, func(c *Config) any { return c.Uplink }),
	},
	{
		key: "agents", doc: "Vantages that are not nodes.", shape: object{fields: agentsKeys},
		bind: writeOnly(agentsKeys, func(c *Config) any { return c }),
	},
}

var uplinkKeys = []field{
	{
		key: "checks", doc: "URLs such as icmp://192.0.2.1 or tcp://192.0.2.1:443, asked every second.",
		shape: list{of: uplinkCheck, single: true, least: 1, most: maxUplink}, must: true,
		bind: by(func(s *scope, n *syntax.Node, u *Uplink) { u.Checks = s.uplinkChecks(n) }, func(u *Uplink) any {
			var urls []string
			for _, t := range u.Checks {
				urls = append(urls, uplinkURL(t))
			}
			return urls
		}),
	},
	{key: "need", doc: "How many of them have to be up. Default: 1.", shape: integer(1, maxUplink), bind: to(func(u *Uplink) any { return &u.Need })},
}

var agentsKeys = []field{
	{
		key: "accept", doc: "Their names, as in their certificates.",
		shape: list{of: either{vantageName, object{name: "agent", fields: agentKeys}}, single: true, most: maxAgents},
		bind:  byHand(func(c *Config) any { return mapsOf(agentKeys, c.Agents) }),
	},
	{
		key: "healthagent", doc: "A listener for NectGmbH's healthagents as they are.", shape: object{fields: healthagentKeys},
		bind: writeOnly(healthagentKeys, func(c *Config) any { return c.Healthagent }),
	},
}

var agentKeys = []field{
	{key: "name", doc: "As in its certificate.", shape: vantageName, must: true, bind: to(func(a *Agent) any { return &a.Name })},
	{key: "site", doc: "Its site. Default: the one that it reports, else its name.", shape: site, bind: to(func(a *Agent) any { return &a.Site })},
}

var healthagentKeys = []field{
	{key: "listen", doc: "Where they report.", shape: listen, must: true, bind: toParsed(parseListen, func(h *Healthagent) *string { return &h.Listen })},
	{
		key: "tls", doc: "TLS with certificates on both sides.", must: true, shape: object{fields: healthagentTLSKeys},
		bind: toCertificate[Healthagent](healthagentTLSKeys, certificateUse{what: inHealthagent}),
	},
}

var healthagentTLSKeys = certificateKeys(func(h *Healthagent) *string { return &h.CertFile }, func(h *Healthagent) *string { return &h.KeyFile }, field{
	key: "client_ca", doc: "PEM file of the CA that signed the agents' certificates.", shape: pathname,
	bind: toPath(func(h *Healthagent) *string { return &h.ClientCAFile }),
})
