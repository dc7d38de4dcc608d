//go:build linux

package outage

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const zone = "lb.example.org."

// Hosts serve clients on one port, and are checked on another, so that a check can fail alone.
const servicePort, checkPort, clusterPort = 80, 8080, 3648

// lab has the hosts of one outage, the two installations that check them, and their clients.
type lab struct {
	*outage
	*network
	b             *testing.B
	binary, check string

	pools       []pool
	nodeDirs    []string
	rota, gdnsd installation

	faults  []func()      // what the outage does to hosts and processes
	failed  chan struct{} // closed when began is set
	began   time.Time
	clients sync.WaitGroup
	inbox   inbox
	counted []float64 // seconds of the outage that each reached node shows as unavailable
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

// addresses returns those of some hosts, in the family that clients use.
func (l *lab) addresses(p pool, of func(host) bool) (out []netip.Addr) {
	for _, h := range p.hosts {
		if h.address.Is6() == l.ipv6 && of(h) {
			out = append(out, h.address)
		}
	}
	return out
}

// serves reports whether a host serves clients during the outage.
func (l *lab) serves(h host) bool {
	return l.reached(h.site) && (h.fate == lives || h.fate == failsCheck)
}

// newLab starts the hosts and rota.
func newLab(b *testing.B, binary string, o *outage, check string) *lab {
	l := &lab{outage: o, network: newNetwork(b, o.ipv6), b: b, binary: binary, check: check, failed: make(chan struct{})}
	for i, s := range o.services {
		var p pool
		for n := range s.names {
			p.names = append(p.names, fmt.Sprintf("s%d-%d.%s", i, n, zone))
		}
		for _, g := range s.groups {
			for range g.hosts {
				p.hosts = append(p.hosts, l.startHost(g, false))
				if o.ipv6 {
					p.hosts = append(p.hosts, l.startHost(g, true))
				}
			}
		}
		l.pools = append(l.pools, p)
	}
	l.startRota()
	return l
}

// startPeers starts gdnsd, and so many resolvers for it and for rota.
func (l *lab) startPeers(resolvers int) *lab {
	for _, site := range l.nodes {
		l.startGdnsd(site)
	}
	for range resolvers {
		l.startUnbound(&l.rota)
		l.startUnbound(&l.gdnsd)
	}
	return l
}

func (l *lab) startHost(g group, ipv6 bool) host {
	site := cmp.Or(g.site, ams)
	h := host{l.newAddress(site, ipv6), g}
	for _, port := range []uint16{servicePort, checkPort} {
		var broken atomic.Bool
		web := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if broken.Load() {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		})}
		l.places[site].Within(func() {
			socket, err := net.Listen("tcp", netip.AddrPortFrom(h.address, port).String())
			if err != nil {
				l.b.Fatal(err)
			}
			go web.Serve(socket)
		})
		stop := func() { web.Close() }
		l.b.Cleanup(stop)
		switch {
		case g.fate == answers503:
			l.faults = append(l.faults, func() { broken.Store(true) })
		case g.fate == dies, g.fate == failsCheck && port == checkPort:
			l.faults = append(l.faults, stop)
		}
	}
	if g.fate == isClosed {
		l.faults = append(l.faults, func() { l.closeFromOutside("ip daddr " + h.address.String()) })
	}
	if g.fate == losesPower {
		l.faults = slices.Insert(l.faults, 0, func() { l.silence(site, h.address) })
	}
	return h
}

// await waits until something that is needed before the outage has no error.
func (l *lab) await(ready func() error) {
	l.b.Helper()
	for end := time.Now().Add(5 * time.Minute); ; time.Sleep(200 * time.Millisecond) {
		err := ready()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			l.b.Fatalf("%s: %v\n%s", l.name, err, l.logged())
		}
	}
}

// prepare waits until all nodes vote and all endpoints are up, and does what comes before the outage.
func (l *lab) prepare() {
	endpoints := 0
	if l.fullDisk {
		endpoints = len(spare)
	}
	for _, p := range l.pools {
		endpoints += len(p.names) * len(p.hosts)
	}
	l.await(func() error { return l.lists("vantages", "state", "voting", len(l.nodes)) })
	l.await(func() error { return l.lists("endpoints", "verdict", "up", endpoints) })
	for _, p := range l.pools {
		for _, a := range l.addresses(p, func(h host) bool { return h.drained }) {
			if _, err := l.command(0, "drain", a.String(), "--reason", "deploy"); err != nil {
				l.b.Fatal(err)
			}
		}
	}
	l.await(l.answersAreRight)
	if l.bind && len(l.nodes) == 2 {
		l.await(l.fenceHasPermit)
	}
	for _, s := range slices.Concat(l.rota.resolvers, l.gdnsd.resolvers) {
		l.await(func() error {
			if len(s.ask("localhost.")) == 0 { // this leaves the cache empty
				return fmt.Errorf("%s does not answer", s.name)
			}
			return nil
		})
	}
	if l.fullDisk {
		l.fillDisk()
	}
}

func (l *lab) answersAreRight() error {
	servers := slices.Concat(l.rota.servers, l.gdnsd.servers)
	if l.line == lineFailedBefore { // then each gdnsd answers with its own site
		servers = l.rota.servers
	}
	for _, s := range servers {
		for _, p := range l.pools {
			want := l.addresses(p, func(h host) bool { return !h.standby && !h.drained })
			for _, name := range p.names {
				if got := s.ask(name); sharesOf(got, want) != (shares{}) {
					return fmt.Errorf("before the outage, %s answers %v for %s", s.name, got, name)
				}
			}
		}
	}
	return nil
}

// fail begins the outage.
func (l *lab) fail() {
	if len(l.nodes) > 1 && l.line != lineFailedBefore {
		l.await(l.firstNodeLeads)
	}
	if err := l.answersAreRight(); err != nil {
		l.b.Errorf("%s: %v", l.name, err)
	}
	if l.line == lineFails {
		l.cutLine()
	}
	l.lose(l.loss) // first, because a machine without power does not close its connections
	l.began = time.Now()
	for _, fault := range l.faults {
		fault()
	}
	close(l.failed)
}

// verifyHosts requests a page from each host, as a client. So the answers are judged by what really serves.
func (l *lab) verifyHosts() {
	for _, p := range l.pools {
		for _, h := range p.hosts {
			l.clients.Go(func() {
				patience := time.Second
				if l.serves(h) {
					patience = time.Minute
				}
				var page []byte
				c, err := l.dial("tcp", netip.AddrPortFrom(h.address, servicePort), patience)
				if err == nil {
					defer c.Close()
					fmt.Fprint(c, "GET / HTTP/1.0\r\n\r\n")
					page, err = io.ReadAll(c)
				}
				if strings.HasPrefix(string(page), "HTTP/1.0 200") != l.serves(h) {
					l.b.Errorf("%s: %v should serve: %t, but a client gets %q, %v", l.name, h.address, l.serves(h), page, err)
				}
			})
		}
	}
}
