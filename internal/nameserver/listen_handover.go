package nameserver

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// SocketStore keeps sockets open when the process ends.
type SocketStore interface {
	Add(a netip.AddrPort, fd int)
	Remove(a netip.AddrPort) // all sockets of the address; they may be closed a moment later
}

// Sockets are the listening sockets of a process, which it gets from the last one and leaves to the next. While no process reads them, queries wait in the
// kernel. They change only in Server.Listen, KeepOnly and Close. A nil *Sockets keeps nothing.
type Sockets struct {
	store    SocketStore
	open     map[netip.AddrPort]descriptors
	released bool // the store may still have an address that was removed
}

// descriptors are the sockets of one address. They are no os.File, because Go would ask the kernel to report each of their packets.
type descriptors struct{ udp, tcp []int }

// NewSockets returns an empty set.
func NewSockets(store SocketStore) *Sockets {
	return &Sockets{store: store, open: map[netip.AddrPort]descriptors{}}
}

// Inherit takes over descriptors of the last process, which may still use them.
func (k *Sockets) Inherit(fds []int) {
	for _, fd := range fds {
		k.put(fd)
	}
}

// put takes over a descriptor and returns its address. If it has none, it is closed.
func (k *Sockets) put(fd int) netip.AddrPort {
	name, _ := syscall.Getsockname(fd)
	kind, err := syscall.GetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_TYPE)
	a := addrPort(name)
	if err != nil || !a.IsValid() {
		unix.Close(fd)
		return a
	}
	if six, ok := name.(*syscall.SockaddrInet6); ok && six.ZoneId != 0 {
		if link, err := net.InterfaceByIndex(int(six.ZoneId)); err == nil {
			a = netip.AddrPortFrom(a.Addr().WithZone(link.Name), a.Port())
		}
	}
	d := k.open[a]
	if kind == syscall.SOCK_DGRAM {
		d.udp = append(d.udp, fd)
	} else {
		d.tcp = append(d.tcp, fd)
	}
	k.open[a] = d
	return a
}

// add keeps the new sockets of an address. TCP comes last, so whoever has it has all.
func (k *Sockets) add(udp []*net.UDPConn, tcp *net.TCPListener) (err error) {
	if k == nil {
		return nil
	}
	for _, c := range udp {
		err = errors.Join(err, k.addCopy(c))
	}
	return errors.Join(err, k.addCopy(tcp))
}

func (k *Sockets) addCopy(c syscall.Conn) error {
	fd, err := descriptorOf(c)
	if err == nil {
		k.store.Add(k.put(fd), fd)
	}
	return err
}

// descriptorOf returns a new descriptor for a socket.
func descriptorOf(c syscall.Conn) (fd int, err error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return -1, err
	}
	closed := raw.Control(func(own uintptr) { fd, err = unix.FcntlInt(own, unix.F_DUPFD_CLOEXEC, 0) })
	return fd, errors.Join(closed, err)
}

// releaseTime is how long a SocketStore may take to close a socket. Until then 192.0.2.53:53 keeps a new socket from listening on :53.
const releaseTime = 5 * time.Second

// getOrBind returns the sockets of an address, and makes them with bind if there are none. Unless tcp is nil, the caller has to close them, also after an error.
func (k *Sockets) getOrBind(a netip.AddrPort, bind func(netip.AddrPort) ([]*net.UDPConn, *net.TCPListener, error)) (udp []*net.UDPConn, tcp *net.TCPListener, err error) {
	if udp, tcp, err = k.get(a); err != nil {
		return nil, nil, fmt.Errorf("dns: take over the sockets of %s: %w", a, err)
	}
	if tcp != nil {
		return udp, tcp, nil
	}
	udp, tcp, err = bind(a)
	for begun := time.Now(); errors.Is(err, syscall.EADDRINUSE) && k != nil && k.released && time.Since(begun) < releaseTime; {
		time.Sleep(5 * time.Millisecond)
		udp, tcp, err = bind(a)
	}
	if err != nil {
		return nil, nil, err
	}
	return udp, tcp, k.add(udp, tcp)
}

// get returns copies of the sockets of an address; tcp is nil if there are none.
func (k *Sockets) get(a netip.AddrPort) (udp []*net.UDPConn, tcp *net.TCPListener, err error) {
	if k == nil || k.open[a].tcp == nil {
		return nil, nil, nil
	}
	for _, fd := range k.open[a].udp {
		c, err := socketOf(fd, net.FilePacketConn)
		if err != nil {
			return nil, nil, err
		}
		udp = append(udp, c.(*net.UDPConn))
	}
	l, err := socketOf(k.open[a].tcp[0], net.FileListener)
	tcp, _ = l.(*net.TCPListener)
	return udp, tcp, err
}

// socketOf calls open with a copy of a descriptor.
func socketOf[T any](fd int, open func(*os.File) (T, error)) (none T, err error) {
	if fd, err = unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0); err != nil {
		return none, err
	}
	f := os.NewFile(uintptr(fd), "socket")
	defer f.Close()
	return open(f)
}

// KeepOnly closes the sockets of all other addresses, also in the store, and those of an address that needs others.
func (k *Sockets) KeepOnly(listen []string, encrypted ...Encrypted) {
	if k == nil {
		return
	}
	needsUDP := map[netip.AddrPort]bool{}
	want := func(listen []string, udp bool) {
		for _, l := range listen {
			all, _ := listenAddresses(l) // Listen reports the error
			for _, a := range all {
				needsUDP[a] = udp
			}
		}
	}
	for _, e := range encrypted {
		want(e.Listen, false)
	}
	want(listen, true)
	for a, d := range k.open {
		if udp, wanted := needsUDP[a]; !wanted || udp != (d.udp != nil) || d.tcp == nil {
			k.close(a)
			k.store.Remove(a)
			k.released = true
		}
	}
}

// Descriptors returns all sockets, for the next process. They are valid until Close.
func (k *Sockets) Descriptors() (fds []int) {
	for _, d := range k.open {
		fds = slices.Concat(fds, d.udp, d.tcp)
	}
	return fds
}

// Close closes the sockets in this process. The store keeps them.
func (k *Sockets) Close() {
	for a := range k.open {
		k.close(a)
	}
}

func (k *Sockets) close(a netip.AddrPort) {
	for _, fd := range slices.Concat(k.open[a].udp, k.open[a].tcp) {
		unix.Close(fd)
	}
	delete(k.open, a)
}

func addrPort(a syscall.Sockaddr) netip.AddrPort {
	switch a := a.(type) {
	case *syscall.SockaddrInet4:
		return netip.AddrPortFrom(netip.AddrFrom4(a.Addr), uint16(a.Port))
	case *syscall.SockaddrInet6:
		return netip.AddrPortFrom(netip.AddrFrom16(a.Addr), uint16(a.Port))
	}
	return netip.AddrPort{}
}
