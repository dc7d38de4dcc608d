package config

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/rota"
)

func TestVantage(t *testing.T) {
	target := func(a string, c rota.Check) rota.Target {
		c.Timing = rota.UplinkTiming()
		return rota.NewTarget(netip.MustParseAddr(a), c)
	}
	pem := func(h Healthagent) *Healthagent {
		h.CertFile, h.KeyFile, h.ClientCAFile = "/etc/rota/node.crt", "/etc/rota/node.key", "/etc/rota/ca.crt"
		return &h
	}
	self := rota.Vantage{Name: "ams1", Site: "ams1"}
	for _, c := range []struct {
		name, in string
		want     Config
		warn     string
	}{
		{"nothing", "vantage: {}", Config{Spec: rota.Spec{Vantages: []rota.Vantage{self}}}, ""},
		{"agents, nothing said", "vantage: {agents: {accept: []}}", Config{Spec: rota.Spec{Vantages: []rota.Vantage{self}}}, ""},
		{
			"agents", "cluster: {election: raft}\nvantage: {quorum: 7, agents: {accept: [foo, {name: Bar_1.x, site: New York}, {name: 1-a}]}}",
			Config{
				Agents: []Agent{{Name: "1-a"}, {Name: "Bar_1.x", Site: "New York"}, {Name: "foo"}},
				Spec:   rota.Spec{Vantages: []rota.Vantage{{Name: "1-a", Agent: true}, {Name: "Bar_1.x", Site: "New York", Agent: true}, self, {Name: "foo", Agent: true}}},
			},
			"",
		},
		{
			"only agents vote", "cluster: {election: raft}\nvantage: {nodes: false, agents: {accept: foo}}",
			Config{Agents: []Agent{{Name: "foo"}}, Spec: rota.Spec{Vantages: []rota.Vantage{{Name: "foo", Agent: true}}}},
			"",
		},
		{
			"one agent, nowhere to report", "vantage: {quorum: 2, agents: {accept: foo}}",
			Config{Agents: []Agent{{Name: "foo"}}, Spec: rota.Spec{Vantages: []rota.Vantage{self, {Name: "foo", Agent: true}}}},
			"agents have nowhere to report",
		},
		{
			"healthagent", "vantage: {quorum: all, agents: {accept: [foo], healthagent: {listen: \":3443\", " + agentsTLS + "}}}",
			Config{
				Agents: []Agent{{Name: "foo"}}, Healthagent: pem(Healthagent{Listen: ":3443"}),
				Spec: rota.Spec{Vantages: []rota.Vantage{self, {Name: "foo", Agent: true}}},
			},
			"",
		},
		{
			"uplink", `vantage: {uplink: {checks: ["icmp://192.0.2.1", "tcp://[2001:db8::1]:53", "http://192.0.2.2", "https://192.0.2.3:8443/x", "dns://192.0.2.4/example.net"], need: 3}}`,
			Config{
				Uplink: &Uplink{Need: 3, Checks: []rota.Target{
					target("192.0.2.1", rota.Check{Name: "icmp://{}", Kind: rota.KindICMP, Count: 1}),
					target("2001:db8::1", rota.Check{Name: "tcp://{}:53", Kind: rota.KindTCP, Port: 53}),
					target("192.0.2.2", rota.Check{
						Name: "http://{}:80/", Kind: rota.KindHTTP, Port: 80, Path: "/", Method: "GET", Status: []rota.StatusRange{{From: 200, To: 399}},
						MaxBody: rota.DefaultMaxBody, DrainHeader: rota.DefaultDrainHeader,
					}),
					target("192.0.2.3", rota.Check{
						Name: "https://{}:8443/x", Kind: rota.KindHTTPS, Port: 8443, Path: "/x", Method: "GET", Status: []rota.StatusRange{{From: 200, To: 399}},
						MaxBody: rota.DefaultMaxBody, DrainHeader: rota.DefaultDrainHeader, Verify: rota.VerifyStrict,
					}),
					target("192.0.2.4", rota.Check{
						Name: "dns://{}:53/example.net.", Kind: rota.KindDNS, Port: 53, Query: "example.net.", QueryType: "A", RCode: "NOERROR", Transport: "udp",
					}),
				}},
				Spec: rota.Spec{Vantages: []rota.Vantage{self}},
			},
			"",
		},
		{
			"uplink to itself", "vantage: {uplink: {checks: icmp://127.0.0.1}}",
			Config{
				Uplink: &Uplink{Need: 1, Checks: []rota.Target{target("127.0.0.1", rota.Check{Name: "icmp://{}", Kind: rota.KindICMP, Count: 1})}},
				Spec:   rota.Spec{Vantages: []rota.Vantage{self}},
			},
			"uplink: 127.0.0.1 is a loopback address: it answers when this node is cut off, too",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := parse(t, c.in, certificates)
			for part, d := range map[string]string{
				"agents": cmp.Diff(c.want.Agents, got.Agents), "healthagent": cmp.Diff(c.want.Healthagent, got.Healthagent),
				"uplink": cmp.Diff(c.want.Uplink, got.Uplink, addresses), "vantages": cmp.Diff(c.want.Spec.Vantages, got.Spec.Vantages),
			} {
				if d != "" {
					t.Errorf("%s: %s", part, d)
				}
			}
			if w := said(got.Warnings); !strings.Contains(w, c.warn) || c.warn == "" && len(got.Warnings) != 1 {
				t.Errorf("warnings: %s", w)
			}
		})
	}
}

