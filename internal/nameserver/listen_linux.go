package nameserver

import (
	"errors"
	"syscall"
)

// allowAbsentAddress lets a socket listen on an address that the machine does not have yet (IP_FREEBIND, ip(7)). It
// also works for IPv6 sockets.
func allowAbsentAddress(_, _ string, c syscall.RawConn) error {
	var err error
	if cerr := c.Control(func(fd uintptr) { err = syscall.SetsockoptInt(int(fd), syscall.SOL_IP, syscall.IP_FREEBIND, 1) }); cerr != nil {
		return cerr
	}
	return err
}

// acceptWithData lets the kernel accept a connection when its first query arrives, or after about a second without one (TCP_DEFER_ACCEPT, tcp(7)). Most connections have
// one query, and the server then need not wait for it.
func acceptWithData(network, address string, c syscall.RawConn) error {
	var err error
	cerr := c.Control(func(fd uintptr) {
		err = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_DEFER_ACCEPT, 1)
	})
	return errors.Join(allowAbsentAddress(network, address, c), cerr, err)
}
