package kube

import (
	"bytes"
	"net/http"
	"net/url"
	"os"
	"sync"
	"time"

	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/rest"
)

// rereadTime is the shortest time between two readings of a kubeconfig.
const rereadTime = time.Second

// renewedTransport sends each request with the credentials and to the server that a kubeconfig has now. client-go reads files that a kubeconfig names
// again, but not the kubeconfig itself.
type renewedTransport struct {
	kubeconfig string // as for Connect

	mu     sync.Mutex // guards the fields below
	readAt time.Time
	text   []byte // of the files
	server *url.URL
	next   http.RoundTripper
}

// use replaces the credentials and the server.
func (t *renewedTransport) use(c *rest.Config) error {
	server, _, err := rest.DefaultServerUrlFor(c)
	if err != nil {
		return err
	}
	next, err := rest.TransportFor(c)
	if err != nil {
		return err
	}
	if t.next != nil {
		utilnet.CloseIdleConnectionsFor(t.next)
	}
	t.server, t.next = server, next
	return nil
}

func (t *renewedTransport) readFiles() (all []byte) {
	for _, path := range loadingRules(t.kubeconfig).GetLoadingPrecedence() {
		text, _ := os.ReadFile(path) // one that is missing counts as empty
		all = append(all, text...)
	}
	return all
}

// current reads the kubeconfig again if it has changed. One that cannot be used may be half written, so the last good one stays.
func (t *renewedTransport) current() (*url.URL, http.RoundTripper) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.readAt) >= rereadTime {
		t.readAt = time.Now()
		if text := t.readFiles(); !bytes.Equal(text, t.text) {
			if c, err := config(t.kubeconfig); err == nil && t.use(withSettings(c)) == nil {
				t.text = text
			}
		}
	}
	return t.server, t.next
}

// RoundTrip sends a request.
func (t *renewedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	server, next := t.current()
	r = r.Clone(r.Context())
	r.URL.Scheme, r.URL.Host, r.Host = server.Scheme, server.Host, server.Host
	return next.RoundTrip(r)
}
