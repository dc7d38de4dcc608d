package nameserver

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"syscall"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/sockets"
)

// portTries limits the search for a port that is free for UDP and TCP, if port 0 is configured.
const portTries = 16

// Listen binds all addresses for UDP and TCP, or none if one fails. It takes over the sockets that Options.Interim or Options.Sockets have for them.
func (s *Server) Listen() error {
	if err := s.opts.Interim.listenFor(s); err != nil {
		return err
	}
	for _, a := range s.Absent() {
		s.log.Warn("this machine does not have this address yet; the name server will answer when it does", "listen", a.String())
	}
	return nil
}

// listeners are the sockets of a Server.
type listeners struct {
	udp       []*udpSocket
	tcp       []sockets.Listener
	encrypted []tlsListener
}

func (s *Server) bindAll() error {
	s.opts.Sockets.KeepOnly(s.opts.Listen, s.opts.Encrypted...)
	err := s.bind(s.opts.Listen, s.listenOn)
	for _, e := range s.opts.Encrypted {
		err = errors.Join(err, s.bindEncrypted(e))
	}
	if err != nil {
		s.close()
		s.listeners = listeners{}
	}
	return err
}

// streamListeners returns the sockets for TCP, with and without TLS.
func (s *listeners) streamListeners() []sockets.Listener {
	all := slices.Clone(s.tcp)
	for _, l := range s.encrypted {
		all = append(all, l.TCPListener)
	}
	return all
}

func addrOf(l net.Listener) netip.AddrPort {
	a := l.Addr().(*net.TCPAddr).AddrPort()
	return netip.AddrPortFrom(a.Addr().Unmap(), a.Port())
}

// Addrs returns the listening addresses, each for UDP and TCP.
func (s *Server) Addrs() []netip.AddrPort {
	out := make([]netip.AddrPort, len(s.tcp))
	for i, l := range s.tcp {
		out[i] = addrOf(l)
	}
	return out
}

// listenAddresses reads one configured address. Without a host it stands for two: all of IPv4, and all of IPv6.
func listenAddresses(listen string) ([]netip.AddrPort, error) {
	host, port, err := net.SplitHostPort(listen)
	if err != nil {
		return nil, fmt.Errorf("dns: listen on %q: %w; write it as 192.0.2.53:53, [2001:db8::53]:53 or :53", listen, err)
	}
	num, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return nil, fmt.Errorf("dns: listen on %q: port %q is not a number from 0 to 65535", listen, port)
	}
	if host == "" {
		return []netip.AddrPort{netip.AddrPortFrom(netip.IPv4Unspecified(), uint16(num)), netip.AddrPortFrom(netip.IPv6Unspecified(), uint16(num))}, nil
	}
	a, err := netip.ParseAddr(host)
	if err != nil {
		return nil, fmt.Errorf("dns: listen on %q: %q is not an IP address; a name server needs a fixed one", listen, host)
	}
	return []netip.AddrPort{netip.AddrPortFrom(a.Unmap(), uint16(num))}, nil
}

// bind calls listenOn for the configured addresses, which returns the port that it has got.
func (s *Server) bind(listen []string, listenOn func(netip.AddrPort) (uint16, error)) error {
	for _, l := range listen {
		if err := s.bindOne(l, listenOn); err != nil {
			return err
		}
	}
	return nil
}

func (s *Server) bindOne(listen string, listenOn func(netip.AddrPort) (uint16, error)) error {
	all, err := listenAddresses(listen)
	if err != nil {
		return err
	}
	used, err := listenOn(all[0])
	if err != nil || len(all) == 1 {
		return err
	}
	_, err = listenOn(netip.AddrPortFrom(all[1].Addr(), used))
	if errors.Is(err, syscall.EAFNOSUPPORT) || errors.Is(err, syscall.EADDRNOTAVAIL) {
		s.log.Info("this machine has no IPv6, so DNS is answered over IPv4 only", "listen", listen)
		return nil
	}
	return err
}

// listenOn adds the sockets for one address, and returns their port. If they are inherited, it uses all, because the kernel gives queries to each.
func (s *Server) listenOn(a netip.AddrPort) (uint16, error) {
	if s.opts.Network != nil {
		l, err := s.opts.Network.Listen(context.Background(), "tcp", a.String())
		if err != nil {
			return 0, listenError("dns", a, "tcp", err)
		}
		s.tcp = append(s.tcp, l)
		return addrOf(l).Port(), nil
	}
	conns, l, err := s.opts.Sockets.getOrBind(a, s.bindPair)
	if l == nil {
		return 0, err
	}
	s.tcp = append(s.tcp, l)
	if err := errors.Join(err, s.addUDPSockets(conns, a.Addr())); err != nil {
		return 0, listenError("dns", a, "udp", err)
	}
	return addrOf(l).Port(), nil
}

// bindPair binds one address for UDP and TCP on the same port.
func (s *Server) bindPair(a netip.AddrPort) ([]*net.UDPConn, *net.TCPListener, error) {
	udp := "udp6"
	if a.Addr().Is4() {
		udp = "udp4"
	}
	var err error
	for range portTries {
		var u *net.UDPConn
		if u, err = listenUDP(udp, a); err != nil {
			return nil, nil, listenError("dns", a, "udp", err)
		}
		port := u.LocalAddr().(*net.UDPAddr).AddrPort().Port()
		var l *net.TCPListener
		if l, err = listenTCP(netip.AddrPortFrom(a.Addr(), port)); err == nil {
			return s.forAllReaders(udp, u), l, nil
		}
		u.Close()
		if a.Port() != 0 || !errors.Is(err, syscall.EADDRINUSE) {
			break
		}
	}
	return nil, nil, listenError("dns", a, "tcp", err)
}

