package probe

import (
	"cmp"
	"crypto/tls"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
)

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

func TestPostfixPostgreSQLAndRedis(t *testing.T) {
	t.Parallel()
	ca, ends := newAuthority(t), time.Now().Add(36*time.Hour)
	cert, key := pemOf(t, ca.issue(t, time.Now().Add(-time.Hour), ends))
	mail, proxied := peers.StartPostfix(t, key+cert)
	db, redis := peers.StartPostgreSQL(t, key+cert), peers.StartRedis(t)
	const handshake, matches = "up ok: handshake, TLS 1.3", "up ok: answer matches"
	for _, c := range []struct {
		at    netip.AddrPort
		check rota.Check
		want  string
	}{
		{mail, rota.Check{StartTLS: "smtp"}, handshake},
		{mail, rota.Check{StartTLS: "smtp", Send: "NOOP\r\n", Expect: "^250 "}, matches},
		{mail, rota.Check{StartTLS: "smtp", ServerName: "a.example"}, "down certificate: certificate is for www.example.org, 127.0.0.1, not a.example"},
		{mail, rota.Check{StartTLS: "nntp"}, `unknown : the check cannot run: starttls "nntp" is not known to this version`},
		{proxied, rota.Check{StartTLS: "smtp", ProxyProtocol: rota.ProxyV1}, handshake},
		{proxied, rota.Check{StartTLS: "smtp", ProxyProtocol: rota.ProxyV2}, handshake},
		{db, rota.Check{StartTLS: "postgres"}, handshake},
		{db, rota.Check{StartTLS: "postgres", CertDays: 7}, "down certificate: certificate expires " + ends.UTC().Format(time.DateOnly) + ", in 1 days, want at least 7"},
		{db, rota.Check{Kind: rota.KindTCP, SendHex: "0000000804d2162f", Expect: "^S"}, matches},
		{redis, rota.Check{Kind: rota.KindTCP, SendHex: hex.EncodeToString([]byte("ECHO \xd2\xff\r\n")), ExpectHex: "0aD2ff0d"}, matches},
		{redis, rota.Check{Kind: rota.KindTCP, Source: []string{"127.0.0.9"}, Send: "CLIENT INFO\r\n", Expect: " addr=127.0.0.9:"}, matches},
	} {
		c.check.Kind, c.check.Port, c.check.Timeout = cmp.Or(c.check.Kind, rota.KindTLS), c.at.Port(), patient
		if got := verdict(byEngine(t, New(Options{Roots: ca.roots}), rota.NewTarget(c.at.Addr(), c.check))); got != c.want {
			t.Errorf("%s: %s, want %s", c.check.Key(), got, c.want)
		}
	}
}

var plainDialogs = []struct{ protocol, answers, sent, err string }{
	{"smtp", "220-a\r\n220 b\r\n250-a\r\n250 STARTTLS\r\n220\r\n", "EHLO [IPv6:::1]\r\nSTARTTLS\r\n", ""},
	{"smtp", "220 a\r\n250 a\r\n454 no\r\n", "", `answered "454 no", want "220"`},
	{"smtp", "220 a\r\n250 a\r\n220 go\r\n250 a\r\n", "", "unexpected data before the handshake"},
	{"smtp", strings.Repeat("220-\n", 4000), "", "more than 16384 bytes before the handshake"},
	{"imap", "* OK a\r\n* CAPABILITY b\r\na ok\r\n", "a STARTTLS\r\n", ""},
	{"imap", "* BYE\r\n", "", `answered "* BYE", want "* OK"`},
	{"postgres", "N", "", "the target does not offer TLS"},
	{"postgres", "", "", "EOF"},
	{"ldap", "\x30\x0c\x02\x01\x01\x78\x07\x0a\x01\x00\x04\x00\x04\x00", "1.3.6.1.4.1.1466.20037", ""},
	{"ldap", "\x30\x84\x00\x00\x00\x10\x02\x01\x01\x78\x84\x00\x00\x00\x07\x0a\x01\x00\x04\x00\x04\x00", "", ""},
	{"ldap", "\x30\x0c\x02\x01\x01\x78\x07\x0a\x01\x02\x04\x00\x04\x00", "", "answered with LDAP result code 2"},
	{"ldap", "\x30\x03\x02\x01\x01", "", "the answer is not LDAP"},
}

func TestStartTLSDialogs(t *testing.T) {
	for _, c := range plainDialogs {
		var sent strings.Builder
		err := askForTLS(c.protocol, strings.NewReader(c.answers), &sent, netip.IPv6Loopback())
		if fmt.Sprint(err) != cmp.Or(c.err, "<nil>") || !strings.HasSuffix(sent.String(), c.sent) {
			t.Errorf("%s, %.60q: sent %q, %v; want %q, %s", c.protocol, c.answers, &sent, err, c.sent, c.err)
		}
	}
}

// The handshake never begins before the last byte of the dialog.
func FuzzStartTLS(f *testing.F) {
	for _, c := range plainDialogs {
		f.Add(c.answers)
	}
	f.Fuzz(func(t *testing.T, answers string) {
		for protocol := range startTLSProtocols {
			accepts := func(s string) bool {
				return askForTLS(protocol, strings.NewReader(s), io.Discard, netip.IPv6Loopback()) == nil
			}
			if accepts(answers) && len(answers) < 4096 && accepts(answers[:len(answers)-1]) {
				t.Errorf("%s accepts %q without its end", protocol, answers)
			}
		}
	})
}
