//go:build linux

package e2e

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// TestPageStaysCurrent checks in Chromium what an update keeps and replaces, a double click, and narrow windows.
func TestPageStaysCurrent(t *testing.T) {
	testhelp.Long(t)
	testhelp.Parallel(t)
	browseManyServices(t, "live.mjs")
}

// TestPageSaysWhenOutdated checks in Chromium what open pages say when rota hangs, or their connection is silent or slow.
func TestPageSaysWhenOutdated(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	browseManyServices(t, "outdated.mjs")
}

// browseManyServices runs a script against a node whose overview is higher than a window. The script's questions are rota
// commands, unless they are about the process or the main server.
func browseManyServices(t *testing.T, script string) {
	t.Helper()
	needBrowser(t)
	host := newTestNetwork(t).machine("host")
	var mainFails atomic.Bool
	serveOn(t, host, "127.0.0.21:8011", &mainFails)
	serveOn(t, host, "127.0.0.23:8011", new(atomic.Bool))
	const longAddress = "2001:db8:1234:5678:9abc:def0:1234:5678"
	host.run(t, "", "ip", "address", "add", longAddress, "dev", "lo", "nodad")
	serveOn(t, host, "["+longAddress+"]:8011", new(atomic.Bool))
	var config strings.Builder
	config.WriteString(`node: {data_dir: DATA}
api: {dashboard: {anonymous: local}} # embedded pages cannot sign in
defaults: {interval: 2s, timeout: 2s}
dns: {listen: "127.0.0.1:5354", zones: {lb.example.org: {ns: [ns1.example.org, ns2.example.org]}}}
services:
  a-rather-long-name.of-a-department.lb.example.org:
    endpoints: ["` + longAddress + `"]
    check: http://{}:8011/
`)
	for i := range 25 {
		fmt.Fprintf(&config, "  s%02d.lb.example.org: {endpoints: [127.0.0.21, {address: 127.0.0.23, priority: 2}], check: 'http://{}:8011/'}\n", i)
	}
	n := newNode(t, config.String())
	n.machine = host
	n.start()
	runBrowser(t, host, script, nil, func(what string) string {
		switch what {
		case "login":
			return regexp.MustCompile(`http://\S+`).FindString(n.rota("login"))
		case "fail the main server":
			mainFails.Store(true)
		case "stop the process":
			n.signal(t, syscall.SIGSTOP)
		case "continue the process":
			n.signal(t, syscall.SIGCONT)
		case "restart":
			n.stop()
			n.start()
		default:
			n.rota(strings.Fields(what)...)
		}
		return "done"
	})
}

// serveOn runs a web server on a machine until the test ends.
func serveOn(t *testing.T, on *machine, address string, fails *atomic.Bool) {
	t.Helper()
	web := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if fails.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	web.Listener.Close()
	var err error
	if on.within(func() { web.Listener, err = net.Listen("tcp", address) }); err != nil {
		t.Fatal(err)
	}
	web.Start()
	t.Cleanup(web.Close)
}
