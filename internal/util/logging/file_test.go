package logging

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// After the log file was renamed or removed, the log continues in a new file without a signal, even if that cannot be opened at first.
func TestLogFileReopenedWithoutSignal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "rota.log")
		var stderr bytes.Buffer
		log, out, err := New(slog.LevelInfo, "", path, &stderr)
		if err != nil {
			t.Fatal(err)
		}
		defer out.Close()
		stop := out.StartQueue()
		look := func() {
			time.Sleep(2*fileCheckInterval + time.Second)
			synctest.Wait()
		}
		try := func(err error) {
			if err != nil {
				t.Fatal(err)
			}
		}
		log.Info("one")
		look()
		try(os.Rename(path, path+".1"))
		try(os.WriteFile(path, nil, 0o600))
		look()
		log.Info("two")
		look()
		if text := read(t, path); !strings.Contains(text, "two") || strings.Contains(text, "one") {
			t.Errorf("the new file has %q", text)
		}

		try(os.Remove(path))
		look()
		log.Info("three")
		look()
		if text := read(t, path); !strings.Contains(text, "three") {
			t.Errorf("the file in the place of a removed one has %q", text)
		}

		try(os.Remove(path))
		try(os.Mkdir(path, 0o700))
		look()
		if out.Trouble() == "" || !strings.Contains(stderr.String(), "cannot be reopened") {
			t.Errorf("trouble %q, standard error %q", out.Trouble(), stderr.String())
		}
		try(os.Remove(path))
		look()
		if text := read(t, path); out.Trouble() != "" || !strings.Contains(text, "can be opened again") {
			t.Errorf("trouble %q, the file has %q", out.Trouble(), text)
		}
		stop()
	})
}
