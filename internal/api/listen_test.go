package api

import (
	"bufio"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// If another program uses the TCP address, the server starts with the socket alone and listens on the address later.
func TestListenWaitsForItsAddress(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp("", "rota") // short, because the path of a unix socket is limited
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	o := options(t, statustest.NewLog())
	o.Socket, o.Listen = filepath.Join(dir, SocketName), taken.Addr().String()
	s := server(t, o)
	run(t, s)
	if err := s.Missing(); err == nil || !strings.Contains(err.Error(), "choose another port") || s.Addr() != nil {
		t.Errorf("it listens on %v and says %v", s.Addr(), err)
	}
	taken.Close()
	testhelp.Until(t, "it takes the address that is free", func() bool { return s.Missing() == nil })
	r, err := http.Get("http://" + o.Listen + "/livez")
	if err != nil {
		t.Fatal(err)
	}
	r.Body.Close()
}

// TestSlowCallers checks the timeouts of clients that never complete the header or never read the answer. It uses
// synctest and a pipe.
func TestSlowCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := server(t, options(t, statustest.Night(t)))
		srv := s.httpServer()
		client, conn := net.Pipe()
		l := &onePipe{conn: conn, closed: make(chan struct{})}
		done := make(chan error, 1)
		go func() { done <- srv.Serve(l) }()
		begun := time.Now()
		if _, err := io.WriteString(client, "GET /livez HTTP/1.1\r\nHost: 127.0.0.1\r\nX-Slow: "); err != nil {
			t.Fatal(err)
		}
		_, _ = io.Copy(io.Discard, client) // ends when the server closes the connection
		if waited := time.Since(begun); waited != headerTimeout {
			t.Errorf("gave up after %v, want %v", waited, headerTimeout)
		}
		_ = srv.Close()
		<-done
		if srv.ReadTimeout != readTimeout || srv.WriteTimeout != writeTimeout || srv.IdleTimeout != idleTimeout || srv.MaxHeaderBytes != maxHeader {
			t.Error("a limit is not set")
		}
	})
}

// onePipe is a listener with a single connection.
type onePipe struct {
	conn   net.Conn
	closed chan struct{}
	once   sync.Once
}

func (p *onePipe) Accept() (net.Conn, error) {
	if c := p.conn; c != nil {
		p.conn = nil
		return c, nil
	}
	<-p.closed
	return nil, net.ErrClosed
}

func (p *onePipe) Close() error { p.once.Do(func() { close(p.closed) }); return nil }

func (p *onePipe) Addr() net.Addr { return &net.TCPAddr{} }

