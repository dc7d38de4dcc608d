//go:debug x509negativeserial=1

package probe

import (
	"bytes"
	"context"
	"crypto"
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
	"fmt"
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

// pemOf returns a certificate and its key in PEM.
func pemOf(t testing.TB, c tls.Certificate) (cert, key string) {
	t.Helper()
	der, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Certificate[0]})),
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
}

// issueFor is issue for a key of any type.
func (a *authority) issueFor(t testing.TB, key crypto.Signer, from, to time.Time) tls.Certificate {
	t.Helper()
	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(from.UnixNano()), Subject: pkix.Name{CommonName: "www"}, DNSNames: []string{"www.example.org"},
		NotBefore: from, NotAfter: to, KeyUsage: x509.KeyUsageDigitalSignature,
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, a.cert, key.Public(), a.key)
	if err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

// The earliest end of all certificates between the target and the root counts.
func TestCACertificateExpires(t *testing.T) {
	now := time.Now()
	root, middle := newAuthority(t), newAuthority(t)
	tmpl := *middle.cert
	tmpl.Subject.CommonName, tmpl.NotAfter = "intermediate", now.Add(5*24*time.Hour+time.Hour)
	der, err := x509.CreateCertificate(rand.Reader, &tmpl, root.cert, &middle.key.PublicKey, root.key)
	if err != nil {
		t.Fatal(err)
	}
	middle.cert, _ = x509.ParseCertificate(der)
	cert := middle.issue(t, now.Add(-time.Hour), now.Add(90*24*time.Hour))
	cert.Certificate = append(cert.Certificate, der)
	at := serve(t, tlsServer(&tls.Config{Certificates: []tls.Certificate{cert}}, silent))
	o := Options{Roots: root.roots}
	check := rota.Check{Kind: rota.KindTLS, Host: "www.example.org", CertDays: 5}
	expect(t, o, at, check, "up ok: handshake, TLS 1.3")
	check.CertDays = 6
	expect(t, o, at, check, "down certificate: certificate of its CA expires "+tmpl.NotAfter.UTC().Format(time.DateOnly)+", in 5 days, want at least 6")
	check.Verify = rota.VerifyNone
	expect(t, o, at, check, "up ok: handshake, TLS 1.3")
}

