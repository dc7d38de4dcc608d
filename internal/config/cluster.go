package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// defaultClusterListen is where nodes listen for each other when the configuration does not say.
const defaultClusterListen = ":3648"

// defaultClusterID is the id of a cluster whose certificates are made elsewhere and carry none.
const defaultClusterID = "rota"

// says reports whether there is a value and it holds something: an empty list or map asks for nothing.
func says(n *node) bool { return n != nil && (n.text != "" || len(n.items)+len(n.keys) > 0) }

// written counts what stands in a list, right or wrong; a lone value is one.
func written(n *node) int {
	if n != nil && n.kind == isList {
		return len(n.items)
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
func readCluster(in *input, root *node, name string) Cluster {
	n := root.get("cluster")
	c := Cluster{Election: Singleton, Listen: defaultClusterListen, Lease: Lease{Name: "rota", LeaseTiming: rota.DefaultLeaseTiming()}}
	in.readMap(clusterKeys, n, &c)
	known := n.get("election") != nil || !n.has("election")
	for _, f := range clusterKeys {
		v := n.get(f.key)
		switch {
		case !known || f.key == "election" || !says(v):
		case f.key == "lease" && c.Election != Kubernetes:
			in.fail(v.at, "write election: kubernetes, or remove it", "cluster: lease needs election: kubernetes")
		case f.key != "lease" && c.Election == Kubernetes:
			in.fail(v.at, "remove it, or write election: raft", "cluster: %s needs election: raft; replicas under a Lease do not talk to each other", f.key)
		case f.key != "lease" && c.Election == Singleton:
			in.fail(v.at, "write election: raft, or remove it", "cluster: %s needs election: raft; a single node has no peers", f.key)
		}
	}
	switch c.Election {
	case Singleton:
		return Cluster{Election: c.Election}
	case Kubernetes:
		if l := c.Lease; l.RenewDeadline >= l.Duration || 2*l.RetryPeriod > l.RenewDeadline {
			in.fail(n.get("lease").at, "make duration longer than renew_deadline, and that at least twice retry_period",
				"cluster: lease has duration %s, renew_deadline %s and retry_period %s", formatDuration(l.Duration), formatDuration(l.RenewDeadline), formatDuration(l.RetryPeriod))
		}
		return Cluster{Election: c.Election, Lease: c.Lease}
	}
	c.Lease = Lease{}
	tls := n.get("tls")
	if len(c.Nodes) > 0 && (!n.has("tls") || tls != nil && !says(tls)) {
		in.fail(n.get("nodes").at, "write tls: {cert: FILE, key: FILE, ca: FILE}, or remove it",
			"cluster: nodes lists the names in certificates of cluster.tls, and there is no cluster.tls; rota's own certificates say it themselves")
	}
	switch {
	case c.CertFile != "":
		c.ID = cmp.Or(c.ID, defaultClusterID)
	case c.ID != "" && !n.has("tls"):
		in.fail(n.get("id").at, "remove it", "cluster: id is for certificates of cluster.tls; rota's own carry an id that nobody has to choose")
	default:
		c.ID = ""
	}
	if err := parseVantageName(name); err != nil && name != "" {
		in.fail(root.get("node").get("name").placeOr(root.at), "write node: {name: NAME}", "node: name: %v", err)
	}
	if v := n.get("listen"); v != nil && strings.HasSuffix(c.Listen, ":0") {
		in.warn(v.at, "write a port", "cluster: listen: port 0 is another port at every start, and the other nodes look for this one at the last")
	}
	return c
}

// readJoin reads the addresses of other nodes. The node's own one is left out, so that all nodes can have the same list.
func readJoin(r *report, n *node, c *Cluster) []string {
	own := c.Advertise
	if host, _, _ := splitHostPort(c.Listen); own == "" && host != "" {
		if a, err := netip.ParseAddr(host); err != nil || !a.IsUnspecified() {
			own = c.Listen
		}
	}
	var out []string
	seen := map[string]place{}
	for _, j := range elements(n) {
		at, _ := parsePeer(j.text)
		switch first, twice := seen[at]; {
		case twice:
			r.fail(j.at, "", "cluster: join: %s appears twice: first at %s", at, first.as(j.at))
		case at == own:
		default:
			out = append(out, at)
		}
		seen[at] = j.at
	}
	return out
}

// readNodeNames reads the names of nodes in certificates that rota did not make.
func readNodeNames(r *report, n *node) []string {
	var out []string
	seen := map[string]place{}
	for _, v := range elements(n) {
		if at, twice := seen[v.text]; twice {
			r.fail(v.at, "", "cluster: nodes: %q appears twice: first at %s", v.text, at.as(v.at))
			continue
		}
		seen[v.text] = v.at
		out = append(out, v.text)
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
func readVantage(in *input, v, cluster *node, c *Config) {
	b := &vantageBuilder{input: in, c: c, alone: c.Cluster.Election != Raft && (cluster.get("election") != nil || !cluster.has("election"))}
	q := rota.Quorum{Need: "majority", Of: "nodes", MaxAge: rota.DefaultMaxAge, Dynamic: true}
	b.readMap(vantageKeys, v, &q)
	whole := b.agents(v)
	c.NodesVote = true
	var vantages []rota.Vantage
	if n := v.get("nodes"); n != nil && n.text == "false" {
		if c.NodesVote = whole && len(c.Agents) == 0; c.NodesVote {
			b.fail(n.at, "write agents: {accept: [NAME]}, or remove it", "vantage: nodes: false leaves nobody who votes: no agents are accepted")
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
	if n := v.get("quorum"); n != nil && whole && b.alone {
		if _, err := q.Needed(q.VotesOf(vantages)); err != nil {
			b.fail(n.at, "", "%v", err)
		}
	}
}

// agents reads the vantages that are no nodes, and reports whether all that were written could be read.
func (b *vantageBuilder) agents(v *node) (whole bool) {
	n := v.get("agents")
	accept := n.get("accept")
	list := withFaults(accept)
	whole = (n != nil || !v.has("agents")) && (accept != nil || !n.has("accept")) && len(list) == written(accept)
	seen := map[string]place{}
	for _, a := range list {
		name := a
		if a.kind == isMap {
			name = a.get("name")
		}
		if name == nil {
			whole = false
			continue
		}
		at, twice := seen[name.text]
		switch {
		case twice:
			b.fail(name.at, "", "agent %q appears twice: first at %s", name.text, at.as(name.at))
			whole = false
			continue
		case name.text == b.c.Node.Name:
			b.fail(name.at, "give one of them another name", "agent %q has the name of this node, and a name is one vantage", name.text)
		case slices.Contains(b.c.Cluster.Nodes, name.text):
			b.fail(name.at, "keep one", "agent %q is a node, too, in cluster.nodes", name.text)
		}
		seen[name.text] = name.at
		agent := Agent{Name: name.text}
		b.readMap(agentKeys, a, &agent)
		b.c.Agents = append(b.c.Agents, agent)
	}
	slices.SortFunc(b.c.Agents, func(a, b Agent) int { return cmp.Compare(a.Name, b.Name) })
	b.healthagent(n.child("healthagent"), n)
	if len(b.c.Agents) > 0 && !n.has("healthagent") && b.alone {
		b.warn(accept.at, "add healthagent, or cluster: {election: raft}",
			"vantage: agents have nowhere to report: rota's own come in at cluster.listen, which needs election: raft, healthagents at healthagent.listen")
	}
	return whole
}

// inHealthagent is what the keys of healthagent stand in, for messages.
const inHealthagent = "vantage: agents: healthagent"

// healthagent reads the listener for healthagents. agents is what it stands in.
func (b *vantageBuilder) healthagent(n, agents *node) {
	if n == nil {
		return
	}
	h := &Healthagent{}
	b.readMap(healthagentKeys, n, h)
	if tls := n.get("tls"); tls != nil && !says(tls) {
		b.fail(tls.at, "", "%s: tls needs cert, key and client_ca", inHealthagent)
	}
	if accept := agents.get("accept"); !agents.has("accept") || accept != nil && !says(accept) {
		b.fail(n.at, "write accept: [NAME] with the names in the agents' certificates", "%s would accept no connection: accept names no agent", inHealthagent)
	}
	b.c.Healthagent = h
}

// uplink reads how this node finds out that it is cut off.
func (b *checkBuilder) uplink(n *node) *Uplink {
	if n == nil {
		return nil
	}
	s := &scope{input: b.input, b: b, what: "vantage: uplink"}
	u := &Uplink{Need: 1}
	s.read(uplinkKeys, []*node{n}, u)
	s.warnLoopback("it answers when this node is cut off, too")
	checks := n.get("checks")
	if need := n.get("need"); need != nil && checks != nil && u.Need > written(checks) {
		b.fail(need.at, "", "%s: need %d is above the %d in checks: this node would always abstain", s.what, u.Need, written(checks))
	}
	return u
}

// uplinkChecks reads what the uplink is asked by.
func (s *scope) uplinkChecks(n *node) []rota.Target {
	var out []rota.Target
	seen := map[rota.TargetID]place{}
	for _, c := range elements(n) {
		addr, ok := s.address(s.hostOfURL(c))
		use, fine := s.urlCheck(c, endpointTemplate(c.text))
		if !ok || !fine {
			continue
		}
		asked := *use.Check
		asked.Name, asked.Timing = asked.Describe(), rota.UplinkTiming()
		t := rota.NewTarget(addr, asked)
		if at, twice := seen[t.ID]; twice {
			s.fail(c.at, "", "%s: %s appears twice: first at %s", s.what, uplinkURL(t), at.as(c.at))
			continue
		}
		seen[t.ID] = c.at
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
