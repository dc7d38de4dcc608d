package config

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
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

// cluster reads how nodes agree. What only one kind of election has is judged in any case, and kept with that one only.
func (b *builder) cluster() {
	n := b.root.get("cluster")
	c := Cluster{Election: Singleton, Listen: defaultClusterListen, Lease: Lease{Name: "rota", LeaseTiming: rota.DefaultLeaseTiming()}}
	b.readMap(clusterKeys, n, &c)
	known := n.get("election") != nil || !n.has("election")
	for _, f := range clusterKeys {
		v := n.get(f.key)
		switch {
		case !known || f.key == "election" || !says(v):
		case f.key == "lease" && c.Election != Kubernetes:
			b.fail(v.at, "write election: kubernetes, or remove it", "cluster: lease needs election: kubernetes")
		case f.key != "lease" && c.Election == Kubernetes:
			b.fail(v.at, "remove it, or write election: raft", "cluster: %s needs election: raft; replicas under a Lease do not talk to each other", f.key)
		case f.key != "lease" && c.Election == Singleton:
			b.fail(v.at, "write election: raft, or remove it", "cluster: %s needs election: raft; a single node has no peers", f.key)
		}
	}
	switch c.Election {
	case Singleton:
		b.c.Cluster = Cluster{Election: c.Election}
		return
	case Kubernetes:
		if l := c.Lease; l.RenewDeadline >= l.Duration || 2*l.RetryPeriod > l.RenewDeadline {
			b.fail(n.get("lease").at, "make duration longer than renew_deadline, and that at least twice retry_period",
				"cluster: lease has duration %s, renew_deadline %s and retry_period %s", formatDuration(l.Duration), formatDuration(l.RenewDeadline), formatDuration(l.RetryPeriod))
		}
		b.c.Cluster = Cluster{Election: c.Election, Lease: c.Lease}
		return
	}
	c.Lease = Lease{}
	tls := n.get("tls")
	if len(c.Nodes) > 0 && (!n.has("tls") || tls != nil && !says(tls)) {
		b.fail(n.get("nodes").at, "write tls: {cert: FILE, key: FILE, ca: FILE}, or remove it",
			"cluster: nodes lists the names in certificates of cluster.tls, and there is no cluster.tls; rota's own certificates say it themselves")
	}
	switch {
	case c.CertFile != "":
		c.ID = cmp.Or(c.ID, defaultClusterID)
	case c.ID != "" && !n.has("tls"):
		b.fail(n.get("id").at, "remove it", "cluster: id is for certificates of cluster.tls; rota's own carry an id that nobody has to choose")
	default:
		c.ID = ""
	}
	if err := parseVantageName(b.c.Node.Name); err != nil && b.c.Node.Name != "" {
		b.fail(b.root.get("node").get("name").placeOr(b.root.at), "write node: {name: NAME}", "node: name: %v", err)
	}
	if v := n.get("listen"); v != nil && strings.HasSuffix(c.Listen, ":0") {
		b.warn(v.at, "write a port", "cluster: listen: port 0 is another port at every start, and the other nodes look for this one at the last")
	}
	b.c.Cluster = c
}

// join reads the addresses of other nodes. The node's own one is left out, so that all nodes can have the same list.
func (b *builder) join(n *node, c *Cluster) []string {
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
			b.fail(j.at, "", "cluster: join: %s appears twice: first at %s", at, first.as(j.at))
		case at == own:
		default:
			out = append(out, at)
		}
		seen[at] = j.at
	}
	return out
}

// nodes reads the names of nodes in certificates that rota did not make.
func (b *builder) nodes(n *node) []string {
	var out []string
	seen := map[string]place{}
	for _, v := range elements(n) {
		if at, twice := seen[v.text]; twice {
			b.fail(v.at, "", "cluster: nodes: %q appears twice: first at %s", v.text, at.as(v.at))
			continue
		}
		seen[v.text] = v.at
		out = append(out, v.text)
	}
	slices.Sort(out)
	return out
}

// vantage reads whose word counts, and how much of it is needed.
func (b *builder) vantage() {
	v := b.root.get("vantage")
	q := rota.Quorum{Need: "majority", Of: "nodes", MaxAge: rota.DefaultMaxAge}
	b.readMap(vantageKeys, v, &q)
	whole := b.agents(v)
	b.uplink(v.child("uplink"))
	b.c.NodesVote = true
	var vantages []rota.Vantage
	if n := v.get("nodes"); n != nil && n.text == "false" {
		if b.c.NodesVote = whole && len(b.c.Agents) == 0; b.c.NodesVote {
			b.fail(n.at, "write agents: {accept: [NAME]}, or remove it", "vantage: nodes: false leaves nobody who votes: no agents are accepted")
		}
	}
	if b.c.NodesVote {
		vantages = []rota.Vantage{{Name: b.c.Node.Name, Site: b.c.Node.Site}}
	}
	for _, a := range b.c.Agents {
		vantages = append(vantages, rota.Vantage{Name: a.Name, Site: a.Site, Agent: true})
	}
	slices.SortFunc(vantages, func(a, b rota.Vantage) int { return cmp.Compare(a.Name, b.Name) })
	b.c.Spec.Quorum, b.c.Spec.Vantages = q, vantages
	// How many nodes a cluster has is in no file.
	if n := v.get("quorum"); n != nil && whole && b.alone() {
		if _, err := q.Needed(q.VotesOf(vantages)); err != nil {
			b.fail(n.at, "", "%v", err)
		}
	}
}

