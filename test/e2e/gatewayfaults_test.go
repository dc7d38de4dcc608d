//go:build linux

package e2e

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// applicationObjects are the objects of the application APP. Its Service is in another namespace than its route.
const applicationObjects = `
---
{apiVersion: v1, kind: Secret, metadata: {namespace: infra, name: APP}, type: kubernetes.io/tls, stringData: KEYS}
---
{apiVersion: v1, kind: Service, metadata: {namespace: infra, name: APP}, spec: {ports: [{name: http, port: 80, targetPort: 8080}]}}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {namespace: infra, name: APP, labels: {kubernetes.io/service-name: APP}}
addressType: IPv4
ports: [{name: http, port: 8080}]
endpoints: [{addresses: [10.78.0.101], conditions: {ready: true, serving: true}}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: ReferenceGrant
metadata: {namespace: infra, name: APP}
spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: default}], to: [{group: "", kind: Service, name: APP}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {namespace: infra, name: APP}
spec:
  gatewayClassName: traefik
  listeners:
    - {name: web, protocol: HTTP, port: 8000, hostname: APP.example.org, allowedRoutes: {namespaces: {from: All}}}
    - name: https
      protocol: HTTPS
      port: 8443
      hostname: APP.example.org
      allowedRoutes: {namespaces: {from: All}}
      tls: {certificateRefs: [{name: APP}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: APP}
spec:
  parentRefs: [{namespace: infra, name: APP}]
  hostnames: [APP.example.org]
  rules: [{backendRefs: [{namespace: infra, name: APP, port: 80}]}]
`

// gatewayFault is one way to break an application. Each has an application of its own.
type gatewayFault struct {
	application string
	kind        string // of the object that is changed
	patch       string // a JSON patch without its brackets; empty: the object is deleted
	harmless    bool   // curl still succeeds
	moves       bool
	warning     string // a part of its Event
}

func setField(path, value string) string {
	return fmt.Sprintf(`{"op": "add", "path": %q, "value": %s}`, path, value)
}

var gatewayFaults = []gatewayFault{
	{application: "certificate-deleted", kind: "secret", moves: true, warning: "InvalidCertificateRef"},
	{
		application: "certificate-forbidden", kind: "gateway", moves: true, warning: "RefNotPermitted",
		patch: setField("/spec/listeners/1/tls/certificateRefs/0/namespace", `"default"`),
	},
	{application: "grant-deleted", kind: "referencegrant", moves: true, warning: "RefNotPermitted"},
	{
		application: "weight-zero", kind: "httproute", moves: true, warning: "the weight 0",
		patch: setField("/spec/rules/0/backendRefs/0/weight", "0"),
	},
	{application: "service-deleted", kind: "service", moves: true, warning: "does not exist"},
	{application: "port-changed", kind: "service", patch: setField("/spec/ports/0/port", "81"), moves: true, warning: "no port 80"},
	{application: "pods-gone", kind: "endpointslice", patch: setField("/endpoints", "[]"), moves: true},
	{
		application: "pods-unready", kind: "endpointslice", moves: true,
		patch: setField("/endpoints/0/conditions", `{"ready": false, "serving": false}`),
	},

	// At another port, HTTPS is no longer what a browser would use, and HTTP works.
	{application: "https-moved", kind: "gateway", patch: setField("/spec/listeners/1/port", "9443"), warning: "PortUnavailable"},
	{
		application: "http-moved", kind: "gateway", harmless: true, warning: "PortUnavailable",
		patch: setField("/spec/listeners/0/port", "9000"),
	},
	{
		application: "docs-broken", kind: "httproute", harmless: true, warning: "BackendNotFound",
		patch: setField("/spec/rules/-", `{"matches": [{"path": {"value": "/docs"}}], "backendRefs": [{"name": "none", "port": 80}]}`),
	},
	{
		application: "unused-canary", kind: "httproute", harmless: true, warning: "RefNotPermitted",
		patch: setField("/spec/rules/0/backendRefs/-", `{"namespace": "infra", "name": "traefik", "port": 80, "weight": 0}`),
	},
}

func (f gatewayFault) host() string { return f.application + ".example.org" }

// TestFaultsBehindTraefik compares what curl gets at the cluster's address with what rota answers and reports.
func TestFaultsBehindTraefik(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	var hosts []string
	objects, keys := "", selfSignedKeys(t)
	for _, f := range gatewayFaults {
		hosts = append(hosts, f.host())
		objects += strings.NewReplacer("APP", f.application, "KEYS", keys).Replace(applicationObjects)
	}
	l := startGatewayLab(t, hosts...)
	l.api.Kubectl(objects, "create", "-f", "-")
	for _, f := range gatewayFaults {
		eventually(t, f.host()+" works", func() bool { return l.curl(f.host()) == "200" })
		l.answers(f.host(), gatewayAddress)
	}
	for i, f := range gatewayFaults {
		l.inject(f)
		eventually(t, f.host()+" has its warning", func() bool { return strings.Contains(l.warningsOf(f.application), f.warning) })
		eventually(t, "curl notices "+f.application, func() bool { return (l.curl(f.host()) == "200") == f.harmless })
		if f.moves {
			l.answers(f.host(), standbyAddress)
		} else {
			time.Sleep(8 * time.Second) // long enough for the checks to fail, and for a fault to count
		}
		for j, other := range gatewayFaults {
			want := gatewayAddress
			if j <= i && other.moves {
				want = standbyAddress
			}
			if got, _ := askFrom(l.at, "127.0.0.1:53", other.host(), dns.TypeA); !slices.Equal(got, []string{want}) {
				t.Errorf("after %s, %s has %v, want %s", f.application, other.host(), got, want)
			}
		}
		t.Logf("%s: curl gets %s, moved: %t, warnings: %s", f.application, l.curl(f.host()), f.moves, l.warningsOf(f.application))
	}
}

