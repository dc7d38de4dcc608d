package peers

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// KubernetesAPI is the API server of a Kubernetes cluster, with its etcd. Nothing else of the cluster runs: no controller, no node.
type KubernetesAPI struct {
	t     testing.TB
	at    Place
	dir   string
	host  string
	port  int
	store int // port of etcd
	ca    *x509.Certificate
	key   *ecdsa.PrivateKey // of the CA
	admin *KubernetesClient
	keys  *KubernetesClient // of etcd's service KV
	etcd  *process
	run   *process
}

// kubernetesServices has the addresses of Services. The first one is that of the API server itself.
const kubernetesServices = "10.96.0.0/16"

// StartKubernetesAPI starts an API server and waits until it is ready, which takes some seconds. It ends with the test.
// In a Place with an address it has its usual port 6443. If its program is not installed, the test is skipped.
func StartKubernetesAPI(t testing.TB, at Place) *KubernetesAPI {
	t.Helper()
	KubernetesProgram(t, "kube-apiserver")
	k := &KubernetesAPI{t: t, at: at, dir: t.TempDir(), host: at.Address, port: 6443, store: 2379}
	etcdPeer := 2380
	if k.host == "" {
		k.host, k.port, k.store, etcdPeer = "127.0.0.1", FreePort(t), FreePort(t), FreePort(t)
	}
	k.certificates()
	k.admin = k.Client(at, startLimit)
	k.keys = newKubernetesClient(t, k.etcdURL()+"/v3/kv/", at, startLimit, nil)

	store, peer := k.etcdURL(), fmt.Sprintf("http://127.0.0.1:%d", etcdPeer)
	k.etcd = start(t, at, "etcd", "etcd-server", k.dir, "--data-dir", k.path("etcd"), "--listen-client-urls", store, "--advertise-client-urls", store,
		"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", "default="+peer)
	k.etcd.await(func() error { return k.keys.Do(http.MethodPost, "range", anyKey, nil) })
	k.Restart()
	return k
}

// KubernetesProgram returns the path of a program of Kubernetes, or of coredns. Debian
// lacks most of them, so the test is skipped if the program is not in the PATH, even if all tests are required. With the
// environment variable ROTA_KUBERNETES=required it fails instead.
func KubernetesProgram(t testing.TB, name string) string {
	t.Helper()
	return condaProgram(t, name, "scripts/kubernetes", "ROTA_KUBERNETES")
}

// OpenTofu is KubernetesProgram for tofu, with ROTA_OPENTOFU.
func OpenTofu(t testing.TB) string {
	t.Helper()
	return condaProgram(t, "tofu", "scripts/opentofu", "ROTA_OPENTOFU")
}

// OAuth2Proxy returns the path of oauth2-proxy. Without it the test is skipped, unless ROTA_OAUTH2_PROXY=required is set.
func OAuth2Proxy(t testing.TB) string {
	t.Helper()
	return condaProgram(t, "oauth2-proxy", "scripts/oauth2-proxy", "ROTA_OAUTH2_PROXY")
}

func condaProgram(t testing.TB, name, script, variable string) string {
	t.Helper()
	testhelp.Uses(t, name)
	path, err := exec.LookPath(name)
	if err == nil {
		return path
	}
	end := t.Skipf
	if os.Getenv(variable) == "required" {
		end = t.Fatalf
	}
	end("%s is not installed: PATH=$(%s):$PATH", name, script)
	return ""
}

// Restart starts the API server again with the same port and data, and waits until it is ready.
func (k *KubernetesAPI) Restart() {
	k.t.Helper()
	if k.run != nil {
		k.run.kill()
	}
	k.run = start(k.t, k.at, KubernetesProgram(k.t, "kube-apiserver"), "", k.dir,
		"--etcd-servers="+k.etcdURL(), "--bind-address="+k.host, "--secure-port="+strconv.Itoa(k.port),
		"--advertise-address="+k.advertised(), "--service-cluster-ip-range="+kubernetesServices,
		"--tls-cert-file="+k.path("server.crt"), "--tls-private-key-file="+k.path("server.key"), "--client-ca-file="+k.path("ca.crt"),
		"--service-account-key-file="+k.path("server.key"), "--service-account-signing-key-file="+k.path("server.key"),
		"--service-account-issuer=https://kubernetes.test", "--authorization-mode=RBAC", "--kubelet-preferred-address-types=InternalIP")
	k.run.await(func() error { return k.admin.Do(http.MethodGet, "/readyz", nil, nil) })
}

// advertised is the address of the API server for pods. The server refuses a loopback address there.
func (k *KubernetesAPI) advertised() string {
	if k.at.Address == "" {
		return "192.0.2.1"
	}
	return k.at.Address
}

// Kill kills the API server (SIGKILL) and waits for its end. etcd goes on.
func (k *KubernetesAPI) Kill() { k.run.kill() }

