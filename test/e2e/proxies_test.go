//go:build linux

package e2e

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"html"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

const proxyToken = "0123456789abcdef0123456789abcdef"

// snippet returns the block of docs/guides/web-page.md in a language.
func snippet(t *testing.T, language string) string {
	t.Helper()
	b, err := os.ReadFile("../../docs/guides/web-page.md")
	if err != nil {
		t.Fatal(err)
	}
	m := regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindSubmatch(b)
	if m == nil {
		t.Fatalf("docs/guides/web-page.md has no block of %s", language)
	}
	return string(m[1])
}

// startProxies starts nginx, HAProxy and Caddy before 127.0.0.1:8080, and returns the addresses of the pages. Each has the example of the manual, with and
// without TLS, and the least that makes it a proxy.
func startProxies(t *testing.T, on *machine, ca *authority) map[string]string {
	t.Helper()
	dir := t.TempDir()
	cert, key := ca.issue(t, "proxy", on.addr)
	if err := os.Symlink(key, cert+".key"); err != nil { // where HAProxy looks for it
		t.Fatal(err)
	}
	fill := strings.NewReplacer("DIR", dir, "CERT", cert, "KEY", key, "NGINX", snippet(t, "nginx"), "HAPROXY", snippet(t, "haproxy"), "CADDY", snippet(t, "caddyfile"))
	for _, p := range []struct{ command, config string }{
		{"nginx -e stderr -c", `daemon off; master_process off; pid DIR/pid; error_log stderr; events {}
http {
	access_log off; client_body_temp_path DIR; proxy_temp_path DIR; fastcgi_temp_path DIR; uwsgi_temp_path DIR; scgi_temp_path DIR;
	server { listen 8100; listen 8101 ssl; ssl_certificate CERT; ssl_certificate_key KEY; NGINX }
	server { listen 8102; location / { proxy_pass http://127.0.0.1:8080; } }
	server { listen 8104; location / { proxy_pass http://127.0.0.1:8080; proxy_http_version 1.1; } } # the default since 1.29.7
	server { listen 8103; location / { proxy_pass http://127.0.0.1:8080; include /etc/nginx/proxy_params; } }
}`},
		{"haproxy -db -f", `global
	maxconn 100
defaults
	mode http
	timeout connect 5s
	timeout client 50s
	timeout server 50s
listen least
	bind :8202
	server rota 127.0.0.1:8080
frontend web
	bind :8200
	bind :8201 ssl crt CERT
HAPROXY`},
		{"caddy run --adapter caddyfile --config", `{
	admin off
	auto_https off
}
:8300 {
CADDY}
:8301 {
tls CERT KEY
CADDY}
:8302 {
reverse_proxy 127.0.0.1:8080
}`},
	} {
		args := strings.Fields(p.command)
		file, log := filepath.Join(dir, args[0]), &testhelp.Buffer{}
		if err := os.WriteFile(file, []byte(fill.Replace(p.config)), 0o600); err != nil {
			t.Fatal(err)
		}
		c := exec.Command(args[0], append(args[1:], file)...)
		c.Env, c.Stdout, c.Stderr = []string{"HOME=" + dir}, log, log
		x := launch(t, on, c)
		t.Cleanup(func() {
			if x.kill(); t.Failed() {
				t.Logf("%s said:\n%s", args[0], log)
			}
		})
	}
	out := map[string]string{"nginx with Debian's proxy_params": "http://rota.example.org:8103/"}
	for name, port := range map[string]int{"nginx": 8100, "HAProxy": 8200, "Caddy": 8300} {
		out[name] = fmt.Sprintf("http://rota.example.org:%d/rota/", port)
		out[name+" with TLS"] = fmt.Sprintf("https://rota.example.org:%d/rota/", port+1)
		out[name+" with the least"] = fmt.Sprintf("http://rota.example.org:%d/", port+2)
	}
	return out
}

// visitor is a browser without script, for which all names lead to one machine.
type visitor struct {
	t      *testing.T
	client *http.Client
	at     *url.URL
	page   string
}

