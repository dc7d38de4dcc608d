package size

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// outage lets all endpoints of a new node fail, and returns the most resident memory until all are down. Their checks run every 20 seconds.
func outage(b *testing.B, services int) string {
	onlyLoopback := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) (err error) {
		if e := c.Control(func(fd uintptr) { err = unix.BindToDevice(int(fd), "lo") }); e != nil {
			return e
		}
		return err
	}}
	endpoints, err := onlyLoopback.Listen(context.Background(), "tcp4", ":0") // all of 127.0.0.0/8
	if err != nil {
		b.Fatal(err)
	}
	defer endpoints.Close()
	go func() {
		for {
			c, err := endpoints.Accept()
			if err != nil {
				return
			}
			c.Close()
		}
	}()
	interval := 20 * time.Second
	if testing.Short() {
		interval = time.Second
	}
	n := newNode(b, services, fmt.Sprintf("{type: tcp, port: %d, interval: %s, timeout: 1s}", endpoints.Addr().(*net.TCPAddr).Port, interval))
	n.start()
	defer n.stop()
	n.waitForAll("up")
	time.Sleep(2 * interval) // events of the start leave the memory
	before := n.memory("VmRSS")
	n.forgetPeak()
	endpoints.Close()
	n.waitForAll("down")
	time.Sleep(interval)
	return fmt.Sprintf("%s, before %s", n.memory("VmHWM"), before)
}

// waitForAll waits until the node has this opinion of all endpoints.
func (n *node) waitForAll(status string) {
	n.b.Helper()
	for begun := time.Now(); time.Since(begun) < patience; time.Sleep(time.Second) {
		var vantages struct{ Items []map[string]any }
		if r, err := n.client.Get("http://" + n.api + "/api/v1/vantages"); err == nil {
			_ = json.NewDecoder(r.Body).Decode(&vantages) // it is asked again
			r.Body.Close()
		}
		if len(vantages.Items) == 1 && vantages.Items[0][status] == float64(2*n.services) {
			return
		}
		n.used()
	}
	n.b.Fatalf("not all endpoints are %s after %s", status, patience)
}
