package acme

import (
	"encoding/pem"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/rota-dns/rota/internal/testutil/sim"
)

// Each order has its own client. It avoids the address at which the last one got no answer.
func TestAuthorityIsReachedAfterSilentFaults(t *testing.T) {
	for _, fault := range []sim.AddressFault{sim.NoData, sim.NoAnswer, sim.HalfABody} {
		synctest.Test(t, func(t *testing.T) {
			s := sim.NewWebServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, `{"newOrder": "/order"}`) }))
			r := Request{Directory: "https://" + sim.WebHost, CAFile: filepath.Join(t.TempDir(), "ca.pem")}
			if err := os.WriteFile(r.CAFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate.Raw}), 0o600); err != nil {
				t.Fatal(err)
			}
			k := Open(Options{Dir: t.TempDir()})
			k.hosts.Network, k.hosts.Lookup = s.Hosts().Network, s.Hosts().Lookup
			ask := func(when string, answers bool) {
				c, err := k.client(r)
				if err != nil {
					t.Fatal(err)
				}
				c.HTTPClient.Transport.(limitedTransport).Settings.Proxy = nil // of the machine that runs the test
				if _, err := c.Discover(t.Context()); (err == nil) != answers {
					t.Errorf("fault %d, %s: the error is %v", fault, when, err)
				}
			}
			ask("at first", true)
			s.LoseConnections()
			ask("after the connections were lost", true)
			s.BreakAddress(fault)
			ask("at the broken address", false)
			ask("the next order", true)
		})
	}
}
