package api

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Commands find the socket of a read-only data directory, and the usual one after the directory is writable again.
func TestSocketOfReadOnlyDirectory(t *testing.T) {
	testhelp.Root(t, "only root makes "+spareDir)
	dir, err := os.MkdirTemp("", "rota") // short, because the path of a unix socket is limited
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	unmount := testhelp.MountReadOnly(t, dir)
	defer unmount()
	o := options(t, statustest.Night(t))
	o.Socket = filepath.Join(dir, SocketName)
	run(t, server(t, o))
	spare := FindSocket(dir)
	defer os.Remove(spare)
	if info, err := os.Stat(spare); err != nil || info.Mode().Type() != os.ModeSocket || filepath.Dir(spare) != spareDir {
		t.Fatalf("%s: %v", spare, err)
	}
	unmount()
	run(t, server(t, o))
	if got := FindSocket(dir); got != o.Socket {
		t.Errorf("it is looked for at %s", got)
	}
}
