//go:debug x509negativeserial=1
//go:debug tlsdemote256ecc=0

package probe

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"io"
	"math/big"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
)

// child starts a program, waits until its port accepts connections, and ends it with the test by its process id.
func child(t *testing.T, at netip.AddrPort, argv ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.Command(argv[0], argv[1:]...)
	var said bytes.Buffer
	cmd.Stdout, cmd.Stderr = &said, &said
	if err := cmd.Start(); err != nil {
		t.Fatalf("this test needs %s: %v", argv[0], err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	for deadline := time.Now().Add(patient); ; time.Sleep(10 * time.Millisecond) {
		c, err := net.Dial("tcp", at.String())
		if err == nil {
			_ = c.Close()
			return cmd
		}
		if time.Now().After(deadline) {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
			t.Fatalf("%v does not listen: %s", argv, said.String())
		}
	}
}

// TestOpenSSL probes `openssl s_server`, another implementation of TLS.
func TestOpenSSL(t *testing.T) {
	t.Parallel()
	ca, now, dir := newAuthority(t), time.Now(), t.TempDir()
	rsaKey, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	_, edKey, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	ecKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	from, to := now.Add(-time.Hour), now.Add(10*24*time.Hour)
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, c := range map[string]tls.Certificate{
		"ecdsa": ca.issueFor(t, ecKey, from, to), "rsa": ca.issueFor(t, rsaKey, from, to), "ed25519": ca.issueFor(t, edKey, from, to),
		"old": ca.issueFor(t, ecKey, now.Add(-48*time.Hour), now.Add(-24*time.Hour)), "self": (*authority)(nil).issue(t, from, to),
	} {
		cert, key := pemOf(t, c)
		write(name+".crt", cert)
		write(name+".key", key)
	}
	write("ca.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.cert.Raw})))
	server := func(t *testing.T, cert string, args ...string) (netip.AddrPort, *exec.Cmd) {
		at := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(peers.FreePort(t)))
		argv := append([]string{peers.Program(t, "openssl", "openssl"), "s_server", "-accept", at.String(), "-www", "-quiet", "-cert", filepath.Join(dir, cert+".crt"), "-key", filepath.Join(dir, cert+".key")}, args...)
		return at, child(t, at, argv...)
	}
	secret := func(p rota.SecretSource) ([]byte, error) {
		name, ok := strings.CutPrefix(string(p), "file:/")
		if !ok {
			return nil, errors.New("no such place")
		}
		return os.ReadFile(filepath.Join(dir, name))
	}
	own := rota.Check{ClientCert: "file:/rsa.crt", ClientKey: "file:/rsa.key"}
	t.Run("renegotiation", func(t *testing.T) {
		at, _ := server(t, "ecdsa", "-tls1_2")
		bothWays(t, func(t *testing.T) {
			expect(t, Options{Roots: ca.roots}, at, rota.Check{Kind: rota.KindHTTPS, Host: "www.example.org", Path: "/reneg"}, "up ok: status 200")
			// Without a second line to read, it waits for the handshake.
			waits := rota.Check{Kind: rota.KindTLS, Host: "www.example.org", Send: "GET /reneg HTTP/1.0\r\n", Expect: "^HTTP/1.0 200"}
			expect(t, Options{Roots: ca.roots}, at, waits, "up ok: answer matches")
		})
	})
	const ok, wanted = "up ok: status 200", "down tls: tls: the target requires a client certificate"
	day := func(t time.Time) string { return t.UTC().Format(time.DateOnly) }
	for _, c := range []struct {
		name  string
		cert  string
		args  []string
		check rota.Check
		want  string // of https
		tls   string // of tls; empty: the same, without the text of up
	}{
		{"ecdsa", "ecdsa", nil, rota.Check{}, ok, ""},
		{"rsa", "rsa", nil, rota.Check{}, ok, ""},
		{"ed25519", "ed25519", nil, rota.Check{}, ok, ""},
		{"TLS 1.2 only", "rsa", []string{"-tls1_2"}, rota.Check{}, ok, ""},
		{"TLS 1.1 only", "rsa", []string{"-tls1_1", "-cipher", "ALL:@SECLEVEL=0"}, rota.Check{}, "down tls: tls: the target offers neither TLS 1.2 nor 1.3", ""},
		{"TLS 1.0 only", "rsa", []string{"-tls1", "-cipher", "ALL:@SECLEVEL=0"}, rota.Check{}, "down tls: tls: the target offers neither TLS 1.2 nor 1.3", ""},
		{"expired", "old", nil, rota.Check{}, "down certificate: certificate expired " + day(now.Add(-24*time.Hour)), ""},
		{"expired, none", "old", nil, rota.Check{Verify: rota.VerifyNone}, ok, ""},
		{"wrong name", "ecdsa", nil, rota.Check{Host: "db.example.org"}, "down certificate: certificate is for www.example.org, not db.example.org", ""},
		{"wrong name, ca", "ecdsa", nil, rota.Check{Host: "db.example.org", Verify: rota.VerifyCA}, ok, ""},
		{"self-signed", "self", nil, rota.Check{}, "down certificate: certificate is self-signed; " + cureSelfSigned, ""},
		{"self-signed, ca", "self", nil, rota.Check{Verify: rota.VerifyCA}, "down certificate: certificate is self-signed; " + cureSelfSigned, ""},
		{"about to expire", "ecdsa", nil, rota.Check{CertDays: 11}, "down certificate: certificate expires " + day(to) + ", in 9 days, want at least 11", ""},
		{"not yet about to", "ecdsa", nil, rota.Check{CertDays: 9}, ok, ""},
		{"SNI required, another", "ecdsa", []string{"-servername", "db.example.org", "-servername_fatal", "-cert2", "ecdsa.crt", "-key2", "ecdsa.key"}, rota.Check{}, "down tls: tls: the target does not know the server name www.example.org", ""},
		{"SNI missing", "old", []string{"-servername", "www.example.org", "-cert2", "ecdsa.crt", "-key2", "ecdsa.key"}, rota.Check{Host: "127.0.0.1"}, "down certificate: certificate expired " + day(now.Add(-24*time.Hour)), ""},
		{"SNI sent", "old", []string{"-servername", "www.example.org", "-cert2", "ecdsa.crt", "-key2", "ecdsa.key"}, rota.Check{}, ok, ""},
		{"client certificate asked for", "ecdsa", []string{"-verify", "1", "-CAfile", "ca.crt"}, rota.Check{}, ok, ""},
		{"client certificate required", "ecdsa", []string{"-Verify", "1", "-verify_return_error", "-CAfile", "ca.crt"}, rota.Check{}, "down tls: answer: the target requires a client certificate", wanted},
		{"client certificate required, 1.2", "ecdsa", []string{"-Verify", "1", "-verify_return_error", "-CAfile", "ca.crt", "-tls1_2"}, rota.Check{}, wanted, ""},
		{"client certificate given", "ecdsa", []string{"-Verify", "1", "-verify_return_error", "-CAfile", "ca.crt"}, own, ok, ""},
		{"client certificate given, 1.2", "ecdsa", []string{"-Verify", "1", "-verify_return_error", "-CAfile", "ca.crt", "-tls1_2"}, own, ok, ""},
		{"client certificate of another", "ecdsa", []string{"-Verify", "1", "-verify_return_error", "-CAfile", "self.crt", "-tls1_2"}, own, "down tls: tls: the target refuses our client certificate (unknown certificate authority)", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			for i, a := range c.args {
				if strings.HasSuffix(a, ".crt") || strings.HasSuffix(a, ".key") {
					c.args[i] = filepath.Join(dir, a)
				}
			}
			at, _ := server(t, c.cert, c.args...)
			if c.check.Host == "" {
				c.check.Host = "www.example.org"
			}
			o := Options{Roots: ca.roots, Secret: secret}
			c.check.Kind = rota.KindHTTPS
			expect(t, o, at, c.check, c.want)
			c.check.Kind = rota.KindTLS
			want := c.want
			if c.tls != "" {
				want = c.tls
			}
			if tr := ask(t, o, at, c.check); want != ok && verdict(tr) != want || want == ok && tr.Observation.Status != rota.Up {
				t.Errorf("tls: %s, want %s", verdict(tr), want)
			}
		})
	}
	t.Run("stall", func(t *testing.T) {
		at, cmd := server(t, "ecdsa")
		if err := cmd.Process.Signal(syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		for _, kind := range []rota.Kind{rota.KindHTTPS, rota.KindTLS} {
			expect(t, Options{Roots: ca.roots}, at, rota.Check{Kind: kind, Host: "www.example.org", Timing: rota.Timing{Timeout: hasty}}, "down timeout: tls: not done within 1s")
		}
	})
}

// After a panic in a handshake the connection is closed.
func TestPanicInHandshake(t *testing.T) { bothWays(t, testPanicInHandshake) }

func testPanicInHandshake(t *testing.T) {
	ca, ended := newAuthority(t), make(chan struct{})
	conf := &tls.Config{Certificates: []tls.Certificate{ca.issue(t, time.Now().Add(-time.Hour), time.Now().Add(time.Hour))}}
	at := serve(t, func(c net.Conn) {
		_, _ = io.Copy(io.Discard, tls.Server(c, conf))
		close(ended)
	})
	roots := x509.NewCertPool()
	roots.AddCertWithConstraint(ca.cert, func([]*x509.Certificate) error { panic("a bug") })
	if o := ask(t, Options{Roots: roots}, at, rota.Check{Kind: rota.KindHTTPS, Host: "www.example.org"}).Observation; o.Reason != "the probe ended by a bug in rota: a bug" {
		t.Errorf("%+v", o)
	}
	select {
	case <-ended:
	case <-time.After(40 * time.Second):
		t.Error("the connection is open")
	}
}

func TestTLS(t *testing.T) {
	t.Parallel()
	bothWays(t, testTLS)
}

func testTLS(t *testing.T) {
	ca := newAuthority(t)
	now := time.Now()
	good := ca.issue(t, now.Add(-time.Hour), now.Add(30*24*time.Hour))
	old := ca.issue(t, now.Add(-48*time.Hour), now.Add(-24*time.Hour))
	young := ca.issue(t, now.Add(24*time.Hour), now.Add(48*time.Hour))
	self := (*authority)(nil).issue(t, now.Add(-time.Hour), now.Add(time.Hour))
	day := func(d time.Duration) string { return now.Add(d).UTC().Format(time.DateOnly) }
	ok := answers("HTTP/1.1 200 OK\r\n\r\n")
	conf := func(c tls.Certificate) *tls.Config { return &tls.Config{Certificates: []tls.Certificate{c}} }
	wants := func(version uint16) *tls.Config {
		c := conf(good)
		c.ClientAuth, c.MaxVersion = tls.RequireAnyClientCert, version
		return c
	}
	optional := conf(good)
	optional.ClientAuth = tls.RequestClientCert
	old10 := conf(good)
	old10.MinVersion, old10.MaxVersion = tls.VersionTLS10, tls.VersionTLS10
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	plate := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "iLO"}, NotAfter: now.Add(-time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, plate, plate, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	card := func(cipher uint16) func(net.Conn) { // as on a management card of a server
		c := conf(tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key})
		c.MaxVersion, c.CipherSuites = tls.VersionTLS12, []uint16{cipher}
		return tlsServer(c, ok)
	}
	negative := self // with -2 as the serial number, behind the version
	negative.Certificate = [][]byte{bytes.Replace(self.Certificate[0], []byte{0xa0, 3, 2, 1, 2, 2, 1, 2}, []byte{0xa0, 3, 2, 1, 2, 2, 1, 0xfe}, 1)}
	withAddress := func(addr string) func(net.Conn) { // Go's own templates turn a mapped address into IPv4
		const ipAddressTag = 0x87
		raw := netip.MustParseAddr(addr).As16()
		names := append([]byte{0x30, 18, ipAddressTag, 16}, raw[:]...)
		template := *plate
		template.ExtraExtensions = []pkix.Extension{{Id: []int{2, 5, 29, 17}, Value: names}}
		der, err := x509.CreateCertificate(rand.Reader, &template, &template, key.Public(), key)
		if err != nil {
			t.Fatal(err)
		}
		return tlsServer(conf(tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}), ok)
	}
	const mapped = "down tls: tls: a certificate has an IPv4-mapped address such as ::ffff:192.0.2.1, " +
		"which rota cannot read; issue it again with the plain IPv4 address"
	const host = "www.example.org"
	for _, c := range []struct {
		name   string
		server func(net.Conn)
		check  rota.Check
		want   string
		tls    string // of a check of kind tls, if it differs
	}{
		{"good", tlsServer(conf(good), ok), rota.Check{Host: host}, "up ok: status 200", "up ok: handshake, TLS 1.3"},
		{"by address", tlsServer(conf(good), ok), rota.Check{}, "up ok: status 200", "up ok: handshake, TLS 1.3"},
		{"server name", tlsServer(conf(good), ok), rota.Check{Host: "other.example", ServerName: host}, "up ok: status 200", "up ok: handshake, TLS 1.3"},
		{"wrong name", tlsServer(conf(good), ok), rota.Check{Host: "db.example.org"}, "down certificate: certificate is for www.example.org, 127.0.0.1, not db.example.org", ""},
		{"wrong name, ca", tlsServer(conf(good), ok), rota.Check{Host: "db.example.org", Verify: rota.VerifyCA}, "up ok: status 200", "up ok: handshake, TLS 1.3"},
		{"expired", tlsServer(conf(old), ok), rota.Check{Host: host}, "down certificate: certificate expired " + day(-24*time.Hour), ""},
		{"expired, ca", tlsServer(conf(old), ok), rota.Check{Host: host, Verify: rota.VerifyCA}, "down certificate: certificate expired " + day(-24*time.Hour), ""},
		{"expired, none", tlsServer(conf(old), ok), rota.Check{Host: host, Verify: rota.VerifyNone}, "up ok: status 200", "up ok: handshake, TLS 1.3"},
		{"expired, none, days", tlsServer(conf(old), ok), rota.Check{Host: host, Verify: rota.VerifyNone, CertDays: 1}, "down certificate: certificate expired " + day(-24*time.Hour), ""},
		{"not yet", tlsServer(conf(young), ok), rota.Check{Host: host}, "down certificate: certificate not valid before " + day(24*time.Hour), ""},
		{"days left", tlsServer(conf(good), ok), rota.Check{Host: host, CertDays: 29}, "up ok: status 200", "up ok: handshake, TLS 1.3"},
		{"too few days", tlsServer(conf(good), ok), rota.Check{Host: host, CertDays: 60}, "down certificate: certificate expires " + day(30*24*time.Hour) + ", in 29 days, want at least 60", ""},
		{"self-signed", tlsServer(conf(self), ok), rota.Check{Host: host}, "down certificate: certificate is self-signed; " + cureSelfSigned, ""},
		{"self-signed, none", tlsServer(conf(self), ok), rota.Check{Host: host, Verify: rota.VerifyNone}, "up ok: status 200", "up ok: handshake, TLS 1.3"},
		{"negative serial number, none", tlsServer(conf(negative), ok), rota.Check{Host: host, Verify: rota.VerifyNone}, "up ok: status 200", "up ok: handshake, TLS 1.3"},
		{"mapped address", withAddress("::ffff:192.0.2.1"), rota.Check{Verify: rota.VerifyNone}, mapped, ""},
		{"IPv6 address", withAddress("2001:db8::1"), rota.Check{Verify: rota.VerifyNone}, "up ok: status 200", "up ok: handshake, TLS 1.3"},
		{"TLS 1.0", tlsServer(old10, ok), rota.Check{Host: host}, "down tls: tls: the target offers neither TLS 1.2 nor 1.3", ""},
		{"RSA key exchange", card(tls.TLS_RSA_WITH_AES_256_CBC_SHA), rota.Check{Host: host}, "down tls: tls: alert 40 (handshake failure)", ""},
		{"RSA key exchange, ca", card(tls.TLS_RSA_WITH_AES_256_CBC_SHA), rota.Check{Host: host, Verify: rota.VerifyCA}, "down tls: tls: alert 40 (handshake failure)", ""},
		{"RSA key exchange, none", card(tls.TLS_RSA_WITH_AES_256_CBC_SHA), rota.Check{Host: host, Verify: rota.VerifyNone}, "up ok: status 200", "up ok: handshake, TLS 1.2"},
		{"3DES, none", card(tls.TLS_RSA_WITH_3DES_EDE_CBC_SHA), rota.Check{Host: host, Verify: rota.VerifyNone}, "up ok: status 200", "up ok: handshake, TLS 1.2"},
		{"stall", silent, rota.Check{Host: host, Timing: rota.Timing{Timeout: hasty}}, "down timeout: tls: not done within 1s", ""},
		{"plain", func(c net.Conn) {
			_, _ = c.Read(make([]byte, 4096))
			_, _ = io.WriteString(c, "HTTP/1.1 400 Bad Request\r\n\r\n")
		}, rota.Check{Host: host}, "down tls: tls: the target does not speak TLS", ""},
		{"closes", func(c net.Conn) { _, _ = c.Read(make([]byte, 4096)) }, rota.Check{Host: host}, "down tls: tls: closed during the handshake", ""},
		{"wants certificate, 1.2", tlsServer(wants(tls.VersionTLS12), ok), rota.Check{Host: host}, "down tls: tls: the target requires a client certificate", ""},
		{"wants certificate, 1.3", tlsServer(wants(tls.VersionTLS13), ok), rota.Check{Host: host}, "down tls: answer: the target requires a client certificate", "down tls: tls: the target requires a client certificate"},
		{"certificate optional", tlsServer(optional, ok), rota.Check{Host: host}, "up ok: status 200", "up ok: handshake, TLS 1.3"},
	} {
		for kind, want := range map[rota.Kind]string{rota.KindHTTPS: c.want, rota.KindTLS: c.tls} {
			if want == "" {
				want = c.want
			}
			t.Run(c.name+"/"+string(kind), func(t *testing.T) {
				t.Parallel()
				check := c.check
				check.Kind = kind
				expect(t, Options{Roots: ca.roots}, serve(t, c.server), check, want)
			})
		}
	}
}

