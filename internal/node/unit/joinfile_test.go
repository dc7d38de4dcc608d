package unit

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// docs.TestSeveralMachines tests the two commands under systemd.

func TestParseJoinFile(t *testing.T) {
	const main = `{"name": "rota.yaml", "content": "eAo="}`
	for text, want := range map[string]string{
		"a token\n": "",
		`{"rota_join_file": 1, "files": [` + main + `]}`:                        "",
		`{"rota_join_file": 1, "files": [` + main + `, {"name": "../passwd"}]}`: "damaged",
		`{"rota_join_file": 1, "files": [` + main + `, {"name": "/etc/x"}]}`:    "damaged",
		`{"rota_join_file": 1, "files": []}`:                                    "damaged",
		`{"rota_join_file": 1, "token": "opensesame`:                            "damaged",
		`{"services": {}}`:      "damaged",
		`{"rota_join_file": 2}`: "newer version",
	} {
		_, err := ParseJoinFile([]byte(text))
		if (err == nil) != (want == "") || err != nil && (!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "opensesame")) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

func TestChangesAreUndone(t *testing.T) {
	dir := t.TempDir()
	main := filepath.Join(dir, "rota.yaml")
	for _, path := range []string{main, main + ".old"} {
		if err := os.WriteFile(path, []byte(path), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var c changes
	if err := c.create(main, 0o644, []byte("other")); err == nil {
		t.Error("an existing file was replaced")
	}
	if err := c.create(filepath.Join(dir, "a/b/c.yaml"), 0o644, nil); err != nil {
		t.Fatal(err)
	}
	if kept, err := c.replace(main, []byte("new")); err != nil || kept != main+".old2" {
		t.Fatalf("kept as %s: %v", kept, err)
	}
	if err := c.revert(); err != nil {
		t.Fatal(err)
	}
	left, _ := filepath.Glob(dir + "/*")
	for _, path := range left {
		if text, _ := os.ReadFile(path); string(text) != path || len(left) != 2 {
			t.Errorf("%s has %q; there are %v", path, text, left)
		}
	}
}
