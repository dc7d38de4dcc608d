package logging

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// If logrotate has created the log file for root only, the error has advice, no line is lost, and rota can still start.
func TestLogFileOfAnotherUser(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "rota.log")
	if os.Geteuid() == 0 { // root may open every file, so the test opens files as another user
		for _, d := range []string{filepath.Dir(dir), dir} {
			if err := os.Chmod(d, 0o755); err != nil {
				t.Fatal(err)
			}
		}
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
	}
	var stderr bytes.Buffer
	log, out, err := New(slog.LevelInfo, "", path, &stderr)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	if err := os.Rename(path, path+".1"); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, nil, 0o000); err != nil {
		t.Fatal(err)
	}
	if os.Geteuid() == 0 {
		if err := unix.Setfsuid(65534); err != nil {
			t.Fatal(err)
		}
		defer func() { _ = unix.Setfsuid(0) }()
	}
	if err := out.Reopen(); err == nil {
		t.Fatal("the file of another user was opened")
	}
	log.Info("kept")
	if old := read(t, path+".1"); !strings.Contains(old, "kept") || !strings.Contains(stderr.String(), "kept") {
		t.Errorf("the file before has %q, standard error %q", old, stderr.String())
	}
	for _, want := range []string{path, "permission denied", "`chown ", "`create 0640 ", "standard error"} {
		if text := out.Trouble(); !strings.Contains(text, want) {
			t.Errorf("%q is not in %q", want, text)
		}
	}

	stderr.Reset()
	log, anew, err := New(slog.LevelInfo, "", path, &stderr)
	if err != nil {
		t.Fatal(err)
	}
	defer anew.Close()
	log.Info("started")
	if !strings.Contains(stderr.String(), "started") || anew.Trouble() == "" {
		t.Errorf("after a start standard error has %q, and the trouble is %q", stderr.String(), anew.Trouble())
	}
}
