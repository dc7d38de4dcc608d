//go:build linux

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// The commands of the guide, with a wrong DS record and a parent that cannot be asked.
func TestDNSSECCommands(t *testing.T) {
	testhelp.Parallel(t)
	wrong := signedChild + " 1 DS 1 13 2 " + strings.Repeat("0", 64)
	parent := peers.Start(t, peers.Knot, peers.Config{Zones: []peers.Zone{{Name: signedParent, Text: "lb NS ns1\n" + wrong}}})
	n := newNode(t, fmt.Sprintf(`
node: {data_dir: DATA}
api: {listen: ""}
dns:
  listen: DNS
  zones:
    lb.example.test: {ns: [ns1.example.test], ttl: 1s, soa: {minimum: 1s}, dnssec: true, parent_servers: [%s]}
    cached.test: {ns: [ns1.example.test], dnssec: true, delegated: false}
`, parent.Addr()))
	n.start()
	awaitOutput(t, n, "dnssec status", "rota makes no key", "remove the DS record")
	n.rota("dnssec", "start", signedChild)
	awaitOutput(t, n, "status", "has a DS record for key 1, and none for a key that signs", "rota dnssec ds")
	doctor := fmt.Sprintf("doctor -c %s --resolver %s", n.config, parent.Addr())
	for _, c := range []struct {
		command string
		code    int
		want    string
	}{
		{"dnssec status", 3, "a DS without a key"},
		{doctor, 3, "DS record for key 1"},
		{"dnssec ds cached.test", 4, "give the parent no DS record now"},
		{"dnssec ds www.cached.test", 1, "the zone cached.test"},
		{"dnssec roll other.test", 1, "rota does not sign other.test"},
		{"dnssec confirm lb.example.test --ttl 1h", 1, "does not wait for its parent"},
		{"dnssec confirm lb.example.test --ttl soon", 1, "want a duration"},
	} {
		if out, err := n.try(strings.Fields(c.command)...); fmt.Sprint(err) != fmt.Sprint("exit status ", c.code) || !strings.Contains(out, c.want) {
			t.Errorf("rota %s: %v, want %d and %q in\n%s", c.command, err, c.code, c.want, out)
		}
	}

	ds := n.rota("dnssec", "ds", signedChild)
	parent.Update(signedParent, []string{wrong}, []string{strings.Replace(ds, " IN ", " 1 IN ", 1)})
	n.rota("dnssec", "status")
	if out, _ := n.try(strings.Fields(doctor)...); strings.Contains(out, "DS record") {
		t.Errorf("rota doctor, with the right DS:\n%s", out)
	}
	eventually(t, "the metrics say secure", func() bool {
		return strings.Contains(metricsOf(n), `rota_dnssec_secure{zone="lb.example.test"} 1`)
	})

	paths := slices.Sorted(strings.FieldsSeq(n.rota("dnssec", "export", signedChild, t.TempDir())))
	if out, err := exec.Command(peers.Program(t, "dnssec-dsfromkey", "bind9-utils"), paths[0]).CombinedOutput(); string(out) != ds {
		t.Errorf("BIND makes %q of the exported key (%v), and rota %q", out, err, ds)
	}
	if info, err := os.Stat(paths[1]); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the private key: %v, %v", info, err)
	}

	parent.Kill()
	n.rota("dnssec", "roll", signedChild)
	awaitOutput(t, n, "dnssec status", "no answer from "+parent.Addr(), "rota dnssec confirm")
	n.rota("dnssec", "confirm", signedChild, "--ttl", "1s")
	awaitCommand(t, n, "dnssec status", func(out string) bool { return strings.Contains(out, "active") && !strings.Contains(out, "retiring") })
	awaitOutput(t, n, "dnssec export --retired "+signedChild+" "+t.TempDir(), filepath.Base(paths[1]))
}
