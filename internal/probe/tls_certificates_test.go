package probe

import (
	"bufio"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
)

// subordinate makes an authority that a has signed, or a root if a is nil.
func (a *authority) subordinate(t *testing.T, name string, from, to time.Time) *authority {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(3), Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: from, NotAfter: to, KeyUsage: x509.KeyUsageCertSign,
	}
	parent, signer := tmpl, key
	if a != nil {
		parent, signer = a.cert, a.key
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, parent, &key.PublicKey, signer)
	if err != nil {
		t.Fatal(err)
	}
	out := &authority{key: key}
	if out.cert, err = x509.ParseCertificate(der); err != nil {
		t.Fatal(err)
	}
	return out
}

// withChain returns a certificate that is sent together with those of some authorities.
func withChain(c tls.Certificate, chain ...*authority) tls.Certificate {
	for _, a := range chain {
		c.Certificate = append(c.Certificate, a.cert.Raw)
	}
	return c
}

// daysFromNow returns a function for times as certificates have them: in UTC, and in whole seconds.
func daysFromNow() func(int) time.Time {
	now := time.Now().UTC().Truncate(time.Second)
	return func(days int) time.Time { return now.AddDate(0, 0, days) }
}

func TestCausesOfRefusedCertificates(t *testing.T) {
	day := daysFromNow()
	var nobody *authority
	root, private := newAuthority(t), nobody.subordinate(t, "private", day(-90), day(90))
	oldRoot, sameSubject := nobody.subordinate(t, "old root", day(-90), day(-2)), nobody.subordinate(t, "www", day(-90), day(90))
	middle, endsFirst := root.subordinate(t, "middle", day(-90), day(90)), root.subordinate(t, "short", day(-80), day(3))
	ended, early := root.subordinate(t, "ended", day(-90), day(-20)), root.subordinate(t, "early", day(2), day(90))
	leaf := func(a *authority) tls.Certificate { return a.issue(t, day(-10), day(20)) }
	pinned := leaf(nobody)
	pinnedCert, err := x509.ParseCertificate(pinned.Certificate[0])
	if err != nil {
		t.Fatal(err)
	}
	root.roots.AddCert(pinnedCert)
	root.roots.AddCert(oldRoot.cert)

	seen := func(from, to int, fault readiness.CertificateFault) readiness.Certificate {
		return readiness.Certificate{NotBefore: day(from), NotAfter: day(to), Fault: fault}
	}
	ofLeaf := func(fault readiness.CertificateFault) readiness.Certificate { return seen(-10, 20, fault) }
	otherName := rota.Check{ServerName: "db.example.org"}
	for _, c := range []struct {
		name   string
		shown  tls.Certificate
		check  rota.Check
		want   readiness.Certificate
		reason string
	}{
		{"good", withChain(leaf(middle), middle), rota.Check{}, ofLeaf(readiness.CertificateAccepted), "handshake"},
		{"needless expired certificate", withChain(leaf(middle), middle, ended), rota.Check{}, ofLeaf(readiness.CertificateAccepted), "handshake"},
		{"intermediate ends first", withChain(leaf(endsFirst), endsFirst), rota.Check{}, seen(-80, 3, readiness.CertificateAccepted), "handshake"},
		{"cert_days", leaf(root), rota.Check{CertDays: 30}, ofLeaf(readiness.CertificateEndsTooSoon), "want at least 30"},
		{"expired", root.issue(t, day(-10), day(-1)), rota.Check{}, seen(-10, -1, readiness.CertificateExpired), "certificate expired"},
		{"expired and self-signed", nobody.issue(t, day(-10), day(-1)), rota.Check{}, seen(-10, -1, readiness.CertificateExpired), "certificate expired"},
		{"not yet valid", root.issue(t, day(1), day(9)), rota.Check{}, seen(1, 9, readiness.CertificateNotYetValid), "certificate not valid before"},
		{"expired intermediate", withChain(leaf(ended), ended), rota.Check{}, seen(-90, -20, readiness.CertificateExpired), "certificate of its CA expired"},
		{"early intermediate", withChain(leaf(early), early), rota.Check{}, seen(2, 90, readiness.CertificateNotYetValid), "of its CA not valid before"},
		{"expired root", leaf(oldRoot), rota.Check{}, seen(-90, -2, readiness.CertificateExpired), "certificate of its CA expired"},
		{"wrong name", leaf(root), otherName, ofLeaf(readiness.CertificateWrongName), "not db.example.org"},
		{"wrong name of a trusted self-signed one", pinned, otherName, ofLeaf(readiness.CertificateWrongName), "not db.example.org"},
		{"missing intermediate", leaf(middle), rota.Check{}, ofLeaf(readiness.CertificateUnknownIssuer), "must send its intermediate"},
		{"missing, beside an expired one", withChain(leaf(middle), ended), rota.Check{}, ofLeaf(readiness.CertificateUnknownIssuer), "must send its intermediate"},
		{"root without the intermediate", withChain(leaf(middle), root), rota.Check{}, ofLeaf(readiness.CertificateUnknownIssuer), "must send its intermediate"},
		{"private root in the chain", withChain(leaf(private), private), rota.Check{}, ofLeaf(readiness.CertificateUnknownIssuer), "if the authority is your own"},
		{"authority with the leaf's subject", leaf(sameSubject), rota.Check{}, ofLeaf(readiness.CertificateUnknownIssuer), "unknown authority"},
		{"self-signed", leaf(nobody), rota.Check{}, ofLeaf(readiness.CertificateSelfSigned), "`verify: none`"},
		{"self-signed with a wrong name", leaf(nobody), otherName, ofLeaf(readiness.CertificateSelfSigned), "self-signed, and is for www.example.org"},
		{"not verified", leaf(nobody), rota.Check{Verify: rota.VerifyNone}, readiness.Certificate{}, "handshake"},
		{"not verified, cert_days", leaf(nobody), rota.Check{Verify: rota.VerifyNone, CertDays: 30}, readiness.Certificate{}, "want at least 30"},
	} {
		t.Run(c.name, func(t *testing.T) {
			at := serve(t, tlsServer(&tls.Config{Certificates: []tls.Certificate{c.shown}}, silent))
			c.check.Kind, c.check.Port, c.check.Timeout = rota.KindTLS, at.Port(), patient
			p := New(Options{Roots: root.roots})
			for range 2 { // the second probe finds the chain in the cache
				trace := p.Once(t.Context(), rota.NewTarget(at.Addr(), c.check))
				got := trace.Evidence()
				if got.Certificate != c.want || !strings.Contains(got.Last.Reason, c.reason) {
					t.Fatalf("got %+v and %q, want %+v and %q", got.Certificate, got.Last.Reason, c.want, c.reason)
				}
				if c.want.Fault != readiness.CertificateSelfSigned && strings.Contains(got.Last.Reason, "verify") {
					t.Fatalf("the reason advises not to verify: %s", got.Last.Reason)
				}
			}
		})
	}
}