// A target may show another certificate each time.
func TestServerCertificateChanges(t *testing.T) {
	for _, kind := range []rota.Kind{rota.KindHTTPS, rota.KindTLS} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			ca := newAuthority(t)
			var shown atomic.Int64
			conf := &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
				cert := ca.issue(t, time.Now().Add(-time.Hour), time.Now().Add(time.Duration(24+shown.Add(1))*time.Hour))
				return &cert, nil
			}}
			at := serve(t, tlsServer(conf, answers("HTTP/1.1 200 OK\r\n\r\n")))
			check := rota.Check{
				Kind: kind, Port: at.Port(), ServerName: "www.example.org",
				Timing: rota.Timing{Interval: 20 * time.Millisecond, Timeout: patient, Fall: 1, Rise: 1, OK: 1},
			}
			p := New(Options{Roots: ca.roots})
			p.Set([]rota.Target{rota.NewTarget(at.Addr(), check)})
			ctx, cancel := context.WithCancel(t.Context())
			var wg sync.WaitGroup
			wg.Go(func() { _ = p.Run(ctx) })
			defer wg.Wait()
			defer cancel()
			wait := func(what string, ok func() bool) {
				for end := time.Now().Add(30 * time.Second); !ok(); time.Sleep(5 * time.Millisecond) {
					if time.Now().After(end) {
						t.Fatalf("not %s: %+v", what, p.Report().Opinions)
					}
				}
			}
			wait("up", func() bool { o := p.Report().Opinions; return len(o) == 1 && o[0].Status == rota.Up })
			seq, from := p.Report().Seq, shown.Load()
			wait("probed again", func() bool { return shown.Load() > from+10 })
			if r := p.Report(); r.Seq != seq {
				t.Errorf("the report changed with the certificate: %+v", *r.Opinions[0])
			}
		})
	}
}