// objectsForPath have an Ingress or a route for one path of the host APP.
var objectsForPath = map[string]string{
	"ingress": `
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: NAME, annotations: {traefik.ingress.kubernetes.io/router.entrypoints: old, CHECK}}
spec:
  rules:
    - host: APP.example.org
      http: {paths: [{path: PATH, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}
`,
	"httproute": `
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: NAME, annotations: {CHECK}}
spec:
  parentRefs: [{namespace: infra, name: public}]
  hostnames: [APP.example.org]
  rules: [{matches: [{path: {value: PATH}}], backendRefs: [{name: web, port: 80}]}]
`,
}

// TestCheckOnEveryRouteBehindTraefik follows the manual's advice for hosts that have one object for / and one for /api.
func TestCheckOnEveryRouteBehindTraefik(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	const check, isRejected = `rota-dns.org/check: "http://{}:80/"`, `--patch=[{"op": "add", "path": "/spec/parentRefs/0/sectionName", "value": "a"}]`
	cases := []struct {
		app, kind           string
		rootCheck, apiCheck string
		command             []string
		moves               bool
	}{
		{"a", "ingress", check, check, []string{"delete", "ingress", "a-api"}, false},
		{"b", "httproute", check, check, []string{"delete", "httproute", "b-api"}, false},
		{"c", "ingress", check, "", []string{"delete", "ingress", "c"}, false}, // the reason for the advice
		{"d", "ingress", check, check, []string{"delete", "ingress", "d"}, true},
		{"e", "httproute", check, check, []string{"delete", "httproute", "e"}, true},
		{"f", "httproute", check, "", []string{"patch", "httproute", "f", "--type=json", isRejected}, true},
	}
	addressOf := map[string]string{"ingress": ingressAddress, "httproute": gatewayAddress}
	var hosts []string
	objects := ""
	for _, c := range cases {
		hosts = append(hosts, c.app+".example.org")
		objects += strings.NewReplacer("APP", c.app, "NAME", c.app, "PATH", "/", "CHECK", c.rootCheck).Replace(objectsForPath[c.kind])
		objects += strings.NewReplacer("APP", c.app, "NAME", c.app+"-api", "PATH", "/api", "CHECK", c.apiCheck).Replace(objectsForPath[c.kind])
	}
	l := startGatewayLab(t, hosts...)
	l.api.Kubectl(objects, "create", "-f", "-")
	for i, c := range cases {
		l.answers(hosts[i], addressOf[c.kind])
	}
	for _, c := range cases {
		l.api.Kubectl("", c.command...)
	}
	for i, c := range cases {
		if c.moves {
			l.answers(hosts[i], standbyAddress)
		}
	}
	for i, c := range cases { // these were changed first, so their checks have had as much time to fail
		if got, _ := askFrom(l.at, "127.0.0.1:53", hosts[i], dns.TypeA); !c.moves && !slices.Equal(got, []string{addressOf[c.kind]}) {
			t.Errorf("%s has %v, want %s", hosts[i], got, addressOf[c.kind])
		}
	}
}

func (l *gatewayLab) inject(f gatewayFault) {
	object := []string{f.kind, f.application, "--namespace=infra"}
	if f.kind == "httproute" {
		object = object[:2]
	}
	if f.patch == "" {
		l.api.Kubectl("", append([]string{"delete"}, object...)...)
		return
	}
	l.api.Kubectl("", append([]string{"patch", "--type=json", "--patch=[" + f.patch + "]"}, object...)...)
}

// curl returns the status of an HTTPS request for a host at the Gateway, or 000 if there is no response.
func (l *gatewayLab) curl(host string) string {
	var out []byte
	l.at.within(func() {
		out, _ = exec.Command("curl", "--silent", "--insecure", "--noproxy", "*", "--max-time", "5", "--output", "/dev/null",
			"--write-out", "%{http_code}", "--resolve", host+":443:"+gatewayAddress, "https://"+host+"/").Output()
	})
	return string(out)
}

func (l *gatewayLab) warningsOf(route string) string {
	var events struct {
		Items []struct{ Reason, Message string }
	}
	l.api.Do(http.MethodGet, "/api/v1/namespaces/default/events?fieldSelector=type=Warning,involvedObject.name="+route, nil, &events)
	return fmt.Sprint(events.Items)
}

// selfSignedKeys returns the data of a Secret with a certificate.
func selfSignedKeys(t *testing.T) string {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{DNSNames: []string{"*.example.org"}, NotAfter: time.Now().Add(time.Hour)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	encode := func(kind string, der []byte) []byte { return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}) }
	return fmt.Sprintf("{tls.crt: %q, tls.key: %q}", encode("CERTIFICATE", certificate), encode("PRIVATE KEY", private))
}
