package probe

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// origin is the entry of rota.Check.Source that this machine uses: an address or an interface. With the zero value the routes decide.
type origin struct {
	addr   netip.Addr
	device string
}

func (o origin) addrPort() netip.AddrPort { return netip.AddrPortFrom(o.addr, 0) }

// dialUDP returns a connected socket, which has a random port and takes datagrams only from this address.
func (o origin) dialUDP(ctx context.Context, to netip.AddrPort) (*net.UDPConn, error) {
	d := net.Dialer{Control: o.control}
	return d.DialUDP(ctx, "udp", o.addrPort(), to)
}

// probeFromSource is probeKind for a check with a source.
func probeFromSource(ctx context.Context, r *run) finding {
	own, err := r.p.interfaces.addresses()
	if err != nil {
		return missingLocally("source: %v", err)
	}
	if r.from = chooseOrigin(r.plan.check.Source, own, r.addr); r.from == (origin{}) {
		return missingLocally("source: this machine has no usable address for %v among %s", r.addr, strings.Join(r.plan.check.Source, ", "))
	}
	r.ping = &pinger{log: r.p.log, open: r.from.openSocket} // the shared sockets are not bound
	defer r.ping.close()
	f := probeKind(ctx, r)
	if (f.class == rota.ClassTimeout || f.class == rota.ClassUnreachable) && lacksRoute(r.from.device, r.addr) {
		f = noRoute("source: %s has no route to %v; add one, or write an address as source", r.from.device, r.addr)
	}
	f.onlyThisCheck = f.status == rota.Unknown // checks without this source may still work
	return f
}

// ownAddress is an address of an interface that is up.
type ownAddress struct {
	device string
	prefix netip.Prefix
}

// chooseOrigin returns the first source that this machine has and that fits the target, or the zero value. Trying to bind would not tell: with
// ip_nonlocal_bind it works for any address, no answer would arrive, and the target would seem down.
func chooseOrigin(sources []string, own []ownAddress, to netip.Addr) origin {
	for _, source := range sources {
		addr, _ := netip.ParseAddr(source)
		for _, o := range own {
			switch a := o.prefix.Addr(); {
			case a.Is4() != to.Is4(), a.IsLinkLocalUnicast() != to.IsLinkLocalUnicast(), a.IsLoopback() != to.IsLoopback():
			case source == o.device:
				return origin{device: source}
			case addr == a, a.IsLoopback() && o.prefix.Contains(addr):
				return origin{addr: addr.WithZone(to.Zone())}
			}
		}
	}
	return origin{}
}

// interfaceCache keeps the addresses of this machine for a second. The zero value is ready.
type interfaceCache struct {
	mu  sync.Mutex // guards what follows
	at  time.Time
	own []ownAddress
	err error
}

func (c *interfaceCache) addresses() ([]ownAddress, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.at) >= time.Second {
		c.own, c.err = ownAddresses()
		c.at = time.Now()
	}
	return c.own, c.err
}

func ownAddresses() (own []ownAddress, err error) {
	interfaces, err := net.Interfaces()
	for _, i := range interfaces {
		if i.Flags&net.FlagRunning == 0 {
			continue
		}
		addrs, err := i.Addrs()
		if err != nil {
			return nil, err
		}
		for _, a := range addrs {
			if p, err := netip.ParsePrefix(a.String()); err == nil {
				own = append(own, ownAddress{i.Name, p})
			}
		}
	}
	return own, err
}
