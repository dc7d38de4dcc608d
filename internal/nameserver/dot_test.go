package nameserver

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/selfsigned"
)

// withTLS returns the options of a server with DoT and DoH. The client 127.0.0.1 is at the office.
func withTLS(t *testing.T) Options {
	sites, o := exampleSites(), steering(t, "")
	sites[3].Networks = []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}
	o.State, o.IOTimeout, o.IdleTimeout = fixed(configure(t, &state.State{}, sites, nearest("www.example.org"))), time.Minute, time.Minute
	o.Listen = []string{"127.0.0.1:0"}
	o.Encrypted = []Encrypted{{Listen: o.Listen}, {Listen: o.Listen, Path: "/dns-query"}}
	return o
}

func connectTo(t *testing.T, a netip.AddrPort) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", a.String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(time.Minute))
	return c
}

// askOverTLS asks for www, and returns the certificate of the server.
func askOverTLS(t *testing.T, c net.Conn) []byte {
	t.Helper()
	secure := tls.Client(c, &tls.Config{InsecureSkipVerify: true})
	conn := dns.Conn{Conn: secure}
	if _, err := conn.Write(questionFor(t, "www A")); err != nil {
		t.Fatal(err)
	}
	if m, err := conn.ReadMsg(); err != nil || summary(m) != "192.0.2.4" {
		t.Fatal(m, err)
	}
	return secure.ConnectionState().PeerCertificates[0].Raw
}

func TestEncryptedAnswersAreThoseOfUDP(t *testing.T) {
	t.Parallel()
	dig, kdig := peers.Program(t, "dig", "bind9-dnsutils"), peers.Program(t, "kdig", "knot-dnsutils")
	s, _ := start(t, withTLS(t))
	dot, doh := s.EncryptedAddrs()[0], s.EncryptedAddrs()[1]
	for _, c := range []struct {
		program, option string
		at              netip.AddrPort
	}{{dig, "+notcp", s.Addrs()[0]}, {kdig, "+tls", dot}, {dig, "+tls", dot}, {dig, "+https", doh}, {dig, "+https-get", doh}, {kdig, "+https", doh}} {
		for subnet, want := range map[string]string{"+nosubnet": "192.0.2.4", "+subnet=1.2.3.0/24": "192.0.2.2"} {
			out, err := exec.Command(c.program, "@127.0.0.1", "-p", fmt.Sprint(c.at.Port()), c.option, subnet, "+timeout=60", "+noall", "+answer", "www.example.org").CombinedOutput()
			if got := strings.Join(strings.Fields(string(out)), " "); err != nil || got != "www.example.org. 30 IN A "+want {
				t.Errorf("%s %s %s: %v: %s", c.program, c.option, subnet, err, got)
			}
		}
	}
	testhelp.Until(t, "each transport is counted", func() bool {
		return fmt.Sprint(s.Stats().Queries) == "[{example.org. https NOERROR 6} {example.org. tls NOERROR 4} {example.org. udp NOERROR 2}]"
	})
}

func TestDoHRequests(t *testing.T) {
	s, www := serverOf(t, withTLS(t)), questionFor(t, "www A")
	for _, c := range []struct {
		method, target, contentType string
		body                        []byte
		want                        string
	}{
		{"POST", "/q", dohType, www, "200 private, max-age=30"},
		{"GET", "/q?dns=" + base64.RawURLEncoding.EncodeToString(www), "", nil, "200 private, max-age=30"},
		{"POST", "/q", dohType, questionFor(t, "missing A"), "200 private, max-age=5"},
		{"POST", "/q", dohType, packed(t, "other.test.", dns.TypeA), "200 private, max-age=0"},
		{"POST", "/q", dohType, www[:headerSize+2], "200 private, max-age=0"},
		{"POST", "/", dohType, www, "404 "},
		{"PUT", "/q", dohType, www, "405 "},
		{"POST", "/q", "text/plain", www, "415 "},
		{"POST", "/q", dohType, make([]byte, dohMost+1), "413 "},
		{"GET", "/q?dns=*", "", nil, "400 "},
		{"GET", "/q", "", nil, "400 "},
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(c.method, c.target, bytes.NewReader(c.body))
		r.Header.Set("Content-Type", c.contentType)
		s.answerHTTP(w, r, "/q")
		diff(t, c.method+" "+c.target, fmt.Sprint(w.Code, " ", w.Header().Get("Cache-Control")), c.want)
	}
}

func TestDoTFollowsCertificateFiles(t *testing.T) {
	o, file := withTLS(t), filepath.Join(t.TempDir(), "dot.pem")
	o.Encrypted[0].CertFile, o.Encrypted[0].KeyFile = file, file
	s, _ := start(t, o)
	want := askOverTLS(t, connectTo(t, s.EncryptedAddrs()[0])) // the file is missing
	for i, withKey := range []bool{true, false, true} {
		c, _ := selfsigned.New()
		text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Certificate[0]})
		if key, _ := x509.MarshalPKCS8PrivateKey(c.PrivateKey); withKey {
			text, want = append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...), c.Certificate[0]
		}
		if os.WriteFile(file, text, 0o600) != nil || os.Chtimes(file, epoch, epoch.AddDate(0, 0, i)) != nil {
			t.Fatal("cannot write", file)
		}
		if !bytes.Equal(askOverTLS(t, connectTo(t, s.EncryptedAddrs()[0])), want) {
			t.Errorf("after write %d, clients get the wrong certificate", i)
		}
	}
}

func TestSlowHandshakeKeepsNobodyOut(t *testing.T) {
	o := withTLS(t)
	o.MaxTCP = 1
	s, _ := start(t, o)
	connectTo(t, s.EncryptedAddrs()[0]).Write([]byte{22})
	testhelp.Until(t, "the server waits", func() bool {
		s.conns.mu.Lock()
		defer s.conns.mu.Unlock()
		return s.conns.idle.Len() == 1
	})
	askOverTLS(t, connectTo(t, s.EncryptedAddrs()[0]))
	diff(t, "closed connections", s.Stats().TCPClosed, uint64(1))
}

func TestEncryptedClientsWaitForNextServer(t *testing.T) {
	store, o := copyStore{}, withTLS(t)
	o.Sockets = NewSockets(store)
	old := serverOf(t, o)
	ended, end := context.WithCancel(t.Context())
	end()
	if err := old.Run(ended); err != nil {
		t.Fatal(err)
	}
	o.Sockets.Close()
	plain, dot, doh := old.Addrs()[0], old.EncryptedAddrs()[0], old.EncryptedAddrs()[1]
	first, second := connectTo(t, dot), connectTo(t, doh)

	o.Sockets = NewSockets(store)
	defer o.Sockets.Close()
	for _, fds := range store {
		o.Sockets.Inherit(fds)
	}
	o.Encrypted = []Encrypted{{Listen: []string{dot.String()}}, {Listen: []string{doh.String()}, Path: "/"}}
	o.Listen = []string{plain.String()}
	start(t, o)
	askOverTLS(t, first)
	if err := tls.Client(second, &tls.Config{InsecureSkipVerify: true}).Handshake(); err != nil {
		t.Error(err)
	}

	o.Encrypted = []Encrypted{{Listen: o.Listen}}
	if err := serverOf(t, o).Listen(); err == nil || !strings.Contains(err.Error(), "twice") {
		t.Errorf("DoT on the address of dns.listen: %v", err)
	}
}
