package api

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/util/files"
)

// SocketName is the file name of the unix socket in a data directory.
const SocketName = "api.sock"

// listenLocal listens on the unix socket, or else on the spare one. If neither works, the node still answers DNS
// queries, and the error is logged.
func (s *Server) listenLocal(ctx context.Context) (net.Listener, error) {
	if s.o.Network != nil {
		return s.o.Network.Listen(ctx, "unix", s.o.Socket)
	}
	l, err := listenUnix(ctx, s.o.Socket)
	spare := spareSocket(s.o.Socket)
	if !files.IsReadOnly(err) {
		_ = os.Remove(spare) // from a process that was killed
		return l, err
	}
	l, spareErr := listenUnix(ctx, spare)
	if spareErr == nil {
		s.log.Warn("the data directory takes no socket; the API answers at another one, where commands look for it", "socket", spare, "err", err)
		return l, nil
	}
	s.noSocket = errors.Join(err, spareErr)
	s.log.Error("there is no socket for commands on this machine; only api.listen answers them, with --addr and a token", "err", s.noSocket)
	return nil, nil
}

// listenUnix opens a unix socket. It creates it in a directory that only this user can enter and then renames it, so
// that it never has wrong permissions.
func listenUnix(ctx context.Context, path string) (net.Listener, error) {
	dir := filepath.Dir(path)
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return nil, err
	}
	if err := checkNotInUse(ctx, path); err != nil {
		return nil, err
	}
	private, err := os.MkdirTemp(dir, ".s")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(private) }()
	bound := filepath.Join(private, "s")
	if len(bound) > maxSocketPath || len(path) > maxSocketPath {
		return nil, fmt.Errorf("the path is too long for a socket (%d bytes, at most %d): choose a shorter node.data_dir", max(len(bound), len(path)), maxSocketPath)
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: bound, Net: "unix"})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false)
	if err := errors.Join(os.Chmod(bound, socketMode), os.Rename(bound, path)); err != nil {
		_ = l.Close()
		return nil, err
	}
	return &unixListener{UnixListener: l, path: path}, nil
}

// checkNotInUse returns an error if a process listens at path, or if the file there is not a socket.
func checkNotInUse(ctx context.Context, path string) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.Mode().Type() != fs.ModeSocket:
		return errors.New("something else than a socket is there; move it away, or choose another node.data_dir")
	}
	d := net.Dialer{Timeout: time.Second}
	c, err := d.DialContext(ctx, "unix", path)
	switch {
	case err == nil:
		_ = c.Close()
		return errors.New("another rota answers there; stop it first, or give this one a data directory of its own")
	case errors.Is(err, syscall.ECONNREFUSED):
		return nil // no process listens; the rename replaces it
	case errors.Is(err, syscall.EAGAIN), errors.Is(err, os.ErrDeadlineExceeded):
		return errors.New("somebody holds it without answering; stop that process first")
	}
	return err
}

// unixListener removes its socket when it is closed.
type unixListener struct {
	*net.UnixListener
	path string
	once sync.Once
}

func (l *unixListener) Close() error {
	l.once.Do(func() { _ = os.Remove(l.path) })
	return l.UnixListener.Close()
}

// Addr returns the path that clients connect to.
func (l *unixListener) Addr() net.Addr { return &net.UnixAddr{Name: l.path, Net: "unix"} }

// keepPeer stores in the context which user opened a unix socket connection.
func keepPeer(ctx context.Context, c net.Conn) context.Context {
	if bounded, ok := c.(interface{ NetConn() net.Conn }); ok {
		c = bounded.NetConn()
	}
	if _, ok := c.LocalAddr().(*net.UnixAddr); !ok {
		return ctx
	}
	u, ok := c.(*net.UnixConn)
	if !ok { // of Options.Network
		return auth.WithUnixPeer(ctx, 0, false)
	}
	uid, err := peerUID(u)
	return auth.WithUnixPeer(ctx, uid, err == nil)
}

// spareDir has the socket when the data directory is read-only. Only root or systemd can create it.
const spareDir = "/run/rota"

// spareSocket returns the socket to use instead of one in a read-only data directory. Each data directory has its own.
func spareSocket(socket string) string {
	path, err := filepath.Abs(socket)
	if err != nil {
		path = socket
	}
	if dir, err := filepath.EvalSymlinks(filepath.Dir(path)); err == nil {
		path = filepath.Join(dir, filepath.Base(path))
	}
	sum := sha256.Sum256([]byte(path))
	return filepath.Join(spareDir, hex.EncodeToString(sum[:8])+".sock")
}

// FindSocket returns the socket of the rota that uses a data directory: in that directory, or in /run/rota if its disk
// is read-only.
func FindSocket(dir string) string {
	socket := filepath.Join(dir, SocketName)
	if spare := spareSocket(socket); exists(spare) {
		return spare
	}
	return socket
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