func TestEveryKindShowsItsCertificate(t *testing.T) {
	day, ca := daysFromNow(), newAuthority(t)
	conf := &tls.Config{Certificates: []tls.Certificate{ca.issue(t, day(-1), day(5))}}
	site := web(t, conf.Clone(), true, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "node_load1 0.5\n")
	})
	calls := grpcServer(t, healthOf(map[string]grpc_health_v1.HealthCheckResponse_ServingStatus{}), grpc.Creds(credentials.NewTLS(conf)))
	database := serve(t, func(c net.Conn) {
		_, _ = bufio.NewReader(c).Discard(8) // the SSLRequest of PostgreSQL
		_, _ = io.WriteString(c, "S")
		tlsServer(conf, silent)(c)
	})
	exporter := exporterCheck(rules("load1", "< 5"))
	exporter.TLS = true
	want := readiness.Certificate{NotBefore: day(-1), NotAfter: day(5)}
	bothWays(t, func(t *testing.T) {
		o := Options{Roots: ca.roots}
		for name, trace := range map[string]Trace{
			"https":         ask(t, o, site, rota.Check{Kind: rota.KindHTTPS}),
			"http2":         ask(t, o, site, rota.Check{Kind: rota.KindHTTPS, HTTP2: true}),
			"node_exporter": ask(t, o, site, exporter),
			"grpc":          ask(t, o, calls, rota.Check{Kind: rota.KindGRPC, TLS: true}),
			"starttls":      ask(t, o, database, rota.Check{Kind: rota.KindTLS, StartTLS: "postgres"}),
		} {
			if got := trace.Evidence(); got.Certificate != want || got.Last.Status != rota.Up {
				t.Errorf("%s: %+v, want %+v", name, got, want)
			}
		}
	})
}

