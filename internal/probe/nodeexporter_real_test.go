package probe

import (
	"encoding/pem"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/rule"
	"github.com/rota-dns/rota/internal/testutil/peers"
)

// A real node_exporter is asked. Then it is stopped, killed and started again.
func TestNodeExporter(t *testing.T) { bothWays(t, testNodeExporter) }

func testNodeExporter(t *testing.T) {
	needPing(t)
	n := peers.StartNodeExporter(t, "127.0.0.1", peers.FreePort(t))
	at := netip.MustParseAddrPort(n.Addr())
	o := Options{}
	lax := rules("cpu", "<= 100%", "mem_free", "> 0%", "load1", "< 10000 cores")
	check := exporterCheck(append(lax, rules(`node_filesystem_avail_bytes{mountpoint="/"}`, "> 1kB", "node_filesystem_files", ">= 0", "go_goroutines", "< 1e5")...))
	check.NoPing = false
	tr := expect(t, o, at, check, "up ok: all 6 rules hold")
	if !strings.Contains(tr.Received, "version=0.0.4") || tr.ReceivedSize < 10_000 {
		t.Errorf("received %d bytes, %q", tr.ReceivedSize, tr.Received)
	}
	expect(t, o, at, exporterCheck(rules(`node_filesystem_size_bytes{mountpoint="/"}`, "> 1000TiB", "mem_free", "> 0%")),
		"down threshold: "+expectedShow(t, n, `node_filesystem_size_bytes{mountpoint="/"}`, "> 1000TiB"))
	expect(t, o, at, exporterCheck(rules("net(nosuch0)", "< 80%")), "unknown exporter: exporter: net(nosuch0): node_network_receive_bytes_total is missing")
	expect(t, o, at, exporterCheck(rules("node_nosuch", "< 1")), "unknown exporter: exporter: node_nosuch: the page has no such series")
	index := exporterCheck(lax)
	index.Path = "/"
	expect(t, o, at, index, "unknown exporter: exporter: page is of type text/html; charset=utf-8, want text/plain")

	// Pages without node_time_seconds must not be taken for old ones.
	some := exporterCheck(rules("load1", "< 10000"))
	some.Path, some.Port, some.Timeout = "/metrics?collect[]=loadavg&collect[]=meminfo&collect[]=stat", at.Port(), patient
	p, plan, state := New(o), newCheckPlan(some), &probeState{}
	for range 50 {
		if tr := p.observe(t.Context(), "", at.Addr(), plan, state, nil); tr.Observation.Status != rota.Up {
			t.Fatal(verdict(*tr))
		}
	}

	hung := exporterCheck(rules("load1", "< 10000"))
	hung.Timeout = hasty
	n.Signal(syscall.SIGSTOP)
	for begun := time.Now(); ask(t, o, at, hung).Observation.Status == rota.Up; { // its threads stop a little later
		if time.Since(begun) > patient {
			t.Fatal("it answers although it was stopped")
		}
	}
	expect(t, o, at, hung, "unknown exporter: exporter: answer: not done within 100ms")
	n.Signal(syscall.SIGCONT)
	hung.Timeout = patient
	expect(t, o, at, hung, "up ok: the rule holds")
	n.Kill()
	expect(t, o, at, hung, "unknown exporter: exporter: connect: refused")
	n.Restart()
	expect(t, o, at, hung, "up ok: the rule holds")
}

// expectedShow returns the text of a violated rule with the exporter's present value.
func expectedShow(t *testing.T, n *peers.NodeExporter, name, want string) string {
	t.Helper()
	p, err := rule.Parse(rule.Rule{Name: name, Want: want})
	if err != nil {
		t.Fatal(err)
	}
	page, err := n.Page()
	if err != nil {
		t.Fatal(err)
	}
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(strings.NewReader(page))
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range families[p.Of].GetMetric() {
		for _, l := range m.GetLabel() {
			if l.GetName() == "mountpoint" && l.GetValue() == "/" {
				return p.Show(m.GetGauge().GetValue(), 0)
			}
		}
	}
	t.Fatalf("no %s on the page", name)
	return ""
}

