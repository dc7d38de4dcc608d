package nodetest

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"time"

	"github.com/rota-dns/rota/internal/discover"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/sim"
	"github.com/rota-dns/rota/internal/util/clock"
)

// SetStatus sets the result of the next probes of endpoints, which are written as for SetDialError.
func (w *Machines) SetStatus(status rota.Status, endpoints ...string) {
	errorOf := map[rota.Status]error{rota.Down: syscall.ECONNREFUSED, rota.Unknown: syscall.ENOBUFS}
	w.SetDialError(errorOf[status], endpoints...)
}

// FailForAWhile lets an endpoint fail and return.
func (c *Cluster) FailForAWhile(endpoint string) {
	c.SetStatus(rota.Down, endpoint)
	time.Sleep(15 * time.Second)
	c.SetStatus(rota.Up, endpoint)
	time.Sleep(5 * time.Second)
}

// SetDialError lets connections to endpoints fail: all, those from one node, or those to one port, as in "192.0.2.1",
// "a 192.0.2.1" and "192.0.2.1:81". With ETIMEDOUT they get no answer; nil ends the fault.
func (w *Machines) SetDialError(err error, endpoints ...string) {
	w.c.mu.Lock()
	defer w.c.mu.Unlock()
	for _, e := range endpoints {
		w.dialErrors[e] = err
	}
}

// DialError returns what SetDialError has set for exactly this text.
func (w *Machines) DialError(endpoint string) error {
	w.c.mu.Lock()
	defer w.c.mu.Unlock()
	return w.dialErrors[endpoint]
}

// networkWithEndpoints is the network of a process on a simulated machine.
type networkWithEndpoints struct {
	*sim.Process
	from *Node
}

// DialContext connects to another node, or below port 1024 to an endpoint, which sends nothing.
func (n networkWithEndpoints) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(address)
	if err != nil || to.Port() >= 1024 {
		return n.Process.DialContext(ctx, network, address)
	}
	c, host := n.from.Cluster, to.Addr().String()
	if c.Endpoints != nil {
		return c.Endpoints(ctx, n.from.Host, host)
	}
	for c.Net.Link(n.from.Host, host) == sim.Broken {
		if err := clock.Pause(ctx, time.Second, nil); err != nil { // TCP repeats the handshake
			return nil, syscall.ETIMEDOUT
		}
	}
	err = cmp.Or(c.DialError(n.from.Name+" "+host), c.DialError(address), c.DialError(host))
	if errors.Is(err, syscall.ETIMEDOUT) {
		<-ctx.Done()
	}
	if err != nil {
		return nil, err
	}
	conn, endpoint := net.Pipe()
	return conn, endpoint.Close()
}

// SetHostName sets what resolvers answer for a name that ends with a dot: addresses, or the targets of SRV records,
// separated by spaces. Without any, a lookup fails.
func (w *Machines) SetHostName(name, values string) {
	w.c.mu.Lock()
	defer w.c.mu.Unlock()
	w.hostNames[name] = values
}

// Lookups returns how many host names the node has looked up since ForgetLookups.
func (m *Node) Lookups() int {
	m.Cluster.mu.Lock()
	defer m.Cluster.mu.Unlock()
	return m.Cluster.lookups[m.Name]
}

// ForgetLookups sets the Lookups of all nodes to 0.
func (w *Machines) ForgetLookups() {
	w.c.mu.Lock()
	defer w.c.mu.Unlock()
	clear(w.lookups)
}

// lookup finds the addresses of host names, as the resolver of the node does.
func (m *Node) lookup(_ context.Context, network, name string) (a discover.Answer, err error) {
	c := m.Cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lookups[m.Name]++
	for s := range strings.FieldsSeq(c.hostNames[name]) {
		if network == "srv" {
			a.SRV = append(a.SRV, discover.SRV{Host: s, Port: 80, Weight: 1})
		} else if x := netip.MustParseAddr(s); x.Is4() == (network == "ip4") {
			a.Addresses = append(a.Addresses, x)
		}
	}
	if a.Addresses == nil && a.SRV == nil {
		return a, errors.New("server misbehaving")
	}
	return a, nil
}
