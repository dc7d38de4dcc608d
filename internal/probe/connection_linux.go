package probe

import (
	"cmp"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// holdAck lets the kernel delay the ACK that ends the TCP handshake. It is then sent together with the request, or
// replaced by the RST if nothing is sent, which saves one packet. If the kernel refuses the option, nothing else
// changes.
func holdAck(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_QUICKACK, 0)
	})
}

// skipTimeWait lets the kernel forget the connection when the target has acknowledged the FIN that Close sends (tcp(7),
// TCP_LINGER2). Later packets are answered by a reset.
func skipTimeWait(c *net.TCPConn) {
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_LINGER2, -1) })
	}
}

// control prepares a socket for the origin, as net.Dialer.Control.
func (o origin) control(_, _ string, c syscall.RawConn) error {
	var refused error
	err := c.Control(func(fd uintptr) {
		if o.addr.IsValid() { // connect chooses the port, so that targets can share one (ip(7))
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1)
		}
		if o.device != "" {
			refused = unix.BindToDevice(int(fd), o.device)
		}
	})
	return cmp.Or(err, refused)
}