// A kept connection hides a renewal. So it is replaced soon if rota may be warning of its certificate.
func TestConnectionIsNotKeptLongNearExpiry(t *testing.T) {
	now := time.Now()
	plan := newCheckPlan(rota.Check{Kind: rota.KindHTTPS, Port: 443, Reuse: true})
	const lifetime = 100 * time.Hour
	for left, want := range map[time.Duration]time.Duration{
		50 * time.Hour:             maxKeepalive,
		10*time.Hour + time.Minute: maxKeepaliveNearExpiry,
		time.Hour:                  maxKeepaliveNearExpiry,
		time.Second:                time.Second,
	} {
		ends := now.Add(left)
		trace := &Trace{
			Started: now, TLS: &rota.ProbeTLS{Chain: []rota.ProbeCertificate{{NotAfter: ends}}},
			certificate: readiness.Certificate{NotBefore: ends.Add(-lifetime), NotAfter: ends},
		}
		if got := plan.keepUntil(trace).Sub(now); got != want {
			t.Errorf("with %v left, the connection is kept for %v, want %v", left, got, want)
		}
	}
}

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

// asker returns a function that probes with p, so that p's cache is used, each time with a new checkPlan.
func asker(t *testing.T, p *Prober, at netip.AddrPort) func(rota.Check) string {
	t.Helper()
	return func(c rota.Check) string {
		t.Helper()
		c.Port, c.Timeout = at.Port(), patient
		return verdict(*p.observe(t.Context(), "x", at.Addr(), newCheckPlan(c), nil, nil))
	}
}

