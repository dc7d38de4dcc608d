package files

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestSaveFollowsItsPath(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := errors.Join(os.MkdirAll("disk/sub", 0o700), os.WriteFile("disk/file", nil, 0o600), syscall.Mkfifo("pipe", 0o600),
		os.Symlink("disk/file", "link"), os.Symlink("link", "twice"), os.Symlink("disk/sub", "dir"), os.Symlink("../file", "disk/sub/up"),
		os.Symlink("disk/missing", "dangling"), os.Symlink("loop", "loop"), os.Symlink("pipe", "to-pipe")); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{
		"new": "new", "link": "disk/file", "twice": "disk/file", "dir/up": "disk/file", "dir/../other": "disk/other",
		"dangling": "", "loop": "", "pipe": "", "to-pipe": "", "dir": "",
	} {
		_, err := Save(path, strings.NewReader(path))
		if got, _ := os.ReadFile(want); (err != nil) != (want == "") || err == nil && string(got) != path {
			t.Errorf("%s: %v; %q has %q", path, err, want, got)
		}
	}
}
