package kube

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/rota-dns/rota/internal/util/resolve"
)

// Connect returns a client for the API server of a kubeconfig. Without one it uses the account of the pod, or outside of a cluster $KUBECONFIG
// or ~/.kube/config. It opens no connection. If none of these exists, each request fails and says so: the configuration may be meant for another machine.
func Connect(kubeconfig string) (API, error) {
	client, _, err := connect(kubeconfig)
	return client, err
}

// connect returns also a client for objects of other kinds. Both share their connections.
func connect(kubeconfig string) (API, dynamic.Interface, error) {
	transport := &renewedTransport{kubeconfig: kubeconfig}
	transport.text = transport.readFiles()
	c, err := config(kubeconfig)
	if err != nil && kubeconfig != "" {
		return nil, nil, err
	}
	if missing := err; err != nil {
		c = &rest.Config{Host: "https://kubernetes.invalid", Dial: func(context.Context, string, string) (net.Conn, error) { return nil, missing }}
	}
	if err := transport.use(withSettings(c)); err != nil {
		return nil, nil, fmt.Errorf("kubernetes: %w", err)
	}
	shared := &http.Client{Transport: transport}
	client, err := newServer(c, shared)
	if err != nil {
		return nil, nil, fmt.Errorf("kubernetes: %w", err)
	}
	other, err := dynamic.NewForConfigAndClient(c, shared)
	if err != nil {
		return nil, nil, fmt.Errorf("kubernetes: %w", err)
	}
	return client, other, nil
}

// withSettings adds to a configuration what no kubeconfig says.
func withSettings(c *rest.Config) *rest.Config {
	c.UserAgent = "rota"
	c.QPS, c.Burst = 500, 1000 // when a node dies, perhaps a thousand Services have to lose its address; the API server limits clients itself
	if c.Dial == nil && c.Transport == nil {
		c.Dial = new(resolve.Hosts).DialContext
	}
	c.Wrap(withPings)
	return c
}

// withPings changes the transport that client-go has made, which would notice a dead connection only after 45 seconds.
// No other client has that transport, because each configuration has its own dialer.
func withPings(rt http.RoundTripper) http.RoundTripper {
	switch t := rt.(type) {
	case *http.Transport:
		resolve.SendPings(t)
	case interface{ WrappedRoundTripper() http.RoundTripper }:
		withPings(t.WrappedRoundTripper())
	}
	return rt
}

func loadingRules(kubeconfig string) *clientcmd.ClientConfigLoadingRules {
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.ExplicitPath = kubeconfig
	return rules
}

func config(kubeconfig string) (*rest.Config, error) {
	if kubeconfig == "" {
		c, err := rest.InClusterConfig()
		if err == nil {
			return c, nil
		}
		if !errors.Is(err, rest.ErrNotInCluster) {
			return nil, fmt.Errorf("kubernetes: the account of this pod cannot be used: %w", err)
		}
	}
	// Not client-go's deferred loading: for an empty file it would use the account of the pod, and so another cluster.
	rules := loadingRules(kubeconfig)
	var c *rest.Config
	files, err := rules.Load()
	if err == nil {
		c, err = clientcmd.NewNonInteractiveClientConfig(*files, "", &clientcmd.ConfigOverrides{}, rules).ClientConfig()
	}
	if err != nil {
		return nil, fmt.Errorf("kubernetes: no usable kubeconfig (%s): %w", strings.Join(rules.GetLoadingPrecedence(), ", "), err)
	}
	return c, nil
}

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
