package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// An incomplete snapshot does not change the file. A restore needs a confirmation.
func TestSnapshotFiles(t *testing.T) {
	c := &crew{}
	rota := answering(t, api.Options{Backups: c})
	dir := t.TempDir()
	file := filepath.Join(dir, "state")
	if code, out, errs := rota(nil, "cluster", "snapshot", "save", file); code != 0 || !strings.Contains(out, "7 bytes") {
		t.Fatalf("exit code %d: %s%s", code, out, errs)
	}
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v %v", info, err)
	}
	if code, out, _ := rota(nil, "cluster", "snapshot", "save", "-"); code != 0 || out != "a state" {
		t.Errorf("exit code %d: %q", code, out)
	}
	if err := os.WriteFile(file, []byte("older"), 0o600); err != nil {
		t.Fatal(err)
	}
	c.breaks = true
	for _, to := range []string{file, "-"} {
		if code, _, errs := rota(nil, "cluster", "snapshot", "save", to); code != exitcode.Failed || errs == "" {
			t.Errorf("%s: exit code %d: %s", to, code, errs)
		}
	}
	b, err := os.ReadFile(file)
	names, _ := os.ReadDir(dir)
	if err != nil || string(b) != "older" || len(names) != 1 {
		t.Errorf("after a save that broke off: %q, %v, %v", b, names, err)
	}
	restore := []string{"cluster", "snapshot", "restore", file}
	for _, x := range []struct {
		in   io.Reader
		more []string
		code int
	}{
		{nil, nil, exitcode.Usage},
		{strings.NewReader("yes\n"), nil, exitcode.Failed},
		{strings.NewReader(""), nil, exitcode.Failed},
		{strings.NewReader(strings.Repeat("restore ", 1000)), nil, exitcode.Failed},
		{strings.NewReader("restore\n"), nil, exitcode.OK},
		{strings.NewReader(" restore"), []string{"--foreign"}, exitcode.OK},
		{nil, []string{"--yes"}, exitcode.OK},
	} {
		c.saved = ""
		code, _, errs := rota(x.in, slices.Concat(restore, x.more)...)
		want := ""
		if x.code == exitcode.OK {
			want = fmt.Sprintf("older, foreign %v", slices.Contains(x.more, "--foreign"))
		}
		if code != x.code || c.saved != want {
			t.Errorf("%v: exit code %d, restored %q: %s", x, code, c.saved, errs)
		}
	}
	for _, bad := range []string{dir, filepath.Join(dir, "none")} {
		if code, _, _ := rota(nil, "cluster", "snapshot", "restore", bad, "--yes"); code != exitcode.Failed {
			t.Errorf("%s: exit code %d", bad, code)
		}
	}
}

func TestOversizedBackupIsNotRead(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "large"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Truncate(maxSavedFile + 1); err != nil {
		t.Fatal(err)
	}
	cmd := new(cobra.Command)
	cmd.SetIn(f)
	_, _, err = readSavedFile(cmd, "-")
	if read, _ := f.Seek(0, io.SeekCurrent); err == nil || read > 0 {
		t.Errorf("%d bytes were read: %v", read, err)
	}
}
