package rest

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/util/resolve"
)

// An API is reached through the proxy of the publisher, or else the one in the environment. If the proxy refuses, the
// reason says so.
func TestProxy(t *testing.T) {
	api := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "{}") }))
	defer api.Close()
	roots := x509.NewCertPool()
	roots.AddCert(api.Certificate())
	var asked atomic.Pointer[string]
	proxy := func(status int) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, password, _ := (&http.Request{Header: http.Header{"Authorization": r.Header["Proxy-Authorization"]}}).BasicAuth()
			said := r.Method + " " + r.Host + " " + password
			asked.Store(&said)
			if status != http.StatusOK {
				w.WriteHeader(status)
				return
			}
			there, err := net.Dial("tcp", api.Listener.Addr().String())
			if err != nil {
				t.Error(err)
				return
			}
			here, _, err := http.NewResponseController(w).Hijack()
			if err != nil {
				t.Error(err)
				return
			}
			io.WriteString(here, "HTTP/1.1 200 OK\r\n\r\n")
			go func() {
				io.Copy(there, here)
				there.Close()
			}()
			io.Copy(here, there)
			here.Close()
		}))
		t.Cleanup(s.Close)
		return s.URL
	}
	good, refusing := proxy(http.StatusOK), proxy(http.StatusProxyAuthRequired)
	gone := httptest.NewServer(nil)
	gone.Close()
	withPassword := strings.Replace(good, "http://", "http://me:hush@", 1)
	const there, by = "https://example.com", "CONNECT example.com:443 " // the name in the certificate of httptest
	for _, c := range []struct {
		name, base, key, https, no string
		asked                      string // the proxy, and with what
		fails                      string // a word of the reason
	}{
		{"by the environment", there, "", good, "", by, ""},
		{"but for what it names", api.URL, "", refusing, "127.0.0.1", "", ""},
		{"by the publisher", there, withPassword, refusing, "example.com", by + "hush", ""},
		{"not at all", api.URL, settings.NoProxy, refusing, "", "", ""},
		{"refused", there, refusing, "", "", by, "refuses: HTTP 407"},
		{"a proxy that is gone", there, gone.URL, "", "", "", "the proxy cannot be reached"},
	} {
		t.Run(c.name, func(t *testing.T) {
			for _, name := range []string{"HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy", "NO_PROXY", "no_proxy"} {
				t.Setenv(name, "")
			}
			t.Setenv("HTTPS_PROXY", c.https)
			t.Setenv("NO_PROXY", c.no)
			none := ""
			asked.Store(&none)
			r, err := NewClient(Options{BaseURL: c.base, Proxy: providertest.Secret(c.key)})
			if err != nil {
				t.Fatal(err)
			}
			transport := r.o.Transport.(*resolve.Transport)
			transport.Settings.TLSClientConfig = &tls.Config{RootCAs: roots}
			defer transport.CloseIdleConnections()
			err = r.Get(t.Context(), "/", nil, nil)
			if got := *asked.Load(); got != c.asked {
				t.Errorf("the proxy was asked %q, want %q", got, c.asked)
			}
			if (err == nil) != (c.fails == "") || err != nil && !strings.Contains(provider.ReasonOf(err).Text, c.fails) {
				t.Errorf("%v, want %q", err, c.fails)
			}
		})
	}
}