// writePair writes a self-signed certificate for 127.0.0.1 with a serial number.
func writePair(t *testing.T, cert, key string, serial int64) {
	t.Helper()
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{SerialNumber: big.NewInt(serial), NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	der, err := x509.CreateCertificate(rand.Reader, c, c, &k.PublicKey, k)
	if err != nil {
		t.Fatal(err)
	}
	pk, err := x509.MarshalPKCS8PrivateKey(k)
	if err != nil {
		t.Fatal(err)
	}
	at := time.Unix(serial, 0) // differs from the last pair's time, however fast the test runs
	for file, block := range map[string]*pem.Block{cert: {Type: "CERTIFICATE", Bytes: der}, key: {Type: "PRIVATE KEY", Bytes: pk}} {
		if err := errors.Join(os.WriteFile(file, pem.EncodeToMemory(block), 0o600), os.Chtimes(file, at, at)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestTLSReadsItsCertificateAgain(t *testing.T) {
	o := options(t, statustest.Night(t))
	o.Listen, o.CertFile, o.KeyFile = "127.0.0.1:0", filepath.Join(t.TempDir(), "c.pem"), filepath.Join(t.TempDir(), "k.pem")
	if err := server(t, o).Listen(t.Context()); err == nil {
		t.Error("listens without its certificate")
	}
	writePair(t, o.CertFile, o.KeyFile, 1)
	s := server(t, o)
	run(t, s)
	for serial := int64(1); serial <= 2; serial++ {
		writePair(t, o.CertFile, o.KeyFile, serial)
		tr := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: true}
		r, _ := http.NewRequestWithContext(t.Context(), "GET", "https://"+s.Addr().String()+"/api/v1/services", nil)
		r.Header.Set("Authorization", "Bearer "+viewerToken)
		resp, err := (&http.Client{Transport: tr}).Do(r)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		tr.CloseIdleConnections()
		if got := resp.TLS.PeerCertificates[0].SerialNumber.Int64(); got != serial || resp.StatusCode != 200 || resp.ProtoMajor != 2 {
			t.Errorf("certificate %d, status %d, %s; want %d", got, resp.StatusCode, resp.Proto, serial)
		}
	}
}

// within limits how long a test waits for a connection to end. It is shorter than the server's own timeouts.
const within = 10 * time.Second

// asks sends a request on a new connection and reads the header of the answer.
func asks(t *testing.T, s *Server, token, path, accept string) (net.Conn, *bufio.Reader, *http.Response) {
	t.Helper()
	c, err := net.Dial("tcp", s.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	_ = c.SetReadDeadline(time.Now().Add(within))
	auth := ""
	if token != "" {
		auth = "Authorization: Bearer " + token + "\r\n"
	}
	fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: 127.0.0.1\r\n%sAccept: %s\r\n\r\n", path, auth, accept)
	in := bufio.NewReader(c)
	r, err := http.ReadResponse(in, nil)
	if err != nil {
		t.Fatal(err)
	}
	return c, in, r
}

// ended reports whether the server closes the connection.
func ended(in io.Reader) bool {
	_, err := io.Copy(io.Discard, in)
	return !errors.Is(err, os.ErrDeadlineExceeded)
}

// A connection with a request under way is not idle when the rules change. It is closed after its response.
func TestConnectionOfOldRulesEndsAfterItsRequest(t *testing.T) {
	o := options(t, statustest.Night(t))
	o.Listen, o.AnonymousRead = "127.0.0.1:0", true
	var s *Server
	o.Ready = func() error { return s.Admit(o.Admission) }
	s = server(t, o)
	run(t, s)
	_, in, r := asks(t, s, "", "/readyz", "*/*")
	if r.StatusCode != http.StatusOK {
		t.Fatal(r.Status)
	}
	if !ended(in) {
		t.Error("the connection is kept")
	}
}

// A reload that was requested over HTTP/2 replaces the Admission before its response is sent.
func TestHTTP2ResponseArrivesAfterAdmit(t *testing.T) {
	o := options(t, statustest.Night(t))
	o.Listen, o.CertFile, o.KeyFile = "127.0.0.1:0", filepath.Join(t.TempDir(), "c.pem"), filepath.Join(t.TempDir(), "k.pem")
	writePair(t, o.CertFile, o.KeyFile, 1)
	var s *Server
	o.Ready = func() error { return s.Admit(o.Admission) }
	s = server(t, o)
	run(t, s)
	tr := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: true}
	defer tr.CloseIdleConnections()
	r, err := (&http.Client{Transport: tr, Timeout: within}).Get("https://" + s.Addr().String() + "/readyz")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	if _, err := io.ReadAll(r.Body); err != nil || r.StatusCode != http.StatusOK || r.ProtoMajor != 2 {
		t.Errorf("%s %s: %v", r.Proto, r.Status, err)
	}
}

// When a token is removed or gets a weaker role, its event streams and idle connections end at once, and it gets no
// more answers. Other callers stay connected.
func TestLostTokenIsOut(t *testing.T) {
	const lent = "lent-0123456789abcdef"
	f := statustest.Night(t)
	o := options(t, f)
	o.Listen, o.AnonymousRead = "127.0.0.1:0", true
	token := func(name string, role auth.Role, secret string) auth.Token {
		k, err := auth.NewToken(name, role, secret)
		if err != nil {
			t.Fatal(err)
		}
		return k
	}
	before := auth.Admission{AnonymousRead: true, Tokens: append(tokens(t), token("lent", auth.RoleOperator, lent))}
	for name, after := range map[string]func(*auth.Admission){
		"gone":             func(a *auth.Admission) { a.Tokens = a.Tokens[:3] },
		"another secret":   func(a *auth.Admission) { a.Tokens[3] = token("lent", auth.RoleOperator, "other-0123456789abcdef") },
		"a lesser role":    func(a *auth.Admission) { a.Tokens[3] = token("lent", auth.RoleViewer, lent) },
		"of somebody else": func(a *auth.Admission) { a.Tokens[3] = token("else", auth.RoleOperator, lent) },
	} {
		t.Run(name, func(t *testing.T) {
			o.Admission = before
			s := server(t, o)
			run(t, s)
			_, lost, r := asks(t, s, lent, "/api/v1/events?after=3", "text/event-stream")
			if r.StatusCode != http.StatusOK {
				t.Fatal(r.Status)
			}
			_, kept, r := asks(t, s, lent, "/api/v1/freeze", "*/*")
			_, _ = io.Copy(io.Discard, r.Body)
			_, other, _ := asks(t, s, viewerToken, "/api/v1/events?after=2", "text/event-stream")
			_, nobody, _ := asks(t, s, "", "/api/v1/events?after=2", "text/event-stream")
			now := before
			now.Tokens = append([]auth.Token(nil), before.Tokens...)
			after(&now)
			if err := s.Admit(now); err != nil {
				t.Fatal(err)
			}
			if !ended(lost) {
				t.Error("its event stream goes on")
			}
			if !ended(kept) {
				t.Error("a connection that it used is kept")
			}
			f.Must(t, state.Event{At: statustest.Start.Add(time.Hour), Kind: state.EventTick})
			for who, in := range map[string]*bufio.Reader{"another token": other, "nobody": nobody} {
				for text := ""; text != fmt.Sprintf("id: %d\n", f.State().Index()); {
					var err error
					if text, err = in.ReadString('\n'); err != nil {
						t.Fatalf("the event stream of %s ended: %v", who, err)
					}
				}
			}
			want := http.StatusUnauthorized
			if name == "a lesser role" || name == "of somebody else" {
				want = http.StatusOK
			}
			if _, _, r := asks(t, s, lent, "/api/v1/config", "*/*"); r.StatusCode != want {
				t.Errorf("it is answered %s, want %d", r.Status, want)
			}
		})
	}
}

// A caller that removes its own token still gets the answer to that request.
func TestWhoEndsItsOwnToken(t *testing.T) {
	o := options(t, statustest.Night(t))
	o.Listen = "127.0.0.1:0"
	var s *Server
	o.Reload = func(context.Context, bool) error { return s.Admit(auth.Admission{}) }
	s = server(t, o)
	run(t, s)
	var got []int
	for range 2 {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+s.Addr().String()+"/api/v1/reload", nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", "Bearer "+adminToken)
		r.Close = true // The reload closes the connection, and a client does not repeat a POST that it has sent on it.
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
		got = append(got, answer.StatusCode)
	}
	if !slices.Equal(got, []int{http.StatusOK, http.StatusUnauthorized}) {
		t.Errorf("answered %v", got)
	}
}

// A certificate can be replaced, added and removed while the server runs. One that cannot be used changes nothing but
// the tokens.
func TestCertificateIsReplaced(t *testing.T) {
	dir := t.TempDir()
	pair := func(serial int64) auth.Admission {
		a := auth.Admission{Tokens: tokens(t), CertFile: filepath.Join(dir, fmt.Sprint(serial, ".crt")), KeyFile: filepath.Join(dir, fmt.Sprint(serial, ".key"))}
		if serial > 0 {
			writePair(t, a.CertFile, a.KeyFile, serial)
		}
		return a
	}
	o := options(t, statustest.Night(t))
	o.Listen, o.AnonymousRead = "127.0.0.1:0", true
	s := server(t, o)
	run(t, s)
	_, plain, _ := asks(t, s, viewerToken, "/api/v1/events?after=2", "text/event-stream")
	for _, x := range []struct {
		to   auth.Admission
		want int64
		bad  bool
	}{{pair(1), 1, false}, {pair(2), 2, false}, {pair(0), 2, true}} {
		if err := s.Admit(x.to); (err != nil) != x.bad {
			t.Fatal(err)
		}
		c, err := tls.Dial("tcp", s.Addr().String(), &tls.Config{InsecureSkipVerify: true})
		if err != nil {
			t.Fatal(err)
		}
		if got := c.ConnectionState().PeerCertificates[0].SerialNumber.Int64(); got != x.want {
			t.Errorf("certificate %d, want %d", got, x.want)
		}
		c.Close()
	}
	if !ended(plain) {
		t.Error("what was asked without TLS goes on without it")
	}
	if err := s.Admit(o.Admission); err != nil {
		t.Fatal(err)
	}
	if _, _, r := asks(t, s, viewerToken, "/api/v1/config", "*/*"); r.StatusCode != http.StatusOK {
		t.Errorf("without TLS again: %s", r.Status)
	}
}
