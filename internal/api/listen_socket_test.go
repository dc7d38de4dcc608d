package api

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestSocket(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, SocketName)
	f := statustest.Night(t)
	o := options(t, f)
	o.Socket = path
	// A socket that no process listens on is replaced.
	left, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	left.SetUnlinkOnClose(false)
	_ = left.Close()
	s := server(t, o)
	run(t, s)
	info, err := os.Stat(path)
	if err != nil || info.Mode().Perm() != 0o660 {
		t.Fatalf("%v %v", info, err)
	}
	if err := server(t, o).Listen(t.Context()); err == nil || !strings.Contains(err.Error(), "another rota answers") {
		t.Errorf("a second one listens: %v", err)
	}
	tr := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", path)
	}}
	defer tr.CloseIdleConnections()
	resp, err := (&http.Client{Transport: tr}).Post("http://rota/api/v1/overrides", "application/json",
		strings.NewReader(`{"match":"www.example.org/192.0.2.10","action":"drain","reason":"x","author":"alice"}`))
	if err != nil {
		t.Fatal(err)
	}
	b, _ := io.ReadAll(resp.Body)
	_ = resp.Body.Close()
	e := f.Records(0, 1)[0].Event
	if resp.StatusCode != 200 || e.Actor != fmt.Sprintf("unix:%d", os.Getuid()) || e.Overrides[0].Author != "alice" {
		t.Errorf("%d %s, event %+v", resp.StatusCode, b, e)
	}
	o.Socket = filepath.Join(dir, "file")
	if err := os.WriteFile(o.Socket, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := server(t, o).Listen(t.Context()); err == nil {
		t.Error("a file was replaced by a socket")
	}
	o.Socket = filepath.Join(dir, strings.Repeat("x", 120))
	if err := server(t, o).Listen(t.Context()); err == nil || !strings.Contains(err.Error(), "too long") {
		t.Errorf("a long path: %v", err)
	}
	o.Socket, o.Listen = "", "127.0.0.1:0"
	one := server(t, o)
	run(t, one)
	o.Listen = one.Addr().String()
	if err := server(t, o).Listen(t.Context()); err == nil || !strings.Contains(err.Error(), "choose another port") {
		t.Errorf("an address in use: %v", err)
	}
}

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
