//go:build !linux

package probe

import (
	"net"
	"syscall"
)

// holdAck does nothing on this system.
func holdAck(_, _ string, _ syscall.RawConn) error { return nil }

// skipTimeWait sends FIN. Close then resets the connection unless the target has closed it too.
func skipTimeWait(c *net.TCPConn) {
	_ = c.CloseWrite()
	_ = c.SetLinger(0)
}

// control refuses an interface: only Linux binds sockets to one.
func (o origin) control(_, _ string, _ syscall.RawConn) error {
	if o.device != "" {
		return syscall.ENODEV
	}
	return nil
}
