//go:build linux

package size

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// hosts is one web server for all endpoints. It does without net/http, which would take more processor time than rota.
type hosts struct {
	port     int
	amsFails atomic.Bool
}

func startHosts(b *testing.B) *hosts {
	onlyLoopback := net.ListenConfig{KeepAlive: -1, Control: func(_, _ string, c syscall.RawConn) (err error) {
		if e := c.Control(func(fd uintptr) { err = unix.BindToDevice(int(fd), "lo") }); e != nil {
			return e
		}
		return err
	}}
	endpoints, err := onlyLoopback.Listen(context.Background(), "tcp4", ":0") // all of 127.0.0.0/8
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { endpoints.Close() })
	h := &hosts{port: endpoints.Addr().(*net.TCPAddr).Port}
	go func() {
		for {
			c, err := endpoints.Accept()
			if err != nil {
				return
			}
			go h.serve(c)
		}
	}()
	return h
}

func (h *hosts) serve(c net.Conn) {
	defer c.Close()
	if _, err := c.Read(make([]byte, 256)); err != nil {
		return
	}
	status := "200 OK"
	if h.amsFails.Load() && c.LocalAddr().(*net.TCPAddr).AddrPort().Addr().As4()[1] == ams {
		status = "500 Internal Server Error"
	}
	fmt.Fprintf(c, "HTTP/1.1 %s\r\nDate: %s\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok", status, time.Now().UTC().Format(http.TimeFormat))
}

// loseSite lets half of the endpoints fail. It waits for all votes, and for the answers of a hundred names.
func (n *node) loseSite() string {
	n.forgetPeak()
	begun, before := time.Now(), n.used()
	n.hosts.amsFails.Store(true)
	n.waitForVotes("down", n.services)
	for i := 0; i < n.services; i += max(1, n.services/100) {
		n.await("only one address of "+name(i), time.Millisecond, func() bool { return n.addresses(i) == 1 })
	}
	return fmt.Sprintf("%s, at most %s", took(time.Since(begun), n.used()-before), n.memory("VmHWM"))
}

// waitForVotes waits until each node has given this vote on so many targets.
func (n *node) waitForVotes(status string, targets int) {
	n.b.Helper()
	n.await(fmt.Sprint(targets, " targets that are ", status), n.interval/30, func() bool {
		var vantages struct{ Items []map[string]any }
		if r, err := n.client.Get("http://" + n.api + "/api/v1/vantages"); err == nil {
			_ = json.NewDecoder(r.Body).Decode(&vantages) // it is asked again
			r.Body.Close()
		}
		return len(slices.DeleteFunc(vantages.Items, func(v map[string]any) bool { return v[status] != float64(targets) })) == n.nodes
	})
}