// Over IPv6, also with a link-local address and its zone.
func TestExporterOverIPv6(t *testing.T) {
	needPing(t)
	hosts := []netip.Addr{netip.IPv6Loopback()}
	interfaces, err := net.Interfaces()
	if err != nil {
		t.Fatal(err)
	}
	for _, i := range interfaces {
		addrs, _ := i.Addrs()
		for _, a := range addrs {
			if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().Is6() && p.Addr().IsLinkLocalUnicast() {
				hosts = append(hosts, p.Addr().WithZone(i.Name))
			}
		}
	}
	if len(hosts) == 1 {
		t.Log("no interface has a link-local address: ::1 alone is tried")
	}
	for _, host := range hosts {
		f := newFakeOn(t, netip.AddrPortFrom(host, 0).String(), movingPage(0.5))
		c := exporterCheck(rules("load1", "<= cores"))
		c.NoPing = false
		tr := expect(t, Options{}, netip.AddrPortFrom(host, f.at.Port()), c, "up ok: the rule holds")
		if strings.Contains(tr.Sent, "%") {
			t.Errorf("the zone, which is local, was sent: %q", tr.Sent)
		}
	}
}

// A real node_exporter with TLS, a password and client certificates.
func TestNodeExporterSecured(t *testing.T) {
	dir, ca, now := t.TempDir(), newAuthority(t), time.Now()
	writePair(t, dir, "theirs", ca.issue(t, now.Add(-time.Hour), now.Add(time.Hour)))
	writePair(t, dir, "ours", ca.issue(t, now.Add(-time.Hour), now.Add(time.Hour)))
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		if text != "" {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		return path
	}
	authorities := file("ca.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.cert.Raw})))
	config := file("web.yaml", fmt.Sprintf(`
tls_server_config: {cert_file: %s, key_file: %s, client_auth_type: RequireAndVerifyClientCert, client_ca_file: %s}
basic_auth_users: {probe: "$2b$04$abcdefghijklmnopqrstuuFuhxWRTXIsURoluSTZ1N4tYaWGn9oOi"}
`, file("theirs.crt", ""), file("theirs.key", ""), authorities))
	at := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(peers.FreePort(t)))
	child(t, at, peers.Program(t, "prometheus-node-exporter", "prometheus-node-exporter"), "--web.listen-address="+at.String(), "--no-collector.systemd", "--web.config.file="+config)

	o := Options{Roots: ca.roots, Secret: func(p rota.SecretSource) ([]byte, error) {
		if text, ok := map[rota.SecretSource]string{"env:RIGHT": "opensesame", "env:WRONG": "open"}[p]; ok {
			return []byte(text), nil
		}
		return os.ReadFile(strings.TrimPrefix(string(p), "file:"))
	}}
	whole := exporterCheck(rules("load1", "< 10000", "cpu", "<= 100%"))
	whole.TLS, whole.Auth = true, rota.Auth{User: "probe", Secret: "env:RIGHT"}
	whole.ClientCert, whole.ClientKey = rota.SecretSource("file:"+file("ours.crt", "")), rota.SecretSource("file:"+file("ours.key", ""))
	for _, c := range []struct {
		name   string
		change func(*rota.Check)
		want   string
	}{
		{"all of it", func(*rota.Check) {}, "up ok: all 2 rules hold"},
		{"their authority by the check", func(c *rota.Check) { c.CA = rota.SecretSource("file:" + authorities) }, "up ok: all 2 rules hold"},
		{"another name", func(c *rota.Check) { c.ServerName = "db.example.org" }, "unknown exporter: exporter: certificate is for www.example.org, 127.0.0.1, not db.example.org"},
		{"no password", func(c *rota.Check) { c.Auth = rota.Auth{} }, "unknown exporter: exporter: status 401, want 200: the exporter requires a password; set auth of the check"},
		{"another password", func(c *rota.Check) { c.Auth.Secret = "env:WRONG" }, "unknown exporter: exporter: status 401, want 200: the exporter refuses the user and password in auth"},
		{"no certificate", func(c *rota.Check) { c.ClientCert, c.ClientKey = "", "" }, "unknown exporter: exporter: "},
		{"no TLS", func(c *rota.Check) { c.TLS = false }, "unknown exporter: exporter: status 400, want 200: if it uses TLS, set tls: true in the check"},
		{"a password that cannot be read", func(c *rota.Check) { c.Auth.Secret = "file:/none" }, "unknown permission: auth: open /none: no such file or directory"},
	} {
		check := whole
		c.change(&check)
		if got := verdict(ask(t, o, at, check)); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}
