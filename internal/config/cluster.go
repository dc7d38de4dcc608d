package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

// Cluster says how nodes agree. Lease is for Election "kubernetes", and all that follows it for "raft". Everything else is empty.
type Cluster struct {
	Election string // "singleton" (default), "raft" or "kubernetes"
	Lease    Lease

	Listen    string   // host:port; default ":3648"
	Advertise string   // host:port that others reach this node at; empty: to be found from Listen, or the machine's only global address
	Join      []string // host:port of other nodes, in the order they were written, each once and none of them Advertise

	// PEM files, all or none. Empty: rota's own credentials in the data directory.
	CertFile, KeyFile, CAFile string
	Nodes                     []string // names of nodes in certificates of CAFile, sorted; empty without those files

	ID string // tells clusters of one CAFile apart; empty without those files

	RaftAdmin string // host:port on a loopback address, for raftadmin; empty: off
}

// The ways to elect.
const (
	Singleton  = "singleton" // this node alone
	Raft       = "raft"
	Kubernetes = "kubernetes" // a Lease; its holder leads as if it were alone
)

// Lease names the Lease by which replicas in Kubernetes elect their leader.
type Lease struct {
	Namespace string // empty: that of the pod
	Name      string // default "rota"
	rota.LeaseTiming
}

// DefaultClusterListen is where nodes listen for each other when the configuration does not say.
const DefaultClusterListen = ":3648"

// defaultClusterID is the id of a cluster whose certificates are made elsewhere and carry none.
const defaultClusterID = "rota"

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

// parseRaftAdmin reads host:port to listen on that nobody reaches from another machine.
func parseRaftAdmin(s string) (string, error) {
	out, err := parseListen(s)
	if err == nil && !isLoopback(out) {
		err = fmt.Errorf("%s can be reached from other machines, and anyone who reaches it could take the cluster over: "+
			"want 127.0.0.1:PORT, [::1]:PORT or localhost:PORT", s)
	}
	return out, err
}

// clusterIDForm is what certificates and the cluster's port take as the id of a cluster.
var clusterIDForm = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,63}$`)

func parseClusterID(s string) error {
	if !clusterIDForm.MatchString(s) {
		return fmt.Errorf("%q cannot be the id of a cluster: want 1 to 64 lower-case letters, digits and hyphens, beginning with no hyphen", short(s))
	}
	return nil
}
