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
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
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
	c := nodetest.StartInRealTime(t, 2, func(int) string { return oneService })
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
	stranger := issueCertificate(t, a, link.Node, "stranger", "stranger")
	if code, text := rawCall(t, stranger, a, http.MethodPost, apiCertificatePath, nil, []byte(`{"csr":""}`)); code != http.StatusForbidden {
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
		r := prometheus.NewRegistry()
		r.MustRegister(nodeMetrics{n})
		families, err := r.Gather()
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
		File: filepath.Join(n.dir, "api.pem"), Roots: filepath.Join(n.dir, linkDir, "ca.crt"), Hosts: func() []string { return []string{"127.0.0.1"} },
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
	c := nodetest.StartInRealTime(t, 1, func(int) string { return "api: {listen: \"127.0.0.1:0\", tls: auto}\n" + oneService })
	m := c.Nodes[0]
	isRotated(c, m, api.AuthorityRequest{})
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
