package sim

import (
	"context"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"github.com/rota-dns/rota/internal/util/sockets"
)

// Process has the TCP and unix sockets of one process. It is a sockets.Network for a synctest bubble.
type Process struct {
	net  *Network
	host string

	// Guarded by net.mu.
	killed bool
	conns  map[*conn]bool
}

// Process returns a new process on the machine with an IP address. The faults of that address affect its connections to other machines.
func (n *Network) Process(host string) *Process {
	return &Process{net: n, host: host, conns: map[*conn]bool{}}
}

// Kill closes all connections and frees the ports, as the kernel does after SIGKILL. Whatever the code of the process still does reaches nobody.
func (p *Process) Kill() {
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	p.killed = true
	for c := range p.conns {
		c.close()
	}
	for at, l := range p.net.listeners {
		if l.process == p {
			delete(p.net.listeners, at)
		}
	}
}

// socketName says where a listener is: at a port or at a path. A port is open on all addresses of its machine.
type socketName struct {
	host string
	port int
	path string
}

// resolve reads an address. For port 0 it chooses one. net.mu is held.
func (p *Process) resolve(network, address string) (socketName, net.Addr, error) {
	if p.killed {
		return socketName{}, nil, net.ErrClosed
	}
	if network == "unix" {
		return socketName{host: p.host, path: address}, &net.UnixAddr{Net: network, Name: address}, nil
	}
	if host, port, err := net.SplitHostPort(address); err == nil && host == "" {
		address = "0.0.0.0:" + port
	}
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return socketName{}, nil, err
	}
	addr, host := net.TCPAddrFromAddrPort(at), at.Addr().String()
	if at.Addr().IsLoopback() || at.Addr().IsUnspecified() {
		host = p.host
	}
	if addr.Port == 0 {
		addr.Port = p.net.nextPort()
	}
	return socketName{host: host, port: addr.Port}, addr, nil
}

// nextPort returns an ephemeral port. n.mu is held.
func (n *Network) nextPort() int {
	n.ports++
	return 1<<15 + n.ports%(1<<15)
}

// Listen implements sockets.Network.
func (p *Process) Listen(_ context.Context, network, address string) (sockets.Listener, error) {
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	name, addr, err := p.resolve(network, address)
	switch {
	case err != nil:
		return nil, err
	case name.host != p.host:
		return nil, syscall.EADDRNOTAVAIL
	case p.net.listeners[name] != nil:
		return nil, syscall.EADDRINUSE
	}
	l := &listener{process: p, name: name, addr: addr, wake: time.NewTimer(0)}
	p.net.listeners[name] = l
	return l, nil
}

// DialContext implements sockets.Network. Like TCP, it repeats a lost handshake each second.
func (p *Process) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	for {
		c, wait, err := p.connect(network, address)
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			if err = ctx.Err(); c != nil {
				_ = c.Close()
			}
		}
		if err != nil {
			return nil, &net.OpError{Op: "dial", Net: network, Err: err}
		}
		if c != nil {
			return c, nil
		}
	}
}

// connect tries one handshake, and returns how long it takes. If it is lost, there is neither a connection nor an error.
func (p *Process) connect(network, address string) (*conn, time.Duration, error) {
	n := p.net
	n.mu.Lock()
	defer n.mu.Unlock()
	to, remote, err := p.resolve(network, address)
	if err != nil {
		return nil, goodDelay, err
	}
	took, l := n.packetDelay(p.host, to.host)+n.packetDelay(to.host, p.host), n.listeners[to]
	dialed := [2]string{p.host, to.host}
	switch {
	case n.noLookups[p.host] && to.host != p.host:
		return nil, took, errUnknown
	case n.firewalls[dialed], n.losesPacket(p.host, to.host), n.losesPacket(to.host, p.host):
		return nil, time.Second, nil
	case l == nil:
		return nil, took, syscall.ECONNREFUSED
	}
	local := remote
	if tcp, ok := remote.(*net.TCPAddr); ok {
		from := netip.MustParseAddr(p.host)
		if to.host == p.host {
			from = tcp.AddrPort().Addr()
		}
		local = net.TCPAddrFromAddrPort(netip.AddrPortFrom(from, uint16(n.nextPort())))
	}
	c, accepted := p.newConn(local), l.process.newConn(remote)
	c.peer, accepted.peer = accepted, c
	c.dialed, accepted.dialed = dialed, dialed
	l.backlog = append(l.backlog, accepted)
	l.wake.Reset(0)
	return c, took, nil
}

// listener lets one goroutine at a time accept connections.
type listener struct {
	process *Process
	name    socketName
	addr    net.Addr

	// Guarded by Network.mu.
	wake     *time.Timer // Accept waits for it
	backlog  []*conn
	deadline time.Time
	closed   bool
}

func (l *listener) Addr() net.Addr { return l.addr }

func (l *listener) Accept() (net.Conn, error) {
	n := l.process.net
	n.mu.Lock()
	defer n.mu.Unlock()
	for {
		switch {
		case l.closed:
			return nil, net.ErrClosed
		case hasPassed(l.deadline):
			return nil, os.ErrDeadlineExceeded
		case len(l.backlog) > 0:
			c := l.backlog[0]
			l.backlog = l.backlog[1:]
			return c, nil
		case !l.deadline.IsZero():
			l.wake.Reset(time.Until(l.deadline))
		}
		n.mu.Unlock()
		<-l.wake.C
		n.mu.Lock()
	}
}

func (l *listener) SetDeadline(t time.Time) error {
	l.process.net.mu.Lock()
	defer l.process.net.mu.Unlock()
	l.deadline = t
	l.wake.Reset(0)
	return nil
}

func (l *listener) Close() error {
	n := l.process.net
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners[l.name] == l {
		delete(n.listeners, l.name)
	}
	for _, c := range l.backlog {
		c.close()
	}
	l.closed = true
	l.wake.Reset(0)
	return nil
}
