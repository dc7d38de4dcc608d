package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

// DefaultClusterListen is where nodes listen for each other when the configuration does not say.
const DefaultClusterListen = ":3648"

// defaultClusterID is the id of a cluster whose certificates are made elsewhere and carry none.
const defaultClusterID = "rota"

// says reports whether there is a value and it holds something: an empty list or map asks for nothing.
func says(n *syntax.Node) bool { return n != nil && (n.Text != "" || len(n.Items)+len(n.Entries) > 0) }

// written counts what stands in a list, right or wrong; a lone value is one.
func written(n *syntax.Node) int {
	if n != nil && n.Kind == syntax.List {
		return len(n.Items)
	}
	return len(withFaults(n))
}

// maxLeaseName is the longest name of a Lease: the name of the object with the state is longer.
const maxLeaseName = 253 - len("-state")

// kubernetesName is the form of names in Kubernetes (RFC 1123).
var kubernetesName = regexp.MustCompile(`^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$`)

func parseKubernetesName(most int) func(string) error {
	return func(s string) error {
		if !kubernetesName.MatchString(s) || len(s) > most {
			return fmt.Errorf("has to be lower-case letters, digits, - and ., at most %d", most)
		}
		return nil
	}
}

// readCluster reads how nodes agree. What only one kind of election has is judged in any case, and kept with that one only.
func readCluster(in *input, root *syntax.Node, name string) Cluster {
	n := root.Get("cluster")
	c := Cluster{Election: Singleton, Listen: DefaultClusterListen, Lease: Lease{Name: "rota", LeaseTiming: rota.DefaultLeaseTiming()}}
	in.readMap(clusterKeys, n, &c)
	known := n.Get("election") != nil || !n.Has("election")
	for _, f := range clusterKeys {
		v := n.Get(f.key)
		switch {
		case !known || f.key == "election" || !says(v):
		case f.key == "lease" && c.Election != Kubernetes:
			in.Fail(v.At, "write election: kubernetes, or remove it", "cluster: lease needs election: kubernetes")
		case f.key != "lease" && c.Election == Kubernetes:
			in.Fail(v.At, "remove it, or write election: raft", "cluster: %s needs election: raft; replicas under a Lease find each other by the API server", f.key)
		case f.key != "lease" && c.Election == Singleton:
			in.Fail(v.At, "write election: raft, or remove it", "cluster: %s needs election: raft; a single node has no peers", f.key)
		}
	}
	switch c.Election {
	case Singleton:
		return Cluster{Election: c.Election}
	case Kubernetes:
		if l := c.Lease; l.RenewDeadline >= l.Duration || 2*l.RetryPeriod > l.RenewDeadline {
			in.Fail(n.Get("lease").At, "make duration longer than renew_deadline, and that at least twice retry_period",
				"cluster: lease has duration %s, renew_deadline %s and retry_period %s", formatDuration(l.Duration), formatDuration(l.RenewDeadline), formatDuration(l.RetryPeriod))
		}
		return Cluster{Election: c.Election, Lease: c.Lease}
	}
	c.Lease = Lease{}
	tls := n.Get("tls")
	if len(c.Nodes) > 0 && (!n.Has("tls") || tls != nil && !says(tls)) {
		in.Fail(n.Get("nodes").At, "write tls: {cert: FILE, key: FILE, ca: FILE}, or remove it",
			"cluster: nodes lists the names in certificates of cluster.tls, and there is no cluster.tls; rota's own certificates say it themselves")
	}
	switch {
	case c.CertFile != "":
		c.ID = cmp.Or(c.ID, defaultClusterID)
	case c.ID != "" && !n.Has("tls"):
		in.Fail(n.Get("id").At, "remove it", "cluster: id is for certificates of cluster.tls; rota's own carry an id that nobody has to choose")
	default:
		c.ID = ""
	}
	if err := parseVantageName(name); err != nil && name != "" {
		in.Fail(root.Get("node").Get("name").PlaceOr(root.At), "write node: {name: NAME}", "node: name: %v", err)
	}
	if v := n.Get("listen"); v != nil && strings.HasSuffix(c.Listen, ":0") {
		in.Warn(v.At, "write a port", "cluster: listen: port 0 is another port at every start, and the other nodes look for this one at the last")
	}
	return c
}

// readJoin reads the addresses of other nodes. The node's own one is left out, so that all nodes can have the same list.
func readJoin(r *syntax.Report, n *syntax.Node, c *Cluster) []string {
	own := c.Advertise
	if host, _, _ := splitHostPort(c.Listen); own == "" && host != "" {
		if a, err := netip.ParseAddr(host); err != nil || !a.IsUnspecified() {
			own = c.Listen
		}
	}
	var out []string
	seen := map[string]syntax.Place{}
	for _, j := range elements(n) {
		at, _ := parsePeer(j.Text)
		switch first, twice := seen[at]; {
		case twice:
			r.Fail(j.At, "", "cluster: join: %s appears twice: first at %s", at, first.SeenFrom(j.At))
		case at == own:
		default:
			out = append(out, at)
		}
		seen[at] = j.At
	}
	return out
}

// readNodeNames reads the names of nodes in certificates that rota did not make.
func readNodeNames(r *syntax.Report, n *syntax.Node) []string {
	var out []string
	seen := map[string]syntax.Place{}
	for _, v := range elements(n) {
		if at, twice := seen[v.Text]; twice {
			r.Fail(v.At, "", "cluster: nodes: %q appears twice: first at %s", v.Text, at.SeenFrom(v.At))
			continue
		}
		seen[v.Text] = v.At
		out = append(out, v.Text)
	}
	slices.Sort(out)
	return out
}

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
