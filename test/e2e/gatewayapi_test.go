//go:build linux

package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// The addresses of gatewayLab, which are all on one machine.
const (
	ingressAddress     = "10.78.0.1"
	gatewayAddress     = "10.78.0.2"
	listenerSetAddress = "10.78.0.3"
	standbyAddress     = "10.78.0.9"
)

// kubeProxyRules lead the ports of the controllers' Services to Traefik's entry points, which clients cannot reach.
const kubeProxyRules = `table ip t { chain out { type nat hook output priority -100;
	ip daddr 10.78.0.1 tcp dport 80 dnat to 10.78.0.100:8001
	ip daddr {10.78.0.2, 10.78.0.3} tcp dport 80 dnat to 10.78.0.100:8000
	ip daddr 10.78.0.2 tcp dport 443 dnat to 10.78.0.100:8443
}; }
`

const traefikService = `
apiVersion: v1
kind: Service
metadata: {namespace: infra, name: traefik}
spec: {type: LoadBalancer, ports: [{name: web, port: 80, targetPort: web}, {name: websecure, port: 443, targetPort: 8443}]}
status: {loadBalancer: {ingress: [{ip: 10.78.0.2}]}}
`

const gatewayLabObjects = `
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: traefik}
spec: {controllerName: traefik.io/gateway-controller}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {namespace: infra, name: public}
spec:
  gatewayClassName: traefik
  listeners: [{name: web, protocol: HTTP, port: 8000, allowedRoutes: {namespaces: {from: All}}}]
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {ports: [{name: http, port: 80, targetPort: 8080}]}}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: web, labels: {kubernetes.io/service-name: web}}
addressType: IPv4
ports: [{name: http, port: 8080}]
endpoints: [{addresses: [10.78.0.101], conditions: {ready: true, serving: true}}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web, annotations: {traefik.ingress.kubernetes.io/router.entrypoints: old}}
spec:
  rules:
    - host: www.example.org
      http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop}
spec:
  parentRefs: [{namespace: infra, name: public}]
  hostnames: [shop.example.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
`

// routeAtListenerSet has statuses, because its Gateway is of a class that has no controller in the lab.
const routeAtListenerSet = `
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {namespace: infra, name: teams}
spec: {gatewayClassName: other, allowedListeners: {namespaces: {from: All}}, listeners: [{name: a, protocol: HTTP, port: 81}]}
status: {addresses: [{value: 10.78.0.3}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: ListenerSet
metadata: {name: web}
spec: {parentRef: {namespace: infra, name: teams}, listeners: [{name: a, protocol: HTTP, port: 80, hostname: www.example.org}]}
status: {conditions: [` + acceptedCondition + `]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: web, annotations: {rota-dns.org/check: "tcp://{}:80"}}
spec: {parentRefs: [{kind: ListenerSet, name: web}], hostnames: [www.example.org], rules: [{backendRefs: [{name: web, port: 80}]}]}
status:
  parents: [{controllerName: a.test/other, parentRef: {kind: ListenerSet, name: web}, conditions: [` + acceptedCondition + `]}]
`

const acceptedCondition = `{type: Accepted, status: "True", reason: Accepted, message: "", lastTransitionTime: "2026-01-01T00:00:00Z"}`

// gatewayLab has an API server with the Gateway API, Traefik as the controller of Ingresses and Gateways, and rota.
type gatewayLab struct {
	t            *testing.T
	at           *machine
	api          *peers.KubernetesAPI
	rota         *node
	shopBroken   atomic.Bool
	shopRequests atomic.Int32
}

// startGatewayLab gives the shop and the further names a standby.
func startGatewayLab(t *testing.T, further ...string) *gatewayLab {
	l := &gatewayLab{t: t, at: newTestNetwork(t).machine("control")}
	l.at.run(t, "", "ip", "route", "add", "local", "10.78.0.0/24", "dev", "lo")
	l.at.run(t, kubeProxyRules, "nft", "-f", "-")
	l.at.within(func() {
		application, err := net.Listen("tcp4", ":8080")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { application.Close() })
		go http.Serve(application, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Host != shopName {
				return
			}
			l.shopRequests.Add(1)
			if l.shopBroken.Load() {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		}))
	})
	l.api = peers.StartKubernetesAPI(t, l.at.at())
	l.api.InstallGatewayAPI("gatewayclasses", "gateways", "listenersets", "httproutes", "grpcroutes", "tlsroutes",
		"referencegrants", "backendtlspolicies")
	l.api.Kubectl("", "create", "namespace", "infra")
	l.api.ApplyWithStatus(traefikService)
	l.api.Kubectl(gatewayLabObjects, "create", "-f", "-")
	l.api.Kubectl("", "create", "-f", repository+"/deploy/kubernetes/remote-account.yaml")
	l.api.StartTraefik("--entrypoints.web.address=10.78.0.100:8000", "--entrypoints.old.address=10.78.0.100:8001",
		"--entrypoints.websecure.address=10.78.0.100:8443",
		"--providers.kubernetesingress.ingressendpoint.ip="+ingressAddress,
		"--providers.kubernetesgateway.statusaddress.service.namespace=infra",
		"--providers.kubernetesgateway.statusaddress.service.name=traefik")
	shared, standbys := append(further, shopName), ""
	for _, name := range shared {
		standbys += fmt.Sprintf(`%s: {shared: true, endpoints: [{address: %s, priority: 2}], check: "tcp://{}:8080"}, `, name, standbyAddress)
	}
	l.rota = newNode(t, fmt.Sprintf(`
node: {data_dir: "DATA"}
api: {listen: ""}
dns: {listen: "127.0.0.1:53", zones: {example.org: {ns: [ns1.example.net]}}}
services: {%s}
discover:
  - type: kubernetes
    kubeconfig: %q
    load_balancer_class: rota-dns.org/lb
    hostnames: [{domains: [www.example.org]}, {domains: [%s], shared: true}]
    gateways: [infra/*]
    interval: 1s
    timeout: 1s
`, standbys, l.api.User("system:serviceaccount:rota:rota-remote"), strings.Join(shared, ", ")))
	l.rota.machine = l.at
	l.rota.start()
	return l
}

