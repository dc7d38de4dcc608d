package migrate

import (
	"net"
	"net/netip"
	"path"
	"regexp"
	"strconv"
	"strings"
)

// node writes the name and the data directory.
func (n *nect) node(election string) {
	node, name := object{}, ""
	for _, flag := range []string{"instance-id", "k8s-id"} {
		if id, ok := n.settings.last(flag); ok && id.from == "" {
			name = id.text
			node.add("name", quote(name), "-"+flag)
			break
		}
	}
	_, local := n.localAddress()
	switch dir := n.settings.text("raft-dir"); {
	case dir == "" || election != "raft":
	case local:
		node.add("data_dir", quote(path.Join(dir, name, "rota")), "-raft-dir; under the systemd unit it must be in /var/lib/rota")
	default:
		node.add("data_dir", scalar("/var/lib/rota"), "the files in -raft-dir are of no use to rota") // the unit and the image let rota write nowhere else
	}
	if len(node) > 0 {
		n.doc.fields.add("node", node, "")
	}
}

// localAddress returns -raft-address if it is on the loopback interface. Then all instances share one machine.
func (n *nect) localAddress() (netip.AddrPort, bool) {
	at, err := netip.ParseAddrPort(strings.Replace(n.settings.text("raft-address"), "localhost:", "127.0.0.1:", 1))
	return at, err == nil && at.Addr().IsLoopback()
}

// localCluster leaves -raft-address to raftadmin, whose command lines then stay the same. The nodes get another port, because theirs accepts
// nothing without TLS.
func (n *nect) localCluster(admin netip.AddrPort) {
	const distance = 10000 // the next ports may be those of other instances
	port := int(admin.Port()) + distance
	if port > 65535 {
		port -= 2 * distance
	}
	n.doc.fields.add("cluster", object{
		{"election", scalar("raft"), ""},
		{"listen", quote(net.JoinHostPort(admin.Addr().String(), strconv.Itoa(port))), "for the other nodes"},
		{"raftadmin", quote(admin.String()), "-raft-address; as before, every user of this machine can change the cluster"},
	}, "")
	if !n.settings.on("raft-bootstrap") {
		n.doc.change("before its first start this node needs a certificate from a running one: `ROTA_JOIN_TOKEN=$(rota cluster token -c FIRST.yaml) rota cluster join --nonvoter -c THIS.yaml`. Then start it, and use `raftadmin add_voter` as before.")
	}
}

// election returns the way to elect: raft, kubernetes or singleton.
func (n *nect) election() (string, error) {
	v, ok := n.settings.last("election")
	_, lock := n.settings.last("k8s-lock-namespace")
	switch {
	case ok && (v.text == "raft" || v.text == "singleton"):
		return v.text, nil
	case ok && v.text == "k8s":
		return "kubernetes", nil
	case ok:
		return "", n.errorf(v.line, "-election is %q; dnslb has singleton, k8s and raft", v.text)
	case n.settings["k8s"] != nil && !n.settings.on("k8s"): // versions before -election had -k8s, by default true
		return "singleton", nil
	case lock || n.inside || n.settings["k8s"] != nil:
		return "kubernetes", nil
	}
	return "", n.errorf(0, "-election is missing; dnslb has singleton, k8s and raft")
}

func (n *nect) cluster(election string) error {
	d, set := n.doc, n.settings
	switch election {
	case "raft":
		address, ok := set.last("raft-address")
		if !ok {
			return n.errorf(0, "-raft-address is missing; dnslb does not start without")
		}
		if set.on("raft-bootstrap") {
			d.change("instead of -raft-bootstrap, start this node with `rota run --bootstrap`. The flag can stay at later starts. For the systemd unit, docs/guides/cluster.md has the drop-in.")
		}
		if at, local := n.localAddress(); local {
			n.localCluster(at)
			return nil
		}
		cluster := object{{"election", scalar("raft"), ""}, {"advertise", quote(address.text), ""}}
		if _, port, err := net.SplitHostPort(address.text); err == nil && port != "3648" {
			cluster.add("listen", quote(":"+port), "")
		}
		others := "You can also write their addresses: `join: [ADDRESS:3648, …]` under `cluster`."
		if members := n.members(); len(members) > 1 {
			cluster.add("join", quoteAll(members), "")
			others = ""
		} else {
			d.differ("The flags of dnslb name only this node, so the others are missing here.")
		}
		d.fields.add("cluster", cluster, "-raft-address")
		d.differ("Each node needs its own node.name and cluster.advertise, and on a shared machine its own node.data_dir. For each further node, `rota cluster token` on a running one prints a token, and `rota cluster join TOKEN` makes it a member. %s", others)
		d.differ("raftadmin does not work at -raft-address, because it has no authentication. Use `rota cluster`, or add `raftadmin: \"127.0.0.1:3649\"` to `cluster` and run it on the node.")
	case "kubernetes":
		lease := object{}
		if v, ok := set.last("k8s-lock-namespace"); ok && v.from == "" {
			lease.add("namespace", quote(v.text), "")
		}
		name := set.text("k8s-lock-name")
		if name == "" {
			name = "dnslb"
		}
		lease.add("name", quote(name), "")
		d.fields.add("cluster", object{{"election", scalar("kubernetes"), ""}, {"lease", lease, ""}}, "-k8s-lock-namespace, -k8s-lock-name")
		d.differ("The lease is that of dnslb, so rota waits until dnslb has ended. To run both for a comparison, write another name. rota needs more permissions than dnslb: see docs/guides/cluster.md, replicas in Kubernetes.")
	}
	return nil
}

// memberForm finds the addresses of nodes in scripts that start several, or that add them by raftadmin.
var memberForm = regexp.MustCompile(`-raft-address[ =]+["']?([\w.-]+:\d+)|\badd_(?:non)?voter[ ]+\S+[ ]+["']?([\w.-]+:\d+)`)

func (n *nect) members() []string {
	var out []string
	seen := map[string]bool{}
	for _, m := range memberForm.FindAllStringSubmatch(n.text, -1) {
		if address := m[1] + m[2]; !seen[address] {
			seen[address] = true
			out = append(out, address)
		}
	}
	return out
}