func TestRedirectNeverLeavesTLS(t *testing.T) {
	check := rota.Check{Kind: rota.KindHTTPS, Port: 443, Follow: true, Header: []rota.Header{{Name: "Authorization", Value: "Bearer x"}}}
	r := &run{plan: newCheckPlan(check), addr: netip.MustParseAddr("192.0.2.1")}
	from := httpRequest{tls: true, method: "GET", host: "192.0.2.1", path: "/"}
	for location, want := range map[string]bool{
		"https://192.0.2.1/a": true, "/a": true, "//192.0.2.1/a": true,
		"http://192.0.2.1:443/a": false, "http://192.0.2.1/a": false,
	} {
		f, next := r.plan.redirect(r.addr, from, httpResponse{status: 302, header: http.Header{"Location": {location}}})
		if (next != nil) != want || (next != nil && !next.tls) || (next == nil && f.class != rota.ClassRedirect) {
			t.Errorf("%s: %+v, next %+v", location, f, next)
		}
	}
}

// A target may support any of the groups.
func TestKeyExchangeGroups(t *testing.T) { bothWays(t, testKeyExchangeGroups) }

func testKeyExchangeGroups(t *testing.T) {
	ca := newAuthority(t)
	cert := ca.issue(t, time.Now().Add(-time.Hour), time.Now().Add(time.Hour))
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		for _, c := range []struct {
			name   string
			groups []tls.CurveID
			want   tls.CurveID // zero: none
			conns  int32
		}{
			{"any", nil, tls.CurveP256, 1},
			{"P-256", []tls.CurveID{tls.CurveP256}, tls.CurveP256, 1},
			{"P-521", []tls.CurveID{tls.CurveP521}, tls.CurveP521, 1},
			{"X25519 and P-256", []tls.CurveID{tls.X25519, tls.CurveP256}, tls.CurveP256, 1},
			{"X25519", []tls.CurveID{tls.X25519}, tls.X25519, 2},
			{"none of ours", []tls.CurveID{tls.X25519MLKEM768}, 0, 2},
		} {
			if version == tls.VersionTLS12 && c.want == 0 {
				continue // such a server has no common group there
			}
			t.Run(c.name+"/"+tls.VersionName(version), func(t *testing.T) {
				var conns atomic.Int32
				got := make(chan tls.CurveID, 10)
				conf := &tls.Config{Certificates: []tls.Certificate{cert}, CurvePreferences: c.groups, MaxVersion: version}
				secured := tlsServer(conf, func(c net.Conn) {
					got <- c.(*tls.Conn).ConnectionState().CurveID
					_, _ = io.Copy(io.Discard, c)
				})
				at := serve(t, func(c net.Conn) { conns.Add(1); secured(c) })
				check := rota.Check{Kind: rota.KindTLS, ServerName: "www.example.org"}
				if c.want == 0 {
					expect(t, Options{Roots: ca.roots}, at, check, "down tls: tls: alert 40 (handshake failure)")
				} else {
					expect(t, Options{Roots: ca.roots}, at, check, "up ok: handshake, "+tls.VersionName(version))
					if g := <-got; g != c.want {
						t.Errorf("%v, want %v", g, c.want)
					}
				}
				if n := conns.Load(); n != c.conns {
					t.Errorf("%d connections, want %d", n, c.conns)
				}
			})
		}
	}
}

