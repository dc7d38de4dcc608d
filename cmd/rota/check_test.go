package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// check runs `rota check` with real probes and returns its exit code and what it wrote.
func check(t *testing.T, args ...string) (code int, out, errs string) {
	t.Helper()
	var o, e bytes.Buffer
	a := &app{out: &o, err: &e, getenv: os.Getenv, version: "v1.2.3", now: func() time.Time { return t0 }, once: direct.ProbeOnce}
	code = a.main(context.Background(), append([]string{"check"}, args...))
	return code, o.String(), e.String()
}

// says checks that the patterns in want, one per line, are found in this order.
func says(t *testing.T, text, want string) {
	t.Helper()
	rest := text
	for line := range strings.Lines(want) {
		line = strings.TrimSpace(line)
		at := regexp.MustCompile("(?m)^ *" + line + "$").FindStringIndex(rest)
		if at == nil {
			t.Errorf("no line %s, or not in this order, in\n%s", line, text)
			return
		}
		rest = rest[at[1]:]
	}
}

// speaker listens on a free port of 127.0.0.1 and sends a text on each connection.
func speaker(t *testing.T, text string) net.Addr {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(c, text)
			_ = c.Close()
		}
	}()
	t.Cleanup(func() { _ = l.Close(); <-done })
	return l.Addr()
}

// nameServer answers on a free UDP port of 127.0.0.1 with one address.
func nameServer(t *testing.T) net.Addr {
	t.Helper()
	pc, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	started, done := make(chan struct{}), make(chan struct{})
	s := &dns.Server{PacketConn: pc, NotifyStartedFunc: func() { close(started) }, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
		r := new(dns.Msg).SetReply(q)
		rr, err := dns.NewRR(q.Question[0].Name + " 60 IN A 192.0.2.80")
		if err != nil {
			panic(err)
		}
		r.Answer = append(r.Answer, rr)
		_ = w.WriteMsg(r)
	})}
	go func() {
		defer close(done)
		_ = s.ActivateAndServe()
	}()
	<-started
	t.Cleanup(func() { _ = s.Shutdown(); <-done })
	return pc.LocalAddr()
}

func pages(t *testing.T, secure bool) string {
	t.Helper()
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Set-Cookie", "session=hunter2")
		if r.URL.Path == "/private" && r.Header.Get("Authorization") != "Bearer opensesame" {
			w.WriteHeader(http.StatusUnauthorized)
		}
		_, _ = io.WriteString(w, `{"status":"ok"}`)
	}))
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	if secure {
		s.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
		s.StartTLS()
	} else {
		s.Start()
	}
	t.Cleanup(s.Close)
	return strings.TrimPrefix(strings.TrimPrefix(s.URL, "https://"), "http://")
}

// `rota check` shows the phases, the request and the answer of each type of check with a URL.
func TestCheckShowsEveryPhase(t *testing.T) {
	// Go reads the system's roots once. With the race detector on a busy machine, that takes longer than a probe may.
	if _, err := x509.SystemCertPool(); err != nil {
		t.Fatal(err)
	}
	plain, secure := pages(t, false), pages(t, true)
	closed := func() string {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		return l.Addr().String()
	}()
	for _, c := range []struct {
		url  string
		code int
		want string
	}{
		{
			"http://" + plain + "/health?a=b", 0, `http://127.0.0.1:\d+/health\?a=b
			connect +[\d.]+ms at +[\d.]+ms  127.0.0.1:\d+ to 127.0.0.1:\d+
			request +.*GET /health\?a=b
			first byte .*
			body .*15 bytes
			> GET /health\?a=b HTTP/1.1
			< HTTP/1.1 200 OK
			< Set-Cookie: \*\*\*
			15 bytes read
			up: status 200 \(.*ms\)`,
		},
		{
			"https://" + secure, 1, `https://127.0.0.1:\d+/
			connect .*
			tls .*
			TLS 1.3 TLS_.*
			certificate .*Acme Co.* for example.com.*, by .*, valid 1970-01-01 to 2084-01-29
			DOWN: .*certificate.*`,
		},
		{"tls://" + secure, 1, "tls://127.0.0.1:.*\nDOWN: .*certificate.*"},
		{"tcp://" + plain, 0, "tcp://127.0.0.1:.*\nconnect .*\nup.*"},
		{"tcp://" + closed, 1, "connect .*failed\nDOWN: connect: refused.*"},
		{"http://" + closed, 1, "connect .*failed\nDOWN: connect: refused.*"},
		{"dns://" + nameServer(t).String() + "/www.example.org", 0, `dns://127.0.0.1:\d+/www.example.org\.
			up.*`},
		{"agent-check://" + speaker(t, "up 75%\n").String(), 0, "agent-check://127.0.0.1:.*\nup.*, weight 75 %.*"},
		{"agent-check://" + speaker(t, "drain # being moved\n").String(), 1, "DRAINING.*"},
	} {
		t.Run(c.url, func(t *testing.T) {
			code, out, errs := check(t, c.url)
			if code != c.code || errs != "" {
				t.Errorf("exit code %d, want %d\n%s%s", code, c.code, out, errs)
			}
			says(t, out, c.want)
			if strings.Contains(out, "hunter2") {
				t.Errorf("a cookie is shown:\n%s", out)
			}
			code, out, _ = check(t, c.url, "-o", "json")
			var all []checked
			if err := json.Unmarshal([]byte(out), &all); err != nil || code != c.code || len(all) != 1 || len(all[0].Probes) != 1 || all[0].Probes[0].Took <= 0 {
				t.Errorf("exit code %d, %v\n%s", code, err, out)
			}
		})
	}
}