// A verified chain must not make another certificate, other authorities or another name pass.
func TestChangedCertificateIsCheckedAtOnce(t *testing.T) {
	ca, foreign, now := newAuthority(t), newAuthority(t), time.Now()
	good := ca.issue(t, now.Add(-time.Hour), now.Add(10*24*time.Hour))
	var shown atomic.Pointer[tls.Certificate]
	at := serve(t, tlsServer(&tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return shown.Load(), nil }}, func(c net.Conn) {
		_, _ = io.Copy(io.Discard, c)
	}))
	text := func(a *authority) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.cert.Raw}))
	}
	files := map[rota.SecretSource]string{"file:/ca": text(ca)}
	p := New(Options{Roots: ca.roots})
	p.secret = func(at rota.SecretSource) ([]byte, error) { return []byte(files[at]), nil } // without the second in which a secret is cached
	probe := asker(t, p, at)
	check := rota.Check{Kind: rota.KindTLS, ServerName: "www.example.org", Timing: rota.Timing{Timeout: patient}}
	ofFile := newCheckPlan(rota.Check{Kind: rota.KindTLS, Port: at.Port(), ServerName: "www.example.org", CA: "file:/ca", Timing: rota.Timing{Timeout: patient}})
	day := func(d time.Duration) string { return now.Add(d).UTC().Format(time.DateOnly) }
	const up = "up ok: handshake, TLS 1.3"
	const unknown = "down certificate: certificate is signed by an unknown authority; " + cureMissingChain
	for _, c := range []struct {
		name   string
		shown  tls.Certificate
		change func(*rota.Check)
		want   string
	}{
		{"expired", ca.issue(t, now.Add(-48*time.Hour), now.Add(-24*time.Hour)), nil, "down certificate: certificate expired " + day(-24*time.Hour)},
		{"not yet valid", ca.issue(t, now.Add(24*time.Hour), now.Add(48*time.Hour)), nil, "down certificate: certificate not valid before " + day(24*time.Hour)},
		{"of another authority", foreign.issue(t, now.Add(-time.Hour), now.Add(time.Hour)), nil, unknown},
		{"self-signed", (*authority)(nil).issue(t, now.Add(-time.Hour), now.Add(time.Hour)), nil, "down certificate: certificate is self-signed; " + cureSelfSigned},
		{"renewed", ca.issue(t, now.Add(-time.Minute), now.Add(time.Hour)), nil, up},
		{"another name", good, func(c *rota.Check) { c.ServerName = "db.example.org" }, "down certificate: certificate is for www.example.org, 127.0.0.1, not db.example.org"},
		{"another name, ca", good, func(c *rota.Check) { c.ServerName, c.Verify = "db.example.org", rota.VerifyCA }, up},
		{"the address", good, func(c *rota.Check) { c.ServerName = "" }, up},
		{"another address, after that", good, func(c *rota.Check) { c.ServerName = "192.0.2.1" }, "down certificate: certificate is for www.example.org, 127.0.0.1, not 192.0.2.1"},
		{"days", good, func(c *rota.Check) { c.CertDays = 11 }, "down certificate: certificate expires " + day(10*24*time.Hour) + ", in 9 days, want at least 11"},
	} {
		t.Run(c.name, func(t *testing.T) {
			shown.Store(&good)
			for range 2 {
				if got := probe(check); got != up {
					t.Fatal(got)
				}
			}
			shown.Store(&c.shown)
			check := check
			if c.change != nil {
				c.change(&check)
			}
			for range 2 {
				if got := probe(check); got != c.want {
					t.Errorf("%s, want %s", got, c.want)
				}
			}
		})
	}
	t.Run("authority withdrawn", func(t *testing.T) {
		shown.Store(&good)
		for _, c := range []struct{ file, want string }{{text(ca), up}, {text(ca), up}, {text(foreign), unknown}, {text(ca) + text(foreign), up}} {
			files["file:/ca"] = c.file
			if got := verdict(*p.observe(t.Context(), "x", at.Addr(), ofFile, nil, nil)); got != c.want {
				t.Errorf("%s, want %s", got, c.want)
			}
		}
	})
}

