package link

import (
	"crypto/ecdsa"
	"crypto/x509"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// There is no warning if a third of the lifetime is left, however short it is.
func TestExpiresSoon(t *testing.T) {
	from := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	const day = 24 * time.Hour
	for _, c := range []struct {
		life, left time.Duration
		want       bool
	}{
		{365 * day, 31 * day, false},
		{365 * day, 29 * day, true},
		{90 * day, 30 * day, false},
		{90 * day, 29 * day, true},
		{day, 8 * time.Hour, false},
		{day, 7 * time.Hour, true},
		{12 * time.Minute, 4 * time.Minute, false},
		{12 * time.Minute, 2 * time.Minute, true},
		{day, -time.Hour, true},
	} {
		if got := ExpiresSoon(from, from.Add(c.life), from.Add(c.life-c.left)); got != c.want {
			t.Errorf("%v left of %v: %v", c.left, c.life, got)
		}
	}
	if !ExpiresSoon(time.Time{}, time.Time{}, from) {
		t.Error("who has no certificate is not warned of")
	}
}

// A process with unusable files still has its identity. It reports the error, accepts no connections, and works again
// when the files are right or the certificate was renewed.
func TestUnusableCredentials(t *testing.T) {
	w := newTestCluster(t, "ourcluster")
	w.node("b")
	for name, c := range map[string]struct {
		spoil func(p *process)
		words string
		lives bool // the certificate is readable, but not valid now
	}{
		"no certificate": {func(p *process) { _ = os.Remove(p.files.Cert) }, "no such file", false},
		"no key":         {func(p *process) { _ = os.Remove(p.files.Key) }, "no such file", false},
		"no CA":          {func(p *process) { _ = os.Remove(p.files.CA) }, "no such file", false},
		"half a CA":      {func(p *process) { _ = os.Truncate(p.files.CA, 100) }, "the file has no certificate", false},
		"an open key":    {func(p *process) { _ = os.Chmod(p.files.Key, 0o644) }, "chmod 600", false},
		"ended":          {func(p *process) { p.valid(t, w, -50*time.Minute, -10*time.Minute) }, "renew it, or correct the wrong clock", true},
		"not begun":      {func(p *process) { p.valid(t, w, 24*time.Hour, 48*time.Hour) }, "renew it, or correct the wrong clock", true},
	} {
		t.Run(name, func(t *testing.T) {
			p := w.credentials(w.identity(Node, "a"))
			o := p.creds.o
			c.spoil(p)
			if _, err := LoadCredentials(o); err == nil {
				t.Fatal("nothing says who this is, and there is no error")
			}
			o.Known = p.id
			creds := must(LoadCredentials(o))(t)
			if err := creds.CertificateError(); err == nil || !strings.Contains(err.Error(), c.words) || !creds.Identity().same(p.id) {
				t.Errorf("%v: %v", creds.Identity(), err)
			}
			if creds.Expires().IsZero() == c.lives {
				t.Errorf("ends %v", creds.Expires())
			}
			d := must(NewDialer(DialerOptions{Credentials: creds, Members: w.Members}))(t)
			defer d.close()
			if conn, err := d.Dial(t.Context(), ProtocolPeer, "b"); err == nil {
				t.Errorf("%v was let in", conn.Peer)
			}
			defer background(t, creds.Run)()
			testhelp.Until(t, "it has a new certificate", func() bool { return creds.CertificateError() == nil })
			if conn, err := d.Dial(t.Context(), ProtocolPeer, "b"); err != nil {
				t.Error(err)
			} else {
				_ = conn.Close()
			}
		})
	}
}

// valid issues a certificate with a validity relative to now.
func (p *process) valid(t *testing.T, w *testCluster, from, until time.Duration) {
	cert := w.ca.signAnything(t, p.id, func(x *x509.Certificate) { x.NotBefore, x.NotAfter = time.Now().Add(from), time.Now().Add(until) })
	g := Grant{Cert: encodeCerts(must(x509.ParseCertificate(cert.Certificate[0]))(t)), Bundle: w.ca.Bundle()}
	if err := saveGrant(p.files, cert.PrivateKey.(*ecdsa.PrivateKey), g); err != nil {
		t.Fatal(err)
	}
}
