package link

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/rota-dns/rota/internal/testutil/peers"
)

func TestMain(m *testing.M) {
	peers.Offline()
	peers.InMemory()
	goleak.VerifyTestMain(m)
}

const waitLimit = 30 * time.Second // enough for a slow machine

// must ends the test on an error.
func must[T any](v T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// testCluster is a cluster with its CA.
type testCluster struct {
	t  testing.TB
	ca *CA

	mu      sync.Mutex
	members []Member
	banned  map[string]error // by id
}

func newTestCluster(t testing.TB, cluster string) *testCluster {
	return &testCluster{t: t, ca: must(NewCA(cluster))(t), banned: map[string]error{}}
}

func (w *testCluster) Members() []Member {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.members)
}

func (w *testCluster) Allowed(i Identity) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.banned[i.ID]
}

func (w *testCluster) removeMember(id string, why error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.banned[id] = why
}

func (w *testCluster) identity(role Role, name string) Identity {
	i := Identity{Cluster: w.ca.cluster, Role: role, ID: name, Name: name}
	if role == Node {
		i.ID = "id-" + name
	}
	return i
}

// process is a process with credentials.
type process struct {
	id    Identity
	files Files
	creds *Credentials
	port  *Port
	addr  string
	stop  func()
}

// credentials issues a certificate.
func (w *testCluster) credentials(id Identity) *process {
	p := &process{id: id, files: FilesIn(w.t.TempDir()), stop: func() {}}
	if err := w.ca.Issue(p.files, id); err != nil {
		w.t.Fatal(err)
	}
	p.creds = must(LoadCredentials(CredentialOptions{Files: p.files, Renew: func(_ context.Context, csr []byte) (Grant, error) {
		w.mu.Lock()
		ca := w.ca
		w.mu.Unlock()
		return ca.Sign(csr, id)
	}}))(w.t)
	return p
}

// node starts a node.
func (w *testCluster) node(name string, change ...func(*PortOptions)) *process {
	p := w.credentials(w.identity(Node, name))
	w.run(p, change...)
	w.mu.Lock()
	w.members = append(w.members, Member{ID: p.id.ID, Name: name, Address: p.addr})
	w.mu.Unlock()
	return p
}

func (w *testCluster) options(p *process) PortOptions {
	return PortOptions{
		DialerOptions: DialerOptions{Credentials: p.creds, Members: w.Members, Allowed: w.Allowed},
		Listen:        "127.0.0.1:0",
		Peer: http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
			who, _ := PeerOf(r.Context())
			_, _ = io.Copy(io.Discard, r.Body)
			_, _ = io.WriteString(rw, p.id.String()+" hears "+who.String())
		}),
	}
}

func (w *testCluster) run(p *process, change ...func(*PortOptions)) {
	o := w.options(p)
	for _, c := range change {
		c(&o)
	}
	p.port = must(NewPort(o))(w.t)
	if err := p.port.Listen(w.t.Context()); err != nil {
		w.t.Fatal(err)
	}
	p.addr = p.port.Addr().String()
	p.stop = background(w.t, p.port.Run)
}

// background runs a function until the test ends or stop is called.
func background(t testing.TB, run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		select {
		case err := <-done:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(waitLimit):
			t.Error("it does not stop")
		}
	})
	t.Cleanup(stop)
	return stop
}

// dialer returns the Dialer of a process without a port.
func (w *testCluster) dialer(p *process, change ...func(*DialerOptions)) *Dialer {
	o := DialerOptions{Credentials: p.creds, Members: w.Members}
	for _, c := range change {
		c(&o)
	}
	d := must(NewDialer(o))(w.t)
	p.stop = background(w.t, d.Run)
	return d
}

// signAnything issues a certificate that Sign would refuse.
func (c *CA) signAnything(t testing.TB, id Identity, change func(*x509.Certificate)) tls.Certificate {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	x := &x509.Certificate{
		SerialNumber: newSerial(), Subject: pkix.Name{CommonName: id.Name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		BasicConstraintsValid: true, URIs: []*url.URL{id.uri()},
	}
	if change != nil {
		change(x)
	}
	der := must(x509.CreateCertificate(rand.Reader, x, c.cert, key.Public(), c.key))(t)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

// rawCall connects without the checks of a Dialer, and returns what the port has sent.
func rawCall(addr string, conf *tls.Config, cluster string, then []byte) (said []byte, welcomed bool, err error) {
	raw, err := net.DialTimeout("tcp", addr, waitLimit)
	if err != nil {
		return nil, false, err
	}
	return rawCallOver(raw, conf, cluster, then)
}

// rawCallOver does the same over a connection, and closes it.
func rawCallOver(raw net.Conn, conf *tls.Config, cluster string, then []byte) (said []byte, welcomed bool, err error) {
	conf.InsecureSkipVerify = true
	defer raw.Close()
	_ = raw.SetDeadline(time.Now().Add(waitLimit))
	c := tls.Client(raw, conf)
	if err := c.Handshake(); err != nil {
		return nil, false, err
	}
	_, _ = c.Write(append(append([]byte{byte(len(cluster))}, cluster...), then...))
	var head [3]byte
	if _, err := io.ReadFull(c, head[:]); err != nil {
		return nil, false, err
	}
	said = make([]byte, int(head[1])<<8|int(head[2]))
	_, err = io.ReadFull(c, said)
	return said, head[0] == answerAccepted, err
}

// successor returns the next CA, which trusts both.
func (c *CA) successor(t testing.TB) *CA {
	next := must(NewCA(c.cluster))(t)
	next.bundle = append(next.bundle, c.bundle...)
	return next
}

func quiet() *slog.Logger { return slog.New(slog.DiscardHandler) }