func TestClientCertificate(t *testing.T) {
	ca, foreign, now := newAuthority(t), newAuthority(t), time.Now()
	caPEM := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.cert.Raw}))
	foreignPEM := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: foreign.cert.Raw}))
	cert, key := pemOf(t, ca.issue(t, now.Add(-time.Hour), now.Add(time.Hour)))
	otherCert, otherKey := pemOf(t, foreign.issue(t, now.Add(-time.Hour), now.Add(time.Hour)))
	oldCert, oldKey := pemOf(t, ca.issue(t, now.Add(-48*time.Hour), now.Add(-24*time.Hour)))
	youngCert, youngKey := pemOf(t, ca.issue(t, now.Add(24*time.Hour), now.Add(48*time.Hour)))
	secret := places(map[rota.SecretSource]string{
		"file:/ca": caPEM, "file:/foreign": foreignPEM, "file:/c": cert, "file:/k": key, "file:/both": key + cert, "file:/oc": otherCert, "file:/ok": otherKey,
		"file:/old": oldCert + oldKey, "file:/young": youngCert + youngKey, "file:/junk": "s3cret junk",
	})
	server := func(version uint16) netip.AddrPort {
		return serve(t, tlsServer(&tls.Config{
			Certificates: []tls.Certificate{ca.issue(t, now.Add(-time.Hour), now.Add(time.Hour))}, ClientAuth: tls.RequireAndVerifyClientCert,
			ClientCAs: ca.roots, MaxVersion: version,
		}, answers("HTTP/1.1 200 OK\r\n\r\n")))
	}
	day := func(d time.Duration) string { return now.Add(d).UTC().Format(time.DateOnly) }
	at13, at12 := server(tls.VersionTLS13), server(tls.VersionTLS12)
	for _, c := range []struct {
		name          string
		cert, key, ca rota.SecretSource
		want          string // of a check of kind tls
	}{
		{"accepted", "file:/c", "file:/k", "file:/ca", "up ok: handshake, TLS 1.3"},
		{"one file", "file:/both", "", "file:/ca", "up ok: handshake, TLS 1.3"},
		{"none", "", "", "file:/ca", "down tls: tls: the target requires a client certificate"},
		{"of another authority", "file:/oc", "file:/ok", "file:/ca", "down tls: tls: the target refuses our client certificate (unknown certificate authority)"},
		{"target of another authority", "file:/c", "file:/k", "file:/foreign", "down certificate: certificate is signed by an unknown authority; " + cureMissingChain},
		{"the system's authorities", "file:/c", "file:/k", "", "down certificate: certificate is signed by an unknown authority; " + cureMissingChain},
		{"not matching", "file:/c", "file:/ok", "file:/ca", "unknown permission: client_cert file:/c with client_key file:/ok: private key does not match public key"},
		{"no key", "file:/c", "", "file:/ca", "unknown permission: client_cert file:/c with client_key file:/c: found a certificate rather than a key in the PEM for the private key"},
		{"junk", "file:/junk", "file:/k", "file:/ca", "unknown permission: client_cert file:/junk with client_key file:/k: failed to find any PEM data in certificate input"},
		{"junk key", "file:/c", "file:/junk", "file:/ca", "unknown permission: client_cert file:/c with client_key file:/junk: failed to find any PEM data in key input"},
		{"junk ca", "file:/c", "file:/k", "file:/junk", "unknown permission: ca file:/junk holds no certificate in PEM"},
		{"missing", "file:/none", "file:/k", "file:/ca", "unknown permission: client_cert: this machine's own configuration does not name it"},
		{"missing key", "file:/c", "file:/none", "file:/ca", "unknown permission: client_key: this machine's own configuration does not name it"},
		{"missing ca", "file:/c", "file:/k", "file:/none", "unknown permission: ca: this machine's own configuration does not name it"},
		{"expired", "file:/old", "", "file:/ca", "unknown permission: client_cert file:/old expired " + day(-24*time.Hour) + "; renew it"},
		{"not yet", "file:/young", "", "file:/ca", "unknown permission: client_cert file:/young is not valid before " + day(24*time.Hour)},
		{"key alone", "", "file:/k", "", "unknown : the check cannot run: client_key without client_cert"},
	} {
		t.Run(c.name, func(t *testing.T) {
			check := rota.Check{Host: "www.example.org", ClientCert: c.cert, ClientKey: c.key, CA: c.ca}
			for kind, want := range map[rota.Kind]string{
				rota.KindTLS: c.want,
				rota.KindHTTPS: strings.NewReplacer("handshake, TLS 1.3", "status 200",
					"tls: the target requires a client certificate", "answer: the target requires a client certificate", "tls: the target refuses", "answer: the target refuses").Replace(c.want),
			} {
				check.Kind = kind
				want = strings.Replace(want, "down answer", "down tls", 1)
				tr := expect(t, Options{Secret: secret}, at13, check, want)
				if own := strings.HasPrefix(c.want, "unknown permission"); tr.onlyThisCheck != own {
					t.Errorf("its own material is missing: %v, want %v", tr.onlyThisCheck, own)
				}
				if strings.Contains(fmt.Sprintf("%+v", tr), "s3cret") {
					t.Errorf("what is in a file is shown: %+v", tr)
				}
				expect(t, Options{Secret: secret}, at12, check, strings.NewReplacer("TLS 1.3", "TLS 1.2", "answer: ", "tls: ").Replace(want))
			}
		})
	}
}

// Authorities that a check names replace the prober's.
func TestCAReplacesTheOthers(t *testing.T) {
	ca, other := newAuthority(t), newAuthority(t)
	at := serve(t, tlsServer(&tls.Config{Certificates: []tls.Certificate{ca.issue(t, time.Now().Add(-time.Hour), time.Now().Add(time.Hour))}}, silent))
	o := Options{Roots: ca.roots, Secret: places(map[rota.SecretSource]string{"file:/ca": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: other.cert.Raw}))})}
	check := rota.Check{Kind: rota.KindTLS, ServerName: "www.example.org"}
	expect(t, o, at, check, "up ok: handshake, TLS 1.3")
	check.CA = "file:/ca"
	expect(t, o, at, check, "down certificate: certificate is signed by an unknown authority; "+cureMissingChain)
}