// If a target accepts only X25519, later probes offer it at once. A target that refuses for another reason does not
// slow down the others.
func TestKeyExchangeGroupsAreRemembered(t *testing.T) {
	ca := newAuthority(t)
	conf := &tls.Config{Certificates: []tls.Certificate{ca.issue(t, time.Now().Add(-time.Hour), time.Now().Add(time.Hour))}, CurvePreferences: []tls.CurveID{tls.X25519}}
	var conns atomic.Int32
	var refuses atomic.Bool
	secured := tlsServer(conf, func(c net.Conn) { _, _ = io.Copy(io.Discard, c) })
	at := serve(t, func(c net.Conn) {
		n := conns.Add(1)
		if refuses.Load() {
			readHello(c)
			code := byte(alertHandshakeFailure)
			if n > 2 {
				code = alertInsufficientSecurity
			}
			_, _ = c.Write([]byte{21, 3, 3, 0, 2, 2, code})
			return
		}
		secured(c)
	})
	p := New(Options{Roots: ca.roots})
	plan := newCheckPlan(rota.Check{Kind: rota.KindTLS, Port: at.Port(), ServerName: "www.example.org", Timing: rota.Timing{Timeout: patient}})
	steps := func() string {
		var names []string
		for _, s := range p.observe(t.Context(), "x", at.Addr(), plan, nil, nil).Steps {
			names = append(names, s.Name)
		}
		return strings.Join(names, " ")
	}
	const once, twice = "connect tls", "connect tls connect tls"
	refuses.Store(true)
	for i, want := range []string{twice, twice, twice, once, once, twice, once} {
		switch i {
		case 2:
			refuses.Store(false)
		case 5:
			long := time.Now().Add(-allGroupsPeriod)
			plan.allGroupsSince.Store(&long)
		}
		if got := steps(); got != want {
			t.Errorf("probe %d: %s, want %s", i, got, want)
		}
	}
	if n := conns.Load(); n != 11 {
		t.Errorf("%d connections, want 11", n)
	}
}

