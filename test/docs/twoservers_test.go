package docs_test

import (
	"path/filepath"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// The guide for two servers leads from the installed package to a failover after the loss of the main server.
// The machine ams plays the internet: it routes between the servers, and runs their resolver and the mock of Cloudflare.
func TestTwoServers(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	dir := t.TempDir()
	runInRoot(t, "cp", "-t", dir, "test/docs/walkthrough.sh", "test/docs/webserver.sh")
	buildCloudflareMock(t, filepath.Join(dir, "cloudflare"))
	servers := []string{"web1", "web2"}
	m := bootMachinesWith(t, dir, "", servers...)

	internet := m["ams"]
	internet.must(t, "the zone before rota", "systemctl stop rota && zone <<<'www A 198.51.100.10'")
	internet.must(t, "Cloudflare", ". /mnt/walkthrough.sh && cloudflare 198.51.100.10")
	certificate := internet.output(t, "cat api.crt")
	terminal := internet.output(t, "declare -f rota in_terminal")
	for _, name := range servers {
		m[name].must(t, "the web server", "bash /mnt/webserver.sh "+networkOf[name])
		m[name].must(t, "trust in the mock", "echo '"+certificate+"' >>/etc/ssl/certs/ca-certificates.crt")
		m[name].must(t, "a terminal for rota", terminal)
	}
	m.follow(t, "docs/start/two-servers.md")
}

// output returns what a command prints. The command must succeed.
func (s *session) output(t *testing.T, command string) string {
	t.Helper()
	out, status := s.run(t, command)
	if status != "0" {
		t.Fatalf("%s: exit status %s\n%s", command, status, out)
	}
	return out
}
