//go:build linux

package probing

import (
	"crypto/tls"
	"encoding/binary"
	"net"
	"net/netip"
	"runtime"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/rota-dns/rota/internal/rota"
)

// A bare prober makes only the system calls that a check needs: it has no timeouts and stores no results. Its speed
// is the limit that the kernel, or with TLS crypto/tls, sets on this machine.

const (
	bareInFlight = 128
	bareBatch    = 64
)

// runBare is a process with a bare prober.
func runBare() {
	answerer(func(j job) progress {
		go func() {
			runtime.LockOSThread()
			switch c := j.Check; {
			case c.Kind == rota.KindICMP:
				bareEchoes(j.Targets)
			case c.Kind == rota.KindHTTPS:
				bareHandshakes(j.Targets)
			case c.Reuse:
				bareKept(j.Targets)
			default:
				bareFresh(j.Targets, c)
			}
		}()
		return progress{}
	})
}

var bareRequest = []byte("GET / HTTP/1.1\r\nHost: 127.1.1.1:8080\r\nUser-Agent: rota\r\nAccept: */*\r\nAccept-Encoding: identity\r\n\r\n")

// bareFresh connects to one target after another, requests a page (not for TCP checks), and resets the connection.
func bareFresh(targets int, c rota.Check) {
	poll := must(unix.EpollCreate1(0))
	next := 0
	begin := func() {
		fd := must(unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK, 0))
		must(0, unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_QUICKACK, 0))
		if err := unix.Connect(fd, &unix.SockaddrInet4{Port: int(c.Port), Addr: address(next).As4()}); err != unix.EINPROGRESS {
			must(0, err)
		}
		next = (next + 1) % targets
		must(0, unix.EpollCtl(poll, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLOUT | unix.EPOLLET, Fd: int32(fd)}))
	}
	for range min(bareInFlight, targets) {
		begin()
	}
	buf := make([]byte, 4<<10)
	bareEvents(poll, func(fd int, what uint32) {
		if c.Kind == rota.KindHTTP {
			if what&unix.EPOLLIN == 0 {
				must(rawCall(unix.SYS_SENDTO, fd, unsafe.Pointer(&bareRequest[0]), len(bareRequest), unix.MSG_NOSIGNAL))
				return
			}
			must(rawCall(unix.SYS_READ, fd, unsafe.Pointer(&buf[0]), len(buf), 0))
		}
		must(0, unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1}))
		must(0, unix.Close(fd))
		begin()
	})
}

// bareEvents reports the events of sockets, for ever.
func bareEvents(poll int, happened func(fd int, what uint32)) {
	events := make([]unix.EpollEvent, 256)
	for {
		n, err := unix.EpollWait(poll, events, -1)
		if err == unix.EINTR {
			continue
		}
		for _, e := range events[:must(n, err)] {
			happened(int(e.Fd), e.Events)
		}
	}
}

// bareKept requests one page after another over one connection to each target.
func bareKept(targets int) {
	poll := must(unix.EpollCreate1(0))
	fds := make([]int, targets)
	for i := range fds {
		fds[i] = must(unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0))
		must(0, unix.Connect(fds[i], &unix.SockaddrInet4{Port: portHTTP, Addr: address(i).As4()}))
		must(0, unix.SetNonblock(fds[i], true))
		must(0, unix.EpollCtl(poll, unix.EPOLL_CTL_ADD, fds[i], &unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLET, Fd: int32(fds[i])}))
	}
	next := 0
	ask := func() {
		must(rawCall(unix.SYS_SENDTO, fds[next], unsafe.Pointer(&bareRequest[0]), len(bareRequest), unix.MSG_NOSIGNAL))
		next = (next + 1) % len(fds)
	}
	for range min(bareInFlight, targets) {
		ask()
	}
	buf := make([]byte, 4<<10)
	bareEvents(poll, func(fd int, _ uint32) {
		must(rawCall(unix.SYS_READ, fd, unsafe.Pointer(&buf[0]), len(buf), 0))
		ask()
	})
}

// bareHandshakes requests one page after another, each over a new connection. It accepts every certificate.
func bareHandshakes(targets int) {
	conf := &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.CurveP256}}
	request := []byte("GET / HTTP/1.1\r\nHost: " + serverName + "\r\nConnection: close\r\n\r\n")
	var next atomic.Int64
	ask := func() {
		buf := make([]byte, 4<<10)
		for {
			to := netip.AddrPortFrom(address(int(next.Add(1))%targets), portHTTPS)
			raw := must(net.DialTCP("tcp", nil, net.TCPAddrFromAddrPort(to)))
			c := tls.Client(raw, conf)
			must(c.Write(request)) // with the handshake
			must(c.Read(buf))
			_ = raw.SetLinger(0)
			_ = raw.Close()
		}
	}
	for range bareInFlight {
		go ask()
	}
	select {}
}

// bareEchoes sends an echo request to one target after another, and reads the replies.
func bareEchoes(targets int) {
	fd := must(unix.Socket(unix.AF_INET, unix.SOCK_RAW, unix.IPPROTO_ICMP))
	must(0, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 4<<20))
	must(0, unix.SetsockoptInt(fd, unix.SOL_RAW, unix.ICMP_FILTER, ^1)) // only echo replies
	type message struct {
		unix.Msghdr
		_ uint32 // the size of what was received
	}
	var out, in [bareBatch]message
	var to [bareBatch]unix.RawSockaddrInet4
	var vectors [2 * bareBatch]unix.Iovec
	var data [2 * bareBatch][128]byte
	prepare := func(m *message, i, size int) {
		vectors[i].Base = &data[i][0]
		vectors[i].SetLen(size)
		m.Iov = &vectors[i]
		m.SetIovlen(1)
	}
	const size = 32
	for i := range bareBatch {
		prepare(&out[i], i, size)
		prepare(&in[i], bareBatch+i, len(data[0]))
		out[i].Name, out[i].Namelen = (*byte)(unsafe.Pointer(&to[i])), unix.SizeofSockaddrInet4
		data[i][0], data[i][5] = 8, 1 // an echo request with the identifier 1; all zeros would be answered with a wrong checksum
		binary.BigEndian.PutUint16(data[i][2:], ^uint16(8<<8+1))
	}
	for next := 0; ; {
		for i := range to {
			to[i] = unix.RawSockaddrInet4{Family: unix.AF_INET, Addr: address(next).As4()}
			next = (next + 1) % targets
		}
		runtime.Gosched() // let the goroutine run that reports the progress
		must(rawCall(unix.SYS_SENDMMSG, fd, unsafe.Pointer(&out), len(out), 0))
		for left := len(in); left > 0; {
			n, err := rawCall(unix.SYS_RECVMMSG, fd, unsafe.Pointer(&in), len(in), unix.MSG_DONTWAIT)
			if err == unix.EAGAIN {
				break // the others come with the next call
			}
			left -= must(n, err)
		}
	}
}

// rawCall makes a system call without telling Go's scheduler.
func rawCall(call uintptr, fd int, data unsafe.Pointer, size, flags int) (int, error) {
	n, _, errno := unix.RawSyscall6(call, uintptr(fd), uintptr(data), uintptr(size), uintptr(flags), 0, 0)
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
