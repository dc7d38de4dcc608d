package kube

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/rest"

	"github.com/rota-dns/rota/internal/testutil/sim"
)

func TestLostConnectionIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := sim.NewWebServer(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		c := &rest.Config{Host: "https://" + sim.WebHost, Dial: s.Hosts().DialContext, TLSClientConfig: rest.TLSClientConfig{Insecure: true}}
		var transport renewedTransport
		if err := transport.use(withSettings(c)); err != nil {
			t.Fatal(err)
		}
		client := http.Client{Transport: transport.next, Timeout: time.Second}
		for range 2 {
			a, err := client.Get(c.Host)
			if err != nil {
				t.Fatal(err)
			}
			a.Body.Close()
			s.LoseConnections()
			time.Sleep(11 * time.Second)
		}
	})
}