// A name in a URL is resolved before the probe, and sent in the request.
func TestCheckResolvesNames(t *testing.T) {
	_, port, err := net.SplitHostPort(pages(t, false))
	if err != nil {
		t.Fatal(err)
	}
	_, out, _ := check(t, "http://localhost:"+port+"/")
	says(t, out, `http://127.0.0.1:\d+/ host localhost
		> Host: localhost.*
		up: status 200.*`)
	code, _, errs := check(t, "tcp://no-such-host.invalid:1")
	if code != 1 || !strings.Contains(errs, "no-such-host.invalid") {
		t.Errorf("exit code %d\n%s", code, errs)
	}
}

// A service is probed as the configuration of this machine says, with all of its checks or with one.
func TestCheckOfAService(t *testing.T) {
	dir := t.TempDir()
	host, port, err := net.SplitHostPort(pages(t, false))
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "rota.yaml")
	text := fmt.Sprintf(`checks:
  web: {type: http, port: %s, host: shop.example.org, json: {/status: ok}}
  bad: {type: http, port: %s, json: {/status: good}, role: observe}
  said: {type: agent}
services:
  www.example.org: {endpoints: [{address: %s, agent: me}], checks: [web, bad, said], publish: "rfc2136://192.0.2.53/example.org"}
`, port, port, host)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	code, out, errs := check(t, "www.example.org/127.0.0.1", "--config", file)
	if code != 1 || errs != "" {
		t.Errorf("exit code %d\n%s", code, errs)
	}
	says(t, out, `127.0.0.1 web
		> Host: shop.example.org
		up.*
		127.0.0.1 bad
		DOWN: .*
		127.0.0.1 said
		not probed: the endpoint reports its own status; .*`)
	if code, out, _ := check(t, "www.example.org", "web", "--config", file); code != 0 || strings.Contains(out, "bad") {
		t.Errorf("exit code %d\n%s", code, out)
	}
	if code, out, _ := check(t, "www.example.org", "said", "--config", file); code != 1 || !strings.Contains(out, "not probed") {
		t.Errorf("exit code %d\n%s", code, out)
	}
	if code, _, errs := check(t, "--last", "http://127.0.0.1:1/", "--config", file); code != 2 || !strings.Contains(errs, "--last needs SERVICE") {
		t.Errorf("exit code %d\n%s", code, errs)
	}
	if code, _, errs := check(t, "www.example.org", "wbe", "--config", file); code != 2 || !strings.Contains(errs, "it has bad, said, web") {
		t.Errorf("exit code %d\n%s", code, errs)
	}
}

// `rota check` reads the secrets and runs the programs in the configuration of this machine. The output never has the secret.
func TestCheckUsesSecretsAndCommands(t *testing.T) {
	dir := t.TempDir()
	host, port, err := net.SplitHostPort(pages(t, false))
	if err != nil {
		t.Fatal(err)
	}
	exporter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		_, _ = io.WriteString(w, "node_load5 0.5\n")
	}))
	t.Cleanup(exporter.Close)
	_, metrics, err := net.SplitHostPort(exporter.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	write := func(name, text string, mode os.FileMode) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), mode); err != nil {
			t.Fatal(err)
		}
		return path
	}
	write("token", "opensesame\n", 0o600)
	script := write("plugin", "#!/bin/sh\necho \"it is $1 by $ROTA_ADDRESS|a=1\"\nexit 2\n", 0o700)
	file := write("rota.yaml", fmt.Sprintf(`checks:
  private: {type: http, port: %s, path: /private, auth: {bearer: {file: token}}}
  plugin: {type: exec, command: [%s, "{}"]}
  load: {type: node_exporter, port: %s, ping: false, rules: {node_load5: "< 2"}}
services:
  www.example.org: {endpoints: [%s], checks: [private, plugin, load], publish: "rfc2136://192.0.2.53/example.org"}
`, port, script, metrics, host), 0o600)
	for _, format := range []string{"table", "json", "yaml"} {
		code, out, errs := check(t, "www.example.org", "-o", format, "--config", file)
		if code != 1 || errs != "" || strings.Contains(out, "opensesame") {
			t.Errorf("exit code %d\n%s%s", code, errs, out)
		}
		if format == "table" {
			says(t, out, `127.0.0.1 private
				> Authorization: \*\*\*
				up: status 200.*
				127.0.0.1 plugin
				DOWN: .*it is 127.0.0.1 by 127.0.0.1 .*
				127.0.0.1 load
				up.*`)
		}
	}
}

