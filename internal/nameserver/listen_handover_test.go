package nameserver

import (
	"context"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"
)

// copyStore keeps copies of sockets, as systemd does.
type copyStore map[netip.AddrPort][]int

func (c copyStore) Add(a netip.AddrPort, fd int) {
	fd, _ = syscall.Dup(fd)
	c[a] = append(c[a], fd)
}

func (c copyStore) Remove(a netip.AddrPort) { delete(c, a) } // the test has passed the copies on

// TestQueriesWaitForNextServer: queries that come while no server runs are answered by the next one, also if it has fewer processors.
func TestQueriesWaitForNextServer(t *testing.T) {
	store, o := copyStore{}, steering(t, "", nearest("www.example.org"))
	o.Listen, o.Readers, o.Sockets = []string{"127.0.0.1:0", "127.0.0.1:0"}, 4, NewSockets(store)
	old := serverOf(t, o)
	ended, end := context.WithCancel(t.Context())
	end()
	if err := old.Run(ended); err != nil {
		t.Fatal(err)
	}
	o.Sockets.Close()
	stays, goes := old.Addrs()[0], old.Addrs()[1]

	var clients []*dns.Conn
	for i := range 40 {
		c, err := dns.Dial([]string{"udp", "tcp"}[i%2], stays.String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.SetDeadline(time.Now().Add(time.Minute))
		if _, err := c.Write(questionFor(t, "www A")); err != nil {
			t.Fatal(err)
		}
		clients = append(clients, c)
	}

	o.Listen, o.Readers, o.Sockets = []string{stays.String()}, 1, NewSockets(store)
	defer o.Sockets.Close()
	o.Sockets.Inherit(append(store[stays], store[goes]...))
	start(t, o)
	for _, c := range clients {
		if m, err := c.ReadMsg(); err != nil || len(m.Answer) != 1 {
			t.Fatal(m, err)
		}
	}
	diff(t, "stored sockets of the old address", len(store[goes]), 0)
	diff(t, "open sockets", o.Sockets.Descriptors(), store[stays])
}