// segments is a connection that stores each write and answers each read.
type segments struct {
	net.Conn
	sent []string
}

func (s *segments) Write(b []byte) (int, error) {
	s.sent = append(s.sent, string(b))
	return len(b), nil
}

func (s *segments) Read(b []byte) (int, error) { return copy(b, "x"), nil }

// Buffered data is sent before the next read, in order and once.
func TestHandshakeConnWrites(t *testing.T) {
	s := &segments{}
	f := &handshakeConn{Conn: s, buffering: true}
	write := func(words ...string) {
		for _, w := range words {
			if n, err := io.WriteString(f, w); n != len(w) || err != nil {
				t.Errorf("%d, %v", n, err)
			}
		}
	}
	read := func() {
		var b [1]byte
		if n, err := f.Read(b[:]); n != 1 || err != nil {
			t.Errorf("%d, %v", n, err)
		}
	}
	write("a", "b")
	read()
	read()
	write("c")
	f.buffering = false
	write("d", "e")
	read()
	if got := strings.Join(s.sent, " "); got != "ab cd e" {
		t.Errorf("sent %s", got)
	}
}

// A new probe over TLS 1.3 writes twice: the ClientHello and everything else.
func TestHandshakeNeedsTwoWrites(t *testing.T) {
	ca := newAuthority(t)
	conf := &tls.Config{Certificates: []tls.Certificate{ca.issue(t, time.Now().Add(-time.Hour), time.Now().Add(time.Hour))}}
	ours, theirs := net.Pipe()
	served := make(chan struct{})
	go func() {
		defer close(served)
		tlsServer(conf, answers(page200))(theirs)
	}()
	counted := &writes{Conn: ours}
	p := New(Options{Roots: ca.roots})
	plan := newCheckPlan(rota.Check{Kind: rota.KindHTTPS, Port: 443, Host: "www.example.org", Timing: rota.Timing{Timeout: patient}})
	r := &run{p: p, plan: plan, addr: netip.MustParseAddr("127.0.0.1"), parent: t.Context(), trace: &Trace{Started: time.Now()}, buffer: new(responseBuffer)}
	c, _, bad := r.handshake(t.Context(), counted, fastGroups)
	if bad != nil {
		t.Fatal(bad.reason)
	}
	if a := r.exchange(c, httpRequest{tls: true, method: "GET", host: "www.example.org", path: "/"}); a.status != 200 || counted.n != 2 {
		t.Errorf("status %d, %v, after %d writes", a.status, a.err, counted.n)
	}
	_ = ours.Close()
	<-served
}

