package files

import (
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// The old file stays until the new one is complete, and no temporary file is left.
func TestWriteFunc(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "state")
	check := func(content string, mode os.FileMode, temporary int) {
		t.Helper()
		got, err := os.ReadFile(path)
		info, err2 := os.Stat(path)
		all, err3 := os.ReadDir(dir)
		left, err4 := filepath.Glob(filepath.Join(dir, TemporaryPattern("state")))
		if err := errors.Join(err, err2, err3, err4); err != nil {
			t.Fatal(err)
		}
		if string(got) != content || info.Mode() != mode || len(left) != temporary || len(all) != temporary+1 {
			t.Errorf("%q with mode %v, among %v; want %q with %v, and %d temporary files", got, info.Mode(), all, content, mode, temporary)
		}
	}
	if err := WriteBytes(path, 0o644, []byte("old")); err != nil {
		t.Fatal(err)
	}
	for _, failure := range []error{syscall.ENOSPC, nil} {
		err := WriteFunc(path, 0o600, func(w io.Writer) error {
			_, err := io.WriteString(w, "new")
			check("old", 0o644, 1)
			return errors.Join(err, failure)
		})
		if !errors.Is(err, failure) {
			t.Errorf("error %v, want %v", err, failure)
		}
	}
	check("new", 0o600, 0)
}

// An error is the same at each attempt.
func TestWriteErrorsNameTheFile(t *testing.T) {
	dir := t.TempDir()
	write := func(w io.Writer) error {
		_, err := io.WriteString(w, "new")
		return err
	}
	fail := func(w io.Writer) error {
		return errors.Join(w.(temporaryWriter).file.Close(), write(w))
	}
	for _, c := range []struct {
		op, path string
		write    func(io.Writer) error
	}{{"open", dir + "/missing/state", write}, {"write", dir + "/state", fail}, {"rename", dir, write}} {
		if err, want := WriteFunc(c.path, 0o600, c.write), c.op+" "+c.path+": "; err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%v, want %q at its beginning", err, want)
		}
	}
}

// A power failure cannot be tried here. But to sync a directory it must be opened, and the kernel reports that.
func TestWriteOpensDirectoryAfterRename(t *testing.T) {
	dir := t.TempDir()
	events, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(events)
	if _, err := unix.InotifyAddWatch(events, dir, unix.IN_OPEN|unix.IN_MOVED_TO); err != nil {
		t.Fatal(err)
	}
	if _, err := Write(filepath.Join(dir, "state"), strings.NewReader("new")); err != nil {
		t.Fatal(err)
	}
	all := make([]byte, 4096)
	n, err := unix.Read(events, all)
	if err != nil {
		t.Fatal(err)
	}
	var last unix.InotifyEvent // of the directory itself, so no name follows
	if _, err := binary.Decode(all[n-unix.SizeofInotifyEvent:n], binary.NativeEndian, &last); err != nil || last.Mask != unix.IN_OPEN|unix.IN_ISDIR {
		t.Errorf("the last event is %+v (%v), want that the directory was opened", last, err)
	}
}

// A directory for backups may forbid to list them.
func TestWriteInUnreadableDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.Chmod(".", 0o333); err != nil {
		t.Fatal(err)
	}
	defer os.Chmod(".", 0o700)
	done := make(chan error)
	go func() {
		runtime.LockOSThread()  // the thread ends with the goroutine
		_ = unix.Setfsuid(4711) // root may read everything; for others this does nothing
		done <- WriteBytes("backup", 0o600, nil)
	}()
	if err := <-done; err != nil {
		t.Error(err)
	}
}
