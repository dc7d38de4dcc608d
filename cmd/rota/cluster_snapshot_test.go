package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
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

// snapshotOf returns a file that has only the header of a snapshot, as this version sees a snapshot of a newer version.
func snapshotOf(cluster string, index int) string {
	return fmt.Sprintf(`{"format":2,"cluster":%q,"index":%d}`+"\nthe state\n", cluster, index)
}

// contentsOf returns the content of each file in a directory.
func contentsOf(t *testing.T, dir string) map[string]string {
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	contents := map[string]string{}
	for _, entry := range entries {
		content, _ := os.ReadFile(filepath.Join(dir, entry.Name())) // a directory has none
		contents[entry.Name()] = string(content)
	}
	return contents
}

func TestSaveKeepsSnapshotsOfOtherClusters(t *testing.T) {
	a1, a2, a3 := snapshotOf("a", 1), snapshotOf("a", 2), snapshotOf("a", 3)
	b1, b2, slashes := snapshotOf("b", 1), snapshotOf("b", 2), snapshotOf("/../c", 1)
	for name, x := range map[string]struct {
		nights []string
		want   map[string]string
	}{
		"the same cluster":        {[]string{a1, a2, a3}, map[string]string{"f": a3}},
		"a file of other text":    {[]string{"text", a1}, map[string]string{"f": a1}},
		"a lost data directory":   {[]string{a1, a2, b1, b2}, map[string]string{"f": b2, "f.a-2": a2}},
		"no event in a day":       {[]string{a1, a1}, map[string]string{"f": a1}},
		"a loss with the same id": {[]string{a3, a1, a2}, map[string]string{"f": a2, "f.a-3": a3}},
		"two clusters in turn":    {[]string{a2, b1, a1, b2}, map[string]string{"f": b2, "f.a-2": a2, "f.b-1": b1, "f.a-1": a1}},
		"an id with slashes":      {[]string{slashes, a1}, map[string]string{"f": a1, "f.%2F..%2Fc-1": slashes}},
	} {
		t.Run(name, func(t *testing.T) {
			c := &crew{}
			rota := answering(t, api.Options{Backups: c})
			dir := t.TempDir()
			said := ""
			for _, c.state = range x.nights {
				code, _, errs := rota(nil, "cluster", "snapshot", "save", filepath.Join(dir, "f"))
				if code != exitcode.OK {
					t.Fatalf("exit code %d: %s", code, errs)
				}
				said += errs
			}
			if got := contentsOf(t, dir); !maps.Equal(got, x.want) {
				t.Errorf("the files are %q, want %q", got, x.want)
			}
			if strings.Count(said, "It is kept as "+dir) != len(x.want)-1 {
				t.Errorf("the commands said %q", said)
			}
		})
	}
}

// The link is on this machine, but the backup is on the disk to which the link leads.
func TestSnapshotIsKeptBesideTheTargetOfALink(t *testing.T) {
	old, current := snapshotOf("a", 7), snapshotOf("b", 1)
	rota := answering(t, api.Options{Backups: &crew{state: current}})
	disk, link := t.TempDir(), filepath.Join(t.TempDir(), "link")
	file, kept := filepath.Join(disk, "f"), filepath.Join(disk, "f.a-7")
	if err := errors.Join(os.WriteFile(file, []byte(old), 0o600), os.Symlink(file, link), os.Mkdir(kept, 0o700)); err != nil {
		t.Fatal(err)
	}
	code, _, errs := rota(nil, "cluster", "snapshot", "save", link)
	if code != exitcode.Failed || contentsOf(t, disk)["f"] != old {
		t.Fatalf("while the old snapshot cannot be kept: exit code %d, files %q: %s", code, contentsOf(t, disk), errs)
	}

	if err := os.Remove(kept); err != nil {
		t.Fatal(err)
	}
	code, _, errs = rota(nil, "cluster", "snapshot", "save", link)
	if got := contentsOf(t, disk); code != exitcode.OK || !maps.Equal(got, map[string]string{"f": current, "f.a-7": old}) {
		t.Fatalf("exit code %d, files %q: %s", code, got, errs)
	}
	if info, err := os.Stat(kept); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("a snapshot may contain secrets, but is kept as %v: %v", info, err)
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
