package zonefile

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/testutil/peers"
)

// deploy replaces a zone file as a tool for deployments does.
func deploy(t *testing.T, path, content string) {
	t.Helper()
	old := time.Now().Add(-time.Hour)
	if err := errors.Join(os.WriteFile(path, []byte(content), 0o640), os.Chtimes(path, old, old)); err != nil {
		t.Fatal(err)
	}
}

// failOver lets a new process move www from 192.0.2.1 to 192.0.2.2, and returns the file.
func failOver(t *testing.T, path string) string {
	t.Helper()
	z, err := New(Options{Path: path, Zone: "example.test."})
	if err != nil {
		t.Fatal(err)
	}
	return failOverWith(t, z)
}

func failOverWith(t *testing.T, z *Backend) string {
	t.Helper()
	b := providertest.FirstBatch(providertest.AddressChange("www.example.test.", 45, []string{"192.0.2.1"}, []string{"192.0.2.2"}))
	if _, err := z.Write(t.Context(), b); err != nil {
		t.Fatal(err)
	}
	content, err := os.ReadFile(z.o.Path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

// loadedByBIND returns the records of a zone file as BIND reads them, without the SOA record and rota's records.
func loadedByBIND(t *testing.T, path string) (records []string) {
	t.Helper()
	check := peers.Program(t, "named-checkzone", "bind9-utils")
	out, err := exec.Command(check, "-q", "-i", "none", "-k", "ignore", "-D", "-o", "-", "example.test", path).CombinedOutput()
	if err != nil {
		t.Fatalf("BIND does not load the file: %v\n%s", err, out)
	}
	for line := range strings.Lines(string(out)) {
		f := strings.Fields(line)
		isRotas := f[0] == "_rota.example.test." || f[0] == "www.example.test." && f[3] == "A"
		if !isRotas && f[3] != "SOA" {
			records = append(records, strings.Join(f, " "))
		}
	}
	return records
}

// rota changes every file that BIND loads, and BIND then reads all other records as before.
func TestEditBesideBIND(t *testing.T) {
	const (
		servers = "@ NS ns\nns A 127.0.0.1\n"
		head    = "@ 3600 IN SOA ns h 1 60 60 600 5\n" + servers
		www     = "www 30 A 192.0.2.1\n"
		block   = zoneBegin + "\n" + www + zoneEnd + "\n"
	)
	for _, c := range []struct{ name, content, wantLine string }{
		{"the next record inherits the TTL", head + www + "mail A 192.0.2.25\nftp A 192.0.2.21\n", "mail 30 A 192.0.2.25\nftp A"},
		{"it has a class", head + www + "mail IN A 192.0.2.25\n", "mail 30 IN A"},
		{"it also inherits the owner", head + www + "\tMX 5 ns\n", "www.example.test.\t30 MX"},
		{"it is generated", head + www + "$GENERATE 1-2 g$ A 192.0.2.$\n", "g$ 30 A"},
		{"it follows rota's block", head + block + " TXT mine\n", " 30 TXT mine"},
		{"its TTL stays the same anyway", head + "www A 192.0.2.1\nmail A 192.0.2.25\n", "\nmail A"},
		{"$TTL is in force", "$TTL 600\n" + head + www + "mail A 192.0.2.25\n", "\nmail A"},
		{"the SOA record has no TTL", "@ IN SOA ns h 1 60 60 600 5\n" + servers + www + "mail A 192.0.2.25\n", "\nmail A"},
		{"the serial has leading zeros", "@ 60 SOA ns h 0001 60 60 600 5\n" + servers + www, "ns h 2 60"},
		{"owners in quotes", head + `"www" 30 A 192.0.2.1` + "\n TXT x\n" + `"a b" TXT y` + "\n", `"a b" TXT y`},
		{"the SOA record is repeated", head + www + "@ 3600 IN SOA ns h 1 60 60 600 5\n", "\n@ 3600 IN SOA ns h 2 "},
		{"an offset with a sign", head + "$GENERATE 1-2 g$ A 192.0.2.${+100}\n" + www, "${+100}"},
		{"rare types", head + "@ LOC 52 N 4 E 0m\nns WKS 127.0.0.1 tcp 25\n" + www, "WKS"},
	} {
		t.Run(c.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "zone")
			deploy(t, path, c.content)
			before := loadedByBIND(t, path)
			after := failOver(t, path)
			if !strings.Contains(after, c.wantLine) || strings.Contains(after, "192.0.2.1\n") {
				t.Errorf("want %q and no 192.0.2.1 in:\n%s", c.wantLine, after)
			}
			if diff := cmp.Diff(before, loadedByBIND(t, path)); diff != "" {
				t.Errorf("BIND reads other records:\n%s", diff)
			}
		})
	}
}

func TestSerialNeverGoesBack(t *testing.T) {
	withSerial := func(serial string) string {
		return "@ 60 SOA ns h " + serial + " 60 60 600 5\nwww 30 A 192.0.2.1\n"
	}
	for _, c := range []struct {
		name            string
		first, deployed string // rota writes the file with the first serial, and then that with the deployed one
		restarts, wipes bool   // wipes: the deployment removes all other files of the directory
		want            string
	}{
		{name: "a lower serial", first: "50", deployed: "7", want: "52"},
		{name: "a higher serial", first: "50", deployed: "90", want: "91"},
		{name: "after a restart", first: "50", deployed: "7", restarts: true, want: "52"},
		{name: "in a new directory", first: "50", deployed: "7", wipes: true, want: "52"},
		{name: "the serial has wrapped", first: "4294967295", deployed: "4294967290", restarts: true, want: "1"},
		{name: "a deployment wraps it", first: "4294967290", deployed: "7", restarts: true, want: "8"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			o := Options{Path: filepath.Join(dir, "zone"), Zone: "example.test."}
			z, err := New(o)
			if err != nil {
				t.Fatal(err)
			}
			deploy(t, o.Path, withSerial(c.first))
			failOverWith(t, z)
			if c.wipes {
				if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
					t.Fatal(err)
				}
			}
			deploy(t, o.Path, withSerial(c.deployed))
			var after string
			if c.restarts {
				after = failOver(t, o.Path)
			} else {
				after = failOverWith(t, z)
			}
			if words := strings.Fields(after); words[slices.Index(words, "h")+1] != c.want {
				t.Errorf("want the serial %s:\n%s", c.want, after)
			}
		})
	}
}

func TestErrorNamesTheLine(t *testing.T) {
	_, err := parseZone(zoneHead+"www A 192.0.2\n", "")
	if provider.ReasonOf(err).Code != provider.CodeMalformed || !strings.Contains(err.Error(), "line 8: ") {
		t.Error(err)
	}
}