// forAllReaders returns as many sockets for the address of the first one as there are readers.
func (s *Server) forAllReaders(network string, first *net.UDPConn) []*net.UDPConn {
	conns := []*net.UDPConn{first}
	for len(conns) < s.opts.Readers {
		c, err := listenAgain(network, first)
		if err != nil {
			s.log.Warn("queries by UDP are answered by fewer processors than the machine has", "listen", first.LocalAddr().String(), "readers", len(conns), "err", err)
			break
		}
		conns = append(conns, c)
	}
	return conns
}

func (s *Server) addUDPSockets(conns []*net.UDPConn, a netip.Addr) (err error) {
	for _, c := range conns {
		u, uerr := newUDPSocket(c, a)
		if uerr != nil {
			c.Close()
			err = uerr
			continue
		}
		s.udp = append(s.udp, u)
	}
	return err
}

// The machine may get an address only after the start: an IPv6 address is tentative at first, DHCP is slow, or another machine has a virtual address.
// With allowAbsentAddress the socket can already listen, and answers as soon as the machine has the address.

func listenUDP(network string, a netip.AddrPort) (*net.UDPConn, error) {
	c, err := (&net.ListenConfig{Control: allowAbsentAddress}).ListenPacket(context.Background(), network, a.String())
	if err != nil {
		return nil, err
	}
	return c.(*net.UDPConn), nil
}

func listenTCP(a netip.AddrPort) (*net.TCPListener, error) {
	network := "tcp6"
	if a.Addr().Is4() {
		network = "tcp4"
	}
	// Idle connections are closed soon, so the kernel need not look whether their clients still exist: that would be four system calls for each connection.
	c := net.ListenConfig{Control: acceptWithData, KeepAlive: -1}
	c.SetMultipathTCP(false) // Go's default makes each connection cost more, and resolvers do not use it
	l, err := c.Listen(context.Background(), network, a.String())
	if err != nil {
		return nil, err
	}
	return l.(*net.TCPListener), nil
}

// Local returns addresses on which this machine itself can reach the server.
func (s *Server) Local() []netip.AddrPort {
	here, _ := s.splitAddrs()
	return here
}

// Troubles names the addresses that are absent.
func (s *Server) Troubles() (out []rota.Trouble) {
	for _, a := range s.Absent() {
		out = append(out, rota.Trouble{
			Kind: rota.TroubleDNSAddressAbsent, Subject: a.Addr().String(),
			Cause: fmt.Sprintf("this machine has no address %s, on which dns.listen wants answers: they begin when it comes (see ip address)", a.Addr()),
		})
	}
	return out
}

// Absent returns the listening addresses that the machine does not have now.
func (s *Server) Absent() []netip.AddrPort {
	_, absent := s.splitAddrs()
	return absent
}

// splitAddrs divides the listening addresses into those that the machine has and those that it does not have. For all
// addresses of a family it returns the loopback address. A machine without IPv6 has no IPv6 loopback address; then it
// is in neither list.
func (s *Server) splitAddrs() (here, absent []netip.AddrPort) {
	own, err := net.InterfaceAddrs()
	for _, a := range s.Addrs() {
		at := a.Addr()
		switch at {
		case netip.IPv4Unspecified():
			at = netip.AddrFrom4([4]byte{127, 0, 0, 1})
		case netip.IPv6Unspecified():
			at = netip.IPv6Loopback()
		}
		has := func(x net.Addr) bool {
			p, err := netip.ParsePrefix(x.String())
			return err == nil && (p.Addr() == at || at.IsLoopback() && p.Contains(at))
		}
		switch {
		case err != nil || slices.ContainsFunc(own, has):
			here = append(here, netip.AddrPortFrom(at, a.Port()))
		case at == a.Addr():
			absent = append(absent, a)
		}
	}
	return here, absent
}

// listenError adds to an error what the operator can do. block has the key listen in the configuration.
func listenError(block string, a netip.AddrPort, proto string, err error) error {
	var hint string
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		hint = "another program has it (systemd-resolved, dnsmasq and other name servers are usual); " +
			"see `ss -lnptu`, stop it, or set " + block + ".listen to an address or port that is free"
	case errors.Is(err, syscall.EACCES), errors.Is(err, syscall.EPERM):
		hint = "ports below 1024 need CAP_NET_BIND_SERVICE: set AmbientCapabilities=CAP_NET_BIND_SERVICE in the systemd unit, " +
			"or run `setcap cap_net_bind_service=+ep` on the rota binary, or set " + block + ".listen to a port above 1023"
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		hint = "this machine has no such address; set " + block + ".listen to one of its own (see `ip address`), or to :" + strconv.Itoa(int(a.Port()))
	default:
		return fmt.Errorf("dns: listen on %s/%s: %w", a, proto, err)
	}
	return fmt.Errorf("dns: listen on %s/%s: %w: %s", a, proto, cause(err), hint)
}

// cause returns the error of the system without the address, which the message already has.
func cause(err error) error {
	var no syscall.Errno
	if errors.As(err, &no) {
		return no
	}
	return err
}
