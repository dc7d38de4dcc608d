package membership

import (
	"cmp"
	"errors"
	"net"

	"github.com/rota-dns/rota/internal/link"
)

// checkVersion returns an error if a caller is too old for the cluster. format is what its connection has announced.
func (w *Network) checkVersion(caller link.Identity, format int) error {
	return w.node.Load().CheckVersion(cmp.Or(caller.Name, caller.ID), format)
}

// checkCandidate returns an error if a caller may get no vote: as leader it would lower the format with its own code.
// checkRaftMessage has accepted the caller.
func (w *Network) checkCandidate(from net.Conn, _ string) error {
	c, ok := from.(*link.Conn)
	if !ok {
		return errors.New("the connection has no certificate")
	}
	err := w.checkVersion(c.Peer, c.CallerFormat)
	if err != nil {
		w.log.Warn("a candidate gets no vote", "err", err)
	}
	return err
}
