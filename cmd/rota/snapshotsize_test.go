package main

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/spf13/cobra"
)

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
