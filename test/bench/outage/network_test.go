//go:build linux

package outage

import (
	"fmt"
	"net/netip"
	"os"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/peers"
)

// outside is the place of the clients and their resolvers.
const outside = "outside"

// network has a namespace for each site and one for the clients, behind a router. No route leads out of it.
type network struct {
	b      *testing.B
	router peers.Namespace
	places map[string]*place
}

// place has the networks 10.0.N.0/24 and fd00:N::/64. Its router has the first address of each.
type place struct {
	peers.Namespace
	number, last byte // N, and the end of the last address in use
}

func (p *place) prefix() string { return fmt.Sprintf("10.0.%d.0/24", p.number) }

func (p *place) gateway() string { return fmt.Sprintf("10.0.%d.1", p.number) }

func newNetwork(b *testing.B, ipv6 bool) *network {
	n := &network{b: b, router: peers.NewNamespace(b), places: map[string]*place{}}
	n.router.Run(b, "", "sysctl", "-e", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1", "net.ipv6.conf.default.accept_dad=0")
	for i, name := range []string{ams, fra, lon, outside} {
		n.places[name] = &place{Namespace: peers.NewNamespace(b), number: byte(1 + i), last: 2}
	}
	for name, p := range n.places {
		n.ip(n.router, "link add name %s up type veth peer name uplink netns /proc/%d/fd/%d\naddr add %s/24 dev %[1]s", name, os.Getpid(), p.File.Fd(), p.gateway())
		routes := "" // no default route, so that a route can go
		for _, other := range n.places {
			if other != p {
				routes += fmt.Sprintf("\nroute add %s via %s", other.prefix(), p.gateway())
			}
		}
		n.ip(p.Namespace, "link set lo up\nlink set dev uplink up\naddr add 10.0.%d.2/24 dev uplink%s", p.number, routes)
		if ipv6 && name != lon {
			n.ip(n.router, "addr add fd00:%d::1/64 dev %s nodad", p.number, name)
			n.ip(p.Namespace, "addr add fd00:%d::2/64 dev uplink nodad\nroute add fd00::/16 via fd00:%[1]d::1", p.number)
		}
	}
	return n
}

func (n *network) ip(in peers.Namespace, format string, args ...any) {
	in.Run(n.b, fmt.Sprintf(format, args...)+"\n", "ip", "-batch", "-")
}

// newAddress gives a place a further address.
func (n *network) newAddress(site string, ipv6 bool) netip.Addr {
	p := n.places[site]
	p.last++
	a, flags := netip.AddrFrom4([4]byte{10, 0, p.number, p.last}), ""
	if ipv6 {
		a, flags = netip.AddrFrom16([16]byte{0: 0xfd, 3: p.number, 15: p.last}), "nodad"
	}
	n.ip(p.Namespace, "addr add %v dev uplink %s", a, flags)
	return a
}

// lose does to the packets of ams what a loss does.
func (n *network) lose(what loss) {
	except := ""
	switch what {
	case nothing:
		return
	case firewall:
		n.closeFromOutside(fmt.Sprintf("oifname %q", ams))
		return
	case powerAndRoute:
		n.ip(n.places[fra].Namespace, "route del %s", n.places[ams].prefix())
	case uplink:
		except = fmt.Sprintf("tcp dport %d accept; tcp sport %[1]d accept;", clusterPort)
	}
	n.router.Run(n.b, fmt.Sprintf(`table inet outage {
	chain leaving { type filter hook prerouting priority 0; %s iifname %q drop; }
	chain arriving { type filter hook forward priority 0; %[1]s oifname %[2]q drop; }
}
`, except, ams), "nft", "-f", "-")
}

// closeFromOutside lets the router drop the packets for rota's and the hosts' ports, if they match an expression of nftables.
func (n *network) closeFromOutside(match string) {
	n.router.Run(n.b, fmt.Sprintf(`table inet firewall {
	chain arriving { type filter hook forward priority 0; %s meta l4proto { tcp, udp } th dport { 53, %d, %d, %d } drop; }
}
`, match, servicePort, checkPort, clusterPort), "nft", "-f", "-")
}

// silence drops the packets of an IPv4 address in a site.
func (n *network) silence(site string, a netip.Addr) {
	n.places[site].Run(n.b, fmt.Sprintf(`table ip host {
	chain arriving { type filter hook input priority 0; ip daddr %v drop; }
	chain leaving { type filter hook output priority 0; ip saddr %[1]v drop; }
}
`, a), "nft", "-f", "-")
}

// cutLine drops the packets between ams and fra.
func (n *network) cutLine() {
	n.router.Run(n.b, fmt.Sprintf(`table inet line {
	chain between { type filter hook forward priority 0; iifname { %q, %q } oifname { %[1]q, %[2]q } drop; }
}
`, ams, fra), "nft", "-f", "-")
}
