package kube

import (
	"context"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

const twoNodesWithPods = `
{apiVersion: v1, kind: Namespace, metadata: {name: shop}}
---
{apiVersion: v1, kind: Node, metadata: {name: n1, annotations: {rota-dns.org/address: 192.0.2.1}}}
---
{apiVersion: v1, kind: Node, metadata: {name: n2, annotations: {rota-dns.org/address: 192.0.2.2}}}
---
{apiVersion: v1, kind: Service, metadata: {name: web, namespace: shop}, spec: {type: LoadBalancer, ports: [{port: 8000}]}}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: web, namespace: shop, labels: {kubernetes.io/service-name: web}}
addressType: IPv4
endpoints: [{addresses: [10.244.1.1], nodeName: n1}, {addresses: [10.244.2.1], nodeName: n2}]
`

// Nothing is lost while the API server is dead, has lost its history, or hangs, and changes count again after that.
func sourceWithAPIServer(t *testing.T, k *peers.KubernetesAPI, config string) {
	const shop rota.Name = "web.shop.kubernetes."
	k.Kubectl(twoNodesWithPods, "apply", "-f", "-")
	h := &hub{}
	o := Options{Source: testSource(), Before: h.before, Apply: h.apply, ParseCheck: parseCheck}
	o.Source.Kubeconfig, o.Source.Namespaces = config, []string{"shop"}
	s, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); s.Run(ctx, slog.New(slog.DiscardHandler)) }()
	defer func() { cancel(); <-ended }()
	annotate := func(address string) {
		t.Helper()
		k.Kubectl("", "annotate", "node", "n2", "--overwrite", "rota-dns.org/address="+address)
		testhelp.Until(t, "the address "+address, func() bool {
			got, _ := h.addresses(shop)
			return got == "192.0.2.1 "+address
		})
	}
	annotate("192.0.2.3")
	keeps := func(when string) {
		t.Helper()
		for range 20 {
			if got, _ := h.addresses(shop); !strings.HasPrefix(got, "192.0.2.1 192.0.2.") {
				t.Fatalf("%s: the addresses are %q", when, got)
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
	k.Kill()
	keeps("the API server is dead")
	k.Compact()
	k.Restart()
	keeps("it has lost its history")
	annotate("192.0.2.4")
	k.Signal(syscall.SIGSTOP)
	keeps("it hangs")
	k.Signal(syscall.SIGCONT)
	annotate("192.0.2.5")
}