// alone reports whether it is sure that no other node has a vote.
func (b *builder) alone() bool {
	n := b.root.get("cluster")
	return b.c.Cluster.Election != Raft && (n.get("election") != nil || !n.has("election"))
}

// agents reads the vantages that are no nodes, and reports whether all that were written could be read.
func (b *builder) agents(v *node) (whole bool) {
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
	if len(b.c.Agents) > 0 && !n.has("healthagent") && b.alone() {
		b.warn(accept.at, "add healthagent, or cluster: {election: raft}",
			"vantage: agents have nowhere to report: rota's own come in at cluster.listen, which needs election: raft, healthagents at healthagent.listen")
	}
	return whole
}

// inHealthagent is what the keys of healthagent stand in, for messages.
const inHealthagent = "vantage: agents: healthagent"

// healthagent reads the listener for healthagents. agents is what it stands in.
func (b *builder) healthagent(n, agents *node) {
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
func (b *builder) uplink(n *node) {
	if n == nil {
		return
	}
	s := &scope{b: b, what: "vantage: uplink"}
	u := &Uplink{Need: 1}
	s.read(uplinkKeys, []*node{n}, u)
	s.warnLoopback("it answers when this node is cut off, too")
	checks := n.get("checks")
	if need := n.get("need"); need != nil && checks != nil && u.Need > written(checks) {
		b.fail(need.at, "", "%s: need %d is above the %d in checks: this node would always abstain", s.what, u.Need, written(checks))
	}
	b.c.Uplink = u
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
			s.b.fail(c.at, "", "%s: %s appears twice: first at %s", s.what, uplinkURL(t), at.as(c.at))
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

// certificateUse says what files of certificates are for.
type certificateUse struct {
	what    string // in messages
	private bool   // nobody but its owner may read the private key; else who can is warned of
}

// certificate judges the files that a listener's TLS is made of, and reports whether they are given. None of them and nothing else than all of them
// are right. fields are those of certificateKeys.
func (b *builder) certificate(n *node, fields []field, use certificateUse) bool {
	var keys []string
	for _, f := range fields {
		keys = append(keys, f.key)
	}
	if !slices.ContainsFunc(keys, n.has) {
		return false
	}
	if slices.ContainsFunc(keys, func(k string) bool { return !n.has(k) }) {
		b.fail(n.at, "", "%s: tls needs %s and %s", use.what, strings.Join(keys[:len(keys)-1], ", "), keys[len(keys)-1])
		return false
	}
	if !b.o.NoSecrets {
		for _, authority := range keys[2:] {
			b.authority(n.get(authority))
		}
		b.pairOfFiles(n.get(keys[0]), n.get(keys[1]), use.private)
	}
	return true
}

// pairOfFiles makes sure of the files of a certificate and its private key. private: nobody but its owner may read the key.
func (b *builder) pairOfFiles(cert, key *node, private bool) {
	if cert == nil || key == nil {
		return
	}
	certFile, keyFile := within(cert.at.src, cert.text), b.secretFile(within(key.at.src, key.text))
	certPEM, _, err1 := b.readPEM(certFile)
	keyPEM, others, err2 := b.readPEM(keyFile)
	if err1 != nil {
		b.unusable(cert.at, "", "certificate %s: %v", certFile, err1)
	}
	if err2 != nil {
		b.unusable(key.at, b.credentialHint(keyFile, `"${CREDENTIALS_DIRECTORY}/%s"`, err2), "private key %s: %v", keyFile, err2)
	}
	if err1 != nil || err2 != nil {
		return
	}
	switch {
	case private && others != 0:
		b.unusable(key.at, "chmod 600; a Secret in Kubernetes: defaultMode: 0400", "private key %s: others than its owner may read or write it", keyFile)
	case others&forAll != 0:
		b.openSecret(key.at, keyFile)
	}
	if _, err := tls.X509KeyPair(certPEM, keyPEM); err != nil {
		b.unusable(cert.at, "", "certificate %s and key %s cannot be used: %s", certFile, keyFile, strings.TrimPrefix(err.Error(), "tls: "))
	}
}

// authority makes sure of a file with the certificates of an authority.
func (b *builder) authority(n *node) {
	if n == nil {
		return
	}
	path := within(n.at.src, n.text)
	text, _, err := b.readPEM(path)
	switch {
	case err != nil:
		b.unusable(n.at, "", "certificate of the CA %s: %v", path, err)
	case !x509.NewCertPool().AppendCertsFromPEM(text):
		b.unusable(n.at, "", "%s holds no certificate in PEM", path)
	}
}

// unusable notes that a file of a certificate cannot be used. A node that runs answers without it, and takes it into use when it is right.
func (b *builder) unusable(at place, hint, format string, args ...any) {
	if b.o.Runs {
		b.warn(at, hint, format, args...)
		return
	}
	b.fail(at, hint, format, args...)
}
