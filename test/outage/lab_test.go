package outage

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/testutil/peers"
)

const zone = "lb.example.org."

// lab has the hosts of one outage, and the two installations that check them.
type lab struct {
	*outage
	b      *testing.B
	binary string

	pools                  []pool
	servicePort, checkPort int
	failing                []net.Listener // the outage closes them
	nodeDirs               []string
	rotaDNS, gdnsdDNS      []string // addresses of name servers

	began       time.Time
	rota, gdnsd samples
}

// pool is a service with its names and addresses.
type pool struct {
	names []string
	hosts []host
}

type host struct {
	address netip.Addr
	group
}

// addresses returns those of the hosts that stand by, or of the others.
func (p *pool) addresses(standby bool) (out []netip.Addr) {
	for _, h := range p.hosts {
		if h.standby == standby {
			out = append(out, h.address)
		}
	}
	return out
}

// newLab starts everything. The hosts have addresses in 127.(100+row).0.0/16.
func newLab(b *testing.B, binary string, o *outage, row int) *lab {
	l := &lab{outage: o, b: b, binary: binary, servicePort: peers.FreePort(b)}
	if l.checkPort = l.servicePort; o.onlyChecksFail() {
		l.checkPort = peers.FreePort(b)
	}
	for i, s := range o.services {
		var p pool
		for n := range s.names {
			p.names = append(p.names, fmt.Sprintf("s%d-%d.%s", i, n, zone))
		}
		for _, g := range s.groups {
			for range g.hosts {
				h := host{netip.AddrFrom4([4]byte{127, byte(100 + row), byte(i), byte(1 + len(p.hosts))}), g}
				checked := l.listen(h.address, l.checkPort)
				if l.servicePort != l.checkPort {
					l.listen(h.address, l.servicePort)
				}
				if g.fate != lives {
					l.failing = append(l.failing, checked)
				}
				p.hosts = append(p.hosts, h)
			}
		}
		l.pools = append(l.pools, p)
	}
	l.startRota()
	l.startGdnsd()
	return l
}

func hostPort(a netip.Addr, port int) string { return net.JoinHostPort(a.String(), strconv.Itoa(port)) }

// listen accepts connections, and closes each at once.
func (l *lab) listen(a netip.Addr, port int) net.Listener {
	s, err := net.Listen("tcp", hostPort(a, port))
	if err != nil {
		l.b.Fatal(err)
	}
	l.b.Cleanup(func() { s.Close() })
	go func() {
		for {
			c, err := s.Accept()
			if err != nil {
				return
			}
			c.Close()
		}
	}()
	return s
}

// await waits until something that is needed before the outage has no error.
func (l *lab) await(ready func() error) {
	l.b.Helper()
	for end := time.Now().Add(2 * time.Minute); ; time.Sleep(200 * time.Millisecond) {
		err := ready()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			l.b.Fatalf("%s: %v\n%s", l.name, err, l.logged())
		}
	}
}

// awaitHealth waits until all nodes vote, all endpoints are up, and each name server answers with the hosts that do not stand by.
func (l *lab) awaitHealth() {
	endpoints := 0
	for _, p := range l.pools {
		endpoints += len(p.names) * len(p.hosts)
	}
	l.await(func() error { return l.lists("vantages", "state", "voting", l.nodes) })
	l.await(func() error { return l.lists("endpoints", "verdict", "up", endpoints) })
	l.await(l.answersAreRight)
}

func (l *lab) answersAreRight() error {
	for _, server := range slices.Concat(l.rotaDNS, l.gdnsdDNS) {
		for _, p := range l.pools {
			for _, name := range p.names {
				if got := ask(server, name); sharesOf(got, p.addresses(false)) != (shares{}) {
					return fmt.Errorf("before the outage, %s answers %v for %s", server, got, name)
				}
			}
		}
	}
	return nil
}

// run causes the outage and measures the answers. It may be called in any goroutine.
func (l *lab) run(length time.Duration) {
	if err := l.answersAreRight(); err != nil {
		l.b.Errorf("%s: %v", l.name, err)
	}
	l.began = time.Now()
	for _, s := range l.failing {
		s.Close()
	}
	serving := map[string][]netip.Addr{} // without names that have no host left: no answer could help their clients
	for _, p := range l.pools {
		for _, h := range p.hosts {
			c, err := net.Dial("tcp", hostPort(h.address, l.servicePort))
			if err != nil {
				continue
			}
			c.Close()
			for _, name := range p.names {
				serving[name] = append(serving[name], h.address)
			}
		}
	}
	var both sync.WaitGroup
	both.Go(func() { l.rota = watch(l.rotaDNS, serving, l.began, length) })
	both.Go(func() { l.gdnsd = watch(l.gdnsdDNS, serving, l.began, length) })
	both.Wait()
}

// seconds returns the figure of the table.
func (l *lab) seconds(of samples) float64 {
	if l.onlyChecksFail() {
		return of.seconds().missing
	}
	return of.seconds().lost
}
