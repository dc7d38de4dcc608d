package api

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net"
	"os"
	"path/filepath"

	"github.com/rota-dns/rota/internal/util/files"
)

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
	s.log.Error("there is no socket for commands on this machine; only api.listen answers them, with --addr", "err", s.noSocket)
	return nil, nil
}
