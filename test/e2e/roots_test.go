//go:build linux

package e2e

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// At a reload, a node in its sandbox reads the system's roots again, although a rename has replaced their file. No
// certificate is refused here, so only the reload can cause the reading.
func TestReloadAddsTrustedRoots(t *testing.T) {
	testhelp.Parallel(t)
	first, second := newAuthority(t, "first"), newAuthority(t, "second")
	pair, err := tls.LoadX509KeyPair(first.issue(t, "www", "127.0.0.1"))
	if err != nil {
		t.Fatal(err)
	}
	var requests atomic.Int64
	web := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { requests.Add(1) }))
	web.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	web.StartTLS()
	t.Cleanup(web.Close)
	n := newNode(t, fmt.Sprintf(`
node: {name: e2e, data_dir: DATA}
api: {listen: ""}
dns: {listen: "DNS", zones: {lb.test: {ns: [ns.example.net], delegated: false}}}
services: {www.lb.test: {endpoints: [127.0.0.1], check: {type: https, port: %d, verify: ca}, interval: 1s}}
`, web.Listener.Addr().(*net.TCPAddr).Port))
	n.env = []string{"SSL_CERT_FILE=" + first.ca(), "SSL_CERT_DIR=" + t.TempDir()}
	n.start()
	eventually(t, "the node trusts the first root", func() bool { return requests.Load() > 0 })

	if err := os.Rename(second.ca(), first.ca()); err != nil {
		t.Fatal(err)
	}
	n.rota("reload")
	eventually(t, "the node has added the second root", func() bool { return strings.Contains(n.log.String(), "checks now trust") })
	before := requests.Load()
	eventually(t, "the node still trusts the first root", func() bool { return requests.Load() > before+1 })
}