// The handshake is finished even if the certificate is refused or nothing else is asked.
func TestHandshakesAreFinished(t *testing.T) { bothWays(t, testHandshakesAreFinished) }

func testHandshakesAreFinished(t *testing.T) {
	ca, now := newAuthority(t), time.Now()
	ended := make(chan error, 10)
	for _, c := range []struct {
		kind rota.Kind
		from time.Duration
		want string
	}{
		{rota.KindTLS, -time.Hour, "up ok: handshake, TLS 1.3"},
		{rota.KindHTTPS, time.Hour, "down certificate: certificate not valid before " + now.Add(time.Hour).UTC().Format(time.DateOnly)},
	} {
		conf := &tls.Config{Certificates: []tls.Certificate{ca.issue(t, now.Add(c.from), now.Add(2*time.Hour))}}
		at := serve(t, func(c net.Conn) { ended <- tls.Server(c, conf).Handshake() })
		expect(t, Options{Roots: ca.roots}, at, rota.Check{Kind: c.kind, Host: "www.example.org"}, c.want)
		if err := <-ended; err != nil {
			t.Errorf("%s: %v", c.kind, err)
		}
	}
}

// writes counts writes.
type writes struct {
	net.Conn
	n int
}

func (w *writes) Write(b []byte) (int, error) {
	w.n++
	return w.Conn.Write(b)
}

// readHello reads the first record of a client.
func readHello(c net.Conn) {
	var head [5]byte
	if _, err := io.ReadFull(c, head[:]); err == nil {
		_, _ = io.CopyN(io.Discard, c, int64(head[3])<<8|int64(head[4]))
	}
}
