package files

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// file is a fake file with an owner and a mode.
type file struct {
	uid  uint32
	mode fs.FileMode
}

func (file) Name() string        { return "key" }
func (file) Size() int64         { return 0 }
func (f file) Mode() fs.FileMode { return f.mode }
func (file) ModTime() time.Time  { return time.Time{} }
func (file) IsDir() bool         { return false }
func (f file) Sys() any          { return &syscall.Stat_t{Uid: f.uid} }

func TestOthersMay(t *testing.T) {
	for _, c := range []struct {
		of   file
		want fs.FileMode
	}{
		{file{0, 0o600}, 0},
		{file{0, 0o400}, 0},
		{file{0, 0o440}, 0}, // fsGroup, LoadCredential
		{file{0, 0o640}, 0},
		{file{0, 0o660}, 0o020},
		{file{0, 0o444}, 0o004},
		{file{0, 0o450}, 0o010},
		{file{1000, 0o600}, 0},
		{file{1000, 0o440}, 0o040},
		{file{1000, 0o644}, 0o044},
	} {
		if got := ExcessPermissions(c.of); got != c.want {
			t.Errorf("of user %d with mode %04o: %04o, want %04o", c.of.uid, c.of.mode, got, c.want)
		}
	}
}

func TestErrors(t *testing.T) {
	for err, want := range map[syscall.Errno]struct{ sync, write bool }{
		syscall.EINVAL: {sync: true}, syscall.ENOTSUP: {sync: true}, syscall.ENOSYS: {sync: true},
		syscall.EIO: {}, syscall.ENOSPC: {}, syscall.EROFS: {write: true}, syscall.EACCES: {write: true},
	} {
		wrapped := fmt.Errorf("sync: %w", &fs.PathError{Op: "sync", Path: "/d", Err: err})
		if IsSyncUnsupported(wrapped) != want.sync || IsReadOnly(wrapped) != want.write {
			t.Errorf("%v: cannot sync %v, read-only %v", err, IsSyncUnsupported(wrapped), IsReadOnly(wrapped))
		}
	}
	if IsSyncUnsupported(nil) || IsReadOnly(errors.New("x")) {
		t.Error("no such error")
	}
	if err := SyncDir(t.TempDir()); err != nil {
		t.Error(err)
	}
}

// A path is accepted if its owner is trusted, or if only trusted users can write to its directory.
func TestCheckOwner(t *testing.T) {
	testhelp.Root(t, "only root can give files away")
	const user, service = 1000, 61234
	for _, c := range []struct {
		what       string
		folder     int // owner
		folderMode fs.FileMode
		owner      int
		mode       fs.FileMode
		others     []int
		foreign    string // part of the error; empty: none
	}{
		{what: "one's own", folderMode: 0o755, mode: 0o700},
		{what: "one's own in /tmp", folderMode: 0o777 | fs.ModeSticky, mode: 0o700},
		{what: "one's own in a stranger's folder", folder: user, folderMode: 0o755, mode: 0o700},
		{what: "a service's, which root gave it", folderMode: 0o755, owner: service, mode: 0o700},
		{what: "a stranger's in /tmp", folderMode: 0o777 | fs.ModeSticky, owner: user, mode: 0o700, foreign: "belongs to user 1000"},
		{what: "a stranger's in his folder", folder: user, folderMode: 0o755, owner: user, mode: 0o700, foreign: "belongs to user 1000"},
		{what: "owned by the user who called sudo", folder: user, folderMode: 0o755, owner: user, mode: 0o700, others: []int{user}},
		{what: "a stranger's in a folder that a group may write", folderMode: 0o775, owner: user, mode: 0o700, foreign: "belongs to user 1000"},
		{what: "everyone's", folderMode: 0o755, mode: 0o777, foreign: "may be written by everyone"},
	} {
		folder := t.TempDir()
		path := filepath.Join(folder, "rota-data")
		if err := errors.Join(os.Mkdir(path, 0o700), os.Chmod(path, c.mode), os.Chown(path, c.owner, -1), os.Chmod(folder, c.folderMode), os.Chown(folder, c.folder, -1)); err != nil {
			t.Fatal(err)
		}
		if err := CheckOwner(path, c.others...); (err == nil) != (c.foreign == "") || err != nil && !strings.Contains(err.Error(), c.foreign) {
			t.Errorf("%s: %v, want %q", c.what, err, c.foreign)
		}
	}
	if err := CheckOwner(filepath.Join(t.TempDir(), "none")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("nothing: %v", err)
	}
}
