//go:build linux

package size

import (
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/testutil/peers"
)

// hosts are the web servers of all endpoints. They do without net/http, which would take more processor time than rota.
type hosts struct {
	b         *testing.B
	port      int
	perSite   int
	listeners map[int][]net.Listener // by site; one for each address, so that a site can refuse connections
	amsFails  atomic.Bool            // ams answers with status 500
}

func startHosts(b *testing.B, services int) *hosts {
	h := &hosts{b: b, port: int(peers.FreePort(b)), perSite: min(services, hostsPerSite), listeners: map[int][]net.Listener{}}
	b.Cleanup(h.stop)
	h.open(ams)
	h.open(fra)
	return h
}

// open starts the hosts of a site, unless they run already.
func (h *hosts) open(site int) {
	config := net.ListenConfig{KeepAlive: -1}
	config.SetMultipathTCP(false)
	for i := len(h.listeners[site]); i < h.perSite; i++ {
		l, err := config.Listen(h.b.Context(), "tcp4", fmt.Sprintf("%s:%d", address(site, i), h.port))
		if err != nil {
			h.b.Fatal(err)
		}
		h.listeners[site] = append(h.listeners[site], l)
		go h.accept(l, site)
	}
}

// close makes the hosts of a site refuse connections.
func (h *hosts) close(site int) {
	for _, l := range h.listeners[site] {
		l.Close()
	}
	delete(h.listeners, site)
}

func (h *hosts) stop() {
	for site := range h.listeners {
		h.close(site)
	}
}

func (h *hosts) accept(l net.Listener, site int) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		go h.serve(c, site)
	}
}

func (h *hosts) serve(c net.Conn, site int) {
	defer c.Close()
	if _, err := c.Read(make([]byte, 256)); err != nil {
		return
	}
	status := "200 OK"
	if site == ams && h.amsFails.Load() {
		status = "500 Internal Server Error"
	}
	date := time.Now().UTC().Format(http.TimeFormat)
	fmt.Fprintf(c, "HTTP/1.1 %s\r\nDate: %s\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok", status, date)
}
