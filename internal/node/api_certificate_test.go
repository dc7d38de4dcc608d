package node

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// `api: {tls: auto}` gives the API a certificate that commands can trust, even on a node that runs alone. A cluster
// that it begins later uses the same CA.
func TestAPICertificateOfANodeAlone(t *testing.T) {
	dir := t.TempDir()
	const secret = "viewer-0123456789abcdef"
	n, err := New(parsed(t, `{node: {name: a, data_dir: %q}, api: {listen: "127.0.0.1:0", tls: auto, tokens: [{name: eve, role: viewer, token: %s}]}}`, dir, secret), quiet)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- n.api.Run(ctx) }()
	defer func() {
		cancel()
		if err := <-served; err != nil {
			t.Error(err)
		}
	}()
	ask := func(ca string) error {
		roots := x509.NewCertPool()
		pem, err := os.ReadFile(ca)
		if err != nil {
			return err
		}
		roots.AppendCertsFromPEM(pem)
		transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}
		defer transport.CloseIdleConnections()
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+n.api.Addr().String()+"/api/v1/config", nil)
		if err != nil {
			return err
		}
		r.Header.Set("Authorization", "Bearer "+secret)
		resp, err := (&http.Client{Transport: transport}).Do(r)
		if err == nil && resp.StatusCode != http.StatusOK {
			err = errors.New(resp.Status)
		}
		return err
	}
	ca := membership.CertificateFiles(dir).CA
	if err := ask(ca); err != nil {
		t.Error(err)
	}
	before, err := os.ReadFile(ca)
	if err != nil {
		t.Fatal(err)
	}
	if err := n.own.Load().raft.Close(); err != nil {
		t.Fatal(err)
	}
	if begun, err := membership.Bootstrap(ctx, parsed(t, `{node: {name: a, data_dir: %q}, cluster: {election: raft, advertise: "127.0.0.1:1"}}`, dir), quiet); err != nil || !begun {
		t.Fatal(begun, err)
	}
	if after, err := os.ReadFile(ca); err != nil || string(after) != string(before) {
		t.Errorf("the cluster has another authority: %v", err)
	}
}

// request makes a certificate request with a new key.
func request(t *testing.T) []byte {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		t.Fatal(err)
	}
	return csr
}

// A node without the CA's key gets the certificate of its API from a voter, for its own address only. Others get none.
func TestAPICertificateIsSignedElsewhere(t *testing.T) {
	t.Parallel()
	c := nodetest.StartInRealTime(t, 2, func(int) string { return nodetest.OneService })
	a, b := c.Nodes[0], c.Nodes[1]
	c.Await("the newcomer asks for a vote no more", func() bool { return !awaitsVote(b) })
	if _, err := inside(a).own.Load().members.Change(t.Context(), api.ClusterChange{Op: api.OpDemote, Node: b.Name}); err != nil {
		t.Fatal(err)
	}
	c.Await("without a vote it has no key", func() bool { _, err := os.Stat(inside(b).own.Load().net.Files.CAKey); return err != nil })
	cert, err := inside(b).apiCertificate.Sign(t.Context(), request(t), []string{"www.example.org"})
	if err != nil {
		t.Fatal(err)
	}
	block, _ := pem.Decode(cert)
	leaf, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	if leaf.VerifyHostname("127.0.0.1") != nil || leaf.VerifyHostname("www.example.org") == nil {
		t.Errorf("it is for %v %v", leaf.DNSNames, leaf.IPAddresses)
	}
	stranger := nodetest.IssueCertificate(t, a, link.Node, "stranger", "stranger")
	if code, text := nodetest.RawCall(t, stranger, a, http.MethodPost, nodetest.APICertificatePath, nil, []byte(`{"csr":""}`)); code != http.StatusForbidden {
		t.Errorf("who is no member is answered %d %s", code, text)
	}
}

