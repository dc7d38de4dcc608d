//go:build linux

package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// A node can write the files of the configuration that it started with, also after their directory was replaced. If a reload adds one in another
// part of the system, the node asks for a restart.
func TestSandbox(t *testing.T) {
	testhelp.Parallel(t)
	cache, err := os.UserCacheDir() // every process may write in the directories for temporary files
	if err == nil {
		err = os.MkdirAll(cache, 0o700)
	}
	if err != nil {
		t.Skip(err)
	}
	for _, temporary := range []string{"/tmp/", "/var/tmp/", "/dev/shm/"} {
		if strings.HasPrefix(cache, temporary) {
			t.Skip("the user's cache is in ", temporary)
		}
	}
	dir, err := os.MkdirTemp(cache, "rota-e2e-")
	if err != nil {
		t.Skip(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	zone := func(dir, name string) string {
		path := filepath.Join(dir, name, "zone")
		text := fmt.Sprintf("$ORIGIN %s.\n$TTL 300\n@ IN SOA ns1 hostmaster 1 3600 600 86400 30\n@ IN NS ns1\nns1 IN A 127.0.0.1\n", name)
		if err := os.Mkdir(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	has := func(path, address string) func() bool {
		return func() bool {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			return strings.Contains(string(text), address)
		}
	}
	first, second := zone(t.TempDir(), "example.org"), zone(dir, "example.net")
	config := func(more, services string) string {
		return fmt.Sprintf(`
node: {name: e2e, site: here, data_dir: DATA}
log: {level: debug}
api: {listen: ""}
publish: {first: {type: zonefile, path: %q, proof: off}%s}
services: {www.example.org: {endpoints: [192.0.2.1], publish: first}%s}
`, first, more, services)
	}
	n := newNode(t, config("", ""))
	n.start()
	if text := n.log.String(); strings.Contains(text, "rota can write everywhere") {
		t.Skipf("the kernel has no usable Landlock:\n%s", text)
	}
	eventually(t, "the first zone file is written", has(first, "192.0.2.1"))

	n.write(config(fmt.Sprintf(", second: {type: zonefile, path: %q, proof: off}", second), ", www.example.net: {endpoints: [192.0.2.2], publish: second}"))
	if out, err := n.try("reload"); err == nil || !strings.Contains(out, second+": since its start rota can write only in ") || !strings.Contains(out, "restart rota") {
		t.Errorf("reload with a zone file elsewhere: %v\n%s", err, out)
	}
	eventually(t, "the node reports that it may not write", func() bool { return strings.Contains(n.log.String(), "permission denied") })
	if has(second, "192.0.2.2")() {
		t.Error("the node has written a file elsewhere")
	}
	n.stop()
	n.start()
	eventually(t, "the second zone file is written after a restart", has(second, "192.0.2.2"))

	folder := filepath.Dir(second)
	if err := errors.Join(os.Rename(folder, folder+".old"), os.CopyFS(folder, os.DirFS(folder+".old"))); err != nil {
		t.Fatal(err)
	}
	n.write(config(fmt.Sprintf(", second: {type: zonefile, path: %q, proof: off}", second), ", www.example.net: {endpoints: [192.0.2.2, 192.0.2.3], publish: second}"))
	if out, err := n.try("reload"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	eventually(t, "the zone file in the new directory is written", has(second, "192.0.2.3"))
}

// Without the sandbox a reload may add any file.
func TestSandboxOff(t *testing.T) {
	testhelp.Parallel(t)
	n := newNode(t, "node: {name: e2e, data_dir: DATA, sandbox: off}\nlog: {level: debug}\napi: {listen: \"\"}\n")
	n.start()
	if text := n.log.String(); strings.Contains(text, "node.sandbox") {
		t.Errorf("the node has a sandbox:\n%s", text)
	}
}
