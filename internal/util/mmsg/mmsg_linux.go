package mmsg

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Message is one datagram (struct mmsghdr). Its pointers must stay valid while a call runs.
type Message struct {
	unix.Msghdr
	Len uint32 // octets received or sent
}

// Receive reads as many datagrams as there are and m has room for. It never waits: without a datagram it returns EAGAIN.
func Receive(fd int, m []Message) (int, syscall.Errno) {
	return call(unix.SYS_RECVMMSG, fd, m)
}

// ReceiveSoon is Receive, but without a datagram it waits for one, as long as SO_RCVTIMEO of the socket says. The socket must be in blocking mode.
func ReceiveSoon(fd int, m []Message) (int, syscall.Errno) {
	n, _, errno := unix.Syscall6(unix.SYS_RECVMMSG, uintptr(fd), uintptr(unsafe.Pointer(&m[0])), uintptr(len(m)), unix.MSG_WAITFORONE, 0, 0)
	if errno != 0 {
		return 0, errno
	}
	return int(n), 0
}

// Send sends the datagrams in their order, and returns how many it has sent. It never waits: if the socket has no room, it returns EAGAIN. An error belongs to the
// first datagram that was not sent, and is only returned if that is the first of m.
func Send(fd int, m []Message) (int, syscall.Errno) {
	return call(unix.SYS_SENDMMSG, fd, m)
}

// call uses a raw system call, which the Go scheduler does not notice, so it must not wait.
func call(trap uintptr, fd int, m []Message) (int, syscall.Errno) {
	if len(m) == 0 {
		return 0, 0
	}
	n, _, errno := unix.RawSyscall6(trap, uintptr(fd), uintptr(unsafe.Pointer(&m[0])), uintptr(len(m)), unix.MSG_DONTWAIT, 0, 0)
	if errno != 0 {
		return 0, errno
	}
	return int(n), 0
}