func TestBadVantage(t *testing.T) {
	many := ""
	for i := range 1001 {
		many += fmt.Sprintf("a%d,", i)
	}
	for _, c := range []struct{ in, want string }{
		{"{quorum: 3, agents: {accept: [a]}}", "quorum 3 is larger than the 2 configured vantages"},
		{"{quorum: 3, of: sites, agents: {accept: [{name: a, site: x}, {name: b, site: x}]}}", "quorum 3 is larger than the 2 configured sites"},
		{"{nodes: false}", "nodes: false leaves nobody who votes"},
		{"{nodes: false, agents: {accept: []}}", "nodes: false leaves nobody who votes"},
		{"{agents: {accept: [a, a]}}", `agent "a" appears twice: first at line 1`},
		{"{agents: {accept: [a, {name: a, site: x}]}}", `agent "a" appears twice`},
		{"{agents: {accept: [ams1]}}", `agent "ams1" has the name of this node, and a name is one vantage (give one of them another name)`},
		{"{agents: {accept: [{site: x}]}}", "accept has no name"},
		{"{agents: {accept: ['']}}", "cannot be a name in a certificate"},
		{"{agents: {accept: [a b]}}", "cannot be a name in a certificate"},
		{"{agents: {accept: [a/b]}}", "cannot be a name in a certificate"},
		{"{agents: {accept: [.a]}}", "cannot be a name in a certificate"},
		{"{agents: {accept: [-a]}}", "cannot be a name in a certificate"},
		{"{agents: {accept: [\"a\\u202eb\"]}}", "cannot be a name in a certificate"},
		{"{agents: {accept: [" + strings.Repeat("a", 65) + "]}}", "cannot be a name in a certificate"},
		{"{agents: {accept: [{name: a, site: ''}]}}", "cannot be a site"},
		{"{agents: {accept: [{name: a, site: " + strings.Repeat("a", 65) + "}]}}", "cannot be a site"},
		{"{agents: {accept: [{name: a, site: \"a\\u202eb\"}]}}", "cannot be a site"},
		{"{agents: {accept: [{name: a, place: b}]}}", `unknown key "place"`},
		{"{agents: {accept: [" + many + "]}}", "1001 entries: want at most 1000"},
		{"{agents: {accept: [a], healthagent: {}}}", "healthagent has no listen"},
		{"{agents: {accept: [a], healthagent: {}}}", "healthagent has no tls"},
		{"{agents: {accept: [a], healthagent: {listen: ':1', tls: {}}}}", "healthagent: tls needs cert, key and client_ca"},
		{"{agents: {accept: [a], healthagent: {listen: ':1', tls: {cert: node.crt, key: node.key}}}}", "healthagent: tls needs cert, key and client_ca"},
		{"{agents: {accept: [a], healthagent: {tls: {cert: node.crt, key: node.key, client_ca: no}}}}", "certificate of the CA /etc/rota/no: no such file"},
		{"{agents: {accept: [a], healthagent: {listen: x, " + agentsTLS + "}}}", "nothing to listen on"},
		{"{agents: {healthagent: {listen: ':1', " + agentsTLS + "}}}", "healthagent would accept no connection: accept names no agent"},
		{"{agents: {accept: [], healthagent: {listen: ':1', " + agentsTLS + "}}}", "healthagent would accept no connection"},
		{"{uplink: {}}", "uplink has no checks"},
		{"{uplink: {checks: []}}", "checks is empty"},
		{"{uplink: {checks: [192.0.2.1]}}", `"192.0.2.1": want a URL with an address, such as icmp://192.0.2.1`},
		{"{uplink: {checks: [ping]}}", "want a URL with an address"},
		{"{uplink: {checks: ['agent-check://192.0.2.1:1']}}", "a node finds out whether it is cut off by checks of type icmp, tcp"},
		{"{uplink: {checks: ['icmp://{}']}}", "want a URL with an address"},
		{"{uplink: {checks: [{use: ping}]}}", "checks is a map: want a URL such as icmp://192.0.2.1"},
		{"{uplink: {checks: ['icmp://gw.example.org']}}", "names are not looked up; write its address"},
		{"{uplink: {checks: ['icmp://192.0.2.1:1']}}", "icmp has no port"},
		{"{uplink: {checks: ['tcp://192.0.2.1']}}", "needs a port"},
		{"{uplink: {checks: ['pign://192.0.2.1']}}", `unknown scheme "pign"`},
		{"{uplink: {checks: ['http://a:b@192.0.2.1/']}}", "no user and password"},
		{"{uplink: {checks: ['icmp://0.0.0.0']}}", "vantage: uplink: 0.0.0.0 is the unspecified address"},
		{"{uplink: {checks: ['icmp://[::1']}}", "brackets do not match"},
		{"{uplink: {checks: ['icmp://192.0.2.1', 'icmp://192.0.2.1']}}", "icmp://192.0.2.1 appears twice"},
		{"{uplink: {checks: ['http://192.0.2.1', 'http://192.0.2.1:80/']}}", "http://192.0.2.1:80/ appears twice"},
		{"{uplink: {checks: ['icmp://192.0.2.1'], need: 0}}", "0 is out of range"},
		{"{uplink: {checks: ['icmp://192.0.2.1'], need: 2}}", "need 2 is above the 1 in checks: this node would always abstain"},
	} {
		t.Run(c.in[:min(len(c.in), 100)], func(t *testing.T) {
			if ps := problems(t, "vantage: "+c.in, certificates); !strings.Contains(said(ps), c.want) {
				t.Errorf("got\n%swant %s", said(ps), c.want)
			}
		})
	}
	ps := problems(t, "cluster: {election: raft, "+nodeTLS+", nodes: [a]}\nvantage: {agents: {accept: [a]}}", certificates)
	if !strings.Contains(said(ps), `agent "a" is a node, too, in cluster.nodes (keep one)`) {
		t.Error(said(ps))
	}
}
