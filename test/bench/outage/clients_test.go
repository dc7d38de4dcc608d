//go:build linux

package outage

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
)

// How often each name server and each resolver is asked.
const askServer, askResolver = 200 * time.Millisecond, 500 * time.Millisecond

// installation has the name servers of rota or of gdnsd, and the resolvers that ask them.
type installation struct{ servers, resolvers []*server }

// server is a name server or a resolver, as clients see it.
type server struct {
	name, site string
	address    netip.Addr
	conn       *dns.Conn
	qtype      uint16
	samples    samples
}

// newServer gives a server its address, and connects the clients to it.
func (l *lab) newServer(program, site string) *server {
	return l.serverAt(program, site, l.newAddress(site, false))
}

// serverOn is newServer, or with onHost a server on the first host.
func (l *lab) serverOn(program, site string, onHost bool) *server {
	if h := l.pools[0].hosts[0]; onHost {
		return l.serverAt(program, cmp.Or(h.site, ams), h.address)
	}
	return l.newServer(program, site)
}

func (l *lab) serverAt(program, site string, a netip.Addr) *server {
	c, err := l.dial("udp", netip.AddrPortFrom(a, 53), 0)
	if err != nil {
		l.b.Fatal(err)
	}
	l.b.Cleanup(func() { c.Close() })
	s := &server{name: program + " at " + a.String(), site: site, address: a, conn: &dns.Conn{Conn: c}, qtype: dns.TypeA}
	if l.ipv6 {
		s.qtype = dns.TypeAAAA
	}
	return s
}

// dial connects as a client.
func (l *lab) dial(network string, to netip.AddrPort, limit time.Duration) (c net.Conn, err error) {
	l.places[outside].Within(func() { c, err = net.DialTimeout(network, to.String(), limit) })
	return c, err
}

// reachedOf returns the name servers that clients reach during the outage. One of them that does not answer loses all its clients.
func (l *lab) reachedOf(in installation) []*server {
	return slices.DeleteFunc(slices.Clone(in.servers), func(s *server) bool { return !l.reached(s.site) })
}

// startClients lets clients fill the caches until the outage begins, and measure it from then on.
func (l *lab) startClients(length time.Duration) {
	serving := map[string][]netip.Addr{} // without names that have no host left: no answer could help their clients
	cached := map[string][]netip.Addr{}  // one name of each service, to save processor time
	for _, p := range l.pools {
		if hosts := l.addresses(p, l.serves); len(hosts) > 0 {
			cached[p.names[0]] = hosts
			for _, name := range p.names {
				serving[name] = hosts
			}
		}
	}
	if len(l.rota.resolvers) > 0 {
		l.clients.Go(func() { l.countUnavailable(slices.Collect(maps.Keys(cached)), length) })
	}
	for _, in := range []installation{l.rota, l.gdnsd} {
		for _, s := range l.reachedOf(in) {
			l.clients.Go(func() {
				<-l.failed
				s.watch(serving, l.began, length, askServer)
			})
		}
		for i, s := range in.resolvers {
			l.clients.Go(func() {
				// The first queries are spread over one TTL, so the caches end at different times.
				for pause := ttl * time.Duration(i) / time.Duration(len(in.resolvers)); ; pause = askResolver {
					select {
					case <-time.After(pause):
						s.askAll(cached)
					case <-l.failed:
						s.watch(cached, l.began, length, askResolver)
						return
					}
				}
			})
		}
	}
}

// watch takes samples until the time is over.
func (s *server) watch(serving map[string][]netip.Addr, began time.Time, length, every time.Duration) {
	for tick := time.Tick(every); ; <-tick {
		at := min(time.Since(began), length)
		if s.samples = append(s.samples, sample{at, s.askAll(serving)}); at == length {
			return
		}
	}
}

// askAll judges the answers for all names. serving has the hosts of each name that serve.
func (s *server) askAll(serving map[string][]netip.Addr) (mean shares) {
	for name, hosts := range serving {
		x, n := sharesOf(s.ask(name), hosts), float64(len(serving))
		mean.lost, mean.missing = mean.lost+x.lost/n, mean.missing+x.missing/n
	}
	return mean
}

// ask returns the addresses of a name. Like a resolver, it asks again if no answer comes.
func (s *server) ask(name string) (addresses []netip.Addr) {
	q := new(dns.Msg).SetQuestion(name, s.qtype).SetEdns0(1232, false)
	for range 3 {
		in, _, err := (&dns.Client{Timeout: time.Second}).ExchangeWithConn(q, s.conn)
		if err != nil {
			continue
		}
		for _, rr := range in.Answer {
			switch rr := rr.(type) {
			case *dns.A:
				addresses = append(addresses, netip.AddrFrom4([4]byte(rr.A.To4())))
			case *dns.AAAA:
				addresses = append(addresses, netip.AddrFrom16([16]byte(rr.AAAA)))
			}
		}
		break
	}
	return addresses
}

// seconds returns the figure of the table for clients that use these servers equally.
func (l *lab) seconds(of ...*server) (sum float64) {
	for _, s := range of {
		if l.onlyChecksFail() {
			sum += s.samples.seconds().missing
		} else {
			sum += s.samples.seconds().lost
		}
	}
	return sum / float64(len(of))
}

// fenceHasPermit returns an error until the second node is a voter, which is some seconds after its first report.
func (l *lab) fenceHasPermit() error {
	in, _, err := (&dns.Client{Timeout: time.Second}).ExchangeWithConn(new(dns.Msg).SetQuestion("_rota."+zone, dns.TypeTXT), l.rota.servers[0].conn)
	if err == nil && !strings.Contains(fmt.Sprint(in.Answer), "voters=") {
		return fmt.Errorf("the fence names no voters: %v", in.Answer)
	}
	return err
}