// The status and a metric report API tokens without TLS. They do not count as trouble.
func TestTokensInClear(t *testing.T) {
	const tokens = ", tokens: [{name: eve, role: viewer, token: viewer-0123456789abcdef}]"
	n, err := New(parsed(t, `{node: {name: a, data_dir: %q}, api: {listen: ""}}`, t.TempDir()), quiet)
	if err != nil {
		t.Fatal(err)
	}
	defer n.own.Load().raft.Close()
	for of, want := range map[string]bool{
		`listen: ":8080"` + tokens:            true,
		`listen: ":8080", tls: auto` + tokens: false,
		`listen: "127.0.0.1:8080"` + tokens:   false,
		`listen: ":8080"`:                     false,
		`listen: ""` + tokens:                 false,
		`listen: "192.0.2.1:8080"` + tokens:   true,
		`listen: "[::1]:8080"` + tokens:       false,
	} {
		now := *n.current.Load()
		now.cfg = parsed(t, `{node: {name: a, data_dir: /tmp}, api: {%s}}`, of)
		n.current.Store(&now)
		s := n.clusterStatus()
		if got := len(s.Advice) == 1 && strings.HasPrefix(s.Advice[0], "API tokens are sent without encryption"); got != want || len(s.Trouble) > 0 {
			t.Errorf("%s: the status says %q, trouble %q", of, s.Advice, s.Trouble)
		}
		families, err := checked(n.parts.WriteMetrics).Gather()
		if err != nil {
			t.Fatal(err)
		}
		i := slices.IndexFunc(families, func(m *dto.MetricFamily) bool { return m.GetName() == "rota_api_tokens_in_clear" })
		if i < 0 || families[i].GetMetric()[0].GetGauge().GetValue() != map[bool]float64{true: 1}[want] {
			t.Errorf("%s: the metric is not %v", of, want)
		}
	}
}

// A configuration that needs a certificate is in force only when the certificate is signed. Until then the API does not
// change.
func TestAPICertificateIsWaitedFor(t *testing.T) {
	n, err := New(parsed(t, `{node: {name: a, data_dir: %q}, api: {listen: "127.0.0.1:0"}}`, t.TempDir()), quiet)
	if err != nil {
		t.Fatal(err)
	}
	defer n.own.Load().raft.Close()
	signs := false
	n.apiCertificate.ServerCertificate = link.NewServerCertificate(link.ServerCertificateOptions{
		File: filepath.Join(n.dir, "api.pem"), Roots: filepath.Join(n.dir, nodetest.LinkDir, "ca.crt"), Hosts: func() []string { return []string{"127.0.0.1"} },
		Sign: func(ctx context.Context, csr []byte, hosts []string) ([]byte, error) {
			if !signs {
				return nil, errors.New("nobody signs")
			}
			return n.apiCertificate.Sign(ctx, csr, hosts)
		},
	})
	n.Load = func() (*config.Config, error) {
		return parsed(t, `{node: {name: a, data_dir: %q}, api: {listen: "127.0.0.1:0", tls: auto}}`, n.dir), nil
	}
	ctx, cancel := context.WithCancel(t.Context())
	keepFile(t, n)
	led := make(chan error, 1)
	go func() { led <- n.own.Load().lead(ctx) }()
	defer func() { cancel(); <-led }()
	testhelp.Until(t, "it leads", func() bool { return n.leadingTerm.Load() != 0 })
	if err := n.reload(ctx, "a test"); !errors.Is(err, auth.ErrNoCertificate) || !strings.Contains(err.Error(), "nobody signs") || n.current.Load().cfg.API.AutoTLS {
		t.Fatalf("TLS is in force without a certificate: %v", err)
	}
	signs = true
	kept := make(chan error, 1)
	go func() { kept <- n.own.Load().keepAPICertificate(ctx) }()
	defer func() { cancel(); <-kept }()
	testhelp.Until(t, "it is in force", func() bool { return n.current.Load().cfg.API.AutoTLS && n.current.Load().file.Successful() })
}

// A client with a copy of the new CA can use the API as soon as the old CA is no longer trusted.
func TestAPICertificateFollowsTheAuthority(t *testing.T) {
	t.Parallel()
	c := nodetest.StartInRealTime(t, 1, func(int) string { return "api: {listen: \"127.0.0.1:0\", tls: auto}\n" + nodetest.OneService })
	m := c.Nodes[0]
	rotateCA(c, m, api.AuthorityRequest{})
	done := time.Now()
	c.Await("the API has a certificate of the new authority", func() bool {
		cert, err := inside(m).apiCertificate.Get()
		if err != nil {
			return false
		}
		roots := x509.NewCertPool()
		for _, r := range inside(m).own.Load().net.Credentials.Roots() {
			root, err := x509.ParseCertificate(r)
			if err != nil {
				t.Fatal(err)
			}
			roots.AddCert(root)
		}
		_, err = cert.Leaf.Verify(x509.VerifyOptions{Roots: roots})
		return err == nil
	})
	if late := time.Since(done); late > apiCertificateEvery/2 {
		t.Errorf("it has one %s after the change: it was looked for by the clock only", late)
	}
}