// Signal sends a signal to the API server: SIGTERM for a normal end, SIGSTOP for one that hangs.
func (k *KubernetesAPI) Signal(sig syscall.Signal) {
	k.t.Helper()
	k.run.signal(sig)
}

// Compact removes the history from etcd. A watch from an old version of the data fails after that, if the API server
// has restarted; before, it still knows the last changes itself.
func (k *KubernetesAPI) Compact() {
	k.t.Helper()
	var now struct{ Header struct{ Revision string } }
	err := k.keys.Do(http.MethodPost, "range", anyKey, &now)
	if err == nil {
		err = k.keys.Do(http.MethodPost, "compaction", map[string]any{"revision": now.Header.Revision, "physical": true}, nil)
	}
	if err != nil {
		k.t.Fatalf("compaction of etcd: %v", err)
	}
}

func (k *KubernetesAPI) etcdURL() string { return fmt.Sprintf("http://127.0.0.1:%d", k.store) }

// anyKey asks etcd for a key that does not exist. The answer has the revision of the data.
var anyKey = map[string]string{"key": "AA=="}

// URL returns the URL of the API server.
func (k *KubernetesAPI) URL() string {
	return "https://" + net.JoinHostPort(k.host, strconv.Itoa(k.port))
}

// Admin returns the path of a kubeconfig file of a user who may do everything.
func (k *KubernetesAPI) Admin() string { return k.path("admin.kubeconfig") }

// CA returns the path of the certificate of the cluster's CA.
func (k *KubernetesAPI) CA() string { return k.path("ca.crt") }

// AccountKey returns the path of the key that signs the tokens of service accounts.
func (k *KubernetesAPI) AccountKey() string { return k.path("server.key") }

// KubernetesRule says what a user may do, like a rule of a ClusterRole.
type KubernetesRule struct {
	Groups    []string `json:"apiGroups"` // "" is the group of Services and Nodes
	Resources []string `json:"resources"`
	Verbs     []string `json:"verbs"`
}

// User returns the path of a kubeconfig file of a user with these rights in all namespaces. Without rules, the user has the rights that the test
// gives to this name, such as system:serviceaccount:rota:rota.
func (k *KubernetesAPI) User(name string, rules ...KubernetesRule) string {
	k.t.Helper()
	path := k.path(strings.ReplaceAll(name, ":", "-") + ".kubeconfig")
	k.kubeconfig(path, name)
	if len(rules) == 0 {
		return path
	}
	const rbac = "/apis/rbac.authorization.k8s.io/v1/"
	k.Do(http.MethodPost, rbac+"clusterroles", map[string]any{"metadata": map[string]string{"name": name}, "rules": rules}, nil)
	k.Do(http.MethodPost, rbac+"clusterrolebindings", map[string]any{
		"metadata": map[string]string{"name": name},
		"roleRef":  map[string]string{"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": name},
		"subjects": []any{map[string]string{"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": name}},
	}, nil)
	// The API server follows its own changes of rights a moment later.
	resource, sub, _ := strings.Cut(rules[0].Resources[0], "/")
	question := map[string]any{"spec": map[string]any{"user": name, "resourceAttributes": map[string]string{
		"group": rules[0].Groups[0], "resource": resource, "subresource": sub, "verb": rules[0].Verbs[0],
	}}}
	k.run.await(func() error {
		var answer struct{ Status struct{ Allowed bool } }
		err := k.admin.Do(http.MethodPost, "/apis/authorization.k8s.io/v1/subjectaccessreviews", question, &answer)
		if err == nil && !answer.Status.Allowed {
			err = fmt.Errorf("%s has no rights yet", name)
		}
		return err
	})
	return path
}

// Kubectl runs kubectl as the administrator and returns its output. The input may hold manifests for `apply -f -`.
func (k *KubernetesAPI) Kubectl(input string, args ...string) string {
	k.t.Helper()
	c := exec.Command(KubernetesProgram(k.t, "kubectl"), append([]string{"--kubeconfig", k.Admin(), "--cache-dir", k.path("kubectl")}, args...)...)
	var out bytes.Buffer
	c.Stdin, c.Stdout, c.Stderr = strings.NewReader(input), &out, &out
	var err error
	k.at.within(func() { err = c.Start() })
	if err == nil {
		err = c.Wait()
	}
	if err != nil {
		k.t.Fatalf("kubectl %s: %v\n%s", strings.Join(args, " "), err, &out)
	}
	return out.String()
}

// CreateNamespaces creates namespaces, without the cost of starting kubectl.
func (k *KubernetesAPI) CreateNamespaces(names ...string) {
	k.t.Helper()
	for _, name := range names {
		k.Do(http.MethodPost, "/api/v1/namespaces", map[string]any{"metadata": map[string]string{"name": name}}, nil)
	}
}

// Do sends a request as the administrator, see [KubernetesClient.Do].
func (k *KubernetesAPI) Do(method, path string, body, into any) {
	k.t.Helper()
	if err := k.admin.Do(method, path, body, into); err != nil {
		k.t.Fatal(err)
	}
}

