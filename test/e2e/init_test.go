//go:build linux

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Somebody has a name with two addresses in a BIND that accepts signed updates. `rota init` writes a configuration with which `rota run` removes the address
// of a dead web server. It changes nothing in the DNS.
func TestInit(t *testing.T) {
	testhelp.Parallel(t)
	two := []string{"127.0.0.2", "127.0.0.3"}
	port := peers.FreePort(t, two...)
	servers := []*peers.Nginx{
		peers.StartNginx(t, two[0], port, `location / { return 200 "on duty"; }`),
		peers.StartNginx(t, two[1], port, `location / { return 200 "on duty"; }`),
	}
	b := startBind(t, "www 300 IN A 127.0.0.2\nwww 300 IN A 127.0.0.3\n")
	dir := t.TempDir()
	path := filepath.Join(dir, "rota.yaml")
	key := filepath.Join(dir, "rota.key")
	k := peers.DefaultKey()
	if err := os.WriteFile(key, fmt.Appendf(nil, "key %q { algorithm %s; secret %q; };\n", k.Name, k.Algorithm, k.Secret), 0o600); err != nil {
		t.Fatal(err)
	}
	rota := func(args ...string) (string, error) {
		c := exec.Command(binary, args...)
		c.Dir = dir
		out, err := c.CombinedOutput()
		return string(out), err
	}
	find := []string{"init", service, "--resolver", b.Addr(), "--server", b.Addr(), "--check", fmt.Sprintf("http://{}:%d/", port)}

	if out, err := rota(find...); err == nil || !strings.Contains(out, "--key FILE") || !strings.Contains(out, "--delegate") {
		t.Errorf("without a key: %v\n%s", err, out)
	}
	if _, err := os.Stat(path); err == nil {
		t.Error("a file was written without a key")
	}
	before := b.Dump(zoneName + ".")
	out, err := rota(append(find, "--key", "rota.key")...)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	t.Log(out)
	if after := b.Dump(zoneName + "."); strings.Join(after, "\n") != strings.Join(before, "\n") {
		t.Errorf("the zone changed:\n%s\nwas\n%s", strings.Join(after, "\n"), strings.Join(before, "\n"))
	}
	if out, err := rota(append(find, "--key", "rota.key")...); err == nil || !strings.Contains(out, "--force") {
		t.Errorf("an existing file: %v\n%s", err, out)
	}
	if out, err := rota("validate", "--strict"); err != nil && !strings.Contains(out, "loopback") {
		t.Errorf("validate: %v\n%s", err, out)
	}

	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%s", text)
	n := &node{t: t, config: path, data: filepath.Join(dir, "data")}
	n.write(string(text) + "api: {listen: \"\"}\nnode: {name: first, data_dir: DATA}\n")
	n.ends()
	n.start()
	eventually(t, "both are published", answers(b.Addr(), service, dns.TypeA, two...))
	eventually(t, "the zone is in step", func() bool { return strings.Contains(strings.ToLower(n.rota("get", "publishers")), "in-step") })
	servers[1].Kill()
	eventually(t, "the dead one has left", answers(b.Addr(), service, dns.TypeA, two[0]))
}