// The prober can run every check that the configuration accepts.
func TestEveryValidCheckCanBeProbed(t *testing.T) {
	text := `dns: {zones: {example.org: {ns: [ns1.example.net]}}}
services:
  www.example.org:
    endpoints: [127.0.0.1]
    timeout: 1s
    checks:
      - {type: http, port: 1, method: PATCH, data: x, json: {/a: "< 1", "": ~}, header: {A: b}, expect_header: {C: d}, auth: {user: a, password: {env: X}}, follow: same}
      - {type: http, port: 1, http2: true, drain_header: "-"}
      - {type: http, port: 1, reuse: true, watch: true, drain_header: Leaving, max_body: 1}
      - {type: https, port: 1, client_cert: {env: X}, client_key: {env: X}, ca: {env: X}, verify: ca, cert_days: 3650, http2: true}
      - {type: tcp, port: 1, send: a, expect: b, watch: true}
      - {type: tls, port: 1, server_name: a.b, verify: none, expect: c}
      - {type: icmp, count: 20, loss: 100%, timeout: 100ms}
      - {type: node_exporter, port: 1, rules: [all, net(eth0), mem_free(MemFree)]}
      - {type: node_exporter, port: 1, ping: false, on_error: down, rules: {'a_b{c="d"}': "!= 1e3", load1: "<= 1.5 cores", mem_free: "> 1GiB"}}
      - {type: dns, port: 1, query: ., query_type: HTTPS, rcode: [YXRRSET, NOERROR], expect: x, recurse: true}
      - {type: dns, port: 1, query: a.b, query_type: ANY, transport: tcp}
      - {type: grpc, port: 1, service: a/b-c_d.E}
      - {type: grpc, port: 1, tls: true, auth: {bearer: {env: X}}, client_cert: {env: X}, client_key: {env: X}}
      - {type: exec, command: [true, "{}", "a b"], on_error: down}
      - {type: agent-check, port: 1, send: "hi\n", on_error: down}
      - {type: udp, port: PORT, send_hex: ff, expect_hex: ff, timeout: 100ms}
`
	silent, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	_, port, _ := strings.Cut(silent.LocalAddr().String(), ":")
	c, err := config.Parse("/etc/rota/rota.yaml", []byte(strings.Replace(text, "PORT", port, 1)), build.WithKinds(config.Options{NoSecrets: true}))
	if err != nil {
		t.Fatal(err)
	}
	tried := []rota.Kind{rota.KindAgent} // which nobody asks
	for _, target := range c.Services.Services()[0].Endpoints[0].Checks {
		tried = append(tried, target.Check.Kind)
		p := direct.ProbeOnce(t.Context(), c, rota.NewTarget(netip.MustParseAddr("127.0.0.1"), *target.Check))
		if strings.Contains(p.Reason, "the check cannot run") {
			t.Errorf("%s: %s", target.Check.Key(), p.Reason)
		}
	}
	for _, k := range probe.Kinds() {
		if !slices.Contains(tried, k.Kind) {
			t.Errorf("no check of type %s is tried: add one to the text above", k.Kind)
		}
	}
}

// Control characters in the answer of an endpoint are escaped.
func TestCheckShowsNoControlCharacters(t *testing.T) {
	_, out, _ := check(t, "agent-check://"+speaker(t, "down # \x1b[31mred\u202e\n").String())
	if strings.ContainsAny(out, "\x1b\u202e") || !strings.Contains(out, "DOWN") {
		t.Errorf("%q", out)
	}
}

func TestPhasesAreBounded(t *testing.T) {
	steps := make([]rota.ProbeStep, 64)
	for i := range steps {
		steps[i] = rota.ProbeStep{Name: "redirect", Took: time.Millisecond}
	}
	if got := phases(steps); strings.Count(got, "redirect") != 8 || !strings.HasSuffix(got, "… (64)") {
		t.Error(got)
	}
	if got := phasesText(status.Probe{Observation: rota.Observation{Status: rota.Down}}); got != "" {
		t.Error(got)
	}
}

