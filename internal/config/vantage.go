package config

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

// Agent is a vantage that is no node.
type Agent struct {
	Name string // as in its certificate: 1 to 64 letters, digits, and . _ -
	Site string // where it stands, at most 64 bytes; empty: where it says, else its name
}

// Healthagent is the listener for NectGmbH's healthagents. Its files are PEM.
type Healthagent struct {
	Listen       string // host:port
	CertFile     string
	KeyFile      string
	ClientCAFile string // who signs the agents' certificates
}

// Uplink tells a node that it is cut off: when fewer than Need of Checks are up, it abstains.
type Uplink struct {
	Checks []rota.Target // at least one, in the order they were written, each once; asked every second
	Need   int           // 1 to len(Checks)
}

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

// vantageBuilder reads the agents and the quorum into a Config that has its node and its cluster.
type vantageBuilder struct {
	*input
	c     *Config
	alone bool // it is sure that no other node has a vote
}

// readVantage reads whose word counts, and how much of it is needed.
func readVantage(in *input, v, cluster *syntax.Node, c *Config) {
	b := &vantageBuilder{input: in, c: c, alone: c.Cluster.Election != Raft && (cluster.Get("election") != nil || !cluster.Has("election"))}
	q := rota.Quorum{Need: "majority", Of: "nodes", MaxAge: rota.DefaultMaxAge, Dynamic: true}
	b.readMap(vantageKeys, v, &q)
	whole := b.agents(v)
	c.NodesVote = true
	var vantages []rota.Vantage
	if n := v.Get("nodes"); n != nil && n.Text == "false" {
		if c.NodesVote = whole && len(c.Agents) == 0; c.NodesVote {
			b.Fail(n.At, "write agents: {accept: [NAME]}, or remove it", "vantage: nodes: false leaves nobody who votes: no agents are accepted")
		}
	}
	if c.NodesVote {
		vantages = []rota.Vantage{{Name: c.Node.Name, Site: c.Node.Site}}
	}
	for _, a := range c.Agents {
		vantages = append(vantages, rota.Vantage{Name: a.Name, Site: a.Site, Agent: true})
	}
	slices.SortFunc(vantages, func(a, b rota.Vantage) int { return cmp.Compare(a.Name, b.Name) })
	c.Spec.Quorum, c.Spec.Vantages = q, vantages
	// How many nodes a cluster has is in no file.
	if n := v.Get("quorum"); n != nil && whole && b.alone {
		if _, err := q.Needed(q.VotesOf(vantages)); err != nil {
			b.Fail(n.At, "", "%v", err)
		}
	}
}

// agents reads the vantages that are no nodes, and reports whether all that were written could be read.
func (b *vantageBuilder) agents(v *syntax.Node) (whole bool) {
	n := v.Get("agents")
	accept := n.Get("accept")
	list := withFaults(accept)
	whole = (n != nil || !v.Has("agents")) && (accept != nil || !n.Has("accept")) && len(list) == written(accept)
	seen := map[string]syntax.Place{}
	for _, a := range list {
		name := a
		if a.Kind == syntax.Map {
			name = a.Get("name")
		}
		if name == nil {
			whole = false
			continue
		}
		at, twice := seen[name.Text]
		switch {
		case twice:
			b.Fail(name.At, "", "agent %q appears twice: first at %s", name.Text, at.SeenFrom(name.At))
			whole = false
			continue
		case name.Text == b.c.Node.Name:
			b.Fail(name.At, "give one of them another name", "agent %q has the name of this node, and a name is one vantage", name.Text)
		case slices.Contains(b.c.Cluster.Nodes, name.Text):
			b.Fail(name.At, "keep one", "agent %q is a node, too, in cluster.nodes", name.Text)
		}
		seen[name.Text] = name.At
		agent := Agent{Name: name.Text}
		b.readMap(agentKeys, a, &agent)
		b.c.Agents = append(b.c.Agents, agent)
	}
	slices.SortFunc(b.c.Agents, func(a, b Agent) int { return cmp.Compare(a.Name, b.Name) })
	b.healthagent(n.Child("healthagent"), n)
	if len(b.c.Agents) > 0 && !n.Has("healthagent") && b.alone {
		b.Warn(accept.At, "add healthagent, or cluster: {election: raft}",
			"vantage: agents have nowhere to report: rota's own come in at cluster.listen, which needs election: raft, healthagents at healthagent.listen")
	}
	return whole
}

