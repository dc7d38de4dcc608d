//go:build linux

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// NectGmbH's three instances on one machine run with their converted flags, and with the same command lines of raftadmin.
func TestMigratedRecipe(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	dir, host := t.TempDir(), loopback(t)
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	output := func(args ...string) string {
		t.Helper()
		var errs strings.Builder
		c := exec.Command(binary, args...)
		c.Stderr = &errs
		out, err := c.Output()
		if err != nil {
			t.Fatalf("%v: %v\n%s", args, err, &errs)
		}
		return string(out)
	}
	admin := func(args ...string) string {
		t.Helper()
		out, ok := raftadmin(t, args...)
		if !ok || strings.Contains(out, "error:") {
			t.Fatalf("raftadmin %v: %s", args, out)
		}
		return out
	}
	zones := write("zones.yaml", "[{Name: example.org}]")
	all := instances(t, "", "identifier_1", "identifier_2", "identifier_3")
	var at []string
	for n, i := range all {
		at = append(at, fmt.Sprintf("%s:%d", host, 3648+2*n))
		text := output("migrate", "nectgmbh", "-election", "raft", "-instance-id", i.name, "-raft-address", at[n], "-raft-dir", dir, "-provider", "mock", "-mock-file", zones)
		i.config = write(i.name+".yaml", strings.Replace(text, `":8080"`, `""`, 1)) // other tests may have that port
		i.data = filepath.Join(dir, i.name, "rota")
		if n == 0 {
			i.flags = []string{"--bootstrap"}
		} else {
			output("cluster", "join", "--nonvoter", "-c", i.config, "@"+write("token", output("cluster", "token", "-c", all[0].config)))
		}
		i.up()
	}
	admin(at[0], "add_voter", "identifier_2", at[1], "0")
	admin("--leader", "multi:///"+at[0]+","+at[1], "add_voter", "identifier_3", at[2], "0")
	everyone := "multi:///" + strings.Join(at, ",")
	got := admin("--leader", everyone, "get_configuration")
	for n, i := range all {
		if want := fmt.Sprintf(`servers: { id: %q address: "%s:%d" }`, i.name, host, 13648+2*n); !strings.Contains(got, want) {
			t.Errorf("no voter %s in %s", want, got)
		}
	}
	admin("--leader", everyone, "leadership_transfer_to_server", "identifier_3", at[2])
	eventually(t, "identifier_3 leads", func() bool { return leads(t, all...) == all[2] })

	all[1].down()
	if out, _ := raftadmin(t, at[2], "add_voter", "identifier_2", at[1], "0"); !strings.Contains(out, "no node answers at") {
		t.Errorf("a stopped node gets the address of its raftadmin: %s", out)
	}
}
