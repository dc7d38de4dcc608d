package kube

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"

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