// inHealthagent is what the keys of healthagent stand in, for messages.
const inHealthagent = "vantage: agents: healthagent"

// healthagent reads the listener for healthagents. agents is what it stands in.
func (b *vantageBuilder) healthagent(n, agents *syntax.Node) {
	if n == nil {
		return
	}
	h := &Healthagent{}
	b.readMap(healthagentKeys, n, h)
	if tls := n.Get("tls"); tls != nil && !says(tls) {
		b.Fail(tls.At, "", "%s: tls needs cert, key and client_ca", inHealthagent)
	}
	if accept := agents.Get("accept"); !agents.Has("accept") || accept != nil && !says(accept) {
		b.Fail(n.At, "write accept: [NAME] with the names in the agents' certificates", "%s would accept no connection: accept names no agent", inHealthagent)
	}
	b.c.Healthagent = h
}

// uplink reads how this node finds out that it is cut off.
func (b *checkBuilder) uplink(n *syntax.Node) *Uplink {
	if n == nil {
		return nil
	}
	s := &scope{input: b.input, b: b, what: "vantage: uplink"}
	u := &Uplink{Need: 1}
	s.read(uplinkKeys, []*syntax.Node{n}, u)
	s.warnLoopback("it answers when this node is cut off, too")
	checks := n.Get("checks")
	if need := n.Get("need"); need != nil && checks != nil && u.Need > written(checks) {
		b.Fail(need.At, "", "%s: need %d is above the %d in checks: this node would always abstain", s.what, u.Need, written(checks))
	}
	return u
}

// uplinkChecks reads what the uplink is asked by.
func (s *scope) uplinkChecks(n *syntax.Node) []rota.Target {
	var out []rota.Target
	seen := map[rota.TargetID]syntax.Place{}
	for _, c := range elements(n) {
		addr, ok := s.address(s.hostOfURL(c))
		use, fine := s.urlCheck(c, endpointTemplate(c.Text))
		if !ok || !fine {
			continue
		}
		asked := *use.Check
		asked.Name, asked.Timing = asked.Describe(), rota.UplinkTiming()
		t := rota.NewTarget(addr, asked)
		if at, twice := seen[t.ID]; twice {
			s.Fail(c.At, "", "%s: %s appears twice: first at %s", s.what, uplinkURL(t), at.SeenFrom(c.At))
			continue
		}
		seen[t.ID] = c.At
		out = append(out, t)
	}
	return out
}

// uplinkURL writes an uplink's target as it is configured.
func uplinkURL(t rota.Target) string {
	host := t.Address.String()
	if t.Address.Is6() {
		host = "[" + host + "]"
	}
	if t.Check.Port != 0 {
		host += fmt.Sprintf(":%d", t.Check.Port)
	}
	path := t.Check.Path
	if t.Check.Query != "" {
		path = "/" + t.Check.Query
	}
	return string(t.Check.Kind) + "://" + host + path
}

// parseUplink checks a URL that is address and check in one, but for its address.
func parseUplink(f *checkFormat, s string) error {
	if !strings.Contains(s, "://") || strings.Contains(s, "{}") {
		return fmt.Errorf("%q: want a URL with an address, such as icmp://192.0.2.1 or tcp://192.0.2.1:443", short(s))
	}
	c, err := f.parseURL(endpointTemplate(s))
	switch c.Kind {
	case rota.KindHTTP, rota.KindHTTPS, rota.KindTCP, rota.KindTLS, rota.KindICMP, rota.KindDNS:
		return err
	}
	return cmp.Or(err, fmt.Errorf("%q: a node finds out whether it is cut off by checks of type icmp, tcp, tls, http, https or dns", short(s)))
}

// vantageForm is what certificates and the cluster's port take as a name.
var vantageForm = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9._-]{0,63}$`)

func parseVantageName(s string) error {
	if !vantageForm.MatchString(s) {
		return fmt.Errorf("%q cannot be a name in a certificate: want 1 to 64 letters, digits, and . _ -, beginning with none of . and -", short(s))
	}
	return nil
}

func parseQuorum(s string) error {
	if s == "" {
		return errors.New("is empty")
	}
	return rota.Quorum{Need: s}.CheckNeed()
}
