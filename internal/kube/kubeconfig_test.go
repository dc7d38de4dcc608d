package kube

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/rest"

	"github.com/rota-dns/rota/internal/testutil/sim"
)

func TestRenewedKubeconfig(t *testing.T) {
	path := filepath.Join(t.TempDir(), "kubeconfig")
	kubeconfig := func(server, token string) string {
		s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Seen", server+" "+r.Header.Get("Authorization"))
		}))
		t.Cleanup(s.Close)
		return fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: c, contexts: [{name: c, context: {cluster: c, user: u}}],
			users: [{name: u, user: {token: %s}}], clusters: [{name: c, cluster: {server: %q, insecure-skip-tls-verify: true}}]}`, token, s.URL)
	}
	transport := &renewedTransport{kubeconfig: path}
	for _, c := range []struct{ text, want string }{
		{"---\n" + kubeconfig("a", "one"), "a Bearer one"}, {"", "a Bearer one"}, {"apiVersion: [", "a Bearer one"}, {"---\n" + kubeconfig("b", "two"), "b Bearer two"},
	} {
		if err := os.WriteFile(path, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		transport.readAt = time.Time{}
		r, err := (&http.Client{Transport: transport}).Get("https://kubernetes.invalid/")
		if err != nil {
			t.Fatal(err)
		}
		if r.Body.Close(); r.Header.Get("Seen") != c.want {
			t.Errorf("with %q: %s, want %s", c.text, r.Header.Get("Seen"), c.want)
		}
	}
}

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
