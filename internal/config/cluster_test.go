package config

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/rota"
)

func TestCluster(t *testing.T) {
	for _, c := range []struct {
		name, in string
		want     Cluster
		warn     string // in the warnings; empty: none beside that there are no services
	}{
		{"nothing", "{}", Cluster{Election: Singleton}, ""},
		{"singleton", "{election: singleton}", Cluster{Election: Singleton}, ""},
		{"singleton, nothing said", `{election: singleton, join: [], nodes: [], tls: {}, raftadmin: ""}`, Cluster{Election: Singleton}, ""},
		{"kubernetes", "{election: kubernetes}", Cluster{Election: Kubernetes, Lease: Lease{Name: "rota", LeaseTiming: rota.DefaultLeaseTiming()}}, ""},
		{
			"kubernetes with a Lease", "{election: kubernetes, lease: {namespace: dns, name: rota-2}}",
			Cluster{Election: Kubernetes, Lease: Lease{Namespace: "dns", Name: "rota-2", LeaseTiming: rota.DefaultLeaseTiming()}},
			"",
		},
		{"raft", "{election: raft}", Cluster{Election: Raft, Listen: ":3648"}, ""},
		{"raft, nothing said", `{election: raft, join: [], nodes: [], tls: {}, raftadmin: ""}`, Cluster{Election: Raft, Listen: ":3648"}, ""},
		{"listen everywhere without certificates", `{election: raft, listen: "0.0.0.0:1"}`, Cluster{Election: Raft, Listen: "0.0.0.0:1"}, ""},
		{"listen at any port", `{election: raft, listen: "127.0.0.1:0"}`, Cluster{Election: Raft, Listen: "127.0.0.1:0"}, "port 0 is another port at every start"},
		{
			"addresses", `{election: raft, advertise: "[2001:DB8::1]:3648", join: ["Fra1.example.org:3648", "[2001:db8:0::2]:3648"], raftadmin: "[::1]:3650"}`,
			Cluster{
				Election: Raft, Listen: ":3648", Advertise: "[2001:db8::1]:3648", Join: []string{"fra1.example.org:3648", "[2001:db8::2]:3648"},
				RaftAdmin: "[::1]:3650",
			},
			"",
		},
		{"one to join", `{election: raft, join: "10.0.0.2:1"}`, Cluster{Election: Raft, Listen: ":3648", Join: []string{"10.0.0.2:1"}}, ""},
		{
			"join itself", `{election: raft, advertise: "10.0.0.1:1", join: ["10.0.0.1:1", "10.0.0.2:1"]}`,
			Cluster{Election: Raft, Listen: ":3648", Advertise: "10.0.0.1:1", Join: []string{"10.0.0.2:1"}},
			"",
		},
		{
			"join where it listens", `{election: raft, listen: "10.0.0.1:1", join: ["10.0.0.1:1"]}`,
			Cluster{Election: Raft, Listen: "10.0.0.1:1"},
			"",
		},
		{
			"certificates", "{election: raft, " + nodeTLS + ", nodes: [b, a]}",
			Cluster{
				Election: Raft, Listen: ":3648", CertFile: "/etc/rota/node.crt", KeyFile: "/etc/rota/node.key", CAFile: "/etc/rota/ca.crt",
				Nodes: []string{"a", "b"}, ID: "rota",
			},
			"",
		},
		{
			"one of two clusters of a CA", "{election: raft, " + nodeTLS + ", id: blue-2}",
			Cluster{
				Election: Raft, Listen: ":3648", CertFile: "/etc/rota/node.crt", KeyFile: "/etc/rota/node.key", CAFile: "/etc/rota/ca.crt", ID: "blue-2",
			},
			"",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := parse(t, "cluster: "+c.in, certificates)
			if d := cmp.Diff(c.want, got.Cluster); d != "" {
				t.Error(d)
			}
			if w := said(got.Warnings); !strings.Contains(w, c.warn) || c.warn == "" && len(got.Warnings) != 1 {
				t.Errorf("warnings: %s", w)
			}
			if c.want.CertFile != "" && len(got.Files) != 4 {
				t.Errorf("not watched: %v", got.Files)
			}
		})
	}
}