func (l *gatewayLab) answers(name, address string) {
	l.t.Helper()
	eventually(l.t, name+" has "+address, func() bool {
		got, _ := askFrom(l.at, "127.0.0.1:53", name, dns.TypeA)
		return slices.Equal(got, []string{address})
	})
}

func (l *gatewayLab) warns(text string) {
	l.t.Helper()
	eventually(l.t, "a warning says: "+text, func() bool {
		var events struct{ Items []struct{ Message string } }
		l.api.Do(http.MethodGet, "/api/v1/events?fieldSelector=type=Warning", nil, &events)
		return strings.Contains(fmt.Sprint(events), text)
	})
}

// keepAsking queries a name until the test ends, and fails the test at the first answer without an address.
func (l *gatewayLab) keepAsking(name string) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	l.t.Cleanup(func() { cancel(); <-ended })
	go func() {
		defer close(ended)
		answered := 0
		for tick := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-tick {
			got, err := askFrom(l.at, "127.0.0.1:53", name, dns.TypeA)
			if os.IsTimeout(err) { // the machine is busy
				continue
			}
			if len(got) == 0 {
				l.t.Errorf("after %d answers, %s has no address: %v", answered, name, err)
				return
			}
			answered++
		}
		l.t.Logf("all %d answers had an address", answered)
	}()
}

// follow runs the commands of a section of the guide. It repeats each until it succeeds.
func (l *gatewayLab) follow(heading string) {
	l.t.Helper()
	page, err := os.ReadFile(repository + "/docs/guides/gateway-api.md")
	if err != nil {
		l.t.Fatal(err)
	}
	dir := l.t.TempDir()
	route := regexp.MustCompile("(?s)```text\n(.*?)```").FindSubmatch(page)[1]
	if err := os.WriteFile(filepath.Join(dir, "route.yaml"), route, 0o600); err != nil {
		l.t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "## "+heading+"\n")
	for command := range strings.Lines(shellBlock.FindStringSubmatch(section)[1]) {
		eventually(l.t, command, func() bool {
			c := exec.Command("sh", "-c", strings.ReplaceAll(command, "ADDRESS", gatewayAddress))
			c.Dir, c.Env = dir, []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "KUBECONFIG=" + l.api.Admin()}
			l.at.within(func() { err = c.Run() })
			return err == nil
		})
	}
}

// TestMoveToGatewayAPI follows docs/guides/gateway-api.md, and then makes the mistakes that a name has to survive.
func TestMoveToGatewayAPI(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	const www = "www.example.org"
	l := startGatewayLab(t)
	l.answers(www, ingressAddress)
	l.keepAsking(www)
	l.follow("Create the route")
	l.warns("belongs to ingress default/web")
	l.answers(www, ingressAddress)
	l.follow("Move the name")
	l.answers(www, gatewayAddress)
	l.follow("Undo the move")
	l.answers(www, ingressAddress)
	l.api.Kubectl("", "annotate", "httproute", "web", "external-dns.kubernetes.io/gateway-hostname-source-")
	l.follow("Move the name")
	l.answers(www, gatewayAddress)
	l.follow("Delete the Ingress")

	l.answers(shopName, gatewayAddress) // the default check passes only at the port of Traefik's Service
	l.api.Kubectl("", "annotate", "httproute", "shop", "rota-dns.org/check=http://{}:80/health", "rota-dns.org/tll=5")
	l.warns("rota-dns.org/tll has no effect")
	eventually(t, "the shop is checked through Traefik", func() bool { return l.shopRequests.Load() > 3 })
	l.answers(shopName, gatewayAddress)
	l.shopBroken.Store(true)
	l.answers(shopName, standbyAddress)

	setParent := func(ref string) {
		l.api.Kubectl("", "patch", "httproute", "web", "--type=merge", "--patch", "spec: {parentRefs: ["+ref+"]}")
	}
	setParent("{namespace: infra, name: public, sectionName: mistake}")
	l.warns("keeps its last addresses, because gateway infra/public has rejected")
	setParent("{kind: ListenerSet, name: web}")
	l.warns("keeps its last addresses, because listenerset default/web was not found")
	l.answers(www, gatewayAddress)
	l.api.ApplyWithStatus(routeAtListenerSet)
	l.answers(www, listenerSetAddress)
}