// New files of a client certificate are used from the next probe on. While certificate and key do not match, the result
// is unknown.
func TestClientCertificateIsReloaded(t *testing.T) {
	ca, now := newAuthority(t), time.Now()
	serials := make(chan string, 1)
	conf := &tls.Config{
		Certificates: []tls.Certificate{ca.issue(t, now.Add(-time.Hour), now.Add(time.Hour))}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: ca.roots,
	}
	at := serve(t, tlsServer(conf, func(c net.Conn) {
		serials <- c.(*tls.Conn).ConnectionState().PeerCertificates[0].SerialNumber.String()
	}))
	key1, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	key2, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	one, two := ca.issueFor(t, key1, now.Add(-2*time.Hour), now.Add(time.Hour)), ca.issueFor(t, key2, now.Add(-time.Hour), now.Add(time.Hour))
	files := map[rota.SecretSource]string{}
	p := New(Options{Roots: ca.roots})
	p.secret = func(at rota.SecretSource) ([]byte, error) { return []byte(files[at]), nil } // without the second in which a secret is cached
	plan := newCheckPlan(rota.Check{Kind: rota.KindTLS, Port: at.Port(), ServerName: "www.example.org", ClientCert: "file:/c", ClientKey: "file:/k", Timing: rota.Timing{Timeout: patient}})
	files["file:/c"], files["file:/k"] = pemOf(t, one)
	probe := func() (string, *tlsFiles) {
		return verdict(*p.observe(t.Context(), "x", at.Addr(), plan, nil, nil)), plan.tlsFiles.Load()
	}
	const up = "up ok: handshake, TLS 1.3"
	got, first := probe()
	if got != up {
		t.Fatal(got)
	}
	serial := <-serials
	if got, again := probe(); got != up || again != first {
		t.Fatalf("%s; the same files were parsed twice: %v", got, again != first)
	}
	if same := <-serials; same != serial {
		t.Error("another certificate from the same files")
	}
	cert, key := pemOf(t, two)
	files["file:/c"] = cert
	if got, _ := probe(); got != "unknown permission: client_cert file:/c with client_key file:/k: private key does not match public key" {
		t.Error(got)
	}
	files["file:/k"] = key
	if got, _ := probe(); got != up {
		t.Fatal(got)
	}
	if renewed := <-serials; renewed == serial {
		t.Error("the old certificate is used after it was renewed")
	}
}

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
			expect(t, Options{Roots: ca.roots}, at, rota.Check{Kind: kind, Host: "www.example.org", Timing: rota.Timing{Timeout: hasty}}, "down timeout: tls: not done within 100ms")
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

func TestTLS(t *testing.T) { bothWays(t, testTLS) }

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
		{"TLS 1.0", tlsServer(old10, ok), rota.Check{Host: host}, "down tls: tls: the target offers neither TLS 1.2 nor 1.3", ""},
		{"RSA key exchange", card(tls.TLS_RSA_WITH_AES_256_CBC_SHA), rota.Check{Host: host}, "down tls: tls: alert 40 (handshake failure)", ""},
		{"RSA key exchange, ca", card(tls.TLS_RSA_WITH_AES_256_CBC_SHA), rota.Check{Host: host, Verify: rota.VerifyCA}, "down tls: tls: alert 40 (handshake failure)", ""},
		{"RSA key exchange, none", card(tls.TLS_RSA_WITH_AES_256_CBC_SHA), rota.Check{Host: host, Verify: rota.VerifyNone}, "up ok: status 200", "up ok: handshake, TLS 1.2"},
		{"3DES, none", card(tls.TLS_RSA_WITH_3DES_EDE_CBC_SHA), rota.Check{Host: host, Verify: rota.VerifyNone}, "up ok: status 200", "up ok: handshake, TLS 1.2"},
		{"stall", silent, rota.Check{Host: host, Timing: rota.Timing{Timeout: hasty}}, "down timeout: tls: not done within 100ms", ""},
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

func TestTLSSendAndExpect(t *testing.T) { bothWays(t, testTLSTalk) }

func testTLSTalk(t *testing.T) {
	ca := newAuthority(t)
	cert := ca.issue(t, time.Now().Add(-time.Hour), time.Now().Add(time.Hour))
	names := make(chan string, 1)
	conf := &tls.Config{GetCertificate: func(h *tls.ClientHelloInfo) (*tls.Certificate, error) { names <- h.ServerName; return &cert, nil }}
	at := serve(t, tlsServer(conf, func(c net.Conn) { _, _ = io.WriteString(c, "* OK IMAP4 ready\r\n"); silent(c) }))
	tr := expect(t, Options{Roots: ca.roots}, at, rota.Check{Kind: rota.KindTLS, ServerName: "www.example.org", Expect: `^\* OK`}, "up ok: answer matches")
	if got := <-names; got != "www.example.org" {
		t.Errorf("SNI is %q", got)
	}
	if f := tr.TLS; f == nil || f.Version != "TLS 1.3" || len(f.Chain) != 1 || f.Chain[0].Names[0] != "www.example.org" {
		t.Errorf("facts: %+v", f)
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