func TestBadCluster(t *testing.T) {
	for _, c := range []struct{ in, want string }{
		{"{election: rafft}", `"rafft"`},
		{"{election: kubernetes, lease: {duration: 10s}}", "lease has duration 10s, renew_deadline 12s and retry_period 1s"},
		{"{election: kubernetes, listen: ':1'}", "listen needs election: raft; replicas under a Lease find each other by the API server"},
		{"{election: kubernetes, lease: {name: Rota}}", "lower-case"},
		{"{election: kubernetes, lease: {namespace: a_b}}", "lower-case"},
		{"{election: raft, lease: {name: x}}", "lease needs election: kubernetes"},
		{"{lease: {name: x}}", "lease needs election: kubernetes"},
		{"{listen: ':1'}", `listen needs election: raft; a single node has no peers (write election: raft, or remove it)`},
		{"{advertise: 'a.b:1'}", "1:22: cluster: advertise needs election: raft"},
		{"{join: 'a.b:1'}", "join needs election: raft"},
		{"{election: singleton, join: ['a.b:1']}", "join needs election: raft"},
		{"{" + nodeTLS + "}", "tls needs election: raft"},
		{"{nodes: [a]}", "nodes needs election: raft"},
		{"{raftadmin: 'localhost:1'}", "raftadmin needs election: raft"},
		{"{election: raft, listen: 3648}", "nothing to listen on"},
		{"{election: raft, listen: 'ams1.example.org:3648'}", "no address of this machine"},
		{"{election: raft, advertise: 10.0.0.1}", "want HOST:PORT or [IPv6]:PORT"},
		{"{election: raft, advertise: '10.0.0.1:0'}", "port 0 is out of range"},
		{"{election: raft, advertise: '0.0.0.0:1'}", "no address that others can call"},
		{"{election: raft, advertise: '[::]:1'}", "no address that others can call"},
		{"{election: raft, advertise: ':1'}", "no address that others can call"},
		{"{election: raft, advertise: '*:1'}", "no address that others can call"},
		{"{election: raft, advertise: '2001:db8::1:3648'}", "want HOST:PORT or [IPv6]:PORT"},
		{"{election: raft, advertise: '2001:db8::1'}", "want HOST:PORT or [IPv6]:PORT"},
		{"{election: raft, advertise: '224.0.0.1:1'}", "no address that others can call"},
		{"{election: raft, join: [10.0.0.2]}", "want HOST:PORT or [IPv6]:PORT"},
		{"{election: raft, join: ['10.0.0.2:1', '10.0.0.2:1']}", "10.0.0.2:1 appears twice: first at line 1"},
		{"{election: raft, join: [" + strings.Repeat("'10.0.0.2:1',", 101) + "]}", "101 entries: want at most 100"},
		{"{election: raft, tls: {cert: node.crt}}", "cluster: tls needs cert, key and ca"},
		{"{election: raft, tls: {cert: node.crt, key: node.key}}", "cluster: tls needs cert, key and ca"},
		{"{election: raft, tls: {ca: ca.crt}}", "cluster: tls needs cert, key and ca"},
		{"{election: raft, tls: {cert: no.crt, key: no.key, ca: no.ca}}", "certificate /etc/rota/no.crt: no such file"},
		{"{election: raft, tls: {cert: no.crt, key: no.key, ca: no.ca}}", "private key /etc/rota/no.key: no such file"},
		{"{election: raft, tls: {cert: no.crt, key: no.key, ca: no.ca}}", "certificate of the CA /etc/rota/no.ca: no such file"},
		{"{election: raft, tls: {cert: node.crt, key: ca.crt, ca: ca.crt}}", "cannot be used"},
		{"{election: raft, tls: {cert: node.crt, key: node.key, ca: junk}}", "/etc/rota/junk holds no certificate in PEM"},
		{"{election: raft, tls: {cert: node.crt, key: node.key.open, ca: ca.crt}}", "others than its owner may read or write it (chmod 600"},
		{"{election: raft, tls: {cert: '', key: node.key, ca: ca.crt}}", "cert: is empty"},
		{"{election: raft, nodes: [a]}", "there is no cluster.tls"},
		{"{election: raft, tls: {}, nodes: [a]}", "there is no cluster.tls"},
		{"{election: raft, " + nodeTLS + ", nodes: [a, a]}", `"a" appears twice`},
		{"{election: raft, " + nodeTLS + ", nodes: [a b]}", `"a b" cannot be a name in a certificate`},
		{"{election: raft, raftadmin: ':1'}", "anyone who reaches it could take the cluster over: want 127.0.0.1:PORT"},
		{"{election: raft, raftadmin: '0.0.0.0:1'}", "could take the cluster over"},
		{"{election: raft, raftadmin: '10.0.0.1:1'}", "could take the cluster over"},
		{"{election: raft, raftadmin: '[2001:db8::1]:1'}", "could take the cluster over"},
		{"{election: raft}\nnode: {name: Bücher}", `2:14: node: name: "Bücher" cannot be a name in a certificate`},
		{"{election: raft}\nnode: {name: " + strings.Repeat("a", 65) + "}", "cannot be a name in a certificate"},
	} {
		t.Run(c.in, func(t *testing.T) {
			if ps := problems(t, "cluster: "+c.in, certificates); !strings.Contains(said(ps), c.want) {
				t.Errorf("got\n%swant %s", said(ps), c.want)
			}
		})
	}
}

// TestOneMistakeInTheCluster: what follows from a mistake is not said beside it.
func TestOneMistakeInTheCluster(t *testing.T) {
	for _, in := range []string{
		"cluster: {election: rafft, listen: ':1', raftadmin: 'localhost:1'}",
		"cluster: {election: raft, tls: {cert: node.crt, key: node.key}, nodes: [a]}",
		"cluster: {election: raft, tls: [a], nodes: [a]}",
		"cluster: {election: rafft}\nvantage: {quorum: 3}",
		"vantage: {quorum: 3, agents: {accept: [a, {site: x}]}}",
		"vantage: {quorum: 3, agents: {accept: [a, b c]}}",
		"vantage: {quorum: 3, agents: {accept: [a, a]}}",
		"vantage: {quorum: 3, agents: [a, b]}",
		"vantage: {uplink: {checks: ['icmp://192.0.2.1', 'icmp://gw'], need: 2}}",
		"vantage: {agents: {accept: [a b], healthagent: {listen: ':1', " + agentsTLS + "}}}",
	} {
		if ps := problems(t, in, certificates); len(ps) != 1 {
			t.Errorf("%s: got\n%s", in, said(ps))
		}
	}
}
