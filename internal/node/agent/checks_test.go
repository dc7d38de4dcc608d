package agent

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

func TestAgentSecrets(t *testing.T) {
	dir, private := t.TempDir(), filepath.Join(t.TempDir(), "private")
	for path, text := range map[string]string{
		private: "private", filepath.Join(dir, "token"): "t0ken\n", filepath.Join(dir, "ROTA_SECRET_Y"): "cr3d\n", filepath.Join(dir, "join-token"): "private",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	// Symbolic links as Kubernetes makes them for secrets, and some that lead out of the directory.
	for link, to := range map[string]string{"linked": "token", "out": private, "up": ".."} {
		if err := os.Symlink(to, filepath.Join(dir, link)); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("ROTA_SECRET_X", "v4lue")
	t.Setenv("ROTA_JOIN_TOKEN", "private")
	t.Setenv("CREDENTIALS_DIRECTORY", dir)
	for _, c := range []struct {
		dir   string
		place rota.SecretSource
		want  string // the content, or a part of the error
	}{
		{dir, rota.SecretSource("file:" + dir + "/token"), "t0ken\n"},
		{dir, rota.SecretSource("file:" + dir + "/linked"), "t0ken\n"},
		{dir, "env:ROTA_SECRET_X", "v4lue"},
		{"", "env:ROTA_SECRET_X", "v4lue"},
		{dir, "credential:ROTA_SECRET_Y", "cr3d\n"},
		{dir, "credential:join-token", "begin with ROTA_SECRET_"},
		{dir, "credential:ROTA_SECRET_/../join-token", "no name of a credential"},
		{dir, rota.SecretSource("file:" + dir + "/none"), "no such file"},
		{dir, rota.SecretSource("file:" + dir + "/out"), "reads only files in " + dir + " (--secrets)"},
		{dir, rota.SecretSource("file:" + dir + "/up/x"), "reads only files in " + dir + " (--secrets)"},
		{dir, rota.SecretSource("file:" + dir + "/../x"), "reads only files in " + dir + " (--secrets)"},
		{dir, rota.SecretSource("file:" + private), "reads only files in " + dir + " (--secrets)"},
		{dir, rota.SecretSource("file:" + dir + "x/token"), "reads only files in " + dir + " (--secrets)"},
		{dir, "file:token", "reads only files in " + dir + " (--secrets)"},
		{"", rota.SecretSource("file:" + dir + "/token"), "start the agent with --secrets DIR"},
		{dir, "env:ROTA_JOIN_TOKEN", "begin with ROTA_SECRET_"},
		{dir, "env:PATH", "begin with ROTA_SECRET_"},
		{dir, "credential:../x", "begin with ROTA_SECRET_"},
		{dir, "", "is no reference"},
	} {
		b, err := secrets(c.dir)(c.place)
		text := string(b)
		if err != nil {
			text = err.Error()
		}
		if !strings.Contains(text, c.want) || (err == nil) != (text == c.want) || strings.Contains(text, "private"+"\n") || text == "private" {
			t.Errorf("%s with --secrets %q: %s, want %s", c.place, c.dir, text, c.want)
		}
	}
}

func TestExecDir(t *testing.T) {
	top := t.TempDir()
	dir := filepath.Join(top, "checks")
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	good := plugin(t, dir, "good", "exit 0")
	elsewhere := plugin(t, top, "elsewhere", "exit 0")
	below := filepath.Join(dir, "below")
	if err := os.Mkdir(below, 0o755); err != nil {
		t.Fatal(err)
	}
	link := filepath.Join(dir, "link")
	if err := os.Symlink(elsewhere, link); err != nil {
		t.Fatal(err)
	}
	open := plugin(t, dir, "open", "exit 0")
	sticky := plugin(t, dir, "sticky", "exit 0")
	for path, mode := range map[string]os.FileMode{open: 0o775, sticky: 0o777 | os.ModeSticky} {
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
	}
	d := execDir(dir)
	if path, err := d.find([]string{"good"}); err != nil || path != good {
		t.Error(path, err)
	}
	for path, want := range map[string]string{
		good: "", "../elsewhere": "the program is not in", elsewhere: "the program is not in", plugin(t, below, "deep", ""): "the program is not in", dir + "/../elsewhere": "the program is not in",
		dir + "/.": "wrong file type", below: "wrong file type", link: "not a symbolic link", open: "chmod go-w", sticky: "chmod go-w", dir + "/none": "no such file",
	} {
		_, err := d.find([]string{path})
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", path, err, want)
		}
	}
	if _, err := execDir("").find([]string{good}); err == nil || !strings.Contains(err.Error(), "--exec-dir") {
		t.Errorf("without a directory: %v", err)
	}
	linked := filepath.Join(top, "linked")
	if err := os.Symlink(dir, linked); err != nil {
		t.Fatal(err)
	}
	for _, bad := range []string{"checks", dir + "/", "/", linked, good, dir + "/none"} {
		if execDir(bad).Check() == nil {
			t.Errorf("%s is taken for a directory of programs", bad)
		}
	}
	if err := os.Chmod(dir, 0o1777); err != nil || syscall.Chmod(dir, 0o1777) != nil {
		t.Fatal(err)
	}
	if _, err := d.find([]string{good}); err == nil {
		t.Error("a directory that all may write is trusted")
	}
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(top, 0o777); err != nil {
		t.Fatal(err)
	}
	if _, err := d.find([]string{good}); err == nil {
		t.Error("a directory that can be moved away is trusted")
	}
	if os.Geteuid() == 0 {
		if err := os.Chmod(top, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.Chown(good, 12345, -1); err != nil {
			t.Fatal(err)
		}
		if _, err := d.find([]string{good}); err == nil || !strings.Contains(err.Error(), "belongs to user 12345") {
			t.Errorf("another's program: %v", err)
		}
	}
}

// plugin writes a script that works like a Nagios plugin, and returns its path.
func plugin(t *testing.T, dir, name, script string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	syscall.ForkLock.RLock() // a child process of another test could keep the file open for writing, and then it cannot be run (ETXTBSY)
	defer syscall.ForkLock.RUnlock()
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+script+"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}