// KubernetesClient sends requests to the API server.
type KubernetesClient struct {
	url  string
	http *http.Client
}

func newKubernetesClient(t testing.TB, url string, from Place, limit time.Duration, c *tls.Config) *KubernetesClient {
	t.Helper()
	// net/http may connect for a request that was given up, and by then the network of the place may be gone.
	var mu sync.RWMutex
	ended := false
	t.Cleanup(func() {
		mu.Lock()
		defer mu.Unlock()
		ended = true
	})
	dial := func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		mu.RLock()
		defer mu.RUnlock()
		if ended {
			return nil, net.ErrClosed
		}
		from.within(func() { conn, err = (&net.Dialer{Timeout: limit}).DialContext(ctx, network, address) })
		return conn, err
	}
	return &KubernetesClient{url, &http.Client{Timeout: limit, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true, TLSClientConfig: c}}}
}

// Client returns a client that may do everything. It connects from a place, such as a node that can be cut off.
func (k *KubernetesAPI) Client(from Place, limit time.Duration) *KubernetesClient {
	k.t.Helper()
	cert, err := tls.LoadX509KeyPair(k.path("admin.crt"), k.path("admin.key"))
	if err != nil {
		k.t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AddCert(k.ca)
	return newKubernetesClient(k.t, k.URL(), from, limit, &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{cert}})
}

// KubernetesRefusal is an answer with a status code that is not 2xx.
type KubernetesRefusal struct {
	Code int
	Text string
}

func (r *KubernetesRefusal) Error() string { return fmt.Sprintf("status %d: %s", r.Code, r.Text) }

// Do sends body as JSON, for PATCH as a merge patch, and decodes the answer into into. Both may be nil.
func (c *KubernetesClient) Do(method, path string, body, into any) error {
	var data []byte
	if body != nil {
		var err error
		if data, err = json.Marshal(body); err != nil {
			return err
		}
	}
	r, err := http.NewRequest(method, c.url+path, bytes.NewReader(data))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		r.Header.Set("Content-Type", "application/merge-patch+json")
	}
	resp, err := c.http.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("%s %s: %w", method, path, &KubernetesRefusal{resp.StatusCode, string(answer)})
	}
	if into == nil {
		return nil
	}
	return json.Unmarshal(answer, into)
}

func (k *KubernetesAPI) path(name string) string { return filepath.Join(k.dir, name) }

// certificates makes a CA, a certificate of the API server and the administrator.
func (k *KubernetesAPI) certificates() {
	k.t.Helper()
	k.ca, k.key = k.sign("ca", &x509.Certificate{
		Subject: pkix.Name{CommonName: "kubernetes"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	})
	server := &x509.Certificate{
		Subject: pkix.Name{CommonName: "kube-apiserver"}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		DNSNames: []string{"kubernetes.default.svc"},
	}
	own := netip.MustParsePrefix(kubernetesServices).Addr().Next()
	for _, a := range []netip.Addr{netip.MustParseAddr(k.host), own} {
		server.IPAddresses = append(server.IPAddresses, a.AsSlice())
	}
	k.sign("server", server)
	k.kubeconfig(k.Admin(), "admin", "system:masters")
}

// kubeconfig writes a kubeconfig file, and the certificate of the user in it.
func (k *KubernetesAPI) kubeconfig(path, user string, groups ...string) {
	k.t.Helper()
	file := strings.TrimSuffix(filepath.Base(path), ".kubeconfig")
	k.sign(file, &x509.Certificate{
		Subject: pkix.Name{CommonName: user, Organization: groups}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	writeFile(k.t, path, fmt.Sprintf(`apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
clusters: [{name: test, cluster: {server: %q, certificate-authority: ca.crt}}]
users: [{name: test, user: {client-certificate: %[2]s.crt, client-key: %[2]s.key}}]
`, k.URL(), file))
}

// sign writes a certificate and its key to files with this name, and returns them. The first one is of the CA and signs itself.
func (k *KubernetesAPI) sign(file string, c *x509.Certificate) (*x509.Certificate, *ecdsa.PrivateKey) {
	k.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		k.t.Fatal(err)
	}
	by, signer := k.ca, k.key
	if by == nil {
		by, signer = c, key
	}
	c.SerialNumber = big.NewInt(time.Now().UnixNano())
	c.NotBefore, c.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(24*time.Hour)
	der, err := x509.CreateCertificate(rand.Reader, c, by, &key.PublicKey, signer)
	if err != nil {
		k.t.Fatal(err)
	}
	signed, err := x509.ParseCertificate(der)
	if err != nil {
		k.t.Fatal(err)
	}
	secret, err := x509.MarshalECPrivateKey(key) // the API server reads no other form of such a key for accounts
	if err != nil {
		k.t.Fatal(err)
	}
	writeFile(k.t, k.path(file+".crt"), string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	writeFile(k.t, k.path(file+".key"), string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: secret})))
	return signed, key
}
