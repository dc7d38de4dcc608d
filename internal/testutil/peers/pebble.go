package peers

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"net/http/httptest"
	"net/netip"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/timeouts"
)

// Pebble is a running certificate authority for ACME.
type Pebble struct {
	Directory string         // URL
	CAFile    string         // verifies that URL
	Roots     *x509.CertPool // verify the certificates that it issues
}

// StartPebble starts an authority that asks only this name server. It ends with the test.
func StartPebble(t testing.TB, nameServer netip.AddrPort) *Pebble {
	t.Helper()
	dir, port, management := t.TempDir(), FreePort(t), FreePort(t)
	p := &Pebble{Directory: fmt.Sprintf("https://127.0.0.1:%d/dir", port), CAFile: filepath.Join(dir, "cert.pem"), Roots: x509.NewCertPool()}
	local := httptest.NewTLSServer(nil) // for its certificate, and a client that trusts it
	defer local.Close()
	key, err := x509.MarshalPKCS8PrivateKey(local.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, p.CAFile, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: local.Certificate().Raw})))
	writeFile(t, filepath.Join(dir, "key.pem"), string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
	writeFile(t, filepath.Join(dir, "pebble.json"), fmt.Sprintf(
		`{"pebble": {"listenAddress": "127.0.0.1:%d", "managementListenAddress": "127.0.0.1:%d", "certificate": "cert.pem", "privateKey": "key.pem"}}`, port, management))
	// By default it sleeps and refuses requests at random.
	run := start(t, Place{}, "env", "coreutils", dir, "PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=0",
		Program(t, "pebble", "pebble"), "-config", "pebble.json", "-dnsserver", nameServer.String())
	for _, url := range []string{p.Directory, fmt.Sprintf("https://127.0.0.1:%d/roots/0", management)} {
		run.await(func() error {
			resp, err := local.Client().Get(url)
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			text, err := io.ReadAll(resp.Body)
			p.Roots.AppendCertsFromPEM(text)
			return err
		})
	}
	return p
}

// Lego gets a certificate for name and *.name with lego, which sends its updates and all its queries to server.
func (p *Pebble) Lego(t testing.TB, server netip.AddrPort, key Key, name string) *x509.Certificate {
	t.Helper()
	cmd := exec.Command(Program(t, "lego", "lego"), "--server", p.Directory, "--path", ".", "--accept-tos", "--email", "ops@example.test",
		"--dns", "rfc2136", "--dns.resolvers", server.String(), "--dns.disable-cp", "-d", name, "-d", "*."+name, "run")
	cmd.Dir, cmd.Env = t.TempDir(), []string{
		"LEGO_CA_CERTIFICATES=" + p.CAFile, "RFC2136_NAMESERVER=" + server.String(), "RFC2136_SEQUENCE_INTERVAL=0", "RFC2136_POLLING_INTERVAL=0",
		"RFC2136_TSIG_KEY=" + key.Name, "RFC2136_TSIG_SECRET=" + key.Secret, "RFC2136_TSIG_ALGORITHM=hmac-sha256.",
		fmt.Sprint("RFC2136_DNS_TIMEOUT=", timeouts.Patient.Seconds()),
	}
	c, err := certificateFrom(cmd, "certificates/"+name+".crt", "certificates/"+name+".key")
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// Certbot is Lego with certbot.
func (p *Pebble) Certbot(t testing.TB, server netip.AddrPort, key Key, name string) *x509.Certificate {
	t.Helper()
	cmd := exec.Command(Program(t, "certbot", "python3-certbot-dns-rfc2136"), "certonly", "--server", p.Directory, "--config-dir", "etc", "--work-dir", "work", "--logs-dir", "log",
		"--non-interactive", "--agree-tos", "--register-unsafely-without-email", "--no-eff-email",
		"--dns-rfc2136", "--dns-rfc2136-credentials", "key.ini", "--dns-rfc2136-propagation-seconds", "0", "-d", name, "-d", "*."+name)
	cmd.Dir, cmd.Env = t.TempDir(), []string{"REQUESTS_CA_BUNDLE=" + p.CAFile, "PATH=/usr/bin"}
	writeFile(t, filepath.Join(cmd.Dir, "key.ini"), fmt.Sprintf(
		"dns_rfc2136_server = %s\ndns_rfc2136_port = %d\ndns_rfc2136_name = %s\ndns_rfc2136_secret = %s\ndns_rfc2136_algorithm = HMAC-SHA256\n", server.Addr(), server.Port(), key.Name, key.Secret))
	c, err := certificateFrom(cmd, "etc/live/"+name+"/cert.pem", "etc/live/"+name+"/privkey.pem")
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func certificateFrom(cmd *exec.Cmd, certFile, keyFile string) (*x509.Certificate, error) {
	if out, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%s: %w\n%s", cmd.Path, err, out)
	}
	pair, err := tls.LoadX509KeyPair(filepath.Join(cmd.Dir, certFile), filepath.Join(cmd.Dir, keyFile))
	return pair.Leaf, err
}
