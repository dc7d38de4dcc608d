package unit

import (
	"io/fs"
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
	if err := c.create(main, public(0o644), []byte("other")); err == nil {
		t.Error("an existing file was replaced")
	}
	if err := c.create(filepath.Join(dir, "a/c.yaml"), public(0o644), nil); err != nil {
		t.Fatal(err)
	}
	if kept, err := c.replace(main, public(0o644), []byte("new")); err != nil || kept != main+".old2" {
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

func TestModesAreCarried(t *testing.T) {
	from, to, private := t.TempDir(), t.TempDir(), t.TempDir()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var c changes
	check(c.createDir(from, public(0o751)))
	check(c.createDir(from+"/secrets", public(0o750)))
	check(c.createDir(from+"/empty", public(0o755)))
	check(c.create(from+"/secrets/token", public(0o640), []byte("x")))
	check(c.createDir(private, public(0o700)))
	check(c.create(private+"/token", public(0o644), []byte("x")))
	check(os.Symlink(private+"/token", from+"/link"))
	var j JoinFile
	for _, name := range []string{"secrets/token", "empty", "link"} {
		check(j.add(from, name))
	}
	check(j.install(&c, to))
	for name, want := range map[string]fs.FileMode{".": 0o751, "secrets": 0o750, "secrets/token": 0o640, "empty": 0o755, "link": 0o600} {
		if a, err := accessOf(filepath.Join(to, name)); err != nil || a.mode != want {
			t.Errorf("%s: %v, %v; want %v", name, a.mode, err, want)
		}
	}
}

func TestUnknownOwners(t *testing.T) {
	for _, c := range []struct {
		File
		want string
	}{
		{File{Mode: 0o640, Owner: "root", Group: "no-such"}, "groupadd --system no-such"},
		{File{Mode: 0o600, Owner: "no-such", Group: "root"}, "useradd --system no-such"},
		{File{Mode: 0o600, Owner: "root", Group: "no-such"}, ""},
		{File{Mode: 0o644, Owner: "no-such", Group: "no-such"}, ""},
	} {
		if _, err := c.access(); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestDropIn(t *testing.T) {
	const (
		packaged = "LoadCredential=tsig.key:/etc/rota/tsig.key\n"
		chat     = "LoadCredential=chat.url:/etc/rota/chat.url\n"
	)
	j := JoinFile{Files: []File{{Name: "tsig.key", Mode: 0o600}, {Name: "chat.url", Mode: 0o600}, {Name: "token", Mode: 0o640, Group: "rotacfg"}}}
	first := packaged + chat + "LoadCredential=unused:/etc/rota/unused\nSupplementaryGroups=bind rotacfg\n"
	j.Unit = j.unitLines(first)
	if _, got, _ := strings.Cut(string(j.dropIn(packaged)), "[Service]\n"); got != chat+"SupplementaryGroups=rotacfg\n" {
		t.Errorf("the drop-in has\n%s", got)
	}
	if got := j.dropIn(first); got != nil {
		t.Errorf("a unit that has all lines gets\n%s", got)
	}
}
