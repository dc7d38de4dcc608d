package notify

import (
	"context"
	"encoding/pem"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/rota-dns/rota/internal/testutil/sim"
	"github.com/rota-dns/rota/internal/util/text"
)

// onFailingNetwork lets all receivers reach only the returned server. The test must not be parallel.
func onFailingNetwork(t *testing.T) *sim.WebServer {
	s, before := sim.NewWebServer(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})), hosts
	hosts = s.Hosts()
	t.Cleanup(func() { hosts = before })
	return s
}

func TestMessageArrivesAfterSilentFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := onFailingNetwork(t)
		to := HTTP{URL: text.NewSecret("https://"+sim.WebHost, ""), CAFile: filepath.Join(t.TempDir(), "ca.pem")}
		if err := os.WriteFile(to.CAFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate.Raw}), 0o600); err != nil {
			t.Fatal(err)
		}
		send := func(when string, arrives bool) {
			ctx, cancel := context.WithTimeout(t.Context(), sendTimeout)
			defer cancel()
			if err := to.post(ctx, request{body: []byte("{}")}); (err == nil) != arrives {
				t.Errorf("%s: the error is %v", when, err)
			}
		}
		send("at first", true)
		s.LoseConnections()
		send("after the connections were lost", true)
		for _, fault := range []sim.AddressFault{sim.NoData, sim.NoAnswer} {
			s.BreakAddress(fault)
			send("to a broken address", false)
			send("the next try", true)
		}
	})
}

func TestMailAvoidsASilentAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		onFailingNetwork(t) // a web server never greets
		ctx, cancel := context.WithTimeout(t.Context(), sendTimeout)
		defer cancel()
		addrs, _ := hosts.Addresses(ctx, sim.WebHost)
		_, _, err := (&Email{Server: net.JoinHostPort(sim.WebHost, "443"), TLS: TLSOff}).connect(ctx)
		if next := hosts.Preferred(sim.WebHost); err == nil || next != addrs[1] {
			t.Errorf("after the error %v, the next try takes %v of %v", err, next, addrs)
		}
	})
}