// withACME returns a configuration that takes updates, and has a certificate for name and *.name.
func withACME(t *testing.T, p *peers.Pebble, listen netip.AddrPort, name string) string {
	return fmt.Sprintf(`services: {'*.example.test': {endpoints: [127.0.0.1]}}
publish: {}
keys: {rota: {file: %q}}
dns: {listen: %q, zones: {example.test: {ns: ns.example.net, update: {key: rota}}, other.test: {ns: ns.example.net}}}
api: {listen: "127.0.0.1:0", tls: {acme: {directory: %q, ca: %q, email: ops@example.test, names: [%[5]s, "*.%[5]s"]}}}
`, peers.KeyFile(t), listen, p.Directory, p.CAFile, name)
}

// apiShows returns the certificate of the API, or nil if the client refuses it.
func apiShows(m *nodetest.Node, client *tls.Config) *x509.Certificate {
	c, err := tls.Dial("tcp", inside(m).PageAddress(), client)
	if err != nil {
		return nil
	}
	defer c.Close()
	return c.ConnectionState().PeerCertificates[0]
}

func runACMEClients(t *testing.T, p *peers.Pebble, server netip.AddrPort) {
	t.Helper()
	for _, c := range []*x509.Certificate{p.Lego(t, server, peers.DefaultKey(), "shop.example.test"), p.Certbot(t, server, peers.DefaultKey(), "shop.example.test")} {
		if slices.Sort(c.DNSNames); fmt.Sprint(c.DNSNames) != "[*.shop.example.test shop.example.test]" {
			t.Errorf("the certificate is for %v", c.DNSNames)
		}
	}
}

func TestACMEAlone(t *testing.T) {
	t.Parallel()
	at := freeAddress(t)
	p := peers.StartPebble(t, at)
	var text atomic.Value
	good := withACME(t, p, at, "api.other.test") + "cluster: {}"
	text.Store(strings.Replace(good, p.Directory, p.Directory+"-wrong", 1))
	c := nodetest.NewInRealTime(t)
	c.TextOf = func(int) string { return text.Load().(string) }
	m := c.Add()
	m.Start()
	reported := func() bool { return strings.Contains(fmt.Sprint(inside(m).clusterStatus().Trouble), "api.tls.acme") }
	testhelp.Until(t, "the status has the failure", reported)
	if err := inside(m).ready(); err != nil || apiShows(m, &tls.Config{InsecureSkipVerify: true}) == nil {
		t.Errorf("the node waits for the authority: %v", err)
	}

	text.Store(good)
	if err := inside(m).reload(t.Context(), "a test"); err != nil {
		t.Fatal(err)
	}
	runACMEClients(t, p, at)
	client := &tls.Config{RootCAs: p.Roots, ServerName: "n0.api.other.test"}
	testhelp.Until(t, "the API has its certificate", func() bool { return !reported() && apiShows(m, client) != nil })
	first := apiShows(m, client)
	m.End()
	text.Store(strings.Replace(good, at.String(), "127.0.0.1:0", 1)) // so the authority cannot give another one
	m.Start()
	if !first.Equal(apiShows(m, client)) {
		t.Error("after a restart the API has another certificate")
	}
}

// The first node leads, the authority asks the second, and updates go to the third. All nodes want the same names at the same time.
func TestACMEInCluster(t *testing.T) {
	testhelp.Full(t)
	t.Parallel()
	at := []netip.AddrPort{freeAddress(t), freeAddress(t), freeAddress(t)}
	p := peers.StartPebble(t, at[1])
	var texts []string
	for _, listen := range at {
		texts = append(texts, withACME(t, p, listen, "api.example.test"))
	}
	var complete atomic.Bool
	c := nodetest.StartInRealTime(t, 3, func(i int) string {
		if before, _, _ := strings.Cut(texts[i], ", tls:"); !complete.Load() {
			return before + "}"
		}
		return texts[i]
	})
	complete.Store(true)
	for _, m := range c.Nodes {
		if err := inside(m).reload(t.Context(), "a test"); err != nil {
			t.Fatal(err)
		}
	}
	for _, m := range c.Nodes {
		testhelp.Until(t, m.Name+" has its certificate", func() bool {
			if err := inside(m).acme.Failure(); err != nil {
				t.Fatal(err)
			}
			return inside(m).acme.Certificate() != nil && apiShows(m, &tls.Config{RootCAs: p.Roots, ServerName: "api.example.test"}) != nil
		})
	}
	runACMEClients(t, p, at[2])
}