// A verified chain is verified again when a certificate on its path ends or was not valid yet, by either clock, and
// after a minute.
func TestVerifiedPeriod(t *testing.T) {
	ca, now := newAuthority(t), time.Now()
	issue := func(from, to time.Duration) *x509.Certificate {
		c, err := x509.ParseCertificate(ca.issue(t, now.Add(from), now.Add(to)).Certificate[0])
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	leaf := issue(-30*time.Second, 30*time.Second)
	wide := issue(-time.Hour, time.Hour)
	for _, c := range []struct {
		name  string
		ways  [][]*x509.Certificate
		at    time.Duration
		clock time.Duration // by how much the wall clock was set
		want  bool
	}{
		{"now", [][]*x509.Certificate{{leaf, ca.cert}}, 0, 0, true},
		{"soon", [][]*x509.Certificate{{leaf, ca.cert}}, 29 * time.Second, 0, true},
		{"the leaf's end", [][]*x509.Certificate{{leaf, ca.cert}}, 32 * time.Second, 0, false},
		{"another's end", [][]*x509.Certificate{{wide, leaf, ca.cert}}, 32 * time.Second, 0, false},
		{"another way is longer", [][]*x509.Certificate{{wide, leaf}, {wide, ca.cert}}, 32 * time.Second, 0, true},
		{"the longer way is first", [][]*x509.Certificate{{wide, ca.cert}, {wide, leaf}}, 32 * time.Second, 0, true},
		{"a minute", [][]*x509.Certificate{{wide, ca.cert}}, verifyInterval, 0, false},
		{"the clock is set forward", [][]*x509.Certificate{{wide, ca.cert}}, time.Second, 2 * time.Hour, false},
		{"the clock is set back", [][]*x509.Certificate{{wide, ca.cert}}, time.Second, -2 * time.Hour, false},
		{"back, of another", [][]*x509.Certificate{{wide, leaf, ca.cert}}, time.Second, -40 * time.Second, false},
	} {
		var x cachedChain
		if x.isVerified(now) {
			t.Fatal("good before it was judged")
		}
		x.markVerified(c.ways, now)
		if g := x.verified.Load(); c.clock != 0 { // the monotonic clock stays
			g.from, g.to = g.from.Add(-c.clock), g.to.Add(-c.clock)
		}
		if got := x.isVerified(now.Add(c.at)); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}

// Only verifying a chain makes it pass for the next probe.
func TestVerifiedChainIsCached(t *testing.T) {
	ca, foreign, now := newAuthority(t), newAuthority(t), time.Now()
	leaf, err := x509.ParseCertificate(ca.issue(t, now.Add(-time.Hour), now.Add(30*time.Second)).Certificate[0])
	if err != nil {
		t.Fatal(err)
	}
	sent := []*x509.Certificate{leaf}
	var x cachedChain
	for _, name := range []string{"db.example.org", "www.example.org"} {
		if verify(sent, &x, name, foreign.roots, now) == nil || x.isVerified(now) {
			t.Fatal("good without a way to a root")
		}
	}
	if err := verify(sent, &x, "db.example.org", ca.roots, now); err == nil || x.isVerified(now) {
		t.Fatal("good although the name is another:", err)
	}
	if err := verify(sent, &x, "www.example.org", ca.roots, now); err != nil || !x.isVerified(now) {
		t.Fatal(err)
	}
	if err := verify(sent, &x, "www.example.org", ca.roots, now.Add(31*time.Second)); err == nil {
		t.Fatal("expired, and good")
	}
}

// The cache is limited, and different chains have different entries.
func TestChainCacheIsBounded(t *testing.T) {
	var x chainCache
	state := func(raw ...string) *tls.ConnectionState {
		s := &tls.ConnectionState{Version: tls.VersionTLS13}
		for _, r := range raw {
			s.PeerCertificates = append(s.PeerCertificates, &x509.Certificate{Raw: []byte(r)})
		}
		return s
	}
	roots := x509.NewCertPool()
	first := x.lookup(state("a", "b"), roots, "n", false)
	if x.lookup(state("a", "b"), roots, "n", false) != first {
		t.Error("the same is not known again")
	}
	v12 := state("a", "b")
	v12.Version = tls.VersionTLS12
	for i, other := range []*cachedChain{
		x.lookup(state("a"), roots, "n", false), x.lookup(state("b", "a"), roots, "n", false), x.lookup(state("a", "c"), roots, "n", false),
		x.lookup(state("a", "b"), nil, "n", false), x.lookup(state("a", "b"), x509.NewCertPool(), "n", false),
		x.lookup(state("a", "b"), roots, "m", false), x.lookup(state("a", "b"), roots, "n", true), x.lookup(v12, roots, "n", false),
	} {
		if other == first {
			t.Error("taken for the same:", i)
		}
	}
	for i := range 2 * maxChains {
		x.lookup(state(fmt.Sprint(i)), roots, "", false)
		if n := len(x.entries); n > maxChains {
			t.Fatalf("%d chains are remembered, want at most %d", n, maxChains)
		}
	}
}