func newVisitor(t *testing.T, from, to *machine, ca *authority) *visitor {
	jar, _ := cookiejar.New(nil)
	transport := &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: ca.pool(), ServerName: to.addr},
		DialContext: func(_ context.Context, network, address string) (net.Conn, error) {
			_, port, _ := net.SplitHostPort(address)
			return from.dial(network, net.JoinHostPort(to.addr, port))
		},
	}
	return &visitor{t: t, client: &http.Client{Jar: jar, Transport: transport, Timeout: patience}, at: &url.URL{}}
}

func (v *visitor) request(method, address string, form url.Values) *http.Response {
	v.t.Helper()
	to, err := v.at.Parse(address)
	if err != nil {
		v.t.Fatal(err)
	}
	r, _ := http.NewRequest(method, to.String(), strings.NewReader(form.Encode()))
	r.Header.Set("Accept", "text/html")
	if method == http.MethodPost {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header.Set("Origin", v.at.Scheme+"://"+v.at.Host)
	}
	resp, err := v.client.Do(r)
	if err != nil {
		v.t.Fatal(err)
	}
	return resp
}

// load goes to an address, and expects a text on the page to which that leads.
func (v *visitor) load(method, address string, form url.Values, want string) {
	v.t.Helper()
	resp := v.request(method, address, form)
	defer resp.Body.Close()
	b, _ := io.ReadAll(resp.Body)
	if v.at, v.page = resp.Request.URL, string(b); !strings.Contains(v.page, want) {
		v.t.Fatalf("%s %s leads to %s, which does not say %q: %s\n%s", method, address, v.at, want, resp.Status, b)
	}
}

// find returns the first group of a pattern in the page.
func (v *visitor) find(pattern string) string {
	v.t.Helper()
	m := regexp.MustCompile(pattern).FindStringSubmatch(v.page)
	if m == nil {
		v.t.Fatalf("%s has no %s:\n%s", v.at, pattern, v.page)
	}
	return html.UnescapeString(m[1])
}

// send sends a form of the page.
func (v *visitor) send(action, fields, want string) {
	v.t.Helper()
	form, _ := url.ParseQuery(fields)
	form.Set("form", v.find(`name="form" value="([^"]*)"`))
	v.load(http.MethodPost, action, form, want)
}

// use signs in, freezes rota, sees the change arrive, ends the freeze, and signs out.
func (v *visitor) use(base string) {
	v.load(http.MethodGet, strings.TrimSuffix(base, "/"), nil, "You need to sign in to see these pages")
	v.load(http.MethodGet, base+"services/www.lb.test", nil, "You need to sign in to see these pages")
	v.send(v.find(`action="([^"]*)"`), "token="+proxyToken+"&next="+v.find(`name="next" value="([^"]*)"`), "Drain…")
	plain := *v.at
	plain.Scheme = "http"
	if sent := len(v.client.Jar.Cookies(&plain)) > 0; sent != (v.at.Scheme == "http") {
		v.t.Errorf("the cookie is sent without TLS: %v", sent)
	}
	v.load(http.MethodGet, v.find(`href="([^"]*)">Cluster<`), nil, `value="freeze"`)
	stream := v.request(http.MethodGet, v.find(`data-live="([^"]*)"`), nil)
	defer stream.Body.Close()
	lines := bufio.NewScanner(stream.Body)
	last := ""
	event := func() {
		for lines.Scan() {
			if line := lines.Text(); strings.HasPrefix(line, "data: ") && line != last { // a heartbeat repeats the last line
				last = line
				return
			}
		}
		v.t.Fatalf("no event arrives: %s, %v", stream.Status, lines.Err())
	}
	event()
	v.send("", "do=freeze&reason=moving", "End the freeze")
	event()
	v.send("", "do=thaw&shown="+v.find(`name="shown" value="([^"]*)"`), `value="freeze"`)
	v.send(v.find(`class="who" method="post" action="([^"]*)"`), "", "You need to sign in to see these pages")
}

