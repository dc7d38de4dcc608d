//go:build linux

package e2e

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

const signOnSecret = "fedcba9876543210fedcba9876543210"

// signOnLab is a machine that is set up as in docs/guides/single-sign-on.md. Each proxy also serves an empty page on
// port 8443: another origin, for whose requests the browser sends the proxy's cookie.
type signOnLab struct {
	t     *testing.T
	host  *machine
	dir   string // in place of the folders in /etc
	login *loginService
}

// guide returns the first match of a pattern's group in the guide, with the paths and the address of the lab.
func (l *signOnLab) guide(pattern string) string {
	l.t.Helper()
	page, err := os.ReadFile("../../docs/guides/single-sign-on.md")
	if err != nil {
		l.t.Fatal(err)
	}
	m := regexp.MustCompile(pattern).FindSubmatch(page)
	if m == nil {
		l.t.Fatalf("the guide has no %s", pattern)
	}
	local := strings.NewReplacer("/etc/nginx", l.dir, "/etc/caddy", l.dir, "/etc/rota", l.dir, "rota.example.org", l.host.addr)
	return local.Replace(string(m[1]))
}

func (l *signOnLab) example(language string) string {
	return l.guide("(?s)```" + language + "\n(.*?)```")
}

func (l *signOnLab) write(name, content string) string {
	path := filepath.Join(l.dir, name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		l.t.Fatal(err)
	}
	return path
}

// serve starts a program, and waits until it listens on a port.
func (l *signOnLab) serve(port, program string, args ...string) {
	log := &testhelp.Buffer{}
	c := exec.Command(program, args...)
	c.Env, c.Stdout, c.Stderr = []string{"HOME=" + l.dir}, log, log
	p := launch(l.t, l.host, c)
	l.t.Cleanup(func() {
		if p.kill(); l.t.Failed() {
			l.t.Logf("%s said:\n%s", program, log)
		}
	})
	eventually(l.t, program+" listens", func() bool {
		select {
		case <-p.done:
			l.t.Fatalf("%s has ended", program)
		default:
		}
		conn, err := l.host.dial("tcp", net.JoinHostPort("127.0.0.1", port))
		return err == nil && conn.Close() == nil
	})
}

func (l *signOnLab) startNginx() (origin string) {
	l.serve("4180", peers.OAuth2Proxy(l.t), "--config="+l.write("oauth2-proxy.cfg", l.example("ini")),
		"--provider=oidc", "--client-id=rota", "--client-secret=unused", "--email-domain=example.org",
		"--cookie-secret="+strings.Repeat("c", 32), "--skip-oidc-discovery", "--oidc-issuer-url="+l.login.url,
		"--login-url="+l.login.url+"/login", "--redeem-url="+l.login.url+"/token", "--oidc-jwks-url="+l.login.url+"/keys")
	l.host.run(l.t, "", "sh", "-c", l.guide(`(echo "proxy_set_header .*)`))
	cert, key := newAuthority(l.t, "proxy").issue(l.t, "proxy", l.host.addr)
	config := fmt.Sprintf(`daemon off; master_process off; pid %[1]s/pid; error_log stderr; events {}
http {
	access_log off; client_body_temp_path %[1]s; proxy_temp_path %[1]s;
	fastcgi_temp_path %[1]s; uwsgi_temp_path %[1]s; scgi_temp_path %[1]s;
	ssl_certificate %s; ssl_certificate_key %s;
	server { listen 8443 ssl; return 200 other; }
	server { listen 443 ssl; %s }
}`, l.dir, cert, key, l.example("nginx"))
	l.serve("443", "nginx", "-e", "stderr", "-c", l.write("nginx.conf", config))
	return "https://" + l.host.addr
}

// startCaddy uses no TLS, so that the browser sends no Sec-Fetch-Site, and rota needs its other protections.
func (l *signOnLab) startCaddy() (origin string) {
	l.host.run(l.t, "", "sh", "-c", l.guide(`(echo "header_up .*)`))
	config := "{\nadmin off\nauto_https off\n}\n:8443 {\nrespond other\n}\n:80 {\n" + l.example("caddyfile") + "}\n"
	l.serve("80", "caddy", "run", "--config", l.write("Caddyfile", config))
	return "http://" + l.host.addr
}

// TestSingleSignOn signs people in with Chromium, through the real proxies of the manual.
func TestSingleSignOn(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	needBrowser(t)
	t.Run("oauth2-proxy", func(t *testing.T) { signOnThrough(t, (*signOnLab).startNginx) })
	t.Run("Caddy", func(t *testing.T) { signOnThrough(t, (*signOnLab).startCaddy) })
}

func signOnThrough(t *testing.T, startProxy func(*signOnLab) (origin string)) {
	network := newTestNetwork(t)
	n := newNode(t, "")
	l := &signOnLab{t: t, host: network.machine("host"), dir: filepath.Dir(n.config)}
	l.login = startLoginService(t, l.host, map[string][]string{
		"oncall@example.org": {"staff", "sre"}, "support@example.org": {"staff"}, "sales@example.org": {"<b>sales</b>"},
	})
	l.write("proxy.key", signOnSecret+"\n")
	origin := startProxy(l)
	n.write(l.example("yaml") + fmt.Sprintf(`  tokens: [{name: ops, role: operator, token: {env: TOKEN}}]
node: {name: ams, data_dir: DATA}
dns: {listen: "127.0.0.1:53", zones: {lb.test: {ns: [ns1.example.org], delegated: false}}}
services: {www.lb.test: {endpoints: [%s], check: "tcp://{}:80"}}
`, network.endpoint("web").addr))
	n.machine, n.env = l.host, []string{"TOKEN=" + proxyToken}
	n.start()

	runBrowser(t, network.client, "singlesignon.mjs", []string{"ORIGIN=" + origin, "TOKEN=" + proxyToken}, func(command string) string {
		n.rota(strings.Fields(command)...)
		return "done"
	})

	for what, text := range map[string]string{"log": n.log.String(), "events": n.rota("get", "events")} {
		if !strings.Contains(text, "oncall@example.org") || strings.Contains(text, signOnSecret) {
			t.Errorf("the %s must name the person, and not the secret:\n%s", what, text)
		}
	}
}
