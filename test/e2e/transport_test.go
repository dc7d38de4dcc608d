//go:build linux

package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// nameServerOn starts rota with its name server on port 53 of a machine. keys are more keys of dns. www.lb.test has more endpoints than an answer holds.
func nameServerOn(t *testing.T, p *machine, keys string) *node {
	dir := t.TempDir()
	n := &node{t: t, config: filepath.Join(dir, "rota.yaml"), data: filepath.Join(dir, "data"), machine: p}
	n.write(nameServerConfig(keys))
	n.ends()
	n.start()
	eventually(t, "rota answers", func() bool {
		_, err := askFrom(p, "127.0.0.1:53", "lb.test", dns.TypeSOA)
		return err == nil
	})
	return n
}

func nameServerConfig(keys string) string {
	var endpoints []string
	for i := range 90 {
		endpoints = append(endpoints, fmt.Sprintf("192.0.2.%d", i+1))
	}
	return fmt.Sprintf(`
node: {data_dir: "DATA"}
dns: {zones: {lb.test: {ns: [ns1.example.net], delegated: false}}, %s}
services: {www.lb.test: {endpoints: [%s]}}
`, keys, strings.Join(endpoints, ", "))
}

// queryAll sends queries for www.lb.test with a cookie of the client, as BIND does at first, and returns the socket for their answers.
func queryAll(t *testing.T, from *machine, server string, queries int) *dns.Conn {
	t.Helper()
	c, err := from.dial("udp", net.JoinHostPort(server, "53"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	conn := &dns.Conn{Conn: c, UDPSize: 1232}
	m := new(dns.Msg).SetQuestion("www.lb.test.", dns.TypeA).SetEdns0(conn.UDPSize, false)
	m.IsEdns0().Option = []dns.EDNS0{&dns.EDNS0_COOKIE{Code: dns.EDNS0COOKIE, Cookie: "0123456789abcdef"}}
	for range queries {
		if err := conn.WriteMsg(m); err != nil {
			t.Fatal(err)
		}
	}
	return conn
}

// truncatedAnswers returns how many answers to so many queries have TC. Each query must get one.
func truncatedAnswers(t *testing.T, from *machine, server string, queries int) (n int) {
	t.Helper()
	c := queryAll(t, from, server, queries)
	c.SetReadDeadline(time.Now().Add(apiLimit))
	for range queries {
		in, err := c.ReadMsg()
		switch {
		case err != nil:
			t.Fatalf("%s gets no answer from %s: %v", from.name, server, err)
		case in.Truncated:
			n++
		case len(in.Answer) < 70:
			t.Fatalf("the answer is not a large one: %v", in)
		}
	}
	return n
}

// The largest answer arrives behind a link with a small MTU: in fragments if a router has that link, and truncated if rota's machine has it. With IPv6 it fits into
// every link.
func TestAnswersOverNarrowPath(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	w := newTestNetwork(t)
	p := w.machine("n1")
	nameServerOn(t, p, "")

	w.router.run(t, "1", "tee", "/proc/sys/net/ipv6/conf/all/forwarding")
	for i, m := range []*machine{p, w.client} {
		w.router.run(t, fmt.Sprintf("addr add 2001:db8:%d::fe/64 dev %s nodad\n", i, m.name), "ip", "-batch", "-")
		m.run(t, fmt.Sprintf("addr add 2001:db8:%d::1/64 dev road nodad\nroute add ::/0 via 2001:db8:%[1]d::fe\n", i), "ip", "-batch", "-")
	}
	w.router.run(t, "", "ip", "link", "set", "dev", w.client.name, "mtu", "1280")
	eventually(t, "IPv6 is routed", func() bool {
		_, err := askFrom(w.client, "[2001:db8::1]:53", "lb.test", dns.TypeSOA)
		return err == nil
	})
	if truncatedAnswers(t, w.client, "2001:db8::1", 1) > 0 {
		t.Error("with IPv6 and an MTU of 1280 the answer is truncated")
	}

	w.router.run(t, "", "ip", "link", "set", "dev", w.client.name, "mtu", "1100")
	if truncatedAnswers(t, w.client, p.addr, 1) > 0 {
		t.Error("the answer is truncated, though the router can fragment it")
	}
	p.run(t, "", "ip", "link", "set", "dev", "road", "mtu", "1100")
	if truncatedAnswers(t, w.client, p.addr, 1) != 1 {
		t.Error("rota's machine has sent fragments")
	}
}

// Clients on rota's machine have no rate limit, whichever of its addresses they ask. Others have none after a reload has made them exempt.
func TestClientsWithoutRateLimit(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	const limit, queries = "rrl: {responses_per_second: 1, slip: 1}", 30
	w := newTestNetwork(t)
	p := w.machine("n1")
	second := netip.MustParseAddr(p.addr).Next().String() // queries to it come from the first address
	p.run(t, "", "ip", "addr", "add", second+"/24", "dev", "road")
	n := nameServerOn(t, p, limit)
	for _, server := range []string{"127.0.0.1", "::1", p.addr, second} {
		if got := truncatedAnswers(t, p, server, queries); got > 0 {
			t.Errorf("%d answers from %s to its own machine are limited", got, server)
		}
	}
	if truncatedAnswers(t, w.client, p.addr, queries) == 0 {
		t.Error("another machine has no limit")
	}
	n.write(nameServerConfig(limit + ", exempt_clients: " + w.client.prefix))
	n.rota("reload")
	if got := truncatedAnswers(t, w.client, p.addr, queries); got > 0 {
		t.Errorf("%d answers to an exempt client are limited", got)
	}
}

// metricsOf returns the metrics of a node.
func metricsOf(n *node) string {
	n.t.Helper()
	c := http.Client{Timeout: apiLimit, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "unix", filepath.Join(n.data, "api.sock"))
		},
	}}
	resp, err := c.Get("http://localhost/metrics")
	if err != nil {
		n.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		n.t.Fatal(err)
	}
	return string(text)
}

// Each answer that the kernel does not take is counted with its reason, and the log has one line for all of them.
func TestUnsentAnswers(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	w := newTestNetwork(t)
	p := w.machine("n1")
	p.run(t, "0", "tee", "/proc/sys/net/ipv4/conf/all/rp_filter", "/proc/sys/net/ipv4/conf/road/rp_filter") // queries arrive without a route back
	n := nameServerOn(t, p, "")
	expect := func(reason, line string) {
		t.Helper()
		queryAll(t, w.client, p.addr, 20)
		eventually(t, "20 answers are counted and logged as "+reason, func() bool {
			return strings.Contains(n.log.String(), line) && strings.Contains(metricsOf(n), fmt.Sprintf("rota_dns_send_errors_total{reason=%q} 20\n", reason))
		})
		if got := strings.Count(n.log.String(), line); got != 1 {
			t.Errorf("%d lines say %q", got, line)
		}
	}
	p.run(t, "table ip t { chain out { type filter hook output priority 0; ip daddr "+w.client.addr+" drop; }; }\n", "nft", "-f", "-")
	expect("firewall", "the firewall of this machine drops them")
	p.run(t, "", "ip", "route", "del", "default")
	expect("no_route", "has no route to the client")
}