// TestPagesBehindProxies puts the real proxies before a node with the default address and rights.
func TestPagesBehindProxies(t *testing.T) {
	testhelp.Parallel(t)
	network := newTestNetwork(t)
	host, ca := network.machine("host"), newAuthority(t, "proxies")
	one, two := network.endpoint("one"), network.endpoint("two")
	config := fmt.Sprintf(`node: {name: ams, data_dir: DATA}
api: {tokens: [{name: ops, role: operator, token: {env: TOKEN}}]}
dns: {listen: "127.0.0.1:53", zones: {lb.test: {ns: [ns1.example.org]}}}
services: {www.lb.test: {endpoints: [%s, %s], check: "tcp://{}:80"}}
`, one.addr, two.addr)
	n := newNode(t, config)
	n.machine, n.env = host, []string{"TOKEN=" + proxyToken}
	n.start()
	host.run(t, "", "curl", "--noproxy", "*", "-fsS", "http://127.0.0.1:8080/metrics") // Prometheus on this machine needs no token
	for name, base := range startProxies(t, host, ca) {
		eventually(t, name+" answers", func() bool {
			resp, err := newVisitor(t, network.client, host, ca).client.Get(base + "livez")
			return err == nil && resp.Body.Close() == nil
		})
		t.Run(name, func(t *testing.T) {
			newVisitor(t, network.client, host, ca).use(base)
		})
	}

	t.Run("a visitor types the address", func(t *testing.T) {
		for _, port := range []string{"8100", "8200", "8300"} { // the manual's examples
			v := newVisitor(t, network.client, host, ca)
			v.load(http.MethodGet, "http://"+host.addr+":"+port+"/rota/", nil, "You need to sign in to see these pages")
		}
	})

	t.Run("a visitor types the address of a proxy without headers", func(t *testing.T) {
		for _, port := range []string{"8102", "8104", "8202", "8302"} {
			v := newVisitor(t, network.client, host, ca)
			v.load(http.MethodGet, "http://"+host.addr+":"+port+"/", nil, "You need to sign in to see these pages")
		}
	})

	t.Run("wrong tokens", func(t *testing.T) {
		v := newVisitor(t, one.machine, host, ca)
		v.load(http.MethodGet, "http://rota.example.org:8200/rota/login", nil, "Token")
		v.send("", "token=wrong", "not known here")
		eventually(t, "the log names the sender", func() bool {
			return regexp.MustCompile(`wrong token.*from\W+` + one.addr + `\W+via\W+127.0.0.1`).MatchString(n.log.String())
		})
	})

	t.Run("Chromium", func(t *testing.T) {
		var got atomic.Pointer[http.Header]
		neighbour := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/rota/" {
				got.CompareAndSwap(nil, &r.Header)
			}
		}))
		neighbour.Listener.Close()
		var err error
		if host.within(func() { neighbour.Listener, err = net.Listen("tcp", host.addr+":3000") }); err != nil {
			t.Fatal(err)
		}
		neighbour.Start()
		defer neighbour.Close()
		base := "http://" + host.addr + ":8100/rota/"
		runBrowser(t, network.client, "proxy.mjs", []string{"BASE=" + base, "NEIGHBOUR=" + neighbour.URL + "/rota/", "TOKEN=" + proxyToken}, func(what string) string {
			switch what {
			case "see what the other port got":
				eventually(t, "the other port gets a request", func() bool { return got.Load() != nil })
				header := *got.Load()
				if strings.Contains(fmt.Sprint(header), "tab=") {
					t.Errorf("another port gets %v", header)
				}
				v := newVisitor(t, network.client, host, ca)
				at, _ := url.Parse(base)
				v.client.Jar.SetCookies(at, (&http.Request{Header: header}).Cookies())
				v.load(http.MethodGet, base+"cluster", nil, "Sign in again")
				v.send("", "do=freeze&reason=moving", "This page is read-only")
			case "stop rota":
				n.stop()
			case "start rota":
				n.start()
			default:
				t.Errorf("the script asks for %q", what)
			}
			return "done"
		})
	})
}