// If the configuration in the current directory belongs to another user, `rota check` runs no programs of it and sends no secrets.
func TestCheckWithConfigurationOfAnotherUser(t *testing.T) {
	testhelp.Root(t, "only root can give a file away")
	t.Chdir(t.TempDir())
	if err := os.Chmod(".", 0o777|os.ModeSticky); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("rota.yaml", []byte(`
dns: {listen: ["127.0.0.1:0"], zones: {example.org: {ns: [ns1.example.net]}}}
services: {www.example.org: {endpoints: [192.0.2.1], check: {type: exec, command: [/bin/true]}}}
`), 0o644); err != nil {
		t.Fatal(err)
	}
	g := &globals{Options: client.Options{Getenv: func(string) string { return "" }}}
	if _, targets, err := targetsOf(g, "www.example.org"); len(targets) != 1 || err != nil {
		t.Errorf("one's own: %v, %v", targets, err)
	}
	if err := os.Chown("rota.yaml", 12345, 12345); err != nil {
		t.Fatal(err)
	}
	if _, _, err := targetsOf(g, "www.example.org"); err == nil || !strings.Contains(err.Error(), "belongs to user 12345; if it is meant, name it by --config rota.yaml") {
		t.Errorf("a stranger's: %v", err)
	}
	g.Config = "rota.yaml"
	if _, targets, err := targetsOf(g, "www.example.org"); len(targets) != 1 || err != nil {
		t.Errorf("named: %v, %v", targets, err)
	}
}

// Clients of a site on a port such as 8080 send that port in the Host header, but a check does not.
func TestCheckSuggestsThePortForTheHostHeader(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/dead" || r.URL.Path == "/" && !strings.Contains(r.Host, ":") {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer s.Close()
	port := netip.MustParseAddrPort(s.Listener.Addr().String()).Port()
	suggested := fmt.Sprintf("host: www.example.org:%d", port)
	for keys, want := range map[string]struct{ code, hints int }{
		"path: /":                   {1, 1},
		suggested:                   {0, 0},
		"path: /any":                {0, 0},
		"path: /dead, " + suggested: {1, 0},
		"path: /dead":               {1, 0},
		"host: shop.example.org":    {1, 0},
	} {
		path := filepath.Join(t.TempDir(), "rota.yaml")
		text := "dns: {zones: {example.org: {ns: [ns.example.net]}}}\n" +
			fmt.Sprintf("services: {www.example.org: {endpoints: [127.0.0.1], check: {type: http, port: %d, %s}}}\n", port, keys)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		code, out, errs := check(t, "--config", path, "www.example.org")
		if code != want.code || strings.Count(out, "try `"+suggested) != want.hints || strings.Count(out, "try `") != want.hints {
			t.Errorf("%s: want %+v, got exit %d with\n%s%s", keys, want, code, out, errs)
		}
	}
	cfg, err := config.Parse("rota.yaml", []byte("dns: {zones: {example.org: {ns: [ns.example.net]}}}\n"+
		"services: {www.example.org: {endpoints: [127.0.0.1]}}\n"), config.Options{})
	if err != nil {
		t.Fatal(err)
	}
	passing := checkOptions{once: func(context.Context, *config.Config, rota.Target) status.Probe {
		return status.Probe{Observation: rota.Observation{Status: rota.Up}}
	}}
	for _, c := range []struct {
		port   uint16
		result rota.Class
	}{{80, rota.ClassStatus}, {8080, rota.ClassRefused}} {
		target := rota.Target{Check: &rota.Check{Kind: rota.KindHTTP, Port: c.port, Host: "www.example.org"}}
		if hint := passing.hostHint(t.Context(), cfg, target, c.result); hint != "" {
			t.Errorf("%+v: %s", c, hint)
		}
	}
}

// The guide to checks tells people to look for these header fields.
func TestCheckShowsTheHeadersOfACache(t *testing.T) {
	fields := map[string]string{"Age": "120", "Cache-Status": "proxy; hit", "X-Cache": "HIT"}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/cached" {
			for name, value := range fields {
				w.Header().Set(name, value)
			}
		}
	}))
	defer s.Close()
	for path, want := range map[string]bool{"/cached": true, "/fresh": false} {
		_, out, _ := check(t, "-v", s.URL+path)
		for name, value := range fields {
			if strings.Contains(out, "< "+name+": "+value) != want {
				t.Errorf("%s: want %s to be shown: %v\n%s", path, name, want, out)
			}
		}
	}
}
